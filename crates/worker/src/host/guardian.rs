//! Finds and probes the guardian executable.
//!
//! Any program that calls [`role`](stint_guardian::role) first can be a guardian. The main executable works, but it is
//! large: the pages that a guardian touches, plus the kernel's fault-around, take several megabytes per run,
//! and it loads slowly. So a small dedicated executable is installed next to it.

use std::fs::File;
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::OnceLock;

use rustix::net::sockopt::{Timeout, set_socket_timeout};
use rustix::process::{Pid, Resource, getppid, getrlimit};
use stint_core::Fencing;
use stint_guardian::wire::{self, Report, Termination};
use stint_guardian::{GUARDIAN, LAUNCH_TIMEOUT, Launch, NOT_LOCKED, protocol_hash};

mod self_test;

/// The small executable is named like the main one, plus this suffix.
const SUFFIX: &str = "-guardian";

/// The running executable, even if its file has been replaced.
const CURRENT_EXE: &str = "/proc/self/exe";

/// The initial PID namespace, which has the same inode on every host.
const INITIAL_PID_NAMESPACE: &str = "pid:[4026531836]";

/// The guardian executable.
#[derive(Debug)]
pub(crate) struct Program {
    path: PathBuf,
    /// Keeps the probed file open, in case an upgrade replaces it.
    _file: Option<File>,
    /// The step at which guardians fail to create a PID namespace.
    pid_namespace_error: Option<String>,
    /// The reason why guardians have failed the fencing test.
    fencing_error: Option<String>,
}

impl Program {
    /// Returns the small executable next to this one, or this one if that is missing or incompatible.
    pub(crate) fn find() -> Self {
        let sibling = std::env::current_exe().ok().map(|executable| {
            let mut path = executable.into_os_string();
            path.push(SUFFIX);
            PathBuf::from(path)
        });
        match sibling.as_deref().map(Self::open) {
            Some(Ok(program)) => program,
            Some(Err(error)) => {
                let path = sibling.unwrap_or_default();
                tracing::warn!(
                    path = %path.display(), %error,
                    "cannot use the guardian executable; falling back to the main one, which takes more \
                     memory per run and may kill jobs late if a disk hangs"
                );
                Self::current_executable()
            }
            None => Self::current_executable(),
        }
    }

    fn current_executable() -> Self {
        let mut program = Self {
            path: CURRENT_EXE.into(),
            _file: None,
            pid_namespace_error: None,
            fencing_error: None,
        };
        if let Err(error) = program.check() {
            tracing::warn!(%error, "cannot probe this program as a guardian");
        }
        program
    }

    /// Returns a path at which this process can read the executable.
    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    /// Returns the step at which creating a PID namespace fails, if any.
    pub(crate) fn pid_namespace_error(&self) -> Option<&str> {
        self.pid_namespace_error.as_deref()
    }

    /// Tests that guardians can kill a stray process. The workers of one process share the result.
    pub(crate) fn test_fencing(&mut self) {
        static ERROR: OnceLock<Option<String>> = OnceLock::new();
        let error = ERROR.get_or_init(|| self_test::run(self).err());
        if let Some(error) = error {
            tracing::error!(error, "the fencing test failed, so runs of a job can overlap");
        }
        self.fencing_error.clone_from(error);
    }

    /// Runs this executable as the job of a self-test, and returns how it has ended. Blocks.
    pub(crate) fn run_test(&self, launch: Launch) -> io::Result<Termination> {
        self_test::run_job(self, launch)
    }

    pub(crate) fn fencing_error(&self) -> Option<&str> {
        self.fencing_error.as_deref()
    }

    pub(crate) fn fencing(&self) -> Fencing {
        if self.fencing_error.is_some() {
            Fencing::Failed
        } else if self.pid_namespace_error.is_some() {
            Fencing::Guardian
        } else {
            Fencing::Namespace
        }
    }

