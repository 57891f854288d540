//! Implements openraft's log storage on top of the on-disk log.

use std::collections::VecDeque;
use std::fmt::Debug;
use std::io;
use std::ops::{Bound, RangeBounds};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use openraft::entry::RaftEntry as _;
use openraft::storage::{IOFlushed, LogState, RaftLogStorage};
use openraft::{EntryPayload, OptionalSend, RaftLogReader};
use parking_lot::Mutex;
use prost::Message as _;
use stint_codec::{DecodeError, level_of};
use stint_core::Level;
use stint_failpoint::failpoint;
use stint_proto::log::v1 as pb;
use stint_storage::{Durable, Log, Store, StoredLevel};
use tokio::time::Instant;

use crate::blocking::{blocking, in_place};
use crate::error::Error;
use crate::failure::Failure;
use crate::limits::{APPLY_BATCH_MAX, CACHE_BYTES_MAX, COMMIT_INDEX_SAVE_INTERVAL, READ_BYTES_MAX};
use crate::raft::skipped::Skipped;
use crate::raft_types::{
    Entry, LogId, Types, Vote, decode_entry, encode_entry, log_id_of, log_id_to_wire, vote_of,
    vote_to_wire,
};

pub(crate) const VOTE: &str = "vote";
pub(crate) const COMMITTED: &str = "committed";

/// The on-disk log with a cache of its newest entries. Clones share both.
#[derive(Clone)]
pub(crate) struct LogStore {
    log: Log,
    cache: Arc<Mutex<Cache>>,
    waiting: Arc<Mutex<Waiting>>,
    /// When the commit index was last saved.
    commit_saved_at: Arc<Mutex<Option<Instant>>>,
    level: StoredLevel,
    /// Only entries that were on disk at the start can be skipped, so the cache has none.
    skipped: Arc<Skipped>,
    failure: Failure,
}

/// The start times of pending disk writes.
#[derive(Default)]
struct Waiting {
    /// The start time of each pending append, oldest first.
    appends: VecDeque<Instant>,
    /// The start time of a pending vote, truncation, purge or feature level raise.
    write: Option<Instant>,
}

/// The newest entries in decoded form, which replication and apply read next.
#[derive(Default)]
struct Cache {
    entries: VecDeque<(Entry, usize)>,
    bytes: usize,
}

impl Cache {
    fn push(&mut self, entry: Entry, bytes: usize) {
        self.bytes += bytes;
        self.entries.push_back((entry, bytes));
        // The oldest entry does not count, so that a large batch outlasts the small entries right after it.
        while let Some((_, bytes)) =
            self.entries.pop_front_if(|(_, bytes)| self.bytes - *bytes >= CACHE_BYTES_MAX)
        {
            self.bytes -= bytes;
        }
    }

    fn truncate_from(&mut self, index: u64) {
        while let Some((_, bytes)) = self.entries.pop_back_if(|(entry, _)| entry.index() >= index) {
            self.bytes -= bytes;
        }
    }

    /// Returns the entries in `start..end`, if the first one is cached.
    fn read(&self, start: u64, end: u64, bytes_max: usize) -> Option<Vec<Entry>> {
        let first = self.entries.front()?.0.index();
        let skip = usize::try_from(start.checked_sub(first)?).ok()?;
        if skip >= self.entries.len() {
            return None;
        }
        let mut bytes = 0;
        let wanted = usize::try_from(end.saturating_sub(start)).unwrap_or(usize::MAX);
        let mut found = Vec::with_capacity(wanted.min(APPLY_BATCH_MAX));
        for (entry, size) in self.entries.range(skip..) {
            bytes += size;
            if entry.index() >= end || (bytes > bytes_max && !found.is_empty()) {
                break;
            }
            found.push(entry.clone());
        }
        Some(found)
    }
}

