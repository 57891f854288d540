//! The list of problems that need attention, most severe first and without duplicates.
//!
//! If one problem explains another, as a paused cron explains a missing success, they are merged into one
//! item.

mod cluster;
mod held;
mod holes;
mod messages;
mod runs;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use stint_consensus::ClusterStatus;
use stint_core::{
    ActionName, Cron, Health, Rule, SENDER_PREFIX, State, Status, Subject, Timestamp, WaitReason,
    Worker,
};
use stint_proto::v0::{self, AttentionItem};
use stint_text::counted;

use super::problems::{self, Problem, ProblemKind};
use super::{Api, ApiError, Caller, View, health, notifiers};
use crate::limits::{ATTENTION_PER_KIND_MAX, SHAPES_SCANNED_MAX};
use crate::metrics::offers::{self, Offers};
use crate::metrics::overdue::{Group, Overdue};
use crate::parse::{or_empty, timestamp};

/// The problems that need attention, grouped by kind.
#[derive(Debug)]
struct Attention {
    items: BTreeMap<ItemKind, Vec<AttentionItem>>,
    left_out: BTreeMap<String, u64>,
    unresolved: Option<v0::ListFailuresResponse>,
    forecasts: Vec<String>,
    at: Timestamp,
    /// `None` if the caller sees the whole cluster.
    actions: Option<Arc<BTreeSet<ActionName>>>,
}

/// The kinds of problems, most severe first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, derive_more::Display)]
#[display(rename_all = "lowercase")]
enum ItemKind {
    Critical,
    Failing,
    Missing,
    Failed,
    Stuck,
    Hole,
    Late,
    Slow,
    Dead,
    Saturated,
    Warning,
    Approval,
    Paused,
    Maintenance,
    Draining,
}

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
        let (status, mut all) = (self.replica.status(), Attention::new(self.replica.now()));
        let (view, offers) = (caller.view(), &self.metrics.offers);
        all.actions = self.replica.with_state(|state| view.actions(state)).map(Arc::new);
        if is_current {
            let blocking = super::stalled::blocking_runs(&self.replica, all.actions.as_deref());
            let blocking = blocking.await.map_err(ApiError::from_read_error)?;
            let mut found = if view.is_all() {
                problems::find(&self.replica, &status, offers)
            } else {
                Vec::new()
            };
            found
                .extend(problems::of_quotas(&self.replica, |team| view.has_team(Some(team))).await);
            self.replica.with_state(|state| {
                if view.is_all() {
                    all.add_cluster(state, &found);
                } else {
                    all.add_teams(state, &status, view, offers);
                }
                all.add_problems(state, &found);
                all.add_unresolved(state);
                all.add_deadlocks(state);
                all.add_delayed_messages(state, view);
                all.add_blocking(state, blocking);
                all.add_maintenance(state, caller);
                all.add_approvals(state);
            });
            self.add_holes(&mut all).await?;
            self.follow_jobs(&mut all).await?;
        } else if health::no_leader(&status).is_none() {
            return Err(ApiError::NoLeader("a leader has just been elected; try again".to_owned()));
        } else {
            // Of the problems of the cluster itself, a team sees only the critical one.
            let mut found = problems::replicas::find(&status);
            found.retain(|it| view.is_all() || matches!(it.kind, ProblemKind::NoLeader));
            self.replica.with_state(|state| all.add_problems(state, &found));
        }
        // Released clients count an item of an unknown kind as a problem.
        let maintenance = all.items.remove(&ItemKind::Maintenance).unwrap_or_default();
        let items = all.items.into_values().flatten().collect();
        Ok(v0::GetAttentionResponse {
            items,
            maintenance,
            left_out: all.left_out,
            unresolved: all.unresolved,
            at: Some(timestamp(all.at)),
            forecasts: all.forecasts,
        })
    }

    /// Clears references to jobs that are no longer in history, so that clients do not offer their output or
    /// a retry, and marks the failures whose retry is under way.
    async fn follow_jobs(&self, all: &mut Attention) -> Result<(), ApiError> {
        let jobs = all.items.values().flatten().map(|item| item.job_id.parse().ok()).collect();
        let standings = self.replica.job_statuses(jobs).await.map_err(ApiError::from_read_error)?;
        for (item, standing) in all.items.values_mut().flatten().zip(standings) {
            if standing.is_none_or(|status| status == Status::Deleted) {
                item.job_id.clear();
            }
            item.retrying = item.health.is_some()
                && matches!(standing, Some(Status::Waiting | Status::Running));
        }
        Ok(())
    }
}

impl Attention {
    fn new(at: Timestamp) -> Self {
        Self {
            items: BTreeMap::new(),
            left_out: BTreeMap::new(),
            unresolved: None,
            forecasts: Vec::new(),
            at,
            actions: None,
        }
    }

    /// Adds an item, or only counts it if its kind is full.
    fn add(&mut self, problem: ItemKind, item: impl FnOnce() -> AttentionItem) {
        self.add_up_to(ATTENTION_PER_KIND_MAX, problem, item);
    }

