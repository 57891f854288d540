//! Every bound of the state, with its reason.

use crate::record::{Level, Span, Timestamp};

/// Jobs that are not over, in all. Each takes less than a kilobyte of memory on every
/// replica, beside its parameters.
pub const LIVE_JOBS_MAX: usize = 500_000;

/// Bytes of the parameters of all jobs that are not over, names included: they are in memory on every
/// replica, and in every checkpoint. So many jobs as there may be have half a kilobyte each.
pub const LIVE_PARAMETER_BYTES_MAX: u64 = 256 * 1024 * 1024;

/// Different capacity maps, and different times, that jobs which are read from a checkpoint share: more
/// than there are of nearly all clusters, and few enough to be nothing beside the jobs.
pub const SHARED_MAX: usize = 4_096;

/// Different pairs of capacity map and placement among the live jobs of one action. A claim looks at the head of each
/// that waits, so this bounds the work of one claim; jobs that run or are scheduled for later
/// count, because they can all come to wait at once.
pub const SHAPES_PER_ACTION_MAX: usize = 1_024;

/// The head start in the queue of one level of priority over the next lower one. With 36 s, all
/// levels together are an hour: enough to pass a whole backlog, and not so much that what is passed
/// is forgotten.
pub const PRIORITY_STEP: Span = Span::from_ms(36 * 1_000);

/// The head start of the highest priority over the lowest: nothing is passed by what comes later
/// than this.
pub const PRIORITY_SPAN: Span = Span::from_ms(100 * PRIORITY_STEP.as_ms());

/// Bytes in a unique key. Each live job may have one, and the index has it once more.
pub const UNIQUE_KEY_BYTES_MAX: usize = 128;

/// Jobs that one entry ends because they have expired; the next entry goes on. A claim ends what it
/// meets of the others, and runs none of them.
pub const EXPIRIES_PER_ENTRY_MAX: usize = 1_024;

/// Queues that may be paused at a time, which are names.
pub const PAUSED_QUEUES_MAX: usize = 1_024;

/// Bytes of why a queue is paused: a sentence or two.
pub const PAUSE_REASON_BYTES_MAX: usize = 256;

/// Jobs that one entry cancels, deletes or retries at once, so that others get a turn.
pub const BULK_MAX: usize = 256;

/// Jobs that one claim may hand out, so that one entry stays small and others get a turn.
pub const CLAIM_MAX: u32 = 256;

/// Jobs that one entry moves from "scheduled for later" to "due"; the next entry goes on.
pub const PROMOTIONS_PER_ENTRY_MAX: usize = 4_096;

/// How often a job may lose its worker to death before it ends as `error`: a job that kills its
/// worker must not go round for ever.
pub const RECLAIMS_MAX: u32 = 10;

/// Attempts of one job, all of which its record keeps: one that loses its worker in the last ends as
/// `error`. Deaths are bounded by [`RECLAIMS_MAX`], so only a job that has seen a thousand stops of
/// its workers gets there. Each takes about a hundred bytes of memory, while the job is live.
pub const ATTEMPTS_MAX: u32 = 1_000;

/// Jobs or workers that the reason of a wait names: enough to see what holds a job up.
pub const WAIT_NAMES_MAX: usize = 8;

/// Jobs in a line of descent below the first: a job that submits itself must end some day.
pub const GENERATIONS_MAX: usize = 8;

/// Live jobs that descend from one job. To cancel that job cancels all of them, in one entry; no
/// more than [`PROMOTIONS_PER_ENTRY_MAX`].
pub const DESCENDANTS_MAX: usize = 4_096;

/// The longest time that a draining worker may be given before what it runs is stopped: a week.
pub const DRAIN_LIMIT_MAX: Span = Span::from_ms(7 * 24 * 60 * 60 * 1_000);

/// Ids of ended jobs that are remembered, so that a submission that is proposed twice is one job
/// even when the job has ended in between. At 10,000 jobs a second that is 10 s, longer than a
/// proposal lives; a submission that is under way for longer than the memory reaches is refused.
pub const RECENTLY_ENDED_MAX: usize = 100_000;

/// Bytes in the name of an action, a capacity, a parameter, a time zone or a user.
pub const NAME_BYTES_MAX: usize = 128;

/// Names in one capacity map.
pub const CAPACITY_NAMES_MAX: usize = 64;

/// The largest amount of one capacity.
pub const CAPACITY_AMOUNT_MAX: u64 = 1 << 32;

/// Bytes of all parameters of one job, names included.
pub const PARAMETER_BYTES_MAX: usize = 256 * 1024;

/// Bytes of one variable of a process, its name and the NUL at its end included: as many as Linux takes
/// (`MAX_ARG_STRLEN`, 32 pages).
pub const VARIABLE_BYTES_MAX: usize = 128 * 1024;

