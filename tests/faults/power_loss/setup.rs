//! Three replicas, each on its own disk, that can all lose power at once.

use std::fs;
use std::path::PathBuf;
use std::time::Duration;

use stint_checkers::KEY;
use stint_test_rng::Rng;

use crate::support::cluster::path;
use crate::support::disk::{Disk, corrupt_occurrences, cut_power};
use crate::support::joining::Layout;
use crate::support::load::{Clients, Load};
use crate::support::program::stint;
use crate::support::{Cluster, Options};

use super::expectations::Expectations;

/// A marker that locates the entries to corrupt in a log.
const MARK: &str = "uniform-in-the-log";

/// A fault of one disk in addition to the power loss.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum DiskFault {
    None,
    /// The disk is empty, and may have been initialized again with the same replica ID.
    Wiped(usize),
    /// Bits in the log are flipped.
    Damaged(usize),
}

/// The field order drops the cluster before its disks.
pub(super) struct PowerCluster {
    cluster: Cluster,
    load: Load,
    expectations: Expectations,
    pub(super) disk_fault: DiskFault,
    /// The number of the newest replica.
    newest: usize,
    disks: Vec<Disk>,
}

fn options(disks: &[Disk]) -> Options {
    Options {
        actions: "[actions.say]\ncommand = [\"echo\", \"said\"]\n\
                  [actions.tick]\ncommand = [\"true\"]\n[actions.tock]\ncommand = [\"true\"]\n",
        data_dirs: disks.iter().map(data_dir).collect(),
        lease_ttl: "2s",
        ..Options::default()
    }
}

/// Of every four jobs, one runs a process, one waits forever and two finish at once.
fn body(key: &str, sequence: u64) -> String {
    let (action, later) = match sequence % 4 {
        0 => ("say", ""),
        1 => ("noop", r#","scheduledAt":"2099-01-01T00:00:00Z""#),
        _ => ("noop", ""),
    };
    format!(r#"{{"action":"{action}","parameters":{{"{KEY}":"{key}","MARK":"{MARK}"}}{later}}}"#)
}

fn data_dir(disk: &Disk) -> PathBuf {
    disk.mount.join("data")
}

impl PowerCluster {
    /// Prepares the disks, the cluster and the load, without starting any replica.
    pub(super) fn prepare() -> Self {
        let disks: Vec<_> = (0..3).map(|_| Disk::new()).collect();
        let cluster = Cluster::prepare(&options(&disks));
        let interval = Duration::from_millis(25);
        let clients = Clients { count: 2, interval, tolerate_errors: true, read_back: false, body };
        let load = Load::start(cluster.endpoints(), clients);
        Self {
            cluster,
            load,
            expectations: Expectations::default(),
            disk_fault: DiskFault::None,
            newest: 3,
            disks,
        }
    }

    pub(super) fn start(&mut self) {
        for i in 0..self.disks.len() {
            self.cluster.spawn(i);
        }
    }

    /// Cuts the power of all disks and kills the replicas. Returns the time between the first and the last
    /// cut.
    pub(super) fn cut(&mut self) -> Duration {
        let spread = cut_power(&self.disks);
        for i in 0..self.disks.len() {
            self.cluster.kill(i);
        }
        for disk in &self.disks {
            // Guardians outlive their worker briefly and keep its run files open.
            disk.unmount();
            disk.recover();
        }
        spread
    }

    /// Injects a disk fault while all replicas are down.
    pub(super) fn inject(&mut self, disk_fault: DiskFault) {
        self.disk_fault = disk_fault;
        match disk_fault {
            DiskFault::None => {}
            DiskFault::Wiped(i) => {
                let disk = &self.disks[i];
                disk.unmount();
                disk.replace();
                disk.mount();
                if self.is_reinitialized(i) {
                    stint(&["init", "--config", path(&self.cluster.replicas[i].config)])
                        .assert_code(0);
                }
            }
            DiskFault::Damaged(i) => {
                let log = data_dir(&self.disks[i]).join("log");
                if corrupt_occurrences(&log, MARK) == 0 {
                    // The log has no marked entry since its last purge.
                    self.disk_fault = DiskFault::None;
                }
            }
        }
    }

    /// Asserts that the replica with the bad disk refuses to start, then replaces it as the docs describe.
    pub(super) fn replace_failed_replica(&mut self) {
        let (i, expected) = match self.disk_fault {
            DiskFault::None => return,
            DiskFault::Wiped(i) if self.is_reinitialized(i) => (i, "with another disk"),
            DiskFault::Wiped(i) => (i, "there is no data of replica"),
            DiskFault::Damaged(i) => (i, "damaged"),
        };
        assert_ne!(self.cluster.wait_for_exit(i), Some(0), "{:?}", self.disk_fault);
        let (log, id) = (self.cluster.log(i), self.cluster.replicas[i].id.clone());
        assert!(log.contains(expected), "{:?}: {log}", self.disk_fault);
        if expected != "there is no data of replica" {
            assert!(log.contains(&format!("stint cluster remove {id}")), "{log}");
        }
        let via = (i + 1) % 3;
        self.cluster.remove_with_retry(via, i);
        let old_data = data_dir(&self.disks[i]);
        if old_data.exists() {
            fs::remove_dir_all(&old_data).expect("I/O error");
        }
        self.newest += 1;
        let options = options(&self.disks);
        let layout = Layout { data_dir: Some(old_data), host: None };
        self.cluster.replicas[i] = self.cluster.detached_replica(self.newest, &layout, &options);
        self.cluster.admit(via, i);
        self.load.set_addresses(self.cluster.endpoints());
        self.disk_fault = DiskFault::None;
    }

    /// Checks that writes have resumed and that accepted jobs survived. The last check covers every job, not
    /// a sample.
    pub(super) fn check(&mut self, rng: &mut Rng, is_last: bool) {
        Expectations::wait_for_writes(&self.cluster, &self.load);
        self.expectations.put_crons(&self.cluster);
        if is_last {
            self.load.stop();
        }
        self.expectations.assert_jobs_survived(&self.cluster, &self.load, rng, is_last);
        self.expectations.assert_each_tick_once(&self.cluster);
    }

    pub(super) fn accepted(&self) -> usize {
        self.load.accepted().len()
    }

    /// Returns whether to run `stint init` on the wiped disk, as a careless operator might. That needs
    /// another initial member to detect it. If none is left, the replica reaches no configured peer and just
    /// waits.
    fn is_reinitialized(&self, i: usize) -> bool {
        let is_initial_member = |id: &str| id <= "000000000003";
        let replicas = &self.cluster.replicas;
        let mut others = replicas.iter().enumerate().filter(|(other, _)| *other != i);
        is_initial_member(&replicas[i].id) && others.any(|(_, other)| is_initial_member(&other.id))
    }
}
