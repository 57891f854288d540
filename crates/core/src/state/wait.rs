//! Explains why a queued job has not been claimed.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use crate::record::{
    ActionName, Bottleneck, CapacityMap, DayWait, DeclaredAction, Job, JobId, KeyWait, Maintenance,
    RuleKey, SENDER_PREFIX, Selector, TeamWait, Timestamp, Worker, WorkerId, limits,
};
use crate::state::limiters::Passed;
use crate::state::{ListKey, Runner, Shape, State};

/// The reason why a waiting job has not started.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum WaitReason {
    /// It is blocked. Lists up to [`limits::WAIT_NAMES_MAX`] unfinished predecessors, or else the job's run.
    After(Vec<JobId>),
    /// It is a step that a person has to approve.
    Approval {
        /// The time at which it fails without a decision.
        until: Option<Timestamp>,
    },
    /// It is a `wait_for` step.
    Day(DayWait),
    /// It is a step whose list or parameters wait for other workflows to free memory.
    Memory,
    /// It is scheduled for later.
    NotDue(Timestamp),
    /// Its action's queue is paused.
    Paused(ActionName),
    /// Maintenance holds its action, or a workflow of which it is a step.
    Maintenance(Arc<Maintenance>),
    /// No live worker offers its action.
    NoWorkerOffers(ActionName),
    /// The live workers that could run its action are dedicated to a team, and the action does not name them.
    Dedicated(ActionName),
    /// A worker has the labels for the job but refuses its action, and no other can run it.
    Refused {
        /// The action.
        action: ActionName,
        /// The first such worker.
        worker: WorkerId,
        /// Its host name, if it has one.
        host: Option<String>,
        /// The worker's reason, cut to [`limits::WARNING_BYTES_MAX`].
        reason: String,
    },
    /// No live worker that offers its action has the required labels.
    Label {
        /// The `where` that no worker matches, from the action or the job.
        selector: Selector,
        /// The label that no worker has, as `gpu` or `zone=eu`, if a single label is the cause.
        missing: Option<String>,
    },
    /// It is pinned to this worker, which is dead, stopped, or no longer offers its action.
    Worker {
        id: WorkerId,
        /// Its host name, if it has one.
        host: Option<String>,
    },
    /// No live worker that offers its action has this much total capacity.
    NoWorkerHas(CapacityMap),
    /// The capacity that it needs is in use.
    CapacityInUse {
        need: CapacityMap,
        /// Up to [`limits::WAIT_NAMES_MAX`] jobs that hold some of it.
        by: Vec<JobId>,
    },
    /// The capacity or limit that it needs is kept free for a job that is ahead of it.
    Reserved {
        /// That job, unless the caller may not see it.
        by: Vec<JobId>,
    },
    /// All workers that could run it are draining. Lists up to [`limits::WAIT_NAMES_MAX`] of them.
    Draining(Vec<WorkerId>),
    /// The workers that could run it have no CPU, memory or disk bandwidth to spare.
    Saturated {
        /// The bottleneck of the first worker.
        bottleneck: Bottleneck,
        /// Up to [`limits::WAIT_NAMES_MAX`] of the workers.
        workers: Vec<WorkerId>,
    },
    /// The workers that could run it run as many jobs as they may. Lists up to [`limits::WAIT_NAMES_MAX`] of them.
    Full(Vec<WorkerId>),
    /// The `max_running` of its action or of a shared limit is reached.
    Limit {
        /// The action or the shared limit.
        of: RuleKey,
        max_running: u32,
    },
    /// Its team is at a quota, or at its share of every worker that could run it.
    Team(TeamWait),
    /// One of its concurrency keys holds it back.
    Key {
        /// The action or the shared limit.
        of: RuleKey,
        /// The key, truncated.
        key: String,
        wait: KeyWait,
    },
    /// A rate limit is exhausted.
    Rate {
        /// The action or the shared limit.
        of: RuleKey,
        /// The time at which the next job may start.
        until: Timestamp,
    },
    /// Nothing blocks it, and it is about to be claimed.
    Soon,
}

