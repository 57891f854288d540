//! Reports the quotas of teams, and keeps a part of history for each team.

use std::collections::BTreeMap;

use stint_core::{ActionId, Quota, QuotaUse, Retention, State, TeamName};

use crate::apply::applied::Applied;
use crate::error::Error;
use crate::limits::{QUOTA_WARNING_PERCENT, STORAGE_OUTPUT_PERCENT};
use crate::replica::Replica;

impl Replica {
    /// The number of records that the audit log keeps.
    pub const AUDIT_RECORDS_MAX: u64 = stint_storage::AUDIT_RECORDS_MAX;

    /// Returns the size of the recent events that are reserved for a team, and the most that it can keep now.
    pub fn event_bytes_of(&self, team: &str) -> [u64; 2] {
        self.requests().node.applied.feed.bytes_of(team).map(|it| it.try_into().unwrap_or(u64::MAX))
    }

    /// Counts a team's audit records on disk. [`Self::history_by_team`] writes the buffered ones.
    pub async fn audit_count(&self, team: &TeamName) -> Result<u64, Error> {
        let team = team.clone();
        self.read_local(move |applied| Ok(applied.store().state.audit_count(&team)?)).await
    }

    /// Returns a team's use of every quota, as this replica has applied the log.
    pub async fn quotas_of(&self, team: &TeamName) -> Result<Vec<QuotaUse>, Error> {
        let requests = self.requests();
        let mut all = vec![requests.memory_use(team), requests.storage_use(team).await?];
        let team = team.clone();
        let read = self.read_local(move |applied| {
            Ok(Quota::ALL.map(|quota| applied.read().state.quota_use(&team, quota)))
        });
        all.extend(read.await?.into_iter().flatten());
        all.sort_by_key(|it| it.quota);
        Ok(all)
    }

    /// Returns a warning for each selected team that is near its quota of storage or memory. Those quotas hold back
    /// output and ticks, so no caller sees a refusal.
    pub async fn quota_warnings(
        &self,
        is_selected: impl Fn(&TeamName) -> bool + Send,
    ) -> Vec<(TeamName, String)> {
        let teams: Vec<_> = self.with_state(|state| {
            let names = state.teams().map(|(name, _)| name);
            names.filter(|it| is_selected(it)).cloned().collect()
        });
        let mut warnings = Vec::new();
        for team in teams {
            // A disk that cannot be read has its own warning.
            let Ok(storage) = self.requests().storage_use(&team).await else { break };
            let warning =
                warning(&team, storage).or(warning(&team, self.requests().memory_use(&team)));
            warnings.extend(warning.map(|text| (team, text)));
        }
        warnings
    }

    /// Returns the number of each team's jobs that compaction by count leaves in history.
    pub fn history_reserve(&self) -> Option<u64> {
        self.with_state(|state| reserve(state, &state.settings().retention()?))
    }

    /// Counts the jobs in history by team. The empty name is the cluster.
    pub async fn history_by_team(&self) -> Result<BTreeMap<TeamName, u64>, Error> {
        self.requests().node.flush_history().await?;
        self.read_local(history_by_team).await
    }
}

fn warning(team: &str, QuotaUse { quota, used, limit, .. }: QuotaUse) -> Option<String> {
    let percent = used.saturating_mul(100) / limit.max(1);
    (percent >= QUOTA_WARNING_PERCENT).then(|| {
        let advice = if quota == Quota::StorageBytes {
            format!(", and its output at {STORAGE_OUTPUT_PERCENT}%; delete jobs or compact history")
        } else {
            "; cancel waiting jobs".to_owned()
        };
        format!(
            "team {team} uses {percent}% of its quota {quota}. Its submissions and ticks stop at 100%{advice}, or \
             raise the quota"
        )
    })
}

/// Divides the jobs to keep equally among the teams and the cluster.
fn reserve(state: &State, by: &Retention) -> Option<u64> {
    let teams = u64::try_from(state.teams().count()).ok().filter(|teams| *teams > 0)?;
    Some(by.to_keep? / (teams + 1))
}

/// Returns nothing if the stored counters are invalid.
fn history_by_team(applied: &Applied) -> Result<BTreeMap<TeamName, u64>, Error> {
    let teams: Vec<_> = {
        let state = &applied.read().state;
        state
            .teams()
            .map(|(name, _)| {
                (name.clone(), state.actions_of_team(name).map(|all| state.actions_stored_as(all)))
            })
            .collect()
    };
    let mut all = BTreeMap::new();
    let Some(counted) = applied.store().state.counted()? else { return Ok(all) };
    let Some(total) = counted.without(&[])? else { return Ok(all) };
    for (team, actions) in teams {
        let keys: Vec<_> = actions.iter().flatten().map(ActionId::key).collect();
        all.extend(
            counted.of_actions(&keys, &[])?.map(|counts| (team, counts.values().sum::<u64>())),
        );
    }
    let rest = total.values().sum::<u64>().saturating_sub(all.values().sum());
    all.insert(TeamName::default(), rest);
    Ok(all)
}

/// Returns the number of jobs that each owner has in history beyond its reserve, or nothing if there are no reserves.
pub(super) fn history_beyond_reserve(
    applied: &Applied,
    by: &Retention,
) -> Result<BTreeMap<TeamName, u64>, Error> {
    let Some(reserve) = reserve(&applied.read().state, by) else { return Ok(BTreeMap::new()) };
    let all = history_by_team(applied)?.into_iter();
    Ok(all.map(|(team, jobs)| (team, jobs.saturating_sub(reserve))).collect())
}
