//! The resources that only real replicas and workers have: disk, memory, history and the catalog of actions.

use serde_json::{Value, json};
use stint_core::{Quota, TeamReserve};

use super::{TEAMS, User, assert_refused, cluster, start_worker};
use crate::support::remote::RemoteWorker;
use crate::support::{Cluster, text, wait_for};

/// Starts a cluster in which each team has a worker and an action of its own name. `cobalt` has these quotas.
fn with_quotas(quotas: &str) -> (Cluster, [RemoteWorker; 2]) {
    let cluster = cluster();
    cluster.apply(&format!("{TEAMS}quotas = {{ {quotas} }}"));
    let workers = ["amber", "cobalt"].map(|team| {
        cluster.apply(&format!(
            "set = '{team}'\nteam = '{team}'\n[actions.{team}]\nshell = 'seq ${{STINT_PARAM_N:-1}}'"
        ));
        start_worker(&cluster, team)
    });
    (cluster, workers)
}

fn run(cluster: &Cluster, action: &str, parameters: &Value) -> String {
    cluster.run_job(0, &json!({"action": action, "parameters": parameters}).to_string())
}

#[cfg(all_tests)]
#[test]
fn full_storage_stops_only_its_team_until_it_deletes() {
    let (mut cluster, _workers) = with_quotas("storage_bytes = '64KiB'");
    let chatty = run(&cluster, "cobalt", &json!({"n": "20000", "pad": "x".repeat(70_000)}));
    let output = cluster.get(0, &format!("/api/v0/jobs/{chatty}/logs?limit=0")).unwrap().body;
    assert!(output.contains("quota storage_bytes"), "{output}");
    cluster.stop(0);
    cluster.spawn(0);
    cluster.wait_until_ready(0);
    let user = User::of_team(&cluster, "cobalt", "operator");
    assert_refused(&user.stint(&["job", "submit", "cobalt"]), "quota storage_bytes");
    let is_warned = |user: &User<'_>| user.get("/attention").body.contains("quota storage_bytes");
    assert!(is_warned(&user));
    assert!(!is_warned(&User::of_team(&cluster, "amber", "viewer")));
    for action in ["cobalt", "amber"] {
        let cron = json!({"action": action, "schedule": "@every 1s"});
        cluster.assert_post(0, "/api/v0/crons", &cron.to_string(), 202);
    }
    let count =
        |action: &str| cluster.list(0, &format!("action={action}&status=done")).unwrap().len();
    wait_for("two ticks of the other team", || (count("amber") >= 2).then_some(()).ok_or("fewer"));
    assert_eq!(count("cobalt"), 1);
    let other = run(&cluster, "amber", &json!({"n": "20000"}));
    assert_eq!(cluster.job(0, &other)["lineCount"], 20_000);
    assert_eq!(user.stint(&["job", "delete", &chatty]).code, Some(0));
    wait_for("ticks after the deletion", || (count("cobalt") >= 2).then_some(()).ok_or("fewer"));
}

#[test]
fn status_shows_the_quota_that_a_refusal_names() {
    let (cluster, _workers) = with_quotas("memory_bytes = '1KiB', actions = 1");
    let admin = User::of_team(&cluster, "cobalt", "admin");
    let later = json!({"action": "cobalt", "scheduledAt": "2090-01-01T00:00:00Z"});
    assert_eq!(admin.post("/jobs", &later).status, 202);
    let refused = admin.post("/jobs", &later);
    assert!(refused.status == 429 && refused.body.contains("quota memory_bytes"), "{refused:?}");
    for options in [&["--dry-run"][..], &[]] {
        assert_refused(
            &admin.apply("set = 'more'\n[actions.more]\nshell = 'true'", options),
            "quota actions (2 of 1)",
        );
    }
    run(&cluster, "amber", &json!({}));
    let status = admin.stint(&["team", "status"]).out;
    let full = status.lines().filter(|line| line.contains("full"));
    assert_eq!(
        full.filter_map(|line| line.split_whitespace().nth(1)).collect::<Vec<_>>(),
        ["memory_bytes", "actions"]
    );
    let page = include_str!("../../../docs/reference/teams.md");
    for name in
        Quota::ALL.map(Quota::name).into_iter().chain(TeamReserve::ALL.map(TeamReserve::name))
    {
        assert!(status.contains(name) && page.contains(&format!("`{name}`")), "{name}: {status}");
    }
    assert_refused(&admin.stint(&["team", "status", "amber"]), "no such team");
}

