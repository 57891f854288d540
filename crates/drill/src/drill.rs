//! The phases of a drill: a trial without faults, the load, the wait for the canaries, and the cleanup.

use std::collections::{BTreeMap, BTreeSet};
use std::future::pending;
use std::ops::RangeInclusive;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use futures_util::future::{join, join_all};
use parking_lot::Mutex;
use stint_client::{Client, is_over, v0};
use tokio::time::{sleep, timeout};

use crate::attempts::FirstAttempts;
use crate::caller::{Call, Caller, Protocol};
use crate::canary::{self, Canaries};
use crate::error::Error;
use crate::evidence::{Clock, Outage, Probe, Run, cluster_time, ms, rfc3339, seconds};
use crate::judge::Judge;
use crate::limits::{
    EXPIRY_MARGIN, OUTAGE_MIN_MS, POLL_INTERVAL, START_NOTICE_DELAY, WORKERS_INTERVAL_MS,
    WRITE_INTERVAL,
};
use crate::observer::{Fault, FaultKind, Observer};
use crate::options::{Options, Target};
use crate::probes::{LONG_PREFIX, Probes};
use crate::records::{Records, find_job};
use crate::report::{Impact, Report};
use crate::witness::Witness;
use crate::{attempts, bystanders, timeline};

/// One drill. Call [`Self::clean_up`] after [`Self::run`], whatever its result.
pub struct Drill {
    options: Options,
    probes: Probes,
    witness: Witness,
    observer: Mutex<Observer>,
}

impl Drill {
    /// Prepares a drill, and checks that the caller may declare its action. It changes nothing in the cluster.
    pub async fn new(target: Target, options: Options) -> Result<Self, Error> {
        // The next second by the cluster's clock, which may differ from this host's.
        let schedule = "* * * * * *".to_owned();
        let request = v0::PreviewScheduleRequest { schedule, ..Default::default() };
        let now = target.client.preview_schedule(request).await?.first().map_or(0, |at| at.seconds);
        let random = || getrandom::u64().map_err(|error| Error::NotReady(error.to_string()));
        let [first, second, ..] = random()?.to_le_bytes();
        let lifetime = options.length + 2 * options.settle + EXPIRY_MARGIN;
        let canaries = Canaries::new(now, lifetime, u16::from_le_bytes([first, second]));
        let witness =
            Witness::bind(&options, &target.addresses, random()?).await.map_err(Error::Listen)?;
        let trial =
            v0::DeclareRequest { dry_run: true, ..canaries.declaration(&options, &witness) };
        target.client.declare(trial).await?;
        let probes = Probes {
            caller: Caller::new(&target)?,
            target,
            canaries,
            clock: Clock(Instant::now()),
            evidence: Mutex::default(),
            submissions: AtomicU64::new(0),
            is_stopping: AtomicBool::new(false),
        };
        Ok(Self { options, probes, witness, observer: Mutex::default() })
    }

    /// Returns the name of the drill's action and set.
    pub fn action(&self) -> &str {
        &self.probes.canaries.action
    }

    /// Runs the load until its time is up or `faults` completes, which is first polled when the load starts. Each time
    /// that `interrupt` completes, the current phase ends early.
    pub async fn run(
        &self,
        faults: impl Future<Output = ()>,
        mut interrupt: impl AsyncFnMut(),
    ) -> Result<Report, Error> {
        let Options { length, job_time, settle, note, .. } = self.options;
        // An interruption could let the declaration take effect after the cleanup.
        self.client()
            .declare(self.probes.canaries.declaration(&self.options, &self.witness))
            .await?;
        let phases = async {
            let first_tick = tokio::select! {
                started = Box::pin(self.start()) => started?,
                () = interrupt() => return Err(Error::NotReady("it was interrupted".to_owned())),
            };
            let load = async {
                tokio::select! {
                    _ = timeout(length, faults) => {}
                    () = interrupt() => {}
                }
                self.probes.is_stopping.store(true, Ordering::Relaxed);
                if !self.options.announces_faults {
                    note("waiting for the last canaries; Ctrl-C skips this");
                }
                let mut records = Err("it did not respond".to_owned());
                let settled = tokio::select! {
                    at = timeout(settle, Box::pin(self.settle(first_tick, &mut records))) => at.ok(),
                    () = interrupt() => None,
                };
                Ok(self.report(first_tick, records, settled.unwrap_or_else(|| self.now())))
            };
            let polls =
                join_all(self.probes.target.addresses.iter().map(|address| self.observe(address)));
            with_background(Box::pin(load), Box::pin(join(self.probes.run(job_time), polls))).await
        };
        let reports = self.witness.serve(self.probes.clock, &self.probes.evidence);
        with_background(Box::pin(phases), reports).await
    }

