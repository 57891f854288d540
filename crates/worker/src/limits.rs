//! The worker's limits and timeouts, each with its reason.

use std::time::Duration;

mod calls;
mod code;
pub(crate) mod disk;
mod shared;

pub(crate) use calls::*;
pub(crate) use code::*;
pub(crate) use shared::*;

/// The default limit on concurrent runs: enough for jobs that wait for the network, and within a small host's
/// limits on processes and descriptors.
pub(crate) const RUNS_MAX_DEFAULT: usize = 256;

/// The highest configurable limit on runs. Each takes three file descriptors and a task.
pub(crate) const RUNS_MAX_LIMIT: usize = 16_384;

/// The default lease TTL. A lost worker is detected after this time, and a leader election takes a tenth of
/// it.
pub(crate) const TTL_DEFAULT: Duration = Duration::from_secs(10);

/// The divisor for the safety margin. Runs are killed this fraction of the TTL before the lease expires (1 s
/// of 10 s), to allow for kill latency and clock drift.
pub(crate) const LEASE_MARGIN_DIVISOR: u32 = 10;

/// The number of renewals per TTL, chosen so that one lost renewal is harmless.
pub(crate) const RENEWALS_PER_LEASE: u32 = 3;

/// The divisor for the retry delay. A failed renewal is retried after this fraction of the TTL (0.5 s of 10
/// s), which is prompt but does not flood a struggling cluster.
pub(crate) const RENEWAL_TRIES_PER_LEASE: u32 = 20;

/// How long a planned stop waits for running jobs. The stop timeouts in `deploy` allow for it.
pub(crate) const FINISH_LIMIT_DEFAULT: Duration = Duration::from_mins(5);

/// How long running jobs get to exit at shutdown, by default.
pub(crate) const DRAIN_LIMIT_DEFAULT: Duration = Duration::from_secs(30);

/// The default time from SIGTERM to SIGKILL, the same as for `docker stop`.
pub(crate) const STOP_TIMEOUT_DEFAULT: Duration = Duration::from_secs(10);

/// The `PATH` of a job whose action sets none.
pub(crate) const PATH_DEFAULT: &str = "/usr/local/bin:/usr/bin:/bin";

/// The maximum number of output lines per proposal. It bounds batches of short lines.
pub(crate) const BATCH_LINES_MAX: usize = 1_024;

/// The maximum output bytes per proposal, unless its first line is longer. A chatty job cannot flood the log.
pub(crate) const BATCH_BYTES_MAX: usize = 64 * 1024;

/// How long a partial batch waits for more lines. The output of a job that ends in this time needs no entry of its own.
pub(crate) const BATCH_DELAY: Duration = Duration::from_millis(50);

/// The total size of the batches that a worker's runs have in flight besides the first of each. It is below the
/// worker's limit, so that one flood leaves room for the lines of other jobs.
pub(crate) const PIPELINE_BYTES_MAX: usize = 224 * 1024;

/// The minimum size that a compressed batch counts as. This bounds the memory for lines that compress very well.
pub(crate) const CHUNK_WEIGHT_BYTES_MIN: usize = 8 * 1024;

/// The size limit of the last lines that accompany a result, after compression. Replicas accept as much on a full disk.
pub(crate) const LAST_LINES_BYTES_MAX: usize = 4 * 1024;

/// A run with a `disconnect_timeout` spools its output once a batch has been in flight for this long.
pub(crate) const SPOOL_AFTER: Duration = Duration::from_secs(1);

/// A full spool drops lines only after this long, so that an election or a slow disk loses no output.
pub(crate) const SPOOL_DROP_AFTER: Duration = Duration::from_secs(5);

/// The memory limit for one run's spool: about 100,000 lines of ordinary length.
pub(crate) const SPOOL_BYTES_MAX: usize = 16 * 1024 * 1024;

