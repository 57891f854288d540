//! Indexes and queries for workflows and for jobs that wait for other jobs.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::Arc;

use crate::record::bounds::count;
use crate::record::{
    After, AwaitedDay, ConsequenceKind, Day, FanOut, Job, JobId, JobRole, Parameters, StepKind,
    StepRecord, StepState, TeamName, TeamWait, Timestamp, Workflow, WorkflowRun, limits,
};
use crate::state::{State, WaitReason};

/// The indexes over jobs with a [`crate::Flow`], all derived from the jobs.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct Flows {
    /// The jobs by [`Job::times_out_at`].
    pub(crate) timeouts: BTreeSet<(Timestamp, JobId)>,
    /// The runs and fan-outs that have started. No worker lists them.
    pub(crate) running: BTreeSet<JobId>,
    /// The steps that wait for a person.
    approvals: BTreeSet<JobId>,
    /// The `wait_for` steps that are waiting.
    pub(super) waits: BTreeSet<(AwaitedDay, JobId)>,
    /// The unfinished predecessors in [`After`], each with the job that waits for it.
    pub(crate) dependencies: BTreeSet<(JobId, JobId)>,
    /// The [`After::failures`], each with its dependant.
    pub(crate) failures: BTreeSet<(JobId, JobId)>,
    /// The runs that resume another one, each after the run that it resumes.
    resumed: BTreeSet<(JobId, JobId)>,
    /// The memory of the lists of all running fan-outs.
    pub(crate) list_bytes: u64,
    /// The memory of all items, and of the parameters of all released steps.
    pub(crate) step_bytes: u64,
    /// The steps with [`crate::Flow::uses_reserve`].
    pub(super) reserve_users: BTreeSet<JobId>,
}

/// The values of a job that [`Flows::update`] needs from before a change.
#[derive(Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct FlowKeys {
    timeout: Option<Timestamp>,
    is_running: bool,
    /// Whether it is an approval or a `wait_for` step that is waiting.
    is_held: bool,
    list_bytes: u64,
    step_bytes: u64,
    uses_reserve: bool,
}

impl FlowKeys {
    pub(crate) fn of(job: &Job) -> Self {
        let Some(flow) = &job.extra().flow else { return Self::default() };
        let is_running =
            !job.has_process() && job.status.is_running() && job.extra().ending.is_none();
        let list_bytes = count(job.fan_out().filter(|_| is_running).map_or(0, FanOut::bytes));
        let released = job.step().filter(|_| job.fan_out().is_none() && !flow.is_blocked);
        let step_bytes = released.map_or(0, |link| {
            let own = if link.item.is_some() { limits::ITEM_JOB_BYTES } else { 0 };
            own + job.spec.parameters.as_ref().map_or(0, Parameters::memory_bytes)
        });
        let (timeout, uses_reserve) = (job.times_out_at(), flow.uses_reserve);
        Self {
            timeout,
            is_running,
            is_held: job.awaits_approval() || job.awaits_day(),
            list_bytes,
            step_bytes,
            uses_reserve,
        }
    }
}

impl Flows {
    pub(crate) fn insert(&mut self, job: &Job) {
        self.update(FlowKeys::default(), job);
        if job.workflow_run().is_some_and(|run| run.is_resumed) {
            self.resumed.insert((job.retry_from, job.id));
        }
        let predecessors = job.after().into_iter().flat_map(After::unfinished);
        self.dependencies.extend(predecessors.map(|predecessor| (predecessor, job.id)));
        self.note_failures(job);
    }

    /// Indexes the predecessors of a job that have failed.
    pub(crate) fn note_failures(&mut self, job: &Job) {
        let failed = job.after().into_iter().flat_map(After::failures);
        self.failures.extend(failed.map(|predecessor| (predecessor, job.id)));
    }

    /// Removes a job that has its final status, and therefore no timeout.
    pub(crate) fn remove(&mut self, job: &Job) {
        self.step_bytes -= FlowKeys::of(job).step_bytes;
        self.reserve_users.remove(&job.id);
        self.resumed.remove(&(job.retry_from, job.id));
        for predecessor in job.after().into_iter().flat_map(After::unfinished) {
            self.dependencies.remove(&(predecessor, job.id));
        }
        for predecessor in job.after().into_iter().flat_map(After::failures) {
            self.failures.remove(&(predecessor, job.id));
        }
    }