    fn add_up_to(&mut self, max: usize, problem: ItemKind, item: impl FnOnce() -> AttentionItem) {
        let items = self.items.entry(problem).or_default();
        if items.len() < max {
            items.push(AttentionItem { kind: problem.to_string(), ..item() });
        } else {
            *self.left_out.entry(problem.to_string()).or_default() += 1;
        }
    }

    /// Adds the problems of the caller's teams, without visiting the jobs, crons or workers of others.
    fn add_teams(&mut self, state: &State, status: &ClusterStatus, view: &View, offers: &Offers) {
        let Some(actions) = self.actions.clone() else { return };
        let mut overdue = Overdue::of_actions(state, &actions);
        let checks = view.rules(state).filter_map(|declared| {
            let Rule::Alerts(check @ Subject::Check(_), _) = &declared.rule else { return None };
            state.troubled_health(check)
        });
        let troubled = actions.iter().flat_map(|action| state.troubled_of(action)).chain(checks);
        self.add_runs(state, &troubled.collect::<Vec<_>>());
        let crons = || actions.iter().flat_map(|action| state.crons_of(action));
        let stuck = state.stuck_of(&actions, SHAPES_SCANNED_MAX);
        let queues = actions.iter().filter_map(|it| Some((it.as_str(), state.pause_of(it)?)));
        let found =
            problems::actions::find(state, queues, stuck, offers.missing_among(state, crons()));
        self.add_stuck(state, view, &found, &mut overdue);
        self.add_overdue(state, &overdue);
        self.add_paused(state, &overdue, &found, crons());
        self.add_problems(state, &problems::actions::ending_calendars(state, crons()));
        let team_workers = view.workers(state);
        for worker in &team_workers {
            self.add_lingering(state, worker);
        }
        for worker in team_workers.iter().filter(|one| problems::workers::is_missed(status, one)) {
            let since = Some(worker.heartbeat_expiration);
            self.add(ItemKind::Dead, || for_worker(worker, "is dead", since));
        }
    }

    fn add_cluster(&mut self, state: &State, found: &[Problem]) {
        let mut overdue = Overdue::from_state(state);
        self.add_runs(state, &state.troubled().collect::<Vec<_>>());
        self.add_stuck(state, &View::ALL, found, &mut overdue);
        self.add_overdue(state, &overdue);
        self.add_paused(state, &overdue, found, state.crons());
        self.add_busy_workers(state);
    }

    /// Adds actions that no worker can run, and removes their late jobs from `overdue`.
    fn add_stuck(&mut self, state: &State, view: &View, found: &[Problem], overdue: &mut Overdue) {
        let (mut reported, mut unoffered) = (BTreeSet::new(), Vec::new());
        for problem in found {
            if let ProblemKind::Unoffered(action) = &problem.kind {
                unoffered.push(action);
            }
            let ProblemKind::Stuck(stuck) = &problem.kind else { continue };
            let late = overdue.late.remove(&stuck.action);
            self.add(ItemKind::Stuck, || {
                let reason = notifiers::unrunnable_reason(state, &stuck.action);
                // Only the wait reason knows why a worker refuses an action of its own file.
                let is_own_refusal = matches!(stuck.reason, WaitReason::Refused { .. })
                    && state.declared_action(&stuck.action).is_none();
                let reason =
                    reason.filter(|_| !is_own_refusal).unwrap_or_else(|| stuck.reason.to_string());
                let late = late.map_or_else(String::new, |late| format!(" ({} late)", late.count));
                let description =
                    format!("has {} that cannot run{late}: {reason}", counted(stuck.count, "job"));
                let since = state.queue_of(&stuck.action).oldest_due.map(timestamp);
                let item = for_action(state, &stuck.action, &description);
                AttentionItem { since, count: number(stuck.count), ..item }
            });
            reported.insert(stuck.action.clone());
        }
        // Also report notifier and cron actions without jobs yet: their first job would be stuck.
        let senders = notifiers::actions(state, view);
        for action in senders.filter(|action| !offers::is_offered(state, action)).chain(unoffered) {
            if reported.insert(action.clone()) {
                self.add(ItemKind::Stuck, || {
                    let reason = notifiers::unrunnable_reason(state, action).unwrap_or_default();
                    for_action(state, action, &format!("cannot run: {reason}"))
                });
            }
        }
    }

    fn add_overdue(&mut self, state: &State, overdue: &Overdue) {
        let at_least = if overdue.is_cut { "at least " } else { "" };
        let item = |group: &Group, what: &str| {
            let description = format!("has {at_least}{} {what}", counted(group.count, "job"));
            AttentionItem {
                since: Some(timestamp(group.since)),
                count: number(group.count),
                job_id: group.first.id.to_string(),
                ..for_action(state, &group.first.spec.action, &description)
            }
        };
        for (action, group) in &overdue.late {
            // This item replaces that of a paused queue, so it has to say who paused it, and why.
            let paused =
                state.pause_of(action).map(|pause| problems::actions::paused(action, pause));
            let waits = || state.why_waiting(&group.first).filter(|it| *it != WaitReason::Soon);
            self.add(ItemKind::Late, || match paused.or_else(|| Some(waits()?.to_string())) {
                None => item(group, "that should have started"),
                Some(reason) => item(group, &format!("that should have started: {reason}")),
            });
        }
        for group in overdue.slow.values() {
            self.add(ItemKind::Slow, || item(group, "running longer than expected"));
        }
    }

