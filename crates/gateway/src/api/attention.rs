//! The problems as the items of `stint status` and of the web page, most severe first and without duplicates.

use std::collections::BTreeMap;

use stint_core::{CronKey, State, Status};
use stint_proto::v0::{self, AttentionItem};

use super::backup::scheduled;
use super::problems::{KINDS, Kind, Reads, Scope, Search, Section, blocking_runs};
use super::{Api, ApiError, Caller, failures, health};
use crate::limits::FAILURE_GROUPS_SHOWN_MAX;
use crate::parse::timestamp;

impl Api {
    /// Collects the current problems. Without a leader it reports only on the replicas, because the rest of
    /// the state may be stale.
    pub(crate) async fn attention(
        &self,
        caller: &Caller,
    ) -> Result<v0::GetAttentionResponse, ApiError> {
        let is_current = self.replica.status().outage.is_none()
            && match self.barrier().await {
                Ok(()) => true,
                Err(_) if self.replica.status().leader.is_none() => false,
                Err(error) => return Err(error),
            };
        let _slot = self.acquire_page_slot(caller).await?;
        let (status, now, view) = (self.replica.status(), self.replica.now(), caller.view());
        let list = |state: &State, reads: &Reads| {
            let scope = Scope::Caller(caller);
            list(&Search::new(state, &status, now, &self.offers, reads, scope), KINDS)
        };
        let mut all = if is_current {
            let actions = self.replica.with_state(|state| view.actions(state));
            let blocking = blocking_runs(&self.replica, actions.as_ref()).await;
            let reads = Reads {
                blocking: blocking.map_err(ApiError::from_read_error)?,
                quotas: self.replica.quota_warnings(|team| view.has_team(Some(team))).await,
                backups: if view.is_all() {
                    scheduled::problems(&self.replica)
                } else {
                    Vec::new()
                },
            };
            let mut all = self.replica.scan_state(|state| list(state, &reads));
            self.add_days_of_holes(&mut all.items).await?;
            self.follow_jobs(&mut all.items).await?;
            all
        } else if health::no_leader(&status).is_none() {
            return Err(ApiError::NoLeader("a leader has just been elected; try again".to_owned()));
        } else {
            list(&State::default(), &Reads::default())
        };
        all.at = Some(timestamp(now));
        Ok(all)
    }

    /// Adds the days to backfill, which take too long to compute under the state's lock.
    async fn add_days_of_holes(&self, items: &mut [AttentionItem]) -> Result<(), ApiError> {
        let hole = Section::Hole.to_string();
        for item in items.iter_mut().filter(|item| item.kind == hole) {
            let name = (!item.name.is_empty()).then(|| item.name.as_str().into());
            let key = CronKey { action: item.action.as_str().into(), name };
            let cron = self.replica.with_state(|state| state.cron(key).cloned());
            if let Some(cron) = cron {
                item.holes = self.holes_of(&cron).await?;
                item.since = item.holes.first().and_then(|hole| hole.after);
            }
        }
        Ok(())
    }

    /// Clears references to jobs that are no longer in history, so that clients do not offer their output or
    /// a retry, and marks the failures whose retry is under way.
    async fn follow_jobs(&self, items: &mut [AttentionItem]) -> Result<(), ApiError> {
        let jobs = items.iter().map(|item| item.job_id.parse().ok()).collect();
        let standings = self.replica.job_statuses(jobs).await.map_err(ApiError::from_read_error)?;
        for (item, standing) in items.iter_mut().zip(standings) {
            if standing.is_none_or(|status| status == Status::Deleted) {
                item.job_id.clear();
            }
            item.retrying = item.health.is_some()
                && matches!(standing, Some(Status::Waiting | Status::Running));
        }
        Ok(())
    }
}

pub(super) fn list(search: &Search<'_>, kinds: &[Kind]) -> v0::GetAttentionResponse {
    let mut all = v0::GetAttentionResponse::default();
    let mut sections = BTreeMap::<_, Vec<_>>::new();
    for kind in kinds.iter().filter(|kind| kind.section != Section::Omitted) {
        let items = sections.entry(kind.section).or_default();
        for problem in search.find(kind).into_iter().filter(|it| !it.is_merged()) {
            if kind.section == Section::Forecast {
                all.forecasts.push(problem.item().description);
            } else if items.len() < kind.items_max {
                items.push(AttentionItem { kind: kind.section.to_string(), ..problem.item() });
            } else {
                *all.left_out.entry(kind.section.to_string()).or_default() += 1;
            }
        }
    }
    // Released clients count an item of an unknown kind as a problem.
    all.maintenance = sections.remove(&Section::Maintenance).unwrap_or_default();
    all.items = sections.into_values().flatten().collect();
    // Unresolved work is not an item, because any item makes `stint status` exit with 1.
    let is_in_view = |action: &str| search.has_action(action);
    let summary = failures::summary(search.state, FAILURE_GROUPS_SHOWN_MAX, is_in_view);
    all.unresolved = (summary.total + summary.removed > 0).then_some(summary);
    all
}
