//! Generates declarations of actions, crons and calendars, action configs and settings.

use stint_core::{
    ActionConfig, ActionConfigId, ActionName, Change, Command, Day, Declare, DeclaredChange,
    SetName, SettingsChange, Timeout, limits,
};

use super::Generator;
use crate::plan::Feature;

impl Generator<'_> {
    /// Picks a set. A team may own the second one.
    pub(super) fn set(&self) -> SetName {
        self.named(if self.one_in(4) { "shop" } else { "default" }).into()
    }

    pub(super) fn declare(&mut self, changes: Vec<DeclaredChange>) {
        self.declare_in(self.set(), changes);
    }

    /// Proposes changes, and usually lets the workers load the new actions.
    pub(super) fn declare_in(&mut self, set: SetName, changes: Vec<DeclaredChange>) {
        let revision = self.state().revision() + u64::from(self.is_faulty(20));
        let before = self.state().declared_number();
        self.propose(Command::Declare(Box::new(Declare { set, revision, changes })));
        if self.state().declared_number() > before && !self.one_in(6) {
            let ready = self.state().workers().filter(|worker| worker.is_ready()).take(4);
            for id in ready.map(|worker| worker.id).collect::<Vec<_>>() {
                self.accept_declarations(id);
            }
        }
    }

    pub(super) fn declare_something(&mut self) {
        self.declare((0..=self.index(3)).map(|_| self.declared_change()).collect());
    }

    pub(super) fn declared_change(&self) -> DeclaredChange {
        let usual = ["unheard", "unheard", "slow", "once"];
        let name = if self.is_faulty(25) { "sleep".to_owned() } else { self.name(&usual) };
        match self.below(20) {
            0..3 => DeclaredChange::RemoveAction { name: self.action() },
            3..6 if self.has(Feature::Crons) => DeclaredChange::PutCron(Box::new(self.new_cron())),
            6 if self.has(Feature::Crons) => {
                let cron = self.cron_key();
                DeclaredChange::DeleteCron { undecided: self.undecided(&cron).map(Box::new), cron }
            }
            7 if self.has(Feature::Configs) => {
                DeclaredChange::PutActionConfig(self.action_config())
            }
            8 if self.has(Feature::Configs) => {
                DeclaredChange::DeleteActionConfig { action: self.configured_action() }
            }
            9..13 if self.has(Feature::Calendars) => {
                let more = (3..).take(self.count(0..=0, limits::CALENDAR_DAYS_MAX - 1)).map(Day);
                let days = more.chain([self.day()]).collect();
                DeclaredChange::PutCalendar { name: self.calendar_name(), days }
            }
            13 | 14 if self.has(Feature::Calendars) => {
                DeclaredChange::RemoveCalendar { name: self.calendar_name() }
            }
            _ => self.put_action(name.into()),
        }
    }

    pub(super) fn put_action(&self, name: ActionName) -> DeclaredChange {
        let definition = self.text(limits::DEFINITION_BYTES_MAX);
        let mut offer = Box::new(self.action_offer());
        if self.state().level().supports(stint_core::Feature::LargeValues)
            && self.uses(Feature::Deployments, 2)
        {
            let (reads_from, version) =
                self.one_of(&[(None, None), (None, Some(1)), (None, Some(2)), (Some(2), Some(3))]);
            offer.values = stint_core::ValueRules { is_large: self.one_in(2), version, reads_from };
        }
        if self.may_share() && self.one_in(2) {
            offer.traits.concurrency = self.positive(3, limits::CONCURRENCY_MAX).get();
            offer.traits.process_key = self.one_of(&[0, 1]);
        }
        // The log only stores a trigger, so any part of the actions will do.
        if self.state().level().supports(stint_core::Feature::OutsideEvents) && definition == "c" {
            let (scheme, secrets) =
                (stint_core::SignatureScheme::Stripe, vec!["sender".to_owned()]);
            offer.trigger = Some(Box::new(stint_core::Trigger { scheme, secrets }));
        }
        DeclaredChange::PutAction { name, definition, offer }
    }

    /// Returns whether jobs may share a process. The naive model describes that no more than it does series.
    pub(super) fn may_share(&self) -> bool {
        self.has(Feature::Prefetch)
            && self.state().level().supports(stint_core::Feature::SharedProcesses)
    }

    pub(super) fn calendar_name(&self) -> String {
        self.name(&["feasts", "workdays"])
    }

    fn action_config(&self) -> ActionConfig {
        let known = self.pick(self.state().action_configs()).filter(|_| self.one_in(8));
        let new = || ActionConfig {
            id: ActionConfigId::from_bytes(self.id_bytes()),
            action: self.action(),
            parameters: (!self.one_in(8)).then(|| self.parameters(limits::PARAMETER_BYTES_MAX)),
        };
        known.map_or_else(new, |config| ActionConfig::clone(config))
    }

    fn configured_action(&self) -> ActionName {
        let known = self.pick(self.state().action_configs()).filter(|_| !self.is_faulty(4));
        known.map_or_else(|| self.action(), |config| config.action.clone())
    }

    pub(super) fn configure_action(&mut self) {
        self.propose(if self.one_in(4) {
            Command::DeleteActionConfig { action: self.configured_action() }
        } else {
            Command::PutActionConfig(self.action_config())
        });
    }

    pub(super) fn put_settings(&mut self) {
        let too_long = || Timeout::parse(&format!("{:0>65}", "1s")).expect("a duration");
        let age = || if self.is_faulty(8) { too_long() } else { self.timeout() };
        let forgets = self.uses(Feature::RemoteWorkers, 2);
        self.propose(Command::PutSettings(SettingsChange {
            job_history_compaction_enabled: self.change(!self.one_in(3)),
            job_history_to_keep: self.change(self.maybe(2, || self.below(7))),
            job_history_max_age: self.change(self.maybe(2, age).flatten()),
            forget_workers_after: if forgets { Change::To(self.timeout()) } else { Change::Keep },
            compaction_cron: self.uses(Feature::Crons, 2).then(|| Box::new(self.new_cron())),
        }));
    }

    fn change<T>(&self, value: T) -> Change<T> {
        if self.one_in(3) { Change::Keep } else { Change::To(value) }
    }
}
