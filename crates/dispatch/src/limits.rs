//! The limits and timeouts of this crate.

use std::time::Duration;

/// The capacity of a worker's update queue: a claim and a cancellation for every job that it can hold. A
/// worker that falls further behind is resynchronized.
pub(crate) const UPDATES_MAX: usize = 40_000;

/// The maximum number of streams from one worker to one replica, since abandoned ones may linger.
pub(crate) const SESSIONS_PER_WORKER_MAX: usize = 4;

/// The maximum number of open offers on one replica. More would only make each claim smaller.
pub(crate) const OFFERS_MAX: usize = 4;

/// How long an offer reserves its jobs. After that they are offered to others, since the worker may be
/// frozen.
pub(crate) const OFFER_TIMEOUT: Duration = Duration::from_millis(100);

/// How long a claim waits for a submission. Its worker may freeze meanwhile, and a shutdown waits for it.
pub(crate) const STANDING_CLAIM_TIME: Duration = Duration::from_millis(200);

/// How many waiting workers a submission checks for the one whose turn it is.
pub(crate) const STANDING_SEARCH_MAX: usize = 32;

/// How long a follower leaves a job to the replicas that won the last race for its action: a few commits.
pub(crate) const CEDE_TIME: Duration = Duration::from_millis(10);

/// The maximum number of jobs left to other replicas at once. A larger burst has enough jobs for every
/// replica.
pub(crate) const CEDED_MAX: usize = 4;

/// The maximum number of actions for which a lost race is remembered.
pub(crate) const LOST_ACTIONS_MAX: usize = 256;

/// The minimum number of jobs in an offer, because one log entry per job is expensive.
pub(crate) const SHARE_MIN: usize = 8;

/// How often a replica refreshes what no event reports: member addresses, and the expiry of rejection
/// warnings.
pub(crate) const MAINTENANCE_INTERVAL: Duration = Duration::from_secs(2);

/// The maximum number of lease renewals in one entry.
pub(crate) const RENEWALS_MAX: usize = 1_024;

/// A worker's stream timeout is its lease divided by this, which leaves time to renew through another
/// replica.
pub(crate) const IDLE_TIMEOUT_DIVISOR: u32 = 4;

/// The minimum stream timeout. A shorter one would make a busy worker drop all its connections.
pub(crate) const IDLE_TIMEOUT_MIN: Duration = Duration::from_millis(500);

/// The maximum stream timeout.
pub(crate) const IDLE_TIMEOUT_MAX: Duration = Duration::from_millis(2_500);

/// How long before the stream timeout a replica sends a keepalive, but not earlier than halfway through it.
pub(crate) const KEEPALIVE_LEAD: Duration = Duration::from_millis(700);

/// Once the stream timeout divided by this has passed, a keepalive accompanies any answer and needs no packet
/// of its own.
pub(crate) const KEEPALIVE_PIGGYBACK_DIVISOR: u32 = 8;

/// The maximum number of pending calls of one worker. Renewals may use twice as many.
pub(crate) const CALLS_MAX: usize = 128;

/// The timeout for a call, or for opening a stream.
pub(crate) const CALL_TIMEOUT: Duration = Duration::from_secs(15);

/// How long a worker waits for one replica before it also tries the next.
pub(crate) const HEAD_START: Duration = Duration::from_millis(400);

/// The delay before trying the next replica when no lease is at stake.
pub(crate) const FIRST_HEAD_START: Duration = Duration::from_secs(2);

/// The connect timeout. It excludes the TLS handshake, because aborting that would waste a busy replica's
/// work.
pub(crate) const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);

/// The number of consecutive failed streams after which the stream timeout stops growing.
pub(crate) const MISSES_MAX: u32 = 4;

/// The backoff before retrying a replica is the time spent searching divided by this.
pub(crate) const BACKOFF_DIVISOR: u32 = 4;

/// The minimum backoff.
pub(crate) const BACKOFF_MIN: Duration = Duration::from_millis(100);

/// The maximum backoff.
pub(crate) const BACKOFF_MAX: Duration = Duration::from_secs(10);

/// The size limit of a worker's message. None of its log entries is larger.
pub(crate) const MESSAGE_BYTES_MAX: usize = stint_core::limits::LARGE_RESULT_BYTES_MAX + 256 * 1024;

/// The size limit of one worker's output in flight to the log. Its renewals queue behind that output.
pub(crate) const OUTPUT_BYTES_PER_WORKER_MAX: usize = 256 * 1024;

/// The size limit of all remote workers' output in flight on one replica. Above it, jobs block on their
/// pipes.
pub(crate) const OUTPUT_BYTES_MAX: usize = 8 * 1024 * 1024;

/// The minimum size that a batch of lines counts as.
pub(crate) const BATCH_BYTES_MIN: usize = 8 * 1024;

/// The size limit of a page of declared actions. Keepalives queue behind a page.
pub(crate) const CATALOG_BYTES_MAX: usize = 256 * 1024;

/// The number of a job's last output lines that a notification gets.
pub(crate) const BACKGROUND_LINES_MAX: u8 = 50;

/// The length limit of each such line, which is more than any message shows.
pub(crate) const BACKGROUND_LINE_CHARS_MAX: usize = 4_096;

/// The maximum number of rejected workers that a replica warns about.
pub(crate) const REFUSALS_MAX: usize = 4;

/// How long a warning about a rejected worker stays.
pub(crate) const REFUSAL_TTL: Duration = Duration::from_mins(15);

/// The length limit of the version that a worker reports.
pub(crate) const VERSION_BYTES_MAX: usize = 64;

/// How long a new replica's advertised address may take to accept a connection. It must stay below the
/// gateway's timeout for a response.
pub(crate) const PROBE_TIMEOUT: Duration = Duration::from_secs(5);

/// The pause between two connection attempts to that address.
pub(crate) const PROBE_RETRY_DELAY: Duration = Duration::from_millis(250);

/// The longest pause between two requests of a worker of 0.4.0 for the authorities. Each costs a handshake.
pub(crate) const AUTHORITY_REFRESH_MAX: Duration = Duration::from_mins(10);

/// The major and minor version of the first release that supports the lowest feature level at which a cluster serves.
pub(crate) const WORKER_VERSION_MIN: (u32, u32) = (0, 4);

/// The refused invitations that a replica logs in an hour. Anyone who has a used one can send it with any number of IDs.
pub(crate) const REFUSED_INVITATIONS_PER_HOUR: usize = 60;
