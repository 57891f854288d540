//! Remembers the key of a submission from a file until it is complete, so that the same command can continue it.
//!
//! A record is named after the file, whose lines may change meanwhile. A pipe has no name, so its first batch stands for
//! it. Without a writable home there is no record, and only the printed key continues a submission.

use std::fs::{self, File};
use std::io::{self, Read as _, Write as _};
use std::path::{Path, PathBuf};
use std::time::{SystemTime, UNIX_EPOCH};

use anyhow::bail;
use prost::Message as _;
use sha2::{Digest as _, Sha256};
use stint_client::v0::SubmitJobRequest;

use super::file::WithLine;
use crate::limits::SUBMISSION_CONTINUED_WITHIN;
use crate::print;

pub(super) struct Journal {
    /// The key from which those of the jobs follow.
    pub(super) key: String,
    /// The locked record and its path.
    record: Option<(File, PathBuf)>,
    pub(super) is_continued: bool,
}

impl Journal {
    /// Chooses the key: the one that is `given`, that of an interrupted submission, or a new one.
    pub(super) fn open(
        from: &Path,
        first_batch: &[WithLine<SubmitJobRequest>],
        given: &str,
    ) -> anyhow::Result<Self> {
        let mut record = lock(from, first_batch).ok();
        let (mut saved, mut age) = (String::new(), None);
        if let Some((file, _)) = &mut record {
            file.read_to_string(&mut saved)?;
            age = file.metadata()?.modified()?.elapsed().ok();
        }
        if !given.is_empty() {
            return Ok(Self { key: given.to_owned(), record, is_continued: !saved.is_empty() });
        }
        if let Some((_, path)) = record.as_ref().filter(|_| !saved.is_empty()) {
            // This may as well be the next run of a script, whose jobs are new work.
            if age.is_some_and(|age| age > SUBMISSION_CONTINUED_WITHIN) {
                bail!(
                    "an earlier submission of these jobs was interrupted. To continue it, add --idempotency-key \
                     {saved}; to submit them all again, remove {}",
                    path.display()
                );
            }
            print::note("continuing an interrupted submission");
            return Ok(Self { key: saved, record, is_continued: true });
        }
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_nanos();
        let key = format!("{now:x}-{}", std::process::id());
        record.take_if(|(file, _)| {
            file.write_all(key.as_bytes()).and_then(|()| file.sync_all()).is_err()
        });
        Ok(Self { key, record, is_continued: false })
    }

    /// Forgets the submission, because nothing of it is left to continue.
    pub(super) fn close(self) -> io::Result<()> {
        self.record.map_or(Ok(()), |(_locked, path)| fs::remove_file(path))
    }
}

/// Opens a record, unless a simultaneous command has it.
fn lock(from: &Path, first_batch: &[WithLine<SubmitJobRequest>]) -> io::Result<(File, PathBuf)> {
    let mut hash = Sha256::new();
    if from.as_os_str() != "-" && from.is_file() {
        hash.update(from.canonicalize()?.as_os_str().as_encoded_bytes());
    } else {
        for (_, job) in first_batch {
            hash.update(job.encode_length_delimited_to_vec());
        }
    }
    let dir = |name| std::env::var_os(name).map(PathBuf::from).filter(|dir| dir.is_absolute());
    let base = dir("XDG_STATE_HOME").or_else(|| Some(dir("HOME")?.join(".local/state")));
    let dir = base.ok_or(io::ErrorKind::NotFound)?.join("stint/submissions");
    fs::create_dir_all(&dir)?;
    let path = dir.join(hex::encode(hash.finalize()));
    let file = File::options().read(true).append(true).create(true).open(&path)?;
    file.try_lock()?;
    Ok((file, path))
}
