//! Runs notification jobs: adds the details that the log entry lacks, and sends the message.
//!
//! The log has exactly one job per notification. But a worker can die between sending a message and recording
//! that. So all attempts and retries carry the same ID, which lets receivers deduplicate, and the gap between
//! the two steps is kept short.

use std::sync::Arc;

use stint_core::{Exit, ExitCause, Job, Line, Notification, Occasion, Stream};
use stint_declare::{Action, Destination, Form, Sender};
use stint_worker_api::{Cluster, NotificationContext};
use tokio::sync::watch;
use tokio::time::{Instant, timeout, timeout_at};

use crate::executors::webhook::{Objection, Outcome, RequestIds};
use crate::limits::{
    APPEND_RETRY_PAUSE, DEFERRED_MAIL_ATTEMPTS_MAX, MESSAGE_BYTES_MAX, OUTPUT_FETCH_TIMEOUT,
    SENDING_GRACE, STOP_TIMEOUT_DEFAULT,
};
use crate::output::pump::{LeaseLost, OutputSink};
use crate::output::sanitize;
use crate::run::orders::{self, Orders, unless_stopped};
use crate::run::stop::Stop;
use crate::run::{self, ClaimedJob, Context, secrets};

mod attempt;
mod direct;
mod form;
mod mail;
mod message;
mod policy;
mod post;
#[cfg(test)]
mod tests;

use attempt::SendAttempt;
pub use direct::{DirectSender, NotSent};
use message::Message;
pub(crate) use policy::SendPolicy;

/// The last output line of a job whose message was accepted. Later attempts match on this text.
const SENT: &str = "the message is sent";

/// Sends the notification of `job`. Returns `None` if the lease was lost.
pub(crate) async fn send(
    context: Context,
    ClaimedJob { job, attempt }: ClaimedJob,
    mut policy: SendPolicy,
    sender: Arc<Sender>,
    mut orders: watch::Receiver<Orders>,
) -> Option<Exit> {
    let cluster = &context.cluster;
    let Some(notification) = parse_notification(&job) else {
        return Some(run::could_not_start("this version cannot read the notification".to_owned()));
    };
    let (notifier_url, worker_url) = (sender.page_url.as_deref(), policy.page_url.as_deref());
    let reading = build_message(cluster, &job, notification, notifier_url, worker_url);
    let (details, mut message) = match unless_stopped(reading, &mut orders).await {
        Ok(read) => read,
        Err(current) => return current.exit_before_start(),
    };
    // An earlier attempt may have recorded its success, and lost its worker before it could end the job.
    if details.as_ref().is_some_and(|details| details.last_note.as_deref() == Some(SENT)) {
        return Some(Exit { cause: ExitCause::Own, code: 0, signal: None });
    }
    let names = sender.secrets().into_iter().map(str::to_owned).collect();
    let fetching = secrets::complete(&mut policy.secrets, cluster, job.id, attempt.lease, names);
    let fetched = match unless_stopped(fetching, &mut orders).await {
        Ok(fetched) => fetched,
        Err(current) => return current.exit_before_start(),
    };
    if !context.lease.may_start(attempt.lease) {
        return None;
    }
    let is_test = message.notification.occasion == Occasion::Test;
    if is_test {
        message.add_sample_output();
    }
    message.keep_output(sender.output_bytes_max.unwrap_or(MESSAGE_BYTES_MAX));
    let mut stop = Stop::new(Instant::now(), run::deadline(&job), STOP_TIMEOUT_DEFAULT);
    let ids = RequestIds::of(&job, &attempt);
    let can_retry = job.retries_left > 0 && ids.attempt < DEFERRED_MAIL_ATTEMPTS_MAX;
    let hint = policy.proxy_hint(&sender);
    let current = orders.clone();
    let may_continue =
        &|| current.borrow().end_by.is_none() && context.lease.may_start(attempt.lease);
    let limits = (!is_test).then_some(&*context.rate_limits);
    let sending = Box::pin(async {
        check_incident_key(&sender, details.as_ref())?;
        fetched?;
        let attempt = SendAttempt { sender, ids, can_retry, limits, may_continue };
        attempt.deliver(policy, message.clone()).await
    });
    let mut outcome = match send_with_grace_period(sending, &mut stop, &mut orders).await.ok()? {
        Some(result) => result.unwrap_or_else(Outcome::failure),
        None if stop.cause() == ExitCause::Deadline => Outcome::failure(format!(
            "the server did not respond within the notifier's deadline{hint}"
        )),
        None => return Some(Exit { cause: stop.cause(), code: 0, signal: None }),
    };
    let is_last = job.retries_left == 0 && outcome.objection != Some(Objection::Postponed);
    if outcome.is_success {
        outcome.lines.push(note(SENT));
    } else if is_last || outcome.is_refused {
        let (notifier, why) = (&message.notification.notifier, reason(&outcome));
        tracing::warn!(notifier, job = %job.id, why, "a notification could not be sent");
    }
    outcome
        .record(OutputSink::of(cluster, job.id, &attempt), job.extra().line_count, &mut orders)
        .await
}

