//! Keeps imported variables literal.
//!
//! A worker expands `{secret:NAME}` in `environment`, and that syntax cannot be escaped there. Scripts and
//! arguments can contain it literally, so a variable with such a value is set in the script or command
//! instead.

use crate::plan::{Action, Value};
use crate::shell;

/// Keeps an action's script and variables from being read as placeholders, or being refused for looking like them.
pub(crate) fn protect(action: &mut Action) {
    move_references(action);
    if let Some(Value::Text(script)) = action.keys.get_mut("shell") {
        *script = stint_declare::escape_script(script);
    }
    if let Some(Value::Pairs(pairs)) = action.keys.get_mut("environment") {
        let names: std::collections::BTreeSet<_> =
            pairs.iter().map(|(name, _)| name.clone()).collect();
        for (_, value) in pairs {
            *value = stint_declare::escape_variable(value, &|name| names.contains(name));
        }
    }
}

/// Moves variables that look like a reference to a secret out of `environment`.
fn move_references(action: &mut Action) {
    let is_reference = |(_, value): &(String, String)| value.contains("{secret:");
    let keys = &mut action.keys;
    let Some(Value::Pairs(pairs)) = keys.get_mut("environment") else { return };
    let moved: Vec<_> = pairs.extract_if(.., |pair| is_reference(pair)).collect();
    if moved.is_empty() {
        return;
    }
    if pairs.is_empty() {
        keys.remove("environment");
    }
    // An image may have no `env` program.
    let has_env = keys.get("container").is_none();
    let has_script = keys.get("shell").is_some();
    let (moved, lost): (Vec<_>, Vec<_>) =
        moved.into_iter().partition(|(name, _)| shell::is_name(name) && (has_script || has_env));
    for (name, _) in lost {
        action.needs_pause = true;
        action.remarks.push(format!(
            "The variable {name} is omitted: a worker would replace the `secret:` placeholder in its value."
        ));
    }
    if let Some(Value::Text(script)) = keys.get_mut("shell") {
        let export = |(name, value): &(String, String)| {
            ["export ", name, "=", &shell::quoted(value), "\n"].concat()
        };
        script.insert_str(0, &moved.iter().map(export).collect::<String>());
    } else if let Some(Value::Words(words)) = keys.get_mut("command").filter(|_| !moved.is_empty())
    {
        let settings = moved.iter().map(|(name, value)| format!("{name}={value}"));
        let settings = settings.map(|text| text.replace('{', "{{").replace('}', "}}"));
        words.splice(0..0, std::iter::once("/usr/bin/env".to_owned()).chain(settings));
    }
}
