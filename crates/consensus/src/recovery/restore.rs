//! Creates a replica's data directory from a backup.
//!
//! Every initial member of the new cluster is restored from the same file with the same configuration, which
//! gives equivalent directories. They can start in any order, and none of them bootstraps an empty cluster.
//! They recognize each other by the lineage, a hash of everything that they must have in common, and reject a
//! replica that was prepared differently.

mod contents;

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{BufReader, Seek as _};
use std::path::{Path, PathBuf};

use openraft::vote::RaftLeaderId as _;
use prost::Message as _;
use sha2::{Digest as _, Sha256};
use stint_codec::{
    Origin, decode_header, encode_command, rebase_header, secret_key_of, stamp, with_origin,
};
use stint_core::{Ciphertext, Command, Level, SecretKey, SecretsChange, Timestamp, WorkerId};
use stint_failpoint::failpoint;
use stint_proto::log::v1 as pb;
use stint_storage::{
    Append, BackupReader, Batch, CheckpointHeader, Durable, Identity, Lineage, SnapshotWriter,
    Store,
};
use stint_tls::Keyring;

use crate::apply::applied::classify_jobs;
use crate::config::Member;
use crate::error::Error;
use crate::limits::{INDEXES_SKIPPED, RESTORED_OUTPUT_BYTES_MAX};
use crate::raft::log_store::VOTE;
use crate::raft_types::{
    Entry, LeaderId, LogId, Membership, Payload, StoredMembership, Vote, encode_entry, log_id_of,
    log_id_to_wire, stored_membership_to_wire, vote_to_wire,
};
use crate::recovery::restore::contents::Contents;
use crate::requests::backup::{ABOUT, OUTPUT, SNAPSHOT, SUMMARY};
use crate::secret_keys::SecretKeys;
use crate::secret_keys::cipher::{Key, RecoveryKey};

/// An open backup, which stays readable after a switch to another user.
pub struct BackupFile {
    path: PathBuf,
    file: File,
    progress: Option<Box<OnProgress>>,
}

type OnProgress = dyn Fn(&str, u64, u64) + Send + Sync;

impl BackupFile {
    /// Opens a backup without reading it.
    pub fn open(path: &Path) -> Result<Self, Error> {
        let file =
            File::open(path).map_err(|error| invalid(format!("{}: {error}", path.display())))?;
        Ok(Self { path: path.to_owned(), file, progress: None })
    }

    /// Sets a function that receives the current activity, the bytes read so far, and the size of the file.
    #[must_use]
    pub fn with_progress(self, progress: impl Fn(&str, u64, u64) + Send + Sync + 'static) -> Self {
        Self { progress: Some(Box::new(progress)), ..self }
    }

    fn report(&self, activity: &str, bytes: u64) {
        if let Some(progress) = &self.progress {
            progress(activity, bytes, self.file.metadata().map_or(0, |found| found.len()));
        }
    }

    /// Like [`Self::read`], but accepts any feature level. Of a newer cluster's backup, only the checksums can be
    /// verified.
    pub fn verify(&self) -> Result<BackupInfo, Error> {
        verify(self)
    }

    /// Reads the whole backup, and verifies everything that a restore and the following start check.
    ///
    /// # Errors
    /// [`Error::Storage`] names the corrupt part.
    /// [`Error::TooOld`] if this version cannot restore it.
    pub fn read(&self) -> Result<BackupInfo, Error> {
        let info = verify(self)?;
        if info.level > Level::NEWEST {
            return Err(Error::TooOld { what: self.path.display().to_string(), level: info.level });
        }
        Ok(info)
    }

    /// Reads the backup's time in milliseconds, its log index, and the members' peer addresses.
    pub(crate) fn header(&self) -> Result<((u64, u64), Vec<String>), Error> {
        let Some((ABOUT, content)) = self.blocks()?.next_block()? else {
            return Err(invalid("the backup has no header"));
        };
        let about = decode::<pb::BackupAbout>(&content)?;
        let position = (about.at_ms, about.applied.as_ref().map_or(0, |id| log_id_of(id).index));
        let nodes = about.membership.into_iter().flat_map(|it| it.nodes.into_values());
        Ok((position, nodes.map(|node| node.peer_address).collect()))
    }

