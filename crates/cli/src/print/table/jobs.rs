//! The job list. A terminal gets a compact table. Files and pipes get full IDs and times, with the columns in
//! the positions that scripts expect.

use std::collections::BTreeSet;
use std::time::{Duration, SystemTime};

use comfy_table::{Cell, Color};
use stint_client::{Timestamp, v0};
use stint_console::local;
use stint_top::{WorkerNames, status_with_percent};
use unicode_width::{UnicodeWidthChar as _, UnicodeWidthStr as _};

use super::{at, new, or_dash, plain, text};

/// Minimum length of an abbreviated ID. These characters encode the creation time.
const ID_CHARS_MIN: usize = 13;

/// Width of the action column, since action names can be long.
const ACTION_WIDTH: usize = 20;

/// The width that [`FIXED_COLUMNS_WIDTH`] allows for a worker's name, which is that of an ID.
const WORKER_WIDTH: usize = 12;

/// Total width of all columns but the last, including padding.
const FIXED_COLUMNS_WIDTH: usize = 100;

/// The kind of output that the table is written to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::print) enum Destination {
    /// A terminal of the given width.
    Terminal {
        columns: usize,
        /// Whether to colour the status.
        is_coloured: bool,
    },
    /// A file or a pipe.
    FileOrPipe,
}

pub(in crate::print) fn jobs(
    jobs: &[v0::Job],
    destination: Destination,
    now: SystemTime,
) -> String {
    match destination {
        Destination::Terminal { columns, is_coloured } => {
            compact_table(jobs, columns, is_coloured, now)
        }
        Destination::FileOrPipe => full_table(jobs, now),
    }
}

fn full_table(jobs: &[v0::Job], now: SystemTime) -> String {
    let mut table = new(&[
        "id",
        "action",
        "status",
        "worker",
        "attempt",
        "scheduled",
        "updated",
        "took",
        "exit",
        "waits because",
    ]);
    for job in jobs {
        table.add_row([
            plain(&job.id),
            plain(&job.action),
            plain(&job.status),
            or_dash(&job.worker_id),
            job.attempt.to_string(),
            at(job.scheduled_at.as_ref()),
            at(job.last_updated.as_ref()),
            format_run_time(job, now),
            format_exit_status(job),
            plain(&job.wait_reason),
        ]);
    }
    text(&table)
}

fn compact_table(jobs: &[v0::Job], columns: usize, is_coloured: bool, now: SystemTime) -> String {
    let (names, fallback_chars) = (WorkerNames::of_jobs(jobs), id_chars(jobs));
    let worker = |job: &v0::Job| names.name(&job.worker_host, &job.worker_id);
    // Only lists report a unique prefix.
    let id_length =
        |job: &v0::Job| if job.short_id.is_empty() { fallback_chars } else { job.short_id.len() };
    let worker_width = jobs.iter().map(|job| worker(job).width()).max().unwrap_or_default();
    let id_width = jobs.iter().map(id_length).max().unwrap_or_default();
    let fixed_width = FIXED_COLUMNS_WIDTH
        + worker_width.saturating_sub(WORKER_WIDTH)
        + id_width.saturating_sub(ID_CHARS_MIN);
    let is_held =
        |job: &v0::Job| job.wait_detail.as_ref().is_some_and(|it| it.maintenance.is_some());
    // The reason of a held job is never cut, because it says who holds the job and until when.
    let reason_width =
        if jobs.iter().any(is_held) { usize::MAX } else { columns.saturating_sub(fixed_width) };
    let shows_reason = reason_width > 0 && jobs.iter().any(|job| !job.wait_reason.is_empty());
    let mut head = vec!["id", "action", "status", "worker", "scheduled", "took", "exit"];
    head.extend(shows_reason.then_some("waits because"));
    let mut table = new(&head);
    if is_coloured {
        table.enforce_styling();
    }
    for job in jobs {
        let status = Cell::new(status_with_percent(job));
        let mut row = vec![
            Cell::new(plain(&job.id).chars().take(id_length(job)).collect::<String>()),
            Cell::new(truncate(&plain(&job.action), ACTION_WIDTH)),
            if is_coloured { status.fg(colour(&job.status)) } else { status },
            Cell::new(worker(job)),
            Cell::new(job.scheduled_at.as_ref().map_or("-".to_owned(), local::brief)),
            Cell::new(format_run_time(job, now)),
            Cell::new(format_exit_status(job)),
        ];
        row.extend(
            shows_reason.then(|| Cell::new(truncate(&plain(&job.wait_reason), reason_width))),
        );
        table.add_row(row);
    }
    text(&table)
}