/// The consumer of a log read.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Reader {
    /// This replica, for which a missing entry is fatal.
    Replica,
    /// A follower. An abandoned stream may still be reading while its entries are purged. That is harmless:
    /// its output is discarded, and the follower gets a snapshot.
    Peer,
}

impl LogStore {
    pub(crate) fn open(store: &Store, failure: Failure) -> Result<Self, Error> {
        let (log, level) = (store.log.clone(), store.level().clone());
        let skipped = Arc::new(Skipped::read(store)?);
        let (cache, waiting, saved_at) = (Arc::default(), Arc::default(), Arc::default());
        Ok(Self { log, cache, waiting, commit_saved_at: saved_at, level, skipped, failure })
    }

    /// Checks that this version supports the entries' feature level, and records that level in the data
    /// directory, so that an older version refuses to open the log.
    async fn mark_level(&self, entries: &[Entry]) -> Result<(), io::Error> {
        let mut needed = Level::FIRST;
        for entry in entries {
            if let EntryPayload::Normal(payload) = &entry.payload {
                needed = needed.max(level_of(&payload.0)?);
            }
        }
        if needed > Level::NEWEST {
            let what = "a log entry".to_owned();
            self.failure.record(Error::TooOld { what, level: needed });
            return Err(io::Error::other(format!("an entry needs feature level {needed}")));
        }
        if needed == Level::FIRST || needed.get() <= self.level.get() {
            return Ok(());
        }
        self.raise_level(needed).await
    }

    async fn raise_level(&self, to: Level) -> Result<(), io::Error> {
        let level = self.level.clone();
        self.write(move || level.raise(to.get())).await
    }

    /// Runs a blocking write that Raft awaits. Raft issues these one at a time.
    async fn write(
        &self,
        write: impl FnOnce() -> Result<(), stint_storage::Error> + Send + 'static,
    ) -> Result<(), io::Error> {
        self.waiting.lock().write = Some(Instant::now());
        let written = blocking(write).await;
        self.waiting.lock().write = None;
        written.map_err(io::Error::other)?.map_err(|error| self.fail(&error))
    }

    /// Returns the distribution of commit latencies.
    pub(crate) fn commits(&self) -> stint_storage::Distribution {
        self.log.commits()
    }

    /// Returns the age of the oldest pending write.
    pub(crate) fn longest_wait(&self) -> Duration {
        let waiting = self.waiting.lock();
        let first = waiting.appends.front().into_iter().chain(&waiting.write).min();
        first.map_or(Duration::ZERO, Instant::elapsed)
    }

    /// Returns whether this is the only clone.
    pub(crate) fn is_unshared(&self) -> bool {
        Arc::strong_count(&self.cache) == 1
    }

    fn last_log_id(&self) -> Result<Option<LogId>, io::Error> {
        while let Some(last) = self.log.last_index() {
            match self.log.read(last, last + 1, 0).map(|mut found| found.pop()) {
                Ok(Some((_, bytes))) => return Ok(Some(decode_entry(Bytes::from(bytes))?.log_id)),
                // Raft has removed the entry meanwhile.
                Ok(None) | Err(stint_storage::Error::Purged { .. }) => {}
                Err(error) => return Err(self.fail(&error)),
            }
        }
        Ok(None)
    }

    /// Returns the last vote and the last log ID, including writes that are still pending.
    pub(crate) async fn position(&self) -> Result<(Option<Vote>, Option<LogId>), io::Error> {
        let mut store = self.clone();
        Ok((store.read_vote().await?, store.get_log_state().await?.last_log_id))
    }

    fn fail(&self, error: &stint_storage::Error) -> io::Error {
        self.failure.report("the log", error)
    }

