//! Sends a message as plain-text mail, over its own SMTP connection.
//!
//! This module drives the SMTP session instead of using lettre's transport, so that it connects to exactly
//! the address that was checked, and one rejected recipient does not block the others.

use std::path::Path;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use lettre::Address;
use lettre::transport::smtp::authentication::{Credentials, DEFAULT_MECHANISMS};
use lettre::transport::smtp::client::{
    AsyncSmtpConnection, Certificate, CertificateStore, TlsParameters,
};
use lettre::transport::smtp::extension::ClientId;
use lettre::transport::smtp::response::Response;
use lettre::transport::smtp::{Error, commands};
use mail_builder::MessageBuilder;
use mail_builder::headers::address::Address as HeaderAddress;
use mail_builder::headers::raw::Raw;
use stint_core::{Line, Occasion, Stream};
use stint_declare::{Mail, MailTls, Mailbox};
use stint_tls::Trust;

use super::message::Message;
use super::note;
use super::policy::Permit;
use crate::config::webhooks::reachable;
use crate::executors::webhook::{Objection, Outcome};
use crate::host::wait::blocking;
use crate::limits::{MAIL_CONNECT_TIMEOUT, MAIL_QUIT_TIMEOUT, MESSAGE_BYTES_MAX};

/// Why a mail was not sent.
struct Failure {
    why: String,
    /// Whether the server has answered with a 5xx, which a retry would not change.
    is_permanent: bool,
    objection: Option<Objection>,
}

impl Failure {
    /// Classifies the server's reply. `about` is the limit that a refusal of this command can mean.
    fn of(why: String, error: &Error, about: Option<Objection>) -> Self {
        let objection = match (error.status().map(u16::from), about) {
            (Some(421 | 432 | 454), _) | (Some(400..500), Some(Objection::Rate)) => {
                Some(Objection::Rate)
            }
            (Some(552), Some(Objection::Size)) => about,
            _ => None,
        };
        Self { why, is_permanent: error.is_permanent(), objection }
    }
}

impl From<String> for Failure {
    fn from(why: String) -> Self {
        Self { why, is_permanent: false, objection: None }
    }
}

/// Sends a message. With `can_retry`, a deferred recipient fails the attempt instead of being skipped.
pub(super) async fn send(
    mail: &Mail,
    permit: &Permit,
    message: &Message,
    can_retry: bool,
) -> Outcome {
    let with_server = |text: String| format!("mail server {}: {text}", mail.server());
    let failed = |Failure { why, is_permanent, objection }| Outcome {
        objection,
        is_refused: is_permanent,
        ..Outcome::failure(with_server(why))
    };
    let mut session = match Session::open(mail, permit).await {
        Ok(session) => session,
        Err(failure) => return failed(failure),
    };
    let sent = session.send(&build_mail(mail, message), can_retry).await;
    // The result of `QUIT` does not affect the delivery.
    tokio::time::timeout(MAIL_QUIT_TIMEOUT, session.connection.abort()).await.ok();
    let (reply, refused) = match sent {
        Ok(sent) => sent,
        Err(failure) => return failed(failure),
    };
    // A test message fails on any rejected recipient, so that wrong addresses are noticed.
    let is_success = refused.is_empty() || message.notification.occasion != Occasion::Test;
    let mut lines = Vec::new();
    for Failure { why, .. } in refused {
        tracing::warn!(
            notifier = message.notification.notifier,
            why,
            "a mail recipient was rejected"
        );
        lines.push(Line { stream: Stream::Err, text: with_server(why) });
    }
    lines.push(note(with_server(reply)));
    Outcome { is_success, lines, ..Outcome::default() }
}

/// A connection to a mail server.
struct Session<'a> {
    connection: AsyncSmtpConnection,
    mail: &'a Mail,
    permit: &'a Permit,
}

impl<'a> Session<'a> {
    /// Connects with the configured TLS mode.
    async fn open(mail: &'a Mail, permit: &'a Permit) -> Result<Self, Failure> {
        let describe = |error: Error| permit.redact(&error.to_string(), &[]);
        let addresses = reachable(&mail.host, mail.port, &permit.webhooks_config.allow).await?;
        // lettre takes no custom verifier, so the chain is verified below, when only `EHLO` has been sent.
        let tls = TlsParameters::builder(mail.host.clone())
            .certificate_store(CertificateStore::None)
            .dangerous_accept_invalid_certs(true)
            .dangerous_accept_invalid_hostnames(true)
            .build_rustls()
            .map_err(describe)?;
        let implicit = (mail.tls == MailTls::Implicit).then(|| tls.clone());
        let client_id = ClientId::Domain(domain(mail).to_owned());
        let connect_timeout = Some(MAIL_CONNECT_TIMEOUT);
        let connecting = AsyncSmtpConnection::connect_tokio1(
            &*addresses,
            connect_timeout,
            &client_id,
            implicit,
            None,
        );
        let mut connection = connecting
            .await
            .map_err(|error| Failure::of(permit.redact(&error.to_string(), &[]), &error, None))?;
        if mail.tls == MailTls::Starttls {
            if !connection.can_starttls() {
                return Err(
                    "the server does not offer STARTTLS; set tls = \"none\" to send unencrypted"
                        .to_owned()
                        .into(),
                );
            }
            let secured = connection.starttls(tls, &client_id).await;
            secured.map_err(|error| {
                let why = permit.redact(&format!("TLS handshake failed: {error}"), &[]);
                // The server's settings may change, so a refusal is retried.
                Failure { is_permanent: false, ..Failure::of(why, &error, None) }
            })?;
        }
        if mail.tls != MailTls::None {
            let chain = connection.certificate_chain().map_err(describe)?;
            let ca = permit.webhooks_config.ca.clone();
            let trust = blocking(move || Trust::load(ca.as_deref())).await;
            let verified =
                trust.map_err(|error| error.to_string())?.verify_chain(chain, &mail.host);
            verified.map_err(|error| Trust::describe_failure(&error))?;
        }
        Ok(Self { connection, mail, permit })
    }

