//! Finds the newest backup in `restore_from`.

use std::io;
use std::path::{Path, PathBuf};

use super::messages::Backups;
use crate::recovery::restore::BackupFile;

/// Reads the header of the file at `path`, or of each file in that directory.
pub(super) fn scan(path: &Path) -> Backups {
    let files = match visible_files(path) {
        Ok(files) if files.is_empty() => return Backups::None,
        Ok(files) => files,
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            return Backups::Absent(format!("{} does not exist", path.display()));
        }
        Err(error) => return Backups::Unreadable(format!("{}: {error}", path.display())),
    };
    let mut newest = None;
    for file in files.iter().filter(|file| file.is_file()) {
        match BackupFile::open(file).and_then(|backup| backup.header()) {
            Ok((position, _)) => newest = newest.max(Some((position, file))),
            Err(error) if file == path || file.extension().is_some_and(|it| it == "backup") => {
                return Backups::Unreadable(format!("{}: {error}", file.display()));
            }
            Err(_) => {}
        }
    }
    match newest {
        Some(((at_ms, index), file)) => {
            Backups::Newest { at_ms, index, file: file.display().to_string() }
        }
        None => Backups::Absent(format!("{} has files, but no backup", path.display())),
    }
}

/// Leaves out hidden and partial files, such as a backup that was being written.
fn visible_files(path: &Path) -> io::Result<Vec<PathBuf>> {
    if path.is_file() {
        return Ok(vec![path.to_owned()]);
    }
    let mut files = Vec::new();
    for entry in std::fs::read_dir(path)? {
        let name = entry?.file_name();
        let text = name.to_string_lossy();
        if !text.starts_with('.') && !text.contains(".partial") && text != "lost+found" {
            files.push(path.join(name));
        }
    }
    files.sort();
    Ok(files)
}
