//! The limits of cleanup by age, and of jumps and resets of log time.

use crate::record::Span;

/// How long an ephemeral worker is kept after it has left. Its stream must stay open until it has the reply.
pub const EPHEMERAL_LEFT_MAX: Span = Span::from_ms(1_000);

/// How long an ephemeral worker is kept while it is dead or has not started. It may only be restarting, and still have
/// the workspaces of workflow runs.
pub const EPHEMERAL_ABSENCE_MAX: Span = Span::from_ms(3 * 60 * 1_000);

/// The default for how long a remote worker may be absent before it is forgotten.
pub const FORGET_WORKERS_DEFAULT: Span = Span::from_ms(7 * 24 * 60 * 60 * 1_000);

/// The lower bound for that setting. A worker needs a moment between joining and registering.
pub const FORGET_WORKERS_MIN: Span = Span::from_ms(1_000);

/// The most remote workers that one entry forgets. The next entry continues.
pub const FORGOTTEN_PER_ENTRY_MAX: usize = 64;

/// The advance of log time in one entry above which cleanup waits. It is longer than a holiday weekend.
pub const TIME_JUMP_MIN: Span = Span::from_ms(7 * 24 * 60 * 60 * 1_000);

/// How long cleanup waits after such a jump, which gives an operator time to notice wrong clocks.
pub const CLEANUP_DELAY: Span = Span::from_ms(24 * 60 * 60 * 1_000);

/// The most ranges in which a cron remembers the ticks that fired early. Each jump of the clocks causes one.
pub const EARLY_RANGES_MAX: usize = 8;

/// The longest time from a client's "now" to the creation of its job.
pub const SUBMIT_DELAY_MAX: Span = Span::from_ms(60_000);

/// The longest `expires` of a schedule.
pub const EXPIRES_MAX: Span = Span::from_ms(365 * 24 * 60 * 60 * 1_000);

/// The most separate holes that a cron remembers. Beyond that, the oldest are joined.
pub const HOLES_MAX: usize = 64;
