//! Warns when the worker uses a cgroup that systemd has not delegated to it.
//!
//! Root can write to such a cgroup anyway, and so can a user under their own service manager. But systemd
//! still manages it and can disable its controllers at any time, which silently removes the runs' limits.

use std::path::Path;

/// The attributes that systemd sets on a delegated cgroup. Only root can read the second.
const ATTRIBUTES: [&str; 2] = ["user.delegate", "trusted.delegate"];

/// Logs a warning if `parent_cgroup`, a writable v2 cgroup, belongs to a unit without `Delegate=`.
pub(super) fn warn_if_missing(parent_cgroup: &Path) {
    let Some(unit) = unit_of(parent_cgroup) else { return };
    let has_attribute =
        ATTRIBUTES.iter().any(|name| rustix::fs::getxattr(unit, *name, &mut [0_u8; 8][..]).is_ok());
    // The system's manager makes a cgroup writable for another user only by delegating it.
    let is_writable_by_delegation =
        !rustix::process::geteuid().is_root() && unit.parent().and_then(unit_of).is_none();
    if !has_attribute && !is_writable_by_delegation {
        tracing::warn!(
            cgroup = %unit.display(),
            "this cgroup was not delegated, so systemd may lift the limits of jobs at any time: set \
             Delegate=yes in the unit, or start with `systemd-run --scope -p Delegate=yes`"
        );
    }
}

/// Returns the cgroup of the innermost service or scope that contains `cgroup`.
fn unit_of(cgroup: &Path) -> Option<&Path> {
    cgroup.ancestors().find(|dir| {
        dir.extension().is_some_and(|extension| extension == "service" || extension == "scope")
    })
}
