//! Behaviour that scripts rely on: complete output, the user's environment and the attempt number.

use serde_json::{Value, json};

use crate::support::program::stint;
use crate::support::{Cluster, Options, wait_for};

const ACTIONS: &str = r#"
[actions.sh]
command = ["/bin/bash", "-c", "{param:script}"]

[actions.both]
command = ["/bin/bash", "-c", "{param:script}"]
merge_stderr = true

[actions.background]
command = ["/bin/bash", "-c", "{param:script}"]
wait_for_background = true

[actions.try]
command = ["/bin/bash", "-c", "{param:script}"]
backoff = "0s"
retries = 2

[actions.greet]
shell = '''
greeted=({you,all})
echo "${greeted[0]}: $STINT_PARAM_NAME"
'''
interpreter = "/bin/bash"
"#;

fn cluster() -> Cluster {
    let cluster = Cluster::start(&Options { actions: ACTIONS, ..Options::one_replica() });
    cluster.wait_for_newest_level();
    cluster
}

fn submit(cluster: &Cluster, action: &str, script: &str) -> String {
    let body = json!({"action": action, "parameters": {"script": script}});
    cluster.submit(0, &body.to_string())
}

/// Returns a job's output lines with their sources.
fn lines(cluster: &Cluster, id: &str) -> Vec<(String, String)> {
    let response = cluster.get_json(0, &format!("/api/v0/jobs/{id}/logs"));
    let text = |line: &Value, name: &str| line[name].as_str().expect("not a string").to_owned();
    let lines = response.as_array().expect("no lines").iter();
    lines.map(|line| (text(line, "source"), text(line, "data"))).collect()
}

/// Runs a script to completion and returns its output.
fn output(cluster: &Cluster, action: &str, script: &str) -> Vec<(String, String)> {
    let id = submit(cluster, action, script);
    cluster.wait_for_status(0, &id, "done");
    lines(cluster, &id)
}

#[test]
fn shell_action_gets_parameters_as_literal_text() {
    let cluster = cluster();
    let name = "$(id) `id` \"; exit 3 #";
    let body = json!({"action": "greet", "parameters": {"name": name}});
    let id = cluster.run_job(0, &body.to_string());
    assert_eq!(lines(&cluster, &id), [("stdout".to_owned(), format!("you: {name}"))]);
}

#[cfg(all_tests)]
#[test]
fn output_is_complete_and_killed_leftovers_are_reported() {
    let cluster = cluster();
    let texts = |lines: Vec<(String, String)>| -> Vec<String> {
        lines.into_iter().map(|(_, text)| text).collect()
    };
    // The filter writes the last lines after the script has exited.
    let filtered = "exec > >(while read -r l; do sleep 0.3; echo \"> $l\"; done); \
                    echo start; echo 42 files; echo full; echo end";
    let captured = output(&cluster, "sh", filtered);
    assert_eq!(texts(captured), ["> start", "> 42 files", "> full", "> end"]);

    let with_leftovers = output(&cluster, "sh", "sleep 300 >/dev/null 2>&1 & echo $!");
    let (job_lines, notes): (Vec<_>, Vec<_>) =
        with_leftovers.into_iter().partition(|(source, _)| source != "stint");
    let notice = format!("killed processes that the job left running: sleep ({})", job_lines[0].1);
    assert_eq!(texts(notes), [notice]);

    let interleaved = "for i in 1 2 3; do echo out$i; echo err$i >&2; done";
    let captured = output(&cluster, "both", interleaved);
    assert_eq!(texts(captured), ["out1", "err1", "out2", "err2", "out3", "err3"]);

    let id = submit(&cluster, "sh", "printf 'Password: '; sleep 600");
    let logs = ["--address", &cluster.replicas[0].address, "job", "logs", &id];
    wait_for("the prompt", || {
        let actual = stint(&logs).out;
        if actual == "Password: " { Ok(()) } else { Err(actual) }
    });
    cluster.post(0, &format!("/api/v0/jobs/{id}/cancel"), "").expect("request failed");
    let id = submit(&cluster, "sh", r"echo 'bin\x86\Release'");
    cluster.wait_for_status(0, &id, "done");
    let actual = stint(&["--address", &cluster.replicas[0].address, "job", "logs", &id]).out;
    assert_eq!(actual, "bin\\x86\\Release\n");
}

#[cfg(all_tests)]
#[test]
fn a_job_can_wait_for_its_background_processes() {
    let cluster = cluster();
    let script = "(setsid sh -c 'sleep 2.5; echo late' &)";
    assert_eq!(output(&cluster, "background", script), [("stdout".to_owned(), "late".to_owned())]);

    let parameters = json!({"script": "sleep 600 &"});
    let body = json!({"action": "background", "deadline": "1s", "parameters": parameters});
    let id = cluster.submit(0, &body.to_string());
    cluster.wait_for_status(0, &id, "error");

    let id = submit(&cluster, "background", "(sleep 0.2; echo alone; sleep 600) &");
    wait_for("the background process", || {
        if lines(&cluster, &id).is_empty() { Err("no output".to_owned()) } else { Ok(()) }
    });
    cluster.post(0, &format!("/api/v0/jobs/{id}/cancel"), "").expect("request failed");
    cluster.wait_for_status(0, &id, "cancel");
}

#[cfg(all_tests)]
#[test]
fn scripts_get_their_user_and_attempt_number() {
    let cluster = cluster();
    let script = "cd ~ && [ \"$PWD\" = \"$HOME\" ] && [ \"$USER\" = \"$(id -un)\" ] \
                  && [ \"$LOGNAME\" = \"$USER\" ] && [ -x \"$SHELL\" ]";
    assert_eq!(output(&cluster, "sh", script), []);

    let first = submit(&cluster, "try", "echo $STINT_ATTEMPT; [ $STINT_ATTEMPT = 3 ]");
    let mut next = first.clone();
    for (attempt, status) in [("1", "error"), ("2", "error"), ("3", "done")] {
        let job = cluster.wait_for_status(0, &next, status);
        assert_eq!(lines(&cluster, &next), [("stdout".to_owned(), attempt.to_owned())]);
        next = job["retriedByID"].as_str().unwrap_or_default().to_owned();
    }
}

#[cfg(all_tests)]
#[test]
fn parameters_unfit_for_the_environment_are_rejected() {
    let cluster = cluster();
    for (parameters, expected) in [
        (
            json!({"script": "", "d": "x".repeat(140_000)}),
            "parameters.d: this parameter has 140000 bytes",
        ),
        (json!({"script": "a\0b"}), "parameters.script: this parameter contains a NUL byte"),
        (json!({"script": "", "a-b": "", "a_b": ""}), "would both be the variable"),
    ] {
        let job = json!({"action": "sh", "parameters": parameters}).to_string();
        let mut cron: Value = serde_json::from_str(&job).expect("invalid JSON");
        cron["schedule"] = json!("@yearly");
        let requests =
            [("jobs", job.clone()), ("crons", cron.to_string()), ("action_configs", job)];
        for (path, body) in requests {
            let response = cluster.assert_post(0, &format!("/api/v0/{path}"), &body, 400);
            assert!(response.body.contains("INVALID_PARAMETERS"), "{response:?}");
            let message = &response.json()["errors"][0]["message"];
            assert!(message.as_str().expect("not a string").contains(expected), "{message}");
        }
    }
    // Webhook parameters do not become environment variables, so these limits do not apply.
    let parameters = json!({"url": "http://127.0.0.1:1/", "payload": "x".repeat(140_000)});
    cluster.submit(0, &json!({"action": "webhook", "parameters": parameters}).to_string());
}
