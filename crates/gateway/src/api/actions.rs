//! Operations on actions.

use std::ops::Bound;

use stint_core::{
    ActionName, ActionOffer, BUILT_IN_ACTIONS, SENDER_PREFIX, SetName, Span, State, TeamName,
    WorkerId, WorkerStatus, limits,
};
use stint_proto::v0;

use super::{Api, ApiError, Caller};
use crate::limits::{ACTION_WORKERS_SHOWN, NAMES_STEP, WORKERS_PER_NAME, listed};
use crate::parse::truncate_action;

/// An action as clients see it.
#[derive(Debug, Clone)]
pub(crate) struct ActionView {
    pub(crate) name: String,
    pub(crate) offer: ActionOffer,
    /// The declaration set that owns the action.
    pub(crate) set: Option<SetName>,
    pub(crate) team: Option<TeamName>,
    /// The first few live workers that may run it.
    pub(crate) workers: Vec<WorkerId>,
    /// The total number of such workers.
    pub(crate) worker_count: usize,
    pub(crate) maintenance: Option<v0::Hold>,
    pub(crate) step_of: String,
}

impl ActionView {
    fn from_state(state: &State, name: &str) -> Option<Self> {
        // Notifier actions cannot be submitted, and are listed with the notifiers instead.
        let offer = state.offer(name).filter(|_| !name.starts_with(SENDER_PREFIX))?.clone();
        let live =
            state.workers_of_action(name).filter(|worker| worker.status == WorkerStatus::Running);
        let is_workflow = offer.workflow.is_some();
        let live = live.filter(|worker| state.team_allows(worker, name));
        let mut offering = live.filter(|worker| is_workflow || state.may_run(worker, name));
        let shown = offering.by_ref().take(ACTION_WORKERS_SHOWN);
        let workers: Vec<_> = shown.map(|worker| worker.id).collect();
        let worker_count = workers.len() + offering.count();
        let set = state.declared_action(name).map(|declared| declared.set.clone());
        let team = state.team_of_action(name).cloned();
        let maintenance = state.maintenance_of(name).map(|it| super::hold(it));
        let step_of = state.workflow_of_step(name).unwrap_or_default().to_owned();
        let name = name.to_owned();
        Some(Self { name, offer, set, team, workers, worker_count, maintenance, step_of })
    }

    pub(crate) fn is_built_in(&self) -> bool {
        BUILT_IN_ACTIONS.contains(&self.name.as_str())
    }

    /// Returns the maximum delay before a retry.
    pub(crate) fn backoff_max(&self) -> Span {
        self.offer.traits.backoff.max.unwrap_or(limits::BACKOFF_MAX)
    }
}

impl Api {
    /// Lists the matching actions by name: those that are declared, and those in any worker's latest offer.
    pub(crate) async fn list_actions(
        &self,
        caller: &Caller,
        request: &v0::ListActionsRequest,
    ) -> Result<Vec<ActionView>, ApiError> {
        let v0::ListActionsRequest { after, text, tag, set, limit } = request;
        let limit = listed(*limit);
        let mut own = None;
        self.list_by_name(caller, after, |state, after, all| {
            // Each action scans all workers, so take smaller steps when there are many.
            let step = (NAMES_STEP / (1 + state.workers().count() / WORKERS_PER_NAME)).max(1);
            let names = match own.get_or_insert_with(|| caller.view().actions(state)) {
                Some(own) => {
                    let rest = own.range::<str, _>((Bound::Excluded(after), Bound::Unbounded));
                    rest.map(ActionName::as_str).take(step).collect()
                }
                None => state.actions(after, step),
            };
            let last = names.last().filter(|_| names.len() == step);
            let last = last.map(|name| (*name).to_owned());
            let matching = names.into_iter().filter(|name| crate::parse::has_text(name, text));
            let matching = matching.filter(|name| super::tags::matches(state, name, tag, set));
            // The own command of a step is shown as part of its workflow.
            let matching = matching.filter(|name| state.workflow_of_step(name).is_none());
            let views = matching.filter_map(|name| ActionView::from_state(state, name));
            all.extend(views.take(limit.saturating_sub(all.len())));
            last.filter(|_| all.len() < limit)
        })
        .await
    }

    pub(crate) async fn get_action(
        &self,
        caller: &Caller,
        name: &str,
    ) -> Result<ActionView, ApiError> {
        let found = self.find(caller, |state| ActionView::from_state(state, name)).await?;
        let none = || format!("action \"{}\": no worker offers it", truncate_action(name));
        found.ok_or_else(|| ApiError::NoSuchAction(none()))
    }
}
