//! Converts between v0 JSON and dynamic protobuf messages.

use prost_reflect::{
    DynamicMessage, FieldDescriptor, Kind, MapKey, MessageDescriptor, ReflectMessage as _, Value,
};
use prost_types::Timestamp;
use serde_json::{Map, Value as Json};

const TIMESTAMP: &str = "google.protobuf.Timestamp";

/// Returns the request field that corresponds to `{id}` in the path.
pub(crate) fn id_field(message: &MessageDescriptor) -> String {
    let found = ["id", "action", "name", "set"]
        .into_iter()
        .find(|name| message.get_field_by_json_name(name).is_some_and(|field| field.number() == 1));
    let name = message.full_name();
    found
        .unwrap_or_else(|| panic!("the first field of {name} is not id, action, name or set"))
        .to_owned()
}

/// Returns the item type if the message's only field is a repeated message.
pub(super) fn item_type(message: &MessageDescriptor) -> Option<MessageDescriptor> {
    let mut fields = message.fields();
    match (fields.next(), fields.next()) {
        (Some(field), None) if field.is_list() => field.kind().as_message().cloned(),
        _ => None,
    }
}

/// Returns whether JSON represents this message as a string or a map.
pub(super) fn is_text_or_map(message: &MessageDescriptor) -> bool {
    message.full_name() == TIMESTAMP || entries(message).is_some()
}

/// Returns the only field of the wrapper message for an optional map.
fn entries(message: &MessageDescriptor) -> Option<FieldDescriptor> {
    message.get_field_by_name("entries").filter(FieldDescriptor::is_map)
}

/// Builds a message from JSON fields. An unknown field is a difference between the protocols, and panics.
pub(crate) fn message(
    descriptor: &MessageDescriptor,
    fields: &Map<String, Json>,
) -> DynamicMessage {
    let mut message = DynamicMessage::new(descriptor.clone());
    for (name, json) in fields.iter().filter(|(_, json)| !json.is_null()) {
        let field = descriptor.get_field_by_json_name(name);
        let field =
            field.unwrap_or_else(|| panic!("{} has no field {name}", descriptor.full_name()));
        let value = if field.is_map() {
            map(&field, json)
        } else if field.is_list() {
            // Accept a comma-separated string, as in a query.
            let texts = json.as_str().map(|text| text.split(',').map(Json::from).collect());
            let items = texts.unwrap_or_else(|| json.as_array().cloned().unwrap_or_default());
            Value::List(items.iter().map(|item| value(&field.kind(), item)).collect())
        } else {
            value(&field.kind(), json)
        };
        message.set_field(&field, value);
    }
    message
}

fn map(field: &FieldDescriptor, json: &Json) -> Value {
    let Kind::Message(entry) = field.kind() else { panic!("a map without entries") };
    let kind = entry.map_entry_value_field().kind();
    let json = json.as_object().expect("not an object");
    let entries =
        json.iter().map(|(name, json)| (MapKey::String(name.clone()), value(&kind, json)));
    Value::Map(entries.collect())
}

/// Converts JSON to a value of this kind. Strings are parsed, as in a query.
fn value(kind: &Kind, json: &Json) -> Value {
    let text = json.as_str().map_or_else(|| json.to_string(), str::to_owned);
    let number = || text.parse::<i64>().unwrap_or_else(|_| panic!("{text:?} is not a number"));
    match kind {
        Kind::String => Value::String(text),
        Kind::Bool => Value::Bool(["true", "1"].contains(&text.as_str())),
        Kind::Uint32 => Value::U32(number().try_into().expect("out of range")),
        Kind::Uint64 => Value::U64(number().try_into().expect("out of range")),
        Kind::Int32 => Value::I32(number().try_into().expect("out of range")),
        Kind::Int64 => Value::I64(number()),
        Kind::Message(inner) if inner.full_name() == TIMESTAMP => {
            let at: Timestamp = text.parse().expect("invalid time");
            let mut message = DynamicMessage::new(inner.clone());
            message.transcode_from(&at).expect("invalid time");
            Value::Message(message)
        }
        Kind::Message(inner) => {
            let mut built = DynamicMessage::new(inner.clone());
            match entries(inner) {
                Some(field) => built.set_field(&field, map(&field, json)),
                None => built = message(inner, json.as_object().expect("not an object")),
            }
            Value::Message(built)
        }
        other @ (Kind::Double
        | Kind::Float
        | Kind::Sint32
        | Kind::Sint64
        | Kind::Fixed32
        | Kind::Fixed64
        | Kind::Sfixed32
        | Kind::Sfixed64
        | Kind::Bytes
        | Kind::Enum(_)) => {
            panic!("unsupported request field kind {other:?}: add a conversion here")
        }
    }
}

