//! Converts the holes of a cron to the days that a backfill needs, and selects the crons for which they are a problem.

use std::sync::Arc;

use stint_consensus::{Error, blocking};
use stint_core::{Cron, CronKind, CronKinds, Day, Holes, State, TimeRange, Timestamp};
use stint_proto::v0;
use stint_schedule::Timeline;

use crate::api::{Api, ApiError};
use crate::parse::timestamp;

impl Api {
    pub(in crate::api) async fn holes_of(
        &self,
        cron: &Arc<Cron>,
    ) -> Result<Vec<v0::Hole>, ApiError> {
        if !has_holes(cron) {
            return Ok(Vec::new());
        }
        let days = self.replica.with_state(|state| state.allowed_days(&cron.policy));
        let cron = Arc::clone(cron);
        // A schedule written by a newer version may not parse here.
        let list = move || Timeline::of(&cron, days).map_or_default(|it| by_day(&cron, &it));
        Ok(blocking(list).await.map_err(|_| Error::ShuttingDown)?)
    }
}

/// Returns those of the crons that have holes, and need every period.
pub(in crate::api) fn needing_attention<'a>(
    state: &State,
    crons: impl Iterator<Item = &'a Arc<Cron>>,
) -> Vec<Arc<Cron>> {
    let mut crons: Vec<_> = crons.filter(|cron| has_holes(cron)).cloned().collect();
    if crons.is_empty() {
        return crons;
    }
    let kinds = CronKinds::new(state);
    crons.retain(|cron| kinds.of(cron) != Some(CronKind::Latest));
    crons
}

fn has_holes(cron: &Cron) -> bool {
    !cron.history.periods.holes.all.is_empty() && !cron.policy.everywhere
}

/// Joins the holes on the same or consecutive days. A moment belongs to the day of the first tick at or after it.
fn by_day(cron: &Cron, timeline: &Timeline) -> Vec<v0::Hole> {
    let mut all: Vec<(Day, Day, TimeRange)> = Vec::new();
    for hole in &cron.history.periods.holes.all {
        let day_after = |at| timeline.day(timeline.next_after(at).unwrap_or(hole.until));
        let from = day_after(hole.after);
        let to = day_after(Timestamp::from_ms(hole.until.as_ms().saturating_sub(1)));
        match all.last_mut() {
            Some((_, last, range)) if from.0 <= last.0 + 1 => {
                (*last, range.until) = (to, hole.until);
            }
            Some(_) | None => all.push((from, to, *hole)),
        }
    }
    let messages = all.into_iter().map(|(from, to, range)| v0::Hole {
        from: from.to_string(),
        to: to.to_string(),
        after: Some(timestamp(range.after)),
        until: Some(timestamp(range.until)),
    });
    messages.collect()
}

/// Returns the time that belongs to the days from `from` to `to`.
pub(super) fn range_of(timeline: &Timeline, from: Day, to: Day) -> TimeRange {
    let [start, end] = [from, Day(to.0 + 1)].map(|day| timeline.before(day).unwrap_or_default());
    // Time after the last tick of all belongs to its own day.
    let until = timeline.next_after(end).map_or(Some(end), |_| timeline.latest(end));
    TimeRange {
        after: timeline.latest(start).unwrap_or_default(),
        until: until.unwrap_or_default(),
    }
}

/// Returns the time from the first hole on these days to the tick that ends the last one.
pub(super) fn extent(
    holes: &Holes,
    timeline: &Timeline,
    from: Day,
    to: Day,
) -> Result<TimeRange, ApiError> {
    let days = range_of(timeline, from, to);
    let mut all = holes.all.iter().filter(|it| it.after < days.until && days.after < it.until);
    let none =
        || ApiError::InvalidParameters(format!("the schedule has no holes from {from} to {to}"));
    let first = all.next().ok_or_else(none)?;
    let end = all.next_back().unwrap_or(first).until;
    let tick = timeline.next_after(Timestamp::from_ms(end.as_ms().saturating_sub(1)));
    Ok(TimeRange { after: first.after.max(days.after), until: tick.unwrap_or(end).min(days.until) })
}
