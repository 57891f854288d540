//! Every bound of the worker, with its reason.

use std::time::Duration;

/// Processes that run at once, unless the operator says otherwise: enough for jobs that wait for
/// the network, few enough for the process table and the file descriptors of a small machine.
pub(crate) const RUNS_MAX_DEFAULT: usize = 256;

/// The most runs that an operator can ask for: each takes three file descriptors and a task.
pub(crate) const RUNS_MAX_LIMIT: usize = 16_384;

/// How long a lease lasts after a renewal, unless the operator says otherwise: a worker that is
/// lost is noticed after this, and an election of a new leader takes a tenth of it.
pub(crate) const TTL_DEFAULT: Duration = Duration::from_secs(10);

/// A worker ends its processes this part of its lease before the lease ends, 1 s of 10 s: time to
/// kill them, and for clocks that do not tick at the same pace.
pub(crate) const LEASE_MARGIN_PART: u32 = 10;

/// A worker renews this often in the time of one lease, so that one lost renewal costs nothing.
pub(crate) const RENEWALS_PER_LEASE: u32 = 3;

/// After a renewal that failed at once, the next is tried this part of a lease later, 0.5 s of
/// 10 s: often enough to use every chance, too seldom to burden a cluster in trouble.
pub(crate) const RENEWAL_TRIES_PER_LEASE: u32 = 20;

/// How long running jobs have to end when the worker is stopped.
pub(crate) const DRAIN_LIMIT_DEFAULT: Duration = Duration::from_secs(30);

/// From SIGTERM to SIGKILL, where neither the job nor its action says: what `docker stop` gives.
pub(crate) const STOP_TIMEOUT_DEFAULT: Duration = Duration::from_secs(10);

/// Where a process's programs are, unless its action says otherwise.
pub(crate) const PATH_DEFAULT: &str = "/usr/local/bin:/usr/bin:/bin";

/// Output lines that are proposed at once. One batch of a job is under way at a time: with so many
/// lines in it 20,000 a second of ordinary length take no more than 20 to 30 entries, whatever the
/// disk; short ones are bounded by this and long ones by their bytes.
pub(crate) const BATCH_LINES_MAX: usize = 1_024;

/// Bytes of output that are proposed at once, beyond the first line: a chatty job must not fill
/// the log of its cluster.
pub(crate) const BATCH_BYTES_MAX: usize = 64 * 1024;

/// A run with a `disconnect_timeout` spools its output once a batch has been in flight for this long.
pub(crate) const SPOOL_AFTER: Duration = Duration::from_secs(1);

/// A full spool drops lines only after this long, so that an election or a slow disk loses no output.
pub(crate) const SPOOL_DROP_AFTER: Duration = Duration::from_secs(5);

/// Memory for one run's spool: about 100,000 lines of ordinary length.
pub(crate) const SPOOL_BYTES_MAX: usize = 16 * 1024 * 1024;

/// Memory for all spools of a worker. An outage must not make the host run out of memory.
pub(crate) const SPOOLS_BYTES_MAX: usize = 128 * 1024 * 1024;

/// A spool grows by this much at a time.
pub(crate) const SPOOL_STEP_BYTES: usize = 256 * 1024;

/// Memory that a buffered line takes in addition to its text.
pub(crate) const LINE_OVERHEAD_BYTES: usize = 64;

/// Bytes of one read from a pipe.
pub(crate) const READ_BYTES: usize = 8 * 1024;

/// Bytes that are read from a pipe after all that may write to it are dead: the most that a pipe
/// holds, so that a process that has escaped cannot keep its worker reading.
pub(crate) const PIPE_BYTES_MAX: usize = 1024 * 1024;

/// The least that a compaction rests after each of its steps.
pub(crate) const COMPACTION_REST_MIN: Duration = Duration::from_millis(5);

/// How long a full disk may refuse the output of a finished run before the job ends with only its last lines. A
/// leader with a full disk hands over sooner if another replica has free space.
pub(crate) const FULL_DISK_GRACE: Duration = Duration::from_secs(5);

