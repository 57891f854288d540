//! The limits on unresolved work.

use crate::record::Span;

/// The most unresolved jobs, each of which takes about 200 bytes of memory. Beyond this, the action with the most loses
/// its oldest, which stay in history as failed jobs.
pub const UNRESOLVED_MAX: usize = 200_000;

/// The length of an error line, which is enough to tell causes apart and fits two lines of a terminal.
pub const ERROR_LINE_BYTES_MAX: usize = 240;

/// The number of an action's failure groups from which new causes count as "other errors". A summary visits every
/// group, and an error line can be different for every job.
pub const FAILURE_GROUPS_PER_ACTION_MAX: usize = 50;

/// The same for the groups of all actions.
pub const FAILURE_GROUPS_MAX: usize = 2_000;

/// The number of groups that an action can have whatever other teams do.
pub const FAILURE_GROUPS_RESERVED: usize = 3;

/// The most unresolved jobs in one record of a checkpoint, which keeps a record well below the size of a chunk.
pub const FAILED_JOBS_PER_RECORD_MAX: usize = 1_024;

/// The time for which removed work is still reported, which outlasts a long weekend.
pub const REMOVED_WORK_SHOWN_FOR: Span = Span::from_ms(7 * 24 * 3_600_000);

/// The number of words of an error line that decide its cause. That many usually fit [`ERROR_LINE_BYTES_MAX`].
pub const CAUSE_WORDS_MAX: usize = 20;
