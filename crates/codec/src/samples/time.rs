//! Samples of jumps and resets of log time, which need feature level 7.

use std::sync::Arc;

use stint_core::{
    Command, CronReset, Generation, Level, Parts, Passed, SkipReason, TickRange, TimeJump,
    TimeReset, Timestamp,
};

use super::JOB;

const FROM: Timestamp = Timestamp::from_ms(90_000);
const TO: Timestamp = Timestamp::from_ms(7_000);
const EARLY: TickRange = TickRange { first: Timestamp::from_ms(80_000), last: FROM };

pub(crate) fn commands() -> Vec<(&'static str, Command)> {
    let cron = CronReset {
        generation: Generation(4),
        fired: 11,
        next_run: Some(Timestamp::from_ms(8_000)),
        skipped: Some(Passed { last: TO, count: 2 }),
        fired_early: vec![EARLY],
    };
    let reset = TimeReset { from: FROM, to: TO, crons: vec![cron] };
    vec![("reset", Command::ResetTime(Box::new(reset))), ("redate", Command::RedateJobs(vec![JOB]))]
}

pub(crate) fn parts() -> Parts {
    let mut job = super::job();
    job.extra_mut().first_day = Some(20_812);
    let mut cron = super::machines::cron();
    cron.history.fired_early = vec![EARLY];
    cron.history.counts.skipped.insert(SkipReason::FiredEarly, 3);
    Parts {
        level: Level::new(7),
        time_jump: Some(TimeJump { from: TO, to: FROM }),
        jobs: vec![Arc::new(job)],
        crons: vec![Arc::new(cron)],
        ..Parts::default()
    }
}
