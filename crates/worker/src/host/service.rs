//! Detects whether this process is a systemd service, and which privileges it has.

use std::fs;
use std::sync::LazyLock;

use rustix::fs::{StatVfsMountFlags, statvfs};
use rustix::thread::{CapabilitySet, capabilities, no_new_privs};

/// The unit's name, and whether it has a sandbox. Neither changes while the process runs.
static SERVICE: LazyLock<Option<(String, bool)>> = LazyLock::new(|| {
    if !is_main_process() {
        return None;
    }
    let name = unit_in(&fs::read_to_string("/proc/self/cgroup").ok()?)?.to_owned();
    let is_protected =
        statvfs("/etc").is_ok_and(|found| found.f_flag.contains(StatVfsMountFlags::RDONLY));
    Some((name, is_protected || no_new_privs().unwrap_or(false)))
});

/// Returns whether systemd started this process directly. Before version 248, it sets only the watchdog's variable.
pub(crate) fn is_main_process() -> bool {
    let own = std::process::id().to_string();
    ["SYSTEMD_EXEC_PID", "WATCHDOG_PID"]
        .iter()
        .any(|name| std::env::var(name).is_ok_and(|pid| pid == own))
}

/// Returns the service's name, if this is the main process of a systemd service.
pub(crate) fn name() -> Option<&'static str> {
    SERVICE.as_ref().map(|(name, _)| name.as_str())
}

/// Returns the name of the service if it runs its jobs in a sandbox.
pub(crate) fn sandbox() -> Option<&'static str> {
    SERVICE.as_ref().filter(|(_, has_sandbox)| *has_sandbox).map(|(name, _)| name.as_str())
}

/// Appends the name of the service's sandbox, if any, to a failure reason, because it may be the cause.
pub(crate) fn with_sandbox(reason: String) -> String {
    match sandbox() {
        Some(unit) => format!("{reason} (in the sandbox of {unit})"),
        None => reason,
    }
}

/// Returns whether this process has all of these capabilities.
pub(crate) fn is_capable(wanted: CapabilitySet) -> bool {
    capabilities(None).is_ok_and(|sets| sets.effective.contains(wanted))
}

/// Finds the innermost service in the text of `/proc/self/cgroup`.
fn unit_in(cgroups: &str) -> Option<&str> {
    cgroups
        .lines()
        .rev()
        .flat_map(|line| line.rsplit('/'))
        .find(|name| name.rsplit_once('.').is_some_and(|(_, kind)| kind == "service"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_innermost_service_is_found() {
        for (cgroups, expected) in [
            ("0::/system.slice/stint.service/stint-1-2/replica\n", Some("stint.service")),
            ("0::/user.slice/user@1000.service/app.slice/a.service\n", Some("a.service")),
            ("1:name=systemd:/system.slice/a.service\n0::/\n", Some("a.service")),
            ("0::/user.slice/session-1.scope\n", None),
        ] {
            assert_eq!(unit_in(cgroups), expected, "{cgroups}");
        }
    }
}
