//! Fetching job results.

#![cfg(all_tests)]

use std::fs;

use serde_json::json;
use stint_client::{Client, v0};

use crate::integration::placement::wait_for_labels;
use crate::support::program::stint;
use crate::support::{Cluster, Options};

const ACTIONS: &str = r#"
[actions.sh]
shell = 'eval "$STINT_PARAM_RUN" > "$STINT_RESULT"'
"#;

fn cluster() -> Cluster {
    let mut cluster = Cluster::prepare(&Options { actions: ACTIONS, ..Options::one_replica() });
    let results = cluster.dir().join("results");
    fs::create_dir(&results).expect("I/O error");
    let worker = format!("[worker]\nresults_dir = '{}'\n", results.display());
    cluster.edit_config(0, "[worker]\n", &worker);
    cluster.spawn(0);
    wait_for_labels(&cluster);
    cluster
}

fn submit(cluster: &Cluster, script: &str) -> String {
    cluster.submit(0, &json!({"action": "sh", "parameters": {"RUN": script}}).to_string())
}

#[test]
fn result_command_prints_only_successful_results() {
    let cluster = cluster();
    let job = |args: &[&str]| stint(&[&["--address", &cluster.addresses(), "job"], args].concat());
    let small = submit(&cluster, r"printf 'grün\n\t7'");
    let run = job(&["result", &small, "--wait"]);
    assert_eq!((run.code, &*run.out), (Some(0), "grün\n\t7"), "{run:?}");
    assert_eq!(cluster.job(0, &small)["result"], run.out);

    let failed = submit(&cluster, "printf '%sError' Key; false");
    let run = job(&["result", &failed, "--wait"]);
    assert!(run.code == Some(1) && run.out.is_empty() && run.err.contains("KeyError"), "{run:?}");
    let printed = job(&["get", &failed]).out;
    assert!(printed.contains("failed with") && printed.contains("KeyError"), "{printed}");

    let large = submit(&cluster, "printf %70000s ''");
    assert_eq!(job(&["result", &large, "--wait"]).out.len(), 70_000);
    let record = cluster.job(0, &large);
    let file = record["resultReference"]["location"].as_str().expect("invalid path");
    fs::remove_file(file).expect("I/O error");
    fs::write(file, "x".repeat(70_000)).expect("I/O error");
    let run = job(&["result", &large]);
    assert!(run.code == Some(1) && run.out.is_empty() && run.err.contains(file), "{run:?}");

    let later = job(&["submit", "noop", "--at", "1h"]).out;
    assert_eq!(job(&["result", later.trim()]).code, Some(5));
}

#[test]
fn pages_of_large_results_fit_the_grpc_size_limit() {
    let cluster = cluster();
    let ids: Vec<_> = (0..66).map(|_| submit(&cluster, "printf %65536s ''")).collect();
    for id in &ids {
        cluster.wait_for_status(0, id, "done");
    }
    let runtime = tokio::runtime::Runtime::new().expect("no runtime");
    let client = Client::builder().endpoints(cluster.endpoints()).build().expect("client failed");
    let request = v0::ListJobsRequest { limit: Some(0), ..Default::default() };
    let page = runtime.block_on(client.page_jobs(request.clone())).expect("page failed");
    assert!(prost::Message::encoded_len(&page) <= 4 << 20);
    let all = runtime.block_on(client.list_jobs(request)).expect("no list");
    assert_eq!(all.iter().map(|job| job.result().len()).collect::<Vec<_>>(), [65_536; 66]);
}
