//! The templates in the parameters and the `for_each` of a step.
//!
//! The log stores a template as text, so a change to this grammar needs a new feature level.

use super::encoding;
use super::json::{self, JsonReader};
use crate::record::bounds::{count, truncated};
use crate::record::{
    Level, OldRule, Parameters, Phrase, ScheduledTime, ValueRules, WorkflowRun, limits,
};

/// A text with placeholders: `{result:STEP}`, `{item}`, either of them followed by `.field`, `{scheduled:date}`,
/// `{scheduled:time}`, and `{NAME}` for a parameter of the run. `{{x}}` is the literal `{x}`. Other braces are text, so
/// JSON needs no escaping. A result may end with `|default=TEXT`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, GetSize)]
pub struct Template {
    text: String,
    parts: Vec<Part>,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, GetSize)]
enum Part {
    Text(String),
    Parameter(String),
    ScheduledDate,
    ScheduledTime,
    /// A scheduled date or time with an offset or format, as it was written.
    Formatted(String),
    Result {
        step: String,
        path: Vec<String>,
        /// The value if the step has no result.
        default: Option<String>,
    },
    Item {
        path: Vec<String>,
    },
}

/// The values that the templates of a run refer to.
#[derive(Clone, Copy)]
pub(crate) struct Scope<'a> {
    pub(crate) run: &'a WorkflowRun,
    pub(crate) parameters: Option<&'a Parameters>,
    pub(crate) time: ScheduledTime,
    pub(crate) level: Level,
}

/// A template in which only `{item}` is left, so that a fan-out reads a result once and not for each item.
pub(crate) struct BoundTemplate(Vec<BoundPart>);

enum BoundPart {
    Text(String),
    Item { path: Vec<String> },
}

impl Template {
    /// Parses a template. The error describes the first unknown placeholder.
    pub fn parse(text: &str) -> Result<Self, String> {
        Self::read(text, true)
    }

    /// Parses a stored template in which a result with a default is text.
    pub fn parse_without_defaults(text: &str) -> Result<Self, String> {
        Self::read(text, false)
    }

    fn read(text: &str, has_defaults: bool) -> Result<Self, String> {
        let (mut parts, mut literal, mut rest) = (Vec::new(), String::new(), text);
        while let Some((before, after)) = rest.split_once('{') {
            literal.push_str(before);
            let escaped = after.strip_prefix('{').and_then(|inner| name_before(inner, "}}"));
            if let Some((name, after)) = escaped {
                literal.extend(["{", name, "}"]);
                rest = after;
            } else if let Some((part, after)) = Part::read(after, has_defaults)? {
                parts.extend(
                    (!literal.is_empty()).then(|| Part::Text(std::mem::take(&mut literal))),
                );
                parts.push(part);
                rest = after;
            } else {
                literal.push('{');
                rest = after;
            }
        }
        literal.push_str(rest);
        parts.extend((!literal.is_empty()).then_some(Part::Text(literal)));
        Ok(Self { text: text.to_owned(), parts })
    }

    /// Returns the template as it was written.
    pub fn text(&self) -> &str {
        &self.text
    }

    /// Returns the names of the run's parameters that it reads.
    pub fn parameters(&self) -> impl Iterator<Item = &str> {
        self.parts.iter().filter_map(|part| {
            if let Part::Parameter(name) = part { Some(name.as_str()) } else { None }
        })
    }

    /// Returns the names of the steps whose results it reads.
    pub fn results(&self) -> impl Iterator<Item = &str> {
        self.parts.iter().filter_map(|part| {
            if let Part::Result { step, .. } = part { Some(step.as_str()) } else { None }
        })
    }

    /// Returns the steps whose results it reads without a default.
    pub fn required_results(&self) -> impl Iterator<Item = &str> {
        self.parts.iter().filter_map(|part| {
            if let Part::Result { step, default: None, .. } = part {
                Some(step.as_str())
            } else {
                None
            }
        })
    }