/// The memory limit for all of a worker's spools, so that an outage cannot exhaust the host's memory.
pub(crate) const SPOOLS_BYTES_MAX: usize = 128 * 1024 * 1024;

/// A spool grows by this much at a time.
pub(crate) const SPOOL_STEP_BYTES: usize = 256 * 1024;

/// Memory that a buffered line takes in addition to its text.
pub(crate) const LINE_OVERHEAD_BYTES: usize = 64;

/// The buffer size for one read from a pipe.
pub(crate) const READ_BYTES: usize = 8 * 1024;

/// The maximum number of bytes to read from a pipe after the run has ended. This is the largest pipe
/// capacity, and keeps an escaped process from making the worker read forever.
pub(crate) const PIPE_BYTES_MAX: usize = 1024 * 1024;

/// The minimum pause between compaction steps.
pub(crate) const COMPACTION_PAUSE_MIN: Duration = Duration::from_millis(5);

/// On a busy cluster no compaction step is empty, so a compaction also ends after this many steps that were not full,
/// if they took this long in all. One is not enough: removing a workflow run releases its steps, and the run that it
/// resumed, for the next step.
pub(crate) const COMPACTION_TAIL_STEPS: u32 = 3;
pub(crate) const COMPACTION_TAIL_TIME: Duration = Duration::from_secs(2);

/// How long a full disk may refuse the output of a finished run before the job ends with only its last lines. A
/// leader with a full disk hands over sooner if another replica has free space.
pub(crate) const FULL_DISK_GRACE: Duration = Duration::from_secs(5);

/// The size of the output tail that is kept on a full disk, counting [`LINE_OVERHEAD_BYTES`] per line.
/// Replicas accept 4 KiB on a full disk.
pub(crate) const FULL_DISK_TAIL_BYTES: usize = 3 * 1024;

/// How long a job under a rate may wait for its process without asking the cluster again. A commit varies as much.
pub(crate) const RATED_START_DELAY_MAX: Duration = Duration::from_millis(50);

/// The pause before retrying a failed append of output.
pub(crate) const APPEND_RETRY_PAUSE: Duration = Duration::from_millis(200);

/// The default timeout of a webhook.
pub(crate) const WEBHOOK_TIMEOUT_DEFAULT: Duration = Duration::from_secs(30);

/// The maximum webhook timeout. A slower receiver should respond first and do its work afterwards.
pub(crate) const WEBHOOK_TIMEOUT_MAX: Duration = Duration::from_mins(10);

/// The maximum URL length, in line with what servers accept.
pub(crate) const WEBHOOK_URL_BYTES_MAX: usize = 4_096;

/// How long a webhook waits for one address to connect before it tries the next in parallel. The kernel
/// retransmits a lost SYN after this time.
pub(crate) const WEBHOOK_NEXT_ADDRESS_AFTER: Duration = Duration::from_secs(1);

/// How long the worker tries to resolve a host that it reaches through a proxy. A closed network may drop the query.
pub(crate) const PROXIED_LOOKUP_TIMEOUT: Duration = Duration::from_secs(3);

/// The maximum number of custom headers of a webhook.
pub(crate) const WEBHOOK_HEADERS_MAX: usize = 32;

/// The limit on a response's head, and on the body that becomes output. Enough for an error message.
pub(crate) const WEBHOOK_RESPONSE_BYTES_MAX: usize = 16 * 1024;

/// The longest `Retry-After` that is honored. The receiver can ask again, and this bounds the effect of a
/// wrong clock.
pub(crate) const WEBHOOK_RETRY_AFTER_MAX: Duration = Duration::from_hours(1);

/// The default duration of the built-in action `sleep`.
pub(crate) const SLEEP_DEFAULT: Duration = Duration::from_mins(1);

/// The maximum number of results per report: half a megabyte with the longest failure reasons.
pub(crate) const REPORT_RUNS_MAX: usize = 512;

/// The worker stops claiming when it has this many unreported results.
pub(crate) const UNREPORTED_RUNS_MAX: usize = 4_096;