    pub(crate) fn update(&mut self, before: FlowKeys, job: &Job) {
        let after = FlowKeys::of(job);
        if before == after {
            return;
        }
        self.list_bytes = self.list_bytes + after.list_bytes - before.list_bytes;
        self.step_bytes = self.step_bytes + after.step_bytes - before.step_bytes;
        self.reserve_users.extend(after.uses_reserve.then_some(job.id));
        if let Some(at) = before.timeout {
            self.timeouts.remove(&(at, job.id));
        }
        self.timeouts.extend(after.timeout.map(|at| (at, job.id)));
        if let Some(key) = job.day_wait().map(|wait| (wait.awaited.clone(), job.id)) {
            self.waits.remove(&key);
            self.waits.extend(after.is_held.then_some(key));
        }
        for (set, is_member) in
            [(&mut self.running, after.is_running), (&mut self.approvals, job.awaits_approval())]
        {
            if is_member {
                set.insert(job.id);
            } else {
                set.remove(&job.id);
            }
        }
    }

    /// Returns the approvals and the `wait_for` steps that are waiting.
    pub(super) fn waiting_steps(&self) -> impl Iterator<Item = JobId> {
        self.approvals.iter().chain(self.waits.iter().map(|(_, id)| id)).copied()
    }

    /// Returns the unfinished runs that resume this one.
    pub(crate) fn resumptions(&self, id: JobId) -> impl Iterator<Item = JobId> {
        paired_with(&self.resumed, id)
    }

    /// Returns the jobs that wait for this one.
    pub(crate) fn dependants(&self, id: JobId) -> impl Iterator<Item = JobId> {
        paired_with(&self.dependencies, id)
    }

    /// Returns the unfinished jobs that the failure of this one keeps from running.
    pub(crate) fn stopped_by(&self, id: JobId) -> Vec<JobId> {
        paired_with(&self.failures, id).collect()
    }

    /// Removes and returns the jobs that wait for this one.
    pub(crate) fn take_dependants(&mut self, id: JobId) -> Vec<JobId> {
        let all: Vec<_> = self.dependants(id).collect();
        for dependant in &all {
            self.dependencies.remove(&(id, *dependant));
        }
        all
    }
}

fn paired_with(pairs: &BTreeSet<(JobId, JobId)>, id: JobId) -> impl Iterator<Item = JobId> {
    let edge = |byte| (id, JobId::from_bytes([byte; 16]));
    pairs.range(edge(0)..=edge(u8::MAX)).map(|(_, other)| *other)
}

impl State {
    /// Returns the graph of a declared action, if it is a workflow.
    pub fn workflow(&self, action: &str) -> Option<&Arc<Workflow>> {
        self.declared.get(action)?.offer.workflow.as_ref()
    }

    /// Returns the declared workflow that has this action as the own command of a step.
    pub fn workflow_of_step(&self, action: &str) -> Option<&str> {
        let (workflow, name) = action.rsplit_once('.')?;
        let declared = self.declared.get(workflow)?;
        let steps = declared.offer.workflow.as_ref()?.steps();
        let is_own = steps.iter().any(|step| step.name == name && step.kind == StepKind::Command);
        is_own.then(|| declared.name.as_str())
    }

    /// Returns the records of a live or finished run, with the progress of its unfinished steps and without results.
    pub fn steps_of(&self, run: &Job) -> Vec<StepRecord> {
        let run = self.jobs.get(&run.id).map_or(run, Arc::as_ref);
        let with_progress = |record: &StepRecord| {
            let mut record = StepRecord { result: None, ..record.clone() };
            let live = self.jobs.get(&record.job).filter(|_| record.state == StepState::Waiting);
            if let Some(job) = live {
                record.started_at = record.started_at.or_else(|| job.started_at());
                record.items = job.fan_out().map(|fan_out| fan_out.counts);
                if job.status.is_running() {
                    record.state = StepState::Running;
                }
            }
            record
        };
        run.workflow_run().into_iter().flat_map(|run| &run.steps).map(with_progress).collect()
    }

