//! Runs notification jobs: adds the details that the log entry lacks, and sends the message.
//!
//! The log has exactly one job per notification. But a worker can die between sending a message and recording
//! that. So all attempts and retries carry the same ID, which lets receivers deduplicate, and the gap between
//! the two steps is kept short.

use std::sync::Arc;

use stint_core::{Exit, ExitCause, Job, Line, Notification, Stream};
use stint_declare::{Action, Destination, Form, Sender};
use stint_worker_api::{Cluster, NotificationContext};
use tokio::sync::watch;
use tokio::time::{Instant, timeout, timeout_at};

use crate::executors::webhook::{Outcome, RequestIds};
use crate::limits::{
    APPEND_RETRY_PAUSE, MESSAGE_BYTES_MAX, MESSAGE_READ_MAX, RECEIVER_ATTEMPTS_MAX, SENDING_GRACE,
    STOP_TIMEOUT_DEFAULT,
};
use crate::output::pump::{Lost, OutputSink};
use crate::run::orders::{self, Orders};
use crate::run::stop::Stop;
use crate::run::{self, ClaimedJob, Context};

mod direct;
mod form;
mod mail;
mod message;
mod plain;
mod policy;
mod post;
#[cfg(test)]
mod tests;

pub use direct::{DirectSender, NotSent};
use message::Message;
pub(crate) use policy::SendPolicy;

/// The last output line of a job whose message was accepted. Later attempts match on this text.
const SENT: &str = "the message is sent";

/// Sends the notification of `job`. Returns `None` if the lease was lost.
pub(crate) async fn send(
    context: Context,
    ClaimedJob { job, attempt }: ClaimedJob,
    policy: SendPolicy,
    sender: Arc<Sender>,
    mut orders: watch::Receiver<Orders>,
) -> Option<Exit> {
    let cluster = &context.cluster;
    let Some(what) = notification(&job) else {
        return Some(run::could_not_start("this version cannot read the notification".to_owned()));
    };
    let page_url = sender.page_url.as_deref().or(policy.page_url.as_deref());
    let reading = gather(cluster, &job, what, page_url);
    let (known, mut message) = match unless_stopped(reading, &mut orders).await {
        Ok(read) => read,
        Err(current) => return current.exit_before_start(),
    };
    // An earlier attempt may have recorded its success, and lost its worker before it could end the job.
    if known.as_ref().is_some_and(|known| known.last_note.as_deref() == Some(SENT)) {
        return Some(Exit { cause: ExitCause::Own, code: 0, signal: None });
    }
    if !context.lease.may_start(attempt.lease) {
        return None;
    }
    message.keep_output(sender.output_bytes_max.unwrap_or(MESSAGE_BYTES_MAX));
    let mut stop = Stop::new(Instant::now(), run::deadline(&job), STOP_TIMEOUT_DEFAULT);
    let ids = RequestIds::of(&job, &attempt);
    let can_wait = job.retries_left > 0 && ids.attempt < RECEIVER_ATTEMPTS_MAX;
    let sending = Box::pin(async {
        let is_paged = matches!(&sender.destination, Destination::Webhook(to) if matches!(to.form, Form::PagerDuty { .. }));
        if is_paged && known.is_none() {
            return Err(
                "no replica responded with the cluster ID, which the incident key needs".to_owned()
            );
        }
        deliver(policy, sender, &message, ids, can_wait).await
    });
    let mut outcome = match with_grace(sending, &mut stop, &mut orders).await.ok()? {
        Some(answered) => answered.unwrap_or_else(Outcome::failure),
        None if stop.cause() == ExitCause::Deadline => {
            Outcome::failure("the server did not respond within the notifier's deadline".to_owned())
        }
        None => return Some(Exit { cause: stop.cause(), code: 0, signal: None }),
    };
    if outcome.is_success {
        outcome.lines.push(note(SENT));
    } else if job.retries_left == 0 || outcome.is_refused {
        let (notifier, why) = (&message.what.notifier, reason(&outcome));
        tracing::warn!(notifier, job = %job.id, why, "a notification could not be sent");
    }
    outcome.record(OutputSink::of(cluster, job.id, &attempt), job.line_count, &mut orders).await
}

