//! Jumps of log time, and resetting it after the clocks were a year ahead.

use stint_core::{
    ActionLimits, Alarm, Alerts, Command, CronPolicy, CronReset, Firing, Grants, Limit, Line,
    Missed, NewCron, NewJob, NewJobExtra, NewToken, Passed, Rate, Refusal, Role, Rule, Slow, Span,
    Status, Stream, TickRange, TimeReset, Timestamp, TokenHash, TokenId, limits,
};

use super::cluster::{ACTION, Cluster, exit, job, new_cron, new_job, put_cron, worker};
use super::fleet::invite;
use super::notifications::watched;
use super::rules::{action, nonzero, put};

const HOUR_MS: u64 = 3_600_000;
const DAY_MS: u64 = 24 * HOUR_MS;
const YEAR_MS: u64 = 365 * DAY_MS;
const START_MS: u64 = 50 * YEAR_MS;
const NOTHING: [&str; 0] = [];

/// Returns the time `ms` after the start.
const fn at(ms: u64) -> Timestamp {
    Timestamp::from_ms(START_MS + ms)
}

fn started(mut cluster: Cluster) -> Cluster {
    cluster.now_ms = START_MS;
    cluster
}

impl Cluster {
    fn set_clocks(&mut self, ms: u64) {
        self.now_ms = at(ms).as_ms();
        self.ok(Command::Tick);
        self.check();
    }

    /// Corrects the clocks to `ms` after the start, and returns the command that resets log time to them.
    fn time_reset(&mut self, ms: u64, crons: Vec<CronReset>) -> Command {
        self.set_clocks(ms);
        Command::ResetTime(Box::new(TimeReset { from: self.state.now(), to: at(ms), crons }))
    }

    /// Resets log time, and returns the notifications.
    fn reset_time(&mut self, ms: u64) -> Vec<String> {
        let reset = self.time_reset(ms, Vec::new());
        self.notifications(reset)
    }

    /// Creates a token that is valid for `lifetime_ms` of log time.
    fn create_token(&mut self, byte: u8, lifetime_ms: u64, is_sign_in: bool) -> TokenId {
        let hash = TokenHash([byte; 32]);
        self.ok(Command::Close { hash: TokenHash([0; 32]) });
        self.ok(Command::CreateToken(Box::new(NewToken {
            user: "ann".to_owned(),
            role: Some(Role::Viewer),
            grants: Grants::default(),
            hash,
            expires_at: Some(self.state.now().plus(Span::from_ms(lifetime_ms))),
            description: String::new(),
            sign_in: is_sign_in.then_some(hash),
        })));
        TokenId::of(hash)
    }
}

#[test]
fn only_a_large_jump_delays_forgetting_a_worker() {
    for (jump_ms, delay_ms) in [(4 * DAY_MS, 0), (YEAR_MS, DAY_MS)] {
        let mut cluster = started(Cluster::fleet(&[""]));
        cluster.ok(cluster.expiry(1));
        cluster.set_clocks(4 * DAY_MS);
        let jumped_to = 4 * DAY_MS + jump_ms;
        cluster.set_clocks(jumped_to);
        if delay_ms > 0 {
            cluster.set_clocks(jumped_to + delay_ms - 1);
            assert!(cluster.state.worker(worker(1)).is_some());
            cluster.at_deadline();
        }
        assert_eq!(cluster.state.worker(worker(1)), None);
        assert_eq!(cluster.state.cleanup_time(), at(jumped_to + delay_ms));
    }
}

#[test]
fn a_sign_in_after_a_jump_drops_no_other() {
    let mut cluster = started(Cluster::with_worker(&[]));
    let earlier = cluster.create_token(1, DAY_MS, true);
    cluster.set_clocks(YEAR_MS);
    cluster.create_token(2, DAY_MS, true);
    assert!(cluster.state.token(earlier).is_some());
}

#[test]
fn a_reset_needs_log_time_to_stand_still() {
    let mut cluster = started(Cluster::with_worker(&[]));
    cluster.set_clocks(YEAR_MS);
    let outdated = cluster.time_reset(0, Vec::new());
    cluster.set_clocks(YEAR_MS + 1);
    assert_eq!(cluster.apply(outdated).reply, Err(Refusal::LogTimeChanged));
    let forward = TimeReset { from: at(YEAR_MS + 1), to: at(2 * YEAR_MS), crons: Vec::new() };
    let forward = Command::ResetTime(Box::new(forward));
    assert_eq!(cluster.apply(forward).reply, Err(Refusal::LogTimeChanged));
    let reset = cluster.time_reset(0, Vec::new());
    cluster.ok(reset.clone());
    assert_eq!((cluster.state.now(), cluster.state.time_jump()), (at(0), None));
    assert_eq!(cluster.apply(reset).reply, Err(Refusal::LogTimeChanged));
}

