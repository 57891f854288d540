//! Per-client limits on request rate and concurrency, so that one busy client cannot starve the others.

use parking_lot::Mutex;
use std::collections::{BTreeMap, HashMap};
use std::fmt;
use std::net::{IpAddr, Ipv6Addr};
use std::sync::Arc;
use tokio::time::Instant;

use super::bucket::{Bucket, Rate};
use crate::api_error::ApiError;
use crate::config::Config;
use crate::limits;

/// The identity under which requests are counted.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) enum Client {
    /// An authenticated user, from any address.
    User(String),
    /// All users and jobs of a team, which would otherwise get another share with each running job.
    Team(stint_core::TeamName),
    /// An unauthenticated address. IPv6 addresses are grouped by /64 network, because one party usually
    /// controls the whole network.
    Address(IpAddr),
}

impl Client {
    /// Identifies a client by its user if it is authenticated, otherwise by its address.
    pub(crate) fn new(user: Option<&str>, address: IpAddr) -> Self {
        if let Some(user) = user {
            return Self::User(user.to_owned());
        }
        Self::Address(match address.to_canonical() {
            IpAddr::V6(address) => {
                let network = u128::from(address) >> 64 << 64;
                Ipv6Addr::from(network).into()
            }
            address @ IpAddr::V4(_) => address,
        })
    }
}

impl fmt::Display for Client {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::User(user) => write!(f, "user {user}"),
            Self::Team(team) => write!(f, "team {team}"),
            Self::Address(IpAddr::V6(network)) => write!(f, "network {network}/64"),
            Self::Address(address) => write!(f, "address {address}"),
        }
    }
}

/// The rate and concurrency limiter for this replica's clients.
#[derive(Debug)]
pub(crate) struct Clients {
    requests_per_second: u32,
    rate: Rate,
    at_once: u32,
    table: Mutex<Table>,
}

/// Counts one request against its client's concurrency limit until it is dropped.
#[derive(Debug)]
pub(crate) struct Permit {
    clients: Arc<Clients>,
    client: Arc<Client>,
}

impl Clients {
    pub(crate) fn new(config: &Config) -> Self {
        Self {
            requests_per_second: config.requests_per_second.get(),
            rate: Rate::per_second(config.requests_per_second),
            at_once: config.requests_at_once.get(),
            table: Mutex::default(),
        }
    }

    /// Admits a request unless the client has reached its concurrency limit.
    pub(crate) fn admit(
        self: &Arc<Self>,
        client: Client,
        now: Instant,
    ) -> Result<Permit, ApiError> {
        let mut table = self.table.lock();
        let Some(client) = table.get_or_insert(client, now) else {
            let message = "this replica is serving too many clients; retry, or use another replica";
            return Err(ApiError::TooManyRequests(message.to_owned()));
        };
        let record = table.mark_active(&client);
        let has_room = record.in_flight < self.at_once;
        if has_room {
            record.in_flight += 1;
        }
        table.mark_idle(&client);
        // Dropping a permit locks the table, so release the lock before creating one.
        drop(table);
        if !has_room {
            return Err(self.too_many_at_once(&client));
        }
        Ok(Permit { clients: Arc::clone(self), client })
    }

    /// Returns the number of a client's concurrent requests, and their limit.
    pub(crate) fn in_flight(&self, client: &Client) -> (u32, u32) {
        (self.table.lock().known.get(client).map_or(0, |it| it.in_flight), self.at_once)
    }

    /// Charges an admitted client for starting a log stream or watch.
    pub(crate) fn charge_stream(&self, client: &Client, now: Instant) -> Result<(), ApiError> {
        self.charge(client, limits::FOLLOW_COST, now)
    }

    /// Charges an admitted client for `count` more requests.
    pub(crate) fn charge(&self, client: &Client, count: u32, now: Instant) -> Result<(), ApiError> {
        let mut table = self.table.lock();
        // An untracked client has made no recent requests.
        let Some(record) = table.known.get_mut(client) else { return Ok(()) };
        if record.bucket.take(self.rate, count, now) {
            return Ok(());
        }
        drop(table);
        Err(self.too_many_per_second(client))
    }

    fn too_many_at_once(&self, client: &Client) -> ApiError {
        ApiError::TooManyRequests(format!(
            "{client}: reached the limit of {} concurrent requests per client on this replica; \
             wait for some to finish, or raise limits.requests_at_once",
            self.at_once
        ))
    }

    fn too_many_per_second(&self, client: &Client) -> ApiError {
        ApiError::TooManyRequests(format!(
            "{client}: more than {} requests a second on this replica (starting a log stream or \
             watch counts as {}); wait {} s and slow down, or raise limits.requests_per_second",
            self.requests_per_second,
            limits::FOLLOW_COST,
            limits::RETRY_AFTER.as_secs()
        ))
    }
}

impl Permit {
    /// Charges the request against the rate limit. A rejected request keeps its permit until the response is
    /// sent.
    pub(crate) fn consume_token(&self, now: Instant) -> Result<(), ApiError> {
        self.clients.charge(&self.client, 1, now)
    }

    pub(crate) fn client(&self) -> &Client {
        &self.client
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        let mut table = self.clients.table.lock();
        let record = table.mark_active(&self.client);
        record.in_flight = record.in_flight.saturating_sub(1);
        table.mark_idle(&self.client);
    }
}

/// The tracked clients. When the table is full, the client that has been idle the longest is evicted. Active
/// clients are never evicted, and the global request limit bounds their number.
#[derive(Debug, Default)]
struct Table {
    known: HashMap<Arc<Client>, Record>,
    /// The clients without active requests, in the order in which they became idle.
    idle: BTreeMap<u64, Arc<Client>>,
    /// The last key issued for `idle`.
    idle_count: u64,
}

#[derive(Debug)]
struct Record {
    bucket: Bucket,
    in_flight: u32,
    /// The client's key in `Table::idle`, if it is idle.
    idle_key: Option<u64>,
}

impl Table {
    /// Finds or inserts a client. Returns `None` if the table is full of active clients.
    fn get_or_insert(&mut self, client: Client, now: Instant) -> Option<Arc<Client>> {
        if let Some((client, _)) = self.known.get_key_value(&client) {
            return Some(Arc::clone(client));
        }
        if self.known.len() >= limits::TRACKED_CLIENTS_MAX {
            let (_, oldest) = self.idle.pop_first()?;
            self.known.remove(&oldest);
        }
        let client = Arc::new(client);
        let record = Record { bucket: Bucket::full(now), in_flight: 0, idle_key: None };
        self.known.insert(Arc::clone(&client), record);
        Some(client)
    }

    /// Removes a client from the idle list, so that it cannot be evicted.
    fn mark_active(&mut self, client: &Client) -> &mut Record {
        let record = self.known.get_mut(client).expect("an active client is never evicted");
        if let Some(idle_key) = record.idle_key.take() {
            self.idle.remove(&idle_key);
        }
        record
    }

    /// Appends a client to the idle list if it has no active requests.
    fn mark_idle(&mut self, client: &Arc<Client>) {
        let Some(record) = self.known.get_mut(client).filter(|record| record.in_flight == 0) else {
            return;
        };
        self.idle_count += 1;
        record.idle_key = Some(self.idle_count);
        self.idle.insert(self.idle_count, Arc::clone(client));
    }
}

#[cfg(test)]
mod tests;
