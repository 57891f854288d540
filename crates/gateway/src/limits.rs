//! The gateway's limits and the reasons for them. Configurable limits are in [`crate::Config`] and have their
//! defaults here.

use std::num::NonZeroU32;
use std::time::Duration;

use stint_core::Span;

mod failures;
mod grpc;
mod runs;
mod stalled;
mod waits;

pub(crate) use {failures::*, grpc::*, runs::*, stalled::*, waits::*};

/// The maximum number of jobs in a page, which is typically about a megabyte of JSON.
pub(crate) const PAGE_MAX: u64 = 1_000;

/// The maximum `start` offset of a list. Skipped jobs are scanned and their ids held in memory, about 32 MB
/// at this limit. To reach older jobs, filter by action or worker.
pub(crate) const START_MAX: u64 = 1_000_000;

/// The size at which a chunk of a streamed JSON list is sent. Pages with large parameters need several.
pub(crate) const CHUNK_BYTES_MIN: usize = 64 * 1024;

/// The default page size of the v0 API.
pub(crate) const PAGE_DEFAULT: u64 = 10;

/// The minimum length of a job id prefix. Shorter ones would quickly become ambiguous.
pub(crate) const ID_DIGITS_MIN: usize = 4;

/// The maximum size of a JSON body. Escapes can triple the size of an application's payload.
pub(crate) const BODY_BYTES_MAX: usize = GRPC_MESSAGE_BYTES_MAX;

/// How much beyond [`BODY_BYTES_MAX`] is read and discarded before the error is sent. Closing a connection
/// while the client is still writing can lose the response (RFC 9112, 9.6).
pub(crate) const BODY_DRAINED_BYTES_MAX: usize = 4 * 1024 * 1024;

/// Bodies above this size count as large, and only a few are admitted at a time.
pub(crate) const SMALL_BODY_BYTES_MAX: usize = 64 * 1024;

/// The maximum number of concurrent large bodies: 256 MiB at gRPC's 4 MiB per message.
pub(crate) const LARGE_BODIES_MAX: usize = 64;

/// One client's share of the large bodies. Parsing a megabyte of JSON delays others by milliseconds.
pub(crate) const LARGE_BODIES_PER_CLIENT_MAX: usize = 16;

/// The number of unknown fields that are checked for typos. Handwritten requests have few.
pub(crate) const UNKNOWN_FIELDS_MAX: usize = 64;

/// The maximum nesting of a JSON body. The parser is recursive, and valid requests nest three levels.
pub(crate) const JSON_DEPTH_MAX: usize = 64;

/// The maximum size of a gRPC message, before and after decompression. This is the default of most gRPC
/// implementations.
pub(crate) const GRPC_MESSAGE_BYTES_MAX: usize = 4 * 1024 * 1024;

/// The maximum size of a declarations request, which only administrators can send. A file with 10,000 actions
/// and 50,000 schedules has 11 MB.
pub(crate) const DECLARATIONS_BYTES_MAX: usize = 16 * 1024 * 1024;

/// The largest batch that is validated without first moving the thread's other tasks elsewhere.
pub(crate) const SMALL_BATCH_MAX: usize = 256;

/// The number of watch messages written at a time. One log entry can produce tens of thousands.
pub(crate) const WATCH_STEP: usize = 256;

/// The number of workers listed for an action; the rest are only counted. A thousand actions can have a
/// thousand workers each.
pub(crate) const ACTION_WORKERS_SHOWN: usize = 100;

/// The number of actions or queues read under one state lock, which takes about a millisecond.
pub(crate) const NAMES_STEP: usize = 1_000;

/// The number of workers whose scan costs as much as reading one more action.
pub(crate) const WORKERS_PER_NAME: usize = 16;

/// How often applying declarations is attempted when concurrent changes invalidate the plan.
pub(crate) const DECLARE_TRIES_MAX: u32 = 8;

/// The most passes over the sets of one file. Each resolves one more level of references between them.
pub(crate) const SET_PASSES_MAX: usize = 16;

/// How far ahead the ticks of a changed cron are listed, so that the list is still complete when the
/// declarations commit. That takes longer than changing a single cron.
pub(crate) const DECLARE_AHEAD: Span = Span::from_ms(60_000);

