//! Reconfigures and restarts replicas, and waits for their readiness, log lines and exit.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::ExitStatus;

use super::cluster::{CLUSTER_ID, Cluster, RESTORED_CLUSTER_ID, path};
use super::wait_for;

impl Cluster {
    /// Returns the exit status if the replica has exited by itself. Each exit is reported only once.
    pub(crate) fn try_wait(&mut self, i: usize) -> Option<ExitStatus> {
        let status = self.replicas[i].child.as_mut()?.try_wait().expect("wait failed")?;
        self.replicas[i].child = None;
        Some(status)
    }

    /// Returns whether the replica has exited by itself, and if so marks it as not running.
    pub(crate) fn reap_if_exited(&mut self, i: usize) -> bool {
        self.try_wait(i).is_some()
    }

    /// Kills all replicas, then starts them again.
    pub(crate) fn restart_all(&mut self) {
        (0..self.replicas.len()).for_each(|i| self.kill(i));
        self.spawn_all();
    }

    /// Starts all replicas and waits until the cluster is healthy.
    pub(crate) fn spawn_all(&mut self) {
        (0..self.replicas.len()).for_each(|i| self.spawn(i));
        self.wait_until_healthy();
    }

    /// Replaces text in the configuration file of replica `i`.
    #[track_caller]
    pub(crate) fn edit_config(&self, i: usize, from: &str, to: &str) {
        let file = &self.replicas[i].config;
        let text = fs::read_to_string(file).expect("I/O error");
        assert!(text.contains(from), "{from} is not in {text}");
        fs::write(file, text.replace(from, to)).expect("I/O error");
    }

    /// Appends text to the configuration file of replica `i`.
    pub(crate) fn append_config(&self, i: usize, extra: &str) {
        let file = &self.replicas[i].config;
        fs::write(file, fs::read_to_string(file).expect("I/O error") + extra).expect("I/O error");
    }

    /// Writes a configuration for restoring a backup of this cluster to `data_dir`, and returns its path.
    pub(crate) fn restore_config(&self, data_dir: &Path) -> PathBuf {
        let (replica, file) = (&self.replicas[0], data_dir.with_extension("toml"));
        let text = fs::read_to_string(&replica.config).expect("I/O error");
        let text = text.replace(path(&replica.data_dir), path(data_dir));
        fs::write(&file, text.replace(CLUSTER_ID, RESTORED_CLUSTER_ID)).expect("I/O error");
        file
    }

    /// Waits until the log of replica `i` contains `text`.
    pub(crate) fn wait_for_log(&self, i: usize, text: &str) {
        wait_for(&format!("replica {i} to log {text:?}"), || {
            let log = self.log(i);
            if log.contains(text) { Ok(()) } else { Err(log) }
        });
    }

    /// Checks that replica `i` is ready. The error contains its response.
    pub(crate) fn check_ready(&self, i: usize) -> Result<(), String> {
        let response = self.get(i, "/readyz")?;
        if response.status == 200 { Ok(()) } else { Err(format!("{response:?}")) }
    }

    pub(crate) fn wait_until_ready(&self, i: usize) {
        wait_for(&format!("replica {i} to be ready"), || {
            self.check_ready(i).map_err(|error| format!("{error}\n{}", self.log_tail(i)))
        });
    }

    /// Waits until replica `i` exits by itself, and returns its exit code.
    pub(crate) fn wait_for_exit(&mut self, i: usize) -> Option<i32> {
        let mut child = self.replicas[i].child.take().expect("not running");
        let status = wait_for(&format!("replica {i} to exit"), || {
            let status = child.try_wait().expect("wait failed");
            status.ok_or_else(|| self.log_tail(i))
        });
        status.code()
    }
}
