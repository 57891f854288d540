//! Helpers for descriptors, shared by the build script and by `docs.json`.

use prost_types::FieldDescriptorProto;

/// The wrapper messages that JSON represents as plain objects.
pub const MAPS: [&str; 2] = ["CapacityMap", "StringMap"];

/// Returns a field's message type without its package, or an empty string for a scalar.
pub fn type_of(field: &FieldDescriptorProto) -> &str {
    field.type_name().rsplit('.').next().unwrap_or_default()
}
