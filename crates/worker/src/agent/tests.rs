//! Tests of the agent's handling of single events.

use std::sync::Arc;
use std::time::Duration;

use stint_core::{Epoch, Exit, ExitCause, JobId, Refusal, Reply, SeriesPlace};
use stint_guardian::Boottime;
use stint_guardian::wire::Order;
use tempfile::TempDir;
use tokio::sync::watch;

use super::proposals::Proposal;
use super::*;
use crate::host::guardian::Program;
use crate::host::orphans::RunRecords;
use crate::limits::{DRAIN_GRACE, LEAVE_TIMEOUT, RESULT_DELAY_MAX, SERIES_HOLD_MAX, SHORT_RUN_MAX};
use crate::run::lease::Lease;
use crate::run::orders::Orders;
use crate::testing::{job, link, received_orders, replica};

const RUN_ID: RunId = RunId { lease: LeaseId(7), job: JobId::from_bytes([7; 16]) };
const LONG: Duration = Duration::from_mins(10);

/// An agent in epoch 1 that receives events only from the test.
struct Fixture {
    _dir: TempDir,
    agent: Agent,
    _shutdown: oneshot::Sender<()>,
}

async fn fixture() -> Fixture {
    let (dir, replica) = replica().await;
    let records = Arc::new(RunRecords::open(dir.path()).unwrap());
    let lease = Arc::new(Lease::new().unwrap());
    let program = Arc::new(Program::find());
    let (shutdown, asked) = oneshot::channel();
    let mut config = Config::new(dir.path().to_owned());
    config.ttl = LONG;
    let link = stint_dispatch::Dispatcher::start(replica).link();
    let context = Context::new(link.cluster, lease, records, program, &config, false);
    let (_, configs) = watch::channel(config);
    let mut agent = Agent::new(context, link.updates, configs, asked);
    agent.phase = Phase::Active(Epoch(1));
    Fixture { _dir: dir, agent, _shutdown: shutdown }
}

/// Adds `run` to the agent as a running job.
fn run(
    agent: &mut Agent,
    run: impl Future<Output = Option<Exit>> + Send + 'static,
) -> watch::Receiver<Orders> {
    let (sender, orders) = watch::channel(Orders::default());
    let task = agent.runs.spawn(run).id();
    agent.inventory.begin(RUN_ID, sender, task, true, Instant::now());
    orders
}

/// Lets a claim for four jobs get two, of which one ends after `took`. Returns the time of that end, and the task of
/// the other.
fn end_first_of_two(agent: &mut Agent, took: Duration, has_backlog: bool) -> (Instant, Id) {
    let start = Instant::now();
    agent.renewed(Boottime::now());
    agent.load.admission.started_built_in(true, start); // earns a third and a fourth slot
    claim(agent, start);
    agent.in_flight.claim.on_answer(2);
    let [first, second] = [7, 8].map(|lease| {
        let (run_id, task) = (
            RunId { lease: LeaseId(lease), ..RUN_ID },
            agent.runs.spawn(std::future::pending()).id(),
        );
        agent.in_flight.claim.on_job("step", has_backlog, false);
        agent.inventory.begin(run_id, watch::channel(Orders::default()).0, task, true, start);
        task
    });
    end_run(agent, first, start + took);
    (start + took, second)
}

fn end_run(agent: &mut Agent, task: Id, now: Instant) {
    let run_id = agent.inventory.end(task, now).unwrap().run_id;
    agent.inventory.report(run_id, Exit { cause: ExitCause::Own, code: 0, signal: None });
    agent.report(now);
}

/// Begins a claim for four jobs, as after an offer.
fn claim(agent: &mut Agent, now: Instant) {
    agent.offered = Some(Share { max: 4, is_exempt: false });
    drop(agent.begin_claim(now, false).unwrap());
}

fn answer_claim(agent: &mut Agent, result: Result<Result<Reply, Refusal>, Error>) {
    let epoch = agent.phase.epoch();
    agent.on_proposal_result(ProposalResult { epoch, proposal: Proposal::Claim, result });
}

