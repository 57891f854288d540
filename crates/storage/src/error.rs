//! Storage errors, with one variant for each case that a caller may handle differently.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;

/// A storage failure. It is `Clone` because one failed commit fails many appends.
#[derive(Debug, Clone, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// Another process, or another [`Store`](crate::Store) in this one, has the directory open.
    #[error("{}: the data directory is in use by another process; stop it first", dir.display())]
    Locked {
        /// The data directory.
        dir: PathBuf,
    },
    /// The directory belongs to another replica.
    #[error(
        "{}: the data directory belongs to replica {found:012x}, not to {expected:012x}; \
         give each replica its own",
        dir.display()
    )]
    OtherReplica {
        /// The data directory.
        dir: PathBuf,
        /// The replica it belongs to.
        found: u64,
        /// The replica that tried to open it.
        expected: u64,
    },
    /// The directory has this replica's ID, but belongs to another cluster.
    #[error(
        "{}: the data directory belongs to cluster {}, not to {}",
        dir.display(), hex::encode(found), hex::encode(expected)
    )]
    OtherCluster {
        /// The data directory.
        dir: PathBuf,
        /// The cluster it belongs to.
        found: [u8; 16],
        /// The cluster that tried to open it.
        expected: [u8; 16],
    },
    /// A newer version wrote the directory.
    #[error(
        "{}: format {found} is newer than {known}, the newest this version reads; \
         run the version that wrote it",
        path.display()
    )]
    NewerFormat {
        /// The identity file, or another versioned file.
        path: PathBuf,
        /// The format of the directory or file.
        found: u32,
        /// The newest supported format.
        known: u32,
    },
    /// The identity file cannot be parsed.
    #[error("{}: not a valid identity file: {detail}", path.display())]
    BadIdentity {
        /// The identity file.
        path: PathBuf,
        /// The parse error.
        detail: String,
    },
    /// A required file is missing, so the directory is damaged. The file is never recreated silently.
    #[error("{}: missing; the data directory is damaged", path.display())]
    Missing {
        /// The file.
        path: PathBuf,
    },
    /// A log entry does not match its checksum.
    #[error("log entry {index} is damaged: its checksum does not match")]
    Corrupt {
        /// The index of the entry.
        index: u64,
    },
    /// A required log entry is missing.
    #[error("log entry {index} is missing")]
    Hole {
        /// The index of the entry.
        index: u64,
    },
    /// Data other than a log entry is malformed or does not match its checksum.
    #[error("{}: damaged: {detail}", path.display())]
    Damaged {
        /// The file.
        path: PathBuf,
        /// A description of the corruption.
        detail: String,
    },
    /// The requested log entries were purged.
    #[error("log entries up to {upto} have been purged")]
    Purged {
        /// The last purged index.
        upto: u64,
    },
    /// An append would leave a gap or overwrite an entry. Nothing was changed.
    #[error("log entry {found} is not contiguous: expected entry {expected}")]
    NotContiguous {
        /// The required next index.
        expected: u64,
        /// The index that was given.
        found: u64,
    },
    /// A value exceeds its size limit. Nothing was changed.
    #[error("{what} has {bytes} bytes, more than the limit of {bytes_max}")]
    TooLarge {
        /// The kind of value.
        what: &'static str,
        /// Its size.
        bytes: usize,
        /// The limit.
        bytes_max: usize,
    },
    /// A new checkpoint failed the caller's verification. The previous one is kept.
    #[error("{detail}")]
    BadCheckpoint {
        /// The reason.
        detail: String,
    },
    /// A received snapshot is corrupt, out of order or truncated. Nothing was changed.
    #[error("received snapshot refused: {detail}")]
    BadSnapshot {
        /// The reason.
        detail: String,
    },
    /// A backup is corrupt or truncated, or the file is not a backup.
    #[error("the backup is refused: {detail}")]
    BadBackup {
        /// The reason and its location in the file.
        detail: String,
    },
    /// A newer version created the backup.
    #[error(
        "the backup has format {found}, newer than {known}, the newest this version reads; \
         restore it with the version that made it"
    )]
    NewerBackup {
        /// The format of the backup.
        found: u32,
        /// The newest supported format.
        known: u32,
    },
    /// A directory that must be empty belongs to a replica or contains other files.
    #[error(
        "{}: the directory is not empty: it contains {found}; nothing was changed. Move its contents \
         away, or choose another data directory",
        dir.display()
    )]
    NotEmpty {
        /// The directory.
        dir: PathBuf,
        /// The first entry in it.
        found: String,
    },
    /// The disk is full. Nothing was changed, and the call can be retried once there is space.
    #[error("{}: no space left on the disk", path.display())]
    DiskFull {
        /// The file or directory that could not grow.
        path: PathBuf,
    },
    /// The disk failed and cannot be trusted. This is permanent: every later call returns the same error.
    #[error("{}: failed: {detail}; fix the disk, then restart the replica", path.display())]
    Failed {
        /// The file.
        path: PathBuf,
        /// A description of the failure.
        detail: String,
    },
    /// A file system operation outside the databases failed.
    #[error("{}: cannot {what}", path.display())]
    Io {
        /// The operation, as a verb phrase.
        what: &'static str,
        /// The file or directory.
        path: PathBuf,
        /// The operating system's error.
        #[source]
        source: Arc<io::Error>,
    },
}

impl From<stint_failpoint::Injected> for Error {
    fn from(injected: stint_failpoint::Injected) -> Self {
        let source = Arc::new(io::Error::from(injected));
        Self::Io { what: "continue", path: injected.name.into(), source }
    }
}

impl Error {
    /// Returns whether the component that returned this error is unusable until the process restarts.
    pub fn is_permanent(&self) -> bool {
        matches!(self, Self::Failed { .. })
    }

    /// Returns whether the state file is corrupt or missing. Peers have the same data.
    pub fn is_in_state_file(&self) -> bool {
        let (Self::Damaged { path, .. } | Self::Missing { path }) = self else { return false };
        path.file_name().is_some_and(|name| name == crate::limits::STATE)
    }

    /// Returns whether data on disk is corrupt or missing.
    pub fn is_damage(&self) -> bool {
        matches!(
            self,
            Self::Corrupt { .. } | Self::Hole { .. } | Self::Damaged { .. } | Self::Missing { .. }
        )
    }
}

/// Returns whether an error means that the disk is full or a quota is exceeded.
pub(crate) fn is_full(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded)
}

/// Returns [`Error::TooLarge`] if `value` has more than `bytes_max` bytes.
pub(crate) fn fits(what: &'static str, value: &[u8], bytes_max: usize) -> Result<(), Error> {
    if value.len() > bytes_max {
        return Err(Error::TooLarge { what, bytes: value.len(), bytes_max });
    }
    Ok(())
}
