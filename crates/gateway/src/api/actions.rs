//! The operations on actions.

use stint_core::{
    ActionOffer, BUILT_IN_ACTIONS, SENDER_PREFIX, Span, State, WorkerId, WorkerStatus, limits,
};

use super::{Api, ApiError, Caller};
use crate::limits::{ACTION_WORKERS_SHOWN, NAMES_STEP, WORKERS_PER_NAME, listed};
use crate::parse::shown_action;

/// An action as clients see it.
#[derive(Debug, Clone)]
pub(crate) struct ActionView {
    pub(crate) name: String,
    pub(crate) offer: ActionOffer,
    /// The set of declarations that says what it is.
    pub(crate) set: Option<String>,
    /// The first of the live workers that may run it.
    pub(crate) workers: Vec<WorkerId>,
    /// How many those are in all.
    pub(crate) worker_count: usize,
}

/// Which actions are to be listed.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ActionsQuery<'a> {
    /// Those behind this name.
    pub(crate) after: &'a str,
    /// Only those with this in their name.
    pub(crate) text: &'a str,
    /// No more than these; 0 is all.
    pub(crate) limit: u64,
}

impl ActionView {
    fn of(state: &State, name: &str) -> Option<Self> {
        // Nobody can submit to the action of a notifier, which is listed with those.
        let offer = state.offer(name).filter(|_| !name.starts_with(SENDER_PREFIX))?.clone();
        let mut offering = state
            .workers()
            .filter(|worker| worker.status == WorkerStatus::Running && state.may_run(worker, name));
        let shown = offering.by_ref().take(ACTION_WORKERS_SHOWN);
        let workers: Vec<_> = shown.map(|worker| worker.id).collect();
        let worker_count = workers.len() + offering.count();
        let set = state.declared_action(name).map(|declared| declared.set.clone());
        Some(Self { name: name.to_owned(), offer, set, workers, worker_count })
    }

    pub(crate) fn is_built_in(&self) -> bool {
        BUILT_IN_ACTIONS.contains(&self.name.as_str())
    }

    /// The longest wait before a retry.
    pub(crate) fn backoff_max(&self) -> Span {
        self.offer.traits.backoff.max.unwrap_or(limits::BACKOFF_MAX)
    }
}

impl Api {
    /// The actions that are asked for, of those that are declared, or that any worker offers or offered last,
    /// in the order of their names.
    pub(crate) async fn list_actions(
        &self,
        caller: &Caller,
        query: ActionsQuery<'_>,
    ) -> Result<Vec<ActionView>, ApiError> {
        let ActionsQuery { after, text, limit } = query;
        let limit = listed(limit);
        self.list_by_name(caller, after, |state, after, all| {
            // Each action looks at all workers.
            let step = (NAMES_STEP / (1 + state.workers().count() / WORKERS_PER_NAME)).max(1);
            let names = state.actions(after, step);
            let last = names.last().filter(|_| names.len() == step);
            let last = last.map(|name| (*name).to_owned());
            let matching = names.into_iter().filter(|name| name.contains(text));
            let views = matching.filter_map(|name| ActionView::of(state, name));
            all.extend(views.take(limit.saturating_sub(all.len())));
            last.filter(|_| all.len() < limit)
        })
        .await
    }

    /// One action.
    pub(crate) async fn get_action(
        &self,
        caller: &Caller,
        name: &str,
    ) -> Result<ActionView, ApiError> {
        let found = self.find(caller, |state| ActionView::of(state, name)).await?;
        let none = || format!("action \"{}\": no worker offers it", shown_action(name));
        found.ok_or_else(|| ApiError::NoSuchAction(none()))
    }
}
