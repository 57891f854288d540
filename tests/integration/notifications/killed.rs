//! Runs 200 failing jobs under concurrency limits while the leader is killed ten times.
//!
//! If a worker dies between sending a message and recording that, the message is unavoidably sent again. So
//! only one replica sends, and it is never killed: when it leads, it first transfers leadership to the
//! victim. With `STINT_SENDERS=all`, every replica sends and any may be killed.

#![cfg(all_tests)]

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::servers::{MailServer, PASSWORD, Receiver};
use super::{apply, cluster, limits, notifier_jobs, write_secret};
use crate::support::cluster::path;
use crate::support::{Cluster, text, wait_for};

const KILLS: usize = 10;
const FAILURES_PER_KILL: usize = 20;

#[test]
#[ignore = "takes a minute; needs python3-aiosmtpd"]
#[expect(clippy::print_stdout, reason = "the counts show how many messages were repeated")]
fn leader_kills_keep_limits_and_notify_exactly_once() {
    let all_send = std::env::var("STINT_SENDERS").is_ok_and(|senders| senders == "all");
    let other = format!("declared_actions = true\nnotifiers = {all_send}");
    let mut cluster = cluster(&["declared_actions = true", &other, &other]);
    let (server, receiver) =
        (MailServer::new(&cluster, 2587, "starttls").start(), Receiver::start(0));
    let heartbeats = cluster.dir().join("beats");
    write_secret(&cluster, "smtp", PASSWORD);
    apply(&cluster, &(notifiers(&server, &receiver) + &limits::declarations(&heartbeats)));

    let mut ids = Vec::new();
    for round in 0..KILLS {
        victim(&cluster, all_send);
        let before = ids.len();
        for (i, (action, _)) in limits::ACTIONS.iter().cycle().take(FAILURES_PER_KILL).enumerate() {
            let job = json!({"action": action, "parameters": {"key": (i % 2).to_string()}});
            ids.push(cluster.submit(i % 3, &job.to_string()));
        }
        // Kill the leader while jobs wait, run and notify, at a different point in each round.
        receiver.requests(before + 1 + round);
        let leader = victim(&cluster, all_send);
        cluster.kill(leader);
        cluster.leader();
        cluster.spawn(leader);
        cluster.wait_until_healthy();
    }

    let jobs: Vec<_> = ids.iter().map(|id| cluster.wait_for_status(0, id, "error")).collect();
    let [by_mail, by_hook] = ["mail", "hook"].map(|name| {
        notifier_jobs(&cluster, name, "done", ids.len());
        wait_for("the notifier's jobs", || cluster.list(0, &format!("action=notify%20{name}")))
    });
    let (mails, requests) = (server.mails(), receiver.requests(0));
    let mails = mails.iter().map(|mail| (&text(&mail["message-id"])[1..37], text(&mail["text"])));
    let hooks = requests
        .iter()
        .map(|request| (&*request.headers["idempotency-key"], text(&request.body["output"])));
    let repeated =
        [count_duplicates(&ids, &by_mail, mails), count_duplicates(&ids, &by_hook, hooks)];
    let lost_attempts =
        [&jobs, &by_mail, &by_hook].map(|jobs| jobs.iter().map(lost_attempts).sum::<usize>());
    let peaks = limits::assert_held(&jobs, &heartbeats);
    println!(
        "repeated mails, requests: {repeated:?}; lost runs of jobs, mails, requests: {lost_attempts:?}"
    );
    println!("peak concurrency by records and by processes: {peaks:?}");
}

fn notifiers(server: &MailServer, receiver: &Receiver) -> String {
    let (ca, url) = (path(&server.ca), &receiver.url);
    let keys = format!("to = 'ops@example.org', password = '{{secret:smtp}}', ca = '{ca}'");
    let (mail, storm) = (server.notifier("mail", &keys), "storm = { max = 1000, within = '1h' }");
    format!(
        "defaults.notify.failure = ['mail', 'hook']\n{mail}{storm}\n\
         [notifiers.hook]\nwebhook.url = '{url}'\n{storm}\n"
    )
}

/// Returns the leader, first moving leadership off the sender if it must be spared.
fn victim(cluster: &Cluster, all_send: bool) -> usize {
    wait_for("a leader that does not send", || match cluster.leader() {
        0 if !all_send => {
            Err(cluster.stint(&["cluster", "transfer-leader", &cluster.replicas[1].id]))
        }
        leader => Ok(leader),
    })
}

/// Asserts that each failure has one notification job and one message, given as an ID and a text. Duplicates
/// must have the same ID and stem from an attempt that lost its worker. Returns the number of duplicates.
fn count_duplicates<'a>(
    failed: &[String],
    notifications: &[Value],
    messages: impl Iterator<Item = (&'a str, &'a str)>,
) -> usize {
    let mut by_id: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for (id, output) in messages {
        by_id.entry(id).or_default().push(output);
    }
    assert_eq!((notifications.len(), by_id.len()), (failed.len(), failed.len()));
    let duplicates = failed.iter().map(|id| {
        let job = notifications
            .iter()
            .find(|job| job["parameters"]["job"] == **id)
            .expect("no notification");
        let received = &by_id[text(&job["id"])];
        assert!(
            received.iter().all(|output| output.contains(&format!("I am {id}"))),
            "{id}: {received:?}"
        );
        assert!(received.len() <= 1 + lost_attempts(job), "{} messages of {job}", received.len());
        received.len() - 1
    });
    duplicates.sum()
}

fn lost_attempts(job: &Value) -> usize {
    let attempts = job["attempts"].as_array().expect("no attempts");
    attempts.iter().filter(|attempt| attempt["end"] == "worker_dead").count()
}
