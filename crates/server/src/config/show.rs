//! Renders the effective configuration with the source of each value.

use std::fmt::Write as _;

use serde::Deserialize as _;
use toml::Spanned;
use toml::de::{DeTable, DeValue, ValueDeserializer};

use super::Error;
use super::keys;
use super::source::ConfigText;

/// The column of the source comment, if the value is short enough.
const ORIGIN_COLUMN: usize = 56;

/// The replacement for a hidden value.
const HIDDEN: &str = "(hidden)";

/// Which values are hidden when a configuration is printed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Redaction {
    /// Hide nothing, so that the output can be loaded again. Used by `stint config show --secrets`.
    Disabled,
    /// Hide secrets. Used by `stint config show`.
    Secrets,
    /// Hide secrets, action commands and credentials. Used for debug bundles, which are shared with others.
    SecretsAndCommands,
}

/// Renders the configuration as TOML. With hidden values, the result cannot be loaded again.
pub(super) fn text(source: ConfigText<'_>, redaction: Redaction) -> Result<String, Error> {
    let tree = source.tree()?;
    let mut renderer = Renderer { source, redaction, out: String::new() };
    renderer.table(&mut Vec::new(), tree.get_ref());
    Ok(renderer.out)
}

struct Renderer<'a> {
    source: ConfigText<'a>,
    redaction: Redaction,
    out: String,
}

type Entry<'t, 'a> = (&'t str, &'t Spanned<DeValue<'a>>);

impl<'a> Renderer<'a> {
    /// Writes a table's own keys and then its subtables, as TOML requires.
    fn table<'t>(&mut self, path: &mut Vec<&'t str>, table: &'t DeTable<'a>) {
        let mut entries: Vec<Entry<'t, 'a>> =
            table.iter().map(|(key, value)| (key.get_ref().as_ref(), value)).collect();
        entries.sort_by_key(|(key, _)| sort_key(path, key));
        let (inner, own): (Vec<_>, Vec<_>) =
            entries.into_iter().partition(|(_, value)| is_table(value.get_ref()));
        if !path.is_empty() && (!own.is_empty() || inner.is_empty()) {
            self.header(&format!("[{}]", dotted_key(path)));
        }
        for (key, value) in own {
            self.line(path, key, value);
        }
        for (key, value) in inner {
            path.push(key);
            match value.get_ref() {
                DeValue::Table(table) => self.table(path, table),
                DeValue::Array(array) => {
                    for element in array {
                        self.header(&format!("[[{}]]", dotted_key(path)));
                        let members = element.get_ref().as_table().into_iter().flatten();
                        members.for_each(|(key, value)| self.line(path, key.get_ref(), value));
                    }
                }
                DeValue::String(_)
                | DeValue::Integer(_)
                | DeValue::Float(_)
                | DeValue::Boolean(_)
                | DeValue::Datetime(_) => {}
            }
            path.pop();
        }
    }

    fn header(&mut self, header: &str) {
        let gap = if self.out.is_empty() { "" } else { "\n" };
        self.add(format_args!("{gap}{header}\n"));
    }

    fn line(&mut self, path: &[&str], key: &str, value: &Spanned<DeValue<'_>>) {
        let origin = self.source.origin(&value.span());
        let value = format_value(value);
        let is_hidden = match self.redaction {
            Redaction::Disabled => false,
            Redaction::Secrets => is_secret(path, key, &value),
            Redaction::SecretsAndCommands => {
                is_secret(path, key, &value) || is_hidden_in_bundles(path, key, &value)
            }
        };
        let value = if is_hidden { format!("{HIDDEN:?}") } else { value };
        let line = format!("{} = {value}", dotted_key(&[key]));
        // For a multi-line value, the comment follows the last line.
        let width = line.rsplit('\n').next().unwrap_or_default().chars().count();
        let gap = ORIGIN_COLUMN.saturating_sub(width).max(2);
        self.add(format_args!("{line}{:gap$}# {origin}\n", ""));
    }

    fn add(&mut self, part: std::fmt::Arguments<'_>) {
        self.out.write_fmt(part).expect("writing to a String cannot fail");
    }
}

/// Returns whether the value is rendered with its own header.
fn is_table(value: &DeValue<'_>) -> bool {
    let is_list = |array: &toml::de::DeArray<'_>| {
        !array.is_empty() && array.iter().all(|element| is_flat(element.get_ref()))
    };
    value.is_table() || value.as_array().is_some_and(is_list)
}

/// Returns whether the value is a table without subtables.
fn is_flat(value: &DeValue<'_>) -> bool {
    let mut values = value.as_table().into_iter().flatten().map(|(_, value)| value.get_ref());
    value.is_table() && !values.any(|value| is_table(value))
}

/// Returns a key's sort order: its position in the key table, then its name.
fn sort_key<'k>(path: &[&str], key: &'k str) -> (usize, &'k str) {
    let name = path.iter().copied().chain([key]).collect::<Vec<_>>().join(".");
    let has_prefix = |known: &keys::Key| {
        known.path == name
            || known.path.strip_prefix(&name).is_some_and(|rest| rest.starts_with('.'))
    };
    (keys::KEYS.iter().position(has_prefix).unwrap_or(keys::KEYS.len()), key)
}

/// Returns whether a key is likely to hold a secret.
fn is_secret(path: &[&str], key: &str, value: &str) -> bool {
    let is_proxy_login = path == ["outbound"] && value.contains('@');
    let is_environment = matches!(path, ["actions", _, "environment"]);
    let looks_secret = |name: &&str| name.contains("secret") || name.contains("password");
    is_proxy_login
        || is_environment
        || path.iter().copied().chain([key]).any(|name| looks_secret(&name))
}

/// Returns whether a value is private to the operator: a command, the admin token hash, or a URL with
/// credentials.
fn is_hidden_in_bundles(path: &[&str], key: &str, value: &str) -> bool {
    let is_command = matches!(path, ["actions", _]) && key == "command";
    let has_user = value.contains("://") && value.contains('@');
    is_command || key == "admin_token_hash" || has_user
}

/// Formats a dotted key, quoting segments where needed.
fn dotted_key(path: &[&str]) -> String {
    let is_bare = |c: char| c.is_ascii_alphanumeric() || c == '_' || c == '-';
    let quoted = |name: &&str| match name {
        name if !name.is_empty() && name.chars().all(is_bare) => (*name).to_owned(),
        // A JSON string is also a valid single-line TOML string.
        name => serde_json::Value::from(*name).to_string(),
    };
    path.iter().map(quoted).collect::<Vec<_>>().join(".")
}

/// Formats a value as TOML.
fn format_value(value: &Spanned<DeValue<'_>>) -> String {
    let value = toml::Value::deserialize(ValueDeserializer::from(value.clone()));
    value.map_or_else(|error| format!("# {error}"), |value| value.to_string())
}
