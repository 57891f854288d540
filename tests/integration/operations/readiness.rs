//! `/readyz` reports whether a replica can serve, and why not.

#![cfg(all_tests)]

use crate::support::program::stint;
use crate::support::{Cluster, Options, wait_for};

/// Returns the status and body of a replica's `/readyz`.
fn readiness(cluster: &Cluster, i: usize) -> Result<(u16, String), String> {
    let response = cluster.get(i, "/readyz")?;
    Ok((response.status, response.body.trim().to_owned()))
}

/// Waits until `/readyz` returns this status and body.
fn wait_for_readyz(cluster: &Cluster, i: usize, expected: (u16, &str)) {
    wait_for(&format!("replica {i} to respond with {expected:?}"), || {
        let output = readiness(cluster, i)?;
        if (output.0, output.1.as_str()) == expected { Ok(()) } else { Err(format!("{output:?}")) }
    });
}

#[test]
fn stopping_replica_is_not_ready_but_still_responds() {
    let options = Options {
        actions: r#"
[actions.stubborn]
command = ["sh", "-c", "trap '' TERM; echo deaf; while :; do sleep 0.1; done"]
stop_timeout = "30s"
"#,
        worker: "finish_limit = '0s'",
        ..Options::one_replica()
    };
    let cluster = Cluster::start(&options);
    let job = cluster.submit(0, r#"{"action":"stubborn"}"#);
    wait_for("the job to ignore SIGTERM", || {
        let output = cluster.get(0, &format!("/api/v0/jobs/{job}/logs"))?.body;
        if output.contains("deaf") { Ok(()) } else { Err(output) }
    });
    wait_for_readyz(&cluster, 0, (200, "ready"));
    cluster.send_sigterm(0);
    wait_for_readyz(&cluster, 0, (503, "this replica is shutting down"));
    assert_eq!(cluster.job(0, &job)["status"], "running");
}

#[test]
fn health_command_works_with_and_without_tls() {
    for tls in [false, true] {
        let mut cluster = Cluster::start(&Options { tls, ..Options::one_replica() });
        let address = cluster.replicas[0].address.clone();
        let send = || stint(&["health", &address]);
        let ready = send();
        assert_eq!((ready.code, ready.out.as_str()), (Some(0), "ready\n"), "{ready:?}");
        cluster.kill(0);
        let unreachable = send().assert_code(1);
        assert!(unreachable.err.contains(&address), "{unreachable:?}");
    }
}
