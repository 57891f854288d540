//! The limits of pauses and maintenance, and of the search for work that does not run.

use crate::record::Span;

/// The most queues that can be paused at once.
pub const PAUSED_QUEUES_MAX: usize = 1_024;

/// The longest reason for a pause, enough for a sentence or two.
pub const PAUSE_REASON_BYTES_MAX: usize = 256;

/// The most maintenance periods of the cluster, and of each team. Every change of declarations evaluates their selectors.
pub const MAINTENANCES_MAX: usize = 16;

/// The longest maintenance, 30 days. Anything longer is a pause, which is not silent.
pub const MAINTENANCE_DURATION_MAX: Span = Span::from_ms(30 * 86_400_000);

/// The most names in the selector of a maintenance period. A tag selects more.
pub const SELECTOR_NAMES_MAX: usize = 256;

/// The least time between two looks at a silenced alarm, so that a long queue does not keep the log busy.
pub const SILENCED_ALARM_DELAY_MIN: Span = Span::from_ms(60_000);

/// The most jobs of one schedule or subqueue that a search for stalled schedules examines.
pub const STALLED_JOBS_SCANNED_MAX: usize = 32;

/// How long work is held after a restore, which is until an administrator has decided.
pub const RESTORE_HOLD: Span = Span::from_ms(100 * 365 * 86_400_000);
