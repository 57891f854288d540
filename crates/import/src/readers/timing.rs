//! Translates the schedules of cron and of Go's cron library into stint's syntax.
//!
//! All three agree on `30 2 * * *`. They differ on steps in the day fields and on steps that exceed the range
//! of their field. Such expressions are rewritten to keep their meaning.

use stint_schedule::{Schedule, ScheduleError};

use crate::options::Options;
use crate::plan::Keys;

/// The parser that interpreted the schedule until now.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Dialect {
    /// vixie-cron and its descendants.
    Cron,
    /// The library that Kubernetes and Dkron use.
    Go,
}

/// A schedule in stint's syntax.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Timing {
    pub(crate) text: String,
    /// The time zone from a `CRON_TZ=` or `TZ=` prefix, or else the default.
    pub(crate) time_zone: Option<String>,
    /// A warning for the user.
    pub(crate) remark: Option<String>,
}

impl Timing {
    /// Sets `schedule` and `time_zone`.
    pub(crate) fn put(self, keys: &mut Keys) {
        keys.set("schedule", self.text);
        if let Some(zone) = self.time_zone {
            keys.set("time_zone", zone);
        }
    }
}

/// The range of each field, starting with seconds.
const BOUNDS: [(u32, u32); 6] = [(0, 59), (0, 59), (0, 23), (1, 31), (1, 12), (0, 6)];

/// The positions of the day of the month and the weekday in [`BOUNDS`].
const DAY_FIELDS: [usize; 2] = [3, 5];

/// Translates a schedule: five fields, six with leading seconds, or a name such as `@daily`.
///
/// # Errors
/// Returns the reason why the schedule is invalid.
pub(crate) fn of(text: &str, dialect: Dialect, time_zone: Option<&str>) -> Result<Timing, String> {
    let mut words: Vec<_> = text.split_whitespace().collect();
    let first = words.first().copied().unwrap_or_default();
    let within = first.strip_prefix("CRON_TZ=").or_else(|| first.strip_prefix("TZ="));
    if within.is_some() {
        words.remove(0);
    }
    let time_zone = within.or(time_zone);
    let is_named = words.first().is_some_and(|first| first.starts_with('@'));
    let mut timing = if is_named || !(5..=6).contains(&words.len()) {
        Timing { text: words.join(" "), ..Timing::default() }
    } else {
        fields(&words, dialect)
    };
    if timing.text == "@every_minute" || timing.text == "@minutely" {
        "* * * * *".clone_into(&mut timing.text);
    }
    let schedule = match Schedule::parse(&timing.text, time_zone) {
        // February 31 is the usual way to keep a job for manual runs.
        Err(ScheduleError::NeverFires { .. }) => return Ok(timing),
        read => read.map_err(|error| error.to_string())?,
    };
    timing.time_zone = schedule.time_zone().and_then(non_default_zone).map(str::to_owned);
    Ok(timing)
}

/// Returns the note that names the time zone of schedules that have none of their own.
pub(crate) fn zone_note(options: &Options) -> String {
    let zone = options.time_zone.as_deref().unwrap_or("UTC");
    format!("Times are in {zone}. If the scheduler's clock had another zone, use --time-zone.")
}

fn fields(words: &[&str], dialect: Dialect) -> Timing {
    let mut timing = Timing::default();
    let shift = BOUNDS.len() - words.len();
    let mut fields: Vec<String> = Vec::new();
    for (word, (at, bounds)) in words.iter().zip(BOUNDS.iter().enumerate().skip(shift)) {
        let mut items: Vec<_> =
            word.split(',').map(|item| simplify_long_step(item, *bounds)).collect();
        // A leading `*` makes cron require both day fields. A step as long as the field keeps it.
        if dialect == Dialect::Cron
            && DAY_FIELDS.contains(&at)
            && word.starts_with('*')
            && let Some(item) = items.first_mut().filter(|item| !item.starts_with('*'))
        {
            *item = format!("*/{}", bounds.1 - bounds.0 + 1);
        }
        if dialect == Dialect::Cron && items.iter().any(|item| is_open_step(item)) {
            timing.remark = Some(format!(
                "`{word}` has a step but no end. Some crons reject this and some use only the first \
                 number; stint steps to the end of the field"
            ));
        }
        fields.push(items.join(","));
    }
    if dialect == Dialect::Go {
        apply_go_day_rule(&mut fields);
    }
    if shift == 0 && fields.first().is_some_and(|seconds| seconds == "0") {
        fields.remove(0);
    }
    timing.text = fields.join(" ");
    timing
}

