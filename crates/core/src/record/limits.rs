//! The size limits of the state, each with its reason.

mod bulk;
mod declarations;
mod details;
mod failures;
mod maintenance;
mod queue;
mod secrets;
mod submissions;
mod teams;
mod time;
mod values;
mod workflows;

pub use bulk::*;
pub use declarations::*;
pub use details::*;
pub use failures::*;
pub use maintenance::*;
pub use queue::*;
pub use secrets::*;
pub use submissions::*;
pub use teams::*;
pub use time::*;
pub use values::*;
pub use workflows::*;

use crate::record::{Span, Timestamp};

/// The most unfinished jobs. Each uses less than 1 KiB of memory on every replica, plus its parameters.
pub const LIVE_JOBS_MAX: usize = 500_000;

/// The total size of the parameter names and values of all unfinished jobs, which are held in memory and in
/// every checkpoint. This allows about 0.5 KiB per job in a full queue.
pub const LIVE_PARAMETER_BYTES_MAX: u64 = 256 * 1024 * 1024;

/// The most distinct capacity maps, and distinct timeouts, that are deduplicated while loading a checkpoint.
/// This covers nearly all clusters and is negligible next to the jobs.
pub const SHARED_MAX: usize = 4_096;

/// The most distinct combinations of capacity map and placement among one action's live jobs. A claim
/// inspects the first queued job of each, so this bounds its work. Running and scheduled jobs count too,
/// because they can all enter the queue at once.
pub const SHAPES_PER_ACTION_MAX: usize = 1_024;

/// The head start in the queue per priority level, without [`crate::Feature::StoredWaits`].
pub const PRIORITY_STEP: Span = Span::from_ms(36 * 1_000);

/// The longest unique key. Each live job may have one, and the index holds a second copy.
pub const UNIQUE_KEY_BYTES_MAX: usize = 128;

/// The most expired jobs that one entry cancels. The next entry continues, and a claim cancels any others
/// that it meets instead of running them.
pub const EXPIRIES_PER_ENTRY_MAX: usize = 1_024;

/// The most jobs in one claim, so that the entry stays small and other workers get a turn.
pub const CLAIM_MAX: u32 = 256;

/// The most scheduled jobs that one entry moves into the queue. The next entry continues.
pub const PROMOTIONS_PER_ENTRY_MAX: usize = 4_096;

/// The number of worker deaths that a job survives before it ends as `error`. A job that kills its worker
/// must not be rerun forever.
pub const RECLAIMS_MAX: u32 = 10;

/// The most attempts of one job. A job that loses its worker in the last attempt ends as `error`.
/// [`RECLAIMS_MAX`] bounds deaths, so it takes about a thousand worker shutdowns to get there. The record
/// keeps every attempt, at about 100 bytes each.
pub const ATTEMPTS_MAX: u32 = 1_000;

/// The most jobs or workers that a wait reason lists, enough to show what blocks a job.
pub const WAIT_NAMES_MAX: usize = 8;

/// The deepest nesting of child jobs, so that a job that submits itself eventually stops.
pub const GENERATIONS_MAX: usize = 8;

/// The most live descendants of one job. Under [`crate::OldRule::NoBudget`], one entry cancels all of them, so this is no
/// more than [`PROMOTIONS_PER_ENTRY_MAX`].
pub const DESCENDANTS_MAX: usize = 4_096;

/// The longest drain timeout: one week.
pub const DRAIN_LIMIT_MAX: Span = Span::from_ms(7 * 24 * 60 * 60 * 1_000);

/// The number of finished job ids to remember, so that a duplicate proposal is detected even if the job has
/// finished in between. At 10,000 jobs per second this covers 10 s, longer than a proposal lives. An older
/// submission is refused.
pub const RECENTLY_ENDED_MAX: usize = 100_000;

/// The longest name of an action, capacity, parameter, time zone or user.
pub const NAME_BYTES_MAX: usize = 128;