    /// Removes the drill's action, schedule and jobs.
    pub async fn clean_up(&self) -> Result<(), stint_client::Error> {
        canary::remove(self.client(), self.action()).await
    }

    /// Submits long canaries until this worker runs one that has most of its time left.
    pub async fn occupy(&self, worker: &str) {
        let is_fresh = |run: &Run| {
            run.worker == worker
                && run.name.starts_with(LONG_PREFIX)
                && run.ended.is_none()
                && self.now() - run.started < ms(self.options.job_time) / 4
        };
        loop {
            sleep(WRITE_INTERVAL).await;
            if self.probes.evidence.lock().runs.values().flatten().any(is_fresh) {
                return;
            }
            self.probes.submit(self.probes.next_job(LONG_PREFIX, self.options.job_time)).await.ok();
        }
    }

    /// Waits until the drill has seen this worker lose its lease.
    pub async fn wait_for_loss(&self, worker: &str) {
        while self.observer.lock().workers.get(worker).is_some_and(|it| it.status == "running") {
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Shows a fault that the caller is about to cause. Until the next, only this replica's worker may lose its lease.
    pub fn announce(&self, replica: &str, text: &str) {
        self.probes.evidence.lock().targets.push((self.now(), replica.to_owned()));
        (self.options.note)(&format!("{:>8}  {text}", seconds(self.now())));
    }

    fn client(&self) -> &Client {
        &self.probes.target.client
    }

    fn now(&self) -> i64 {
        self.probes.clock.now()
    }

    /// Checks that everything works without a fault, and returns the cluster time of the first tick to judge.
    async fn start(&self) -> Result<i64, Error> {
        let note = self.options.note;
        let first_tick = self.client().get_cron(self.action()).await?.next_run.map(cluster_time);
        let first_tick =
            first_tick.ok_or_else(|| Error::NotReady("its schedule has no tick".to_owned()))?;
        for cron in self.client().list_crons().await? {
            if self.probes.canaries.is_abandoned(&cron) {
                note(&format!("removing {}, which an earlier drill left", cron.action));
                canary::remove(self.client(), &cron.action).await?;
            }
        }
        let id = self.probes.submit(self.probes.next_job("first", WRITE_INTERVAL)).await?;
        self.wait_for_first(&id).await?;
        let addresses = self.probes.target.addresses.iter();
        join_all(addresses.map(|address| self.check_address(address)))
            .await
            .into_iter()
            .collect::<Result<(), _>>()?;
        let workers = self.client().list_workers().await?;
        self.observer.lock().list(self.now(), self.now(), workers);
        if self.probes.evidence.lock().runs.is_empty() {
            note(&self.unwitnessed_advice());
        }
        Ok(first_tick)
    }

    /// Waits until the first canary has succeeded and can be read over HTTP.
    async fn wait_for_first(&self, id: &str) -> Result<(), Error> {
        let began = Instant::now();
        let mut is_explained = false;
        loop {
            let job = self.client().get_job(id).await?;
            let problem = if job.status == "done" {
                let read = self.probes.caller.attempt(Protocol::Http, Call::Get(id)).await;
                let Err(error) = read else { return Ok(()) };
                format!("the HTTP API fails at {error}")
            } else if is_over(&job) {
                let reason = job.attempts.last().map_or(&job.status, |attempt| &attempt.reason);
                return Err(Error::NotReady(format!("the first canary failed: {reason}")));
            } else if job.wait_reason.is_empty() {
                "the first canary has not finished".to_owned()
            } else {
                format!(
                    "the first canary is waiting: {}. Canaries run only on workers with declared_actions = true",
                    job.wait_reason
                )
            };
            if began.elapsed() > self.options.settle {
                return Err(Error::NotReady(problem));
            }
            if began.elapsed() > START_NOTICE_DELAY && !std::mem::replace(&mut is_explained, true) {
                (self.options.note)(&problem);
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Records the first view of an address. Fails if it belongs to another cluster, whose responses would look like
    /// lost jobs.
    async fn check_address(&self, address: &str) -> Result<(), Error> {
        let client = self.probes.target.client_of(address)?;
        let (cron, status) = join(client.get_cron(self.action()), client.cluster_status()).await;
        if let Err(error @ stint_client::Error::Refused { .. }) = cron {
            return Err(Error::NotReady(format!(
                "{address} may belong to another cluster: {error}; select one with --address"
            )));
        }
        self.probes.caller.record_health(address, cron.is_ok());
        if let Ok(status) = status {
            self.observer.lock().status(self.now(), address, &status);
        }
        Ok(())
    }

    /// Polls one address for faults and stale reads, until it is dropped.
    async fn observe(&self, address: &str) {
        let (mut responded, mut failed) = (self.now(), None);
        // After a failure, a new connection lets a balancer choose another replica.
        while let Ok(client) = self.probes.target.client_of(address) {
            while self.poll(address, &client, &mut responded, &mut failed).await.is_ok() {
                sleep(POLL_INTERVAL).await;
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    async fn poll(
        &self,
        address: &str,
        client: &Client,
        responded: &mut i64,
        failed: &mut Option<i64>,
    ) -> Result<(), stint_client::Error> {
        let status = client.cluster_status().await;
        match &status {
            Ok(status) => self.observer.lock().status(self.now(), address, status),
            Err(stint_client::Error::Refused { .. }) => {}
            Err(_) => self.observer.lock().silence(*responded, address),
        }
        self.announce_faults();
        let earlier = failed.take();
        let has_leader = !status?.leader.is_empty();
        *responded = self.now();
        let read = self.probes.read(async |id| find_job(client, id).await).await;
        self.probes.caller.record_health(address, read.is_ok());
        // One failure is normal, because a partitioned replica needs some time to give up its leader.
        *failed = (has_leader && read.is_err()).then(|| earlier.unwrap_or(*responded));
        self.observer.lock().failing(failed.and(earlier), self.now(), address);
        read?;
        let requested = self.now();
        if requested - self.observer.lock().workers_at >= WORKERS_INTERVAL_MS {
            let workers = client.list_workers().await?;
            self.observer.lock().list(requested, self.now(), workers);
            self.announce_faults();
        }
        Ok(())
    }

    fn announce_faults(&self) {
        if self.options.announces_faults {
            return;
        }
        for line in self.observer.lock().announcements() {
            (self.options.note)(&line);
        }
    }

    /// Keeps `latest` current until every call, job and tick has an outcome, and the last faults are known. Returns that time.
    async fn settle(&self, first_tick: i64, latest: &mut Result<Records, String>) -> i64 {
        let stopped = self.now();
        let mut pause = Duration::ZERO;
        loop {
            sleep(pause).await;
            let began = Instant::now();
            let expected = {
                let evidence = self.probes.evidence.lock();
                evidence.accepted.keys().chain(evidence.runs.keys()).cloned().collect()
            };
            let fetched = Records::fetch(self.client(), &self.probes.canaries, expected).await;
            // The list of a long drill is expensive.
            pause = WRITE_INTERVAL.max(began.elapsed());
            if fetched.is_ok() || latest.is_err() {
                *latest = fetched.map_err(|error| error.to_string());
            }
            let Ok(records) = latest else { continue };
            let now = self.now();
            let ticks = self.ticks(first_tick);
            let evidence = &*self.probes.evidence.lock();
            if evidence.calls.is_empty()
                && self.observer.lock().damage().is_none()
                && self.observer.lock().workers_at > stopped + WORKERS_INTERVAL_MS
                && (Judge { evidence, records, ticks, now }).findings().is_settled()
            {
                return now;
            }
        }
    }

    /// Returns the cluster times in which ticks are expected.
    fn ticks(&self, first: i64) -> RangeInclusive<i64> {
        let last = self.probes.evidence.lock().accepted.values().map(|job| job.due).max();
        first..=last.unwrap_or(first).min(self.probes.canaries.expires * 1_000)
    }

    fn report(&self, first_tick: i64, records: Result<Records, String>, now: i64) -> Report {
        let mut notes = Vec::new();
        let records = &records.unwrap_or_else(|error| {
            notes.push(format!("The cluster's records could not be read: {error}"));
            Records::default()
        });
        let ticks = self.ticks(first_tick);
        let evidence = &*self.probes.evidence.lock();
        let observer = self.observer.lock();
        let judge = Judge { evidence, records, ticks, now };
        let findings = judge.findings();
        let open = evidence.calls.values().map(|call| Outage { until_ms: now, ..call.clone() });
        let mut outages: Vec<_> = open.filter(|call| call.length_ms() >= OUTAGE_MIN_MS).collect();
        let has_recovered = outages.is_empty();
        for Outage { probe, error, .. } in &outages {
            notes.push(format!("{} had not recovered at the end. {error}", probe.label()));
        }
        outages.splice(..0, evidence.outages.iter().cloned());
        if findings.witnessed_runs < findings.runs {
            notes.push(self.unwitnessed_advice());
        }
        if records.skipped_ticks > 0 {
            notes.push(format!(
                "Ticks that the cluster recorded as skipped: {}.",
                records.skipped_ticks
            ));
        }
        let first = evidence.accepted.values().min_by_key(|job| job.at);
        let origin = first.map_or(0, |job| job.due - job.at);
        let mut faults = observer.faults.clone();
        faults.sort_by_key(|fault| fault.at_ms);
        let longest_outage_ms = outages.iter().map(Outage::length_ms).max().unwrap_or_default();
        let first_attempts = attempts::count(&evidence.attempts, &faults);
        let bystanders = bystanders::find(&observer, evidence);
        let (verdict, summary) = findings.conclude(&Impact {
            has_fault: !faults.is_empty(),
            has_tested: faults.iter().any(|fault| has_hit(fault, records, origin)),
            has_recovered,
            failure: self.failure(&observer, &first_attempts, &bystanders, longest_outage_ms),
        });
        Report {
            verdict,
            summary,
            cluster: observer.cluster.clone(),
            replicas: observer.replicas.clone(),
            started_at: rfc3339(origin),
            duration_ms: now,
            faults,
            longest_outage_ms,
            lanes: timeline::lanes(&judge, &observer, &outages, origin),
            outages,
            first_attempts,
            bystanders,
            lists_faults: !self.options.announces_faults,
            reads: evidence.reads,
            findings,
            notes,
        }
    }

    fn failure(
        &self,
        observer: &Observer,
        attempts: &BTreeMap<Probe, FirstAttempts>,
        bystanders: &BTreeSet<String>,
        longest_outage_ms: i64,
    ) -> Option<String> {
        let failing =
            observer.faults.iter().filter(|fault| fault.kind == FaultKind::AddressFailing);
        let longest = failing
            .map(|it| it.until_ms.unwrap_or_else(|| self.now()) - it.at_ms)
            .fold(longest_outage_ms, i64::max);
        let limit = ms(self.options.max_outage);
        let outage = (longest > limit).then(|| {
            format!("an outage of {} exceeds --max-outage ({})", seconds(longest), seconds(limit))
        });
        let damage = observer
            .damage()
            .map(|it| format!("the cluster ended less healthy than it began: {it}"));
        let max = self.options.max_errors;
        let excessive = attempts.iter().filter(|(_, it)| it.exceeds(max));
        let errors =
            excessive.max_by_key(|(_, it)| it.errors * 1_000 / it.count).map(|(probe, it)| {
                let (errors, calls) = (it.share(it.errors), probe.label());
                format!("{errors} of the {calls} were errors, which exceeds --max-errors ({max}%)")
            });
        let ids: Vec<_> = bystanders.iter().map(String::as_str).collect();
        let leases = (!ids.is_empty())
            .then(|| format!("workers that no fault touched lost their lease: {}", ids.join(", ")));
        let all = [outage, errors, leases, damage].into_iter().flatten();
        all.reduce(|first, second| format!("{first}, and {second}"))
    }

    fn unwitnessed_advice(&self) -> String {
        let Witness { host, port, .. } = &self.witness;
        format!(
            "Some canaries did not reach the drill at {host} port {port}, so it cannot see their overlaps. \
             Workers need bash or nc, and a route to --listen or --advertise."
        )
    }
}

/// Polls `background` for as long as `main` runs.
async fn with_background<T>(main: impl Future<Output = T>, background: impl Future) -> T {
    tokio::select! {
        output = main => output,
        (_, never) = join(background, pending()) => never,
    }
}

/// Checks whether a fault is one of a replica, or of a worker that was running a canary. `origin` is the cluster time
/// at which the drill began.
fn has_hit(fault: &Fault, records: &Records, origin: i64) -> bool {
    // The drill sees the fault of a worker only with its next list.
    let (earliest, latest) = (origin + fault.at_ms - crate::limits::LATE_MS, origin + fault.at_ms);
    let was_running = |attempt: &v0::Attempt| {
        attempt.worker_id == fault.subject
            && attempt.started_at.map(cluster_time) <= Some(latest)
            && attempt.ended_at.is_none_or(|at| cluster_time(at) >= earliest)
    };
    !fault.is_of_worker() || records.jobs.values().flat_map(|job| &job.attempts).any(was_running)
}
