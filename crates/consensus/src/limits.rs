//! The limits, timeouts and intervals of this crate, each with its reason.

mod elections;
pub(crate) mod formation;
pub(crate) mod history;
mod notices;
pub(crate) mod output;
mod stored;
mod teams;
mod work;

pub(crate) use teams::{IDLE_TEAM_SAMPLE_ROUNDS, TEAM_EVENTS_BYTES};

use std::time::Duration;

pub(crate) use self::elections::*;
pub(crate) use notices::*;
pub(crate) use work::*;

/// The size of the cache of decoded entries. Replication and apply read recent entries from it instead of
/// from disk.
pub(crate) const CACHE_BYTES_MAX: usize = 4 * 1024 * 1024;

/// The minimum interval between saves of the commit index. Entries committed in this time are quick to
/// replay.
pub(crate) const COMMIT_INDEX_SAVE_INTERVAL: Duration = Duration::from_millis(50);

/// The size limit of the entries in one append message. A follower accepts up to 64 messages before the first
/// one is durable.
pub(crate) const READ_BYTES_MAX: usize = 256 * 1024;

/// The size limit of a finished run's last output lines, which are accepted even on a full disk. It is about
/// the size of a job record.
pub(crate) const FULL_DISK_TAIL_BYTES_MAX: usize = 4 * 1024;

/// The maximum number of entries in one append message.
pub(crate) const ENTRIES_PER_MESSAGE_MAX: u64 = 1_024;

/// How many maximum election timeouts a follower may leave entries unacknowledged before the leader closes
/// its stream and purges the log regardless. This is far longer than a healthy disk needs, and far shorter
/// than it takes the log to fill a disk.
pub(crate) const APPEND_TIMEOUT_FACTOR: u32 = 10;

/// The size limit of a peer message. One entry can be 16 MiB, and may be batched with others.
pub(crate) const MESSAGE_BYTES_MAX: usize = 20 * 1024 * 1024;

/// The total size of the answers to one batch of forwarded proposals, after which large answers are left out. It
/// leaves room in a peer message for the small ones.
pub(crate) const ANSWERS_BYTES_MAX: usize = 16 * 1024 * 1024;
/// The size up to which an answer is never left out. Only commands that are safe to repeat have larger ones.
pub(crate) const SMALL_ANSWER_BYTES_MAX: usize = 4 * 1024;

/// The size limit of a membership, enough for a hundred replicas with the longest host names.
pub(crate) const MEMBERSHIP_BYTES_MAX: usize = 64 * 1024;
/// The size of a member in a membership, without its addresses.
pub(crate) const MEMBER_BYTES: usize = 64;

/// The memory that the indexes of one job take while a checkpoint is verified.
pub(crate) const VERIFIED_JOB_BYTES: u64 = 512;

/// The maximum number of entries applied under one lock, with their history written in one transaction.
pub(crate) const APPLY_BATCH_MAX: usize = 256;

/// The initial capacity of a batch of entries. A busy replica would otherwise grow each one several times.
pub(crate) const APPLY_BATCH_TYPICAL: usize = 64;

/// The size at which an apply batch is closed. Each entry is in memory several times while it is applied.
pub(crate) const APPLY_BATCH_BYTES: usize = 4 * 1024 * 1024;

/// The number of buffered history and audit records that triggers a write. Each transaction copies a
/// path of every tree, which at this size costs a fraction of what the records do.
pub(crate) const HISTORY_BUFFER_MAX: usize = 1_024;

/// The size of buffered records that triggers a write, to bound memory use.
pub(crate) const HISTORY_BUFFER_BYTES_MAX: usize = 512 * 1024;

/// The number of buffered jobs that triggers a write of statistics. A busy action then costs one row for all of them.
pub(crate) const STATS_BUFFER_RUNS_MAX: usize = 4_096;

