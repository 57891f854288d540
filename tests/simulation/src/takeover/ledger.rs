//! The observations of all hosts, and the rules of a takeover. They use only what an operator can see:
//!
//! - No repair succeeds beside its working cluster, and no cluster is founded while a listed standby has jobs.
//! - A replica of a cluster that accepts work never exits, unless it was removed.
//! - Two clusters that release the same tick to their workers, and can reach each other, both raise an alert. Its advice
//!   leaves one of them.
//! - No advice deletes the last copy of a job that was submitted after the last repair. The operator has agreed to
//!   lose earlier ones.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use stint_core::Timestamp;
use stint_test_rng::Rng;

use super::NAMES;
use crate::print_line;
use crate::replica::member;
use crate::trace::Trace;

pub(super) type Name = &'static str;

/// A host that has accepted a job within this time belongs to a working cluster.
const RECENTLY: Duration = Duration::from_secs(1);
/// The start of the last message of a process.
const EXIT: &str = "exited: ";

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Cluster {
    pub(super) id: [u8; 16],
    pub(super) lineage: Option<[u8; 16]>,
}

#[derive(Debug, Default)]
pub(super) struct Ledger {
    pub(super) now: Duration,
    pub(super) to_repair: Option<Name>,
    pub(super) wants_backup: bool,
    /// The hosts whose process has to be ended.
    pub(super) exited: Vec<Name>,
    pub(super) accepted: BTreeSet<u128>,
    pub(super) violations: Vec<String>,
    hosts: BTreeMap<Name, HostRecord>,
    founded: BTreeSet<[u8; 16]>,
    last_job: u128,
    /// The last job that was submitted before the last repair.
    given_up: u128,
}

#[derive(Debug, Default)]
pub(super) struct HostRecord {
    /// The accepted jobs on its disk.
    pub(super) jobs: BTreeSet<u128>,
    /// The latest ticks for which its state has a job that is not held.
    pub(super) ticks: BTreeSet<Timestamp>,
    /// Its warnings, or the reason why it waits or has exited.
    pub(super) printed: Vec<String>,
    pub(super) members: usize,
    cluster: Option<Cluster>,
    accepted_at: Option<Duration>,
    peers: Vec<Name>,
    standbys: Vec<Name>,
}

impl Ledger {
    pub(super) fn host(&mut self, name: Name) -> &mut HostRecord {
        self.hosts.entry(name).or_default()
    }

    pub(super) fn is_formed(&self) -> bool {
        self.working().count() == NAMES.len()
            && self.hosts.values().all(|it| it.members == NAMES.len() && it.printed.is_empty())
    }

    pub(super) fn is_ticking(&self) -> bool {
        self.hosts.values().all(|it| it.ticks.len() > 1)
    }

    pub(super) fn list(&mut self, name: Name, peers: &[Name], standbys: &[Name]) {
        let host = self.host(name);
        (host.peers, host.standbys) = (peers.to_vec(), standbys.to_vec());
    }

    pub(super) fn next_job(&mut self) -> u128 {
        self.last_job += 1;
        self.last_job
    }

    pub(super) fn accept(&mut self, name: Name, job: u128) {
        self.accepted.insert(job);
        self.host(name).accepted_at = Some(self.now);
        self.host(name).jobs.insert(job);
    }

    pub(super) fn stop(&mut self, name: Name) {
        let host = self.host(name);
        host.accepted_at = None;
        host.ticks.clear();
        host.printed.retain(|text| text.starts_with(EXIT));
    }

    pub(super) fn wipe(&mut self, name: Name) {
        let host = self.host(name);
        (host.jobs, host.printed, host.cluster) = Default::default();
    }

    pub(super) fn started(&mut self, name: Name, cluster: Cluster) {
        self.host(name).cluster = Some(cluster);
        let has_jobs = |it: &&Name| !self.hosts[*it].jobs.is_empty();
        if let Some(standby) = self.hosts[name].standbys.iter().find(has_jobs)
            && !self.founded.contains(&cluster.id)
        {
            self.violate(format!(
                "{name} founded a cluster, although the standby {standby} has jobs"
            ));
        }
        self.founded.insert(cluster.id);
    }

    pub(super) fn repaired(&mut self, name: Name, trace: &Trace) {
        self.given_up = self.last_job;
        let own = self.hosts[name].cluster;
        let beside = self.working().find(|(it, of)| *of == own && self.reaches(name, it, trace));
        if let Some((other, _)) = beside {
            self.violate(format!("{name} was repaired, although {other} accepts work"));
        }
    }

