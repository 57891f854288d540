//! Measures how much disk space a large compaction frees, and how it affects concurrent submissions.

use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::thread;
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use super::{bench, fill, size};
use crate::support::{Cluster, Options, print, wait_for};

/// The state file is rewritten once this many records were removed from it.
const REWRITE_THRESHOLD: usize = 10_000;

/// Timeout for the compaction and for reclaiming the disk space.
const TIMEOUT: Duration = Duration::from_mins(30);

/// Returns each replica's disk usage in MiB, excluding the Raft log.
fn disk_usage_mib(cluster: &Cluster) -> Vec<u64> {
    fn blocks(path: &Path) -> u64 {
        let size = fs::symlink_metadata(path).map_or(0, |metadata| metadata.blocks());
        let children = fs::read_dir(path).into_iter().flatten().flatten();
        size + children.map(|entry| blocks(&entry.path())).sum::<u64>()
    }
    let data_blocks = |dir: &Path| blocks(&dir.join("state.redb")) + blocks(&dir.join("output"));
    cluster
        .replicas
        .iter()
        .map(|replica| data_blocks(&replica.data_dir) * 512 / (1 << 20))
        .collect()
}

#[test]
#[ignore = "a measurement; run by .ci/proof"]
fn compaction_space_savings_and_latency_cost() {
    let (jobs, keep) = (size("JOBS", 3_000), size("KEPT", 300));
    let seconds = if jobs > 100_000 { "10" } else { "2" };
    let cluster = Cluster::start(&Options::default());
    let jobs = fill(&cluster, jobs);
    let baseline = bench(&cluster, &["submit", "--clients", "16", "--seconds", seconds]);
    let before = disk_usage_mib(&cluster);
    let settings = json!({ "jobHistoryCompactionEnabled": true, "jobHistoryToKeep": keep });
    let path = "/api/v0/meta/settings";
    cluster.assert_post(0, path, &settings.to_string(), 202);

    let start = Instant::now();
    let id = cluster.submit(0, r#"{"action":"onlinegc_joblogs"}"#);
    let mut concurrent = Vec::new();
    while cluster.job(0, &id)["status"] != "done" {
        assert!(start.elapsed() < TIMEOUT, "{}", cluster.job(0, &id));
        concurrent.push(bench(&cluster, &["submit", "--clients", "16", "--seconds", seconds]));
    }
    let lines = cluster.get_json(0, &format!("/api/v0/jobs/{id}/logs"));
    print(&format!("{jobs} jobs done; {}", lines[1]["data"]));
    print(&format!("submissions of 16 clients alone: {}", summary(&baseline)));
    for figures in &concurrent {
        print(&format!("during the compaction: {}", summary(figures)));
    }
    let removed = jobs - keep;
    if removed >= 2 * REWRITE_THRESHOLD {
        let deadline = Instant::now() + TIMEOUT;
        let is_rewritten = |i| cluster.log(i).contains("rewrote the state file");
        while !(0..3).all(is_rewritten) {
            assert!(Instant::now() < deadline, "disk space was not reclaimed");
            thread::sleep(Duration::from_secs(1));
        }
    }
    print(&format!(
        "state and output, MiB: {before:?} before, {:?} after",
        disk_usage_mib(&cluster)
    ));
    // The jobs submitted during the compaction were deleted again, and their tombstones are counted
    // separately.
    let excess = wait_for("a list", || {
        let path = format!("/api/v0/jobs?action=noop&start={keep}&limit=1");
        Ok::<_, String>(cluster.get(1, &path)?.json()["jobs"].clone())
    });
    assert_eq!(excess, json!([]), "more than {keep} are left");
}

fn summary(bench: &Value) -> String {
    let ms = |name: &str| bench[name].as_f64().unwrap_or(f64::NAN);
    format!(
        "{:.0} a second, p50 {:.1} ms, p99 {:.1} ms, longest {:.1} ms",
        bench["submitPerSecond"].as_f64().unwrap_or(f64::NAN),
        ms("submitP50Ms"),
        ms("submitP99Ms"),
        ms("submitLongestMs")
    )
}
