//! Models declarations, which apply atomically.

use std::sync::Arc;

use stint_core::{
    ActionOffer, Calendar, Command, CronPolicy, Day, Declare, DeclaredAction, DeclaredChange,
    Event, Refusal, Reply, Worker,
};

use super::{Answer, Model};

#[derive(Clone, Default)]
pub(crate) struct Declared {
    pub(crate) actions: Vec<DeclaredAction>,
    /// Removed actions that still have unfinished jobs.
    pub(crate) leaving: Vec<DeclaredAction>,
    pub(crate) calendars: Vec<Calendar>,
    pub(crate) number: u64,
    /// The number of entries that changed a declaration.
    pub(crate) revision: u64,
}

impl Model {
    pub(super) fn declare(&mut self, new: &Declare) -> Answer {
        let revision = self.declared.revision;
        if new.revision != revision {
            return Err(Refusal::DeclarationsChanged { revision });
        }
        let before = (self.configuration.clone(), self.declared.clone(), self.events.len());
        for change in &new.changes {
            if let Err(refusal) = self.make(&new.set, change) {
                (self.configuration, self.declared) = (before.0, before.1);
                self.events.truncate(before.2);
                let of = change.subject();
                return Err(Refusal::Change { of, refusal: Box::new(refusal) });
            }
        }
        if self.declared.number > revision {
            self.events.push(Event::ActionsDeclared { number: revision + 1 });
        }
        Ok(Reply::Ok)
    }

    fn make(&mut self, set: &str, change: &DeclaredChange) -> Answer {
        match change {
            DeclaredChange::PutCron(new) => {
                let mut new = new.clone();
                new.set = Some(set.into());
                self.put_cron(&new)
            }
            DeclaredChange::DeleteCron { cron, undecided } => {
                self.delete_cron(cron, undecided.as_deref())
            }
            DeclaredChange::PutActionConfig(config) => self.put_action_config(config),
            DeclaredChange::DeleteActionConfig { action } => self.delete_action_config(action),
            DeclaredChange::PutAction { name, definition, offer } => {
                if name == "sleep" {
                    return Err(Refusal::BuiltInAction(name.into()));
                }
                let number = self.declared.revision + 1;
                let (set, definition) = (set.into(), definition.clone());
                let name = name.clone();
                let new = DeclaredAction {
                    name,
                    set,
                    team: None,
                    number,
                    definition,
                    offer: *offer.clone(),
                };
                let same = |one: &DeclaredAction| DeclaredAction { number, ..one.clone() } == new;
                if !self.declared.actions.iter().any(same) {
                    self.declared.number = number;
                    self.declared.actions.retain(|one| one.name != new.name);
                    self.declared.leaving.retain(|one| one.name != new.name);
                    self.declared.actions.push(new);
                }
                Ok(Reply::Ok)
            }
            DeclaredChange::RemoveAction { name } => {
                let place = self.declared.actions.iter().position(|one| one.name == *name);
                if let Some(place) = place {
                    self.declared.number = self.declared.revision + 1;
                    let removed = self.declared.actions.remove(place);
                    self.declared.leaving.push(removed);
                }
                self.forget_left();
                Ok(Reply::Ok)
            }
            DeclaredChange::PutCalendar { name, days } => {
                let (name, set, days) = (name.clone(), set.into(), days.clone());
                let new = Calendar { name, set, days };
                if !self.declared.calendars.contains(&new) {
                    self.declared.calendars.retain(|one| one.name != new.name);
                    self.events.push(Event::CalendarChanged(new.name.clone()));
                    self.declared.calendars.push(new);
                }
                Ok(Reply::Ok)
            }
            DeclaredChange::RemoveCalendar { name } => self.remove_calendar(name),
            DeclaredChange::Rename { .. } | DeclaredChange::AddRevision(_) => {
                unreachable!("renames and revisions are not modeled")
            }
            DeclaredChange::PutRule(_) | DeclaredChange::RemoveRule(_) => {
                unreachable!("rules are not modeled")
            }
        }
    }

