//! The built-in action `webhook`: a job is one POST, made by the worker itself.
//!
//! It succeeds if the answer is a 2xx. Redirects are not followed, and no proxy is asked: the
//! address that was checked is the one that is connected to. A job's deadline, its cancellation and
//! the loss of its lease end it in the middle.

use std::collections::BTreeMap;
use std::fmt;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use http_body_util::{BodyExt as _, Limited};
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use stint_core::{
    ActionOffer, Attempt, Declaration, Declarations, Exit, ExitCause, Job, Line,
    SENDER_EXIT_REFUSED, Span, Stream,
};
use stint_declare::OutputLimits;
use stint_tls::{ClientStream, Outgoing};
use tokio::sync::watch;
use tokio::time::Instant;

use crate::builtin::TRAITS;
use crate::limits::{STOP_TIMEOUT_DEFAULT, WEBHOOK_ANSWER_BYTES_MAX, WEBHOOK_URL_BYTES_MAX};
use crate::mask::Held;
use crate::orders::{self, Orders};
use crate::output::lines_of;
use crate::pump::{Channel, append_lines};
use crate::run::{self, Context};
use crate::stop::Stop;

mod connect;
mod request;
mod retry_after;
mod target;

pub use target::Allowed;

pub(crate) use request::{Delivery, RequestIds, Url};

/// What an operator says of webhooks.
#[derive(Debug, Default)]
pub struct Webhooks {
    /// The places inside that they may reach.
    pub allow: Vec<Allowed>,
    /// What signs them, by the name that jobs know.
    pub secrets: BTreeMap<String, Secret>,
    /// The certificates of authorities that are believed beside those of the system, in PEM.
    pub ca: Option<PathBuf>,
    /// Made of these when the first is sent.
    connector: OnceLock<Result<Outgoing, String>>,
}

/// What signs a request. It is not shown.
#[derive(Clone, PartialEq, Eq)]
pub struct Secret(Vec<u8>);

impl Secret {
    /// The secret that is these bytes.
    pub fn new(bytes: Vec<u8>) -> Self {
        Self(bytes)
    }

    pub(crate) fn bytes(&self) -> &[u8] {
        &self.0
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Secret")
    }
}

impl Webhooks {
    /// Webhooks to these places, signed by these secrets.
    pub fn new(
        allow: Vec<Allowed>,
        secrets: BTreeMap<String, Secret>,
        ca: Option<PathBuf>,
    ) -> Self {
        Self { allow, secrets, ca, connector: OnceLock::new() }
    }

    fn connector(&self) -> Result<Outgoing, String> {
        let load = || Outgoing::load(self.ca.as_deref()).map_err(|error| error.to_string());
        self.connector.get_or_init(load).clone()
    }
}

/// What the worker tells the cluster of the action.
pub(crate) fn offer() -> ActionOffer {
    let declared = [
        ("url", true, "Where the payload is sent, by https:// or http://."),
        ("payload", false, "The body; empty if left out."),
        ("contentType", false, "What the body is; application/json if left out and there is one."),
        ("headers", false, "More headers, a line like Name: value for each."),
        ("timeout", false, "How long it may take; 30s if left out, 10m at most."),
        ("secret", false, "The name of the secret, in the worker's configuration, that signs it."),
    ];
    let declared = declared.map(|(name, is_required, description)| {
        let description = description.to_owned();
        let bytes_max = (name == "url").then_some(u64::try_from(WEBHOOK_URL_BYTES_MAX));
        let bytes_max = bytes_max.and_then(Result::ok);
        let declared =
            Declaration { description, is_required, bytes_max, ..Declaration::default() };
        (name.to_owned(), declared)
    });
    ActionOffer {
        traits: TRAITS,
        description: "Sends a payload to a URL by POST; a 2xx is success.".to_owned(),
        declarations: Declarations { parameters: declared.into(), is_closed: false },
        ..ActionOffer::default()
    }
}

/// Makes the request of `job` under `attempt`; nothing if the lease was lost.
pub(crate) async fn deliver(
    context: Context,
    (job, attempt): (Arc<Job>, Attempt),
    webhooks: Arc<Webhooks>,
    mut orders: watch::Receiver<Orders>,
) -> Option<Exit> {
    let delivery = match Delivery::of(&job, &attempt, &webhooks) {
        Ok(delivery) => delivery,
        Err(reason) => return Some(run::could_not_start(reason)),
    };
    if !context.lease.may_start(attempt.lease) {
        return None;
    }
    let mut stop = Stop::new(Instant::now(), run::deadline(&job), STOP_TIMEOUT_DEFAULT);
    let posting = post(delivery, webhooks);
    let Some(answered) = orders::until_stopped(posting, &mut stop, &mut orders).await.ok()? else {
        return Some(Exit { cause: stop.cause(), code: 0, signal: None });
    };
    let channel = Channel::of(&context.cluster, job.id, &attempt);
    answered.unwrap_or_else(Answer::failure).record(channel, job.line_count, &mut orders).await
}

/// What came back.
pub(crate) struct Answer {
    pub(crate) is_success: bool,
    /// Whether a notifier's server has refused the message permanently, so that a retry is pointless.
    pub(crate) is_refused: bool,
    /// How long it asks to wait before the next attempt, if it is no success.
    pub(crate) wait: Option<Duration>,
    pub(crate) lines: Vec<Line>,
}