    /// Reads entries in `start..end` up to the size limit, but at least one if any exists.
    async fn read(&self, reader: Reader, start: u64, end: u64) -> Result<Vec<Entry>, io::Error> {
        let bytes_max = READ_BYTES_MAX;
        if start >= end {
            return Ok(Vec::new());
        }
        if let Some(found) = self.cache.lock().read(start, end, bytes_max) {
            return Ok(found);
        }
        let (log, failure) = (self.log.clone(), self.failure.clone());
        let skipped = Arc::clone(&self.skipped);
        let read = blocking(move || {
            let found = match log.read(start, end, bytes_max) {
                Err(stint_storage::Error::Purged { .. }) if reader == Reader::Peer => Vec::new(),
                found => found.map_err(|error| failure.report("the log", &error))?,
            };
            let decoded = found.into_iter().map(|(_, bytes)| decode_entry(Bytes::from(bytes)));
            let decoded = decoded.map(|entry| entry.map(|entry| skipped.void(entry)));
            decoded.collect::<Result<Vec<_>, DecodeError>>().map_err(io::Error::from)
        });
        read.await.map_err(io::Error::other)?
    }
}

#[expect(clippy::unused_async_trait_impl, reason = "all methods of the trait have one form")]
impl RaftLogReader<Types> for LogStore {
    async fn try_get_log_entries<RB: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: RB,
    ) -> Result<Vec<Entry>, io::Error> {
        let (mut start, end) = bounds(&range);
        let mut all = Vec::new();
        while start < end {
            let found = self.read(Reader::Replica, start, end).await?;
            let Some(last) = found.last() else { break };
            start = last.index() + 1;
            all.extend(found);
        }
        Ok(all)
    }

    async fn read_vote(&mut self) -> Result<Option<Vote>, io::Error> {
        let Some(bytes) = self.log.get(VOTE).map_err(|error| self.fail(&error))? else {
            return Ok(None);
        };
        let vote = pb::Vote::decode(bytes.as_slice()).map_err(io::Error::other)?;
        Ok(Some(vote_of(&vote)))
    }

    async fn limited_get_log_entries(
        &mut self,
        start: u64,
        end: u64,
    ) -> Result<Vec<Entry>, io::Error> {
        self.read(Reader::Peer, start, end).await
    }
}

fn bounds(range: &impl RangeBounds<u64>) -> (u64, u64) {
    let start = match range.start_bound() {
        Bound::Included(start) => *start,
        Bound::Excluded(start) => start.saturating_add(1),
        Bound::Unbounded => 0,
    };
    let end = match range.end_bound() {
        Bound::Included(end) => end.saturating_add(1),
        Bound::Excluded(end) => *end,
        Bound::Unbounded => u64::MAX,
    };
    (start, end)
}

#[expect(clippy::unused_async_trait_impl, reason = "all methods of the trait have one form")]
impl RaftLogStorage<Types> for LogStore {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> Result<LogState<Types>, io::Error> {
        let log = self.clone();
        let last = blocking(move || log.last_log_id()).await.map_err(io::Error::other)??;
        // In the other order, a purge in between would hide the entries that it has removed.
        let purged = match self.log.purged() {
            Some((_, marker)) => {
                let id = pb::LogId::decode(marker.as_slice()).map_err(io::Error::other)?;
                Some(log_id_of(&id))
            }
            None => None,
        };
        Ok(LogState { last_purged_log_id: purged, last_log_id: last.max(purged) })
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote) -> Result<(), io::Error> {
        failpoint!("consensus::vote::save")?;
        let (log, bytes) = (self.log.clone(), vote_to_wire(vote).encode_to_vec());
        self.write(move || log.put(VOTE, &bytes, Durable::Now)).await?;
        Ok(failpoint!("consensus::vote::saved")?)
    }

