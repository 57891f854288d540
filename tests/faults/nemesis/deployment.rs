//! The cluster under test: replicas with their own hosts, clocks and disks, and two remote workers.

use std::path::{Path, PathBuf};

use stint_checkers::STEP_ACTION;

use crate::faults::fencing::heartbeats::Heartbeats;
use crate::support::disk::{Disk, copy};
use crate::support::joining::Layout;
use crate::support::program::stint;
use crate::support::remote::RemoteWorker;
use crate::support::{Cluster, Options};

/// The field order drops the cluster before its disks.
pub(super) struct Deployment {
    pub(super) remotes: Vec<RemoteWorker>,
    pub(super) cluster: Cluster,
    pub(super) options: Options,
    /// The number of the newest replica. IDs are never reused.
    newest: usize,
    pub(super) disks: Vec<Disk>,
}

/// The capacity of each worker.
pub(super) const SLOTS: u64 = 4;

impl Deployment {
    /// Starts three replicas, with a spare host and disk for a fourth.
    pub(super) fn start(heartbeats: &Heartbeats) -> Self {
        let disks: Vec<_> = (0..4).map(|_| Disk::new()).collect();
        let actions = format!(
            "{}[actions.say]\ncommand = [\"sh\", \"-c\", \"for i in 1 2 3 4 5 6 7 8; do echo line $i of $STINT_JOB_ID; sleep 0.1; done\"]\n\
             [actions.tick]\ncommand = [\"true\"]\n[actions.tock]\ncommand = [\"true\"]\n\
             [actions.spin]\nshell = 'while :; do :; done'\n\
             [actions.{STEP_ACTION}]\nretries = 1\nbackoff = '10ms'\n\
             shell = 'sleep \"$STINT_PARAM_MS\"e-3; exit $STINT_PARAM_CODE'\n",
            heartbeat_actions(heartbeats)
        );
        let capacity = format!("{{ slots = {SLOTS} }}");
        let options = Options {
            actions: Box::leak(actions.into_boxed_str()),
            capacity: Box::leak(capacity.into_boxed_str()),
            tls: true,
            requires_token: true,
            simulate_hosts: true,
            spare_hosts: 3,
            data_dirs: disks.iter().map(|disk| disk.mount.join("data")).collect(),
            lease_ttl: "2s",
            worker: "finish_limit = '0s'",
            ..Options::default()
        };
        let cluster = Cluster::start(&options);
        let file = format!(
            "[worker]\nlease_ttl = \"2s\"\nfinish_limit = \"0s\"\nlabels.machine = \"\"\ncapacity = {}\n{}",
            options.capacity, options.actions
        );
        let remotes = [4, 5]
            .map(|host| RemoteWorker::new(&cluster, &file).on_host(host).start(&cluster))
            .into();
        Self { remotes, cluster, options, newest: 3, disks }
    }

    /// Returns the current number of replicas.
    pub(super) fn count(&self) -> usize {
        self.cluster.replicas.len()
    }

    pub(super) fn ca(&self) -> &Path {
        self.cluster.ca().expect("TLS is off")
    }

    /// Returns whether replica `i` is one of the three initial members.
    pub(super) fn is_initial_member(&self, i: usize) -> bool {
        self.cluster.replicas[i].id.as_str() <= "000000000003"
    }

    /// Writes the configuration of a fourth replica, which has not joined yet.
    pub(super) fn prepare_fourth(&mut self) {
        self.wipe_disk(3);
        let new = self.detached_replica(3);
        self.cluster.replicas.push(new);
    }

    /// Removes the fourth replica from the cluster and waits for it to exit.
    pub(super) fn remove_fourth(&mut self) {
        self.cluster.remove_with_retry(0, 3);
        if self.cluster.replicas[3].is_running() {
            self.cluster.wait_for_exit(3);
        }
        self.cluster.replicas.pop();
    }

    /// Asserts that replica `i` refuses to start on an empty disk, then replaces it as the docs describe.
    pub(super) fn replace_wiped(&mut self, i: usize) {
        if self.is_initial_member(i) {
            let config = self.cluster.replicas[i].config.to_str().expect("invalid path").to_owned();
            let run = stint(&["init", "--config", &config]).assert_code(1);
            assert!(run.err.contains("with another disk"), "{run:?}");
        }
        self.cluster.spawn(i);
        assert_ne!(self.cluster.wait_for_exit(i), Some(0), "{}", self.cluster.log_tail(i));
        let log = self.cluster.log_tail(i);
        assert!(log.contains("there is no data"), "{log}");
        let via = (i + 1) % 3;
        self.cluster.remove_with_retry(via, i);
        self.wipe_disk(i);
        self.cluster.replicas[i] = self.detached_replica(i);
        self.cluster.admit(via, i);
    }

    /// Replaces disk `i` with an empty one.
    pub(super) fn wipe_disk(&self, i: usize) {
        self.disks[i].unmount();
        self.disks[i].replace();
        self.disks[i].mount();
    }

    /// Copies the data of replica `i`, which must be stopped.
    pub(super) fn copy_disk(&self, i: usize) {
        copy(&self.cluster.replicas[i].data_dir, &self.copy_path(i));
    }

    /// Restores that copy.
    pub(super) fn roll_back_disk(&self, i: usize) {
        self.wipe_disk(i);
        copy(&self.copy_path(i), &self.cluster.replicas[i].data_dir);
    }

    fn copy_path(&self, i: usize) -> PathBuf {
        self.cluster.dir().join(format!("copy-{i}"))
    }

    fn detached_replica(&mut self, i: usize) -> crate::support::cluster::Replica {
        self.newest += 1;
        let layout = Layout { data_dir: self.options.data_dirs.get(i).cloned(), host: Some(i + 1) };
        self.cluster.detached_replica(self.newest, &layout, &self.options)
    }
}

/// Returns the tables of the heartbeat actions: one without a `disconnect_timeout`, and two with one.
fn heartbeat_actions(heartbeats: &Heartbeats) -> String {
    let with_timeout = |name: &str, timeout: &str| {
        let table = heartbeats.action().replace("[actions.beat]", &format!("[actions.{name}]"));
        format!("{table}disconnect_timeout = '{timeout}'\n")
    };
    [heartbeats.action(), with_timeout("brief", "1s"), with_timeout("lasting", "10s")].concat()
}