#[cfg(all_tests)]
#[test]
fn a_busy_team_does_not_evict_the_history_of_another() {
    let (cluster, _workers) = with_quotas("");
    let compact = |settings: &str| {
        cluster.assert_post(0, "/api/v0/meta/settings", settings, 202);
        cluster.run_job(0, r#"{"action":"onlinegc_joblogs"}"#);
    };
    let kept = |action: &str| -> Vec<_> {
        let jobs = cluster.list(0, &format!("action={action}")).unwrap();
        jobs.iter().rev().map(|job| text(&job["id"]).to_owned()).collect()
    };
    let mut quiet = Vec::new();
    // The quiet team reaches its reserve of two jobs in the second round, and exceeds it in the third.
    for _ in 0..3 {
        quiet.push(run(&cluster, "amber", &json!({})));
        for _ in 0..7 {
            run(&cluster, "cobalt", &json!({}));
        }
        compact(r#"{"jobHistoryCompactionEnabled":true,"jobHistoryToKeep":6}"#);
        assert_eq!(kept("amber"), quiet[quiet.len().saturating_sub(2)..]);
        assert!(kept("amber").len() + kept("cobalt").len() <= 6);
    }
    compact(r#"{"jobHistoryMaxAge":"1ms"}"#);
    assert_eq!(kept("amber"), [""; 0]);
}

#[cfg(all_tests)]
#[test]
fn a_worker_receives_actions_when_their_team_admits_it() {
    let (cluster, [amber, cobalt]) = with_quotas("");
    cluster.apply("set = 'cobalt'\n[actions.boxed]\ncontainer = { image = 'none' }");
    cobalt.wait_for_text("log", "boxed");
    cluster.apply("set = 'amber'\n[actions.later]\nshell = 'true'");
    run(&cluster, "later", &json!({}));
    assert!(!amber.read("log").contains("boxed"));
    cluster.apply(&TEAMS.replace("== cobalt", "== amber"));
    assert_eq!(cluster.job(0, &run(&cluster, "cobalt", &json!({})))["workerID"], amber.id());
}

#[cfg(all_tests)]
#[test]
fn full_storage_ends_retries() {
    let (cluster, _workers) = with_quotas("storage_bytes = '16KiB'");
    cluster.apply("set = 'cobalt'\n[actions.cobalt]\nshell = 'false'\nbackoff = '200ms'");
    let job =
        json!({"action": "cobalt", "retries": 1000, "parameters": {"pad": "x".repeat(20_000)}});
    cluster.assert_post(0, "/api/v0/jobs", &job.to_string(), 202);
    wait_for("a last attempt that names the quota", || {
        let newest = cluster.list(0, "action=cobalt").unwrap().remove(0);
        let output =
            cluster.get(0, &format!("/api/v0/jobs/{}/logs", text(&newest["id"]))).unwrap().body;
        (newest["status"] == "error" && output.contains("quota storage_bytes"))
            .then_some(())
            .ok_or(output)
    });
}

#[cfg(all_tests)]
#[test]
fn full_storage_holds_a_started_workflow() {
    let (cluster, _workers) = with_quotas("storage_bytes = '1KiB'");
    let steps =
        (1..60).map(|n| format!("steps.s{n} = {{ action = 'cobalt', after = ['s{}'] }}", n - 1));
    let file = "set = 'cobalt'\n[actions.cobalt]\nshell = 'sleep 0.5'\n[actions.chain]\nsteps.s0.action = 'cobalt'";
    cluster.apply(&format!("{file}\n{}", steps.collect::<Vec<_>>().join("\n")));
    let run = cluster.submit(0, r#"{"action":"chain"}"#);
    let held = wait_for("a step that names the quota", || {
        let steps = cluster.list(0, &format!("parent={run}&status=waiting")).unwrap();
        steps.into_iter().find(|it| it.to_string().contains("quota storage_bytes")).ok_or("none")
    });
    cluster.apply(TEAMS);
    cluster.wait_for_status(0, text(&held["id"]), "done");
}

#[cfg(all_tests)]
#[test]
fn full_storage_holds_a_started_backfill() {
    let (cluster, _workers) = with_quotas("");
    let set_quota = |size: &str| cluster.apply(&format!("{TEAMS}quotas.storage_bytes = '{size}'"));
    let count = || cluster.list(0, "action=cobalt&status=done").unwrap().len();
    let wait_for_jobs =
        |jobs| wait_for("the backfill's jobs", || (count() >= jobs).then_some(()).ok_or("fewer"));
    run(&cluster, "cobalt", &json!({}));
    let user = User::of_team(&cluster, "cobalt", "operator");
    cluster.assert_post(0, "/api/v0/crons", r#"{"action":"cobalt","schedule":"0 0 1 * *"}"#, 202);
    cluster.stint_ok(&["queue", "pause", "cobalt"]);
    cluster.stint_ok(&[
        "cron",
        "backfill",
        "cobalt",
        "--from",
        "2000-01-01",
        "--to",
        "2021-12-31",
        "--max-running",
        "8",
    ]);
    wait_for("the first ticks", || {
        cluster.list(0, "action=cobalt&status=waiting").unwrap().pop().ok_or("none")
    });
    set_quota("1KiB");
    wait_for("the measurement", || {
        user.get("/attention").body.find("quota storage_bytes").ok_or("no warning")
    });
    cluster.stint_ok(&["queue", "resume", "cobalt"]);
    wait_for_jobs(257);
    assert_eq!(cluster.list(0, "action=cobalt").unwrap().len(), 257);
    set_quota("1GiB");
    wait_for_jobs(265);
}

#[cfg(all_tests)]
#[test]
fn an_apply_retires_only_its_teams_warm_processes() {
    let cluster = cluster();
    cluster.apply(&TEAMS.replace("== cobalt", "== amber"));
    let _worker = start_worker(&cluster, "amber");
    let declare = |team: &str, action: &str| {
        cluster.apply(&format!(
            "set = '{action}'\nteam = '{team}'\n[actions.{action}]\nreuse = 9\n\
             shell = 'while echo job $((n += 1)); echo 0 >&0; read -r next; do :; done'"
        ));
        run(&cluster, action, &json!({}));
    };
    declare("amber", "warm");
    for (team, expected) in [("cobalt", "job 2"), ("amber", "job 1")] {
        declare(team, team);
        let job = run(&cluster, "warm", &json!({}));
        let output = cluster.get(0, &format!("/api/v0/jobs/{job}/logs")).unwrap().body;
        assert!(output.contains(expected), "{team}: {output}");
    }
}

#[cfg(all_tests)]
#[test]
fn the_audit_log_has_the_requests_of_teams() {
    let (cluster, _workers) = with_quotas("");
    let job = User::of_team(&cluster, "amber", "operator").submit("amber");
    assert!(cluster.get(0, "/api/v0/audit?user=operator").unwrap().body.contains(&job));
}

#[cfg(all_tests)]
#[test]
fn the_users_of_a_team_share_its_request_limit() {
    let mut cluster = cluster();
    let tokens = [("amber", "viewer"), ("amber", "admin"), ("cobalt", "viewer")]
        .map(|(team, role)| User::of_team(&cluster, team, role).token);
    cluster.stop(0);
    cluster.append_config(0, "\n[limits]\nrequests_per_second = 1\n");
    cluster.spawn(0);
    cluster.wait_until_ready(0);
    let [first, second, other] = tokens.map(|token| User { cluster: &cluster, token });
    for user in [second, first] {
        wait_for("a refusal that names the team", || {
            let body = user.get("/jobs").body;
            body.find("team amber: more than 1 requests").ok_or(body)
        });
    }
    assert_eq!(other.get("/jobs").status, 200);
}