impl fmt::Display for WaitReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::After(jobs) => match jobs.as_slice() {
                [job] => write!(f, "it waits for job {job}"),
                _ => f.write_str("it waits for other jobs to finish"),
            },
            Self::Approval { .. } => f.write_str("it waits for an approval"),
            Self::Day(DayWait { awaited, .. }) => {
                write!(f, "it waits until \"{}\" has succeeded for {}", awaited.action, awaited.moment())
            }
            Self::Memory => f.write_str(
                "the steps and lists of other workflow runs use all memory for workflows; it starts when some finish",
            ),
            Self::NotDue(_) => f.write_str("it is scheduled for later"),
            Self::Paused(action) => write!(f, "the queue of the action \"{action}\" is paused"),
            Self::Maintenance(maintenance) => write!(f, "it is held for {maintenance}"),
            Self::NoWorkerOffers(action) => {
                write!(f, "no live worker offers the action \"{action}\"")
            }
            Self::Dedicated(action) => write!(
                f,
                "the live workers for the action \"{action}\" are dedicated to a team; add another worker, or \
                 repeat the team's `workers` in the `where` of a declared action"
            ),
            Self::Refused { action, worker, host: Some(host), reason } => {
                write!(f, "worker {host} ({worker}) refuses the action \"{action}\": {reason}")
            }
            Self::Refused { action, worker, host: None, reason } => {
                write!(f, "worker {worker} refuses the action \"{action}\": {reason}")
            }
            Self::Label { selector, missing: Some(label) } => {
                write!(f, "no live worker for its action has the label {label} (where: {selector})")
            }
            Self::Label { selector, missing: None } => {
                write!(f, "no live worker for its action matches where: {selector}")
            }
            Self::Worker { id, host } => {
                let name =
                    host.as_ref().map_or_else(|| id.to_string(), |host| format!("{host} ({id})"));
                write!(
                    f,
                    "it is pinned to worker {name}, which is gone or does not offer its action"
                )
            }
            Self::NoWorkerHas(need) => write!(f, "no live worker has the capacity {}", Sum(need)),
            Self::CapacityInUse { need, .. } => write!(f, "the capacity {} is in use", Sum(need)),
            Self::Reserved { .. } => f.write_str("what it needs is reserved for a job that is ahead in line"),
            Self::Draining(_) => f.write_str("the workers that could run it are draining"),
            Self::Saturated { bottleneck, .. } => {
                write!(f, "the workers that could run it are saturated ({bottleneck})")
            }
            Self::Full(_) => f.write_str("the workers that could run it are at their worker.runs_max, or at its concurrency"),
            Self::Limit { of, max_running } => {
                write!(f, "{of} is at its max_running of {max_running}")
            }
            Self::Team(wait) => wait.fmt(f),
            Self::Key { of: of @ RuleKey::Pool(_), key, wait } => write!(f, "the key {key:?} of {of} {wait}"),
            Self::Key { key, wait, .. } => write!(f, "the key {key:?} {wait}"),
            Self::Rate { of, .. } => write!(f, "{of} has used up its rate for now"),
            Self::Soon => f.write_str("it is about to be claimed"),
        }
    }
}

struct Sum<'a>(&'a CapacityMap);

impl fmt::Display for Sum<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (i, (name, amount)) in self.0.iter().enumerate() {
            let comma = if i == 0 { "" } else { ", " };
            write!(f, "{comma}{name}: {amount}")?;
        }
        Ok(())
    }
}

/// Computes wait reasons, cached by action and shape. A page of a thousand jobs costs little more than one
/// job of each kind.
#[derive(Debug)]
pub struct Waits<'a> {
    state: &'a State,
    /// The wait reason of due jobs by action and shape, and workers that have room for them if any room is reserved.
    known: BTreeMap<(ActionName, Shape), (WaitReason, Vec<&'a Worker>)>,
}

impl<'a> Waits<'a> {
    pub const fn new(state: &'a State) -> Self {
        Self { state, known: BTreeMap::new() }
    }

    /// Returns the reason why the due jobs of an action wait.
    pub fn of_queue(&mut self, action: &str) -> Option<WaitReason> {
        self.why(self.state.typical_due_job(action)?)
    }

