//! Explains why a job waits for other code. A claim skips the jobs that do not fit the worker's signatures.

use crate::record::{Job, JobId, Misfit, Worker, limits};
use crate::state::{Shape, State, WaitReason};

impl State {
    /// Checks whether the worker has reported that its code cannot run this job of `action`.
    pub(crate) fn lacks_code(&self, worker: &Worker, action: &str, job: JobId) -> bool {
        worker.signature(action).and_then(|it| it.misfit(self.jobs.get(&job)?)).is_some()
    }

    /// Returns the reason to wait if every worker that could take the job lacks the code for it.
    pub(super) fn why_no_code(&self, job: &Job) -> Option<WaitReason> {
        let action = self.declared.for_jobs(&job.spec.action)?;
        let shape = Shape::of(job);
        let mut able = self.workers_of_action(&action.name).filter(|worker| {
            worker.is_ready()
                && worker.draining.is_none()
                && shape.worker.is_none_or(|id| id == worker.id)
                && self.may_run(worker, &action.name)
                && shape.selects(worker)
        });
        let worker = able.next()?;
        let signature = worker.signature(&action.name)?;
        let misfit = signature.misfit(job)?;
        if !able.all(|other| self.lacks_code(other, &action.name, job.id)) {
            return None;
        }
        let declared = &action.offer.declarations.parameters;
        let fits_deployed = match misfit {
            Misfit::Unknown(name) => declared.contains_key(name),
            Misfit::Missing(name) => declared.get(name).is_none_or(|it| !it.is_required),
        };
        let deployed = &signature.deployed;
        let mut reason = if fits_deployed {
            format!("its code {misfit}; the job waits for the deployed code, {deployed}")
        } else {
            format!(
                "its code, like the deployed {deployed}, {misfit}; install code that fits, or cancel the job"
            )
        };
        reason.truncate(reason.floor_char_boundary(limits::WARNING_BYTES_MAX));
        let host = worker.host().map(str::to_owned);
        Some(WaitReason::Refused { action: action.name.clone(), worker: worker.id, host, reason })
    }

    /// Returns the reason and the number of the jobs in a subqueue that wait for other code.
    pub(super) fn without_code_in(
        &self,
        action: &str,
        shape: &Shape,
    ) -> Option<(WaitReason, usize)> {
        let groups = self.queue.groups_of(action, shape);
        groups
            .filter_map(|(id, count)| Some((self.why_no_code(self.jobs.get(&id)?)?, count)))
            .reduce(|(reason, total), (_, count)| (reason, total + count))
    }
}
