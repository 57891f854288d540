//! Examples for crons, action configs and actions.

use serde_json::{Value, json};

use super::{
    Example, ExampleRequest, access_examples, body, both, empty_request, query, separate, with_id,
};
use crate::support::Cluster;

pub(super) const YEARLY: &str =
    r#"{"action":"noop","schedule":"@yearly","retries":2,"deadline":"1h"}"#;

pub(super) fn cron_examples(operation: &str, cluster: &Cluster) -> Vec<Example> {
    match operation {
        "PutCron" => {
            put_named(cluster);
            put_cron()
        }
        "ListCrons" => vec![
            both(empty_request()),
            both(query([("after", "o")])),
            both(query([("all", "true")])),
            both(query([("all", "true"), ("after", "noop"), ("afterName", "daily")])),
            both(query([("afterName", "a/b")])).fails_with("INVALID_PARAMETERS"),
        ],
        "DeleteCron" => {
            for action in ["noop", "say"] {
                let cron = YEARLY.replace("noop", action);
                cluster.post(0, "/api/v0/crons", &cron).expect("request failed");
            }
            put_named(cluster);
            vec![
                separate(named("weekly"), named("daily")),
                both(named("weekly")).fails_with("NO_SUCH_CRON"),
                separate(with_id("noop"), with_id("say")),
                both(with_id("noop")).fails_with("NO_SUCH_CRON"),
            ]
        }
        "GetCron" | "PauseCron" | "ResumeCron" | "GetCronHistory" => {
            cluster.post(0, "/api/v0/crons", YEARLY).expect("request failed");
            put_named(cluster);
            vec![
                both(with_id("noop")),
                both(with_id("x")).fails_with("NO_SUCH_CRON"),
                both(named("weekly")),
                both(named("monthly")).fails_with("NO_SUCH_CRON"),
                both(named("a/b")).fails_with("INVALID_PARAMETERS"),
            ]
        }
        "RunCron" => run_cron(cluster),
        "StartBackfill" | "CancelBackfill" => backfill(operation, cluster),
        "PreviewSchedule" => {
            cluster.post(0, "/api/v0/crons", YEARLY).expect("request failed");
            vec![
                both(query([("schedule", "@yearly"), ("timeZone", "Europe/Berlin")])),
                both(query([("action", "noop"), ("n", "2")])),
                both(empty_request()).fails_with("INVALID_PARAMETERS"),
                both(query([("schedule", "@never")])).fails_with("INVALID_PARAMETERS"),
                both(query([("schedule", "@daily"), ("n", "0")])).fails_with("INVALID_PARAMETERS"),
                both(query([("schedule", "@daily"), ("action", "noop")]))
                    .fails_with("INVALID_PARAMETERS"),
                both(query([("schedule", "@daily"), ("only", "x,y")]))
                    .fails_with("INVALID_PARAMETERS"),
                both(query([("action", "noop"), ("except", "x")])).fails_with("INVALID_PARAMETERS"),
                both(query([("action", "x")])).fails_with("NO_SUCH_CRON"),
                both(query([("action", "noop"), ("name", "x")])).fails_with("NO_SUCH_CRON"),
            ]
        }
        other => config_examples(other, cluster),
    }
}