/// Parameters of one job.
pub const PARAMETERS_MAX: usize = 1_024;

/// Bytes in the text of a deadline, a stop timeout or a maximum age, which is kept as it came. Go
/// needs no more than half of it for any duration.
pub const TIMEOUT_BYTES_MAX: usize = 64;

/// Retries that one submission can ask for.
pub const RETRIES_MAX: u32 = 1_000;

/// Output lines that one job may have; its worker stops reading long before.
pub const LINES_PER_JOB_MAX: u64 = 100_000_000;

/// Output lines in one entry.
pub const LINES_PER_ENTRY_MAX: usize = 4_096;

/// Workers that the state remembers, dead ones included.
pub const WORKERS_MAX: usize = 4_096;

/// As many as there may be on this level: before the fifth, replicas take fewer.
pub const fn workers_max(level: Level) -> usize {
    if level.get() < Level::FIFTH.get() { 1_024 } else { WORKERS_MAX }
}

/// Places among them that no machine takes: a new replica must find one for its worker.
pub const WORKERS_RESERVED: usize = 16;

/// Parameters that one action may declare.
pub const DECLARATIONS_MAX: usize = 64;

/// Bytes of all texts that a worker says of its actions: one entry of the log holds them, and each
/// replica keeps them of each worker.
pub const OFFERS_BYTES_MAX: usize = 256 * 1024;

/// Declared actions, with those that leave when their last job is over. Each has about a kilobyte.
pub const DECLARED_ACTIONS_MAX: usize = 16_384;

/// Bytes of all that was written of declared actions: on every replica, and in every checkpoint.
pub const DECLARED_BYTES_MAX: u64 = 64 * 1024 * 1024;

/// Bytes of the definition of one action: a script may be as long as what a process can be told
/// ([`VARIABLE_BYTES_MAX`]), and has a few settings beside it.
pub const DEFINITION_BYTES_MAX: usize = 256 * 1024;

/// Bytes of the names of declared actions that one worker refuses, with its reasons: half of an entry.
pub const REFUSED_ACTIONS_BYTES_MAX: usize = 512 * 1024;

/// Letters of what a refused change was about that are repeated: a name and some words.
pub const REFUSED_SUBJECT_CHARS_MAX: usize = 192;

/// The longest wait before a retry, a week: what has failed for so long is seen to by people.
pub const BACKOFF_MAX: Span = Span::from_ms(7 * 24 * 60 * 60 * 1_000);

/// What one wait before a retry can be of the one before, in percent.
pub const BACKOFF_FACTOR_MAX: u32 = 10_000;

/// Actions that one worker may offer.
pub const ACTIONS_PER_WORKER_MAX: usize = 4_096;

/// The shortest and the longest time to live that a worker may register with.
pub const TTL_MIN: Span = Span::from_ms(500);
/// See [`TTL_MIN`].
pub const TTL_MAX: Span = Span::from_ms(10 * 60 * 1_000);

/// Crons. Each takes about three kilobytes beside what its client wrote, most of it history: at most
/// 192 MiB, on every replica and in every checkpoint.
pub const CRONS_MAX: usize = 65_536;

/// As many as there may be on this level: before the third, replicas take fewer.
pub const fn crons_max(level: Level) -> usize {
    if level.get() < Level::THIRD.get() { 16_384 } else { CRONS_MAX }
}

/// Bytes of the name of a cron.
pub const CRON_NAME_BYTES_MAX: usize = 64;

/// Bytes that clients have written in all crons: their parameters above all.
pub const CRONS_BYTES_MAX: u64 = 64 * 1024 * 1024;

/// Calendars: those of the countries and departments of a large company. With [`CALENDAR_DAYS_MAX`] they are
/// at most 16 MiB, on every replica and in every checkpoint.
pub const CALENDARS_MAX: usize = 256;

/// Days of one calendar: one a week until schedules end ([`SCHEDULE_END`]).
pub const CALENDAR_DAYS_MAX: usize = 4_096;

/// Calendars that one cron names: each tick looks at all of them.
pub const CRON_CALENDARS_MAX: usize = 16;

/// What became of its latest ticks that a cron's record keeps; ticks that were skipped in a row for
/// one reason are one.
pub const TICK_RECORDS_KEPT: usize = 50;

/// How late a tick may be before it is missed, unless its cron says otherwise: longer than the
/// death of a leader and the restart of a replica take.
pub const WINDOW_DEFAULT: Span = Span::from_ms(10_000);

/// The longest such window: within it each tick of a cron becomes a job.
pub const WINDOW_MAX: Span = Span::from_ms(24 * 60 * 60 * 1_000);

/// The longest time by which ticks are put off.
pub const JITTER_MAX: Span = Span::from_ms(24 * 60 * 60 * 1_000);