/// Converts a message to JSON.
pub(crate) fn json(message: &DynamicMessage) -> Json {
    let descriptor = message.descriptor();
    if descriptor.full_name() == TIMESTAMP {
        let at: Timestamp = message.transcode_to().expect("invalid time");
        return Json::from(at.to_string());
    }
    if let Some(field) = entries(&descriptor) {
        return value_to_json(&message.get_field(&field));
    }
    let fields = message.fields();
    fields.map(|(field, value)| (field.json_name().to_owned(), value_to_json(value))).collect()
}

fn value_to_json(value: &Value) -> Json {
    match value {
        Value::Bool(flag) => Json::from(*flag),
        Value::I32(number) | Value::EnumNumber(number) => Json::from(*number),
        Value::I64(number) => Json::from(*number),
        Value::U32(number) => Json::from(*number),
        Value::U64(number) => Json::from(*number),
        Value::F32(number) => Json::from(*number),
        Value::F64(number) => Json::from(*number),
        Value::String(text) => Json::from(text.as_str()),
        Value::Bytes(bytes) => Json::from(bytes.to_vec()),
        Value::Message(message) => json(message),
        Value::List(list) => list.iter().map(value_to_json).collect(),
        Value::Map(map) => {
            let name = |key: &MapKey| key.as_str().expect("invalid name").to_owned();
            map.iter().map(|(key, value)| (name(key), value_to_json(value))).collect()
        }
    }
}

/// Normalizes JSON so that both protocols can be compared. Drops default values, formats timestamps uniformly
/// and masks the values of the fields in `volatile_fields`. A field listed as `name?` is dropped entirely, because it
/// may have its default value.
pub(super) fn normalized(json: Json, volatile_fields: &[&str]) -> Json {
    match json {
        Json::Object(fields) => {
            // v0 requires `nextRun`, so JSON has this time where gRPC has none.
            let fields = fields
                .into_iter()
                .filter(|(name, it)| name != "nextRun" || it != "9999-01-01T00:00:00Z");
            let fields = fields.map(|(name, field)| {
                let field = normalized(field, volatile_fields);
                let is_masked = volatile_fields.contains(&name.as_str()) && !is_default(&field);
                (name, if is_masked { Json::from("masked") } else { field })
            });
            let is_optional = |name: &str| volatile_fields.contains(&format!("{name}?").as_str());
            fields.filter(|(name, field)| !is_default(field) && !is_optional(name)).collect()
        }
        Json::Array(items) => {
            items.into_iter().map(|item| normalized(item, volatile_fields)).collect()
        }
        Json::String(text) => match text.parse::<Timestamp>() {
            Ok(at) => Json::from(at.to_string()),
            Err(_) => Json::String(text),
        },
        other @ (Json::Null | Json::Bool(_) | Json::Number(_)) => other,
    }
}

fn is_default(json: &Json) -> bool {
    match json {
        Json::Null => true,
        Json::Bool(flag) => !flag,
        Json::Number(number) => number.as_f64() == Some(0.0),
        Json::String(text) => text.is_empty(),
        Json::Array(items) => items.is_empty(),
        Json::Object(fields) => fields.is_empty(),
    }
}
