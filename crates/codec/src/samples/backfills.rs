//! Samples of scheduled times and backfills, which need feature level 6.

use std::sync::Arc;

use stint_core::{
    Backfill, BackfillChange, BackfillCounts, BackfillId, BackfillStatus, BackfillTicks, Command,
    CronKey, Day, Firing, Generation, JobSpec, Level, NewBackfill, NewJob, Origin, Parts, Rerun,
    RunOptions, ScheduledTime, SkipReason, Timestamp,
};

use super::JOB;

const TIME: ScheduledTime = ScheduledTime {
    at: Timestamp::from_ms(9_000),
    day: Day(-1),
    previous: Some(Timestamp::from_ms(8_000)),
    is_backfill: true,
    is_period: false,
    is_trial: false,
};

fn request() -> NewBackfill {
    NewBackfill {
        id: BackfillId::from_bytes([6; 16]),
        cron: CronKey { action: "encode".into(), name: Some("weekly".into()) },
        generation: Generation(4),
        from: Day(20_000),
        to: Day(20_006),
        after: Timestamp::from_ms(7_000),
        until: Timestamp::from_ms(70_000),
        total: 63,
        rerun: Rerun::Failed,
        max_running: 3,
    }
}

pub(crate) fn commands() -> Vec<(&'static str, Command)> {
    let NewBackfill { id, cron, generation, after, until, .. } = request();
    let change = |change| Command::Backfill(Box::new(change));
    let ticks =
        BackfillTicks { id, cron: cron.clone(), after, until, ticks: vec![TIME], skipped: 5 };
    let parameters = [("shop".to_owned(), "7".to_owned())].into();
    let options = Some(Box::new(RunOptions { time: TIME, parameters, submitter: None }));
    let origin = Some(Box::new(Origin { cron: super::job().extra().cron, time: Some(TIME) }));
    let firing = Firing {
        kind: None,
        cron: cron.clone(),
        generation,
        cursor: TIME.at,
        passed: None,
        ticks: vec![TIME.at],
        has_more: false,
        next_run: None,
        day: None,
        times: vec![TIME],
    };
    vec![
        ("start", change(BackfillChange::Start(request()))),
        ("extend", change(BackfillChange::Extend(ticks))),
        ("cancel", change(BackfillChange::Cancel(cron.clone()))),
        ("run_cron", Command::RunCron { cron, job: JOB, id_sequence: 300, options }),
        (
            "retry",
            Command::Submit(NewJob { origin, ..NewJob::new(JOB, 300, JobSpec::of("encode")) }),
        ),
        ("fire", Command::Fire(vec![firing])),
    ]
}

pub(crate) fn parts() -> Parts {
    let mut job = super::job();
    job.extra_mut().scheduled = Some(TIME);
    let stopped = BackfillStatus::Stopped(SkipReason::QueueFull);
    let all = [BackfillStatus::Running, BackfillStatus::Done, BackfillStatus::Canceled, stopped];
    let backfills = all.into_iter().zip(Rerun::ALL.into_iter().cycle()).map(|(status, rerun)| {
        Arc::new(Backfill {
            request: NewBackfill { rerun, ..request() },
            started_at: Timestamp::from_ms(80_000),
            cursor: Timestamp::from_ms(10_000),
            pending: vec![TIME],
            jobs: [JOB].into(),
            counts: BackfillCounts { succeeded: 1, failed: 2, canceled: 3, skipped: 4 },
            status,
            ended_at: Some(Timestamp::from_ms(90_000)),
        })
    });
    Parts {
        level: Level::new(6),
        jobs: vec![Arc::new(job)],
        backfills: backfills.collect(),
        ..Parts::default()
    }
}
