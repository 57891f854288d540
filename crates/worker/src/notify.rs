//! Jobs that are notifications: the worker adds what the log does not have, and sends them.
//!
//! The log has exactly one job for each notification. Sending and recording that it was sent are two steps,
//! though, and a worker can die between them. So every attempt and retry has the same id, by which a receiver
//! knows a repetition, and the time between the two steps is kept short.

use std::sync::Arc;

use stint_consensus::{Error, Replica};
use stint_core::{Attempt, Exit, ExitCause, Job, JobId, Line, Notification, Stream};
use stint_declare::{Action, Destination, Sender};
use tokio::sync::watch;
use tokio::time::{Instant, timeout, timeout_at};

use crate::limits::{
    APPEND_RETRY_PAUSE, MESSAGE_BYTES_MAX, MESSAGE_LINES_MAX, MESSAGE_READ_MAX, SENDING_GRACE,
    STOP_TIMEOUT_DEFAULT,
};
use crate::orders::{self, Orders};
use crate::pump::{Channel, Lost};
use crate::run::{self, Context};
use crate::stop::Stop;
use crate::webhook::Answer;

mod form;
mod mail;
mod message;
mod outbox;
mod plain;
mod post;
#[cfg(test)]
mod tests;

use message::Message;
pub(crate) use outbox::Outbox;

/// The last line of a job whose message has been taken.
const SENT: &str = "the message is sent";

/// Sends the notification that `job` is; nothing if the lease was lost.
pub(crate) async fn send(
    context: Context,
    (job, attempt): (Arc<Job>, Attempt),
    (outbox, sender): (Outbox, Arc<Sender>),
    mut orders: watch::Receiver<Orders>,
) -> Option<Exit> {
    let replica = &context.replica;
    let Some(what) = replica.with_state(|state| state.notification_of(&job)) else {
        return Some(run::could_not_start("this version cannot read the notification".to_owned()));
    };
    let page_url = sender.page_url.as_deref().or(outbox.page_url.as_deref());
    let reading =
        async { (was_sent(replica, &job).await, gather(replica, &job, what, page_url).await) };
    let (is_sent, mut message) = match unless_ordered(reading, &mut orders).await {
        Ok(read) => read,
        Err(standing) => return standing.before_it_began(),
    };
    if is_sent {
        return Some(Exit { cause: ExitCause::Own, code: 0, signal: None });
    }
    if !context.lease.is_valid() {
        return None;
    }
    message.keep_output(sender.output_bytes_max.unwrap_or(MESSAGE_BYTES_MAX));
    let mut stop = Stop::new(Instant::now(), run::deadline(&job), STOP_TIMEOUT_DEFAULT);
    let sending = Box::pin(deliver(outbox, sender, &message, (&job, &attempt)));
    let mut answer = match with_grace(sending, &mut stop, &mut orders).await.ok()? {
        Some(answered) => answered.unwrap_or_else(Answer::failure),
        None if stop.cause() == ExitCause::Deadline => {
            Answer::failure("the server has not answered within the notifier's deadline".to_owned())
        }
        None => return Some(Exit { cause: stop.cause(), code: 0, signal: None }),
    };
    if answer.is_success {
        answer.lines.push(note(SENT));
    } else if job.retries_left == 0 {
        let (notifier, why) = (&message.what.notifier, answer.lines.first().map(|line| &line.text));
        tracing::warn!(notifier, job = %job.id, why, "a notification could not be sent");
    }
    answer.record(Channel::of(replica, job.id, &attempt), job.line_count, &mut orders).await
}

