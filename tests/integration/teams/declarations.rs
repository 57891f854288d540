//! What a team's administrator can declare, and how a cluster administrator moves sets and names.

use serde_json::json;

use super::routes::jobs_file;
use super::{TEAMS, User, assert_refused, cluster, start_worker};

const TASK: &str = "set = 'mine'\n[actions.task]\nshell = 'true'\n";

#[test]
fn a_file_cannot_reach_beyond_its_team() {
    let cluster = cluster();
    cluster.apply(&jobs_file("cobalt"));
    cluster.apply("set = 'shared'\n[actions.reboot]\nshell = 'true'\n");
    let before = cluster.stint_ok(&["export"]).out;
    let admin = User::of_team(&cluster, "amber", "admin");
    let (taken, missing) = ("in use outside the team", "has no action");
    let foreign = "does not belong to the team \"amber\"";
    let schedule = "[[actions.task.schedules]]\nschedule = '@daily'\nexcept = ['cobalt-days']";
    for (more, expected) in [
        ("[actions.cobalt-task]\nshell = 'true'", taken),
        ("[actions.reboot]\nshell = 'true'", taken),
        ("[actions.cobalt-task]\nmax_running = 1", taken),
        ("[limits.cobalt-limit]\nmax_running = 1", taken),
        ("[calendars.cobalt-days]\ndates = ['2090-01-02']", taken),
        ("[checks.cobalt-check]\nexpect_every = '1h'", taken),
        ("[notifiers.cobalt-pager]\naction = 'task'", taken),
        ("[[actions.cobalt-page.schedules]]\nschedule = '@daily'", missing),
        ("[[actions.webhook.schedules]]\nschedule = '@daily'", missing),
        ("[action_configs.cobalt-task]\nparameters = { a = 'b' }", missing),
        ("[actions.flow.steps.one]\naction = 'cobalt-task'", missing),
        ("[actions.flow.steps.one]\naction = 'reboot'", missing),
        ("[notifiers.mine]\naction = 'cobalt-task'", missing),
        ("submits = ['cobalt-task']", missing),
        ("uses = 'cobalt-limit'", foreign),
        ("notify = { failure = 'cobalt-pager' }", foreign),
        (schedule, foreign),
        ("[teams.new]\nusers = ['root']", "a set without `team`"),
        ("[cluster]\ngrace = '1m'", "a set without `team`"),
    ] {
        assert_refused(&admin.apply(&format!("{TASK}{more}"), &["--take-over"]), expected);
    }
    for (text, expected) in [
        ("set = 'shared'", "does not belong to a team"),
        ("set = 'teams'\nteam = 'amber'", "does not belong to a team"),
        ("set = 'cobalt-set'\nteam = 'amber'", "does not belong to a team"),
        ("set = 'mine'\nteam = 'cobalt'", "needs `team ="),
        ("set = 'mine'\nteam = ''", "needs `team ="),
        ("defaults.time_zone = 'UTC'", "belongs to the cluster"),
    ] {
        assert_refused(&admin.apply(text, &["--prune"]), expected);
    }
    assert_eq!(cluster.stint_ok(&["export"]).out, before);
}

#[cfg(all_tests)]
#[test]
fn commands_stay_within_the_users_of_their_team() {
    let cluster = cluster();
    let teams = |keys: &str| format!("{TEAMS}[teams.etl]\n{keys}");
    cluster.apply(&teams("max_running = 1"));
    let admin = User::of_team(&cluster, "etl", "admin");
    assert_refused(&admin.apply(TASK, &[]), "has `workers` or `users`");
    cluster.apply(&teams("users = ['etl']"));
    for (keys, expected) in [
        ("", "`user` must be one of"),
        ("user = 'root'", "`user` must be one of"),
        ("user = 'etl'\ngroup = 'root'", "cannot use `group`"),
        ("user = 'etl'\ncontainer = { image = 'alpine', volumes = ['/srv:/srv'] }", "`volumes`"),
        ("user = 'etl'\ncontainer = { image = 'alpine', network = 'host' }", "`network`"),
        ("user = 'etl'\ncontainer = { image = 'alpine' }", "a numeric ID"),
        ("user = '0'\ncontainer = { image = 'alpine' }", "`user` must be one of"),
        ("user = 'etl'\nnice = -1", "a negative `nice`"),
        ("reuse = 9", "`user` must be one of"),
        ("user = 'etl'\n[actions.flow.steps.one]\nshell = 'true'", "`user` must be one of"),
    ] {
        assert_refused(&admin.apply(&format!("{TASK}{keys}"), &[]), expected);
    }
    admin.apply(&format!("{TASK}user = 'etl'"), &[]).assert_code(0);
    assert_refused(&cluster.try_apply(&teams("users = ['other']"), &[]), "action task: `user`");
}

