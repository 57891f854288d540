//! Sends a message without a job, for a replica whose cluster cannot commit. The worker's rules for notifiers apply.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use stint_core::{JobId, Labels, Notification};
use stint_declare::{REPLICA_LABEL, Sender};
use tokio::sync::watch;
use tokio::time::timeout;

use super::{Message, SendAttempt, SendPolicy, reason};
use crate::config::Config;
use crate::executors::webhook::RequestIds;
use crate::host::proc::host_labels;
use crate::host::wait::blocking;

/// A handle that sends with the current configuration of a worker.
#[derive(Debug, Clone)]
pub struct DirectSender(pub(crate) watch::Receiver<Config>);

/// A failed attempt to send.
#[derive(Debug, Clone)]
pub struct NotSent {
    /// The reason, without secrets.
    pub why: String,
    /// Whether the server has refused the message permanently.
    pub is_permanent: bool,
}

impl DirectSender {
    /// Returns whether the worker's configuration lets it send at all.
    pub fn is_enabled(&self) -> bool {
        SendPolicy::of(&self.0.borrow()).is_enabled()
    }

    /// Returns the labels of a replica that runs no worker, such as a standby.
    pub fn labels(&self) -> Labels {
        let mut labels = host_labels();
        labels.insert(REPLICA_LABEL.to_owned(), String::new());
        labels.extend(self.0.borrow().labels.clone());
        labels
    }

    /// Makes one attempt, within the sender's deadline. `id` is the same for all attempts of a message.
    /// `stored` has the values of the stored secrets that the sender names.
    ///
    /// # Errors
    /// Why the message was not accepted.
    pub async fn send(
        &self,
        sender: Arc<Sender>,
        notification: Notification,
        id: JobId,
        attempt: u32,
        cluster: [u8; 16],
        mut stored: BTreeMap<String, String>,
    ) -> Result<(), NotSent> {
        let mut policy = SendPolicy::of(&self.0.borrow());
        if !stored.is_empty() {
            let own = policy.secrets.clone();
            let without_overridden = blocking(move || {
                stored.retain(|name, _| !own.has_file(name));
                stored
            });
            policy.secrets.fetched = without_overridden.await;
        }
        let page_url = sender.page_url.as_deref().or(policy.page_url.as_deref());
        let cluster = Some(hex::encode(cluster));
        let message = Message { cluster, ..Message::new(id, notification, "", page_url) };
        let deadline = Duration::from(sender.deadline());
        let ids = RequestIds { job: id, first: id, attempt };
        let hint = policy.proxy_hint(&sender);
        let attempt =
            SendAttempt { sender, ids, can_retry: false, limits: None, may_continue: &|| true };
        let sending = Box::pin(attempt.deliver(policy, message));
        let timed_out = |_| Err(format!("the server did not respond within {deadline:?}{hint}"));
        match timeout(deadline, sending).await.unwrap_or_else(timed_out) {
            Ok(outcome) if outcome.is_success => Ok(()),
            Ok(outcome) => Err(NotSent { why: reason(&outcome), is_permanent: outcome.is_refused }),
            Err(why) => Err(NotSent { why, is_permanent: false }),
        }
    }
}
