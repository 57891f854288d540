//! Keeps a file from giving the command of one action to the jobs of another, which has or had its name.

use stint_core::{ActionName, Revision, State, Subject};
use stint_declare::Action;

use super::collisions::keys_of;
use super::current::CurrentDeclarations;
use super::ownership::Request;
use super::problems_error;
use crate::api::{Api, ApiError};

impl Api {
    /// Checks the names of a request. For a rollback, it also tells `current` which actions have been renamed since.
    pub(super) async fn check_reuse(
        &self,
        current: &mut CurrentDeclarations,
        request: &Request,
    ) -> Result<(), ApiError> {
        let Some(number) = request.rollback_of else {
            return self.replica.with_state(|state| check_removed(state, request));
        };
        let is_visible = self.revisions_in(request.view.clone());
        let is_wanted = move |it: &Revision| it.number == number && is_visible(it);
        let found = self.replica.revisions(Some(request.file.set.clone()), is_wanted).await;
        let Some(revision) = found.map_err(ApiError::from_read_error)?.pop() else { return Ok(()) };
        let body = self.replica.revision_body(revision).await.map_err(ApiError::from_read_error)?;
        self.replica.with_state(|state| {
            for name in request.file.actions.keys() {
                let now = state.name_of_stored_action(body.identities.get(name).unwrap_or(name));
                let former = Subject::Action(name.clone());
                if now == *name {
                    current.past_renames.remove(&former);
                } else if state.declared_action(name).is_some() || has_open_work(state, name) {
                    return Err(ApiError::Conflict(format!(
                        "the action {name} of revision {number} is now {now}, and the jobs of another action have its \
                         name; first rename that one, or remove it and resolve its jobs"
                    )));
                } else {
                    current.past_renames.insert(former, Subject::Action(now));
                }
            }
            Ok(())
        })
    }
}

/// Refuses a new action with the name of a removed one whose work is not done, unless it is known to be the same. The
/// name of an application's function is its identity.
fn check_removed(state: &State, request: &Request) -> Result<(), ApiError> {
    let Request { file, source, take_over, .. } = request;
    let is_same = |name: &ActionName, new: &Action| {
        let old = state.leaving_actions().find(|it| it.name == *name);
        old.is_some_and(|old| {
            Action::parse(name, &old.definition).ok().is_none_or(|old| old.command == new.command)
        })
    };
    let reused = file.actions.iter().filter(|(name, action)| {
        !take_over
            && !state.offers(name)
            && has_open_work(state, name)
            && request.view.has_team(state.team_of_action(name))
            && action.application.name.is_none()
            && file.workflow_of_step(name).is_none()
            && !is_same(name, action)
    });
    let tables: Vec<_> =
        reused.map(|(name, _)| stint_declare::Subject::Action(name.clone())).collect();
    let problem = |table| {
        let text = format!(
            "a removed {table} has unfinished or unresolved jobs, which would run this command: finish or dismiss \
             them, choose another name, or adopt them with --take-over (takeOver in the API)"
        );
        (keys_of(table), text)
    };
    let problems: Vec<_> = tables.iter().map(problem).collect();
    if problems.is_empty() { Ok(()) } else { Err(problems_error(&source.problems(problems))) }
}

fn has_open_work(state: &State, action: &ActionName) -> bool {
    state.unresolved_counts().contains_key(action)
        || state.count_by_status_of(action).next().is_some()
}
