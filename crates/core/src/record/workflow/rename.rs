//! Replaces the action names in a workflow.

use crate::record::{ActionName, StepKind, Workflow};

impl Workflow {
    /// Returns the graph with the names that `new_name` gives, or `None` if it gives none.
    pub(crate) fn renamed(
        &self,
        new_name: impl Fn(&ActionName) -> Option<ActionName>,
    ) -> Option<Self> {
        let mut names = self
            .steps
            .iter()
            .flat_map(|step| step.named_action().into_iter().chain([&step.action]));
        names.find_map(&new_name)?;
        let mut graph = self.clone();
        for step in &mut graph.steps {
            let awaited = if let StepKind::Wait { action, .. } = &mut step.kind {
                Some(action)
            } else {
                None
            };
            for action in awaited.into_iter().chain([&mut step.action]) {
                if let Some(name) = new_name(action) {
                    *action = name;
                }
            }
        }
        Some(graph)
    }
}
