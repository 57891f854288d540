//! The command line's limits and timeouts, each with its reason.

use std::time::Duration;

/// How long `notifier test` waits for a worker to accept the notifier, which may have just been declared.
pub(crate) const NOTIFIER_TIMEOUT: Duration = Duration::from_secs(3);

/// How long `stint check` waits for remaining output after the command exits.
pub(crate) const LAST_OUTPUT_WAIT: Duration = Duration::from_secs(2);

/// Largest file that `apply` validates before sending. Above this, local validation takes a fifth of the
/// total time.
pub(crate) const LOCAL_VALIDATION_BYTES_MAX: usize = 1024 * 1024;

/// Maximum workers named in a shared warning, so that it fits on one line.
pub(crate) const WARNED_WORKERS_SHOWN: usize = 3;

/// Lines of a result that `job get` shows, enough for the end of a traceback.
pub(crate) const RESULT_LINES_SHOWN: usize = 20;

/// Characters shown of each of those lines.
pub(crate) const RESULT_LINE_CHARS_SHOWN: usize = 500;

/// Maximum encoded size of one batch. A message can have 4 MiB, and each job adds up to 4 bytes of framing.
pub(crate) const BATCH_BYTES_MAX: usize = 4_000_000;

/// Invalid jobs reported for a file; the rest are only counted. A bad file usually has the same error on
/// every line.
pub(crate) const INVALID_JOBS_SHOWN: usize = 10;

/// The time between two requests for the progress of a backfill.
pub(crate) const BACKFILL_POLL_INTERVAL: Duration = Duration::from_millis(500);

/// The shortest time between two checks of a context's addresses, so that a script's loop does not double its calls.
pub(crate) const CONTEXT_CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// How long that check waits for one address.
pub(crate) const CONTEXT_CHECK_TIMEOUT: Duration = Duration::from_secs(2);

/// How often `job list` reports the progress of a search. Most lists are complete sooner.
pub(crate) const SEARCH_PROGRESS_INTERVAL: Duration = Duration::from_secs(1);

/// How often `--follow` checks why its job has not started. A job that starts sooner needs no explanation.
pub(crate) const WAIT_REASON_INTERVAL: Duration = Duration::from_secs(3);

/// The shortest pause between two checks for new output of a workflow run.
pub(crate) const RUN_POLL_PAUSE: Duration = Duration::from_millis(250);

/// The pause as a multiple of the time that the last check took, so that following a large run cannot keep the
/// cluster busy.
pub(crate) const RUN_POLL_PAUSE_FACTOR: u32 = 2;

/// How often `stint dev --apply` checks its files. An editor finishes saving within this time.
pub(crate) const SAVE_POLL_INTERVAL: Duration = Duration::from_millis(250);

/// Successes, and failures, that `stint dev --apply` prints per [`OUTCOMES_INTERVAL`]. More would be unreadable.
pub(crate) const OUTCOMES_SHOWN: usize = 10;

/// See [`OUTCOMES_SHOWN`].
pub(crate) const OUTCOMES_INTERVAL: Duration = Duration::from_secs(1);

/// Lines of output printed with each outcome, enough for an error message.
pub(crate) const OUTCOME_LINES_SHOWN: u64 = 5;

/// How often `stint maintenance start --wait` counts the running jobs.
pub(crate) const MAINTENANCE_POLL_INTERVAL: Duration = Duration::from_millis(500);

/// The most characters of an audit record's object in a table. A bulk change lists hundreds of IDs.
pub(crate) const AUDIT_OBJECT_CHARS_SHOWN: usize = 110;

/// The number of actions that a row of `stint job failures` names, which leaves space for its error.
pub(crate) const FAILURE_ACTIONS_SHOWN: usize = 2;

/// How long the same command continues an interrupted `job submit --from`. Later, it asks whether the jobs are new.
pub(crate) const SUBMISSION_CONTINUED_WITHIN: Duration = Duration::from_mins(30);
