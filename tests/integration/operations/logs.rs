//! A replica's log in text and JSON format.

#![cfg(all_tests)]

use serde_json::Value;

use crate::support::{Cluster, Options, wait_for};

/// Starts a replica that logs requests in this format, and submits a job with a request ID. Returns the
/// cluster and the job ID.
fn cluster_with_logged_request(format: &str) -> (Cluster, String) {
    let mut cluster = Cluster::prepare(&Options::one_replica());
    let table = format!("\n[log]\nlevel = \"info,stint_gateway=debug\"\nformat = \"{format}\"\n");
    cluster.append_config(0, &table);
    cluster.spawn(0);
    cluster.wait_until_healthy();
    let url = format!("http://{}/api/v0/jobs", cluster.replicas[0].address);
    let request = ureq::post(url).header("X-Request-Id", "called-so");
    let mut response = request.send(r#"{"action":"noop"}"#).expect("request failed");
    assert_eq!(response.headers()["x-request-id"], "called-so");
    let body = response.body_mut().read_to_string().expect("no body");
    let job: Value = serde_json::from_str(&body).expect("no job");
    (cluster, job["id"].as_str().expect("no ID").to_owned())
}

#[test]
fn json_log_lines_have_the_request_and_job_ids() {
    let (cluster, job) = cluster_with_logged_request("json");
    let line_json = wait_for("the request's log line", || {
        let log = cluster.log(0);
        // The last line may be incomplete.
        let complete = log.rsplit_once('\n').map_or("", |(complete, _)| complete);
        let lines: Vec<Value> = complete
            .lines()
            .map(|line| serde_json::from_str(line).unwrap_or_else(|_| panic!("not JSON: {line}")))
            .collect();
        assert!(
            lines.iter().all(|line| line["level"].is_string() && line["timestamp"].is_string())
        );
        let is_request = |line: &&Value| line["span"]["id"] == "called-so";
        lines.iter().find(is_request).cloned().ok_or(log)
    });
    assert_eq!(line_json["span"]["job"], job.as_str(), "{line_json}");
    assert_eq!(line_json["span"]["method"], "POST", "{line_json}");
    assert_eq!(line_json["fields"]["code"], "202", "{line_json}");
}

#[test]
fn text_log_lines_have_the_request_and_job_ids() {
    let (cluster, job) = cluster_with_logged_request("text");
    let line = wait_for("the request's log line", || {
        let log = cluster.log(0);
        log.lines().find(|line| line.contains("id=\"called-so\"")).map(str::to_owned).ok_or(log)
    });
    assert!(line.contains(&format!("job={job}")) && line.contains("202"), "{line}");
}
