//! This version opens a killed cluster of each release, and its backup. Each has three replicas, a checkpoint with
//! entries after it, and running jobs. The `record` script creates the fixtures.

#![cfg(all_tests)]

use std::fs::{self, File};
use std::net::TcpListener;
use std::path::PathBuf;

use flate2::read::GzDecoder;
use serde_json::Value;

use super::released::{TOKEN, assert_superset, fixtures, wait_for_migrated_output};
use crate::support::cluster::path;
use crate::support::program::stint;
use crate::support::remote::RemoteWorker;
use crate::support::{Cluster, Options, text, wait_for};

/// A release's files, unpacked.
struct Recording {
    release: PathBuf,
    files: tempfile::TempDir,
}

#[test]
fn the_killed_cluster_of_8651f9a_continues() {
    assert_cluster_continues("8651f9a");
}

#[test]
fn the_killed_cluster_of_1b047b37_continues() {
    assert_cluster_continues("1b047b37");
}

#[test]
fn the_killed_cluster_of_ba76e9cd_continues() {
    assert_cluster_continues("ba76e9cd");
}

#[test]
fn the_killed_cluster_of_971af1bd_continues() {
    assert_cluster_continues("971af1bd");
}

#[test]
fn the_killed_cluster_of_06f7f5a4_continues() {
    assert_cluster_continues("06f7f5a4");
}

#[test]
fn the_killed_cluster_of_c6ed6ae7_continues() {
    assert_cluster_continues("c6ed6ae7");
}

fn assert_cluster_continues(commit: &str) {
    let release = fixtures("clusters").into_iter().find(|dir| dir.ends_with(commit));
    let recording = Recording::unpack(release.expect("no recording"));
    let address = recording.address(0);
    // The log has the replicas' addresses, so test processes take turns.
    let _turn = wait_for("the addresses", || TcpListener::bind(address.replace(":7400", ":7399")));
    let mut cluster = recording.start_replicas();
    for i in 0..3 {
        assert!(cluster.checkpoint_index(i) > 0, "{address}: replica {i} has no checkpoint");
        recording.assert_responses(&cluster, i);
        wait_for_migrated_output(&cluster.replicas[i].data_dir);
    }
    for i in 0..3 {
        assert_eq!(cluster.stop(i), Some(0));
    }
    cluster.spawn_all();
    recording.assert_responses(&cluster, 0);
    recording.assert_work_continues(&cluster);

    if recording.file("worker").exists() {
        let config = recording.file("worker/stint.toml");
        let mut worker = RemoteWorker::with_args(&["--config", path(&config)]);
        worker.spawn(&cluster);
        wait_for("the recorded worker to return", || {
            let listed = cluster.get_with_retry(0, "/api/v0/workers");
            let all = listed["workers"].as_array().into_iter().flatten();
            let running = all.filter(|it| it["status"] == "running").count();
            if running == 4 { Ok(()) } else { Err(listed) }
        });
        // Only that worker runs the team's action, which needs the team's secret.
        recording.run_if_it_has_secrets(&cluster, "extract");
    }
}

#[test]
fn the_backup_of_each_cluster_restores() {
    for release in fixtures("clusters") {
        let recording = Recording::unpack(release);
        let options = Options {
            requires_token: true,
            capacity: "{ scan = 2 }",
            worker: "declared_actions = true",
            ..Options::one_replica()
        };
        let mut cluster = Cluster::prepare(&options);
        let config = fs::read_to_string(recording.file("1/stint.toml")).expect("I/O error");
        cluster.append_config(0, &config[config.find("[actions.").expect("no actions")..]);
        fs::remove_dir_all(&cluster.replicas[0].data_dir).expect("I/O error");
        let (backup, key) = (recording.release.join("backup"), recording.file("recovery.key"));
        let mut restore =
            vec!["restore", "--config", path(&cluster.replicas[0].config), path(&backup)];
        if key.exists() {
            restore.extend(["--recovery-key-file", path(&key)]);
        }
        stint(&restore).assert_code(0);
        cluster.admin = Some(TOKEN.to_owned());
        cluster.spawn(0);
        cluster.wait_for_newest_level();

        recording.assert_responses(&cluster, 0);
        cluster.stint_ok(&["maintenance", "end", "restore"]);
        recording.assert_work_continues(&cluster);
    }
}