/// The maximum size of the differences in a response, more than anyone reviews.
pub(crate) const DIFFERENCES_BYTES_MAX: usize = 1024 * 1024;

/// The maximum size of the error for an invalid file. gRPC sends it in headers at 2.5 times this size, and
/// clients accept 16 KiB of headers.
pub(crate) const PROBLEMS_BYTES_MAX: usize = 4 * 1024;

/// The maximum size of a gRPC status in the headers. With the other headers, it stays within the 16 KiB that clients
/// accept.
pub(crate) const STATUS_BYTES_MAX: usize = 15 * 1024;

/// The maximum length of one problem in the error for an invalid file.
pub(crate) const PROBLEM_CHARS_MAX: usize = 500;

/// The maximum size of the list in one gRPC response. The margin below [`GRPC_MESSAGE_BYTES_MAX`] covers the
/// other fields.
pub(crate) const GRPC_LIST_BYTES_MAX: usize = GRPC_MESSAGE_BYTES_MAX - 1024;

/// The maximum size of all names and values in a submission. The state machine would refuse a larger one
/// only after it had been replicated.
pub(crate) const SUBMISSION_BYTES_MAX: usize = stint_core::limits::LARGE_PARAMETER_BYTES_MAX;

/// The maximum `jobHistoryToKeep`. v0 clients store it as a signed 64-bit integer.
pub(crate) const HISTORY_TO_KEEP_MAX: u64 = i64::MAX.unsigned_abs();

/// The maximum length of client input that an error message quotes.
pub(crate) const SHOWN_BYTES_MAX: usize = 64;

/// The number of output lines fetched and sent at a time.
pub(crate) const LOG_PAGE_LINES_MAX: usize = 1_000;

/// The maximum length of a client's request id. Longer ones are replaced.
pub(crate) const REQUEST_ID_BYTES_MAX: usize = 64;

/// The length of a request's method or path in a log line.
pub(crate) const LOGGED_BYTES_MAX: usize = 512;

/// The maximum length of an idempotency key. It matches other services, so existing clients' keys fit.
pub(crate) const IDEMPOTENCY_KEY_BYTES_MAX: usize = 255;

/// The maximum size of a request line and its headers.
pub(crate) const HEAD_BYTES_MAX: usize = 32 * 1024;

/// The maximum number of concurrent requests on an HTTP/2 connection. Clients silently queue further ones.
pub(crate) const STREAMS_PER_CONNECTION_MAX: u32 = 256;

/// The maximum number of log streams and watches on a connection. Half of the streams stay free, so that
/// excess requests get an error instead of being queued.
pub(crate) const FOLLOWERS_PER_CONNECTION_MAX: usize = 128;

/// The default age at which an HTTP/2 client is asked to reconnect, plus up to 25% jitter. This rebalances
/// load after a rolling restart, and the occasional handshake is negligible.
pub(crate) const CONNECTION_AGE: Duration = Duration::from_mins(10);

/// During shutdown, how often a connection is checked for having only worker streams left.
pub(crate) const SHUTDOWN_POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The number of worker connections that do not count as client connections: two per worker, to cover a
/// reconnect.
pub(crate) const WORKER_CONNECTIONS_MAX: usize = 2 * stint_core::limits::WORKERS_MAX;

/// The open file limit that a replica requests: all client and worker connections, plus 4,096 for storage and
/// runs.
pub(crate) const OPEN_FILES: u64 = 16_384;

/// A write below this size yields first, so that other ready responses can be sent with it.
pub(crate) const COALESCE_BYTES_MAX: usize = 4 * 1024;

/// The HTTP/2 flow control window of a stream.
pub(crate) const STREAM_WINDOW_BYTES: u32 = 256 * 1024;
/// The HTTP/2 flow control window of a connection.
pub(crate) const CONNECTION_WINDOW_BYTES: u32 = 1024 * 1024;

/// The maximum response data buffered for one slow HTTP/2 stream.
pub(crate) const SEND_BUFFER_BYTES_MAX: usize = 256 * 1024;

/// The interval of HTTP/2 pings and TCP keepalives on an idle connection.
pub(crate) const PING_INTERVAL: Duration = Duration::from_secs(30);

/// The timeout for the reply to a ping.
pub(crate) const PING_TIMEOUT: Duration = Duration::from_secs(20);