    /// Returns the reason why a job is waiting, or `None` if it is not.
    pub fn why(&mut self, job: &Job) -> Option<WaitReason> {
        let state = self.state;
        if !job.is_unstarted() || !state.jobs.contains_key(&job.id) {
            return None;
        }
        if !job.is_claimable() {
            return state.why_held(job);
        }
        if state.later.contains(&ListKey::due(job)) {
            return Some(WaitReason::NotDue(job.claimable_at()));
        }
        if let Some(maintenance) = state.maintenance_of_job(job) {
            return Some(WaitReason::Maintenance(Arc::clone(maintenance)));
        }
        if job.hold().is_some() {
            return state.why_outside_queue(job).or(Some(WaitReason::Soon));
        }
        if state.paused.contains_key(&job.spec.action) {
            return Some(WaitReason::Paused(job.spec.action.clone()));
        }
        let kind = (job.spec.action.clone(), Shape::of(job));
        let (reason, workers) = self.known.entry(kind).or_insert_with_key(|(action, shape)| {
            let reason = state.why_due(action, shape);
            let may_be_reserved = reason == WaitReason::Soon && !state.reservations.is_empty();
            (
                reason,
                if may_be_reserved { state.workers_with_room(action, shape) } else { Vec::new() },
            )
        });
        if let Some(reason) = state.why_no_workspace(job) {
            return Some(reason);
        }
        // Report a limit only if some worker could run the job, because the lack of a worker matters more.
        let has_workers = matches!(
            reason,
            WaitReason::Soon
                | WaitReason::Team(_)
                | WaitReason::CapacityInUse { .. }
                | WaitReason::Saturated { .. }
                | WaitReason::Full(_)
        );
        let own = has_workers.then(|| state.why_no_code(job).or_else(|| state.why_limited(job)));
        let own = own.flatten().or_else(|| state.why_reserved(job, workers));
        Some(own.unwrap_or_else(|| reason.clone()))
    }
}

impl State {
    /// Returns the reason why a job is waiting, or `None` if it is not.
    pub fn why_waiting(&self, job: &Job) -> Option<WaitReason> {
        Waits::new(self).why(job)
    }

    /// Returns the cluster-wide limit that blocks a job, if any.
    fn why_limited(&self, job: &Job) -> Option<WaitReason> {
        let action = &job.spec.action;
        let closed = self.why_keyed(job);
        let closed = closed
            .or_else(|| self.limiters.closed(self.limiters.of(action), &Passed::new(), self.now));
        let closed = closed.or_else(|| self.why_team_is_full(job));
        closed.or_else(|| self.closed_quota(job).map(WaitReason::Team))
    }

    /// Returns the live workers that offer the action and match the selectors, or the reason why there are
    /// none.
    fn workers_for(&self, action: &str, shape: &Shape) -> Result<Vec<&Worker>, WaitReason> {
        let all = shape.worker.is_none().then(|| self.workers_of_action(action));
        let offering: Vec<&Worker> = (all.into_iter().flatten())
            .chain(shape.worker.and_then(|id| self.workers.get(&id)))
            .map(AsRef::as_ref)
            .filter(|worker| worker.is_ready() && self.offer_by(worker, action).is_some())
            .filter(|worker| worker.obstacle_to(action).is_none())
            .collect();
        let not_offered = || WaitReason::NoWorkerOffers(action.into());
        let offer = offering.first().and_then(|worker| self.offer_by(worker, action));
        let pinned_to = |id| {
            let host = self.workers.get(&id).and_then(|worker| worker.host()).map(str::to_owned);
            WaitReason::Worker { id, host }
        };
        let offer = offer.ok_or_else(|| shape.worker.map_or_else(not_offered, pinned_to))?;
        let allowed =
            filter_by_selector(&offering, offer.selector(), |worker| self.may_run(worker, action))?;
        filter_by_selector(&allowed, shape.selector(), |worker| shape.selects(worker))
    }

