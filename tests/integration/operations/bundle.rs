//! `stint debug bundle` collects diagnostics and leaves out secrets.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::Read as _;
use std::path::Path;

use crate::support::program::stint;
use crate::support::{Cluster, Options, wait_for};

/// Passwords that must not appear in a bundle: in an environment variable, on a command line and in a job
/// parameter.
const SECRETS: [&str; 3] = ["tango-environment", "tango-command", "tango-parameter"];

/// Reads an archive's files, keyed by their paths under its top directory.
fn read(path: &Path) -> BTreeMap<String, String> {
    let file = File::open(path).expect("I/O error");
    let mut archive = tar::Archive::new(flate2::read::GzDecoder::new(file));
    let entries = archive.entries().expect("I/O error");
    let files = entries.map(|entry| {
        let mut entry = entry.expect("I/O error");
        let name = entry.path().expect("invalid name").display().to_string();
        let mut text = String::new();
        entry.read_to_string(&mut text).expect("not a string");
        (name.split_once('/').expect("I/O error").1.to_owned(), text)
    });
    files.collect()
}

fn options() -> Options {
    Options {
        actions: "[actions.say]\ncommand = [\"echo\", \"tango-command\"]\n\
                  environment = { PASSWORD = \"tango-environment\" }\n",
        tls: true,
        requires_token: true,
        ..Options::default()
    }
}

/// Returns a line from each private key of the cluster.
fn keys(dir: &Path) -> Vec<String> {
    let entries = fs::read_dir(dir).expect("I/O error");
    let paths = entries.map(|entry| entry.expect("I/O error").path());
    let keys = paths.filter(|path| path.extension().is_some_and(|extension| extension == "key"));
    keys.map(|path| {
        let pem = fs::read_to_string(path).expect("invalid key");
        pem.lines().nth(1).expect("invalid key").to_owned()
    })
    .collect()
}

fn assert_file_contains(files: &BTreeMap<String, String>, name: &str, expected_text: &str) {
    let names = files.keys();
    let text = files.get(name).unwrap_or_else(|| panic!("{name}: {names:?}"));
    assert!(text.contains(expected_text), "{name}: {text}");
}

fn assert_replica_files(files: &BTreeMap<String, String>, id: &str) {
    for (name, expected_text) in [
        ("log.txt", "serving clients"),
        ("metrics.txt", "stint_raft_is_leader"),
        ("configuration.toml", &format!("id = \"{id}\"")),
        ("configuration.toml", "# default"),
        ("configuration.toml", "command = \"(hidden)\""),
        ("health.txt", "/readyz: ready"),
        ("status.json", "outputBytes"),
        ("machine/memory.txt", "MemTotal"),
        ("machine/threads.txt", "log-writer"),
        ("machine/runtime.txt", "live tasks"),
    ] {
        assert_file_contains(files, &format!("replicas/{id}/{name}"), expected_text);
    }
}

fn assert_cluster_files(files: &BTreeMap<String, String>) {
    for (name, expected_text) in [
        ("cluster.txt", "one more loss stops all writes"),
        ("cluster.json", "clusterWarnings"),
        ("workers.json", "heartbeatExpiration"),
        ("queues.json", "\"say\""),
        ("crons.json", "@yearly"),
        ("settings.json", "jobHistoryToKeep"),
    ] {
        assert_file_contains(files, name, expected_text);
    }
}

#[test]
fn bundle_covers_all_replicas_and_has_no_secrets() {
    let mut cluster = Cluster::start(&options());
    let admin = cluster.admin.clone().expect("no token");
    let (_, bob) = cluster.create_token("bob", "operator", "");
    let invited = cluster.post(0, "/api/v0/meta/invitations", "{}").expect("request failed").json();
    let invitation = invited["invitation"].as_str().expect("no invitation").to_owned();
    let job = r#"{"action":"say","parameters":{"PASSWORD":"tango-parameter"}}"#;
    cluster.run_job(0, job);
    let cron = r#"{"action":"say","schedule":"@yearly","parameters":{"P":"tango-parameter"}}"#;
    cluster.assert_post(0, "/api/v0/crons", cron, 202);

    let dead = (cluster.leader() + 1) % 3;
    cluster.kill(dead);
    let leader = cluster.leader();
    wait_for("the leader to notice the dead replica", || {
        let status = cluster.get(leader, "/api/v0/meta/cluster_status")?.json();
        let is_noticed = status["clusterWarnings"].to_string().contains("one more loss");
        if is_noticed { Ok(()) } else { Err(status.to_string()) }
    });
    let path = cluster.dir().join("bundle.tar.gz");
    let (addresses, ca) = (cluster.addresses(), cluster.ca().expect("no CA").to_owned());
    let call = |token: &str, path: &Path| {
        let (ca, path) =
            (ca.to_str().expect("invalid UTF-8"), path.to_str().expect("invalid UTF-8"));
        let connection_args = ["--address", &addresses, "--ca", ca, "--token", token];
        stint(&[&["debug", "bundle", "-o", path], &connection_args[..]].concat())
    };
    let run = call(&admin, &path).assert_code(0);
    let files = read(&path);
    let names: Vec<_> = files.keys().collect();
    let summary = &files["SUMMARY.txt"];
    for (i, replica) in cluster.replicas.iter().enumerate() {
        if i == dead {
            let name = format!("replicas/{}/log.txt", replica.id);
            assert!(!files.contains_key(&name), "{names:?}");
            let failure_line = format!("  replicas/{}: {}", replica.id, replica.address);
            assert!(summary.contains(&failure_line), "{summary}");
            assert!(run.err.contains(&replica.id), "{run:?}");
        } else {
            assert_replica_files(&files, &replica.id);
        }
    }
    assert_cluster_files(&files);

    let mut secrets = keys(cluster.dir());
    assert!(secrets.len() >= 6, "expected two keys per replica");
    secrets.extend(SECRETS.map(str::to_owned));
    secrets.extend([admin.clone(), bob.clone(), invitation]);
    secrets.push("PRIVATE KEY".to_owned());
    for (name, text) in &files {
        let leaked: Vec<_> = secrets.iter().filter(|secret| text.contains(*secret)).collect();
        assert!(leaked.is_empty(), "{name} has {leaked:?}: {text}");
    }

    // A bundle never overwrites a file. A non-admin gets a partial bundle that says what is missing.
    call(&admin, &path).assert_code(1);
    let path = cluster.dir().join("bob.tar.gz");
    call(&bob, &path).assert_code(0);
    let files = read(&path);
    assert!(files.contains_key("workers.json") && files.contains_key("cluster.txt"), "{files:?}");
    assert!(files.keys().all(|name| !name.ends_with("log.txt")), "{:?}", files.keys());
    assert!(files["SUMMARY.txt"].contains("admin"), "{}", files["SUMMARY.txt"]);
}

#[cfg(all_tests)]
#[test]
fn bundle_fails_with_advice_if_no_replica_responds() {
    let cluster = Cluster::prepare(&Options::one_replica());
    let path = cluster.dir().join("bundle.tar.gz");
    let (address, path) = (cluster.addresses(), path.to_str().expect("invalid UTF-8").to_owned());
    let args = ["debug", "bundle", "-o", &path, "--address", &address, "--timeout", "1s"];
    let run = stint(&args).assert_code(6);
    assert!(run.err.contains("journalctl"), "{run:?}");
    assert!(!Path::new(&path).exists(), "{run:?}");
}