/// The most names in one capacity map.
pub const CAPACITY_NAMES_MAX: usize = 64;

/// The largest amount of one capacity: 1 PiB if it counts bytes. It is exact in JSON, and the sum of all workers fits.
pub const CAPACITY_AMOUNT_MAX: u64 = 1 << 50;

/// The total size of one job's parameter names and values.
pub const PARAMETER_BYTES_MAX: usize = 256 * 1024;

/// The longest environment variable that Linux accepts, including its name and terminating NUL
/// (`MAX_ARG_STRLEN`, 32 pages).
pub const VARIABLE_BYTES_MAX: usize = 128 * 1024;

/// The most parameters of one job.
pub const PARAMETERS_MAX: usize = 1_024;

/// The longest text of a deadline, stop timeout or maximum age, which is stored verbatim. Go formats any
/// duration in half of this.
pub const TIMEOUT_BYTES_MAX: usize = 64;

/// The most retries that a submission can ask for.
pub const RETRIES_MAX: u32 = 1_000;

/// The most output lines of one job. Its worker stops reading long before this.
pub const LINES_PER_JOB_MAX: u64 = 100_000_000;

/// The most output lines in one entry.
pub const LINES_PER_ENTRY_MAX: usize = 4_096;

/// The most queued runs of a full team's workflow that are searched for a nested one that may still start.
pub const HELD_RUNS_SCANNED_MAX: usize = 1_024;

/// The most workers in the state, including dead ones.
pub const WORKERS_MAX: usize = 4_096;

/// The worker slots that remote workers cannot take, so that a new replica can always register its worker.
pub const WORKERS_RESERVED: usize = 16;

/// The most parameters that one action can declare.
pub const DECLARATIONS_MAX: usize = 64;

/// The total size of the strings in a worker's offers. They must fit into one log entry, and every replica
/// stores them for each worker.
pub const OFFERS_BYTES_MAX: usize = 256 * 1024;

/// The largest definition of one action. It leaves room for a script of [`VARIABLE_BYTES_MAX`] and some settings.
pub const DEFINITION_BYTES_MAX: usize = 256 * 1024;

/// The total size of the action names and reasons that one worker refuses: half of an entry.
pub const REFUSED_ACTIONS_BYTES_MAX: usize = 512 * 1024;

/// The longest description of a failed change in a refusal, enough for a name and a few words.
pub const REFUSED_SUBJECT_CHARS_MAX: usize = 192;

/// The longest retry delay: one week. A job that fails for that long needs a person.
pub const BACKOFF_MAX: Span = Span::from_ms(7 * 24 * 60 * 60 * 1_000);

/// The largest growth factor of a backoff, in percent.
pub const BACKOFF_FACTOR_MAX: u32 = 10_000;

/// The most actions that one worker can offer.
pub const ACTIONS_PER_WORKER_MAX: usize = 4_096;

/// The shortest lease that a worker can register with.
pub const TTL_MIN: Span = Span::from_ms(500);
/// The longest lease that a worker can register with.
pub const TTL_MAX: Span = Span::from_ms(10 * 60 * 1_000);

/// The most crons. Each uses about 3 KiB, mostly history, in addition to its client-supplied data. That is at
/// most 192 MiB on every replica and in every checkpoint.
pub const CRONS_MAX: usize = 65_536;

/// The longest cron name.
pub const CRON_NAME_BYTES_MAX: usize = 64;

/// The total size of the client-supplied data in all crons, which is mostly parameters.
pub const CRONS_BYTES_MAX: u64 = 64 * 1024 * 1024;

/// The most calendars, enough for the countries and departments of a large company. With
/// [`CALENDAR_DAYS_MAX`] they use at most 16 MiB on every replica and in every checkpoint.
pub const CALENDARS_MAX: usize = 256;

