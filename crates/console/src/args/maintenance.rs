//! Arguments of `stint maintenance`.

use std::time::Duration;

use clap::{ArgGroup, Args, Subcommand};

/// `stint maintenance ...`.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Hold the jobs, workflow steps and ticks of some actions, and print the ID of the maintenance.
    ///
    /// Submissions are still accepted, and running jobs continue. The `late`, `slow` and `expect_every` alarms of these
    /// actions are silent. At the end, each schedule's `missed` policy decides which ticks run.
    ///
    /// Repeat an option to select more actions. Different options narrow the selection.
    Start(Box<Start>),
    /// List the maintenance in progress: who started it, why, and until when.
    List,
    /// End maintenance early. Pauses and other maintenance stay in force.
    End {
        /// Maintenance ID, as shown by `stint maintenance list`, or `restore` to release the work that a restore holds.
        id: String,
        /// Cancel the work that a restore holds, instead of letting it run.
        #[arg(long)]
        dismiss: bool,
    },
}

/// `stint maintenance start`.
#[derive(Debug, Args)]
#[command(group(ArgGroup::new("selection").required(true).multiple(true)))]
pub struct Start {
    /// Hold this action. For a workflow, that includes the steps of its unfinished runs.
    #[arg(long, value_name = "NAME", group = "selection")]
    pub action: Vec<String>,
    /// Hold the actions with this tag.
    #[arg(long, value_name = "TAG", group = "selection")]
    pub tag: Vec<String>,
    /// Hold the actions of this set.
    #[arg(long, value_name = "NAME", group = "selection")]
    pub set: Vec<String>,
    /// Hold the actions that use this shared limit.
    #[arg(long, value_name = "LIMIT", group = "selection")]
    pub uses: Vec<String>,
    /// Hold all your actions, except notifications, compaction and the cluster's backups.
    #[arg(long, group = "selection", conflicts_with_all = ["action", "tag", "set", "uses"])]
    pub all: bool,
    /// Time after which the maintenance ends by itself, such as 2h.
    #[arg(long = "for", value_name = "DURATION", value_parser = stint_declare::length)]
    pub duration: Duration,
    /// Reason to show to other users.
    #[arg(long, value_name = "TEXT")]
    pub reason: Option<String>,
    /// Wait until none of the selected jobs is running, up to --timeout.
    #[arg(long)]
    pub wait: bool,
}