/// Runs the command of an action that is a notifier, with the message in its parameters.
pub(crate) async fn command(
    context: Context,
    ClaimedJob { job, attempt }: ClaimedJob,
    action: Arc<Action>,
    notification: Notification,
    page_url: Option<String>,
    mut orders: watch::Receiver<Orders>,
) -> Option<Exit> {
    let reading = build_message(&context.cluster, &job, notification, None, page_url.as_deref());
    let message = match unless_stopped(reading, &mut orders).await {
        Ok((_, message)) => message,
        Err(current) => return current.exit_before_start(),
    };
    let (mut job, mut action) = (Arc::unwrap_or_clone(job), Arc::unwrap_or_clone(action));
    message.add_to(job.spec.parameters.get_or_insert_default());
    // The added parameters need not be declared.
    action.declarations.is_closed = false;
    let claimed = ClaimedJob { job: Arc::new(job), attempt };
    Box::pin(super::command(context, claimed, Arc::new(action), None, orders)).await
}

fn check_incident_key(
    sender: &Sender,
    details: Option<&NotificationContext>,
) -> Result<(), String> {
    let is_pagerduty = matches!(&sender.destination, Destination::Webhook(to) if matches!(to.form, Form::PagerDuty { .. }));
    if is_pagerduty && details.is_none() {
        return Err(
            "no replica responded with the cluster ID, which the incident key needs".to_owned()
        );
    }
    Ok(())
}

/// Sends until the run is stopped. At shutdown the send gets a grace period, because otherwise the next
/// worker would send a duplicate.
async fn send_with_grace_period<T>(
    mut sending: impl Future<Output = T> + Unpin,
    stop: &mut Stop,
    orders: &mut watch::Receiver<Orders>,
) -> Result<Option<T>, LeaseLost> {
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
pub(crate) fn parse_notification(job: &Job) -> Option<Notification> {
    Notification::from_parameters(job.spec.parameters.as_ref()?)
}

/// Fetches the notification's context from a replica and builds the message. After a timeout, the message is
/// built without the job's output.
async fn build_message(
    cluster: &Cluster,
    job: &Job,
    mut notification: Notification,
    notifier_url: Option<&str>,
    worker_url: Option<&str>,
) -> (Option<NotificationContext>, Message) {
    let mut details = None;
    let reading = async {
        loop {
            match cluster.notification_context(job.id).await {
                Ok(fetched) => details = Some(fetched),
                Err(error) => {
                    tracing::debug!(job = %job.id, %error, "cannot read the job's output yet");
                }
            }
            if let Some(output) =
                details.as_mut().and_then(|details: &mut NotificationContext| details.output.take())
            {
                return output;
            }
            tokio::time::sleep(APPEND_RETRY_PAUSE).await;
        }
    };
    let output = match timeout(OUTPUT_FETCH_TIMEOUT, reading).await {
        _ if notification.job.is_none() => std::mem::take(&mut notification.output),
        Ok(output) => output,
        Err(_) => "(stint could not read the output in time)".to_owned(),
    };
    // The subject's state may have changed while this message waited.
    if job.extra().retry_chain.is_some() || job.extra().attempt_count > 1 {
        notification.is_failing = details
            .as_ref()
            .and_then(|details| details.is_failing)
            .unwrap_or(notification.is_failing);
    }
    let cluster = details.as_ref().and_then(|details| details.cluster.clone());
    let public_url = details.as_ref().and_then(|details| details.public_url.clone());
    let page_url = notifier_url.or(public_url.as_deref()).or(worker_url);
    let is_run = details.as_ref().is_some_and(|details| details.is_run);
    (
        details,
        Message { cluster, is_run, ..Message::new(job.first(), notification, &output, page_url) },
    )
}

/// Returns the lines of a failed attempt as one line.
fn reason(outcome: &Outcome) -> String {
    outcome.lines.iter().map(|line| line.text.as_str()).collect::<Vec<_>>().join("; ")
}

fn note(text: impl Into<String>) -> Line {
    Line { stream: Stream::Note, text: text.into() }
}