/// The most days in one calendar: one per week until [`SCHEDULE_END`].
pub const CALENDAR_DAYS_MAX: usize = 4_096;

/// The most calendars that one cron can refer to. Each tick checks all of them.
pub const CRON_CALENDARS_MAX: usize = 16;

/// The number of tick records that a cron keeps. Consecutive skips for the same reason share one record.
pub const TICK_RECORDS_KEPT: usize = 50;

/// The default for how late a tick may be before it is missed. It is longer than a leader election or a
/// replica restart.
pub const WINDOW_DEFAULT: Span = Span::from_ms(10_000);

/// The longest window that a cron can set. Every tick within the window fires.
pub const WINDOW_MAX: Span = Span::from_ms(24 * 60 * 60 * 1_000);

/// The largest jitter that a cron can set.
pub const JITTER_MAX: Span = Span::from_ms(24 * 60 * 60 * 1_000);

/// The most undecided ticks that are counted when a cron is removed. This is about a day of one-second ticks,
/// and takes a few tenths of a second. Beyond it, the record has the full time range but a capped count.
pub const UNDECIDED_COUNTED_MAX: u64 = 100_000;

/// The number of future ticks that are listed after the undecided ones. With one tick per second they cover a
/// minute, longer than a proposal is in flight.
pub const UNDECIDED_AHEAD: usize = 64;

/// The most ticks that a cron catches up on. Older ones are skipped. Without this, [`WINDOW_MAX`] or an
/// outage of days would let a one-second cron fill the queue.
pub const TICKS_CAUGHT_UP_MAX: usize = 1_000;

/// The most crons that one entry fires.
pub const FIRINGS_PER_ENTRY_MAX: usize = 256;

/// The most ticks in one entry, over all its crons. Each may create a job.
pub const TICKS_PER_ENTRY_MAX: usize = 512;

/// The most jobs that one tick cancels under `overlap = replace`. If there are more, each tick cancels this
/// many and is skipped, until the rest is within the limit.
pub const REPLACED_PER_TICK_MAX: usize = 256;

/// The most action configs. Each may have [`PARAMETER_BYTES_MAX`] of parameters, so they use at most 256 MiB
/// on every replica and in every checkpoint.
pub const ACTION_CONFIGS_MAX: usize = 1_024;

/// The most jobs that one entry removes from history. Each replica deletes them in one transaction, which
/// delays other proposals.
pub const COMPACTED_PER_ENTRY_MAX: usize = 256;

/// The most tokens, including expired ones. Each uses less than 1 KiB, so together they use at most 1 MiB on
/// every replica and in every checkpoint.
pub const TOKENS_MAX: usize = 1_024;

/// Extra token slots for admin resets on a replica's host, so that recovery works even when the token limit is reached.
pub const TOKENS_RESERVED: usize = 16;

/// The most tokens from single sign-on, in addition to [`TOKENS_MAX`]. Each sign-in scans them.
pub const SIGN_INS_MAX: usize = 4_096;

/// The most such tokens of one user: enough for several browsers and terminals, but too few to push out other users.
pub const SIGN_INS_PER_USER_MAX: usize = 16;

/// The longest validity of a replica invitation: one week, because it grants access to the cluster.
pub const INVITATION_MAX: Span = Span::from_ms(7 * 24 * 60 * 60 * 1_000);

/// How long a replica counts as joining after it takes an invitation. This is longer than the attempt to add
/// it can last. During this time the leader may not have checked its feature level yet.
pub const JOIN_DURATION_MAX: Span = Span::from_ms(60_000);

/// The most replica invitations in the state, far more than a cluster has replicas.
pub const INVITATIONS_MAX: usize = 64;

/// The number of removed replicas to remember, so that they cannot rejoin under their old ids.
pub const REPLICAS_REMOVED_MAX: usize = 1_024;

/// The number of replicas with a recorded role. It is far above the number of members, because a failed join leaves one.
pub const MEMBER_ROLES_MAX: usize = 1_024;