/// The size of those last lines, counting [`LINE_OVERHEAD_BYTES`] for each. Replicas accept 4 KiB on a full disk.
pub(crate) const FULL_DISK_TAIL_BYTES: usize = 3 * 1024;

/// Between two attempts to append lines that could not be.
pub(crate) const APPEND_RETRY_PAUSE: Duration = Duration::from_millis(200);

/// How long the request of a webhook may take, unless its job says otherwise.
pub(crate) const WEBHOOK_TIMEOUT_DEFAULT: Duration = Duration::from_secs(30);

/// The longest that a job may say: whoever needs longer answers at once and works afterwards.
pub(crate) const WEBHOOK_TIMEOUT_MAX: Duration = Duration::from_mins(10);

/// Bytes of a URL, as many as servers take.
pub(crate) const WEBHOOK_URL_BYTES_MAX: usize = 4_096;

/// How long one address of a webhook's host may stay silent before the next is tried beside it. The kernel repeats
/// a lost SYN after this time.
pub(crate) const WEBHOOK_NEXT_ADDRESS_AFTER: Duration = Duration::from_secs(1);

/// Headers that a job adds to its webhook.
pub(crate) const WEBHOOK_HEADERS_MAX: usize = 32;

/// Bytes of an answer that become output, and of its head: what a person reads of an error.
pub(crate) const WEBHOOK_ANSWER_BYTES_MAX: usize = 16 * 1024;

/// The longest wait before a retry that the answer to a webhook can ask for: whoever is asked again
/// then can say so again, and a wrong clock on the other side costs no more.
pub(crate) const WEBHOOK_RETRY_AFTER_MAX: Duration = Duration::from_hours(1);

/// How long the built-in action `sleep` sleeps, unless its job says otherwise.
pub(crate) const SLEEP_DEFAULT: Duration = Duration::from_mins(1);

/// Runs that are reported at once: with the longest reasons, half a megabyte.
pub(crate) const FINISH_MAX: usize = 512;

/// Runs that have ended and that the cluster has not heard of: beyond this, none are claimed.
pub(crate) const ENDED_MAX: usize = 4_096;

/// Renewals that are under way at once: one that hangs must not keep the next from being sent.
pub(crate) const RENEWALS_IN_FLIGHT_MAX: usize = 3;

/// The pause after a proposal that failed, doubled with each that fails after it.
pub(crate) const PAUSE_MIN: Duration = Duration::from_millis(50);
/// The longest such pause: a cluster that is back should not wait for its workers.
pub(crate) const PAUSE_MAX: Duration = Duration::from_secs(1);

/// The pause after a registration that was refused: an operator has to do something first.
pub(crate) const REFUSED_PAUSE: Duration = Duration::from_secs(10);

/// Between two looks for processes that were killed and are not gone yet, doubled with each look.
pub(crate) const LEFTOVER_PAUSE: Duration = Duration::from_millis(20);
/// The longest such pause: what is left then waits for the kernel.
pub(crate) const LEFTOVER_PAUSE_MAX: Duration = Duration::from_secs(1);

/// Of processes that stay though they are killed one line in this time is logged.
pub(crate) const LEFTOVER_LOG_INTERVAL: Duration = Duration::from_mins(1);

/// Between two searches for what runs that have ended left behind. A search looks at every
/// process of the machine, so that many short jobs share one.
pub(crate) const SWEEP_PAUSE: Duration = Duration::from_millis(250);
/// On a machine with many processes the pause is at least so many times the search, so that
/// searching takes no more than a tenth of one core.
pub(crate) const SWEEP_REST: u32 = 9;

/// After the last process has been killed at the drain limit: time to see it gone and to hand in
/// its last lines.
pub(crate) const DRAIN_GRACE: Duration = Duration::from_secs(1);

/// How long a worker that is being stopped tries to report its last runs and to say goodbye: the
/// time in which a cluster that has just lost its leader has another one.
pub(crate) const FAREWELL_MAX: Duration = Duration::from_secs(5);

