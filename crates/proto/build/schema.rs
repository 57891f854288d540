//! Generates the tables and the `Request` implementations of `src/schema.rs`.

use std::collections::BTreeSet;

use protox::prost_reflect::{
    DescriptorPool, DynamicMessage, FieldDescriptor, Kind, MessageDescriptor, MethodDescriptor,
    ReflectMessage as _, Value,
};

use crate::PACKAGE;
use crate::descriptor::MAPS;

/// Returns the Rust source.
pub(super) fn generate(pool: &DescriptorPool) -> String {
    let is_own = |message: &MessageDescriptor| message.package_name() == PACKAGE;
    let all: Vec<_> = pool.all_messages().filter(|it| is_own(it) && !it.is_map_entry()).collect();
    let (mut code, mut table, mut requests) = (String::new(), String::new(), BTreeSet::new());
    code += "/// The [`Safety`] of each method.\n#[allow(non_upper_case_globals, missing_docs)]\npub mod safety {\n";
    for service in pool.services().filter(|it| it.package_name() == PACKAGE) {
        code.extend(service.methods().map(|method| safety(&method)));
    }
    code += "}\n";
    for message in &all {
        let name = message.name();
        let fields: String = declared_fields(message).iter().map(field_literal).collect();
        code += &format!("const {}: &[Field] = &[\n{fields}];\n", name.to_uppercase());
        table += &format!("({name:?}, {}),\n", name.to_uppercase());
        if name.ends_with("Request") {
            add_request(message, &mut requests);
        }
    }
    for message in all.iter().filter(|message| requests.contains(message.name())) {
        code += &request_impl(message);
    }
    code + &format!("static MESSAGES: &[(&str, &[Field])] = &[\n{table}];\n")
}

/// Returns a field's `(rule)` option, with `same_as` resolved.
pub(super) fn rule(field: &FieldDescriptor) -> DynamicMessage {
    let pool = field.parent_pool();
    let option = pool.get_extension_by_name("stint.v0.rule").expect("jobs.proto defines it");
    let value = field.options().get_extension(&option).into_owned();
    let Value::Message(mut own) = value else { panic!("(rule) is not a message") };
    let same_as = own.get_field_by_name("same_as").and_then(|it| it.as_str().map(str::to_owned));
    let Some(same_as) = same_as.filter(|name| !name.is_empty()) else { return own };
    let other = same_as.split_once('.').and_then(|(message, field)| {
        pool.get_message_by_name(&format!("{PACKAGE}.{message}"))?.get_field_by_name(field)
    });
    let other = other.unwrap_or_else(|| panic!("{}: no field {same_as}", field.full_name()));
    for (part, value) in rule(&other).fields() {
        if matches!(part.name(), "pattern" | "values" | "max_length") {
            own.set_field(&part, value.clone());
        }
    }
    own
}

/// Returns the fields in the order of the file. `MessageDescriptor::fields` sorts them by number.
fn declared_fields(message: &MessageDescriptor) -> Vec<FieldDescriptor> {
    let fields = message.descriptor_proto().field.iter();
    fields.filter_map(|field| message.get_field_by_name(field.name())).collect()
}

fn field_literal(field: &FieldDescriptor) -> String {
    let rule = rule(field);
    let mut parts = String::new();
    for part in rule.descriptor().fields().filter(|part| part.name() != "same_as") {
        let value = literal(&rule.get_field(&part));
        parts += &match (part.supports_presence(), rule.has_field(&part)) {
            (false, _) => format!("{}: {value}, ", part.name()),
            (true, true) => format!("{}: Some({value}), ", part.name()),
            (true, false) => format!("{}: None, ", part.name()),
        };
    }
    let kind = match field.kind() {
        _ if field.is_list() => "List",
        Kind::Bool => "Bool",
        Kind::Uint32 => "Uint32",
        Kind::Uint64 => "Uint64",
        _ => "Other",
    };
    let (name, json_name) = (field.name(), field.json_name());
    format!(
        "Field {{ name: {name:?}, json_name: {json_name:?}, kind: Kind::{kind}, rule: Rule {{ {parts}}} }},\n"
    )
}

fn literal(value: &Value) -> String {
    match value {
        Value::Bool(flag) => flag.to_string(),
        Value::U64(number) => number.to_string(),
        Value::String(text) => format!("{text:?}"),
        Value::List(all) => {
            format!("&[{}]", all.iter().map(literal).collect::<Vec<_>>().join(", "))
        }
        other => panic!("unsupported value in a rule: {other:?}"),
    }
}

/// Adds a request and the messages inside it. A request with a list of messages is left out, because a batch is
/// too large to decode at once.
fn add_request(message: &MessageDescriptor, requests: &mut BTreeSet<String>) {
    if message.fields().any(|field| field.is_list() && field.kind().as_message().is_some()) {
        return;
    }
    requests.insert(message.name().to_owned());
    for field in message.fields().filter(|field| !field.is_map()) {
        if let Kind::Message(inner) = field.kind()
            && inner.package_name() == PACKAGE
            && !MAPS.contains(&inner.name())
        {
            add_request(&inner, requests);
        }
    }
}

fn request_impl(message: &MessageDescriptor) -> String {
    let mut fields = String::new();
    for (index, field) in declared_fields(message).iter().enumerate() {
        let method = match field.kind() {
            Kind::String if field.is_list() => "strings",
            _ if field.is_list() || field.is_map() => unsupported(field),
            Kind::String => "string",
            Kind::Bool => "bool",
            Kind::Uint32 => "uint32",
            Kind::Uint64 => "uint64",
            Kind::Message(inner) => match inner.name() {
                "Timestamp" => "timestamp",
                "StringMap" => "string_map",
                "CapacityMap" => "capacity_map",
                _ => "message",
            },
            _ => unsupported(field),
        };
        let (name, or) = (field.name(), ".unwrap_or_default()");
        let or = if field.supports_presence() { "" } else { or };
        fields += &format!("r#{name}: _source.{method}(&Self::FIELDS[{index}])?{or},\n");
    }
    let (name, table) = (message.name(), message.name().to_uppercase());
    format!(
        "impl Request for v0::{name} {{
            const FIELDS: &'static [Field] = {table};
            fn read<S: FieldSource>(_source: &mut S) -> Result<Self, S::Error> {{ Ok(Self {{ {fields} }}) }}
        }}\n"
    )
}

fn unsupported(field: &FieldDescriptor) -> ! {
    panic!("{}: `FieldSource` in src/schema.rs has no method for this type", field.full_name())
}

/// Returns the constant for a method, named like the function of its client.
fn safety(method: &MethodDescriptor) -> String {
    let options = method.method_descriptor_proto().options.as_ref();
    let safety = match options.and_then(|it| it.idempotency_level) {
        Some(1) => "Read",
        Some(2) => "Idempotent",
        _ => "Unsafe",
    };
    let letters = method.name().chars().flat_map(|c| [c.is_uppercase().then_some('_'), Some(c)]);
    let name = letters.flatten().skip(1).collect::<String>().to_lowercase();
    format!("pub const {name}: super::Safety = super::Safety::{safety};\n")
}
