//! Generates renames of actions and schedules, with their revisions and rollbacks.

use stint_core::{
    ActionId, CronKey, DeclaredChange, NewRevision, RevisionNote, Rule, RuleKey, SetName, Subject,
    limits,
};

use super::Generator;
use crate::plan::Feature;

impl Generator<'_> {
    /// Renames something and makes a few other moves. Most renames are rolled back, because the other moves use fixed names.
    pub(super) fn rename(&mut self) {
        let Some((set, from, to)) = self.rename_of_schedule().or_else(|| self.rename_of_action())
        else {
            return self.declare(vec![self.put_action(self.action()), self.revision(None)]);
        };
        let before = self.state().revision_of_set(&set);
        let former =
            if let Subject::Schedule(key) = &from { key.name.as_deref() } else { from.action() };
        let key = Rule::RenamedFrom(to.clone(), former.unwrap_or_default().to_owned());
        let mut changes = vec![DeclaredChange::PutRule(Box::new(key)), self.revision(None)];
        if !self.one_in(8) {
            changes.push(DeclaredChange::Rename { from: from.clone(), to: to.clone() });
        }
        changes.extend(self.maybe(3, || self.declared_change()));
        self.declare_rename(set.clone(), changes);
        for _ in 0..self.index(6) {
            self.move_clock();
            self.some_move()(self);
        }
        let mut changes = vec![
            DeclaredChange::RemoveRule(RuleKey::RenamedFrom(to.clone())),
            self.revision(Some(before)),
        ];
        if !self.one_in(6) {
            changes.push(DeclaredChange::Rename { from: to, to: from });
        }
        self.declare_rename(set, changes);
    }

    fn declare_rename(&mut self, set: SetName, changes: Vec<DeclaredChange>) {
        // The oracle of notifications reads the rules after each entry, so no job may fail in one that moves them.
        if self.has(Feature::Alerts) && !self.has(Feature::ChangingAlerts) && !self.settle() {
            return;
        }
        self.declare_in(set, changes);
    }

    fn rename_of_action(&self) -> Option<(SetName, Subject, Subject)> {
        let action = self.pick(self.state().declared_actions()).filter(|_| !self.one_in(5))?;
        let set = if self.is_faulty(10) { self.set() } else { action.set.clone() };
        let to = if self.is_faulty(10) {
            self.action()
        } else {
            self.name(&["moved", "anew", "next"]).into()
        };
        Some((set, Subject::Action(action.name.clone()), Subject::Action(to)))
    }

    fn rename_of_schedule(&self) -> Option<(SetName, Subject, Subject)> {
        let cron = self.pick(self.state().crons()).filter(|_| self.one_in(3))?;
        let to =
            CronKey { name: self.maybe(2, || self.name(&["early", "late"]).into()), ..cron.key() };
        Some((
            cron.set.clone().unwrap_or_else(|| self.set()),
            Subject::Schedule(cron.key()),
            Subject::Schedule(to),
        ))
    }

    fn revision(&self, rollback_of: Option<u64>) -> DeclaredChange {
        let summary = self.text(limits::REVISION_SUMMARY_BYTES_MAX);
        let note = RevisionNote {
            summary,
            actions: [ActionId::from_key(self.action())].into(),
            rollback_of,
            ..RevisionNote::default()
        };
        DeclaredChange::AddRevision(Box::new(NewRevision {
            note,
            body: self.text(limits::REVISION_BYTES_MAX).into_bytes(),
        }))
    }
}
