//! Which delivery failures are retried, and on which worker.

#![cfg(all_tests)]

use std::collections::BTreeSet;
use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpListener;

use super::servers::Receiver;
use super::{apply, cluster, notifier_jobs, output, submit, write_secret};
use crate::support::text;

/// Starts a mail server that rejects every login and echoes it in the reply. Returns its address.
fn login_rejecting_server() -> String {
    let listener = TcpListener::bind("127.0.0.1:0").expect("no port");
    let address = listener.local_addr().expect("no address").to_string();
    std::thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            let respond = |reply: &str| (&stream).write_all(format!("{reply}\r\n").as_bytes()).ok();
            respond("220 ready");
            for line in BufReader::new(&stream).lines().map_while(Result::ok) {
                match line.split(' ').next() {
                    Some("EHLO") => respond("250-hello\r\n250 AUTH PLAIN"),
                    Some("AUTH") => respond(&format!("550 5.7.30 switched off: {line}")),
                    _ => respond("221 bye"),
                };
            }
        }
    });
    address
}

#[test]
fn permanent_rejections_are_not_retried() {
    let cluster = cluster(&["declared_actions = true"]);
    write_secret(&cluster, "smtp", "correct horse");
    let teams = |status| format!("Microsoft Teams endpoint returned HTTP error {status}");
    let webhooks = [
        ("gone", "410 Gone", "channel_is_archived".to_owned(), 1),
        ("limit", "429 Too Many Requests", "rate_limited".to_owned(), 2),
        ("throttled", "200 OK", teams(429), 2),
        ("too-large", "200 OK", teams(413), 1),
    ];
    let mut file = format!(
        "defaults.notify.failure = ['gone', 'limit', 'throttled', 'too-large', 'login']\n\
         notifiers.login.mail = {{ to = 'a@example.org', from = 'b@example.org', server = '{}', \
         tls = 'none', password = '{{secret:smtp}}' }}\n",
        login_rejecting_server()
    );
    for (name, status, body, _) in webhooks.clone() {
        let url = Receiver::with_responses(move |_, _| (status, body.clone())).url;
        let table = format!(
            "notifiers.{name} = {{ webhook.url = '{url}', retries = 1, backoff = '10ms' }}\n"
        );
        file += &table;
    }
    apply(&cluster, &file);
    submit(&cluster, "false");
    let login = ("login", "", "550 5.7.30 switched off: AUTH PLAIN ***".to_owned(), 1);
    for (name, _, reply, count) in webhooks.into_iter().chain([login]) {
        let printed = output(&cluster, &notifier_jobs(&cluster, name, "error", count)[0]);
        assert!(printed.contains(&reply), "{name}: {printed}");
        // A retry is created by the entry in which its predecessor fails.
        let all = cluster.list(0, &format!("action=notify%20{name}")).expect("no list");
        assert_eq!(all.len(), count, "{name}");
    }
}

#[test]
fn retries_alternate_between_matching_workers() {
    let workers = ["yes", "no", "yes"]
        .map(|value| format!("declared_actions = true\nlabels = {{ mta = '{value}' }}"));
    let cluster = cluster(&workers.each_ref().map(String::as_str));
    let down = Receiver::start(usize::MAX);
    let file = format!(
        "defaults.notify.failure = 'ops'\n\
         [notifiers.ops]\nwebhook.url = '{}'\nwhere = 'mta == yes'\nretries = 5\nbackoff = '100ms'",
        down.url
    );
    apply(&cluster, &file);
    crate::support::wait_for("both workers to offer the notifier", || {
        let all = cluster.get(0, "/api/v0/notifiers")?.body;
        if [0, 2].iter().all(|i| all.contains(&cluster.replicas[*i].id)) {
            Ok(())
        } else {
            Err(all)
        }
    });
    submit(&cluster, "false");
    let mut failed = notifier_jobs(&cluster, "ops", "error", 6);
    failed.sort_by_key(|job| text(&job["id"]).to_owned());
    let workers: Vec<_> = failed.iter().map(|job| text(&job["workerID"])).collect();
    assert!(workers.windows(2).all(|pair| pair[0] != pair[1]), "{workers:?}");
    let expected = [0, 2].map(|i| cluster.replicas[i].id.as_str());
    assert_eq!(BTreeSet::from_iter(workers), expected.into());
}
