//! Encodes a worker's saturation, in the log and in checkpoints.

use std::sync::Arc;

use stint_core::{Bottleneck, Command, Epoch, Saturated, Saturation, WorkerId};
use stint_proto::log::v1 as pb;
use stint_proto::log::v1::proposal::Command as Wire;

use super::{DecodeError, Decoded, at, missing, worker_id};

pub(super) fn command(worker: WorkerId, epoch: Epoch, report: Option<&Saturation>) -> Wire {
    let (worker, epoch, report) = (worker.get(), epoch.0, report.map(saturation));
    Wire::ReportSaturation(pb::ReportSaturation { worker, epoch, report })
}

pub(super) fn command_of(command: pb::ReportSaturation) -> Decoded<Command> {
    Ok(Command::ReportSaturation {
        worker: worker_id(command.worker)?,
        epoch: Epoch(command.epoch),
        report: command.report.map(saturation_of).transpose()?,
    })
}

pub(super) fn saturated(saturated: &Saturated) -> pb::Saturated {
    pb::Saturated {
        report: Some(saturation(&saturated.report)),
        since_ms: saturated.since.as_ms(),
        until_ms: saturated.until.as_ms(),
    }
}

pub(super) fn saturated_of(saturated: pb::Saturated) -> Decoded<Arc<Saturated>> {
    let report = saturation_of(saturated.report.ok_or_else(|| missing("saturation"))?)?;
    Ok(Arc::new(Saturated { report, since: at(saturated.since_ms), until: at(saturated.until_ms) }))
}

fn saturation(report: &Saturation) -> pb::Saturation {
    let bottleneck = match report.bottleneck {
        Bottleneck::Cpu => 0,
        Bottleneck::Memory => 1,
        Bottleneck::Io => 2,
        Bottleneck::Renewals => 3,
    };
    pb::Saturation { bottleneck, oversized: report.oversized.iter().cloned().collect() }
}

fn saturation_of(report: pb::Saturation) -> Decoded<Saturation> {
    let bottleneck = match report.bottleneck {
        0 => Bottleneck::Cpu,
        1 => Bottleneck::Memory,
        2 => Bottleneck::Io,
        3 => Bottleneck::Renewals,
        other => return Err(DecodeError::new("worker bottleneck", other)),
    };
    Ok(Saturation { bottleneck, oversized: report.oversized.into_iter().collect() })
}

#[cfg(test)]
mod tests {
    use stint_core::{Level, Timestamp};

    use super::super::{decode_proposal, encode_command, level_of, stamp};
    use super::*;

    #[test]
    fn a_report_survives_the_log_and_a_checkpoint() {
        let (worker, now) = (WorkerId::new(1).unwrap(), Timestamp::from_ms(5));
        let all = [Bottleneck::Cpu, Bottleneck::Memory, Bottleneck::Io, Bottleneck::Renewals];
        let reports =
            all.map(|bottleneck| Saturation { bottleneck, oversized: ["a".into()].into() });
        for report in reports.iter().cloned().map(Some).chain([None]) {
            let command = Command::ReportSaturation { worker, epoch: Epoch(2), report };
            let bytes = stamp(now, &encode_command(&command));
            assert_eq!(level_of(&bytes), Ok(Level::SIXTH));
            assert_eq!(decode_proposal(&bytes), Ok((now, command)));
        }
        for report in reports {
            let kept = Saturated { report, since: now, until: Timestamp::from_ms(9) };
            assert_eq!(saturated_of(saturated(&kept)), Ok(Arc::new(kept)));
        }
    }
}