    fn rewind(&self) -> Result<&Self, Error> {
        let rewound = (&self.file).rewind().map(|()| self);
        rewound.map_err(|error| {
            invalid(format!("{error}; a restore needs a regular file, not a pipe"))
        })
    }

    fn blocks(&self) -> Result<BackupReader<BufReader<&File>>, Error> {
        Ok(BackupReader::new(BufReader::with_capacity(1 << 20, &self.file))?)
    }
}

/// A summary of a backup file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BackupInfo {
    /// The ID of the cluster that was backed up.
    pub cluster: [u8; 16],
    /// The replica that created the backup.
    pub replica: u64,
    /// The version that created the backup.
    pub version: String,
    /// The feature level of the cluster.
    pub level: Level,
    /// The cluster time of the backup.
    pub at: Timestamp,
    /// The index of the last entry in the backup.
    pub index: u64,
    /// The term of that entry.
    pub term: u64,
    /// The number of unfinished jobs.
    pub jobs_live: u64,
    /// The number of jobs in history, including deleted ones.
    pub jobs_over: u64,
    /// The number of output lines.
    pub lines: u64,
    /// The number of output lines that no reachable replica had.
    pub lines_missing: u64,
    /// The size of the file.
    pub bytes: u64,
    /// The names of the stored secrets, as `NAME` or `TEAM/NAME`.
    pub secrets: Vec<String>,
    /// The addresses at which clients and workers knew the replicas.
    pub client_addresses: Vec<String>,
    secret_key: Option<SecretKey>,
    authority: Option<Ciphertext>,
    /// A hash of the backup's metadata.
    digest: [u8; 32],
}

impl BackupInfo {
    /// Returns the ID of the recovery key that unlocks the secrets, if the cluster had one.
    pub fn recovery_key_id(&self) -> Option<[u8; 16]> {
        Some(self.secret_key.as_ref()?.wrapped.as_ref()?.recovery_id)
    }

    /// Returns whether the backup has the certificate authority, or `None` if it does not record a managed one.
    pub fn has_authority(&self) -> Option<bool> {
        self.authority.as_ref().map(|sealed| !sealed.0.is_empty())
    }

    /// Decrypts the certificate authority, if the backup has it.
    pub fn authority(&self, recovery: &RecoveryKey) -> Result<Option<Keyring>, Error> {
        let sealed = self.authority.as_ref().filter(|sealed| !sealed.0.is_empty());
        let Some((key, sealed)) = self.unlock(recovery)?.zip(sealed) else { return Ok(None) };
        let keyring = key.decrypt_keyring(sealed);
        keyring.map(Some).ok_or_else(|| invalid("the backup's certificate authority is damaged"))
    }

    /// Checks that a recovery key fits this backup. Any key fits a backup without secrets or an authority.
    pub fn check_recovery_key(&self, recovery: &RecoveryKey) -> Result<(), Error> {
        self.authority(recovery).map(drop)
    }

    fn unlock(&self, recovery: &RecoveryKey) -> Result<Option<Key>, Error> {
        let wrapped = self.secret_key.as_ref().and_then(|record| record.wrapped.as_ref());
        let key = wrapped.and_then(|wrapped| recovery.unwrap_key(wrapped));
        if key.is_some() || self.secrets.is_empty() && self.has_authority() != Some(true) {
            return Ok(key);
        }
        let problem = match self.recovery_key_id() {
            Some(id) => format!(
                "this is the recovery key with id {}, but the backup needs the one with id {}",
                hex::encode(recovery.id()),
                hex::encode(id)
            ),
            None => "the cluster had no recovery key when the backup was made".to_owned(),
        };
        Err(invalid(format!(
            "{problem}; a restore without a key brings back everything but the secrets' values and the \
             certificate authority"
        )))
    }
}

