//! Encodes crons: their commands, their checkpoint records and their due ticks.

use stint_core::{
    Cron, CronKey, CronKind, CronPolicy, Firing, Holes, Missed, NewCron, Overlap, Passed, Pause,
    PeriodOutcome, Periods, Shift, Skip, SkipReason, TickCounts, TickHistory, TickOutcome,
    TickPeriod, TickRecord, TimeRange,
};
use stint_proto::log::v1 as pb;

use crate::convert::{Format, from_wire, or_default, required, unless_default};

record! {
    NewCron => PutCron {
        id: cron,
        name,
        set,
        paused,
        spec,
        retries: (retries, no_retries) with RETRIES,
        schedule,
        time_zone,
        policy,
        anchor: anchor_ms,
        next_run: next_run_ms,
        undecided,
    }
    Cron => Cron {
        id,
        generation,
        name,
        set,
        spec,
        retries: (retries, no_retries) with RETRIES,
        schedule,
        time_zone,
        policy,
        anchor: anchor_ms,
        jitter_hash,
        last_tick: last_tick_ms,
        next_run: next_run_ms,
        pause,
        history as TickHistory {
            records: ticks,
            counts as TickCounts { fired, skipped },
            fired_early,
            held,
            periods as Periods { all: periods, is_by_date, end: periods_end_ms, holes, kind },
        },
    }
    Firing => Firing {
        cron: (action, name),
        generation,
        cursor: mark_ms,
        passed,
        ticks: ticks_ms,
        has_more,
        next_run: next_run_ms,
        day,
        times,
        kind,
    }
    CronPolicy => CronPolicy { missed, window, overlap, jitter, except, only, shift, expires, everywhere, starts, ends, every }
    TickRecord => TickRecord { first: first_ms, last: last_ms, count, at: at_ms, fate: (reason, job), worker }
    TickPeriod => TickPeriod { after: after_ms, until: until_ms, day, days, outcome, is_hole, has_failed, repeats_success }
    TimeRange => TimeRange { after: after_ms, until: until_ms }
    Pause => Pause { from: from_ms, until: until_ms, is_declared }
    Passed => Passed { last: last_ms, count }
}

numbered! {
    PeriodOutcome, "period outcome" { Succeeded = 0, Failed = 1, Canceled = 2, Unfinished = 3, Skipped = 4 }
    Missed, "missed tick policy" { Auto = 0, Skip = 1, All = 2, One = 3 }
    CronKind, "kind of schedule" { Latest = 0, Periods = 1, Dates = 2 }
    Shift, "shift" { Next = 0, Previous = 1 }
    Overlap, "overlap policy" { Auto = 0, Skip = 1, Replace = 2, Wait = 3, Allow = 4 }
    // Numbers start at 1, because 0 means that the tick created a job.
    SkipReason, "skip reason" {
        Missed = 1,
        Paused = 2,
        Maintenance = 24,
        TooMany = 3,
        Overlap = 4,
        QueueFull = 5,
        NoSuchAction = 6,
        TooManyShapes = 7,
        TooManyParameters = 8,
        Replaced = 9,
        Deleted = 10,
        BadParameters = 11,
        Calendar = 12,
        WorkerGone = 13,
        WorkerDraining = 14,
        NoWorker = 15,
        FiredEarly = 16,
        Expired = 17,
        Merged = 25,
        Covered = 26,
    }
}

/// A cron's retry count. Zero means unset unless the flag is set, because older versions had no flag.
const RETRIES: Format<Option<u32>, (u32, bool)> = Format {
    encode: |retries| (retries.unwrap_or(0), *retries == Some(0)),
    decode: |(count, is_zero)| Ok((count > 0 || is_zero).then_some(count)),
};

convert! {
    Holes => Vec<pb::TimeRange> { |holes| holes.all.to_wire(), |wire| Ok(Self { all: from_wire(wire)? }) }
    CronKey => (String, String) {
        |Self { action, name }| (action.to_wire(), name.to_wire()),
        |(action, name)| Ok(Self { action: from_wire(action)?, name: from_wire(name)? }),
    }
    /// The default is omitted, which matches crons stored before policies existed.
    CronPolicy => Option<pb::CronPolicy> { |policy| unless_default(policy), |wire| or_default(wire) }
    TickOutcome => (u32, Option<Vec<u8>>) {
        |outcome| match outcome {
            Self::Fired(job) => (0, Some(job.to_wire())),
            Self::Skipped(Skip { reason, job }) => (reason.to_wire(), job.to_wire()),
        },
        |(reason, job)| Ok(match reason {
            0 => Self::Fired(required(job, "tick job")?),
            _ => Self::Skipped(Skip { reason: from_wire(reason)?, job: from_wire(job)? }),
        }),
    }
}
