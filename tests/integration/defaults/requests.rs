//! A request is carried out as it was asked, or not at all.

use std::fs;

use super::Shop;
use crate::support::cluster::path;

#[test]
fn an_option_that_would_be_ignored_is_refused() {
    let shop = Shop::open("actions.a.shell = 'echo a >> DIR/ledger; false'");
    let retry = format!("/jobs/{}/retry", shop.finish("a"));
    let delete = r#"{"operation":"delete","all":true}"#;
    for (route, body, expected) in [
        ("/jobs", r#"{"action":"a","delay":86400}"#, "delay"),
        ("/jobs", r#"{"action":"a","delay":"1 day"}"#, "delay"),
        ("/jobs", r#"{"action":"a","only":["b"]}"#, "only"),
        ("/jobs", r#"{"action":"a","traceparent":"x"}"#, "traceparent"),
        ("/jobs", r#"{"action":"a","idempotencyKey":"k"}"#, "belongs in the header"),
        ("/jobs?delay=1h", r#"{"action":"a"}"#, "belongs in the body"),
        ("/jobs/batch?delay=1h", r#"{"jobs":[{"action":"a"}]}"#, "no such field"),
        ("/jobs/bulk?dryRun=true", delete, "belongs in the body"),
        ("/jobs/bulk", r#"{"operation":"delete","all":true,"preview":true}"#, "no such field"),
        (&retry, r#"{"again":true}"#, "belongs in the query"),
    ] {
        let refused = shop.0.assert_post(0, &format!("/api/v0{route}"), body, 400);
        assert!(refused.body.contains(expected), "{route} {body}: {}", refused.body);
    }
    assert_eq!(
        (shop.ledger().as_str(), shop.json("job failures")["total"].as_u64()),
        ("a", Some(1))
    );
    shop.0.assert_post(
        0,
        "/api/v0/jobs?pretty=1&action=b",
        r#"{"action":"a","comment":"v0"}"#,
        202,
    );
}

#[cfg(all_tests)]
#[test]
fn a_list_runs_again_unless_it_has_a_key() {
    let shop = Shop::open("actions.a.shell = 'echo a >> DIR/ledger'");
    let file = shop.0.dir().join("jobs.jsonl");
    fs::write(&file, "{}").expect("I/O error");
    for (key, expected) in [
        ("", "a"),
        ("", "a a"),
        (" --idempotency-key k", "a a a"),
        (" --idempotency-key k", "a a a"),
    ] {
        shop.run(&format!("job submit a --from {}{key}", path(&file))).assert_code(0);
        assert_eq!(shop.ledger(), expected);
    }
}
