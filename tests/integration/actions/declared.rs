//! How an action's defaults and parameter rules apply to submissions.

use serde_json::{Value, json};

use crate::support::program::stint;
use crate::support::records::output_lines;
use crate::support::{Cluster, Options};

const ACTIONS: &str = r#"
[actions.scan]
description = "Looks into an image."
command = ["sh", "-c", 'printf "%s\n" "$@"; env', "--", "{param:image}", "--depth={param:depth}"]
deadline = "1h"
stop_timeout = "2s"
retries = 1
capacity = { scan = 1 }
backoff = { first = "10ms", factor_percent = 200, max = "1s", jitter_percent = 50 }
only_declared = true
parameters.image = { pattern = '[a-z][a-z0-9:./-]*', bytes_max = 20 }
parameters.depth = { default = "3", minimum = 1, maximum = 9 }
parameters.mode = { values = ["quick", "thorough"] }

[actions.plain]
command = ["sh", "-c", 'env']
"#;

fn cluster() -> Cluster {
    let capacity = "{ scan = 5 }";
    Cluster::start(&Options { capacity, actions: ACTIONS, ..Options::one_replica() })
}

#[cfg(all_tests)]
#[test]
fn jobs_inherit_their_actions_defaults() {
    let cluster = cluster();
    let submit = |body: &str| cluster.post(0, "/api/v0/jobs", body).expect("request failed").json();
    let defaulted = submit(r#"{"action":"scan","parameters":{"image":"alpine:3"}}"#);
    for (field, expected) in [
        ("deadline", json!("1h")),
        ("stopTimeout", json!("2s")),
        ("retriesTotal", json!(1)),
        ("capacityMap", json!({"scan": 1})),
        ("parameters", json!({"image": "alpine:3", "depth": "3"})),
    ] {
        assert_eq!(defaulted[field], expected, "{field}: {defaulted}");
    }
    let explicit = submit(
        r#"{"action":"scan","parameters":{"image":"a","depth":"9","mode":"quick"},"retries":0,
            "deadline":"0s","stopTimeout":"1s","capacityMap":{}}"#,
    );
    for (field, expected) in [
        ("deadline", json!("0s")),
        ("stopTimeout", json!("1s")),
        ("retriesTotal", json!(0)),
        ("capacityMap", json!({})),
    ] {
        assert_eq!(explicit[field], expected, "{field}: {explicit}");
    }
    let id = explicit["id"].as_str().expect("no ID");
    // A zero deadline means no deadline, so the job is not killed at once.
    cluster.wait_for_status(0, id, "done");
    assert_eq!(output_lines(&cluster, 0, id)[..2], ["a", "--depth=9"]);
}

#[test]
fn invalid_parameters_are_rejected_with_the_reason() {
    let cluster = cluster();
    let long = "a".repeat(21);
    for (parameters, field, problem) in [
        (json!({}), "parameters.image", "is missing"),
        (json!({"image": "A"}), "parameters.image", "does not match [a-z]"),
        (json!({"image": "a b"}), "parameters.image", "does not match [a-z]"),
        (json!({"image": "-rf"}), "parameters.image", "does not match [a-z]"),
        (json!({"image": "a\nb"}), "parameters.image", "does not match [a-z]"),
        (json!({"image": long}), "parameters.image", "has 21 bytes, more than 20"),
        (json!({"image": "a", "depth": "10"}), "parameters.depth", "is 10, more than 9"),
        (json!({"image": "a", "depth": "x"}), "parameters.depth", "is not an integer"),
        (
            json!({"image": "a", "mode": "slow"}),
            "parameters.mode",
            "must be one of quick, thorough",
        ),
        (
            json!({"image": "a", "PATH": "/evil"}),
            "parameters.PATH",
            "is not declared by this action",
        ),
    ] {
        let body = json!({"action": "scan", "parameters": parameters}).to_string();
        let response = cluster.post(0, "/api/v0/jobs", &body).expect("request failed");
        assert_eq!(response.status, 400, "{body}: {response:?}");
        let error = &response.json()["errors"][0];
        assert_eq!(error["code"], "INVALID_PARAMETERS", "{error}");
        assert_eq!(error["detail"]["field"], field, "{error}");
        let message = error["detail"]["problem"].as_str().expect("not a string");
        assert!(message.contains(problem) && message.contains("\"scan\""), "{problem}: {message}");
    }
}

