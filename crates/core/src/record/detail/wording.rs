//! The phrases that the state machine can store, and their current wording.
//!
//! Any release may reword a phrase. Its number and its arguments are part of the stored format, so a new phrase needs
//! a new number and an unreleased feature level.

use serde_json::Value;

use super::Phrase;
use crate::record::{JobId, Span, WorkerId};

/// Defines a constructor for each phrase, and the function that words them.
macro_rules! phrases {
    ($($number:literal $name:ident($($argument:ident: $type:ty),*) $text:literal)*) => {
        impl Phrase {$(
            pub(crate) fn $name($($argument: $type),*) -> Self {
                Self(Value::Array(vec![Value::from($number), $($argument.into()),*]))
            }
        )*}

        pub(super) fn current(number: u64, arguments: &[String]) -> Option<String> {
            match (number, arguments) {
                $(($number, [$($argument),*]) => Some(format!($text)),)*
                _ => None,
            }
        }
    };
}

phrases! {
    1 exit_code(code: i32) "exit code {code}"
    2 signaled(signal: i32) "killed by signal {signal}"
    3 deadline() "stopped at its deadline"
    4 stopped_by_worker() "stopped by its worker"
    5 could_not_start(why: &str) "could not start: {why}"
    6 worker_died() "its worker died"
    7 worker_shut_down() "its worker was shut down"
    8 children_failed(failed: u32) "{failed} of its children failed"
    9 retry_expired(job: JobId) "job {job} failed, and its retry expired before it started"
    10 job_expired() "the job expired before it started"
    120 one_unresolved() "1 failed job is still unresolved"
    121 unresolved(jobs: usize) "{jobs} failed jobs are still unresolved"
    11 of_backfill(cause: Self, time: &str) "{cause} (backfill of {time})"
    12 lease_lost(worker: &str) "worker {worker} lost its lease while it ran the job"
    13 worker_lost(worker: &str) "worker {worker} died while it ran the job"
    14 late(within: Span) "not started within {within}"
    15 slow(after: Span) "still running after {after}"
    16 missing(every: Span) "no success within {every}"
    17 missing_on(every: Span, hosts: Self) "no success within {every} on {hosts}"
    18 more_hosts(hosts: &str, more: usize) "{hosts} and {more} more"
    19 tick_skipped() "1 tick skipped"
    20 ticks_skipped(ticks: u64) "{ticks} ticks skipped"
    21 on_worker(what: Self, worker: &str) "{what} on worker {worker}"
    22 with_note(what: Self, note: &str) "{what}: {note}"
    23 step(name: &str) "step \"{name}\""
    24 job(id: JobId) "job {id}"
    25 upstream_failed(cause: Self) "{cause} did not succeed"
    26 upstream_skipped(cause: Self) "{cause} was skipped"
    27 nothing_failed() "it runs only after a failure"
    28 run_not_started() "its run did not start"
    29 run_canceled() "its run was canceled"
    30 run_past_deadline() "its run reached its deadline"
    31 step_expired() "it expired before it started"
    32 step_canceled() "it was canceled"
    33 step_failed(step: &str, cause: Self) "step \"{step}\" failed: {cause}"
    34 item_failed(item: &str, cause: Self) "{item} failed: {cause}"
    35 items_failed(cause: Self, failed: u32, total: u32)
        "{cause} ({failed} of {total} items failed)"
    36 needs_approval(step: &str) "step \"{step}\" needs approval"
    37 needs_approval_within(step: &str, timeout: Span)
        "step \"{step}\" needs approval within {timeout}"
    38 rejected() "rejected"
    39 rejected_by(user: &str) "rejected by {user}"
    40 approval_timeout() "it was not approved in time"
    41 in_parameter(name: &str, problem: Self) "parameter \"{name}\": {problem}"
    42 in_for_each(problem: Self) "for_each: {problem}"
    43 in_list(template: &str, problem: Self) "for_each: {template} {problem}"
    44 in_result(step: &str, problem: Self) "the result of step \"{step}\" {problem}"
    45 in_item(problem: Self) "the item {problem}"
    46 parameters_too_large(most: usize) "its parameters exceed {most} bytes"
    47 value_too_large(most: usize) "the value exceeds {most} bytes"
    48 no_run_parameter(name: &str) "the run has no parameter \"{name}\""
    49 no_result() "is missing; the step must write it to the file $STINT_RESULT"
    50 result_too_large(bytes: u64, result: usize, list: usize, run: usize)
        "has {bytes} bytes, too many to pass on: the limits are {result} for a result, {list} for the \
         list of a for_each, and {run} for a whole run"
    51 not_json(excerpt: &str) "is not JSON: {excerpt}"
    52 no_field(name: &str, excerpt: &str) "has no field {name:?} in {excerpt}"
    53 not_array(excerpt: &str) "is not a JSON array: {excerpt}"
    54 too_many_items(items: usize, most: usize) "has {items} items; the limit is {most}"
    55 too_many_parameters(got: usize, most: usize)
        "number of parameters: {got} exceeds the limit of {most}"
    56 too_many_bytes(got: u64, most: usize)
        "bytes of parameters: {got} exceeds the limit of {most}"
    57 name_too_long(got: usize, most: usize)
        "length of a parameter name: {got} exceeds the limit of {most}"
    58 invalid_parameter(action: &str, name: &str, problem: Self)
        "action \"{action}\": the parameter {name:?} {problem}"
    59 required() "is missing"
    60 undeclared() "is not declared by this action"
    61 too_long(bytes: u64, most: u64) "has {bytes} bytes, more than {most}"
    62 not_integer() "is not an integer"
    63 too_small(number: i64, minimum: i64) "is {number}, less than {minimum}"
    64 too_large(number: i64, maximum: i64) "is {number}, more than {maximum}"
    65 not_allowed(values: &str) "must be one of {values}"
    66 has_nul() "contains a NUL byte, which cannot be passed to a process"
    67 too_long_for_process(bytes: usize, most: usize)
        "has {bytes} bytes, but at most {most} can be passed to a process: store it in a file or \
         another place that the process can read"
    68 same_variable(other: &str, variable: &str)
        "and {other:?} would both be the variable {variable}: rename one of them"
    69 first_token() "the first token of the cluster"
    70 reset_token() "created by `stint token reset-admin`"
    71 still_snoozing(attempts: u32) "still snoozing at the limit of {attempts} attempts"
    72 masked_result()
        "the job ran, but its result has ***, which may be a masked secret, and a later step reads it"
    73 result_dropped(bytes: u64, run: usize, all: u64)
        "has {bytes} bytes, too many to pass on: a whole run can keep {run}, and all unfinished jobs \
         can hold {all} of parameters and results"
    74 wait_timeout(action: &str, day: &str) "\"{action}\" did not succeed for {day} in time"
    75 workspace_lost(worker: WorkerId)
        "its workspace was on worker {worker}, which was removed; retry the whole run"
    76 step_changed()
        "its command and its parameters were both changed during the run; resume the run to use the \
         new ones"
    110 too_many_failures(most: u32) "more than {most} items had failed"
    77 expired_snoozing(attempt: u32) "the job expired after it snoozed in attempt {attempt}"
    78 expired_after_loss() "the job lost its worker, and expired before it started again"
    79 late_snoozing(after: Span) "snoozed, and still waiting {after} after it was due"
    80 late_after_loss(within: Span) "not started again within {within} of losing its worker"
    116 replaced(by: JobId) "job {by} has a newer value for its unique key"
}

impl From<Phrase> for Value {
    fn from(phrase: Phrase) -> Self {
        phrase.0
    }
}

/// Stores arguments in the notation that the API defines for them.
macro_rules! notations {
    ($($type:ty),*) => {$(
        impl From<$type> for Value {
            fn from(argument: $type) -> Self {
                Self::String(argument.to_string())
            }
        }
    )*};
}

notations!(JobId, Span, WorkerId);
