//! Text from jobs and clients cannot control a terminal or reorder the text around it.

#![cfg(all_tests)]

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::process::Child;

use pty_process::Size;
use pty_process::blocking::{Command, Pty};
use serde_json::json;

use crate::support::program::under_test;
use crate::support::{Cluster, Options};

const ACTIONS: &str = r#"
[actions.say]
shell = """
printf '%s\\n' "$STINT_PARAM_TEXT" | tee "$STINT_RESULT"
exit "$STINT_PARAM_CODE"
"""
"#;

/// Title, clipboard, clear screen, reset, a private mode that ends in `m`, bell, backspace, CSI as a C1 control,
/// a right-to-left override, a colour that is never reset, and a sequence without an end.
const HOSTILE: &str = "a\x1b]0;title\x07b\x1b]52;c;eA==\x1b\\c\x1b[2Jd\x1bce\x1b[>4;2mf\x07\x08g\u{9b}h\u{202e}i\
                       \x1b[31mred\x1b]0;";
const SANITIZED: &str = "abcdefgh\u{fffd}i\x1b[31mred]0;\x1b[0m";

/// Starts a command with a pseudo-terminal as its output and error.
fn spawn_on_terminal(cluster: &Cluster, args: &[&str]) -> (Pty, Child) {
    let (pty, pts) = pty_process::blocking::open().expect("no pty");
    pty.resize(Size::new(24, 200)).expect("I/O error");
    let command = Command::new(under_test()).args(["--address", &cluster.addresses()]).args(args);
    (pty, command.env("TZ", "UTC").env("NO_COLOR", "1").spawn(pts).expect("spawn failed"))
}

/// Runs a command on a pseudo-terminal, and returns what it wrote.
fn run_on_terminal(cluster: &Cluster, args: &[&str]) -> String {
    let (mut pty, mut child) = spawn_on_terminal(cluster, args);
    let mut written = Vec::new();
    // Reading ends with an error when the command has closed the terminal.
    drop(pty.read_to_end(&mut written));
    child.wait().expect("wait failed");
    String::from_utf8(written).expect("invalid UTF-8")
}

#[test]
fn a_terminal_gets_only_text_and_colours() {
    let cluster = Cluster::start(&Options { actions: ACTIONS, ..Options::one_replica() });
    cluster.wait_for_newest_level();
    let [done, failed] = [("0", "done"), ("1", "error")].map(|(code, status)| {
        let job = json!({"action": "say", "parameters": {"TEXT": HOSTILE, "CODE": code}});
        let id = cluster.submit(0, &job.to_string());
        cluster.wait_for_status(0, &id, status);
        id
    });
    let pause = json!({"reason": "left\u{202e}right"}).to_string();
    assert!(
        cluster.post(0, "/api/v0/queues/say/pause", &pause).expect("request failed").status < 300
    );
    for (args, expected) in [
        (&["job", "logs", &done][..], SANITIZED),
        (&["job", "result", &done], SANITIZED),
        (&["job", "result", &failed], SANITIZED),
        (&["job", "get", &done], "h\u{fffd}i"),
        (&["--output", "json", "job", "get", &done], r"g\u009bh\u202ei"),
        (&["queue", "list"], "left\u{fffd}right"),
        (&["top", "--once"], "right"),
    ] {
        let written = run_on_terminal(&cluster, args);
        assert!(written.contains(expected), "{args:?}: {written:?}");
        let is_control = |c: char| c == '\u{202e}' || c.is_control() && !"\r\n".contains(c);
        assert!(!written.replace(SANITIZED, "").contains(is_control), "{args:?}: {written:?}");
    }
    for command in ["logs", "result"] {
        let piped = cluster.stint(&["job", command, &done]);
        assert_eq!(piped.out, format!("{HOSTILE}\n"), "a pipe gets the original");
    }
}