/// Bytes of one packet between a worker and a guardian: a few make up the longest command line,
/// and a guardian that holds one stays small.
pub(crate) const PACKET_BYTES_MAX: usize = 32 * 1024;

/// Descriptors in one packet of a handover: the most that the kernel takes (`SCM_MAX_FD`).
pub(crate) const PACKET_FILES_MAX: usize = 253;

/// How long one attempt at a handover may take. The worker claims nothing and its runs are parked meanwhile. It is
/// enough for a run that has just ended to be reported, and for a renewal.
pub(crate) const HANDOVER_WAIT_MAX: Duration = Duration::from_secs(3);

/// Jobs that are named when they hold up a handover.
pub(crate) const HANDOVER_JOBS_NAMED_MAX: usize = 3;

/// How long a guardian may take to hear what it is to start: it has nothing else to do.
pub(crate) const LAUNCH_MAX: Duration = Duration::from_secs(10);

/// A guardian that has not ended its run so long after the end of the lease is stopped, and the kernel
/// kills it: half of what the shortest lease leaves before others may know.
pub(crate) const FUSE_DELAY: Duration = Duration::from_millis(25);

/// How long a guardian may take to obey an order to kill, before its worker does it.
pub(crate) const OBEY_MAX: Duration = Duration::from_millis(500);

/// After the first process of a run has ended, its worker waits so long for the rest to be gone
/// before it reports the end. What is not gone then waits for the kernel, in a dead disk, say.
pub(crate) const GONE_MAX: Duration = Duration::from_secs(2);

/// After the first process of a run has ended, the others are killed when they have written nothing for so
/// long: a filter of its output (`exec > >(...)`) needs a moment, and a daemon has no end.
pub(crate) const LEFT_QUIET_MAX: Duration = Duration::from_secs(1);

/// However much they write, they are killed after this.
pub(crate) const LEFT_MAX: Duration = Duration::from_secs(30);

/// Of processes that were left and killed so many are named.
pub(crate) const LEFT_NAMED_MAX: usize = 8;

/// Text that no line feed ends is a piece of a line after this, so that a prompt is seen while the process
/// waits for an answer. Each further piece of the line takes twice as long: dots that show progress are
/// not a line each.
pub(crate) const PIECE_AFTER: Duration = Duration::from_millis(500);
/// The longest that a piece takes.
pub(crate) const PIECE_AFTER_MAX: Duration = Duration::from_mins(1);

/// What does not end with its process group and cgroup is looked for after this, and again after
/// pauses that double, for as long as there is any.
pub(crate) const HUNT_PAUSE_MIN: Duration = Duration::from_millis(5);
/// The longest such pause: what is left then waits for the kernel.
pub(crate) const HUNT_PAUSE_MAX: Duration = Duration::from_secs(1);

/// Looks for processes that are still to be stopped, before all are killed: more than the doublings
/// that fill any process table.
pub(crate) const HUNT_PASSES_MAX: usize = 64;

/// A cgroup whose last process has been reaped can be removed at once, or nearly.
pub(crate) const CGROUP_TRIES: usize = 3;
/// Between these tries.
pub(crate) const CGROUP_PAUSE: Duration = Duration::from_millis(2);

/// The last lines of a job in a notification.
pub(crate) const MESSAGE_LINES_MAX: u8 = 50;

/// Bytes of one of them: a long one must not crowd out the others.
pub(crate) const MESSAGE_LINE_BYTES_MAX: usize = 1_000;

/// Bytes of the text of a notification, which has room for all of these lines.
pub(crate) const MESSAGE_BYTES_MAX: usize = 64 * 1024;

/// How long a notification waits for these lines: longer than an election takes.
pub(crate) const MESSAGE_READ_MAX: Duration = Duration::from_secs(15);

/// Bytes of output for Slack, where the text of a block has 3,000 characters.
pub(crate) const SLACK_OUTPUT_BYTES_MAX: usize = 2_900;