    fn remove_calendar(&mut self, name: &str) -> Answer {
        let mut naming: Vec<_> = self.configuration.crons.iter().collect();
        naming.retain(|cron| cron.policy.except.contains(name) || cron.policy.only.contains(name));
        if let Some(cron) = naming.into_iter().map(stint_core::Cron::key).min() {
            return Err(Refusal::CalendarInUse { calendar: name.to_owned(), cron });
        }
        if let Some(place) = self.declared.calendars.iter().position(|one| one.name == name) {
            self.declared.calendars.remove(place);
            self.events.push(Event::CalendarDeleted(name.to_owned()));
        }
        Ok(Reply::Ok)
    }

    /// Returns whether the policy's calendars exclude the day.
    pub(super) fn is_left_out(&self, policy: &CronPolicy, day: Day) -> bool {
        let is_in = |names: &std::collections::BTreeSet<String>| {
            let all = self.declared.calendars.iter();
            all.filter(|one| names.contains(&one.name)).any(|one| one.days.contains(&day))
        };
        is_in(&policy.except) || !policy.only.is_empty() && !is_in(&policy.only)
    }

    /// Drops removed actions that have no more jobs.
    pub(super) fn forget_left(&mut self) {
        let of_jobs: Vec<_> = self.live_jobs().map(|job| job.spec.action.clone()).collect();
        self.declared.leaving.retain(|action| of_jobs.contains(&action.name));
    }

    /// Increments the revision if this entry changed a declaration.
    pub(super) fn count_revision(&mut self, command: &Command) {
        let is_change = |event: &Event| {
            let is_old = matches!(
                event,
                Event::CronChanged(_)
                    | Event::CronDeleted(_)
                    | Event::ActionConfigChanged(_)
                    | Event::ActionConfigDeleted(_)
                    | Event::CalendarChanged(_)
                    | Event::CalendarDeleted(_)
            );
            // Replicas below feature level 3 have no revision.
            is_old && self.level >= 3
        };
        let is_new = matches!(command, Command::Declare(_))
            && self.events.iter().any(|event| matches!(event, Event::ActionsDeclared { .. }));
        self.declared.revision += u64::from(is_new || self.events.iter().any(is_change));
    }

    /// Returns the action's offer on this worker, or `None` if the worker cannot run it.
    pub(super) fn offer_to(&self, worker: &Worker, action: &str) -> Option<ActionOffer> {
        if let Some(own) = worker.actions.get(action) {
            return own_obstacle(worker, action).is_none().then(|| own.clone());
        }
        let all = self.declared.actions.iter().chain(&self.declared.leaving);
        let declared = all.into_iter().find(|declared| declared.name == action)?;
        let seen = worker.declared.as_ref()?;
        let runs = seen.number >= declared.number && seen.refusal(action).is_none();
        runs.then(|| declared.offer.clone())
    }

    /// Returns the refusal of the ready worker with the lowest id that has refused the current definition.
    pub(super) fn refusal_of(&self, action: &str) -> Option<stint_core::WaitReason> {
        let is_ready = |worker: &&Worker| {
            worker.status == stint_core::WorkerStatus::Running && worker.is_confirmed
        };
        let ready = || self.workers.iter().filter(is_ready);
        let refused = |(worker, reason)| stint_core::WaitReason::Refused {
            action: action.into(),
            worker,
            host: None,
            reason,
        };
        let own = ready().filter_map(|worker| Some((worker.id, own_obstacle(worker, action)?)));
        if let Some(first) = own.min() {
            return Some(refused(first));
        }
        let mut all = self.declared.actions.iter().chain(&self.declared.leaving);
        let declared = all.find(|declared| declared.name == action)?;
        let refusals = ready().filter_map(|worker| {
            let seen = worker.declared.as_ref().filter(|seen| seen.number >= declared.number)?;
            Some((worker.id, seen.refusal(action)?.to_owned()))
        });
        refusals.min().map(refused)
    }

    /// Returns the declared and the removed actions, sorted by name like the state's.
    pub(crate) fn declared_actions(&self) -> [Vec<Arc<DeclaredAction>>; 2] {
        [&self.declared.actions, &self.declared.leaving].map(|actions| {
            let mut actions = actions.clone();
            actions.sort_by_key(|action| action.name.clone());
            actions.into_iter().map(Arc::new).collect()
        })
    }
}

/// Returns why the worker cannot run an action of its own file.
fn own_obstacle(worker: &Worker, action: &str) -> Option<String> {
    worker.actions.get(action)?;
    worker.profile.as_ref()?.unable.get(action).cloned()
}
