//! A replica or worker can start with each configuration in deploy/, given the environment that its
//! deployment sets.

use std::fs;
use std::process::{Command, Stdio};

use tempfile::TempDir;

use crate::support::certificates::Authority;
use crate::support::cluster::CLUSTER_ID;
use crate::support::program::STINT;
use crate::support::read_repository_file;

const HASH: &str = "0a0a0a0a0a0a0a0a0a0a0a0a0a0a0a0a0a0a0a0a0a0a0a0a0a0a0a0a0a0a0a0a";
/// Asserts that `stint config check` accepts this configuration and environment. Creates the replica's
/// certificates where the configuration expects them.
fn check(text: &str, env_vars: &[(String, String)], id: &str) {
    let dir = TempDir::new().expect("I/O error");
    let authority = Authority::new(dir.path());
    authority.sign("localhost", &dir.path().join("client"));
    authority.sign(&format!("{id}.{CLUSTER_ID}.stint"), &dir.path().join("peer"));
    let trusted = fs::read(&authority.certificate).expect("no certificate");
    for name in ["ca.pem", "peer-ca.pem"] {
        fs::write(dir.path().join(name), &trusted).expect("I/O error");
    }
    let localize =
        |path: &str| path.replace("/etc/stint/tls/", &format!("{}/", dir.path().display()));
    let text = text.replace("\"../tls/", &format!("\"{}/", dir.path().display()));
    let file = dir.path().join("stint.toml");
    fs::write(&file, text).expect("I/O error");
    let run = Command::new(STINT)
        .args(["config", "check"])
        .env("STINT_CONFIG", &file)
        .env("STINT_CLUSTER__ID", CLUSTER_ID)
        .env("STINT_CLUSTER__ADMIN_TOKEN_HASH", HASH)
        .envs(env_vars.iter().map(|(name, value)| (name, localize(value))))
        .stdin(Stdio::null())
        .output()
        .expect("spawn failed");
    let message = String::from_utf8_lossy(&run.stdout).into_owned();
    assert!(message.contains(&format!("replica {id} can start")), "{id}: {run:?}");
}

#[test]
fn compose_replicas_can_start() {
    for id in ["00000000000a", "00000000000b", "00000000000c"] {
        let variable = ("STINT_REPLICA__ID".to_owned(), id.to_owned());
        check(&read_repository_file("deploy/docker/config/stint.toml"), &[variable], id);
    }
}

/// Extracts the literal environment variables of a manifest's first container, for pod `number`.
fn env_vars(manifest: &str, number: usize) -> Vec<(String, String)> {
    let lines = manifest.lines().filter_map(|line| {
        let line = line.trim().strip_prefix("- { name: ")?.strip_suffix("\" }")?;
        let (name, value) = line.split_once(", value: \"")?;
        Some((name.to_owned(), value.replace("$(NUMBER)", &number.to_string())))
    });
    lines.collect()
}

#[test]
fn kubernetes_replicas_can_start() {
    let map = read_repository_file("deploy/kubernetes/base/configuration.yaml");
    let (_, text) = map.split_once("stint.toml: |\n").expect("no stint.toml");
    let text: Vec<_> = text.lines().map(|line| line.strip_prefix("    ").unwrap_or(line)).collect();
    for manifest in ["base/replicas.yaml", "found/prepare.yaml"] {
        let manifest = read_repository_file(&format!("deploy/kubernetes/{manifest}"));
        for number in 0..3 {
            let mut env_vars = env_vars(&manifest, number);
            assert!(env_vars.len() >= 2, "{env_vars:?}");
            for (_, value) in &mut env_vars {
                *value = value.replace(&format!("peer-{number}."), "peer.");
            }
            check(&text.join("\n"), &env_vars, &format!("00000000001{number}"));
        }
    }
}

#[test]
fn kubernetes_workers_can_start() {
    let dir = TempDir::new().expect("I/O error");
    let authority = Authority::new(dir.path());
    for kind in ["workers", "nodes"] {
        let file = dir.path().join("worker.toml");
        let text = read_repository_file(&format!("deploy/kubernetes/{kind}/worker.toml"));
        // An invitation needs a running cluster, so leave it out.
        fs::write(&file, text.replace("invitation_file", "# invitation_file")).expect("I/O error");
        let manifest = read_repository_file(&format!("deploy/kubernetes/{kind}/workers.yaml"));
        let labels = manifest.lines().find_map(|line| line.trim().strip_prefix("value: "));
        let labels = labels.expect("labels").trim_matches('\'').replace("$(NODE)", "n-1.example");
        let run = Command::new(STINT)
            .args(["config", "check"])
            .env("STINT_CONFIG", &file)
            .env("STINT_TLS__CA", &authority.certificate)
            .env("STINT_MACHINE__DATA_DIR", dir.path().join("worker"))
            .env("STINT_WORKER__LABELS", labels)
            .output()
            .expect("spawn failed");
        assert!(String::from_utf8_lossy(&run.stdout).contains("a worker can start"), "{run:?}");
    }
}

/// If a pod's limits exceed its requests, Kubernetes gives its processes nearly the same `oom_score_adj` as
/// jobs. `tests/external/kubernetes-cluster` tests the effect.
#[test]
fn kubernetes_runs_jobs_only_in_guaranteed_worker_pods() {
    let map = read_repository_file("deploy/kubernetes/base/configuration.yaml");
    let (_, text) = map.split_once("stint.toml: |\n").expect("no stint.toml");
    let config: toml::Table = text.parse().expect("TOML");
    assert_eq!(config["worker"]["enabled"].as_bool(), Some(false));
    for kind in ["workers", "nodes"] {
        let manifest = read_repository_file(&format!("deploy/kubernetes/{kind}/workers.yaml"));
        let value_of =
            |key| manifest.lines().find_map(|line| line.trim().strip_prefix(key)).expect(key);
        let limits = value_of("limits: ");
        assert_eq!(value_of("requests: "), limits, "{kind}");
        assert!(limits.contains("cpu") && limits.contains("memory"), "{kind}: {limits}");
    }
}
