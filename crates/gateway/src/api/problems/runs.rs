//! The problems of runs that fail, are missing, or wait for a person or for each other.
//!
//! An action, schedule or check has one item, that of its most severe problem, which also describes the others.

use std::collections::BTreeSet;

use stint_core::{Failing, Health, SENDER_PREFIX, State, Status, Subject, Timestamp};
use stint_proto::v0::{self, AttentionItem};

use super::items::{for_job, for_subject};
use super::{About, Problem, Search, Section};
use crate::api::workflows::needs_result;
use crate::limits::FAILED_SHOWN_FOR;
use crate::parse::{or_empty, timestamp};

/// Finds the schedules, checks and notifiers whose last run has failed.
pub(super) fn failing<'a>(search: &'a Search<'_>) -> Vec<Problem<'a>> {
    in_section(search, Section::Failing)
}

/// Finds the actions with a recent failure of an unscheduled job.
pub(super) fn failed<'a>(search: &'a Search<'_>) -> Vec<Problem<'a>> {
    in_section(search, Section::Failed)
}

pub(super) fn missing<'a>(search: &'a Search<'_>) -> Vec<Problem<'a>> {
    // The item of a schedule also reports a missing success of its action.
    let schedules =
        search.troubled().iter().filter(|it| matches!(it.subject, Subject::Schedule(_)));
    let explained: BTreeSet<_> = schedules.filter_map(|it| it.subject.action()).collect();
    let mut all = in_section(search, Section::Missing);
    all.retain(|it| {
        !matches!(&it.about, About::Work(Subject::Action(name)) if explained.contains(name.as_str()))
    });
    all
}

pub(super) fn slow_checks<'a>(search: &'a Search<'_>) -> Vec<Problem<'a>> {
    let slow = search.troubled_checks().into_iter().filter(|check| check.slow.raised().is_some());
    slow.map(|it| problem(search, it, Section::Slow).merged_if(|| it.is_failing())).collect()
}

/// Finds the runs that wait for each other's limits.
pub(super) fn deadlocks<'a>(search: &'a Search<'_>) -> Vec<Problem<'a>> {
    let runs = search.state.deadlocked_runs().into_iter();
    let all = runs.filter(|(run, _)| search.has_action(&run.spec.action)).map(|(run, limit)| {
        let message = format!(
            "is in a deadlock: a step waits for {limit}, which is held by runs that cannot finish either; \
             cancel one of the runs, and move `uses` from the workflows to their steps"
        );
        Problem::of_action(&run.spec.action, move || for_job(search.state, run, &message))
    });
    all.collect()
}

pub(super) fn approvals<'a>(search: &'a Search<'_>) -> Vec<Problem<'a>> {
    let all = search.state.waiting_approvals().filter_map(|job| {
        let link = job.step()?;
        let run = search.state.job(link.run).filter(|it| search.has_action(&it.spec.action))?;
        Some(Problem::of_action(&run.spec.action, move || AttentionItem {
            since: Some(timestamp(job.last_updated)),
            job_id: job.id.to_string(),
            needs_result: needs_result(search.state, job),
            ..for_job(search.state, run, &format!("needs approval of its step \"{}\"", link.name))
        }))
    });
    all.collect()
}

fn in_section<'a>(search: &'a Search<'_>, wanted: Section) -> Vec<Problem<'a>> {
    let all = search.troubled().iter().filter(|it| section(it, search.now) == Some(wanted));
    all.map(|health| problem(search, health, wanted)).collect()
}

fn problem<'a>(search: &'a Search<'_>, health: &'a Health, section: Section) -> Problem<'a> {
    Problem::new(About::Work(health.subject.clone()), move || item(search.state, health, section))
}

/// Returns the section of the most severe problem, if any.
fn section(health: &Health, now: Timestamp) -> Option<Section> {
    let is_by_hand =
        matches!(&health.subject, Subject::Action(name) if !name.starts_with(SENDER_PREFIX));
    match health.failing {
        // Replicas and workers are listed from their current state.
        _ if matches!(health.subject, Subject::Condition(_)) => None,
        Some(_) if !is_by_hand => Some(Section::Failing),
        Some(failing)
            if !failing.is_dismissed() && now < failing.last.at.plus(FAILED_SHOWN_FOR) =>
        {
            Some(Section::Failed)
        }
        _ if health.missing.raised().is_some() => Some(Section::Missing),
        _ => health.slow.raised().map(|_| Section::Slow),
    }
}

fn item(state: &State, health: &Health, section: Section) -> AttentionItem {
    let subject = &health.subject;
    let failing = health.failing.filter(|_| section != Section::Missing);
    let mut description: Vec<_> = failing.iter().map(failures).collect();
    let action = subject.action().map(|action| Subject::Action(action.into()));
    description
        .extend(missing_success(state, subject).or_else(|| missing_success(state, &action?)));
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

fn missing_success(state: &State, subject: &Subject) -> Option<String> {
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

/// Converts the record of recent runs to a message.
pub(crate) fn health_message(health: &Health) -> v0::Health {
    v0::Health {
        last_run: health.last.map(|last| v0::LastRun {
            job_id: or_empty(last.job),
            at: Some(timestamp(last.at)),
            status: last.status.name().to_owned(),
            exit_code: last.exit_code,
        }),
        last_success: health.last_success.map(timestamp),
        failures: health.failing.map_or(0, |failing| failing.count),
        failing_since: health.failing.map(|failing| timestamp(failing.since)),
        expected_by: health.missing.due().or(health.missing.raised()).map(timestamp),
        missing: health.missing.raised().is_some(),
    }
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
        assert_eq!(section(&by_hand, at), Some(Section::Failed));
        assert_eq!(section(&by_hand, later), None);
        let expected = Health { missing: Alarm::Raised(at), ..by_hand };
        assert_eq!(section(&expected, later), Some(Section::Missing));
        for subject in [
            Subject::Schedule("sync".into()),
            Subject::Check("sync".into()),
            Subject::Action("notify ops".into()),
        ] {
            assert_eq!(section(&failed(subject), later), Some(Section::Failing));
        }
    }
}
