//! `/metrics` counts each event of a real cluster exactly once across its replicas.

use std::collections::{BTreeMap, BTreeSet};

use stint_client::Timestamp;

use crate::support::{Cluster, Options, http, wait_for};

const ACTIONS: &str = "[actions.fine]\ncommand = [\"echo\", \"one\"]\n\
                       [actions.bad]\ncommand = [\"false\"]\n";

/// The samples of a metrics page, keyed by name and labels.
type Page = BTreeMap<String, f64>;

/// Fetches the metrics page of replica `i`.
pub(super) fn text(cluster: &Cluster, i: usize) -> String {
    let response = cluster.get(i, "/metrics").expect("request failed");
    assert_eq!(response.status, 200, "{response:?}");
    assert!(
        response.header("content-type").is_some_and(|kind| kind.starts_with("text/plain; version"))
    );
    response.body
}

/// Parses and validates a page in the Prometheus text format.
fn parse(text: &str) -> Page {
    let mut page = Page::new();
    let mut families = BTreeSet::new();
    for line in text.lines() {
        if let Some(line) = line.strip_prefix("# TYPE ") {
            let (name, kind) = line.split_once(' ').expect("malformed line");
            assert!(["gauge", "counter", "histogram"].contains(&kind), "{line}");
            assert!(families.insert(name.to_owned()), "duplicate metric {name}");
        } else if !line.starts_with('#') {
            let (name, value) = line.rsplit_once(' ').expect("malformed line");
            let family = name.split('{').next().expect("invalid name");
            let family = ["_bucket", "_sum", "_count"]
                .iter()
                .find_map(|suffix| {
                    family.strip_suffix(suffix).filter(|name| families.contains(*name))
                })
                .unwrap_or(family);
            assert!(families.contains(family), "{line} has no type");
            let value = value.parse().expect(line);
            assert_eq!(page.insert(name.to_owned(), value), None, "duplicate sample {line}");
        }
    }
    page
}

/// Sums a metric over all replicas.
fn sum(pages: &[Page], name: &str) -> f64 {
    pages.iter().filter_map(|page| page.get(name)).sum()
}

fn pages(cluster: &Cluster) -> Vec<Page> {
    (0..cluster.replicas.len()).map(|i| parse(&text(cluster, i))).collect()
}

/// Waits until the sums over all replicas match `expected`.
fn wait_for_sums(cluster: &Cluster, expected: &[(&str, f64)]) -> Vec<Page> {
    wait_for("the metrics to add up", || {
        let pages = pages(cluster);
        let mismatch =
            expected.iter().find(|(name, value)| (sum(&pages, name) - value).abs() > 1e-9);
        match mismatch {
            None => Ok(pages),
            Some((name, value)) => {
                Err(format!("{name}: {} instead of {value}: {pages:#?}", sum(&pages, name)))
            }
        }
    })
}