fn lose_reply(agent: &mut Agent) {
    answer_claim(agent, Err(Error::Unavailable("the leader stopped".to_owned())));
    agent.paused_until = None;
}

fn resync(agent: &mut Agent) {
    agent.on_update(Update::Resync { epoch: Epoch(1), leases: BTreeSet::new() });
}

/// Delivers a job of the series that starts with lease 1.
fn deliver(agent: &mut Agent, lease: u64) {
    let mut job = job("sleep", &[]);
    let (extra, is_first) = (Arc::make_mut(&mut job).extra_mut(), lease == 1);
    extra.attempts[0].lease = LeaseId(lease);
    extra.series =
        Some(SeriesPlace { first: LeaseId(1), has_slot: is_first, is_prefetched: !is_first });
    agent.on_update(Update::Claimed {
        job,
        is_notification: false,
        has_backlog: true,
        has_rate: false,
        parents: Vec::new(),
    });
}

/// Delivers a series whose first job is slow, and returns whether the second one goes back after a short wait.
fn holds_briefly(agent: &mut Agent) -> bool {
    deliver(agent, 1);
    deliver(agent, 2);
    agent.advance_series(Instant::now() + SERIES_HOLD_MAX);
    agent.inventory.ended().eq([LeaseId(2)])
}

async fn handle_run_end(agent: &mut Agent) {
    let (task, exit) = agent.runs.join_next_with_id().await.unwrap().unwrap();
    agent.handle(Wake::RunEnded(task, Ok(exit)));
}

#[tokio::test]
async fn a_run_killed_at_lease_expiry_is_not_reported() {
    let Fixture { agent, .. } = &mut fixture().await;
    agent.renewed(Boottime::now());
    // The lease expires and the guardian kills the run before the agent notices.
    agent.context.lease.end();
    let killed = Exit { cause: ExitCause::Own, code: 137, signal: Some(9) };
    run(agent, async { Some(killed) });
    handle_run_end(agent).await;
    assert_eq!(agent.phase, Phase::CleaningUp);
    assert_eq!(agent.inventory.take_ended(), None);
}

#[tokio::test]
async fn a_result_under_a_valid_lease_is_reported() {
    let Fixture { agent, .. } = &mut fixture().await;
    agent.renewed(Boottime::now());
    let exit = Exit { cause: ExitCause::Own, code: 3, signal: None };
    let expected = exit.clone();
    // A run record means that processes may be left.
    agent.context.records.begin(RUN_ID).unwrap();
    run(agent, async { Some(exit) });
    handle_run_end(agent).await;
    let reported = agent.inventory.take_ended().unwrap();
    assert_eq!(reported.first().map(|run| &run.exit), Some(&expected));
    assert_eq!(agent.runs_to_sweep, BTreeSet::from([RUN_ID]));
}

#[tokio::test]
async fn short_runs_under_a_limit_share_a_report() {
    let Fixture { agent, .. } = &mut fixture().await;
    let (now, second) = end_first_of_two(agent, Duration::ZERO, true);
    assert!(!agent.in_flight.is_finish);
    end_run(agent, second, now);
    assert!(agent.in_flight.is_finish);
    assert_eq!(agent.inventory.take_ended(), None);
}

#[tokio::test]
async fn a_slow_run_delays_other_results_only_briefly() {
    let Fixture { agent, .. } = &mut fixture().await;
    let (now, _) = end_first_of_two(agent, Duration::ZERO, true);
    agent.report(now + RESULT_DELAY_MAX / 2);
    assert_eq!(agent.report_due(), Some(now + RESULT_DELAY_MAX));
    agent.report(now + RESULT_DELAY_MAX);
    assert!(agent.in_flight.is_finish);
    assert_eq!(agent.report_due(), None);
}

#[tokio::test]
async fn only_short_runs_of_a_backlog_are_delayed() {
    for (took, has_backlog) in [(SHORT_RUN_MAX, true), (Duration::ZERO, false)] {
        let Fixture { agent, .. } = &mut fixture().await;
        end_first_of_two(agent, took, has_backlog);
        assert!(agent.in_flight.is_finish, "{took:?}, backlog: {has_backlog}");
    }
}

