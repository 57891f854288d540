//! `stint dev --apply`: applies a jobs file whenever it is saved.
//!
//! The files' metadata is polled by path. Unlike inotify, this needs no special cases for editors that replace the
//! file, for symbolic links, or for directories shared with a container or VM.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use anyhow::ensure;
use stint_console::args::declarations::Apply;
use stint_console::exit::Exit;
use stint_console::usage::Usage;
use tokio::time::sleep;

use crate::command::{Caller, declarations};
use crate::limits::SAVE_POLL_INTERVAL;
use crate::print;

/// The set that owns the file's declarations. Pruning a set of its own removes nothing that was applied by hand, and
/// leaves nothing behind when the file's `set` is edited.
const SET: &str = "dev";

/// The metadata that changes when a file is saved.
#[derive(Clone, PartialEq, Eq)]
struct FileStamp {
    inode: u64,
    bytes: u64,
    changed_at: (i64, i64),
}

/// Rejects a path that does not exist or can only be read once, such as a pipe.
pub fn check_path(path: &Path) -> Result<(), Usage> {
    if path != Path::new("-") && (path.is_file() || path.is_dir()) {
        return Ok(());
    }
    let why = fs::metadata(path)
        .map_or_else(|error| error.to_string(), |_| "cannot be watched".to_owned());
    Err(Usage(format!("--apply {}: {why}; pass a jobs file or a directory", path.display())))
}

/// Applies `path` now, and again after each change.
pub(super) async fn keep_applied(caller: &Caller, path: &Path, page: &str) -> Infallible {
    let (mut calendars, mut previous, mut handled) = (Vec::new(), None, None);
    loop {
        let files = jobs_files(path);
        let current = Some(stamps(files.iter().chain(&calendars)));
        if current != previous {
            // The editor may still be writing, so wait until two polls agree.
            calendars = files.iter().filter_map(|file| calendar_files(file)).flatten().collect();
            previous = current;
        } else if current != handled {
            let name = path.display();
            handled = current;
            match apply(caller, path, &files).await {
                Ok(()) => print::note(&format!(
                    "applied {name}; save it to apply it again. The page is at {page}"
                )),
                Err(error) if Exit::of_error(&error) == Exit::Unreachable => {
                    print::note(&format!("cannot apply {name} yet, retrying: {error:#}"));
                    handled = None;
                }
                Err(error) => print::note(&format!(
                    "cannot apply {name}: {error:#}. Fix it and save it again"
                )),
            }
        }
        sleep(SAVE_POLL_INTERVAL).await;
    }
}

async fn apply(caller: &Caller, path: &Path, files: &[PathBuf]) -> anyhow::Result<()> {
    for file in files {
        // A slow editor has truncated the file. Applying it would remove its declarations.
        let is_empty = fs::metadata(file).is_ok_and(|metadata| metadata.len() == 0);
        ensure!(!is_empty, "{} is empty; nothing was changed", file.display());
    }
    let (file, set) = (path.to_owned(), Some(SET.to_owned()));
    let args = Apply {
        file,
        set,
        dry_run: false,
        offline: false,
        yes: true,
        prune: true,
        keep: false,
        take_over: true,
    };
    declarations::try_apply(caller, args).await.map(drop)
}

/// Returns the files that `stint apply` reads for `path`.
fn jobs_files(path: &Path) -> Vec<PathBuf> {
    let Ok(entries) = fs::read_dir(path) else { return vec![path.to_owned()] };
    entries
        .flatten()
        .filter(|entry| !entry.file_name().to_string_lossy().starts_with('.'))
        .map(|entry| entry.path())
        .filter(|file| file.extension().is_some_and(|end| end == "toml") && file.is_file())
        .collect()
}

/// Returns the calendar files that a jobs file names, including missing and invalid ones.
fn calendar_files(jobs_file: &Path) -> Option<Vec<PathBuf>> {
    let text = stint_text::normalize_spaces(stint_text::read(jobs_file).ok()?.into());
    let table: toml::Table = text.parse().ok()?;
    let calendars = table.get("calendars")?.as_table()?.values();
    let dir = jobs_file.parent()?;
    Some(calendars.filter_map(|one| Some(dir.join(one.get("file")?.as_str()?))).collect())
}

/// Returns the stamp of each file that exists.
fn stamps<'a>(files: impl Iterator<Item = &'a PathBuf>) -> BTreeMap<PathBuf, FileStamp> {
    let stamp = |metadata: fs::Metadata| FileStamp {
        inode: metadata.ino(),
        bytes: metadata.len(),
        changed_at: (metadata.ctime(), metadata.ctime_nsec()),
    };
    files.filter_map(|file| Some((file.clone(), stamp(fs::metadata(file).ok()?)))).collect()
}
