//! Derives faults from successive views of the cluster.
//!
//! Only a change counts: a replica or worker that was already down at the start is not a fault of this drill.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;
use stint_client::v0;

use crate::evidence::seconds;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum FaultKind {
    LeaderChanged,
    ReplicaUnreachable,
    ReplicaAdded,
    ReplicaRemoved,
    AddressDown,
    AddressFailing,
    WorkerLost,
    WorkerStopped,
    WorkerRestarted,
    WorkerDrained,
}

#[derive(Debug, Clone, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Fault {
    pub(crate) kind: FaultKind,
    /// The id of a replica or worker, or an address.
    pub(crate) subject: String,
    /// The host of that replica or worker, if it is known.
    pub(crate) host: String,
    pub(crate) at_ms: i64,
    /// `None` while the fault lasts. An event ends when it begins.
    pub(crate) until_ms: Option<i64>,
}

impl Fault {
    pub(crate) fn describe(&self) -> String {
        let (noun, state) = match self.kind {
            FaultKind::LeaderChanged => ("replica", "became the leader"),
            FaultKind::ReplicaUnreachable => ("replica", "was unreachable"),
            FaultKind::ReplicaAdded => ("replica", "was added"),
            FaultKind::ReplicaRemoved => ("replica", "was removed"),
            FaultKind::AddressDown => ("address", "did not respond"),
            FaultKind::AddressFailing => ("address", "had a leader, but failed calls"),
            FaultKind::WorkerLost => ("worker", "lost its lease"),
            FaultKind::WorkerStopped => ("worker", "stopped"),
            FaultKind::WorkerRestarted => ("worker", "restarted"),
            FaultKind::WorkerDrained => ("worker", "was drained"),
        };
        let host = if self.host.is_empty() { String::new() } else { format!(" ({})", self.host) };
        format!("{noun} {} {state}{host}", self.subject)
    }

    pub(crate) fn is_of_worker(&self) -> bool {
        self.kind >= FaultKind::WorkerLost
    }
}

#[derive(Debug, Default)]
pub(crate) struct Observer {
    pub(crate) cluster: String,
    pub(crate) faults: Vec<Fault>,
    /// Each leader, with the time at which it was first seen.
    pub(crate) leaders: Vec<(i64, String)>,
    pub(crate) workers: BTreeMap<String, v0::Worker>,
    /// The time at which `workers` arrived.
    pub(crate) workers_at: i64,
    /// The client address of each replica that has been a member.
    pub(crate) replicas: BTreeMap<String, String>,
    /// The failures that the cluster tolerated according to its first and its latest leader.
    tolerated: Option<(u32, u32)>,
    hosts: BTreeMap<String, String>,
    term: u64,
    applied_index: u64,
    members: BTreeSet<String>,
    /// The unreachable replicas according to each address.
    unreachable: BTreeMap<String, BTreeSet<String>>,
    /// The faults that were absent when they were last checked.
    absent: BTreeSet<(FaultKind, String)>,
    announced: usize,
}

impl Observer {
    /// Records that an address has not responded since `at`.
    pub(crate) fn silence(&mut self, at: i64, address: &str) {
        self.unreachable.remove(address);
        self.failing(None, at, address);
        self.condition(at, FaultKind::AddressDown, address, true);
    }

    pub(crate) fn status(&mut self, at: i64, address: &str, status: &v0::GetClusterStatusResponse) {
        self.condition(at, FaultKind::AddressDown, address, false);
        self.unreachable.remove(address);
        let voters = || status.members.iter().filter(|member| member.is_voter);
        let is_down = |member: &&v0::Member| member.is_reachable == Some(false);
        // A replica that is cut off or behind blames the wrong peers.
        let has_majority = voters().filter(is_down).count() * 2 < voters().count();
        if !has_majority || status.leader.is_empty() || status.term < self.term {
            return;
        }
        self.cluster.clone_from(&status.cluster_id);
        self.replicas
            .extend(status.members.iter().map(|it| (it.id.clone(), it.client_address.clone())));
        if let Some(now) = status.failures_tolerated.filter(|_| status.replica == status.leader) {
            self.tolerated = Some((self.tolerated.map_or(now, |(first, _)| first), now));
        }
        if status.term > self.term {
            if !self.leaders.is_empty() {
                self.event(at, FaultKind::LeaderChanged, &status.leader);
            }
            self.term = status.term;
            self.leaders.push((at, status.leader.clone()));
        }
        if status.applied_index > self.applied_index {
            self.applied_index = status.applied_index;
            self.membership(at, status.members.iter().map(|member| member.id.clone()).collect());
        }
        let down = voters().filter(is_down).map(|member| member.id.clone());
        self.unreachable.insert(address.to_owned(), down.collect());
        for member in voters().filter(|member| member.is_reachable.is_some()) {
            let holds = self.unreachable.values().any(|down| down.contains(&member.id));
            self.condition(at, FaultKind::ReplicaUnreachable, &member.id, holds);
        }
    }

    /// Records whether an address has been failing calls since some time, although it knows a leader.
    pub(crate) fn failing(&mut self, since: Option<i64>, at: i64, address: &str) {
        self.condition(since.unwrap_or(at), FaultKind::AddressFailing, address, since.is_some());
    }

