//! Calls the heartbeat URL while the cluster can commit, so that an external monitor can detect an outage.
//!
//! Every replica that is allowed to send notifications makes the call, because the leader may lack the secret or
//! network access.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use stint_consensus::Replica;
use stint_core::{Command, JobId, Notification, Occasion, Subject};
use stint_declare::Sender;
use stint_worker::DirectSender;
use tokio::time::{Instant, sleep};

use super::{declared, stored_secrets};
use crate::limits::ALERTS_POLL_INTERVAL;

/// The topic of the replica's warning about a failed call.
const TOPIC: &str = "heartbeat";

pub(super) async fn run(replica: &Replica, direct: &DirectSender) -> Infallible {
    let mut called_at: Option<Instant> = None;
    loop {
        sleep(ALERTS_POLL_INTERVAL).await;
        let alerts = declared(replica).filter(|_| direct.is_enabled());
        let Some((url, every)) = alerts.and_then(|it| Some((it.heartbeat?, it.heartbeat_every)))
        else {
            if called_at.take().is_some() {
                replica.notice(TOPIC, Vec::new());
            }
            continue;
        };
        if called_at.is_some_and(|at| at.elapsed() < Duration::from(every)) {
            continue;
        }
        let now = Instant::now();
        if replica.propose(Command::Tick).await.is_err() {
            continue;
        }
        called_at = Some(now);
        let failure = call(replica, direct, &url).await.err();
        if let Some(why) = &failure {
            tracing::warn!(why, "the heartbeat URL could not be called");
        }
        let warning = failure.map(|why| format!("the heartbeat URL could not be called: {why}"));
        replica.notice(TOPIC, warning.into_iter().collect());
    }
}

async fn call(replica: &Replica, direct: &DirectSender, url: &str) -> Result<(), String> {
    let (sender, at) = (Arc::new(Sender::heartbeat(url)?), replica.now());
    let id =
        JobId::from_bytes(replica.cluster()).derive(at, &format!("heartbeat {}", replica.id()));
    let what = Notification::new(Occasion::Success, Subject::Condition(TOPIC.to_owned()), at);
    let stored = stored_secrets(replica, &sender).await;
    direct.send(sender, what, id, 1, replica.cluster(), stored).await.map_err(|failure| failure.why)
}