#[test]
fn only_delayed_jobs_wait_after_a_reset() {
    let mut cluster = started(Cluster::with_worker(&[]));
    let delayed = |number, ms| NewJob { scheduled_at: Some(at(ms)), ..new_job(number) };
    cluster.submit(delayed(1, 7 * DAY_MS));
    cluster.set_clocks(YEAR_MS);
    cluster.submit(new_job(2));
    cluster.submit(delayed(3, YEAR_MS - 50));
    cluster.submit(delayed(4, 8 * DAY_MS));
    cluster.submit(delayed(5, 2 * YEAR_MS));
    cluster.reset_time(HOUR_MS);
    cluster.submit(delayed(6, DAY_MS));
    cluster.submit(new_job(7));
    assert_eq!(cluster.claim_for(1, 10), [2, 3, 7].map(job));
    for (number, ms) in [(6, DAY_MS), (1, 7 * DAY_MS), (4, 8 * DAY_MS), (5, 2 * YEAR_MS)] {
        cluster.at_deadline();
        assert_eq!((cluster.state.now(), cluster.claim_for(1, 10)), (at(ms), vec![job(number)]));
    }
}

#[test]
fn a_running_job_keeps_its_lease_age_and_output_day() {
    let mut cluster = started(Cluster::with_worker(&[]));
    cluster.set_clocks(YEAR_MS);
    cluster.submit(NewJob { retries: Some(1), ..new_job(1) });
    let running = cluster.claim(1).remove(0);
    let (lease, epoch) = (running.lease().unwrap(), cluster.epoch(1));
    let lines = vec![Line { stream: Stream::Out, text: "a".to_owned() }].into();
    cluster.ok(Command::AppendLines {
        worker: worker(1),
        epoch,
        job: job(1),
        lease,
        first: 0,
        lines,
    });
    cluster.set_clocks(YEAR_MS + 5_000);
    cluster.reset_time(60_000);
    let after = cluster.live(job(1));
    assert_eq!((after.created_at, after.started_at()), (at(55_000), Some(at(55_000))));
    assert_eq!(after.output_day(), running.output_day());
    cluster.finish(&running, exit(1));
    assert_eq!(cluster.claim(1).remove(0).status, Status::Running);
}

#[test]
fn credentials_keep_their_lifetimes_after_a_reset() {
    let mut cluster = started(Cluster::with_worker(&[]));
    let before = cluster.create_token(1, DAY_MS, false);
    cluster.ok(invite(TokenHash([1; 32]), "", 1, at(DAY_MS).as_ms()));
    cluster.set_clocks(2 * YEAR_MS);
    let during = cluster.create_token(2, 2_000, false);
    cluster.ok(invite(TokenHash([2; 32]), "", 1, at(2 * YEAR_MS + 2_000).as_ms()));
    cluster.reset_time(HOUR_MS);
    let expected = [at(DAY_MS), at(HOUR_MS + 2_000)];
    let tokens = [before, during].map(|id| cluster.state.token(id).unwrap().expires_at.unwrap());
    assert_eq!(tokens, expected);
    assert!(cluster.state.worker_invitations().map(|it| it.expires_at).eq(expected));
}

#[test]
fn rate_limits_and_drains_keep_their_remaining_time() {
    let mut cluster = started(Cluster::with_worker(&[]));
    let rate = Some(Rate { count: nonzero(1), per: Span::from_ms(60_000), burst: None });
    let own = Limit { max_running: None, rate };
    cluster.rule([put(Rule::Limits(ACTION.into(), ActionLimits { own, ..Default::default() }))]);
    cluster.set_clocks(YEAR_MS);
    cluster.submit(new_job(1));
    cluster.submit(new_job(2));
    assert_eq!(cluster.claim_for(1, 2), [job(1)]);
    cluster.ok(Command::Drain { worker: worker(1), limit: Some(Span::from_ms(HOUR_MS)) });
    cluster.reset_time(0);
    let draining = cluster.state.worker(worker(1)).unwrap().draining.unwrap();
    assert_eq!((draining.since, draining.stops_at), (at(0), Some(at(HOUR_MS))));
    cluster.ok(Command::Resume { worker: worker(1) });
    assert_eq!(cluster.claim_for(1, 1), []);
    cluster.at_deadline();
    assert_eq!((cluster.state.now(), cluster.claim_for(1, 1)), (at(60_000), vec![job(2)]));
}

