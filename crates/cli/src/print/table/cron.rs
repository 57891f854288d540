//! Tables of crons and their ticks, in local time.

use stint_client::{Timestamp, v0};
use stint_console::local;
use stint_schedule::Zone;

use super::{Field, at, details, held, new, or_dash, plain, table_of, text};
use crate::print::attention::failing;

pub(crate) fn crons(crons: &[v0::Cron]) -> String {
    // Most clusters have no named crons, so the column is usually omitted.
    let have_names = crons.iter().any(|cron| !cron.name.is_empty());
    let names = if have_names { &["name"][..] } else { &[] };
    let head = ["schedule", "time zone", "next run", "last tick", "last run", "failing"];
    let are_held = crons.iter().any(|cron| cron.maintenance.is_some());
    let holds = if are_held { &["maintenance"][..] } else { &[] };
    let mut table = new(&[&["action"][..], names, &head, holds].concat());
    for cron in crons {
        let name = have_names.then(|| or_dash(&cron.name));
        let failing = cron.health.as_ref().and_then(|health| failing(health, local::brief));
        let rest = [
            plain(&cron.schedule),
            zone(cron),
            next_run(cron, local::brief),
            cron.last_tick.as_ref().map_or_else(|| "-".to_owned(), local::brief),
            or_dash(&last_run(cron).map_or_default(|(status, _)| status)),
            or_dash(&failing.unwrap_or_default()),
        ];
        let hold = are_held.then(|| held(cron.maintenance.as_ref()));
        table.add_row([plain(&cron.action)].into_iter().chain(name).chain(rest).chain(hold));
    }
    text(&table)
}

pub(crate) fn cron(cron: &v0::Cron) -> String {
    let last = last_run(cron).map(|(status, job)| format!("{} (job {job})", or_dash(&status)));
    let mut fields = vec![
        ("id", Field::text(&cron.id)),
        ("action", Field::text(&cron.action)),
        ("name", Field::text(&cron.name)),
        ("declared by", Field::text(&cron.set)),
        ("schedule", Field::text(&cron.schedule)),
        ("in words", Field::text(&cron.in_words)),
        ("time zone", Field::Text(zone(cron))),
        ("next run", Field::Text(next_run(cron, local::full))),
        ("maintenance", Field::Text(held(cron.maintenance.as_ref()))),
        ("last tick", Field::Text(at(cron.last_tick.as_ref()))),
        ("last run", Field::text(&last.unwrap_or_default())),
    ];
    if let Some(health) = &cron.health {
        fields.extend([
            ("last success", Field::Text(at(health.last_success.as_ref()))),
            ("failing", Field::Text(failing(health, local::full).unwrap_or_default())),
            ("expected by", Field::Time(health.expected_by.as_ref())),
        ]);
    }
    fields.extend(
        cron.backfill
            .as_ref()
            .map(|backfill| ("backfill", Field::Text(crate::print::backfill_progress(backfill)))),
    );
    fields.push(("fired", Field::Text(cron.fired.to_string())));
    for (reason, count) in &cron.skipped {
        fields.push(("skipped", Field::text(&format!("{count} ({reason})"))));
    }
    for hole in &cron.holes {
        let [after, until] = [&hole.after, &hole.until].map(|time| at(time.as_ref()));
        let range = format!("{} to {} ({after} to {until})", hole.from, hole.to);
        fields.push(("hole", Field::text(&range)));
    }
    let everywhere = "one job on each worker that can run the action";
    fields.extend([
        (
            "needs",
            Field::text(if cron.needs_every_period { "every period" } else { "only the latest" }),
        ),
        (
            "missed",
            Field::text(&format!(
                "{}, within {}",
                if cron.is_missed_auto { "auto" } else { &cron.missed },
                cron.missed_window
            )),
        ),
        ("overlap", Field::text(if cron.is_overlap_auto { "auto" } else { &cron.overlap })),
        ("everywhere", Field::text_if(cron.everywhere, everywhere)),
        ("expires", Field::text(&cron.expires)),
        ("jitter", Field::text(&cron.jitter)),
        ("starts", Field::text(&cron.starts)),
        ("ends", Field::text(&cron.ends)),
        ("every", Field::text(&cron.every)),
        ("except", Field::text(&cron.except.join(", "))),
        ("only", Field::text(&cron.only.join(", "))),
        ("shift", Field::text(&cron.shift)),
        ("retries", Field::Text(retries(cron))),
        ("capacity", Field::amounts(cron.capacity_map.as_ref())),
        ("parameter", Field::parameters(cron.parameters.as_ref())),
        ("deadline", Field::text(&cron.deadline)),
        ("stop timeout", Field::text(&cron.stop_timeout)),
    ]);
    details(fields)
}

