//! The guardian: a small process per run that kills the run when the worker's lease expires.
//!
//! A worker can be killed, stopped or frozen, and its jobs must still end before another worker starts them.
//! So a guardian sits between the worker and each job. It keeps the lease deadline on the boot-time clock and
//! receives renewals from the worker. It kills the run at the deadline, when the worker dies, or on the
//! worker's order.
//!
//! Where permitted, the guardian is PID 1 of a PID namespace, so the kernel kills the run when the guardian
//! dies (`pids`). Elsewhere it is the run's subreaper and finds every descendant (`descendants`). If the
//! guardian itself is stopped, a kernel timer enforces the deadline (`kill_timer`). Containers need another
//! approach (`container`). The same executable also passes stored secrets to a container ([`launcher`]).
//!
//! The guardian is a small executable and does not handle the run's output. It forks to execute
//! the job's program (`exec`), which cannot reach stint's files (`isolation`). Starting it costs more than a short job, so it
//! is reused after a run that ended on its own, where possible with its cgroup (`cgroup/open`) and its mounts (`setup/mounts`).
//! A preloaded process executes the guardian itself, after forking the job's process, and passes that
//! child's PID as a second argument.
//!
//! A hung disk may be why the lease was lost, so it must not delay the kill. The guardian therefore never
//! logs and makes no blocking call before the kill. Without a PID namespace the kill timer cannot kill the
//! run, so the guardian also locks itself in memory (`memory`).
//!
//! Start at [`main`], then read `run`. The public types are those that the worker shares with it.

pub mod cgroup;
mod clock;
mod container;
mod descendants;
pub mod engine;
mod exec;
mod files;
mod isolation;
mod kill_timer;
mod launch;
pub mod launcher;
mod limits;
mod memory;
mod pids;
pub mod proc;
mod run;
mod setup;
mod usage;
mod warm;
pub mod wire;

use std::process::ExitCode;

use rustix::process::Pid;

pub use clock::Boottime;
pub use isolation::covers::{SSH_INCLUDES_DIR, SSH_POLICY};
pub use isolation::late::COVER;
pub use isolation::probe::PROBE;
pub use isolation::tree;
pub use launch::{Account, Isolation, Launch, Limits, Mechanism};
pub use limits::{ENGINE_QUICK_BYTES_MAX, ENGINE_QUICK_TIMEOUT, LAUNCH_TIMEOUT};
pub use memory::NOT_LOCKED;
pub use setup::stray::STRAY;
use wire::Report;
pub use wire::protocol::protocol_hash;

/// The `argv[0]` of a guardian. It differs from the replica's name, so killing replicas by name spares
/// guardians.
pub const GUARDIAN: &str = "run-guardian";

/// Runs the guardian if a worker started this process as one. Call it first in `main`, so that guardians stay
/// small and start quickly.
pub fn role() -> Option<ExitCode> {
    run_if_guardian(false)
}

/// Runs the role that `argv[0]` names, if any. `is_dedicated` is true in the dedicated executable.
fn run_if_guardian(is_dedicated: bool) -> Option<ExitCode> {
    let name = std::env::args_os().next()?;
    if name == launcher::PATH {
        return Some(launcher::main());
    }
    if name == STRAY {
        return Some(setup::stray::main());
    }
    if name == COVER {
        return Some(isolation::late::main());
    }
    if name == PROBE {
        return Some(isolation::probe::main());
    }
    (name == GUARDIAN).then(|| guard(is_dedicated))
}

/// The `main` function of the dedicated guardian executable.
pub fn main() -> ExitCode {
    run_if_guardian(true).unwrap_or_else(usage)
}

fn usage() -> ExitCode {
    let text = b"this program is started by stint workers; do not run it directly\n";
    rustix::io::write(rustix::stdio::stderr(), text).ok();
    ExitCode::from(64)
}

fn guard(is_dedicated: bool) -> ExitCode {
    let Ok(control) = files::control() else { return usage() };
    if std::env::args_os().nth(1).is_none_or(|hash| hash != *protocol_hash()) {
        let reason = "the guardian and the worker are from different builds".to_owned();
        wire::send_packet(&control, &Report::Failed(reason).encode(), false).ok();
        return ExitCode::from(65);
    }
    std::env::set_current_dir("/").ok();
    // The guardian was executed as `/proc/self/fd/N`, so its process name would otherwise be a number.
    rustix::thread::set_name(c"run-guardian").ok();
    let child =
        std::env::args_os().nth(2).and_then(|pid| Pid::from_raw(pid.to_str()?.parse().ok()?));
    let cleanup = files::close_all_except(&control)
        .and_then(|()| files::redirect_stdio_to_null())
        .map_err(|error| format!("the guardian cannot close inherited files: {error}"));
    let reason = match cleanup.and_then(|()| setup::receive_launch(&control, None)) {
        Ok(None) => return setup::probe(&control, is_dedicated),
        Ok(Some((launch, until))) => match setup::prepare(&launch, until) {
            Ok(Some(resources)) => {
                if let Some(child) = child {
                    run::guard_forked(control, launch, until, resources, child);
                    return ExitCode::SUCCESS;
                }
                // The main executable is too large to lock. With a PID namespace no lock is needed, because
                // the kill timer works even if the guardian is paged out.
                if is_dedicated && !launch.has_pid_namespace {
                    memory::lock();
                }
                match &launch.container {
                    Some(container_ref) => {
                        container::guard(&control, container_ref, until, resources);
                    }
                    None => run::guard(control, launch, until, resources),
                }
                return ExitCode::SUCCESS;
            }
            Ok(None) => return ExitCode::SUCCESS,
            Err(reason) => format!("the guardian cannot {reason}"),
        },
        Err(reason) => reason,
    };
    wire::send_packet(&control, &Report::NotReady(reason).encode(), false).ok();
    ExitCode::FAILURE
}
