//! Text that looks as if it were filled in, but is not: placeholders in a script or variable, and `$NAME` in a variable.
//!
//! A jobs file must mark such text as meant, with doubled braces or dollar signs. The stored definition has the plain text.

use std::ops::Range;

use super::{Action, CommandLine, Raw};
use crate::error::KeyError;

/// The variables that a value may refer to by mistake, besides those of its own table. Any other `$` is text.
const WELL_KNOWN: [&str; 4] = ["PATH", "HOME", "USER", "PWD"];

/// The place of a text, which decides what would be mistaken for a placeholder.
#[derive(Clone, Copy)]
struct Place {
    is_script: bool,
    /// Whether it belongs to a step with `for_each`.
    has_item: bool,
}

impl Place {
    /// Finds the placeholders, except in comments. `${...}` is shell syntax.
    fn placeholders(self, text: &str) -> impl Iterator<Item = Range<usize>> {
        text.match_indices('{').filter_map(move |(start, _)| {
            let (before, rest) = text.split_at(start);
            let secret = self.is_script.then_some("{secret:");
            let item = (self.has_item
                && (rest.starts_with("{item}") || rest.starts_with("{item.")))
            .then_some("{item");
            let mut prefixes = ["{param:", "{scheduled:"].into_iter().chain(secret).chain(item);
            let name = prefixes.find_map(|prefix| rest.strip_prefix(prefix))?;
            let after =
                name.trim_start_matches(|c: char| c.is_alphanumeric() || "._-+|%/:".contains(c));
            let line = before.rsplit('\n').next().unwrap_or_default();
            let is_comment = self.is_script && line.trim_start().starts_with('#');
            (after.starts_with('}') && !before.ends_with('$') && !is_comment)
                .then(|| start..text.len() - after.len() + 1)
        })
    }

    fn escape(self, text: &str) -> String {
        let mut escaped = text.to_owned();
        for found in self.placeholders(text).collect::<Vec<_>>().into_iter().rev() {
            escaped.insert(found.end, '}');
            escaped.insert(found.start, '{');
        }
        escaped
    }

    /// Removes a pair of braces around each placeholder, or explains the first one that has none.
    fn unescape(self, text: &str) -> Result<String, String> {
        let (mut plain, mut done) = (String::new(), 0);
        for Range { start, end } in self.placeholders(text) {
            let placeholder = text.get(start..end).unwrap_or_default();
            let before = text.get(done..start).and_then(|it| it.strip_suffix('{'));
            let before = before.filter(|_| text.get(end..=end) == Some("}")).ok_or_else(|| {
                format!("{placeholder} is not filled in here; {}. For the literal text, write {{{placeholder}}}", fix(placeholder))
            })?;
            plain.extend([before, placeholder]);
            done = end + 1;
        }
        Ok(plain + text.get(done..).unwrap_or_default())
    }
}

fn fix(placeholder: &str) -> String {
    if placeholder.starts_with("{secret:") {
        format!("set environment = {{ NAME = \"{placeholder}\" }} and read \"$NAME\"")
    } else if placeholder.starts_with("{scheduled:") {
        "read \"$STINT_SCHEDULED_DATE\" or \"$STINT_SCHEDULED_AT\", or pass it as a parameter"
            .to_owned()
    } else if placeholder.starts_with("{item") {
        format!("add parameters = {{ item = \"{placeholder}\" }} and read \"$STINT_PARAM_ITEM\"")
    } else {
        "read \"$STINT_PARAM_NAME\", with the parameter's name in capitals".to_owned()
    }
}