/// Returns the status and job ID of the latest run. An unfinished run takes precedence over the last finished
/// one.
fn last_run(cron: &v0::Cron) -> Option<(String, &str)> {
    let is_unfinished = matches!(cron.last_job_status.as_str(), "waiting" | "running");
    let ended = cron.health.as_ref().and_then(|health| health.last_run.as_ref());
    let Some(ended) = ended.filter(|_| !is_unfinished) else {
        let is_known = !cron.last_job_id.is_empty() || !cron.last_job_status.is_empty();
        return is_known.then(|| (cron.last_job_status.clone(), cron.last_job_id.as_str()));
    };
    let code = ended.exit_code.filter(|code| *code != 0).map(|code| format!(", exit {code}"));
    Some((format!("{}{}", ended.status, code.unwrap_or_default()), &ended.job_id))
}

/// Formats the cron's retries, or a dash if it uses the action's default.
fn retries(cron: &v0::Cron) -> String {
    match cron.retries {
        0 if !cron.no_retries => "-".to_owned(),
        count => count.to_string(),
    }
}

/// Formats upcoming ticks in local time, and also in the schedule's zone if that differs.
pub(crate) fn preview(upcoming: &v0::PreviewScheduleResponse) -> String {
    let schedule_zone =
        Some(upcoming.time_zone.as_str()).filter(|name| !name.is_empty()).unwrap_or("UTC");
    in_both_zones(&upcoming.ticks, &local::zone_name(), &Zone::system(), schedule_zone)
}

fn in_both_zones(
    ticks: &[Timestamp],
    local_name: &str,
    here: &Zone,
    schedule_zone: &str,
) -> String {
    let lines = |zone: &Zone| -> Vec<String> {
        ticks.iter().map(|tick| local::day_and_time(tick, zone)).collect()
    };
    let local_times = lines(here);
    // If this version does not know the schedule's zone, show only local time.
    let schedule_times = Zone::named(schedule_zone)
        .map(|zone| lines(&zone))
        .filter(|schedule_times| *schedule_times != local_times);
    let Some(schedule_times) = schedule_times else { return local_times.join("\n") };
    let rows = local_times.into_iter().zip(schedule_times).map(<[String; 2]>::from);
    table_of(&[local_name, &plain(schedule_zone)], rows)
}

/// Formats the tick history, newest first.
pub(crate) fn ticks(ticks: &[v0::CronTick]) -> String {
    let mut table = new(&["tick", "decided", "ended", "outcome"]);
    for one in ticks {
        let first = at(one.first.as_ref());
        let when = if one.count > 1 {
            format!("{first} to {} ({})", at(one.last.as_ref()), one.count)
        } else {
            first
        };
        table.add_row([when, at(one.decided_at.as_ref()), or_dash(&one.job_status), outcome(one)]);
    }
    text(&table)
}

fn outcome(tick: &v0::CronTick) -> String {
    let on = if tick.worker_id.is_empty() {
        String::new()
    } else {
        format!(" on worker {}", plain(&tick.worker_id))
    };
    if tick.skip_reason.is_empty() {
        format!("job {}{on}", plain(&tick.job_id))
    } else {
        format!("nothing{on}: {}", plain(&tick.detail))
    }
}