/// The longest description of a token.
pub const DESCRIPTION_BYTES_MAX: usize = 256;

/// The amount by which lease ids and cron generations skip ahead after a restore or repair. It exceeds what
/// the cluster can have issued since the backup (10,000 per second for three years), yet keeps the numbers
/// exact in JSON after thousands of restores.
pub const RESTORE_COUNTER_GAP: u64 = 1 << 40;

/// The longest stored reason for a run that could not start.
pub const REASON_BYTES_MAX: usize = 1_024;

/// The longest schedule expression. The longest sensible field, a list of all 60 minutes, has 169 bytes.
pub const SCHEDULE_BYTES_MAX: usize = 256;

/// The shortest `@every` interval: one second, the resolution of a cron expression.
pub const EVERY_MIN: Span = Span::from_ms(1_000);

/// The longest `@every` interval: ten years. That exceeds the longest gap in a cron expression without a
/// weekday (four years, for 29 February). Anything near Go's maximum of 292 years is a typo.
pub const EVERY_MAX: Span = Span::from_ms(10 * 365 * 24 * 60 * 60 * 1_000);

/// The longest `starts`, `ends` or `every` of a schedule, which is the length of a date.
pub const CRON_DATE_BYTES_MAX: usize = 10;

/// The end of all schedules except `@every`: 2100-01-01T00:00:00Z. The built-in time zone rules end with
/// 2099, and the `cron` crate's years with 2100. This also bounds the search for a tick. The rarest, 29
/// February on a given weekday, occurs every 28 years.
pub const SCHEDULE_END: Timestamp = Timestamp::from_ms(4_102_444_800_000);

/// The most rules of all kinds, enough for limits and alerts on every action and alerts on every cron.
pub const RULES_MAX: usize = 131_072;

/// The most notifiers, enough for several per team in a large organization.
pub const NOTIFIERS_MAX: usize = 256;

/// The most notifiers for one occasion. One entry creates a job for each.
pub const NOTIFY_NAMES_MAX: usize = 16;

/// The total size of the parameters that a notifier adds to each of its jobs.
pub const NOTIFIER_PARAMETER_BYTES_MAX: u64 = 16 * 1024;

/// The number of live jobs of a notifier's action above which notifications are summarized. Creating a
/// notification ignores [`LIVE_JOBS_MAX`], because a full queue is when it is needed most.
pub const NOTIFICATIONS_WAITING_MAX: usize = 1_000;

/// The most messages that one notifier sends concurrently. Mail servers limit the connections per client.
pub const SENDING_MAX: u32 = 4;

/// The most alarms that one entry raises, and storms that it ends. The next entry continues.
pub const ALARMS_PER_ENTRY_MAX: usize = 256;

/// The most output in a check's failure report: about fifty long lines.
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

/// The most shared limits that one action can use. A claim checks each of them.
pub const USES_MAX: usize = 16;

/// The most literals and parameters in a concurrency key.
pub const KEY_PARTS_MAX: usize = 16;

/// The largest `max_running_per_key`. Up to this many jobs per key are kept in a plain list.
pub const RUNNING_PER_KEY_MAX: u32 = 10_000;

/// The most labels on a worker or an invitation.
pub const LABELS_MAX: usize = 64;

/// The longest label name or value. A fully qualified host name fits.
pub const LABEL_BYTES_MAX: usize = 255;

/// The longest selector, enough for a few dozen host names. A claim evaluates one per shape.
pub const SELECTOR_BYTES_MAX: usize = 1_024;

/// The deepest nesting of parentheses and negations in a selector, whose parser is recursive.
pub const SELECTOR_DEPTH_MAX: usize = 16;

/// How long a due job is reserved for its preferred worker. It is short because that worker may be
/// partitioned, which goes unnoticed until its lease expires.
pub const RESERVATION_TIME: Span = Span::from_ms(2_000);

