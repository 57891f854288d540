//! Encodes scheduled times and backfills.

use stint_core::{
    Backfill, BackfillChange, BackfillCounts, BackfillStatus, BackfillTicks, CronKey, CronPeriod,
    NewBackfill, Origin, Rerun, RunOptions, ScheduledTime, TickPeriod, TimeRange,
};
use stint_proto::log::v1 as pb;

use crate::DecodeError;
use crate::convert::{from_wire, required};

record! {
    ScheduledTime => ScheduledTime { at: at_ms, day, previous: previous_ms, is_backfill, is_period, is_trial }
    Origin => JobOrigin { cron, time }
    RunOptions => RunOptions { time, parameters, submitter }
    NewBackfill => NewBackfill {
        id,
        cron: (action, name),
        generation,
        from: from_day,
        to: to_day,
        after: after_ms,
        until: until_ms,
        total,
        rerun,
        max_running,
    }
    BackfillTicks => BackfillTicks { id, cron: (action, name), after: after_ms, until: until_ms, ticks, skipped }
    Backfill => Backfill {
        request,
        started_at: started_at_ms,
        cursor: cursor_ms,
        pending,
        jobs,
        counts as BackfillCounts { succeeded, failed, canceled, skipped },
        status: (status, stop_reason),
        ended_at: ended_at_ms,
    }
    CronPeriod => CronPeriod { cron: (action, name), period }
    CronKey => CronRef { action, name }
}

oneof! {
    BackfillChange => BackfillChange.change: backfill_change::Change, "backfill change" {
        Start(new) => Start,
        Extend(ticks) => Extend,
        Cancel(cron) => Cancel,
        Forget(periods) => Forget(ForgetPeriods),
        Dismiss { cron: (action, name), range as TimeRange { after: after_ms, until: until_ms }, from: from_day, to: to_day } => Dismiss(DismissHoles),
    }
}

numbered! {
    Rerun, "rerun policy" { None = 0, Failed = 1, All = 2 }
}

convert! {
    TickPeriod => Option<pb::TickPeriod> { |period| Some(period.to_wire()), |wire| required(wire, "period") }
    ScheduledTime => Option<pb::ScheduledTime> { |time| Some(time.to_wire()), |wire| required(wire, "scheduled time") }
    NewBackfill => Option<pb::NewBackfill> { |new| Some(new.to_wire()), |wire| required(wire, "backfill request") }
    BackfillStatus => (u32, u32) {
        |status| match status {
            Self::Running => (0, 0),
            Self::Done => (1, 0),
            Self::Canceled => (2, 0),
            Self::Stopped(reason) => (3, reason.to_wire()),
        },
        |(status, reason)| match status {
            0 => Ok(Self::Running),
            1 => Ok(Self::Done),
            2 => Ok(Self::Canceled),
            3 => from_wire(reason).map(Self::Stopped),
            other => Err(DecodeError::new("backfill status", other)),
        },
    }
}