fn verify(file: &BackupFile) -> Result<BackupInfo, Error> {
    let mut digest = Sha256::new();
    let (mut about, mut summary, mut contents) = (None, None, None);
    let mut reader = file.blocks()?;
    while let Some((kind, content)) = reader.next_block()? {
        file.report("verifying", reader.bytes());
        match (kind, &about) {
            (ABOUT, None) => {
                digest.update(&content);
                let decoded = decode::<pb::BackupAbout>(&content)?;
                contents = (Level::new(decoded.level) <= Level::NEWEST).then(Contents::default);
                about = Some(decoded);
            }
            (SNAPSHOT, Some(_)) if summary.is_none() => {
                contents.iter_mut().try_for_each(|contents| contents.add_frame(&content))?;
            }
            (OUTPUT, Some(_)) if summary.is_none() => {
                contents.iter_mut().try_for_each(|contents| contents.add_output(&content))?;
            }
            (SUMMARY, Some(_)) if summary.is_none() => {
                digest.update(&content);
                summary = Some(decode::<pb::BackupSummary>(&content)?);
            }
            _ => return Err(invalid(format!("the backup has an unexpected block of kind {kind}"))),
        }
    }
    let bytes = reader.bytes();
    digest.update(bytes.to_le_bytes());
    let (about, summary) =
        about.zip(summary).ok_or_else(|| invalid("the backup has no header or no summary"))?;
    contents.map_or(Ok(()), Contents::finish)?;
    let level = Level::new(about.level);
    let secret_key = secret_key_of(&about)?;
    let applied = about.applied.as_ref().map(log_id_of);
    let nodes = about.membership.into_iter().flat_map(|membership| membership.nodes.into_values());
    Ok(BackupInfo {
        cluster: about.cluster.try_into().map_err(|_| invalid("the backup has no cluster id"))?,
        replica: about.replica,
        version: about.version,
        at: Timestamp::from_ms(about.at_ms),
        index: applied.as_ref().map_or(0, |id| id.index),
        term: applied.as_ref().map_or(0, |id| id.leader_id.term),
        level,
        jobs_live: about.jobs_live,
        jobs_over: summary.jobs_over,
        lines: summary.lines,
        lines_missing: summary.lines_missing,
        bytes,
        secrets: about.secrets,
        client_addresses: nodes.map(|node| node.client_address).collect(),
        secret_key,
        authority: about.authority.map(Ciphertext),
        digest: digest.finalize().into(),
    })
}

/// Creates the data directory of one initial member of a new cluster from a backup. The first entry of the
/// new log marks all running jobs as lost by their workers. Without `recovery`, the last marks the values of
/// all secrets as lost.
///
/// # Errors
/// [`Error::Invalid`] if the new cluster has the backup's cluster ID; [`Error::Storage`] if the backup is
/// corrupt or the directory is not empty.
pub fn restore(
    file: &BackupFile,
    dir: &Path,
    identity: Identity,
    initial_members: &BTreeMap<WorkerId, Member>,
    recovery: Option<&RecoveryKey>,
) -> Result<BackupInfo, Error> {
    let info = file.rewind()?.read()?;
    if info.cluster == identity.cluster {
        return Err(invalid(
            "the configuration has the cluster id of the cluster that was backed up. A restore creates a \
             new cluster, which the old replicas must not join: put a new id into the configuration of \
             each replica (openssl rand -hex 16)",
        ));
    }
    if !initial_members.keys().any(|id| id.get() == identity.replica) {
        return Err(invalid(format!(
            "replica {:012x} is not in cluster.members of its configuration, which must list every \
             replica of the restored cluster",
            identity.replica
        )));
    }
    let key = recovery.map(|recovery| info.unlock(recovery)).transpose()?.flatten();
    let lost_key = info.secret_key.as_ref().filter(|_| key.is_none()).map(|record| record.id);
    let lineage = lineage(&info, identity, initial_members, lost_key);
    Store::create_filled(dir, identity, |store| {
        store.level().raise(info.level.max(Level::FLOOR).get())?;
        let now = fill(store, file, initial_members)?;
        begin_log(store, &info, now, lost_key)?;
        if let Some((record, key)) = info.secret_key.as_ref().zip(key) {
            SecretKeys::open(dir)?.add(record.revision, key)?;
        }
        Ok::<_, Error>(lineage)
    })?;
    Ok(info)
}