/// The maximum number of renewals in flight. More than one, so that a stuck renewal does not block the next.
pub(crate) const RENEWALS_IN_FLIGHT_MAX: usize = 3;

/// The initial backoff after a failed proposal. It doubles with each further failure.
pub(crate) const BACKOFF_MIN: Duration = Duration::from_millis(50);
/// The maximum backoff, so that workers return soon after the cluster recovers.
pub(crate) const BACKOFF_MAX: Duration = Duration::from_secs(1);

/// The pause after a refused registration, which usually needs an operator.
pub(crate) const REGISTRATION_RETRY_PAUSE: Duration = Duration::from_secs(10);

/// The initial pause between checks for killed processes that still exist. It doubles each time.
pub(crate) const LEFTOVER_PAUSE: Duration = Duration::from_millis(20);
/// The maximum pause between checks for killed processes. Any that remain are stuck in the kernel.
pub(crate) const LEFTOVER_PAUSE_MAX: Duration = Duration::from_secs(1);

/// The interval between log lines about processes that survive SIGKILL.
pub(crate) const LEFTOVER_LOG_INTERVAL: Duration = Duration::from_mins(1);

/// The pause between searches for leftovers of finished runs. A search scans all processes, so many short
/// jobs share one.
pub(crate) const SWEEP_PAUSE: Duration = Duration::from_millis(250);
/// The pause is at least this multiple of the search time, so that searches take at most a tenth of a core.
pub(crate) const SWEEP_PAUSE_FACTOR: u32 = 9;

/// The time after the drain limit for killed runs to exit and flush their output.
pub(crate) const DRAIN_GRACE: Duration = Duration::from_secs(1);

/// How long a stopping worker tries to report its last runs and leave. Enough for a leader election.
pub(crate) const LEAVE_TIMEOUT: Duration = Duration::from_secs(5);

/// The maximum number of descriptors in a handover packet, which is the kernel's limit (`SCM_MAX_FD`).
pub(crate) const PACKET_FILES_MAX: usize = 253;

/// The timeout for one handover attempt, during which the worker claims nothing and its runs are parked. Long
/// enough to report a run that has just ended and to renew the lease.
pub(crate) const HANDOVER_TIMEOUT: Duration = Duration::from_secs(3);

/// The maximum number of jobs to list in the error when they block a handover.
pub(crate) const HANDOVER_JOBS_LISTED_MAX: usize = 3;

/// How long each step of the fencing test may take. It needs milliseconds, but a starved host must not fail it.
pub(crate) const FENCING_TEST_TIMEOUT: Duration = Duration::from_secs(10);

/// How long the list of hidden paths is reused. A file that appears later stays visible to the jobs that start meanwhile.
pub(crate) const HIDDEN_PATHS_LIFETIME: Duration = Duration::from_secs(1);

/// The pause before a changed hidden path is also covered for the jobs that were just starting. It then doubles.
pub(crate) const LATE_COVER_PAUSE_MIN: Duration = Duration::from_millis(10);

/// The part of an action's name that the directory of its jobs shows. A file name has at most 255 bytes.
pub(crate) const JOB_DIR_NAME_CHARS_MAX: usize = 64;

/// The lease of the fencing test's run, which must not expire during the test.
pub(crate) const FENCING_TEST_LEASE: Duration = Duration::from_mins(10);

/// How long a guardian gets to carry out a kill before the worker does it.
pub(crate) const KILL_TIMEOUT: Duration = Duration::from_millis(500);

/// How long the worker waits for a run's killed processes before it reports the result. Any still left are
/// stuck in the kernel, for example on a dead disk.
pub(crate) const EXIT_TIMEOUT: Duration = Duration::from_secs(2);

/// After a run's first process exits, the others are killed once they are silent for this long. An output
/// filter (`exec > >(...)`) needs a moment, and a daemon never exits.
pub(crate) const DESCENDANTS_IDLE_TIMEOUT: Duration = Duration::from_secs(1);