#[cfg(all_tests)]
#[test]
fn parameters_cannot_inject_options_or_variables() {
    let cluster = cluster();
    let value = "$(id); rm -rf / `id` \"'\n* {param:image} --help";
    let parameters = json!({"image": "a", "PATH": value, "LD_PRELOAD": value, "a=b": value});
    let body = json!({"action": "plain", "parameters": parameters}).to_string();
    let id = cluster.run_job(0, &body);
    let lines = output_lines(&cluster, 0, &id);
    let names = lines.iter().filter_map(|line| line.split_once('=')).map(|(name, _)| name);
    let known = ["PATH", "HOME", "USER", "LOGNAME", "SHELL", "PWD", "SHLVL", "_"];
    let unexpected: Vec<_> =
        names.filter(|name| !name.starts_with("STINT_") && !known.contains(name)).collect();
    // The multi-line value has no `=`, so its last line is not mistaken for a variable.
    assert!(unexpected.is_empty(), "{unexpected:?} in {lines:?}");
    assert!(lines.iter().any(|line| line == "PATH=/usr/local/bin:/usr/bin:/bin"), "{lines:?}");
    assert!(lines.iter().any(|line| line.starts_with("STINT_PARAM_LD_PRELOAD=$(id);")));
}

#[cfg(all_tests)]
#[test]
fn action_details_do_not_expose_the_command() {
    let cluster = cluster();
    let details = cluster.get_json(0, "/api/v0/actions/scan/");
    let expected = json!({
        "name": "scan",
        "description": "Looks into an image.",
        "builtIn": false,
        "workers": ["000000000001"],
        "workerCount": 1,
        "onWorkerLoss": "reclaim",
        "backoff": {"first": "10ms", "factorPercent": 200, "max": "1s", "jitterPercent": 50},
        "deadline": "1h",
        "stopTimeout": "2s",
        "retries": 1,
        "set": "",
        "capacityMap": {"scan": 1},
        "parameters": [
            {"name": "depth", "description": "", "required": false, "default": "3",
             "minimum": 1, "maximum": 9},
            {"name": "image", "description": "", "required": true, "bytesMax": 20,
             "pattern": "[a-z][a-z0-9:./-]*"},
            {"name": "mode", "description": "", "required": false, "values": ["quick", "thorough"]},
        ],
        "onlyDeclared": true,
        "children": false,
    });
    assert_eq!(details, expected);
    let all = cluster.get_json(0, "/api/v0/actions");
    let names: Vec<_> = all["actions"].as_array().expect("no list").iter().map(name).collect();
    assert!(["false", "noop", "plain", "scan", "sleep"].iter().all(|n| names.contains(n)));
    assert!(!all.to_string().contains("printf"), "{all}");
    let unknown = cluster.get(0, "/api/v0/actions/unknown").expect("request failed");
    assert_eq!(
        (unknown.status, unknown.json()["errors"][0]["code"].clone()),
        (404, "NO_SUCH_ACTION".into())
    );
    // The CLI prints the same JSON.
    let addresses = cluster.addresses();
    let run = stint(&["--address", &addresses, "--output", "json", "action", "show", "scan"]);
    assert_eq!(serde_json::from_str::<Value>(&run.out).expect("invalid JSON"), expected, "{run:?}");
    let run = stint(&["--address", &addresses, "action", "list"]);
    assert!(run.out.contains("scan") && run.out.contains("Looks into an image."), "{run:?}");
}

fn name(action: &Value) -> &str {
    action["name"].as_str().expect("invalid name")
}

#[cfg(all_tests)]
#[test]
fn action_check_works_without_a_cluster() {
    let cluster = Cluster::prepare(&Options { actions: ACTIONS, ..Options::default() });
    let file = cluster.replicas[0].config.to_str().expect("invalid path");
    let check = |args: &[&str]| stint(&[&["action", "check", "--config", file], args].concat());
    assert!(check(&[]).out.contains("2 actions: plain, scan"), "{:?}", check(&[]));
    let run = check(&["scan", "-p", "image=alpine:3", "--output", "json"]);
    let printed: Value = serde_json::from_str(&run.out).expect("invalid JSON");
    let arguments = printed["arguments"].as_array().expect("no list");
    assert_eq!(arguments[arguments.len() - 2..], ["alpine:3", "--depth=3"], "{printed}");
    assert_eq!(printed["environment"]["STINT_PARAM_IMAGE"], "alpine:3", "{printed}");
    for (args, expected_error) in [
        (&["scan", "-p", "image=-rf"][..], "the parameter \"image\" does not match"),
        (&["scan"], "the parameter \"image\" is missing"),
        (&["scna"], "no action \"scna\"; available actions: plain, scan"),
    ] {
        let run = check(args);
        assert!(run.code == Some(2) && run.err.contains(expected_error), "{args:?}: {run:?}");
    }
    std::fs::write(file, "[actions.scan]\ncommand = [\"sh\"]\nretires = 1\n").expect("I/O error");
    let run = check(&["scan"]);
    assert!(run.err.contains(&format!("{file}:3:1: unknown key \"retires\"")), "{run:?}");
}