/// Reduces an item to its first value if its step exceeds the field's range, as the other parsers silently
/// do.
fn simplify_long_step(item: &str, (first, last): (u32, u32)) -> String {
    let Some((range, step)) = item.split_once('/') else { return item.to_owned() };
    let is_longer = step.parse::<u32>().is_ok_and(|step| step > last - first + 1);
    let start = match range.split_once('-') {
        Some((start, _)) => start.to_owned(),
        None if range == "*" || range == "?" => first.to_string(),
        None => range.to_owned(),
    };
    if is_longer { start } else { item.to_owned() }
}

/// Returns whether the item is a number with a step and no end, such as `5/10`.
fn is_open_step(item: &str) -> bool {
    item.split_once('/').is_some_and(|(start, _)| start.parse::<u32>().is_ok())
}

/// Rewrites the day fields for Go's rule, where either day may match unless one is a plain `*`. Cron and
/// stint check only the first character, so they treat `*/2` like `*`.
fn apply_go_day_rule(fields: &mut [String]) {
    let count = fields.len();
    let is_all = |item: &str| matches!(item, "*" | "?" | "*/1" | "?/1");
    for (at, field) in fields.iter_mut().enumerate() {
        let is_day = at + 1 == count || at + 3 == count;
        if field.split(',').any(is_all) {
            "*".clone_into(field);
        } else if is_day {
            let (first, last) = if at + 1 == count { (0, 6) } else { (1, 31) };
            let range = |item: &str| match item.strip_prefix(['*', '?']) {
                Some(step) => format!("{first}-{last}{step}"),
                None => item.to_owned(),
            };
            *field = field.split(',').map(range).collect::<Vec<_>>().join(",");
        } else {
            *field = field.replace('?', "*");
        }
    }
    // If only one day field is restricted, both rules agree, so use the shorter form.
    let (days, weekdays) = (count.saturating_sub(3), count.saturating_sub(1));
    for (at, other, range) in [(days, weekdays, "1-31/"), (weekdays, days, "0-6/")] {
        if fields.get(other).is_some_and(|field| field == "*")
            && let Some(field) = fields.get(at).and_then(|field| field.strip_prefix(range))
            && !field.contains(',')
        {
            let field = format!("*/{field}");
            if let Some(place) = fields.get_mut(at) {
                *place = field;
            }
        }
    }
}

/// Returns the value for `time_zone`, or `None` for UTC, which is the default.
fn non_default_zone(name: &str) -> Option<&str> {
    let is_utc = [
        "",
        "UTC",
        "Etc/UTC",
        "Z",
        "Zulu",
        "Etc/Zulu",
        "Universal",
        "Etc/Universal",
        "UCT",
        "Etc/UCT",
    ];
    (!is_utc.contains(&name)).then_some(name)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn text(text: &str, dialect: Dialect) -> String {
        of(text, dialect, None).unwrap().text
    }

    #[test]
    fn cron_schedules_keep_their_meaning() {
        for (theirs, ours) in [
            ("30 2 * * 1-5", "30 2 * * 1-5"),
            ("0\t0 */2 * mon", "0 0 */2 * mon"),
            ("*/90 * * * *", "0 * * * *"),
            ("0 */24 * * *", "0 */24 * * *"),
            ("5-59/70 * * * *", "5 * * * *"),
            ("0 4 */32,1-7 * MON", "0 4 */31,1-7 * MON"),
            ("0 4 1-7 * */100", "0 4 1-7 * */7"),
            ("@midnight", "@midnight"),
            ("@every_minute", "* * * * *"),
        ] {
            assert_eq!(text(theirs, Dialect::Cron), ours, "{theirs}");
        }
    }

    #[test]
    fn go_schedules_keep_their_meaning() {
        for (theirs, ours) in [
            ("0 0 */2 * 1", "0 0 1-31/2 * 1"),
            ("0 0 1 * */2", "0 0 1 * 0-6/2"),
            ("0 0 */2 * *", "0 0 */2 * *"),
            ("0 0 ? * 1", "0 0 * * 1"),
            ("0 0 1,* * 1", "0 0 * * 1"),
            ("0 30 2 * * *", "30 2 * * *"),
            ("*/10 * * * * *", "*/10 * * * * *"),
        ] {
            assert_eq!(text(theirs, Dialect::Go), ours, "{theirs}");
        }
    }

    #[test]
    fn invalid_schedules_are_rejected() {
        assert!(
            of("61 * * * *", Dialect::Cron, None)
                .unwrap_err()
                .contains("outside the range 0 to 59")
        );
        assert!(of("* * * *", Dialect::Cron, None).is_err());
        assert!(of("* * * * *", Dialect::Cron, Some("Europe/Nowhere")).is_err());
    }
}