/// Formats a tick and its outcome as one line for `stint watch`.
pub(super) fn tick(tick: &v0::CronTick) -> String {
    format!("{} became {}", at(tick.last.as_ref()), outcome(tick))
}

fn next_run(cron: &v0::Cron, shown: fn(&Timestamp) -> String) -> String {
    let next = cron.next_run.as_ref().map_or_else(|| "-".to_owned(), shown);
    if cron.is_paused {
        "paused".to_owned()
    } else if cron.maintenance.is_some() {
        "held".to_owned()
    } else {
        next
    }
}

fn zone(cron: &v0::Cron) -> String {
    if cron.time_zone.is_empty() { "UTC".to_owned() } else { plain(&cron.time_zone) }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn time(text: &str) -> Timestamp {
        text.parse().expect("a time")
    }

    #[test]
    fn cron_row_is_one_sanitized_line() {
        let next = time("2017-02-22T03:00:00Z");
        let cron = v0::Cron {
            action: "scan\u{1b}[31m\n".into(),
            schedule: "0 0 3 * * *".into(),
            next_run: Some(next),
            last_job_status: "error".into(),
            ..Default::default()
        };
        let shown = crons(std::slice::from_ref(&cron));
        assert_eq!(shown.lines().count(), 2, "{shown}");
        assert!(!shown.contains('\u{1b}'), "{shown}");
        for text in ["0 0 3 * * *", &local::brief(&next), "UTC", "error"] {
            assert!(shown.contains(text), "{text}: {shown}");
        }
    }

    #[test]
    fn hole_within_a_day_shows_its_times() {
        let [after, until] =
            ["2027-01-04T13:59:40Z", "2027-01-04T14:00:20Z"].map(|it| Some(time(it)));
        let hole = v0::Hole { from: "2027-01-04".into(), to: "2027-01-04".into(), after, until };
        let shown = cron(&v0::Cron { holes: vec![hole], ..Default::default() });
        let times = format!("({} to {})", at(after.as_ref()), at(until.as_ref()));
        assert!(shown.contains(&format!("2027-01-04 to 2027-01-04 {times}")), "{shown}");
    }

    #[test]
    fn name_column_appears_only_when_needed() {
        let cron = v0::Cron { action: "report".into(), ..Default::default() };
        assert!(!crons(std::slice::from_ref(&cron)).contains("NAME"));
        let weekly = v0::Cron { name: "weekly".into(), ..cron.clone() };
        let shown = crons(&[cron, weekly]);
        let lines: Vec<_> = shown.lines().map(|line| line.split_whitespace().nth(1)).collect();
        assert_eq!(lines, [Some("NAME"), Some("-"), Some("weekly")], "{shown}");
    }

    #[test]
    fn upcoming_ticks_show_both_zones_if_they_differ() {
        let ticks = [time("2026-12-24T02:30:00Z"), time("2027-07-01T02:30:00Z")];
        let [berlin, tokyo] =
            ["Europe/Berlin", "Asia/Tokyo"].map(|name| (name, Zone::named(name).expect("a zone")));
        assert_eq!(
            in_both_zones(&ticks, berlin.0, &berlin.1, berlin.0),
            "Thu 2026-12-24 03:30:00 +01:00\nThu 2027-07-01 04:30:00 +02:00"
        );
        let both = in_both_zones(&ticks, berlin.0, &berlin.1, tokyo.0);
        let lines: Vec<_> = both.lines().collect();
        assert!(
            lines[0].starts_with("EUROPE/BERLIN") && lines[0].ends_with("ASIA/TOKYO"),
            "{both}"
        );
        assert!(lines[1].starts_with("Thu 2026-12-24 03:30:00 +01:00"), "{both}");
        assert!(lines[1].ends_with("Thu 2026-12-24 11:30:00 +09:00"), "{both}");
    }
}
