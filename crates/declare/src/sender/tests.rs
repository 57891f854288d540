//! Tests parsing, validation and serialization of senders.

use super::*;

fn mail(more: &str) -> String {
    let usual = [("to", "'a@example.org'"), ("from", "'b@example.org'"), ("server", "'mx'")];
    let usual = usual.iter().filter(|(key, _)| !more.starts_with(key));
    let usual: Vec<_> = usual.map(|(key, value)| format!("{key} = {value}")).collect();
    format!("mail = {{ {}, {more} }}", usual.join(", "))
}

fn webhook(more: &str) -> String {
    let url = if more.starts_with("url") { "" } else { "url = '{secret:url}', " };
    format!("webhook = {{ {url}{more} }}")
}

#[test]
fn a_notifier_definition_round_trips() {
    let times = "\nretries = 0\nbackoff = '1s'\ndeadline = '5s'\npage_url = 'https://s/x/'";
    for (text, secrets) in [
        (mail("to = ['\"Müller, A.\" <a@example.org>', 'root@localhost']") + times, ""),
        (mail("server = '[::1]:465', tls = 'none', password = '{secret:p}'"), "p"),
        (mail("user = '{secret:u}', password = '{secret:p}', ca = '/ca.pem'"), "p u"),
        (webhook("form = 'pagerduty', routing_key = '{secret:k}'"), "k url"),
        (webhook("headers.Authorization = 'Bearer {secret:t}', sign = '{secret:s}'"), "s t url"),
        (webhook("url = 'https://h/bot{secret:t}/x'") + "\noutput_bytes_max = 0", "t"),
        (webhook("template = '{secret:t} {text}', content_type = 'text/plain'"), "t url"),
    ] {
        let sender = Sender::parse("ops", &text).unwrap();
        assert_eq!(Vec::from_iter(sender.secrets()).join(" "), secrets);
        assert_eq!(Sender::parse("ops", &sender.definition()), Ok(sender));
    }
}

#[test]
fn mail_is_encrypted_by_default() {
    for (more, port, tls) in [
        ("server = 'mx'", 587, MailTls::Starttls),
        ("server = 'localhost:25'", 25, MailTls::Starttls),
        ("server = 'mx:465'", 465, MailTls::Implicit),
        ("tls = 'implicit'", 465, MailTls::Implicit),
        ("tls = 'none'", 25, MailTls::None),
    ] {
        let sender = Sender::parse("ops", &mail(more)).unwrap();
        let Destination::Mail(mail) = sender.destination else { panic!("{more}") };
        assert_eq!((mail.port, mail.tls), (port, tls), "{more}");
    }
}

#[test]
fn notifier_errors_name_the_key_and_hide_passwords() {
    for (text, complaint) in [
        ("retries = 1".to_owned(), "notifiers.ops: missing key \"mail\""),
        (mail("to = []"), "mail.to: expected 1 to 100 addresses, found 0"),
        (mail("to = 'a@example.org, b@example.org'"), "is not a single mail address"),
        (mail("from = \"A\\r\\nBcc: x <a@example.org>\""), "mail.from"),
        (mail("server = 'smtp://u:hunter2@mx'"), "mail.server: write a host"),
        (mail("server = 'mx:70000'"), "mail.server: write a host"),
        (mail("password = 'hunter2'"), "mail.password: write \"{secret:NAME}\""),
        (mail("password = '{secret:p}', tls = 'none'"), "in the clear"),
        (mail("user = 'u'"), "mail.user: this requires a password"),
        (mail("ca = 'ca.pem'"), "mail.ca: write the full path"),
        (webhook("url = 'hooks/hunter2'"), "webhook.url: the URL must start"),
        (webhook("url = 'https://u:hunter2@h'"), "must not contain credentials"),
        (webhook("url = 'https://h/{action}'"), "only {secret:NAME}"),
        (webhook("form = 'pagerduty'"), "needs routing_key"),
        (webhook("headers.Idempotency-Key = 'x'"), "is set by the worker"),
        (webhook("headers.X = \"hunter2\\nY: 1\""), "headers.X: expected one non-empty line"),
        (webhook(r#"template = '{"a": "{titel}"}'"#), "{titel} is not a known placeholder"),
        (webhook(r#"template = '{"a": "{{ title }}"}'"#), "{ title } is not a known placeholder"),
        (webhook(r#"template = '{"a": {output}}'"#), "within quotes"),
        (webhook(r#"template = '"{secret:../a}"'"#), "write a secret like"),
        (webhook("template = 'x', content_type = 'text/html'"), "cannot be escaped"),
        (webhook("template = '1', form = 'slack'"), "use only one of them"),
    ] {
        let problems = Sender::parse("ops", &text).unwrap_err();
        let [Problem { message, .. }] = problems.as_slice() else { panic!("{problems:?}") };
        assert!(message.contains(complaint) && !message.contains("hunter2"), "{text}: {message}");
    }
}

#[test]
fn template_values_cannot_escape_their_placeholder() {
    for (encoding, text, expected) in [
        (Encoding::Json, r#"{"a":{"b":"{output}"}}"#, r#"{"a":{"b":"\"&\n{secret:x}"}}"#),
        (Encoding::Form, "a={output}&b={secret:x}", "a=%22%26%0A%7Bsecret%3Ax%7D&b=s"),
    ] {
        let template = Template::parse(text, encoding).unwrap();
        let filled = template.fill(&|_| "\"&\n{secret:x}".to_owned(), &|_| Ok("s".to_owned()));
        assert_eq!(filled.as_deref(), Ok(expected));
    }
}
