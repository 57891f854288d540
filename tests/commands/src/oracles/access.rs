//! Checks that retired credentials stay retired, and that a team's workers get no other jobs.

use std::collections::{BTreeMap, BTreeSet};

use stint_core::{
    BUILT_IN_ACTIONS, COMPACTION_ACTION, Command, Event, Job, Level, MembersChange, Outcome,
    SecretsChange, Selector, SharedSecretKind, State, Worker, WorkerId,
};

use super::promises::{Checked, ensure};

#[derive(Default)]
pub(super) struct Access {
    retired: BTreeSet<[u8; 16]>,
    recovery_key: Option<[u8; 16]>,
    lines: BTreeMap<(WorkerId, SharedSecretKind), BTreeSet<[u8; 16]>>,
    /// The lines that the state had retired after the last entry.
    retired_lines: BTreeSet<[u8; 16]>,
}

impl Access {
    pub(super) fn watch(&mut self, command: &Command, outcome: &Outcome, after: &State) -> Checked {
        let key = after.secret_key().and_then(|key| Some(key.wrapped.as_ref()?.recovery_id));
        let previous = std::mem::replace(&mut self.recovery_key, key);
        if after.level() < Level::new(9) {
            return Ok(());
        }
        self.retired.extend(previous.filter(|_| previous != key));
        for event in &outcome.events {
            match event {
                Event::TokenRevoked(token) if token.sign_in.is_none() => {
                    self.retired.insert(token.id.to_bytes());
                }
                Event::Claimed(job) => check_worker(job, after)?,
                _ => {}
            }
        }
        let mut in_use = after.tokens().map(|token| token.id.to_bytes()).chain(key);
        ensure(!in_use.any(|id| self.retired.contains(&id)), || {
            "a retired credential is back".to_owned()
        })?;
        if outcome.reply.is_ok() { self.watch_lines(command, after) } else { Ok(()) }
    }

    /// Checks that no line is retired while a replica has it.
    fn watch_lines(&mut self, command: &Command, after: &State) -> Checked {
        let known: Vec<_> = self.lines.values().flatten().copied().collect();
        match command {
            Command::Secrets(change) if let SecretsChange::ReportLines(new) = &**change => {
                self.lines.insert((new.replica, new.kind), new.ids.clone());
            }
            Command::Members(change) if let MembersChange::Remove { replica } = **change => {
                self.lines.retain(|(holder, _), _| *holder != replica);
            }
            Command::ResetAfterRecovery => self.lines.clear(),
            _ => {}
        }
        for id in known.into_iter().filter(|id| after.is_retired(*id)) {
            let is_held = self.lines.values().any(|ids| ids.contains(&id));
            let is_new = self.retired_lines.insert(id);
            ensure(!(is_new && is_held), || format!("the line {id:?} was retired while in use"))?;
        }
        Ok(())
    }
}

fn check_worker(job: &Job, state: &State) -> Checked {
    let action = &job.spec.action;
    let Some(worker) = job.extra().worker.and_then(|id| state.worker(id)) else { return Ok(()) };
    let conditions = |worker| conditions_of(worker, state);
    let own = state.team_of_action(action).and_then(|team| state.team(team)?.workers.as_ref());
    let declared =
        state.declared_actions().chain(state.leaving_actions()).find(|it| it.name == *action);
    let is_meant = if let Some(declared) = declared {
        // A generated condition has one term that can hold, which comes first.
        let term = |it: &Selector| it.text().split(" || ").next().unwrap_or_default().to_owned();
        let named = declared.offer.selector().map_or_default(term);
        conditions(worker).into_iter().any(|it| Some(it) == own || named.starts_with(&term(it)))
    } else {
        let mut offering = state.workers().filter(|it| it.actions.contains_key(action));
        (!BUILT_IN_ACTIONS.contains(&action.as_str()) || action == COMPACTION_ACTION)
            && offering.all(|it| !conditions(it).is_empty())
    };
    ensure(conditions(worker).is_empty() || is_meant, || {
        format!("{} runs on worker {}, which is dedicated to another team", job.id, worker.id)
    })
}

/// Returns the teams' `workers` that a worker's invitation matches.
fn conditions_of<'a>(worker: &Worker, state: &'a State) -> Vec<&'a Selector> {
    let all = state.teams().filter_map(|(_, team)| team.workers.as_ref());
    all.filter(|it| worker.remote.as_ref().is_some_and(|remote| it.matches(&remote.labels)))
        .collect()
}
