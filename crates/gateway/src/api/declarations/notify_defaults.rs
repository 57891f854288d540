//! Preserves notification targets in an export of several sets. The export is a single set with one
//! `[defaults]`, so the other sets' defaults are written into their actions, schedules and checks.

use std::collections::BTreeSet;
use std::num::NonZeroU32;

use stint_core::{Alerts, Notify, Occasion, Rule, RuleKey, SET_DEFAULT, Subject};
use stint_declare::{CHECK_OCCASIONS, File};

use super::current::CurrentDeclarations;

/// Adds an explicit `notify` wherever moving a subject into the file's set would change its notifiers.
pub(super) fn preserve(current: &CurrentDeclarations, file: &mut File) {
    if !current.rules().any(|declared| matches!(declared.rule, Rule::Default(..))) {
        return;
    }
    let default = |set: Option<&str>| notify(&current.rule(&RuleKey::Default(set?.into()))?.rule);
    for subject in subjects(file) {
        let action = subject.action().map_or(subject.clone(), |name| Subject::Action(name.into()));
        let keys = [&subject, &action].map(|one| RuleKey::Alerts(one.clone()));
        let sets = [set_of(current, &subject), set_of(current, &action), Some(SET_DEFAULT)];
        let own = keys.iter().map(|key| notify(&current.rule(key)?.rule));
        let before: Vec<_> = own.chain(sets.map(default)).flatten().collect();
        let defaults = [Some(file.set.as_str()), Some(SET_DEFAULT)].map(default);
        let is_check = subject.action().is_none();
        // Failure comes first, because the alarms fall back to it.
        for occasion in Occasion::DECLARED {
            let own = keys.iter().map(|key| notify(file.rules.get(key)?));
            let after: Vec<_> = own.chain(defaults).flatten().collect();
            let names = notifiers_for(&before, occasion);
            if names == notifiers_for(&after, occasion)
                || is_check && !CHECK_OCCASIONS.contains(&occasion)
            {
                continue;
            }
            change(file, &subject, |own| {
                own.notifiers.insert(occasion, names.cloned().unwrap_or_default());
            });
        }
        let own = keys.iter().map(|key| notify(file.rules.get(key)?));
        let streak = streak_of(before.iter().copied());
        if streak != streak_of(own.chain(defaults).flatten()) {
            change(file, &subject, |own| own.after = Some(streak));
        }
    }
}

/// Changes a subject's own `notify` table, and creates it if necessary.
fn change(file: &mut File, subject: &Subject, f: impl FnOnce(&mut Notify)) {
    let new = Rule::Alerts(subject.clone(), Alerts::default());
    if let Rule::Alerts(_, alerts) = file.rules.entry(new.key()).or_insert(new) {
        f(&mut alerts.notify);
    }
}

fn streak_of<'a>(mut tables: impl Iterator<Item = &'a Notify>) -> NonZeroU32 {
    tables.find_map(|table| table.after).unwrap_or(NonZeroU32::MIN)
}

/// Returns every subject with a table in the file. Actions sort before the schedules that inherit from them.
fn subjects(file: &File) -> BTreeSet<Subject> {
    let rule_subjects = file.rules.keys().filter_map(|key| match key {
        RuleKey::Limits(action) => Some(Subject::Action(action.clone())),
        RuleKey::Alerts(subject) => Some(subject.clone()),
        RuleKey::Notifier(_)
        | RuleKey::Pool(_)
        | RuleKey::Default(_)
        | RuleKey::Exclusive(_)
        | RuleKey::RenamedFrom(_)
        | RuleKey::Team(_)
        | RuleKey::Owner(_)
        | RuleKey::Cluster => None,
    });
    let schedules = file.schedules.iter().map(|schedule| Subject::Schedule(schedule.key()));
    file.actions
        .keys()
        .cloned()
        .map(Subject::Action)
        .chain(schedules)
        .chain(rule_subjects)
        .collect()
}

/// Returns the set whose defaults apply to the subject. Mirrors `core/state/rules.rs`.
fn set_of<'a>(current: &'a CurrentDeclarations, subject: &Subject) -> Option<&'a str> {
    let set_of_rule = |key: RuleKey| current.rule(&key).map(|rule| rule.set.as_str());
    let own = match subject {
        Subject::Schedule(cron) => current.cron(cron).and_then(|cron| cron.set.as_deref()),
        Subject::Action(name) => current.action(name).map(|action| action.set.as_str()),
        Subject::Check(_) | Subject::Condition(_) => None,
    };
    own.or_else(|| set_of_rule(RuleKey::Alerts(subject.clone()))).or_else(|| {
        let Subject::Action(name) = subject else { return None };
        set_of_rule(RuleKey::Limits(name.clone()))
    })
}

fn notify(rule: &Rule) -> Option<&Notify> {
    match rule {
        Rule::Default(_, notify) | Rule::Alerts(_, Alerts { notify, .. }) => Some(notify),
        Rule::Notifier(..)
        | Rule::Pool(..)
        | Rule::Limits(..)
        | Rule::Exclusive(_)
        | Rule::Shared(_)
        | Rule::RenamedFrom(..)
        | Rule::Team(..)
        | Rule::Owner(..)
        | Rule::Cluster(_) => None,
    }
}

/// Returns the notifiers from the first table that configures the occasion, or `None` if there are none.
fn notifiers_for<'a>(all: &[&'a Notify], occasion: Occasion) -> Option<&'a BTreeSet<String>> {
    let configured = |occasion| all.iter().find_map(|notify| notify.get(&occasion));
    let is_alarm = matches!(
        occasion,
        Occasion::Late | Occasion::Slow | Occasion::Missing | Occasion::Approval
    );
    let names = configured(occasion).or_else(|| configured(Occasion::Failure).filter(|_| is_alarm));
    names.filter(|names| !names.is_empty())
}
