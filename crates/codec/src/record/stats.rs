//! Encodes resource use, progress, and the statistics of actions and schedules.

use prost::Message as _;
use stint_core::{
    Exemption, FinishedRun, Histogram, LongRun, Period, Progress, ReportedProgress, Slow, Span,
    Stats, Usage,
};
use stint_proto::log::v1 as pb;

use crate::convert::{Convert, Format, from_wire, or_default, unless_default};
use crate::{Decoded, decode};

/// Encodes the statistics of an action or schedule.
pub fn encode_stats(stats: &Stats) -> Vec<u8> {
    Convert::<pb::Stats>::to_wire(stats).encode_to_vec()
}

/// Decodes the statistics of an action or schedule.
pub fn decode_stats(bytes: &[u8]) -> Decoded<Stats> {
    from_wire(decode::<pb::Stats>("statistics", bytes)?)
}

record! {
    Usage => Usage { cpu_us, peak_memory_bytes, read_bytes, written_bytes }
    Progress => Progress { percent, message, awaits_background }
    LongRun => LongRun { due_at: due_at_ms, duration: duration_ms }
    Exemption => Exemption { max, first_runs_max }
    ReportedProgress => ReportedProgress { progress, at: at_ms }
    Stats => Stats { index, runs, hours, days }
    FinishedRun => FinishedRun { job, status, finished_at: finished_at_ms, duration: duration_ms, wait: wait_ms, usage }
    Period => Period {
        start: start_ms,
        runs,
        failures,
        canceled,
        duration_ms,
        wait_ms,
        peak_memory_bytes,
        cpu_us,
        read_bytes,
        written_bytes,
    }
    Histogram => Histogram { bins: (bins, counts) with BINS, min, max }
}

/// The bins of a histogram as two packed lists.
type Bins = Format<Vec<(u32, u64)>, (Vec<u32>, Vec<u64>)>;

const BINS: Bins = Format {
    encode: |bins| bins.iter().copied().unzip(),
    decode: |(bins, counts)| Ok(bins.into_iter().zip(counts).collect()),
};

/// A fixed `slow`, and a flag that is set instead for `auto`.
pub(super) const SLOW: Format<Option<Slow>, (Option<u64>, bool)> = Format {
    encode: |slow| match slow {
        Some(Slow::After(span)) => (Some(span.as_ms()), false),
        Some(Slow::Auto) => (None, true),
        None => (None, false),
    },
    decode: |(ms, is_auto)| {
        Ok(ms.map(Span::from_ms).map(Slow::After).or(is_auto.then_some(Slow::Auto)))
    },
};

convert! {
    Exemption => Option<pb::Exemption> { |exemption| Some(exemption.to_wire()), |wire| or_default(wire) }
    Progress => Option<pb::Progress> { |progress| Some(progress.to_wire()), |wire| or_default(wire) }
    Histogram => Option<pb::Histogram> { |histogram| unless_default(histogram), |wire| or_default(wire) }
}

#[cfg(test)]
mod tests {
    use stint_core::{Alerts, Command, Epoch, Health, LeaseId, Rule, Status, Subject, WorkerId};

    use super::*;
    use crate::{at, decode_proposal, encode_command, round_trip, samples, stamp};

    const USAGE: Usage = Usage { cpu_us: 1, peak_memory_bytes: 2, read_bytes: 3, written_bytes: 4 };

    #[test]
    fn progress_and_usage_need_level_six() {
        let progress = Progress { percent: Some(0), message: "a".into(), awaits_background: false };
        let (worker, epoch) = (WorkerId::new(1).unwrap(), Epoch(2));
        let report = Command::ReportProgress {
            worker,
            epoch,
            job: samples::JOB,
            lease: LeaseId(3),
            progress,
        };
        let mut finish = samples::commands()
            .into_iter()
            .find(|one| matches!(one, Command::Finish { .. }))
            .unwrap();
        if let Command::Finish { runs, .. } = &mut finish {
            runs[0].usage = Some(USAGE);
        }
        for command in [report, finish] {
            let bytes = stamp(at(5), &encode_command(&command));
            assert_eq!(decode_proposal(&bytes), Ok((at(5), command)));
        }
    }

    #[test]
    fn measurements_survive_a_checkpoint() {
        let mut job = samples::job();
        job.extra_mut().attempts[0].usage = Some(USAGE);
        job.extra_mut().attempts[0].host = "web1".to_owned();
        job.extra_mut().progress =
            Some(ReportedProgress { progress: Progress::default(), at: at(1) }.into());
        round_trip::<_, pb::Job>(&job);
        let subject = Subject::Action("a".into());
        let durations = vec![Span::from_ms(1), Span::from_ms(2)];
        let long_runs = vec![LongRun { due_at: at(3), duration: Span::from_ms(4) }];
        round_trip::<_, pb::Health>(&Health {
            durations,
            long_runs,
            ..Health::new(subject.clone())
        });
        let alerts = Alerts { slow: Some(Slow::Auto), ..Alerts::default() };
        round_trip::<_, pb::Rule>(&Rule::Alerts(subject, alerts));
    }

    #[test]
    fn statistics_round_trip() {
        let mut stats = Stats { index: 9, ..Stats::default() };
        for ms in [0, 70, 4_000_000] {
            let (duration, usage) = (Some(Span::from_ms(ms)), Some(USAGE));
            stats.add(&FinishedRun {
                job: samples::JOB,
                status: Status::Error,
                finished_at: at(ms),
                duration,
                wait: None,
                usage,
            });
        }
        assert_eq!(decode_stats(&encode_stats(&stats)), Ok(stats));
    }
}
