//! Commands whose behaviour changed between releases either keep working or explain the change.

use std::process::Command;

use crate::support::program::under_test;
use crate::support::records::unix_ms;
use crate::support::{Cluster, Options};

#[test]
fn changed_commands_keep_working_or_explain_the_change() {
    let actions = "[actions.sync]\ncommand = ['true']\nretries = 3\n";
    let cluster = Cluster::start(&Options { actions, ..Options::one_replica() });
    cluster.wait_for_newest_level();
    let run = |args: &[&str]| cluster.stint_ok(args);
    let next = run(&["cron", "next", "0 9 * * *", "-n", "3", "--tz", "Asia/Tokyo"]).out;
    assert!(next.lines().all(|line| line.ends_with("T00:00:00Z")), "{next}");
    assert_eq!(next.lines().map(unix_ms).count(), 3, "{next}");

    let printed = run(&["worker", "capacity", &cluster.replicas[0].id]);
    assert!(printed.err.contains("nothing was changed"), "{printed:?}");

    let put = |action| run(&["cron", "put", action, "@yearly", "--retries", "0"]).err;
    assert!(put("sync").contains("turns retries off"));
    assert_eq!(put("noop"), "");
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