impl Recording {
    fn unpack(release: PathBuf) -> Self {
        let files = tempfile::tempdir().expect("no temp dir");
        let archive = File::open(release.join("cluster.tar.gz")).expect("I/O error");
        tar::Archive::new(GzDecoder::new(archive)).unpack(files.path()).expect("I/O error");
        Self { release, files }
    }

    fn file(&self, name: &str) -> PathBuf {
        self.files.path().join(name)
    }

    fn setting(&self, i: usize, key: &str) -> String {
        let config = fs::read_to_string(self.file(&format!("{}/stint.toml", i + 1)));
        let config: toml::Table = config.expect("I/O error").parse().expect("invalid TOML");
        config["replica"][key].as_str().expect("not a string").to_owned()
    }

    fn address(&self, i: usize) -> String {
        self.setting(i, "client_address")
    }

    fn start_replicas(&self) -> Cluster {
        let ca = self.file("ca.pem");
        let mut cluster = Cluster::prepare(&Options { tls: ca.exists(), ..Options::default() });
        if let Some(trusted) = cluster.ca() {
            fs::copy(ca, trusted).expect("I/O error");
        }
        cluster.admin = Some(TOKEN.to_owned());
        for (i, replica) in cluster.replicas.iter_mut().enumerate() {
            (replica.id, replica.address) = (self.setting(i, "id"), self.address(i));
            replica.config = self.file(&format!("{}/stint.toml", i + 1));
            replica.data_dir = replica.config.with_file_name("data");
        }
        cluster.spawn_all();
        cluster.wait_for_newest_level();
        cluster
    }

    /// Asserts that replica `i` answers as the release did, apart from the running jobs.
    fn assert_responses(&self, cluster: &Cluster, i: usize) {
        let recorded = fs::read(self.release.join("responses.json")).expect("I/O error");
        let recorded: Value = serde_json::from_slice(&recorded).expect("invalid JSON");
        for (route, old) in recorded.as_object().expect("not an object") {
            let mut new = cluster.get_with_retry(i, &format!("/api/v0/{route}"));
            if let Some(jobs) = new.get_mut("jobs").and_then(Value::as_array_mut) {
                jobs.retain(|job| job["action"] != "held");
            }
            assert_superset(old, &new, &format!("{}: {route}", path(&self.release)));
        }
    }

    /// Asserts that the work from before and after the checkpoint finishes, and is not repeated by its key.
    fn assert_work_continues(&self, cluster: &Cluster) {
        cluster.stint_ok(&["queue", "resume", "sleep"]);
        let count = |action| cluster.list(0, &format!("action={action}")).expect("no list").len();
        for action in ["held", "sleep"] {
            wait_for(&format!("the {action} jobs of {}", path(&self.release)), || {
                let done = cluster.list(0, &format!("action={action}&status=done"))?;
                if done.len() >= 2 { Ok(()) } else { Err(format!("{done:?}")) }
            });
        }
        assert_eq!(count("held"), 2);
        let before = count("noop");
        for key in ["first", "second"] {
            let job = cluster.stint_json(&["job", "submit", "noop", "--idempotency-key", key]);
            assert_eq!(cluster.job(0, text(&job["id"]))["status"], "done");
        }
        assert_eq!(count("noop"), before, "a recorded key has created a job");
        self.run_if_it_has_secrets(cluster, "unlock");
    }

    fn run_if_it_has_secrets(&self, cluster: &Cluster, action: &str) {
        if self.file("recovery.key").exists() {
            cluster.run_job(0, &format!(r#"{{"action": "{action}"}}"#));
        }
    }
}
