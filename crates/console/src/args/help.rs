//! Groups the subcommands in `stint --help`. clap has only one heading for all of them.

use std::ffi::OsString;
use std::fmt::Write as _;

use clap::Command;
use clap::builder::StyledStr;
use clap::error::ErrorKind;

/// The headings, each with its subcommands. Add a new subcommand's name to one line.
const GROUPS: &[(&str, &[&str])] = &[
    ("Get started", &["dev", "login", "context"]),
    (
        "Define jobs",
        &["apply", "export", "revision", "schema", "import", "action", "action-config", "secret"],
    ),
    ("Run jobs", &["job", "cron", "queue", "maintenance"]),
    ("Monitor", &["status", "top", "watch", "check", "notifier"]),
    ("Manage access", &["token", "team", "sso", "audit"]),
    ("Manage the cluster", &["cluster", "worker", "settings", "backup", "debug", "bench"]),
    ("On a replica's host", &["serve", "init", "config", "health", "upgrade", "restore", "repair"]),
    ("Shell and manual", &["completion", "man"]),
];

/// Renders the help again with groups, if `error` is a request for help. Other invocations do not pay for this.
pub(super) fn with_groups(error: clap::Error, command: Command, args: &[OsString]) -> clap::Error {
    if !matches!(
        error.kind(),
        ErrorKind::DisplayHelp | ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand
    ) {
        return error;
    }
    grouped(command).try_get_matches_from(args).err().unwrap_or(error)
}

/// Moves the subcommands under their headings. One without a group stays under clap's own heading.
fn grouped(command: Command) -> Command {
    let mut lists = StyledStr::new();
    for (heading, names) in GROUPS {
        let members = names.iter().filter_map(|name| command.find_subcommand(name));
        let mut group = Command::new("stint")
            .subcommands(members.enumerate().map(|(order, one)| one.clone().display_order(order)))
            .subcommand_help_heading(*heading)
            .disable_help_flag(true)
            .disable_help_subcommand(true)
            .max_term_width(100)
            .help_template("{all-args}");
        writeln!(lists, "{}", group.render_help().ansi()).expect("a string can always grow");
    }
    lists.push_str("`stint help COMMAND` describes one command.");
    let hide_if_listed = |one: Command| {
        let is_listed = GROUPS.iter().any(|(_, names)| names.contains(&one.get_name()));
        if is_listed { one.hide(true) } else { one }
    };
    command
        .mut_subcommands(hide_if_listed)
        .override_usage("stint [OPTIONS] <COMMAND>")
        .before_help(lists)
        .help_template(
            "{about-with-newline}\n{usage-heading} {usage}\n\n{before-help}{all-args}{after-help}",
        )
}
