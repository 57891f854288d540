//! Reports the teams that are at their `storage_bytes` to the state machine, which cannot measure a disk.

use std::collections::BTreeSet;
use std::sync::Arc;

use stint_core::{Command, Quota};

use crate::error::Error;
use crate::limits::{IDLE_TEAM_SAMPLE_ROUNDS, STORAGE_SAMPLE_INTERVAL};
use crate::requests::handle::Requests;

/// Runs until shutdown.
pub(crate) async fn run(requests: Arc<Requests>) {
    let mut role = requests.node.role.subscribe();
    let mut progress = requests.node.applied.progress();
    for round in (0..IDLE_TEAM_SAMPLE_ROUNDS).cycle() {
        let is_leader = role.borrow_and_update().is_leader;
        progress.borrow_and_update();
        let has_teams = requests.node.applied.read().state.has_teams();
        let is_active = is_leader && has_teams;
        if is_active && let Err(error) = report(&requests, round == 0).await {
            tracing::debug!(%error, "cannot report the teams that are at their storage quota");
        }
        tokio::time::sleep(STORAGE_SAMPLE_INTERVAL).await;
        if !is_active {
            tokio::select! {
                changed = progress.changed(), if is_leader => if changed.is_err() { return },
                changed = role.changed() => if changed.is_err() { return },
            }
        }
    }
}

/// Measures the teams, and proposes the result if it has changed.
async fn report(requests: &Requests, includes_idle: bool) -> Result<(), Error> {
    let (before, teams) = {
        let state = &requests.node.applied.read().state;
        let before: BTreeSet<_> = state.full_teams().cloned().collect();
        let due = state.teams().map(|(name, _)| name).filter(|team| {
            includes_idle || before.contains(*team) || state.amount_used(team, Quota::Jobs) > 0
        });
        let teams: Vec<_> = due.cloned().collect();
        (before, teams)
    };
    let mut full = BTreeSet::new();
    for team in teams {
        let storage = requests.storage_use(&team).await?;
        // A disk that is full for all teams is not held against work that was already accepted.
        if storage.check(&team, 1).is_err()
            && (storage.is_set || before.contains(&team) || requests.check_disk_space().is_ok())
        {
            full.insert(team);
        }
    }
    if full != before {
        requests.propose(Command::ReportFullTeams(full), None).await?.map_err(Error::failed)?;
    }
    Ok(())
}