#[test]
fn a_backup_shows_progress_only_on_a_terminal() {
    let cluster = Cluster::start(&Options::one_replica());
    let file = |name: &str| cluster.dir().join(name).display().to_string();
    let written = run_on_terminal(&cluster, &["backup", &file("first")]);
    assert!(written.contains("downloading: 0 MiB\r\x1b[K"), "{written:?}");
    let written = run_on_terminal(&cluster, &["backup", "--check", &file("first")]);
    assert!(written.contains("verifying: "), "{written:?}");
    assert!(!cluster.stint_ok(&["backup", &file("second")]).err.contains("downloading"));
}

#[test]
fn cron_next_shows_both_clocks_on_a_terminal() {
    let cluster = Cluster::start(&Options::one_replica());
    let next = run_on_terminal(&cluster, &["cron", "next", "0 9 * * MON", "--tz", "Asia/Tokyo"]);
    let last = next.lines().last().expect("no line");
    assert!(last.contains("00:00:00 +00:00") && last.contains("09:00:00 +09:00"), "{next}");
    assert_eq!(last.matches("Mon ").count(), 2, "{next}");
}

#[test]
fn a_terminal_shows_workers_by_host_name() {
    let cluster = Cluster::start(&Options::one_replica());
    cluster.wait_for_newest_level();
    let job = cluster.job(0, &cluster.run_job(0, r#"{"action":"noop"}"#));
    let host = job["workerHost"].as_str().unwrap();
    cluster.stint_ok(&["worker", "drain", host]);
    let status = run_on_terminal(&cluster, &["status"]);
    assert!(status.contains(&format!("stint worker resume {host}\r\n")), "{status}");

    let (pty, mut watch) = spawn_on_terminal(&cluster, &["watch", "--from", "0"]);
    let mut lines = BufReader::new(pty).lines().map_while(Result::ok);
    let events = [" job_ended ", " worker_"].map(|kind| lines.find(|line| line.contains(kind)));
    watch.kill().unwrap();
    watch.wait().unwrap();
    for event in events.map(Option::unwrap) {
        assert!(event.split(' ').any(|word| word == host), "{event}");
    }
}

#[test]
fn a_cut_list_shows_the_total_on_a_terminal() {
    let cluster = Cluster::start(&Options::one_replica());
    for _ in 0..2 {
        cluster.run_job(0, r#"{"action":"noop"}"#);
    }
    let shown = run_on_terminal(&cluster, &["job", "list", "--limit", "1"]);
    assert!(shown.contains("1 of 2 jobs"), "{shown}");
}

#[test]
fn a_pasted_secret_keeps_all_its_lines() {
    let cluster =
        Cluster::start(&Options { worker: "declared_actions = true", ..Options::one_replica() });
    cluster.wait_for_newest_level();
    let (pty, mut child) = spawn_on_terminal(&cluster, &["secret", "set", "key"]);
    BufReader::new(&pty).read_line(&mut String::new()).unwrap();

    (&pty).write_all(b"first\rsecond\rthird").unwrap();

    assert!(child.wait().unwrap().success());
    let action = r#"[actions.compare]
        environment = { KEY = "{secret:key}" }
        shell = '[ "$KEY" = "$(printf "first\nsecond\nthird")" ]'"#;
    cluster.try_apply(action, &["--yes"]).assert_code(0);
    cluster.run_job(0, r#"{"action": "compare"}"#);
}

#[test]
fn a_wide_table_fits_the_terminal() {
    let cluster = Cluster::start(&Options::one_replica());
    let batch = json!({"jobs": vec![json!({"action": "noop", "delay": "1h"}); 50]});
    cluster.post_until(0, "/api/v0/jobs/batch", &batch.to_string(), 202);
    cluster.stint_ok(&["job", "cancel", "--action=noop"]);
    let shown = run_on_terminal(&cluster, &["audit"]);
    assert!(shown.contains("BulkCancel"), "{shown}");
    assert!(shown.lines().all(|line| line.chars().count() <= 200), "{shown}");
}
