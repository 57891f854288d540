//! `stint cluster drill` and `stint dev --drill` on real clusters.

use std::fs::{self, File};
use std::process::{Child, Command, Stdio};

use rustix::process::Signal;
use serde_json::Value;

use crate::support::cluster::path;
use crate::support::program::{STINT, signal, stint};
use crate::support::{Cluster, Options, wait_for};

const WORKER: &str = "declared_actions = true";

/// Starts a drill, and waits until it is ready for a fault.
fn start(cluster: &Cluster, addresses: &str, args: &[&str]) -> Child {
    let log = cluster.dir().join("drill.log");
    let mut drill = Command::new(STINT)
        .args(["--address", addresses, "--output=json", "cluster", "drill"])
        .args(cluster.ca().into_iter().flat_map(|ca| ["--ca", path(ca)]))
        .args(cluster.admin.iter().flat_map(|token| ["--token", token]))
        .args(args)
        .stdout(Stdio::piped())
        .stderr(File::create(&log).expect("I/O error"))
        .spawn()
        .expect("spawn failed");
    wait_for("the drill to start", || {
        let text = fs::read_to_string(&log).expect("I/O error");
        assert_eq!(drill.try_wait().expect("wait failed"), None, "{text}");
        if text.contains("the drill is running") { Ok(()) } else { Err(text) }
    });
    drill
}

/// Presses Ctrl-C, and returns the report.
fn finish(drill: Child, code: i32) -> Value {
    signal(drill.id(), Signal::INT);
    let output = drill.wait_with_output().expect("wait failed");
    assert_eq!(output.status.code(), Some(code), "{output:?}");
    serde_json::from_slice(&output.stdout).expect("invalid JSON")
}

fn faults(report: &Value, kind: &str) -> usize {
    let all = report["faults"].as_array().expect("no faults");
    all.iter().filter(|fault| fault["kind"] == kind).count()
}

fn assert_no_canaries(cluster: &Cluster) {
    let declared = cluster.stint_with_retry(&["export"]);
    assert!(!declared.contains("stint-drill"), "{declared}");
    wait_for("the canaries to be deleted", || {
        let jobs = cluster.stint_with_retry(&["--output=json", "job", "list"]);
        if jobs.contains("stint-drill") { Err(jobs) } else { Ok(()) }
    });
}

#[test]
fn restarted_leader_passes() {
    restart_leader(&[]);
}

#[cfg(all_tests)]
#[test]
fn restarted_leader_passes_with_concurrency() {
    restart_leader(&["--concurrency"]);
}

fn restart_leader(args: &[&str]) {
    let options = Options { worker: WORKER, tls: true, requires_token: true, ..Options::default() };
    let mut cluster = Cluster::start(&options);
    let page = cluster.dir().join("drill.html");
    let drill = start(&cluster, &cluster.addresses(), &[&["--report", path(&page)], args].concat());
    let leader = cluster.leader();
    cluster.kill(leader);
    cluster.spawn(leader);
    cluster.wait_until_healthy();

    let report = finish(drill, 0);
    assert_eq!(report["verdict"], "passed", "{report}");
    assert!(faults(&report, "leader_changed") > 0, "{report}");
    assert!(report["witnessedRuns"].as_u64() > Some(0), "{report}");
    let page = fs::read_to_string(page).expect("no page");
    assert!(page.contains("PASSED") && page.contains("became the leader"), "{page}");
    assert_no_canaries(&cluster);
}

#[cfg(all_tests)]
#[test]
fn a_long_outage_and_a_missing_replica_fail() {
    let mut cluster = Cluster::start(&Options { worker: WORKER, ..Options::default() });
    let drill = start(
        &cluster,
        &cluster.addresses(),
        &["--max-outage=1s", "--settle=15s", "--job-time=1s"],
    );
    cluster.kill(0);
    cluster.kill(1);
    std::thread::sleep(std::time::Duration::from_secs(2));
    cluster.spawn(0);
    cluster.wait_until_ready(0);

    let report = finish(drill, 1);
    let summary = report["summary"].as_str().expect("no summary");
    assert!(
        summary.contains("exceeds --max-outage") && summary.contains("less healthy"),
        "{report}"
    );
    let status = cluster.get_with_retry(0, "/api/v0/meta/cluster_status");
    assert_eq!(report["cluster"], status["clusterID"]);
    assert_eq!(report["replicas"].as_object().map(serde_json::Map::len), Some(3));
}

