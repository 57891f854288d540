//! A cluster that runs low on memory.

use std::fs;

use crate::harness::memory::own_kib;
use crate::harness::{Cluster, Options, http::Answer, wait_for};

/// Maximum number of jobs to try. Their parameters alone exceed the replica's memory limit.
const JOBS_MAX: usize = 1_000;

/// The replica's memory limit.
const MEMORY_MIB: u64 = 96;

/// Returns a job that stays waiting and has a 100 KiB parameter.
fn large() -> String {
    let text = "x".repeat(100 * 1024);
    format!(
        r#"{{"action":"noop","scheduledAt":"2099-01-01T00:00:00Z","parameters":{{"text":"{text}"}}}}"#
    )
}

/// Returns whether a submission was rejected because replica `id` is low on memory. A 503 is inconclusive.
fn is_refused(answer: &Answer, id: &str) -> bool {
    if [202, 503].contains(&answer.status) {
        return false;
    }
    assert_eq!((answer.status, answer.error_code().as_str()), (429, "TOO_MANY_REQUESTS"));
    assert!(answer.body.contains("memory") && answer.body.contains(id), "{answer:?}");
    true
}

/// All replicas hold the same state, so the cluster rejects new jobs when any one of them runs low.
#[test]
fn new_jobs_are_rejected_while_any_replica_lacks_memory() {
    let mut cluster = Cluster::prepare(&Options::default());
    let short = 2;
    let config = &cluster.replicas[short].config;
    let text = fs::read_to_string(config).expect("config I/O failed");
    let told = format!("[replica]\nmemory = \"{MEMORY_MIB}MiB\"\n");
    fs::write(config, text.replace("[replica]\n", &told)).expect("I/O error");
    for i in 0..3 {
        cluster.spawn(i);
    }
    cluster.wait_until_whole();
    let id = cluster.replicas[short].id.clone();
    let small = r#"{"action":"noop","scheduledAt":"2099-01-01T00:00:00Z"}"#;
    let first = cluster.submit(0, small);

    let large = large();
    let submit = |i: usize| cluster.post(i, "/api/v0/jobs", &large).expect("request failed");
    let accepted = (0..JOBS_MAX).take_while(|n| !is_refused(&submit(n % 3), &id)).count();
    assert!((100..JOBS_MAX).contains(&accepted), "{accepted} jobs were accepted");
    let had = own_kib(cluster.pid(short)).expect("not running");
    assert!(had < MEMORY_MIB * 1024, "the replica uses {had} KiB");
    // Every replica rejects jobs, unless memory was just freed, and the status warns about it.
    for i in 0..3 {
        wait_for("a refusal", || {
            let answer = submit(i);
            if is_refused(&answer, &id) { Ok(()) } else { Err(format!("{answer:?}")) }
        });
    }
    let status = cluster.get(short, "/api/v0/meta/cluster_status").expect("request failed").body;
    let is_told = status.contains("MiB of memory") && status.contains("new jobs are refused");
    assert!(is_told, "{status}");
    // Operations on existing jobs still work.
    assert_eq!(
        cluster
            .post(1, &format!("/api/v0/jobs/{first}/cancel"), "")
            .expect("request failed")
            .status,
        204
    );

    // A restart must also fit within the limit.
    cluster.kill(short);
    cluster.spawn(short);
    cluster.wait_until_whole();
    let again = own_kib(cluster.pid(short)).expect("not running");
    assert!(again < MEMORY_MIB * 1024, "{again} KiB after a restart, {had} before");

    let bulk = r#"{"operation":"delete","all":true}"#;
    wait_for("all jobs to be deleted", || {
        let done = cluster.post(1, "/api/v0/jobs/bulk", bulk)?.json();
        if done["matched"] == 0 { Ok(()) } else { Err(done) }
    });
    wait_for("jobs to be accepted again", || {
        let answer = cluster.post(0, "/api/v0/jobs", small)?;
        if answer.status == 202 { Ok(()) } else { Err(format!("{answer:?}")) }
    });
}
