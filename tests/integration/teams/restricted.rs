//! Tokens for actions and the tokens of jobs read only their own jobs, even within their team.

#![cfg(all_tests)]

use serde_json::{Value, json};

use super::isolation::{Caller, fill};
use super::routes::{Class, classify, jobs_file};
use super::{User, assert_refused, cluster, start_worker};
use crate::support::document::Document;
use crate::support::program::under_test;
use crate::support::{Cluster, http, text, wait_for};

const HIDDEN_ID: &str = "00000000-0000-0000-0000-000000000000";

/// The operations that return a job, or a part of it, for its id.
const READS: [&str; 6] =
    ["GetJob", "GetJobLogs", "GetRun", "ListJobAttempts", "ListJobs", "WaitJobs"];

/// Starts a job of the team `amber` that keeps running, and returns its token. `rights` is a line of its action.
fn job_token<'a>(cluster: &'a Cluster, rights: &str) -> User<'a> {
    // Capital letters keep the token from being masked.
    cluster.apply(&format!(
        "set = 'tell'\nteam = 'amber'\n[actions.tell]\n{rights}\n\
         shell = 'echo $STINT_TOKEN | tr a-z A-Z; exec sleep 600'"
    ));
    let id = cluster.submit(0, r#"{"action":"tell"}"#);
    let token = wait_for("the job's token", || {
        let lines = cluster.get_json(0, &format!("/api/v0/jobs/{id}/logs"));
        lines[0]["data"].as_str().map(str::to_lowercase).ok_or(lines)
    });
    User { cluster, token }
}

/// Submits two jobs under one idempotency key, and returns the id of the first.
fn submit_pair_with_key(user: &User<'_>, action: &str) -> String {
    let url = format!("http://{}/api/v0/jobs/batch", user.cluster.replicas[0].address);
    let request = http::agent().post(url).header("Authorization", format!("Bearer {}", user.token));
    let request = request.header("Content-Type", "application/json").header("Idempotency-Key", "k");
    let batch = json!({"jobs": [{"action": action}, {"action": action}]});
    let response = http::read(request.send(batch.to_string()).expect("no response"));
    text(&response.expect("no response").json()["jobs"][0]["id"]).to_owned()
}

fn partners(cluster: &Cluster) -> [User<'_>; 2] {
    ["ann", "bob"].map(|name| User::with_options(cluster, name, &["--action", "invoice"]))
}

#[test]
fn no_operation_reaches_the_jobs_of_another_user() {
    let cluster = cluster();
    let worker = start_worker(&cluster, "amber");
    let of = fill(&cluster, "amber", worker.id());
    let private = [&of.finished, &of.waiting, &of.run, &of.cron, "amber-output"];
    let actions = ["--action", "amber-task", "--action", "amber-flow"];
    // The user `admin` has submitted the team's jobs, so its token shows that the requests are valid.
    let [owner, stranger] =
        ["admin", "ci"].map(|name| Caller::of(User::with_options(&cluster, name, &actions), "", 0));
    let job = Caller::of(job_token(&cluster, "children = true"), "", 0);
    for operation in Document::fetch(&cluster.replicas[0].address).operations {
        let name = operation.name.as_str();
        let mut requests = match classify(name, &of).expect("routes.rs has no class") {
            Class::Named(requests) | Class::Filtered(requests) => requests,
            Class::Neutral(request) => vec![request],
            Class::Cluster => vec![json!({})],
        };
        match name {
            "ListJobs" => requests.push(json!({"parent": of.run})),
            "GetJob" => requests.push(json!({"id": of.finished[..4]})),
            _ => {}
        }
        if READS.contains(&name) {
            let answers = requests.iter().flat_map(|request| owner.send(&operation, request));
            let mut found = answers.filter(|it| {
                it.status == 200
                    && it.text.contains(if name == "GetJobLogs" { "amber-output" } else { "202" })
            });
            assert!(found.nth(1).is_some(), "{name} shows the owner nothing");
        }
        for (request, caller) in requests.iter().flat_map(|it| [(it, &stranger), (it, &job)]) {
            for answer in caller.send(&operation, request) {
                let is_new = |word: &&&str| !request.to_string().contains(**word);
                let leak = private.iter().filter(is_new).find(|word| answer.text.contains(**word));
                assert_eq!(leak, None, "{name} {request}: {answer:?}");
                let is_allowed = ["SubmitJob", "SubmitJobs", "GetCaller"].contains(&name)
                    || name == "WaitJobs" && !answer.text.contains("amber")
                    // The prefix may also match a job of the caller.
                    || request["id"] == of.finished[..4];
                assert!(is_allowed || [403, 404].contains(&answer.status), "{name}: {answer:?}");
            }
        }
    }
}

