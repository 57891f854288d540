//! This version replays the whole log of one replica of each release, and returns the same responses. These fixtures
//! have no checkpoint, even for the jobs whose parameters say so. Those of [`clusters`](super::clusters) have one.

use std::fs::{self, File};
use std::path::{Path, PathBuf};

use flate2::read::GzDecoder;
use jiff::{SignedDuration, Timestamp};
use serde_json::Value;
use stint_core::Level;

use crate::support::cluster::path;
use crate::support::{Cluster, Options, faketime, wait_for};

/// The admin token of all fixtures.
pub(super) const TOKEN: &str = "stint_AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA";

/// The address at which the fixtures were recorded.
const HOST: &str = "127.15.0.1";

#[test]
fn data_and_configuration_of_each_release_open() {
    for release in fixtures("released") {
        assert_compatible(with_data(&release), &release, &lasting_responses(&release));
    }
}

#[cfg(all_tests)]
#[test]
fn backup_of_each_release_restores() {
    for release in fixtures("released") {
        assert_compatible(with_backup(&release), &release, &lasting_responses(&release));
    }
}

#[cfg(all_tests)]
#[test]
#[ignore = "needs libfaketime"]
fn data_and_backups_keep_a_maintenance_until_it_ends() {
    let mut checked = 0;
    for release in fixtures("released") {
        let recorded = responses(&release);
        let mut crons = recorded["crons?all=true"]["crons"].as_array().into_iter().flatten();
        let Some(until) = crons.find_map(|cron| cron["maintenance"]["until"].as_str()) else {
            continue;
        };
        let until: Timestamp = until.parse().expect("invalid time");
        for mut cluster in [with_data(&release), with_backup(&release)] {
            let offset = until - SignedDuration::from_mins(30) - Timestamp::now();
            faketime::set(&faketime::install(&mut cluster), offset.as_secs());
            assert_compatible(cluster, &release, &recorded);
        }
        checked += 1;
    }
    assert!(checked > 0, "no release has recorded a maintenance");
}

fn with_data(release: &Path) -> Cluster {
    let mut cluster = Cluster::prepare(&one_replica());
    cluster.replicas[0].data_dir = cluster.dir().join("data");
    let replica = &cluster.replicas[0];
    let host = replica.address.strip_suffix(":7400").expect("no port");
    let config = fs::read_to_string(release.join("stint.toml")).expect("I/O error");
    fs::write(&replica.config, config.replace(HOST, host)).expect("I/O error");
    let data = GzDecoder::new(File::open(release.join("data.tar.gz")).expect("I/O error"));
    tar::Archive::new(data).unpack(cluster.dir().join("data")).expect("I/O error");
    cluster
}

fn with_backup(release: &Path) -> Cluster {
    Cluster::prepare(&Options { backup: Some(release.join("backup")), ..one_replica() })
}

fn one_replica() -> Options {
    Options { requires_token: true, ..Options::one_replica() }
}

/// Returns each release's directory of this kind.
pub(super) fn fixtures(kind: &str) -> Vec<PathBuf> {
    let dir = Path::new(env!("CARGO_MANIFEST_DIR")).join("integration/upgrade").join(kind);
    fs::read_dir(dir).expect("I/O error").map(|entry| entry.expect("I/O error").path()).collect()
}

/// Returns the recorded responses by route.
fn responses(release: &Path) -> Value {
    let recorded = fs::read(release.join("said.json")).expect("I/O error");
    serde_json::from_slice(&recorded).expect("invalid JSON")
}

/// Returns the recorded responses without the maintenance, which ends an hour after the recording.
fn lasting_responses(release: &Path) -> Value {
    let mut recorded = responses(release);
    let crons = recorded.pointer_mut("/crons?all=true/crons").and_then(Value::as_array_mut);
    for cron in crons.into_iter().flatten() {
        cron.as_object_mut().expect("not an object").remove("maintenance");
    }
    recorded
}

