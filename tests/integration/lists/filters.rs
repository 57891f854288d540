//! Compares filtered lists with a naive scan of all jobs.

#![cfg(all_tests)]

use std::collections::BTreeMap;

use serde_json::{Value, json};
use stint_test_rng::Rng;

use crate::support::records::unix_ms;
use crate::support::{Cluster, Options, wait_for};

const SEED: u64 = 20_261_126;

const FILTERS: usize = 30;

fn job(rng: &mut Rng, number: usize) -> Value {
    let action = *rng.one_of(&["noop", "noop", "false", "rest", "say"]);
    let mut job = json!({"action": action, "priority": rng.one_of( &[0, 50, 50, 90])});
    if rng.index(3) == 0 {
        job["parameters"] = json!({"FILE": format!("photo{}.jpg", number % 7), "SIZE": "3600"});
    }
    if rng.index(4) == 0 {
        let day = 1 + rng.index(9);
        job["scheduledAt"] = json!(format!("2199-01-0{day}T00:00:00Z"));
    }
    if rng.index(4) == 0 {
        job["retries"] = json!(1);
    }
    if rng.index(9) == 0 {
        job["uniqueKey"] = json!(format!("key {number}"));
    }
    job
}

/// Generates a random filter as query pairs, with values taken from one of the jobs.
fn filter(rng: &mut Rng, jobs: &[Value]) -> Vec<(&'static str, String)> {
    let sample = rng.one_of(jobs).clone();
    let text = |name: &str| sample[name].as_str().unwrap_or_default().to_owned();
    let mut pairs = Vec::new();
    for _ in 0..=rng.index(3) {
        let pair = match rng.index(13) {
            0 => ("action", text("action")),
            1 => ("status", text("status")),
            2 => ("status", "error,cancel,running".to_owned()),
            3 => ("worker", text("workerID")),
            4 => ("running", (*rng.one_of(&["true", "false"])).to_owned()),
            5 => ("since", text("scheduledAt")),
            6 => ("until", text("scheduledAt")),
            7 => ("text", (*rng.one_of(&["photo3", "FILE", "3600", "nothing"])).to_owned()),
            8 => ("priority", sample["priority"].to_string()),
            9 => ("failed", "true".to_owned()),
            10 => ("startedSince", started(&sample).unwrap_or_default()),
            11 => ("endedUntil", text("lastUpdated")),
            _ => ("cron", text("cronID")),
        };
        if !pair.1.is_empty() && pairs.iter().all(|(name, _)| *name != pair.0) {
            pairs.push(pair);
        }
    }
    pairs
}

fn started(job: &Value) -> Option<String> {
    job["attempts"].as_array()?.last()?["startedAt"].as_str().map(str::to_owned)
}

