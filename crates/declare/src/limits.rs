//! The limits and defaults for declarations, each with its reason.

use std::num::NonZeroU32;

use stint_core::Span;

/// The default for the longest output line. A longer one is split.
pub(crate) const LINE_BYTES_MAX_DEFAULT: usize = 16 * 1024;

/// The largest `line_bytes_max`, so that a batch of output holds more than one line.
pub(crate) const LINE_BYTES_LIMIT: usize = 32 * 1024;

/// The smallest `line_bytes_max`. A line must hold the longest escape, the continuation marker and some text.
pub(crate) const LINE_BYTES_MIN: usize = 64;

/// The default for the most output lines of one job.
pub(crate) const LINES_MAX_DEFAULT: u64 = 1_000_000;

/// The default for the most output of one attempt. Every replica stores it.
pub(crate) const OUTPUT_BYTES_MAX_DEFAULT: u64 = 256 * 1024 * 1024;

/// The longest pattern of a parameter.
pub(crate) const PATTERN_BYTES_MAX: usize = 512;

/// The largest compiled pattern. Nested repetitions can make a short pattern very large.
pub(crate) const PATTERN_PROGRAM_BYTES_MAX: usize = 256 * 1024;

/// The most elements in a command line, far below the kernel's limit.
pub(crate) const ARGUMENTS_MAX: usize = 4_096;

/// The longest name of a schedule, set, notifier, limit or check.
pub(crate) const LABEL_BYTES_MAX: usize = 64;

/// The most problems that are reported at once. Users start with the first ones anyway.
pub(crate) const PROBLEMS_MAX: usize = 100;

/// The most recipients of one mail. Every server must accept this many (RFC 5321).
pub(crate) const RECIPIENTS_MAX: usize = 100;

/// The longest mail address (RFC 5321), and the longest display name.
pub(crate) const MAILBOX_BYTES_MAX: usize = 254;

/// The longest URL of a notifier.
pub(crate) const URL_BYTES_MAX: usize = 2_048;

/// The most headers that a notifier can add to its requests.
pub(crate) const HEADERS_MAX: usize = 32;

/// The largest webhook template. Each placeholder may expand to the tail of a job's output.
pub(crate) const TEMPLATE_BYTES_MAX: usize = 8 * 1024;

/// The default for how many notifications per action and occasion are sent individually. Few people read
/// more.
pub(crate) const STORM_MAX_DEFAULT: NonZeroU32 = NonZeroU32::new(10).expect("10 is not zero");

/// The default storm window, which is also the longest that a further notification is delayed.
pub(crate) const STORM_WITHIN_DEFAULT: Span = Span::from_ms(10 * 60 * 1_000);

/// The longest image reference: the 255 bytes that registries accept, plus a tag and a digest.
pub(crate) const IMAGE_BYTES_MAX: usize = 512;

/// The most GPUs of one container: eight cards with seven partitions each fit.
pub(crate) const GPUS_MAX: usize = 64;

/// The most volumes of one container. Each is checked on disk for every run.
pub(crate) const VOLUMES_MAX: usize = 64;

/// The most jobs per reused process, so that anything it leaks is eventually released.
pub(crate) const REUSE_MAX: u32 = 1_000_000;

/// The deepest nesting in an iCalendar file. Real files have at most four levels: calendar, event, alarm,
/// location.
pub(crate) const CALENDAR_DEPTH_MAX: usize = 8;

/// The work budget for one iCalendar file, counted in occurrences and days. It allows ten hourly rules or
/// over a thousand yearly ones, and keeps any file within seconds.
pub(crate) const CALENDAR_STEPS_MAX: u64 = 1_000_000;

/// The most times per day in one recurrence rule: every five minutes. A year of occurrences is held in
/// memory.
pub(crate) const RULE_TIMES_PER_DAY_MAX: usize = 288;

/// The most event names that are shown for one day, which gets one line in the diff.
pub(crate) const EVENT_NAMES_PER_DAY_MAX: usize = 3;

/// The length to which each of those names is truncated.
pub(crate) const EVENT_NAME_CHARS_MAX: usize = 60;

/// Memory for reading one text. 10,000 actions with 50,000 schedules need about 300 MiB.
pub(crate) const READ_MEMORY_MAX: u64 = 1024 * 1024 * 1024;

/// Memory of one parsed action, schedule or calendar, which is copied while it is checked: about 170,000 values.
/// None that the cluster would accept has as many.
pub(crate) const TABLE_MEMORY_MAX: u64 = 16 * 1024 * 1024;

/// The most scheduled backups to keep in a directory: over a year of hourly ones.
pub(crate) const BACKUPS_KEPT_MAX: u32 = 10_000;

/// Bytes of a text in which all syntax errors are reported, not only the first. Each byte can be an error.
pub(crate) const ALL_ERRORS_BYTES_MAX: usize = 64 * 1024;

/// The most memory for the copies that steps take of their workflows' `defaults`, which the size of a file does not limit.
pub(crate) const INHERITED_BYTES_MAX: u64 = 32 << 20;

/// The most `[sets.NAME]` tables in one file: four for each team. Each is planned and applied separately.
pub(crate) const SETS_MAX: usize = 1_024;

/// The most pairs of schedules that one file's check for hopeless `wait_for` steps compares.
pub(crate) const WAIT_SCHEDULES_CHECKED_MAX: usize = 512;

/// The days with ticks that it samples for each pair, which include every day of the week.
pub(crate) const WAIT_DAYS_CHECKED: usize = 7;

/// The default `max_running` of an application. With a connection for each job, it leaves most of the 100 connections
/// of a default database server to web servers and idle processes.
pub(crate) const APPLICATION_RUNNING_DEFAULT: u32 = 20;
