//! Declarations that exceed a limit are rejected, even in a dry run, and cannot exhaust a replica's memory.

#![cfg(all_tests)]

use std::fs;

use serde_json::json;

use crate::support::http::Response;
use crate::support::{Cluster, Options};

const MEMORY_MIB: u64 = 256;

fn cluster() -> Cluster {
    let mut cluster = Cluster::prepare(&Options::one_replica());
    cluster.edit_config(0, "[replica]\n", &format!("[replica]\nmemory = \"{MEMORY_MIB}MiB\"\n"));
    cluster.spawn(0);
    cluster.wait_until_healthy();
    cluster.wait_for_newest_level();
    cluster
}

fn declare(cluster: &Cluster, text: &str, is_dry_run: bool) -> Response {
    let body = json!({"text": text, "dryRun": is_dry_run}).to_string();
    cluster.post(0, "/api/v0/declarations", &body).expect("request failed")
}

fn calendars(set: &str, count: usize) -> String {
    let all: Vec<_> =
        (0..count).map(|n| format!("calendars.{set}{n}.dates = ['2027-01-01']")).collect();
    format!("set = '{set}'\n{}", all.join("\n"))
}

#[test]
fn dry_run_enforces_the_same_limits_as_apply() {
    let cluster = cluster();
    assert_eq!(declare(&cluster, &calendars("a", 200), false).status, 200);
    let word = "x".repeat(100 * 1024);
    for text in [
        calendars("b", 57),
        format!("[actions.big]\ncommand = ['echo', '{word}', '{word}', '{word}']"),
        "[[actions.noop.schedules]]\nschedule = '@daily'\njitter = '25h'".to_owned(),
    ] {
        let (dry, real) = (declare(&cluster, &text, true), declare(&cluster, &text, false));
        assert_eq!(real.status, 400, "{real:?}");
        assert_eq!((dry.status, &dry.body), (real.status, &real.body));
    }
    // A dry run leaves nothing behind that would count against the limit.
    assert_eq!(declare(&cluster, &calendars("b", 56), true).status, 200);
    assert_eq!(declare(&cluster, &calendars("c", 56), false).status, 200);
}

#[test]
fn large_texts_are_rejected_within_the_memory_limit() {
    let cluster = cluster();
    let dates = |item: &str, count| format!("[calendars.c]\ndates = [{}]", item.repeat(count));
    for (text, expected_text) in [
        (dates("1,", 2_000_000), "more memory"),
        (dates("{a.a.a.a.a.a.a.a.a.a=1},", 100_000), "too many keys and values"),
        (dates("{a=1},", 20_000), "calendars.c: this table has too many keys and values"),
        (format!("#{}", "\u{7f}".repeat(2_000_000)), "invalid comment character"),
    ] {
        let response = declare(&cluster, &text, true);
        assert!(
            response.status == 400 && response.body.contains(expected_text),
            "{expected_text}: {response:?}"
        );
    }
    let status = fs::read_to_string(format!("/proc/{}/status", cluster.pid(0))).expect("no status");
    let peak = status.lines().find_map(|line| line.strip_prefix("VmHWM:")?.strip_suffix("kB"));
    let peak_kib: u64 = peak.expect("no VmHWM").trim().parse().expect("invalid number");
    assert!(peak_kib < MEMORY_MIB * 1024, "the replica took {peak_kib} KiB");
}
