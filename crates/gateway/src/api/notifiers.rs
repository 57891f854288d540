//! Operations on notifiers, and the lookup of a job's notifications.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use stint_consensus::{ClusterStatus, List, PageStart};
use stint_core::limits::WAIT_NAMES_MAX;
use stint_core::{
    ActionName, Command, DeclaredRule, Filter, Job, JobId, ListKey, Notification, Notifier, Order,
    Rule, RuleKey, SENDER_PREFIX, State, Subject, WorkerStatus,
};
use stint_declare::{Destination, Sender};
use stint_proto::v0;
use uuid::Uuid;

use super::offers;
use super::{Api, ApiError, Caller, JobView, View, health_message, problems};
use crate::limits::{NOTIFICATIONS_SHOWN, REFUSAL_SHOWN_BYTES_MAX};
use crate::parse::truncate_action;

impl Api {
    /// Lists all notifiers by name.
    pub(crate) async fn list_notifiers(
        &self,
        caller: &Caller,
    ) -> Result<Vec<v0::Notifier>, ApiError> {
        self.list(caller, |state| {
            let own = caller.view().rules(state).map_while(as_notifier);
            own.map(|one| view(state, one)).collect()
        })
        .await
    }

    /// Creates a job that sends a test message.
    pub(crate) async fn test_notifier(
        &self,
        caller: &Caller,
        name: &str,
    ) -> Result<JobView, ApiError> {
        let generated = self.find(caller, |state| state.notifier(name).map(|_| state.sequence()));
        let none = || ApiError::undeclared(&RuleKey::Notifier(truncate_action(name).to_owned()));
        let generated = generated.await?.ok_or_else(none)?;
        let job = JobId::from_bytes(Uuid::now_v7().into_bytes());
        let command =
            Command::TestNotifier { notifier: name.to_owned(), job, id_sequence: generated };
        self.created(caller, command, job).await
    }

    /// Returns the notification jobs for a job, oldest first.
    ///
    /// There is no index for this, because every job would pay for it. For each notifier, one page is
    /// searched from the time the job was due and, if more remain, one from its last update, which is its end
    /// if it has finished.
    pub(crate) async fn job_notifications(
        &self,
        caller: &Caller,
        id: JobId,
    ) -> Result<Vec<JobView>, ApiError> {
        let job = self.get_job(caller, id, false).await?.job;
        let actions: BTreeSet<_> =
            self.replica.with_state(|state| actions(state, caller.view()).cloned().collect());
        let mut found = BTreeMap::new();
        for action in actions {
            for since in [job.scheduled_at, job.last_updated] {
                let (action, text) = (Some(action.clone()), Some(id.to_string()));
                let filter = Filter { action, text, since: Some(since), ..Filter::default() };
                let limit = NOTIFICATIONS_SHOWN.saturating_sub(found.len());
                let list =
                    List { filter, order: Order::OldestFirst, from: PageStart::default(), limit };
                let _slot = self.acquire_page_slot(caller).await?;
                let mut page =
                    self.replica.page_jobs(&list).await.map_err(ApiError::from_read_error)?;
                while !page.is_at_end() {
                    let jobs = page.next().await.map_err(ApiError::from_read_error)?;
                    let notifications =
                        jobs.into_iter().filter(|job| notified_job_id(job) == Some(id));
                    found.extend(notifications.map(|job| (ListKey::of(&job), job)));
                }
                if page.rest().is_none() {
                    break;
                }
            }
        }
        Ok(found.into_values().map(|job| self.view(caller, job)).collect())
    }
}

fn notified_job_id(job: &Job) -> Option<JobId> {
    Notification::from_parameters(job.spec.parameters.as_ref()?)?.job
}

/// Returns the action of each notifier in view. Notifiers sort before all other rules.
pub(super) fn actions<'a>(
    state: &'a State,
    view: &View,
) -> impl Iterator<Item = &'a ActionName> + use<'a> {
    view.rules(state).map_while(as_notifier).map(|(_, _, notifier)| &notifier.action)
}

fn as_notifier(declared: &Arc<DeclaredRule>) -> Option<(&str, &str, &Notifier)> {
    let Rule::Notifier(name, notifier) = &declared.rule else { return None };
    Some((name.as_str(), declared.set.as_str(), notifier))
}

