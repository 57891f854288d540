//! A team's statistics, attention list and filters do not depend on what another team has.

#![cfg(all_tests)]

use serde_json::{Value, json};

use super::routes::jobs_file;
use super::{User, assert_refused, cluster, start_worker};
use crate::support::{http, text};

#[test]
fn statistics_count_only_the_jobs_of_the_team() {
    let cluster = cluster();
    let teams = [("amber", 1), ("cobalt", 2)].map(|(team, count)| {
        cluster.apply(&jobs_file(team));
        let user = User::of_team(&cluster, team, "operator");
        for _ in 0..count {
            let [id, _] = [(); 2].map(|()| user.submit(&format!("{team}-page")));
            user.stint(&["job", "cancel", &id]).assert_code(0);
        }
        (user, count)
    });
    // The first round finds the finished jobs in the write buffer, which a timeline request then flushes.
    for (user, count) in teams.iter().chain(&teams) {
        let jobs = user.get("/statistics").json()["jobs"].clone();
        assert!(jobs["waiting"] == *count && jobs["cancel"] == *count, "{count}: {jobs}");
        assert_eq!(user.get("/timeline").status, 200);
    }
}

#[test]
fn many_stuck_actions_do_not_hide_those_of_another_team() {
    let cluster = cluster();
    // The cluster's list examines the first 1,000 queues.
    let names: Vec<_> = (0..1_000).map(|number| format!("amber-{number}")).collect();
    let tables: Vec<_> =
        names.iter().map(|name| format!("actions.{name}.shell = 'true'")).collect();
    cluster.apply(&format!("set = 'many'\nteam = 'amber'\n{}", tables.join("\n")));
    cluster.apply(&jobs_file("cobalt"));
    let jobs: Value = names.iter().map(|name| json!({"action": name})).collect();
    let batch =
        User::of_team(&cluster, "amber", "operator").post("/jobs/batch", &json!({"jobs": jobs}));
    assert!(batch.status < 300, "{batch:?}");
    let user = User::of_team(&cluster, "cobalt", "operator");
    user.submit("cobalt-page");
    let attention = user.get("/attention").json();
    let mut items = attention["items"].as_array().expect("no items").iter();
    assert!(items.any(|item| item["action"] == "cobalt-page" && item["count"] == 1), "{attention}");
}