/// Runs the command of an action that is a notifier, with the message in its parameters.
pub(crate) async fn command(
    context: Context,
    ClaimedJob { job, attempt }: ClaimedJob,
    action: Arc<Action>,
    what: Notification,
    page_url: Option<String>,
    mut orders: watch::Receiver<Orders>,
) -> Option<Exit> {
    let reading = gather(&context.cluster, &job, what, page_url.as_deref());
    let message = match unless_stopped(reading, &mut orders).await {
        Ok((_, message)) => message,
        Err(current) => return current.exit_before_start(),
    };
    let (mut job, mut action) = (Arc::unwrap_or_clone(job), Arc::unwrap_or_clone(action));
    message.add_to(job.spec.parameters.get_or_insert_default());
    // The added parameters need not be declared.
    action.declarations.is_closed = false;
    let claimed = ClaimedJob { job: Arc::new(job), attempt };
    Box::pin(super::command(context, claimed, Arc::new(action), orders)).await
}

async fn deliver(
    policy: SendPolicy,
    sender: Arc<Sender>,
    message: &Message,
    ids: RequestIds,
    can_wait: bool,
) -> Result<Outcome, String> {
    let asked = Arc::clone(&sender);
    let permit = tokio::task::spawn_blocking(move || policy.permit(&asked)).await;
    let permit = permit.map_err(|error| error.to_string())??;
    match &sender.destination {
        Destination::Mail(mail) => Ok(mail::send(mail, &permit, message, can_wait).await),
        Destination::Webhook(webhook) => post::send(webhook, &permit, message, ids).await,
    }
}

/// Runs a preparatory step, unless new orders arrive first.
async fn unless_stopped<T>(
    work: impl Future<Output = T>,
    orders: &mut watch::Receiver<Orders>,
) -> Result<T, Orders> {
    tokio::select! {
        biased;
        new = orders::next(orders) => Err(new),
        done = work => Ok(done),
    }
}

/// Sends until the run is stopped. At shutdown the send gets a grace period, because otherwise the next
/// worker would send a duplicate.
async fn with_grace<T>(
    mut sending: impl Future<Output = T> + Unpin,
    stop: &mut Stop,
    orders: &mut watch::Receiver<Orders>,
) -> Result<Option<T>, Lost> {
    let sent = orders::until_stopped(&mut sending, stop, orders).await?;
    let end_by = orders.borrow().end_by;
    match end_by.filter(|_| sent.is_none() && stop.cause() == ExitCause::Shutdown) {
        Some(end_by) => {
            let rest = timeout_at(end_by.min(Instant::now() + SENDING_GRACE), sending);
            Ok(orders::unless_lease_lost(rest, orders).await?.ok())
        }
        None => Ok(sent),
    }
}

/// Parses the notification from the parameters of a notification job.
pub(crate) fn notification(job: &Job) -> Option<Notification> {
    Notification::from_parameters(job.spec.parameters.as_ref()?)
}

/// Fetches the notification's context from a replica and builds the message. After a timeout, the message is
/// built without the job's output.
async fn gather(
    cluster: &Cluster,
    job: &Job,
    mut what: Notification,
    page_url: Option<&str>,
) -> (Option<NotificationContext>, Message) {
    let mut known = None;
    let reading = async {
        loop {
            match cluster.notification_context(job.id).await {
                Ok(background) => known = Some(background),
                Err(error) => {
                    tracing::debug!(job = %job.id, %error, "cannot read the job's output yet");
                }
            }
            if let Some(output) =
                known.as_mut().and_then(|known: &mut NotificationContext| known.output.take())
            {
                return output;
            }
            tokio::time::sleep(APPEND_RETRY_PAUSE).await;
        }
    };
    let output = match timeout(MESSAGE_READ_MAX, reading).await {
        _ if what.job.is_none() => std::mem::take(&mut what.output),
        Ok(output) => output,
        Err(_) => "(stint could not read the output in time)".to_owned(),
    };
    // The subject's state may have changed while this retry waited.
    if job.retry_chain.is_some() {
        what.is_failing =
            known.as_ref().and_then(|known| known.is_failing).unwrap_or(what.is_failing);
    }
    let cluster = known.as_ref().and_then(|known| known.cluster.clone());
    (known, Message { cluster, ..Message::new(job.first(), what, &output, page_url) })
}

/// Returns the lines of a failed attempt as one line.
fn reason(outcome: &Outcome) -> String {
    outcome.lines.iter().map(|line| line.text.as_str()).collect::<Vec<_>>().join("; ")
}

fn note(text: impl Into<String>) -> Line {
    Line { stream: Stream::Note, text: text.into() }
}