/// The number of actions and schedules with buffered jobs that triggers such a write, which bounds its duration.
pub(crate) const STATS_BUFFER_SUBJECTS_MAX: usize = 256;

/// The number of hours beyond which a row of statistics is archived. An hourly job rewrites its archive this rarely.
pub(crate) const STATS_CURRENT_HOURS_MAX: usize = 8;

/// The time between two searches for obsolete statistics, each of which reads all current rows.
pub(crate) const STATS_SWEEP_INTERVAL: Duration = Duration::from_hours(24);

/// The size of the rows that one step of that search reads while the applier waits.
pub(crate) const STATS_SWEEP_STEP_BYTES: usize = 256 * 1024;

/// The size of the records at which a page of finished jobs ends early.
pub(crate) const FINISHED_PAGE_BYTES: usize = 4 * 1024 * 1024;

/// The approximate size of each event ring (changes and output). It holds a few minutes of a busy cluster, so
/// a client whose replica died can resume on another one.
pub(crate) const EVENTS_BYTES: usize = 4 * 1024 * 1024;

/// The number of recent entries whose events are kept beyond [`EVENTS_BYTES`], because subscribers may not
/// have read them yet.
pub(crate) const EVENTS_RETAINED_MIN: usize = 1_024;

/// The hard size limit of an event ring: a few batches of maximum-size jobs.
pub(crate) const EVENTS_BYTES_MAX: usize = 16 * 1024 * 1024;

/// The size at which a batch of events is closed, roughly one flow-control window of a client. The applier is
/// blocked while a batch is read.
pub(crate) const EVENTS_BATCH_BYTES_MAX: usize = 64 * 1024;

/// The size at which one read step of a job page ends. The last job may exceed it.
pub(crate) const PAGE_STEP_BYTES: usize = 256 * 1024;

/// The maximum number of retries followed to find a job's latest status. Cron jobs rarely have more.
pub(crate) const RETRIES_FOLLOWED_MAX: usize = 32;

/// The maximum number of gaps in a job's output that one read skips.
pub(crate) const GAPS_PER_READ_MAX: usize = 16;

/// The size limit of the output lines returned by one read.
pub(crate) const LINES_BYTES_MAX: usize = 512 * 1024;

/// The maximum number of live jobs that one page scans under the state lock, which takes a few milliseconds.
pub(crate) const LIST_LIVE_MAX: usize = 20_000;

/// The number of entries that triggers a checkpoint of the longest queue, with one job for each entry.
pub(crate) const CHECKPOINT_ENTRIES: u64 = 500_000;

/// The number of entries retained after a checkpoint. A follower that lags by fewer needs no snapshot.
pub(crate) const ENTRIES_KEPT: u64 = 10_000;

/// The number of purgeable entries to accumulate, so that one write purges many.
pub(crate) const PURGE_ENTRIES_MAX: u64 = 1_024;

/// The maximum number of proposals in one batch to Raft or to the leader.
pub(crate) const FORWARD_BATCH_MAX: usize = 256;

/// The size limit of a proposal batch. A single larger proposal is sent alone.
pub(crate) const FORWARD_BYTES_MAX: usize = 1024 * 1024;

/// The size for which a proposal gets one more request timeout. A timeout aborts the transfer to the leader, so
/// with a fixed one, every attempt at a large proposal would fail on a slow host or link.
pub(crate) const PROPOSAL_MIB_PER_TIMEOUT: u32 = 4;

/// The number of proposal batches in flight, unless one takes longer than [`FORWARD_DELAY_MAX`]: one being
/// written to the disks, and one in transit.
pub(crate) const FORWARD_IN_FLIGHT_TARGET: usize = 2;
/// How often a growing batch yields to other tasks before it is sent. More does not raise the rate of submissions.
pub(crate) const FORWARD_YIELDS_MAX: usize = 3;
/// How long a batch waits behind those in flight. This is far longer than local disks and networks need.
pub(crate) const FORWARD_DELAY_MAX: Duration = Duration::from_millis(10);
/// The hard limit of proposal batches in flight, enough to fill a link with half a second of latency.
pub(crate) const FORWARD_IN_FLIGHT_MAX: usize = 32;