fn colour(status: &str) -> Color {
    match status {
        "done" => Color::Green,
        "running" => Color::Cyan,
        "error" | "worker_dead" | "worker_shutdown" => Color::Red,
        "cancel" | "cancel_request" | "deleted" => Color::Yellow,
        _ => Color::Reset,
    }
}

/// Returns the shortest prefix length that keeps these IDs distinct.
fn id_chars(jobs: &[v0::Job]) -> usize {
    let are_distinct = |chars: &usize| {
        let shown: BTreeSet<_> = jobs.iter().map(|job| job.id.get(..*chars)).collect();
        // Do not end an abbreviation with a hyphen.
        let is_hyphen =
            jobs.iter().any(|job| job.id.get(..*chars).is_some_and(|id| id.ends_with('-')));
        shown.len() == jobs.len() && !is_hyphen
    };
    let longest = jobs.iter().map(|job| job.id.len()).max().unwrap_or_default();
    (ID_CHARS_MIN..longest).find(are_distinct).unwrap_or(longest)
}

/// Truncates the text to a display width, adding an ellipsis.
pub(super) fn truncate(text: &str, columns: usize) -> String {
    if text.width() <= columns {
        return text.to_owned();
    }
    let mut left = columns.saturating_sub(1);
    let fits = |c: &char| match left.checked_sub(c.width().unwrap_or_default()) {
        Some(rest) => {
            left = rest;
            true
        }
        None => false,
    };
    text.chars().take_while(fits).chain(['…']).collect()
}

/// Formats how long the latest attempt, or a job without a process, ran or has been running.
fn format_run_time(job: &v0::Job, now: SystemTime) -> String {
    let last = job.attempts.last().map(|last| (last.started_at, last.ended_at));
    let (started_at, ended_at) = last.unwrap_or((job.started_at, job.finished_at));
    let instant = |at: Timestamp| SystemTime::try_from(at).ok();
    let Some(began) = started_at.and_then(instant) else { return "-".to_owned() };
    let until = ended_at.and_then(instant).unwrap_or(now);
    format_duration(until.duration_since(began).unwrap_or_default())
}

/// Formats a duration in its two largest units, or in tenths of a second if it is short.
pub(in crate::print) fn format_duration(length: Duration) -> String {
    let s = length.as_secs();
    if s < 10 {
        format!("{s}.{}s", length.subsec_millis() / 100)
    } else {
        stint_text::in_two_units(length)
    }
}