    /// Opens the file, if it is a compatible guardian.
    pub(crate) fn open(path: &Path) -> io::Result<Self> {
        let file = File::open(path)?;
        let path = format!("/proc/self/fd/{}", file.as_raw_fd()).into();
        let mut program =
            Self { path, _file: Some(file), pid_namespace_error: None, fencing_error: None };
        if !program.check()? {
            tracing::warn!(
                limit = ?getrlimit(Resource::Memlock).current,
                "guardians cannot lock their memory, so they may kill jobs late if a disk hangs: \
                 raise RLIMIT_MEMLOCK (ulimit -l, LimitMEMLOCK=) to 8 MiB"
            );
        }
        Ok(program)
    }

    /// Starts a guardian without a run, which makes it probe the host. Records whether it can create a PID
    /// namespace, and returns whether it can lock its memory.
    fn check(&mut self) -> io::Result<bool> {
        let (ours, theirs) = wire::pair()?;
        set_socket_timeout(&ours, Timeout::Recv, Some(LAUNCH_TIMEOUT))?;
        let mut command = self.command();
        command.stdin(Stdio::from(theirs)).stdout(Stdio::null()).stderr(Stdio::null());
        let mut child = command.spawn()?;
        // The command holds a copy of the guardian's end of the socket.
        drop(command);
        rustix::net::shutdown(&ours, rustix::net::Shutdown::Write)?;
        let reply = match wire::receive_packet(&ours, true) {
            Ok(reply) => reply,
            Err(error) => {
                child.kill()?;
                child.wait()?;
                return Err(io::Error::new(error.kind(), "the program is not a guardian"));
            }
        };
        let is_locked = wait_for_probe(child)?;
        if let Some(Report::Failed(reason)) = reply.as_deref().and_then(Report::decode) {
            if !is_supervised() {
                tracing::warn!(
                    "a job's processes can outlive a worker that is killed together with their \
                     guardian, because guardians cannot {reason}: run the worker as a systemd service, \
                     or as root with `user` set for its actions"
                );
            }
            self.pid_namespace_error = Some(reason);
        } else {
            tracing::info!(
                "jobs run in their own PID namespaces, unless their action sets \
                 private_pids = false"
            );
        }
        Ok(is_locked)
    }

    /// Returns the command that starts a guardian. The caller sets its standard input to the control socket.
    pub(crate) fn command(&self) -> Command {
        let mut command = Command::new(&self.path);
        // The guardian changes its directory itself. Before glibc 2.29, `current_dir` would fork this large process.
        command.arg0(GUARDIAN).arg(protocol_hash()).env_clear();
        // All of its memory is locked, so keep glibc from growing the heap in advance. Other C libraries
        // ignore this.
        command.env("GLIBC_TUNABLES", "glibc.malloc.top_pad=4096");
        // If the guardian is `stint` itself, its allocator must start no thread, because that prevents entering namespaces.
        command.env("_RJEM_MALLOC_CONF", "background_thread:false");
        command
    }
}

/// Returns whether leftovers are killed when this process dies: by systemd, or by the kernel if a container
/// exits with it.
fn is_supervised() -> bool {
    let number = std::process::id().to_string();
    // The first process of a container, or the only child of its small init.
    let is_main = number == "1" || getppid().is_none_or(Pid::is_init);
    let is_contained = std::fs::read_link("/proc/self/ns/pid")
        .is_ok_and(|namespace| namespace.as_os_str() != INITIAL_PID_NAMESPACE);
    super::service::is_main_process() || is_main && is_contained
}

fn wait_for_probe(mut child: Child) -> io::Result<bool> {
    let code = child.wait()?.code();
    if code == Some(0) || code == Some(NOT_LOCKED.into()) {
        return Ok(code == Some(0));
    }
    Err(io::Error::other("the guardian is from another build"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_incompatible_guardian_is_rejected() {
        for (path, why) in [
            ("/nonexistent", "No such file"),
            // It always fails.
            ("/bin/false", "another build"),
        ] {
            let error = Program::open(Path::new(path)).unwrap_err().to_string();
            assert!(error.contains(why), "{path}: {error}");
        }
    }
}
