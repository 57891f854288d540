//! Encodes the health of actions, schedules and checks, check reports, and notification storms.

use std::collections::BTreeMap;

use stint_core::{
    Alarm, CheckRun, Failing, Health, LastRun, Notification, Report, Storm, Timestamp, WorkerId,
};
use stint_proto::log::v1 as pb;

use crate::convert::{or_default, required};
use crate::{DecodeError, missing};

record! {
    Health => Health {
        subject,
        last,
        last_success: last_success_ms,
        failing,
        missing,
        started_at: started_at_ms,
        slow,
        secret,
        runs,
        workers,
        durations: durations_ms,
        long_runs,
    }
    LastRun => LastRun { job, at: at_ms, status, exit_code }
    Failing => Failing { since: since_ms, count, last, line }
    CheckRun => CheckRun { id, started_at: started_at_ms }
    (WorkerId, Alarm) => WorkerAlarm (worker, alarm)
    Storm => Storm { until: until_ms, sent, last, is_of_changes }
}

convert! {
    LastRun => Option<pb::LastRun> { |run| Some(run.to_wire()), |wire| required(wire, "last failure") }
    BTreeMap<String, String> => pb::StringMap { |map| pb::StringMap { entries: map.clone(), encodings: BTreeMap::new() }, |wire| Ok(wire.entries) }
    Notification => Option<pb::StringMap> {
        |notification| notification.to_parameters().to_wire(),
        |wire| Self::from_parameters(&or_default(wire)?).ok_or_else(|| missing("storm notification")),
    }
    Alarm => Option<pb::Alarm> {
        |alarm| match alarm {
            Self::Off => None,
            Self::Set(at) => Some(pb::Alarm { at_ms: at.as_ms(), is_raised: false }),
            Self::Raised(at) => Some(pb::Alarm { at_ms: at.as_ms(), is_raised: true }),
        },
        |wire| Ok(match wire {
            None => Self::Off,
            Some(pb::Alarm { at_ms, is_raised: false }) => Self::Set(Timestamp::from_ms(at_ms)),
            Some(pb::Alarm { at_ms, is_raised: true }) => Self::Raised(Timestamp::from_ms(at_ms)),
        }),
    }
    Report => (u32, Option<i32>, String) {
        |report| match report {
            Self::Start => (0, None, String::new()),
            Self::Success => (1, None, String::new()),
            Self::Failure { exit_code, output } => (2, *exit_code, output.clone()),
        },
        |(kind, exit_code, output)| match kind {
            0 => Ok(Self::Start),
            1 => Ok(Self::Success),
            2 => Ok(Self::Failure { exit_code, output }),
            other => Err(DecodeError::new("report kind", other)),
        },
    }
}

#[cfg(test)]
mod tests {
    use stint_core::{ClusterAlerts, Command, Occasion, Rule, Span, Subject};

    use super::*;
    use crate::{at, decode_proposal, encode_command, round_trip, stamp};

    #[test]
    fn level_six_alerts_round_trip() {
        let report =
            Command::Report { check: "a".into(), report: Report::Start, run: Some("b".into()) };
        for command in [report, Command::ReportConditions([("a".into(), "b".into())].into())] {
            let bytes = stamp(at(5), &encode_command(&command));
            assert_eq!(decode_proposal(&bytes), Ok((at(5), command)));
        }
        let subject = Subject::Condition("a".into());
        let kept = Health {
            runs: vec![CheckRun { id: Some("b".into()), started_at: at(1) }],
            workers: [(WorkerId::new(1).unwrap(), Alarm::Raised(at(2)))].into(),
            ..Health::new(subject.clone())
        };
        round_trip::<_, pb::Health>(&kept);
        let last = Notification::new(Occasion::Failure, subject, at(3));
        let last = Notification { host: stint_core::Detail::verbatim("db1"), ..last };
        let kept = Storm { until: at(4), sent: 1, last, is_of_changes: true };
        round_trip::<_, pb::Storm>(&kept);
        let kept = Rule::Cluster(ClusterAlerts {
            notify: ["ops".into()].into(),
            grace: Span::from_ms(1),
            heartbeat: Some("{secret:url}".into()),
            heartbeat_every: Span::from_ms(2),
        });
        round_trip::<_, pb::Rule>(&kept);
    }
}
