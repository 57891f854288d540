//! Keeps other users out of a data directory. It holds the parameters and output of all jobs, and jobs of other
//! users run on the same machine.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

const OTHERS: u32 = 0o007;
const GROUP_AND_OTHERS: u32 = 0o077;

/// Marks a directory that users share, such as `/tmp`.
const STICKY: u32 = 0o1000;

/// Restricts `dir` to its owner if every user has access, and logs a warning if that is not possible. Access for
/// only the group is left as the operator has set it.
pub fn restrict_to_owner(dir: &Path) {
    let Ok(mode) = fs::metadata(dir).map(|found| found.permissions().mode() & 0o7777) else {
        return;
    };
    if mode & OTHERS == 0 {
        return;
    }
    let restricted = if mode & STICKY == 0 {
        let private = Permissions::from_mode(mode & !GROUP_AND_OTHERS);
        fs::set_permissions(dir, private).map_err(|error| error.to_string())
    } else {
        Err("it is a shared directory".to_owned())
    };
    let (dir, mode) = (dir.display(), format!("{mode:04o}"));
    match restricted {
        Ok(()) => {
            tracing::info!(%dir, previous_mode = mode, "restricted the data directory to its owner");
        }
        Err(error) => tracing::warn!(
            %dir, mode, error,
            "every user can access the data directory; run chmod 700 on it, or use a subdirectory"
        ),
    }
}