    /// Sends the mail. Returns the final reply, and the failures of rejected recipients.
    async fn send(
        &mut self,
        bytes: &[u8],
        can_retry: bool,
    ) -> Result<(String, Vec<Failure>), Failure> {
        self.log_in().await?;
        let from = commands::Mail::new(Some(address(&self.mail.from)?), Vec::new());
        let reply = self.connection.command(from).await;
        self.expect("the sender", reply, &[250], Some(Objection::Rate))?;
        let mut refused = Vec::new();
        for to in &self.mail.to {
            let reply =
                self.connection.command(commands::Rcpt::new(address(to)?, Vec::new())).await;
            let is_final =
                |error: &Error| error.is_permanent() || error.is_transient() && !can_retry;
            let is_skipped = reply.as_ref().is_err_and(is_final);
            match self.expect(&to.address, reply, &[250, 251, 252], None) {
                Ok(_) => {}
                Err(why) if is_skipped => refused.push(why),
                Err(why) => return Err(why),
            }
        }
        if refused.len() == self.mail.to.len() {
            let is_permanent = refused.iter().all(|recipient| recipient.is_permanent);
            return Err(Failure { is_permanent, ..refused.swap_remove(0) });
        }
        let reply = self.connection.command(commands::Data).await;
        self.expect("the message", reply, &[354], None)?;
        let reply = self.connection.message(bytes).await;
        Ok((self.expect("the message", reply, &[250], Some(Objection::Size))?, refused))
    }

    async fn log_in(&mut self) -> Result<(), Failure> {
        let Self { connection, mail, permit } = self;
        let Some(password) = &mail.password else { return Ok(()) };
        let user = mail.user.as_ref().unwrap_or(&mail.from.address);
        let (name, secret) = (permit.fill(user)?, permit.fill(password)?);
        let credentials = Credentials::new(name.clone(), secret.clone());
        let Err(error) = connection.auth(DEFAULT_MECHANISMS, &credentials).await else {
            return Ok(());
        };
        let why = match error.status() {
            Some(code) => {
                // The reply may echo the Base64-encoded credentials.
                let sent = [format!("\0{name}\0{secret}"), name, secret];
                let sent = sent.map(|text| BASE64_STANDARD.encode(text));
                let reply = std::error::Error::source(&error).map(ToString::to_string);
                // Hide this form first, or masking the password within it would leave the user name.
                let reply = reply.unwrap_or_default().replace(&sent[0], "***");
                let reply = permit.redact(&reply, &sent.each_ref().map(String::as_str));
                let advice = error.is_permanent().then(|| format!("; check `user` and {password}"));
                format!("the server replied {code} {reply}{}", advice.unwrap_or_default())
            }
            None if error.is_client() => {
                "the server supports neither AUTH PLAIN nor AUTH LOGIN".to_owned()
            }
            None => "the connection was lost".to_owned(),
        };
        Err(Failure::of(format!("cannot log in as {user}: {why}"), &error, None))
    }

    /// Returns the redacted reply, or an error unless it has one of `codes`.
    fn expect(
        &self,
        subject: &str,
        reply: Result<Response, Error>,
        codes: &[u16],
        about: Option<Objection>,
    ) -> Result<String, Failure> {
        let text = match &reply {
            Ok(reply) => format!("{} {}", reply.code(), reply.first_line().unwrap_or_default()),
            Err(error) => error.to_string(),
        };
        let text = self.permit.redact(&text, &[]);
        let why = format!("{subject} was rejected: {text}");
        match reply {
            Ok(reply) if codes.contains(&reply.code().into()) => Ok(text),
            Ok(_) => Err(why.into()),
            Err(error) => Err(Failure::of(why, &error, about)),
        }
    }
}

/// Builds the mail, including its headers.
pub(super) fn build_mail(mail: &Mail, message: &Message) -> Vec<u8> {
    let named = |recipient: &Mailbox| {
        HeaderAddress::new_address(recipient.name.clone(), recipient.address.clone())
    };
    let title = message.title();
    MessageBuilder::new()
        .message_id(format!("{}@{}", message.id, domain(mail)))
        .date(message.at().as_second())
        .from(named(&mail.from))
        .to(HeaderAddress::new_list(mail.to.iter().map(named).collect()))
        .subject(format!("[stint] {title}"))
        // Suppresses out-of-office replies (RFC 3834).
        .header("Auto-Submitted", Raw::new("auto-generated"))
        .text_body(format!("{title}\n\n{}\n", message.text(MESSAGE_BYTES_MAX)))
        .write_to_vec()
        .expect("writing to a Vec cannot fail")
}

/// Checks that a file has certificates.
pub(super) fn check_ca(file: &Path) -> Result<(), String> {
    let invalid = |why: String| format!("the `ca` file {}: {why}", file.display());
    // Reading a pipe could block forever.
    if !file.is_file() {
        return Err(invalid("this worker has no such file".to_owned()));
    }
    let pem = stint_text::read(file).and_then(|text| stint_text::pem(text.as_bytes()));
    let pem = pem.map_err(|error| invalid(error.to_string()))?;
    Certificate::from_pem(pem.as_bytes()).map(drop).map_err(|error| invalid(error.to_string()))
}

fn domain(mail: &Mail) -> &str {
    mail.from.address.rsplit('@').next().unwrap_or_default()
}

fn address(mailbox: &Mailbox) -> Result<Address, String> {
    mailbox.address.parse().map_err(|error| format!("{}: {error}", mailbox.address))
}
