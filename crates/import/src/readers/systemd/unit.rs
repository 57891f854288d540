//! Splits text into units and parses their settings.

use std::collections::BTreeSet;

use crate::options::InputFile;

use super::manager;

#[derive(Debug, Clone, Default)]
pub(super) struct Unit {
    /// The name, such as `backup.timer`, if known.
    pub(super) name: Option<String>,
    /// The path of its file, if that is in a directory of user units.
    pub(super) user_path: Option<String>,
    /// For a drop-in: the name of its directory without `.d`, and the name of its file.
    pub(super) drop_in: Option<(String, String)>,
    pub(super) entries: Vec<Entry>,
    pub(super) comments: Vec<String>,
    /// The location in the input, for messages.
    pub(super) place: String,
    /// For a service, whether a timer starts it.
    pub(super) is_started: bool,
}

/// One `KEY=VALUE` setting.
#[derive(Debug, Clone)]
pub(super) struct Entry {
    pub(super) section: String,
    pub(super) key: String,
    pub(super) value: String,
    pub(super) place: String,
}

impl Entry {
    pub(super) fn display(&self) -> String {
        format!("{}={} ({})", self.key, self.value, self.place)
    }

    pub(super) fn is_true(&self) -> bool {
        ["1", "yes", "y", "true", "t", "on"].contains(&self.value.to_ascii_lowercase().as_str())
    }

    /// Returns whether the setting needs neither a translation nor a warning.
    pub(super) fn is_ignorable(&self) -> bool {
        self.key == "WantedBy" && self.value == "timers.target"
            || self.section == "Unit" && self.key == "Description"
    }
}

impl Unit {
    pub(super) fn is_timer(&self) -> bool {
        self.entries.iter().any(|entry| entry.section == "Timer")
            || self.name.as_ref().is_some_and(|name| suffix(name) == Some("timer"))
    }

    /// Removes and returns all values of a key. An empty value resets those before it.
    pub(super) fn all(&mut self, section: &str, key: &str) -> Vec<Entry> {
        let is_match = |entry: &mut Entry| entry.section == section && entry.key == key;
        let mut all: Vec<_> = self.entries.extract_if(.., is_match).collect();
        if let Some(at) = all.iter().rposition(|entry| entry.value.is_empty()) {
            all.drain(..=at);
        }
        all
    }

    /// Removes a key and returns its last value, which is the effective one.
    pub(super) fn last(&mut self, section: &str, key: &str) -> Option<Entry> {
        self.all(section, key).pop()
    }

    /// Applies trigger resets: an empty `OnCalendar=`, `OnBootSec=` or similar removes all earlier triggers,
    /// of any kind.
    pub(super) fn reset_triggers(&mut self) {
        let is_trigger = |entry: &Entry| {
            let key = entry.key.as_str();
            entry.section == "Timer"
                && (key == "OnCalendar" || key.starts_with("On") && key.ends_with("Sec"))
        };
        let is_reset = |entry: &Entry| is_trigger(entry) && entry.value.is_empty();
        if let Some(at) = self.entries.iter().rposition(is_reset) {
            self.entries.extract_if(..=at, |entry| is_trigger(entry)).for_each(drop);
        }
    }

    /// Returns an empty unit or drop-in for the file at `path`, or `None` if the path names neither.
    fn of_file(path: &str) -> Option<Self> {
        let mut names = path.rsplit('/');
        let file = names.next()?;
        let user_path = manager::is_user_path(path).then(|| path.to_owned());
        if is_unit(file) {
            return Some(Self { name: Some(file.to_owned()), user_path, ..Self::default() });
        }
        let target = names.next()?.strip_suffix(".d").filter(|_| suffix(file) == Some("conf"))?;
        let drop_in = Some((target.to_owned(), file.to_owned()));
        (is_unit(target) || ["timer", "service"].contains(&target))
            .then(|| Self { drop_in, ..Self::default() })
    }
}

