//! Replays [`OldRule::WorkerLacksFeatures`]: a claim skipped the jobs that its worker would have run incorrectly.
//!
//! Such a worker refuses a definition with an unknown key by itself. It cannot tell that it lacks a stored secret or
//! a variable.

use crate::record::{Job, JobId, JobResult, OldRule, StepContext, When, Worker, WorkerId};
use crate::state::State;

/// The starts of the names of the variables that an outdated worker does not set.
const NEWER_VARIABLES: [&str; 5] =
    ["STINT_SCHEDULED_", "STINT_PREVIOUS_", "STINT_RUN_ID", "STINT_STEP", "STINT_ITEM_"];

impl State {
    pub(super) fn is_outdated(&self, worker: &Worker) -> bool {
        !self.level.replays(OldRule::ClaimsIgnoreReleases)
            && worker.level().is_some_and(|level| level.replays(OldRule::WorkerLacksFeatures))
    }

    /// Checks for a claim that was sent before workers had profiles, and has committed before the worker's labels.
    pub(super) fn lacks_labels(&self, worker: &Worker) -> bool {
        worker.profile.is_none() && !self.level.replays(OldRule::ClaimsIgnoreReleases)
    }

    /// Checks whether a job needs a feature that an outdated worker lacks.
    pub(super) fn is_too_new_for(&self, id: JobId, worker: &Worker) -> bool {
        self.jobs.get(&id).filter(|job| job.has_process()).is_some_and(|job| {
            !worker.fetches_inputs() && self.needs_sixth_level(job) || self.needs_seventh_level(job)
        })
    }

    fn needs_seventh_level(&self, job: &Job) -> bool {
        let action = job.step().and_then(|_| self.declared.for_jobs(&job.spec.action));
        let reads_variable = action.is_some_and(|it| {
            StepContext::VARIABLES.iter().any(|name| it.definition.contains(name))
        });
        job.after().is_some_and(|after| after.when == When::NoneFailed)
            || job.extra().snoozed_until.is_some()
            || reads_variable
    }

    /// Checks whether an outdated worker may have masked a secret in a result that a later step reads. A current worker
    /// knows, and fails the job itself.
    pub(crate) fn may_be_masked(&self, worker: WorkerId, job: &Job, result: &JobResult) -> bool {
        job.step().is_some_and(|link| link.context.is_read)
            && self.workers.get(&worker).is_some_and(|worker| self.is_outdated(worker))
            && matches!(result, JobResult::Inline(text) if text.contains("***"))
            && self
                .declared
                .for_jobs(&job.spec.action)
                .is_some_and(|it| it.definition.contains("{secret:"))
    }

    fn needs_sixth_level(&self, job: &Job) -> bool {
        let root = job.step().and_then(|step| self.jobs.get(&step.root)).map_or(job, AsRef::as_ref);
        if job.is_backfill() || root.is_for_past_tick() {
            return true;
        }
        if job.spec.action == "webhook" {
            return !self.secrets_for_job(job).is_empty();
        }
        self.declared.for_jobs(&job.spec.action).is_some_and(|action| {
            !self.secrets_for_action(action).is_empty()
                || NEWER_VARIABLES.iter().any(|name| action.definition.contains(name))
        })
    }
}
