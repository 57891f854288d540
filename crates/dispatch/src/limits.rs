//! The bounds of this crate.

use std::time::Duration;

/// News that wait for one worker: all that it can hold, claimed and canceled. Who is slower is told anew.
pub(crate) const NEWS_MAX: usize = 40_000;

/// Streams of one worker to one replica: those that it has given up may linger.
pub(crate) const SEATS_PER_WORKER_MAX: usize = 4;

/// Offers of one replica that are open at once. More would only make claims smaller.
pub(crate) const OFFERS_MAX: usize = 4;

/// After so long the jobs of an offer are offered to others, too: its worker may be frozen.
pub(crate) const OFFER_PATIENCE: Duration = Duration::from_millis(100);

/// How long a follower leaves a job to those who were faster last time: a few commits.
pub(crate) const CEDE_TIME: Duration = Duration::from_millis(10);

/// Jobs that it leaves to them at once. Where more come, there are some for everybody.
pub(crate) const CEDED_MAX: usize = 4;

/// Actions of which it remembers that others were faster.
pub(crate) const LOST_ACTIONS_MAX: usize = 256;

/// A worker's share of what waits is at least this, since an entry for each job is dear.
pub(crate) const SHARE_MIN: usize = 8;

/// How often a replica looks at what no event tells: its members, and the age of refusals.
pub(crate) const UPKEEP_PAUSE: Duration = Duration::from_secs(2);

/// How often it looks at the feature level, while that is too low for profiles.
pub(crate) const LEVEL_PAUSE: Duration = Duration::from_millis(50);

/// Renewals in one entry.
pub(crate) const RENEWALS_MAX: usize = 1_024;

/// A worker gives a silent replica this part of its lease: that leaves time to renew with another.
pub(crate) const PATIENCE_PART: u32 = 4;

/// At least so long, or a busy machine would lose all its connections,
pub(crate) const PATIENCE_MIN: Duration = Duration::from_millis(500);

/// and at most so long.
pub(crate) const PATIENCE_MAX: Duration = Duration::from_millis(2_500);

/// A replica speaks so long before its worker's patience ends, and not before half of it.
pub(crate) const PULSE_LEAD: Duration = Duration::from_millis(700);

/// After this part of that patience a pulse goes along with any answer: then it costs no packet of its own.
pub(crate) const PULSE_ALONG_PART: u32 = 8;

/// Unanswered calls of one worker. Renewals have as many places more.
pub(crate) const CALLS_MAX: usize = 128;

/// How long a worker waits for an answer, or for a stream to open.
pub(crate) const CALL_TIMEOUT: Duration = Duration::from_secs(15);

/// A replica that has not answered after so long is not waited for alone: the next is asked, too.
pub(crate) const HEAD_START: Duration = Duration::from_millis(400);

/// The same where no lease is at stake.
pub(crate) const FIRST_HEAD_START: Duration = Duration::from_secs(2);

/// How long a connection may take, without its handshake: to give that up would waste a busy replica's work.
pub(crate) const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);

/// Streams in a row after which a worker's patience grows no more.
pub(crate) const MISSES_MAX: u32 = 4;

/// The pause before the same replica is asked again is this part of the search so far:
pub(crate) const PAUSE_PART: u32 = 4;

/// at least
pub(crate) const PAUSE_MIN: Duration = Duration::from_millis(100);

/// and at most.
pub(crate) const PAUSE_MAX: Duration = Duration::from_secs(10);

/// Bytes of a worker's message: no entry of its own is larger.
pub(crate) const MESSAGE_BYTES_MAX: usize = 1024 * 1024;

/// Bytes of one worker's output on their way into the log. Its renewals queue behind them.
pub(crate) const OUTPUT_BYTES_PER_WORKER_MAX: usize = 256 * 1024;

/// The same for all machines of one replica. Beyond it jobs wait at their pipes.
pub(crate) const OUTPUT_BYTES_MAX: usize = 8 * 1024 * 1024;

/// What the smallest batch of lines counts as.
pub(crate) const BATCH_BYTES_MIN: usize = 8 * 1024;

/// Bytes of a page of declared actions. Pulses queue behind it.
pub(crate) const CATALOG_BYTES_MAX: usize = 256 * 1024;

/// Lines of a job that a notification has,
pub(crate) const BACKGROUND_LINES_MAX: u8 = 50;

/// and characters of each: more than any message shows.
pub(crate) const BACKGROUND_LINE_CHARS_MAX: usize = 4_096;

/// Refused workers that a replica warns of,
pub(crate) const REFUSALS_MAX: usize = 4;

/// and for how long.
pub(crate) const REFUSAL_KEPT: Duration = Duration::from_mins(15);

/// Bytes of the version that a worker names.
pub(crate) const VERSION_BYTES_MAX: usize = 64;
