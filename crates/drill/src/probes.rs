//! The load: submissions and reads over both protocols, and long canaries for a fault to interrupt.
//!
//! Each probe makes one call at a time and repeats it until it succeeds, so an outage builds no backlog of calls.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use futures_util::future::{join, join_all};
use parking_lot::Mutex;
use stint_client::{is_over, v0};
use stint_tls::Outgoing;
use tokio::time::sleep;

use crate::canary::Canaries;
use crate::evidence::{Accepted, Clock, Evidence, Outage, Probe, cluster_time};
use crate::http::Http;
use crate::limits::{LONG_JOBS, OUTAGE_MIN_MS, READ_INTERVAL, WRITE_INTERVAL};
use crate::options::Target;
use crate::records::find_job;

/// The start of a long canary's name.
pub(crate) const LONG_PREFIX: &str = "long";

pub(crate) struct Probes {
    pub(crate) target: Target,
    pub(crate) tls: Outgoing,
    pub(crate) canaries: Canaries,
    pub(crate) clock: Clock,
    pub(crate) evidence: Mutex<Evidence>,
    pub(crate) submissions: AtomicU64,
    /// Whether the probes end after their current call.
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

    async fn repeat(&self, probe: Probe) {
        let mut http = Http::new(&self.target, &self.tls);
        // The first call may have to pass addresses that were down before the drill.
        let mut has_connected = false;
        while self.is_running() {
            let job = self.next_job("short", Duration::ZERO);
            let at_ms = self.clock.now();
            let mut call = Outage { probe, at_ms, until_ms: at_ms, error: String::new() };
            loop {
                self.evidence.lock().calls.insert(probe, call.clone());
                let Err(error) = self.attempt(probe, &mut http, &job).await else { break };
                call.error = error;
                sleep(READ_INTERVAL).await;
            }
            call.until_ms = self.clock.now();
            self.evidence.lock().calls.remove(&probe);
            if call.length_ms() >= OUTAGE_MIN_MS || (has_connected && !call.error.is_empty()) {
                self.evidence.lock().outages.push(call);
            }
            has_connected = true;
            let is_write = matches!(probe, Probe::GrpcWrite | Probe::HttpWrite);
            sleep(if is_write { WRITE_INTERVAL } else { READ_INTERVAL }).await;
        }
    }

    async fn attempt(
        &self,
        probe: Probe,
        http: &mut Http<'_>,
        job: &v0::SubmitJobRequest,
    ) -> Result<(), String> {
        let text = |error: stint_client::Error| error.to_string();
        match probe {
            Probe::GrpcWrite => self.submit(job.clone()).await.map(drop).map_err(text),
            Probe::HttpWrite => http.submit(job).await.map(|job| self.accept(&job)),
            Probe::GrpcRead => {
                self.read(async |id| find_job(&self.target.client, id).await).await.map_err(text)
            }
            Probe::HttpRead => self.read(async |id| http.job(id).await).await,
        }
    }

    /// Submits a canary over gRPC, and returns its id.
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
        evidence.accepted.insert(job.id.clone(), Accepted { at: self.clock.now(), due });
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
