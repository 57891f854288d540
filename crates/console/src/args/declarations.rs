//! Arguments of `stint apply`, `stint export` and `stint revision`.

use std::path::PathBuf;

use clap::{Args, Subcommand};

/// `stint apply`.
#[derive(Debug, Args)]
#[expect(clippy::struct_excessive_bools, reason = "each is an independent command line flag")]
pub struct Apply {
    /// A TOML file of actions and schedules, a directory of such files, or - for standard input.
    #[arg(value_name = "FILE|DIR|-")]
    pub file: PathBuf,
    /// Only show the changes. Exits with 2 if there are any, 0 if there are none, and 1 if the file is
    /// invalid.
    #[arg(long)]
    pub dry_run: bool,
    /// Only check the file, without a cluster. Exits with 0 if it is valid, and 1 if not.
    #[arg(long, conflicts_with_all = ["dry_run", "prune", "keep", "take_over"])]
    pub offline: bool,
    /// Do not ask for confirmation.
    #[arg(long, short)]
    pub yes: bool,
    /// Also remove declarations of this set that are no longer in the file.
    #[arg(long)]
    pub prune: bool,
    /// Leave the set's actions that the file lacks. A named set needs this or --prune if one of them has a schedule.
    #[arg(long, conflicts_with = "prune")]
    pub keep: bool,
    /// Move declarations from other sets to this one.
    #[arg(long)]
    pub take_over: bool,
    /// Name of the set that owns these declarations. Overrides `set` in the file.
    #[arg(long, value_name = "NAME")]
    pub set: Option<String>,
}

/// `stint export`.
#[derive(Debug, Args)]
pub struct Export {
    /// Only export this set. By default everything is exported, including schedules created with `stint cron
    /// put`.
    #[arg(long, value_name = "NAME")]
    pub set: Option<String>,
}

/// `stint revision ...`.
#[derive(Debug, Subcommand)]
pub enum RevisionCommand {
    /// List who changed what and when, newest first.
    List {
        /// Only the revisions of this set.
        #[arg(long, value_name = "NAME")]
        set: Option<String>,
        /// Only the revisions that changed this action or its schedules.
        #[arg(long, value_name = "NAME")]
        action: Option<String>,
    },
    /// Show the differences of a revision.
    ///
    /// Requires an admin token.
    Show {
        #[command(flatten)]
        revision: RevisionName,
        /// Print the whole set as a jobs file instead.
        #[arg(long)]
        file: bool,
    },
    /// Return a set to a revision, keeping its pauses and periods.
    ///
    /// This adds a new revision. Requires an admin token.
    Rollback {
        #[command(flatten)]
        revision: RevisionName,
        /// Only show the changes. Exits with 2 if there are any.
        #[arg(long)]
        dry_run: bool,
        /// Do not ask for confirmation.
        #[arg(long, short)]
        yes: bool,
    },
}

/// One revision of a set.
#[derive(Debug, Args)]
pub struct RevisionName {
    /// Number of the revision.
    #[arg(value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    pub number: u32,
    /// Name of the set. Required if several sets have revisions.
    #[arg(long, value_name = "NAME")]
    pub set: Option<String>,
}
