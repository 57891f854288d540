//! The limits of lists of past ticks and workflow runs.

/// The most ticks that the dry run of a backfill looks up in history: two weeks of a schedule that ticks every minute.
pub(crate) const BACKFILL_CHECKED_MAX: usize = 20_160;

/// The most ticks that the dry run of a backfill lists.
pub(crate) const BACKFILL_TICKS_SHOWN: usize = 100;

/// The runs on a page of `GET /runs`, by default and at most. Each has up to 256 steps.
pub(crate) const RUNS_PAGE_DEFAULT: u32 = 20;
pub(crate) const RUNS_PAGE_MAX: u32 = 100;

/// The most runs that a list by period reads from history: ten for each period of the largest page.
pub(crate) const PERIOD_RUNS_MAX: usize = 1_000;

/// The most consecutive ticks without a job that a list by period shows one by one. More become one entry, so that a long
/// pause does not fill the list.
pub(crate) const GAP_TICKS_MAX: usize = 7;

/// The most parents, submitting jobs and retried jobs that are read to find the user behind a job. Follow-ups can form
/// an endless chain.
pub(crate) const ORIGINS_FOLLOWED_MAX: usize = 32;

/// The largest difference between a webhook's signed time and the cluster's. The senders' own libraries allow as much.
pub(crate) const WEBHOOK_AGE_MAX: std::time::Duration = std::time::Duration::from_mins(5);