/// Runs the command of an action that is a notifier, with the message in its parameters.
pub(crate) async fn command(
    context: Context,
    (job, attempt): (Arc<Job>, Attempt),
    action: Arc<Action>,
    (what, page_url): (Notification, Option<String>),
    mut orders: watch::Receiver<Orders>,
) -> Option<Exit> {
    let reading = gather(&context.replica, &job, what, page_url.as_deref());
    let message = match unless_ordered(reading, &mut orders).await {
        Ok(message) => message,
        Err(standing) => return standing.before_it_began(),
    };
    let (mut job, mut action) = (Arc::unwrap_or_clone(job), Arc::unwrap_or_clone(action));
    message.add_to(job.spec.parameters.get_or_insert_default());
    // What the worker adds need not be declared.
    action.declarations.is_closed = false;
    Box::pin(run::command(context, (Arc::new(job), attempt), Arc::new(action), orders)).await
}

async fn deliver(
    outbox: Outbox,
    sender: Arc<Sender>,
    message: &Message,
    run: (&Job, &Attempt),
) -> Result<Answer, String> {
    let asked = Arc::clone(&sender);
    let permit = tokio::task::spawn_blocking(move || outbox.permit(&asked)).await;
    let permit = permit.map_err(|error| error.to_string())??;
    match &sender.destination {
        Destination::Mail(mail) => mail::send(mail, &permit, message, run).await,
        Destination::Webhook(webhook) => post::send(webhook, &permit, message, run).await,
    }
}

/// Goes on with what comes before a run, unless the run is to end.
async fn unless_ordered<T>(
    work: impl Future<Output = T>,
    orders: &mut watch::Receiver<Orders>,
) -> Result<T, Orders> {
    tokio::select! {
        biased;
        new = orders::next(orders) => Err(new),
        done = work => Ok(done),
    }
}

/// A worker that is being stopped ends the message that it has begun: the next would send it again.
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
            Ok(orders::unless_lost(rest, orders).await?.ok())
        }
        None => Ok(sent),
    }
}

/// Whether an earlier attempt has recorded its success, and lost its worker before it could end the job.
async fn was_sent(replica: &Replica, job: &Job) -> bool {
    let Some(last) = job.line_count.checked_sub(1) else { return false };
    let read = timeout(MESSAGE_READ_MAX, replica.lines(job, last, 1)).await;
    matches!(read, Ok(Ok(lines)) if lines == [(last, note(SENT))])
}

/// The message of a notification. It goes without the job's lines rather than not at all.
async fn gather(
    replica: &Replica,
    job: &Job,
    mut what: Notification,
    page_url: Option<&str>,
) -> Message {
    // While a retry waited, later news may have overtaken it.
    if job.former.is_some() {
        let health = replica.with_state(|state| state.health(&what.subject).cloned());
        what.is_failing = health.map_or(what.is_failing, |health| health.is_failing());
    }
    let output = match what.job {
        Some(id) => output_of(replica, id).await,
        None => std::mem::take(&mut what.output),
    };
    Message::new(job.first(), what, &output, page_url)
}

async fn output_of(replica: &Replica, id: JobId) -> String {
    let reading = async {
        loop {
            match last_lines(replica, id).await {
                Ok(lines) => return lines.join("\n"),
                Err(error) => tracing::debug!(job = %id, %error, "its last lines are not read yet"),
            }
            tokio::time::sleep(APPEND_RETRY_PAUSE).await;
        }
    };
    let read = timeout(MESSAGE_READ_MAX, reading).await;
    read.unwrap_or_else(|_| "(stint could not read the output in time)".to_owned())
}

async fn last_lines(replica: &Replica, id: JobId) -> Result<Vec<String>, Error> {
    let mut texts = Vec::new();
    let Some(job) = replica.job(id).await? else { return Ok(texts) };
    let mut next = job.line_count.saturating_sub(MESSAGE_LINES_MAX.into());
    loop {
        let lines = replica.lines(&job, next, usize::from(MESSAGE_LINES_MAX) - texts.len()).await?;
        let Some((last, _)) = lines.last() else { return Ok(texts) };
        next = last + 1;
        texts.extend(lines.into_iter().map(|(_, line)| line.text));
    }
}

fn note(text: impl Into<String>) -> Line {
    Line { stream: Stream::Note, text: text.into() }
}
