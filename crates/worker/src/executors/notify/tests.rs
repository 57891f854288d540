//! Tests of message formats and of the sending policy. None opens a socket.

use serde_json::Value;
use stint_core::{CronKey, Detail, JobId, Occasion, Subject, Timestamp};

use super::form::Body;
use super::*;
use crate::{Accepts, Config, Rule};

const HOSTILE: &str = "\u{1b}[31m<!channel> @all [a](b) ```\rBcc: x\u{0}\u{202e}";
const HARMLESS: &str = "<!channel> @all [a](b) ``` Bcc: x";

fn message(occasion: Occasion, is_failing: bool, output: &str) -> Message {
    let cron = CronKey { action: "backup".into(), name: Some("nightly".into()) };
    let notification = Notification {
        job: Some(JobId::from_bytes([0x11; 16])),
        exit_code: Some(3),
        detail: Detail::verbatim("exit code 3"),
        is_failing,
        ..Notification::new(occasion, Subject::Schedule(cron), Timestamp::from_ms(86_400_000))
    };
    Message::new(JobId::from_bytes([0x22; 16]), notification, output, Some("https://s"))
}

fn sender(keys: &str) -> Sender {
    Sender::parse("ops", &format!("webhook = {{ url = '{{secret:url}}', {keys} }}")).unwrap()
}

fn body(keys: &str, message: &Message) -> String {
    let Destination::Webhook(webhook) = sender(keys).destination else { panic!("{keys}") };
    Body::of(&webhook.form, message, &|_| Ok("key".to_owned())).unwrap().text
}

fn json(keys: &str, message: &Message) -> Value {
    serde_json::from_str(&body(keys, message)).unwrap()
}

const PAGERDUTY: &str = "form = 'pagerduty', routing_key = '{secret:key}'";

#[test]
fn a_mail_has_all_details_of_a_failure() {
    let mut message = message(Occasion::Failure, true, HOSTILE);
    message.notification.folded = 7;
    let sender = Sender::parse("ops", "mail = { to = 'a@b.org', from = 'c@d.org', server = 'mx' }");
    let Destination::Mail(mail) = sender.unwrap().destination else { panic!("no mail") };
    let raw = String::from_utf8(mail::build_mail(&mail, &message)).unwrap().replace("\r\n", "\n");
    let (head, text) = raw.split_once("\n\n").unwrap();
    assert!(head.contains(&format!("Message-ID: <{}@d.org>", message.id)), "{head}");
    assert!(head.contains("text/plain") && !head.contains("Bcc"), "{head}");
    let job = message.notification.job.unwrap();
    let expected = format!(
        "backup (nightly) failed with exit code 3 (the last of 7)\n\n\
         Action: backup\nSchedule: nightly\nWhen: 1970-01-02 00:00:00 UTC\nExit code: 3\n\
         Count: 7 similar messages were suppressed; this is the latest\n\
         Job: {job}\nRetry: stint job retry {job} --failed\nPage: https://s/jobs/{job}\n\n\
         Last lines of output:\n| {HARMLESS}\n"
    );
    assert_eq!(text, expected);
}

