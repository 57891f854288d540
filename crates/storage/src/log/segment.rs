//! One segment file of the log. It is written to its full length before it is renamed into place, so a commit
//! needs no metadata update and no new disk space.

use std::fs::{self, File};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::{io, thread};

use rustix::{
    fs::{Advice, fadvise},
    io::Errno,
};

use crate::directory::reserve;
use crate::directory::{io_error, names, remove_file, with_suffix};
use crate::disk::{DiskFile, Health};
use crate::error::is_full;
use crate::limits::{FILL_SECTORS, OPEN_RETRY_DELAY, OPEN_TRIES};
use crate::{Error, FileHook};

use super::sector::{self, BLANK};

/// The directory that holds the segments, inside the data directory.
pub(super) struct SegmentDir {
    pub(super) path: PathBuf,
    file: File,
    hook: Option<Arc<dyn FileHook>>,
}

/// An open segment.
pub(super) struct Segment {
    pub(super) number: u64,
    pub(super) path: PathBuf,
    file: DiskFile,
}

impl SegmentDir {
    pub(super) fn open(path: &Path, hook: Option<Arc<dyn FileHook>>) -> Result<Self, Error> {
        Ok(Self { path: path.to_owned(), file: open_with_retry(path, || File::open(path))?, hook })
    }

    pub(super) fn path_of(&self, number: u64) -> PathBuf {
        self.path.join(format!("{number:010}.seg"))
    }

    /// Returns the sorted segment numbers.
    pub(super) fn numbers(&self) -> Result<Vec<u64>, Error> {
        let number = |name: &String| name.strip_suffix(".seg")?.parse().ok();
        let mut numbers: Vec<u64> = names(&self.path)?.iter().filter_map(number).collect();
        numbers.sort_unstable();
        Ok(numbers)
    }

    pub(super) fn segment(&self, number: u64) -> Result<Segment, Error> {
        self.file_of(number, self.path_of(number), false)
    }

    /// Durably creates a segment of `count` sectors that starts with the records in `head`.
    pub(super) fn create(&self, number: u64, count: usize, head: &[u8]) -> Result<Segment, Error> {
        let path = self.path_of(number);
        let new = with_suffix(&path, "new");
        remove_file(&new)?;
        reserve::release_if_needed(self.data_dir());
        let segment = self.file_of(number, new.clone(), true)?;
        let filled = segment
            .write(0, head)
            .and_then(|()| segment.blank(sector::needed_for(head)..count))
            // No acknowledged data is at stake yet, so a full disk during this sync is not fatal.
            .and_then(|()| segment.file.sync_data().map_err(|error| write_error(&new, &error)));
        if let Err(error) = filled {
            // If this fails too, the next attempt or the next start removes the file.
            drop(remove_file(&new));
            return Err(error);
        }
        fs::rename(&new, &path).map_err(|error| write_error(&new, &error))?;
        self.sync()?;
        Ok(Segment { path, ..segment })
    }

    pub(super) fn sync(&self) -> Result<(), Error> {
        self.file.sync_all().map_err(|error| failed(&self.path, &error))
    }

    fn data_dir(&self) -> &Path {
        self.path.parent().unwrap_or(Path::new("."))
    }

    fn file_of(&self, number: u64, path: PathBuf, is_new: bool) -> Result<Segment, Error> {
        let open = || File::options().create_new(is_new).read(true).write(true).open(&path);
        let file = open_with_retry(&path, open)?;
        let hook =
            self.hook.as_ref().map(|hook| hook.of(&path).unwrap_or_else(|| Arc::clone(hook)));
        // Disable readahead, which would fill the page cache in large units (see `FILL_SECTORS`).
        let _advisory = fadvise(&file, 0, None, Advice::Random);
        let file = DiskFile::new(self.data_dir(), file, Health::default(), hook);
        Ok(Segment { number, path, file })
    }
}

impl Segment {
    pub(super) fn bytes(&self) -> Result<u64, Error> {
        self.file.len().map_err(|error| failed(&self.path, &error))
    }

    pub(super) fn read(&self, sectors: Range<usize>) -> Result<Vec<u8>, Error> {
        let mut found = vec![0; sectors.len() * sector::BYTES];
        match self.file.read(sector::offset(sectors.start), &mut found) {
            Ok(()) => Ok(found),
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => {
                Err(self.damaged("the segment is truncated"))
            }
            Err(error) => Err(failed(&self.path, &error)),
        }
    }

    /// Writes records as one commit, starting at sector `at`.
    pub(super) fn write(&self, at: usize, records: &[u8]) -> Result<(), Error> {
        self.put(at, &sector::of_commit(self.number, at, records))
    }

    pub(super) fn blank(&self, sectors: Range<usize>) -> Result<(), Error> {
        let mut at = sectors.start;
        while at < sectors.end {
            let end = (at + 1).next_multiple_of(FILL_SECTORS).min(sectors.end);
            self.put(at, &vec![BLANK; (end - at) * sector::BYTES])?;
            at = end;
        }
        Ok(())
    }

    pub(super) fn sync(&self) -> Result<(), Error> {
        self.file.sync_data().map_err(|error| failed(&self.path, &error))
    }

    /// Syncs the file and drops its cached pages, so that the next read shows what is on disk. The page cache
    /// may hold a killed process's unsynced writes, and even writes that the disk rejected.
    pub(super) fn sync_and_evict(&self) -> Result<(), Error> {
        self.sync()?;
        let file = open_with_retry(&self.path, || File::open(&self.path))?;
        let _advisory = fadvise(&file, 0, None, Advice::DontNeed);
        Ok(())
    }

    pub(super) fn damaged(&self, detail: impl Into<String>) -> Error {
        Error::Damaged { path: self.path.clone(), detail: detail.into() }
    }

    fn put(&self, at: usize, sectors: &[u8]) -> Result<(), Error> {
        let written = self.file.write(sector::offset(at), sectors);
        written.map_err(|error| write_error(&self.path, &error))
    }
}

/// Opens a file, and retries while the process is out of file descriptors. Callers see that as a hung disk.
fn open_with_retry(path: &Path, open: impl Fn() -> io::Result<File>) -> Result<File, Error> {
    let is_out_of_fds = |error: &io::Error| {
        matches!(Errno::from_io_error(error), Some(Errno::MFILE | Errno::NFILE))
    };
    let mut tries = 1..OPEN_TRIES;
    loop {
        match open() {
            Err(error) if is_out_of_fds(&error) && tries.next().is_some() => {
                thread::sleep(OPEN_RETRY_DELAY);
            }
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                return Err(Error::Missing { path: path.to_owned() });
            }
            opened => return opened.map_err(|error| io_error("open", path, error)),
        }
    }
}

fn write_error(path: &Path, error: &io::Error) -> Error {
    if is_full(error) { Error::DiskFull { path: path.to_owned() } } else { failed(path, error) }
}

fn failed(path: &Path, error: &io::Error) -> Error {
    Error::Failed { path: path.to_owned(), detail: error.to_string() }
}
