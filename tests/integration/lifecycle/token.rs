//! The scope and lifetime of a run's token.

use std::fs;
use std::path::Path;

use serde_json::json;

use crate::support::http::{self, Response};
use crate::support::{Cluster, Options, wait_for};

/// Starts a cluster whose action `tell` writes its token to a file named after the job, and keeps running.
fn cluster(dir: &Path, requires_token: bool) -> Cluster {
    let dir = dir.display();
    let actions = format!(
        "[actions.tell]\nchildren = true\ncommand = [\"sh\", \"-c\", '''
echo $STINT_TOKEN > {dir}/$STINT_JOB_ID.new && mv {dir}/$STINT_JOB_ID.new {dir}/$STINT_JOB_ID
exec sleep 600
''']\n\n[actions.mute]\ncommand = [\"sh\", \"-c\", \"echo $STINT_TOKEN; echo $STINT_ADDRESS\"]\n"
    );
    let actions = Box::leak(actions.into_boxed_str());
    Cluster::start(&Options {
        actions,
        requires_token,
        capacity: "{ scan = 1 }",
        ..Options::default()
    })
}

/// Waits for the token of a job's run.
fn token(dir: &Path, job: &str) -> String {
    let text = wait_for("the token of a run", || fs::read_to_string(dir.join(job)));
    text.trim().to_owned()
}

fn send(cluster: &Cluster, i: usize, token: &str, method: &str, path: &str) -> Response {
    let bearer = format!("Bearer {token}");
    let body = (method == "POST").then_some(r#"{"action":"tell"}"#);
    let path = format!("/api/v0{path}");
    let outcome = http::request(&cluster.replicas[i].address, method, &path, Some(&bearer), body);
    outcome.expect("request failed")
}

#[test]
fn run_token_is_limited_to_its_descendants() {
    let dir = tempfile::tempdir().expect("no temp dir");
    for requires_token in [false, true] {
        let cluster = cluster(dir.path(), requires_token);
        let parent = cluster.submit(0, r#"{"action":"tell"}"#);
        let other_job = cluster.submit(0, r#"{"action":"sleep"}"#);
        let parent_token = token(dir.path(), &parent);
        let response = send(&cluster, 1, &parent_token, "POST", "/jobs");
        assert_eq!(response.status, 202, "{response:?}");
        assert_eq!(response.json()["parentID"], parent.as_str(), "{response:?}");
        let child = response.json()["id"].as_str().expect("no ID").to_owned();
        let child_token = token(dir.path(), &child);
        let response = send(&cluster, 1, &child_token, "POST", "/jobs");
        let grandchild = response.json()["id"].as_str().expect("no ID").to_owned();
        for (token, method, path, expected) in [
            (&parent_token, "GET", format!("/jobs/{parent}"), 200),
            (&parent_token, "GET", format!("/jobs/{child}/logs"), 200),
            (&parent_token, "GET", format!("/jobs/{grandchild}"), 200),
            (&parent_token, "GET", format!("/jobs/{other_job}"), 403),
            (&parent_token, "POST", format!("/jobs/{other_job}/cancel"), 403),
            (&parent_token, "POST", format!("/jobs/{parent}/cancel"), 403),
            (&parent_token, "DELETE", format!("/jobs/{child}"), 403),
            (&parent_token, "GET", "/jobs".to_owned(), 403),
            (&parent_token, "GET", format!("/jobs?parent={parent}"), 200),
            (&parent_token, "GET", format!("/jobs?parent={child}"), 200),
            (&parent_token, "GET", format!("/jobs?parent={other_job}"), 403),
            (&child_token, "GET", format!("/jobs?parent={parent}"), 403),
            (&parent_token, "GET", "/workers".to_owned(), 403),
            (&parent_token, "POST", "/meta/settings".to_owned(), 403),
            (&child_token, "GET", format!("/jobs/{parent}"), 403),
            (&child_token, "POST", format!("/jobs/{child}/cancel"), 403),
            (&parent_token, "POST", format!("/jobs/{grandchild}/cancel"), 204),
        ] {
            let response = send(&cluster, 2, token, method, &path);
            assert_eq!(response.status, expected, "{method} {path}: {response:?}");
        }
        let mute = cluster.run_job(0, r#"{"action":"mute"}"#);
        assert_eq!(super::output_lines(&cluster, 0, &mute), ["", ""], "other actions get no token");
    }
}

#[cfg(all_tests)]
#[test]
fn run_token_expires_with_its_run() {
    let dir = tempfile::tempdir().expect("no temp dir");
    let mut cluster = cluster(dir.path(), false);
    let ids: Vec<_> = (0..2).map(|_| cluster.submit(0, r#"{"action":"tell"}"#)).collect();
    let tokens: Vec<_> = ids.iter().map(|id| token(dir.path(), id)).collect();
    let submit =
        |cluster: &Cluster, i: usize, token: &str| send(cluster, i, token, "POST", "/jobs");
    // Cancel the first job.
    cluster.post(0, &format!("/api/v0/jobs/{}/cancel", ids[0]), "").expect("request failed");
    cluster.wait_for_finish(0, &ids[0]);
    for i in 0..3 {
        let response = submit(&cluster, i, &tokens[0]);
        assert_eq!((response.status, response.error_code().as_str()), (401, "NOT_AUTHENTICATED"));
    }
    // Pause the second job's worker, so that it loses its lease.
    let frozen = cluster.replica_running(&cluster.job(0, &ids[1]));
    let other = (frozen + 1) % 3;
    assert_eq!(
        submit(&cluster, other, &tokens[1]).status,
        202,
        "the token is valid while the lease lasts"
    );
    fs::remove_file(dir.path().join(&ids[1])).expect("I/O error");
    cluster.pause(frozen);
    let next = token(dir.path(), &ids[1]);
    assert_ne!(next, tokens[1], "the next run should get a new token");
    assert_eq!(submit(&cluster, other, &tokens[1]).status, 401);
    assert_eq!(submit(&cluster, other, &next).status, 202);
    cluster.kill(frozen);
}

#[cfg(all_tests)]
#[test]
fn run_token_reveals_nothing_about_other_jobs() {
    let dir = tempfile::tempdir().expect("no temp dir");
    let cluster = cluster(dir.path(), true);
    let parent = cluster.submit(0, r#"{"action":"tell"}"#);
    let bearer = format!("Bearer {}", token(dir.path(), &parent));
    let send = |method: &str, path: &str, body: Option<&str>| {
        http::request(&cluster.replicas[0].address, method, path, Some(&bearer), body)
            .expect("request failed")
    };
    // These take all capacity. Their idempotency keys give them ids with unrelated prefixes.
    let other_users_jobs = ["a", "b", "c"].map(|key| {
        let job = json!({"action": "sleep", "uniqueKey": key, "capacityMap": {"scan": 1},
            "parameters": {"seconds": "600", "card": "private"}, "idempotencyKey": key});
        let batch = json!({"jobs": [job]}).to_string();
        let response =
            cluster.post(0, "/api/v0/jobs/batch", &batch).expect("request failed").json();
        let id = response["jobs"][0]["id"].as_str().expect("no ID").to_owned();
        cluster.wait_for_status(0, &id, "running");
        id
    });
    let waiting = r#"{"action":"sleep","uniqueKey":"own","capacityMap":{"scan":1}}"#;
    let child = send("POST", "/api/v0/jobs", Some(waiting));
    let child_id = child.json()["id"].as_str().expect("no ID").to_owned();
    assert_eq!(child.json()["waitDetail"]["kind"], "capacity_in_use", "{child:?}");
    assert_eq!(send("POST", "/api/v0/jobs", Some(waiting)).json()["id"], child_id.as_str());

    let duplicate = r#"{"action":"sleep","uniqueKey":"a"}"#;
    let single = send("POST", "/api/v0/jobs", Some(duplicate));
    assert_eq!(single.json()["existing"], true, "{single:?}");
    let unrelated = cluster.submit(0, r#"{"action":"noop"}"#);
    let get = |id: &str| send("GET", &format!("/api/v0/jobs/{id}"), None);
    for (response, status) in [
        (send("GET", "/metrics", None), 403),
        (send("POST", "/api/v0/jobs/batch", Some(&format!(r#"{{"jobs":[{duplicate}]}}"#))), 202),
        (get(single.json()["id"].as_str().expect("no ID")), 403),
        (get(&other_users_jobs[0][..8]), 403),
        (get(&unrelated[..4]), 403),
        (get(&child_id[..34]), 200),
        (single, 202),
        (child, 202),
    ] {
        assert_eq!(response.status, status, "{response:?}");
        for secret in other_users_jobs.iter().map(String::as_str).chain([&unrelated, "private"]) {
            assert!(!response.body.contains(secret), "{secret} in {response:?}");
        }
    }
}
