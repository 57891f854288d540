//! Logs problems with log time, and corrects history after a reset.
//!
//! A job that finished while log time was ahead would stay the newest of all: lists would show it first, and
//! retention would remove every other job before it. History is too large for the entry that resets log time, so the
//! leader proposes such jobs in batches. They are the only ones that end after log time, so any leader can continue.

use std::sync::Arc;

use stint_core::limits::COMPACTED_PER_ENTRY_MAX;
use stint_core::{Command, JobId, ScheduledTime, TimeJump};
use stint_storage::Ended;

use crate::error::Error;
use crate::limits::{PEER_POLL_INTERVAL, REDATE_PAUSE};
use crate::requests::handle::Requests;

/// The problems that were last logged.
#[derive(Default)]
struct Logged {
    jump: Option<TimeJump>,
    is_ahead: bool,
}

/// Runs until shutdown.
pub(crate) async fn run(requests: Arc<Requests>) {
    let (mut logged, mut previous) = (Logged::default(), Vec::new());
    loop {
        logged.update(&requests);
        let has_more = redate_history(&requests, &mut previous).await.unwrap_or_else(|error| {
            tracing::warn!(%error, "cannot correct the times of finished jobs");
            false
        });
        tokio::time::sleep(if has_more { REDATE_PAUSE } else { PEER_POLL_INTERVAL }).await;
    }
}

impl Logged {
    fn update(&mut self, requests: &Requests) {
        let (now, jump) = {
            let view = requests.node.applied.read();
            (view.state.now(), view.state.time_jump())
        };
        let ahead = requests.node.clock.standstill(now);
        if let Some(new) = jump.filter(|_| jump != self.jump) {
            let [from, to] = [new.from, new.to].map(|at| ScheduledTime::utc(at).time());
            tracing::warn!(
                from,
                to,
                "log time has jumped ahead, so nothing is deleted for its age during the next day; if the \
                 clocks are wrong, correct them and run: stint cluster reset-time"
            );
        }
        match (self.is_ahead, ahead) {
            (false, Some(ahead)) => tracing::warn!(
                ahead_s = ahead.as_secs(),
                "log time is ahead of the clocks, so timers stand still; if the clocks are right, run: stint \
                 cluster reset-time"
            ),
            (true, None) => tracing::info!("log time matches the clocks again"),
            (false, None) | (true, Some(_)) => {}
        }
        *self = Self { jump, is_ahead: ahead.is_some() };
    }
}

/// Proposes one batch of the jobs that end after log time. Returns whether there were any.
///
/// `previous` is the last batch. It comes up again only if its records are damaged, and is then left alone.
async fn redate_history(requests: &Requests, previous: &mut Vec<JobId>) -> Result<bool, Error> {
    let node = &requests.node;
    if !node.is_leader() {
        return Ok(false);
    }
    let after = Ended { at: node.applied.read().state.now().as_ms(), id: [0xff; 16] };
    let store = node.applied.store().state.clone();
    let stored = node.blocking(move || store.oldest_after(Some(after), COMPACTED_PER_ENTRY_MAX));
    let stored = stored.await?.first.into_iter().map(|end| (end.at, JobId::from_bytes(end.id)));
    let jobs: Vec<_> = {
        // Log time may have advanced during the read.
        let view = node.applied.read();
        let buffered = view.leaving.values().map(|job| (job.last_updated.as_ms(), job.id));
        let ahead = stored.chain(buffered).filter(|(at, _)| *at > view.state.now().as_ms());
        ahead.map(|(_, id)| id).take(COMPACTED_PER_ENTRY_MAX).collect()
    };
    if jobs.is_empty() || jobs == *previous {
        *previous = jobs;
        return Ok(false);
    }
    let answer = requests.propose(Command::RedateJobs(jobs.clone()), None).await?;
    *previous = jobs;
    answer.map(|_| true).map_err(|refusal| Error::Aborted(refusal.to_string()))
}
