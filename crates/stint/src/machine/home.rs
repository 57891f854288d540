//! The data directory of a machine: who it is and where its cluster is, in one file that is replaced whole.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, bail};
use rustix::fs::{FlockOperation, fcntl_lock};
use rustix::io::Errno;
use serde::{Deserialize, Serialize};
use stint_dispatch::Identity;
use stint_gateway::Secret;

use crate::exit::Usage;
use crate::limits::ADDRESSES_KEPT;
use crate::{init, ownership};

const FILE: &str = "identity.json";

/// Everything that a worker keeps in its data directory.
const OWN_NAMES: [&str; 6] = [FILE, "identity.new", "worker.lock", "runs", "images", "lost+found"];

/// A data directory that no other process works in.
pub(super) struct Home {
    dir: PathBuf,
    _lock: File,
}

/// What a machine knows from one start to the next.
pub(super) struct Saved {
    pub(super) identity: Identity,
    pub(super) stage: Stage,
    /// Tells its invitation from others, and is no secret.
    pub(super) invited_by: String,
    /// Of replicas, the latest first.
    pub(super) addresses: Vec<String>,
}

/// What the cluster has said of an identity.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Stage {
    Joining,
    Joined,
    Revoked,
}

/// The file. Fields that a later version adds are passed over.
#[derive(Serialize, Deserialize)]
struct Written {
    id: String,
    cluster: String,
    token: String,
    stage: Stage,
    invited_by: String,
    addresses: Vec<String>,
}

impl Home {
    /// Makes the directory if it is not there.
    pub(super) fn open(dir: &Path) -> anyhow::Result<Self> {
        ownership::may_write(dir)?;
        let wrong =
            |why: &str| Usage(format!("{}: {why}; name another with --data-dir", dir.display()));
        // A worker ends the runs that it finds noted there.
        if dir.is_dir() && init::owner(dir)?.is_some() {
            bail!(wrong("this is the data directory of a replica"));
        }
        let lock = create_private(dir).and_then(|()| private(&dir.join("worker.lock")));
        let lock =
            lock.map_err(|error| wrong(&format!("the data directory cannot be used: {error}")))?;
        // This kind of lock is not inherited: it ends with the worker, whatever that leaves behind.
        match fcntl_lock(&lock, FlockOperation::NonBlockingLockExclusive) {
            Ok(()) => Ok(Self { dir: dir.to_owned(), _lock: lock }),
            Err(Errno::AGAIN | Errno::ACCESS) => {
                bail!(wrong("another worker runs with this data directory"))
            }
            Err(error) => bail!(wrong(&format!("the data directory cannot be locked: {error}"))),
        }
    }

    /// Removes the identity.
    pub(super) fn clear(&self) -> anyhow::Result<()> {
        let path = self.dir.join(FILE);
        fs::remove_file(&path).with_context(|| format!("{}: cannot be removed", path.display()))
    }

    pub(super) fn save(&self, saved: &Saved) -> anyhow::Result<()> {
        let text = serde_json::to_string_pretty(&Written {
            id: saved.identity.worker.to_string(),
            cluster: init::hex(saved.identity.cluster),
            token: saved.identity.token.clone(),
            stage: saved.stage,
            invited_by: saved.invited_by.clone(),
            addresses: saved.addresses.clone(),
        })?;
        let path = self.dir.join(FILE);
        let new = path.with_extension("new");
        let written = private(&new).and_then(|mut file| {
            writeln!(file, "{text}")?;
            file.sync_all()?;
            fs::rename(&new, &path)?;
            File::open(&self.dir)?.sync_all()
        });
        written.with_context(|| format!("{}: cannot be written", path.display()))
    }
}

impl Saved {
    /// What this directory has, if anything.
    pub(super) fn read(dir: &Path) -> anyhow::Result<Option<Self>> {
        let path = dir.join(FILE);
        let bytes = match fs::read(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            read => read.with_context(|| format!("{}: cannot be read", path.display()))?,
        };
        match Self::parse(&bytes) {
            Some(saved) => Ok(Some(saved)),
            None => bail!(Usage(format!(
                "{}: it is damaged; remove it, and join with a new invitation",
                path.display()
            ))),
        }
    }

    fn parse(bytes: &[u8]) -> Option<Self> {
        let Written { id, cluster, token, stage, invited_by, addresses } =
            serde_json::from_slice(bytes).ok()?;
        let identity = Identity {
            worker: id.parse().ok()?,
            cluster: u128::from_str_radix(&cluster, 16).ok()?.to_be_bytes(),
            token: Secret::parse(&token)?.reveal(),
        };
        Some(Self { identity, stage, invited_by, addresses })
    }

    /// Puts these addresses first. The oldest ones make room.
    pub(super) fn learn(&mut self, addresses: &[String]) {
        self.addresses.retain(|known| !addresses.contains(known));
        self.addresses.splice(..0, addresses.iter().cloned());
        self.addresses.truncate(ADDRESSES_KEPT);
    }
}

/// Creates the directory and restricts it to its owner. A directory that also has other files keeps its mode, since
/// others may need them; the worker's identity and `runs` are private in any case.
fn create_private(dir: &Path) -> io::Result<()> {
    fs::create_dir_all(dir)?;
    let is_own = |entry: fs::DirEntry| OWN_NAMES.iter().any(|name| entry.file_name() == *name);
    if fs::read_dir(dir)?.all(|entry| entry.is_ok_and(is_own)) {
        stint_storage::restrict_to_owner(dir);
    }
    Ok(())
}

/// An empty file for its owner alone.
fn private(path: &Path) -> io::Result<File> {
    File::options().write(true).create(true).truncate(true).mode(0o600).open(path)
}