impl Answer {
    /// Nothing came back, for this reason.
    pub(crate) fn failure(why: String) -> Self {
        Self {
            is_success: false,
            is_refused: false,
            wait: None,
            lines: vec![Line { stream: Stream::Err, text: why }],
        }
    }

    /// Makes it the output of a run from line `first` on, and its end; nothing if the lease was lost.
    pub(crate) async fn record(
        self,
        channel: Channel,
        first: u64,
        orders: &mut watch::Receiver<Orders>,
    ) -> Option<Exit> {
        let wait_ms = self.wait.map(|wait| u64::try_from(wait.as_millis()).unwrap_or(u64::MAX));
        let cause = wait_ms.map_or(ExitCause::Own, |ms| ExitCause::AskedToWait(Span::from_ms(ms)));
        // The request has been made: nothing but the loss of the lease keeps that from being told.
        orders::unless_lost(append_lines(channel, first, self.lines), orders).await.ok()?.ok()?;
        let code = if self.is_refused { SENDER_EXIT_REFUSED } else { i32::from(!self.is_success) };
        Some(Exit { cause, code, signal: None })
    }
}

async fn post(delivery: Delivery, webhooks: Arc<Webhooks>) -> Result<Answer, String> {
    let (timeout, shown) = (delivery.timeout, delivery.shown.clone());
    let answer = tokio::time::timeout(timeout, exchange(delivery, webhooks)).await;
    let late = |_| Err(format!("no whole answer within {timeout:?}"));
    let answer = answer.unwrap_or_else(late).map_err(|why| format!("POST {shown}: {why}"))?;
    // The submitter of such a job decides about its retries.
    Ok(Answer { is_refused: false, ..answer })
}

/// Makes the request, however long that takes.
pub(crate) async fn exchange(
    delivery: Delivery,
    webhooks: Arc<Webhooks>,
) -> Result<Answer, String> {
    let addresses = reachable(&delivery.host, delivery.port, &webhooks.allow).await?;
    let stream = connect::first_to_answer(addresses).await?;
    let stream = if delivery.is_encrypted {
        // Reading the authorities of the system takes the disk.
        let loading = tokio::task::spawn_blocking(move || webhooks.connector()).await;
        let connector = loading.map_err(|error| error.to_string())??;
        let secured = connector.connect(stream, &delivery.host).await;
        secured.map_err(|error| format!("no encrypted connection: {error}"))?
    } else {
        ClientStream::Left(stream)
    };
    let (mut sender, connection) = http1::Builder::new()
        .max_buf_size(WEBHOOK_ANSWER_BYTES_MAX)
        .handshake(TokioIo::new(stream))
        .await
        .map_err(|error| error.to_string())?;
    let talk = async {
        let answer = sender.send_request(delivery.request).await;
        let answer = answer.map_err(|error| format!("no answer: {error}"))?;
        let status = answer.status();
        let wait = if status.is_success() { None } else { retry_after::of(answer.headers()) };
        // What is beyond the bound is not read; the status has said what there is to say.
        let body = Limited::new(answer.into_body(), WEBHOOK_ANSWER_BYTES_MAX).collect().await;
        let mut lines =
            vec![Line { stream: Stream::Note, text: format!("POST {}: {status}", delivery.shown) }];
        if let Some(wait) = wait {
            let text = format!("it asks to wait {} s before a retry", wait.as_secs());
            lines.push(Line { stream: Stream::Note, text });
        }
        match body {
            Ok(body) => {
                let body = delivery.mask.finish(Held::default(), &body.to_bytes());
                lines.extend(lines_of(&body, OutputLimits::default().line_bytes_max));
            }
            Err(error) => {
                let text = format!("the body of the answer is left out: {error}");
                lines.push(Line { stream: Stream::Note, text });
            }
        }
        let is_refused = is_permanent(status.as_u16());
        Ok(Answer { is_success: status.is_success(), is_refused, wait, lines })
    };
    tokio::pin!(talk);
    tokio::select! {
        answer = &mut talk => answer,
        // The other side may hang up right after its answer, which is here then, or will not come.
        _ = connection => talk.await,
    }
}

/// Returns whether an HTTP status refuses the request itself: a 4xx other than a timeout or a rate limit.
pub(crate) fn is_permanent(status: u16) -> bool {
    (400..500).contains(&status) && ![408, 429].contains(&status)
}

/// The addresses of a host that may be connected to: at least one.
pub(crate) async fn reachable(
    host: &str,
    port: u16,
    allow: &[Allowed],
) -> Result<Vec<SocketAddr>, String> {
    let resolved = tokio::net::lookup_host((host, port)).await;
    let resolved = resolved.map_err(|error| format!("{host}: {error}"))?;
    let may = |address: &SocketAddr| target::may_reach(allow, host, *address);
    let (reachable, inside): (Vec<_>, Vec<_>) = resolved.partition(may);
    match inside.first() {
        _ if !reachable.is_empty() => Ok(reachable),
        Some(address) => Err(format!(
            "{host} is {}, which is inside and not for webhooks or mail, unless `allow` in [webhook] \
             of the worker's configuration says so",
            address.ip()
        )),
        None => Err(format!("{host} has no address")),
    }
}
