//! Builds the parameters of a step or an item from the parameters and results of its run.

use std::collections::BTreeMap;

use crate::change::offer;
use crate::record::bounds::parameters_within_limits;
use crate::record::{BoundTemplate, Job, JobSpec, Names, Scope, Step, StepKind, limits};
use crate::state::State;

/// The parameters of a step, in which only `{item}` is left to fill in.
pub(super) struct StepParameters(BTreeMap<String, BoundTemplate>);

/// The validated spec of a step or an item.
pub(super) struct Filled {
    spec: JobSpec,
    from_config: Names,
}

/// Returns the values that the templates of a run refer to.
pub(super) fn scope(run: &Job) -> Scope<'_> {
    let progress = run.workflow_run().expect("the parent of a step is a run");
    Scope { run: progress, parameters: run.spec.parameters.as_ref(), time: run.scheduled_time() }
}

impl StepParameters {
    pub(super) fn bind(run: &Job, step: &Step) -> Result<Self, String> {
        let scope = scope(run);
        let inherited = scope.parameters.filter(|_| step.kind == StepKind::Command);
        let inherited = inherited.into_iter().flatten();
        let mut all: BTreeMap<_, _> = inherited
            .map(|(name, value)| (name.to_owned(), BoundTemplate::literal(value)))
            .collect();
        let mut bytes = 0;
        for (name, template) in &step.parameters {
            // The worker replaces the reference to gathered results by the path of their file.
            let bound = if scope.run.workflow.gathered_by(template).is_some() {
                BoundTemplate::literal(template.text())
            } else {
                template.bind(scope).map_err(|problem| in_parameter(name, &problem))?
            };
            bytes += bound.text_bytes();
            check_size(bytes)?;
            all.insert(name.clone(), bound);
        }
        Ok(Self(all))
    }

    /// Adds the parameters to the defaults of a step's job, and validates them like those of a submission. `item` is
    /// the JSON text of the item, or empty.
    pub(super) fn fill(&self, state: &State, job: &Job, item: &str) -> Result<Filled, String> {
        let mut spec = job.spec.clone();
        if !self.0.is_empty() {
            let mut all = spec.parameters.as_ref().map(BTreeMap::from).unwrap_or_default();
            let mut bytes = 0;
            for (name, template) in &self.0 {
                let value =
                    template.expand(item).map_err(|problem| in_parameter(name, &problem))?;
                bytes += value.len();
                check_size(bytes)?;
                all.insert(name.clone(), value);
            }
            spec.parameters = Some(all.into());
        }
        let parameters = spec.parameters.as_ref();
        parameters_within_limits(parameters)
            .and_then(|()| offer::check_declared_parameters(state, &spec))
            .and_then(|()| offer::check_process_parameters(state, &spec.action, parameters))
            .map_err(|refusal| refusal.to_string())?;
        let defaulted = job.from_config.iter().filter(|name| !self.0.contains_key(*name));
        Ok(Filled { spec, from_config: defaulted.map(str::to_owned).collect() })
    }
}

impl Filled {
    pub(super) fn apply_to(self, job: &mut Job) {
        (job.spec, job.from_config) = (self.spec, self.from_config);
    }
}

fn in_parameter(name: &str, problem: &str) -> String {
    format!("parameter \"{name}\": {problem}")
}

fn check_size(bytes: usize) -> Result<(), String> {
    let most = limits::PARAMETER_BYTES_MAX;
    if bytes > most { Err(format!("its parameters exceed {most} bytes")) } else { Ok(()) }
}
