//! `stint backup --directory`: adds a backup to a directory, removes old ones, and copies the new one away.

use std::fs::{self, DirBuilder, File};
use std::io;
use std::num::NonZeroUsize;
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _};
use std::path::Path;
use std::process::Command;

use anyhow::{Context as _, ensure};
use stint_cli::Caller;
use stint_consensus::BackupInfo;
use stint_console::args::recovery::Backup;
use stint_console::exit::Exit;
use stint_console::print;

/// Lets one backup at a time use the directory.
const LOCK_FILE: &str = ".stint.lock";

/// The download in progress. Its name is fixed, so that the next run removes what a killed run has left.
const PARTIAL_FILE: &str = ".stint.partial";

pub(super) async fn run(caller: &Caller, dir: &Path, args: &Backup) -> anyhow::Result<Exit> {
    let _lock = lock(dir).with_context(|| {
        format!(
            "{}: cannot write backups here; the directory must be writable for user {}, and under systemd \
             be in the unit's ReadWritePaths",
            dir.display(),
            rustix::process::geteuid().as_raw()
        )
    })?;
    let info =
        super::save(caller, &dir.join(PARTIAL_FILE), |info| dir.join(file_name(info))).await?;
    let file = dir.join(file_name(&info));
    print::note(&format!("wrote and verified {}", file.display()));
    // A failing copy must not fill the disk, and a file that cannot be removed must not prevent the copy.
    let pruned = args.keep.map_or(Ok(()), |keep| prune(dir, &info, keep));
    if let Some(script) = &args.copy {
        copy(script, &file)?;
    }
    pruned?;
    super::check_restorable(&info, &file)
}

fn lock(dir: &Path) -> io::Result<File> {
    DirBuilder::new().recursive(true).mode(0o700).create(dir)?;
    let file = File::options().append(true).create(true).mode(0o600).open(dir.join(LOCK_FILE))?;
    file.lock()?;
    Ok(file)
}

/// Returns `stint-TIME-CLUSTER-INDEX.backup`.
fn file_name(info: &BackupInfo) -> String {
    let time = print::rfc3339(info.at).replace(['-', ':'], "");
    format!("stint-{time:.15}Z-{}-{}.backup", short_cluster_id(info), info.index)
}

fn short_cluster_id(info: &BackupInfo) -> String {
    format!("{:.12}", hex::encode(info.cluster))
}

/// Returns the log index in a name that [`file_name`] has generated for this cluster.
fn index_in(name: &str, cluster: &str) -> Option<u64> {
    let (_time, rest) = name.strip_prefix("stint-")?.strip_suffix(".backup")?.split_once("Z-")?;
    rest.strip_prefix(cluster)?.strip_prefix('-')?.parse().ok()
}

/// Removes this cluster's oldest backups, and never the new one. The log index orders them even if a clock was wrong.
fn prune(dir: &Path, new: &BackupInfo, keep: NonZeroUsize) -> anyhow::Result<()> {
    let (cluster, new_name) = (short_cluster_id(new), file_name(new));
    let list_error = || format!("{}: cannot list the old backups", dir.display());
    let mut others = Vec::new();
    for entry in fs::read_dir(dir).with_context(list_error)? {
        let name = entry.with_context(list_error)?.file_name();
        let index = index_in(&name.to_string_lossy(), &cluster).filter(|_| name != *new_name);
        others.extend(index.map(|index| (index, dir.join(name))));
    }
    others.sort();
    for (_, file) in others.iter().rev().skip(keep.get() - 1) {
        fs::remove_file(file).with_context(|| format!("cannot remove {}", file.display()))?;
        print::note(&format!("removed {}", file.display()));
    }
    Ok(())
}

fn copy(script: &str, file: &Path) -> anyhow::Result<()> {
    let mut command = Command::new("/bin/sh");
    // With `-e`, a later line cannot hide a failed upload. Standard output is reserved for the summary.
    command.args(["-ec", script]).stdout(io::stderr());
    command.env("STINT_BACKUP", file).env_remove("STINT_TOKEN");
    let status = command.status().context("cannot start /bin/sh for the copy command")?;
    ensure!(
        status.success(),
        "the copy command failed ({status}); {} is only on this host",
        file.display()
    );
    print::note("the copy command succeeded");
    Ok(())
}