/// Formats the exit code or signal of the latest attempt.
fn format_exit_status(job: &v0::Job) -> String {
    let last = job.attempts.last();
    let code = last.and_then(|last| last.exit_code).map(|code| code.to_string());
    let signal = || last.and_then(|last| last.signal).map(|signal| format!("sig{signal}"));
    code.or_else(signal).unwrap_or_else(|| "-".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    const AT_TERMINAL: Destination = Destination::Terminal { columns: 100, is_coloured: false };

    fn job(id: &str, status: &str) -> v0::Job {
        let attempt = v0::Attempt {
            started_at: Some("2026-03-04T05:06:07Z".parse().unwrap()),
            ended_at: Some("2026-03-04T05:07:08.5Z".parse().unwrap()),
            exit_code: Some(3),
            ..Default::default()
        };
        v0::Job {
            id: id.into(),
            action: "scan".into(),
            status: status.into(),
            worker_id: "00000000002a".into(),
            scheduled_at: Some("2026-03-04T05:06:07Z".parse().unwrap()),
            attempts: vec![attempt],
            ..Default::default()
        }
    }

    const IDS: [&str; 2] =
        ["0198f3a2-7c41-7bbb-8839-5dcb631b2f7b", "0198f3a2-7c41-7bbc-8839-5dcb631b2f7b"];

    #[test]
    fn job_row_is_one_sanitized_line() {
        let job = v0::Job {
            action: "scan\u{1b}[31m\n".into(),
            wait_reason: "the capacity scan: 1 is in use".into(),
            ..job(IDS[0], "waiting")
        };
        for destination in
            [Destination::FileOrPipe, Destination::Terminal { columns: 150, is_coloured: false }]
        {
            let shown = jobs(std::slice::from_ref(&job), destination, SystemTime::now());
            assert_eq!(shown.lines().count(), 2, "{shown}");
            assert!(!shown.contains('\u{1b}'), "{shown}");
            assert!(shown.ends_with("in use"), "{shown}");
        }
    }

    #[test]
    fn the_longest_row_fits_a_terminal_of_100_columns() {
        let long = v0::Job {
            action: "한국어-".repeat(9),
            wait_reason: "the capacity scan: 1 is in use".into(),
            ..job(IDS[0], "worker_resurrection")
        };
        let shown = jobs(&[long], AT_TERMINAL, SystemTime::now());
        assert!(shown.lines().all(|line| line.width() <= 100), "{shown}");
        assert!(shown.contains('…') && shown.contains("1m01s") && shown.contains(" 3"), "{shown}");
    }

    #[test]
    fn short_ids_differ_from_each_other() {
        let (one, two) = (job(IDS[0], "done"), job(IDS[1], "done"));
        let shown = |jobs: &[v0::Job]| {
            let shown = super::jobs(jobs, AT_TERMINAL, SystemTime::now());
            let ids = shown.lines().skip(1).filter_map(|line| line.split(' ').next());
            ids.map(str::to_owned).collect::<Vec<_>>()
        };
        assert_eq!(shown(std::slice::from_ref(&one)), ["0198f3a2-7c41"]);
        assert_eq!(shown(&[one, two]), ["0198f3a2-7c41-7bbb", "0198f3a2-7c41-7bbc"]);
    }

    #[test]
    fn terminal_shows_the_unique_prefix_and_the_host() {
        let short_id = "0198f3a2-7c41-7bbb-8839";
        let job = v0::Job {
            short_id: short_id.into(),
            worker_host: "web1".into(),
            ..job(IDS[0], "done")
        };
        let shown = jobs(&[job], AT_TERMINAL, SystemTime::now());
        let columns: Vec<_> = shown.lines().last().unwrap().split_whitespace().collect();
        assert_eq!(columns[..4], [short_id, "scan", "done", "web1"], "{shown}");
    }

    #[test]
    fn piped_columns_keep_their_positions() {
        let shown = jobs(&[job(IDS[0], "done")], Destination::FileOrPipe, SystemTime::now());
        let columns: Vec<_> = shown.lines().last().unwrap().split_whitespace().collect();
        assert_eq!(columns[..5], [IDS[0], "scan", "done", "00000000002a", "0"], "{shown}");
        assert_eq!(columns[7..], ["1m01s", "3"], "{shown}");
    }

    #[test]
    fn only_colour_terminals_get_colours() {
        let coloured = Destination::Terminal { columns: 100, is_coloured: true };
        for (destination, expected) in
            [(coloured, true), (AT_TERMINAL, false), (Destination::FileOrPipe, false)]
        {
            let shown = jobs(&[job(IDS[0], "error")], destination, SystemTime::now());
            assert_eq!(shown.contains('\u{1b}'), expected, "{destination:?}: {shown}");
        }
    }

    #[test]
    fn durations_are_abbreviated() {
        for (ms, expected) in [
            (0, "0.0s"),
            (4_250, "4.2s"),
            (59_999, "59s"),
            (187_000, "3m07s"),
            (7_500_000, "2h05m"),
            (273_600_000, "3d04h"),
        ] {
            assert_eq!(format_duration(Duration::from_millis(ms)), expected);
        }
    }
}
