//! Attention items for schedules, checks, notifiers and actions whose runs fail or are missing.

use std::collections::BTreeSet;
use std::sync::Arc;

use stint_core::{Failing, Health, SENDER_PREFIX, State, Status, Subject, Timestamp};

use super::{Attention, AttentionItem, ItemKind, for_action, for_subject, health_message};
use crate::api::failures;
use crate::limits::{FAILED_SHOWN_FOR, FAILURE_GROUPS_SHOWN_MAX};
use crate::parse::{or_empty, timestamp};

impl Attention {
    /// Adds the unresolved work. It is not an item, because any item makes `stint status` exit with 1.
    pub(super) fn add_unresolved(&mut self, state: &State) {
        let is_in_view =
            |action: &str| self.actions.as_ref().is_none_or(|all| all.contains(action));
        let summary = failures::summary(state, FAILURE_GROUPS_SHOWN_MAX, is_in_view);
        self.unresolved = (summary.total + summary.removed > 0).then_some(summary);
    }

    /// Adds the runs that wait for each other's limits.
    pub(super) fn add_deadlocks(&mut self, state: &State) {
        for (run, limit) in state.deadlocked_runs() {
            if self.actions.as_ref().is_none_or(|all| all.contains(&run.spec.action)) {
                let message = format!(
                    "is in a deadlock: a step waits for {limit}, which is held by runs that cannot finish either; \
                     cancel one of the runs, and move `uses` from the workflows to their steps"
                );
                self.add(ItemKind::Stuck, || AttentionItem {
                    count: 1,
                    job_id: run.id.to_string(),
                    ..for_action(state, &run.spec.action, &message)
                });
            }
        }
    }

    pub(super) fn add_approvals(&mut self, state: &State) {
        for job in state.waiting_approvals() {
            let Some((link, run)) = job.step().and_then(|link| Some((link, state.job(link.run)?)))
            else {
                continue;
            };
            if self.actions.as_ref().is_none_or(|all| all.contains(&run.spec.action)) {
                self.add(ItemKind::Approval, || AttentionItem {
                    since: Some(timestamp(job.last_updated)),
                    count: 1,
                    job_id: job.id.to_string(),
                    ..for_action(
                        state,
                        &run.spec.action,
                        &format!("needs approval of its step \"{}\"", link.name),
                    )
                });
            }
        }
    }

    pub(super) fn add_runs(&mut self, state: &State, troubled: &[&Arc<Health>]) {
        let schedules = troubled.iter().filter(|one| matches!(one.subject, Subject::Schedule(_)));
        // A missing success of these actions is reported with their schedule.
        let explained: BTreeSet<_> = schedules.filter_map(|one| one.subject.action()).collect();
        for health in troubled {
            let Some(problem) = problem(health, self.at) else { continue };
            let is_explained =
                matches!(&health.subject, Subject::Action(name) if explained.contains(&**name));
            if problem != ItemKind::Missing || !is_explained {
                self.add(problem, || item(state, health, problem));
            }
        }
    }
}

/// Returns the most severe problem, if any.
fn problem(health: &Health, now: Timestamp) -> Option<ItemKind> {
    let is_by_hand =
        matches!(&health.subject, Subject::Action(name) if !name.starts_with(SENDER_PREFIX));
    match health.failing {
        // Replicas and workers are listed from their current state.
        _ if matches!(health.subject, Subject::Condition(_)) => None,
        Some(_) if !is_by_hand => Some(ItemKind::Failing),
        Some(failing)
            if !failing.is_dismissed() && now < failing.last.at.plus(FAILED_SHOWN_FOR) =>
        {
            Some(ItemKind::Failed)
        }
        _ if health.missing.raised().is_some() => Some(ItemKind::Missing),
        _ => health.slow.raised().map(|_| ItemKind::Slow),
    }
}

fn item(state: &State, health: &Health, problem: ItemKind) -> AttentionItem {
    let subject = &health.subject;
    let failing = health.failing.filter(|_| problem != ItemKind::Missing);
    let mut description: Vec<_> = failing.iter().map(failures).collect();
    let action = subject.action().map(|action| Subject::Action(action.into()));
    description.extend(missing(state, subject).or_else(|| missing(state, &action?)));
    description.extend(health.slow.raised().map(|_| "is running longer than expected".to_owned()));
    if let Subject::Schedule(key) = subject {
        match state.cron(key) {
            None => description.push("was deleted".to_owned()),
            Some(cron) if cron.is_paused() => description.push("is paused".to_owned()),
            Some(_) => {}
        }
    }
    let alarm = health.missing.raised().or(health.slow.raised());
    AttentionItem {
        since: failing.map(|failing| failing.since).or(alarm).map(timestamp),
        count: failing.map_or(0, |failing| failing.count),
        job_id: or_empty(failing.and_then(|failing| failing.last.job)),
        cause: or_empty(failing.and_then(|failing| state.unresolved_cause(failing.last.job?))),
        health: Some(health_message(health)),
        ..for_subject(state, subject, &description.join(" and "))
    }
}

fn failures(failing: &Failing) -> String {
    let how = match (failing.last.exit_code, failing.last.status) {
        (Some(code), _) if code != 0 => format!(" (exit code {code})"),
        (_, Status::WorkerDead | Status::WorkerShutdown) => " (its worker was lost)".to_owned(),
        (_, _) => String::new(),
    };
    match failing.count {
        1 => format!("has failed{how}"),
        count => format!("has failed {count} times in a row{how}"),
    }
}

fn missing(state: &State, subject: &Subject) -> Option<String> {
    let health = state.health(subject)?;
    health.missing.raised()?;
    let gone = health.workers.iter().filter(|(_, alarm)| alarm.raised().is_some());
    let mut gone = gone.filter_map(|(id, _)| state.worker(*id));
    let on = gone.next().map_or_else(String::new, |first| match gone.count() {
        0 => format!(" on worker {}", first.name()),
        more => format!(" on worker {} and {more} more", first.name()),
    });
    Some(match state.alerts(subject).and_then(|alerts| alerts.expect_every) {
        Some(every) => format!("has not succeeded within {every}{on}"),
        None => "has not succeeded in time".to_owned(),
    })
}

#[cfg(test)]
mod tests {
    use stint_core::{Alarm, LastRun};

    use super::*;

    #[test]
    fn a_failure_is_shown_for_a_day_unless_it_is_of_something_that_runs_by_itself() {
        let at = Timestamp::from_ms(1_000);
        let last = LastRun { job: None, at, status: Status::Error, exit_code: Some(1) };
        let failing = Some(Failing { since: at, count: 1, last, line: None });
        let failed = |subject| Health { failing, ..Health::new(subject) };
        let (by_hand, later) = (failed(Subject::Action("sync".into())), at.plus(FAILED_SHOWN_FOR));
        assert_eq!(problem(&by_hand, at), Some(ItemKind::Failed));
        assert_eq!(problem(&by_hand, later), None);
        let expected = Health { missing: Alarm::Raised(at), ..by_hand };
        assert_eq!(problem(&expected, later), Some(ItemKind::Missing));
        for subject in [
            Subject::Schedule("sync".into()),
            Subject::Check("sync".into()),
            Subject::Action("notify ops".into()),
        ] {
            assert_eq!(problem(&failed(subject), later), Some(ItemKind::Failing));
        }
    }
}