/// The interval at which workers are woken for jobs whose reservation has ended. Each wakeup may cost an entry.
pub const RESERVATION_CHECK_INTERVAL: Span = Span::from_ms(500);

/// The most actions whose last run is remembered: all declared actions, and as many others.
pub const REMEMBERED_ACTIONS_MAX: usize = 2 * DECLARED_ACTIONS_MAX;

/// The most jobs that an outdated worker's claim skips because they need a newer one. It covers four full backfills.
pub const SKIPPED_PER_CLAIM_MAX: usize = 256;

/// The most combinations of parameter names in a subqueue for which a claim skips all jobs that the worker's code cannot
/// run. It covers six optional parameters. With more, [`SKIPPED_PER_CLAIM_MAX`] applies.
pub const PARAMETER_GROUPS_MAX: usize = 64;

/// The most warnings stored for a worker. Further ones are dropped, so that they never cause a refusal.
pub const WARNINGS_MAX: usize = 16;

/// The length to which a worker's warning is truncated.
pub const WARNING_BYTES_MAX: usize = 512;

/// The most remote worker invitations in the state.
pub const WORKER_INVITATIONS_MAX: usize = 1_024;

/// The longest validity of a remote worker invitation: one year, because it is baked into the images of
/// autoscaled hosts.
pub const WORKER_INVITATION_MAX: Span = Span::from_ms(366 * 24 * 60 * 60 * 1_000);

/// The number of revoked or forgotten remote workers to remember. All workers may be removed at once.
pub const REMOVED_WORKERS_MAX: usize = WORKERS_MAX;

/// The number of forgotten workers whose host names are kept for the jobs in history. The list is searched linearly.
pub const FORMER_HOSTS_MAX: usize = 1_024;

/// The most per-worker records that an `everywhere` cron keeps for its last tick. Records of skips are
/// dropped last.
pub const TICK_WORKERS_KEPT: usize = 256;

/// The number of steps of runs, of replaced jobs, and of jobs and skips from `everywhere` ticks, after which an entry
/// defers the remaining ticks. A tick is never split.
pub const EVERYWHERE_PER_ENTRY_MAX: usize = 4_096;

/// The most jobs in one batch. A full batch delays other proposals by some tens of milliseconds.
pub const BATCH_MAX: usize = 10_000;

/// The size of the encoding of one parameter or result. It holds the types of 10,000 list items that differ.
pub const ENCODING_BYTES_MAX: usize = 64 * 1024;

/// The largest result that is stored in the job's record.
pub const RESULT_BYTES_MAX: usize = 64 * 1024;

/// The longest location of a larger result, enough for a host name and the longest path.
pub const RESULT_LOCATION_BYTES_MAX: usize = 8 * 1024;

/// The most steps of one workflow. The end of a step costs one pass over them, and the run's record lists them all.
pub const STEPS_MAX: usize = 256;

/// The longest name of a step.
pub const STEP_NAME_BYTES_MAX: usize = 64;

/// The total size of the names and templates in one workflow. The record of each run has a copy.
pub const WORKFLOW_BYTES_MAX: usize = 128 * 1024;

/// The most items of a `for_each` step. Its record lists their jobs, at about 20 bytes each.
pub const ITEMS_MAX: usize = 10_000;

/// The largest result that a `for_each` reads: about 50 bytes for each of [`ITEMS_MAX`] items, and half of an entry.
pub const ITEM_LIST_BYTES_MAX: usize = 512 * 1024;

/// The total size of the results that a run keeps for its later steps. They must fit into the entry that resumes it.
pub const RUN_RESULTS_BYTES_MAX: usize = LARGE_PARAMETER_BYTES_MAX;

/// The default for the number of unfinished items of a `for_each` step, enough to fill four full claims.
pub const ITEMS_AT_ONCE_DEFAULT: u32 = 1_024;