#[tokio::test]
async fn short_shared_jobs_of_a_backlog_share_a_report() {
    for (round_trip, has_backlog, waits) in
        [(LONG, true, true), (Duration::from_nanos(1), true, false), (LONG, false, false)]
    {
        let Fixture { agent, .. } = &mut fixture().await;
        (agent.in_flight.round_trip, agent.in_flight.claim.hints.has_backlog) =
            (round_trip, has_backlog);
        for lease in [7, 8].map(LeaseId) {
            let process = mpsc::unbounded_channel().0;
            agent.inventory.begin_row(RunId { lease, ..RUN_ID }, process);
        }
        let run_id = agent.inventory.end_row(LeaseId(7)).unwrap().run_id;
        agent.inventory.report(run_id, Exit { cause: ExitCause::Own, code: 0, signal: None });

        agent.report(Instant::now());
        assert_eq!(agent.in_flight.is_finish, !waits, "{round_trip:?}, backlog: {has_backlog}");
        agent.report(Instant::now() + round_trip);
        assert!(agent.in_flight.is_finish, "a slow job holds the other result back");
    }
}

#[tokio::test]
async fn an_automatic_series_is_always_held_briefly() {
    let mut held_long = Vec::new();
    for case in ["reply", "lost reply", "resync", "lost reply, next claim"] {
        let Fixture { agent, .. } = &mut fixture().await;
        let now = Instant::now();
        agent.renewed(Boottime::now());
        agent.short_actions.record(&"sleep".into(), Duration::from_millis(1), None, now);
        claim(agent, now);
        match case {
            "reply" => answer_claim(agent, Ok(Ok(Reply::Claimed { count: 2 }))),
            "resync" => resync(agent),
            _ => lose_reply(agent),
        }
        if case.ends_with("next claim") {
            agent.short_actions = ShortActions::default();
            claim(agent, now);
        }
        if !holds_briefly(agent) {
            held_long.push(case);
        }
    }
    assert_eq!(held_long, [""; 0]);
}

#[tokio::test]
async fn a_series_of_prefetch_is_held_longer() {
    let Fixture { agent, .. } = &mut fixture().await;
    agent.renewed(Boottime::now());
    claim(agent, Instant::now());
    lose_reply(agent);
    assert!(!holds_briefly(agent));
}

#[tokio::test]
async fn a_claim_ends_when_its_last_job_arrives() {
    let Fixture { agent, .. } = &mut fixture().await;
    agent.renewed(Boottime::now());
    claim(agent, Instant::now());
    deliver(agent, 1);
    answer_claim(agent, Ok(Ok(Reply::Claimed { count: 3 })));
    deliver(agent, 2);
    assert!(agent.expects_jobs());
    deliver(agent, 3);
    assert!(!agent.expects_jobs());
}

#[tokio::test]
async fn the_answer_for_results_also_answers_their_claim() {
    let claimed = |claimed| Ok(Ok(Reply::Finished { runs: Vec::new(), claimed }));
    let lost = Err(Error::Unavailable("the leader stopped".to_owned()));
    for (result, expects_jobs) in [(claimed(1), true), (claimed(0), false), (lost, false)] {
        let Fixture { agent, .. } = &mut fixture().await;
        agent.renewed(Boottime::now());
        claim(agent, Instant::now());
        let proposal = Proposal::Finish { runs: Vec::new(), has_claim: true, sent: Instant::now() };
        agent.on_proposal_result(ProposalResult { epoch: agent.phase.epoch(), proposal, result });
        assert!(!agent.in_flight.claim.is_sent());
        assert_eq!(agent.expects_jobs(), expects_jobs);
    }
}

#[tokio::test]
async fn a_resync_ends_the_wait_for_granted_jobs() {
    for is_before_reply in [true, false] {
        let Fixture { agent, .. } = &mut fixture().await;
        agent.renewed(Boottime::now());
        claim(agent, Instant::now());
        if is_before_reply {
            resync(agent);
            assert!(agent.expects_jobs(), "the claim may still be committed");
        }
        answer_claim(agent, Ok(Ok(Reply::Claimed { count: 3 })));
        if !is_before_reply {
            resync(agent);
        }
        assert!(!agent.expects_jobs(), "before the reply: {is_before_reply}");
    }
}

