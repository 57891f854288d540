//! Schedule fields that cron reads differently from stint: random values and backward ranges.

use crate::names;
use crate::options::Cron;

const MONTHS: &[&str] =
    &["jan", "feb", "mar", "apr", "may", "jun", "jul", "aug", "sep", "oct", "nov", "dec"];
const WEEKDAYS: &[&str] = &["sun", "mon", "tue", "wed", "thu", "fri", "sat"];

/// The first and last value that `~` may pick in each field, and the names of the field's values.
const FIELDS: [(u32, u32, &[&str]); 5] =
    [(0, 59, &[]), (0, 23, &[]), (1, 28, &[]), (1, 12, MONTHS), (0, 6, WEEKDAYS)];

/// A schedule rewritten so that stint interprets it as cron did.
#[derive(Debug, Default)]
pub(super) struct Fields {
    pub(super) text: String,
    /// Whether cron never ran the entry. `text` then has the original ranges.
    pub(super) never_ran: bool,
    pub(super) remarks: Vec<String>,
}

/// Rewrites the fields of `schedule`. The same `seed` picks the same random values.
pub(super) fn resolve(schedule: &str, cron: Cron, seed: &str) -> Fields {
    let mut fields = Fields::default();
    if schedule.starts_with('@') {
        schedule.clone_into(&mut fields.text);
        return fields;
    }
    // Each field as it was written, and without its backward ranges.
    let (mut whole, mut ran) = (Vec::new(), Vec::new());
    let mut backward = Vec::new();
    let seed = names::hash(seed);
    for (at, (word, field)) in word_fields(schedule).enumerate() {
        let (mut all, mut forward) = (Vec::new(), Vec::new());
        for item in word.split(',') {
            let mut item = item.to_owned();
            if let Some(value) = pick(&item, field, names::hash(&format!("{seed} {at} {item}"))) {
                fields.remarks.push(format!(
                    "cronie picked a random value for `{item}` whenever it loaded the crontab; this \
                     schedule always uses {value}"
                ));
                item = value.to_string();
            }
            match range(&item, field) {
                Some((from, 0))
                    if from > 0 && at == 4 && cron == Cron::Cronie && !item.contains('/') =>
                {
                    item = format!("{from}-7");
                    forward.push(item.clone());
                }
                Some((from, to)) if from > to => backward.push(format!("`{item}`")),
                Some(_) | None => forward.push(item.clone()),
            }
            all.push(item);
        }
        whole.push(all.join(","));
        let forward = forward.join(",");
        // A `*` that comes first only because a range was omitted would make both day fields apply.
        ran.push(match (at, forward.strip_prefix('*')) {
            (2, Some(rest)) if !word.starts_with('*') => format!("1-31{rest}"),
            (4, Some(rest)) if !word.starts_with('*') => format!("0-6{rest}"),
            _ => forward,
        });
    }
    // If both day fields are restricted, cron runs when either one matches.
    if let [_, _, day, _, weekday] = ran.as_mut_slice() {
        let is_restricted = |field: &str| !field.is_empty() && !field.starts_with('*');
        if day.is_empty() && is_restricted(weekday) {
            day.push('*');
        } else if weekday.is_empty() && is_restricted(day) {
            weekday.push('*');
        }
    }
    fields.never_ran = ran.iter().any(String::is_empty);
    fields.text = if fields.never_ran { whole } else { ran }.join(" ");
    if !backward.is_empty() {
        let outcome = if fields.never_ran {
            "they never ran this entry and its schedule is paused. With `paused = false` the range wraps around"
        } else {
            "the range is omitted"
        };
        fields.remarks.push(format!(
            "the backward range {} matches nothing in cronie and Debian cron, so {outcome}",
            backward.join(", ")
        ));
    }
    fields
}

type Field = (u32, u32, &'static [&'static str]);

fn word_fields(schedule: &str) -> impl Iterator<Item = (&str, Field)> {
    schedule.split(' ').zip(FIELDS)
}

fn value(text: &str, (first, _, names): Field) -> Option<u32> {
    let by_name = || (first..).zip(names).find(|(_, name)| name.eq_ignore_ascii_case(text));
    text.parse::<u8>().ok().map(u32::from).or_else(|| by_name().map(|(value, _)| value))
}

fn range(item: &str, field: Field) -> Option<(u32, u32)> {
    let (from, to) = item.split('/').next()?.split_once('-')?;
    Some((value(from, field)?, value(to, field)?))
}

/// Picks the value of `FROM~TO`, where either end may be omitted.
fn pick(item: &str, field: Field, random: u32) -> Option<u32> {
    let (from, to) = item.split_once('~')?;
    let (first, last, _) = field;
    let from = if from.is_empty() { first } else { value(from, field)? };
    let to = if to.is_empty() { last.max(from) } else { value(to, field)? };
    Some(from + random % (to.checked_sub(from)? + 1))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_backward_range_matches_nothing() {
        for (schedule, cron, text, never_ran) in [
            ("0 22-6 * * *", Cron::Debian, "0 22-6 * * *", true),
            ("0 12,22-6/2 * * *", Cron::Debian, "0 12 * * *", false),
            ("0 0 * nov-feb *", Cron::Cronie, "0 0 * nov-feb *", true),
            ("0 0 9-3,*/2 * 1", Cron::Debian, "0 0 1-31/2 * 1", false),
            ("0 0 1 * 5-1", Cron::Cronie, "0 0 1 * *", false),
            ("0 0 * * FRI-SUN", Cron::Debian, "0 0 * * FRI-SUN", true),
            ("0 0 * * FRI-SUN", Cron::Cronie, "0 0 * * 5-7", false),
        ] {
            let fields = resolve(schedule, cron, "");
            assert_eq!((fields.text.as_str(), fields.never_ran), (text, never_ran), "{schedule}");
        }
    }

    #[test]
    fn a_random_value_is_within_its_range() {
        let mut seen = std::collections::BTreeSet::new();
        for seed in 0..100 {
            seen.insert(resolve("10~11 3 * * mon~tue", Cron::Cronie, &seed.to_string()).text);
        }
        let all = ["10 3 * * 1", "10 3 * * 2", "11 3 * * 1", "11 3 * * 2"];
        assert!(seen.len() > 1 && seen.iter().all(|text| all.contains(&text.as_str())), "{seen:?}");
    }
}