/// Processes that outlive a run's first process are killed after this time even if they keep writing.
pub(crate) const DESCENDANTS_TIMEOUT: Duration = Duration::from_secs(30);

/// An unterminated line is flushed after this time, so that a prompt is visible. The delay doubles for each
/// further piece, so that progress dots do not become one line each.
pub(crate) const PARTIAL_LINE_DELAY: Duration = Duration::from_millis(500);
/// The maximum delay before an unterminated line is flushed.
pub(crate) const PARTIAL_LINE_DELAY_MAX: Duration = Duration::from_mins(1);

/// The maximum number of output lines in a notification.
pub(crate) const MESSAGE_LINES_MAX: u8 = 50;

/// The maximum length of an output line in a notification, so that one line cannot crowd out the others.
pub(crate) const MESSAGE_LINE_BYTES_MAX: usize = 1_000;

/// The maximum size of a notification's text, large enough for all of its output lines.
pub(crate) const MESSAGE_BYTES_MAX: usize = 64 * 1024;

/// How long a notification waits for the job's output. Longer than an election.
pub(crate) const OUTPUT_FETCH_TIMEOUT: Duration = Duration::from_secs(15);

/// The maximum output size for Slack, which allows 3,000 characters per block.
pub(crate) const SLACK_OUTPUT_BYTES_MAX: usize = 2_900;

/// The maximum output size for Teams, which accepts 28 KB. JSON escaping can double it, and the card adds
/// more.
pub(crate) const TEAMS_OUTPUT_BYTES_MAX: usize = 6_000;

/// The maximum size of an ntfy message. At 4,096 bytes or more, ntfy turns it into an attachment.
pub(crate) const NTFY_BYTES_MAX: usize = 4_000;

/// The maximum number of bytes to keep from a server's response to a notification.
pub(crate) const REPLY_BYTES_MAX: usize = 1_000;

/// Shorter secrets and parts of secrets are not masked: they would match ordinary words and status codes.
pub(crate) const SECRET_WORD_BYTES_MIN: usize = 4;

/// The shortest masked text that is derived from a secret: its base64 form, and a value under an unknown key. A shorter
/// word or number also occurs by chance in results.
pub(crate) const DERIVED_SECRET_BYTES_MIN: usize = 8;

/// Any shorter credential occurs by chance in a large binary result.
pub(crate) const DISTINCT_SECRET_BYTES_MIN: usize = 6;

/// The depth to which formats nest within a secret. It allows a URL in a variable of a file in a JSON string.
pub(crate) const SECRET_NESTING_MAX: usize = 3;

/// The shortest text that counts as a generated token because of its shape alone.
pub(crate) const TOKEN_BYTES_MIN: usize = 12;

/// The number of changes between digits, letters and capitals from which a text looks generated. Names have fewer.
pub(crate) const GENERATED_CHANGES_MIN: usize = 4;

/// The number of consecutive letters and digits from which a text looks generated. Words are shorter.
pub(crate) const GENERATED_RUN_BYTES_MIN: usize = 24;

/// A larger secret is recognized in base64 only if it was encoded on its own. Each variant costs every run memory.
pub(crate) const EMBEDDED_SECRET_BYTES_MAX: usize = 4 * 1024;

/// The length of the longest escape sequence that masking decodes, which is a surrogate pair in JSON.
pub(crate) const ESCAPE_SEQUENCE_BYTES_MAX: usize = 12;

/// The amounts of output to try after a message was refused. They fit limits of 4,096 (Telegram), 2,000 (Discord) and
/// 1,024 characters.
pub(crate) const SHORTER_OUTPUT_BYTES: [usize; 4] = [2_800, 1_200, 400, 0];

/// The length of the reason that even the shortest message keeps.
pub(crate) const SHORTER_DETAIL_BYTES_MIN: usize = 100;