#[tokio::test]
async fn an_old_expiry_event_does_not_end_the_epoch() {
    let Fixture { agent, .. } = &mut fixture().await;
    agent.renewed(Boottime::now());
    agent.handle(Wake::LeaseExpired);
    assert_eq!(agent.phase, Phase::Active(Epoch(1)));
    agent.context.lease.end();
    agent.handle(Wake::LeaseExpired);
    assert_eq!(agent.phase, Phase::CleaningUp);
}

#[tokio::test]
async fn a_lease_is_counted_from_before_its_renewal_was_sent() {
    let Fixture { agent, .. } = &mut fixture().await;
    let sent = Boottime::now();
    // The answer takes a while.
    tokio::time::sleep(Duration::from_millis(10)).await;
    agent.renewed(sent);
    let (link, _guardian) = link();
    let (_guarded, until) = agent.context.lease.guard(RUN_ID, &link, Duration::ZERO).unwrap();
    assert_eq!(until.since(sent), LONG * 9 / 10);
}

#[tokio::test]
async fn a_lease_ends_at_its_safety_margin() {
    let Fixture { agent, .. } = &mut fixture().await;
    agent.config.ttl = Duration::from_secs(1);
    let sent = Boottime::now();
    agent.renewed(sent);
    // The worker must not use the last tenth of the lease, which is the safety margin.
    while Boottime::now() < sent.plus(Duration::from_millis(900)) {
        tokio::task::yield_now().await;
    }
    assert!(!agent.context.lease.is_valid());
    agent.renewed(sent);
    assert!(!agent.context.lease.is_valid(), "an old renewal revived the lease");
}

#[tokio::test]
async fn a_slow_registration_is_renewed_before_any_claim() {
    let Fixture { agent, .. } = &mut fixture().await;
    agent.config.ttl = Duration::from_secs(1);
    agent.phase = Phase::Unregistered;
    agent.maintain_epoch(Instant::now());
    tokio::time::sleep(agent.config.ttl * 2 / 3).await;
    agent.in_flight.is_epoch_change = false;
    agent.maintain_epoch(Instant::now());
    agent.on_registered(Epoch(2));
    assert!(agent.renewal_due().unwrap() <= Instant::now());
    assert!(!agent.context.lease.is_valid());
    agent.renewed(Boottime::now().plus(LONG));
    assert!(agent.context.lease.is_valid());
}

#[tokio::test]
async fn an_unkillable_run_does_not_block_shutdown() {
    let Fixture { agent, .. } = &mut fixture().await;
    agent.renewed(Boottime::now());
    let orders = run(agent, std::future::pending());
    let drain_limit = agent.config.drain_limit;
    agent.begin_shutdown();
    // Nothing else is due for a long time.
    agent.renewal.at = Instant::now() + LONG;
    agent.host_facts = HostFacts::default();
    agent.disk = DiskReserve::default();
    let late = Instant::now() + drain_limit + DRAIN_GRACE;
    agent.leave(late);
    assert!(orders.borrow().is_lost, "the run was not abandoned");
    assert!(!agent.is_done(late));
    assert!(agent.next_timer().unwrap() > late, "the agent would spin");
    assert!(agent.is_done(late + LEAVE_TIMEOUT));
}

#[tokio::test]
async fn dropping_the_agent_kills_its_runs() {
    let Fixture { mut agent, .. } = fixture().await;
    agent.renewed(Boottime::now());
    let (link, guardian) = link();
    // This reference keeps the lease from being dropped with the agent.
    let lease = Arc::clone(&agent.context.lease);
    let _guarded = lease.guard(RUN_ID, &link, std::time::Duration::ZERO).unwrap();
    drop(agent);
    assert_eq!(received_orders(&guardian), [Order::Kill]);
}