#[test]
fn a_reset_sets_false_alarms_again() {
    let mut cluster = started(watched(10));
    let (slow, expect_every) = (Slow::After(Span::from_ms(HOUR_MS)), Span::from_ms(DAY_MS));
    let alerts = Alerts { slow: Some(slow), expect_every: Some(expect_every), ..Alerts::default() };
    cluster.rule([put(Rule::Alerts(action(), alerts))]);
    cluster.submit(new_job(1));
    cluster.claim(1);
    assert_eq!(cluster.notifications_after(YEAR_MS).len(), 2);
    assert_eq!(cluster.reset_time(1_000), ["ops recovery"]);
    assert_eq!(cluster.live(job(1)).extra().alarm, Alarm::Set(at(HOUR_MS)));
    assert!(cluster.state.storms().all(|storm| storm.until <= at(61_000)));
    assert_eq!(cluster.notifications_after(HOUR_MS - 1_001), NOTHING);
    assert_eq!(cluster.notifications_after(1), ["ops slow still running after 1h"]);
    assert_eq!(cluster.notifications_after(23 * HOUR_MS), ["ops missing no success within 24h"]);
}

/// Returns a cluster whose cron ticks every second, and has skipped the ticks before 100 s and fired that one.
fn fired_ahead() -> (Cluster, CronReset) {
    let mut cluster = started(Cluster::with_worker(&[]));
    let policy = CronPolicy { missed: Missed::All, ..CronPolicy::default() };
    cluster.ok(put_cron(NewCron { anchor: at(0), next_run: at(1_000), policy, ..new_cron() }));
    cluster.set_clocks(100_000);
    let firing = Firing {
        passed: Some(Passed { last: at(99_000), count: 99 }),
        ticks: vec![at(100_000)],
        next_run: Some(at(101_000)),
        ..cluster.next_tick()
    };
    let generation = firing.generation;
    cluster.ok(Command::Fire(vec![firing]));
    let (next_run, skipped) = (Some(at(97_000)), Some(Passed { last: at(96_000), count: 96 }));
    (cluster, CronReset { generation, fired: 1, next_run, skipped, fired_early: Vec::new() })
}

#[test]
fn a_tick_that_fired_early_does_not_fire_again() {
    let (mut cluster, part) = fired_ahead();
    let in_history = vec![TickRange { first: at(98_000), last: at(98_000) }];
    let reset = cluster.time_reset(96_500, vec![CronReset { fired_early: in_history, ..part }]);
    cluster.ok(reset);
    assert_eq!(cluster.claim(1).remove(0).scheduled_time().at, at(100_000));
    let mut fired = Vec::new();
    for second in 97..=101 {
        cluster.set_clocks(second * 1_000);
        cluster.ok(Command::Fire(vec![cluster.next_tick()]));
        fired.extend(cluster.claim(1).iter().map(|_| second));
    }
    cluster.check();
    assert_eq!(fired, [97, 99, 101]);
    let skipped = cluster.state.cron(ACTION).unwrap().history.records[0];
    assert_eq!((skipped.last, skipped.count), (at(96_000), 96));
}

#[test]
fn a_reset_with_an_outdated_cron_is_refused() {
    let (mut cluster, part) = fired_ahead();
    let too_early = CronReset { next_run: Some(at(96_000)), ..part.clone() };
    for crons in [vec![], vec![CronReset { fired: 0, ..part }], vec![too_early]] {
        let reset = cluster.time_reset(96_500, crons);
        assert_eq!(cluster.apply(reset).reply, Err(Refusal::TicksChanged(ACTION.into())));
        assert_eq!(cluster.state.now(), at(100_000));
    }
}

#[test]
fn a_redate_is_limited_like_a_compaction() {
    let mut cluster = started(Cluster::with_worker(&[]));
    let jobs = vec![job(1); limits::COMPACTED_PER_ENTRY_MAX + 1];
    cluster.assert_over_limit("jobs to redate", Command::RedateJobs(jobs));
}

#[test]
fn a_delay_keeps_its_length_through_a_reset() {
    let mut cluster = started(watched(10));
    cluster.set_clocks(YEAR_MS);
    let extra = NewJobExtra { delay: Some(Span::from_ms(HOUR_MS)), ..NewJobExtra::default() };
    let new = NewJob { extra: Some(Box::new(extra)), ..new_job(1) };
    let id = new.id;
    cluster.ok(Command::Submit(new));
    cluster.reset_time(0);
    assert_eq!(cluster.state.job(id).map(|job| job.scheduled_at), Some(at(HOUR_MS)));
}
