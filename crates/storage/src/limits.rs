//! The limits of this crate, each with its reason.

use std::time::Duration;

const KIB: usize = 1024;
const MIB: usize = 1024 * KIB;

/// The size limit of a log entry. It is far above an ordinary command (a 4 MiB body), and far below what
/// would stall the writer thread.
pub const ENTRY_BYTES_MAX: usize = 16 * MIB;

/// The size limit of a named log value, such as the vote or the commit index.
pub const VALUE_BYTES_MAX: usize = 64 * KIB;

/// The size limit of a history record's body. The largest job has 256 KiB of parameters plus its attempts.
pub const RECORD_BYTES_MAX: usize = 4 * MIB;

/// The length limit of a record's action name. Two names and a worker ID must fit an index key.
pub const ACTION_BYTES_MAX: usize = 1024;

/// The size limit of a checkpoint chunk, so that reading or sending a checkpoint uses constant memory.
pub const CHUNK_BYTES_MAX: usize = 4 * MIB;

/// The size limit of a checkpoint header.
pub const HEADER_BYTES_MAX: usize = MIB;

/// The size limit of a header or chunk in a received snapshot. The backups of earlier releases can exceed the two
/// limits above, by a record with up to 64 MiB of names.
pub(crate) const RECEIVED_CHUNK_BYTES_MAX: usize = 128 * MIB;

/// The size limit of a snapshot frame, which is below any message size limit.
pub const FRAME_BYTES_MAX: usize = 256 * KIB;

/// The size limit of a backup block. It fits two output batches with their keys, and stays below the gRPC
/// message limit of 4 MiB.
pub const BLOCK_BYTES_MAX: usize = 3 * MIB;

/// The size limit of an output batch.
pub const BATCH_BYTES_MAX: usize = MIB;

/// The size limit of one group commit. It is large enough to amortize the sync, and small enough to keep the
/// latency of a group low.
pub(crate) const GROUP_BYTES_MAX: usize = 4 * MIB;

/// The size limit of the log's write queue. `append` blocks above it.
pub(crate) const QUEUE_BYTES_MAX: usize = 64 * MIB;

/// The size of the newest entries kept in memory, so that they can be read before they are durable. The
/// consensus crate has its own cache of decoded entries.
pub(crate) const RECENT_BYTES_MAX: usize = MIB;

/// The size of a log's first segment, which is quick to create. Each following segment is twice as large.
pub(crate) const SEGMENT_BYTES_MIN: usize = 64 * KIB;

/// The maximum segment size, unless one commit needs more. Appends wait a few milliseconds while a segment is
/// prefilled.
pub(crate) const SEGMENT_BYTES_MAX: usize = 2 * MIB;

/// The number of sectors per write when prefilling a segment: one page. The page cache keeps a larger write
/// as one unit, and every commit would then dirty all of it.
pub(crate) const FILL_SECTORS: usize = 8;

/// The most bytes read from a segment to find one small entry. The in-memory index takes about 40 bytes for
/// each such extent.
pub(crate) const EXTENT_BYTES_MAX: usize = 64 * KIB;

/// How often opening a segment is tried while the process is out of file descriptors. This lasts five
/// minutes, by which time idle connections have been closed.
pub(crate) const OPEN_TRIES: u32 = 30_000;
/// See [`OPEN_TRIES`].
pub(crate) const OPEN_RETRY_DELAY: Duration = Duration::from_millis(10);

/// The page cache size for converting `log.redb`, enough for the branch pages of its tree.
pub(crate) const COPY_CACHE_BYTES: usize = 4 * MIB;

/// The size of the entries converted per commit. It keeps the sync count low and wastes little segment space.
pub(crate) const COPY_STEP_BYTES: usize = 256 * KIB;

/// The page cache size of `state.redb`. It holds the branch pages of five trees over a million records, and
/// the leaves that one batch touches.
pub(crate) const STATE_CACHE_BYTES: usize = 16 * MIB;

/// The size limit of records that are visible but not durable, which bounds the work of the next durable
/// commit.
pub(crate) const UNSYNCED_BYTES_MAX: usize = 8 * MIB;