    /// Returns the names of the steps that the started runs of a workflow have yet to start.
    pub fn steps_to_start(&self, workflow: &str) -> BTreeSet<&str> {
        let started = self.flows.running.iter().filter_map(|id| self.jobs.get(id));
        let runs =
            started.filter(|job| job.spec.action == workflow).filter_map(|job| job.workflow_run());
        let starts_more = |job: &Arc<Job>| job.is_unstarted() || !job.has_process();
        let steps =
            runs.take(limits::BULK_MAX).flat_map(WorkflowRun::records).filter(|(step, record)| {
                !self.is_paused_or_held(&step.action)
                    && self.jobs.get(&record.job).is_some_and(starts_more)
            });
        steps.map(|(step, _)| step.name.as_str()).collect()
    }

    /// Returns the steps that wait for a person.
    pub fn waiting_approvals(&self) -> impl Iterator<Item = &Arc<Job>> {
        self.flows.approvals.iter().filter_map(|id| self.jobs.get(id))
    }

    /// Returns the first day after `previous` that steps wait for, and as many of those steps as one command can end.
    pub fn next_awaited_day(
        &self,
        previous: Option<&AwaitedDay>,
    ) -> Option<(AwaitedDay, Vec<JobId>)> {
        let last = JobId::from_bytes([u8::MAX; 16]);
        let start = previous.map_or(Bound::Unbounded, |day| Bound::Excluded((day.clone(), last)));
        let rest = self.flows.waits.range((start, Bound::Unbounded));
        let (day, _) = rest.clone().next()?;
        let steps = rest.take_while(|(other, _)| other == day).take(limits::BULK_MAX);
        Some((day.clone(), steps.map(|(_, id)| *id).collect()))
    }

    /// Returns up to `max` awaited days after the cursor of each team, so that one team's waits cannot delay those of
    /// the others. The empty name is the cluster.
    pub fn awaited_days_by_team(
        &self,
        cursors: &BTreeMap<TeamName, AwaitedDay>,
        max: usize,
    ) -> BTreeMap<TeamName, Vec<(AwaitedDay, Vec<JobId>)>> {
        let mut all: BTreeMap<TeamName, Vec<_>> = BTreeMap::new();
        let mut previous: Option<AwaitedDay> = None;
        while let Some((day, steps)) = self.next_awaited_day(previous.as_ref()) {
            let team = self.team_of_action(&day.action).cloned().unwrap_or_default();
            let last_of_action = AwaitedDay { day: Day(i32::MAX), is_own: true, ..day.clone() };
            let cursor = cursors.get(&team).filter(|cursor| **cursor >= day);
            let taken = all.entry(team).or_default();
            previous = Some(if let Some(cursor) = cursor {
                last_of_action.min(cursor.clone())
            } else if taken.len() < max {
                taken.push((day.clone(), steps));
                day
            } else {
                last_of_action
            });
        }
        all
    }

    /// Checks whether an unfinished run resumes this one.
    pub fn is_being_resumed(&self, run: JobId) -> bool {
        self.flows.resumptions(run).next().is_some()
    }

    /// Returns the progress of a live run.
    pub(crate) fn workflow_run(&self, id: JobId) -> Option<&WorkflowRun> {
        self.jobs.get(&id)?.workflow_run()
    }

    /// Returns the wait reason of a job that is in no queue: a blocked job, an approval or a `wait_for` step.
    pub(crate) fn why_held(&self, job: &Job) -> Option<WaitReason> {
        if job.awaits_approval() {
            return Some(WaitReason::Approval { until: job.approval()?.times_out_at });
        }
        if !job.is_blocked() {
            return job.day_wait().cloned().map(WaitReason::Day);
        }
        let Some(link) = job.step() else {
            let jobs = job.after()?.unfinished().take(limits::WAIT_NAMES_MAX);
            return Some(WaitReason::After(jobs.collect()));
        };
        let parent = self.jobs.get(&link.run)?;
        let run = parent.workflow_run()?;
        let records =
            run.workflow.predecessors(link.index).iter().filter_map(|at| run.steps.get(*at));
        let unfinished = records.filter(|record| !record.state.is_final()).map(|record| record.job);
        let mut jobs: Vec<_> = unfinished.take(limits::WAIT_NAMES_MAX).collect();
        if jobs.is_empty() && self.consequences.has_any(&ConsequenceKind::MEMORY_WAITS, parent.id) {
            return Some(WaitReason::Memory);
        }
        if jobs.is_empty() && self.job_lacks_storage(parent.id) {
            return Some(WaitReason::Team(TeamWait::Storage));
        }
        if jobs.is_empty() {
            jobs.push(parent.id);
        }
        Some(WaitReason::After(jobs))
    }