/// The shortest pause after a destination has reported a rate limit, which is the resolution of `Retry-After`.
pub(crate) const RATE_LIMIT_PAUSE_MIN: Duration = Duration::from_secs(1);

/// How long an attempt waits for its turn at a limited destination, and then for acceptance. Longer waits happen in
/// the queue, where they do not delay an upgrade.
pub(crate) const RATE_LIMIT_WAIT_MAX: Duration = Duration::from_secs(10);

/// How long an idle destination's limit is remembered, and the longest pause without a `Retry-After`.
pub(crate) const RATE_LIMIT_MEMORY: Duration = Duration::from_mins(1);

/// After this many requests in a row without a pause, a destination gets concurrent requests again.
pub(crate) const PACED_ROUND_REQUESTS_MAX: u32 = 16;

/// The most rounds of requests before a worker checks whether a destination now allows more.
pub(crate) const UNPROBED_ROUNDS_MAX: u32 = 16;

/// How long a stopping worker keeps sending a message.
pub(crate) const SENDING_GRACE: Duration = Duration::from_secs(5);

/// The interval between checks of the secrets and files that notifiers need.
pub(crate) const RECHECK_INTERVAL: Duration = Duration::from_secs(2);

/// How long one address of a mail server may take to accept a connection, before the next is tried.
pub(crate) const MAIL_CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// The timeout for SMTP `QUIT`. It is short because the delivery is not recorded yet.
pub(crate) const MAIL_QUIT_TIMEOUT: Duration = Duration::from_millis(200);

/// From this attempt on, mail is sent without deferred recipients, such as one with a full mailbox. By
/// default the others have waited a minute by then.
pub(crate) const DEFERRED_MAIL_ATTEMPTS_MAX: u32 = 6;

/// The interval between checks of the actions' programs and the container engine.
pub(crate) const INSPECTION_INTERVAL: Duration = Duration::from_secs(30);

/// The maximum total size of the results in one report: half of a log entry's capacity.
pub(crate) const REPORT_RESULT_BYTES_MAX: usize = 448 * 1024;

/// How long an idle guardian waits for another run. At lower job rates, its startup cost is negligible.
pub(crate) const GUARDIAN_IDLE_TIMEOUT: Duration = Duration::from_secs(1);

/// The most directories of dead workers that a starting worker removes from one cgroup hierarchy. Each delays the
/// start by about a millisecond.
pub(crate) const ABANDONED_CGROUPS_MAX: usize = 256;

/// The number of attempts to lock the worker's cgroup. Another worker holds the lock only while it removes the cgroup.
pub(crate) const CGROUP_LOCK_TRIES: usize = 50;

/// The pause between attempts to lock the worker's cgroup.
pub(crate) const CGROUP_LOCK_PAUSE: Duration = Duration::from_millis(10);

/// The maximum number of idle guardians: the default limit on concurrent runs.
pub(crate) const IDLE_GUARDIANS_MAX: usize = RUNS_MAX_DEFAULT;

/// How long claims may accompany results before one report goes alone. That costs one more commit, and lets other
/// workers compete for a freed limit. Jobs that run longer than this gain nothing from a saved commit.
pub(crate) const CLAIM_STREAK_MAX: Duration = Duration::from_secs(1);

/// The longest run that counts as short. For longer ones, a commit of their own is a small part of their cost.
pub(crate) const SHORT_RUN_MAX: Duration = Duration::from_millis(10);

/// How long the result of a short run may wait for others to share its commit: about two commits.
pub(crate) const RESULT_DELAY_MAX: Duration = Duration::from_millis(5);

/// How long a result may wait for the rest of its series. Only one report is in flight, so an earlier one would
/// delay the report that frees the slot by up to a round trip.
pub(crate) const SERIES_RESULT_DELAY_MAX: Duration = Duration::from_millis(50);

/// How long a warm process waits for another job. Long enough for a schedule that runs every minute.
pub(crate) const WARM_IDLE_TIMEOUT: Duration = Duration::from_secs(90);