    /// Returns the refusal of a worker that has the labels for these jobs, or else `fallback`.
    fn refusal_or(&self, action: &str, shape: &Shape, fallback: WaitReason) -> WaitReason {
        let team = self.team_of_action(action).and_then(|team| self.team(team));
        if let Some((team, selector)) = team.and_then(|team| Some((team, team.workers.clone()?)))
            && !self
                .workers_of_action(action)
                .any(|worker| worker.is_ready() && team.admits(worker))
        {
            return WaitReason::Label { selector, missing: None };
        }
        let selected = self.workers_of_action(action).filter(|worker| {
            worker.is_ready()
                && self.team_allows(worker, action)
                && shape.worker.is_none_or(|id| id == worker.id)
                && shape.selects(worker)
        });
        if let Some(refusal) = selected.clone().find_map(|worker| own_refusal(worker, action)) {
            return refusal;
        }
        let dedicated = self.why_dedicated_for(action, shape);
        let Some(declared) = self.declared.for_jobs(action) else {
            return dedicated.unwrap_or(fallback);
        };
        let mut candidates = selected.filter(|worker| declared.offer.allows(worker));
        let refusal = self.refusal_among(declared, candidates.clone().map(AsRef::as_ref));
        // A worker that accepts no declared actions reports nothing about them. Its labels are not to blame.
        let accepts_none = || {
            let worker = candidates.find(|worker| worker.declared.is_none())?;
            matches!(fallback, WaitReason::Label { .. }).then(|| WaitReason::Refused {
                action: action.into(),
                worker: worker.id,
                host: worker.host().map(str::to_owned),
                reason: "it accepts no declared actions; see worker.declared_actions".to_owned(),
            })
        };
        refusal.or_else(accepts_none).or(dedicated).unwrap_or(fallback)
    }

    /// Returns the most useful refusal of an action by those `workers` that its team admits.
    ///
    /// A worker checks secrets last, so one that lacks a secret would otherwise run the job. It is preferred to
    /// workers that may never be meant to.
    pub fn refusal_among<'a>(
        &self,
        action: &DeclaredAction,
        workers: impl Iterator<Item = &'a Worker>,
    ) -> Option<WaitReason> {
        let mut first = None;
        for worker in workers.filter(|worker| self.team_allows(worker, &action.name)) {
            let Some(mut refusal) = action.refusal_by(worker) else { continue };
            if let WaitReason::Refused { reason, .. } = &mut refusal
                && let Some(explained) = self.explain_missing_secret(action, worker, reason)
            {
                *reason = explained;
                return Some(refusal);
            }
            first = first.or(Some(refusal));
        }
        first
    }

    /// Returns the reason to wait if every one of these workers is saturated.
    fn all_saturated(&self, workers: &[&Worker]) -> Option<WaitReason> {
        let bottleneck = workers.first()?.saturated_at(self.now)?.report.bottleneck;
        workers.iter().all(|worker| worker.saturated_at(self.now).is_some()).then(|| {
            let workers = workers.iter().map(|worker| worker.id).take(limits::WAIT_NAMES_MAX);
            WaitReason::Saturated { bottleneck, workers: workers.collect() }
        })
    }

    /// Returns the wait reason for a due job with this action and shape.
    pub(super) fn why_due(&self, action: &str, shape: &Shape) -> WaitReason {
        if shape.runner == Runner::Cluster {
            return WaitReason::Soon;
        }
        let has_slot = |it: &Worker| self.closed_share_on(it, action, &shape.need).is_none();
        // A notification needs no slot.
        let is_full = |it: &Worker| {
            self.is_full(it) && !action.starts_with(SENDER_PREFIX)
                || self.shared_process(it, action).is_some_and(|process| process.free == 0)
        };
        // Fast path: every submission calls this, and usually one of the first workers can take the job.
        let could_take = |worker: &Worker| {
            worker.is_ready()
                && worker.draining.is_none()
                && worker.saturated_at(self.now).is_none()
                && self.may_run(worker, action)
                && shape.selects(worker)
                && worker.capacity().fits(&CapacityMap::default(), &shape.need)
                && worker.fits(&shape.need)
                && has_slot(worker)
                && !is_full(worker)
        };
        if shape.worker.is_none() && self.workers_of_action(action).any(|worker| could_take(worker))
        {
            return WaitReason::Soon;
        }
        let (offering, need) = match self.workers_for(action, shape) {
            Ok(workers) => (workers, &shape.need),
            Err(reason) => return self.refusal_or(action, shape, reason),
        };
        let nothing = CapacityMap::default();
        let has = |worker: &&Worker| worker.capacity().fits(&nothing, need);
        let able: Vec<&Worker> = offering.into_iter().filter(has).collect();
        if able.is_empty() {
            return WaitReason::NoWorkerHas(need.clone());
        }
        let (draining, open): (Vec<&Worker>, Vec<&Worker>) = able.into_iter().partition(|worker| {
            worker.draining.is_some()
                && !(shape.continues_workspace() && self.takes_workspace_steps(worker))
        });
        if open.is_empty() {
            let workers = draining.into_iter().map(|worker| worker.id);
            return WaitReason::Draining(workers.take(limits::WAIT_NAMES_MAX).collect());
        }
        let fitting: Vec<&Worker> =
            open.iter().copied().filter(|worker| worker.fits(need)).collect();
        if let Some(first) = fitting.first().copied() {
            let free: Vec<_> = fitting.into_iter().filter(|it| has_slot(it)).collect();
            let closed = self.closed_share_on(first, action, need).filter(|_| free.is_empty());
            let (full, free): (Vec<_>, Vec<_>) = free.into_iter().partition(|it| is_full(it));
            if free.is_empty() && !full.is_empty() {
                let workers = full.iter().map(|worker| worker.id).take(limits::WAIT_NAMES_MAX);
                return WaitReason::Full(workers.collect());
            }
            let otherwise = closed.map_or(WaitReason::Soon, WaitReason::Team);
            return self.all_saturated(&free).unwrap_or(otherwise);
        }
        let takes = |job: &JobId| {
            let held = self.jobs.get(job).map_or_default(|job| job.need());
            need.iter().any(|(name, amount)| amount > 0 && held.amount(name) > 0)
        };
        let holders = open.iter().flat_map(|worker| worker.runs.keys().copied()).filter(takes);
        let by = holders.take(limits::WAIT_NAMES_MAX).collect();
        WaitReason::CapacityInUse { need: need.clone(), by }
    }
}