/// The default timeout for a TLS handshake, from the moment the connection is accepted.
pub(crate) const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);

/// The default timeout from a request's first byte to the end of its headers.
pub(crate) const HEAD_TIMEOUT: Duration = Duration::from_secs(10);

/// The default timeout from a request's headers to the end of its body.
pub(crate) const BODY_TIMEOUT: Duration = Duration::from_secs(30);

/// The default idle timeout. Go's client closes idle connections after 90 s. Waiting longer avoids closing
/// one just as the client reuses it.
pub(crate) const IDLE_TIMEOUT: Duration = Duration::from_mins(2);

/// The default timeout for a write that blocks because the client is not reading.
pub(crate) const WRITE_TIMEOUT: Duration = Duration::from_secs(30);

/// The default time that active requests get at shutdown. It exceeds the proposal timeout.
pub(crate) const SHUTDOWN_GRACE: Duration = Duration::from_secs(8);

/// The default connection limit. Each connection takes a file descriptor and a few kilobytes.
pub(crate) const CONNECTIONS_MAX: usize = 4_096;

/// The default connection limit per address or IPv6 /64 network. At half of the total, one address cannot
/// take all, and a load balancer still has enough for [`REQUESTS_AT_ONCE`].
pub(crate) const CONNECTIONS_PER_ADDRESS: NonZeroU32 = nonzero(2_048);

/// The minimum interval between log messages about refused connections.
pub(crate) const REFUSAL_LOG_INTERVAL: Duration = Duration::from_mins(1);

/// The default limit on concurrent requests across all connections.
pub(crate) const REQUESTS_MAX: usize = 4_096;

/// The default limit on concurrent log streams, watches and waits, which take about 60 MB when idle.
pub(crate) const FOLLOWERS_MAX: usize = 2_048;

/// One client may use at most the follower limit divided by this.
pub(crate) const FOLLOWERS_CLIENT_DIVISOR: usize = 2;

/// The longest `wait` of a request. A client that has vanished holds its permits for this long.
pub(crate) const WAIT_MAX: Duration = Duration::from_mins(5);

/// The maximum number of ids in one `WaitJobs`, which is the size of a batch.
pub(crate) const WAIT_IDS_MAX: usize = stint_core::limits::BATCH_MAX;

/// The maximum number of changes in one message of `StreamWaits`. They fit in a small body, which needs no page slot.
pub(crate) const WAIT_CHANGES_MAX: usize = 1_000;

/// The maximum number of ids in all open waits of a replica, which take about 100 MB. One client may use half.
pub(crate) const AWAITED_JOBS_MAX: usize = 500_000;

/// The number of jobs that a wait reads in one call slot, and so the most in one message.
pub(crate) const WAIT_STEP: usize = 256;

/// The size of parameters and results at which a wait sends its message, far below gRPC's usual limit of 4 MiB.
pub(crate) const WAIT_MESSAGE_BYTES: usize = 256 * 1024;

/// The number of a wait's ids that are authorized concurrently.
pub(crate) const WAIT_AUTHORIZED_AT_ONCE: usize = 64;

/// The default number of concurrent writes and single-record reads. It is high enough for large group commits
/// even with 10 ms of disk or network latency, and low enough that a waiting request soon gets a slot.
pub(crate) const CALLS_AT_ONCE: usize = 128;

/// The number of page slots per CPU. Building pages and parsing large bodies is CPU-bound, so more would only
/// slow everything down. One extra slot is reserved for other clients when one client uses all it may.
pub(crate) const PAGES_PER_PROCESSOR: usize = 1;

/// How long a request waits for a slot. Without a leader each slot is held for the full proposal timeout, and
/// an error is then more useful than waiting.
pub(crate) const SLOT_WAIT_MAX: Duration = Duration::from_secs(10);

/// The default rate limit per client. A replica serves a few tens of thousands of requests a second at best,
/// so load tests are not throttled, while a runaway loop cannot delay others for long.
pub(crate) const REQUESTS_PER_SECOND: NonZeroU32 = nonzero(20_000);

/// The rate limit cost of starting a log stream or watch, whose first batch has many messages. With
/// [`BURST_SECONDS`], a client can still open all its streams at once, as it does after a failover.
pub(crate) const FOLLOW_COST: u32 = 16;

