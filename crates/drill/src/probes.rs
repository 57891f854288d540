//! The load: submissions and reads over both protocols, and long canaries for a fault to interrupt.
//!
//! Each probe starts its calls at a fixed rate, whether or not the earlier ones have ended. An outage therefore affects
//! its true share of them, and ends when the cluster recovers and not when an attempt times out.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::future::{join, join_all};
use futures_util::stream::FuturesUnordered;
use parking_lot::Mutex;
use stint_client::{is_over, v0};
use tokio::time::{MissedTickBehavior, interval, sleep};

use crate::caller::{Call, Caller, Failure};
use crate::canary::Canaries;
use crate::evidence::{
    Accepted, Attempt, Clock, Evidence, Outage, Outcome, Probe, cluster_time, ms,
};
use crate::limits::{
    LONG_JOBS, OUTAGE_MIN_MS, OVERDUE_MS, READ_INTERVAL, REPEAT_PENDING_MAX, WRITE_INTERVAL,
};
use crate::options::Target;
use crate::records::find_job;

/// The start of a long canary's name.
pub(crate) const LONG_PREFIX: &str = "long";

pub(crate) struct Probes {
    pub(crate) target: Target,
    pub(crate) caller: Caller,
    pub(crate) canaries: Canaries,
    pub(crate) clock: Clock,
    pub(crate) evidence: Mutex<Evidence>,
    pub(crate) submissions: AtomicU64,
    /// Whether the probes start no further calls.
    pub(crate) is_stopping: AtomicBool,
}

impl Probes {
    pub(crate) async fn run(&self, job_time: Duration) {
        let long = (0..LONG_JOBS).map(async |number| {
            sleep(job_time * number / LONG_JOBS).await;
            while self.is_running() {
                self.run_long_job(job_time).await;
                sleep(READ_INTERVAL).await;
            }
        });
        join(join_all(Probe::ALL.map(|probe| Box::pin(self.repeat(probe)))), join_all(long)).await;
    }

    fn is_running(&self) -> bool {
        !self.is_stopping.load(Ordering::Relaxed)
    }

    pub(crate) fn next_job(&self, prefix: &str, length: Duration) -> v0::SubmitJobRequest {
        let number = self.submissions.fetch_add(1, Ordering::Relaxed);
        self.canaries.job(&format!("{prefix}-{number}"), length)
    }

    /// Starts the calls of one probe until it is dropped. In between, it repeats the latest if none has succeeded.
    async fn repeat(&self, probe: Probe) {
        let period = if probe.is_write() { ms(WRITE_INTERVAL) / ms(READ_INTERVAL) } else { 1 };
        let mut ticks = interval(READ_INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        ticks.reset();
        let mut attempts = FuturesUnordered::new();
        let mut job = v0::SubmitJobRequest::default();
        for tick in 0_i64.. {
            let is_first = tick % period == 0 && self.is_running();
            if is_first && probe.is_write() {
                job = self.next_job("short", Duration::ZERO);
            }
            if is_first || attempts.len() < REPEAT_PENDING_MAX && self.is_overdue(probe) {
                attempts.push(self.attempt(probe, job.clone(), is_first));
            }
            loop {
                tokio::select! {
                    biased;
                    Some(()) = attempts.next() => {}
                    _ = ticks.tick() => break,
                }
            }
        }
    }

    fn is_overdue(&self, probe: Probe) -> bool {
        let evidence = self.evidence.lock();
        let call = evidence.calls.get(&probe);
        call.is_some_and(|it| !it.error.is_empty() || self.clock.now() - it.at_ms >= OVERDUE_MS)
    }

    async fn attempt(&self, probe: Probe, job: v0::SubmitJobRequest, is_first: bool) {
        let at = self.clock.now();
        let call = Outage { probe, at_ms: at, until_ms: at, error: String::new() };
        self.evidence.lock().calls.entry(probe).or_insert(call);
        let result = if probe.is_write() {
            let result = self.caller.attempt(probe.protocol(), Call::Submit(&job)).await;
            result.map(|job| job.iter().for_each(|job| self.accept(job)))
        } else {
            self.read(async |id| self.caller.attempt(probe.protocol(), Call::Get(id)).await).await
        };
        let outcome = match result {
            Ok(()) => Outcome::Success,
            Err(Failure::Error(..)) => Outcome::Error,
            Err(Failure::Timeout(_)) => Outcome::Timeout,
        };
        let until = self.clock.now();
        let evidence = &mut *self.evidence.lock();
        evidence.attempts.entry(probe).or_default().push(Attempt { at, until, outcome, is_first });
        let Some(call) = evidence.calls.get_mut(&probe).filter(|call| call.at_ms <= at) else {
            return;
        };
        call.until_ms = until;
        if let Err(failure) = result {
            call.error = failure.to_string();
        } else if let Some(call) = evidence.calls.remove(&probe)
            && (call.length_ms() >= OUTAGE_MIN_MS || !call.error.is_empty())
        {
            evidence.outages.push(call);
        }
    }

    /// Submits a canary with retries, and returns its id.
    pub(crate) async fn submit(
        &self,
        job: v0::SubmitJobRequest,
    ) -> Result<String, stint_client::Error> {
        let job = Box::pin(self.target.client.submit_job(job)).await?;
        self.accept(&job);
        Ok(job.id)
    }

    fn accept(&self, job: &v0::Job) {
        let due = job.scheduled_at.map_or(0, cluster_time);
        let mut evidence = self.evidence.lock();
        evidence.accepted.entry(job.id.clone()).or_insert(Accepted { at: self.clock.now(), due });
        evidence.latest = Some((job.id.clone(), false));
    }

    /// Reads the latest job with `get`, and compares the response with those that arrived before the read began.
    pub(crate) async fn read<E>(
        &self,
        get: impl AsyncFnOnce(&str) -> Result<Option<v0::Job>, E>,
    ) -> Result<(), E> {
        let Some((id, was_done)) = self.evidence.lock().latest.clone() else { return Ok(()) };
        let status = get(&id).await?.map(|job| job.status);
        let mut evidence = self.evidence.lock();
        evidence.reads += 1;
        match status.as_deref() {
            Some("done" | "deleted") => {
                if let Some((latest, is_done)) = &mut evidence.latest {
                    *is_done |= *latest == id;
                }
            }
            Some(_) if !was_done => {}
            Some(_) | None => evidence.stale_reads.push((id, self.clock.now())),
        }
        Ok(())
    }

    async fn run_long_job(&self, job_time: Duration) {
        let job = self.next_job(LONG_PREFIX, job_time);
        let id = loop {
            match self.submit(job.clone()).await {
                Ok(id) => break id,
                Err(_) => sleep(WRITE_INTERVAL).await,
            }
        };
        sleep(job_time).await;
        let has_ended = |job: Option<v0::Job>| job.as_ref().is_none_or(is_over);
        while !find_job(&self.target.client, &id).await.is_ok_and(has_ended) {
            sleep(WRITE_INTERVAL).await;
        }
    }
}
