//! The key of the stored secrets: how it reaches replicas, and what a restore does with and without it.

use std::fs;
use std::path::Path;

use super::{SHOW, VALUE, assert_shows, options, set, start, submit, submit_blocked};
use crate::support::cluster::path;
use crate::support::program::{CommandOutput, stint};
use crate::support::{Cluster, Options, wait_for};

/// Waits until replica `i` has exactly one key, and returns it in hexadecimal.
pub(super) fn wait_for_one_key(cluster: &Cluster, i: usize) -> String {
    wait_for("the replica to have one key", || {
        let file = cluster.replicas[i].data_dir.join("secret-keys");
        let text = fs::read_to_string(file).unwrap_or_default();
        match text.split_whitespace().collect::<Vec<_>>()[..] {
            [_revision, key] => Ok(key.to_owned()),
            _ => Err(text.lines().count()),
        }
    })
}

#[cfg(all_tests)]
#[test]
fn the_key_outlives_the_replica_that_created_it() {
    let options = Options { tls: true, ..options() };
    let mut cluster = start(&options);
    set(&cluster, "", "db", VALUE);
    cluster.apply(SHOW);
    let second = cluster.add_replica(0, 2, &options);
    cluster.remove_with_retry(second, 0);
    cluster.wait_for_exit(0);
    cluster.replicas.remove(0);
    cluster.wait_until_ready(0);
    assert_shows(&cluster, &submit(&cluster, "show"), VALUE);
}

#[cfg(all_tests)]
#[test]
fn a_replica_that_missed_a_rotation_gets_the_new_key() {
    let mut cluster = start(&Options { replicas: 3, ..options() });
    set(&cluster, "", "db", VALUE);
    let old = wait_for_one_key(&cluster, 2);
    cluster.stop(2);
    cluster.stint_with_retry(&["secret", "rotate-key"]);
    let new = wait_for_one_key(&cluster, 0);
    assert_ne!(old, new);
    cluster.spawn(2);
    wait_for("the old key to be replaced", || {
        if wait_for_one_key(&cluster, 2) == new { Ok(()) } else { Err("it has the old one") }
    });
}

#[cfg(all_tests)]
#[test]
fn a_lost_key_is_given_up_only_on_request() {
    let mut cluster = start(&options());
    set(&cluster, "", "db", VALUE);
    cluster.apply(SHOW);
    cluster.stop(0);
    fs::write(cluster.replicas[0].data_dir.join("secret-keys"), "damaged").unwrap();
    cluster.spawn_all();
    let failed = super::wait_for_finish(&cluster, &submit(&cluster, "show"));
    failed.assert_failed("no replica has the key");
    let refused = cluster.stint(&["secret", "rotate-key"]).assert_code(1);
    assert!(refused.err.contains("--discard-lost"), "{refused:?}");

    cluster.stint_ok(&["secret", "rotate-key", "--discard-lost"]);
    assert_is_lost_until_set(&cluster);
}

