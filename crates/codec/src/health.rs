//! Encodes the health of actions, schedules and checks, check reports, and notification storms.

use std::collections::BTreeMap;

use stint_core::{
    CheckRun, Command, Failing, Health, JobId, LastRun, Notification, Report, RuleKey, Storm,
    Timestamp, TokenHash,
};
use stint_proto::log::v1 as pb;
use stint_proto::log::v1::proposal::Command as Wire;

use super::job::{alarm, alarm_of, status, status_of};
use super::token::hash_of;
use super::{
    DecodeError, Decoded, at, job_bytes, job_id, missing, optional_job_id, rule, strings, worker_id,
};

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
        runs: health.runs.iter().map(check_run).collect(),
        workers: health
            .workers
            .iter()
            .map(|(id, due)| pb::WorkerAlarm { worker: id.get(), alarm: alarm(*due) })
            .collect(),
    }
}

fn check_run(run: &CheckRun) -> pb::CheckRun {
    pb::CheckRun { id: run.id.clone(), started_at_ms: run.started_at.as_ms() }
}

pub(super) fn health_of(health: pb::Health) -> Decoded<Health> {
    let RuleKey::Alerts(subject) = rule::key_of(health.subject)? else {
        return Err(missing("action, schedule or check"));
    };
    let runs = health.runs.into_iter();
    let workers = health.workers.into_iter();
    let workers = workers.map(|one| Ok((worker_id(one.worker)?, alarm_of(one.alarm))));
    Ok(Health {
        runs: runs.map(|run| CheckRun { id: run.id, started_at: at(run.started_at_ms) }).collect(),
        workers: workers.collect::<Decoded<_>>()?,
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
    let line = optional_job_id(&failing.line)?;
    Ok(Failing { since: at(failing.since_ms), count: failing.count, last, line })
}

fn run(run: LastRun) -> pb::LastRun {
    let job = run.job.map(job_bytes).unwrap_or_default();
    pb::LastRun { job, at_ms: run.at.as_ms(), status: status(run.status), exit_code: run.exit_code }
}

fn run_of(run: &pb::LastRun) -> Decoded<LastRun> {
    let (job, status) = (optional_job_id(&run.job)?, status_of(run.status)?);
    Ok(LastRun { job, at: at(run.at_ms), status, exit_code: run.exit_code })
}

pub(super) fn storm(storm: &Storm) -> pb::Storm {
    let last = Some(strings(&storm.last.to_parameters()));
    pb::Storm {
        until_ms: storm.until.as_ms(),
        sent: storm.sent,
        last,
        is_of_changes: storm.is_of_changes,
    }
}

pub(super) fn storm_of(storm: pb::Storm) -> Decoded<Storm> {
    let last = Notification::from_parameters(&storm.last.unwrap_or_default().entries.into());
    let last = last.ok_or_else(|| missing("storm notification"))?;
    Ok(Storm {
        until: at(storm.until_ms),
        sent: storm.sent,
        last,
        is_of_changes: storm.is_of_changes,
    })
}

pub(super) fn report(check: &str, report: &Report, run: Option<String>) -> Wire {
    let (kind, exit_code, output) = match report.clone() {
        Report::Start => (0, None, String::new()),
        Report::Success => (1, None, String::new()),
        Report::Failure { exit_code, output } => (2, exit_code, output),
    };
    Wire::Report(pb::Report { check: check.to_owned(), kind, exit_code, output, run })
}

pub(super) fn report_of(wire: pb::Report) -> Decoded<Command> {
    let report = match wire.kind {
        0 => Report::Start,
        1 => Report::Success,
        2 => Report::Failure { exit_code: wire.exit_code, output: wire.output },
        other => return Err(DecodeError::new("report kind", other)),
    };
    Ok(Command::Report { check: wire.check, report, run: wire.run })
}

pub(super) fn conditions(all: &BTreeMap<String, String>) -> Wire {
    Wire::ReportConditions(strings(&all.clone().into()))
}

pub(super) fn secret(check: &str, hash: TokenHash) -> Wire {
    Wire::SetCheckSecret(pb::SetCheckSecret { check: check.to_owned(), hash: hash.0.to_vec() })
}

pub(super) fn secret_of(wire: pb::SetCheckSecret) -> Decoded<Command> {
    Ok(Command::SetCheckSecret { check: wire.check, hash: hash_of(&wire.hash)? })
}

pub(super) fn test(notifier: &str, job: JobId, id_sequence: u64) -> Wire {
    let (notifier, job) = (notifier.to_owned(), job_bytes(job));
    Wire::TestNotifier(pb::TestNotifier { notifier, job, drawn: id_sequence })
}

pub(super) fn test_of(wire: pb::TestNotifier) -> Decoded<Command> {
    let pb::TestNotifier { notifier, job, drawn: id_sequence } = wire;
    Ok(Command::TestNotifier { notifier, job: job_id(&job)?, id_sequence })
}

#[cfg(test)]
mod tests {
    use stint_core::{Alarm, ClusterAlerts, Level, Occasion, Rule, Span, Subject, WorkerId};

    use super::super::{decode_proposal, encode_command, level_of, stamp};
    use super::*;

    #[test]
    fn level_six_alerts_round_trip() {
        let report =
            Command::Report { check: "a".into(), report: Report::Start, run: Some("b".into()) };
        for command in [report, Command::ReportConditions([("a".into(), "b".into())].into())] {
            let bytes = stamp(at(5), &encode_command(&command));
            assert_eq!(level_of(&bytes), Ok(Level::SIXTH));
            assert_eq!(decode_proposal(&bytes), Ok((at(5), command)));
        }
        let subject = Subject::Condition("a".into());
        let kept = Health {
            runs: vec![CheckRun { id: Some("b".into()), started_at: at(1) }],
            workers: [(WorkerId::new(1).unwrap(), Alarm::Raised(at(2)))].into(),
            ..Health::new(subject.clone())
        };
        assert_eq!(health_of(health(&kept)), Ok(kept));
        let last = Notification::new(Occasion::Failure, subject, at(3));
        let last = Notification { host: "db1".into(), ..last };
        let kept = Storm { until: at(4), sent: 1, last, is_of_changes: true };
        assert_eq!(storm_of(storm(&kept)), Ok(kept));
        let kept = Rule::Cluster(ClusterAlerts {
            notify: ["ops".into()].into(),
            grace: Span::from_ms(1),
            heartbeat: Some("{secret:url}".into()),
            heartbeat_every: Span::from_ms(2),
        });
        assert_eq!(rule::rule_of(rule::rule("", &kept)).unwrap().rule, kept);
    }
}
