//! Measures the latency of listing jobs when most jobs are finished: for each filter, at the start of the
//! list and deep into it. Also measures the requests for statistics.

use std::time::{Duration, Instant};

use serde_json::Value;

use super::{enforces_targets, fill, size};
use crate::support::http::KeepAliveClient;
use crate::support::{Cluster, Options, percentile, print};

/// How many times slower than an unfiltered page any page may be. A filter can check 10,000 jobs to return 100.
const FACTOR_MAX: u64 = 20;

/// Latency target for the statistics of an action.
const STATS_LATENCY_TARGET: Duration = Duration::from_millis(50);

/// Largest `start` offset for which the target holds. Skipped jobs have to be scanned.
const START_MAX: usize = 10_000;

/// Number of varied jobs, submitted once before and once after the bulk of identical jobs.
const VARIED_JOBS: usize = 150;

/// Jobs of the action `fails` end with the status `error`.
const ACTIONS: &str = "
[actions.fails]
command = [\"/bin/false\"]
[actions.fine]
command = [\"/bin/true\"]
";

#[test]
#[ignore = "a measurement; run by .ci/proof"]
fn job_list_page_latency() {
    let cluster = Cluster::start(&Options { actions: ACTIONS, ..Options::default() });
    let client = KeepAliveClient::new(&cluster.replicas[cluster.leader()].address);
    let first = submit_varied(&cluster, &client);
    let finished = fill(&cluster, size("FINISHED", 2_000));
    let last = submit_varied(&cluster, &client);
    let page_count = size("PAGES", 10);
    print(&format!("{finished} finished jobs; {page_count} pages of 100 per case"));
    print("| filter | pages | p50 ms | p99 ms | jobs on the last page |\n|---|---|---|---|---|");

    let unfiltered = percentile(&time_pages(&client, "", Paging::First, page_count).0, 50);
    let mut slow = Vec::new();
    for (name, filter) in filters(&first, &last) {
        for paging in [Paging::First, Paging::After, Paging::Start(1_000), Paging::Start(START_MAX)]
        {
            let (latencies, jobs) = time_pages(&client, &filter, paging, page_count);
            let (p50, p99) = (percentile(&latencies, 50), percentile(&latencies, 99));
            let ms = |us: u64| Duration::from_micros(us).as_secs_f64() * 1e3;
            print(&format!("| {name} | {paging} | {:.2} | {:.2} | {jobs} |", ms(p50), ms(p99)));
            if p50 > unfiltered * FACTOR_MAX {
                slow.push(format!("{name}, {paging}: {:.2} ms", ms(p50)));
            }
        }
    }
    slow.extend(time_statistics(&cluster, &client, finished, page_count));
    if enforces_targets() {
        assert!(slow.is_empty(), "{slow:#?}");
    }
}

/// Prints the latency of the requests that an action's page sends, and of `stint action stats`. Returns those that
/// miss the target.
fn time_statistics(
    cluster: &Cluster,
    client: &KeepAliveClient,
    finished: usize,
    count: usize,
) -> Vec<String> {
    let counted = client.get("/api/v0/actions/noop/stats").json()["daysTotal"]["runs"].as_u64();
    assert!(counted >= u64::try_from(finished).ok(), "{counted:?} of {finished} jobs are counted");
    print("\n| request | p50 ms | p99 ms |\n|---|---|---|");
    let mut slow = Vec::new();
    let mut measure = |name: &str, request: &dyn Fn()| {
        let time = |_| {
            let started = Instant::now();
            request();
            started.elapsed()
        };
        let mut latencies: Vec<_> = (0..count).map(time).collect();
        latencies.sort_unstable();
        let [p50, p99] = [50, 99].map(|percent| percentile(&latencies, percent));
        print(&format!(
            "| `{name}` | {:.2} | {:.2} |",
            p50.as_secs_f64() * 1e3,
            p99.as_secs_f64() * 1e3
        ));
        slow.extend((p99 >= STATS_LATENCY_TARGET).then(|| format!("{name}: {p99:?}")));
    };
    for path in [
        "actions/noop",
        "actions/noop/stats",
        "stats?actions=noop&actions=fine&actions=fails",
        "timeline",
    ] {
        measure(&format!("GET /{path}"), &|| {
            assert_eq!(client.get(&format!("/api/v0/{path}")).status, 200);
        });
    }
    measure("stint action stats", &|| drop(cluster.stint_ok(&["action", "stats", "noop"])));
    slow
}

/// How consecutive pages are requested.
#[derive(Debug, Clone, Copy)]
enum Paging {
    /// Always the first page.
    First,
    /// Each page continues where the previous one ended.
    After,
    /// Always at this offset.
    Start(usize),
}

impl std::fmt::Display for Paging {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::First => f.write_str("the first"),
            Self::After => f.write_str("by `after`"),
            Self::Start(start) => write!(f, "`start={start}`"),
        }
    }
}

