//! Reduces a workflow to one step, so that a developer can try that step alone.

use crate::record::bounds::truncated;
use crate::record::{Parameters, Step, StepError, Template, When, Workflow};

/// The parameter of the run that replaces the list of a `for_each`.
const LIST_PARAMETER: &str = "for_each";

impl Workflow {
    /// Returns a workflow with only this step. The run's parameters `given` replace the values that come from results.
    pub(crate) fn only(&self, name: &str, given: Option<&Parameters>) -> Result<Self, StepError> {
        let whole = self
            .steps
            .iter()
            .find(|step| step.name == name)
            .ok_or_else(|| self.no_such_step(name))?;
        let mut step =
            Step { after: Vec::new(), when: When::Success, may_fail: false, ..whole.clone() };
        let list = step.for_each.iter_mut().map(|it| (LIST_PARAMETER, &mut it.items));
        let parameters = step.parameters.iter_mut().map(|(name, it)| (name.as_str(), it));
        for (name, template) in list.chain(parameters) {
            let Some(source) = template.results().next() else { continue };
            let is_given = given.is_some_and(|all| all.contains_key(name));
            let own = Template::parse(&format!("{{{name}}}"))
                .ok()
                .filter(|it| is_given && it.parameters().eq([name]));
            *template = own.ok_or_else(|| {
                let name = truncated(name);
                whole.error(
                    "steps",
                    format!(
                        "it reads the result of \"{source}\"; pass that value with -p {name}=VALUE"
                    ),
                )
            })?;
        }
        Ok(Self::new(vec![step])?
            .with_workspace(self.has_workspace)
            .freeing_workspace(self.frees_workspace))
    }

    pub(super) fn no_such_step(&self, name: &str) -> StepError {
        let names: Vec<_> = self.steps.iter().map(|step| step.name.as_str()).collect();
        let (name, names) = (truncated(name), names.join(", "));
        StepError::of_workflow(format!("there is no step {name:?}; the steps are {names}"))
    }
}
