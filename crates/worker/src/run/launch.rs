//! Builds the launch that a guardian receives for a job's process.

use stint_core::LeaseId;
use stint_declare::Confinement;
use stint_guardian::{Account, Boottime, Launch, Limits};

use super::Context;
use super::invocation::Invocation;
use crate::host::cgroup::{Cgroups, MissingControllers};
use crate::host::guardian::Program;
use crate::host::proc;

/// Headroom in a run's `RLIMIT_NPROC` for threads that the worker starts, since both may run as the same
/// user.
const WORKER_THREADS_RESERVE: u64 = 64;

/// Without a CPU cgroup, runs beyond this many start at the lowest priority. Otherwise they could starve
/// the worker if they all began to compute at once.
const NORMAL_PRIORITY_RUNS_MAX: usize = 32;

/// The lowest CPU priority.
const NICE_MAX: i32 = 19;

/// Returns the nice value for a new run whose action sets none.
pub(crate) fn default_nice(Context { records, roots, .. }: &Context) -> Option<i32> {
    (!records.cgroups.has_cpu_controller() && roots.count() >= NORMAL_PRIORITY_RUNS_MAX)
        .then_some(NICE_MAX)
}

/// Builds the launch of a run. Fails if it requires a PID namespace that guardians cannot create.
pub(crate) fn for_process(
    invocation: Invocation,
    lease: LeaseId,
    cgroups: &Cgroups,
    guardian: &Program,
) -> Result<Launch, String> {
    let Invocation {
        name,
        program,
        arguments,
        environment,
        working_dir,
        account,
        confinement,
        isolation,
        release: _,
    } = invocation;
    let mut limits = rlimits(&confinement, cgroups.missing_controllers(&confinement));
    limits.processes =
        limits.processes.map(|count| count.saturating_add(threads_beside_run(account.as_ref())));
    let cgroup = cgroups.group(lease, &confinement);
    let has_pid_namespace = match (confinement.private_pids, guardian.pid_namespace_error()) {
        (Some(true), Some(why)) => {
            return Err(format!("cannot start \"{name}\" with private_pids: cannot {why}"));
        }
        (wanted, error) => wanted.unwrap_or(true) && error.is_none(),
    };
    Ok(Launch {
        until: Boottime::now(),
        name,
        program,
        arguments,
        environment,
        working_dir,
        account,
        limits,
        cgroup,
        may_keep_cgroup: false,
        has_pid_namespace,
        isolation,
        leaves_background: false,
        last_pid: if has_pid_namespace { proc::last_pid().unwrap_or(1) } else { 0 },
        container: None,
    })
}

/// Returns the limits of `confinement` that no cgroup enforces.
fn rlimits(confinement: &Confinement, missing_controllers: MissingControllers) -> Limits {
    let Confinement { umask, nice, memory_bytes, pids, cpu_time, open_files, .. } = *confinement;
    Limits {
        umask: umask.map(u64::from),
        nice: nice.map(|nice| u64::try_from(nice.clamp(-20, 19) + 20).unwrap_or_default()),
        address_space: memory_bytes.filter(|_| missing_controllers.memory),
        processes: pids.filter(|_| missing_controllers.pids),
        // `RLIMIT_CPU` is in whole seconds.
        cpu_seconds: cpu_time
            .map(|time| time.as_millis().div_ceil(1_000))
            .map(|seconds| u64::try_from(seconds).unwrap_or(u64::MAX).max(1)),
        open_files,
    }
}

/// Counts the user's threads outside the run, which `RLIMIT_NPROC` also includes.
fn threads_beside_run(account: Option<&Account>) -> u64 {
    match account {
        Some(account) => proc::threads_of(account.uid),
        None => proc::threads_of(rustix::process::getuid().as_raw()) + WORKER_THREADS_RESERVE,
    }
}