/// The average delay before a 429 response. It limits a client that ignores [`RETRY_AFTER`] to a few retries
/// a second for each of its concurrent requests.
pub(crate) const REFUSAL_DELAY: Duration = Duration::from_millis(250);

/// The average delay before a 429 response to a large body, equal to [`RETRY_AFTER`]. Receiving even part of
/// such a body costs as much as many requests.
pub(crate) const LARGE_REFUSAL_DELAY: Duration = Duration::from_secs(1);

/// The burst size of the rate limit, in seconds of requests. Clients accumulate about this much during an
/// election.
pub(crate) const BURST_SECONDS: u32 = 2;

/// The default limit on concurrent requests per client. It is half of [`REQUESTS_MAX`], so one client cannot
/// take all. It is twice a client's share of [`FOLLOWERS_MAX`], so a client with all its streams open can
/// still make other requests.
pub(crate) const REQUESTS_AT_ONCE: NonZeroU32 = nonzero(2_048);

/// The number of clients that the rate limiter tracks, about 4 MB. It is four times [`REQUESTS_MAX`], so
/// there is always an idle client to evict.
pub(crate) const TRACKED_CLIENTS_MAX: usize = 16_384;

/// How often the token of an idle stream is revalidated. It is also checked before each message.
pub(crate) const TOKEN_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// The most jobs that are read to find a team's own among the matches of an id prefix.
pub(crate) const PREFIX_MATCHES_MAX: usize = 64;

/// How often a watch gets a bookmark, even without events. This bounds how much a resumed watch replays, and
/// how long a dead connection goes unnoticed.
pub(crate) const BOOKMARK_INTERVAL: Duration = Duration::from_secs(10);

/// The heartbeat interval of server-sent events. Most proxies close a connection after a minute of silence.
pub(crate) const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(15);

/// The first pause between the checks for a run token that its worker has yet to register: about one commit.
pub(crate) const RUN_TOKEN_PAUSE_MIN: Duration = Duration::from_millis(1);

/// How long a request with an unknown token waits for this replica to catch up. The token may have just been
/// created through another replica.
pub(crate) const UNKNOWN_TOKEN_WAIT: Duration = Duration::from_secs(1);

/// The lifetime of a browser session, a working day. It ends earlier if the token does.
pub(crate) const SESSION_AGE: Duration = Duration::from_hours(12);

/// The length of the path that a sign-in returns to. It is kept in a cookie, and browsers drop those over 4 KiB.
pub(crate) const SIGN_IN_NEXT_BYTES_MAX: usize = 2 * 1024;

/// The refused tokens or sign-ins of each kind that a replica audits in an hour. They need no rights, and each is a commit.
pub(crate) const REFUSALS_AUDITED_PER_HOUR: usize = 60;

/// The number of reports that a replica keeps for `stint sso check`, which fetches its own within seconds.
pub(crate) const SIGN_IN_REPORTS_MAX: usize = 16;

/// The maximum size of the sign-in form, which holds a token and the page to return to.
pub(crate) const FORM_BYTES_MAX: usize = 16 * 1024;

/// How long a browser may cache a CORS preflight, and thus how long a change to the allowed origins takes to
/// apply.
pub(crate) const PREFLIGHT_AGE: Duration = Duration::from_mins(10);

/// The retry delay suggested when there is no leader or a limit is reached. An election takes about a second.
pub(crate) const RETRY_AFTER: Duration = Duration::from_secs(1);

/// The maximum size of a compiled parameter pattern. Workers do not declare larger ones.
pub(crate) const PATTERN_PROGRAM_BYTES_MAX: usize = 256 * 1024;

/// How often the gRPC health service polls readiness while it has watchers.
pub(crate) const HEALTH_INTERVAL: Duration = Duration::from_millis(250);

/// The pause after a failed `accept`, which may mean that file descriptors have run out.
pub(crate) const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// Returns the default number of page slots.
pub(crate) fn pages_at_once() -> usize {
    let processors = std::thread::available_parallelism().map_or(1, std::num::NonZeroUsize::get);
    processors * PAGES_PER_PROCESSOR + 1
}

