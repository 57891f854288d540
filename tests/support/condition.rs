//! Checks whether replicas are ready or have exited.

use std::process::ExitStatus;

use super::cluster::Cluster;
use super::wait_for;

impl Cluster {
    /// Returns the exit status if the replica has exited by itself. Each exit is reported only once.
    pub(crate) fn try_wait(&mut self, i: usize) -> Option<ExitStatus> {
        let status = self.replicas[i].child.as_mut()?.try_wait().expect("wait failed")?;
        self.replicas[i].child = None;
        Some(status)
    }

    /// Returns whether the replica has exited by itself.
    pub(crate) fn has_ended(&mut self, i: usize) -> bool {
        self.try_wait(i).is_some()
    }

    /// Kills all replicas, then starts them again.
    pub(crate) fn restart_all(&mut self) {
        (0..self.replicas.len()).for_each(|i| self.kill(i));
        (0..self.replicas.len()).for_each(|i| self.spawn(i));
        self.wait_until_healthy();
    }

    /// Checks that replica `i` is ready. The error contains its response.
    pub(crate) fn is_ready(&self, i: usize) -> Result<(), String> {
        let response = self.get(i, "/readyz")?;
        if response.status == 200 { Ok(()) } else { Err(format!("{response:?}")) }
    }

    pub(crate) fn wait_until_ready(&self, i: usize) {
        wait_for(&format!("replica {i} to be ready"), || {
            self.is_ready(i).map_err(|why| format!("{why}\n{}", self.log_tail(i)))
        });
    }

    /// Waits until replica `i` exits by itself, and returns its exit code.
    pub(crate) fn wait_for_exit(&mut self, i: usize) -> Option<i32> {
        let mut child = self.replicas[i].child.take().expect("not running");
        let status = wait_for(&format!("replica {i} to exit"), || {
            let ended = child.try_wait().expect("wait failed");
            ended.ok_or_else(|| self.log_tail(i))
        });
        status.code()
    }
}