/// Starts a job that needs a secret, while only the stopped third replica has the key.
fn job_with_unreachable_key() -> (Cluster, String) {
    let mut cluster = start(&Options { replicas: 3, ..options() });
    set(&cluster, "", "db", VALUE);
    cluster.apply(SHOW);
    (0..3).for_each(|i| drop(wait_for_one_key(&cluster, i)));
    (0..3).rev().for_each(|i| assert_eq!(cluster.stop(i), Some(0)));
    for i in 0..2 {
        fs::remove_file(cluster.replicas[i].data_dir.join("secret-keys")).expect("I/O error");
        cluster.spawn(i);
    }
    (0..2).for_each(|i| cluster.wait_until_ready(i));
    let id = submit(&cluster, "show");
    wait_for("the job to be claimed", || {
        let job = cluster.job(0, &id);
        if job["status"] == "waiting" { Err(job) } else { Ok(()) }
    });
    let advice = format!("start or remove replica {}", cluster.replicas[2].id);
    wait_for("the status to name the replica", || {
        let status = cluster.stint(&["cluster", "status"]);
        if status.out.contains(&advice) { Ok(()) } else { Err(status) }
    });
    cluster.post_until(0, "/api/v0/secrets", r#"{"name": "other", "value": "text"}"#, 409);
    let job = cluster.job(0, &id);
    assert_eq!(job["status"], "running", "{job}");
    (cluster, id)
}

#[cfg(all_tests)]
#[test]
fn a_job_waits_for_the_replica_that_has_the_key() {
    let (mut cluster, job) = job_with_unreachable_key();
    cluster.spawn(2);
    assert_shows(&cluster, &job, VALUE);
}

#[cfg(all_tests)]
#[test]
fn a_job_fails_once_the_last_holder_of_the_key_is_removed() {
    let (cluster, job) = job_with_unreachable_key();
    cluster.remove_with_retry(0, 2);
    super::wait_for_finish(&cluster, &job).assert_failed("no replica has the key");
}

#[cfg(all_tests)]
#[test]
fn a_job_that_waits_for_the_key_can_be_canceled() {
    let (cluster, job) = job_with_unreachable_key();
    cluster.stint_with_retry(&["job", "cancel", &job]);
    cluster.wait_for_status(0, &job, "cancel");
}

/// Makes a backup of a cluster with one secret, and saves its recovery key as `key` beside it.
fn backed_up() -> Cluster {
    let cluster = start(&options());
    set(&cluster, "", "db", VALUE);
    cluster.apply(SHOW);
    let early = cluster.stint(&["backup", path(&cluster.dir().join("early"))]).assert_code(1);
    assert!(early.out.contains("1 secret cannot be restored"), "{early:?}");
    for name in ["old-key", "key"] {
        let key = cluster.stint_ok(&["secret", "rotate-key"]).out;
        fs::write(cluster.dir().join(name), key).expect("I/O error");
    }
    cluster.stint_ok(&["backup", path(&cluster.dir().join("backup"))]);
    cluster
}

fn restore(config: &Path, dir: &Path, backup: &str, key: Option<&str>) -> CommandOutput {
    let (backup, key) = (dir.join(backup), key.map(|name| dir.join(name)));
    let mut args = vec!["restore", "--config", path(config), path(&backup)];
    args.extend(key.iter().flat_map(|file| ["--recovery-key-file", path(file)]));
    stint(&args)
}

/// Stops the cluster's replica, and points it to an empty directory and a new cluster ID.
fn prepare_restore(cluster: &mut Cluster) {
    cluster.stop(0);
    let dir = cluster.dir().join("restored");
    cluster.replicas[0].config = cluster.restore_config(&dir);
    cluster.replicas[0].data_dir = dir;
}

#[cfg(all_tests)]
#[test]
fn a_restore_with_the_recovery_key_keeps_the_values() {
    let mut cluster = backed_up();
    prepare_restore(&mut cluster);
    let (config, dir) = (&cluster.replicas[0].config, cluster.dir());
    for (backup, key, expected) in [
        ("backup", "old-key", "but the backup needs the one with id"),
        ("backup", "backup", "not a recovery key"),
        ("early", "key", "had no recovery key"),
    ] {
        let refused = restore(config, dir, backup, Some(key));
        assert!(refused.code != Some(0) && refused.err.contains(expected), "{refused:?}");
        let (backup, key) = (dir.join(backup), dir.join(key));
        let checked =
            stint(&["backup", "--check", path(&backup), "--recovery-key-file", path(&key)]);
        assert!(checked.code != Some(0) && checked.err.contains(expected), "{checked:?}");
    }
    restore(config, dir, "backup", Some("key")).assert_code(0);
    cluster.spawn_all();
    assert_shows(&cluster, &submit(&cluster, "show"), VALUE);
}

#[cfg(all_tests)]
#[test]
fn a_restore_without_the_key_lists_the_secrets() {
    let mut cluster = backed_up();
    prepare_restore(&mut cluster);
    let restored =
        restore(&cluster.replicas[0].config, cluster.dir(), "backup", None).assert_code(0);
    assert!(restored.err.contains("jobs will wait:\n  db\n"), "{restored:?}");
    cluster.spawn_all();
    assert_is_lost_until_set(&cluster);
}

fn assert_is_lost_until_set(cluster: &Cluster) {
    assert_eq!(cluster.stint_json(&["secret", "list"])["secrets"][0]["isLost"], true);
    let status = cluster.status(0).to_string();
    assert!(status.contains("1 stored secret lost the value"), "{status}");
    let waiting = submit_blocked(cluster, "show");
    let status = cluster.stint(&["cluster", "status"]).out;
    assert!(status.contains("the stored secret \"db\" lost its value"), "{status}");
    set(cluster, "", "db", "set-again");
    assert_shows(cluster, &waiting, "set-again");
}