    /// Adds the worker's jobs whose background processes block a schedule.
    fn add_lingering(&mut self, state: &State, worker: &Worker) {
        let message = "has a job that only waits for background processes, and blocks a schedule: \
                       cancel it, and replace wait_for_background with leave_background";
        for job in state.lingering_on(worker) {
            if self.actions.as_ref().is_none_or(|all| all.contains(&job.spec.action)) {
                self.add(ItemKind::Slow, || AttentionItem {
                    since: job.extra().progress.as_ref().map(|reported| timestamp(reported.at)),
                    count: 1,
                    job_id: job.id.to_string(),
                    ..for_action(state, &job.spec.action, message)
                });
            }
        }
    }

    fn add_paused<'a>(
        &mut self,
        state: &State,
        overdue: &Overdue,
        found: &[Problem],
        crons: impl Iterator<Item = &'a Arc<Cron>>,
    ) {
        for Problem { kind, text } in found {
            let ProblemKind::PausedQueue(action) = kind else { continue };
            if overdue.late.contains_key(action) {
                continue;
            }
            self.add(ItemKind::Paused, || AttentionItem {
                subject: "queue".to_owned(),
                description: text.clone(),
                since: state.pause_of(action).map(|pause| timestamp(pause.at)),
                count: number(state.queue_of(action).due),
                action: action.to_string(),
                queue_paused: true,
                ..AttentionItem::default()
            });
        }
        for cron in crons.filter(|cron| cron.is_paused()) {
            let subject = Subject::Schedule(cron.key());
            if !state.health(&subject).is_some_and(|health| health.is_failing()) {
                self.add(ItemKind::Paused, || AttentionItem {
                    since: cron.pause.as_ref().map(|pause| timestamp(pause.from)),
                    ..for_subject(state, &subject, "is paused")
                });
            }
        }
    }
}

/// Creates an item about `subject`, including the names that clients need to pause or resume it.
fn for_subject(state: &State, subject: &Subject, message: &str) -> AttentionItem {
    let (kind, name, cron) = match subject {
        Subject::Action(action) => match action.strip_prefix(SENDER_PREFIX) {
            Some(name) => ("notifier", name, None),
            None => ("action", "", None),
        },
        Subject::Schedule(key) => {
            ("schedule", key.name.as_deref().unwrap_or_default(), state.cron(key))
        }
        Subject::Check(name) => ("check", name.as_str(), None),
        Subject::Condition(_) => ("cluster", "", None),
    };
    let description = match kind {
        "notifier" => format!("the notifier \"{name}\" {message}"),
        _ => format!("{subject} {message}"),
    };
    AttentionItem {
        subject: kind.to_owned(),
        description,
        action: subject.action().unwrap_or_default().to_owned(),
        name: name.to_owned(),
        cron_id: or_empty(cron.map(|cron| cron.id)),
        cron_paused: cron.is_some_and(|cron| cron.is_paused()),
        queue_paused: subject.action().is_some_and(|of| state.queue_of(of).pause.is_some()),
        ..AttentionItem::default()
    }
}

fn for_action(state: &State, action: &str, description: &str) -> AttentionItem {
    for_subject(state, &Subject::Action(action.into()), description)
}

fn for_worker(worker: &Worker, message: &str, since: Option<Timestamp>) -> AttentionItem {
    AttentionItem {
        subject: "worker".to_owned(),
        description: format!("worker {} {message}", worker.name()),
        since: since.map(timestamp),
        worker_id: worker.id.to_string(),
        ..AttentionItem::default()
    }
}

fn for_cluster(description: String) -> AttentionItem {
    AttentionItem { subject: "cluster".to_owned(), description, ..AttentionItem::default() }
}

/// Converts the record of recent runs to a message.
pub(crate) fn health_message(health: &Health) -> v0::Health {
    v0::Health {
        last_run: health.last.map(|last| v0::LastRun {
            job_id: or_empty(last.job),
            at: Some(timestamp(last.at)),
            status: last.status.name().to_owned(),
            exit_code: last.exit_code,
        }),
        last_success: health.last_success.map(timestamp),
        failures: health.failing.map_or(0, |failing| failing.count),
        failing_since: health.failing.map(|failing| timestamp(failing.since)),
        expected_by: health.missing.due().or(health.missing.raised()).map(timestamp),
        missing: health.missing.raised().is_some(),
    }
}

fn number(count: usize) -> u64 {
    u64::try_from(count).unwrap_or(u64::MAX)
}
