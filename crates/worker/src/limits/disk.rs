//! The limits of the files that jobs keep on a worker.

use std::time::Duration;

/// The number of files that one measurement visits, which takes a few seconds.
pub(crate) const WALKED_FILES_MAX: usize = 1_000_000;

/// How long the directories of a removed action are kept: long enough to notice a mistake in a weekly job.
pub(crate) const REMOVED_HOME_LIFETIME: Duration = Duration::from_hours(7 * 24);

/// The pause between two searches of the whole tree for places without a record.
pub(crate) const ORPHAN_SEARCH_INTERVAL: Duration = Duration::from_hours(1);

/// The free space that a replica needs to accept jobs, with a margin.
pub(crate) const LOG_BYTES: u64 = 80 << 20;

/// The part of a disk that jobs must leave free, and its bounds. The excess over [`LOG_BYTES`] covers the time to stop them.
pub(crate) const RESERVE_DIVISOR: u64 = 20;
pub(crate) const RESERVE_BYTES_MIN: u64 = 112 << 20;
pub(crate) const RESERVE_BYTES_MAX: u64 = 256 << 20;

/// The free space above the reserve below which directories are measured, so that their growth is known in time.
pub(crate) const MEASURED_SPARE_BYTES: u64 = 512 << 20;

/// A directory explains a loss of free space if it has grown by one part in this many of it.
pub(crate) const BLAME_DIVISOR: u64 = 4;

/// The size from which a measurement remembers a file, and so from which a file can be deleted to make space.
pub(crate) const LARGE_FILE_BYTES: u64 = 1 << 20;

/// The number of entries that show whether `results_dir` has only results.
pub(crate) const RESULTS_SAMPLED_MAX: usize = 200;

/// The pause between two searches of `results_dir` for other files, and for results that have to be moved.
pub(crate) const UNSORTED_RESULTS_PAUSE: Duration = Duration::from_mins(1);

/// The chains of parents below which an action's process can read results at one time. Each costs mounts.
pub(crate) const PARENT_DIRS_MAX: usize = 16;

/// The speed at which a job can fill a disk: 2 GiB a second.
pub(crate) const FILL_BYTES_PER_MS_MAX: u64 = 2 << 20;

/// The bounds of the pause between two readings of the free space.
pub(crate) const CHECK_PAUSE_MIN: Duration = Duration::from_millis(50);
pub(crate) const CHECK_PAUSE_MAX: Duration = Duration::from_secs(5);

/// Files are measured again when the free space has fallen by one part in this many.
pub(crate) const MEASURE_DIVISOR: u64 = 16;

/// The most by which the kernel's clock for files is behind: one timer tick.
pub(crate) const FILE_TIME_LAG: Duration = Duration::from_millis(10);

/// How long the status names an action that has filled the disk, after its space is free again. Alerts wait a few minutes.
pub(crate) const WARNING_LIFETIME: Duration = Duration::from_mins(15);
