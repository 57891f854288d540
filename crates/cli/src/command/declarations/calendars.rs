//! Adds event names to calendar diffs. The cluster only stores the dates, so the names come from the local
//! files.

use std::collections::{BTreeMap, BTreeSet};

use stint_client::v0;
use stint_declare::Calendar;

/// Rewrites the diff of each calendar that was loaded from a file, and appends the warnings from parsing the
/// files.
pub(super) fn annotate(declared: &mut v0::DeclareResponse, calendars: &BTreeMap<String, Calendar>) {
    for difference in declared.differences.iter_mut().filter(|one| one.kind == "calendar") {
        if let Some(calendar) = calendars.get(&difference.name).filter(|one| !one.events.is_empty())
        {
            difference.text = by_day(&difference.text, calendar);
        }
    }
    for (name, calendar) in calendars {
        let warnings = calendar.warnings.iter().map(|text| format!("calendar {name}: {text}"));
        declared.warnings.extend(warnings);
    }
}

/// Converts a diff with several dates per row into one line for each added or removed day.
fn by_day(text: &str, calendar: &Calendar) -> String {
    let (mut added, mut removed, mut lines) = (BTreeSet::new(), BTreeSet::new(), Vec::new());
    for line in text.lines() {
        match line.strip_prefix("    ").and_then(|line| line.split_once(' ')) {
            None => lines.push(line.to_owned()),
            Some((_, key)) if key.starts_with("set = ") => lines.push(line.to_owned()),
            Some((sign, row)) => {
                let days = row.split('"').filter_map(stint_text::parse_date);
                if sign == "+" { added.extend(days) } else { removed.extend(days) }
            }
        }
    }
    // A day that is both added and removed has only moved to another row.
    for day in added.symmetric_difference(&removed) {
        let sign = if added.contains(day) { '+' } else { '-' };
        let names = calendar.events.get(day).map_or_default(|names| names.join("; "));
        let line = format!("    {sign} {day}  {}", names.replace('\n', " "));
        lines.push(line.trim_end().to_owned());
    }
    lines.join("\n")
}
