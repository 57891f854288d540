//! A job that shows when it is running: each attempt repeatedly appends its lease to one file.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use serde_json::Value;
use stint_checkers::check_heartbeats;
use stint_core::LeaseId;

use crate::support::{Cluster, wait_for};

/// Each attempt writes a heartbeat every 100 ms from two processes: an ordinary one, and a hidden one that
/// has left its process group, session and environment. The first attempt runs until it is killed, and later
/// ones write only a few heartbeats. All processes of an attempt share a file lock, which the kernel releases
/// when the last one exits. The next attempt can therefore tell from any namespace, before its first
/// heartbeat, whether an earlier process is still alive.
const SCRIPT: &str = r#"
here="$1/$STINT_JOB_ID"
exec 9>> "$here.lock"
flock -n 9 || echo "lease $STINT_LEASE: a process of an earlier attempt is left" >> "$here.faults"
(env -i PATH="$PATH" setsid sh -c '
    echo $$ > "$1.hidden"
    while :; do echo "$2" >> "$1"; sleep 0.1; done
' hidden "$here" "$STINT_LEASE" < /dev/null > /dev/null 2>&1 &)
beats=100000
[ "$STINT_ATTEMPT" -gt 1 ] && beats=5
while [ "$beats" -gt 0 ]; do echo "$STINT_LEASE" >> "$here"; beats=$((beats - 1)); sleep 0.1; done
"#;

/// Runs [`SCRIPT`] for each job of a shared process. A job kills its hidden process when it ends, as no guardian does that.
const SHARED_SCRIPT: &str = r#"
[ "$STINT_CONCURRENCY" ] || exec sh "$1/beat.sh" "$1"
while read -r message; do
    for name in JOB_ID LEASE ATTEMPT; do
        value=${message#*\""STINT_$name"\":\"}
        export "STINT_$name=${value%%\"*}"
    done
    { sh "$1/beat.sh" "$1"; kill "$(cat "$1/$STINT_JOB_ID.hidden")"; echo "end $STINT_LEASE 0 0" >&3; } &
done 3>&0
"#;

/// The directory that a cluster's jobs write their heartbeats to.
pub(crate) struct Heartbeats {
    dir: PathBuf,
}

impl Heartbeats {
    pub(crate) fn new(dir: &Path) -> Self {
        fs::write(dir.join("beat.sh"), SCRIPT).expect("I/O error");
        Self { dir: dir.canonicalize().expect("I/O error") }
    }

    /// Returns the TOML table of the action `beat`.
    pub(crate) fn action(&self) -> String {
        let dir = self.dir.display();
        format!("[actions.beat]\ncommand = [\"sh\", \"{dir}/beat.sh\", \"{dir}\"]\n")
    }

    /// Like [`Self::action`], but the jobs share a process.
    pub(crate) fn shared_action(&self) -> String {
        fs::write(self.dir.join("shared.sh"), SHARED_SCRIPT).expect("I/O error");
        self.action().replace("beat.sh", "shared.sh") + "concurrency = 8\n"
    }

    /// Submits a job and waits for its heartbeats. Returns its ID and the index of the replica that runs it.
    pub(crate) fn start(&self, cluster: &Cluster, body: &str) -> (String, usize) {
        let id = cluster.submit(0, body);
        let job = cluster.wait_for_status(0, &id, "running");
        self.wait_for(&id);
        (id, cluster.replica_running(&job))
    }

    /// Waits for heartbeats from this job.
    pub(crate) fn wait_for(&self, id: &str) {
        wait_for("heartbeats from both processes", || {
            let count = self.leases(id).len();
            let has_hidden_process = self.dir.join(format!("{id}.hidden")).exists();
            if count >= 4 && has_hidden_process { Ok(()) } else { Err((count, has_hidden_process)) }
        });
    }

    /// Returns the lease of each heartbeat, in the order written.
    pub(crate) fn leases(&self, id: &str) -> Vec<LeaseId> {
        let text = self.read(id, "");
        text.lines().map(|line| LeaseId(line.parse().expect("no lease"))).collect()
    }

    /// Asserts that the job had several attempts and that they did not overlap.
    pub(crate) fn assert_fenced(&self, job: &Value) {
        let id = job["id"].as_str().expect("no ID");
        self.assert_no_overlap(id);
        let attempts: BTreeSet<_> = self.leases(id).into_iter().collect();
        assert!(attempts.len() >= 2, "only {attempts:?} wrote heartbeats: {job}");
    }

    /// Asserts that no attempt wrote after a later one, or found a process of an earlier one.
    pub(crate) fn assert_no_overlap(&self, id: &str) {
        assert_eq!(check_heartbeats(&self.leases(id)), Vec::<String>::new(), "{id}");
        assert_eq!(self.read(id, ".faults"), "", "{id}");
    }

    /// Returns the live processes of all attempts.
    pub(crate) fn alive(&self, id: &str) -> Vec<String> {
        let lock = self.dir.join(format!("{id}.lock"));
        let processes = fs::read_dir("/proc").expect("/proc").flatten().map(|entry| entry.path());
        let holds_lock =
            |dir: &PathBuf| fs::read_link(dir.join("fd/9")).is_ok_and(|file| file == lock);
        processes
            .filter(holds_lock)
            .map(|dir| fs::read_to_string(dir.join("stat")).unwrap_or_default())
            .collect()
    }

    fn read(&self, id: &str, suffix: &str) -> String {
        fs::read_to_string(self.dir.join(format!("{id}{suffix}"))).unwrap_or_default()
    }
}
