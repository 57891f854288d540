//! Adds the serde attributes that produce the v0 JSON: fields are named by `json_name`, and integers stay
//! numbers.

use prost_types::field_descriptor_proto::{Label, Type};
use prost_types::{DescriptorProto, FieldDescriptorProto, FileDescriptorSet};
use protox::prost_reflect::DescriptorPool;
use tonic_prost_build::Builder;

use crate::descriptor::{MAPS, type_of};
use crate::{PACKAGE, schema};

/// Configures the builder so that response messages implement `Serialize`.
pub(super) fn derive_serialize(
    mut builder: Builder,
    files: &FileDescriptorSet,
    pool: &DescriptorPool,
) -> Builder {
    let own_files = files.file.iter().filter(|file| file.package() == PACKAGE);
    for message in own_files.flat_map(|file| &file.message_type) {
        let name = message.name();
        // Requests are never serialized, and bytes fields have no JSON form.
        if name.ends_with("Request") || message.field.iter().any(|f| f.r#type() == Type::Bytes) {
            continue;
        }
        let path = format!(".{PACKAGE}.{name}");
        builder = builder.type_attribute(&path, "#[derive(serde::Serialize)]");
        if MAPS.contains(&name) {
            builder = builder.type_attribute(&path, "#[serde(transparent)]");
            continue;
        }
        let resolved = pool.get_message_by_name(&path).expect("the pool has the same files");
        for field in &message.field {
            let rule = resolved.get_field_by_name(field.name()).map(|field| schema::rule(&field));
            let has = |name| rule.as_ref().is_some_and(|rule| rule.has_field_by_name(name));
            let all = attributes(message, field, has("omit_empty"), has("required"));
            let attribute = format!("#[serde({})]", all.join(", "));
            builder = builder.field_attribute(format!("{path}.{}", field.name()), attribute);
        }
    }
    builder
}

fn attributes(
    message: &DescriptorProto,
    field: &FieldDescriptorProto,
    omit_empty: bool,
    is_required: bool,
) -> Vec<String> {
    let mut all = vec![format!("rename = \"{}\"", field.json_name())];
    let type_name = type_of(field);
    let is_list = field.label() == Label::Repeated;
    if type_name == "Timestamp" && is_required {
        all.push("serialize_with = \"crate::json::time_or_never\"".to_owned());
        return all;
    }
    if type_name == "Timestamp" {
        let times = if is_list { "times" } else { "time" };
        all.push(format!("serialize_with = \"crate::json::{times}\""));
    }
    let is_message = field.r#type() == Type::Message && !is_list;
    // An older server may omit a message field that is normally present. Skip it in that case too.
    let is_optional = (is_message || field.proto3_optional()) && !MAPS.contains(&type_name);
    if omit_empty || is_optional {
        let is_map = message.nested_type.iter().any(|nested| nested.name() == type_name);
        let is_empty = match field.r#type() {
            _ if is_map => "std::collections::BTreeMap::is_empty",
            _ if is_list => "Vec::is_empty",
            _ if is_message || field.proto3_optional() => "Option::is_none",
            Type::Bool => "std::ops::Not::not",
            _ => "String::is_empty",
        };
        all.push(format!("skip_serializing_if = \"{is_empty}\""));
    }
    all
}
