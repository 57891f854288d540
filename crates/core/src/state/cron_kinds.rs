//! Derives the kind of a cron from the declarations: it needs every period if its jobs use their scheduled time, or if
//! a workflow waits for them.
//!
//! Only the leader and gateways ask. The log has the answer, so these rules can change without a feature level.

use std::collections::BTreeSet;

use crate::record::{Cron, CronKind, Missed, Parameters, Rerun, ScheduledTime, Step, StepKind};
use crate::state::State;

/// The texts by which a definition or a parameter refers to the end of its period, or to its date.
const END_NAMES: [&str; 2] = ["STINT_SCHEDULED_", ScheduledTime::PLACEHOLDER_PREFIX];

const START_NAME: &str = "STINT_PREVIOUS_SCHEDULED_AT";

/// The kinds of the crons in one state.
#[derive(Debug)]
pub struct CronKinds<'a> {
    state: &'a State,
    /// The actions that `wait_for` steps name, and the workflows of which those are steps.
    awaited: BTreeSet<&'a str>,
}

impl<'a> CronKinds<'a> {
    pub fn new(state: &'a State) -> Self {
        let workflows = state.declared_actions().filter_map(|it| it.offer.workflow.as_ref());
        let waits = workflows.flat_map(|it| it.steps()).filter(|step| step.only_waits());
        let named = waits.filter_map(|step| step.named_action());
        let awaited = named.map(|name| state.owner_of_step(name).unwrap_or(name)).collect();
        Self { state, awaited }
    }

    /// Returns `None` for a cron with `everywhere`. [`CronKind::Dates`] holds only for a tick that is alone on its date.
    pub fn of(&self, cron: &Cron) -> Option<CronKind> {
        if cron.policy.everywhere {
            return None;
        }
        let mut has_date = self.awaited.contains(cron.spec.action.as_str());
        let mut has_start = false;
        let waits = self.visit_texts(cron, |text| {
            has_date |= END_NAMES.iter().any(|name| text.contains(name));
            has_start |= text.contains(START_NAME);
        });
        Some(if (has_date || waits) && !has_start {
            CronKind::Dates
        } else if has_start || cron.policy.missed == Missed::All {
            CronKind::Periods
        } else {
            CronKind::Latest
        })
    }

    /// Checks whether a cron has holes that no later tick will cover.
    pub fn needs_backfill(&self, cron: &Cron) -> bool {
        let periods = &cron.history.periods;
        let mut since = periods.all.iter().skip_while(|it| !it.is_hole);
        let is_passed =
            since.any(|it| cron.next_run.is_none() || !Rerun::Failed.repeats(it.outcome));
        periods.open_holes().next().is_some()
            && self.of(cron).is_some_and(|kind| kind != CronKind::Latest || is_passed)
    }

    /// Returns the kind of a cron whose record may start or stop going by date before its next tick.
    pub fn to_check(&self, cron: &Cron) -> Option<CronKind> {
        let periods = &cron.history.periods;
        let is_current = cron.last_tick > Some(cron.anchor)
            && periods.is_by_date == (periods.kind == Some(CronKind::Dates));
        if is_current {
            return None;
        }
        self.of(cron).filter(|kind| periods.is_by_date || *kind == CronKind::Dates)
    }

    /// Visits the definitions and parameters of the cron's action and of its steps. Returns whether a step has `wait_for`.
    fn visit_texts(&self, cron: &Cron, mut visit: impl FnMut(&str)) -> bool {
        let state = self.state;
        values(cron.spec.parameters.as_ref()).for_each(&mut visit);
        let mut seen = BTreeSet::new();
        let mut rest = vec![cron.spec.action.as_str()];
        let mut waits = false;
        while let Some(action) = rest.pop() {
            let steps = state.workflow(action).map_or(&[][..], |it| it.steps());
            let declared =
                state.offer(action).into_iter().flat_map(|it| it.declarations.parameters.values());
            declared
                .filter_map(|it| it.default.as_deref())
                .chain(state.declared_action(action).map(|it| it.definition.as_str()))
                .chain(values(state.action_config(action).and_then(|it| it.parameters.as_ref())))
                .chain(steps.iter().flat_map(Step::templates).map(|(_, it)| it.text()))
                .for_each(&mut visit);
            waits |= steps.iter().any(|step| matches!(step.kind, StepKind::Wait { .. }));
            rest.extend(
                steps.iter().map(|step| step.action.as_str()).filter(|it| seen.insert(*it)),
            );
        }
        waits
    }
}

fn values(parameters: Option<&Parameters>) -> impl Iterator<Item = &str> {
    parameters.into_iter().flatten().map(|(_, value)| value)
}
