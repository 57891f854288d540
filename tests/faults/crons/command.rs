//! The `stint cron` commands, from scripts and from an interactive terminal.

use std::io::{Read as _, Write as _};

use pty_process::blocking::Command;

use crate::support::program::{STINT, stint};
use crate::support::{Cluster, Options, wait_for};

const ACTIONS: &str =
    "[actions.say]\ncommand = [\"sh\", \"-c\", \"echo said; exit $1\", \"--\", \"{param:CODE}\"]\n";

/// Runs a command on a terminal and types `input`. Returns the terminal's output and the exit code.
fn run_on_terminal(args: &[&str], input: &str) -> (String, Option<i32>) {
    let (mut pty, pts) = pty_process::blocking::open().expect("no pty");
    let mut child = Command::new(STINT).args(args).spawn(pts).expect("spawn failed");
    pty.write_all(input.as_bytes()).expect("I/O error");
    let mut output = Vec::new();
    // Reading fails when the last process closes the terminal.
    drop(pty.read_to_end(&mut output));
    let code = child.wait().expect("wait failed").code();
    (String::from_utf8_lossy(&output).into_owned(), code)
}

#[cfg(all_tests)]
#[test]
fn changing_a_cron_prompts_only_on_a_terminal() {
    let cluster = Cluster::start(&Options::one_replica());
    let addresses = cluster.addresses();
    let with_address = |args: &[&'static str]| [&["--address", addresses.as_str()], args].concat();
    let schedule = || stint(&with_address(&["cron", "get", "noop"])).out;
    let first = stint(&with_address(&["cron", "set", "noop", "0 3 * * *", "--overlap", "skip"]));
    assert_eq!((first.code, first.err.as_str()), (Some(0), ""), "{first:?}");

    let change = with_address(&["cron", "set", "noop", "0 4 * * *"]);
    let (output, code) = run_on_terminal(&change, "no\n");
    assert!(output.contains("overlap: skip becomes auto"), "{output}");
    assert_eq!(code, Some(1), "{output}");
    assert!(schedule().contains("0 3 * * *"), "{}", schedule());
    let (output, code) = run_on_terminal(&change, "yes\n");
    assert_eq!(code, Some(0), "{output}");
    assert!(schedule().contains("0 4 * * *"), "{}", schedule());
    // An unchanged cron needs no confirmation.
    let (output, code) = run_on_terminal(&change, "");
    assert!(output.contains("already has an identical schedule"), "{output}");
    assert_eq!(code, Some(0), "{output}");

    let script = stint(&with_address(&["cron", "set", "noop", "0 5 * * *", "--tz", "Asia/Tokyo"]))
        .assert_code(0);
    assert!(script.err.contains("schedule: 0 4 * * * becomes 0 5 * * *"), "{script:?}");
    assert!(script.err.contains("time zone: UTC becomes Asia/Tokyo"), "{script:?}");
}

#[cfg(all_tests)]
#[test]
fn crons_show_the_status_of_their_last_run() {
    let cluster = Cluster::start(&Options { actions: ACTIONS, ..Options::one_replica() });
    let run = |args: &[&str]| cluster.stint_ok(args).out;
    for (code, status) in [("0", "done"), ("3", "error")] {
        let parameter = format!("CODE={code}");
        run(&["cron", "set", "say", "* * * * * *", "-p", &parameter]);
        for subcommand in ["list", "get", "history"] {
            wait_for("a finished run", || {
                let args = if subcommand == "list" {
                    vec!["cron", subcommand]
                } else {
                    vec!["cron", subcommand, "say"]
                };
                let output = run(&args);
                if output.contains(status) { Ok(()) } else { Err(output) }
            });
        }
    }
    let followed = cluster.stint(&["cron", "run", "say", "--follow"]);
    assert_eq!((followed.code, followed.out.as_str()), (Some(1), "said\n"), "{followed:?}");

    // British Columbia has been on permanent summer time since 2026.
    let next = run(&["cron", "next", "0 9 * * MON#1", "-n", "12", "--tz", "America/Vancouver"]);
    let ticks: Vec<_> = next.lines().filter(|line| line.ends_with("T16:00:00Z")).collect();
    assert_eq!(ticks.len(), 12, "{next}");
}

#[test]
fn an_action_can_have_several_named_crons() {
    let cluster = Cluster::start(&Options::one_replica());
    let run = |args: &[&str]| cluster.stint_ok(&[&["cron"], args].concat()).out;
    run(&["set", "noop", "0 3 * * *"]);
    wait_for("the cluster to support named crons", || {
        let run =
            cluster.stint(&["cron", "set", "noop", "0 9 * * MON", "--name", "weekly", "--paused"]);
        if run.code == Some(0) { Ok(()) } else { Err(format!("{run:?}")) }
    });
    let list = run(&["list"]);
    let lines: Vec<_> = list.lines().map(str::to_owned).collect();
    assert!(
        matches!(lines.as_slice(), [.., first, weekly]
        if first.contains("0 3 * * *") && weekly.contains("weekly") && weekly.contains("paused")),
        "{list}"
    );
    assert!(run(&["resume", "noop", "--name", "weekly"]).contains("weekly"));
    run(&["run", "noop", "--name", "weekly"]);
    run(&["next", "noop", "--name", "weekly", "-n", "1"]);
    run(&["history", "noop", "--name", "weekly"]);
    run(&["delete", "noop", "--name", "weekly"]);
    assert!(run(&["get", "noop"]).contains("0 3 * * *"), "the unnamed cron should remain");
}