    /// Saves the commit index, so that a restarted replica can apply entries without waiting for a leader. A
    /// slightly stale index works as well and each save enlarges the next commit, so saves are rate limited.
    async fn save_committed(&mut self, committed: Option<LogId>) -> Result<(), io::Error> {
        {
            let mut saved_at = self.commit_saved_at.lock();
            if saved_at.is_some_and(|at| at.elapsed() < COMMIT_INDEX_SAVE_INTERVAL) {
                return Ok(());
            }
            *saved_at = Some(Instant::now());
        }
        let bytes = committed.as_ref().map(|id| log_id_to_wire(id).encode_to_vec());
        let bytes = bytes.unwrap_or_default();
        match self.log.put(COMMITTED, &bytes, Durable::Later) {
            Ok(()) | Err(stint_storage::Error::DiskFull { .. }) => Ok(()),
            Err(error) => Err(self.fail(&error)),
        }
    }

    async fn read_committed(&mut self) -> Result<Option<LogId>, io::Error> {
        let bytes = self.log.get(COMMITTED).map_err(|error| self.fail(&error))?;
        match bytes.filter(|bytes| !bytes.is_empty()) {
            Some(bytes) => {
                let id = pb::LogId::decode(bytes.as_slice()).map_err(io::Error::other)?;
                Ok(Some(log_id_of(&id)))
            }
            None => Ok(None),
        }
    }

    async fn append<I>(&mut self, entries: I, callback: IOFlushed<Types>) -> Result<(), io::Error>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        failpoint!("consensus::log::append")?;
        let entries: Vec<Entry> = entries.into_iter().collect();
        self.mark_level(&entries).await?;
        let mut encoded = Vec::with_capacity(entries.len());
        {
            let mut cache = self.cache.lock();
            for entry in entries {
                let bytes = encode_entry(&entry);
                let size = bytes.len();
                encoded.push((entry.index(), bytes));
                cache.push(entry, size);
            }
        }
        let (failure, waiting) = (self.failure.clone(), Arc::clone(&self.waiting));
        waiting.lock().appends.push_back(Instant::now());
        let done = move |outcome: Result<(), stint_storage::Error>| {
            // Appends complete in the order in which they were queued.
            waiting.lock().appends.pop_front();
            callback.io_completed(outcome.map_err(|error| failure.report("the log", &error)));
        };
        if self.log.is_backlogged() {
            in_place(|| self.log.append(encoded, done));
        } else {
            self.log.append(encoded, done);
        }
        Ok(())
    }

    async fn truncate_after(&mut self, last: Option<LogId>) -> Result<(), io::Error> {
        let from = last.map_or(0, |id| id.index + 1);
        self.cache.lock().truncate_from(from);
        let log = self.log.clone();
        self.write(move || log.truncate_from(from)).await
    }

    async fn purge(&mut self, upto: LogId) -> Result<(), io::Error> {
        {
            let mut cache = self.cache.lock();
            while cache.entries.front().is_some_and(|(entry, _)| entry.index() <= upto.index) {
                if let Some((_, bytes)) = cache.entries.pop_front() {
                    cache.bytes -= bytes;
                }
            }
        }
        let (log, marker) = (self.log.clone(), log_id_to_wire(&upto).encode_to_vec());
        self.write(move || log.purge_to(upto.index, &marker)).await
    }
}

#[cfg(test)]
mod tests {
    use openraft::vote::RaftLeaderId as _;
    use stint_core::WorkerId;
    use stint_storage::Identity;

    use super::*;
    use crate::raft_types::LeaderId;

    const IDENTITY: Identity = Identity { replica: 7, cluster: [7; 16] };

    fn log_store(store: &Store) -> LogStore {
        let failure = Failure::new(WorkerId::new(7).unwrap());
        LogStore::open(store, failure).unwrap()
    }

    #[test]
    fn a_large_entry_stays_cached_behind_small_ones() {
        let mut cache = Cache::default();
        let mut push = |index, bytes| {
            cache.push(Entry::new_blank(LogId::new(LeaderId::new(3, 7), index)), bytes);
            cache.read(0, 1, usize::MAX).is_some()
        };
        assert!(push(0, 2 * CACHE_BYTES_MAX) && push(1, 100));
        assert!(!push(2, CACHE_BYTES_MAX));
    }

