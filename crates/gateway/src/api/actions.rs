//! The operations on actions, and what an action wants of parameters beyond what the log checks.

use regex_lite::RegexBuilder;
use stint_core::{
    ActionOffer, BUILT_IN_ACTIONS, JobSpec, SENDER_PREFIX, Span, State, WorkerId, WorkerStatus,
    limits,
};

use super::{Api, ApiError, Caller};
use crate::limits::{NAMES_STEP, PATTERN_PROGRAM_BYTES_MAX, listed};
use crate::parse::shown_action;

/// An action as clients see it.
#[derive(Debug, Clone)]
pub(crate) struct ActionView {
    pub(crate) name: String,
    pub(crate) offer: ActionOffer,
    /// The set of declarations that says what it is.
    pub(crate) set: Option<String>,
    /// The live workers that offer it.
    pub(crate) workers: Vec<WorkerId>,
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
        let offering = state.workers().filter(|worker| {
            worker.status == WorkerStatus::Running && state.offer_by(worker, name).is_some()
        });
        let workers = offering.map(|worker| worker.id).collect();
        let set = state.declared_action(name).map(|declared| declared.set.clone());
        Some(Self { name: name.to_owned(), offer, set, workers })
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
            let names = state.actions(after, NAMES_STEP);
            let last = names.last().filter(|_| names.len() == NAMES_STEP);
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

    /// Whether the parameters match the patterns that their action has for them, as far as this
    /// replica knows. The log decides on all other rules: what a pattern means is a matter of the
    /// build of a replica, and in the log all replicas have to come to the same.
    pub(super) fn matches_patterns(&self, spec: &JobSpec) -> Result<(), ApiError> {
        let Some(parameters) = &spec.parameters else { return Ok(()) };
        let broken = self.replica.with_state(|state| {
            let declared = &state.offer(&spec.action)?.declarations;
            let broken = |(_, pattern, value): &(&str, &str, &str)| !is_match(pattern, value);
            let (name, pattern, _) = declared.patterns(parameters).find(broken)?;
            Some((name.to_owned(), pattern.to_owned()))
        });
        let Some((name, pattern)) = broken else { return Ok(()) };
        let action = &spec.action;
        Err(ApiError::MeaninglessField {
            field: format!("parameters.{name}"),
            problem: format!(
                "it does not match {pattern}, by what the action \"{action}\" declares"
            ),
        })
    }
}

/// Whether the pattern matches the whole of the value. One that this build does not understand is
/// left to the worker that declares it.
fn is_match(pattern: &str, value: &str) -> bool {
    let whole = RegexBuilder::new(&format!(r"\A(?:{pattern})\z"))
        .size_limit(PATTERN_PROGRAM_BYTES_MAX)
        .build();
    whole.map_or(true, |whole| whole.is_match(value))
}