    pub(super) fn has_default(&self) -> bool {
        self.parts.iter().any(|part| matches!(part, Part::Result { default: Some(_), .. }))
    }

    /// Returns the step if the template is exactly `{result:STEP}`.
    pub(super) fn whole_result(&self) -> Option<&str> {
        let [Part::Result { step, path, default: None }] = self.parts.as_slice() else {
            return None;
        };
        path.is_empty().then_some(step)
    }

    /// Checks whether `result`, as the result of `step`, has the fields that the template reads. With `is_list`, a
    /// template that is only a reference also needs an array.
    pub(super) fn can_read(&self, step: &str, result: Option<&str>, is_list: bool) -> bool {
        let needs_array = is_list && self.parts.len() == 1;
        let mut reader = JsonReader::default();
        self.parts.iter().all(|part| {
            let Part::Result { step: source, path, default } = part else { return true };
            let is_valid = |value: String| !needs_array || json::items_of(&value).is_ok();
            source != step
                || result.map_or(default.is_some(), |text| {
                    read(&mut reader, text, path).is_ok_and(is_valid)
                })
        })
    }

    /// Returns its text between the placeholders.
    pub fn literals(&self) -> impl Iterator<Item = &str> {
        self.parts
            .iter()
            .filter_map(|part| if let Part::Text(text) = part { Some(text.as_str()) } else { None })
    }

    /// Describes why a template without placeholders is no valid list for `for_each`.
    pub fn list_problem(&self) -> Option<String> {
        let text: String = self.literals().collect();
        json::items_of(&text).err().filter(|_| self.literals().count() == self.parts.len())?.word()
    }

    pub(super) fn reads_item(&self) -> bool {
        self.parts.iter().any(|part| matches!(part, Part::Item { .. }))
    }

    /// Returns the number of fields in its longest placeholder.
    pub(crate) fn fields_max(&self) -> usize {
        let fields = |part: &Part| match part {
            Part::Result { path, .. } | Part::Item { path } => path.len(),
            Part::Text(_)
            | Part::Parameter(_)
            | Part::ScheduledDate
            | Part::ScheduledTime
            | Part::Formatted(_) => 0,
        };
        self.parts.iter().map(fields).max().unwrap_or(0)
    }

    /// Returns the encoding of its value, if the template is a single reference to a value that has one.
    pub(crate) fn encoding<'a>(
        &self,
        scope: Scope<'a>,
        reader: &mut JsonReader<'a>,
    ) -> Option<String> {
        if let [Part::Parameter(name)] = self.parts.as_slice() {
            return scope.parameters?.encoding(name).map(str::to_owned);
        }
        let [Part::Result { step, path, default }] = self.parts.as_slice() else { return None };
        let record = scope.run.steps.get(scope.run.workflow.position(step)?)?;
        let whole = record.result_encoding.as_deref()?;
        let result = record.result.as_deref().or(default.is_none().then_some("null"))?;
        let value = reader.json_at(result, path).ok()?;
        encoding::of_parameter(encoding::of_part(reader, whole, path), value)
    }

    /// Fills in the parameters and results of a run.
    pub(crate) fn bind<'a>(
        &self,
        scope: Scope<'a>,
        reader: &mut JsonReader<'a>,
        values: ValueRules,
    ) -> Result<BoundTemplate, Phrase> {
        let (mut parts, mut bytes) = (Vec::new(), 0);
        for part in &self.parts {
            let text = match part {
                Part::Text(text) => text.clone(),
                Part::Parameter(name) => scope.parameter(name)?,
                Part::ScheduledDate => scope.time.date(),
                Part::ScheduledTime => scope.time.time(),
                Part::Formatted(text) => scope.time.expand_at(scope.level, text).into_owned(),
                Part::Result { step, path, default } => {
                    scope.result(reader, step, path, default.as_deref())?
                }
                Part::Item { path } => {
                    parts.push(BoundPart::Item { path: path.clone() });
                    continue;
                }
            };
            bytes += text.len();
            check_length(bytes, values)?;
            parts.push(BoundPart::Text(text));
        }
        Ok(BoundTemplate(parts))
    }
}

