//! The secret commands on a cluster that teams share.

#![cfg(all_tests)]

use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;

use serde_json::json;

use super::{SHOW, VALUE, assert_shows, options, set, start, submit};
use crate::support::program::stint_with_stdin;
use crate::support::{Options, text};

const TEAMS: &str = "set = 'teams'\n[teams.amber]\n[teams.cobalt]";

#[test]
fn secret_commands_infer_the_only_team() {
    let cluster = start(&Options { requires_token: true, ..options() });
    cluster.apply(TEAMS);
    let run = |second_team: &str, verb: &str| {
        let created = cluster.stint_json(&[
            "token",
            "create",
            "--user",
            "ann",
            "--team",
            "amber=admin",
            "--team",
            second_team,
        ]);
        let (address, token) = (cluster.addresses(), text(&created["secret"]));
        stint_with_stdin(&["--address", &address, "--token", token, "secret", verb, "db"], VALUE)
    };

    run("cobalt=viewer", "set").assert_code(0);
    assert_eq!(cluster.get_json(0, "/api/v0/secrets")["secrets"][0]["team"], "amber");
    assert!(run("cobalt=admin", "set").assert_code(2).err.contains("choose one with --team"));
    run("cobalt=viewer", "delete").assert_code(0);
}

#[test]
fn changes_at_every_replica_do_not_starve_a_rotation() {
    let cluster = &start(&Options { replicas: 3, ..options() });
    cluster.apply(TEAMS);
    set(cluster, "", "db", VALUE);
    let is_done = &AtomicBool::new(false);
    let body = &json!({"team": "amber", "name": "busy", "value": VALUE}).to_string();

    let statuses = thread::scope(|scope| {
        for i in 0..6 {
            scope.spawn(move || {
                while !is_done.load(Ordering::Relaxed) {
                    cluster.assert_post(i % 3, "/api/v0/secrets", body, 200);
                }
            });
        }
        let rotate = |i| cluster.post(i, "/api/v0/meta/secret-key/rotate", "{}");
        let statuses = [0, 1, 2].map(|i| rotate(i).map(|response| response.status));
        is_done.store(true, Ordering::Relaxed);
        statuses
    });

    assert_eq!(statuses, [Ok(200), Ok(200), Ok(200)]);
    cluster.apply(SHOW);
    assert_shows(cluster, &submit(cluster, "show"), VALUE);
}
