//! Shows and confirms the changes that `stint cron put` makes to an existing cron.

use std::collections::{BTreeMap, BTreeSet};

use stint_client::{Code, Error, v0};
use stint_core::Parameters;
use stint_schedule::Schedule;

use super::Caller;
use crate::command;
use crate::print;

/// Returns whether to go ahead. Changes to an existing cron are printed, and on a terminal they need
/// confirmation unless `--yes` was given.
pub(super) async fn confirm_changes(
    caller: &Caller,
    wanted: &v0::PutCronRequest,
    is_confirmed: bool,
) -> anyhow::Result<bool> {
    let existing = match caller.client.cron(&wanted.action, &wanted.name).get().await {
        Ok(existing) => existing,
        Err(Error::Refused { code: Code::NoSuchCron, .. }) => return Ok(true),
        Err(error) => return Err(error.into()),
    };
    let changes = changes(&existing, wanted);
    if changes.is_empty() {
        print::note(&format!("{} already has an identical schedule", existing.action));
        return Ok(true);
    }
    let name =
        if existing.name.is_empty() { String::new() } else { format!(" \"{}\"", existing.name) };
    print::note(&format!(
        "{} already has a schedule{name}, which would change:\n{}",
        existing.action,
        changes.join("\n")
    ));
    Ok(is_confirmed || command::confirm("Change it? Type yes to confirm:")?)
}

/// Returns one line for each changed field, with its old and new value.
fn changes(existing: &v0::Cron, wanted: &v0::PutCronRequest) -> Vec<String> {
    // The cluster stores a `CRON_TZ=` prefix as the time zone. Invalid schedules are left for it to reject.
    let read = Schedule::parse(&wanted.schedule, Some(&wanted.time_zone)).ok();
    let schedule = read.as_ref().map_or(wanted.schedule.as_str(), Schedule::text);
    let time_zone = match &read {
        Some(read) => read.time_zone().unwrap_or_default(),
        None => &wanted.time_zone,
    };
    let or_default =
        |text: &str, default: &str| if text.is_empty() { default.into() } else { text.to_owned() };
    let text = |name, old: &str, new: &str, default: &str| {
        (name, or_default(old, default), or_default(new, default))
    };
    let amounts = |map: &Option<v0::CapacityMap>| join_pairs(map.as_ref().map(|map| &map.entries));
    let is_paused = wanted.paused.unwrap_or(existing.is_paused);
    let fields = [
        text("schedule", &existing.schedule, schedule, ""),
        text("time zone", &existing.time_zone, time_zone, "UTC"),
        text(
            "missed",
            if existing.is_missed_auto { "" } else { &existing.missed },
            &wanted.missed,
            "auto",
        ),
        text("missed window", &existing.missed_window, &wanted.missed_window, "10s"),
        text(
            "overlap",
            if existing.is_overlap_auto { "" } else { &existing.overlap },
            &wanted.overlap,
            "auto",
        ),
        text("expires", &existing.expires, &wanted.expires, "never"),
        text("starts", &existing.starts, &wanted.starts, "none"),
        text("ends", &existing.ends, &wanted.ends, "none"),
        text("every", &existing.every, &wanted.every, "none"),
        text("shift", &existing.shift, &wanted.shift, "none"),
        text("jitter", &existing.jitter, &wanted.jitter, "none"),
        ("everywhere", existing.everywhere.to_string(), wanted.everywhere.to_string()),
        ("except", names(&existing.except), names(&wanted.except)),
        ("only", names(&existing.only), names(&wanted.only)),
        (
            "retries",
            retries(existing.retries, existing.no_retries),
            retries(wanted.retries, wanted.no_retries),
        ),
        ("capacity", amounts(&existing.capacity_map), amounts(&wanted.capacity_map)),
        (
            "parameters",
            parameters(existing.parameters.as_ref()),
            parameters(wanted.parameters.as_ref()),
        ),
        text("deadline", &existing.deadline, &wanted.deadline, "none"),
        text("stop timeout", &existing.stop_timeout, &wanted.stop_timeout, "none"),
        ("paused", existing.is_paused.to_string(), is_paused.to_string()),
    ];
    let shown = |text: &str| or_default(&print::plain(text), "none");
    let line = |(name, old, new): (&str, String, String)| {
        format!("  {name}: {} becomes {}", shown(&old), shown(&new))
    };
    fields.into_iter().filter(|(_, old, new)| old != new).map(line).collect()
}

fn retries(count: u32, is_disabled: bool) -> String {
    if count == 0 && !is_disabled { "the action's default".to_owned() } else { count.to_string() }
}

/// Lists the parameters, apart from the one that the cluster adds to record their version.
fn parameters(map: Option<&v0::StringMap>) -> String {
    let mut all = map.map_or_default(|map| map.entries.clone());
    all.remove(Parameters::VERSION);
    join_pairs(Some(&all))
}

fn join_pairs(map: Option<&BTreeMap<String, impl std::fmt::Display>>) -> String {
    let pairs = map.into_iter().flatten().map(|(name, value)| format!("{name}={value}"));
    pairs.collect::<Vec<_>>().join(", ")
}

/// Joins calendar names in sorted order, because their order does not matter.
fn names(calendars: &[String]) -> String {
    let calendars: BTreeSet<_> = calendars.iter().map(String::as_str).collect();
    calendars.into_iter().collect::<Vec<_>>().join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn existing_cron() -> v0::Cron {
        v0::Cron {
            action: "update_db".into(),
            schedule: "0 30 3 * * *".into(),
            time_zone: "Europe/Berlin".into(),
            missed: "one".into(),
            is_missed_auto: true,
            missed_window: "10s".into(),
            overlap: "skip".into(),
            except: vec!["closed".into(), "holidays".into()],
            parameters: Some(v0::StringMap { entries: [("A".into(), "\u{1b}b".into())].into() }),
            ..Default::default()
        }
    }

    #[test]
    fn reset_fields_are_listed_as_changes() {
        let wanted =
            v0::PutCronRequest { schedule: "0 30 4 * * *".into(), ..v0::PutCronRequest::default() };
        let expected = [
            "  schedule: 0 30 3 * * * becomes 0 30 4 * * *",
            "  time zone: Europe/Berlin becomes UTC",
            "  overlap: skip becomes auto",
            "  except: closed, holidays becomes none",
            "  parameters: A=\u{fffd}b becomes none",
        ];
        assert_eq!(changes(&existing_cron(), &wanted), expected);
    }

    #[test]
    fn the_recorded_version_is_not_a_change() {
        let entries = [(Parameters::VERSION.to_owned(), "1".to_owned())].into();
        let existing = v0::Cron { parameters: Some(v0::StringMap { entries }), ..existing_cron() };
        let found = changes(&existing, &v0::PutCronRequest::default());
        assert!(!found.concat().contains("parameters"), "{found:?}");
    }

    #[test]
    fn equivalent_spelling_is_not_a_change() {
        let wanted = v0::PutCronRequest {
            schedule: "CRON_TZ=europe/berlin 0 30 3 * * *".into(),
            overlap: "skip".into(),
            except: vec!["holidays".into(), "closed".into()],
            parameters: existing_cron().parameters,
            ..v0::PutCronRequest::default()
        };
        assert_eq!(changes(&existing_cron(), &wanted), Vec::<String>::new());
    }
}