#[test]
fn a_host_name_means_only_the_workers_of_the_team() {
    let cluster = cluster();
    let _workers = ["amber", "cobalt"].map(|team| start_worker(&cluster, team));
    cluster.apply(&jobs_file("amber"));
    let id = cluster.run_job(0, r#"{"action":"amber-page"}"#);
    let path = format!("/jobs?worker={}", text(&cluster.job(0, &id)["workerHost"]));
    let everything = User::with_options(&cluster, "root", &["--role", "viewer"]).get(&path);
    assert!(everything.body.contains("matches both"), "{everything:?}");
    let own = User::of_team(&cluster, "amber", "viewer").get(&path);
    assert_eq!(own.json()["jobs"][0]["id"], id, "{own:?}");
}

#[test]
fn checks_and_notifiers_follow_their_set() {
    let cluster = cluster();
    let users = ["amber", "cobalt"].map(|team| User::of_team(&cluster, team, "viewer"));
    let counts = || {
        users.each_ref().map(|user| {
            let count =
                |kind: &str| user.get(&format!("/{kind}")).json()[kind].as_array().map(Vec::len);
            count("checks").zip(count("notifiers")).expect("not a list")
        })
    };
    let file = jobs_file("amber");
    cluster.apply(&file);
    assert_eq!(counts(), [(1, 1), (0, 0)]);
    cluster.apply(&file.replace("team = 'amber'", "team = 'cobalt'"));
    assert_eq!(counts(), [(0, 0), (1, 1)]);
    cluster.apply(&file.replace("team = 'amber'", "team = ''"));
    assert_eq!(counts(), [(0, 0), (0, 0)]);
}

#[test]
fn running_jobs_are_listed_beside_a_busier_team() {
    let cluster = cluster();
    let _workers = ["amber", "cobalt"].map(|team| start_worker(&cluster, team));
    let teams = [("amber", 1), ("cobalt", 3)].map(|(team, count)| {
        cluster
            .apply(&format!("set = '{team}'\nteam = '{team}'\nactions.{team}.shell = 'sleep 600'"));
        let user = User::of_team(&cluster, team, "operator");
        user.post("/jobs", &json!({"action": team, "scheduledAt": "2099-01-01T00:00:00Z"}));
        for _ in 0..count {
            cluster.wait_for_status(0, &user.submit(team), "running");
        }
        (user, count)
    });
    for (user, count) in &teams {
        for (path, list) in [("/jobs?running=true", "jobs"), ("/timeline", "attempts")] {
            let page = user.get(path).json();
            assert_eq!(page[list].as_array().map(Vec::len), Some(*count), "{page}");
        }
    }
}

#[test]
fn an_approval_belongs_to_the_team_of_its_workflow() {
    let cluster = cluster();
    let users = ["amber", "cobalt"].map(|team| User::of_team(&cluster, team, "operator"));
    let file = jobs_file("amber");
    cluster.apply(&file);
    let steps = users[0].get(&format!("/jobs/{}/steps", users[0].submit("amber-flow"))).json();
    let path = format!("/jobs/{}", text(&steps["steps"][0]["jobID"]));
    let statuses = || users.each_ref().map(|user| user.get(&path).status);
    assert_eq!(statuses(), [200, 404]);
    cluster.apply(&file.replace("team = 'amber'", "team = 'cobalt'"));
    assert_eq!(statuses(), [404, 200]);
    assert_eq!(users[1].post(&format!("{path}/approve"), &json!({})).status, 200);
}

#[test]
fn the_name_of_an_approval_cannot_be_taken() {
    let cluster = cluster();
    let approval = |flow: &str| format!("actions.{flow}.steps.review.approval = {{}}");
    let action = |flow: &str| format!("actions.'{flow}.review'.shell = 'true'");
    cluster.apply(&format!("set = 'own'\n{}\n{}", approval("a"), action("b")));
    cluster.apply(&format!("set = 'other'\nteam = 'cobalt'\n{}\n{}", approval("c"), action("d")));
    let admin = User::of_team(&cluster, "amber", "admin");
    for table in [action("a"), approval("b"), action("c"), approval("d")] {
        let refused = admin.apply(&format!("set = 'mine'\n{table}"), &[]);
        assert_refused(&refused, "name");
        assert!(!refused.err.contains("cobalt"), "{refused:?}");
    }
    admin.apply(&format!("set = 'mine'\n{}\n{}", approval("e"), action("f")), &[]).assert_code(0);
}

#[test]
fn a_watch_resumes_after_a_burst_of_another_team() {
    let cluster = cluster();
    let [quiet, busy] = ["amber", "cobalt"].map(|team| {
        cluster.apply(&jobs_file(team));
        User::of_team(&cluster, team, "admin")
    });
    let old = quiet.submit("amber-page");
    quiet.stint(&["job", "cancel", &old]).assert_code(0);
    let from = cluster.status(0)["appliedIndex"].as_u64().expect("no index") + 1;
    let new = quiet.submit("amber-page");
    assert_eq!(quiet.request("DELETE", &format!("/jobs/{old}"), None).status, 204);
    // The buffer of recent events holds at most 16 MiB.
    let job = json!({"action": "cobalt-page", "parameters": {"text": "x".repeat(50_000)}});
    for _ in 0..40 {
        let batch = busy.post("/jobs/batch", &json!({"jobs": vec![&job; 10]}));
        assert!(batch.status < 300, "{batch:?}");
    }
    let late = quiet.submit("amber-page");
    let watch = |user: &User<'_>| {
        let (path, bearer) =
            (format!("/api/v0/watch?from={from}"), format!("Bearer {}", user.token));
        http::request_lines(&cluster.replicas[0].address, "GET", &path, Some(&bearer), None, 4)
            .expect("request failed")
    };
    assert_eq!(watch(&busy).0, 410);
    let (status, lines) = watch(&quiet);
    assert_eq!(status, 200, "{lines:?}");
    let events = lines.iter().map(|line| {
        let event: Value = serde_json::from_str(line).expect("invalid JSON");
        json!([event["kind"], event["name"]])
    });
    let expected = json!([
        ["job_submitted", new],
        ["job_due", new],
        ["job_deleted", old],
        ["job_submitted", late]
    ]);
    assert_eq!(events.collect::<Value>(), expected);
}

#[test]
fn an_export_has_all_that_the_team_declared() {
    let cluster = cluster();
    let mail = "[notifiers.T-hook]\nwebhook = { url = 'http://127.0.0.1:9/' }\n";
    for team in ["amber", "cobalt"] {
        cluster.apply(&(jobs_file(team) + &mail.replace('T', team)));
    }
    let own = User::of_team(&cluster, "amber", "admin").stint(&["export"]);
    assert_eq!(own.out, cluster.stint_ok(&["export", "--set", "amber-set"]).out, "{own:?}");
}

#[test]
fn only_its_team_is_told_of_a_dead_worker() {
    let cluster = cluster();
    let mut worker = start_worker(&cluster, "amber");
    worker.kill();
    worker.wait_for_status(&cluster, "dead");
    let dead = ["amber", "cobalt"].map(|team| {
        let attention = User::of_team(&cluster, team, "viewer").get("/attention").json();
        let mut items = attention["items"].as_array().expect("no items").iter();
        items.any(|item| item["kind"] == "dead" && item["workerID"] == worker.id())
    });
    assert_eq!(dead, [true, false]);
}