/// The cost of removing a record, counted towards [`UNSYNCED_BYTES_MAX`]. Neighbouring records share the
/// pages of seven trees, and a transaction with 256 removals copies about a megabyte.
pub(crate) const REMOVAL_BYTES: usize = 4 * KIB;

/// The size of the records copied per step while rewriting the state file. A step takes a few milliseconds,
/// and is followed by an equally long pause.
pub(crate) const SHRINK_STEP_BYTES: usize = 512 * KIB;

/// The size of the existing records that are indexed per step, for which writers wait about a millisecond.
pub(crate) const INDEX_STEP_BYTES: usize = 128 * KIB;

/// The number of rows removed per step from each table of an invalid index, for the same reason.
pub(crate) const INDEX_CLEAR_ROWS: usize = 512;

/// The most entries in an inner node of the index of hashed IDs, which then fills one page.
pub(crate) const ID_NODE_ENTRIES_MAX: usize = 336;

/// The largest filter of hashed IDs, which is 16 MiB. It excludes 99 % of new IDs among ten million.
pub(crate) const ID_FILTER_WORDS_MAX: usize = 2 * MIB;

/// The IDs that the smallest such filter is made for, so that a short history does not rebuild it at every write.
pub(crate) const ID_FILTER_IDS_MIN: usize = KIB;

/// The entries of the index that each new record adds to an incomplete filter. That costs less than one lookup.
pub(crate) const ID_FILTER_SCAN_FACTOR: usize = 64;

/// The lengths of the zones, as powers of two milliseconds: 70 minutes and 4 seconds. A year has 7,500 long zones,
/// which are read in about a millisecond. These are part of the stored format.
pub(crate) const ZONE_BITS: [u8; 2] = [22, 12];

/// The number of audit records of each kind that are retained; older ones are dropped. At about 200 bytes each
/// they take some 30 MB.
pub const AUDIT_RECORDS_MAX: u64 = 100_000;

/// How far a kind of audit record may exceed its limit before it is trimmed.
pub(crate) const AUDIT_STEP: u64 = 1_000;

/// The size limit of an audit record, which holds a few names and IDs.
pub const AUDIT_BYTES_MAX: usize = 16 * KIB;

/// The number of chunks removed per transaction when an old checkpoint is deleted.
pub(crate) const CLEAR_STEP_CHUNKS: usize = 16;

/// The size of the records written per transaction while receiving a snapshot.
pub(crate) const RECEIVE_STEP_BYTES: usize = 2 * MIB;

/// The free space below which only votes and operations that free space are written. It fits one log segment,
/// so a purge still works on an otherwise full disk.
pub(crate) const WRITE_FREE_BYTES: u64 = 16 << 20;

/// The size of the reserve file, for when another program fills the disk. It is enough to continue accepted
/// work for a while ([`ESSENTIAL_FREE_BYTES`]), and then to vote and purge the log.
pub(crate) const RESERVE_FILE_BYTES: u64 = 48 << 20;

/// How much of the reserve file is released at a time. Whatever a write leaves unused may be taken by the
/// program that fills the disk.
pub(crate) const RESERVE_STEP_BYTES: u64 = 2 << 20;

/// The free space below which a replica should reject new work. It is above `WRITE_FREE_BYTES`, so that accepted
/// work can still be written.
pub const NEW_WORK_FREE_BYTES: u64 = 64 << 20;

/// The free space below which even accepted work is rejected. It is well above [`WRITE_FREE_BYTES`], so that
/// other programs' writes cannot make an admitted append fail.
pub(crate) const ESSENTIAL_FREE_BYTES: u64 = 32 << 20;

/// The free space above which the disk is not checked again for [`AMPLE_FREE_TTL`]. No disk can fill from here
/// down to [`NEW_WORK_FREE_BYTES`] in that time.
pub(crate) const AMPLE_FREE_BYTES: u64 = 1 << 30;
/// See [`AMPLE_FREE_BYTES`].
pub(crate) const AMPLE_FREE_TTL: Duration = Duration::from_millis(100);

