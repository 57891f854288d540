//! Ends the `wait_for` steps whose awaited work has succeeded. The steps are in the state, so any leader can continue.

use std::collections::BTreeMap;
use std::sync::Arc;

use stint_core::{AwaitedDay, Command, JobId, TeamName};

use crate::error::Error;
use crate::limits::{WAIT_CHECK_PAUSE, WAITS_PER_ROUND_MAX};
use crate::requests::handle::Requests;

/// Runs until shutdown.
pub(crate) async fn run(requests: Arc<Requests>) {
    let mut role = requests.node.role.subscribe();
    let mut progress = requests.node.applied.progress();
    let mut cursors = BTreeMap::new();
    loop {
        let is_leader = role.borrow_and_update().is_leader;
        progress.borrow_and_update();
        if is_leader {
            check_round(&requests, &mut cursors).await;
        }
        tokio::time::sleep(WAIT_CHECK_PAUSE).await;
        if !is_leader || requests.node.applied.read().state.next_awaited_day(None).is_none() {
            tokio::select! {
                changed = progress.changed(), if is_leader => if changed.is_err() { return },
                changed = role.changed() => if changed.is_err() { return },
            }
        }
    }
}

/// Checks the next days of each team. A team without a cursor starts again at its first day.
async fn check_round(requests: &Requests, cursors: &mut BTreeMap<TeamName, AwaitedDay>) {
    let all = requests.node.applied.read().state.awaited_days_by_team(cursors, WAITS_PER_ROUND_MAX);
    cursors.clear();
    for (team, days) in all {
        if let Some((last, _)) = days.get(WAITS_PER_ROUND_MAX - 1) {
            cursors.insert(team, last.clone());
        }
        for (awaited, steps) in days {
            if let Err(error) = check(requests, &awaited, steps).await {
                tracing::warn!(%error, action = awaited.action.as_str(), "cannot check a wait_for step");
            }
        }
    }
}

async fn check(requests: &Requests, awaited: &AwaitedDay, steps: Vec<JobId>) -> Result<(), Error> {
    if requests.has_succeeded(awaited.clone()).await? {
        requests.propose(Command::EndWaits(steps), None).await?.map_err(Error::failed)?;
    }
    Ok(())
}