/// The reference implementation of each filter.
fn matches(job: &Value, (name, value): &(&'static str, String)) -> bool {
    let text = |name: &str| job[name].as_str().unwrap_or_default();
    let status = text("status");
    let is_finished = ["done", "error", "cancel"].contains(&status);
    match *name {
        "action" => text("action") == value,
        "status" => value.split(',').any(|wanted| wanted == status),
        "worker" => text("workerID") == value,
        "running" => (status == "running" || status == "cancel_request") == (value == "true"),
        "since" => unix_ms(text("scheduledAt")) >= unix_ms(value),
        "until" => unix_ms(text("scheduledAt")) <= unix_ms(value),
        "text" => job["parameters"].as_object().is_some_and(|all| {
            all.iter().any(|(name, parameter)| {
                name.contains(value.as_str())
                    || parameter.as_str().is_some_and(|parameter| parameter.contains(value))
            })
        }),
        "priority" => job["priority"].as_u64() == value.parse().ok(),
        "failed" => status == "error" && job["retriedByID"].is_null(),
        "startedSince" => started(job).is_some_and(|at| unix_ms(&at) >= unix_ms(value)),
        "endedUntil" => is_finished && unix_ms(text("lastUpdated")) <= unix_ms(value),
        "cron" => text("cronID") == value,
        other => panic!("unknown filter {other}"),
    }
}

fn ids(jobs: &[Value]) -> Vec<String> {
    jobs.iter().map(|job| job["id"].as_str().expect("no ID").to_owned()).collect()
}

/// Fetches the whole list over HTTP, in pages of `limit` jobs.
fn by_http(cluster: &Cluster, i: usize, pairs: &[(&str, String)], limit: usize) -> Vec<String> {
    let query = pairs.iter().map(|(name, value)| format!("&{name}={}", value.replace(' ', "+")));
    let (query, mut after, mut all) = (query.collect::<String>(), String::new(), Vec::new());
    loop {
        let path = format!("/api/v0/jobs?limit={limit}&after={after}{query}");
        let page = cluster.get_json(i, &path);
        all.extend(ids(page["jobs"].as_array().unwrap_or_else(|| panic!("{path}: {page}"))));
        let Some(next) = page["next"].as_str() else { return all };
        next.clone_into(&mut after);
    }
}

/// Fetches one page over gRPC, using the CLI.
fn by_grpc(cluster: &Cluster, pairs: &[(&str, String)], start: usize, limit: usize) -> Vec<String> {
    let (start, limit) = (start.to_string(), limit.to_string());
    let mut args = vec!["job", "list", "--start", &start, "--limit", &limit];
    let options: Vec<_> = pairs
        .iter()
        .flat_map(|(name, value)| match *name {
            "failed" => vec!["--failed".to_owned()],
            "startedSince" => vec!["--started-since".to_owned(), value.clone()],
            "endedUntil" => vec!["--ended-until".to_owned(), value.clone()],
            name => vec![format!("--{name}"), value.clone()],
        })
        .collect();
    args.extend(options.iter().map(String::as_str));
    let list = cluster.stint_json(&args);
    ids(list["jobs"].as_array().expect("no jobs"))
}

/// Creates random jobs and waits until they stop changing: each is finished, running for an hour or scheduled
/// for 2199.
fn settled_jobs(cluster: &Cluster, rng: &mut Rng) -> Vec<Value> {
    let cron = r#"{"action":"noop","schedule":"@yearly"}"#;
    cluster.post(0, "/api/v0/crons", cron).expect("request failed");
    for number in 0..150 {
        let id = cluster.submit(number % 3, &job(rng, number).to_string());
        match rng.index(12) {
            0 => drop(cluster.post(0, &format!("/api/v0/jobs/{id}/cancel"), "")),
            1 => drop(cluster.delete(0, &format!("/api/v0/jobs/{id}"))),
            2 => drop(cluster.post(1, "/api/v0/crons/noop/run", "")),
            _ => {}
        }
    }
    wait_for("all jobs to be settled", || {
        let all = cluster.get_json(0, "/api/v0/jobs?limit=0");
        let jobs = all["jobs"].as_array().cloned().unwrap_or_default();
        let is_changing = |job: &&Value| {
            let is_due = !job["scheduledAt"].as_str().unwrap_or_default().starts_with("2199");
            let (status, action) = (&job["status"], &job["action"]);
            status == "cancel_request"
                || is_due && status == "waiting"
                || status == "running" && action != "rest"
        };
        let changing: Vec<_> = jobs.iter().filter(is_changing).cloned().collect();
        if changing.is_empty() { Ok(jobs) } else { Err(changing) }
    })
}

#[test]
fn filtered_lists_match_a_naive_scan() {
    let actions = "[actions.say]\ncommand = [\"echo\", \"word\"]\n\
                   [actions.rest]\ncommand = [\"sleep\", \"3600\"]\n";
    // Use a long lease, because a run that moves to another worker would change the results.
    let options = Options { actions, lease_ttl: "10m", ..Options::default() };
    let mut cluster = Cluster::start(&options);
    let mut rng = Rng::new(SEED);
    let jobs = settled_jobs(&cluster, &mut rng);
    for i in 0..3 {
        wait_for_matching_counts(&cluster, i);
    }
    let mut non_empty = 0;
    for number in 0..FILTERS {
        let mut pairs = filter(&mut rng, &jobs);
        let all: Vec<_> = jobs
            .iter()
            .filter(|job| pairs.iter().all(|pair| matches(job, pair)))
            .cloned()
            .collect();
        let mut expected = ids(&all);
        if number % 3 > 0 {
            expected.reverse();
            pairs.push(("order", "oldest".to_owned()));
        } else {
            pairs.push(("order", "newest".to_owned()));
        }
        non_empty += usize::from(!expected.is_empty());
        let limit = 1 + rng.index(40);
        let actual = by_http(&cluster, number % 3, &pairs, limit);
        assert_eq!(actual, expected, "seed {SEED}: {pairs:?} in pages of {limit}");
        let (start, limit) = (rng.index(5), 1 + rng.index(40));
        let expected: Vec<_> = expected.into_iter().skip(start).take(limit).collect();
        let actual = by_grpc(&cluster, &pairs, start, limit);
        assert_eq!(actual, expected, "seed {SEED}: {pairs:?} from {start}, {limit} of them");
    }
    assert!(non_empty > FILTERS / 2, "only {non_empty} of {FILTERS} filters found anything");
    // The counts survive a crash, including changes that were not yet persisted.
    for i in 0..3 {
        cluster.kill(i);
    }
    for i in 0..3 {
        cluster.spawn(i);
    }
    for i in 0..3 {
        wait_for_matching_counts(&cluster, i);
    }
}

/// Waits until the counts by status match a scan of all jobs. They can differ briefly while workers
/// reconnect.
fn wait_for_matching_counts(cluster: &Cluster, i: usize) {
    wait_for("the counts to match", || {
        let mut expected = BTreeMap::<String, u64>::new();
        let list = cluster.get(i, "/api/v0/jobs?limit=0")?.json();
        for job in list["jobs"].as_array().ok_or_else(|| list.to_string())? {
            *expected.entry(job["status"].as_str().expect("no status").to_owned()).or_default() +=
                1;
        }
        let response = cluster.get(i, "/api/v0/statistics")?.json();
        let counts = response["jobs"].as_object().ok_or_else(|| response.to_string())?;
        let counts: BTreeMap<_, _> = counts
            .iter()
            .filter_map(|(status, count)| {
                Some((status.clone(), count.as_u64().filter(|count| *count > 0)?))
            })
            .collect();
        if counts == expected {
            Ok(())
        } else {
            Err(format!("got {counts:?}, expected {expected:?}"))
        }
    });
}