/// The ID and submission time of one of the varied jobs.
struct SampleJob {
    id: String,
    scheduled_at: String,
}

/// Submits jobs that differ in every field that can be filtered on.
fn submit_varied(cluster: &Cluster, client: &KeepAliveClient) -> SampleJob {
    let mut newest = Value::Null;
    for n in 0..VARIED_JOBS {
        let action = if n % 3 == 0 { "fails" } else { "fine" };
        let body = format!(
            r#"{{"action":"{action}","priority":{},"parameters":{{"IMAGE":"registry/{n}"}},"uniqueKey":"key-{n}"}}"#,
            n % 101
        );
        let response = client.post("/api/v0/jobs", &body);
        assert_eq!(response.status, 202, "{response:?}");
        newest = response.json();
    }
    let text = |name: &str| newest[name].as_str().expect("not a string").to_owned();
    let sample = SampleJob { id: text("id"), scheduled_at: text("scheduledAt") };
    let status = if (VARIED_JOBS - 1).is_multiple_of(3) { "error" } else { "done" };
    cluster.wait_for_status(0, &sample.id, status);
    sample
}

/// Returns every list filter on its own, and some combinations.
fn filters(first: &SampleJob, last: &SampleJob) -> Vec<(&'static str, String)> {
    let worker = "000000000001";
    let (since, until) = (&first.scheduled_at, &last.scheduled_at);
    let filters = [
        ("none", String::new()),
        ("`action`", "action=noop".to_owned()),
        ("`action` of few", "action=fails".to_owned()),
        ("`worker`", format!("worker={worker}")),
        ("`running=false`", "running=false".to_owned()),
        ("`running=true`", "running=true".to_owned()),
        ("`status=done`", "status=done".to_owned()),
        ("`status=error`", "status=error".to_owned()),
        ("`failed`", "failed=true".to_owned()),
        ("`since`, `until`", format!("since={since}&until={until}")),
        ("`startedSince`, `startedUntil`", format!("startedSince={since}&startedUntil={until}")),
        ("`endedSince`, `endedUntil`", format!("endedSince={since}&endedUntil={until}")),
        ("`parent`", format!("parent={}", first.id)),
        ("`cron`", format!("cron={}", first.id)),
        ("`text`", "text=registry/7".to_owned()),
        ("`priority`", "priority=50".to_owned()),
        ("`uniqueKey`", "uniqueKey=key-7".to_owned()),
        ("`action`, `worker`, `status`", format!("action=noop&worker={worker}&status=done")),
        ("`action`, `worker`, `since`", format!("action=fine&worker={worker}&since={since}")),
        (
            "all except ID filters",
            format!(
                "action=fine&worker={worker}&running=false&status=done,error&since={since}\
                 &until={until}&startedSince={since}&endedSince={since}&text=registry&priority=50\
                 &uniqueKey=key-50"
            ),
        ),
    ];
    filters.into()
}

/// Returns the sorted latencies of `count` pages, and the number of jobs on the last page.
fn time_pages(
    client: &KeepAliveClient,
    filter: &str,
    paging: Paging,
    count: usize,
) -> (Vec<u64>, usize) {
    let start =
        if let Paging::Start(start) = paging { format!("&start={start}") } else { String::new() };
    let (mut latencies, mut jobs, mut after) = (Vec::new(), 0, String::new());
    for _ in 0..count {
        let path = format!("/api/v0/jobs?limit=100&{filter}{start}{after}");
        let started = Instant::now();
        let response = client.get(&path);
        latencies.push(u64::try_from(started.elapsed().as_micros()).expect("out of range"));
        assert_eq!(response.status, 200, "{path}: {response:?}");
        let page = response.json();
        jobs = page["jobs"].as_array().expect("no jobs").len();
        if matches!(paging, Paging::After) {
            let next = page.get("next").and_then(Value::as_str);
            after = next.map_or_default(|next| format!("&after={next}"));
        }
    }
    latencies.sort_unstable();
    (latencies, jobs)
}
