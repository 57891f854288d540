//! Submissions that replace the waiting job of their unique key.

use serde_json::{Value, json};

use crate::integration::actions::scripts::wait_for_finish;
use crate::support::{Cluster, Options, http, text};

fn edit(revision: &str, delay_max: &str) -> Value {
    json!({"action": "index", "parameters": {"revision": revision}, "uniqueKey": "doc", "uniqueReplace": true,
        "delay": "1h", "delayMax": delay_max})
}

fn start() -> Cluster {
    let cluster =
        Cluster::start(&Options { worker: "declared_actions = true", ..Options::one_replica() });
    cluster.wait_for_newest_level();
    cluster.apply("actions.index.shell = 'echo $STINT_PARAM_REVISION'");
    cluster
}

#[test]
fn the_last_submission_wins_over_late_repeats() {
    let cluster = start();
    let send = |key: &str| {
        let body = edit(key, "").to_string();
        let response =
            http::submit_with_key(&cluster.replicas[0].address, key, &body).expect("no response");
        assert_eq!(response.status, 202, "{response:?}");
        text(&response.json()["id"]).to_owned()
    };
    let id = send("1");
    assert_eq!(send("2"), id);
    let batch = json!({"jobs": [edit("3", ""), edit("4", "")]}).to_string();
    let answers = cluster.assert_post(0, "/api/v0/jobs/batch", &batch, 202).json();
    assert_eq!(answers["jobs"][1], json!({"id": id, "existing": true}));
    assert_eq!([send("1"), send("2")], [id.as_str(); 2]);
    assert_eq!(cluster.job(0, &id)["parameters"]["revision"], "4");

    let flush =
        "job submit index -p revision=5 --unique doc --unique-replace --delay 1h --delay-max 0s";
    cluster.stint_ok(&flush.split(' ').collect::<Vec<_>>());
    assert_eq!(wait_for_finish(&cluster, &id).out, ["5"]);
    assert_eq!([send("1"), send("2")], [id.as_str(); 2]);
    assert_eq!(cluster.list(0, "action=index").expect("no list").len(), 1);
}

#[test]
#[cfg(all_tests)]
fn the_submission_of_a_failing_job_survives_it() {
    let cluster = start();
    let submit = format!(
        "{} job submit index -p revision=$STINT_PARAM_REVISION --unique doc --unique-replace --delay 1h; exit 1",
        crate::support::program::STINT
    );
    cluster.apply(&format!("[actions.edit]\nchildren = true\nshell = '{submit}'"));
    for revision in ["1", "2"] {
        let id = cluster.submit(
            0,
            &json!({"action": "edit", "parameters": {"revision": revision}}).to_string(),
        );
        cluster.wait_for_status(0, &id, "error");
    }
    let jobs = cluster.list(0, "action=index").expect("no list");
    let found: Vec<_> = jobs
        .iter()
        .map(|job| (text(&job["status"]), text(&job["parameters"]["revision"])))
        .collect();
    assert_eq!(found, [("waiting", "2")]);
}