/// Ticks that are counted one by one when a cron goes before they were decided: a day of seconds, and
/// some tenths of a second of work. Of more the record says from when until when, and this many.
pub const UNDECIDED_COUNTED_MAX: u64 = 100_000;

/// Ticks that come after those, and are named with them: with a tick each second they last for a
/// minute, longer than a proposal is under way.
pub const UNDECIDED_AHEAD: usize = 64;

/// Ticks of a cron that are caught up with after a time without any, the latest ones; the others
/// are skipped. With [`WINDOW_MAX`] or an outage of days a cron of each second would fill the queue.
pub const TICKS_CAUGHT_UP_MAX: usize = 1_000;

/// Crons whose ticks one entry may carry out.
pub const FIRINGS_PER_ENTRY_MAX: usize = 256;

/// Ticks that one entry may carry out, of all its crons: each may create a job.
pub const TICKS_PER_ENTRY_MAX: usize = 512;

/// Live jobs that a tick cancels whose cron replaces what is not over. A cron that let more of them
/// gather cancels some with each tick, and skips it, until the rest is fewer.
pub const REPLACED_PER_TICK_MAX: usize = 256;

/// Action configs, of which each action has one at most. Each may have parameters of
/// [`PARAMETER_BYTES_MAX`], so all of them are at most 256 MiB, on every replica and in every
/// checkpoint.
pub const ACTION_CONFIGS_MAX: usize = 1_024;

/// Jobs that one entry removes from history: each replica removes their records in one transaction,
/// and whoever proposes something meanwhile waits for it.
pub const COMPACTED_PER_ENTRY_MAX: usize = 256;

/// Tokens, expired ones included. Each has less than a kilobyte, so all of them are at most a
/// megabyte, on every replica and in every checkpoint.
pub const TOKENS_MAX: usize = 1_024;

/// Tokens beyond them that can only be drawn on the machines of replicas: a cluster whose tokens are
/// all lost must not be too full for a new one.
pub const TOKENS_RESERVED: usize = 16;

/// The longest time for which an invitation is good, a week: it is a key to the cluster.
pub const INVITATION_MAX: Span = Span::from_ms(7 * 24 * 60 * 60 * 1_000);

/// How long a replica that has taken an invitation may be on its way into the membership: longer than
/// whoever takes it in tries. Until then it may be one that no leader has asked what it knows.
pub const JOIN_LASTS: Span = Span::from_ms(60_000);

/// Invitations that are remembered: far more than a cluster has replicas.
pub const INVITATIONS_MAX: usize = 64;

/// Removed replicas that are remembered, so that none of them comes back under its old id.
pub const REPLICAS_REMOVED_MAX: usize = 1_024;

/// Bytes of what an administrator writes about a token.
pub const DESCRIPTION_BYTES_MAX: usize = 256;

/// Numbers of leases, and of generations of crons, that are left out when a cluster begins anew: more
/// than it can have given out since the backup was taken (ten thousand a second for three years), and
/// few enough that the numbers are exact in JSON after thousands of restores.
pub const NUMBERS_PASSED_OVER: u64 = 1 << 40;

/// Bytes of the reason why a run could not be started.
pub const REASON_BYTES_MAX: usize = 1_024;

/// Bytes of the text of a schedule. The longest field that makes sense, all 60 minutes one by one,
/// has 169.
pub const SCHEDULE_BYTES_MAX: usize = 256;

/// The shortest `@every`: one second, as in a crontab.
pub const EVERY_MIN: Span = Span::from_ms(1_000);

/// The longest `@every`, ten years: more than a crontab line without a weekday ever waits (four
/// years, for 29 February), and far less than Go's 292 years, which is a slip of the pen.
pub const EVERY_MAX: Span = Span::from_ms(10 * 365 * 24 * 60 * 60 * 1_000);

/// The end of the calendar, 2100-01-01T00:00:00Z: no schedule but `@every` has a tick from here
/// on. The time-zone rules of the build end with 2099, and the `cron` crate with 2100. It also
/// bounds the search for a tick: the rarest, 29 February on one weekday, comes every 28 years.
pub const SCHEDULE_END: Timestamp = Timestamp::from_ms(4_102_444_800_000);

/// Rules of all kinds: enough for limits and alerts of every action, and alerts of every cron.
pub const RULES_MAX: usize = 131_072;

/// Notifiers: some for each team of a large house.
pub const NOTIFIERS_MAX: usize = 256;

/// Notifiers that tell of one occasion. Each is a job that one entry creates.
pub const NOTIFY_NAMES_MAX: usize = 16;

/// Bytes of the parameters that a notifier gives to each of its jobs.
pub const NOTIFIER_PARAMETER_BYTES_MAX: u64 = 16 * 1024;

/// Live jobs of a notifier's action beyond which notifications are folded. They do not count against
/// [`LIVE_JOBS_MAX`] when they are created: a full queue is when they are needed.
pub const NOTIFICATIONS_WAITING_MAX: usize = 1_000;

