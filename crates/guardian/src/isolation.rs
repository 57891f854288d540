//! Keeps a job away from stint's own files and processes.
//!
//! The worker chooses the paths and the mechanism. The guardian prepares them before it forks, and keeps the result for
//! later runs with the same [`Isolation`]: a mount namespace (`covers`) or Landlock rules (`rules`).
//!
//! The kernel also denies access to the worker's memory, and to its view of the files in `/proc`. It does so because the
//! job is in a Landlock domain or another user namespace, or has fewer capabilities.

use std::io;

use rustix::io::Errno;
use rustix::thread::{
    CapabilitySet, capabilities, remove_capability_from_bounding_set, set_capabilities,
};

use crate::launch::{Isolation, Launch, Mechanism};

pub(crate) mod covers;
pub(crate) mod late;
pub(crate) mod probe;
pub(crate) mod rules;
pub mod tree;

/// The capabilities with which a process can undo its mounts, open a file without its path, or read other memory.
const ESCAPES: [CapabilitySet; 7] = [
    CapabilitySet::SYS_ADMIN,
    CapabilitySet::SYS_PTRACE,
    CapabilitySet::DAC_READ_SEARCH,
    CapabilitySet::SYS_MODULE,
    CapabilitySet::SYS_RAWIO,
    CapabilitySet::BPF,
    CapabilitySet::PERFMON,
];

/// Returns the isolation of a launch, if it needs a mount namespace.
pub(crate) fn by_mounts(launch: &Launch) -> Option<&Isolation> {
    launch.isolation.as_ref().filter(|isolation| isolation.mechanism != Mechanism::Landlock)
}

/// Returns whether the job is root in a mount namespace, and so loses every way to change its mounts.
pub(crate) fn is_confined_root(launch: &Launch) -> bool {
    let own_uid = rustix::process::geteuid().as_raw();
    launch.isolation.as_ref().is_some_and(|it| it.mechanism == Mechanism::Mounts)
        && launch.account.as_ref().map_or(own_uid, |account| account.uid) == 0
}

/// Drops the capabilities that would defeat the isolation. Call it before the process becomes the job's user.
pub(crate) fn drop_escapes(launch: &Launch) -> io::Result<()> {
    if launch.isolation.is_none() {
        return Ok(());
    }
    // Root regains its whole bounding set when it executes a program, unless Landlock has set `no_new_privs`. Other users
    // keep the set, because `sudo` needs it.
    if is_confined_root(launch) {
        for capability in ESCAPES {
            match remove_capability_from_bounding_set(capability) {
                // An older kernel does not have this capability.
                Ok(()) | Err(Errno::INVAL) => {}
                Err(error) => return Err(error.into()),
            }
        }
    }
    let mut sets = capabilities(None)?;
    for set in [&mut sets.effective, &mut sets.permitted, &mut sets.inheritable] {
        set.remove(ESCAPES.into_iter().collect());
    }
    Ok(set_capabilities(None, sets)?)
}
