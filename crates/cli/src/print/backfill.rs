//! Prints backfills and their dry runs.

use stint_client::v0;
use stint_console::args::Output;
use stint_console::local;
use stint_schedule::Zone;

use super::{Error, Printer, counted, json, line, note, plain};

impl Printer {
    /// Prints the ticks of a dry run, one per line in the cron's time zone, and a summary on standard error.
    pub(crate) fn backfill_plan(
        self,
        plan: &v0::StartBackfillResponse,
        time_zone: &str,
    ) -> Result<(), Error> {
        if self.0 == Output::Json {
            return json(plan);
        }
        let zone = Zone::named(time_zone).unwrap_or(Zone::UTC);
        plan.ticks.iter().try_for_each(|tick| line(&local::day_and_time(tick, &zone)))?;
        let (to_run, listed) = (plan.total.saturating_sub(plan.skipped), plan.ticks.len());
        let is_truncated = u64::try_from(listed).is_ok_and(|listed| listed < to_run);
        let truncation_note =
            if is_truncated { format!(" (the first {listed} are listed)") } else { String::new() };
        note(&format!(
            "would run {}{truncation_note} and skip {}; nothing was changed (--dry-run)",
            counted(to_run, "tick"),
            plan.skipped
        ));
        Ok(())
    }
}

/// Summarizes a backfill in one line.
pub(crate) fn backfill_progress(backfill: &v0::Backfill) -> String {
    let v0::Backfill { from, to, status, stop_reason, .. } = backfill;
    let counts = [
        (backfill.succeeded, "succeeded"),
        (backfill.failed, "failed"),
        (backfill.canceled, "canceled"),
        (backfill.skipped, "skipped"),
    ];
    let decided: u64 = counts.iter().map(|(count, _)| count).sum();
    let mut parts = vec![format!("{decided} of {}", counted(backfill.total, "tick"))];
    parts.extend(
        counts
            .iter()
            .filter(|(count, _)| *count > 0)
            .map(|(count, what)| format!("{count} {what}")),
    );
    let reason = if stop_reason.is_empty() { String::new() } else { format!(" ({stop_reason})") };
    plain(&format!("{from} to {to}: {status}{reason}, {}", parts.join(", ")))
}
