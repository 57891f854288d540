//! Keeps the next tick of each cron with `shift` in line with its calendars.
//!
//! The ticker corrects a tick that is due, but that would be too late for one that moves to an earlier day.

use std::sync::Arc;

use stint_core::limits::FIRINGS_PER_ENTRY_MAX;
use stint_core::{Command, Cron, Firing, Timestamp};
use stint_schedule::Schedule;

use crate::blocking::blocking;
use crate::error::Error;
use crate::limits::WAIT_CHECK_PAUSE;
use crate::requests::handle::Requests;

/// Runs until shutdown. It checks after each change of declarations, and when the date changes, as by a reset of log time.
pub(crate) async fn run(requests: Arc<Requests>) {
    let mut role = requests.node.role.subscribe();
    let mut progress = requests.node.applied.progress();
    let mut checked = None;
    loop {
        let is_leader = role.borrow_and_update().is_leader;
        progress.borrow_and_update();
        let current = {
            let view = requests.node.applied.read();
            Some((view.state.revision(), view.state.now().day()))
        };
        if is_leader && checked != current {
            match move_ticks(&requests).await {
                Ok(()) => checked = current,
                Err(error) => {
                    tracing::warn!(%error, "cannot move the next ticks of shifted schedules");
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
        let view = requests.node.applied.read();
        let shifted = view.state.crons().filter(|cron| cron.policy.shift.is_some());
        shifted.map(|cron| (Arc::clone(cron), view.state.allowed_days(&cron.policy))).collect()
    };
    if crons.is_empty() {
        return Ok(());
    }
    let plan = move || -> Vec<_> {
        crons
            .iter()
            .filter_map(|(cron, days)| {
                move_to(cron, Schedule::of_cron(cron, days.as_ref()).ok()?.1)
            })
            .collect()
    };
    let moves = blocking(plan).await.map_err(|_| Error::ShuttingDown)?;
    for some in moves.chunks(FIRINGS_PER_ENTRY_MAX) {
        requests.propose(Command::Fire(some.to_vec()), None).await?.map_err(Error::failed)?;
    }
    Ok(())
}

/// Returns the firing that gives a cron this next tick, unless it has that already.
pub(super) fn move_to(cron: &Cron, next_run: Option<Timestamp>) -> Option<Firing> {
    let cursor = cron.next_run.filter(|stored| Some(*stored) != next_run)?;
    Some(Firing {
        kind: None,
        cron: cron.key(),
        generation: cron.generation,
        cursor,
        passed: None,
        ticks: Vec::new(),
        has_more: false,
        next_run,
        day: None,
        times: Vec::new(),
    })
}
