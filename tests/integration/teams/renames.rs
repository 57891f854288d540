//! A rename or a rollback gives no token more than it had.

#![cfg(all_tests)]

use serde_json::json;

use super::{User, assert_refused, cluster};

#[test]
fn a_token_follows_only_its_own_action() {
    let cluster = cluster();
    cluster.apply(
        "actions.dump.shell = 'true'\nactions.export.shell = 'true'\nactions.gone.shell = 'true'",
    );
    let [own, stale, gone] =
        ["dump", "export", "gone"].map(|it| User::with_options(&cluster, it, &["--action", it]));
    cluster.try_apply("actions.dump.shell = 'true'", &["--prune"]).assert_code(0);
    cluster.apply("actions.export = { shell = 'true', renamed_from = 'dump' }\nactions.pay = { shell = 'true', renamed_from = 'gone' }");
    let job = own.submit("dump");
    assert_eq!(own.get(&format!("/jobs/{job}")).status, 200);
    for (user, action) in [(&stale, "export"), (&stale, "dump"), (&gone, "gone"), (&gone, "pay")] {
        assert_eq!(user.post("/jobs", &json!({"action": action})).status, 403, "{action}");
    }
}

#[test]
fn a_token_gains_no_jobs_of_a_removed_action() {
    let cluster = cluster();
    cluster.apply("actions.dump.shell = 'true'\nactions.pay.shell = 'true'");
    for action in ["dump", "pay"] {
        let job = User::with_options(&cluster, action, &["--action", action]).submit(action);
        cluster.stint_ok(&["job", "cancel", &job]);
    }
    cluster.try_apply("actions.dump.shell = 'true'", &["--prune"]).assert_code(0);

    let file = "actions.pay = { shell = 'true', renamed_from = 'dump' }";
    assert_refused(&cluster.try_apply(file, &[]), "a token would gain");

    cluster.apply("actions.export = { shell = 'true', renamed_from = 'dump' }");
    cluster.apply("actions.dump = { shell = 'true', renamed_from = 'export' }");
}

#[test]
fn a_team_cannot_rename_the_action_of_another() {
    let cluster = cluster();
    let [amber, cobalt] = ["amber", "cobalt"].map(|team| User::of_team(&cluster, team, "admin"));
    amber.apply("set = 'a'\nactions.dump.shell = 'true'", &[]).assert_code(0);
    amber.submit("dump");
    let file = "set = 'c'\nactions.mine = { shell = 'true', renamed_from = 'dump' }";
    assert_refused(&cobalt.apply(file, &[]), "only its own set");
    amber.apply("set = 'a'", &["--prune"]).assert_code(0);
    assert_refused(&cobalt.apply(file, &[]), "from outside the team");
}

#[test]
fn a_team_can_undo_the_prune_of_its_whole_set() {
    let cluster = cluster();
    let amber = User::of_team(&cluster, "amber", "admin");
    amber.apply("set = 'a'\nactions.dump.shell = 'true'", &[]).assert_code(0);
    amber.apply("set = 'a'", &["--prune"]).assert_code(0);
    amber.stint(&["revision", "rollback", "1", "--yes"]).assert_code(0);
    amber.submit("dump");
    assert_eq!(amber.get("/revisions").json()["revisions"][0]["user"], "admin");
}

#[test]
fn a_new_team_reads_no_revision_of_a_removed_one() {
    let cluster = cluster();
    let first = User::of_team(&cluster, "amber", "admin");
    first.apply("set = 'a'\nactions.dump.shell = 'true'", &[]).assert_code(0);
    first.apply("set = 'a'", &["--prune"]).assert_code(0);
    cluster.try_apply("set = 'teams'", &["--prune"]).assert_code(0);
    cluster.apply(super::TEAMS);

    let second = User::of_team(&cluster, "amber", "admin");
    second.apply("set = 'b'\nactions.own.shell = 'true'", &[]).assert_code(0);

    assert_eq!(["a", "b"].map(|set| second.get(&format!("/revisions/{set}")).status), [404, 200]);
}