#[test]
fn a_prefix_matches_only_the_jobs_of_the_user() {
    let cluster = cluster();
    cluster.apply("actions.invoice.shell = 'true'");
    let [ann, bob] = partners(&cluster);
    // The ids of a batch with a key share their first eight digits.
    let path = format!("/jobs/{}", &submit_pair_with_key(&ann, "invoice")[..8]);

    assert!(ann.get(&path).body.contains("matches both"));
    assert_eq!(bob.get(&path).error_code(), "NO_SUCH_JOB");
}

#[test]
fn a_submission_names_no_job_of_another_user() {
    let cluster = cluster();
    let worker = start_worker(&cluster, "amber");
    let capacity = format!("/api/v0/workers/{}/capacity", worker.id());
    cluster.assert_post(0, &capacity, r#"{"capacityMap":{"scan":1}}"#, 202);
    cluster.apply("set = 'bills'\nteam = 'amber'\nactions.invoice.shell = 'exec sleep 600'");
    let [ann, bob] = partners(&cluster);
    let keyed = json!({"action": "invoice", "uniqueKey": "may"});
    let queued = json!({"action": "invoice", "capacityMap": {"scan": 1}});
    let first = json!({"action": "invoice", "uniqueKey": "may", "capacityMap": {"scan": 1},
        "parameters": {"iban": "private"}});
    let id = text(&ann.post("/jobs", &first).json()["id"]).to_owned();
    cluster.wait_for_status(0, &id, "running");
    let job = job_token(&cluster, "children = true");

    let batch = json!({"jobs": [keyed]});
    for (path, request) in [("/jobs", &keyed), ("/jobs/batch", &batch), ("/jobs", &queued)] {
        assert!(ann.post(path, request).body.contains(&id), "{request}");
        for response in [&bob, &job].map(|user| user.post(path, request)) {
            assert_eq!(response.status, 202, "{response:?}");
            for word in [&id, "private", "\"ann\""] {
                assert!(!response.body.contains(word), "{word} in {response:?}");
            }
        }
    }
    assert_eq!(bob.post("/jobs", &keyed).json()["id"], HIDDEN_ID);
    assert!(bob.get(&format!("/jobs/{HIDDEN_ID}")).body.contains("unique key is not yours"));
    let after = json!({"action": "invoice", "after": [id]});
    assert_eq!([&ann, &bob].map(|user| user.post("/jobs", &after).status), [202, 404]);
    let support = User::with_options(&cluster, "eve", &["--role", "viewer", "--action", "invoice"]);
    assert_eq!(support.post("/jobs", &keyed).json()["id"], id, "a viewer may read the job");
}

#[test]
fn a_user_reads_what_its_job_leads_to() {
    let cluster = cluster();
    let _worker = start_worker(&cluster, "amber");
    let submit = format!("{} job submit", under_test().display());
    cluster.apply(&format!(
        "set = 'bills'\nteam = 'amber'\nactions.child.shell = 'true'\nactions.later.shell = 'true'\n\
         [actions.invoice]\nchildren = true\nsubmits = ['later']\nretries = 1\nbackoff = '1s'\n\
         shell = '{submit} child -p n=$STINT_RETRIES_LEFT && {submit} later && [ $STINT_RETRIES_LEFT = 0 ]'"
    ));
    let actions = ["--action", "invoice", "--action", "child", "--action", "later"];
    let [ann, bob] = ["ann", "bob"].map(|name| User::with_options(&cluster, name, &actions));
    let failed = cluster.wait_for_status(0, &ann.submit("invoice"), "error");
    let retry = text(&failed["retriedByID"]);
    cluster.wait_for_status(0, retry, "done");
    let canceled = ann.post("/jobs", &json!({"action": "child", "delay": "1h"})).json();
    for (operation, status) in [("cancel", 204), ("retry", 202)] {
        let path = format!("/api/v0/jobs/{}/{operation}", text(&canceled["id"]));
        cluster.assert_post(0, &path, "", status);
    }

    let jobs = cluster.list(0, "").expect("no list");
    assert_eq!(jobs.len(), 8, "{jobs:?}");
    for job in jobs {
        let path = format!("/jobs/{}", text(&job["id"]));
        assert_eq!([&ann, &bob].map(|user| user.get(&path).status), [200, 404], "{job}");
    }
}

#[test]
fn a_job_cannot_probe_for_idempotency_keys() {
    let cluster = cluster();
    let _worker = start_worker(&cluster, "amber");
    let job = job_token(&cluster, "children = true");
    let used =
        &submit_pair_with_key(&User::with_options(&cluster, "ann", &["--role=operator"]), "noop");
    let unused = format!("{}000000000000", &used[..24]);

    let [of_used, of_unused] = [used, &unused].map(|id| {
        let response = job.get(&format!("/jobs/{id}"));
        (response.status, response.json()["errors"].to_string().replace(id, ""))
    });

    assert_eq!(of_used, of_unused);
}

#[test]
fn a_restricted_token_cannot_imitate_a_notification() {
    let cluster = cluster();
    let _worker = start_worker(&cluster, "amber");
    cluster.apply(&jobs_file("amber"));
    cluster.wait_for_status(0, &cluster.submit(0, r#"{"action":"amber-task"}"#), "error");
    let real = cluster.list(0, "action=amber-page").expect("no list").remove(0);
    let mut parameters = real["parameters"].clone();
    // A default can supply any of the parameters.
    let kind = parameters.as_object_mut().and_then(|all| all.remove("kind"));
    let config = json!({"action": "amber-page", "parameters": {"kind": kind}}).to_string();
    assert!(cluster.post(0, "/api/v0/action_configs", &config).is_ok_and(|it| it.status < 300));
    let imitation = json!({"action": "amber-page", "parameters": parameters});
    let ordinary = json!({"action": "amber-page", "parameters": {"job": parameters["job"]}});

    let hook = User::with_options(&cluster, "ci", &["--action", "amber-page"]);
    for user in [hook, job_token(&cluster, "submits = ['amber-page']")] {
        let statuses = |job: &Value| {
            [user.post("/jobs", job), user.post("/jobs/batch", &json!({"jobs": [job]}))]
                .map(|response| response.status)
        };
        assert_eq!((statuses(&imitation), statuses(&ordinary)), ([403; 2], [202; 2]));
    }
}

#[test]
fn a_refused_file_names_nothing_outside_the_team() {
    let cluster = cluster();
    let admin = User::of_team(&cluster, "amber", "admin");
    let tables = [
        "[calendars.days]\ndates = ['2090-01-01']\n",
        "[limits.slots]\nmax_running = 1\n",
        "[actions.step]\nshell = 'true'\n",
        "[actions.page]\nshell = 'true'\n",
    ];
    let whole = format!("set = 'mine'\n{}", tables.concat());
    admin.apply(&whole, &[]).assert_code(0);
    cluster.apply(
        "set = 'private-set'\nnotifiers.private-pager.action = 'page'\nactions.private-flow.steps.one.action = 'step'\n\
         [actions.private-task]\nshell = 'true'\nuses = 'slots'\n\
         [[actions.private-task.schedules]]\nschedule = '@yearly'\nexcept = ['days']",
    );

    let pruned = tables.map(|table| whole.replace(table, ""));
    for file in pruned.into_iter().chain([format!("{whole}only_declared = true")]) {
        let run = admin.apply(&file, &["--prune"]);
        assert_refused(&run, "outside the team");
        assert!(!run.err.contains("private"), "{run:?}");
        assert_refused(&cluster.try_apply(&file, &["--prune", "--yes"]), "private");
    }
}

#[test]
fn a_token_for_a_workflow_cannot_pass_its_gates() {
    let cluster = cluster();
    cluster.wait_for_newest_level();
    cluster.apply(
        "[actions.order.steps]\nreview.approval = {}\npaid = { approval = {}, after = 'review' }\n\
         ship = { action = 'noop', parameters = { amount = '{result:paid.amount}' } }",
    );
    let [shop, other, bank] = [("shop", "order"), ("other", "order"), ("bank", "order.paid")]
        .map(|(name, action)| User::with_options(&cluster, name, &["--action", action]));
    let runs = [shop.submit("order"), shop.submit("order")];
    let approve = |user: &User<'_>, run: &str, step: &str| {
        user.post(
            &format!("/jobs/{run}/approve"),
            &json!({"step": step, "result": r#"{"amount":12}"#}),
        )
        .status
    };
    for (user, step) in [(&shop, "review"), (&bank, "review"), (&other, "review"), (&other, "paid")]
    {
        assert_ne!(approve(user, &runs[0], step), 200, "{step}");
    }
    let without_result = shop.post(&format!("/jobs/{}/approve", runs[0]), &json!({"step": "paid"}));
    assert_eq!([without_result.status, approve(&shop, &runs[0], "paid")], [400, 200]);
    bank.stint(&["job", "approve", &runs[1], "--step", "paid", "--result", r#"{"amount":12}"#])
        .assert_code(0);
    for run in &runs {
        assert_eq!(approve(&bank, run, "paid"), 409);
        // A repeated event does not pass the gate that is waiting.
        assert_ne!(cluster.stint(&["job", "approve", run, "--result", "{}"]).code, Some(0));
        cluster.stint_ok(&["job", "approve", run, "--step", "review"]);
        let steps = cluster.list(0, &format!("parent={run}&action=noop")).expect("no list");
        assert_eq!(steps[0]["parameters"]["amount"], "12");
    }
}
