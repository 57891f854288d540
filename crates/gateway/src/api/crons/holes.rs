//! Converts the holes of a cron to the days that a backfill needs, and selects the crons for which they are a problem.

use std::sync::Arc;

use stint_consensus::{Error, blocking};
use stint_core::{Cron, CronKinds, State};
use stint_proto::v0;
use stint_schedule::{Hole, Timeline};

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
        let list =
            move || Timeline::of(&cron, days).map_or_default(|it| it.holes(&cron.history.periods));
        Ok(blocking(list)
            .await
            .map_err(|_| Error::ShuttingDown)?
            .into_iter()
            .map(message)
            .collect())
    }
}

/// Returns those of the crons that have holes which only a backfill fills.
pub(in crate::api) fn needing_attention<'a>(
    state: &State,
    crons: impl Iterator<Item = &'a Arc<Cron>>,
) -> Vec<Arc<Cron>> {
    let mut crons: Vec<_> = crons.filter(|cron| has_holes(cron)).cloned().collect();
    if crons.is_empty() {
        return crons;
    }
    let kinds = CronKinds::new(state);
    crons.retain(|cron| kinds.needs_backfill(cron));
    crons
}

fn has_holes(cron: &Cron) -> bool {
    cron.history.periods.open_holes().next().is_some() && !cron.policy.everywhere
}

fn message(Hole { from, to, range }: Hole) -> v0::Hole {
    v0::Hole {
        from: from.to_string(),
        to: to.to_string(),
        after: Some(timestamp(range.after)),
        until: Some(timestamp(range.until)),
    }
}
