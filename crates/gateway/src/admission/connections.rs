//! Limits on the number of connections, in total and per address.

use std::net::IpAddr;
use std::sync::Arc;

use parking_lot::Mutex;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use stint_consensus::Counter;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::Instant;

use crate::admission::{Client, Quota, QuotaExceeded, QuotaPermit};
use crate::api_error::ApiError;
use crate::config::Config;
use crate::limits;

/// The connection slots of this replica.
#[derive(Debug)]
pub(crate) struct Connections {
    total: usize,
    free: Arc<Semaphore>,
    by_address: Arc<Quota>,
    worker_permits: Arc<Semaphore>,
    refused: Counter,
    /// Throttles the warning about refused connections.
    refusal_log: LogThrottle,
    malformed_log: LogThrottle,
}

/// Holds one connection slot until it is dropped.
#[derive(Debug)]
pub(crate) struct Connected {
    /// Dropped before the permit. Otherwise the connection that gets the permit could find this share still
    /// taken, and be refused.
    _quota_permit: Option<QuotaPermit>,
    _permit: OwnedSemaphorePermit,
}

/// Throttles a log message that any client can trigger at will.
#[derive(Debug, Default)]
struct LogThrottle(Mutex<Option<Instant>>);

impl Connections {
    pub(crate) fn new(config: &Config) -> Self {
        let per_client =
            usize::try_from(config.connections_per_address.get()).unwrap_or(usize::MAX);
        Self {
            total: config.connections_max,
            free: Arc::new(Semaphore::new(config.connections_max)),
            by_address: Arc::new(Quota::new(config.connections_max, per_client)),
            worker_permits: Arc::new(Semaphore::new(limits::WORKER_CONNECTIONS_MAX)),
            refused: Counter::default(),
            refusal_log: LogThrottle::default(),
            malformed_log: LogThrottle::default(),
        }
    }

    /// Waits for a free slot. Meanwhile new connections wait in the kernel's accept queue.
    pub(crate) async fn acquire_slot(&self) -> OwnedSemaphorePermit {
        Arc::clone(&self.free).acquire_owned().await.expect("the semaphore is never closed")
    }

    /// Assigns the slot to a connection from `address`, unless the address has reached its limit.
    pub(crate) fn admit(
        &self,
        permit: OwnedSemaphorePermit,
        address: IpAddr,
    ) -> Result<Connected, ApiError> {
        let client = Client::new(None, address);
        match self.by_address.take(client.clone()) {
            Ok(share) => Ok(Connected { _quota_permit: Some(share), _permit: permit }),
            Err(taken) => {
                self.refused.increment();
                let why = too_many(&client, taken);
                if self.refusal_log.is_due() {
                    tracing::warn!(
                        why,
                        "connection refused; further refusals are logged at most once a minute"
                    );
                }
                Err(ApiError::TooManyRequests(why))
            }
        }
    }

    /// Takes a slot from the separate pool for worker connections, if one is free.
    pub(crate) fn worker_permit(&self) -> Option<Connected> {
        let permit = Arc::clone(&self.worker_permits).try_acquire_owned().ok()?;
        Some(Connected { _quota_permit: None, _permit: permit })
    }

    /// Returns the number of open client connections.
    pub(crate) fn open(&self) -> usize {
        self.total.saturating_sub(self.free.available_permits())
    }

    /// Returns the number of refused connections so far.
    pub(crate) fn refused(&self) -> u64 {
        self.refused.read()
    }

    /// Logs the likely reason why a connection's first request was reset. The client sees only an error code.
    pub(crate) fn log_malformed(&self, address: IpAddr) {
        if self.malformed_log.is_due() {
            tracing::warn!(
                %address,
                "a request was not valid HTTP/2. gRPC for Python, Ruby, C++ and PHP sends a list of \
                 addresses (ipv4:a,b) as :authority: set the channel option grpc.default_authority \
                 to \"stint\""
            );
        }
    }
}

impl LogThrottle {
    fn is_due(&self) -> bool {
        let mut last = self.0.lock();
        let is_due = last.is_none_or(|last| last.elapsed() >= limits::REFUSAL_LOG_INTERVAL);
        if is_due {
            *last = Some(Instant::now());
        }
        is_due
    }
}

/// Raises the soft limit on open files to what the connections need, or logs a warning. The usual shell
/// default of 1,024 is not enough for a thousand workers.
pub fn raise_open_files() {
    let Rlimit { current: Some(soft), maximum } = getrlimit(Resource::Nofile) else { return };
    let wanted = limits::OPEN_FILES.min(maximum.unwrap_or(u64::MAX)).max(soft);
    let raised = setrlimit(Resource::Nofile, Rlimit { current: Some(wanted), maximum });
    let limit = raised.map_or(soft, |()| wanted);
    if limit < limits::OPEN_FILES {
        tracing::warn!(
            limit,
            needed = limits::OPEN_FILES,
            "the open file limit is too low for many clients and workers; raise it with \
             ulimit -n or LimitNOFILE"
        );
    }
}

fn too_many(client: &Client, taken: QuotaExceeded) -> String {
    match taken {
        QuotaExceeded::Total => "this replica has reached its connection limit".to_owned(),
        QuotaExceeded::PerClient(per_client) => format!(
            "{client}: {per_client} connections to this replica are open, which is the limit per \
             address; close some, or raise limits.connections_per_address"
        ),
    }
}

#[cfg(test)]
mod tests {
    use std::num::NonZeroU32;

    use super::*;

    #[tokio::test]
    async fn connections_are_limited_per_address() {
        let two = NonZeroU32::new(2).unwrap();
        let config =
            Config { connections_max: 3, connections_per_address: two, ..Config::default() };
        let connections = Connections::new(&config);
        let [first_ip, second_ip] =
            ["10.0.0.1", "10.0.0.2"].map(|text| text.parse::<IpAddr>().unwrap());
        let first = connections.admit(connections.acquire_slot().await, first_ip).unwrap();
        let second = connections.admit(connections.acquire_slot().await, first_ip).unwrap();
        assert_eq!((connections.open(), connections.refused()), (2, 0));
        let reason =
            connections.admit(connections.acquire_slot().await, first_ip).unwrap_err().to_string();
        assert!(reason.contains("10.0.0.1: 2 connections"), "{reason}");
        assert!(reason.contains("limits.connections_per_address"), "{reason}");
        assert_eq!((connections.open(), connections.refused()), (2, 1), "the slot is released");
        let other = connections.admit(connections.acquire_slot().await, second_ip).unwrap();
        drop(first);
        let again = connections.admit(connections.acquire_slot().await, first_ip).unwrap();
        assert_eq!(connections.open(), 3);
        drop((second, other, again));
        assert_eq!(connections.open(), 0);
    }
}
