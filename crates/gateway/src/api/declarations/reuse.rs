//! Decides which action or schedule a name in a file means, if another one has or had that name.
//!
//! The state remembers only the last few names, and forgets one that is used again. A revision has the identities of its
//! names, so a rollback or a reverted commit finds them there.

use std::collections::BTreeSet;

use stint_consensus::RevisionBody;
use stint_core::{
    ActionId, ActionName, CronKey, Revision, Rule, RuleKey, ScheduleId, State, Subject, SubjectId,
};
use stint_declare::{Action, File, Schedule};

use super::collisions::keys_of;
use super::current::CurrentDeclarations;
use super::ownership::Request;
use super::problems_error;
use crate::api::{Api, ApiError};

impl Api {
    /// Checks the names of a request, and adds the renames that it may undo to `current`. Returns the `renamed_from` keys
    /// of a rollback that may name another subject by now, whose history they would adopt.
    pub(super) async fn check_reuse(
        &self,
        current: &mut CurrentDeclarations,
        request: &Request,
    ) -> Result<Vec<RuleKey>, ApiError> {
        let Some(number) = request.rollback_of else {
            self.replica.with_state(|state| check_removed(state, request))?;
            return self.find_reverted_schedules(current, request).await.map(|()| Vec::new());
        };
        let mut all = self.revisions_for(request).await?.into_iter();
        let Some(revision) = all.find(|it| it.number == number) else { return Ok(Vec::new()) };
        let body = self.replica.revision_body(revision).await.map_err(ApiError::from_read_error)?;
        let rollback = Rollback { number, body, file: &request.file };
        self.replica.with_state(|state| {
            let File { actions, schedules, .. } = rollback.file;
            actions.keys().try_for_each(|name| rollback.restore_action(state, current, name))?;
            schedules
                .iter()
                .try_for_each(|it| rollback.restore_schedule(state, current, &it.key()))?;
            let rules = rollback.file.rules.values();
            Ok(rules.filter(|rule| is_outdated(state, current, rule)).map(Rule::key).collect())
        })
    }

    /// Searches the revisions for the unknown schedules of a file that would prune a renamed one. The state may have
    /// forgotten their names, because each rename of an action also counts as one of its schedules.
    async fn find_reverted_schedules(
        &self,
        current: &mut CurrentDeclarations,
        request: &Request,
    ) -> Result<(), ApiError> {
        let file = &request.file;
        let is_pruned = |name: &Subject| {
            matches!(name, Subject::Schedule(key)
                if current.cron(key).is_some_and(|cron| cron.set.as_ref() == Some(&file.set))
                    && file.schedule(&key.action, key.name.as_deref()).is_none())
        };
        if !request.prune.undoes_renames() || !current.past_renames.values().any(is_pruned) {
            return Ok(());
        }
        let new = file.schedules.iter().map(Schedule::key).filter(|it| current.cron(it).is_none());
        let mut unknown: BTreeSet<_> = new
            .map(Subject::Schedule)
            .filter(|it| !current.past_renames.contains_key(it))
            .collect();
        for revision in self.revisions_for(request).await? {
            if unknown.is_empty() {
                break;
            }
            let body = self.replica.revision_body(revision).await;
            let all = body.map_err(ApiError::from_read_error)?.identities.into_iter();
            let found = all.filter(|(name, _)| unknown.remove(name));
            self.replica.with_state(|state| {
                current.past_renames.extend(found.map(|(name, id)| (name, state.name_of(&id))));
            });
        }
        Ok(())
    }

    /// Returns the revisions of the request's set that the caller may read, newest first.
    async fn revisions_for(&self, request: &Request) -> Result<Vec<Revision>, ApiError> {
        let is_visible = self.revisions_in(request.view.clone());
        let all = self.replica.revisions(Some(request.file.set.clone()), is_visible).await;
        all.map_err(ApiError::from_read_error)
    }
}

/// A request to restore a revision.
struct Rollback<'a> {
    number: u64,
    body: RevisionBody,
    file: &'a File,
}

impl Rollback<'_> {
    fn restore_action(
        &self,
        state: &State,
        current: &mut CurrentDeclarations,
        name: &ActionName,
    ) -> Result<(), ApiError> {
        let now = state.name_of_action(self.action_id(name));
        if now != *name && (state.declared_action(name).is_some() || has_open_work(state, name)) {
            return Err(ApiError::Conflict(format!(
                "the action {name} of revision {} is now {now}, and the jobs of another action have its name; first \
                 rename that one, or remove it and resolve its jobs",
                self.number
            )));
        }
        restore(current, Subject::Action(name.clone()), Subject::Action(now));
        Ok(())
    }

    fn restore_schedule(
        &self,
        state: &State,
        current: &mut CurrentDeclarations,
        key: &CronKey,
    ) -> Result<(), ApiError> {
        let then = Subject::Schedule(key.clone());
        let name = match self.body.identities.get(&then) {
            Some(id) => state.name_of(id),
            None => self.likely_name(state, current, key),
        };
        if let Subject::Schedule(now) = &name
            && now.name != key.name
            && current.cron(now).is_some()
            && (current.cron(&CronKey { action: now.action.clone(), ..key.clone() }).is_some()
                || self.file.schedule(&key.action, now.name.as_deref()).is_some())
        {
            return Err(ApiError::Conflict(format!(
                "{then} of revision {} is now its {now}, and another schedule has or had one of these names; first \
                 give one of the two an unused name",
                self.number
            )));
        }
        restore(current, then, name);
        Ok(())
    }

    /// Returns the current name of a schedule in a revision of 0.4.0, which lacks the identities of schedules.
    fn likely_name(&self, state: &State, current: &CurrentDeclarations, key: &CronKey) -> Subject {
        let id = self.action_id(&key.action);
        let action = state.name_of_action(id.clone());
        let recent = state.renamed_to(&Subject::Schedule(key.clone()));
        if let Some(name) = recent.filter(|it| it.action() == Some(&action)) {
            return name.clone();
        }
        // A first name is its own key, but a later holder of that name has another.
        let own = ScheduleId::from_key(key.name.clone().unwrap_or_default());
        let first_holder = state.name_of(&SubjectId::Schedule(id, own));
        let is_another = matches!(&first_holder, Subject::Schedule(it)
            if current.cron(it).is_none() || self.file.schedule(&key.action, it.name.as_deref()).is_some());
        if is_another { Subject::Schedule(CronKey { action, ..key.clone() }) } else { first_holder }
    }

    fn action_id(&self, name: &ActionName) -> ActionId {
        let id = self.body.identities.get(&Subject::Action(name.clone()));
        id.map_or_else(|| ActionId::from_key(name), |id| id.action().clone())
    }
}

fn restore(current: &mut CurrentDeclarations, then: Subject, now: Subject) {
    current.past_renames.remove(&then);
    if now != then {
        current.past_renames.insert(then, now);
    }
}

/// Returns whether a rollback's rule is a `renamed_from` whose old name is not known to mean the same subject as then.
fn is_outdated(state: &State, current: &CurrentDeclarations, rule: &Rule) -> bool {
    let Some((from, to)) = rule.rename() else { return false };
    let now = current.past_renames.get(to).unwrap_or(to);
    let holder = match (&from, now) {
        (Subject::Schedule(old), Subject::Schedule(now)) => {
            Subject::Schedule(CronKey { action: now.action.clone(), ..old.clone() })
        }
        _ => from.clone(),
    };
    let is_taken = matches!(&holder, Subject::Schedule(key) if current.cron(key).is_some());
    holder != *now && (is_taken || state.renamed_to(&from) != Some(now))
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
