//! Indexes and queries for workflows and for jobs that wait for other jobs.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::record::{
    After, Job, JobId, JobRole, Run, StepKind, StepRecord, StepState, Timestamp, Workflow, limits,
};
use crate::state::{State, WaitReason};

/// The indexes over jobs with a [`crate::Flow`], all derived from the jobs.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct Flows {
    /// The jobs by [`Job::times_out_at`].
    pub(crate) timeouts: BTreeSet<(Timestamp, JobId)>,
    /// The runs and fan-outs that have started. No worker lists them.
    pub(crate) running: BTreeSet<JobId>,
    /// The unfinished predecessors in [`After`], each with the job that waits for it.
    pub(crate) dependencies: BTreeSet<(JobId, JobId)>,
    /// The jobs that the current entry has yet to review. It is empty between entries.
    pub(crate) to_review: BTreeSet<JobId>,
}

/// The values of a job that [`Flows::update`] needs from before a change.
#[derive(Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct FlowKeys {
    timeout: Option<Timestamp>,
    is_running: bool,
}

impl FlowKeys {
    pub(crate) fn of(job: &Job) -> Self {
        let is_running = !job.has_process() && job.status.is_running() && job.ending.is_none();
        Self { timeout: job.times_out_at(), is_running }
    }
}

impl Flows {
    pub(crate) fn insert(&mut self, job: &Job) {
        self.update(FlowKeys::default(), job);
        let predecessors = job.after().into_iter().flat_map(After::unfinished);
        self.dependencies.extend(predecessors.map(|predecessor| (predecessor, job.id)));
    }

    /// Removes a job that has its final status, and therefore no timeout.
    pub(crate) fn remove(&mut self, job: &Job) {
        for predecessor in job.after().into_iter().flat_map(After::unfinished) {
            self.dependencies.remove(&(predecessor, job.id));
        }
    }

    pub(crate) fn update(&mut self, before: FlowKeys, job: &Job) {
        let after = FlowKeys::of(job);
        if before == after {
            return;
        }
        if let Some(at) = before.timeout {
            self.timeouts.remove(&(at, job.id));
        }
        self.timeouts.extend(after.timeout.map(|at| (at, job.id)));
        if after.is_running {
            self.running.insert(job.id);
        } else {
            self.running.remove(&job.id);
        }
    }

    /// Removes and returns the jobs that wait for this one.
    pub(crate) fn take_dependants(&mut self, id: JobId) -> Vec<JobId> {
        let edge = |byte| (id, JobId::from_bytes([byte; 16]));
        let all: Vec<_> = self.dependencies.range(edge(0)..=edge(u8::MAX)).map(|it| it.1).collect();
        for dependant in &all {
            self.dependencies.remove(&(id, *dependant));
        }
        all
    }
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

    /// Returns the progress of a job that is known to be a live run.
    pub(crate) fn expect_run(&self, id: JobId) -> &Run {
        self.expect_job(id).workflow_run().expect("the caller checked that the job is a run")
    }

    /// Returns the wait reason of a job that is in no queue: a blocked job or an approval.
    pub(crate) fn why_held(&self, job: &Job) -> Option<WaitReason> {
        if job.awaits_approval() {
            return Some(WaitReason::Approval { until: job.approval()?.times_out_at });
        }
        if !job.is_blocked() {
            return None;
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
        if jobs.is_empty() {
            jobs.push(parent.id);
        }
        Some(WaitReason::After(jobs))
    }

    /// Returns the first job whose workflow fields are inconsistent, or that waits for something impossible.
    pub(crate) fn invalid_flow(&self) -> Option<JobId> {
        let mut flows = Flows::default();
        for job in self.jobs.values().filter(|job| job.flow.is_some()) {
            flows.insert(job);
            if !self.is_linked(job) || !self.can_progress(job) {
                return Some(job.id);
            }
        }
        (flows != self.flows).then(|| JobId::from_bytes([0; 16]))
    }

    /// Checks that the parent of a step or item knows the job, and agrees about its release.
    fn is_linked(&self, job: &Job) -> bool {
        let Some(link) = job.step() else { return true };
        let parent = job.parent.and_then(|id| self.jobs.get(&id));
        let run = self.jobs.get(&link.run).and_then(|run| run.workflow_run());
        let Some((parent, record)) = parent.zip(run.and_then(|run| run.steps.get(link.index)))
        else {
            return false;
        };
        let Some(index) = link.item else {
            let state = if job.is_blocked() { StepState::Blocked } else { StepState::Waiting };
            return parent.id == link.run && record.job == job.id && record.state == state;
        };
        let item = parent.fan_out().and_then(|fan_out| fan_out.items.get(index));
        record.job == parent.id
            && item.is_some_and(|it| it.job == Some(job.id) && it.conclusion.is_none())
    }

    /// Checks that a job that waits has a live job to wait for.
    fn can_progress(&self, job: &Job) -> bool {
        if let Some(after) = job.after().filter(|_| job.is_blocked()) {
            let are_live = after.unfinished().all(|id| self.jobs.contains_key(&id));
            if !are_live || after.unfinished().next().is_none() {
                return false;
            }
        }
        match job.flow.as_ref().map(|flow| &flow.role) {
            Some(JobRole::Run(run)) => {
                let mut unfinished = run.steps.iter().filter(|record| !record.state.is_final());
                let has_active = run.steps.iter().any(|record| record.state == StepState::Waiting);
                let is_own = |id| self.jobs.get(&id).is_some_and(|it| it.parent == Some(job.id));
                run.steps.len() == run.workflow.steps().len()
                    && unfinished.all(|record| is_own(record.job))
                    && has_active == job.is_started_run()
            }
            Some(JobRole::FanOut(own)) => {
                job.status.is_running() == (job.children.left > 0)
                    && own.pending.iter().all(|(index, _)| *index < own.items.len())
            }
            Some(JobRole::Process | JobRole::Approval(_)) | None => true,
        }
    }
}
