//! Measures each team's use of the worker's disk and idle processes, for `stint team status`.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use stint_core::limits::RESERVE_USES_MAX;
use stint_core::{Quota, ReserveUse, TeamReserve};

use super::disk_share::{self, Space};
use super::{Context, disk_watch};
use crate::limits::disk::WALKED_FILES_MAX;

/// The precision of a reported disk limit. Free space always changes a little, which is not worth a log entry.
const LIMIT_BITS: u32 = 6;

/// Returns the reserves that these teams use, fullest first. Blocks while it reads the disk.
pub(crate) fn measure(context: &Context, teams: &BTreeSet<String>) -> Vec<ReserveUse> {
    let mut all = Vec::new();
    if teams.is_empty() {
        return all;
    }
    let mut workspaces = by_team(context.workspaces.of_teams());
    let mut results = by_team(disk_watch::results(context));
    for team in teams {
        for (reserve, amounts) in [
            (TeamReserve::WorkspaceBytes, workspaces.remove(team).and_then(disk_use)),
            (TeamReserve::ResultBytes, results.remove(team).and_then(disk_use)),
            (TeamReserve::WarmProcesses, Some(context.warm.use_of(team))),
            (TeamReserve::PreloadedProcesses, Some(context.preloaded.use_of(team))),
        ] {
            if let Some([used @ 1..=u64::MAX, limit]) = amounts {
                let (team, reserve) = (team.as_str().into(), reserve.to_string());
                all.push(ReserveUse { team, reserve, used, limit });
            }
        }
    }
    all.sort_by_key(|it| it.limit / it.used);
    all.truncate(RESERVE_USES_MAX);
    all
}

fn by_team(paths: impl Iterator<Item = (String, PathBuf)>) -> BTreeMap<String, Vec<PathBuf>> {
    let mut all = BTreeMap::<_, Vec<_>>::new();
    for (team, path) in paths.take(WALKED_FILES_MAX) {
        all.entry(team).or_default().push(path);
    }
    all
}

/// Returns the bytes in these files and directories, and their limit.
fn disk_use(paths: Vec<PathBuf>) -> Option<[u64; 2]> {
    let space = paths.iter().find_map(|path| Space::of(path))?;
    let used = disk_share::measure(paths);
    let limit = Quota::default_share(used.saturating_add(space.free_bytes));
    let dropped = limit.max(1).ilog2().saturating_sub(LIMIT_BITS);
    Some([used, (limit >> dropped) << dropped])
}
