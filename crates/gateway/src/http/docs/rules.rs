//! Converts the `(rule)` options of `/proto` to schema constraints.

use serde_json::{Value, json};
use stint_core::limits::TIMEOUT_BYTES_MAX;
use stint_proto::schema::Rule;

/// Returns the schema of a timestamp in a response.
pub(super) fn time() -> Value {
    let pattern = r"^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d{1,3})?Z$";
    json!({"type": "string", "format": "date-time", "pattern": pattern})
}

/// Adds the constraints on each element of a field.
pub(super) fn constrain_value(schema: &mut Value, rule: &Rule) {
    set(schema, "minLength", rule.min_length);
    set(schema, "maxLength", rule.max_length);
    set(schema, "maxLength", rule.duration.then_some(TIMEOUT_BYTES_MAX));
    set(schema, "minimum", rule.minimum);
    set(schema, "maximum", rule.maximum);
    set(schema, "pattern", Some(rule.pattern).filter(|pattern| !pattern.is_empty()));
    set(schema, "format", rule.format);
    set(schema, "additionalProperties", rule.closed.then_some(false));
    if !rule.values.is_empty() {
        schema["type"] = "string".into();
        schema["enum"] = rule.values.into();
    }
    if let Some(schema) = schema.as_object_mut() {
        schema.retain(|name, value| match name.as_str() {
            "format" => *value != "",
            "type" => !rule.accepts_bool,
            _ => true,
        });
    }
}

/// Adds the constraints on a field as a whole.
pub(super) fn constrain_field(schema: &mut Value, rule: &Rule) {
    set(schema, "minItems", rule.min_items);
    set(schema, "maxItems", rule.max_items);
    if schema["type"] == "integer" {
        set(schema, "default", rule.default_value.parse::<u64>().ok());
    } else {
        set(schema, "default", Some(rule.default_value).filter(|text| !text.is_empty()));
    }
}

fn set(schema: &mut Value, name: &str, value: Option<impl Into<Value>>) {
    if let Some(value) = value {
        schema[name] = value.into();
    }
}