/// The most bytes written to an output file between two syncs. A longer sync would delay those of the log.
pub(crate) const CHUNKS_UNSYNCED_BYTES_MAX: usize = 512 * KIB;

/// The size at which the queue of unwritten output is full. It bridges a slow sync at the highest rate of output.
pub(crate) const OUTPUT_QUEUE_BYTES_MAX: usize = 8 * MIB;

/// The number of batches and deletions at which that queue is full. Each read scans it.
pub(crate) const OUTPUT_QUEUE_CHANGES_MAX: usize = 8_192;

/// The number and size of the changes that are written in one step, which takes a few milliseconds and one sync.
pub(crate) const OUTPUT_STEP_CHANGES: usize = 1_024;
/// See [`OUTPUT_STEP_CHANGES`].
pub(crate) const OUTPUT_STEP_BYTES: usize = 512 * KIB;

/// The size and the number of batches at which an output segment is full. They bound the memory and time for scanning
/// one, and the size of the sled database. Unit tests use small segments, in order to have many.
pub(crate) const OUTPUT_SEGMENT_BYTES: u32 = 16 << 20;
/// See [`OUTPUT_SEGMENT_BYTES`].
pub(crate) const OUTPUT_SEGMENT_BATCHES: u32 = if cfg!(test) { 100 } else { 32_768 };

/// The size from which an erased batch becomes a hole. A smaller one may not cover a whole block.
pub(crate) const OUTPUT_HOLE_BYTES_MIN: u32 = 8 << 10;

/// The number of output segments that stay open for reading.
pub(crate) const OUTPUT_SEGMENTS_OPEN_MAX: usize = 8;

/// The number of a job's batches that one lookup in the index returns.
pub(crate) const OUTPUT_LOOKUP_ENTRIES: usize = 256;

/// The number of entries that a lookup reads from an index file at a time.
pub(crate) const OUTPUT_INDEX_READ_ENTRIES: u64 = 16;

/// The number of entries that a merge reads from an index file at a time.
pub(crate) const OUTPUT_INDEX_MERGE_ENTRIES: u64 = 1_024;

/// The most bytes written to an index file between two syncs. The index of one segment needs only one.
pub(crate) const OUTPUT_INDEX_UNSYNCED_BYTES_MAX: usize = 2 * MIB;

/// The number of batches that a bulk read sorts into storage order at a time. They take 6 MiB.
pub(crate) const OUTPUT_SORTED_BATCHES_MAX: usize = 128 * 1_024;

/// The free space that a migration or a merge of index files leaves, so that it never makes a replica reject new work.
pub(crate) const UPKEEP_FREE_BYTES: u64 = 2 * NEW_WORK_FREE_BYTES;

/// The number of jobs that a sweep checks per step.
pub(crate) const SWEEP_JOBS: usize = 256;

/// The maximum number of open periods: the one being migrated, and one for reads. Each uses about 20 MiB of memory
/// in addition to its cache.
pub(crate) const PERIODS_OPEN_MAX: usize = 2;

/// The sled cache size per period. sled exceeds this setting: with 16 MiB it used 60 MiB for 50 MB of output,
/// and reads were no faster.
pub(crate) const PERIOD_CACHE_BYTES: u64 = 4 << 20;

/// How often taking a lock is tried. A forked child holds its parent's locks until it calls `exec`, and
/// sled's threads hold its lock for a while after it is closed.
pub(crate) const LOCK_TRIES: u32 = 80;

/// The pause between lock attempts.
pub(crate) const LOCK_WAIT_MS: u64 = 25;

/// How far ahead of ours a format number may be and still count as a newer format. A higher one is
/// corruption.
pub(crate) const FORMATS_AHEAD_MAX: u32 = 4;

/// The fewest neighboring rows that are inserted with a cursor, which rebuilds their page and its parents.
pub(crate) const CURSOR_ROWS_MIN: usize = 24;

/// The name of the state file in a data directory.
pub(crate) const STATE: &str = "state.redb";