/// Parses the units and drop-ins in a source. A comment with a file name starts a new one, as in the output
/// of `systemctl cat`. Without such comments, a repeated section does.
pub(super) fn units(source: &InputFile, problems: &mut Vec<String>) -> Vec<Unit> {
    let text = source.text.as_str();
    let of_file = source.path.as_deref().or(source.name.as_deref()).and_then(Unit::of_file);
    let mut units: Vec<(usize, Unit)> = vec![(1, of_file.unwrap_or_default())];
    let mut section = "";
    let mut sections = BTreeSet::new();
    let mut lines = (1..).zip(text.lines());
    while let Some((number, line)) = lines.next() {
        let line = line.trim();
        let Some((_, unit)) = units.last_mut() else { break };
        let is_named = unit.name.is_some() || unit.drop_in.is_some();
        if let Some(next) = header(line).and_then(Unit::of_file) {
            // A unit without a name can only be matched with the drop-in that follows it.
            if is_named || next.drop_in.is_none() || unit.entries.is_empty() {
                units.push((number, next));
            }
            sections.clear();
        } else if let Some(name) = line.strip_prefix('[').and_then(|line| line.strip_suffix(']')) {
            let is_other_kind = match name {
                "Timer" => sections.contains("Service"),
                "Service" => sections.contains("Timer"),
                _ => false,
            };
            if is_other_kind || !is_named && sections.contains(name) {
                units.push((number, Unit::default()));
                sections.clear();
            }
            section = name;
            sections.insert(name);
        } else if let Some(comment) = line.strip_prefix(['#', ';']) {
            unit.comments.push(format!("#{comment}"));
        } else if !line.is_empty() {
            let (whole, last) = continued(line, number, &mut lines);
            match entry(section, &whole, source.lines(number, last)) {
                Ok(entry) => unit.entries.push(entry),
                Err(problem) => problems.push(problem),
            }
        }
    }
    let ends: Vec<_> = units.iter().skip(1).map(|(first, _)| first - 1).collect();
    let ends = ends.into_iter().chain([text.lines().count().max(1)]);
    let user_path = source.path.as_ref().filter(|path| manager::is_user_path(path));
    let placed = units.into_iter().zip(ends).map(|((first, mut unit), last)| {
        unit.place = source.lines(first, last.max(first));
        unit.user_path = user_path.cloned().or(unit.user_path);
        unit
    });
    placed.filter(|unit| !unit.entries.is_empty()).collect()
}

/// Joins `line` with its backslash continuation lines. Returns the text and the last line's number.
fn continued<'a>(
    line: &str,
    mut last: usize,
    lines: &mut impl Iterator<Item = (usize, &'a str)>,
) -> (String, usize) {
    let mut whole = line.to_owned();
    while whole.bytes().rev().take_while(|byte| *byte == b'\\').count() % 2 == 1 {
        whole.pop();
        whole.push(' ');
        let is_setting = |(_, line): &(usize, &str)| !line.trim_start().starts_with(['#', ';']);
        let Some((number, more)) = lines.find(is_setting) else { break };
        last = number;
        whole.push_str(more.trim_end());
    }
    (whole, last)
}

fn entry(section: &str, line: &str, place: String) -> Result<Entry, String> {
    match line.split_once('=') {
        Some((key, value)) if !section.is_empty() => Ok(Entry {
            section: section.to_owned(),
            key: key.trim().to_owned(),
            value: value.trim().to_owned(),
            place,
        }),
        Some(_) => Err(format!("{place}: the setting is outside a section such as [Timer]")),
        None => Err(format!(
            "{place}: `{line}` is not a setting: write KEY=VALUE, or comment it out with #"
        )),
    }
}

/// Returns the extension of a name. Unit types are case-sensitive.
fn suffix(name: &str) -> Option<&str> {
    Some(name.rsplit_once('.')?.1)
}

fn is_unit(name: &str) -> bool {
    matches!(suffix(name), Some("timer" | "service")) && !name.contains(char::is_whitespace)
}

/// Returns the path in a header line such as `# /etc/systemd/system/backup.timer` or `==> backup.timer <==`.
fn header(line: &str) -> Option<&str> {
    let is_mark = line.starts_with('#') || line.starts_with("==>");
    let path = line.trim_matches(['#', '=', '>', '<', '-', ':', ' ']);
    // `#OnFailure=mail@%n.service` is a commented-out setting, not a header.
    (is_mark && !path.contains(['=', ' '])).then_some(path)
}
