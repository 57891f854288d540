//! The grouped help, and completions in a real shell.

#![cfg(all_tests)]

use std::process::Command;

use crate::integration::setup::site::{Site, finish};
use crate::support::program::{STINT, stint};

#[test]
fn help_lists_every_command_in_a_group() {
    for args in [&["--help"][..], &["-h"], &["help"]] {
        let help = stint(args).assert_code(0).out;
        assert!(help.contains("\nRun jobs:\n  job ") && help.contains("--address"), "{help}");
        assert!(!help.contains("Commands:"), "add these to GROUPS in args/help.rs: {help}");
    }
    assert!(stint(&["job", "--help"]).out.contains("Commands:\n"));
}

#[test]
fn bash_completes_action_names() {
    let mut site = Site::on_loopback();
    let actions =
        ["db:dump", "report", "re$(id)"].map(|name| format!("--set=actions.{name}.shell=:"));
    site.set_up(0, &["cluster", "create", &actions[0], &actions[1], &actions[2]]).assert_code(0);
    site.serve(0);
    crate::support::wait_for("the actions", || {
        let mut show = site.command(0);
        show.args(["action", "show", "report"]);
        Some(finish(show)).filter(|run| run.code != Some(0)).map_or(Ok(()), Err)
    });
    let script = r#"source <("$0" completion bash)
        COMP_LINE="$0 --timeout=2m $1" COMP_WORDS=("$0" $1)
        COMP_POINT=${#COMP_LINE} COMP_CWORD=$((${#COMP_WORDS[@]} - 1))
        _stint "$0" "${1##*[ :=]}" ""
        echo "${COMPREPLY[*]}""#;
    for (line, expected) in [
        ("job submit re", r"re\$\(id\) report"),
        ("job submit --priority 1 db:", "dump"),
        ("job list --action=rep", "report"),
        ("cron put rep", "report"),
        ("action show rep", "report"),
        ("--context none action show rep", ""),
        ("job get rep", ""),
        ("rep", "repair"),
    ] {
        let mut bash = Command::new("bash");
        bash.args(["-c", script, STINT, line])
            .env_clear()
            .env("XDG_CONFIG_HOME", site.path(0, "user"));
        let run = finish(bash);
        assert_eq!((run.out.trim(), run.err.as_str()), (expected, ""), "{line}");
    }
}
