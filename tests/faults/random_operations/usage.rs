//! Samples the resources of a replica or worker, and detects growth.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use crate::support::memory::anonymous_kib;
use crate::support::{percentile, print};

/// The growth that still counts as flat, in addition to a resource's own margin.
const GROWTH_PERCENT_MAX: u64 = 10;

/// The samples of each resource.
#[derive(Default)]
pub(super) struct Usage(BTreeMap<String, Series>);

struct Series {
    /// The amount by which the resource varies with the jobs that happen to run.
    margin: u64,
    samples: Vec<u64>,
}

impl Usage {
    /// Samples one process. `runs` has the IDs of the workflow runs that are still in history.
    pub(super) fn sample(&mut self, name: &str, pid: u32, data_dir: &Path, runs: &[&str]) {
        let in_proc = |dir| count(entries(Path::new(&format!("/proc/{pid}/{dir}"))));
        let files = descendants(data_dir);
        let blocks: u64 =
            files.iter().filter_map(|file| Some(file.metadata().ok()?.blocks())).sum();
        // A worker's share of the runs depends on the number of members. So a workspace counts once its run is gone.
        let workspaces = data_dir.join("workspaces");
        let is_stale = |workspace: &PathBuf| !runs.iter().any(|run| workspace.ends_with(run));
        for (resource, margin, value) in [
            ("memory, KiB", 4_096, anonymous_kib(pid).expect("the process has exited")),
            ("threads", 4, in_proc("task")),
            ("file descriptors", 20, in_proc("fd")),
            ("cgroups", 20, cgroups(pid, data_dir)),
            ("files", 20, count(files.iter().filter(|file| !file.starts_with(&workspaces)))),
            ("stale workspaces", 5, count(entries(&workspaces).filter(is_stale))),
            ("disk, KiB", 4_096, blocks / 2),
        ] {
            let series = self.0.entry(format!("{name}: {resource}"));
            series.or_insert(Series { margin, samples: Vec::new() }).samples.push(value);
        }
    }

    /// Prints each resource over time, and returns those that have grown.
    pub(super) fn report(&self) -> Vec<&str> {
        for (name, series) in &self.0 {
            print(&format!("{name}: {:?}", series.levels(12)));
        }
        self.0
            .iter()
            .filter(|(_, series)| series.has_grown())
            .map(|(name, _)| name.as_str())
            .collect()
    }
}

impl Series {
    /// Compares the last third with the earlier ones, in which the caches and history fill up.
    fn has_grown(&self) -> bool {
        let levels = self.levels(3);
        levels[2] > levels[0].max(levels[1]) * (100 + GROWTH_PERCENT_MAX) / 100 + self.margin
    }

    /// Returns the 90th percentile of each of `parts` periods, which ignores short peaks.
    fn levels(&self, parts: usize) -> Vec<u64> {
        let level = |period: &[u64]| {
            let mut sorted = period.to_vec();
            sorted.sort_unstable();
            percentile(&sorted, 90)
        };
        self.samples.chunks(self.samples.len().div_ceil(parts)).map(level).collect()
    }
}

/// Counts a worker's cgroups. In each hierarchy, they are in a directory that is named after its `runs` directory.
fn cgroups(pid: u32, data_dir: &Path) -> u64 {
    let runs = data_dir.join("runs").metadata().expect("no runs directory");
    let name = format!("stint-{:x}-{:x}", runs.dev(), runs.ino());
    let memberships = fs::read_to_string(format!("/proc/{pid}/cgroup")).expect("I/O error");
    let directory = |line: &str| {
        let (controllers, path) = line.split_once(':')?.1.split_once(':')?;
        let is_hybrid = controllers.is_empty() && Path::new("/sys/fs/cgroup/unified").exists();
        let mount = if is_hybrid { "unified" } else { controllers };
        Some(PathBuf::from(format!("/sys/fs/cgroup/{mount}{}/{name}", path.split(&name).next()?)))
    };
    let all = memberships.lines().filter_map(directory).flat_map(|dir| entries(&dir));
    let found = count(all.filter(|path| path.is_dir()));
    assert!(found > 0, "process {pid} has no cgroups; run the test as root");
    found
}

fn descendants(dir: &Path) -> Vec<PathBuf> {
    entries(dir).flat_map(|path| descendants(&path).into_iter().chain([path])).collect()
}

fn entries(dir: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    fs::read_dir(dir).into_iter().flatten().flatten().map(|entry| entry.path())
}

fn count(items: impl Iterator) -> u64 {
    items.map(|_| 1).sum()
}

#[test]
fn only_lasting_growth_is_reported() {
    let has_grown =
        |at: fn(u64) -> u64| Series { margin: 4, samples: (0..300).map(at).collect() }.has_grown();
    assert!(has_grown(|time| 100 + time / 4), "a leak");
    assert!(!has_grown(|time| time.min(100)), "a cache that fills");
    assert!(!has_grown(|time| time % 70), "a log that is purged");
}
