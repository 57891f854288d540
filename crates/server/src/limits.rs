//! The server's limits and timeouts, each with its reason.

use std::ops::RangeInclusive;
use std::time::Duration;

/// Maximum initial members. Raft needs a majority for every entry, so larger clusters are only slower.
pub(crate) const MEMBERS_MAX: usize = 9;

/// Default lifetime of a token from single sign-on: a working day.
pub(crate) const SIGN_IN_LIFETIME_DEFAULT: Duration = Duration::from_hours(12);

/// Allowed lifetimes of such a token. A person keeps their roles that long after leaving a group.
pub(crate) const SIGN_IN_LIFETIMES: RangeInclusive<Duration> =
    Duration::from_mins(1)..=Duration::from_hours(30 * 24);

/// Minimum election timeout in heartbeats, so that one lost message cannot depose a leader.
pub(crate) const HEARTBEATS_PER_ELECTION_MIN: u32 = 2;

/// Minimum heartbeat interval. Below this, the leader does little but send heartbeats.
pub(crate) const HEARTBEAT_MIN: Duration = Duration::from_millis(10);

/// Maximum election and request timeout. Beyond this, an outage looks like a hang.
pub(crate) const RAFT_TIMEOUT_MAX: Duration = Duration::from_mins(1);

/// Minimum snapshot transfer rate in bytes per second. Below this, a busy cluster's log grows faster than a
/// lagging replica catches up.
pub(crate) const SNAPSHOT_RATE_MIN: u64 = 1 << 20;

/// How often to check for changed certificates. They are renewed days before they expire, and SIGHUP forces
/// an immediate check.
pub(crate) const CERTIFICATES_POLL_INTERVAL: Duration = Duration::from_secs(10);

/// How often to repeat a warning about an expiring or expired certificate.
pub(crate) const CERTIFICATE_WARNING_INTERVAL: Duration = Duration::from_hours(24);

/// Maximum allowed CORS origins. Every request scans the list.
pub(crate) const ORIGINS_MAX: usize = 64;

/// Size limits of a webhook secret. A shorter one could be guessed, and a longer one is probably the wrong
/// file.
pub(crate) const SECRET_BYTES_MIN: u64 = 16;
/// See [`SECRET_BYTES_MIN`].
pub(crate) const SECRET_BYTES_MAX: u64 = 4_096;

/// Minimum memory limit of a replica. Half of it is in use before there are any jobs.
pub(crate) const MEMORY_MIN: u64 = 64 << 20;

/// Runtime threads of a remote worker, regardless of the CPU count. The CPUs are for its jobs.
pub(crate) const WORKER_THREADS: usize = 2;

/// How long a remote worker's background tasks get to finish at exit.
pub(crate) const WORKER_SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(1);

/// How often a remote worker without a lease fetches the authorities with its secret. An election is much shorter.
pub(crate) const AUTHORITY_SEARCH_INTERVAL: Duration = Duration::from_secs(5);

/// How long a remote worker keeps the connection of a health probe open.
pub(crate) const HEALTH_PROBE_TIMEOUT: Duration = Duration::from_secs(2);

/// The most health probes that a remote worker serves at once, so that they cannot use up its descriptors.
pub(crate) const HEALTH_PROBES_MAX: usize = 32;

/// The delay between a remote worker's attempts to join.
pub const JOIN_RETRY_DELAY: Duration = Duration::from_secs(1);

/// The time that a stop needs after its jobs: to report results, transfer leadership and flush to disk.
pub(crate) const STOP_MARGIN: Duration = Duration::from_secs(90);

/// How often a replica or remote worker checks for new replica addresses to save.
pub(crate) const ADDRESSES_POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Maximum addresses that a remote worker saves: enough for a full cluster and its replacement.
pub(crate) const SAVED_ADDRESSES_MAX: usize = 2 * MEMBERS_MAX;

/// How long the new program of an upgrade has to check the configuration and, for a worker, the connection.
pub(crate) const UPGRADE_CHECK_TIMEOUT: Duration = Duration::from_secs(30);

/// How long the new program of a worker tries to reach a replica in that check: longer than an election.
pub(crate) const UPGRADE_CONNECT_TIMEOUT: Duration = Duration::from_secs(15);