/// The capacity of the proposal queue. Proposers wait when it is full.
pub(crate) const FORWARD_QUEUE_MAX: usize = 4_096;

/// The timeout for connecting to a peer. It allows three round trips, including the TLS handshake, between
/// distant sites.
pub(crate) const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
/// The timeout for the TCP handshake alone. It expires first, so that the error can name a blocked port.
pub(crate) const TCP_TIMEOUT: Duration = Duration::from_millis(950);

/// How often a replica looks for members that have moved. It sends nothing unless one has, or is unreachable.
pub(crate) const ADDRESS_CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// How long a changed address may stay unrecorded without a warning: an election and a few status polls.
pub(crate) const ADDRESS_WARNING_DELAY: Duration = Duration::from_secs(10);
/// The unverified addresses kept for a member: from the configuration, the operator, the member and another peer.
pub(crate) const HINTS_MAX: usize = 4;
/// The size limit of such an address: the longest host name and a port.
pub(crate) const ADDRESS_BYTES_MAX: usize = 260;

/// The timeout for an inbound handshake. The dialing side gives up sooner.
pub(crate) const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);

/// The maximum number of concurrent inbound handshakes; further connections wait to be accepted. Each member
/// opens only a few connections.
pub(crate) const HANDSHAKES_MAX: usize = 256;

/// The backoff after `accept` fails, for example because file descriptors ran out.
pub(crate) const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(100);

/// The minimum interval between log lines for connections rejected for the same reason.
pub(crate) const REFUSAL_LOG_INTERVAL: Duration = Duration::from_mins(1);

/// The maximum number of distinct reasons logged for an unreachable peer until it responds, and for rejected
/// connections in each [`REFUSAL_LOG_INTERVAL`].
pub(crate) const REASONS_MAX: usize = 8;

/// The keepalive interval of outbound connections, which detects silent packet loss. It is also the shortest
/// keepalive timeout.
pub(crate) const PING_INTERVAL: Duration = Duration::from_millis(500);

/// The keepalive interval and timeout of inbound connections. The peer pings much more often, so this only
/// cleans up after a dead peer. It does so well within [`SNAPSHOT_LOCK_TIMEOUT`].
pub(crate) const CALLER_PING_INTERVAL: Duration = Duration::from_secs(4);

/// The timeout for a whole snapshot transfer, enough for a terabyte. A dead peer is detected much sooner.
pub(crate) const SNAPSHOT_TIMEOUT: Duration = Duration::from_hours(6);

/// The timeout for the peer to accept one snapshot frame.
pub(crate) const SNAPSHOT_FRAME_TIMEOUT: Duration = Duration::from_mins(1);

/// The default rate limit for snapshot transfers to one peer. It is half of a 1 Gbit/s link, which leaves the
/// other half for entries and heartbeats.
pub(crate) const SNAPSHOT_BYTES_PER_SECOND: u64 = 64 * 1024 * 1024;

/// The size of the sent frames kept for retransmission. It exceeds what the connection and channel buffer.
pub(crate) const SNAPSHOT_WINDOW_BYTES: usize = 16 * 1024 * 1024;

/// How long both sides keep an interrupted snapshot transfer, which uses disk space on each.
pub(crate) const SNAPSHOT_RESUME_TIMEOUT: Duration = Duration::from_mins(5);

/// How long a snapshot transfer waits for the previous one to end.
pub(crate) const SNAPSHOT_LOCK_TIMEOUT: Duration = Duration::from_secs(10);

