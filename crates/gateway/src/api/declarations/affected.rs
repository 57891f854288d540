//! The unfinished jobs that a difference affects.

use stint_core::{CronKey, RuleKey};
use stint_declare::{File, Subject};
use stint_text::counted;

use super::current::CurrentDeclarations;

const AFTER_REMOVAL: &str = "will still run, with the same limits and notifications";

/// Returns the number of jobs that a difference affects, and a line that says how. `previous` is what
/// `wanted` replaces or prunes.
pub(super) fn jobs(
    current: &CurrentDeclarations,
    previous: &File,
    wanted: &File,
    subject: &Subject,
) -> Option<(u64, String)> {
    let (jobs, effect) = if let Subject::Action(name) = subject {
        let alerts = RuleKey::Alerts(stint_core::Subject::Action(name.clone()));
        let is_changed = |key| previous.rules.get(key) != wanted.rules.get(key);
        let effect = if previous.actions.contains_key(name) && !wanted.actions.contains_key(name) {
            AFTER_REMOVAL
        } else if [RuleKey::Limits(name.clone()), alerts].iter().any(is_changed) {
            "will follow the new limits and notifications"
        } else {
            return None;
        };
        (current.unfinished(name, None), effect)
    } else if let Subject::Schedule { action, name } = subject {
        let (action, name) = (action.clone(), name.clone());
        let is_removed = wanted.schedule(&action, name.as_deref()).is_none();
        let existed = previous.schedule(&action, name.as_deref()).is_some();
        let cron = current.cron(&CronKey { action, name }).filter(|_| existed && is_removed)?;
        (current.unfinished(&cron.spec.action, Some(cron.id)), AFTER_REMOVAL)
    } else {
        return None;
    };
    (jobs > 0).then(|| (jobs, format!("{} {effect}", counted(jobs, "unfinished job"))))
}