fn config_examples(operation: &str, cluster: &Cluster) -> Vec<Example> {
    match operation {
        "ListActionConfigs" | "ListActions" => {
            vec![both(empty_request()), both(query([("after", "o")]))]
        }
        "GetAction" => vec![both(with_id("say")), both(with_id("x")).fails_with("NO_SUCH_ACTION")],
        "GetDeclarations" => {
            put_named(cluster);
            vec![
                both(empty_request()),
                both(query([("set", "x")])),
                both(query([("set", "a/b")])).fails_with("INVALID_PARAMETERS"),
            ]
        }
        "Declare" => {
            put_named(cluster);
            let with = |text: &str| body(json!({"text": text, "dryRun": true, "prune": true}));
            vec![
                both(with(
                    "[actions.a]\nshell = 'a'\n[[actions.a.schedules]]\nschedule = '@daily'\n",
                )),
                both(with("[calendars.a]\ndates = ['2026-12-25']\n")),
                both(body(json!({"text": "set = 'x'"}))),
                both(with("[actions.a]\nshall = 'a'\n[actions.b]\n"))
                    .fails_with("INVALID_PARAMETERS"),
                both(body(json!({"text": "", "set": "x"}))).fails_with("INVALID_PARAMETERS"),
                both(body(json!({"text": "set = 'x'", "set": "a b"})))
                    .fails_with("INVALID_PARAMETERS"),
            ]
        }
        "PutActionConfig" => vec![
            both(body(json!({"action": "noop", "parameters": {"A": "b"}}))).ignoring(&["id"]),
            both(body(json!({"action": "noop"}))).ignoring(&["id"]),
            both(body(json!({"parameters": {"A": "b"}}))).fails_with("INVALID_PARAMETERS"),
            both(body(json!({"action": "unheard-of"}))).fails_with("NO_SUCH_ACTION"),
        ],
        "GetActionConfig" => {
            let config = r#"{"action":"say","parameters":{"A":"b"}}"#;
            cluster.post(0, "/api/v0/action_configs", config).expect("request failed");
            vec![both(with_id("say")), both(with_id("x")).fails_with("NO_SUCH_ACTION_CONFIG")]
        }
        "DeleteActionConfig" => {
            for action in ["noop", "say"] {
                let config = format!(r#"{{"action":"{action}","parameters":{{}}}}"#);
                cluster.post(0, "/api/v0/action_configs", &config).expect("request failed");
            }
            vec![
                separate(with_id("noop"), with_id("say")),
                both(with_id("noop")).fails_with("NO_SUCH_ACTION_CONFIG"),
            ]
        }
        other => access_examples(other, cluster),
    }
}

/// Builds a request for the `noop` cron with this name.
fn named(name: &'static str) -> ExampleRequest {
    with_id("noop").with_query([("name", name)])
}

/// Creates two named crons, retrying until the feature level supports names.
fn run_cron(cluster: &Cluster) -> Vec<Example> {
    let cron = r#"{"action":"noop","schedule":"@yearly","capacityMap":{"none":1}}"#;
    cluster.post(0, "/api/v0/crons", cron).expect("request failed");
    let generated = &["id", "retryFromID", "lastUpdated", "scheduledAt", "scheduledFor"];
    put_named(cluster);
    vec![
        both(with_id("noop")).ignoring(generated),
        both(with_id("x")).fails_with("NO_SUCH_CRON"),
        both(named("weekly")).ignoring(generated),
        both(
            with_id("noop")
                .with_body(json!({"at": "2020-01-01", "parameters": {"a": "{scheduled:date}"}})),
        )
        .ignoring(generated),
        both(with_id("noop").with_body(json!({"at": "yesterday"})))
            .fails_with("INVALID_PARAMETERS"),
    ]
}

fn backfill(operation: &str, cluster: &Cluster) -> Vec<Example> {
    // No worker has this capacity, so the backfill stays at its first tick.
    let cron = r#"{"action":"false","schedule":"@yearly","capacityMap":{"none":1}}"#;
    cluster.post(0, "/api/v0/crons", cron).expect("request failed");
    cluster.post(0, "/api/v0/crons", YEARLY).expect("request failed");
    let range = json!({"from": "2020-01-01", "to": "2022-01-01"});
    cluster.post(0, "/api/v0/crons/false/backfill", &range.to_string()).expect("request failed");
    if operation == "CancelBackfill" {
        return vec![
            both(with_id("false")),
            both(with_id("noop")).fails_with("CONFLICT"),
            both(with_id("x")).fails_with("NO_SUCH_CRON"),
        ];
    }
    let dry_run = json!({"from": "2020-01-01", "to": "2022-01-01", "dryRun": true});
    let backwards = json!({"from": "2022-01-01", "to": "2020-01-01"});
    vec![
        both(with_id("noop").with_body(dry_run)),
        both(with_id("false").with_body(range.clone())).fails_with("CONFLICT"),
        both(with_id("x").with_body(range)).fails_with("NO_SUCH_CRON"),
        both(with_id("noop").with_body(backwards)).fails_with("INVALID_PARAMETERS"),
    ]
}

fn put_named(cluster: &Cluster) {
    for name in ["daily", "weekly"] {
        let mut cron = json!({"action": "noop", "schedule": "@yearly", "name": name});
        cron["capacityMap"] = json!({"none": 1});
        cluster.post_until(0, "/api/v0/crons", &cron.to_string(), 202);
    }
}

fn put_cron() -> Vec<Example> {
    let full = json!({
        "action": "say", "schedule": "0 0 3 1 1 *", "retries": 2, "capacityMap": {"scan": 1},
        "parameters": {"A": "b"}, "deadline": "1h", "stopTimeout": "30s",
        "timeZone": "Europe/Berlin", "missed": "all", "missedWindow": "1m", "overlap": "skip",
        "jitter": "1.5m",
    });
    let with = |field: &str, value: Value| {
        let mut body = json!({"action": "noop", "schedule": "@yearly"});
        body[field] = value;
        ExampleRequest { body: Some(body), ..ExampleRequest::default() }
    };
    vec![
        both(body(full)).ignoring(&["id"]),
        both(with("capacityMap", json!({}))).ignoring(&["id"]),
        both(with("name", json!("a b"))).fails_with("INVALID_PARAMETERS"),
        both(with("schedule", json!("99 * * * *"))).fails_with("INVALID_PARAMETERS"),
        both(with("schedule", json!(""))).fails_with("INVALID_PARAMETERS"),
        both(with("timeZone", json!("Europe/Atlantis"))).fails_with("INVALID_PARAMETERS"),
        both(with("missed", json!("some"))).fails_with("INVALID_PARAMETERS"),
        both(with("missedWindow", json!("25h"))).fails_with("INVALID_PARAMETERS"),
        both(with("overlap", json!("ALLOW"))).fails_with("INVALID_PARAMETERS"),
        both(with("jitter", json!("-1s"))).fails_with("INVALID_PARAMETERS"),
        both(with("except", json!(["unheard-of"]))).fails_with("INVALID_PARAMETERS"),
        both(with("only", json!(["unheard-of"]))).fails_with("INVALID_PARAMETERS"),
        both(with("action", json!("unheard-of"))).fails_with("NO_SUCH_ACTION"),
    ]
}