/// Asserts that the cluster returns the recorded responses, also after a restart, and runs the waiting job.
fn assert_compatible(mut cluster: Cluster, release: &Path, recorded: &Value) {
    cluster.admin = Some(TOKEN.to_owned());
    for is_restart in [false, true] {
        if is_restart {
            wait_for_migrated_output(&cluster.replicas[0].data_dir);
            assert_eq!(cluster.stop(0), Some(0));
        }
        cluster.spawn(0);
        wait_for("the newest feature level", || {
            let level = get(&cluster, "meta/cluster_status")["featureLevel"].clone();
            if level == Level::NEWEST.get() { Ok(()) } else { Err(level) }
        });
        for (route, old) in recorded.as_object().expect("not an object") {
            assert_superset(old, &get(&cluster, route), &format!("{}: {route}", path(release)));
        }
    }

    for job in get(&cluster, "jobs?status=done,error,cancel,waiting&limit=0")["jobs"]
        .as_array()
        .expect("no jobs")
    {
        assert_eq!(job["finishedAt"].is_null(), job["status"] == "waiting", "{job}");
    }

    let call = |args: &[&str]| cluster.stint_ok(args).out.trim().to_owned();
    let keyed = call(&["job", "submit", "noop", "--idempotency-key", "kept"]);
    assert!(
        recorded.get(format!("jobs/{keyed}")).is_some(),
        "the idempotency key created a new job: {keyed}"
    );
    call(&["queue", "resume", "sleep"]);
    if get(&cluster, "meta/cluster_status")["clusterWarnings"].to_string().contains("end restore") {
        call(&["maintenance", "end", "restore"]);
    }
    let waited = get(&cluster, "jobs?action=sleep");
    cluster.wait_for_status(0, waited["jobs"][0]["id"].as_str().expect("no ID"), "done");
}

pub(super) fn wait_for_migrated_output(data_dir: &Path) {
    wait_for("the output to be migrated", || {
        let files = fs::read_dir(data_dir.join("periods")).expect("I/O error").flatten();
        let names: Vec<_> = files.map(|file| file.file_name()).collect();
        if names == ["segments"] { Ok(()) } else { Err(names) }
    });
}

fn get(cluster: &Cluster, route: &str) -> Value {
    cluster.get_with_retry(0, &format!("/api/v0/{route}"))
}

/// Asserts that `new` equals `old`, except that objects may have gained fields.
pub(super) fn assert_superset(old: &Value, new: &Value, json_path: &str) {
    match (old, new) {
        (Value::Object(old), Value::Object(new)) => {
            for (key, old) in old {
                let new = new.get(key).unwrap_or_else(|| panic!("{json_path}.{key} is missing"));
                assert_superset(old, new, &format!("{json_path}.{key}"));
            }
        }
        (Value::Array(old), Value::Array(new)) if old.len() == new.len() => {
            for (i, (old, new)) in old.iter().zip(new).enumerate() {
                assert_superset(old, new, &format!("{json_path}[{i}]"));
            }
        }
        // A cursor also names its filter.
        (Value::String(old), Value::String(new))
            if json_path.split('.').next_back() == Some("next") =>
        {
            assert_eq!(Some(old.as_str()), new.split('~').next(), "{json_path}");
        }
        // The words for a schedule end with its interval and dates.
        (Value::String(old), Value::String(new)) if json_path.ends_with("inWords") => {
            let ends = [", in every ", ", from 20"].into_iter().filter_map(|it| new.find(it));
            assert_eq!(
                Some(old.as_str()),
                new.get(..ends.min().unwrap_or(new.len())),
                "{json_path}"
            );
        }
        // An export states what the stored actions do where today's default differs. It marks the manual
        // schedules, and has them last.
        (Value::String(old), Value::String(new)) if old != new => {
            let tables = |text: &str| {
                let text =
                    text.replace("only_declared = false\n", "").replace("manual = true\n", "");
                let mut all: Vec<_> =
                    text.split("\n\n").map(|it| it.trim_end().to_owned()).collect();
                all.sort();
                all
            };
            assert!(old.starts_with("set = "), "{json_path}: {old:?} has become {new:?}");
            assert_eq!(tables(old), tables(new), "{json_path}");
        }
        _ => assert_eq!(old, new, "{json_path}"),
    }
}
