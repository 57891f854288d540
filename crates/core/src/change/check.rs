//! Handles reports from checks: external jobs that report their runs, so that a missing run raises an alarm.

use crate::change::{health, notify};
use crate::record::bounds::{at_most, truncated};
use crate::record::{
    Alarm, Answer, CheckRun, Events, Health, LastRun, Notification, OldRule, Phrase, Refusal,
    Reply, Report, RuleKey, Span, Status, Subject, Timestamp, TokenHash, limits,
};
use crate::state::State;

pub(crate) fn report(
    state: &mut State,
    events: &mut Events,
    name: &str,
    report: Report,
    run: Option<String>,
) -> Answer {
    let (subject, now) = (declared(state, name)?, state.now);
    if let Report::Failure { output, .. } = &report {
        at_most("bytes of check output", output.len(), limits::REPORT_OUTPUT_BYTES_MAX)?;
    }
    let id_bytes = run.as_ref().map_or(0, String::len);
    at_most("id of a run", id_bytes, limits::CHECK_RUN_ID_BYTES_MAX)?;
    let slow = state.slow_after(&subject);
    let tracked = slow.filter(|_| !state.level.replays(OldRule::NoExpectedRuns));
    state.healths.change(&subject, |health| {
        if let Some(slow) = tracked {
            return track_run(health, report == Report::Start, run, now, slow);
        }
        health.runs.clear();
        if report != Report::Start {
            (health.started_at, health.slow) = (None, Alarm::Off);
        } else if health.slow == Alarm::Off {
            // Keep the first deadline. Otherwise runs that start every minute and all hang would postpone the
            // alarm forever.
            (health.started_at, health.slow) = (Some(now), Alarm::after(now, slow));
        }
    });
    match report {
        Report::Start => {}
        Report::Success => {
            let run = LastRun { job: None, at: now, status: Status::Done, exit_code: Some(0) };
            let recovered = health::succeed(state, &subject, run);
            health::notify_success(state, events, subject, recovered, run, None);
        }
        Report::Failure { exit_code, output } => {
            let run = LastRun { job: None, at: now, status: Status::Error, exit_code };
            let what = health::fail(state, subject, run, None);
            let detail =
                exit_code.map_or_default(|code| Phrase::exit_code(code).store(state.level));
            // The output becomes an environment variable, which cannot contain NUL.
            let output = output.replace('\0', "");
            if health::is_streak_reported(state, &what.subject) {
                notify::notify(state, events, &Notification { detail, output, ..what });
            }
        }
    }
    Ok(Reply::Ok)
}

/// Records the start or the end of a run, and times `slow` from the oldest run that is left.
fn track_run(health: &mut Health, is_start: bool, id: Option<String>, now: Timestamp, slow: Span) {
    let runs = &mut health.runs;
    if runs.is_empty() {
        // This run started before runs were tracked.
        runs.extend(health.started_at.map(|started_at| CheckRun { id: None, started_at }));
    }
    let same = runs.iter().rposition(|run| run.id == id);
    if !is_start {
        // Without an id the newest run is taken to have ended, so that a short run cannot hide a hang.
        let newest = || runs.iter().rposition(|run| id.is_none() || run.id.is_none());
        if let Some(ended) = same.or_else(newest) {
            runs.remove(ended);
        }
        // An overdue run has been reported. It may have crashed, and then its end never comes.
        if health.slow.raised().is_some() {
            runs.retain(|run| run.started_at.plus(slow) > now);
        }
        health.slow = Alarm::Off;
    } else if (id.is_none() || same.is_none()) && runs.len() < limits::CHECK_RUNS_MAX {
        runs.push(CheckRun { id, started_at: now });
    }
    health.started_at = runs.first().map(|run| run.started_at);
    if health.slow == Alarm::Off {
        health.slow = health.started_at.map_or(Alarm::Off, |at| Alarm::Set(at.plus(slow)));
    }
}

/// Sets or replaces the secret in a check's URL.
pub(crate) fn set_secret(state: &mut State, name: &str, hash: TokenHash) -> Answer {
    let subject = declared(state, name)?;
    state.healths.change(&subject, |health| health.secret = Some(hash));
    Ok(Reply::Ok)
}

fn declared(state: &State, name: &str) -> Result<Subject, Refusal> {
    let subject = Subject::Check(name.to_owned());
    let unknown = || Refusal::Undeclared(RuleKey::Alerts(Subject::Check(truncated(name))));
    state.alerts(&subject).ok_or_else(unknown).map(|_| subject)
}