/// How soon after applying an entry, which may be a renewal, the leader checks worker leases. Also the
/// ticker's retry interval.
pub(crate) const LEASE_CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// How often the leader checks disconnected runs for an expired `disconnect_timeout`. These timeouts are
/// typically hours long.
pub(crate) const DISCONNECTED_CHECK: Duration = Duration::from_millis(500);

/// How often a follower checks the disconnected runs. It only starts their timers, in case it becomes the
/// leader.
pub(crate) const DISCONNECTED_CHECK_FOLLOWER: Duration = Duration::from_secs(10);

/// Each `disconnect_timeout` is extended by the timeout divided by this value, to allow for clock drift.
pub(crate) const DISCONNECT_MARGIN_DIVISOR: u32 = 10;

/// The maximum number of disconnected runs expired in one batch. Cron ticks are delayed until the batch is
/// done.
pub(crate) const DISCONNECTED_EXPIRIES_MAX: usize = 512;

/// The longest that the leader sleeps between deadline checks, because the wall clock may jump.
pub(crate) const DUE_CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// The retry interval for writes to a full disk.
pub(crate) const DISK_FULL_RETRY_DELAY: Duration = Duration::from_millis(500);

/// The total size of entries that triggers a checkpoint before [`CHECKPOINT_ENTRIES`] does.
pub(crate) const CHECKPOINT_BYTES: u64 = 256 << 20;

/// The approximate size limit of the entries retained after a checkpoint.
pub(crate) const BYTES_KEPT: u64 = 256 << 20;

/// The number of candidate purge points tracked within the retained bytes.
pub(crate) const BYTES_KEPT_STEPS: u64 = 64;

/// The approximate size limit of the entries retained for followers that receive a snapshot: what a busy
/// cluster writes during a large transfer. They are also limited to half of the free disk space.
pub(crate) const RETAINED_BYTES_MAX: u64 = 4 << 30;

/// How long entries are retained for a follower that makes no progress.
pub(crate) const RETENTION_STALL_TIMEOUT: Duration = Duration::from_mins(1);

/// How often a replica checks its disk and purges its log.
pub(crate) const MAINTENANCE_INTERVAL: Duration = Duration::from_millis(500);

/// The minimum interval between leadership transfers caused by a full or slow disk, so that two such replicas
/// do not pass leadership back and forth.
pub(crate) const FULL_HANDOVER_INTERVAL: Duration = Duration::from_secs(10);

/// The initial interval between attempts to fetch missing output from peers.
pub(crate) const REFILL_INTERVAL: Duration = Duration::from_secs(2);

/// The number of incomplete scans after which missing output no longer delays a removal. Lines that no replica has
/// must not keep a member forever, and a peer that was unreachable for a moment gets half a minute.
pub(crate) const REFILL_ATTEMPTS_AWAITED: u32 = 4;

/// The maximum refill interval. The interval doubles after each attempt, because each one scans history.
pub(crate) const REFILL_INTERVAL_MAX: Duration = Duration::from_mins(10);

/// The number of audit records read at a time while building a page.
pub(crate) const AUDIT_PAGE: usize = 1_024;

/// The size limit of the stored records in one audit page. A bulk change lists up to 256 jobs, and a thousand
/// such records would exceed one gRPC message.
pub(crate) const AUDIT_BYTES_MAX: usize = 2 * 1024 * 1024;

/// How long compaction must be idle before a sweep starts.
pub(crate) const SWEEP_QUIET: Duration = Duration::from_secs(2);

/// The longest that a sweep is delayed while compaction keeps running.
pub(crate) const SWEEP_DELAY_MAX: Duration = Duration::from_mins(10);

/// How often a replica sweeps without a trigger, to remove the output of deleted jobs and finish interrupted
/// sweeps.
pub(crate) const SWEEP_INTERVAL: Duration = Duration::from_hours(1);

/// The minimum number of removed records, a few megabytes, that justifies rewriting the state file.
pub(crate) const SHRINK_RECORDS_MIN: u64 = 10_000;

