//! Clients that submit jobs continuously, retrying each job until a replica accepts it.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use super::{TIMEOUT, http, lock};

/// Settings of the clients.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Clients {
    pub(crate) count: usize,
    /// Delay between the requests of one client.
    pub(crate) interval: Duration,
    /// Whether to tolerate server errors and `NO_SUCH_ACTION`.
    pub(crate) tolerate_errors: bool,
    /// Whether to read each accepted job back from another replica.
    pub(crate) read_back: bool,
    /// Builds the job for an idempotency key and sequence number. It must be deterministic.
    pub(crate) body: fn(&str, u64) -> String,
}

impl Default for Clients {
    fn default() -> Self {
        Self {
            count: 1,
            interval: Duration::from_millis(100),
            tolerate_errors: false,
            read_back: false,
            body: |_, _| r#"{"action":"noop"}"#.to_owned(),
        }
    }
}

/// A job that was accepted with status 202.
#[derive(Debug, Clone)]
pub(crate) struct Accepted {
    pub(crate) id: String,
    pub(crate) key: String,
    pub(crate) body: String,
    pub(crate) at: Instant,
    /// Time until the job was accepted, including retries.
    pub(crate) latency: Duration,
}

/// The running clients and their shared state.
pub(crate) struct Load {
    shared: Arc<Shared>,
    clients: Vec<JoinHandle<()>>,
}

struct Shared {
    addresses: Mutex<Vec<String>>,
    accepted: Mutex<Vec<Accepted>>,
    should_stop: AtomicBool,
}

impl Load {
    pub(crate) fn start(addresses: Vec<String>, clients: Clients) -> Self {
        let shared = Arc::new(Shared {
            addresses: Mutex::new(addresses),
            accepted: Mutex::default(),
            should_stop: AtomicBool::new(false),
        });
        let client = |client| {
            let shared = Arc::clone(&shared);
            thread::spawn(move || submit(client, clients, &shared))
        };
        let clients = (0..clients.count).map(client).collect();
        Self { shared, clients }
    }

    /// Replaces the addresses that the clients use.
    pub(crate) fn set_addresses(&self, addresses: Vec<String>) {
        *lock(&self.shared.addresses) = addresses;
    }

    /// Returns the jobs accepted so far, oldest first.
    pub(crate) fn accepted(&self) -> MutexGuard<'_, Vec<Accepted>> {
        lock(&self.shared.accepted)
    }

    /// Stops the clients and returns all accepted jobs.
    pub(crate) fn stop(&mut self) -> Vec<Accepted> {
        self.shared.should_stop.store(true, Ordering::Relaxed);
        for client in self.clients.drain(..) {
            client.join().expect("thread panicked");
        }
        self.accepted().clone()
    }
}

impl Drop for Load {
    fn drop(&mut self) {
        // After a test failure, let the clients stop without joining them.
        self.shared.should_stop.store(true, Ordering::Relaxed);
    }
}

/// Returns the longest gap between accepted jobs after `since`.
pub(crate) fn longest_gap(since: Instant, accepted: impl Iterator<Item = Instant>) -> Duration {
    let mut times: Vec<_> = accepted.filter(|at| *at > since).chain([since]).collect();
    times.sort_unstable();
    times.windows(2).map(|pair| pair[1] - pair[0]).max().unwrap_or_default()
}

fn submit(client: usize, settings: Clients, shared: &Shared) {
    let mut target = client;
    for sequence in 0_u64.. {
        let (key, started) = (format!("client-{client}-{sequence}"), Instant::now());
        let body = (settings.body)(&key, sequence);
        loop {
            if shared.should_stop.load(Ordering::Relaxed) {
                return;
            }
            let addresses = lock(&shared.addresses).clone();
            let last_error =
                match http::submit_with_key(&addresses[target % addresses.len()], &key, &body) {
                    Ok(response) if response.status == 202 => {
                        let id = response.json()["id"].as_str().expect("no ID").to_owned();
                        let (accepted_at, latency) = (Instant::now(), started.elapsed());
                        if settings.read_back {
                            let path = format!("/api/v0/jobs/{id}");
                            drop(http::get(&addresses[(target + 1) % addresses.len()], &path));
                        }
                        lock(&shared.accepted).push(Accepted {
                            id,
                            key,
                            body,
                            at: accepted_at,
                            latency,
                        });
                        break;
                    }
                    Ok(response) => {
                        // Right after the first start no worker has registered yet, so no action is known.
                        let is_failure =
                            response.status >= 500 || response.body.contains("NO_SUCH_ACTION");
                        assert!(
                            response.status == 503 || settings.tolerate_errors && is_failure,
                            "{response:?}"
                        );
                        format!("{response:?}")
                    }
                    Err(error) => error,
                };
            assert!(started.elapsed() < TIMEOUT, "{key} was not accepted: {last_error}");
            target += 1;
            thread::sleep(settings.interval);
        }
        thread::sleep(settings.interval);
    }
}
