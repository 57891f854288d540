//! The drill's load, timeouts and thresholds.

use std::time::Duration;

/// The time between submissions over one protocol. A production cluster hardly notices four jobs a second.
pub(crate) const WRITE_INTERVAL: Duration = Duration::from_millis(500);

/// The time between reads over one protocol, which is the resolution of an outage.
pub(crate) const READ_INTERVAL: Duration = Duration::from_millis(100);

/// A call is repeated after this long without a response, so that a silent address does not prolong an outage.
pub(crate) const OVERDUE_MS: i64 = 200;

/// A probe with this many attempts in progress repeats none, which bounds its extra load on a slow cluster.
pub(crate) const REPEAT_PENDING_MAX: usize = 3;

/// The connections to one address that stay open between calls. All probes may call at once.
pub(crate) const IDLE_CONNECTIONS_MAX: usize = 8;

/// The pause between polls of a status.
pub(crate) const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// The pause between lists of the workers, which can be long.
pub(crate) const WORKERS_INTERVAL_MS: i64 = 1_000;

/// The time for a call to one address. It outlasts an election.
pub(crate) const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(3);

/// The time after which a slow start is explained to the user.
pub(crate) const START_NOTICE_DELAY: Duration = Duration::from_secs(10);

/// The time between ticks. It divides a minute.
pub(crate) const TICK_SECONDS: i64 = 2;

/// The number of long canaries, so that each worker of a small cluster has one at any time.
pub(crate) const LONG_JOBS: u32 = 6;

/// The canaries that may run at once, which bounds the burst after an outage.
pub(crate) const RUNNING_MAX: u32 = 32;

/// The time between a canary's reports, as in `canary.sh`.
pub(crate) const BEAT_MS: i64 = 500;

/// The uncertainty in comparing the reports of two runs, which take different paths.
pub(crate) const TOLERANCE_MS: i64 = 250;

/// A call that takes this long is an outage, even if it succeeds.
pub(crate) const OUTAGE_MIN_MS: i64 = 500;

/// A first attempt that takes this long is slow.
pub(crate) const SLOW_MS: i64 = 1_000;

/// The time that a cluster has to recover from a fault, before failed and slow attempts are errors.
pub(crate) const GRACE_MS: i64 = 2_000;

/// Errors that are no further apart than this share one grace period.
pub(crate) const EPISODE_GAP_MS: i64 = 1_000;

/// The time that the drill may need to notice a fault.
pub(crate) const NOTICE_MS: i64 = 5_000;

/// The time after its end in which a fault can explain a lost lease. It exceeds the default lease.
pub(crate) const CAUSE_MS: i64 = 15_000;

/// A job that starts this long after it was due is late.
pub(crate) const LATE_MS: i64 = 5_000;

/// The time that a drill may take beyond its own limits, before another one removes its canaries.
pub(crate) const EXPIRY_MARGIN: Duration = Duration::from_mins(10);

/// The open connections of canaries, including those of dead hosts. It is below the usual limit of open files.
pub(crate) const CONNECTIONS_MAX: usize = 512;

/// The time in which a connection must identify itself as a canary's.
pub(crate) const GREETING_TIMEOUT: Duration = Duration::from_secs(30);

/// The length of a canary's report, which has about 140 bytes.
pub(crate) const LINE_BYTES_MAX: u64 = 512;

/// The size of an HTTP response, which is one small job.
pub(crate) const RESPONSE_BYTES_MAX: usize = 256 * 1024;

/// The examples that a check lists, and the repeated jobs that the timeline shows.
pub(crate) const DETAILS_MAX: usize = 20;
