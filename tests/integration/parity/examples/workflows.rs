//! Examples for runs of workflows. They leave no run unfinished, because other examples wait for an idle cluster.

use serde_json::json;

use super::{Example, UNKNOWN_ID, both, finished_job, query, separate, with_id};
use crate::support::Cluster;

const DECLARED: &str = "set = 'flows'\n\
    [actions.gate.steps.review]\napproval = { message = 'ship it?' }\n\
    [actions.hasty.steps.review]\napproval = { timeout = '1ms' }\n";

/// The fields in which the jobs of two runs differ.
const GENERATED: &[&str] = &[
    "id",
    "retryFromID",
    "runID?",
    "parentID?",
    "lastUpdated",
    "finishedAt",
    "startedAt",
    "scheduledAt",
    "scheduledFor?",
    "scheduledDate?",
];

pub(super) fn for_operation(operation: &str, cluster: &Cluster) -> Vec<Example> {
    cluster.wait_for_newest_level();
    let declared = cluster.post(0, "/api/v0/declarations", &json!({"text": DECLARED}).to_string());
    assert!(declared.as_ref().is_ok_and(|response| response.status == 200), "{declared:?}");
    let start = |action: &str, status: &str| {
        let run = cluster.submit(0, &json!({"action": action}).to_string());
        cluster.wait_for_status(0, &run, status);
        run
    };
    let failed = start("hasty", "error");
    let unknown = both(with_id(UNKNOWN_ID)).fails_with("NO_SUCH_JOB");
    match operation {
        "GetRun" => vec![
            both(with_id(failed)),
            both(with_id(finished_job(cluster))).fails_with("INVALID_PARAMETERS"),
            unknown,
        ],
        "ListRuns" => vec![
            both(query([("action", "hasty"), ("limit", "1")])),
            both(query([("action", "hasty"), ("byPeriod", "true")])),
            both(query([("byPeriod", "true")])).fails_with("INVALID_PARAMETERS"),
            both(query([("cron", "x")])).fails_with("INVALID_PARAMETERS"),
        ],
        "ResumeJob" => vec![
            separate(with_id(start("hasty", "error")), with_id(start("hasty", "error")))
                .ignoring(GENERATED),
            both(with_id(failed).with_body(json!({"from": "x"}))).fails_with("INVALID_PARAMETERS"),
            unknown,
        ],
        _ => {
            let decide = || with_id(start("gate", "running")).with_body(json!({"comment": "ok"}));
            vec![
                separate(decide(), decide()).ignoring(GENERATED),
                both(with_id(failed)).fails_with("CONFLICT"),
                unknown,
            ]
        }
    }
}
