//! A cluster whose certificates last one minute, under load, leader kills and a rotation of the authority.
//!
//! `STINT_CERTIFICATES_SECONDS` sets the duration (default 120). Only remote workers run jobs, because
//! killing a replica ends the leases of its own worker.

#![cfg(all_tests)]

use std::collections::BTreeSet;
use std::fs;
use std::time::{Duration, Instant};

use super::site::Site;
use crate::support::{print, wait_for};

/// Longer than a third of the certificates' lifetime, so that replicas also renew them while they run.
const KILL_INTERVAL: Duration = Duration::from_secs(45);
const DOWNTIME: Duration = Duration::from_secs(5);
const SUBMIT_PAUSE: Duration = Duration::from_millis(200);

#[test]
#[ignore = "takes minutes"]
fn short_certificates_lose_no_lease() {
    let seconds =
        std::env::var("STINT_CERTIFICATES_SECONDS").map_or(120, |text| text.parse().unwrap());
    let length = Duration::from_secs(seconds);
    let mut site = Site::on_loopback();
    let flags = ["--set", "tls.certificate_lifetime=1m", "--set", "worker.enabled=false"];
    let invitations = site.start_cluster(3, &flags);
    for host in [3, 4] {
        site.join_worker(host, &invitations.worker);
    }
    let (starts, end) = (site.path(0, "starts"), site.path(0, "end"));
    let record = format!("echo $STINT_JOB_ID >> {starts}");
    site.apply(&format!(
        "[actions.short]\nshell = '{record}; sleep 2'\n\
         [actions.long]\nshell = '{record}; until [ -e {end} ]; do sleep 1; done'\n"
    ));
    let mut accepted: Vec<_> = (0..6).map(|_| submit(&site, "long").unwrap()).collect();

    let (began, mut kills, mut down, mut is_rotated) = (Instant::now(), 0, None, false);
    while began.elapsed() < length {
        accepted.extend(submit(&site, "short"));
        std::thread::sleep(SUBMIT_PAUSE);
        if let Some((host, _)) =
            down.take_if(|(_, since): &mut (usize, Instant)| since.elapsed() > DOWNTIME)
        {
            site.serve(host);
        }
        if down.is_none() && began.elapsed() > KILL_INTERVAL * (kills + 1) {
            let host = leader(&site);
            site.kill(host);
            (kills, down) = (kills + 1, Some((host, Instant::now())));
            // The rotation starts while a replica is down, and so has to wait for it.
            if !is_rotated && began.elapsed() > length / 3 {
                leader(&site);
                site.admin(&["cluster", "rotate-authority"]).succeeds();
                is_rotated = true;
            }
        }
    }
    fs::write(end, "").unwrap();

    assert_each_ran_once(&site, &accepted);
    assert!(is_rotated, "{seconds} s is too short for a rotation");
    let authority = site.admin(&["cluster", "authority"]).succeeds().out;
    assert!(!authority.contains(&site.read(0, "first-ca.pem")), "the rotation is incomplete");
    assert!([3, 4].into_iter().all(|host| site.read(host, "data/cluster-ca.pem") == authority));
    let renewals: usize =
        (0..3).map(|host| site.read(host, "log").matches("renewed this").count()).sum();
    assert!(renewals > 0);
    print(&format!(
        "{seconds} s: {} jobs, {kills} leader kills, {renewals} renewals",
        accepted.len()
    ));
}

/// Returns the job's ID, unless a leader kill left the outcome unknown.
fn submit(site: &Site, action: &str) -> Option<String> {
    match site.admin_json(&["job", "submit", action]) {
        Ok(job) => Some(job["id"].as_str().expect("no id").to_owned()),
        Err(run) if run.code == Some(6) && run.err.contains("unknown") => None,
        Err(run) => panic!("{run:?}"),
    }
}

/// Waits for a leader that answers, and returns its host.
fn leader(site: &Site) -> usize {
    wait_for("a leader", || {
        site.admin_json(&["token", "list"]).map_err(|run| run.err)?;
        let status = site.admin_json(&["cluster", "status"]).map_err(|run| run.err)?;
        (0..3).find(|host| status["leaderID"] == site.replica_id(*host)).ok_or(status.to_string())
    })
}

/// A lost lease would show as a job that did not succeed, or that started twice.
fn assert_each_ran_once(site: &Site, accepted: &[String]) {
    let counts = wait_for("all jobs to finish", || {
        let counts =
            site.admin_json(&["cluster", "statistics"]).map_err(|run| run.err)?["jobs"].take();
        let has = |status: &str| counts[status].as_u64().is_some_and(|count| count > 0);
        if has("done") && !has("waiting") && !has("running") {
            Ok(counts)
        } else {
            Err(counts.to_string())
        }
    });
    let by_status = counts.as_object().expect("no counts");
    assert!(by_status.iter().all(|(status, count)| status == "done" || *count == 0), "{counts}");
    let starts = site.read(0, "starts");
    let started: BTreeSet<_> = starts.lines().collect();
    assert_eq!(started.len(), starts.lines().count(), "a job started twice");
    assert_eq!(accepted.iter().find(|id| !started.contains(id.as_str())), None);
}
