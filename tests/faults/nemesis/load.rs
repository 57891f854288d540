//! A mixed load of clients that send requests to random replicas, whatever state those are in.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use stint_checkers::{Call, CallKind, KEY};
use stint_client::{Client, LogRange};
use stint_core::JobId;
use stint_test_rng::Rng;

use crate::support::http::Response;
use crate::support::records::job_id_of;
use crate::support::watcher::now;
use crate::support::{TIMEOUT, number, runtime, tls, wait_for};

use super::call_log::{CallLog, Outcome};
use super::deployment::Deployment;

/// Number of clients that submit, read, cancel and delete. One more client follows job output.
const CLIENTS: u64 = 4;

/// Delay before a retry.
const RETRY_DELAY: Duration = Duration::from_millis(30);

/// Default delay between a client's operations.
const PAUSE_MS: u64 = 120;

/// Request timeout. It is shorter than a fault.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);

/// The addresses and credentials that clients use.
#[derive(Debug, Clone)]
pub(super) struct Caller {
    addresses: Vec<String>,
    ca: PathBuf,
    header: String,
    token: String,
}

/// The clients that generate load during one cell of the test matrix.
pub(super) struct Load {
    pub(super) call_log: Arc<CallLog>,
    should_stop: Arc<AtomicBool>,
    clients: Vec<JoinHandle<()>>,
}

impl Caller {
    pub(super) fn new(deployment: &Deployment) -> Self {
        let token = deployment.cluster.admin.clone().expect("no token");
        Self {
            addresses: deployment.cluster.addresses().split(',').map(str::to_owned).collect(),
            ca: deployment.ca().to_owned(),
            header: format!("Authorization: Bearer {token}\r\n"),
            token,
        }
    }

    pub(super) fn client(&self) -> Client {
        let builder = Client::builder().endpoints(self.addresses.clone()).token(self.token.clone());
        builder.ca_certificate(&self.ca).deadline(2 * TIMEOUT).build().expect("client failed")
    }

    fn request(
        &self,
        address: &str,
        method: &str,
        path: &str,
        key: Option<&str>,
        body: &str,
    ) -> Result<Response, String> {
        let key = key.map_or_default(|key| format!("Idempotency-Key: {key}\r\n"));
        let header = format!("{}{key}", self.header);
        tls::request_with_timeout(REQUEST_TIMEOUT, address, &self.ca, method, path, &header, body)
    }
}

impl Caller {
    /// Submits a job to the replicas in turn until one accepts it, and returns its ID.
    pub(super) fn submit(&self, key: &str, body: &str) -> String {
        let mut attempt = 0;
        wait_for("a job to be accepted", || {
            let address = &self.addresses[attempt % self.addresses.len()];
            attempt += 1;
            let outcome = Outcome::from_response(self.request(
                address,
                "POST",
                "/api/v0/jobs",
                Some(key),
                body,
            ));
            match &outcome {
                Outcome::Success(job) => Ok(job["id"].as_str().expect("no ID").to_owned()),
                Outcome::Rejected(..) | Outcome::Unknown(_) => Err(outcome),
            }
        })
    }

    /// Tries the replicas in turn until one succeeds or the deadline passes. Each is tried at least once.
    pub(super) fn retry_until(
        &self,
        deadline: Instant,
        method: &str,
        path: &str,
        body: &str,
    ) -> Outcome {
        let mut last = Outcome::Unknown("no request was sent".to_owned());
        loop {
            for address in &self.addresses {
                last = Outcome::from_response(self.request(address, method, path, None, body));
                if matches!(last, Outcome::Success(_)) {
                    return last;
                }
            }
            if Instant::now() >= deadline {
                return last;
            }
            thread::sleep(RETRY_DELAY);
        }
    }
}

impl Load {
    /// Starts the clients. Their jobs have the parameter `CELL` set to `cell`.
    pub(super) fn start(caller: &Caller, cell: &str, seed: u64) -> Self {
        let (call_log, should_stop) =
            (Arc::new(CallLog::default()), Arc::new(AtomicBool::new(false)));
        let clients = (0..=CLIENTS).map(|number| {
            let mut load_client = LoadClient {
                caller: caller.clone(),
                call_log: Arc::clone(&call_log),
                should_stop: Arc::clone(&should_stop),
                rng: Rng::new(seed * 100 + number),
                cell: cell.to_owned(),
                number,
            };
            thread::spawn(move || {
                if number < CLIENTS {
                    load_client.send_requests();
                } else {
                    load_client.follow_logs();
                }
            })
        });
        let clients = clients.collect();
        Self { call_log, should_stop, clients }
    }

    pub(super) fn stop(&mut self) {
        self.should_stop.store(true, Ordering::Relaxed);
        for client in self.clients.drain(..) {
            client.join().expect("client failed");
        }
    }
}

impl Drop for Load {
    fn drop(&mut self) {
        self.should_stop.store(true, Ordering::Relaxed);
    }
}

