//! The address at which this replica dials each member. `members/addresses.rs` keeps it current.
//!
//! The membership is not enough: it cannot change without a quorum.

use std::collections::BTreeMap;

use parking_lot::Mutex;
use tokio::sync::Notify;

use crate::config::Member;
use crate::limits::{ADDRESS_BYTES_MAX, HINTS_MAX};

/// The routes to the other members.
#[derive(Default)]
pub(crate) struct Routes {
    all: Mutex<BTreeMap<u64, Route>>,
    /// Signals a new hint.
    pub(crate) hinted: Notify,
}

/// The known peer addresses of one member.
#[derive(Debug, Clone, Default)]
pub(crate) struct Route {
    /// The address that all requests use.
    pub(crate) address: String,
    /// Whether the member answered the last status poll at `address`.
    pub(crate) is_answering: bool,
    /// Unverified addresses, oldest first.
    pub(crate) hints: Vec<String>,
    /// The addresses in the member's configuration, according to that poll.
    pub(crate) advertised: Option<Member>,
    /// The cause for each address whose last TCP connection failed.
    pub(crate) connect_errors: BTreeMap<String, String>,
    /// Whether the member's client port accepts connections although its peer port does not.
    pub(crate) is_blocked: bool,
}

impl Routes {
    /// Adds routes to new members, and drops those of previous members.
    pub(crate) fn set_members(&self, members: Vec<(u64, String)>) {
        let mut all = self.all.lock();
        all.retain(|peer, _| members.iter().any(|(id, _)| id == peer));
        for (id, address) in members {
            all.entry(id).or_insert_with(|| Route { address, ..Route::default() });
        }
    }

    pub(crate) fn get(&self, peer: u64) -> Option<Route> {
        self.all.lock().get(&peer).cloned()
    }

    /// Returns the address to dial, which is `recorded` unless the peer has a route.
    pub(crate) fn resolve(&self, peer: u64, recorded: &str) -> String {
        self.all.lock().get(&peer).map_or(recorded, |route| &route.address).to_owned()
    }

    /// Returns the addresses at which members currently answer.
    pub(crate) fn answering(&self) -> BTreeMap<u64, String> {
        let all = self.all.lock();
        let answering = all.iter().filter(|(_, route)| route.is_answering);
        answering.map(|(id, route)| (*id, route.address.clone())).collect()
    }

    /// Changes the route to `peer`, if it has one.
    pub(crate) fn update(&self, peer: u64, change: impl FnOnce(&mut Route)) {
        if let Some(route) = self.all.lock().get_mut(&peer) {
            change(route);
        }
    }

    /// Records an address at which `peer` may be.
    pub(crate) fn hint(&self, peer: u64, address: &str) {
        self.update(peer, |route| {
            if address.is_empty() || address.len() > ADDRESS_BYTES_MAX || route.has(address) {
                return;
            }
            if route.hints.len() == HINTS_MAX {
                route.connect_errors.remove(&route.hints.remove(0));
            }
            route.hints.push(address.to_owned());
            self.hinted.notify_one();
        });
    }

    /// Records the outcome of a TCP connection attempt.
    pub(super) fn record_connect(&self, peer: u64, address: &str, error: Option<String>) {
        self.update(peer, |route| match error.filter(|_| route.has(address)) {
            Some(cause) => drop(route.connect_errors.insert(address.to_owned(), cause)),
            None => drop(route.connect_errors.remove(address)),
        });
    }
}

impl Route {
    fn has(&self, address: &str) -> bool {
        self.address == address || self.hints.iter().any(|hint| hint == address)
    }

    /// Returns whether the last TCP connection to the member failed.
    pub(crate) fn is_closed(&self) -> bool {
        self.connect_errors.contains_key(&self.address)
    }

    /// Describes the dialed addresses and the likely cause, if the member does not answer.
    pub(crate) fn problem(&self) -> Option<String> {
        if !self.is_closed() {
            return None;
        }
        let errors = self.connect_errors.iter();
        let dialed: Vec<_> =
            errors.map(|(address, cause)| format!("{address} ({cause})")).collect();
        let dialed = dialed.join(" or ");
        Some(if self.is_blocked {
            format!(
                "its peer port is blocked: its client port accepts connections, but not {dialed}; open \
                 that port in the firewall, and check replica.peer_address"
            )
        } else {
            format!("cannot connect to its peer port {dialed}")
        })
    }
}
