//! The limits of maintenance, and of the search for schedules that do not run.

use stint_core::Span;

/// The shortest maintenance, which is still in progress when its response is built.
pub(crate) const MAINTENANCE_DURATION_MIN: Span = Span::from_ms(1_000);

/// The most actions that a maintenance period lists. The list of queues shows all.
pub(crate) const HELD_ACTIONS_SHOWN: usize = 20;

/// The multiple of its schedule's longest recent success after which a run that blocks a tick is reported.
pub(crate) const BLOCKING_FACTOR: u64 = 3;

/// The least time after which such a run is reported, so that a quick job is not on a busy host.
pub(crate) const BLOCKING_AGE_MIN: Span = Span::from_ms(15_000);

/// The time after which such a run is reported if its schedule has no recent success.
pub(crate) const BLOCKING_AGE_DEFAULT: Span = Span::from_ms(3_600_000);

/// The most such runs whose statistics one search reads from disk, oldest first.
pub(crate) const BLOCKING_RUNS_MAX: usize = 256;

/// How many days ahead a full disk is announced, which leaves time to order a larger one.
pub(crate) const DISK_FORECAST_DAYS: u64 = 14;

/// How many days before its last day a calendar that schedules still need becomes a problem.
pub(crate) const CALENDAR_WARNING_DAYS: i32 = 31;

/// How long a message may wait for its next attempt before the status shows that.
pub(crate) const MESSAGE_DELAY_LISTED_AFTER: Span = Span::from_ms(120_000);
