//! The structure of an iCalendar file (RFC 5545): components and their properties, with line numbers.
//!
//! `icalendar` parses each property. Its parser for whole files is not used: it recurses without a bound, and its
//! errors have no line numbers.

use std::borrow::Cow;

use crate::limits::CALENDAR_DEPTH_MAX;

/// The properties that decide or describe the days of an event. Others are skipped without being parsed.
const READ: &[&str] = &[
    "CATEGORIES",
    "DESCRIPTION",
    "DTEND",
    "DTSTART",
    "DURATION",
    "EXDATE",
    "EXRULE",
    "RDATE",
    "RECURRENCE-ID",
    "RRULE",
    "SEQUENCE",
    "STATUS",
    "SUMMARY",
    "TZID",
    "TZOFFSETFROM",
    "TZOFFSETTO",
    "UID",
    "X-WR-TIMEZONE",
];

/// The lines from a `BEGIN` to its `END`.
pub(super) struct Component {
    /// In upper case, such as `VEVENT`.
    pub(super) name: String,
    pub(super) line: usize,
    properties: Vec<Property>,
    pub(super) children: Vec<Self>,
}

/// A property with a value that is not empty.
pub(super) struct Property {
    name: &'static str,
    line: usize,
    pub(super) value: String,
    /// The parameter `TZID`.
    pub(super) zone: Option<String>,
    /// Whether it has the parameter `RANGE`.
    pub(super) has_range: bool,
}

impl Component {
    pub(super) fn all(&self, name: &'static str) -> impl Iterator<Item = &Property> {
        self.properties.iter().filter(move |property| property.name == name)
    }

    pub(super) fn get(&self, name: &'static str) -> Option<&Property> {
        self.all(name).next()
    }

    pub(super) fn text(&self, name: &'static str) -> Option<&str> {
        self.get(name).map(|property| property.value.as_str())
    }

    pub(super) fn required(&self, name: &'static str) -> Result<&Property, String> {
        self.get(name)
            .ok_or_else(|| format!("line {}: this {} has no {name}", self.line, self.name))
    }
}

impl Property {
    /// Formats an error with the line and the name of this property.
    pub(super) fn error(&self, why: &str) -> String {
        format!("line {}: {}: {why}", self.line, self.name)
    }
}

/// Returns the `VCALENDAR` components of a file; concatenated files have several.
pub(super) fn parse(text: &str) -> Result<Vec<Component>, String> {
    let (mut calendars, mut open) = (Vec::new(), Vec::<Component>::new());
    for (line, content) in unfolded(text) {
        let content = content.trim();
        let (name, rest) = content.split_at(content.find([':', ';']).unwrap_or(content.len()));
        let argument = || rest.get(1..).unwrap_or_default().trim().to_ascii_uppercase();
        if name.trim_end().eq_ignore_ascii_case("BEGIN") {
            if open.len() >= CALENDAR_DEPTH_MAX {
                return Err(format!(
                    "line {line}: components are nested more than {CALENDAR_DEPTH_MAX} deep"
                ));
            }
            let name = argument();
            if let Some(outer) = open.last().filter(|outer| name == "VEVENT" && outer.name == name)
            {
                return Err(unclosed(outer));
            }
            open.push(Component { name, line, properties: Vec::new(), children: Vec::new() });
        } else if name.trim_end().eq_ignore_ascii_case("END") {
            let closed = open.pop().ok_or_else(|| format!("line {line}: END without a BEGIN"))?;
            if closed.name != argument() {
                return Err(format!(
                    "{}: the END at line {line} does not match it",
                    unclosed(&closed)
                ));
            }
            open.last_mut().map_or(&mut calendars, |outer| &mut outer.children).push(closed);
        } else if let Some(known) =
            READ.iter().find(|one| one.eq_ignore_ascii_case(name.trim_end()))
        {
            let component = open.last_mut().ok_or_else(not_a_calendar)?;
            component.properties.extend(property(known, rest, line)?);
        }
    }
    if let Some(component) = open.last() {
        return Err(format!("{}: the file may be cut off", unclosed(component)));
    }
    let is_whole = !calendars.is_empty() && calendars.iter().all(|one| one.name == "VCALENDAR");
    if is_whole { Ok(calendars) } else { Err(not_a_calendar()) }
}

fn not_a_calendar() -> String {
    "this is not an iCalendar file: expected everything between BEGIN:VCALENDAR and END:VCALENDAR"
        .to_owned()
}

fn unclosed(component: &Component) -> String {
    format!("line {}: BEGIN:{:.40} has no END", component.line, component.name)
}

/// Joins folded lines, and gives each the number of its first line. Lines may end with CRLF, LF or CR.
fn unfolded(text: &str) -> Vec<(usize, Cow<'_, str>)> {
    let mut lines: Vec<(usize, Cow<'_, str>)> = Vec::new();
    let physical = text.lines().flat_map(|line| line.trim_end_matches('\r').split('\r'));
    for (number, line) in (1..).zip(physical) {
        match (line.strip_prefix([' ', '\t']), lines.last_mut()) {
            (Some(rest), Some((_, last))) => last.to_mut().push_str(rest),
            _ if line.is_empty() => {}
            _ => lines.push((number, Cow::Borrowed(line))),
        }
    }
    lines
}

/// Parses the parameters and the value. Some programs write `RRULE:` for an event without a rule, so a property
/// without a value counts as absent.
fn property(name: &'static str, rest: &str, line: usize) -> Result<Option<Property>, String> {
    let content = format!("{name}{rest}");
    let parsed = icalendar::parser::Property::try_from(content.as_str()).ok();
    // The parser also accepts a name that is followed by anything, and gives it no value.
    let parsed = parsed.filter(|parsed| !parsed.val.as_str().is_empty() || rest.ends_with(':'));
    let Some(parsed) = parsed else {
        return Err(format!("line {line}: expected {name}:VALUE or {name};PARAMETER=TEXT:VALUE"));
    };
    let parameter =
        |key: &str| parsed.params.iter().find(|one| one.key.as_str().eq_ignore_ascii_case(key));
    let zone = parameter("TZID").and_then(|one| one.val.as_ref());
    let zone = zone.map(|zone| zone.as_str().trim().trim_matches('"').to_owned());
    let (value, has_range) = (parsed.val.as_str().trim().to_owned(), parameter("RANGE").is_some());
    Ok((!value.is_empty()).then_some(Property { name, line, value, zone, has_range }))
}
