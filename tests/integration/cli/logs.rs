//! Times of output lines, and searches in output.

use crate::support::{Cluster, Options};

/// Runs a job and a workflow, and returns the job's id.
fn with_output() -> (Cluster, String) {
    let cluster =
        Cluster::start(&Options { worker: "declared_actions = true", ..Options::one_replica() });
    cluster.wait_for_newest_level();
    cluster.apply("actions.say.shell = 'echo order 17; echo done'\nactions.flow.steps.one.shell = 'echo order 18'");
    let id = cluster.run_job(0, r#"{"action": "say"}"#);
    cluster.run_job(0, r#"{"action": "flow"}"#);
    (cluster, id)
}

#[cfg(all_tests)]
#[test]
fn lines_have_times_only_on_request() {
    let (cluster, id) = with_output();
    let time = |text: Option<&str>| {
        let at: stint_client::Timestamp = text.expect("no time").parse().expect("invalid time");
        (at.seconds, at.nanos)
    };
    let printed = cluster.stint_ok(&["job", "logs", &id, "--timestamps"]).out;
    let at = time(printed.split_once(" order 17\n").map(|(at, _)| at));
    let attempt = &cluster.job(0, &id)["attempts"][0];
    assert!(
        (time(attempt["startedAt"].as_str())..=time(attempt["endedAt"].as_str())).contains(&at)
    );
    let first = |query| cluster.get_json(0, &format!("/api/v0/jobs/{id}/logs{query}"))[0].clone();
    assert_eq!(time(first("?timestamps=true")["at"].as_str()), at);
    assert_eq!(first("").get("at"), None);
}

#[test]
fn a_search_prints_each_matching_line_once() {
    let (cluster, id) = with_output();
    let search =
        |more: &[&str]| cluster.stint(&[&["job", "logs", r"--grep=order \d+"], more].concat());
    assert_eq!(search(&[]).assert_code(0).out.lines().count(), 2);
    assert_eq!(search(&["--action=say"]).out, format!("{id} say | order 17\n"));
    assert!(search(&["--action=flow"]).out.ends_with(" flow.one | order 18\n"));
    assert_eq!(search(&[&id]).out, "order 17\n");
    assert!(search(&["--jobs=1"]).err.contains("raise --jobs"));
    search(&["--status=error"]).assert_code(1);
    search(&[&id, "--action=say"]).assert_code(2);
}