/// How long an upgrade waits for jobs that cannot be handed over: twice the default timeout of a webhook.
pub(crate) const UPGRADE_BUSY_TIMEOUT: Duration = Duration::from_mins(1);

/// The pause between two attempts at a handover, in which the worker claims jobs as usual.
pub(crate) const UPGRADE_RETRY_PAUSE: Duration = Duration::from_secs(2);

/// How long a connection to the upgrade socket may take to send its request. Other connections wait
/// meanwhile.
pub(crate) const UPGRADE_REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

/// How long `stint upgrade` waits for the next response line. This covers the check and a slow start.
pub(crate) const UPGRADE_RESPONSE_TIMEOUT: Duration = Duration::from_mins(5);

/// How long in-flight requests have to finish during an upgrade. Even if this and the next two timeouts all
/// expire, the new program has about half of the default lease left to start.
pub(crate) const UPGRADE_GATEWAY_TIMEOUT: Duration = Duration::from_secs(1);

/// How long a replica has to transfer leadership and close its storage in an upgrade. After that, it recovers
/// as from a crash.
pub(crate) const UPGRADE_REPLICA_TIMEOUT: Duration = Duration::from_secs(2);

/// How long the warning about lost spans outlasts the last loss, so that it does not flap with each batch.
pub(crate) const LOST_SPANS_WARNING_MIN: Duration = Duration::from_secs(10);

/// How long that warning stays if no export follows. An idle follower cannot see that the collector is back.
pub(crate) const LOST_SPANS_WARNING_MAX: Duration = Duration::from_hours(1);

/// Timeout for flushing traces during an upgrade.
pub(crate) const UPGRADE_TRACES_TIMEOUT: Duration = Duration::from_millis(200);

/// How long to wait for a pending signal before `exec`: long enough for the runtime to poll once.
pub(crate) const UPGRADE_SIGNAL_WAIT: Duration = Duration::from_millis(1);

/// How often a replica checks for cluster alert conditions.
pub(crate) const ALERTS_POLL_INTERVAL: Duration = Duration::from_secs(1);

/// How often the leader repeats its report while a condition is open, to detect that a full disk blocks
/// commits.
pub(crate) const ALERTS_REPORT_INTERVAL: Duration = Duration::from_mins(1);

/// Initial backoff between attempts to deliver an outage alert.
pub(crate) const ALERTS_BACKOFF_MIN: Duration = Duration::from_secs(2);
/// Maximum backoff between attempts to deliver an outage alert.
pub(crate) const ALERTS_BACKOFF_MAX: Duration = Duration::from_mins(1);

/// Maximum outage alerts queued per notifier. The oldest are dropped, since the newest has the current state.
pub(crate) const ALERTS_PENDING_MAX: usize = 4;

/// Maximum per-worker alerts. Further workers share one, so that losing a rack does not send a thousand
/// messages.
pub(crate) const ALERTS_WORKERS_MAX: usize = 10;

/// Maximum alerts about single schedules. Further ones share one, because a lost worker can stall a thousand.
pub(crate) const ALERTS_SCHEDULES_MAX: usize = 5;

/// How often the leader searches for stalled schedules, which visits every schedule.
pub(crate) const ALERTS_SCHEDULES_INTERVAL: Duration = Duration::from_secs(10);

/// How long `cluster create`, `cluster join` and `worker join` wait for each step. It covers the start of a
/// service and an election.
pub const SETUP_TIMEOUT: Duration = Duration::from_secs(30);

/// How often `cluster create` checks whether its replica is ready.
pub(crate) const SETUP_POLL_INTERVAL: Duration = Duration::from_millis(500);

/// The default lifetime of managed certificates, as is usual for automatically renewed ones.
pub const CERTIFICATE_LIFETIME: Duration = Duration::from_hours(90 * 24);

/// The shortest lifetime, which leaves several [`CERTIFICATES_POLL_INTERVAL`]s for a renewal.
pub(crate) const CERTIFICATE_LIFETIME_MIN: Duration = Duration::from_mins(1);

/// The longest lifetime. Apple's systems reject server certificates that last more than 825 days.
pub(crate) const CERTIFICATE_LIFETIME_MAX: Duration = Duration::from_hours(366 * 24);

/// How often a replica reads `cluster.peers` and the files of its secrets again.
pub(crate) const PEERS_POLL_INTERVAL: Duration = Duration::from_secs(2);
