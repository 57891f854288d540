//! The constants of admission control, each with its reason. `docs/reference/cluster.md` quotes them.

use std::time::Duration;

/// The limit on busy runs at the start of a ramp-up, and under CPU or memory pressure. With one core it is 1.
pub(super) const BUSY_MIN: usize = 2;

/// The limit on busy runs under I/O pressure. One writer can saturate a disk, and more writers only lengthen
/// the queue that a replica's syncs wait in.
pub(super) const BUSY_MIN_IO: usize = 1;

/// The limit does not grow for this long after I/O pressure. Writes fill the page cache before they reach the
/// disk, so a short period without pressure is misleading.
pub(super) const IO_HOLD: Duration = Duration::from_secs(2);

/// The maximum number of busy runs per core. A run that uses at least a quarter of a core counts as busy.
pub(super) const BUSY_PER_CORE: usize = 4;

/// The first run of an action starts at once while fewer exempt runs than this are busy. Few crontabs have more
/// entries that are due in the same minute, and two cores still renew a lease beside this many.
pub(super) const FIRST_RUNS_MAX: usize = 32;

/// CPU pressure is ignored while the worker's cores are idle for this percentage of a period. The kernel weights
/// pressure by busy time and counts throttling, so one throttled container on an idle host shows almost 100.
pub(super) const CPU_IDLE_PERCENT: u32 = 20;

/// With less idle time than this percentage, the limit does not grow beyond one run per core.
pub(super) const SATURATED_IDLE_PERCENT: u32 = 5;

/// The period over which pressure is measured and the limit is adjusted.
pub(super) const ADJUST_PERIOD: Duration = Duration::from_millis(250);

/// The CPU pressure threshold, as the percentage of a period that tasks spent waiting for a CPU. Three busy
/// tasks on two cores give 50.
pub(super) const CPU_PRESSURE_PERCENT: u32 = 60;

/// The I/O pressure threshold, as the percentage of a period that tasks spent waiting for I/O.
pub(super) const IO_PRESSURE_PERCENT: u32 = 50;

/// The memory pressure threshold, as the percentage of a period that tasks spent waiting for memory. A
/// healthy machine stays near zero.
pub(super) const MEMORY_PRESSURE_PERCENT: u32 = 20;

/// A renewal is slow if it takes this much longer than the fastest one.
pub(super) const SLOW_RENEWAL: Duration = Duration::from_millis(500);

/// A run that uses this much CPU time before it first sleeps is heavy. Starting a shell takes far less.
pub(super) const HEAVY_CPU: Duration = Duration::from_millis(50);

/// A run that has not slept by this age is heavy too: it waits for the disk or for a CPU.
pub(super) const HEAVY_AGE: Duration = Duration::from_secs(1);

/// Extra slots that light runs can earn. They let short jobs share log entries. This also bounds how many
/// heavy jobs can start at once before the worker detects them.
pub(super) const BONUS_MAX: usize = 16;

/// Extra slots for built-in jobs that finish immediately and use no resources. Enough for a full claim.
pub(super) const INSTANT_BONUS_MAX: usize = 256;

/// Extra slots expire after this long without a light run.
pub(super) const BONUS_LIFETIME: Duration = Duration::from_secs(1);

/// At the limit, one more job starts when no busy run is younger than this. The pause grows with the
/// square of the overload, up to [`PROBE_PAUSE_MAX`].
pub(super) const PROBE_PAUSE: Duration = Duration::from_secs(2);

/// The maximum time that busy runs can delay the next job.
pub(super) const PROBE_PAUSE_MAX: Duration = Duration::from_mins(1);

/// The maximum time that low memory can delay the next job, unless its action is oversized.
pub(super) const MEMORY_PROBE_PAUSE: Duration = Duration::from_secs(10);

/// A run whose processes cannot be seen counts as busy for this long.
pub(super) const INVISIBLE_RUN_BUSY_TIME: Duration = Duration::from_secs(1);

/// The minimum interval between samples, long enough for a job that sleeps to finish starting.
pub(super) const SAMPLE_INTERVAL_MIN: Duration = Duration::from_millis(10);

/// The maximum interval between samples of one run, unless the worker has a very large number of runs.
pub(super) const SAMPLE_INTERVAL_MAX: Duration = Duration::from_secs(1);

/// The sampling interval may grow by this much per run, so that thousands of idle runs are cheap to monitor.
pub(super) const SAMPLE_INTERVAL_PER_RUN: Duration = Duration::from_millis(4);

/// The maximum number of processes and threads that one sample reads per run.
pub(super) const SAMPLE_TASKS_MAX: usize = 512;

/// The minimum memory estimate for a run: a guardian, a shell and a small program.
pub(super) const RUN_BYTES_MIN: u64 = 8 << 20;

/// The divisor for the share of total memory that is reserved for the replica and the page cache.
pub(super) const RESERVE_DIVISOR: u64 = 10;

/// The maximum size of the memory reserve.
pub(super) const RESERVE_BYTES_MAX: u64 = 4 << 30;

/// The reserve is capped at this multiple of a run's size, so that small jobs still start on a full host.
pub(super) const RESERVE_RUNS_MAX: u64 = 16;

/// A run is expected to grow to its action's usual size within this time.
pub(super) const GROWTH_TIME: Duration = Duration::from_mins(1);

/// An action's size is remembered for this long after its last run. An action that never fits is tried
/// again then.
pub(super) const SIZE_LIFETIME: Duration = Duration::from_secs(10);

/// When only one more run fits, the worker waits this long after its previous start. Other workers on the
/// machine may be counting on the same memory.
pub(super) const LAST_FIT_PAUSE: Duration = Duration::from_secs(2);

/// The divisor for the largest share of total memory that is kept free for the program's code.
pub(super) const EVICTION_DIVISOR: u64 = 5;

/// No run is evicted while this much memory is available. It holds the code that even a debug build uses.
pub(super) const EVICTION_BYTES_MAX: u64 = 64 << 20;

/// The worker is stalling if it reads its own pages from disk this often in one [`EVICTION_PAUSE`]. Even a hard disk
/// serves more, and a worker whose code stays in memory reads none.
pub(super) const STALL_FAULTS_MIN: u64 = 10;

/// The time over which low memory is observed, and that a killed process gets to release its memory.
pub(super) const EVICTION_PAUSE: Duration = Duration::from_millis(250);

/// The rate at which runs are assumed to fill memory, about 4 GB/s. It determines how soon to check again.
pub(super) const FILL_BYTES_PER_MS: u64 = 4 << 20;

/// The minimum interval between checks for low memory.
pub(super) const MEMORY_CHECK_PAUSE_MIN: Duration = Duration::from_millis(20);

/// How long a worker claims no jobs after it could not write to its disk. Other workers take them meanwhile.
pub(super) const DISK_FAILURE_PAUSE: Duration = Duration::from_secs(5);