/// Creates a `NonZeroU32` in a constant, where zero is a compile error.
const fn nonzero(number: u32) -> NonZeroU32 {
    NonZeroU32::new(number).expect("the number is not zero")
}

/// Converts a client's `limit` to a number of items. 0 means all.
pub(crate) fn listed(limit: u64) -> usize {
    if limit == 0 { usize::MAX } else { usize::try_from(limit).unwrap_or(usize::MAX) }
}

/// The default number of ticks in a schedule preview.
pub(crate) const PREVIEW_DEFAULT: u64 = 10;

/// The maximum number of ticks in a schedule preview, which takes a few milliseconds.
pub(crate) const PREVIEW_MAX: u64 = 1_000;

/// How often deleting or replacing a cron is attempted while its undecided ticks keep changing. Each attempt
/// already includes the ticks of the next minute.
pub(crate) const UNDECIDED_TRIES_MAX: u32 = 4;

/// How often a reset of log time is planned, if log time or a cron keeps changing before it is applied.
pub(crate) const RESET_TIME_TRIES_MAX: usize = 6;

/// The pause between those tries. Together they outlast the two seconds in which a leader notices corrected clocks.
pub(crate) const RESET_TIME_RETRY_DELAY: Duration = Duration::from_millis(500);

/// The most crons that the response to a reset of log time lists.
pub(crate) const EARLY_CRONS_LISTED_MAX: usize = 1_000;
/// The number of actions with their own metric label; the rest share `other`. Each adds about fifty series,
/// which cost storage in Prometheus.
pub(crate) const METRICS_ACTIONS_MAX: usize = 100;

/// How long the statistics wait for the job counts. Without a leader they are returned without counts.
pub(crate) const METRICS_COUNT_TIMEOUT: Duration = Duration::from_secs(1);

/// The length of one statistics interval.
pub(crate) const SAMPLE_INTERVAL: Duration = Duration::from_secs(30);
/// The number of intervals that a replica keeps: a day, in at most 1 MB, and as much for each busy team.
pub(crate) const SAMPLES_MAX: usize = 2_880;

/// The number of attempts included in a job's record. `/jobs/{id}/attempts` has more.
pub(crate) const ATTEMPTS_SHOWN: usize = 16;

/// The number of concurrent backups per replica. Each reads the whole database, and keeps space that is freed
/// meanwhile from being reused.
pub(crate) const BACKUPS_MAX: usize = 1;

/// The time after its tick at which a scheduled backup without a `deadline` is overdue.
pub(crate) const BACKUP_OVERDUE_AFTER: Span = Span::from_ms(3_600_000);

/// The default lifetime of an invitation, long enough to set up a host.
pub(crate) const INVITATION_DEFAULT: Span = Span::from_ms(60 * 60 * 1_000);

/// The maximum length of the `text` filter.
pub(crate) const TEXT_BYTES_MAX: usize = 256;

/// How long one bulk request works before it returns a cursor.
pub(crate) const BULK_TIME: Duration = Duration::from_secs(5);

/// The maximum size of the jobs in one log entry of a bulk retry. A few such entries can be in flight.
pub(crate) const BULK_BYTES_MAX: usize = 1024 * 1024;

/// An upper estimate of a job's size in a log entry, excluding its parameters.
pub(crate) const BULK_JOB_BYTES: usize = 512;

/// The number of job ids in a bulk response.
pub(crate) const BULK_IDS_SHOWN: usize = 20;

/// The follower lag, in entries, that triggers a warning. Far fewer are in flight under any load, and the log
/// does not retain more for long.
pub(crate) const LAG_WARNING_THRESHOLD: u64 = 10_000;

/// How long a member may remain a learner before a warning. In a small cluster, catching up takes seconds.
pub(crate) const LEARNER_WARNING_DELAY: Duration = Duration::from_mins(1);

/// The budget of action-worker comparisons for finding actions that no worker offers. With 1,000 workers, the
/// first 100 such actions are reported.
pub(crate) const OFFERS_COMPARED_MAX: usize = 100_000;

/// The number of workers with the same problem that get separate warnings, each a banner in the web UI. More
/// share one warning.
pub(crate) const WORKERS_WARNED_MAX: usize = 3;

/// The number of capacity names with metrics. Each worker can introduce its own names.
pub(crate) const METRICS_CAPACITIES_MAX: usize = 100;

