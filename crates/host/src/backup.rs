//! `stint backup`: writes the cluster's data to one file, atomically.

mod rotation;
pub(crate) mod summary;

use std::fs::{self, File};
use std::io::{BufWriter, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, bail, ensure};
use serde::Serialize;
use stint_cli::Caller;
use stint_consensus::{BackupFile, BackupInfo};
use stint_console::args::Output;
use stint_console::args::recovery::Backup;
use stint_console::exit::Exit;
use stint_console::print;
use stint_console::progress;
use stint_server::config::recovery_key;

/// Runs `stint backup`.
pub(crate) async fn run(caller: &Caller, args: &Backup) -> anyhow::Result<Exit> {
    if let Some(dir) = &args.directory {
        return rotation::run(caller, dir, args).await;
    }
    let file = args.file.as_deref().expect("clap requires a file or a directory");
    if file.exists() {
        bail!("{}: file already exists; choose another name", file.display());
    }
    let info = save(caller, &partial_path(file), |_| file.to_owned()).await?;
    check_restorable(&info, file)
}

/// Fails if a restore would lose secrets or the authority. The file is kept, because it has everything else.
fn check_restorable(info: &BackupInfo, file: &Path) -> anyhow::Result<Exit> {
    let (file, has_key) = (file.display(), info.recovery_key_id().is_some());
    ensure!(
        has_key || info.secrets.is_empty(),
        "{file}: the backup cannot restore its secrets, because the cluster has no recovery key; create one with \
         `stint secret rotate-key`, and make a new backup"
    );
    ensure!(
        !has_key || info.has_authority() != Some(false),
        "{file}: the backup lacks the certificate authority"
    );
    Ok(Exit::Done)
}

/// Downloads a backup to a temporary file, verifies it, renames it into place, and prints its summary.
async fn save(
    caller: &Caller,
    partial_path: &Path,
    final_path: impl FnOnce(&BackupInfo) -> PathBuf,
) -> anyhow::Result<BackupInfo> {
    let downloaded = download(caller, partial_path).await;
    let info = match downloaded.and_then(|()| Ok(open(partial_path)?.verify()?)) {
        Ok(info) => info,
        Err(error) => {
            // The partial file is useless, and failing to remove it must not hide the real error.
            drop(fs::remove_file(partial_path));
            return Err(error);
        }
    };
    let file = final_path(&info);
    fs::rename(partial_path, &file)
        .and_then(|()| File::open(directory(&file))?.sync_all())
        .with_context(|| format!("{}: cannot rename the backup into place", file.display()))?;
    if info.level > stint_core::Level::NEWEST {
        print::note(&format!(
            "the cluster is newer than this program: restoring the backup needs feature level {}, as in stint {}. \
             Only its checksums were verified",
            info.level.get(),
            info.version
        ));
    }
    print_summary(&info, caller.printer.0)?;
    Ok(info)
}

/// Verifies a backup file and prints a summary.
pub(crate) fn check(args: &Backup, output: Output) -> anyhow::Result<Exit> {
    let file = args.file.as_deref().expect("clap requires a file with --check");
    let info =
        open(file).and_then(|backup| backup.read()).with_context(|| file.display().to_string())?;
    if let Some(file) = &args.recovery_key_file {
        info.check_recovery_key(&recovery_key::read(file)?)?;
    }
    print_summary(&info, output)?;
    check_restorable(&info, file)
}

fn open(file: &Path) -> Result<BackupFile, stint_consensus::Error> {
    Ok(BackupFile::open(file)?.with_progress(progress::show))
}

async fn download(caller: &Caller, file: &Path) -> anyhow::Result<()> {
    let mut backup = caller.client.backup().await?;
    let write_error = || format!("{}: cannot write the backup", file.display());
    // A backup contains the parameters and output of all jobs. Remove any leftover file instead of reusing
    // it, because it would keep its permissions and may still be open in another process.
    drop(fs::remove_file(file));
    let opened = File::options().write(true).create_new(true).mode(0o600).open(file);
    let mut writer = BufWriter::new(opened.with_context(write_error)?);
    let mut bytes = 0;
    while let Some(chunk) = backup.next().await? {
        bytes += u64::try_from(chunk.len())?;
        progress::show("downloading", bytes, 0);
        writer.write_all(&chunk).with_context(write_error)?;
    }
    let writer = writer.into_inner().map_err(std::io::IntoInnerError::into_error);
    writer.and_then(|file| file.sync_all()).with_context(write_error)
}

fn partial_path(file: &Path) -> PathBuf {
    let mut name = file.as_os_str().to_owned();
    name.push(".partial");
    PathBuf::from(name)
}

fn directory(file: &Path) -> &Path {
    file.parent().filter(|dir| !dir.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

/// The JSON summary of a backup.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Summary<'a> {
    cluster_id: String,
    #[serde(rename = "replicaID")]
    replica_id: String,
    version: &'a str,
    at: String,
    index: u64,
    term: u64,
    jobs_live: u64,
    jobs_over: u64,
    lines: u64,
    lines_missing: u64,
    bytes: u64,
    secrets: usize,
    has_authority: bool,
    #[serde(rename = "recoveryKeyID", skip_serializing_if = "Option::is_none")]
    recovery_key_id: Option<String>,
}

fn print_summary(info: &BackupInfo, output: Output) -> Result<(), print::Error> {
    match output {
        Output::Table => print::text(&summary::describe_backup(info)),
        Output::Json => print::json(&Summary {
            cluster_id: hex::encode(info.cluster),
            replica_id: format!("{:012x}", info.replica),
            version: &info.version,
            at: print::rfc3339(info.at),
            index: info.index,
            term: info.term,
            jobs_live: info.jobs_live,
            jobs_over: info.jobs_over,
            lines: info.lines,
            lines_missing: info.lines_missing,
            bytes: info.bytes,
            secrets: info.secrets.len(),
            has_authority: info.has_authority() == Some(true),
            recovery_key_id: info.recovery_key_id().map(hex::encode),
        }),
    }
}