    pub(super) fn exit(&mut self, name: Name, error: &str) {
        if self.working().any(|(it, _)| it == name) && !error.contains("was removed") {
            self.violate(format!("{name} was stopped while it accepted work: {error}"));
        }
        self.host(name).printed = vec![format!("{EXIT}{error}")];
        self.exited.push(name);
    }

    pub(super) fn check_alerts(&mut self, trace: &Trace) {
        let has_alert = |cluster| {
            let own = self.hosts.values().filter(|it| it.cluster == cluster);
            own.flat_map(|it| &it.printed).any(|text| text.contains("run twice"))
        };
        let pairs = NAMES.into_iter().flat_map(|one| NAMES.map(|other| (one, other)));
        let silent =
            pairs.filter(|(one, other)| self.reaches(one, other, trace)).find(|(one, other)| {
                let (a, b) = (&self.hosts[one], &self.hosts[other]);
                let is_doubled = a.cluster != b.cluster && !a.ticks.is_disjoint(&b.ticks);
                if is_doubled {
                    print_line(&format!(
                        "  a tick runs at {one}, and at {other} in another cluster"
                    ));
                }
                is_doubled && !(has_alert(a.cluster) && has_alert(b.cluster))
            });
        if let Some((one, other)) = silent {
            self.violate(format!("a tick runs at {one} and at {other}, without an alert on both"));
        }
    }

    pub(super) fn check_one_cluster(&mut self) {
        if self.working().map(|(_, cluster)| cluster).collect::<BTreeSet<_>>().len() > 1 {
            self.violate("two clusters accept work after the advice was followed".to_owned());
        }
    }

    /// Reads one of the printed texts that say to empty a data directory, and returns the hosts to empty.
    pub(super) fn follow_advice(&mut self, rng: &mut Rng) -> Vec<Name> {
        let all =
            self.hosts.iter().flat_map(|(by, it)| it.printed.iter().map(move |text| (*by, text)));
        let mut all: Vec<_> =
            all.map(|(by, text)| (by, text.clone(), self.emptied_by(by, text, rng))).collect();
        all.retain(|(.., emptied)| !emptied.is_empty());
        // An alert about work that runs twice is the most urgent.
        if all.iter().any(|(_, text, _)| text.contains("run twice")) && rng.chance(2, 3) {
            all.retain(|(_, text, _)| text.contains("run twice"));
        }
        if all.is_empty() {
            return Vec::new();
        }
        let (by, text, emptied) = all.swap_remove(rng.index(all.len()));
        print_line(&format!("  following {by}: {text}"));
        let jobs_of = |is_emptied: bool| -> BTreeSet<u128> {
            let hosts = self.hosts.iter().filter(|(name, _)| emptied.contains(name) == is_emptied);
            hosts.flat_map(|(_, it)| it.jobs.range(self.given_up + 1..)).copied().collect()
        };
        let lost = jobs_of(true).difference(&jobs_of(false)).count();
        if lost > 0 && !text.contains("stint backup") {
            self.violate(format!("the advice of {by} has lost {lost} jobs: {text}"));
        }
        emptied
    }

    fn emptied_by(&self, by: Name, text: &str, rng: &mut Rng) -> Vec<Name> {
        let named = NAMES.into_iter().find(|it| text.contains(&member(it).peer_address));
        let named = named.filter(|it| self.hosts[it].cluster != self.hosts[by].cluster);
        if text.contains("Choose one") {
            let chosen = named.and_then(|it| self.hosts[*rng.one_of(&[by, it])].cluster);
            let is_chosen = |it: &Name| chosen.is_some() && self.hosts[it].cluster == chosen;
            NAMES.into_iter().filter(is_chosen).collect()
        } else if text.contains("its data directory") && !text.contains("was removed") {
            named.into_iter().collect()
        } else if text.contains("move the data directory's contents away") {
            vec![by]
        } else if text.contains("empty all replicas") {
            NAMES.to_vec()
        } else {
            Vec::new()
        }
    }

    /// Returns the hosts that accept work, each with its cluster.
    fn working(&self) -> impl Iterator<Item = (Name, Option<Cluster>)> {
        let is_recent = |at: Duration| at + RECENTLY > self.now;
        let all = self.hosts.iter().filter(move |(_, it)| it.accepted_at.is_some_and(is_recent));
        all.map(|(name, it)| (*name, it.cluster))
    }

    /// Returns whether a host lists another one, and can connect to it.
    fn reaches(&self, from: Name, to: Name, trace: &Trace) -> bool {
        let HostRecord { peers, standbys, .. } = &self.hosts[from];
        (peers.contains(&to) || standbys.contains(&to))
            && !trace.observations().firewall.rejected.contains(&(from.into(), to.into()))
    }

    fn violate(&mut self, text: String) {
        print_line(&format!("VIOLATED: {text}"));
        self.violations.push(text);
    }
}
