//! The guardian's forked child, which applies the job's confinement and then executes its program.

use std::os::fd::OwnedFd;
use std::os::unix::process::CommandExt;
use std::process::Command;
use std::{fs, io};

use fork::{Fork, fork};
use nix::sys::signal::SigSet;
use rustix::fs::Mode;
use rustix::process::{
    Gid, Pid, Resource, Rlimit, Signal, Uid, getpid, getppid, set_parent_process_death_signal,
    setpgid, setpriority_process, setrlimit, umask,
};
use rustix::thread::{set_thread_gid, set_thread_groups, set_thread_uid};

use crate::isolation;
use crate::launch::{Account, Launch, Limits};
use crate::setup::Resources;
use crate::wire::{self, Report};

/// The CPU seconds between the first SIGXCPU and SIGKILL.
const CPU_GRACE_SECONDS: u64 = 1;

/// The highest `oom_score_adj`, so that the kernel kills a run before any replica.
const OOM_SCORE: &str = "1000";

/// Forks the job's process into its own process group. The returned socket delivers the reason if the start
/// fails, and closes without a message once `exec` succeeds.
///
/// The child holds `control` open until then and reports its start on it. So if the worker sees that socket close
/// without the report, the program has not run.
pub(crate) fn spawn(
    launch: &Launch,
    resources: &Resources,
    control: &OwnedFd,
) -> io::Result<(OwnedFd, Pid)> {
    let (ours, theirs) = wire::pair()?;
    let (guardian, started) = (getpid(), Report::Started(None).encode());
    // The child does as little as possible, because each page that it touches costs a fault.
    let mut command = Command::new(&launch.program);
    command.arg0(&launch.name).args(&launch.arguments).env_clear().envs(&launch.environment);
    let Fork::Parent(child_pid) = fork()? else {
        drop(ours);
        let report_start = |()| {
            wire::send_packet(control, &started, true)
                .map_err(|error| format!("cannot report the start: {error}"))
        };
        let failure = confine(resources).map_or_else(Report::NotReady, |()| {
            Report::Failed(match prepare(launch, guardian).and_then(report_start) {
                Ok(()) => format!("cannot start \"{}\": {}", launch.name, command.exec()),
                Err(reason) => reason,
            })
        });
        // Ignore errors: if the guardian is gone, nothing reads the reason.
        wire::send_packet(&theirs, &failure.encode(), true).ok();
        std::process::exit(1);
    };
    let pid = Pid::from_raw(child_pid).ok_or(io::ErrorKind::InvalidData)?;
    // The child makes the same call, so the group can be killed from here on regardless of which runs first.
    setpgid(Some(pid), Some(pid)).ok();
    // Close the run's pipes, so that their reader does not wait for the guardian.
    crate::files::redirect_stdio_to_null()?;
    Ok((ours, pid))
}

/// Applies what the guardian has prepared.
fn confine(resources: &Resources) -> Result<(), String> {
    setpgid(None, None).ok();
    resources.cgroup.join().map_err(|error| format!("cannot join the cgroup: {error}"))?;
    // Raising the score needs no privilege, so this fails only without `/proc`.
    fs::write("/proc/self/oom_score_adj", OOM_SCORE).ok();
    if let Some(rules) = &resources.rules {
        rules.enforce().map_err(|error| format!("cannot use Landlock: {error}"))?;
    }
    Ok(())
}

/// Applies the action's settings.
fn prepare(launch: &Launch, guardian: Pid) -> Result<(), String> {
    let dir = &launch.working_dir;
    apply_limits(launch.limits)?;
    isolation::drop_escapes(launch)
        .map_err(|error| format!("cannot drop capabilities: {error}"))?;
    if let Some(account) = &launch.account {
        switch_user(account)
            .map_err(|error| format!("cannot become {}: {error}", account.label))?;
    }
    // Switching users clears the death signal, so set it afterwards.
    set_parent_process_death_signal(Some(Signal::KILL))
        .map_err(|error| format!("cannot set its parent death signal: {}", io_error(error)))?;
    if getppid() != Some(guardian) {
        return Err("the guardian has exited".to_owned());
    }
    std::env::set_current_dir(dir).map_err(|error| {
        let exists =
            !matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory);
        let why = if exists { error.to_string() } else { "there is no such directory".into() };
        format!("cannot start in {}: {why}", dir.display())
    })?;
    // The job must not inherit the guardian's blocked signals.
    SigSet::empty()
        .thread_set_mask()
        .map_err(|error| format!("cannot unblock signals: {error}"))?;
    if let Some(bytes) = launch.limits.address_space {
        // Set this last, because this process's own allocations may fail from here on.
        set_rlimit(Resource::As, bytes, bytes)?;
    }
    Ok(())
}

fn apply_limits(limits: Limits) -> Result<(), String> {
    let Limits { umask: mask, nice, address_space: _, processes, cpu_seconds, open_files } = limits;
    if let Some(mask) = mask.and_then(|mask| u32::try_from(mask).ok()) {
        umask(Mode::from_raw_mode(mask));
    }
    if let Some(nice) = nice.and_then(|nice| i32::try_from(nice).ok()) {
        let nice = nice - 20;
        setpriority_process(None, nice)
            .map_err(|error| format!("cannot set the nice value {nice}: {}", io_error(error)))?;
    }
    if let Some(count) = processes {
        set_rlimit(Resource::Nproc, count, count)?;
    }
    if let Some(seconds) = cpu_seconds {
        set_rlimit(Resource::Cpu, seconds, seconds.saturating_add(CPU_GRACE_SECONDS))?;
    }
    if let Some(count) = open_files {
        set_rlimit(Resource::Nofile, count, count)?;
    }
    Ok(())
}

fn set_rlimit(resource: Resource, soft: u64, hard: u64) -> Result<(), String> {
    let limit = Rlimit { current: Some(soft), maximum: Some(hard) };
    setrlimit(resource, limit).map_err(|error| {
        format!("cannot set the limit {resource:?} to {soft}: {}", io_error(error))
    })
}

/// Switches the user and groups of this thread, which `exec` passes on to the program.
fn switch_user(account: &Account) -> io::Result<()> {
    let groups: Vec<_> = account.groups.iter().map(|group| Gid::from_raw(*group)).collect();
    set_thread_groups(&groups)?;
    set_thread_gid(Gid::from_raw(account.gid))?;
    set_thread_uid(Uid::from_raw(account.uid))?;
    Ok(())
}

fn io_error(error: rustix::io::Errno) -> io::Error {
    error.into()
}
