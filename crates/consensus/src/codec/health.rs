//! How actions, schedules and checks are doing, what checks report, and storms of notifications.

use stint_core::{
    Command, Failing, Health, JobId, LastRun, Notification, Report, RuleKey, Storm, Timestamp,
    TokenHash,
};
use stint_proto::log::v1 as pb;
use stint_proto::log::v1::proposal::Command as Wire;

use super::job::{alarm, alarm_of, status, status_of};
use super::token::hash_of;
use super::{Decoded, Garbled, at, job_bytes, job_id, job_id_if_any, missing, rule, strings};

pub(super) fn health(health: &Health) -> pb::Health {
    pb::Health {
        subject: Some(rule::key(&RuleKey::Alerts(health.subject.clone()))),
        last: health.last.map(run),
        last_success_ms: health.last_success.map(Timestamp::as_ms),
        failing: health.failing.map(|failing| pb::Failing {
            since_ms: failing.since.as_ms(),
            count: failing.count,
            last: Some(run(failing.last)),
            line: failing.line.map(job_bytes).unwrap_or_default(),
        }),
        missing: alarm(health.missing),
        started_at_ms: health.started_at.map(Timestamp::as_ms),
        slow: alarm(health.slow),
        secret: health.secret.map(|hash| hash.0.to_vec()),
    }
}

pub(super) fn health_of(health: pb::Health) -> Decoded<Health> {
    let RuleKey::Alerts(subject) = rule::key_of(health.subject)? else {
        return Err(missing("action, schedule or check"));
    };
    Ok(Health {
        subject,
        last: health.last.as_ref().map(run_of).transpose()?,
        last_success: health.last_success_ms.map(at),
        failing: health.failing.map(failing_of).transpose()?,
        missing: alarm_of(health.missing),
        started_at: health.started_at_ms.map(at),
        slow: alarm_of(health.slow),
        secret: health.secret.as_deref().map(hash_of).transpose()?,
    })
}

fn failing_of(failing: pb::Failing) -> Decoded<Failing> {
    let last = run_of(&failing.last.ok_or_else(|| missing("last failure"))?)?;
    let line = job_id_if_any(&failing.line)?;
    Ok(Failing { since: at(failing.since_ms), count: failing.count, last, line })
}

fn run(run: LastRun) -> pb::LastRun {
    let job = run.job.map(job_bytes).unwrap_or_default();
    pb::LastRun { job, at_ms: run.at.as_ms(), status: status(run.status), exit_code: run.exit_code }
}

fn run_of(run: &pb::LastRun) -> Decoded<LastRun> {
    let (job, status) = (job_id_if_any(&run.job)?, status_of(run.status)?);
    Ok(LastRun { job, at: at(run.at_ms), status, exit_code: run.exit_code })
}

pub(super) fn storm(storm: &Storm) -> pb::Storm {
    let last = Some(strings(&storm.last.to_parameters()));
    pb::Storm { until_ms: storm.until.as_ms(), sent: storm.sent, last }
}

pub(super) fn storm_of(storm: pb::Storm) -> Decoded<Storm> {
    let last = Notification::from_parameters(&storm.last.unwrap_or_default().entries.into());
    let last = last.ok_or_else(|| missing("notification of a storm"))?;
    Ok(Storm { until: at(storm.until_ms), sent: storm.sent, last })
}

pub(super) fn report(check: &str, report: &Report) -> Wire {
    let (kind, exit_code, output) = match report.clone() {
        Report::Start => (0, None, String::new()),
        Report::Success => (1, None, String::new()),
        Report::Failure { exit_code, output } => (2, exit_code, output),
    };
    Wire::Report(pb::Report { check: check.to_owned(), kind, exit_code, output })
}

pub(super) fn report_of(wire: pb::Report) -> Decoded<Command> {
    let report = match wire.kind {
        0 => Report::Start,
        1 => Report::Success,
        2 => Report::Failure { exit_code: wire.exit_code, output: wire.output },
        other => return Err(Garbled::new("kind of a report", other)),
    };
    Ok(Command::Report { check: wire.check, report })
}

pub(super) fn secret(check: &str, hash: TokenHash) -> Wire {
    Wire::SetCheckSecret(pb::SetCheckSecret { check: check.to_owned(), hash: hash.0.to_vec() })
}

pub(super) fn secret_of(wire: pb::SetCheckSecret) -> Decoded<Command> {
    Ok(Command::SetCheckSecret { check: wire.check, hash: hash_of(&wire.hash)? })
}

pub(super) fn test(notifier: &str, job: JobId, drawn: u64) -> Wire {
    let (notifier, job) = (notifier.to_owned(), job_bytes(job));
    Wire::TestNotifier(pb::TestNotifier { notifier, job, drawn })
}

pub(super) fn test_of(wire: pb::TestNotifier) -> Decoded<Command> {
    let pb::TestNotifier { notifier, job, drawn } = wire;
    Ok(Command::TestNotifier { notifier, job: job_id(&job)?, drawn })
}