struct LoadClient {
    caller: Caller,
    call_log: Arc<CallLog>,
    should_stop: Arc<AtomicBool>,
    rng: Rng,
    cell: String,
    number: u64,
}

impl LoadClient {
    fn should_stop(&self) -> bool {
        self.should_stop.load(Ordering::Relaxed)
    }

    fn send_requests(&mut self) {
        for sequence in 0_u64.. {
            if self.should_stop() {
                return;
            }
            let accepted_jobs = self.call_log.accepted_jobs();
            let known_job = (!accepted_jobs.is_empty())
                .then(|| accepted_jobs[self.rng.index(accepted_jobs.len())]);
            match (self.rng.below(20), known_job) {
                (0..=4, _) | (_, None) => self.submit_job(sequence, false),
                (5..=7, _) => self.submit_job(sequence, true),
                (8, Some(job)) => drop(self.send_request(CallKind::Cancel, Some(job), false)),
                (9, Some(job)) => drop(self.send_request(CallKind::Delete, Some(job), false)),
                (_, Some(job)) => drop(self.send_request(CallKind::Read, Some(job), false)),
            }
            thread::sleep(pause());
        }
    }

    /// Submits a job. With an idempotency key, retries until it is accepted.
    fn submit_job(&mut self, sequence: u64, has_key: bool) {
        let number = format!("{}.{}.{sequence}", self.cell, self.number);
        loop {
            let outcome = self.send_request(CallKind::Submit(number.clone()), None, has_key);
            if !has_key || matches!(outcome, Outcome::Success(_)) || self.should_stop() {
                return;
            }
            thread::sleep(RETRY_DELAY);
        }
    }

    /// Sends one request to a random replica and records the outcome.
    fn send_request(&mut self, kind: CallKind, job: Option<JobId>, has_key: bool) -> Outcome {
        let via = self.caller.addresses[self.rng.index(self.caller.addresses.len())].clone();
        let path = job.map_or_else(String::new, |job| format!("/{job}"));
        let (method, path, key, body) = match &kind {
            CallKind::Submit(number) => {
                ("POST", path, has_key.then_some(number.as_str()), self.submission(number))
            }
            CallKind::Cancel => ("POST", format!("{path}/cancel"), None, String::new()),
            CallKind::Delete => ("DELETE", path, None, String::new()),
            CallKind::Read | CallKind::Oversized | CallKind::Page(_) => {
                ("GET", path, None, String::new())
            }
        };
        let started = now();
        let response =
            self.caller.request(&via, method, &format!("/api/v0/jobs{path}"), key, &body);
        let (ended, outcome) = (now(), Outcome::from_response(response));
        let job = match &outcome {
            Outcome::Success(new) if job.is_none() => Some(job_id_of(new)),
            Outcome::Success(_) | Outcome::Rejected(..) | Outcome::Unknown(_) => job,
        };
        self.call_log.add(Call {
            via,
            started,
            ended,
            job,
            kind,
            result: outcome.to_call_result(),
        });
        outcome
    }

    /// Builds a submission. It is deterministic, because a retry must send the same body.
    fn submission(&self, number: &str) -> String {
        let sequence: u64 =
            number.rsplit('.').next().and_then(|sequence| sequence.parse().ok()).unwrap_or(0);
        let action = if sequence.is_multiple_of(3) { "say" } else { "noop" };
        let cell = &self.cell;
        format!(
            r#"{{"action":"{action}","capacityMap":{{"slots":1}},"parameters":{{"{KEY}":"{number}","CELL":"{cell}"}}}}"#
        )
    }

    /// Submits jobs one at a time and follows the output of each to its end.
    fn follow_logs(&mut self) {
        let runtime = runtime();
        let client = self.caller.client();
        let mut sequence = 0;
        while !self.should_stop() {
            let number = format!("{}.follower.{}", self.cell, 3 * sequence);
            sequence += 1;
            if let Outcome::Success(job) = self.send_request(CallKind::Submit(number), None, false)
            {
                let lines = runtime.block_on(lines(&client, &job_id_of(&job).to_string()));
                if let Some(lines) = lines {
                    self.call_log.add_followed_lines(job_id_of(&job), lines);
                }
            }
            thread::sleep(pause());
        }
    }
}

/// Returns the delay that limits the load. Without it, the clients would starve the replicas of CPU.
pub(super) fn pause() -> Duration {
    Duration::from_millis(number("STINT_NEMESIS_PAUSE_MS", PAUSE_MS))
}

/// Follows a job's output and returns all lines, or `None` if the job was deleted meanwhile.
async fn lines(client: &Client, id: &str) -> Option<Vec<(u64, String)>> {
    let range = LogRange { follow: true, ..LogRange::default() };
    let mut logs = client.job_logs(id, range);
    let mut lines = Vec::new();
    loop {
        match logs.next().await {
            Ok(Some(line)) => lines.push((line.line_num, line.data)),
            Ok(None) => return Some(lines),
            // The checker for deletions verifies that the job was allowed to disappear.
            Err(_) => return None,
        }
    }
}