/// The maximum number of idle warm processes. Their memory does not count against any capacity.
pub(crate) const WARM_PROCESSES_MAX: usize = 32;

/// How long a retired warm process may take to exit. Telemetry clients flush for about two seconds.
pub(crate) const WARM_EXIT_TIMEOUT: Duration = Duration::from_secs(5);

/// The maximum number of retired processes that compute at once, so that each exits in time even on one core.
pub(crate) const WARM_EXITS_AT_ONCE_MAX: usize = 4;

/// How long a retired process waits for its turn to exit. This bounds the backlog if exit hooks never stop computing.
pub(crate) const WARM_EXIT_WAIT_MAX: Duration = Duration::from_secs(90);

/// The pause between checks whether a retired process still computes. Python exits in less than that.
pub(crate) const WARM_EXIT_CHECK_PAUSE: Duration = Duration::from_millis(200);

/// How long a handover waits for retired processes. It leaves a second of [`HANDOVER_TIMEOUT`] for the renewal.
pub(crate) const HANDOVER_EXIT_TIMEOUT: Duration = Duration::from_secs(2);

/// No job waits for a warm process if a new one takes less CPU time than this, as a shell or a Go program does.
pub(crate) const START_COST_MIN: Duration = Duration::from_millis(30);

/// CPU time beyond this is attributed to a process's first job, not to its start.
pub(crate) const START_COST_MAX: Duration = Duration::from_secs(2);

/// A process counts as starting for at most this long, even if it waits for a CPU or the disk.
pub(crate) const START_WAIT_MAX: Duration = Duration::from_secs(10);

/// A process has started once it sleeps for this long, which exceeds a query to a nearby database.
pub(crate) const START_QUIET_TIME: Duration = Duration::from_millis(50);

/// The pause between checks of starting processes, while a job waits for them.
pub(crate) const START_CHECK_PAUSE: Duration = Duration::from_millis(20);

/// A burst has ended after this long without a run of its action. Claiming the next job takes far less.
pub(crate) const BURST_GAP: Duration = Duration::from_secs(1);

/// How long jobs wait for a process to preload. A program that does not know the protocol never does.
pub(crate) const PRELOAD_WAIT_MAX: Duration = Duration::from_secs(30);

/// The maximum number of unfinished fork requests to one process. Each occupies a thread of the worker.
pub(crate) const FORKS_AT_ONCE_MAX: u8 = 8;

/// The maximum depth of a fork below the guardian of its preloaded process. Each wrapper script adds one.
pub(crate) const FORK_ANCESTORS_MAX: usize = 32;

/// The maximum number of forks that the worker kills at once without their guardians. Each search reads all of `/proc`.
pub(crate) const FORK_SEARCHES_AT_ONCE_MAX: usize = 2;

/// The first pause between checks that a forked guardian has left its cgroup, which takes about this long.
pub(crate) const FORK_EXIT_PAUSE: Duration = Duration::from_millis(2);

/// The maximum size of a warm process reply without its result: an exit code, or enough of an invalid reply to show it.
pub(crate) const WARM_REPLY_BYTES_MAX: usize = 64;

/// The largest result in such a reply: 4 KiB, and room for its encoding. A process writes this much to a socket in one call.
pub(crate) const INLINE_RESULT_BYTES_MAX: usize = 4_096 + 256;

/// The maximum size of a result file. It is copied before the job finishes.
pub(crate) const RESULT_FILE_BYTES_MAX: u64 = 1 << 30;

/// The most files of a workspace that are listed before a step cleans up, starting with those nearest to the top.
pub(crate) const WORKSPACE_FILES_LISTED_MAX: usize = 10_000;

/// The pause between two searches for workspaces whose runs were removed, and the workspaces that each one checks.
pub(crate) const WORKSPACE_SWEEP_PAUSE: Duration = Duration::from_secs(5);
pub(crate) const WORKSPACES_PER_SWEEP_MAX: usize = 128;

