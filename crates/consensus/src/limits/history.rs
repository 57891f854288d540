//! The limits of job lists, of the replay after a restart, and of the estimate of disk growth.

use std::time::Duration;

/// The divisor of the page limits, so that small histories reach them in unit tests.
const PAGE_SCALE: usize = if cfg!(test) { 100 } else { 1 };

/// The maximum number of history records that one page reads, which takes some tens of milliseconds. The next page
/// continues after them.
pub(crate) const LIST_RECORDS_MAX: usize = 10_000 / PAGE_SCALE;

/// The same for the first page of a text search, which some callers poll.
pub(crate) const LIST_FIRST_TEXT_RECORDS_MAX: usize = 2_000 / PAGE_SCALE;

/// The maximum number of those records that are decoded: twice the largest page.
pub(crate) const LIST_DECODED_MAX: usize = 2_000 / PAGE_SCALE;

/// The maximum number of records in a range of end times that a page reads in order to sort them.
pub(crate) const LIST_SORTED_MAX: usize = 2_000 / PAGE_SCALE;

/// The maximum total size of the records that one page scans, since records can be large.
pub(crate) const LIST_BYTES_MAX: usize = 8 * 1024 * 1024;

/// The number of history keys read at a time while building a page.
pub(crate) const LIST_STEP: usize = 1_024 / PAGE_SCALE;

/// The same after zones were skipped, since the next skip may discard the keys again.
pub(crate) const LIST_STEP_AFTER_SKIP: usize = 8;

/// The pause after a failure to index history, such as a full disk.
pub(crate) const INDEX_RETRY_DELAY: Duration = Duration::from_mins(1);

/// The work that triggers a checkpoint of a small state, which takes about a second to replay. The unit is an event,
/// and a job's life has three.
pub(crate) const CHECKPOINT_WORK: u64 = 200_000;

/// The least work of an entry, which must be read and decoded even if it has no events.
pub(crate) const ENTRY_WORK_MIN: usize = 4;

/// The bytes of log entries that count as one unit of work.
pub(crate) const ENTRY_BYTES_PER_WORK: u64 = 256;

/// The bytes of a checkpoint that count as one unit of work.
pub(crate) const CHECKPOINT_BYTES_PER_WORK: u64 = 1_024;

/// The work of removing or rewriting one history record.
pub(crate) const WORK_PER_RECORD: usize = 3;

/// The multiple of its own work that a checkpoint must save, so that checkpoints take a few percent of the time.
pub(crate) const CHECKPOINT_PAYOFF: u64 = 16;

/// The time after which that multiple is 1. Otherwise 200,000 delayed jobs would postpone a checkpoint for days, and the
/// replay would take a minute.
pub(crate) const CHECKPOINT_INTERVAL: Duration = Duration::from_mins(2);

/// The divisor of the work that triggers a checkpoint, for a replica that is about to stop. Less work is replayed in a
/// tenth of a second, and the replay also restores the recent events for watches.
pub(crate) const STOP_WORK_DIVISOR: u64 = 8;

/// How long a stopping replica waits for its checkpoint. Supervisors allow 15 s for the whole shutdown.
pub(crate) const STOP_CHECKPOINT_TIMEOUT: Duration = Duration::from_secs(5);

/// How much larger the history buffer is for a batch with random IDs. Its jobs do not finish in the order of history,
/// so each write copies all pages of the batch. The largest batch then fits in one write instead of ten.
pub(crate) const SHUFFLED_BUFFER_FACTOR: usize = 10;

/// The days from which the growth of the disk is estimated. A week includes a weekend.
pub(crate) const GROWTH_DAYS_MAX: usize = 7;

/// The fewest days for that estimate, because one burst can touch two.
pub(crate) const GROWTH_DAYS_MIN: usize = 3;

/// The most revisions that a set keeps, about two years of weekly edits.
pub(crate) const REVISIONS_MAX: usize = 100;

/// The size limit of the compressed bodies of a set's revisions, which fits 16 of the largest.
pub(crate) const SET_REVISIONS_BYTES_MAX: u64 = 16 << 20;

/// The size limit of the revisions of all sets of one team, or of the cluster.
pub(crate) const OWNER_REVISIONS_BYTES_MAX: u64 = 256 << 20;

/// The most revisions that wait in memory for the next write of statistics.
pub(crate) const REVISIONS_BUFFER_MAX: usize = 16;
