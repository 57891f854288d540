//! Checks that each step and each dependent job was released once, after its predecessors, or has a recorded reason.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use stint_checkers::{Call, CallKind, CallResult, Entry, History, STEPS, check_history};
use stint_core::{
    Budget, Bulk, Command, Conclusion, Event, Job, JobId, State, Status, StepState, When,
};

use crate::plan::{Plan, Scale};

type Jobs = BTreeMap<JobId, Arc<Job>>;

#[derive(Default)]
pub(super) struct Steps {
    /// The position of each job's release among all events.
    released: BTreeMap<JobId, usize>,
    /// The position of each job's end.
    ended: BTreeMap<JobId, usize>,
    position: usize,
    /// The input of the shared checker, whose cost is exponential in the size of a graph.
    shared: Option<History>,
    /// The events since the last entry that left no work pending. The shared checker gets them as one entry, because
    /// it expects a step to be released by the entry that ends its predecessors.
    unsettled: Vec<Event>,
    /// The top-level ancestor of each job, or the job itself.
    roots: BTreeMap<JobId, JobId>,
}

impl Steps {
    pub(super) fn new(plan: &Plan) -> Self {
        // With little memory, a step can stay blocked after its predecessors. The checker allows that for a watch.
        let is_from_watch = plan.budget.bytes < Budget::DEFAULT.bytes;
        let history = History { is_from_watch, ..History::default() };
        Self { shared: (plan.scale != Scale::Large).then_some(history), ..Self::default() }
    }

    pub(super) fn watch(
        &mut self,
        command: &Command,
        events: &[Event],
        after: &State,
        has_pending_work: bool,
    ) {
        for event in events {
            self.watch_event(event);
        }
        let Some(history) = &mut self.shared else { return };
        if let Command::Declare(new) = command {
            history
                .new_names
                .extend(new.renames().filter_map(|(_, to)| to.action()).map(str::to_owned));
        }
        history.calls.extend(canceled_by(command).iter().map(|job| Call {
            via: String::new(),
            started: Duration::ZERO,
            ended: Duration::ZERO,
            job: Some(*job),
            kind: CallKind::Cancel,
            result: CallResult::Unknown,
        }));
        for job in events.iter().filter_map(Event::job) {
            let root = job.extra().parent.and_then(|parent| self.roots.get(&parent).copied());
            self.roots.entry(job.id).or_insert(root.unwrap_or(job.id));
        }
        self.unsettled.extend_from_slice(events);
        if !has_pending_work {
            // The runs of a full team stay unsettled until it has storage again.
            let is_held = |job: &&Arc<Job>| {
                after.full_teams().any(|it| after.team_of_action(&job.spec.action) == Some(it))
            };
            let held: BTreeSet<_> =
                after.jobs().filter(is_held).map(|job| self.roots[&job.id]).collect();
            let is_settled = |event: &mut Event| {
                event.job().is_none_or(|job| !held.contains(&self.roots[&job.id]))
            };
            let events = self.unsettled.extract_if(.., is_settled).collect();
            let entry = Entry { events, ..Entry::default() };
            history
                .entries
                .insert(history.entries.len().try_into().expect("a small number"), entry);
        }
    }

    fn watch_event(&mut self, event: &Event) {
        self.position += 1;
        match event {
            Event::Released(job) => {
                let earlier = self.released.insert(job.id, self.position);
                assert!(earlier.is_none(), "released twice: {job:?}");
            }
            Event::Ended(job) => _ = self.ended.insert(job.id, self.position),
            Event::Claimed(job) | Event::Started(job) => {
                let is_step = job.step().is_some_and(|step| step.item.is_none());
                let first = if is_step { job.first() } else { job.id };
                let needs_release = is_step || job.after().is_some();
                assert!(
                    !needs_release || self.released.contains_key(&first),
                    "not released: {job:?}"
                );
            }
            _ => {}
        }
    }

    /// Checks a history in which all jobs have finished.
    pub(super) fn check(&self, jobs: &Jobs) {
        for job in jobs.values() {
            self.check_run(jobs, job);
            if let Some(link) =
                job.workspace().filter(|it| !it.is_optional || job.policy.pinned_to().is_some())
            {
                let worker = jobs[&link.owner].workflow_run().and_then(|run| run.workspace?.worker);
                let is_inside =
                    job.extra().attempts.iter().all(|attempt| Some(attempt.worker) == worker);
                assert!(is_inside, "a step ran outside its workspace: {job:?}");
            }
            if let Some((after, at)) = job.after().zip(self.released.get(&job.id)) {
                after.jobs.iter().for_each(|predecessor| self.assert_before(predecessor.job, *at));
            }
        }
        let violations = self.shared.iter().flat_map(|history| check_history(history, &[STEPS]));
        let violations: Vec<_> = violations.take(3).collect();
        assert!(violations.is_empty(), "{violations:#?}");
    }

    fn assert_before(&self, predecessor: JobId, released_at: usize) {
        let is_before = self.ended.get(&predecessor).is_some_and(|at| *at < released_at);
        assert!(is_before, "{predecessor} ended after a job that waits for it was released");
    }

    fn check_run(&self, jobs: &Jobs, job: &Job) {
        let Some(run) = job.workflow_run() else { return };
        let records: Vec<_> = run.records().collect();
        for (index, (step, record)) in
            records.iter().enumerate().filter(|(_, (_, it))| !it.is_adopted)
        {
            let Some(released_at) = self.released.get(&jobs[&record.job].first()) else {
                let has_reason = record.reason.is_some() || record.state == StepState::Canceled;
                assert!(has_reason && record.state.is_final(), "{record:?}");
                continue;
            };
            let mut before = run.workflow.predecessors(index).iter().map(|at| records[*at]);
            before.clone().for_each(|(_, record)| self.assert_before(record.job, *released_at));
            let is_met = match step.when {
                When::Success => before.all(|(step, record)| {
                    record.state == StepState::Succeeded
                        || step.may_fail && record.state.is_failure()
                }),
                When::Failure => before.any(|(_, record)| record.state != StepState::Succeeded),
                When::Always => true,
                When::NoneFailed => before.all(|(step, record)| {
                    record.conclusion() != Some(Conclusion::Failed)
                        || step.may_fail && record.state.is_failure()
                }),
            };
            assert!(is_met, "step {} ran in {:?}", step.name, run.steps);
        }
        let has_failed =
            run.records().any(|(step, record)| record.state.is_failure() && !step.may_fail);
        if matches!(job.status, Status::Done | Status::Error) && job.started_at().is_some() {
            let is_error = has_failed || run.is_past_deadline;
            assert_eq!(job.status == Status::Error, is_error, "{:?}", run.steps);
        }
    }
}

fn canceled_by(command: &Command) -> &[JobId] {
    match command {
        Command::Cancel { job } | Command::ForceCancel { job } | Command::Delete { job } => {
            std::slice::from_ref(job)
        }
        Command::Bulk(bulk) => match &**bulk {
            Bulk::Cancel(jobs) | Bulk::Delete(jobs) => jobs,
            Bulk::Retry(_) | Bulk::Dismiss(_) => &[],
        },
        _ => &[],
    }
}
