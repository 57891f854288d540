//! Arguments of `stint backup`, `stint restore` and `stint repair`.

use std::num::NonZeroUsize;
use std::path::PathBuf;

use clap::Args;
use stint_core::WorkerId;

use super::Layered;

/// `stint backup`.
#[derive(Debug, Args)]
pub struct Backup {
    /// Backup file to create. It must not exist.
    #[arg(required_unless_present_any = ["directory", "keep", "copy"])]
    pub file: Option<PathBuf>,
    /// Write a file with a generated name to this directory instead, as [cluster.backup] in a jobs file does.
    #[arg(long, value_name = "DIR", conflicts_with_all = ["file", "check", "recovery_key_file"])]
    pub directory: Option<PathBuf>,
    /// Keep only this many of the cluster's backups in the directory [default: all].
    #[arg(long, value_name = "N", requires = "directory", conflicts_with_all = ["file", "check", "recovery_key_file"])]
    pub keep: Option<NonZeroUsize>,
    /// Run this shell command afterwards, with the new file in the directory as `STINT_BACKUP`.
    #[arg(long, value_name = "COMMAND", requires = "directory", conflicts_with_all = ["file", "check", "recovery_key_file"])]
    pub copy: Option<String>,
    /// Verify an existing backup file and summarize its contents.
    #[arg(long)]
    pub check: bool,
    /// Also check that the recovery key in this file unlocks the backup's secrets and authority.
    #[arg(long, value_name = "FILE", requires = "check")]
    pub recovery_key_file: Option<PathBuf>,
}

/// `stint restore`.
#[derive(Debug, Args)]
pub struct Restore {
    #[command(flatten)]
    pub layered: Layered,
    /// Backup file.
    pub file: PathBuf,
    /// File with the recovery key from `stint secret rotate-key`. Without it, stored secrets lose their values.
    #[arg(long, value_name = "FILE")]
    pub recovery_key_file: Option<PathBuf>,
}

/// `stint repair`.
#[derive(Debug, Args)]
pub struct Repair {
    #[command(flatten)]
    pub layered: Layered,
    /// Only show the replica's state. Run this on every surviving replica, then repair the most recent one.
    #[arg(long, conflicts_with = "confirm")]
    pub look: bool,
    /// Repair a temporary copy, and report the data's age and the work that would be held. It contacts no other host, and
    /// the replica may be running. Exits with 1 if a takeover would be incomplete.
    #[arg(long, conflicts_with_all = ["look", "also", "confirm", "from_peers", "skip_entry"])]
    pub rehearse: bool,
    /// Data directories of other surviving replicas, or copies of them. The repair is refused if one of them
    /// is more recent.
    #[arg(long, value_name = "DIR")]
    pub also: Vec<PathBuf>,
    /// Where to store the copy of the data directory [default: next to it]. The copy needs as much space as
    /// the original.
    #[arg(long, value_name = "DIR", conflicts_with = "look")]
    pub copy_to: Option<PathBuf>,
    /// Fetch the checkpoint and history from a healthy replica when state.redb is damaged or missing. The
    /// replica keeps its identity, because its votes and entries are in its log. Stop it first.
    #[arg(long, conflicts_with_all = ["look", "also", "confirm", "copy_to"])]
    pub from_peers: bool,
    /// Void the log entry that all replicas fail on, and keep all others. Their error names the index. Stop all
    /// replicas, and run this on each. With `--look`, only show the entry.
    #[arg(long, value_name = "INDEX", conflicts_with_all = ["also", "from_peers"])]
    pub skip_entry: Option<u64>,
    /// ID and peer address of another replica, if neither the configuration nor the log has one.
    #[arg(long, value_name = "ID=HOST:PORT", requires = "from_peers", value_parser = peer)]
    pub peer: Vec<(WorkerId, String)>,
    /// Confirm without a prompt by giving the index of the last entry, as shown by `--look`. With `--skip-entry`,
    /// repeat its index if the command asks for that.
    #[arg(long, value_name = "INDEX")]
    pub confirm: Option<u64>,
}

fn peer(text: &str) -> Result<(WorkerId, String), String> {
    let (id, address) = text.split_once('=').ok_or("expected ID=HOST:PORT")?;
    let id: WorkerId = id.parse().map_err(|error| format!("{id}: {error}"))?;
    Ok((id, address.to_owned()))
}