fn lineage(
    info: &BackupInfo,
    identity: Identity,
    initial_members: &BTreeMap<WorkerId, Member>,
    lost_key: Option<[u8; 16]>,
) -> Lineage {
    let mut hash = Sha256::new();
    hash.update(info.digest);
    hash.update(identity.cluster);
    // Earlier releases begin the log without the entry that holds work.
    hash.update("held");
    // Replicas that were restored with and without the recovery key have different logs.
    if let Some(id) = lost_key {
        hash.update(id);
    }
    for (id, member) in initial_members {
        let Member { peer_address, client_address } = member;
        hash.update(format!("{id} {peer_address} {client_address}\n"));
    }
    truncate_hash(hash)
}

/// Truncates a hash to the length of an ID.
pub(crate) fn truncate_hash(hash: Sha256) -> Lineage {
    let hash: [u8; 32] = hash.finalize().into();
    let (half, _) = hash.split_first_chunk().expect("a 32-byte hash has 16 bytes");
    *half
}

/// Writes the state, history and output, and returns the state's log time.
fn fill(
    store: &Store,
    file: &BackupFile,
    initial_members: &BTreeMap<WorkerId, Member>,
) -> Result<Timestamp, Error> {
    let mut reader = file.rewind()?.blocks()?;
    classify_jobs(&store.state)?;
    let mut incoming = Some(store.state.receive()?);
    let mut now = Timestamp::from_ms(0);
    let mut appends = Vec::new();
    let mut buffered = 0;
    while let Some((kind, content)) = reader.next_block()? {
        file.report("restoring", reader.bytes());
        if kind == SNAPSHOT {
            let writer = incoming
                .as_mut()
                .ok_or_else(|| invalid("the backup has state after its output"))?;
            writer.write_frame(&content)?;
        } else if kind == OUTPUT {
            let output = decode::<pb::BackupOutput>(&content)?;
            for pb::BackupLines { period, job, first, count, batch } in output.batches {
                let job =
                    job.try_into().map_err(|_| invalid("the backup has an invalid job id"))?;
                let batch = Batch { first_line: first, line_count: count, bytes: batch };
                buffered += size_of::<Append>() + batch.bytes.len();
                appends.push(Append { period, job, batch, is_new: true });
            }
        }
        if buffered >= RESTORED_OUTPUT_BYTES_MAX || kind == SUMMARY {
            store.output.write(&std::mem::take(&mut appends))?;
            buffered = 0;
            match store.output.compact(|| true) {
                // The replica compacts its output once there is more space.
                Ok(()) | Err(stint_storage::Error::DiskFull { .. }) => {}
                Err(error) => return Err(error.into()),
            }
        }
        if matches!(kind, OUTPUT | SUMMARY)
            && let Some(writer) = incoming.take()
        {
            now = install(store, writer, initial_members)?;
        }
    }
    Ok(now)
}

/// Installs the state at a later log position, with the new membership.
fn install(
    store: &Store,
    writer: SnapshotWriter,
    initial_members: &BTreeMap<WorkerId, Member>,
) -> Result<Timestamp, Error> {
    let nodes: BTreeMap<u64, Member> =
        initial_members.iter().map(|(id, member)| (id.get(), member.clone())).collect();
    let voters = nodes.keys().copied().collect();
    let membership = Membership::new(vec![voters], nodes)
        .map_err(|error| invalid(format!("invalid membership: {error}")))?;
    let mut now = Timestamp::from_ms(0);
    let received = writer.finish_as(|previous| {
        let moved = (|| {
            let (restored, applied, _) = decode_header(&previous.header)?;
            now = restored.now();
            let id = begin(applied.as_ref().map(log_id_of));
            let stored = StoredMembership::new(Some(id), membership);
            let stored = stored_membership_to_wire(&stored);
            let header = rebase_header(&previous.header, log_id_to_wire(&id), stored)?;
            Ok::<_, stint_codec::DecodeError>(CheckpointHeader { index: id.index, header })
        })();
        let bad = |error: stint_codec::DecodeError| error.to_string();
        moved.map_err(|error| stint_storage::Error::BadBackup { detail: bad(error) })
    })?;
    failpoint!("consensus::restore::install").map_err(stint_storage::Error::from)?;
    store.state.install(received)?;
    Ok(now)
}