/// The number of jobs read at a time while scanning for missing output.
pub(crate) const REFILL_STEP: usize = 256;

/// The size at which one step of the scan for missing output ends early, since a record can be 4 MiB.
pub(crate) const REFILL_STEP_BYTES: usize = 1024 * 1024;

/// How long a shutdown waits for peer connections to close.
pub(crate) const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(1);

/// How often a shutdown checks whether all tasks have released the storage.
pub(crate) const RELEASE_POLL_INTERVAL: Duration = Duration::from_millis(2);

/// The retry interval for polling peers at startup.
pub(crate) const ADMISSION_RETRY_DELAY: Duration = Duration::from_millis(100);

/// A new replica logs that it is waiting once in this many retries.
pub(crate) const ADMISSION_ATTEMPTS_PER_LOG: u32 = 100;

/// How often a replica with missing entries checks whether it has caught up.
pub(crate) const CATCH_UP_CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// How often the leader checks for members to promote or remove.
pub(crate) const MEMBERSHIP_CHECK_INTERVAL: Duration = Duration::from_millis(200);

/// The maximum lag, in entries, at which a learner is promoted. It catches up before a commit depends on it.
pub(crate) const PROMOTION_LAG_MAX: u64 = 1_000;

/// The timeout for a membership change, which takes two consecutive entries and possibly an election.
pub(crate) const CHANGE_TIMEOUT: Duration = Duration::from_secs(10);

/// How long a new replica keeps trying to join.
pub(crate) const JOIN_TIMEOUT: Duration = Duration::from_secs(30);
/// The retry interval for joining.
pub(crate) const JOIN_RETRY_DELAY: Duration = Duration::from_millis(500);

/// How often a replica checks its managed certificates against cluster time, removals and its peers' keys.
pub(crate) const CERTIFICATES_CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// The pause between two steps of a rotation of the authority, which takes three or four.
pub(crate) const KEYRING_EXCHANGE_INTERVAL: Duration = Duration::from_secs(1);
/// The timeout for one exchange of keyrings, which includes a read barrier and a write to disk.
pub(crate) const KEYRING_EXCHANGE_TIMEOUT: Duration = Duration::from_secs(10);

/// The interval at which a replica checks that it has the key of the stored secrets.
pub(crate) const SECRET_KEY_CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// The timeout for one exchange of that key. A client's request may wait for it.
pub(crate) const SECRET_KEY_EXCHANGE_TIMEOUT: Duration = Duration::from_secs(3);
/// The most attempts to encrypt for the current state, which concurrent changes to secrets can outdate.
pub(crate) const SECRET_ATTEMPTS_MAX: u32 = 8;
/// The attempts of a rotation that wait only for a majority. Later ones make sure that every member pauses its changes.
pub(crate) const ROTATION_QUICK_ATTEMPTS: u32 = 2;
/// The longest time that changes to secrets wait for one attempt of a rotation, whose replica may have died.
pub(crate) const ROTATION_PAUSE_MAX: Duration = Duration::from_secs(8);
/// The interval at which a waiting change checks whether the rotation has finished.
pub(crate) const ROTATION_POLL_INTERVAL: Duration = Duration::from_millis(20);

/// How long a removed replica keeps serving, so that it can answer the request that removed it.
pub(crate) const REMOVED_GRACE: Duration = Duration::from_secs(1);

/// How often a replica polls its peers' clocks. This bounds how long a clock jump can have an effect.
pub(crate) const PEER_POLL_INTERVAL: Duration = Duration::from_secs(2);

/// The poll interval until a majority of clocks is known. Nothing can be proposed before that.
pub(crate) const PEER_POLL_INTERVAL_STARTUP: Duration = Duration::from_millis(100);

/// The timeout for a peer status poll. A reading can be off by half of this, which is within the tolerance.
pub(crate) const PEER_POLL_TIMEOUT: Duration = Duration::from_secs(2);