/// Messages that one notifier sends at once; mail servers limit the connections of a client.
pub const SENDING_MAX: u32 = 4;

/// Alarms that one entry raises, and storms that it ends. The others follow in the next.
pub const ALARMS_PER_ENTRY_MAX: usize = 256;

/// Bytes of output that a check reports with a failure: fifty long lines.
pub const REPORT_OUTPUT_BYTES_MAX: usize = 8 * 1024;

/// Unfinished runs that are tracked for one check. Further starts are ignored: the oldest run decides `slow`.
pub const CHECK_RUNS_MAX: usize = 64;

/// Bytes of the id of a check's run: enough for a UUID or a SHA-256 in hexadecimal.
pub const CHECK_RUN_ID_BYTES_MAX: usize = 64;

/// Hosts that one `missing` notification names. The others are counted.
pub const MISSING_HOSTS_MAX: usize = 5;

/// Open conditions of the cluster: a few for each replica, and some for workers.
pub const CONDITIONS_MAX: usize = 128;

/// Bytes of the description of a condition, which is one line of a message.
pub const CONDITION_DETAIL_BYTES_MAX: usize = 1_000;

/// Bytes of the heartbeat URL, as for any webhook.
pub const HEARTBEAT_URL_BYTES_MAX: usize = 4_096;

/// Shared limits that one action uses. A claim asks each.
pub const USES_MAX: usize = 16;

/// Texts and parameters that a concurrency key is put together from.
pub const KEY_PARTS_MAX: usize = 16;

/// The largest `max_running_per_key`. So many jobs of a key are kept in a plain list.
pub const RUNNING_PER_KEY_MAX: u32 = 10_000;

/// Labels of a worker, and of an invitation.
pub const LABELS_MAX: usize = 64;

/// Bytes of the name of a label, and of its value: a host's full name fits.
pub const LABEL_BYTES_MAX: usize = 255;

/// Bytes of a selector: some dozen hosts by name. A claim evaluates one for each shape.
pub const SELECTOR_BYTES_MAX: usize = 1_024;

/// Parentheses and negations within each other in a selector, which is read by recursion.
pub const SELECTOR_DEPTH_MAX: usize = 16;

/// How long after it is due a job is kept for the worker that it prefers. That worker may be cut
/// off, which nobody knows until its lease expires.
pub const PATIENCE: Span = Span::from_ms(2_000);

/// How often workers look for jobs whose patience has ended. Each look may cost an entry.
pub const PATIENCE_LOOK: Span = Span::from_ms(500);

/// Actions of which the last worker is remembered: all that can be declared, and as many more.
pub const LAST_WORKERS_MAX: usize = 2 * DECLARED_ACTIONS_MAX;

/// Warnings of a worker that are kept. More are cut, since no worker is to be refused for them.
pub const WARNINGS_MAX: usize = 16;

/// Bytes of one of them that are kept.
pub const WARNING_BYTES_MAX: usize = 512;

/// Invitations for machines that are remembered.
pub const MACHINE_INVITATIONS_MAX: usize = 1_024;

/// The longest time for which one is good, a year: it stands in the templates of machines that come
/// and go.
pub const MACHINE_INVITATION_MAX: Span = Span::from_ms(366 * 24 * 60 * 60 * 1_000);

/// Machines that are remembered after they were revoked or forgotten: all can go at once.
pub const FORMER_MACHINES_MAX: usize = WORKERS_MAX;

/// How long a machine may be gone before it is forgotten, unless the settings say otherwise.
pub const FORGET_WORKERS_DEFAULT: Span = Span::from_ms(7 * 24 * 60 * 60 * 1_000);

/// The shortest such time: a machine that has joined needs a moment to register.
pub const FORGET_WORKERS_MIN: Span = Span::from_ms(1_000);

/// Machines that one entry forgets; the next entry goes on.
pub const FORGOTTEN_PER_ENTRY_MAX: usize = 64;

/// Records that a cron keeps of its last tick, where that has one for each worker. Those of workers
/// that were skipped are the last to go.
pub const TICK_WORKERS_KEPT: usize = 256;

/// Jobs and skips that one entry makes of ticks of `everywhere` before it leaves the other ticks to
/// the next. A tick is never split.
pub const EVERYWHERE_PER_ENTRY_MAX: usize = 4_096;

/// Jobs of one batch. Whoever proposes something meanwhile waits some hundredths of a second.
pub const BATCH_MAX: usize = 10_000;

/// Bytes of a result that is part of its job's record.
pub const RESULT_BYTES_MAX: usize = 64 * 1024;

/// Bytes of where a larger one is kept: the longest path, with a host before it.
pub const RESULT_LOCATION_BYTES_MAX: usize = 8 * 1024;