/// Bytes of output for Teams, which takes 28 KB: JSON may double them, and the card is around them.
pub(crate) const TEAMS_OUTPUT_BYTES_MAX: usize = 6_000;

/// Bytes of a message for ntfy, which makes a file of 4,096 and more.
pub(crate) const NTFY_BYTES_MAX: usize = 4_000;

/// Bytes that are kept of what a server answers to a notification.
pub(crate) const REPLY_BYTES_MAX: usize = 1_000;

/// Shorter secrets and parts of secrets are not masked: they would match ordinary words and status codes.
pub(crate) const SECRET_WORD_BYTES_MIN: usize = 4;

/// How long a worker that is being stopped goes on with a message.
pub(crate) const SENDING_GRACE: Duration = Duration::from_secs(5);

/// How often a worker looks whether the secrets and files of notifiers have come or gone.
pub(crate) const SENDERS_LOOK_PAUSE: Duration = Duration::from_secs(2);

/// How long one address of a mail server may take to accept a connection, before the next is tried.
pub(crate) const MAIL_CONNECT_MAX: Duration = Duration::from_secs(10);

/// How long a mail server may take to say goodbye, while it is not recorded yet that the message is sent.
pub(crate) const MAIL_QUIT_MAX: Duration = Duration::from_millis(200);

/// From this attempt on a mail goes without the receivers whom the server puts off, such as one whose mailbox
/// is full: by default the others have waited for a minute then.
pub(crate) const RECEIVER_ATTEMPTS_MAX: u32 = 6;

/// How often a worker looks whether the programs of its actions, and its container engine, are there.
pub(crate) const INSPECTION_PAUSE: Duration = Duration::from_secs(30);

/// Bytes of results that are reported in one entry: half of what it can hold.
pub(crate) const FINISH_RESULT_BYTES_MAX: usize = 448 * 1024;

/// How long a guardian waits for another run: where runs are further apart, starting one costs nothing that
/// counts.
pub(crate) const SPARE_IDLE_MAX: Duration = Duration::from_millis(250);

/// Guardians that wait so: as many runs as begin at once by default.
pub(crate) const SPARE_MAX: usize = RUNS_MAX_DEFAULT;

/// How long a warm process waits for another job: it outlasts a schedule of each minute.
pub(crate) const WARM_IDLE_MAX: Duration = Duration::from_secs(90);

/// Warm processes that wait so: their memory counts against no capacity.
pub(crate) const WARM_MAX: usize = 32;

/// Bytes of the answer of a warm process: an exit code, or enough of something else to show it.
pub(crate) const WARM_ANSWER_BYTES_MAX: usize = 64;

/// Bytes of a result that is kept by reference: it is copied before its job is over.
pub(crate) const RESULT_FILE_BYTES_MAX: u64 = 1 << 30;

/// How long a thread waits for a container engine, before it asks again or does without.
pub(crate) const ENGINE_LOOK_MAX: Duration = Duration::from_secs(10);

/// How long a run waits for an engine's answer, or for the next word of a pull: it may unpack gigabytes.
pub(crate) const ENGINE_ANSWER_MAX: Duration = Duration::from_mins(5);

/// Bytes of an engine's answer: a container with the largest environment, or a list of thousands.
pub(crate) const ENGINE_ANSWER_BYTES_MAX: usize = 16 * 1024 * 1024;

/// Bytes of one that a guardian reads: its head and a message.
pub(crate) const ENGINE_LOOK_BYTES_MAX: u64 = 8 * 1024;

/// Between two attempts to remove a container.
pub(crate) const ENGINE_PAUSE: Duration = Duration::from_millis(200);

/// Between two lines on the progress of a pull.
pub(crate) const PULL_PROGRESS_PAUSE: Duration = Duration::from_secs(5);

/// How long an image is kept that no job uses.
pub(crate) const KEEP_IMAGES_DEFAULT: Duration = Duration::from_hours(7 * 24);

/// Between two looks for images and containers that are of no use any more.
pub(crate) const TIDY_PAUSE: Duration = Duration::from_hours(1);