/// The skew below which two clocks count as equal. It is far larger than the typical NTP error, and too small
/// to matter for a cron.
pub(crate) const CLOCK_TOLERANCE: Duration = Duration::from_secs(1);

/// How far log time may be ahead of cluster time before the status reports it.
pub(crate) const STANDSTILL_REPORT_MIN: Duration = Duration::from_secs(5);

/// The pause between two entries that correct history after a reset of log time, which leaves the disk to other work.
pub(crate) const REDATE_PAUSE: Duration = Duration::from_millis(20);

/// How often the leader checks whether all members support a higher feature level.
pub(crate) const LEVEL_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// The feature level check interval below the floor, where all requests wait for the result.
pub(crate) const FLOOR_CHECK_INTERVAL: Duration = Duration::from_millis(50);

/// The length limit of a peer's version string, which is shown to users.
pub(crate) const VERSION_BYTES_MAX: usize = 64;

/// The maximum number of ticks of one cron in an entry, so that other crons get a turn.
pub(crate) const FIRING_TICKS_MAX: usize = 128;

/// The approximate size limit of the jobs that one entry creates from ticks.
pub(crate) const FIRE_BYTES_MAX: usize = 4 * 1024 * 1024;

/// How long a cron is ignored after this replica fails to parse its schedule.
pub(crate) const SCHEDULE_RETRY_DELAY: Duration = Duration::from_mins(1);

/// The approximate size of the output in one backup block.
pub(crate) const BACKUP_STEP_BYTES: usize = 256 * 1024;

/// How long a backup may look for output before it sends a block anyway. Clients give up after two silent minutes.
pub(crate) const BACKUP_KEEPALIVE_INTERVAL: Duration = Duration::from_secs(1);

/// The number of backup blocks buffered ahead of the client.
pub(crate) const BACKUP_QUEUE_MAX: usize = 2;

/// How long a client may take to accept one backup block. A running backup keeps deleted data on disk.
pub(crate) const BACKUP_SEND_TIMEOUT: Duration = Duration::from_mins(2);

/// The number of failed output fetches after which a backup stops asking peers. While peers are down, each
/// attempt takes a full request timeout.
pub(crate) const BACKUP_FETCHES_FAILED_MAX: usize = 16;

/// The number of log indexes that a restore skips, like [`stint_core::limits::RESTORE_COUNTER_GAP`]. A client
/// that resumes a watch from the old cluster then gets a compaction error instead of unrelated events.
pub(crate) const INDEXES_SKIPPED: u64 = stint_core::limits::RESTORE_COUNTER_GAP;

/// The amount of output that a restore writes at a time. An older backup costs one open of each day for so much.
pub(crate) const RESTORED_OUTPUT_BYTES_MAX: usize = 16 * 1024 * 1024;

/// The size of the entries read at a time while scanning a whole log.
pub(crate) const EXAMINE_BYTES: usize = 4 * 1024 * 1024;

/// How long an append may wait for the disk before the leader transfers leadership. This is far longer than a
/// busy disk needs, and short enough for clients to reach the next leader within the same request.
pub(crate) const DISK_SLOW: Duration = Duration::from_secs(2);

/// A disk is reported as nearly full when free space is below both this size and [`DISK_LOW_PERCENT`]. The
/// percentage alone would warn too early on large disks, and the size alone always on small ones.
pub(crate) const DISK_LOW_BYTES: u64 = 10 << 30;
/// See [`DISK_LOW_BYTES`].
pub(crate) const DISK_LOW_PERCENT: u64 = 10;

/// The percentage of the memory limit at which a replica warns.
pub(crate) const MEMORY_WARN_PERCENT: u64 = 60;
/// The percentage of the memory limit at which new work from clients is rejected. The rest is headroom for
/// existing jobs, for snapshots, and for memory that the allocator cannot release.
pub(crate) const MEMORY_FULL_PERCENT: u64 = 75;
/// The percentage of the memory limit at which cron ticks are delayed too.
pub(crate) const MEMORY_CRITICAL_PERCENT: u64 = 85;

