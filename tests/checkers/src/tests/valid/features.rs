//! Extends the valid history with a batch, two dependants, and a backfill whose jobs belong to a team and read a
//! secret.

use std::num::NonZeroU32;

use stint_core::{
    After, BackfillChange, BackfillId, BackfillTicks, Command, CronId, CronKey, CronPolicy, Day,
    Declare, DeclaredChange, ExitCause, Job, NewBackfill, NewCron, NewJob, Predecessor, Rerun,
    Rule, ScheduledTime, Start, Team, Timestamp, When,
};

use super::{ACTION, EPOCH_MS, Scenario, TEAM_ACTION, id, spec};
use crate::backfills::BACKFILL_PERIOD_MS;
use crate::{BACKFILL_SCHEDULE, CallKind, CallResult, SecretRead, SecretWrite};

pub(super) fn run(scenario: &mut Scenario) {
    run_batch(scenario);
    let team = Team {
        max_running: NonZeroU32::new(2),
        max_waiting: NonZeroU32::new(2),
        ..Team::default()
    };
    let changes = vec![DeclaredChange::PutRule(Box::new(Rule::Team("web".into(), team)))];
    let revision = scenario.state.revision();
    scenario.apply(Command::Declare(Box::new(Declare { set: "teams".into(), revision, changes })));
    for (team, value) in [("web", "old"), ("web", "new"), ("data", "foreign")] {
        let (team, value, started) = (Some(team.to_owned()), Some(value.to_owned()), scenario.now);
        let write = SecretWrite { team, value, started, confirmed: Some(started) };
        scenario.history.secret_writes.push(write);
        scenario.apply(Command::Tick);
    }
    put_cron(scenario);
    start_backfill(scenario, 11, Rerun::None);
    for job in [scenario.start_run(1), scenario.start_run(1)] {
        let (lease, value) = (job.lease().unwrap_or_default(), Some("new".to_owned()));
        scenario.history.secret_reads.push(SecretRead { lease, at: scenario.now, value });
        succeed(scenario, &job);
    }
    // These jobs never start, so both successes stand and the last backfill has nothing to do.
    start_backfill(scenario, 12, Rerun::All);
    scenario.apply(Command::Backfill(Box::new(BackfillChange::Cancel(TEAM_ACTION.into()))));
    start_backfill(scenario, 13, Rerun::None);
    scenario.apply(Command::DeleteCron { cron: TEAM_ACTION.into(), undecided: None });
}

fn succeed(scenario: &mut Scenario, job: &Job) {
    scenario.finish(1, job.id, job.lease().unwrap_or_default(), ExitCause::Own);
}

/// Runs the jobs 5 and 6 of a batch, and then job 7. Job 8 is skipped, because job 5 does not fail.
fn run_batch(scenario: &mut Scenario) {
    let (sequence, keys) = (scenario.state.sequence(), [(5, "bob-1.0"), (6, "bob-1.1")]);
    let jobs = keys.map(|(number, key)| NewJob::new(id(number), sequence, spec(ACTION, Some(key))));
    scenario.apply(Command::SubmitAll(jobs.into()));
    let now = scenario.now;
    for (number, key) in keys {
        scenario.now = now;
        scenario.call(id(number), CallKind::Submit(key.to_owned()), CallResult::Success(None));
    }
    scenario.history.batches.push(keys.map(|(_, key)| key.to_owned()).into());
    for (number, when) in [(7, When::Success), (8, When::Failure)] {
        let after = After { jobs: vec![Predecessor { job: id(5), conclusion: None }], when };
        let start = Some(Box::new(Start::After(after)));
        let new = NewJob { start, ..NewJob::new(id(number), sequence, spec(ACTION, None)) };
        scenario.apply(Command::Submit(new));
    }
    for _ in 0..3 {
        let job = scenario.start_run(1);
        succeed(scenario, &job);
    }
}

const LAST_TICK: u64 = EPOCH_MS / BACKFILL_PERIOD_MS;

fn tick(number: u64) -> Timestamp {
    Timestamp::from_ms(number * BACKFILL_PERIOD_MS)
}

fn put_cron(scenario: &mut Scenario) {
    scenario.apply(Command::PutCron(Box::new(NewCron {
        id: CronId::from_bytes([10; 16]),
        name: None,
        set: None,
        paused: None,
        spec: spec(TEAM_ACTION, None),
        retries: None,
        schedule: BACKFILL_SCHEDULE.to_owned(),
        time_zone: None,
        policy: CronPolicy::default(),
        anchor: scenario.time(),
        next_run: tick(LAST_TICK + 1),
        undecided: None,
    })));
}

/// Backfills the two ticks of the current day, both at once.
fn start_backfill(scenario: &mut Scenario, number: u8, rerun: Rerun) {
    let (after, until, cron) = (tick(LAST_TICK - 2), scenario.time(), CronKey::from(TEAM_ACTION));
    let id = BackfillId::from_bytes([number; 16]);
    let start = BackfillChange::Start(NewBackfill {
        id,
        cron: cron.clone(),
        generation: scenario.state.cron(TEAM_ACTION).expect("the cron exists").generation,
        from: Day::utc(until),
        to: Day::utc(until),
        after,
        until,
        total: 2,
        rerun,
        max_running: 2,
    });
    let period = |number: u64| ScheduledTime {
        previous: Some(tick(number - 1)),
        ..ScheduledTime::utc(tick(number))
    };
    let ticks = [LAST_TICK - 1, LAST_TICK].map(period).into();
    let extend =
        BackfillChange::Extend(BackfillTicks { id, cron, after, until, ticks, skipped: 0 });
    for change in [start, extend] {
        scenario.apply(Command::Backfill(Box::new(change)));
    }
}
