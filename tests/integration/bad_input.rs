//! Misbehaving clients get the documented error, and the replica neither panics nor leaks memory.

#![cfg(all_tests)]

mod calls;
mod credentials;
mod frames;
mod requests;
mod wire;

use serde_json::Value;

use crate::support::document::Document;
use crate::support::memory::resident_kib;
use crate::support::reflection::GrpcMethods;
use crate::support::{Cluster, Options};
use requests::Case;

/// Minimum number of bad requests sent while memory is measured, after one warm-up round.
const REQUESTS: usize = 4096;

/// Number of rounds of bad frames.
const ROUNDS: usize = 4;

/// Allowed memory growth over these rounds. Allocator slack stays below it, but a leak of 4 KiB per request
/// exceeds it.
const GROWTH_KIB_MAX: u64 = 16 * 1024;

/// Minimum number of cases. Fewer means that a generator is broken.
const CASES_MIN: usize = 300;

#[test]
#[expect(clippy::print_stdout, reason = "reports the number of cases")]
fn bad_requests_get_the_documented_error() {
    let cluster = Cluster::start(&Options::one_replica());
    let address = &cluster.replicas[0].address;
    let cases = requests::all(&Document::fetch(address));
    let methods: Vec<_> = GrpcMethods::fetch(address, None).paths().collect();
    let mut errors: Vec<String> =
        cases.iter().filter_map(|case| check_case(address, case)).collect();
    let calls = calls::all(&methods);
    errors.extend(calls::check(address, &calls));
    assert!(errors.is_empty(), "{} failures:\n{}", errors.len(), errors.join("\n"));
    let count = cases.len() + calls.len();
    assert!(count >= CASES_MIN, "{count} cases are too few");
    println!("{count} cases");

    assert_memory_bounded(&cluster, REQUESTS.div_ceil(count), || {
        for case in &cases {
            assert_eq!(check_case(address, case), None, "{}", case.name);
        }
        assert!(calls::check(address, &calls).is_empty());
    });
    assert_still_serving(&cluster);
}

#[test]
#[expect(clippy::print_stdout, reason = "reports the number of cases")]
fn bad_credentials_allow_no_operation() {
    let options = Options { requires_token: true, ..Options::one_replica() };
    let cluster = Cluster::start(&options);
    let address = &cluster.replicas[0].address;
    let operations = Document::fetch(address).operations;
    let paths = GrpcMethods::fetch(address, cluster.admin.as_deref()).paths_by_name();
    let callers = credentials::all(&cluster);
    let errors = credentials::check(address, &operations, &paths, &callers);
    assert!(errors.is_empty(), "{} failures:\n{}", errors.len(), errors.join("\n"));
    let count = 2 * operations.len() * callers.len();
    assert!(count >= 2 * CASES_MIN, "{count} cases are too few");
    println!("{count} cases");
    let log = cluster.log(0);
    assert!(!log.contains("panicked"), "{}", cluster.log_tail(0));
    assert!(!callers.iter().any(|caller| caller.is_leaked_in(&log)), "a token was logged");
}

#[test]
fn misbehaving_connections_do_not_block_other_clients() {
    let cluster = Cluster::start(&Options::one_replica());
    let address = &cluster.replicas[0].address;
    let slow_connections = frames::slow_senders(address);
    assert_still_serving(&cluster);
    frames::half_closed(address);
    assert_still_serving(&cluster);
    frames::rapid_resets(address);
    assert_still_serving(&cluster);
    frames::giant_messages(address);
    assert_still_serving(&cluster);
    drop(slow_connections);

    assert_memory_bounded(&cluster, ROUNDS, || {
        drop(frames::slow_senders(address));
        frames::half_closed(address);
        frames::rapid_resets(address);
        frames::giant_messages(address);
    });
    assert_still_serving(&cluster);
}

/// Repeats `round` and asserts that the replica's memory stays bounded.
#[expect(clippy::print_stdout, reason = "reports the memory growth")]
fn assert_memory_bounded(cluster: &Cluster, rounds: usize, round: impl Fn()) {
    let before = resident_kib(cluster.pid(0));
    for _ in 0..rounds {
        round();
    }
    let after = resident_kib(cluster.pid(0));
    let growth = after.saturating_sub(before);
    println!("{before} KiB before {rounds} rounds, {after} KiB after them");
    assert!(growth < GROWTH_KIB_MAX, "memory grew by {growth} KiB, from {before} KiB");
}

/// Sends the request and describes what is wrong with the response, if anything.
fn check_case(address: &str, case: &Case) -> Option<String> {
    let response = match wire::exchange(address, &case.bytes) {
        Ok(response) => response,
        Err(error) => return Some(format!("{}: {error}", case.name)),
    };
    let json: Value = serde_json::from_str(&response.body).unwrap_or_default();
    let code = json.pointer("/errors/0/code").and_then(Value::as_str);
    let is_allowed = case.allowed.iter().any(|(status, expected)| {
        response.status == *status && expected.is_none_or(|expected| Some(expected) == code)
    });
    (!is_allowed).then(|| {
        let body: String = response.body.chars().take(200).collect();
        format!("{}: {} {body}, not one of {:?}", case.name, response.status, case.allowed)
    })
}

fn assert_still_serving(cluster: &Cluster) {
    cluster.run_job(0, r#"{"action":"noop"}"#);
    let log = cluster.log(0);
    assert!(!log.contains("panicked"), "{}", cluster.log_tail(0));
}
