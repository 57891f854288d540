//! Mail to a real server is encrypted as configured or not sent at all, and is retried while the server is
//! down.

#![cfg(all_tests)]

use serde_json::json;

use super::servers::{MailServer, PASSWORD};
use super::{apply, cluster, notifier_jobs, output, submit, write_secret};
use crate::support::cluster::path;
use crate::support::text;

const TO: &str = "to = 'ops@example.org'";

#[test]
#[ignore = "needs python3-aiosmtpd"]
fn mail_is_sent_as_configured_or_fails_with_a_reason() {
    let cluster = cluster(&["declared_actions = true"]);
    let [strict, implicit, plain] = [(2587, "starttls"), (2465, "implicit"), (2025, "none")]
        .map(|(port, tls)| MailServer::new(&cluster, port, tls).start());
    write_secret(&cluster, "right", PASSWORD);
    write_secret(&cluster, "wrong", "battery staple");
    let ca = |server: &MailServer| format!("{TO}, ca = '{}'", path(&server.ca));
    let mixed_recipients =
        "to = ['gone@example.org', 'a@example.org', 'full@example.org', 'b@example.org']";
    let cases = [
        ("good", &strict, ca(&strict) + ", password = '{secret:right}'", "done", "250 OK"),
        (
            "wrong",
            &strict,
            ca(&strict) + ", password = '{secret:wrong}'",
            "error",
            "the server replied 535",
        ),
        ("stranger", &strict, ca(&implicit), "error", "UnknownIssuer"),
        ("implicit", &implicit, ca(&implicit) + ", tls = 'implicit'", "done", "250 OK"),
        ("unknown", &implicit, format!("{TO}, tls = 'implicit'"), "error", "UnknownIssuer"),
        ("stripped", &plain, TO.to_owned(), "error", "does not offer STARTTLS"),
        (
            "some",
            &plain,
            format!("{mixed_recipients}, tls = 'none'"),
            "done",
            "gone@example.org was rejected",
        ),
    ];
    let names = json!(cases.each_ref().map(|case| case.0));
    let script = r"printf 'größer\n.\r\nQUIT\n%02000d' 0; exit 3";
    let mut file =
        format!("[actions.'prüfen']\nshell = '''{script}'''\nnotify.failure = {names}\n");
    for (name, server, keys, ..) in &cases {
        file += &(server.notifier(name, keys) + "retries = 1\nbackoff = '10ms'\n");
    }
    apply(&cluster, &file);
    submit(&cluster, "prüfen");
    for (name, _, _, status, expected_text) in cases {
        let message = output(&cluster, &notifier_jobs(&cluster, name, status, 1)[0]);
        assert!(message.contains(expected_text), "{name}: {message}");
    }
    for server in [&strict, &implicit, &plain] {
        let [mail] = server.mails().try_into().expect("expected one mail");
        assert_eq!(mail["subject"], "[stint] prüfen failed with exit code 3");
        assert_eq!(mail["from"], "Zoë at stint <stint@example.org>");
        assert!(text(&mail["text"]).contains("\n| größer\n| .\n| QUIT\n| 000"), "{mail}");
    }
    assert_eq!(plain.mails()[0]["to"], json!(["a@example.org", "b@example.org"]));
}

#[test]
#[ignore = "needs python3-aiosmtpd"]
fn mail_is_retried_until_its_retries_run_out() {
    let cluster = cluster(&["declared_actions = true"]);
    let server = MailServer::new(&cluster, 2025, "none");
    let keys = format!("{TO}, tls = 'none'");
    let [patient, hasty] = ["patient", "hasty"].map(|name| server.notifier(name, &keys));
    let defaults = "defaults.notify.failure = ['patient', 'hasty']";
    apply(&cluster, &format!("{defaults}\n{patient}{hasty}retries = 1\nbackoff = '10ms'"));
    submit(&cluster, "false");
    let reason = output(&cluster, &notifier_jobs(&cluster, "hasty", "error", 2)[0]);
    assert!(reason.contains("Connection refused"), "{reason}");
    let tried = notifier_jobs(&cluster, "patient", "error", 1);

    let server = server.start();
    notifier_jobs(&cluster, "patient", "done", 1);
    let [mail] = server.mails().try_into().expect("expected one mail");
    let first = tried.iter().map(|job| text(&job["id"])).min().expect("no job");
    assert_eq!(mail["message-id"], format!("<{first}@example.org>"));
    let status = cluster.stint(&["status"]);
    assert!(status.code == Some(1) && status.out.contains("hasty"), "{status:?}");
}

#[test]
#[ignore = "needs python3-aiosmtpd"]
fn mail_adapts_to_a_restrictive_self_signed_server() {
    let cluster = cluster(&["declared_actions = true"]);
    let server = MailServer::new(&cluster, 2465, "implicit").self_signed().start();
    let to = "to = ['busy@example.org', 'small@example.org']";
    let keys = format!("{to}, tls = 'implicit', ca = '{}'", path(&server.ca));
    apply(&cluster, &server.notifier("ops", &keys));
    cluster.stint(&["notifier", "test", "ops", "--timeout", "60s"]).assert_code(0);
    let [mail] = server.mails().try_into().expect("expected one mail");
    let body = text(&mail["text"]);
    assert!(body.contains("line 50:") && !body.contains("line 1:"), "{body}");
}

#[test]
#[ignore = "needs python3-aiosmtpd"]
fn a_throttled_login_uses_no_retry() {
    let cluster = cluster(&["declared_actions = true"]);
    let server = MailServer::new(&cluster, 2587, "starttls").start();
    write_secret(&cluster, "smtp", PASSWORD);
    let login = "user = 'busy', password = '{secret:smtp}'";
    let keys = format!("{TO}, {login}, ca = '{}'", path(&server.ca));
    apply(&cluster, &(server.notifier("ops", &keys) + "retries = 0\n"));
    cluster.stint(&["notifier", "test", "ops", "--timeout", "60s"]).assert_code(0);
    assert_eq!(server.mails().len(), 1);
}