/// Describes a notifier. Its destination is for administrators only and is omitted.
fn view(state: &State, (name, set, notifier): (&str, &str, &Notifier)) -> v0::Notifier {
    let action = &notifier.action;
    let queue = state.queue_of(action);
    let capable =
        state.workers_of_action(action).filter(|worker| offers::runs(state, worker, action));
    let capable: Vec<_> = capable.collect();
    let paused = queue.pause.as_ref().map(|pause| problems::actions::paused(action, pause));
    let draining = capable.iter().all(|worker| worker.draining.is_some());
    let draining = draining.then(|| "the workers that could send it are draining".to_owned());
    let health = state.health(&Subject::Action(action.clone()));
    v0::Notifier {
        name: name.to_owned(),
        set: set.to_owned(),
        kind: kind(state, name, action).to_owned(),
        paused: queue.pause.is_some(),
        pending: u64::try_from(queue.due + queue.scheduled + queue.running).unwrap_or(u64::MAX),
        action: queue.action.to_string(),
        worker_ids: capable.iter().map(|worker| worker.id.to_string()).collect(),
        problem: unrunnable_reason(state, action).or(paused).or(draining).unwrap_or_default(),
        health: Some(health.map_or_default(|health| health_message(health))),
    }
}

fn kind(state: &State, name: &str, action: &str) -> &'static str {
    let declared = state.declared_action(action).filter(|_| action.starts_with(SENDER_PREFIX));
    let sender = declared.and_then(|declared| Sender::parse(name, &declared.definition).ok());
    match sender.map(|sender| sender.destination) {
        Some(Destination::Mail(_)) => "mail",
        Some(Destination::Webhook(_)) => "webhook",
        None => "action",
    }
}

/// Explains why no live worker can run an action, quoting the workers' reasons. Returns `None` if one can.
pub(super) fn unrunnable_reason(state: &State, action: &str) -> Option<String> {
    if offers::is_offered(state, action) {
        return None;
    }
    let live =
        state.workers_of_action(action).filter(|worker| worker.status == WorkerStatus::Running);
    let declared = state.declared_action(action);
    let live = live.filter(|worker| state.team_allows(worker, action));
    let live = live.filter(|worker| declared.is_none_or(|declared| declared.is_for(worker)));
    let reasons = live.filter_map(|worker| worker.declared.as_ref()?.refusal(action));
    let reasons = reasons
        .filter_map(|reason| reason.get(..reason.floor_char_boundary(REFUSAL_SHOWN_BYTES_MAX)));
    let reasons: BTreeSet<_> = reasons.take(WAIT_NAMES_MAX).collect();
    Some(if !reasons.is_empty() {
        format!("workers refuse it: {}", Vec::from_iter(reasons).join("; "))
    } else if let Some(reason) = state.why_dedicated(action) {
        reason.to_string()
    } else if let Some(team) = problems::actions::team_without_workers(state, action) {
        format!("the team \"{team}\" admits no live worker; see its `workers`")
    } else if let Some(selector) = problems::actions::unmet(state, action) {
        format!("no live worker that offers it has labels that match `{selector}`")
    } else if !state.workers().any(|worker| worker.status == WorkerStatus::Running) {
        "no worker is live; `stint worker invite` adds one".to_owned()
    } else if state.declared_action(action).is_some() {
        "no live worker accepts it; see `declared_actions` in their configuration".to_owned()
    } else {
        format!("no live worker offers the action \"{action}\"")
    })
}

/// Returns a warning if `[cluster]` is declared and no replica could send what only replicas can send.
pub(super) fn outage_gap(state: &State, status: &ClusterStatus) -> Option<String> {
    let alerts = state.rule(&RuleKey::Cluster).and_then(|_| state.cluster_alerts())?;
    let workers = || status.members.iter().filter_map(|member| state.worker(member.id));
    let actions = alerts.notify.iter().filter_map(|name| Some(&state.notifier(name)?.action));
    let mut senders = actions.filter(|action| action.starts_with(SENDER_PREFIX));
    let can_notify = senders.any(|action| workers().any(|worker| state.may_run(worker, action)));
    let what = if !alerts.notify.is_empty() && !can_notify {
        "report a lost majority: that needs a mail or webhook notifier in `notify`, and its secrets"
    } else if alerts.heartbeat.is_some() && workers().all(|worker| worker.declared.is_none()) {
        "call the heartbeat URL: that needs the URL's secrets"
    } else {
        return None;
    };
    Some(format!(
        "[cluster]: no replica can {what}, on replicas with `notifiers = true` in [worker]"
    ))
}