/// The size of a submission's defaults from which it reserves memory. The headroom covers smaller ones.
pub(crate) const RESERVED_DEFAULTS_BYTES_MIN: u64 = 1 << 20;
/// The memory that defaults need, as a percentage of their size. It includes the allocator's rounding and a checkpoint.
pub(crate) const DEFAULTS_MEMORY_PERCENT: u64 = 150;

/// How long a memory usage reading is cached. Each reading opens files, and jobs arrive at only a few
/// megabytes per second.
pub(crate) const MEMORY_SAMPLE_INTERVAL: Duration = Duration::from_millis(100);

/// How long a measurement of a team's storage is reused. Taking one reads a row for each of its actions.
pub(crate) const STORAGE_SAMPLE_INTERVAL: Duration = Duration::from_secs(1);

/// The part of a team's storage quota above which its output is dropped, so that its jobs can go on for a while.
pub(crate) const STORAGE_OUTPUT_PERCENT: u64 = 80;

/// The part of a team's storage or memory quota above which it is warned, before it loses output or ticks.
pub(crate) const QUOTA_WARNING_PERCENT: u64 = 70;

/// How often a replica measures its disk usage.
pub(crate) const DISK_USAGE_INTERVAL: Duration = Duration::from_secs(10);

/// How long a replica that was asked for a snapshot may take to write a recent enough checkpoint. It allows
/// for the largest state on a slow disk.
pub(crate) const RECOVER_CHECKPOINT_TIMEOUT: Duration = Duration::from_mins(1);
/// How often a replica that was asked for a snapshot checks whether its checkpoint is ready.
pub(crate) const RECOVER_POLL_INTERVAL: Duration = Duration::from_millis(100);
/// How often a replica refreshes the condition that it reports to peers. Real problems last longer than this.
pub(crate) const HEALTH_CHECK_INTERVAL: Duration = Duration::from_secs(2);
/// The maximum number of warnings sent to or accepted from a peer. The replica's log has the rest.
pub(crate) const WARNINGS_MAX: usize = 8;
/// The length limit of one warning.
pub(crate) const WARNING_BYTES_MAX: usize = 2_048;
/// The length limit of a time zone database version, such as `2026a`.
pub(crate) const RULES_BYTES_MAX: usize = 16;

/// The size after which a page of gathered results ends. One more result, even with every byte escaped, keeps the page
/// under 1 MiB.
pub(crate) const GATHERED_PAGE_BYTES: usize = 512 * 1024;

/// The shortest time between two checks for a backfill that needs ticks. It keeps the check off the path of each
/// entry.
pub(crate) const BACKFILL_CHECK_PAUSE: Duration = Duration::from_millis(50);

/// How long the leader waits after it failed to extend a backfill.
pub(crate) const BACKFILL_RETRY_DELAY: Duration = Duration::from_secs(1);

/// The history keys read at a time while looking for the jobs of ticks. A small step wastes little on the action's
/// other jobs.
pub(crate) const BACKFILL_KEYS_STEP: usize = 32;

/// The pause between two rounds in which the leader checks `wait_for` steps, and one team's awaited days in each.
pub(crate) const WAIT_CHECK_PAUSE: Duration = Duration::from_millis(500);
pub(crate) const WAITS_PER_ROUND_MAX: usize = 64;

/// The most ticks that one such check looks up at once, and the most other jobs that it reads.
pub(crate) const WAIT_JOBS_MAX: usize = 256;

/// The longest time that a compaction step waits for other steps. It is well below the timeout of a remote worker's
/// call, so that the steps which wait still have a caller.
pub(crate) const COMPACTION_WAIT_MAX: Duration = Duration::from_secs(5);
