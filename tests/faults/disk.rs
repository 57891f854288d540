//! A bad disk affects only its own replica, which reports what is wrong and what to do.
//!
//! These tests use real file systems, and need root and loop devices.

#![cfg(all_tests)]

mod broken;
mod forecast;
mod full;
mod slow;
mod worker;

use std::fs;

use serde_json::Value;

use crate::support::disk::{Disk, move_to};
use crate::support::{Cluster, Options, text, wait_for};

/// Three replicas, some on their own disks. The field order drops the cluster before its disks.
struct DiskCluster {
    cluster: Cluster,
    disks: Vec<Disk>,
}

impl Drop for DiskCluster {
    /// Thaws the disks, because a process that waits for a frozen disk cannot be killed.
    fn drop(&mut self) {
        self.disks.iter_mut().for_each(Disk::thaw);
    }
}

impl DiskCluster {
    /// Starts a cluster whose first `count` replicas each have their own disk.
    fn start(count: usize) -> Self {
        Self::with_lease_ttl(count, "2s")
    }

    fn with_lease_ttl(count: usize, lease_ttl: &'static str) -> Self {
        let mut setup = Self::prepare(count, lease_ttl);
        setup.cluster.spawn_all();
        setup
    }

    /// Starts only the first two replicas; the second leads. The first has a disk of its own, and has yet to
    /// write the third replica's disk ID.
    fn without_third() -> Self {
        let mut setup = Self::prepare(1, "10s");
        setup.cluster.spawn(0);
        setup.cluster.spawn(1);
        setup.cluster.wait_until_healthy();
        setup.cluster.make_leader(1, 1);
        setup
    }

    fn prepare(count: usize, lease_ttl: &'static str) -> Self {
        let options = Options {
            actions: "[actions.say]\ncommand = [\"seq\", \"1\", \"100\"]\n\
                      [actions.long]\ncommand = [\"sleep\", \"3600\"]\n\
                      [actions.gated]\nshell = 'echo >> $STINT_PARAM_GATE; flock -s $STINT_PARAM_GATE true'\n",
            lease_ttl,
            ..Options::default()
        };
        let mut cluster = Cluster::prepare(&options);
        let disks: Vec<_> = (0..count).map(|_| Disk::new()).collect();
        for (replica, disk) in cluster.replicas.iter_mut().zip(&disks) {
            let data_dir = disk.mount.join("data");
            move_to(&replica.data_dir, &data_dir);
            let config = fs::read_to_string(&replica.config).expect("I/O error");
            let (from, to) = (replica.data_dir.display(), data_dir.display());
            let config = config.replace(&format!("\"{from}\""), &format!("\"{to}\""));
            fs::write(&replica.config, config).expect("I/O error");
            replica.data_dir = data_dir;
        }
        Self { cluster, disks }
    }

    /// Submits a job through this replica and waits until it is done.
    fn assert_runs_job(&self, via: usize) {
        let job = self.cluster.post_until(via, "/api/v0/jobs", r#"{"action":"say"}"#, 202).json();
        self.cluster.wait_for_status(via, text(&job["id"]), "done");
    }

    fn status(&self, i: usize) -> Result<Value, String> {
        Ok(self.cluster.get(i, "/api/v0/meta/cluster_status")?.json())
    }

    /// Waits until the replica's warnings contain `expected`.
    fn wait_for_warning(&self, i: usize, expected: &str) {
        wait_for(&format!("replica {i} to warn: {expected}"), || {
            let status = self.status(i)?;
            if status["warnings"].to_string().contains(expected) {
                Ok(())
            } else {
                Err(status.to_string())
            }
        });
    }

    /// Waits until the replica exits with code 1, and returns the end of its log.
    fn wait_for_failure(&mut self, i: usize) -> String {
        let code = self.cluster.wait_for_exit(i);
        assert_eq!(code, Some(1), "{}", self.cluster.log_tail(i));
        self.cluster.log_tail(i)
    }
}