    /// Describes what has become worse since the start, and still is.
    pub(crate) fn damage(&self) -> Option<String> {
        let lasts = |fault: &&Fault| {
            fault.until_ms.is_none()
                && (matches!(fault.kind, FaultKind::ReplicaUnreachable | FaultKind::AddressFailing)
                    || fault.kind == FaultKind::WorkerLost
                        && self.workers.contains_key(&fault.subject))
        };
        self.faults.iter().find(lasts).map(Fault::describe).or_else(|| {
            let (first, last) = self.tolerated.filter(|(first, last)| last < first)?;
            Some(format!("it tolerates {last} failures instead of {first}"))
        })
    }

    fn fault(&mut self, kind: FaultKind, subject: &str, at_ms: i64, until_ms: Option<i64>) {
        let host = self
            .replicas
            .get(subject)
            .or_else(|| self.hosts.get(subject))
            .cloned()
            .unwrap_or_default();
        self.faults.push(Fault { kind, subject: subject.to_owned(), host, at_ms, until_ms });
    }

    fn membership(&mut self, at: i64, members: BTreeSet<String>) {
        let previous = std::mem::take(&mut self.members);
        if !previous.is_empty() {
            for id in members.difference(&previous) {
                self.event(at, FaultKind::ReplicaAdded, id);
            }
        }
        for id in previous.difference(&members) {
            self.condition(at, FaultKind::ReplicaUnreachable, id, false);
            self.event(at, FaultKind::ReplicaRemoved, id);
        }
        self.members = members;
    }

    /// Records a list of workers, unless it may be older than the previous one.
    pub(crate) fn list(&mut self, requested: i64, at: i64, workers: Vec<v0::Worker>) {
        if requested < self.workers_at {
            return;
        }
        self.workers_at = at;
        let mut running = std::mem::take(&mut self.workers);
        running.retain(|_, worker| worker.status == "running");
        for worker in workers {
            let id = &worker.id;
            self.hosts.insert(id.clone(), worker.labels.get("host").cloned().unwrap_or_default());
            if running.remove(id).is_some_and(|before| before.epoch != worker.epoch) {
                self.event(at, FaultKind::WorkerRestarted, id);
            }
            self.condition(at, FaultKind::WorkerLost, id, worker.status == "dead");
            self.condition(at, FaultKind::WorkerStopped, id, worker.status == "shutdown");
            self.condition(at, FaultKind::WorkerDrained, id, worker.draining);
            self.workers.insert(id.clone(), worker);
        }
        for id in running.keys() {
            self.condition(at, FaultKind::WorkerDrained, id, false);
            self.event(at, FaultKind::WorkerStopped, id);
        }
    }

    /// Describes the faults that are new since the last call.
    pub(crate) fn announcements(&mut self) -> Vec<String> {
        let known = std::mem::replace(&mut self.announced, self.faults.len());
        let new = self.faults.iter().skip(known);
        new.map(|fault| format!("{:>8}  {}", seconds(fault.at_ms), fault.describe())).collect()
    }

    fn event(&mut self, at_ms: i64, kind: FaultKind, subject: &str) {
        self.fault(kind, subject, at_ms, Some(at_ms));
    }

    fn condition(&mut self, at_ms: i64, kind: FaultKind, subject: &str, holds: bool) {
        let key = (kind, subject.to_owned());
        if holds {
            if self.absent.remove(&key) {
                self.fault(kind, subject, at_ms, None);
            }
        } else if self.absent.insert(key)
            && let Some(fault) =
                self.faults.iter_mut().rfind(|fault| fault.kind == kind && fault.subject == subject)
        {
            fault.until_ms.get_or_insert(at_ms);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn status(term: u64, leader: &str, down: &str) -> v0::GetClusterStatusResponse {
        let members = ["a", "b", "c"].map(|id| v0::Member {
            id: id.into(),
            is_voter: true,
            is_reachable: Some(!down.contains(id)),
            ..Default::default()
        });
        let members = members.into();
        v0::GetClusterStatusResponse { term, leader: leader.into(), members, ..Default::default() }
    }

    fn worker(status: &str, epoch: u64) -> Vec<v0::Worker> {
        vec![v0::Worker { id: "w".into(), status: status.into(), epoch, ..Default::default() }]
    }

    fn faults(observer: &Observer) -> Vec<String> {
        observer.faults.iter().map(Fault::describe).collect()
    }

    #[test]
    fn earlier_damage_is_no_fault() {
        let mut observer = Observer::default();
        for at in 0..2 {
            observer.status(at, "a:1", &status(3, "a", "c"));
            observer.silence(at, "c:1");
            observer.list(at, at, worker("dead", 1));
        }
        assert!(observer.faults.is_empty(), "{observer:?}");
    }

    #[test]
    fn partitioned_leader_does_not_blame_its_peers() {
        let mut observer = Observer::default();
        observer.status(0, "proxy", &status(1, "a", ""));
        observer.status(1, "proxy", &status(1, "a", "bc"));
        observer.status(2, "proxy", &status(2, "b", "a"));
        observer.status(3, "proxy", &status(1, "a", ""));
        observer.status(4, "proxy", &status(2, "b", ""));
        assert_eq!(faults(&observer), ["replica b became the leader", "replica a was unreachable"]);
        assert_eq!(observer.faults[1].until_ms, Some(4));
    }

    #[test]
    fn changes_between_two_lists_are_faults() {
        let mut observer = Observer::default();
        observer.list(0, 1, worker("running", 1));
        observer.list(2, 3, worker("running", 2));
        observer.list(2, 4, worker("running", 1));
        observer.list(5, 6, Vec::new());
        assert_eq!(faults(&observer), ["worker w restarted", "worker w stopped"]);
    }
}
