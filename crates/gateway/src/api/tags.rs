//! Filters lists by the tags, the set and the shared limits of an action.

use std::collections::BTreeSet;
use std::sync::Arc;

use stint_core::{ActionName, ActionSelector, Filter, Span, State};
use stint_proto::v0;

use super::{Api, ApiError, Caller};
use crate::limits::NAMES_STEP;
use crate::parse::has_text;

/// Returns the tags of an action. The own command of a step has those of its workflow.
pub(super) fn of<'a>(state: &'a State, action: &str) -> Option<&'a BTreeSet<String>> {
    let workflow = state.workflow_of_step(action).and_then(|_| action.rsplit_once('.'));
    Some(&state.offer(workflow.map_or(action, |(name, _)| name))?.tags)
}

/// Checks whether an action has `tag` and belongs to `set`. An empty value matches every action.
pub(super) fn matches(state: &State, action: &str, tag: &str, set: &str) -> bool {
    (tag.is_empty() || of(state, action).is_some_and(|tags| tags.contains(tag)))
        && (set.is_empty()
            || state.declared_action(action).is_some_and(|it| it.set.as_str() == set))
}

/// Returns the selector for the filters of a request. An empty value matches every action.
pub(super) fn selector(tag: &str, set: &str, uses: &str) -> ActionSelector {
    let given = |name: &str| (!name.is_empty()).then(|| name.to_owned()).into_iter();
    ActionSelector {
        actions: BTreeSet::new(),
        tags: given(tag).collect(),
        sets: given(set).map(Into::into).collect(),
        uses: given(uses).collect(),
    }
}

/// Checks whether a selector matches an action. A workflow also uses the limits of its steps, because its run stands for
/// their failures.
pub(super) fn selects(state: &State, selector: &ActionSelector, action: &str) -> bool {
    let mut steps = state.workflow(action).into_iter().flat_map(|workflow| workflow.steps());
    state.selects(selector, action)
        || !selector.uses.is_empty() && steps.any(|step| state.selects(selector, &step.action))
}

impl Api {
    /// Applies the parts of a requested filter that depend on the cluster's actions or its clock.
    pub(super) async fn within_selection(
        &self,
        caller: &Caller,
        mut filter: Filter,
        request: &v0::JobFilter,
    ) -> Result<Filter, ApiError> {
        if let Some(is_due) = request.due {
            self.barrier().await?;
            let now = self.replica.now().max(self.replica.with_state(State::now));
            if is_due {
                filter.until = Some(filter.until.map_or(now, |until| until.min(now)));
            } else {
                filter.since = filter.since.max(Some(now.plus(Span::from_ms(1))));
            }
        }
        let selector = selector(&request.tag, &request.set, &request.uses);
        if selector.is_empty() && request.action_text.is_empty() {
            return Ok(filter);
        }
        let is_wanted = |state: &State, name: &str| {
            filter.actions.as_ref().is_none_or(|own| own.contains(name))
                && has_text(name, &request.action_text)
                && (selector.is_empty() || selects(state, &selector, name))
        };
        let names = self.action_names(caller, is_wanted).await?;
        Ok(Filter { actions: Some(Arc::new(names.into_iter().collect())), ..filter })
    }

    /// Returns the declared and offered actions that pass a test, which must apply the caller's view.
    pub(super) async fn action_names(
        &self,
        caller: &Caller,
        is_wanted: impl Fn(&State, &str) -> bool,
    ) -> Result<Vec<ActionName>, ApiError> {
        self.list_by_name(caller, "", |state, after, all| {
            let names = state.actions(after, NAMES_STEP);
            all.extend(
                names.iter().copied().filter(|name| is_wanted(state, name)).map(ActionName::from),
            );
            names.last().filter(|_| names.len() == NAMES_STEP).map(|name| (*name).to_owned())
        })
        .await
    }
}