#[cfg(all_tests)]
#[test]
fn errors_fail_although_retries_succeed() {
    use std::sync::atomic::{AtomicU32, Ordering::Relaxed};

    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::{TcpListener, TcpStream};

    /// While this is not 0, the proxy counts it down with each write of a client, and closes the connection at every eighth.
    static WRITES_LEFT: AtomicU32 = AtomicU32::new(0);

    async fn forward(mut client: TcpStream, replica: String) -> std::io::Result<()> {
        let mut replica = TcpStream::connect(replica).await?;
        client.set_nodelay(true)?;
        replica.set_nodelay(true)?;
        let ((mut requests, mut to_client), (mut responses, mut to_replica)) =
            (client.split(), replica.split());
        let send = async {
            let mut buffer = vec![0; 4_096];
            loop {
                let length = requests.read(&mut buffer).await?;
                let left = WRITES_LEFT.update(Relaxed, Relaxed, |left| left.saturating_sub(1));
                if length == 0 || left % 8 == 1 {
                    return Ok(());
                }
                to_replica.write_all(&buffer[..length]).await?;
            }
        };
        tokio::select! {
            result = send => result,
            result = tokio::io::copy(&mut responses, &mut to_client) => result.map(drop),
        }
    }

    let cluster =
        Cluster::start(&Options { worker: WORKER, lease_ttl: "1m", ..Options::one_replica() });
    let runtime = tokio::runtime::Runtime::new().expect("no runtime");
    let proxy = runtime.block_on(TcpListener::bind("127.0.0.1:0")).expect("I/O error");
    let (address, replica) = (proxy.local_addr().expect("I/O error"), cluster.addresses());
    runtime.spawn(async move {
        while let Ok((client, _)) = proxy.accept().await {
            tokio::spawn(forward(client, replica.clone()));
        }
    });
    let drill = start(&cluster, &address.to_string(), &["--job-time=1s"]);
    WRITES_LEFT.store(400, Relaxed);
    wait_for("the proxy to close 50 connections", || match WRITES_LEFT.load(Relaxed) {
        0 => Ok(()),
        left => Err(format!("{left} writes are left")),
    });

    let report = finish(drill, 1);
    assert_eq!(report["verdict"], "failed", "{report}");
    let summary = report["summary"].as_str().expect("no summary");
    assert!(summary.contains("exceeds --max-errors (1%)"), "{report}");
    for probe in ["grpc_read", "http_read"] {
        let attempts = &report["firstAttempts"][probe];
        assert!(attempts["failed"].as_u64() > Some(0), "{report}");
        assert!(attempts["failed"].as_u64() < attempts["count"].as_u64(), "{report}");
    }
}

#[cfg(all_tests)]
#[test]
fn drill_without_a_fault_fails() {
    let cluster =
        Cluster::start(&Options { worker: WORKER, lease_ttl: "1m", ..Options::one_replica() });
    let run = cluster.stint(&["cluster", "drill", "--for=1s"]).assert_code(1);
    assert!(run.out.contains("NO FAULT"), "{run:?}");
    assert_no_canaries(&cluster);
}

#[cfg(all_tests)]
#[test]
fn cleanup_removes_only_the_canaries_of_drills() {
    let cluster = Cluster::start(&Options { worker: WORKER, ..Options::one_replica() });
    for name in ["own", "stint-drill-60000000-0000"] {
        let keys = "shell = 'true'\nschedules = [{ schedule = '@yearly' }]";
        cluster.apply(&format!("set = '{name}'\n[actions.{name}]\n{keys}"));
        cluster.stint_ok(&["job", "submit", name]);
    }
    let run = cluster.stint(&["cluster", "drill", "--where=absent", "--settle=1s"]).assert_code(1);
    assert!(run.err.contains("the drill cannot start"), "{run:?}");
    assert_no_canaries(&cluster);
    assert!(cluster.stint_ok(&["export"]).out.contains("actions.own"));
    assert_eq!(cluster.stint_json(&["job", "list"])["jobs"][0]["action"], "own");
}

#[cfg(all_tests)]
#[test]
#[ignore = "takes a minute"]
fn local_drill_passes_four_faults() {
    // Stay below the ephemeral ports, and those of the other tests of `stint dev`.
    let base = 19_000 + std::process::id() % 150 * 6;
    let ports = [format!("--client-port={base}"), format!("--peer-port={}", base + 3)];
    let run = stint(&["--output=json", "dev", "--drill", &ports[0], &ports[1]]).assert_code(0);
    let report: Value = serde_json::from_str(&run.out).expect("invalid JSON");
    assert!(faults(&report, "worker_lost") >= 3, "{run:?}");
    assert!(faults(&report, "leader_changed") >= 4, "{run:?}");
    assert!(report["checks"]["repeated"]["count"].as_u64() > Some(0), "{run:?}");
    assert!(report["longestOutageMs"].as_u64() > Some(0), "{run:?}");
    assert_eq!(run.err.matches("the leader").count(), 5, "each fault is printed once: {run:?}");
}
