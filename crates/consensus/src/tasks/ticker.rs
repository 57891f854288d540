//! The leader's timers: advances log time, fires cron ticks and expires leases.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use stint_core::{Command, Epoch, WorkerId, WorkerStatus};
use stint_failpoint::failpoint;
use tokio::time::Instant;

use crate::limits::{
    DISCONNECTED_CHECK, DISCONNECTED_CHECK_FOLLOWER, DUE_CHECK_INTERVAL, LEASE_CHECK_INTERVAL,
};
use crate::requests::handle::Requests;

mod crons;
mod disconnected;

/// The latest renewal of each live worker, and when this leader first saw it, sorted by worker ID.
type Renewals = Vec<((WorkerId, Epoch, u64), Instant)>;

/// The leader's lease timers.
struct Leases {
    renewals: Renewals,
    checked_at: Instant,
    /// The applied index at the last check.
    applied: Option<u64>,
    /// The earliest time at which a known lease can expire.
    end: Option<Instant>,
}

impl Leases {
    fn new() -> Self {
        Self { renewals: Renewals::new(), checked_at: Instant::now(), applied: None, end: None }
    }

    /// Resets all timers, so that every worker gets a full lease when this replica next becomes the leader.
    fn clear(&mut self) {
        self.renewals.clear();
        (self.applied, self.end) = (None, None);
    }

    /// Returns when to check next: soon after any new entry, which may be a renewal, and otherwise at the
    /// earliest expiry.
    fn next_check(&self, applied: Option<u64>) -> Option<Instant> {
        if applied == self.applied {
            self.end
        } else {
            Some(self.checked_at + LEASE_CHECK_INTERVAL)
        }
    }
}

/// Runs until shutdown. The lease timers are reset while this replica is not a leader with a quorum, so a new
/// leader grants every worker a full lease.
pub(crate) async fn run(requests: Arc<Requests>) {
    let mut leases = Leases::new();
    let mut invalid = crons::InvalidSchedules::new();
    let mut held_until = Instant::now();
    let mut progress = requests.node.applied.progress();
    let mut role = requests.node.role.subscribe();
    let mut timers = disconnected::Timers::default();
    let (mut timers_checked, mut leads_since) = (Instant::now(), None);
    loop {
        let is_leader = role.borrow_and_update().is_leader;
        let leads = is_leader && requests.node.leader_outage().is_none();
        let now = Instant::now();
        leads_since = leads.then(|| leads_since.unwrap_or(now));
        if timers_checked + DISCONNECTED_CHECK <= now {
            let led_for = leads_since.map_or(Duration::ZERO, |since| now.duration_since(since));
            let expired = {
                let view = requests.node.applied.read();
                // Read the clock after locking the state, so that no timer starts before its entry was
                // applied.
                timers_checked = Instant::now();
                timers.update(&view.state, timers_checked, led_for)
            };
            join_all(expired.into_iter().map(|run| disconnected::expire(&requests, run))).await;
        }
        let pause = if leads {
            let applied = *progress.borrow_and_update();
            let now = Instant::now();
            if leases.next_check(applied).is_some_and(|at| at <= now) {
                (leases.checked_at, leases.applied) = (now, applied);
                leases.end = expire(&requests, &mut leases.renewals).await;
            }
            let until_check =
                leases.next_check(applied).map(|at| at.saturating_duration_since(now));
            let pause = tick(&requests, &mut invalid, &mut held_until).await;
            pause.min(until_check.unwrap_or(DUE_CHECK_INTERVAL))
        } else {
            leases.clear();
            if is_leader { LEASE_CHECK_INTERVAL } else { DISCONNECTED_CHECK_FOLLOWER }
        };
        tokio::select! {
            () = tokio::time::sleep(pause) => {}
            // A new entry may have an earlier deadline.
            changed = progress.changed(), if leads => if changed.is_err() { return },
            changed = role.changed() => if changed.is_err() { return },
        }
    }
}

/// Proposes a `Tick` if a deadline has passed. Returns the longest time to sleep.
async fn tick(
    requests: &Requests,
    invalid: &mut crons::InvalidSchedules,
    held_until: &mut Instant,
) -> Duration {
    let (due, cron_due, reached) = {
        let view = requests.node.applied.read();
        (view.state.next_deadline(), view.state.next_cron_due(), view.state.now())
    };
    let Some(now) = requests.node.clock.now() else { return LEASE_CHECK_INTERVAL };
    // Log time does not go back with the clocks. Any deadline that log time has reached is due now.
    let now = now.max(reached);
    let mut wait_max = DUE_CHECK_INTERVAL;
    if cron_due.is_some_and(|due| due <= now) {
        wait_max = crons::fire(requests, invalid, held_until, now).await;
        if wait_max.is_zero() {
            return Duration::ZERO;
        }
    }
    match due {
        Some(due) if due <= now => {
            if failpoint!("consensus::ticker::tick").is_err() {
                return LEASE_CHECK_INTERVAL;
            }
            if let Err(error) = requests.propose(Command::Tick, None).await {
                tracing::warn!(%error, "cannot propose a tick");
                return LEASE_CHECK_INTERVAL;
            }
            Duration::from_millis(1)
        }
        Some(_) | None => {
            let next = due.into_iter().chain(cron_due).filter(|due| *due > now).min();
            let wait = |due: stint_core::Timestamp| due.as_ms() - now.as_ms();
            next.map_or(wait_max, |due| wait_max.min(Duration::from_millis(wait(due))))
        }
    }
}

/// Proposes the expiry of overdue leases. Returns the earliest time at which another can expire.
async fn expire(requests: &Requests, renewals: &mut Renewals) -> Option<Instant> {
    let now = Instant::now();
    let mut expired = Vec::new();
    let mut ends = Vec::new();
    {
        let view = requests.node.applied.read();
        let before = std::mem::replace(renewals, Vec::with_capacity(renewals.len()));
        let mut before = before.into_iter().peekable();
        for worker in view.state.workers().filter(|worker| worker.status == WorkerStatus::Running) {
            let lease =
                Duration::from_millis(worker.ttl.as_ms()) + requests.node.timing.lease_margin;
            let last = (worker.id, worker.epoch, worker.renewal);
            while before.next_if(|(known, _)| *known < last).is_some() {}
            let since = before.next_if(|(known, _)| *known == last).map_or(now, |(_, at)| at);
            renewals.push((last, since));
            if since + lease <= now {
                expired.push(last);
                // Check again soon, in case the proposal fails.
                ends.push(now + LEASE_CHECK_INTERVAL);
            } else {
                ends.push(since + lease);
            }
        }
    }
    // A partition can expire hundreds of leases at once, and ticks wait meanwhile, so propose concurrently.
    join_all(expired.into_iter().map(|lease| end(requests, lease))).await;
    ends.into_iter().min()
}

async fn end(requests: &Requests, (worker, epoch, renewal): (WorkerId, Epoch, u64)) {
    if failpoint!("consensus::ticker::expire").is_err() {
        return;
    }
    tracing::warn!(%worker, %epoch, "the worker's lease expired without a renewal");
    match requests.propose(Command::Expire { worker, epoch, renewal }, None).await {
        Ok(Ok(_)) => {}
        Ok(Err(refusal)) => tracing::info!(%refusal, "the lease expiry no longer applies"),
        Err(error) => tracing::warn!(%error, "cannot propose a lease expiry"),
    }
}