/// The number of warnings of one kind. The rest are only counted.
pub(crate) const WARNINGS_PER_KIND_MAX: usize = 8;

/// The number of job shapes that are checked for stuck jobs, which takes milliseconds with many workers.
pub(crate) const SHAPES_SCANNED_MAX: usize = 1_000;

/// The number of attention items of one kind, more than an operator works through. The rest are only counted.
pub(crate) const ATTENTION_PER_KIND_MAX: usize = 50;

/// How long a failed job without a schedule stays in the attention list. There may be no next run to clear
/// it.
pub(crate) const FAILED_SHOWN_FOR: Span = Span::from_ms(24 * 3_600_000);

/// The number of late and slow jobs counted under one state lock, which takes a few milliseconds.
pub(crate) const OVERDUE_SCANNED_MAX: usize = 10_000;

/// The maximum quoted length of a worker's reason for rejecting an action, about two sentences.
pub(crate) const REFUSAL_SHOWN_BYTES_MAX: usize = 512;

/// The number of notifications listed for one job: enough for a few events and notifiers, with retries.
pub(crate) const NOTIFICATIONS_SHOWN: usize = 100;

/// The maximum body size read at a check URL. Only the end is kept, so this limits time rather than memory.
pub(crate) const PING_BODY_BYTES_MAX: usize = 64 << 20;

/// The number of healthy subjects of each kind (schedules, checks, actions) with metrics. Each has up to
/// three series.
pub(crate) const METRICS_HEALTHY_MAX: usize = 500;

/// The number of actions, and of schedules, with gauges of their recent runs. Each costs a scrape one row from disk.
pub(crate) const METRICS_RECENT_MAX: usize = 200;

/// The number of actions, and of crons, whose last runs one request can read. It covers one page of a list.
pub(crate) const SUMMARIES_MAX: usize = 200;

/// The number of finished jobs on one page of the timeline, and of running jobs on the first.
pub(crate) const TIMELINE_JOBS_MAX: usize = 2_000;

/// The default span of the timeline: one day.
pub(crate) const TIMELINE_DEFAULT_MS: u64 = 86_400_000;

/// The number of recent log lines kept for diagnostics.
pub(crate) const LOG_LINES_KEPT: usize = 2_000;
/// The maximum total size of those lines, which must fit into a gRPC message.
pub(crate) const LOG_BYTES_KEPT: usize = 512 * 1024;

/// The maximum length of one of those lines.
pub(crate) const LOG_LINE_BYTES_MAX: usize = 4 * 1024;

/// The maximum size of one text field in the diagnostics. With all labeled actions active, the metrics take
/// half of this.
pub(crate) const PAGE_TEXT_BYTES_MAX: usize = 1024 * 1024;

/// The maximum size read from one `/proc` file for diagnostics.
pub(crate) const HOST_FILE_BYTES_MAX: u64 = 16 * 1024;

/// The number of threads listed in the diagnostics.
pub(crate) const THREADS_SHOWN: usize = 256;

/// A worker that has been saturated for this long is listed as needing attention. Shorter bursts are normal.
pub(crate) const SATURATED_LISTED_AFTER: Span = Span::from_ms(15_000);

/// How long `apply` waits for workers to accept or refuse the new definitions. They normally take milliseconds.
pub(crate) const REFUSALS_WAIT_MAX: Duration = Duration::from_secs(1);

/// The pause between two checks during that wait.
pub(crate) const REFUSALS_POLL_PAUSE: Duration = Duration::from_millis(10);

/// Refused actions that one `apply` names. The others are counted.
pub(crate) const REFUSALS_WARNED_MAX: usize = 20;

/// Declared actions that a list of workers names for each worker. A cluster can have 10,000.
pub(crate) const WORKER_ACTIONS_LISTED_MAX: usize = 32;

/// The last second that `google.protobuf.Timestamp` allows: the end of the year 9999.
pub(crate) const LAST_SECOND: i64 = 253_402_300_799;

/// How often a submission with `after` is proposed. Each further try means that a predecessor has just finished.
pub(crate) const AFTER_TRIES_MAX: usize = 64;

/// The steps that an error message lists, so that it stays short.
pub(crate) const STEPS_NAMED_MAX: usize = 8;
