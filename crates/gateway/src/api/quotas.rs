//! Lists teams with their use of every quota and reserve.

use std::num::NonZeroU32;

use stint_consensus::Replica;
use stint_core::{QuotaUse, State, TeamName, TeamReserve};
use stint_proto::v0;

use super::{Api, ApiError, Caller};
use crate::admission::Client;

impl Api {
    pub(crate) async fn list_teams(
        &self,
        caller: &Caller,
    ) -> Result<Vec<v0::TeamStatus>, ApiError> {
        self.barrier().await?;
        let _slot = self.acquire_page_slot(caller).await?;
        let names: Vec<_> = self.replica.with_state(|state| {
            let names = state.teams().map(|(name, _)| name);
            names.filter(|name| caller.view().has_team(Some(name))).cloned().collect()
        });
        let history = self.replica.history_by_team().await.map_err(ApiError::from_read_error)?;
        let history_reserve = self.replica.history_reserve().unwrap_or(0);
        let mut teams = Vec::new();
        for name in names {
            let mut quotas = self.replica.with_state(|state| job_limits(state, &name));
            let shared = self.replica.quotas_of(&name).await.map_err(ApiError::from_read_error)?;
            quotas.extend(shared.into_iter().map(|QuotaUse { quota, used, limit, is_set }| {
                v0::TeamQuota { name: quota.to_string(), used, limit, is_set }
            }));
            let history_jobs = history.get(&name).copied().unwrap_or(0);
            let reserves = self.reserves_of(&name).await?;
            teams.push(v0::TeamStatus {
                name: name.into(),
                quotas,
                history_jobs,
                history_reserve,
                reserves,
            });
        }
        Ok(teams)
    }

    async fn reserves_of(&self, team: &TeamName) -> Result<Vec<v0::TeamReserve>, ApiError> {
        let records = self.replica.audit_count(team).await.map_err(ApiError::from_read_error)?;
        let (requests, requests_max) = self.clients.in_flight(&Client::Team(team.clone()));
        let all = TeamReserve::ALL.map(|reserve| match reserve {
            TeamReserve::AuditRecords => reserve_use(reserve, records, Replica::AUDIT_RECORDS_MAX),
            TeamReserve::RequestsAtOnce => {
                reserve_use(reserve, requests.into(), requests_max.into())
            }
            TeamReserve::EventBytes => {
                let [used, limit] = self.replica.event_bytes_of(team);
                reserve_use(reserve, used, limit)
            }
            TeamReserve::NotifierMessages => {
                let found = self.replica.with_state(|state| state.notifier_messages_of(team));
                reserve_use(reserve, found.used, found.limit)
            }
            TeamReserve::RunSlots
            | TeamReserve::WorkspaceBytes
            | TeamReserve::ResultBytes
            | TeamReserve::WarmProcesses
            | TeamReserve::PreloadedProcesses => {
                self.replica.with_state(|state| on_fullest_worker(state, team, reserve))
            }
        });
        Ok(all.into())
    }
}

fn reserve_use(reserve: TeamReserve, used: u64, limit: u64) -> v0::TeamReserve {
    v0::TeamReserve { name: reserve.to_string(), used, limit, worker: String::new() }
}

/// Returns the use on the live worker where the team is closest to its limit.
fn on_fullest_worker(state: &State, team: &TeamName, reserve: TeamReserve) -> v0::TeamReserve {
    let workers = state.workers_of_team(Some(team)).filter(|it| it.is_ready());
    let uses = workers.filter_map(|worker| {
        let found = if reserve == TeamReserve::RunSlots {
            state.run_slots_of(worker, team)
        } else {
            let mut all = worker.profile.as_ref()?.reserves.iter();
            all.find(|it| it.team == *team && it.reserve == reserve.name()).cloned()
        };
        Some((worker, found?))
    });
    match uses.max_by_key(|(_, it)| (u128::from(it.used) << 64) / u128::from(it.limit.max(1))) {
        Some((worker, it)) => {
            v0::TeamReserve { worker: worker.name(), ..reserve_use(reserve, it.used, it.limit) }
        }
        None => reserve_use(reserve, 0, 0),
    }
}

/// Returns the team's `max_running` and `max_waiting`, if they are set.
fn job_limits(state: &State, name: &str) -> Vec<v0::TeamQuota> {
    let (Some(team), usage) = (state.team(name), state.team_usage(name)) else { return Vec::new() };
    let quota = |name: &str, used: usize, limit: Option<NonZeroU32>| {
        let (used, limit) = (used.try_into().ok()?, limit?.get().into());
        Some(v0::TeamQuota { name: name.to_owned(), used, limit, is_set: true })
    };
    let running = quota("max_running", usage.running, team.max_running);
    running.into_iter().chain(quota("max_waiting", usage.waiting, team.max_waiting)).collect()
}
