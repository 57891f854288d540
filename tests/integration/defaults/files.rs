//! After `stint apply`, the cluster does what the file says, or the command has failed.

#![cfg(all_tests)]

use serde_json::json;

use super::Shop;
use crate::support::text;

fn scheduled(action: &str, schedules: &str) -> String {
    let all: Vec<_> =
        schedules.split(';').map(|keys| format!("{{ schedule = '@yearly', {keys} }}")).collect();
    format!("[actions.{action}]\nshell = 'true'\nschedules = [{}]\n", all.join(", "))
}

/// Lists the schedules that start jobs.
fn active(shop: &Shop) -> String {
    let crons = shop.json("cron list");
    let all =
        crons["crons"].as_array().expect("no crons").iter().filter(|cron| cron["isPaused"] != true);
    all.map(|cron| text(&cron["name"])).collect::<Vec<_>>().join(" ")
}

#[test]
fn a_table_has_all_schedules_of_its_action() {
    let shop = Shop::open(&scheduled("mail", "name = 'a'; name = 'b', late = '1h'"));
    shop.run("cron set mail @yearly --name by-hand").assert_code(0);
    let applied = shop.apply(&scheduled("mail", "name = 'a'"), &[]).assert_code(0);
    assert!(applied.out.contains("- schedule b of mail"), "{applied:?}");
    assert_eq!(active(&shop), "a by-hand");
    assert!(!shop.run("export").out.contains("late"));
}

#[test]
fn a_missing_scheduled_action_needs_prune_or_keep() {
    let (mail, purge) = (scheduled("mail", "name = 'a'"), scheduled("purge", "name = 'b'"));
    let shop = Shop::open(&format!("set = 'shop'\n{mail}{purge}"));
    let smaller = format!("set = 'shop'\n{}", scheduled("mail", "name = 'c'"));
    for options in [&[][..], &["--dry-run"]] {
        let refused = shop.apply(&smaller, options).assert_code(1);
        assert!(refused.err.contains("purge") && refused.err.contains("--keep"), "{refused:?}");
    }
    assert_eq!(active(&shop), "a b");
    shop.apply(&smaller, &["--keep"]).assert_code(0);
    assert_eq!(active(&shop), "c b");
    shop.apply(&smaller, &["--prune"]).assert_code(0);
    assert_eq!(active(&shop), "c");
}

#[test]
fn a_deployment_has_all_actions_of_its_application() {
    let member = |name: &str, of: &str| {
        scheduled(name, &format!("name = '{name}'")) + &format!("application = '{of}'\n")
    };
    let file = format!("set = 'shop'\napplications.web = {{}}\n{}", member("a", "web"));
    let other = "[actions.other]\nshell = 'true'\n";
    let shop = Shop::open(&format!("{file}{}{other}", member("b", "web")));
    let deploy = |keep: bool| {
        let request = json!({"text": file, "application": "web", "keep": keep});
        shop.0.assert_post(0, "/api/v0/declarations", &request.to_string(), 200);
        active(&shop)
    };
    assert_eq!([true, false].map(deploy), ["a b", "a"]);
    shop.run("action show other").assert_code(0);
}

#[test]
fn only_a_pause_by_hand_outlasts_its_key() {
    let mut shop = Shop::open(&scheduled(
        "mail",
        "name = 'a', paused = true; name = 'b'; name = 'c', paused = true",
    ));
    for name in ["b", "c"] {
        shop.run(&format!("cron pause mail --name {name}")).assert_code(0);
    }
    assert_eq!(shop.0.stop(0), Some(0));
    shop.0.spawn(0);
    shop.0.wait_until_healthy();
    shop.apply(&scheduled("mail", "name = 'a'; name = 'b'; name = 'c'"), &[]).assert_code(0);
    assert_eq!(active(&shop), "a");
}

#[test]
fn escapes_and_first_lines_reach_the_process_and_survive_an_export() {
    let shop = Shop::open(
        r##"
        [actions.literal]
        shell = 'echo "{{secret:x}}" "$DEST" >> DIR/ledger'
        environment = { BASE = "/srv", DEST = "$$BASE/{{param:y}}" }
        [actions.strict]
        shell = """#!/bin/sh -e
        false
        echo continued >> DIR/ledger"""
        [actions.perl]
        shell = """#!/usr/bin/env perl
        open(F, '>>', 'DIR/ledger'); for (1) { print F "perl\\n" }"""
        "##,
    );
    for action in ["literal", "strict", "perl"] {
        shop.finish(action);
    }
    assert_eq!(shop.ledger(), "{secret:x} $BASE/{param:y} perl");
    shop.apply(&shop.run("export").out, &["--dry-run"]).assert_code(0);
}

#[test]
fn an_action_with_parameters_accepts_only_those() {
    let action = |name: &str, keys: &str| format!("[actions.{name}]\nshell = 'true'\n{keys}\n");
    let declared = "parameters.dry_run.default = 'false'";
    let open = action("open", &format!("{declared}\nonly_declared = false"));
    let pager = action("page", declared) + "[notifiers.ops]\naction = 'page'\n";
    let shop = Shop::open(&[action("purge", declared), action("free", ""), open, pager].concat());
    let codes = ["purge", "free", "open"]
        .map(|name| shop.run(&format!("job submit {name} -p dryrun=true")).code == Some(0));
    assert_eq!(codes, [false, true, true]);
    shop.apply(&shop.run("export").out, &["--dry-run"]).assert_code(0);

    shop.run("cron set free @yearly -p region=eu").assert_code(0);
    let refused = shop.apply(&action("free", declared), &[]).assert_code(1);
    assert!(refused.err.contains("passes \"region\""), "{refused:?}");
}
