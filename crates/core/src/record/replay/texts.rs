//! The texts that entries up to feature level 6 store. They must never change, or an old log replays differently.

/// Words a phrase of `wording.rs`. Returns `None` for those that only later levels create.
#[expect(clippy::too_many_lines, reason = "one arm for each phrase")]
pub(crate) fn released(number: u64, arguments: &[String]) -> Option<String> {
    Some(match (number, arguments) {
        (1, [code]) => format!("exit code {code}"),
        (2, [signal]) => format!("killed by signal {signal}"),
        (3, []) => "stopped at its deadline".to_owned(),
        (4, []) => "stopped by its worker".to_owned(),
        (5, [why]) => format!("could not start: {why}"),
        (6, []) => "its worker died".to_owned(),
        (7, []) => "its worker was shut down".to_owned(),
        (8, [failed]) => format!("{failed} of its children failed"),
        (9, [job]) => format!("job {job} failed, and its retry expired before it started"),
        (10, []) => "the job expired before it started".to_owned(),
        (11, [cause, time]) => format!("{cause} (backfill of {time})"),
        (12, [worker]) => format!("worker {worker} lost its lease while it ran the job"),
        (13, [worker]) => format!("worker {worker} died while it ran the job"),
        (14, [within]) => format!("not started within {within}"),
        (15, [after]) => format!("still running after {after}"),
        (16, [every]) => format!("no success within {every}"),
        (17, [every, hosts]) => format!("no success within {every} on {hosts}"),
        (18, [hosts, more]) => format!("{hosts} and {more} more"),
        (19, []) => "1 tick skipped".to_owned(),
        (20, [ticks]) => format!("{ticks} ticks skipped"),
        (21, [what, worker]) => format!("{what} on worker {worker}"),
        (22, [what, note]) => format!("{what}: {note}"),
        (23, [name]) => format!("step \"{name}\""),
        (24, [id]) => format!("job {id}"),
        (25, [cause]) => format!("{cause} did not succeed"),
        (26, [cause]) => format!("{cause} was skipped"),
        (27, []) => "it runs only after a failure".to_owned(),
        (28, []) => "its run did not start".to_owned(),
        (29, []) => "its run was canceled".to_owned(),
        (30, []) => "its run reached its deadline".to_owned(),
        (31, []) => "it expired before it started".to_owned(),
        (32, []) => "it was canceled".to_owned(),
        (33, [step, cause]) => format!("step \"{step}\" failed: {cause}"),
        (34, [item, cause]) => format!("{item} failed: {cause}"),
        (35, [cause, failed, total]) => format!("{cause} ({failed} of {total} items failed)"),
        (36, [step]) => format!("step \"{step}\" needs approval"),
        (37, [step, timeout]) => format!("step \"{step}\" needs approval within {timeout}"),
        (38, []) => "rejected".to_owned(),
        (39, [user]) => format!("rejected by {user}"),
        (40, []) => "it was not approved in time".to_owned(),
        (41, [name, problem]) => format!("parameter \"{name}\": {problem}"),
        (42, [problem]) => format!("for_each: {problem}"),
        (43, [template, problem]) => format!("for_each: {template} {problem}"),
        (44, [step, problem]) => format!("the result of step \"{step}\" {problem}"),
        (45, [problem]) => format!("the item {problem}"),
        (46, [most]) => format!("its parameters exceed {most} bytes"),
        (47, [most]) => format!("the value exceeds {most} bytes"),
        (48, [name]) => format!("the run has no parameter \"{name}\""),
        (49, []) => "is missing; the step must write it to the file $STINT_RESULT".to_owned(),
        (50, [bytes, result, list, run]) => format!(
            "has {bytes} bytes, too many to pass on: the limits are {result} for a result, {list} for the \
             list of a for_each, and {run} for a whole run"
        ),
        (51, [excerpt]) => format!("is not JSON: {excerpt}"),
        (52, [name, excerpt]) => format!("has no field {name:?} in {excerpt}"),
        (53, [excerpt]) => format!("is not a JSON array: {excerpt}"),
        (54, [items, most]) => format!("has {items} items; the limit is {most}"),
        (55, [got, most]) => format!("number of parameters: {got} exceeds the limit of {most}"),
        (56, [got, most]) => format!("bytes of parameters: {got} exceeds the limit of {most}"),
        (57, [got, most]) => {
            format!("length of a parameter name: {got} exceeds the limit of {most}")
        }
        (58, [action, name, problem]) => {
            format!("action \"{action}\": the parameter {name:?} {problem}")
        }
        (59, []) => "is missing".to_owned(),
        (60, []) => "is not declared by this action".to_owned(),
        (61, [bytes, most]) => format!("has {bytes} bytes, more than {most}"),
        (62, []) => "is not an integer".to_owned(),
        (63, [number, minimum]) => format!("is {number}, less than {minimum}"),
        (64, [number, maximum]) => format!("is {number}, more than {maximum}"),
        (65, [values]) => format!("must be one of {values}"),
        (66, []) => "contains a NUL byte, which cannot be passed to a process".to_owned(),
        (67, [bytes, most]) => format!(
            "has {bytes} bytes, but at most {most} can be passed to a process: store it in a file or \
             another place that the process can read"
        ),
        (68, [other, variable]) => {
            format!("and {other:?} would both be the variable {variable}: rename one of them")
        }
        (69, []) => "the first token of the cluster".to_owned(),
        (70, []) => "drawn on the machine of a replica".to_owned(),
        _ => return None,
    })
}
