//! Destinations with rate limits and size limits, and those that report an error with status 200.

#![cfg(all_tests)]

use std::collections::BTreeSet;

use super::servers::Receiver;
use super::{apply, cluster, notifier_jobs, submit};
use crate::support::text;

const LIMITED: &str = "429 Too Many Requests\r\nRetry-After: 1";

fn notifier(name: &str, receiver: &Receiver) -> String {
    format!("notifiers.{name} = {{ webhook.url = '{}', retries = 0 }}\n", receiver.url)
}

#[test]
fn rate_limited_messages_arrive_once_without_retries() {
    let cluster = cluster(&["declared_actions = true"]);
    let is_limited = |count: usize| [1, 2, 5].contains(&count);
    let chat = Receiver::with_responses(move |count, _| {
        (if is_limited(count) { LIMITED } else { "200 OK" }, String::new())
    });
    let actions = ["a", "b", "c", "d", "e", "f"];
    let tables = actions.map(|name| format!("actions.{name}.shell = 'exit 1'\n")).concat();
    apply(
        &cluster,
        &format!("defaults.notify.failure = 'chat'\n{}{tables}", notifier("chat", &chat)),
    );
    for name in actions {
        submit(&cluster, name);
    }
    notifier_jobs(&cluster, "chat", "done", actions.len());
    let requests = chat.requests(0);
    let accepted = requests.iter().enumerate().filter(|(count, _)| !is_limited(*count));
    let subjects: BTreeSet<_> =
        accepted.map(|(_, request)| text(&request.body["action"])).collect();
    assert_eq!((subjects, requests.len()), (actions.into(), 9));
}

#[test]
fn a_long_pause_holds_all_notifiers_of_a_destination() {
    let cluster = cluster(&["declared_actions = true"]);
    let chat = Receiver::with_responses(|_, _| ("429 Wait\r\nRetry-After: 900", String::new()));
    let file = ["one", "two"].map(|name| {
        format!(
            "{}actions.{name} = {{ shell = 'exit 1', notify.failure = '{name}' }}\n",
            notifier(name, &chat)
        )
    });
    apply(&cluster, &file.concat());
    submit(&cluster, "one");
    notifier_jobs(&cluster, "one", "error", 1);
    submit(&cluster, "two");
    crate::support::wait_for("the message to return to its queue", || {
        let job = notifier_jobs(&cluster, "two", "waiting", 1).remove(0);
        let job = cluster.job(0, text(&job["id"]));
        if job["status"] == "waiting" && job["attempts"][0].is_object() { Ok(()) } else { Err(job) }
    });
    assert_eq!(chat.requests(0).len(), 1);
}

#[test]
fn an_oversized_message_is_sent_again_shorter() {
    let cluster = cluster(&["declared_actions = true"]);
    let chat = Receiver::with_responses(|_, head| {
        let length = head.lines().find_map(|line| line.strip_prefix("content-length: "));
        let fits = length.unwrap().parse::<usize>().unwrap() <= 2_000;
        if fits { ("200 OK", "posted".to_owned()) } else { ("400 Bad", "too long".to_owned()) }
    });
    let action = "actions.load = { shell = 'seq -f %0100g 50; exit 1', notify.failure = 'chat' }";
    apply(&cluster, &format!("{}{action}", notifier("chat", &chat)));
    submit(&cluster, "load");
    notifier_jobs(&cluster, "chat", "done", 1);
    let [first, _, last] = chat.requests(0).try_into().expect("expected three requests");
    assert_eq!(first.headers["idempotency-key"], last.headers["idempotency-key"]);
    assert!(text(&last.body["output"]).ends_with("050"), "{last:?}");

    let tested = cluster.stint(&["notifier", "test", "chat"]);
    let printed = format!("{tested:?}");
    assert!(printed.contains("at most 1200 bytes") && printed.contains("posted"), "{printed}");
    tested.assert_code(0);
}

#[test]
fn an_error_in_the_body_fails_only_a_chat_message() {
    let cluster = cluster(&["declared_actions = true"]);
    let reply = r#"{"ok":false,"error":"not_in_channel"}"#;
    let chat = Receiver::with_responses(move |_, _| ("200 OK", reply.to_owned()));
    let slack = format!("notifiers.chat.webhook = {{ url = '{}', form = 'slack' }}", chat.url);
    apply(&cluster, &format!("{}{slack}", notifier("program", &chat)));
    for (name, code) in [("chat", 1), ("program", 0)] {
        let tested = cluster.stint(&["notifier", "test", name, "--timeout", "60s"]);
        assert!(format!("{tested:?}").contains("not_in_channel"), "{tested:?}");
        tested.assert_code(code);
    }
}
