//! Prints the statistics of an action or a schedule.

use std::time::Duration;

use stint_client::v0::{Percentiles, RunStats, StatsPeriod};
use stint_console::args::Output;
use stint_console::args::action::Period;
use stint_top::format_bytes;

use super::table::format_duration;
use super::{Error, Printer, counted, note, table_of};

/// The bars of a sparkline, lowest first.
const BARS: [char; 8] = ['▁', '▂', '▃', '▄', '▅', '▆', '▇', '█'];

/// The most values in a sparkline, so that it fits into 80 columns with its label.
const SPARKLINE_VALUES_MAX: usize = 48;

impl Printer {
    /// Prints a summary, and a table of the last `limit` periods. JSON has everything.
    pub(crate) fn stats(self, stats: &RunStats, by: Period, limit: usize) -> Result<(), Error> {
        if stats.runs.is_empty() && self.0 == Output::Table {
            note("no job has finished yet");
            return Ok(());
        }
        self.show(stats, |_| text(stats, by, limit))
    }
}

fn text(stats: &RunStats, by: Period, limit: usize) -> String {
    let (periods, total, unit, window) = match by {
        Period::Hour => (&stats.hours, &stats.hours_total, "hour", "last 48 hours"),
        Period::Day => (&stats.days, &stats.days_total, "day", "last 90 days"),
    };
    let mut rows = last_runs(stats);
    if periods.len() > 1 {
        let medians =
            last(periods, SPARKLINE_VALUES_MAX).iter().map(|it| Some(it.duration_ms?.median));
        rows.push((format!("median by {unit}"), sparkline(&medians.collect::<Vec<_>>())));
    }
    let usual = stats.usual_duration_ms.map(|usual| describe(usual, milliseconds));
    rows.extend(usual.map(|usual| ("usual duration".to_owned(), usual)));
    match total {
        Some(total) => rows.extend(totals(total, window)),
        None => rows.push((window.to_owned(), "no runs".to_owned())),
    }
    let lines =
        rows.iter().map(|(label, value)| format!("{label:<16}{value}").trim_end().to_owned());
    let summary = lines.collect::<Vec<_>>().join("\n");
    match last(periods, limit) {
        [] => summary,
        shown => format!("{summary}\n\n{}", table(shown, by, unit)),
    }
}

/// Returns the sparkline of the last runs, oldest first, and a row that marks the unsuccessful ones.
fn last_runs(stats: &RunStats) -> Vec<(String, String)> {
    let runs: Vec<_> = stats.runs.iter().take(SPARKLINE_VALUES_MAX).rev().collect();
    let durations: Vec<_> = runs.iter().map(|run| run.duration_ms).collect();
    let mark = |status: &str| match status {
        "done" => ' ',
        "cancel" | "deleted" => '-',
        _ => 'x',
    };
    let marks: String = runs.iter().map(|run| mark(&run.status)).collect();
    let mut rows = vec![(format!("last {}", counted(runs.len(), "run")), sparkline(&durations))];
    if !marks.trim().is_empty() {
        rows.push(("x failed".to_owned(), marks));
    }
    rows
}

/// Draws durations from zero to the largest one, and names that. A missing value leaves a gap.
fn sparkline(durations_ms: &[Option<u64>]) -> String {
    let Some(max) = durations_ms.iter().flatten().copied().max() else { return String::new() };
    let bar = |ms: u64| {
        let level = u128::from(ms) * 7 / u128::from(max.max(1));
        usize::try_from(level).ok().and_then(|level| BARS.get(level).copied())
    };
    let bars: String = durations_ms.iter().map(|ms| ms.and_then(bar).unwrap_or(' ')).collect();
    format!("{bars}  max {}", milliseconds(max))
}

fn totals(total: &StatsPeriod, window: &str) -> Vec<(String, String)> {
    let StatsPeriod { runs, failures, canceled, .. } = total;
    let counts = format!("{}, {failures} failed, {canceled} canceled", counted(*runs, "run"));
    let (read, written) = (format_bytes(total.read_bytes), format_bytes(total.written_bytes));
    let used = format!("{} of CPU, {read} read, {written} written", cpu_time(total));
    let rows = [
        (window, Some(counts)),
        ("  duration", total.duration_ms.map(|all| describe(all, milliseconds))),
        ("  wait", total.wait_ms.map(|all| describe(all, milliseconds))),
        ("  peak memory", total.peak_memory_bytes.map(|all| describe(all, format_bytes))),
        ("  total", (total.cpu_seconds > 0.0).then_some(used)),
    ];
    rows.into_iter().filter_map(|(label, value)| Some((label.to_owned(), value?))).collect()
}

fn table(periods: &[StatsPeriod], by: Period, unit: &str) -> String {
    let or_dash = |value: Option<u64>, format: fn(u64) -> String| {
        value.map_or_else(|| "-".to_owned(), format)
    };
    let rows = periods.iter().map(|period| {
        // The start as 2026-01-02T03:00, cut to the date for a day.
        let start = period.start.map_or_default(|start| start.to_string());
        [
            start.chars().take(if by == Period::Day { 10 } else { 16 }).collect(),
            period.runs.to_string(),
            period.failures.to_string(),
            or_dash(period.duration_ms.map(|all| all.median), milliseconds),
            or_dash(period.duration_ms.map(|all| all.p95), milliseconds),
            or_dash(period.wait_ms.map(|all| all.median), milliseconds),
            or_dash(period.peak_memory_bytes.map(|all| all.max), format_bytes),
            cpu_time(period),
        ]
    });
    let start = format!("{unit} (UTC)");
    table_of(&[&start, "runs", "failed", "median", "p95", "wait", "peak memory", "cpu"], rows)
}

fn describe(Percentiles { median, p95, max }: Percentiles, format: fn(u64) -> String) -> String {
    format!("median {}, p95 {}, max {}", format(median), format(p95), format(max))
}

fn cpu_time(period: &StatsPeriod) -> String {
    let time = Duration::try_from_secs_f64(period.cpu_seconds).unwrap_or_default();
    milliseconds(u64::try_from(time.as_millis()).unwrap_or(u64::MAX))
}

fn milliseconds(ms: u64) -> String {
    if ms < 1_000 { format!("{ms}ms") } else { format_duration(Duration::from_millis(ms)) }
}

fn last<T>(all: &[T], count: usize) -> &[T] {
    all.get(all.len().saturating_sub(count)..).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use stint_client::v0::RecentRun;

    use super::*;

    #[test]
    fn runs_are_drawn_oldest_first_with_their_outcomes() {
        let run = |status: &str, duration_ms| RecentRun {
            status: status.into(),
            duration_ms,
            ..RecentRun::default()
        };
        let runs = vec![
            run("done", Some(70_000)),
            run("cancel", None),
            run("error", Some(0)),
            run("done", Some(30_000)),
        ];
        let expected =
            "last 4 runs     ▄▁ █  max 1m10s\nx failed         x-\nlast 90 days    no runs";
        assert_eq!(text(&RunStats { runs, ..RunStats::default() }, Period::Day, 14), expected);
    }
}