#[test]
fn events_are_counted_once_across_replicas() {
    let cluster = Cluster::start(&Options { actions: ACTIONS, ..Options::default() });
    let fine: Vec<_> = (0..6).map(|i| cluster.submit(i % 3, r#"{"action":"fine"}"#)).collect();
    let bad = cluster.submit(1, r#"{"action":"bad","retries":1}"#);
    for id in &fine {
        cluster.wait_for_status(0, id, "done");
    }
    cluster.wait_for_status(0, &bad, "error");
    let rejected =
        cluster.post(2, "/api/v0/jobs", r#"{"action":"unheard-of"}"#).expect("request failed");
    assert_eq!(rejected.status, 404);

    let pages = wait_for_sums(
        &cluster,
        &[
            ("stint_jobs_submitted_total{action=\"fine\"}", 6.0),
            ("stint_jobs_submitted_total{action=\"bad\"}", 1.0),
            ("stint_jobs_retried_total{action=\"bad\"}", 1.0),
            ("stint_jobs_ended_total{action=\"fine\",status=\"done\"}", 6.0),
            ("stint_jobs_ended_total{action=\"bad\",status=\"error\"}", 2.0),
            ("stint_claims_total{action=\"fine\"}", 6.0),
            ("stint_runs_total{action=\"fine\",end=\"exited\"}", 6.0),
            ("stint_run_seconds_count{action=\"fine\"}", 6.0),
            ("stint_claim_wait_seconds_count{action=\"fine\"}", 6.0),
            ("stint_output_lines_total{action=\"fine\"}", 6.0),
            ("stint_requests_total{route=\"SubmitJob\",code=\"202\"}", 7.0),
            ("stint_requests_total{route=\"SubmitJob\",code=\"404\"}", 1.0),
            ("stint_raft_is_leader", 1.0),
            ("stint_events_missed_total", 0.0),
        ],
    );
    for page in &pages {
        for (name, minimum) in [
            ("stint_log_commit_seconds_count", 7.0),
            ("stint_log_commit_seconds_bucket{le=\"+Inf\"}", 7.0),
            ("stint_log_applied_index", 10.0),
            ("stint_raft_voters", 3.0),
            ("stint_workers{status=\"running\"}", 3.0),
            ("stint_worker_lease_seconds", 0.1),
            ("stint_disk_free_bytes", 1e6),
            ("stint_disk_file_bytes{file=\"log\"}", 1e3),
            ("process_resident_memory_bytes", 1e6),
            ("process_open_fds", 5.0),
        ] {
            let value = page.get(name).copied().unwrap_or_else(|| panic!("no {name}: {page:#?}"));
            assert!(value >= minimum, "{name} is {value}");
        }
    }
}

#[cfg(all_tests)]
#[test]
fn queue_age_and_lost_runs_are_reported() {
    let mut cluster = Cluster::start(&Options { capacity: "{ a = 1 }", ..Options::default() });
    let long = r#"{"action":"sleep","parameters":{"seconds":"600"},"capacityMap":{"a":1}}"#;
    let running: Vec<_> = (0..3).map(|_| cluster.submit(0, long)).collect();
    for id in &running {
        cluster.wait_for_status(0, id, "running");
    }
    let waiting = cluster.submit(0, long);
    let at = cluster.job(0, &waiting)["scheduledAt"].as_str().expect("invalid time").to_owned();
    let at = std::time::SystemTime::try_from(at.parse::<Timestamp>().expect("invalid time"));
    let age = wait_for("the age of the queue", || {
        let pages = pages(&cluster);
        let names = ["stint_jobs_due{action=\"sleep\"}", "stint_jobs_startable{action=\"sleep\"}"];
        let all = pages.iter().flat_map(|page| names.map(|name| page.get(name).copied()));
        let ages = pages.iter().map(|page| page["stint_jobs_due_age_seconds{action=\"sleep\"}"]);
        let age = ages.fold(f64::INFINITY, f64::min);
        let is_reported = all.clone().all(|count| count == Some(1.0)) && age > 0.0;
        if is_reported { Ok(age) } else { Err((all.collect::<Vec<_>>(), age)) }
    });
    let true_age =
        at.expect("time out of range").elapsed().expect("time out of range").as_secs_f64();
    assert!(age <= true_age + 0.01, "{age} s of {true_age} s");

    let leader = wait_for("a leader", || {
        let leads = |i: &usize| parse(&text(&cluster, *i))["stint_raft_is_leader"] > 0.5;
        (0..3).find(leads).ok_or("none")
    });
    let victim = (leader + 1) % 3;
    cluster.kill(victim);
    let lost = wait_for("the lost run to be counted", || {
        let pages: Vec<_> =
            (0..3).filter(|i| *i != victim).map(|i| parse(&text(&cluster, i))).collect();
        let lost = sum(&pages, "stint_runs_total{action=\"sleep\",end=\"worker_dead\"}");
        if lost > 0.5 { Ok(lost) } else { Err(lost) }
    });
    assert!((lost - 1.0).abs() < 0.5, "{lost} runs were lost");
}

#[cfg(all_tests)]
#[test]
fn tick_metrics_match_the_crons_counters() {
    let cluster = Cluster::start(&Options::default());
    let body_json = r#"{"action":"sleep","schedule":"@every 1s","overlap":"skip","parameters":{"seconds":"600"}}"#;
    cluster.assert_post(1, "/api/v0/crons", body_json, 202);
    let cron = || cluster.get_json(2, "/api/v0/crons/sleep");
    wait_for("ticks that are skipped", || {
        let cron = cron();
        if cron["skipped"]["overlap"].as_u64() >= Some(2) { Ok(()) } else { Err(cron) }
    });
    let paused = cluster.post(0, "/api/v0/crons/sleep/pause", "").expect("request failed").json();
    let skipped = paused["skipped"]["overlap"].as_u64().expect("invalid number");
    let skipped = f64::from(u32::try_from(skipped).expect("out of range"));
    assert_eq!(paused["fired"], 1, "{paused}");
    let pages = wait_for_sums(
        &cluster,
        &[
            ("stint_cron_ticks_fired_total{action=\"sleep\"}", 1.0),
            ("stint_cron_ticks_skipped_total{action=\"sleep\",reason=\"overlap\"}", skipped),
            ("stint_cron_lateness_seconds_count{action=\"sleep\"}", 1.0),
            ("stint_jobs_submitted_total{action=\"sleep\"}", 1.0),
        ],
    );
    let late = sum(&pages, "stint_cron_lateness_seconds_sum{action=\"sleep\"}");
    assert!((0.0..60.0).contains(&late), "{late} s");
}

#[cfg(all_tests)]
#[test]
fn metrics_require_a_token() {
    let cluster = Cluster::start(&Options { requires_token: true, ..Options::one_replica() });
    let anonymous = http::get(&cluster.replicas[0].address, "/metrics").expect("request failed");
    assert_eq!((anonymous.status, anonymous.error_code().as_str()), (401, "NOT_AUTHENTICATED"));
    let bearer = format!("Bearer {}", cluster.create_token("prometheus", "viewer", "").1);
    let send = |path| http::request(&cluster.replicas[0].address, "GET", path, Some(&bearer), None);
    let response = send("/metrics").expect("request failed");
    assert_eq!(response.status, 200, "{response:?}");
    assert!(parse(&response.body)["stint_raft_is_leader"] > 0.5, "{response:?}");
    assert_eq!(send("/metrics/").expect("request failed").status, 200);
}

#[cfg(all_tests)]
#[test]
fn work_that_maintenance_holds_is_marked_and_not_late() {
    let cluster =
        Cluster::start(&Options { worker: "declared_actions = true", ..Options::one_replica() });
    cluster.wait_for_newest_level();
    let value =
        |name: &str| parse(&text(&cluster, 0)).get(&format!("{name}{{action=\"index\"}}")).copied();
    cluster.apply("actions.index.shell = 'true'");
    let id = cluster.stint_ok(&["maintenance", "start", "--action", "index", "--for", "1h"]).out;
    cluster.submit(0, r#"{"action": "index"}"#);
    assert_eq!(value("stint_queue_in_maintenance"), Some(1.0));

    let schedule = "{ schedule = '@every 1s', missed = 'all', overlap = 'allow' }";
    cluster.apply(&format!("actions.index = {{ shell = 'true', schedules = [{schedule}] }}"));
    let age = || value("stint_jobs_due_age_seconds").unwrap_or_default();
    let before = age();
    wait_for("held ticks", || if age() > before + 10.0 { Ok(()) } else { Err(age()) });
    cluster.stint_ok(&["maintenance", "end", id.trim()]);
    assert_eq!(value("stint_queue_in_maintenance"), None);
    let lateness = "stint_cron_lateness_seconds_count{action=\"index\"}";
    let page = wait_for("a tick after the maintenance", || {
        let page = parse(&text(&cluster, 0));
        page.contains_key(lateness).then_some(page).ok_or("none")
    });
    // One job was submitted by hand.
    let ticks = page["stint_jobs_submitted_total{action=\"index\"}"] - 1.0;
    assert!(page[lateness] <= ticks - 9.0, "{} of {ticks} ticks have a lateness", page[lateness]);
}
