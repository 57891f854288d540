//! Copies the log and the state of a data directory that may be in use.
//!
//! The state file never overwrites a page of its last durable commit, which its header names. So a copy during which the
//! header stays the same is what a crash would leave. The log is only appended to, and is purged only after such a commit.

use std::fs::{self, File};
use std::io::Read as _;
use std::path::Path;

use super::LOG;
use crate::directory::{create_dir, free_bytes, io_error, names};
use crate::limits::{NEW_WORK_FREE_BYTES, RESERVE_FILE_BYTES, STATE};
use crate::{Error, Identity, Output, Store};

/// The first sector of the state file, which has its header.
type Header = [u8; 512];

impl Store {
    /// Copies a data directory to the new directory `to`, without job output and keys. Takes no lock, and changes nothing
    /// in `from`. Returns false if the replica has written a checkpoint meanwhile, which makes the copy useless.
    ///
    /// # Errors
    /// [`Error::Io`] also if the copy would leave too little free space for a replica on the same disk.
    pub fn copy_log_and_state(from: &Path, to: &Path) -> Result<bool, Error> {
        create_dir(&to.join(LOG))?;
        let before = header(&from.join(STATE))?;
        copy(&Identity::path(from), &Identity::path(to))?;
        copy(&from.join(STATE), &to.join(STATE))?;
        let mut segments = names(&from.join(LOG))?;
        segments.sort();
        for name in segments {
            copy(&from.join(LOG).join(&name), &to.join(LOG).join(&name))?;
        }
        Output::create(to)?;
        Ok(header(&from.join(STATE))? == before)
    }
}

fn header(path: &Path) -> Result<Header, Error> {
    let mut header = [0; _];
    let read = File::open(path).and_then(|mut file| file.read_exact(&mut header));
    read.map(|()| header).map_err(|error| io_error("read", path, error))
}

fn copy(from: &Path, to: &Path) -> Result<(), Error> {
    let bytes = fs::metadata(from).map_err(|error| io_error("read", from, error))?.len();
    if free_bytes(to.parent().unwrap_or(to))? < bytes + 2 * NEW_WORK_FREE_BYTES + RESERVE_FILE_BYTES
    {
        return Err(io_error(
            "copy",
            from,
            std::io::Error::other("too little space would be left"),
        ));
    }
    fs::copy(from, to).map(drop).map_err(|error| io_error("copy", from, error))
}