/// Splits `text` into a placeholder's name and the text after `end`.
fn name_before<'a>(text: &'a str, end: &str) -> Option<(&'a str, &'a str)> {
    let is_of_name = |c: char| c.is_ascii_alphanumeric() || "_-.:".contains(c);
    let (name, rest) = text.split_at(text.find(|c| !is_of_name(c))?);
    (!name.is_empty()).then_some((name, rest.strip_prefix(end)?))
}

/// Stops an expansion early, because a short template can repeat a large result thousands of times.
fn check_length(bytes: usize, values: ValueRules) -> Result<(), Phrase> {
    let most = values.parameter_bytes_max().max(limits::ITEM_LIST_BYTES_MAX);
    if bytes > most { Err(Phrase::value_too_large(most)) } else { Ok(()) }
}

impl Part {
    /// Reads a placeholder from the text after an opening brace, and returns it with the text after it.
    fn read(text: &str, has_defaults: bool) -> Result<Option<(Self, &str)>, String> {
        if has_defaults && let Some(found) = Self::read_with_default(text) {
            return Ok(Some(found));
        }
        if let Some((_, rest)) = ScheduledTime::EXAMPLE.read_format(text) {
            let (written, _) = text.split_at(text.len() - rest.len());
            return Ok(Some((Self::Formatted(format!("{{{written}")), rest)));
        }
        name_before(text, "}").map(|(name, rest)| Ok((Self::named(name)?, rest))).transpose()
    }

    /// Reads `result:STEP|default=TEXT}`. The only default with braces is the empty JSON object.
    fn read_with_default(text: &str) -> Option<(Self, &str)> {
        let (name, rest) = name_before(text, "|default=")?;
        let Self::Result { step, path, .. } = Self::named(name).ok()? else { return None };
        let end = if rest.starts_with("{}") { "{}".len() } else { rest.find(['{', '}'])? };
        let (default, rest) = rest.split_at(end);
        Some((
            Self::Result { step, path, default: Some(default.to_owned()) },
            rest.strip_prefix('}')?,
        ))
    }

    fn named(name: &str) -> Result<Self, String> {
        let mut names = name.strip_prefix("result:").unwrap_or(name).split('.').map(str::to_owned);
        let first = names.next().unwrap_or_default();
        let path: Vec<_> = names.collect();
        let is_complete = !first.is_empty() && path.iter().all(|name| !name.is_empty());
        match name.split_once(':') {
            Some(("result", _)) if is_complete => {
                Ok(Self::Result { step: first, path, default: None })
            }
            Some(("scheduled", "date")) => Ok(Self::ScheduledDate),
            Some(("scheduled", "time")) => Ok(Self::ScheduledTime),
            None if first == "item" && is_complete => Ok(Self::Item { path }),
            None if first != "item" => Ok(Self::Parameter(name.to_owned())),
            Some(_) | None => Err(format!(
                "{{{name}}} is not a placeholder: use {{result:STEP}}, {{result:STEP.field}}, {{item}}, \
                 {{scheduled:date}}, {{scheduled:time}} or a parameter's name, or write {{{{{name}}}}} for the text",
                name = truncated(name)
            )),
        }
    }
}

impl<'a> Scope<'a> {
    fn parameter(self, name: &str) -> Result<String, Phrase> {
        let value = self.parameters.and_then(|all| all.get(name));
        value.map(str::to_owned).ok_or_else(|| Phrase::no_run_parameter(name))
    }