/// Returns the log ID at which the restored cluster starts. The checkpoint covers everything up to it.
fn begin(previous: Option<LogId>) -> LogId {
    let (term, index) = previous.map_or((0, 0), |id| (id.leader_id.term, id.index));
    LogId::new(LeaderId::new(term + 1, NO_REPLICA), index.saturating_add(INDEXES_SKIPPED))
}

/// The leader ID of the entries that a restore or repair writes. No replica has this ID.
pub(crate) const NO_REPLICA: u64 = 0;

fn begin_log(
    store: &Store,
    info: &BackupInfo,
    now: Timestamp,
    lost_key: Option<[u8; 16]>,
) -> Result<(), Error> {
    failpoint!("consensus::restore::log").map_err(stint_storage::Error::from)?;
    let previous = LogId::new(LeaderId::new(info.term, NO_REPLICA), info.index);
    let last = begin(Some(previous));
    store.log.purge_to(last.index, &log_id_to_wire(&last).encode_to_vec())?;
    let id = LogId::new(last.leader_id, last.index + 1);
    let mut entries = Vec::from(reset_entries(id, now, "restore"));
    if let Some(key) = lost_key {
        let command = Command::Secrets(Box::new(SecretsChange::DropKey { key }));
        entries.push(entry(LogId::new(id.leader_id, id.index + 2), now, "restore", &command));
    }
    append(store, &entries)?;
    put_vote(store, last.leader_id)
}

/// Builds the entries that end all leases, and hold the work that may already have run.
pub(crate) fn reset_entries(id: LogId, now: Timestamp, reason: &str) -> [Entry; 2] {
    let hold =
        Command::StartMaintenance(Box::new(stint_core::NewMaintenance::after_restore(reason)));
    let next = LogId::new(id.leader_id, id.index + 1);
    [entry(id, now, reason, &Command::ResetAfterRecovery), entry(next, now, reason, &hold)]
}

fn entry(id: LogId, now: Timestamp, reason: &str, command: &Command) -> Entry {
    let origin = Origin { request_id: reason.to_owned(), ..Origin::default() };
    let command = with_origin(&encode_command(command), &origin);
    let payload = openraft::EntryPayload::Normal(Payload(stamp(now, &command)));
    Entry { log_id: id, payload }
}

pub(crate) fn append(store: &Store, entries: &[Entry]) -> Result<(), Error> {
    let entries = entries.iter().map(|entry| (entry.log_id.index, encode_entry(entry))).collect();
    let (written, is_written) = std::sync::mpsc::channel();
    store.log.append(entries, move |outcome| {
        // The receiver is the caller, which is still waiting.
        drop(written.send(outcome));
    });
    let gone = || Error::Failed("the log writer has stopped".to_owned());
    Ok(is_written.recv().map_err(|_| gone())??)
}

/// Saves a vote for no real replica, so that the next leader is elected in a later term.
pub(crate) fn put_vote(store: &Store, leader_id: LeaderId) -> Result<(), Error> {
    let vote = Vote { leader_id, committed: false };
    Ok(store.log.put(VOTE, &vote_to_wire(&vote).encode_to_vec(), Durable::Now)?)
}

fn decode<M: prost::Message + Default>(block: &[u8]) -> Result<M, Error> {
    M::decode(block).map_err(|error| invalid(format!("the backup is corrupt: {error}")))
}

pub(crate) fn invalid(reason: impl Into<String>) -> Error {
    Error::Invalid(reason.into())
}
