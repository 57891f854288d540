//! A remote worker's data directory. One atomically replaced file holds its identity and the replicas'
//! addresses.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, bail};
use rustix::fs::{FlockOperation, fcntl_lock};
use rustix::io::Errno;
use serde::{Deserialize, Serialize};
use stint_credentials::Secret;
use stint_dispatch::Identity;
use stint_program::usage::Usage;

use crate::config::PINNED_CA_FILE;
use crate::limits::SAVED_ADDRESSES_MAX;
use crate::setup::{init, ownership};

const FILE: &str = "identity.json";

/// The names of all files and directories that belong in a worker's data directory.
const OWN_NAMES: [&str; 8] = [
    FILE,
    PINNED_CA_FILE,
    "cluster-ca.new",
    "identity.new",
    "worker.lock",
    "runs",
    "images",
    "lost+found",
];

/// A data directory, locked against other workers.
pub(super) struct DataDir {
    dir: PathBuf,
    _lock: File,
}

/// The state that a remote worker keeps across restarts.
pub(super) struct SavedState {
    pub(super) identity: Identity,
    pub(super) stage: Stage,
    /// The non-secret ID of the invitation that it used.
    pub(super) invited_by: String,
    /// Replica addresses, newest first.
    pub(super) addresses: Vec<String>,
    /// The proof with which this identity can join again. Empty if it has never had the worker secret.
    pub(super) ticket: Vec<u8>,
}

/// The last known status of the identity in the cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Stage {
    Joining,
    Joined,
    Revoked,
}

/// The file format. Unknown fields from later versions are ignored.
#[derive(Serialize, Deserialize)]
struct IdentityFile {
    id: String,
    cluster: String,
    token: String,
    stage: Stage,
    invited_by: String,
    addresses: Vec<String>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    ticket: Vec<u8>,
}

impl DataDir {
    /// Locks the directory, creating it if needed.
    pub(super) fn open(dir: &Path) -> anyhow::Result<Self> {
        ownership::check_owner(dir)?;
        let invalid =
            |why: &str| Usage(format!("{}: {why}; choose another with --data-dir", dir.display()));
        // A worker kills the runs recorded in its directory, so it must not use a replica's.
        if dir.is_dir() && init::stored_identity(dir)?.is_some() {
            bail!(invalid("this is the data directory of a replica"));
        }
        let lock =
            create_private_dir(dir).and_then(|()| create_private_file(&dir.join("worker.lock")));
        let lock =
            lock.map_err(|error| invalid(&format!("cannot use the data directory: {error}")))?;
        // `fcntl` locks are not inherited, so leftover child processes cannot keep the directory locked.
        match fcntl_lock(&lock, FlockOperation::NonBlockingLockExclusive) {
            Ok(()) => Ok(Self { dir: dir.to_owned(), _lock: lock }),
            Err(Errno::AGAIN | Errno::ACCESS) => {
                bail!(invalid("another worker is using this data directory"))
            }
            Err(error) => bail!(invalid(&format!("cannot lock the data directory: {error}"))),
        }
    }

    /// Removes the identity.
    pub(super) fn clear(&self) -> anyhow::Result<()> {
        let path = self.dir.join(FILE);
        fs::remove_file(&path).with_context(|| format!("cannot remove {}", path.display()))
    }

    /// Cleans up after a rejected first join. Also removes the directory, unless it existed before.
    pub(super) fn discard(self, did_exist: bool) {
        for name in [PINNED_CA_FILE, "worker.lock"] {
            fs::remove_file(self.dir.join(name)).ok();
        }
        if !did_exist {
            fs::remove_dir(&self.dir).ok();
        }
    }

    pub(super) fn save(&self, saved: &SavedState) -> anyhow::Result<()> {
        let text = serde_json::to_string_pretty(&IdentityFile {
            id: saved.identity.worker.to_string(),
            cluster: hex::encode(saved.identity.cluster),
            token: saved.identity.token.clone(),
            stage: saved.stage,
            invited_by: saved.invited_by.clone(),
            addresses: saved.addresses.clone(),
            ticket: saved.ticket.clone(),
        })?;
        let path = self.dir.join(FILE);
        let new = path.with_extension("new");
        let written = create_private_file(&new).and_then(|mut file| {
            writeln!(file, "{text}")?;
            file.sync_all()?;
            fs::rename(&new, &path)?;
            File::open(&self.dir)?.sync_all()
        });
        written.with_context(|| format!("cannot write {}", path.display()))
    }
}

impl SavedState {
    /// Returns the state of an identity that is about to join.
    pub(super) const fn joining(
        identity: Identity,
        invited_by: String,
        addresses: Vec<String>,
    ) -> Self {
        Self { identity, stage: Stage::Joining, invited_by, addresses, ticket: Vec::new() }
    }

    /// Reads the saved state, if there is any.
    pub(super) fn read(dir: &Path) -> anyhow::Result<Option<Self>> {
        let path = dir.join(FILE);
        let bytes = match fs::read(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            read => read.with_context(|| format!("cannot read {}", path.display()))?,
        };
        match Self::parse(&bytes) {
            Some(saved) => Ok(Some(saved)),
            None => bail!(Usage(format!(
                "{}: the file is damaged; remove it and join with a new invitation",
                path.display()
            ))),
        }
    }

    fn parse(bytes: &[u8]) -> Option<Self> {
        let IdentityFile { id, cluster, token, stage, invited_by, addresses, ticket } =
            serde_json::from_slice(bytes).ok()?;
        let identity = Identity {
            worker: id.parse().ok()?,
            cluster: hex::FromHex::from_hex(&cluster).ok()?,
            token: Secret::parse(&token)?.reveal(),
        };
        Some(Self { identity, stage, invited_by, addresses, ticket })
    }

    /// Moves these addresses to the front, dropping the oldest if there are too many.
    pub(super) fn add_addresses(&mut self, addresses: &[String]) {
        self.addresses.retain(|known| !addresses.contains(known));
        self.addresses.splice(..0, addresses.iter().cloned());
        self.addresses.truncate(SAVED_ADDRESSES_MAX);
    }
}

/// Creates the directory and restricts it to its owner. A directory that also has other files keeps its mode, since
/// others may need them; the worker's identity and `runs` are private in any case.
fn create_private_dir(dir: &Path) -> io::Result<()> {
    fs::create_dir_all(dir)?;
    let is_own = |entry: fs::DirEntry| OWN_NAMES.iter().any(|name| entry.file_name() == *name);
    if fs::read_dir(dir)?.all(|entry| entry.is_ok_and(is_own)) {
        stint_storage::restrict_to_owner(dir);
    }
    Ok(())
}

/// Creates an empty file that only its owner can read.
fn create_private_file(path: &Path) -> io::Result<File> {
    File::options().write(true).create(true).truncate(true).mode(0o600).open(path)
}
