//! An export of several sets keeps their teams, and can be applied again.

#![cfg(all_tests)]

use super::routes::jobs_file;
use super::{User, assert_refused, cluster};
use crate::support::{Cluster, Options};

#[test]
fn an_export_with_teams_restores_an_empty_cluster() {
    let old = cluster();
    for team in ["amber", "cobalt"] {
        old.apply(&jobs_file(team));
    }
    // These sets sort before the ones that they refer to.
    old.apply("set = 'a'\nteam = 'amber'\n[actions.more]\nshell = 'true'\nuses = ['amber-limit']");
    old.apply("[actions.all.steps.one]\naction = 'more'");
    let export = old.stint_ok(&["export"]).out;
    assert_eq!(old.try_apply(&export, &["--dry-run", "--prune"]).code, Some(0));
    old.assert_post(0, "/api/v0/crons", r#"{"action":"more","schedule":"@daily"}"#, 202);
    let export = old.stint_ok(&["export"]).out;
    assert!(export.contains("[[actions.more.schedules]]"), "{export}");

    let new = Cluster::for_remote_workers(Options::one_replica()).start_replicas();
    new.wait_for_newest_level();
    assert_eq!(new.try_apply(&export, &["--dry-run"]).code, Some(2));
    new.apply(&export);
    assert_eq!(new.stint_ok(&["export"]).out, export);
    let admin = User::of_team(&new, "amber", "admin");
    let own = admin.stint(&["export"]).out;
    assert!(own.contains("[sets.amber-set]") && !own.contains("cobalt"), "{own}");
    assert_eq!(admin.apply(&own, &["--dry-run"]).code, Some(0));
}

#[test]
fn an_error_in_one_set_changes_no_set() {
    let cluster = cluster();
    let before = cluster.stint_ok(&["export"]).out;
    let admin = User::of_team(&cluster, "amber", "admin");
    let file = |more: &str| format!("set = 'one'\n[actions.one]\nshell = 'true'\n{more}");
    for (more, expected) in [
        ("[sets.two]\nteam = 'cobalt'", "has the role admin"),
        ("[sets.teams.teams.amber]", "has the role admin"),
        ("[sets.two.actions.two]\nshell = 'true'\nuses = ['none']", "team.toml:6:"),
        ("[sets.two.actions.two]\nshel = 'true'", "team.toml:5:"),
        ("[sets.two.sets.three]", "at the top"),
        ("[sets.one]", "another name"),
        ("[teams.t]\nquotas = { job = 1 }", "unknown quota"),
        ("[teams.t]\nquotas = { jobs = -1 }", "a whole number"),
        ("[teams.t]\nquotas = { storage_bytes = 1 }", "has no unit"),
        ("[teams.t]\nquotas = { notifiers = 257 }", "at most 256"),
    ] {
        assert_refused(&admin.apply(&file(more), &[]), expected);
    }
    assert_refused(&admin.apply(&file("[sets.two]"), &["--set", "other"]), "[sets.NAME]");
    assert_eq!(cluster.stint_ok(&["export"]).out, before);
}