/// The largest `max_running` of a `for_each` step: half of [`DESCENDANTS_MAX`], which the whole run shares.
pub const ITEMS_AT_ONCE_MAX: u32 = 2_048;

/// The number of items and of steps of started runs after which an entry starts no further run, and gives each fan-out
/// only one item. It applies only under [`crate::OldRule::NoBudget`].
pub const RELEASES_PER_ENTRY_MAX: usize = 16_384;

/// The jobs in [`crate::Budget::DEFAULT`]: twice [`DESCENDANTS_MAX`], so that one entry can cancel a whole family.
pub const CONSEQUENCE_JOBS_MAX: u32 = 8_192;

/// The bytes in [`crate::Budget::DEFAULT`], which take about as long to process as its jobs.
pub const CONSEQUENCE_BYTES_MAX: u64 = 8 * 1024 * 1024;

/// The memory of all lists of running fan-outs, as a multiple of [`CONSEQUENCE_BYTES_MAX`]: 64 MiB. Released steps and
/// items have as much again. Beyond that they wait, because a small request can expand to gigabytes of them.
pub const WORKFLOW_MEMORY_BUDGETS: u64 = 8;

/// The most workflows that run one large step each beyond that memory, at each depth of nesting. Steps of the largest
/// size then take about 64 MiB more.
pub const RESERVE_WORKFLOWS_MAX: usize = 64;

/// The size up to which a list, or the parameters of a step, never wait for that memory. A few large workflows must not
/// hold up the ordinary ones, which [`LIVE_JOBS_MAX`] bounds.
pub const SMALL_STEP_BYTES: u64 = 4 * 1024;

/// The approximate memory of an item's job without its parameters.
pub const ITEM_JOB_BYTES: u64 = 1_024;

/// The approximate memory of a parameter besides its name and value.
pub const PARAMETER_OVERHEAD_BYTES: u64 = 64;

/// The most fields in a placeholder such as `{item.a.b}`. Reading a field parses the value that contains it.
pub const PLACEHOLDER_FIELDS_MAX: usize = 128;

/// The most allowed values of a parameter that a refusal lists, in bytes.
pub const LISTED_VALUES_BYTES_MAX: usize = 1_024;

/// The most steps that the runs of one batch may have together, because the entry creates a job for each.
pub const BATCH_STEPS_MAX: usize = 50_000;

/// The most deadlines of runs, timeouts of approvals and expiries of blocked jobs that one entry handles. The next entry
/// continues.
pub const TIMEOUTS_PER_ENTRY_MAX: usize = 256;

/// The longest message of an approval step, and the longest comment on its decision.
pub const APPROVAL_TEXT_BYTES_MAX: usize = 1_024;

/// The most jobs that one submission can wait for.
pub const PREDECESSORS_MAX: usize = 256;

/// The most dependencies of submitted jobs on unfinished jobs. The entry in which a job ends records that in all its
/// dependants.
pub const DEPENDENCIES_MAX: usize = 65_536;

/// The most running backfills. Every entry checks each of them for a free slot.
pub const BACKFILLS_MAX: usize = 64;

/// The most ticks in one backfill, which is nearly two years of a schedule that ticks every minute. The request
/// counts them before it returns.
pub const BACKFILL_TICKS_MAX: u64 = 1_000_000;

/// The most unfinished jobs of one backfill. Canceling it ends them all in one entry.
pub const BACKFILL_RUNNING_MAX: u32 = 64;

/// The most ticks that one entry adds to a backfill. The state holds at most one and a half times as many.
pub const BACKFILL_TICKS_PER_ENTRY_MAX: usize = 256;

/// The number of jobs, including steps, after which backfills leave their other free slots to the next entry.
pub const BACKFILL_JOBS_PER_ENTRY_MAX: u64 = 256;

/// The most uses of reserves in a worker's profile: all four that it measures, for 64 teams.
pub const RESERVE_USES_MAX: usize = 256;
