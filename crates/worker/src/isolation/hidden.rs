//! A set of paths to hide, as they are on the disk.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use parking_lot::Mutex;
use rustix::fs::Mode;
use stint_guardian::Account;

use crate::host::mounts::MountTable;

const WRITE: u32 = 0o2;
const SEARCH: u32 = 0o1;

#[derive(Debug)]
pub(super) struct Hidden {
    /// Canonical paths that exist, none of which is inside another.
    pub(super) paths: Vec<PathBuf>,
    pub(super) version: u64,
    /// The cached results of `is_open_to`, by user and group.
    open_to: Mutex<BTreeMap<(u32, u32), bool>>,
}

impl Hidden {
    /// Finds every path to the files that `paths` name.
    pub(super) fn resolve(paths: &[PathBuf], mounts: &MountTable) -> Self {
        let outermost = |paths: &mut Vec<PathBuf>| {
            paths.sort_unstable();
            paths.dedup_by(|inner, outer| inner.starts_with(outer));
        };
        let mut paths: Vec<_> = paths.iter().flat_map(fs::canonicalize).collect();
        // A setting may name a device or a pipe, such as `/dev/null`, which holds nothing.
        paths.retain(|path| path.is_dir() || path.is_file());
        outermost(&mut paths);
        paths.extend(paths.iter().flat_map(|path| mounts.aliases(path)).collect::<Vec<_>>());
        outermost(&mut paths);
        Self { version: version_of(&paths), paths, open_to: Mutex::default() }
    }

    /// Returns the hidden directory or file that has this canonical path.
    pub(super) fn covering(&self, path: &Path) -> Option<&PathBuf> {
        self.paths.iter().find(|hidden| path.starts_with(hidden))
    }

    pub(super) fn is_strictly_above(&self, path: &Path) -> bool {
        self.paths.iter().any(|hidden| path.starts_with(hidden) && path != hidden)
    }

    /// Returns the directories above the hidden paths.
    pub(super) fn ancestors(&self) -> BTreeSet<&Path> {
        self.paths.iter().flat_map(|it| it.ancestors().skip(1)).collect()
    }

    /// Returns whether the permissions let an account use, rename or remove one of the paths.
    pub(super) fn is_open_to(&self, account: &Account) -> bool {
        let key = (account.uid, account.gid);
        let known = self.open_to.lock().get(&key).copied();
        known.unwrap_or_else(|| {
            let is_open = self.paths.iter().any(|path| is_open_to(path, account));
            self.open_to.lock().insert(key, is_open);
            is_open
        })
    }
}

/// Returns a number that changes when one of the paths is replaced. A new file can get the inode of a deleted one.
pub(super) fn version_of<'a>(paths: impl IntoIterator<Item = &'a PathBuf>) -> u64 {
    let mut version = DefaultHasher::new();
    for found in paths.into_iter().flat_map(fs::metadata) {
        (found.dev(), found.ino(), found.created().ok()).hash(&mut version);
    }
    version.finish()
}

fn is_open_to(path: &Path, account: &Account) -> bool {
    let mut steps: Vec<_> = path.ancestors().collect();
    steps.reverse();
    let mut rights = 0;
    for step in steps {
        let Ok(found) = fs::metadata(step) else { return false };
        // An owner can change the mode.
        if found.uid() == account.uid {
            return true;
        }
        let is_member = found.gid() == account.gid || account.groups.contains(&found.gid());
        // The group's bits are also the most that an access control list can give to any user.
        let has_list =
            rustix::fs::getxattr(step, "system.posix_acl_access", &mut [0_u8; 0]).is_ok();
        rights = found.mode() & 0o7;
        if is_member || has_list {
            rights |= found.mode() >> 3 & 0o7;
        }
        if rights & WRITE != 0 && found.mode() & Mode::SVTX.bits() == 0 {
            return true;
        }
        if step != path && rights & SEARCH == 0 {
            return false;
        }
    }
    rights != 0
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::{PermissionsExt as _, symlink};

    use super::*;

    #[test]
    fn only_the_outermost_real_paths_are_hidden() {
        let dir = tempfile::tempdir().unwrap();
        let base = dir.path().canonicalize().unwrap();
        fs::create_dir_all(base.join("data/log")).unwrap();
        fs::write(base.join("data.toml"), "").unwrap();
        symlink("data", base.join("link")).unwrap();
        let named = ["data/log", "data.toml", "link", "missing", "/dev/null"];
        let hidden = Hidden::resolve(&named.map(|name| base.join(name)), &MountTable::default());
        assert_eq!(hidden.paths, ["data", "data.toml"].map(|name| base.join(name)));
    }

    #[test]
    fn permissions_decide_what_another_user_can_reach() {
        let dir = tempfile::tempdir_in("/tmp").unwrap();
        let file = dir.path().join("token");
        fs::write(&file, "").unwrap();
        let own_gid = fs::metadata(&file).unwrap().gid();
        for (dir_mode, file_mode, groups, expected) in [
            (0o755, 0o600, vec![], false),
            (0o755, 0o644, vec![], true),
            (0o750, 0o644, vec![], false),
            (0o750, 0o640, vec![own_gid], true),
            (0o777, 0o600, vec![], true),
            (0o1777, 0o600, vec![], false),
        ] {
            fs::set_permissions(dir.path(), fs::Permissions::from_mode(dir_mode)).unwrap();
            fs::set_permissions(&file, fs::Permissions::from_mode(file_mode)).unwrap();
            let account = Account { uid: 54_321, gid: 54_321, groups, label: String::new() };
            assert_eq!(is_open_to(&file, &account), expected, "{dir_mode:o} {file_mode:o}");
        }
    }
}
