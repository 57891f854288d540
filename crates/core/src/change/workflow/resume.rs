//! Builds and checks the submission that resumes or retries a run.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;

use crate::change::offer;
use crate::change::workflow::workspace;
use crate::record::{
    Feature, Job, JobId, JobOptions, JobSpec, Names, OldRule, Parameters, Refusal, Repairs, Rerun,
    Resume, Selection, StepError, Timestamp,
};
use crate::state::State;

impl State {
    /// Returns the spec and the adopted work of a run that resumes the finished `run`. `jobs` has the jobs of its
    /// steps, including those of nested runs.
    pub fn resumption(
        &self,
        run: &Job,
        jobs: &BTreeMap<JobId, Arc<Job>>,
        repairs: &Repairs<'_>,
    ) -> Result<(JobSpec, Resume), StepError> {
        let Some((workflow, earlier)) = self.workflow(&run.spec.action).zip(run.workflow_run())
        else {
            return Err(StepError::of_workflow("the job is not a run of a declared workflow"));
        };
        // The values of a deleted schedule are known only from the run.
        let own = earlier
            .own_parameters
            .as_ref()
            .filter(|_| run.extra().cron.is_none() || self.cron_of(run).is_some());
        let old = run.spec.parameters.clone().unwrap_or_default();
        let kept = old.iter().filter(|(name, _)| own.is_none_or(|own| own.contains(name)));
        let spec = self.spec_with(
            run,
            kept.chain(repairs.parameters.iter().map(|(name, value)| (*name, *value))),
        );
        let new = spec.parameters.iter().flatten();
        let selection = Selection {
            jobs,
            graph_of: &|action| self.workflow(action).cloned(),
            from: repairs.from,
            checks_files: repairs.from.is_none(),
            done: repairs.done.clone(),
            changed: new
                .filter(|(name, value)| old.get(name) != Some(*value))
                .map(|(name, _)| name)
                .collect(),
        };
        let workspace = selection.workspace_of(earlier);
        let steps = workflow.adopt(earlier, &selection)?;
        let (first, is_exclusive) = (Some(run.first_run()), repairs.from.is_none());
        Ok((spec, Resume { steps, first, is_exclusive, workspace }))
    }

    /// Returns the spec for a manual retry. A run also gets the parameters that were declared since, because its steps
    /// have the current commands.
    pub fn retry_spec(&self, job: &Job) -> JobSpec {
        if job.workflow_run().is_none() {
            let parameters = job.worded_parameters().map(Cow::into_owned);
            return self.retry_options(job).into_spec(job.spec.action.clone(), parameters).0;
        }
        self.spec_with(job, job.spec.parameters.iter().flatten())
    }

    /// Returns the spec of a run with the declared parameters, overridden by `own`.
    fn spec_with<'a>(&self, run: &Job, own: impl Iterator<Item = (&'a str, &'a str)>) -> JobSpec {
        let mut all = BTreeMap::from(&declared_parameters(self, run));
        all.extend(own.map(|(name, value)| (name.to_owned(), value.to_owned())));
        let has_any = !all.is_empty() || run.spec.parameters.is_some();
        let mut all = Parameters::from(all);
        if let Some(old) = &run.spec.parameters {
            for (name, encoding) in old.encodings() {
                if old.get(name) == all.get(name) {
                    all.set_encoding(name, encoding);
                }
            }
        }
        self.retry_options(run).into_spec(run.spec.action.clone(), has_any.then_some(all)).0
    }

    /// Returns the options that a manual retry keeps.
    pub(crate) fn retry_options(&self, job: &Job) -> JobOptions {
        if self.level.supports(Feature::LastingWork) {
            job.own_options()
        } else {
            job.spec.options(Some(job.retries_total))
        }
    }
}

/// Returns the parameters that a run would get now from its schedule, its action config and its defaults.
fn declared_parameters(state: &State, run: &Job) -> Parameters {
    let mut spec = state
        .cron_of(run)
        .map_or_else(|| JobSpec::of(run.spec.action.clone()), |cron| cron.spec.clone());
    offer::complete(state, &mut spec, None);
    run.scheduled_time().expand_parameters(state.level, &mut spec, |_| true);
    spec.parameters.unwrap_or_default()
}

/// Returns the names of the parameters of a new run that do not come from declarations.
pub(super) fn own_parameters(state: &State, run: &Job) -> Names {
    let is_copy = run.extra().cron.is_some() || run.retry_from != run.id;
    let declared = if is_copy { declared_parameters(state, run) } else { Parameters::new() };
    let all = run.spec.parameters.iter().flatten();
    let own = all.filter(|(name, value)| {
        !run.from_config.contains(name) && declared.get(name) != Some(*value)
    });
    own.map(|(name, _)| name.to_owned()).collect()
}

/// Marks a prepared job as a run that resumes another one, unless that would repeat work by accident.
pub(crate) fn mark(state: &State, job: &mut Job, resume: &Resume) -> Result<(), Refusal> {
    let refusal = |problem: &str| Refusal::BadRun {
        action: job.spec.action.to_string(),
        problem: problem.to_owned(),
    };
    if job.workflow_run().is_none() {
        return Err(refusal(
            "it is no longer a workflow, so its run cannot be resumed; retry the job",
        ));
    }
    check_not_being_resumed(state, job)?;
    if resume.is_exclusive && state.recent.contains(continued_id(job.retry_from)) {
        return Err(refusal("the run was already resumed or retried; resume the newer run"));
    }
    if let Some((cron, time)) = state.cron_of(job).zip(job.period()).filter(|_| resume.is_exclusive)
        && !cron.history.periods.within(time).all(|period| Rerun::Failed.repeats(period.outcome))
    {
        return Err(refusal(
            "another run for the same scheduled time has succeeded or is unfinished; to resume this one anyway, \
             name the step to repeat from",
        ));
    }
    let run = job.workflow_run_mut();
    (run.is_resumed, run.first) = (true, resume.first);
    workspace::take_over(state, &mut run.workspace, resume.workspace, !resume.steps.is_empty());
    Ok(())
}

/// Refuses a new run while an unfinished one resumes the run that it continues.
pub(super) fn check_not_being_resumed(state: &State, job: &Job) -> Result<(), Refusal> {
    let mut others = state.flows.resumptions(job.retry_from).filter_map(|id| state.jobs.get(&id));
    let other = others.find(|other| other.spec.action == job.spec.action);
    other.map_or(Ok(()), |other| Err(Refusal::BeingResumed(other.id)))
}

/// Remembers that a run was resumed or retried. The proposer of a later resume finds that in history. A simultaneous
/// one finds it among the recent ids, because a submission that is older than those is refused.
pub(super) fn remember_continued(state: &mut State, run: JobId) {
    if !state.level.replays(OldRule::UntrackedResumes) && !state.recent.contains(continued_id(run))
    {
        state.recent.push(state.sequence, continued_id(run));
    }
}

fn continued_id(run: JobId) -> JobId {
    run.derive(Timestamp::ZERO, "continued")
}
