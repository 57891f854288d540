//! Keeps the next tick of each cron with `shift` in line with its calendars, and the record of each cron in line with its
//! kind.
//!
//! The ticker does both for a tick that is due. That would be too late for a tick that moves to an earlier day, and for a
//! backfill before the next tick.

use std::sync::Arc;

use stint_core::limits::FIRINGS_PER_ENTRY_MAX;
use stint_core::{Command, Cron, CronKinds, Feature};
use stint_schedule::{plan_kind, plan_shift};

use crate::blocking::blocking;
use crate::error::Error;
use crate::limits::WAIT_CHECK_PAUSE;
use crate::requests::handle::Requests;

/// Runs until shutdown. It checks after each change of declarations or of the feature level, and when
/// the date changes, as by a reset of log time.
pub(crate) async fn run(requests: Arc<Requests>) {
    let mut role = requests.node.role.subscribe();
    let mut progress = requests.node.applied.progress();
    let mut checked = None;
    loop {
        let is_leader = role.borrow_and_update().is_leader;
        progress.borrow_and_update();
        let current = {
            let view = requests.node.applied.read();
            Some((view.state.revision(), view.state.now().day(), view.state.level()))
        };
        if is_leader && checked != current {
            match move_ticks(&requests).await {
                Ok(()) => checked = current,
                Err(error) => {
                    tracing::warn!(%error, "cannot update the next ticks or the kinds of schedules");
                }
            }
        }
        tokio::time::sleep(WAIT_CHECK_PAUSE).await;
        if !is_leader || checked == current {
            tokio::select! {
                changed = progress.changed(), if is_leader => if changed.is_err() { return },
                changed = role.changed() => if changed.is_err() { return },
            }
        }
    }
}

async fn move_ticks(requests: &Requests) -> Result<(), Error> {
    let crons: Vec<_> = {
        let state = &requests.node.applied.read().state;
        let kinds = state.level().supports(Feature::PeriodOutcomes).then(|| CronKinds::new(state));
        let to_check = |cron: &Arc<Cron>| {
            let kind = kinds.as_ref().and_then(|kinds| kinds.to_check(cron));
            (kind.is_some() || cron.policy.shift.is_some())
                .then(|| (Arc::clone(cron), state.allowed_days(&cron.policy), kind))
        };
        state.crons().filter_map(to_check).collect()
    };
    if crons.is_empty() {
        return Ok(());
    }
    let plan = move || -> Vec<_> {
        let firings = crons.iter().flat_map(|(cron, days, kind)| {
            [
                kind.and_then(|kind| plan_kind(cron, days.as_ref(), kind)),
                plan_shift(cron, days.as_ref()),
            ]
        });
        firings.flatten().collect()
    };
    let firings = blocking(plan).await.map_err(|_| Error::ShuttingDown)?;
    for some in firings.chunks(FIRINGS_PER_ENTRY_MAX) {
        requests.propose(Command::Fire(some.to_vec()), None).await?.map_err(Error::failed)?;
    }
    Ok(())
}
