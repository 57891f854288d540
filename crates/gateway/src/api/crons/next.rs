//! Computes a cron's next run, skipping the days that its calendars exclude. The state stores the next tick
//! regardless of calendars, because they can change before it is due.

use std::sync::Arc;

use stint_consensus::blocking;
use stint_core::{AllowedDays, Cron, Timestamp};
use stint_schedule::Schedule;

use crate::api::{Api, ApiError};

impl Api {
    /// Returns the next run under the current calendars, or `None` if the cron is paused or never runs again.
    pub(in crate::api) fn next_run(&self, cron: &Cron) -> Option<Timestamp> {
        next_run(cron, self.replica.with_state(|state| state.allowed_days(&cron.policy)).as_ref())
    }

    /// Like `next_run`, for many crons.
    pub(super) async fn next_runs(
        &self,
        crons: &[Arc<Cron>],
    ) -> Result<Vec<Option<Timestamp>>, ApiError> {
        if !crons.iter().any(|cron| cron.policy.has_calendars()) {
            return Ok(crons.iter().map(|cron| cron.due()).collect());
        }
        let crons: Vec<_> = self.replica.with_state(|state| {
            let days = |cron: &Arc<Cron>| (Arc::clone(cron), state.allowed_days(&cron.policy));
            crons.iter().map(days).collect()
        });
        let next = move || crons.iter().map(|(cron, days)| next_run(cron, days.as_ref())).collect();
        blocking(next).await.map_err(|error| ApiError::internal(&error.to_string()))
    }
}

fn next_run(cron: &Cron, days: Option<&AllowedDays>) -> Option<Timestamp> {
    let due = cron.due()?;
    let Some(days) = days else { return Some(due) };
    // A schedule written by a newer version may not parse here.
    let Ok((schedule, Some(tick))) = Schedule::of_cron(cron, Some(days)) else {
        return Some(due);
    };
    if days.has(schedule.day(tick)) {
        return Some(cron.with_jitter(tick));
    }
    schedule.next_on(days, tick, cron.anchor).map(|tick| cron.with_jitter(tick))
}
