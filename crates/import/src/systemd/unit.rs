//! Units as texts: which lines belong to which, and what they set.

use crate::options::Source;

/// One unit.
#[derive(Debug, Clone, Default)]
pub(super) struct Unit {
    /// As `backup.timer`, if anything says it.
    pub(super) name: Option<String>,
    pub(super) entries: Vec<Entry>,
    pub(super) comments: Vec<String>,
    /// Where it stands, for messages.
    pub(super) place: String,
    /// Of a service: whether a timer starts it.
    pub(super) is_started: bool,
}

/// One thing that is set.
#[derive(Debug, Clone)]
pub(super) struct Entry {
    pub(super) section: String,
    pub(super) key: String,
    pub(super) value: String,
    place: String,
}

impl Entry {
    pub(super) fn shown(&self) -> String {
        format!("{}={} ({})", self.key, self.value, self.place)
    }

    pub(super) fn is_true(&self) -> bool {
        ["1", "yes", "y", "true", "t", "on"].contains(&self.value.to_ascii_lowercase().as_str())
    }

    /// Whether it says what is so anyway.
    pub(super) fn is_understood(&self) -> bool {
        self.key == "WantedBy" && self.value == "timers.target"
            || self.section == "Unit" && self.key == "Description"
    }
}

impl Unit {
    pub(super) fn is_timer(&self) -> bool {
        self.entries.iter().any(|entry| entry.section == "Timer")
            || self.name.as_ref().is_some_and(|name| suffix(name) == Some("timer"))
    }

    /// Takes out all values of a key; an empty one takes back those before it.
    pub(super) fn all(&mut self, section: &str, key: &str) -> Vec<Entry> {
        let is_it = |entry: &mut Entry| entry.section == section && entry.key == key;
        let mut all: Vec<_> = self.entries.extract_if(.., is_it).collect();
        if let Some(at) = all.iter().rposition(|entry| entry.value.is_empty()) {
            all.drain(..=at);
        }
        all
    }

    /// Takes out a key of which the last value holds.
    pub(super) fn last(&mut self, section: &str, key: &str) -> Option<Entry> {
        self.all(section, key).pop()
    }

    /// Puts the instance of a template into what it says.
    pub(super) fn fill(&mut self, instance: &str) {
        self.name = self.name.take().map(|name| name.replace("@.", &format!("@{instance}.")));
        for entry in &mut self.entries {
            entry.value = entry.value.replace("%i", instance).replace("%I", instance);
        }
    }
}

/// The units of a text. A comment with the name of a file begins one, as `systemctl cat` prints it, and so
/// does a section that the one before has already.
pub(super) fn units(source: &Source, problems: &mut Vec<String>) -> Vec<Unit> {
    let text = source.text.as_str();
    let of_file = source.name.as_deref().filter(|name| is_unit(name)).map(str::to_owned);
    let mut units: Vec<(usize, Unit)> = vec![(1, Unit { name: of_file, ..Unit::default() })];
    let mut section = String::new();
    let mut sections: Vec<String> = Vec::new();
    let mut lines = (1..).zip(text.lines()).peekable();
    while let Some((number, line)) = lines.next() {
        let line = line.trim();
        if let Some(name) = file_name(line) {
            // A drop-in changes the unit before it.
            if is_unit(&name) {
                units.push((number, Unit { name: Some(name), ..Unit::default() }));
            }
            sections.clear();
            continue;
        }
        if let Some(name) = line.strip_prefix('[').and_then(|line| line.strip_suffix(']')) {
            let is_other = |other: &String| {
                other == name
                    || matches!((other.as_str(), name), ("Timer", "Service") | ("Service", "Timer"))
            };
            if sections.iter().any(is_other) {
                units.push((number, Unit::default()));
                sections.clear();
            }
            name.clone_into(&mut section);
            sections.push(section.clone());
            continue;
        }
        let Some((_, unit)) = units.last_mut() else { continue };
        if line.is_empty() {
            continue;
        }
        if line.starts_with(['#', ';']) {
            unit.comments.push(format!("#{}", line.get(1..).unwrap_or_default()));
            continue;
        }
        let mut whole = line.to_owned();
        let mut last = number;
        while let Some(start) = whole.strip_suffix('\\') {
            whole = start.trim_end().to_owned();
            let Some((number, more)) = lines.next() else { break };
            last = number;
            if more.trim_start().starts_with(['#', ';']) {
                whole.push('\\');
            } else {
                whole = format!("{whole} {}", more.trim());
            }
        }
        let place = source.lines(number, last);
        match whole.split_once('=') {
            Some((key, value)) if !section.is_empty() => unit.entries.push(Entry {
                section: section.clone(),
                key: key.trim().to_owned(),
                value: value.trim().to_owned(),
                place,
            }),
            Some(_) => problems.push(format!("{place}: it stands in no section, such as [Timer]")),
            None => problems
                .push(format!("{place}: `{whole}` sets nothing: write KEY=VALUE, or # before it")),
        }
    }
    let ends: Vec<_> = units.iter().skip(1).map(|(first, _)| first - 1).collect();
    let ends = ends.into_iter().chain([text.lines().count().max(1)]);
    let placed = units.into_iter().zip(ends).map(|((first, mut unit), last)| {
        unit.place = source.lines(first, last.max(first));
        unit
    });
    placed.filter(|unit| !unit.entries.is_empty()).collect()
}

/// What stands behind the last point of a name. Units of other cases are none.
fn suffix(name: &str) -> Option<&str> {
    Some(name.rsplit_once('.')?.1)
}

fn is_unit(name: &str) -> bool {
    matches!(suffix(name), Some("timer" | "service")) && !name.contains(char::is_whitespace)
}

/// The file that a line names and nothing else: `# /etc/systemd/system/backup.timer`, `==> backup.timer <==`.
fn file_name(line: &str) -> Option<String> {
    let is_mark = line.starts_with('#') || line.starts_with("==>");
    let path = line.trim_matches(['#', '=', '>', '<', '-', ':', ' ']);
    let is_path = is_unit(path) || path.starts_with('/') && suffix(path) == Some("conf");
    let name = path.rsplit('/').next()?;
    // `#OnFailure=mail@%n.service` is a setting that is switched off.
    (is_mark && is_path && !path.contains('=')).then(|| name.to_owned())
}