    /// A replica that loses its vote in a crash could vote twice in one term.
    #[tokio::test]
    async fn a_vote_is_on_disk_when_save_vote_returns() {
        let dirs = [tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap()];
        let [live, crashed] = dirs.each_ref().map(tempfile::TempDir::path);
        let store = Store::open(live, IDENTITY).unwrap();
        drop(Store::open(crashed, IDENTITY).unwrap());
        let vote = Vote { leader_id: LeaderId::new(3, 7), committed: false };
        log_store(&store).save_vote(&vote).await.unwrap();
        // Copy the segment to capture what a crash would leave now.
        let segment = "log/0000000001.seg";
        std::fs::copy(live.join(segment), crashed.join(segment)).unwrap();
        let found = Store::open(crashed, IDENTITY).unwrap();
        assert_eq!(log_store(&found).read_vote().await.unwrap(), Some(vote));
    }

    /// Simulates the disk with a named pipe, whose `open` blocks until a reader arrives and whose sync fails.
    #[tokio::test(flavor = "multi_thread")]
    async fn a_hung_then_failed_level_write_is_reported() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::open(dir.path(), IDENTITY).unwrap();
        let pipe = dir.path().join("format.toml.new");
        assert!(std::process::Command::new("mkfifo").arg(&pipe).status().unwrap().success());
        let log = log_store(&store);
        let mut raise = Box::pin(log.raise_level(Level::NEWEST));
        assert!(tokio::time::timeout(Duration::from_millis(1), &mut raise).await.is_err());
        let waited = log.longest_wait();
        std::fs::read(&pipe).unwrap();
        assert!(raise.await.is_err());
        assert!(waited > Duration::ZERO && log.longest_wait() == Duration::ZERO, "{waited:?}");
        let message = log.failure.current_error().unwrap().to_string();
        let advice = "(os error 22); fix the disk, then restart the replica";
        assert!(
            message.contains("format.toml.new: cannot write: ") && message.contains(advice),
            "{message}"
        );
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn the_position_can_be_read_during_a_purge() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::open(dir.path(), IDENTITY).unwrap();
        let (mut log, leader) = (log_store(&store), LeaderId::new(3, 7));
        let reader = log.clone();
        let reading = tokio::spawn(async move {
            let mut seen = None;
            while seen < Some(LogId::new(leader, 299)) {
                let last = reader.position().await.unwrap().1;
                assert!(last >= seen, "{last:?} after {seen:?}");
                seen = last;
            }
        });
        for index in 0..300 {
            let entry = Entry::new_blank(LogId::new(leader, index));
            store.log.append(vec![(index, encode_entry(&entry))], Result::unwrap);
            log.purge(entry.log_id).await.unwrap();
        }
        reading.await.unwrap();
    }

    #[tokio::test]
    async fn a_purge_during_a_follower_read_is_not_fatal() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::open(dir.path(), IDENTITY).unwrap();
        let (log, leader) = (log_store(&store), LeaderId::new(3, 7));
        let entries = (0..10).map(|index| Entry::new_blank(LogId::new(leader, index)));
        let (sender, written) = std::sync::mpsc::channel();
        let entries = entries.map(|entry| (entry.index(), encode_entry(&entry))).collect();
        store.log.append(entries, move |result| sender.send(result).unwrap());
        written.recv().unwrap().unwrap();
        let mut reader = log.clone();
        assert_eq!(reader.limited_get_log_entries(2, 6).await.unwrap().len(), 4);
        log.clone().purge(LogId::new(leader, 7)).await.unwrap();
        assert!(reader.limited_get_log_entries(2, 6).await.unwrap().is_empty());
        assert!(log.failure.current_error().is_none(), "{:?}", log.failure.current_error());
        // A purged entry that this replica itself needs is fatal.
        assert!(reader.try_get_log_entries(2..6).await.is_err());
        assert!(log.failure.current_error().is_some());
    }
}