    /// Returns the first job whose workflow fields are inconsistent, or that waits for something impossible.
    pub(crate) fn invalid_flow(&self) -> Option<JobId> {
        let mut flows = Flows::default();
        for job in self.jobs.values().filter(|job| job.extra().flow.is_some()) {
            flows.insert(job);
            if !self.is_linked(job) || !self.can_progress(job) {
                return Some(job.id);
            }
        }
        let mut pending = self.consequences.pending.iter().map(|consequence| consequence.job);
        let finished = pending.find(|id| !self.jobs.contains_key(id));
        finished.or_else(|| (flows != self.flows).then(|| JobId::from_bytes([0; 16])))
    }

    /// Checks that the parent of a step or item knows the job, and agrees about its release.
    fn is_linked(&self, job: &Job) -> bool {
        let Some(link) = job.step() else { return true };
        let parent = job.extra().parent.and_then(|id| self.jobs.get(&id));
        let run = self.jobs.get(&link.run).and_then(|run| run.workflow_run());
        let Some((parent, record)) = parent.zip(run.and_then(|run| run.steps.get(link.index)))
        else {
            return false;
        };
        let Some(index) = link.item else {
            let is_blocked = job.extra().flow.as_ref().is_some_and(|flow| flow.is_blocked);
            let state = if is_blocked { StepState::Blocked } else { StepState::Waiting };
            return parent.id == link.run && record.job == job.id && record.state == state;
        };
        let item = parent.fan_out().and_then(|fan_out| fan_out.items.get(index));
        record.job == parent.id
            && item.is_some_and(|it| it.job == Some(job.id) && it.conclusion.is_none())
    }

    /// Checks that a job that waits has a live job to wait for, or is yet to be reviewed.
    fn can_progress(&self, job: &Job) -> bool {
        let awaits_review = self.consequences.has_any(&ConsequenceKind::REVIEWS, job.id);
        if let Some(after) = job.after().filter(|_| job.is_blocked()) {
            let are_live = after.unfinished().all(|id| self.jobs.contains_key(&id));
            if !are_live || after.unfinished().next().is_none() && !awaits_review {
                return false;
            }
        }
        let awaits_review = awaits_review || self.lacks_storage(&job.spec.action);
        match job.extra().flow.as_ref().map(|flow| &flow.role) {
            Some(JobRole::WorkflowRun(run)) => {
                let mut unfinished = run.steps.iter().filter(|record| !record.state.is_final());
                let has_active = run.steps.iter().any(|record| record.state == StepState::Waiting);
                let is_own =
                    |id| self.jobs.get(&id).is_some_and(|it| it.extra().parent == Some(job.id));
                // A nested run that was skipped stays blocked until its own steps have been canceled.
                let is_ending = |id| self.family.ending.contains(&id);
                let continues = has_active || awaits_review || self.children(job.id).any(is_ending);
                run.steps.len() == run.workflow.steps().len()
                    && unfinished.all(|record| is_own(record.job))
                    && if job.is_started_workflow() { continues } else { !has_active }
            }
            Some(JobRole::FanOut(own)) => {
                let (has_items, is_running) =
                    (job.extra().children.left > 0, job.status.is_running());
                own.pending.iter().all(|(index, _)| index < own.items.len())
                    && if is_running { has_items || awaits_review } else { !has_items }
            }
            Some(JobRole::Process | JobRole::Approval(_) | JobRole::Wait(_)) | None => true,
        }
    }
}
