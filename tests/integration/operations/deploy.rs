//! A replica or worker can start with each configuration in deploy/, given the environment that its
//! deployment sets.

#![cfg(all_tests)]

use std::fs;
use std::process::{Command, Stdio};

use tempfile::TempDir;

use crate::support::program::{STINT, stint};
use crate::support::{loopback, read_repository_file};

/// Asserts that a generated configuration is accepted with these variables, and returns its effective values.
fn check(env_vars: &[(String, String)]) -> String {
    let dir = TempDir::new().expect("I/O error");
    let (file, data) = (dir.path().join("stint.toml"), dir.path().join("data"));
    let (first, second) = loopback::next_net();
    let (host, root) = (format!("127.{first}.{second}.1"), dir.path().display().to_string());
    let created = stint(&[
        "cluster",
        "create",
        "--allow-loopback",
        &format!("--advertise={host}"),
        &format!("--config={}", file.display()),
        &format!("--data-dir={}", data.display()),
        &format!("--invitations-dir={root}"),
    ]);
    assert_eq!(created.code, Some(0), "{created:?}");
    let config = |verb| {
        let mut command = Command::new(STINT);
        command.args(["config", verb]).envs(env_vars.iter().cloned()).env("STINT_CONFIG", &file);
        let run = command.stdin(Stdio::null()).output().expect("spawn failed");
        assert!(run.status.success(), "{run:?}");
        String::from_utf8_lossy(&run.stdout).into_owned()
    };
    assert!(config("check").contains("can start"));
    config("show")
}

#[test]
fn compose_replicas_can_start() {
    let compose = read_repository_file("deploy/docker/compose.yaml");
    let config = concat!(env!("CARGO_MANIFEST_DIR"), "/../deploy/docker/config");
    let pairs = compose.lines().filter_map(|line| line.trim().split_once(": "));
    let env_vars: Vec<_> = pairs
        .filter(|(name, _)| name.starts_with("STINT_") && name.contains("__"))
        .map(|(name, value)| (name.to_owned(), value.replace("/etc/stint/config", config)))
        .collect();
    let shown = check(&env_vars);
    assert!(shown.contains("actions.toml"), "{shown}");
}

/// Extracts the literal environment variables of a manifest.
fn env_vars(manifest: &str) -> Vec<(String, String)> {
    let lines = manifest.lines().filter_map(|line| {
        let line = line.trim().strip_prefix("- { name: ")?.strip_suffix("\" }")?;
        let (name, value) = line.split_once(", value: \"")?;
        Some((name.to_owned(), value.to_owned()))
    });
    lines.collect()
}

#[test]
fn kubernetes_replicas_can_start() {
    let manifest = read_repository_file("deploy/kubernetes/replicas/replicas.yaml");
    let mut variables = env_vars(&manifest);
    variables.extend(
        [("POD", "stint-0"), ("NAMESPACE", "jobs")]
            .map(|(name, value)| (name.into(), value.into())),
    );
    let folded =
        manifest.split_once("value: >-").and_then(|(_, rest)| rest.split_inclusive(']').next());
    let mut names = folded.expect("names").trim().replace('\n', "");
    for (name, value) in &variables {
        names = names.replace(&format!("$({name})"), value);
    }
    variables.push(("STINT_TLS__NAMES".to_owned(), names));
    let shown = check(&variables);
    for name in ["stint.jobs.svc.cluster.local", "stint-0.stint-replicas.jobs.svc"] {
        assert!(shown.contains(name), "{shown}");
    }
}

#[test]
fn kubernetes_workers_can_start() {
    let dir = TempDir::new().expect("I/O error");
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
            .env("STINT_MACHINE__DATA_DIR", dir.path().join("worker"))
            .env("STINT_WORKER__LABELS", labels)
            .output()
            .expect("spawn failed");
        assert!(String::from_utf8_lossy(&run.stdout).contains("a worker can start"), "{run:?}");
    }
}

/// The manifests are generated from the chart, whose names and labels differ. Kubernetes refuses an update that changes
/// these fields, or leaves the old object behind.
#[test]
fn kubernetes_objects_keep_their_identity() {
    let replicas = "{ app.kubernetes.io/name: stint }";
    let (selector, matches) = (format!("selector: {replicas}"), format!("matchLabels: {replicas}"));
    let of_workers = |name| format!("matchLabels: {{ app.kubernetes.io/name: {name} }}");
    let set =
        ["name: stint", "serviceName: stint-replicas", "podManagementPolicy: Parallel", &matches];
    let services = ["name: stint", &selector, "name: stint-replicas", "clusterIP: None", &selector];
    for (file, expected) in [
        ("replicas/replicas", &set[..]),
        ("replicas/services", &services),
        ("replicas/disruption", &["name: stint", &matches]),
        ("replicas/network", &["name: stint", &matches]),
        ("workers/workers", &["name: stint-worker", &of_workers("stint-worker")]),
        ("nodes/workers", &["name: stint-node", &of_workers("stint-node")]),
    ] {
        let manifest = read_repository_file(&format!("deploy/kubernetes/{file}.yaml"));
        let keys = [
            "  name: ",
            "  serviceName: ",
            "  podManagementPolicy: ",
            "  clusterIP: ",
            "  selector: ",
            "    matchLabels: ",
        ];
        let lines = manifest.lines().filter(|line| keys.iter().any(|key| line.starts_with(key)));
        assert_eq!(lines.map(str::trim).collect::<Vec<_>>(), expected, "{file}");
    }
    let manifest = read_repository_file("deploy/kubernetes/replicas/replicas.yaml");
    let (_, claims) = manifest.split_once("volumeClaimTemplates:\n").expect("no claims");
    let claims: Vec<_> = claims.lines().map(str::trim).filter(|it| !it.starts_with('#')).collect();
    let spec = "accessModes: [ReadWriteOncePod] resources: requests: { storage: 20Gi }";
    assert_eq!(claims.join(" "), format!("- metadata: name: data labels: {replicas} spec: {spec}"));
}

/// If a pod's limits exceed its requests, Kubernetes gives its processes nearly the same `oom_score_adj` as
/// jobs. `tests/external/kubernetes/cluster` tests the effect.
#[test]
fn kubernetes_runs_jobs_only_in_guaranteed_worker_pods() {
    let replicas = env_vars(&read_repository_file("deploy/kubernetes/replicas/replicas.yaml"));
    assert!(replicas.contains(&("STINT_WORKER__ENABLED".to_owned(), "false".to_owned())));
    for kind in ["workers", "nodes"] {
        let manifest = read_repository_file(&format!("deploy/kubernetes/{kind}/workers.yaml"));
        let value_of =
            |key| manifest.lines().find_map(|line| line.trim().strip_prefix(key)).expect(key);
        let limits = value_of("limits: ");
        assert_eq!(value_of("requests: "), limits, "{kind}");
        assert!(limits.contains("cpu") && limits.contains("memory"), "{kind}: {limits}");
    }
}