impl DeclaredAction {
    /// Returns whether the worker meets the action's `where`.
    pub fn is_for(&self, worker: &Worker) -> bool {
        self.offer.allows(worker)
    }

    /// Returns [`WaitReason::Refused`] if the worker meets the `where` and has refused this definition.
    pub fn refusal_by(&self, worker: &Worker) -> Option<WaitReason> {
        let offer = worker.declared.as_ref().filter(|offer| offer.number >= self.number)?;
        let reason = offer.refusal(&self.name)?;
        let reason = reason.get(..reason.floor_char_boundary(limits::WARNING_BYTES_MAX))?;
        let applies = !worker.actions.contains_key(&self.name) && self.is_for(worker);
        applies.then(|| WaitReason::Refused {
            action: self.name.clone(),
            worker: worker.id,
            host: worker.host().map(str::to_owned),
            reason: reason.to_owned(),
        })
    }
}

/// Returns [`WaitReason::Refused`] if the worker cannot run an action of its own file whose `where` it meets.
fn own_refusal(worker: &Worker, action: &str) -> Option<WaitReason> {
    let reason = worker.obstacle_to(action)?;
    let reason = reason.get(..reason.floor_char_boundary(limits::WARNING_BYTES_MAX))?;
    worker.actions.get(action)?.allows(worker).then(|| WaitReason::Refused {
        action: action.into(),
        worker: worker.id,
        host: worker.host().map(str::to_owned),
        reason: reason.to_owned(),
    })
}

/// Filters workers by a selector. If none matches, returns what they lack.
fn filter_by_selector<'a>(
    workers: &[&'a Worker],
    selector: Option<&Selector>,
    meets: impl Fn(&Worker) -> bool,
) -> Result<Vec<&'a Worker>, WaitReason> {
    let left: Vec<_> = workers.iter().copied().filter(|worker| meets(worker)).collect();
    match selector.filter(|_| left.is_empty()) {
        Some(selector) => Err(WaitReason::Label {
            selector: selector.clone(),
            missing: selector.missing(workers),
        }),
        None => Ok(left),
    }
}
