//! Examples for crons, action configs and actions.

use serde_json::{Value, json};

use super::{Example, ExampleRequest, about, access_examples, body, plain, query, same, separate};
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
            same(plain()),
            same(query([("after", "o")])),
            same(query([("all", "true")])),
            same(query([("all", "true"), ("after", "noop"), ("afterName", "daily")])),
            same(query([("afterName", "a/b")])).refused("INVALID_PARAMETERS"),
        ],
        "DeleteCron" => {
            for action in ["noop", "say"] {
                let cron = YEARLY.replace("noop", action);
                cluster.post(0, "/api/v0/crons", &cron).expect("request failed");
            }
            put_named(cluster);
            vec![
                separate(named("weekly"), named("daily")),
                same(named("weekly")).refused("NO_SUCH_CRON"),
                separate(about("noop"), about("say")),
                same(about("noop")).refused("NO_SUCH_CRON"),
            ]
        }
        "GetCron" | "PauseCron" | "ResumeCron" | "GetCronHistory" => {
            cluster.post(0, "/api/v0/crons", YEARLY).expect("request failed");
            put_named(cluster);
            vec![
                same(about("noop")),
                same(about("x")).refused("NO_SUCH_CRON"),
                same(named("weekly")),
                same(named("monthly")).refused("NO_SUCH_CRON"),
                same(named("a/b")).refused("INVALID_PARAMETERS"),
            ]
        }
        "RunCron" => {
            let cron = r#"{"action":"noop","schedule":"@yearly","capacityMap":{"none":1}}"#;
            cluster.post(0, "/api/v0/crons", cron).expect("request failed");
            let generated = &["id", "retryFromID", "lastUpdated", "scheduledAt"];
            put_named(cluster);
            vec![
                same(about("noop")).ignoring(generated),
                same(about("x")).refused("NO_SUCH_CRON"),
                same(named("weekly")).ignoring(generated),
            ]
        }
        "PreviewSchedule" => {
            cluster.post(0, "/api/v0/crons", YEARLY).expect("request failed");
            vec![
                same(query([("schedule", "@yearly"), ("timeZone", "Europe/Berlin")])),
                same(query([("action", "noop"), ("n", "2")])),
                same(plain()).refused("INVALID_PARAMETERS"),
                same(query([("schedule", "@never")])).refused("INVALID_PARAMETERS"),
                same(query([("schedule", "@daily"), ("n", "0")])).refused("INVALID_PARAMETERS"),
                same(query([("schedule", "@daily"), ("action", "noop")]))
                    .refused("INVALID_PARAMETERS"),
                same(query([("schedule", "@daily"), ("only", "x,y")]))
                    .refused("INVALID_PARAMETERS"),
                same(query([("action", "noop"), ("except", "x")])).refused("INVALID_PARAMETERS"),
                same(query([("action", "x")])).refused("NO_SUCH_CRON"),
                same(query([("action", "noop"), ("name", "x")])).refused("NO_SUCH_CRON"),
            ]
        }
        other => config_examples(other, cluster),
    }
}

fn config_examples(operation: &str, cluster: &Cluster) -> Vec<Example> {
    match operation {
        "ListActionConfigs" | "ListActions" => {
            vec![same(plain()), same(query([("after", "o")]))]
        }
        "GetAction" => vec![same(about("say")), same(about("x")).refused("NO_SUCH_ACTION")],
        "GetDeclarations" => {
            put_named(cluster);
            vec![
                same(plain()),
                same(query([("set", "x")])),
                same(query([("set", "a/b")])).refused("INVALID_PARAMETERS"),
            ]
        }
        "Declare" => {
            put_named(cluster);
            let with = |text: &str| body(json!({"text": text, "dryRun": true, "prune": true}));
            vec![
                same(with(
                    "[actions.a]\nshell = 'a'\n[[actions.a.schedules]]\nschedule = '@daily'\n",
                )),
                same(with("[calendars.a]\ndates = ['2026-12-25']\n")),
                same(body(json!({"text": "set = 'x'"}))),
                same(with("[actions.a]\nshall = 'a'\n[actions.b]\n")).refused("INVALID_PARAMETERS"),
                same(body(json!({"text": "", "set": "x"}))).refused("INVALID_PARAMETERS"),
                same(body(json!({"text": "set = 'x'", "set": "a b"})))
                    .refused("INVALID_PARAMETERS"),
            ]
        }
        "PutActionConfig" => vec![
            same(body(json!({"action": "noop", "parameters": {"A": "b"}}))).ignoring(&["id"]),
            same(body(json!({"action": "noop"}))).ignoring(&["id"]),
            same(body(json!({"parameters": {"A": "b"}}))).refused("INVALID_PARAMETERS"),
            same(body(json!({"action": "unheard-of"}))).refused("NO_SUCH_ACTION"),
        ],
        "GetActionConfig" => {
            let config = r#"{"action":"say","parameters":{"A":"b"}}"#;
            cluster.post(0, "/api/v0/action_configs", config).expect("request failed");
            vec![same(about("say")), same(about("x")).refused("NO_SUCH_ACTION_CONFIG")]
        }
        "DeleteActionConfig" => {
            for action in ["noop", "say"] {
                let config = format!(r#"{{"action":"{action}","parameters":{{}}}}"#);
                cluster.post(0, "/api/v0/action_configs", &config).expect("request failed");
            }
            vec![
                separate(about("noop"), about("say")),
                same(about("noop")).refused("NO_SUCH_ACTION_CONFIG"),
            ]
        }
        other => access_examples(other, cluster),
    }
}

/// Builds a request for the `noop` cron with this name.
fn named(name: &'static str) -> ExampleRequest {
    about("noop").with_query([("name", name)])
}

/// Creates two named crons, retrying until the feature level supports names.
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
        same(body(full)).ignoring(&["id"]),
        same(with("capacityMap", json!({}))).ignoring(&["id"]),
        same(with("name", json!("a b"))).refused("INVALID_PARAMETERS"),
        same(with("schedule", json!("99 * * * *"))).refused("INVALID_PARAMETERS"),
        same(with("schedule", json!(""))).refused("INVALID_PARAMETERS"),
        same(with("timeZone", json!("Europe/Atlantis"))).refused("INVALID_PARAMETERS"),
        same(with("missed", json!("some"))).refused("INVALID_PARAMETERS"),
        same(with("missedWindow", json!("25h"))).refused("INVALID_PARAMETERS"),
        same(with("overlap", json!("ALLOW"))).refused("INVALID_PARAMETERS"),
        same(with("jitter", json!("-1s"))).refused("INVALID_PARAMETERS"),
        same(with("except", json!(["unheard-of"]))).refused("INVALID_PARAMETERS"),
        same(with("only", json!(["unheard-of"]))).refused("INVALID_PARAMETERS"),
        same(with("action", json!("unheard-of"))).refused("NO_SUCH_ACTION"),
    ]
}