    fn result(
        self,
        reader: &mut JsonReader<'a>,
        step: &str,
        path: &[String],
        default: Option<&str>,
    ) -> Result<String, Phrase> {
        let index = self.run.workflow.position(step);
        let record = index.and_then(|index| self.run.steps.get(index));
        let record = record.expect("a workflow has the steps that its templates read");
        let is_list = index.is_some_and(|index| self.run.workflow.lists_items(index));
        let bytes_max =
            if is_list { limits::ITEM_LIST_BYTES_MAX } else { limits::RESULT_BYTES_MAX };
        let value = match &record.result {
            Some(text) => read(reader, text, path),
            None if record.result_bytes == 0 => match default {
                Some(text) => Ok(text.to_owned()),
                // The step's handler has returned nothing, which is a value too.
                None if record.result_encoding.is_some() => read(reader, "null", path),
                None => Err(Phrase::no_result()),
            },
            // A result is also dropped if the cluster is full.
            None if !self.level.replays(OldRule::UnboundedWorkflows)
                && record.result_bytes <= count(bytes_max) =>
            {
                Err(Phrase::result_dropped(
                    record.result_bytes,
                    WorkflowRun::results_bytes_max(self.level),
                    limits::LIVE_PARAMETER_BYTES_MAX,
                ))
            }
            None => Err(Phrase::result_too_large(
                record.result_bytes,
                limits::RESULT_BYTES_MAX,
                limits::ITEM_LIST_BYTES_MAX,
                WorkflowRun::results_bytes_max(self.level),
            )),
        };
        value.map_err(|problem| Phrase::in_result(step, problem))
    }
}

/// Returns a field of a result, or the whole result, which need not be JSON.
fn read<'a>(
    reader: &mut JsonReader<'a>,
    result: &'a str,
    path: &[String],
) -> Result<String, Phrase> {
    if !path.is_empty() {
        return reader.value_at(result, path).map(String::from);
    }
    let string = result.starts_with('"').then(|| reader.value_at(result, path).ok()).flatten();
    Ok(string.map_or_else(|| json::without_last_newline(result).to_owned(), String::from))
}

impl BoundTemplate {
    /// Returns a template that expands to this text.
    pub(crate) fn literal(text: &str) -> Self {
        Self(vec![BoundPart::Text(text.to_owned())])
    }

    /// Returns the encoding of its value, if that is the item at `index` of a list with this encoding, or a part of it.
    pub(crate) fn item_encoding<'a>(
        &self,
        list: &'a str,
        index: usize,
        item: &'a str,
        reader: &mut JsonReader<'a>,
    ) -> Option<String> {
        let [BoundPart::Item { path }] = self.0.as_slice() else { return None };
        let value = reader.json_at(item, path).ok()?;
        let index = index.to_string();
        encoding::of_parameter(
            encoding::of_part(reader, list, [&index].into_iter().chain(path)),
            value,
        )
    }

    /// Returns its size without the items.
    pub(crate) fn text_bytes(&self) -> usize {
        self.0
            .iter()
            .map(|part| if let BoundPart::Text(text) = part { text.len() } else { 0 })
            .sum()
    }

    /// Returns the number of placeholders that read the item.
    pub(crate) fn item_count(&self) -> usize {
        self.0.iter().filter(|part| matches!(part, BoundPart::Item { .. })).count()
    }

    /// Returns the final text. `item` is the JSON text of the current item, or empty outside a fan-out.
    pub(crate) fn expand<'a>(
        &self,
        item: &'a str,
        reader: &mut JsonReader<'a>,
        values: ValueRules,
    ) -> Result<String, Phrase> {
        let mut value = String::new();
        for part in &self.0 {
            match part {
                BoundPart::Text(text) => value.push_str(text),
                BoundPart::Item { path } => {
                    value.push_str(&reader.value_at(item, path).map_err(Phrase::in_item)?);
                }
            }
            check_length(value.len(), values)?;
        }
        Ok(value)
    }
}