#[cfg(all_tests)]
#[test]
fn history_stays_with_the_team_of_a_pruned_action() {
    let cluster = cluster();
    let _worker = start_worker(&cluster, "amber");
    let [amber, cobalt] = ["amber", "cobalt"].map(|team| User::of_team(&cluster, team, "admin"));
    amber.apply(TASK, &[]).assert_code(0);
    let id = amber.submit("task");
    cluster.wait_for_status(0, &id, "done");
    amber.apply("set = 'mine'", &["--prune"]).assert_code(0);
    assert_eq!(amber.get(&format!("/jobs/{id}")).status, 200);
    assert_refused(&cobalt.apply(TASK, &[]), "in use outside the team");

    // Without its team, the history belongs to the cluster, and still keeps the name from other teams.
    let only_cobalt = "set = 'teams'\n[teams.cobalt]\nworkers = 'pool == cobalt'";
    cluster.try_apply(only_cobalt, &["--prune", "--yes"]).assert_code(0);
    assert_refused(&cobalt.apply(TASK, &[]), "history has jobs of this name");
    cluster.apply(TEAMS);
    assert_eq!(amber.get("/jobs").status, 403, "a new team of the same name has no tokens");
}

#[cfg(all_tests)]
#[test]
fn a_cluster_administrator_moves_a_set_with_its_jobs() {
    let cluster = cluster();
    cluster.apply(TASK);
    let job = format!("/jobs/{}", cluster.submit(0, r#"{"action":"task"}"#));
    let users = ["amber", "cobalt"].map(|team| User::of_team(&cluster, team, "viewer"));
    for (team, expected) in [("amber", [200, 404]), ("cobalt", [404, 200]), ("", [404, 404])] {
        cluster.apply(&format!("set = 'mine'\nteam = '{team}'"));
        assert_eq!(users.each_ref().map(|user| user.get(&job).status), expected, "{team}");
    }
    cluster.apply(&format!("team = 'amber'\n{TASK}"));
    let exported = cluster.stint_ok(&["export", "--set", "mine"]).out;
    assert!(exported.starts_with("set = \"mine\"\nteam = \"amber\"\n"), "{exported}");
    assert_refused(&cluster.try_apply("set = 'teams'", &["--prune", "--yes"]), "still needed");
    assert_refused(&cluster.try_apply(&TASK.replace("mine", "other"), &[]), "--take-over");
}

#[cfg(all_tests)]
#[test]
fn an_unknown_team_is_refused_with_an_audit_record() {
    let cluster = cluster();
    let admin = User::of_team(&cluster, "amber", "admin");
    let create = ["token", "create", "--user", "ann", "--team", "ambre", "--role", "viewer"];
    for run in [cluster.stint(&create), admin.apply(&format!("team = 'ambre'\n{TASK}"), &[])] {
        assert_refused(&run, "team \"ambre\": no such team");
    }
    let audit = cluster.get_json(0, "/api/v0/audit?limit=2");
    for (at, operation) in ["Declare", "CreateToken"].into_iter().enumerate() {
        let record = &audit["records"][at];
        assert!(
            record["operation"] == operation && record["result"] == "INVALID_PARAMETERS",
            "{audit}"
        );
    }
}

#[cfg(all_tests)]
#[test]
fn a_move_warns_of_the_tokens_that_lose_an_action() {
    let cluster = cluster();
    cluster.apply(TASK);
    let ci = User::with_options(&cluster, "ci", &["--action", "task"]);
    ci.submit("task");
    let moved = cluster.try_apply(&format!("team = 'amber'\n{TASK}"), &["--yes"]);
    assert!(moved.err.contains("of ci loses it"), "{moved:?}");
    assert_eq!(ci.post("/jobs", &json!({"action": "task"})).status, 403);
}

#[cfg(all_tests)]
#[test]
fn a_teams_host_gets_no_backup_by_its_own_labels() {
    let cluster = cluster();
    let _worker = start_worker(&cluster, "amber");
    cluster.apply(&format!(
        "[cluster.backup]\nschedule = '@every 1000h'\nwhere = 'pool == amber && host'\ndirectory = '{}'",
        cluster.dir().join("backups").display()
    ));
    let run = cluster.stint(&["job", "submit", "cluster.backup", "--follow"]);
    assert!(format!("{run:?}").contains("a run token can only"), "{run:?}");
}