/// The output of one team in flight: three quarters of what a worker may have.
pub(crate) const TEAM_OUTPUT_BYTES_MAX: usize = 192 << 10;

/// The longest line that controls a retry. It has only a keyword and a duration.
pub(crate) const DIRECTIVE_BYTES_MAX: u64 = 128;

/// How long a credential helper may take. It may have to call a cloud's API several times.
pub(crate) const CREDENTIAL_HELPER_TIMEOUT: Duration = Duration::from_mins(1);

/// The most that is read from each stream of a credential helper. Tokens have a few kilobytes.
pub(crate) const CREDENTIAL_HELPER_BYTES_MAX: u64 = 64 * 1024;

/// The timeout for an engine's response or the next progress update of a pull, which may unpack gigabytes.
pub(crate) const ENGINE_TIMEOUT: Duration = Duration::from_mins(5);

/// The maximum size of an engine response: a container with the largest environment, or a list of thousands.
pub(crate) const ENGINE_RESPONSE_BYTES_MAX: usize = 16 * 1024 * 1024;

/// The pause between progress lines of a pull.
pub(crate) const PULL_PROGRESS_INTERVAL: Duration = Duration::from_secs(5);

/// How long an unused image is kept, by default.
pub(crate) const KEEP_IMAGES_DEFAULT: Duration = Duration::from_hours(7 * 24);

/// The interval between collections of unused images and containers.
pub(crate) const CLEANUP_INTERVAL: Duration = Duration::from_hours(1);

/// The shortest and longest pause between two samples of a container's resource use. Each is a request to the engine.
pub(crate) const CONTAINER_SAMPLE_PAUSE_MIN: Duration = Duration::from_secs(1);
pub(crate) const CONTAINER_SAMPLE_PAUSE_MAX: Duration = Duration::from_secs(30);

/// The least time between two progress reports of one run. Each is an entry in the log.
pub(crate) const PROGRESS_RUN_INTERVAL: Duration = Duration::from_secs(2);

/// The least time between two progress reports of one worker, however many runs it has.
pub(crate) const PROGRESS_WORKER_INTERVAL: Duration = Duration::from_millis(250);

/// A worker that cannot start a job hands it back only before this attempt. After that the job fails with the reason,
/// so that a cluster without a working worker reports the problem.
pub(crate) const HAND_BACK_ATTEMPTS_MAX: u32 = 4;

/// How often a job waits again because one worker could not prepare its run, and how long. The cause may be lasting.
pub(crate) const START_FAULTS_MAX: u32 = 5;
pub(crate) const START_FAULT_SNOOZE: Duration = Duration::from_secs(1);

/// The number of jobs for which a worker counts such faults.
pub(crate) const FAULTED_JOBS_MAX: usize = 100_000;

/// The pause before each attempt to report that a run only waits for background processes. Most exit sooner.
pub(crate) const BACKGROUND_REPORT_PAUSE: Duration = Duration::from_secs(5);

/// How long the measured size of a team's workspaces or results is used. Measuring visits every file.
pub(crate) const DISK_SHARE_SAMPLE_INTERVAL: Duration = Duration::from_secs(10);

/// The pause between two checks of the disks that a team's job writes to.
pub(crate) const DISK_WATCH_PAUSE: Duration = Duration::from_millis(500);

/// The size of a job's files up to which it is never stopped, so that a team can still clean up.
pub(crate) const DISK_WATCH_IGNORED_BYTES: u64 = 1024 * 1024;

/// How long a report of the teams' reserves stays in the profile. A new one visits their files and costs a log entry.
pub(crate) const RESERVE_REPORT_INTERVAL: Duration = Duration::from_mins(5);

/// The most doubtful lines of one environment file that a job's output names.
pub(crate) const ENVIRONMENT_NOTES_MAX: usize = 10;
