//! Removed jobs are gone on every replica, and kept jobs are intact.

#![cfg(all_tests)]

use crate::support::{Cluster, Options, wait_for};

use super::{ACTIONS, agreed_jobs, compact, is_on_disk, settings};

#[test]
fn newest_jobs_stay_intact_and_others_are_erased() {
    let cluster = Cluster::start(&Options { actions: ACTIONS, ..Options::default() });
    let say = |n: usize| {
        cluster.submit(n % 3, &format!(r#"{{"action":"say","parameters":{{"N":"{n}"}}}}"#))
    };
    let mut jobs = Vec::new();
    for n in 100..140 {
        let id = say(n);
        // Run them one at a time, so that their order is known.
        cluster.wait_for_status(n % 3, &id, "done");
        jobs.push((n, id));
    }
    let deleted = &jobs[35].1;
    cluster.delete(1, &format!("/api/v0/jobs/{deleted}")).expect("request failed");

    let (_, lines) = compact(&cluster);
    assert!(lines[0].contains("jobHistoryCompactionEnabled is false"), "{lines:?}");
    assert!(lines[1].starts_with("removed 0 jobs with 0 lines"), "{lines:?}");
    assert_eq!(agreed_jobs(&cluster).len(), 40, "nothing is removed while compaction is disabled");

    settings(&cluster, r#"{"jobHistoryCompactionEnabled":true,"jobHistoryToKeep":10}"#);
    let (compaction, lines) = compact(&cluster);
    assert_eq!(lines[0], "the settings keep at most 10 jobs");
    // There are 39 jobs, plus the first compaction job with its two output lines.
    let removed = "removed 30 jobs with 60 lines of output, and 0 tombstones of deleted jobs";
    assert!(lines[1].starts_with(removed), "{lines:?}");
    let remaining: Vec<_> = agreed_jobs(&cluster).iter().map(|job| job["id"].clone()).collect();
    // The first compaction job is one of the ten kept jobs. The second was still running when it counted the
    // finished jobs, so it is kept too.
    assert_eq!(remaining.len(), 11, "{remaining:?}");
    assert!(remaining.contains(&compaction["id"]));
    for (n, id) in &jobs {
        let is_kept = remaining.iter().any(|kept_id| kept_id == id.as_str());
        assert_eq!(is_kept, *n >= 130 && id != deleted, "{n}");
        for i in 0..3 {
            let job = cluster.get(i, &format!("/api/v0/jobs/{id}")).expect("request failed");
            let logs = cluster.get(i, &format!("/api/v0/jobs/{id}/logs")).expect("request failed");
            if id == deleted {
                assert_eq!(job.json()["status"], "deleted", "tombstones are counted separately");
            } else if is_kept {
                let text = format!("the mark of {n}.");
                assert_eq!(logs.json()[0]["data"], text.as_str(), "{n} on replica {i}");
                assert_eq!(logs.json()[1]["data"], "and more", "{n} on replica {i}");
            } else {
                assert_eq!(job.error_code(), "NO_SUCH_JOB");
                assert_eq!(logs.error_code(), "NO_SUCH_JOB");
            }
        }
    }
    let kept = jobs.iter().find(|(n, _)| *n == 132).expect("no job").0;
    for replica in &cluster.replicas {
        let output = replica.data_dir.join("output");
        wait_for("the removed output to leave the disk", || {
            let remaining: Vec<_> = (100..130)
                .filter(|n| is_on_disk(&output, format!("the mark of {n}.").as_bytes()))
                .collect();
            if remaining.is_empty() { Ok(()) } else { Err(remaining) }
        });
        assert!(is_on_disk(&output, format!("the mark of {kept}.").as_bytes()));
    }
}

#[test]
fn enabling_compaction_creates_an_editable_cron() {
    let cluster = Cluster::start(&Options::one_replica());
    let crons = || cluster.get_json(0, "/api/v0/crons")["crons"].clone();
    settings(&cluster, r#"{"jobHistoryToKeep":10}"#);
    assert_eq!(crons(), serde_json::json!([]));
    settings(&cluster, r#"{"jobHistoryCompactionEnabled":true}"#);
    let cron = crons()[0].clone();
    assert_eq!(
        (&cron["action"], &cron["schedule"]),
        (&"onlinegc_joblogs".into(), &"0 30 3 * * *".into())
    );
    let next = cron["nextRun"].as_str().expect("no next run");
    assert!(next.ends_with("T03:30:00Z"), "{next}");
    let custom = r#"{"action":"onlinegc_joblogs","schedule":"@hourly"}"#;
    cluster.assert_post(0, "/api/v0/crons", custom, 202);
    settings(&cluster, r#"{"jobHistoryCompactionEnabled":false}"#);
    settings(&cluster, r#"{"jobHistoryCompactionEnabled":true}"#);
    assert_eq!(crons()[0]["schedule"], "@hourly", "the operator's schedule should be kept");
    assert_eq!(
        cluster.delete(0, "/api/v0/crons/onlinegc_joblogs").expect("request failed").status,
        204
    );
    settings(&cluster, r#"{"jobHistoryCompactionEnabled":true}"#);
    assert_eq!(crons(), serde_json::json!([]), "enabling it again should not recreate the cron");
}

#[test]
fn max_age_counts_from_the_end_of_a_job() {
    let cluster = Cluster::start(&Options::one_replica());
    settings(&cluster, r#"{"jobHistoryCompactionEnabled":true,"jobHistoryMaxAge":"24h"}"#);
    let id = cluster.run_job(0, r#"{"action":"noop","scheduledAt":"2001-01-01T00:00:00Z"}"#);
    let (_, lines) = compact(&cluster);
    assert_eq!(lines[0], "the settings keep each for 86400 s after it finishes");
    assert!(lines[1].starts_with("removed 0 jobs"), "{lines:?}");
    settings(&cluster, r#"{"jobHistoryMaxAge":"1ms"}"#);
    let (_, lines) = compact(&cluster);
    assert!(lines[1].starts_with("removed 2 jobs with 2 lines"), "{lines:?}");
    let response = cluster.get(0, &format!("/api/v0/jobs/{id}")).expect("request failed");
    assert_eq!(response.error_code(), "NO_SUCH_JOB");
}
