//! Forms of commands that scripts and units depend on.

#![cfg(all_tests)]

use std::process::Command;

use crate::support::program::under_test;
use crate::support::records::unix_ms;
use crate::support::{Cluster, Options};

#[test]
fn piped_times_are_one_per_line() {
    let cluster = Cluster::start(&Options::one_replica());
    let next =
        cluster.stint_ok(&["cron", "next", "0 9 * * *", "-n", "3", "--tz", "Asia/Tokyo"]).out;
    assert!(next.lines().all(|line| line.ends_with("T00:00:00Z")), "{next}");
    assert_eq!(next.lines().map(unix_ms).count(), 3, "{next}");
}

#[test]
fn a_missing_program_does_not_block_a_reload() {
    let actions = "[actions.gone]\ncommand = ['/nonexistent/program']\n";
    let cluster = Cluster::prepare(&Options { actions, ..Options::one_replica() });
    for (env_vars, code) in [(&[][..], 2), (&[("MAINPID", "1")], 0)] {
        let mut check = Command::new(under_test());
        check.args(["config", "check", "--config"]).arg(&cluster.replicas[0].config);
        let output = check.env_remove("MAINPID").envs(env_vars.iter().copied()).output();
        let output = output.expect("not running");
        assert_eq!(output.status.code(), Some(code), "{output:?}");
        assert!(String::from_utf8_lossy(&output.stderr).contains("/nonexistent/program"));
    }
}
