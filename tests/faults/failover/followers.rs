//! Following the output of a job whose worker dies.

#![cfg(all_tests)]

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpStream;

use serde_json::Value;

use crate::support::{Cluster, Options, TIMEOUT};

/// Each run prints its lease and a counter.
const ACTIONS: &str = r#"
[actions.say]
command = ["sh", "-c", "for i in $(seq 1 60); do echo $STINT_LEASE $i; sleep 0.05; done"]
"#;

/// Opens a log stream and skips the response headers.
fn follow(cluster: &Cluster, i: usize, id: &str, accept: &str) -> BufReader<TcpStream> {
    let mut stream = TcpStream::connect(&cluster.replicas[i].address).expect("connection failed");
    stream.set_read_timeout(Some(TIMEOUT)).expect("setsockopt failed");
    // HTTP/1.0 responses are not chunked.
    let path = format!("/api/v0/jobs/{id}/logs?stream=true");
    let head = format!("GET {path} HTTP/1.0\r\nHost: x\r\nAccept: {accept}\r\n\r\n");
    stream.write_all(head.as_bytes()).expect("no request");
    let mut reader = BufReader::new(stream);
    let mut line = String::new();
    while reader.read_line(&mut line).expect("I/O error") > 2 {
        line.clear();
    }
    reader
}

fn next(reader: &mut BufReader<TcpStream>) -> String {
    let mut line = String::new();
    reader.read_line(&mut line).expect("read timed out");
    line
}

#[test]
fn log_stream_continues_with_the_next_attempt() {
    let mut cluster =
        Cluster::start(&Options { actions: ACTIONS, lease_ttl: "2s", ..Options::default() });
    let id = cluster.submit(0, r#"{"action":"say"}"#);
    let job = cluster.wait_for_status(0, &id, "running");
    let victim = cluster.replica_running(&job);
    let mut lines = follow(&cluster, (victim + 1) % 3, &id, "application/x-ndjson");
    let mut events = follow(&cluster, (victim + 2) % 3, &id, "text/event-stream");
    let (mut printed, mut streamed) = (next(&mut lines), next(&mut events));
    cluster.kill(victim);
    for (reader, text) in [(&mut lines, &mut printed), (&mut events, &mut streamed)] {
        while reader.read_line(text).expect("read timed out") > 0 {}
    }
    let job = cluster.wait_for_status((victim + 1) % 3, &id, "done");
    let attempts = job["attempts"].as_array().expect("no attempts");
    assert!(attempts.len() >= 2, "{job}");

    let printed: Vec<Value> =
        printed.lines().map(|line| serde_json::from_str(line).expect("invalid JSON")).collect();
    assert_eq!(job["lineCount"], printed.len(), "{job}");
    assert!(printed.iter().enumerate().all(|(i, line)| line["lineNum"] == i), "{printed:?}");
    let last = format!("{} ", attempts[attempts.len() - 1]["lease"]);
    let last_attempt: Vec<_> =
        printed.iter().filter_map(|line| line["data"].as_str()?.strip_prefix(&last)).collect();
    assert_eq!(last_attempt, (1..=60).map(|i| i.to_string()).collect::<Vec<_>>());
    assert!(printed.len() > 60, "the first attempt's output is missing");

    let streamed: Vec<Value> = streamed
        .lines()
        .filter_map(|line| line.strip_prefix("data: "))
        .map(|data| serde_json::from_str(data).expect("invalid JSON"))
        .collect();
    let (end, streamed) = streamed.split_last().expect("no end");
    assert_eq!((streamed, end), (&printed[..], &serde_json::json!({})));
}