/// Replaces each run of dollar signs before a known variable with as many as `count` returns for its length and that name.
fn map_dollars<E>(
    value: &str,
    is_own: &dyn Fn(&str) -> bool,
    count: impl Fn(usize, &str) -> Result<usize, E>,
) -> Result<String, E> {
    let (mut mapped, mut rest) = (String::new(), value);
    while let Some(start) = rest.find('$') {
        let (before, dollars) = rest.split_at(start);
        rest = dollars.trim_start_matches('$');
        let mut words = rest
            .strip_prefix('{')
            .unwrap_or(rest)
            .split(|c: char| !c.is_ascii_alphanumeric() && c != '_');
        let (name, length) = (words.next().unwrap_or_default(), dollars.len() - rest.len());
        let length =
            if is_own(name) || WELL_KNOWN.contains(&name) { count(length, name)? } else { length };
        mapped.extend([before, &"$".repeat(length)]);
    }
    Ok(mapped + rest)
}

/// Returns the first placeholder in a script, where it would stay text.
pub(crate) fn placeholder_in_script(script: &str) -> Option<&str> {
    script.get(Place { is_script: true, has_item: false }.placeholders(script).next()?)
}

/// Returns a script as a jobs file must have it.
pub fn escape_script(script: &str) -> String {
    Place { is_script: true, has_item: false }.escape(script)
}

/// Returns the value of a variable as a jobs file must have it. `is_own` knows the names in its table.
pub fn escape_variable(value: &str, is_own: &dyn Fn(&str) -> bool) -> String {
    escape_in(Place { is_script: false, has_item: false }, value, is_own)
}

fn escape_in(place: Place, value: &str, is_own: &dyn Fn(&str) -> bool) -> String {
    let Ok(doubled) =
        map_dollars(value, is_own, |length, _| Ok::<_, std::convert::Infallible>(2 * length));
    place.escape(&doubled)
}

/// Returns an action with its texts as a jobs file must have them.
pub(crate) fn escaped(action: &Action, has_item: bool) -> Action {
    let mut escaped = action.clone();
    if let Some((interpreter, script)) = action.command.as_script()
        && let Ok(command) =
            CommandLine::script(interpreter, &Place { is_script: true, has_item }.escape(script))
    {
        escaped.command = command;
    }
    for value in escaped.environment.values_mut() {
        *value = escape_in(Place { is_script: false, has_item }, value, &|name| {
            action.environment.contains_key(name)
        });
    }
    escaped
}

/// Turns the placeholders in the script and the variables into plain text, and reports those that are not marked as such.
pub(super) fn unescape_placeholders(
    path: &str,
    raw: &mut Raw,
    has_item: bool,
    errors: &mut Vec<KeyError>,
) {
    if let Some(script) = &mut raw.shell {
        match (Place { is_script: true, has_item }).unescape(script.get_ref()) {
            Ok(plain) => *script.get_mut() = plain,
            Err(why) => errors.push(KeyError::new(&script.span(), &format!("{path}.shell: {why}"))),
        }
    }
    map_variables(path, raw, errors, |value| Place { is_script: false, has_item }.unescape(value));
}

/// Like [`unescape_placeholders`], and also for the dollar signs of a jobs file.
pub(crate) fn unescape(path: &str, raw: &mut Raw, has_item: bool, errors: &mut Vec<KeyError>) {
    unescape_placeholders(path, raw, has_item, errors);
    let names: std::collections::BTreeSet<_> =
        raw.environment.keys().map(|name| name.get_ref().clone()).collect();
    let halve = |length: usize, name: &str| {
        length.is_multiple_of(2).then_some(length / 2).ok_or_else(|| {
            format!("${name} is not expanded here; write the whole value, or set it in `shell`. For the literal text, write $${name}")
        })
    };
    map_variables(path, raw, errors, |value| {
        map_dollars(value, &|name| names.contains(name), halve)
    });
}

fn map_variables(
    path: &str,
    raw: &mut Raw,
    errors: &mut Vec<KeyError>,
    map: impl Fn(&str) -> Result<String, String>,
) {
    for (name, value) in &mut raw.environment {
        match map(value.get_ref()) {
            Ok(plain) => *value.get_mut() = plain,
            Err(why) => {
                errors.push(KeyError::new(
                    &value.span(),
                    &format!("{path}.environment.{}: {why}", name.get_ref()),
                ));
            }
        }
    }
}
