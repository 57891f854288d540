//! A committed entry stops every replica. The command that their error suggests voids it and keeps all other jobs.

use std::fs;
use std::path::Path;

use prost::Message as _;
use stint_storage::Store;

use super::options;
use crate::support::cluster::path;
use crate::support::program::{CommandOutput, stint};
use crate::support::{Cluster, wait_for};

const LATER: &str = r#"{"action":"say","scheduledAt":"2199-01-02T03:04:05Z"}"#;

/// A log entry with a command, as it is stored.
#[derive(prost::Message)]
struct StoredEntry {
    #[prost(bytes = "vec", tag = "1")]
    log_id: Vec<u8>,
    #[prost(bytes = "vec", tag = "3")]
    proposal: Vec<u8>,
}

/// A stopped cluster whose log has an entry that cannot be applied.
struct Stopped {
    cluster: Cluster,
    index: u64,
    /// The job that the entry submits.
    voided: String,
    /// Jobs that were submitted before and after it.
    kept: Vec<String>,
}

/// With `is_last_behind`, the last replica receives neither the entry nor any later one.
fn stopped_cluster(is_last_behind: bool) -> Stopped {
    let mut cluster = Cluster::start(&options());
    let mut kept = vec![cluster.run_job(0, r#"{"action":"say"}"#), cluster.submit(0, LATER)];
    let running = if is_last_behind { 0..2 } else { 0..3 };
    if is_last_behind {
        cluster.kill(2);
    }
    let voided = cluster.submit(0, LATER);
    kept.push(cluster.submit(0, LATER));
    let index = index_of(&cluster, &voided);
    let last = cluster.submit(0, LATER);
    for i in running.clone() {
        cluster.job(i, &last);
    }
    kept.push(last);
    for i in running.clone() {
        cluster.kill(i);
    }
    running.for_each(|i| add_unknown_field(&cluster.replicas[i].data_dir, index));
    Stopped { cluster, index, voided, kept }
}

/// Returns the index of the entry that submitted a job.
fn index_of(cluster: &Cluster, job: &str) -> u64 {
    let audit = cluster.get_with_retry(0, "/api/v0/audit");
    let mut records = audit["records"].as_array().into_iter().flatten();
    let record = records.rfind(|record| record["object"] == job).expect("no audit record");
    record["index"].as_u64().expect("no index")
}

/// Rewrites an entry with valid checksums, so that only applying it fails.
fn add_unknown_field(dir: &Path, index: u64) {
    let identity = Store::identity_of(dir).expect("I/O error").expect("no identity");
    let log = Store::open(dir, identity).expect("cannot open the store").log;
    let end = log.last_index().expect("the log is empty") + 1;
    let mut entries: Vec<_> =
        (index..end).flat_map(|at| log.read(at, at + 1, 0).expect("I/O error")).collect();
    let mut entry = StoredEntry::decode(entries[0].1.as_slice()).expect("invalid entry");
    entry.proposal.extend([0xf8, 0x7f, 1]);
    entries[0].1 = entry.encode_to_vec();
    log.truncate_from(index).expect("I/O error");
    let (sender, written) = std::sync::mpsc::channel();
    log.append(entries, move |outcome| sender.send(outcome).expect("no receiver"));
    written.recv().expect("no outcome").expect("I/O error");
}

fn skip(cluster: &Cluster, i: usize, index: u64, more: &[&str]) -> CommandOutput {
    let (config, index) = (path(&cluster.replicas[i].config), index.to_string());
    stint(&[&["repair", "--skip-entry", &index, "--config", config], more].concat())
}

fn assert_only_the_entry_is_lost(stopped: &Stopped, i: usize) {
    for id in &stopped.kept {
        assert_eq!(stopped.cluster.job(i, id)["id"], id.as_str());
    }
    wait_for("the voided job to be unknown", || {
        let response = stopped.cluster.get(i, &format!("/api/v0/jobs/{}", stopped.voided))?;
        if response.status == 404 { Ok(()) } else { Err(format!("{response:?}")) }
    });
}

#[test]
fn a_skipped_entry_keeps_every_other_job() {
    let mut stopped = stopped_cluster(false);
    let Stopped { cluster, index, voided, .. } = &mut stopped;
    let entry = format!("command Submit {voided}, user \"admin\"");
    (0..3).for_each(|i| cluster.spawn(i));
    // The last replica may keep running, because it cannot learn without a majority that the entry is committed.
    let mut failed = Vec::new();
    wait_for("a majority to exit", || {
        failed.extend((0..3).filter(|i| cluster.reap_if_exited(*i)));
        if failed.len() >= 2 { Ok(()) } else { Err(cluster.log_tail(0)) }
    });
    for i in 0..3 {
        if failed.contains(&i) {
            cluster.wait_for_log(i, &format!("cannot apply entry {index} ({entry})"));
            cluster.wait_for_log(i, &format!("`stint repair --skip-entry {index} --config FILE`"));
        } else {
            cluster.kill(i);
        }
        for (more, expected) in
            [(&["--look"][..], entry.as_str()), (&[], &entry), (&[], "already skipped")]
        {
            let run = skip(cluster, i, *index, more).assert_code(0);
            assert!(run.out.contains(expected), "{run:?}");
        }
    }
    cluster.spawn_all();
    cluster.run_job(1, r#"{"action":"say"}"#);
    cluster.restart_all();
    // A new replica replays the whole log, and needs no repair.
    let joined = cluster.add_replica(0, 4, &options());
    (0..=joined).for_each(|i| assert_only_the_entry_is_lost(&stopped, i));
}

/// Returns a killed cluster, and the index of a submission after which jobs have run.
fn cluster_with_applied_entry() -> (Cluster, u64) {
    let mut cluster = Cluster::start(&options());
    let index = index_of(&cluster, &cluster.run_job(0, r#"{"action":"say"}"#));
    cluster.run_job(0, r#"{"action":"say"}"#);
    (0..3).for_each(|i| cluster.kill(i));
    (cluster, index)
}

#[cfg(all_tests)]
#[test]
fn an_entry_that_does_not_fail_is_not_skipped() {
    let (cluster, index) = cluster_with_applied_entry();
    for more in [&[][..], &["--confirm", &index.to_string()]] {
        let refused = skip(&cluster, 0, index, more).assert_code(1);
        assert!(refused.err.contains(&format!("has not failed on entry {index}")), "{refused:?}");
    }
}

#[cfg(all_tests)]
#[test]
fn an_entry_that_fails_only_in_a_replay_needs_confirmation() {
    let (cluster, index) = cluster_with_applied_entry();
    add_unknown_field(&cluster.replicas[0].data_dir, index);
    let refused = skip(&cluster, 0, index, &[]).assert_code(1);
    assert!(refused.err.contains("later jobs can run again"), "{refused:?}");
    skip(&cluster, 0, index, &["--confirm", &index.to_string()]).assert_code(0);
}

#[cfg(all_tests)]
#[test]
fn a_wrong_index_is_answered_with_the_failing_one() {
    let Stopped { cluster, index, .. } = stopped_cluster(false);
    let refused = skip(&cluster, 0, index + 1, &[]).assert_code(1);
    assert!(refused.err.contains(&format!("fails on entry {index},")), "{refused:?}");
}

#[cfg(all_tests)]
#[test]
fn replicas_that_disagree_about_a_skip_stay_apart() {
    let mut stopped = stopped_cluster(true);
    let Stopped { cluster, index, .. } = &mut stopped;
    skip(cluster, 0, *index, &[]).assert_code(0);
    cluster.spawn(0);
    cluster.spawn(2);
    for i in [0, 2] {
        cluster.wait_for_log(i, "skips an entry that the other does not");
        assert_eq!(cluster.post(i, "/api/v0/jobs", LATER).expect("request failed").status, 503);
    }

    cluster.kill(2);
    let refused = skip(cluster, 2, *index, &[]).assert_code(1);
    assert!(refused.err.contains(&format!("add --confirm {index}")), "{refused:?}");
    skip(cluster, 2, *index, &["--confirm", &index.to_string()]).assert_code(0);
    cluster.spawn(2);
    cluster.post_until(2, "/api/v0/jobs", LATER, 202);

    // A skip of the wrong entry is undone with the copy of the data directory.
    let (copies, dir) =
        (tempfile::tempdir().expect("no temp dir"), cluster.replicas[1].data_dir.clone());
    let wrong = *index + 1_000;
    skip(cluster, 1, wrong, &["--confirm", &wrong.to_string(), "--copy-to", path(copies.path())])
        .assert_code(0);
    skip(cluster, 1, *index, &[]).assert_code(0);
    cluster.spawn(1);
    cluster.wait_for_log(1, "skips an entry that the other does not");
    cluster.kill(1);
    fs::remove_dir_all(&dir).expect("I/O error");
    let copy = fs::read_dir(copies.path())
        .expect("I/O error")
        .next()
        .expect("no copy")
        .expect("I/O error");
    fs::rename(copy.path(), &dir).expect("I/O error");
    skip(cluster, 1, *index, &[]).assert_code(0);
    cluster.spawn(1);
    cluster.wait_until_healthy();
    (0..3).for_each(|i| assert_only_the_entry_is_lost(&stopped, i));
}
