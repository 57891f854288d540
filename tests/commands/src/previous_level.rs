//! The commands that a cluster of an earlier feature level could not propose.
//!
//! A history that starts at the previous level stands for the log that an upgrade finds, so it must not have them. Above the
//! floor, the commands name their own levels. Level 8 is only for recorded failures, and for recording old rules.

use stint_core::{
    Bulk, Command, CronPolicy, DeclaredChange, Level, Missed, NewJob, Overlap, Rule, SecretsChange,
};

/// The level at which the histories with an upgrade start.
pub(crate) const PREVIOUS: Level = Level::new(Level::NEWEST.get() - 1);

/// Checks whether a leader at `level` would propose the command.
pub(crate) fn is_supported(command: &Command, level: Level) -> bool {
    command.newer_feature().is_none_or(|it| level.supports(it))
        && (level >= Level::new(9) || !needs_level_9(command))
}

/// Returns a policy as a cluster of `level` stores it. Level 8 has `one` and `allow` only as the defaults.
pub(crate) fn policy_at(level: Level, mut policy: CronPolicy) -> CronPolicy {
    if level < Level::new(9) && policy.missed == Missed::One {
        policy.missed = Missed::Auto;
    }
    if level < Level::new(9) && policy.overlap == Overlap::Allow {
        policy.overlap = Overlap::Auto;
    }
    policy
}

fn needs_level_9(command: &Command) -> bool {
    let is_encoded =
        |new: &NewJob| new.spec.parameters.iter().any(|all| all.encodings().count() > 0);
    let is_new = |it: &CronPolicy| it.has_dates() || policy_at(Level::new(8), it.clone()) != *it;
    match command {
        Command::NumberChildren { .. } | Command::Correct { .. } => true,
        Command::Claim { scope, .. } => !scope.lengths().is_empty(),
        Command::Secrets(change) => matches!(**change, SecretsChange::ReportLines(_)),
        Command::Submit(new) => is_encoded(new),
        Command::SubmitAll(all) => all.iter().any(is_encoded),
        Command::Bulk(bulk) => matches!(&**bulk, Bulk::Retry(all) if all.iter().any(is_encoded)),
        Command::Finish { runs, .. } => runs.iter().any(|run| run.result_encoding.is_some()),
        Command::Fire(firings) => firings.iter().any(|it| it.kind.is_some()),
        Command::PutCron(new) => is_new(&new.policy),
        Command::Declare(new) => new.changes.iter().any(|change| match change {
            DeclaredChange::PutRule(rule) => matches!(**rule, Rule::Shared(_)),
            DeclaredChange::PutCron(new) => is_new(&new.policy),
            _ => false,
        }),
        _ => false,
    }
}
