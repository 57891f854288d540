//! The layout in which jobs keep their directories, so that a mount namespace can show only a job's own.
//!
//! A file cannot be renamed from one mount to another, so a job's directories must not be mounted into a cover. Covering
//! each other job's directory instead would miss those that are created later. So they are the *slots* of a tree whose nodes
//! all have the same entries, from their first use on. Covering the entries beside the path to one slot hides all other
//! slots, including future ones, with a number of mounts that grows with the logarithm of their count.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

/// The entry of a node that holds one directory, or is empty.
pub const SLOT: &str = "in";

/// The entries of a node that are nodes themselves, or are empty.
pub const BRANCHES: [&str; 4] = ["0", "1", "2", "3"];

/// The paths through a tree to the directories of one job.
pub struct Routes<'a> {
    /// The directories on the paths, parents first, without the root.
    pub steps: BTreeSet<&'a Path>,
    root: &'a Path,
}

impl<'a> Routes<'a> {
    /// Finds the routes to those of `dirs` that are below `root`.
    pub fn new(root: &'a Path, dirs: &'a [PathBuf]) -> Self {
        let all = dirs.iter().flat_map(|dir| dir.ancestors());
        Self { steps: all.filter(|step| step.starts_with(root) && *step != root).collect(), root }
    }

    /// Returns the slots that the routes lead through.
    pub fn slots(&self) -> impl Iterator<Item = &'a Path> {
        self.steps.iter().copied().filter(|step| step.ends_with(SLOT))
    }

    /// Returns the entries that lead to all other slots.
    pub fn others(&self) -> BTreeSet<PathBuf> {
        let nodes = self.slots().flat_map(|slot| slot.ancestors().skip(1));
        let entries = nodes
            .filter(|node| node.starts_with(self.root))
            .flat_map(|node| BRANCHES.iter().chain([&SLOT]).map(|name| node.join(name)));
        entries.filter(|entry| !self.steps.contains(entry.as_path())).collect()
    }
}
