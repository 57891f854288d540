//! Every bound of what is written, with its reason.

use std::num::NonZeroU32;

use stint_core::Span;

/// Bytes of one output line; a longer one goes on in the next.
pub(crate) const LINE_BYTES_MAX_DEFAULT: usize = 16 * 1024;

/// The longest line that an operator can ask for: a batch has room for more than one.
pub(crate) const LINE_BYTES_LIMIT: usize = 32 * 1024;

/// The shortest: a line has to hold the longest escape, the mark that it goes on, and some text.
pub(crate) const LINE_BYTES_MIN: usize = 64;

/// Output lines of one job.
pub(crate) const LINES_MAX_DEFAULT: u64 = 1_000_000;

/// Bytes of output of one run: every replica keeps them.
pub(crate) const OUTPUT_BYTES_MAX_DEFAULT: u64 = 256 * 1024 * 1024;

/// Bytes of the pattern of one parameter.
pub(crate) const PATTERN_BYTES_MAX: usize = 512;

/// Bytes of what a pattern becomes, which repetitions inside of repetitions make large.
pub(crate) const PATTERN_PROGRAM_BYTES_MAX: usize = 256 * 1024;

/// Elements of one action's command line, far below what the kernel takes.
pub(crate) const ARGUMENTS_MAX: usize = 4_096;

/// Bytes of the name of a schedule, set, notifier, limit or check.
pub(crate) const LABEL_BYTES_MAX: usize = 64;

/// Problems that are told at once: whoever reads them begins with the first.
pub(crate) const PROBLEMS_MAX: usize = 100;

/// Receivers of one mail: every server takes so many (RFC 5321).
pub(crate) const RECEIVERS_MAX: usize = 100;

/// Bytes of a mail address (RFC 5321), and of the name before it.
pub(crate) const MAILBOX_BYTES_MAX: usize = 254;

/// Bytes of a URL of a notifier.
pub(crate) const URL_BYTES_MAX: usize = 2_048;

/// Headers that a notifier adds to its requests.
pub(crate) const HEADERS_MAX: usize = 32;

/// Bytes of the template of a webhook, each of whose placeholders may become a job's last lines.
pub(crate) const TEMPLATE_BYTES_MAX: usize = 8 * 1024;

/// Notifications of one action and occasion that are sent one by one: more than anybody reads one by one.
pub(crate) const STORM_MAX_DEFAULT: NonZeroU32 = NonZeroU32::new(10).expect("it is not 0");

/// The time within which they are counted, and so the longest that one of the others is held back.
pub(crate) const STORM_WITHIN_DEFAULT: Span = Span::from_ms(10 * 60 * 1_000);

/// Bytes of the name of an image: the 255 that registries take, a tag and a digest.
pub(crate) const IMAGE_BYTES_MAX: usize = 512;

/// Volumes of one container: each is looked up on the disk for each run.
pub(crate) const VOLUMES_MAX: usize = 64;

/// Jobs of one warm process: whatever it leaks is given back some time.
pub(crate) const REUSE_MAX: u32 = 1_000_000;

/// Depth of components in an iCalendar file. Real files have at most four: calendar, event, alarm, location.
pub(crate) const CALENDAR_DEPTH_MAX: usize = 8;

/// Work for one iCalendar file, counted in occurrences and days: ten rules that repeat every hour, or over a
/// thousand that repeat every year. It keeps the time for any file within seconds.
pub(crate) const CALENDAR_STEPS_MAX: u64 = 1_000_000;

/// Times of day in one recurrence rule: every five minutes. A year of occurrences is held in memory.
pub(crate) const RULE_TIMES_PER_DAY_MAX: usize = 288;

/// Names of events that are shown for one day, which has one line in the differences.
pub(crate) const EVENT_NAMES_PER_DAY_MAX: usize = 3;

/// Characters of each of those names.
pub(crate) const EVENT_NAME_CHARS_MAX: usize = 60;
