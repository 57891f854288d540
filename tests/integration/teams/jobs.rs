//! The jobs of teams on real workers: placement, children, notifications, keys and lists.

#![cfg(all_tests)]

use serde_json::{Value, json};

use super::routes::jobs_file;
use super::{User, cluster, start_worker};
use crate::support::program::under_test;
use crate::support::remote::RemoteWorker;
use crate::support::text;

#[test]
fn a_worker_cannot_label_itself_into_a_team() {
    let cluster = cluster();
    cluster.apply(&jobs_file("amber"));
    let config = "[worker]\ndeclared_actions = true\nlabels = { pool = 'amber' }\n";
    let impostor = RemoteWorker::new(&cluster, config).start(&cluster);
    let id = cluster.submit(0, r#"{"action":"amber-page"}"#);
    // The impostor takes a later job, so it has passed over the team's.
    cluster.apply("[actions.later]\nshell = 'true'\nwhere = 'pool == amber'");
    let later = cluster.run_job(0, r#"{"action":"later"}"#);
    assert_eq!(cluster.job(0, &later)["workerID"], impostor.id());
    assert_eq!(cluster.job(0, &id)["status"], "waiting");
    let invited = start_worker(&cluster, "amber");
    assert_eq!(cluster.wait_for_status(0, &id, "done")["workerID"], invited.id());
}

#[test]
fn a_job_submits_children_only_within_its_team() {
    let cluster = cluster();
    let _worker = start_worker(&cluster, "amber");
    for team in ["amber", "cobalt"] {
        cluster.apply(&jobs_file(team));
    }
    let submit = format!("{} job submit", under_test().display());
    let script = format!("{submit} amber-page && ! {submit} cobalt-page && ! {submit} noop");
    cluster.apply(&format!(
        "set = 'more'\nteam = 'amber'\n[actions.parent]\nchildren = true\nshell = '{script}'"
    ));
    let id = cluster.run_job(0, r#"{"action":"parent"}"#);
    let children = cluster.list(0, &format!("parent={id}")).expect("no list");
    assert_eq!(children.iter().map(|job| &job["action"]).collect::<Vec<_>>(), ["amber-page"]);
}

#[test]
fn an_imitated_notification_gets_no_foreign_output() {
    let cluster = cluster();
    let _workers = ["amber", "cobalt"].map(|team| start_worker(&cluster, team));
    cluster.apply(&jobs_file("cobalt"));
    cluster.apply(&jobs_file("amber").replace("shell = 'true'", "shell = 'env'"));
    let [own, foreign] = ["amber", "cobalt"].map(|team| {
        let id = cluster.submit(0, &json!({"action": format!("{team}-task")}).to_string());
        cluster.wait_for_status(0, &id, "error");
        id
    });
    let user = User::of_team(&cluster, "amber", "operator");
    let real = user.get("/jobs?action=amber-page").json()["jobs"][0].clone();
    let output_for = |id: &str| {
        let parameters = real["parameters"].to_string().replace(&own, id);
        let parameters: Value = serde_json::from_str(&parameters).expect("invalid JSON");
        let job =
            user.post("/jobs", &json!({"action": "amber-page", "parameters": parameters})).json();
        cluster.wait_for_status(0, text(&job["id"]), "done");
        user.get(&format!("/jobs/{}/logs", text(&job["id"]))).body
    };
    assert!(output_for(&own).contains("amber-output"));
    assert!(!output_for(&foreign).contains("cobalt-output"));
}

#[test]
fn users_of_one_name_in_two_teams_have_separate_keys() {
    let cluster = cluster();
    let ids = ["amber", "cobalt"].map(|team| {
        cluster.apply(&jobs_file(team));
        let action = format!("{team}-page");
        let submit = ["job", "submit", &action, "--idempotency-key", "nightly"];
        // A new token of the same team keeps its keys.
        let [first, again] = [(); 2].map(|()| {
            let user = User::of_team(&cluster, team, "operator");
            user.stint(&submit).assert_code(0);
            user.get("/jobs").json()["jobs"].clone()
        });
        assert_eq!((first.as_array().map(Vec::len), &first), (Some(1), &again));
        first[0]["id"].clone()
    });
    assert_ne!(ids[0], ids[1]);
}

#[test]
fn a_team_pages_through_its_actions_in_order() {
    let cluster = cluster();
    for team in ["amber", "cobalt"] {
        cluster.apply(&jobs_file(team));
    }
    let actions = ["amber-task", "cobalt-task", "amber-page", "amber-page", "cobalt-page"];
    for (number, action) in actions.iter().cycle().take(30).enumerate() {
        let id = cluster.submit(0, &json!({"action": action}).to_string());
        if number % 4 != 0 {
            cluster.assert_post(0, &format!("/api/v0/jobs/{id}/cancel"), "", 204);
        }
    }
    let user = User::of_team(&cluster, "amber", "viewer");
    for order in ["newest", "oldest"] {
        let mut expected = cluster.list(0, &format!("order={order}")).expect("no list");
        expected.retain(|job| text(&job["action"]).starts_with("amber"));
        let (mut found, mut after) = (Vec::new(), Some(String::new()));
        while let Some(cursor) = after.filter(|_| found.len() <= expected.len()) {
            let page = user.get(&format!("/jobs?limit=4&order={order}&after={cursor}")).json();
            found.extend(page["jobs"].as_array().expect("no jobs").iter().cloned());
            after = page["next"].as_str().map(str::to_owned);
        }
        assert_eq!((found.len(), found), (18, expected), "{order}");
    }
}

#[test]
fn a_job_follows_the_output_of_a_child_workflow() {
    let cluster = cluster();
    let _worker = start_worker(&cluster, "amber");
    let program = under_test();
    cluster.apply(&format!(
        "set = 'flows'\nteam = 'amber'\nactions.inner.steps.say.shell = 'echo from-step'\n\
         [actions.outer]\nchildren = true\nshell = '{} job submit inner --follow'",
        program.display()
    ));
    let user = User::of_team(&cluster, "amber", "operator");
    let run = user.stint(&["job", "submit", "outer", "--follow"]).assert_code(0);
    assert!(run.out.contains("from-step"), "{run:?}");
}
