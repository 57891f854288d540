//! Makes one attempt to deliver a message, which can take several requests: the destination may ask for a pause or
//! reject the size. A request is repeated only after a refusal, so this causes no duplicates.

use std::sync::Arc;
use std::time::Duration;

use stint_declare::{Destination, Sender};
use tokio::time::{Instant, sleep, timeout_at};

use super::message::Message;
use super::policy::{Permit, SendPolicy};
use super::{mail, note, post, reason};
use crate::executors::webhook::{Objection, Outcome, RequestIds};
use crate::limits::{RATE_LIMIT_PAUSE_MIN, RATE_LIMIT_WAIT_MAX, SHORTER_OUTPUT_BYTES};
use crate::run::rate_limits::{RateLimit, RateLimits};

/// The settings of one attempt.
pub(super) struct SendAttempt<'a> {
    pub(super) sender: Arc<Sender>,
    pub(super) ids: RequestIds,
    /// Whether a deferred mail recipient fails the attempt instead of being skipped.
    pub(super) can_retry: bool,
    /// `None` for a message that does not queue behind others.
    pub(super) limits: Option<&'a RateLimits>,
    /// Returns whether a request may still start after a wait.
    pub(super) may_continue: &'a (dyn Fn() -> bool + Sync),
}

impl SendAttempt<'_> {
    pub(super) async fn deliver(
        &self,
        policy: SendPolicy,
        message: Message,
    ) -> Result<Outcome, String> {
        let sender = Arc::clone(&self.sender);
        let permit = tokio::task::spawn_blocking(move || policy.permit(&sender)).await;
        let permit = permit.map_err(|error| error.to_string())??;
        let limit = match self.limits {
            Some(limits) => limits.of(permit.destination_key(&self.sender)?),
            None => Arc::default(),
        };
        self.send_paced(&permit, &limit, message).await
    }

    async fn send_paced(
        &self,
        permit: &Permit,
        limit: &RateLimit,
        mut message: Message,
    ) -> Result<Outcome, String> {
        // The wait for a turn and the wait within it leave half of the deadline for the last request.
        let wait_max = RATE_LIMIT_WAIT_MAX.min(Duration::from(self.sender.deadline()) / 4);
        let delay = || limit.pace.lock().delay(Instant::now());
        let mut until = Instant::now() + wait_max;
        let mut turn = None;
        let mut notes = Vec::new();
        let mut shortened_to = None;
        let mut outcome = loop {
            if turn.is_none() && delay().is_some() {
                turn = timeout_at(until, limit.turn.lock()).await.ok();
                until = Instant::now() + wait_max;
                if turn.is_none() || delay() > Some(wait_max) {
                    break postponed(delay());
                }
                // A request that is too large may count against the limit.
                if let Some(bytes_max) = limit.pace.lock().output_bytes_max {
                    message.shorten(bytes_max);
                }
            }
            if turn.is_some() {
                sleep(delay().unwrap_or_default()).await;
                if !(self.may_continue)() {
                    break postponed(None);
                }
            }
            let sent_at = Instant::now();
            let outcome = Box::pin(self.send(permit, &message)).await?;
            let now = Instant::now();
            let mut pace = limit.pace.lock();
            if outcome.objection == Some(Objection::Rate) {
                pace.record_refusal(now, outcome.wait);
                if now + pace.delay(now).unwrap_or_default() > until {
                    break outcome;
                }
                notes.push(note(reason(&outcome)));
                continue;
            }
            pace.record_admission(sent_at, now);
            if outcome.is_success {
                pace.output_bytes_max = shortened_to.or(pace.output_bytes_max);
            }
            if outcome.objection != Some(Objection::Size) {
                break outcome;
            }
            shortened_to = SHORTER_OUTPUT_BYTES.into_iter().find(|bytes| message.shorten(*bytes));
            let Some(bytes) = shortened_to else { break outcome };
            notes.push(note(reason(&outcome)));
            notes.push(note(format!("sending again with at most {bytes} bytes of output")));
        };
        notes.append(&mut outcome.lines);
        Ok(Outcome { lines: notes, ..outcome })
    }

    async fn send(&self, permit: &Permit, message: &Message) -> Result<Outcome, String> {
        match &self.sender.destination {
            Destination::Mail(mail) => Ok(mail::send(mail, permit, message, self.can_retry).await),
            Destination::Webhook(webhook) => post::send(webhook, permit, message, self.ids).await,
        }
    }
}

/// Returns the outcome of a message that goes back to the queue, and keeps its retries.
fn postponed(delay: Option<Duration>) -> Outcome {
    Outcome {
        objection: Some(Objection::Postponed),
        wait: delay.max(Some(RATE_LIMIT_PAUSE_MIN)),
        lines: vec![note("postponed because of the destination's rate limit")],
        ..Outcome::default()
    }
}
