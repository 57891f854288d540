//! A name that comes back brings none of the past of its earlier holder.

#![cfg(all_tests)]

use serde_json::json;

use super::Shop;

fn action(name: &str, word: &str, more: &str) -> String {
    format!("[actions.{name}]\nshell = 'test -e DIR/up && echo {word} >> DIR/ledger'\n{more}\n")
}

#[test]
fn history_and_statistics_stay_with_a_renamed_action() {
    let mut shop = Shop::open(&action("export", "old", ""));
    shop.finish("export");
    shop.apply(&action("v1", "old", "renamed_from = 'export'"), &[]).assert_code(0);
    shop.apply(&(action("v1", "old", "") + &action("export", "new", "")), &[]).assert_code(0);
    shop.end_outage();
    shop.finish("export");
    assert_eq!(shop.0.stop(0), Some(0));
    shop.0.spawn(0);
    shop.0.wait_until_healthy();

    shop.run("job retry --unresolved --action v1").assert_code(0);

    assert_eq!(shop.ledger(), "new old");
    for (name, count) in [("export", 1), ("v1", 2)] {
        let jobs = shop.0.list(0, &format!("action={name}")).expect("no list");
        let stats = shop.0.get_json(0, &format!("/api/v0/actions/{name}/stats"));
        assert!(jobs.iter().all(|job| job["action"] == name), "{jobs:?}");
        assert_eq!(
            (jobs.len(), stats["runs"].as_array().map(Vec::len)),
            (count, Some(count)),
            "{stats}"
        );
    }
    let refused = shop.run("revision rollback 1 --yes").assert_code(1);
    assert!(refused.err.contains("export of revision 1 is now v1"), "{refused:?}");
}

#[test]
fn a_new_action_does_not_inherit_the_work_of_a_removed_one() {
    let shop = Shop::open(&action("export", "old", ""));
    shop.finish("export");
    shop.apply("set = 'default'", &["--prune"]).assert_code(0);
    let refused = shop.apply(&action("export", "new", ""), &[]).assert_code(1);
    assert!(refused.err.contains("a removed action export has"), "{refused:?}");
    shop.apply(&action("export", "new", ""), &["--take-over"]).assert_code(0);
}

#[test]
fn a_default_selector_counts_before_it_is_copied() {
    let shop = Shop::open("set = 'default'");
    let terms: Vec<_> = (0..130).map(|number| format!("a{number}")).collect();
    let actions: Vec<_> =
        (0..60_000).map(|number| format!("actions.a{number}.shell = 'x'")).collect();
    let text = format!("defaults.where = '{}'\n{}", terms.join(" && "), actions.join("\n"));
    let body = json!({"text": text, "dryRun": true}).to_string();
    let refused = shop.0.assert_post(0, "/api/v0/declarations", &body, 400);
    assert!(refused.body.contains("MiB of memory"), "{refused:?}");
}
