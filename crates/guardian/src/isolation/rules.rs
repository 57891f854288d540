//! Hides paths with Landlock, which needs no privilege and no namespace.
//!
//! Landlock can only allow. So the rules allow every entry of the directories above a hidden path, except those that lead
//! to it. Nothing can be created directly in such a directory, and the rules are outdated when its entries change.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::SystemTime;
use std::{fs, io};

use landlock::{
    ABI, Access as _, AccessFs, BitFlags, PathBeneath, Ruleset, RulesetAttr as _, RulesetCreated,
    RulesetCreatedAttr as _, RulesetStatus,
};
use rustix::fs::{Mode, OFlags};

use crate::launch::Isolation;

/// The first version that can deny truncation (Linux 6.2). Later ones add nothing that protects a file.
const VERSION: ABI = ABI::V3;

/// The prepared rules for one [`Isolation`].
pub(crate) struct Rules {
    isolation: Isolation,
    /// The directories whose entries have rules, with the times of their last changes.
    listed: Vec<(PathBuf, Option<SystemTime>)>,
    ruleset: RulesetCreated,
}

impl Rules {
    pub(crate) fn new(isolation: &Isolation) -> io::Result<Self> {
        let Isolation { hidden, revealed, readable, .. } = isolation;
        let handled = Ruleset::default().handle_access(AccessFs::from_all(VERSION));
        let mut ruleset = handled.and_then(Ruleset::create).map_err(io::Error::other)?;
        // Programs list `/` and `/etc`, and a rule always covers everything below its directory.
        allow(&mut ruleset, Path::new("/"), AccessFs::ReadDir.into())?;
        let above: BTreeSet<_> = hidden.iter().flat_map(|it| it.ancestors().skip(1)).collect();
        let listed = above.iter().map(|dir| (dir.to_path_buf(), changed_at(dir))).collect();
        for entry in above.iter().flat_map(fs::read_dir).flatten().flatten() {
            let (path, Ok(kind)) = (entry.path(), entry.file_type()) else { continue };
            if kind.is_symlink() || above.contains(&*path) || hidden.contains(&path) {
                continue;
            }
            let rights = if kind.is_dir() { AccessFs::from_all } else { AccessFs::from_file };
            // The entry may be gone by now.
            allow(&mut ruleset, &path, rights(VERSION)).ok();
        }
        for dir in revealed {
            allow(&mut ruleset, dir, AccessFs::from_all(VERSION))?;
        }
        for dir in readable {
            allow(&mut ruleset, dir, AccessFs::from_read(VERSION))?;
        }
        Ok(Self { isolation: isolation.clone(), listed, ruleset })
    }

    /// Returns whether new rules for `isolation` would be the same.
    pub(crate) fn fit(&self, isolation: &Isolation) -> bool {
        self.isolation == *isolation && self.listed.iter().all(|(dir, at)| changed_at(dir) == *at)
    }

    /// Restricts this process and its descendants for good.
    pub(crate) fn enforce(&self) -> io::Result<()> {
        let status = self.ruleset.try_clone()?.restrict_self().map_err(io::Error::other)?;
        if status.ruleset == RulesetStatus::NotEnforced {
            return Err(io::Error::other("the kernel or a sandbox does not offer it"));
        }
        Ok(())
    }
}

fn allow(ruleset: &mut RulesetCreated, path: &Path, rights: BitFlags<AccessFs>) -> io::Result<()> {
    let flags = OFlags::PATH | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    let rule = PathBeneath::new(rustix::fs::open(path, flags, Mode::empty())?, rights);
    ruleset.add_rule(rule).map(drop).map_err(io::Error::other)
}

fn changed_at(dir: &Path) -> Option<SystemTime> {
    fs::metadata(dir).and_then(|found| found.modified()).ok()
}
