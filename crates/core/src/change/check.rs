//! A job that runs elsewhere reports in, so that it can be missed.

use crate::change::{health, notify};
use crate::record::bounds::{at_most, count, shown};
use crate::record::{
    Alarm, Answer, Events, LastRun, Notification, Refusal, Reply, Report, RuleKey, Status, Subject,
    TokenHash, limits,
};
use crate::state::State;

pub(crate) fn report(state: &mut State, events: &mut Events, name: &str, report: Report) -> Answer {
    let (subject, now) = (declared(state, name)?, state.now);
    if let Report::Failure { output, .. } = &report {
        at_most("output of a check", count(output.len()), count(limits::REPORT_OUTPUT_BYTES_MAX))?;
    }
    let slow = state.span_of(&subject, |alerts| alerts.slow);
    state.healths.change(&subject, |health| {
        if report != Report::Start {
            (health.started_at, health.slow) = (None, Alarm::Off);
        } else if health.slow == Alarm::Off {
            // Runs that all hang, one each minute, must not put the alarm off for ever.
            (health.started_at, health.slow) = (Some(now), Alarm::after(now, slow));
        }
    });
    match report {
        Report::Start => {}
        Report::Success => {
            let run = LastRun { job: None, at: now, status: Status::Done, exit_code: Some(0) };
            let recovered = health::succeed(state, &subject, run);
            health::tell_success(state, events, subject, recovered, run);
        }
        Report::Failure { exit_code, output } => {
            let run = LastRun { job: None, at: now, status: Status::Error, exit_code };
            let what = health::fail(state, subject, run, None);
            let detail = exit_code.map(|code| format!("exit code {code}")).unwrap_or_default();
            // No process can be told a NUL.
            let output = output.replace('\0', "");
            notify::tell(state, events, &Notification { detail, output, ..what });
        }
    }
    Ok(Reply::Ok)
}

/// Gives a check the secret of its URL, in the place of the former one.
pub(crate) fn set_secret(state: &mut State, name: &str, hash: TokenHash) -> Answer {
    let subject = declared(state, name)?;
    state.healths.change(&subject, |health| health.secret = Some(hash));
    Ok(Reply::Ok)
}

fn declared(state: &State, name: &str) -> Result<Subject, Refusal> {
    let subject = Subject::Check(name.to_owned());
    let unknown = || Refusal::Undeclared(RuleKey::Alerts(Subject::Check(shown(name))));
    state.alerts(&subject).ok_or_else(unknown).map(|_| subject)
}
