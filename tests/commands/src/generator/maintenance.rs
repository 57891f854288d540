//! Starts and ends maintenance.

use std::sync::Arc;

use stint_core::{ActionSelector, Command, MaintenanceId, NewMaintenance, Span, limits};

use super::Generator;
use crate::plan::Feature;

impl Generator<'_> {
    pub(super) fn change_maintenance(&mut self) {
        let id = MaintenanceId::from_bytes(self.id_bytes());
        if self.one_in(3) {
            let current = self.pick(self.state().maintenances().map(|it| it.request.id));
            return self.propose(Command::EndMaintenance { id: current.unwrap_or(id) });
        }
        let teams = self.state().teams().map(|(name, _)| name.clone()).filter(|_| self.one_in(3));
        let new = NewMaintenance {
            id,
            selector: self.action_selector(),
            teams: teams.collect(),
            by: self.user(),
            reason: self.text(limits::PAUSE_REASON_BYTES_MAX),
            duration: self.span().max(Span::from_ms(1_000)),
        };
        self.propose(Command::StartMaintenance(Box::new(new)));
    }

    pub(super) fn submitter(&self) -> Option<Arc<String>> {
        self.uses(Feature::Maintenance, 2).then(|| Arc::new(self.user()))
    }

    /// Prefers a workflow with an unfinished run, whose steps are in the queues of other actions.
    fn action_selector(&self) -> ActionSelector {
        let mut selector = ActionSelector::default();
        let runs = self.state().jobs().filter(|job| job.workflow_run().is_some());
        match self.below(8) {
            0 => selector.tags = self.tags(),
            1 => selector.sets = [self.set()].into(),
            2 => selector.uses = [self.named("pool0")].into(),
            3 => {
                let count = self.count(1..=2, limits::SELECTOR_NAMES_MAX);
                selector.actions = (0..count).map(|_| self.action()).collect();
            }
            _ => {
                let workflow = self.pick(runs).map(|run| run.spec.action.clone());
                selector.actions = [workflow.unwrap_or_else(|| self.action())].into();
            }
        }
        selector
    }
}
