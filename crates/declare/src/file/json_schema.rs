//! Derives a JSON Schema for editors from the types that parse a jobs file.
//!
//! Each table is given one sample of every TOML type for every key, and the schema allows the types that it accepts. A
//! new key therefore needs no entry here, unless the reader takes it out of its table by hand. The schema describes keys
//! and types; only `read` checks values and their combinations.

use serde::de::DeserializeOwned;
use serde_json::{Map, Value, json};
use toml::de::ValueDeserializer;

use super::read::ActionConfig;
use super::read::defaults::DefaultsTable;
use super::rules::{self, ActionNotifier, ActionTable, CheckTable, LimitTable, Storm};
use super::{backup, calendar, schedule};
use crate::action::{self, StepTable};
use crate::sender;
use crate::unknown_key::expected_names;

/// Returns the schema of a jobs file, in draft 7, which all editors support.
pub fn json_schema() -> Value {
    let command = [of::<action::Raw>(), of::<ActionTable>()];
    let step = table(command.iter().cloned().chain([of::<StepTable>()]), &json!({}));
    let action = table(
        command.clone(),
        &json!({
            "schedules": { "type": "array", "items": of::<schedule::Raw>() },
            "steps": by_name(&step),
            "defaults": table(command.clone(), &json!({})),
            "workspace": { "enum": [true, false, "until_success"] },
        }),
    );
    let notifier =
        table([of::<sender::Raw>(), of::<ActionNotifier>()], &json!({ "storm": of::<Storm>() }));
    let set = table(
        [],
        &json!({
            "team": { "type": "string" },
            "exclusive": { "type": "boolean" },
            "defaults": of::<DefaultsTable>(),
            "actions": by_name(&json!({ "$ref": "#/definitions/action" })),
            "applications": by_name(&table(command, &json!({}))),
            "action_configs": by_name(&of::<ActionConfig>()),
            "calendars": by_name(&of::<calendar::Raw>()),
            "notifiers": by_name(&notifier),
            "limits": by_name(&of::<LimitTable>()),
            "checks": by_name(&of::<CheckTable>()),
            "cluster": table([of::<rules::cluster::Raw>()], &json!({ "backup": of::<backup::Raw>() })),
            "teams": by_name(&of::<rules::team::Raw>()),
        }),
    );
    let file = table([set.clone()], &json!({ "set": { "type": "string" }, "sets": by_name(&set) }));
    json!({
        "$schema": "http://json-schema.org/draft-07/schema#",
        "title": "stint jobs file",
        "type": "object",
        "properties": file.get("properties"),
        "additionalProperties": false,
        "definitions": { "action": action },
    })
}

/// Returns a table with the keys of all `parts` and with `more`. A later key replaces an earlier one.
fn table(parts: impl IntoIterator<Item = Value>, more: &Value) -> Value {
    let parts = parts.into_iter().filter_map(|part| part.get("properties")?.as_object().cloned());
    let keys: Map<_, _> = parts.chain(more.as_object().cloned()).flatten().collect();
    json!({ "type": "object", "properties": keys, "additionalProperties": false })
}

fn by_name(entry: &Value) -> Value {
    json!({ "type": "object", "additionalProperties": entry })
}

fn of<T: DeserializeOwned>() -> Value {
    describe(&|text| {
        let error = ValueDeserializer::parse(text).and_then(T::deserialize).err();
        error.map_or_default(|error| error.message().trim().to_owned())
    })
}

/// Parses a TOML value at one place in a table, and returns the error, or an empty text.
type Parser<'a> = &'a dyn Fn(&str) -> String;

/// Returns the schema of the values that `parse` accepts.
fn describe(parse: Parser<'_>) -> Value {
    // A sample has only one key of each table that encloses it.
    let accepts = |sample: &str| {
        let error = parse(sample);
        error.is_empty() || error.starts_with("missing field")
    };
    // No key takes nested lists, so this is a placeholder that takes anything.
    if accepts("[[[]]]") {
        return json!({});
    }
    let mut forms = Vec::new();
    let of_string = parse("'?'");
    if of_string.starts_with("unknown variant") {
        forms.push(json!({ "type": "string", "enum": expected_names(&of_string) }));
    } else if !of_string.starts_with("invalid type") {
        forms.push(json!({ "type": "string" }));
    }
    for (name, sample) in [("integer", "1"), ("number", "0.5"), ("boolean", "true")] {
        forms.extend(accepts(sample).then(|| json!({ "type": name })));
    }
    if accepts("[]") || accepts("['a']") || accepts("['{secret:a}']") {
        forms.push(
            json!({ "type": "array", "items": describe(&|item| parse(&format!("[{item}]"))) }),
        );
    }
    if accepts("{}") {
        forms.push(describe_table(parse));
    }
    if let [only] = forms.as_slice() { only.clone() } else { json!({ "anyOf": forms }) }
}

fn describe_table(parse: Parser<'_>) -> Value {
    let of_key = |key: &str| describe(&|value| parse(&format!("{{ {key} = {value} }}")));
    let unknown = parse("{ no_such_key = 1 }");
    if !unknown.starts_with("unknown") {
        return by_name(&of_key("name"));
    }
    let names = expected_names(&unknown);
    let missing = parse("{}");
    let required: Vec<_> =
        names.iter().filter(|name| missing == format!("missing field `{name}`")).collect();
    let keys: Map<_, _> = names.iter().map(|name| ((*name).to_owned(), of_key(name))).collect();
    json!({ "type": "object", "properties": keys, "required": required, "additionalProperties": false })
}
