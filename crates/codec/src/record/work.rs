//! Encodes workers, and the commands that they send.

use stint_core::{
    Bottleneck, Claims, Compaction, Disconnect, DisconnectedRun, Draining, Epoch, Exit, ExitCause,
    Fencing, Finished, JobId, LeaseId, Offer, Previous, Profile, Registration, ReserveUse,
    Retention, Saturated, Saturation, Span, Worker, WorkerId, WorkerStatus,
};
use stint_proto::log::v1 as pb;

use crate::convert::{from_wire, required};

record! {
    Worker => Worker {
        id,
        epoch,
        incarnation,
        status,
        is_confirmed,
        actions: (actions, offers),
        // Restored later from a chunk.
        declared = None,
        offer_number,
        capacity_declared,
        capacity_set,
        capacity_in_use,
        runs,
        ttl: ttl_ms,
        inherited_up_to,
        claims as Claims { applied: claims_applied, at_last_timeout: claims_at_last_timeout },
        profile,
        remote: machine,
        saturated,
        renewal,
        heartbeat_expiration: heartbeat_expiration_ms,
        draining,
    }
    Registration => Register {
        worker,
        incarnation,
        capacity,
        actions: (actions, offers),
        ttl: ttl_ms,
        previous as Previous { epoch: previous_epoch, recorded_epoch, recorded_claims },
        profile,
    }
    Offer => Offer { worker, epoch, number, capacity, actions: (actions, offers), declared, profile }
    Profile => Profile { labels, runs_max, version, warnings, place, keeps_runs, unable, level, reserves, fencing }
    ReserveUse => ReserveUse { team, reserve, used, limit }
    Compaction => Compact { worker, epoch, job, lease, by as Retention { to_keep, max_age: max_age_ms }, jobs }
    Finished => Finished { job, lease, exit, result, result_encoding, usage, output, error_line }
    DisconnectedRun => DisconnectedRun { job, lease, renewal }
    Draining => Draining { since: since_ms, stops_at: stops_at_ms }
    Saturation => Saturation { bottleneck, oversized }
    Saturated => Saturated { report, since: since_ms, until: until_ms }
    (WorkerId, Epoch) => WorkerRef (worker, epoch)
    (JobId, LeaseId) => Run (job, lease)
}

numbered! {
    Fencing, "fencing" { Unknown = 0, Namespace = 1, Guardian = 2, Failed = 3 }
    WorkerStatus, "worker status" { Running = 0, Dead = 1, Shutdown = 2 }
    Bottleneck, "worker bottleneck" { Cpu = 0, Memory = 1, Io = 2, Renewals = 3 }
}

oneof! {
    Disconnect => Disconnect.command: disconnect::Command, "disconnect command" {
        Reconnect { worker, epoch } => Reconnect(WorkerRef),
        Expire(run) => Expire,
        ConfirmOff { worker } => ConfirmOff,
    }
}

tagged! {
    ExitCause => Exit by wire.cause, "exit cause" {
        1 => Canceled {},
        2 => Deadline {},
        3 => Shutdown {},
        5 => LeaseLost {},
        6 => Unstarted {},
        7 => Interrupted {},
    }
    encode {
        Self::Own => pb::Exit::default(),
        Self::AskedToWait(span) => pb::Exit { wait_ms: Some(span.as_ms()), ..pb::Exit::default() },
        Self::NoRetry => pb::Exit { is_final: true, ..pb::Exit::default() },
        Self::RetryAfter(span) => pb::Exit { retry_after_ms: Some(span.as_ms()), ..pb::Exit::default() },
        Self::HoldKey(span) => pb::Exit { retry_after_ms: Some(span.as_ms()), holds_key: true, ..pb::Exit::default() },
        Self::Snooze(span) => pb::Exit { snooze_ms: Some(span.as_ms()), ..pb::Exit::default() },
        Self::CouldNotStart(reason) => pb::Exit { cause: 4, reason: reason.clone(), ..pb::Exit::default() },
        Self::BadResult(reason) => pb::Exit { cause: 4, reason: reason.clone(), is_final: true, ..pb::Exit::default() },
    }
    decode {
        0 if wire.is_final => Ok(Self::NoRetry),
        0 => Ok(match (wire.snooze_ms, wire.retry_after_ms, wire.wait_ms) {
            (Some(ms), _, _) => Self::Snooze(Span::from_ms(ms)),
            (None, Some(ms), _) if wire.holds_key => Self::HoldKey(Span::from_ms(ms)),
            (None, Some(ms), _) => Self::RetryAfter(Span::from_ms(ms)),
            (None, None, Some(ms)) => Self::AskedToWait(Span::from_ms(ms)),
            (None, None, None) => Self::Own,
        }),
        4 if wire.is_final => Ok(Self::BadResult(wire.reason)),
        4 => Ok(Self::CouldNotStart(wire.reason)),
    }
}

convert! {
    Saturation => Option<pb::Saturation> { |report| Some(report.to_wire()), |wire| required(wire, "saturation") }
    Exit => Option<pb::Exit> { |exit| Some(exit.to_wire()), |wire| required(wire, "exit") }
    Exit => pb::Exit {
        |Self { cause, code, signal }| pb::Exit { code: *code, signal: *signal, ..cause.to_wire() },
        |wire| Ok(Self { code: wire.code, signal: wire.signal, cause: from_wire(wire)? }),
    }
}

#[cfg(test)]
mod tests {
    use stint_core::{Command, Timestamp};

    use super::*;
    use crate::{decode_proposal, encode_command, round_trip, stamp};

    #[test]
    fn saturation_survives_the_log_and_a_checkpoint() {
        let (worker, now) = (WorkerId::new(1).unwrap(), Timestamp::from_ms(5));
        let all = [Bottleneck::Cpu, Bottleneck::Memory, Bottleneck::Io, Bottleneck::Renewals];
        let reports =
            all.map(|bottleneck| Saturation { bottleneck, oversized: ["a".into()].into() });
        for report in reports.iter().cloned().map(Some).chain([None]) {
            let command = Command::ReportSaturation { worker, epoch: Epoch(2), report };
            let bytes = stamp(now, &encode_command(&command));
            assert_eq!(decode_proposal(&bytes), Ok((now, command)));
        }
        for report in reports {
            let kept = Saturated { report, since: now, until: Timestamp::from_ms(9) };
            round_trip::<_, pb::Saturated>(&kept);
        }
    }
}
