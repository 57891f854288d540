//! The limits of loans, reservations, keys and the order of the queue.

use crate::record::Span;

/// How long a wait counts after its last report. It outlasts a client's move to another replica.
pub const LOAN_TIME: Span = Span::from_ms(3_000);

/// The most queued jobs in the report of one wait. Later reports name the next ones.
pub const LOAN_AWAITED_MAX: usize = 16;

/// The most jobs that run on one loan at once.
pub const LOAN_BORROWERS_MAX: usize = 64;

/// The most waits in one entry.
pub const LOANS_PER_ENTRY_MAX: usize = 256;

/// The loans that a claim examines, latest report first. Reports are repeated, so each loan gets its turn.
pub const LOANS_PER_CLAIM_MAX: usize = 32;

/// The most leases up to which a full worker takes awaited jobs. Its queue of updates has room for them.
pub const LOAN_LEASES_MAX: usize = 20_000;

/// The most reservations, all of which each entry reviews.
pub const RESERVATIONS_MAX: usize = 64;

/// The most times that one claim changes a reservation, or starts jobs before it decides on one.
pub const RESERVING_ROUNDS_MAX: usize = 8;

/// A job that has run for this long may be a service, so no reservation waits for its end.
pub const LASTING_AFTER: Span = Span::from_ms(3_600_000);

/// The age from which a reservation also holds against jobs of a higher priority.
pub const RESERVATION_FIRM_AFTER: Span = Span::from_ms(600_000);

/// The jobs that are not exempt after which the claim of a busy worker stops searching among jobs like them.
pub const UNEXEMPT_PER_CLAIM_MAX: usize = 64;

/// The most jobs in one shared process, and in all of a worker's together. One entry requeues them if the worker dies.
pub const CONCURRENCY_MAX: u32 = 4_096;

/// The subqueues of other actions after which a claim stops searching for more jobs for its shared processes.
pub const SKIPPED_PER_FILL_MAX: usize = 64;

/// The most keys without jobs whose buckets and holds a limit remembers, in about 60 MiB. Beyond that, it forgets those
/// that would end first.
pub const IDLE_KEYS_MAX: usize = 500_000;

/// The most keys that open or are forgotten before an entry's command, and again after it.
pub const KEY_TIMERS_PER_ENTRY_MAX: usize = 2_048;

/// The most keys in one record of a checkpoint.
pub const KEYS_PER_RECORD_MAX: usize = 1_024;

/// The groups into which the jobs of a key are divided by the code that they need. Each start visits all of them.
pub const KEY_GROUPS_MAX: u64 = 61;

/// The keys with the largest backlogs that a queue shows.
pub const KEYS_SHOWN_MAX: usize = 10;

/// The most jobs with keys that are examined to count those that could start.
pub const STARTABLE_SCANNED_MAX: usize = 10_000;

/// How often in a row a job returns to the queue for its rate. In a large fleet, each claim may find a process that has yet
/// to load.
pub const LATE_STARTS_MAX: usize = 3;
