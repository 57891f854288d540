//! The client's limits and timeouts, each with its reason.

use std::time::Duration;

/// Default time that a call keeps trying replicas: long enough for an election and a restart.
pub(crate) const DEADLINE: Duration = Duration::from_secs(30);

/// Timeout of one attempt. A replica waits up to 5 s for a leader before it reports that there is none, and
/// that response is worth waiting for.
pub(crate) const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(8);

/// A read or a call with a key is also sent to a second replica after this many usual durations of a call.
pub(crate) const HEDGE_FACTOR: u32 = 4;
/// The least time before that. It is well below the time that replacing a silent leader takes.
pub(crate) const HEDGE_DELAY_MIN: Duration = Duration::from_millis(250);
/// The answers that pay for one copy which did not help. It bounds the extra load on a slow cluster.
pub(crate) const HEDGE_COST: u32 = 10;
/// The copies that can be sent before they are paid for.
pub(crate) const HEDGE_BURST: u32 = 20;

/// Attempt timeout for declarations, where many thousands may be parsed, compared and stored.
pub(crate) const DECLARE_TIMEOUT: Duration = Duration::from_mins(1);

/// Attempt timeout for a batch, which can have megabytes and may be queued.
pub(crate) const BATCH_TIMEOUT: Duration = Duration::from_secs(30);

/// TCP connect timeout. A cluster's replicas are expected to be nearby.
pub(crate) const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);

/// Timeout for the replica's first bytes on a new connection. Even a busy one only needs milliseconds.
pub(crate) const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(2);

/// After a connection times out, further attempts fail immediately for this long. Calls queue for a
/// connection, so each would otherwise wait for its own timeout in turn.
pub(crate) const FAIL_FAST_FOR: Duration = Duration::from_millis(250);

/// How long writes avoid an unreachable endpoint, even if it is the leader.
pub(crate) const AVOIDED_FOR: Duration = Duration::from_secs(30);

/// Writes smaller than this yield once, so that other ready requests can be sent with them.
pub(crate) const COALESCE_BYTES_MAX: usize = 4 * 1024;

/// HTTP/2 keepalive interval and timeout, which detect a frozen or partitioned replica during a call.
pub(crate) const PING_INTERVAL: Duration = Duration::from_secs(4);
/// See [`PING_INTERVAL`].
pub(crate) const PING_TIMEOUT: Duration = Duration::from_secs(4);

/// Initial backoff after all replicas have failed. It doubles with each round.
pub(crate) const BACKOFF_MIN: Duration = Duration::from_millis(50);
/// Maximum backoff.
pub(crate) const BACKOFF_MAX: Duration = Duration::from_secs(1);

/// Initial polling interval when waiting for a job. It is short so that quick jobs return promptly, and grows
/// by half each time.
pub(crate) const POLL_INTERVAL_MIN: Duration = Duration::from_millis(20);
/// Maximum polling interval, so the end of a long job is noticed within a second.
pub(crate) const POLL_INTERVAL_MAX: Duration = Duration::from_secs(1);

/// How long one request asks a replica to wait for a job. A silent replica is noticed only afterwards.
pub(crate) const WAIT_PER_REQUEST: Duration = Duration::from_secs(2);

/// How long a submission asks a replica to wait for its job. It is short, because the caller has no id until then.
pub(crate) const SUBMIT_WAIT: Duration = Duration::from_millis(500);

/// The most ids that a replica accepts in one `WaitJobs`.
pub(crate) const WAIT_IDS_MAX: usize = 10_000;

/// After this long without a message, a stream moves to another replica. Replicas send a heartbeat every 500 ms.
pub(crate) const STREAM_IDLE_TIMEOUT: Duration = Duration::from_millis(1_200);

/// Maximum response size. A page of 1,000 jobs with 256 KiB of parameters each exceeds it, and must be
/// requested in smaller pages.
pub(crate) const RESPONSE_BYTES_MAX: usize = 64 * 1024 * 1024;

/// Maximum endpoints of one client. A cluster only has a handful of replicas.
pub(crate) const ENDPOINTS_MAX: usize = 64;

/// How long a backup stream may stall. The replica asks all peers for each missing piece of output, which
/// takes seconds if they are down.
pub(crate) const BACKUP_IDLE_TIMEOUT: Duration = Duration::from_mins(2);

/// The default length of a list.
pub(crate) const PAGE_DEFAULT: u32 = 10;

/// The maximum page size, which is what a limit of 0 means.
pub(crate) const PAGE_MAX: u32 = 1_000;
