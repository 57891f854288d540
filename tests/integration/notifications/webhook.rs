//! Webhook notifiers, and a notifier that runs an action.

use std::fs;

use serde_json::json;

use super::servers::Receiver;
use super::{apply, cluster, notifier_jobs, output, submit, write_secret};
use crate::support::cluster::path;
use crate::support::{text, wait_for};

const FILE: &str = r#"
[notifiers.chat]
webhook = { url = "{secret:url}", headers.Authorization = "Bearer {secret:token}", sign = "{secret:token}" }
backoff = "10ms"
[notifiers.script]
action = "page-me"
[actions.page-me]
command = ["printf", '%s\n', "{param:retry}", "{param:link}", "{param:output}"]
[actions.backup]
shell = 'seq 60; test -e DIR/mended || exit 3'
retries = 1
backoff = "10ms"
notify = { failure = ["chat", "script"], recovery = "chat" }
[actions.hang]
command = ["sleep", "600"]
slow = "1s"
notify = { slow = "chat" }
"#;

#[test]
fn failure_notifies_once_with_details_and_no_secrets() {
    let cluster = cluster(&["declared_actions = true\nruns_max = 1"]);
    let receiver = Receiver::start(1);
    write_secret(&cluster, "token", "t0ken");
    apply(&cluster, &FILE.replace("DIR", path(cluster.dir())));
    let first = submit(&cluster, "backup");

    // The message waits for its secret, and is retried with the same ID when the receiver rejects it.
    notifier_jobs(&cluster, "chat", "waiting", 1);
    wait_for("the notifier to report its missing secret", || {
        let all = cluster.get(0, "/api/v0/notifiers")?.body;
        if all.contains(r#"the secret \"url\" cannot be read"#) { Ok(()) } else { Err(all) }
    });
    write_secret(&cluster, "url", &format!("{}/hidd3n", receiver.url));
    let done = &notifier_jobs(&cluster, "chat", "done", 1)[0];
    let rejected = &notifier_jobs(&cluster, "chat", "error", 1)[0];
    let requests = receiver.requests(2);
    for request in &requests {
        assert_eq!(request.headers["idempotency-key"], text(&rejected["id"]));
        assert_eq!(request.headers["authorization"], "Bearer t0ken");
        assert!(request.headers.contains_key("stint-signature"), "{request:?}");
    }
    let printed = [output(&cluster, rejected), output(&cluster, done), cluster.log(0)].concat();
    assert!(printed.starts_with("POST {secret:url}: 503"), "{printed}");
    assert!(!printed.contains("hidd3n") && !printed.contains("t0ken"), "{printed}");

    let message = &requests[1].body;
    let failed = text(&message["job"]);
    assert_ne!(failed, first, "the notification should be about the final retry");
    let lines = (11..=60).map(|n| n.to_string()).collect::<Vec<_>>().join("\n");
    let link = format!("http://{}/jobs/{failed}", cluster.replicas[0].address);
    let retry = format!("stint job retry {failed} --failed");
    // The API omits trailing zeros in timestamps, but messages do not.
    let parse = |time| text(time).parse::<jiff::Timestamp>().expect("invalid time");
    let job = cluster.job(0, failed);
    assert_eq!(parse(&message["at"]), parse(&job["attempts"][0]["endedAt"]));
    let expected = json!({
        "id": rejected["id"], "notifier": "chat", "event": "failure", "failing": true, "folded": 0,
        "title": "backup failed with exit code 3", "exit_code": 3, "detail": "exit code 3",
        "action": "backup", "schedule": null, "check": null, "host": null, "job": failed,
        "at": message["at"],
        "output": lines, "link": link, "retry": retry,
    });
    assert_eq!((&requests[0].body, message), (&expected, &expected));
    let script = wait_for("the action notifier to run", || {
        cluster.list(0, "action=page-me&status=done")?.pop().ok_or_else(String::new)
    });
    assert_eq!(output(&cluster, &script), format!("{retry}\n{link}\n{lines}"));

    fs::write(cluster.dir().join("mended"), "").expect("I/O error");
    cluster.stint(&retry.split(' ').skip(1).collect::<Vec<_>>()).assert_code(0);
    assert_eq!(receiver.requests(3)[2].body["title"], "backup has recovered");

    // This job takes the only worker's only slot.
    submit(&cluster, "hang");
    assert_eq!(receiver.requests(4)[3].body["title"], "hang is slow");
}

#[cfg(all_tests)]
#[test]
fn failed_run_is_reported_with_its_step_and_how_to_resume_it() {
    let cluster = cluster(&["declared_actions = true"]);
    let receiver = Receiver::start(0);
    let file = format!(
        "notifiers.chat.webhook.url = '{}'\n\
         [actions.etl]\nnotify.failure = 'chat'\nsteps.load.shell = 'echo disk full; exit 3'",
        receiver.url
    );
    apply(&cluster, &file);
    let run = submit(&cluster, "etl");
    let requests = receiver.requests(1);
    let message = &requests[0].body;
    assert!(text(&message["detail"]).contains("step \"load\" failed"), "{message}");
    assert_eq!(message["output"], "disk full");
    assert_eq!(message["retry"], format!("stint job resume {run}"));
}

#[cfg(all_tests)]
#[test]
fn restricted_worker_sends_only_to_allowed_hosts() {
    let (allowed, other) = (Receiver::start(0), Receiver::start(0));
    let allowed_address = allowed.url.trim_start_matches("http://");
    let page = "page_url = 'https://stint.example.org/'";
    let cluster =
        cluster(&[&format!("notifiers = true\n{page}\n[webhook]\nallow = ['{allowed_address}']")]);
    let file = format!(
        "defaults.notify.failure = ['allowed', 'other', 'mail']\n\
         notifiers.allowed.webhook.url = '{}'\nnotifiers.other.webhook.url = '{}'\n\
         notifiers.mail.mail = {{ to = 'a@example.org', from = 'b@example.org', server = '{}' }}",
        allowed.url,
        other.url,
        other.url.trim_start_matches("http://"),
    );
    apply(&cluster, &file);
    let job = submit(&cluster, "false");
    assert_eq!(
        allowed.requests(1)[0].body["link"],
        format!("https://stint.example.org/jobs/{job}")
    );
    for notifier in ["other", "mail"] {
        let reason = output(&cluster, &notifier_jobs(&cluster, notifier, "error", 1)[0]);
        assert!(reason.contains("add it to `allow` in the worker's [webhook]"), "{reason}");
    }
    assert!(other.requests(0).is_empty());
}

#[cfg(all_tests)]
#[test]
fn processes_and_clients_get_reasons_in_words() {
    let cluster = cluster(&["declared_actions = true"]);
    let file = r#"
        notifiers.ops.action = 'page'
        actions.page.shell = 'printf %s "$STINT_PARAM_DETAIL" > "$STINT_RESULT"'
        actions.clean.shell = 'printf %s "$STINT_FAILED_STEPS" > "$STINT_RESULT"'
        [actions.etl]
        notify.failure = 'ops'
        steps.load.shell = 'exit 3'
        steps.clean = { action = 'clean', after = ['load'], when = 'failure' }"#;
    apply(&cluster, file);
    let done = |query: &str, count: usize| {
        let id = wait_for(query, || {
            let list = cluster.get(0, &format!("/api/v0/jobs?status=done&{query}"))?.json();
            if list["jobs"][count - 1].is_null() {
                Err(list)
            } else {
                Ok(list["jobs"][0]["id"].clone())
            }
        });
        cluster.get(0, &format!("/api/v0/jobs/{}", text(&id))).expect("request failed").json()
    };
    submit(&cluster, "etl");

    let failed = done("action=clean", 1)["result"].clone();
    assert!(
        text(&failed).starts_with(r#"[{"step":"load","reason":"exit code 3","job":""#),
        "{failed}"
    );
    let reason = "step \"load\" failed: exit code 3";
    let page = done("action=page&text=exit%20code", 1);
    assert_eq!([&page["result"], &page["parameters"]["detail"]], [reason; 2]);
    cluster.assert_post(
        0,
        &format!("/api/v0/jobs/{}/retry?again=true", text(&page["id"])),
        "",
        202,
    );
    assert_eq!(done("action=page", 2)["result"], reason);
}
