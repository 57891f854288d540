//! Explains why a job waits for other code. A claim skips the jobs that do not fit the worker's signatures.

use crate::record::{Job, JobId, Misfit, ValueRules, Worker, limits};
use crate::state::{Shape, State, WaitReason};

impl State {
    /// Returns the values that the deployed code of an action reads. A workflow has no code.
    pub(crate) fn value_rules(&self, action: &str) -> ValueRules {
        let offer = self.declared.for_jobs(action).map(|it| &it.offer);
        offer.filter(|it| it.workflow.is_none()).map_or_default(|it| it.values)
    }

    /// Checks whether the deployed code, or the code that the worker has reported, cannot run this job of `action`.
    pub(crate) fn lacks_code(&self, worker: &Worker, action: &str, job: JobId) -> bool {
        let (values, signature) = (self.value_rules(action), worker.signature(action));
        (values.version.is_some() || signature.is_some())
            && self.jobs.get(&job).is_some_and(|job| {
                values.unreadable(job.spec.parameters.as_ref()).is_some()
                    || signature.is_some_and(|it| it.misfit(job).is_some())
            })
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
        let refused = |mut reason: String| {
            reason.truncate(reason.floor_char_boundary(limits::WARNING_BYTES_MAX));
            let host = worker.host().map(str::to_owned);
            Some(WaitReason::Refused {
                action: action.name.clone(),
                worker: worker.id,
                host,
                reason,
            })
        };
        if let Some(version) = action.offer.values.unreadable(job.spec.parameters.as_ref()) {
            return refused(format!(
                "the deployed code does not read version {version} of the job's parameters; deploy code that does, or \
                 correct or cancel the job"
            ));
        }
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
        refused(if fits_deployed {
            format!("its code {misfit}; the job waits for the deployed code, {deployed}")
        } else {
            format!(
                "its code, like the deployed {deployed}, {misfit}; install code that fits, or cancel the job"
            )
        })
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