#[test]
fn job_output_is_never_parsed_as_markup() {
    let message = message(Occasion::Failure, true, HOSTILE);
    for (keys, pointer, kind) in [
        ("form = 'slack'", "/blocks/0/elements/1/elements/0", "text"),
        ("form = 'teams'", "/attachments/0/content/body/7/inlines/0", "TextRun"),
    ] {
        let mut sent = json(keys, &message);
        let element = sent.pointer_mut(pointer).unwrap().take();
        assert_eq!((&element["type"], &element["text"]), (&kind.into(), &HARMLESS.into()));
        assert!(!sent.to_string().contains("channel"), "{sent}");
    }
    let own = json(r#"template = '["{text}", "{output}"]'"#, &message).to_string();
    assert_eq!(own.matches("channel").count(), 2);
    for markup in ["<!", "@all", "](", "`"] {
        assert!(!own.contains(markup), "{markup}: {own}");
    }
}

#[test]
fn long_output_is_cut_to_the_services_limit() {
    for line in ["\"".repeat(20_000), "\"".repeat(150), "€".repeat(7_000)] {
        let output = format!("{line}\n").repeat(60) + &line + "the end";
        let mut message = message(Occasion::Failure, true, &output);
        message.notification.detail = Detail::verbatim(&sanitize::truncate_middle(
            &line,
            crate::limits::MESSAGE_LINE_BYTES_MAX,
        ));
        assert_eq!(message.notification.output.lines().count(), 50);
        for (keys, bytes_max) in [
            ("form = 'ntfy'", 4_095),
            ("form = 'slack'", 10_000),
            ("form = 'teams'", 26_000),
            (PAGERDUTY, 512_000),
        ] {
            let sent = body(keys, &message);
            assert!(sent.len() <= bytes_max, "{keys}: {}", sent.len());
            assert!(sent.contains("the end") && sent.contains("stint job retry"), "{keys}");
        }
        message.keep_output(0);
        assert_eq!(message.notification.output, "");
    }
}

#[test]
fn a_shared_recovery_resolves_the_incident_of_the_action() {
    let cron = Subject::Schedule("backup".into());
    let recovery = Notification::new(Occasion::Recovery, cron, Timestamp::ZERO);
    let recovery = Notification { includes_action: true, ..recovery };
    let mut shared = message(Occasion::Recovery, false, "");
    shared.notification = Notification::from_parameters(&recovery.to_parameters()).unwrap();
    let event = json(PAGERDUTY, &post::further_resolves(&shared)[0]);
    assert_eq!(event["event_action"], "resolve");
    assert_eq!(event["dedup_key"], "stint failure action backup");
}

#[test]
fn an_incident_is_open_while_its_subject_is_failing() {
    for (occasion, is_failing, action, key) in [
        (Occasion::Failure, true, "trigger", "failure"),
        (Occasion::Missing, true, "trigger", "failure"),
        (Occasion::Recovery, false, "resolve", "failure"),
        (Occasion::Recovery, true, "trigger", "failure"),
        (Occasion::Failure, false, "resolve", "failure"),
        (Occasion::Late, false, "trigger", "late"),
    ] {
        let sent = json(PAGERDUTY, &message(occasion, is_failing, ""));
        assert_eq!(sent["event_action"], action, "{occasion:?}");
        assert_eq!(sent["dedup_key"], format!("stint {key} schedule backup nightly"));
    }
}

#[test]
fn notifiers_cannot_bypass_the_operators_policy() {
    let dir = tempfile::tempdir().unwrap();
    std::fs::write(dir.path().join("url"), "https://chat.example/T0K3N/abcd\n").unwrap();
    let some = || Accepts::Only(Rule { directories: Some(Vec::new()), users: None });
    for (accepts, notifiers, keys, expected) in [
        (Accepts::Everything, None, "", "anywhere"),
        (Accepts::Everything, Some(false), "", "sends no notifications"),
        (Accepts::Everything, None, "sign = '{secret:key}'", "\"key\" cannot be read"),
        (Accepts::Everything, None, "ca = '/no/ca.pem'", "no such file"),
        (Accepts::Nothing, None, "", "sends no notifications"),
        (Accepts::Nothing, Some(true), "", "guarded"),
        (some(), None, "", "only with `notifiers = true`"),
        (some(), Some(true), "", "guarded"),
        (some(), Some(true), "ca = '/no/ca.pem'", "trusts only the `ca`"),
    ] {
        let secrets_dir = Some(dir.path().to_owned());
        let config = Config { accepts, notifiers, secrets_dir, ..Config::new("/".into()) };
        let decision = SendPolicy::of(&config).permit(&sender(keys)).map(|permit| {
            assert_eq!(permit.redact("no\n%2FT0K3N\\/abcd", &[]), "no %2F***\\/***");
            if permit.webhooks_config.allow.is_empty() { "guarded" } else { "anywhere" }.to_owned()
        });
        let (Ok(decision) | Err(decision)) = decision;
        assert!(decision.contains(expected), "{expected}: {decision}");
    }
}
