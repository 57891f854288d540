//! Sends outage and recovery alerts directly, because the log cannot commit during an outage.
//!
//! Replicas cannot agree on a sender without a majority, so each one that detects the outage alerts the
//! notifiers in its last applied state. A marker file in the data directory ensures that the recovery is
//! reported even after a restart.

use std::collections::{BTreeMap, VecDeque};
use std::convert::Infallible;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use futures_util::future::join_all;
use stint_consensus::Replica;
use stint_core::{
    ClusterAlerts, Command, Detail, JobId, Notification, Occasion, SENDER_PREFIX, Subject,
    Timestamp,
};
use stint_declare::Sender;
use stint_pause::RetryPause;
use stint_worker::DirectSender;
use tokio::time::{Instant, sleep};

use super::{CommitError, declared, stored_secrets};
use crate::limits::{
    ALERTS_BACKOFF_MAX, ALERTS_BACKOFF_MIN, ALERTS_PENDING_MAX, ALERTS_POLL_INTERVAL,
};

const TITLE: &str = "the cluster has no working majority";

/// The marker file, which exists from the outage alert until the recovery alert has been sent.
const MARKER: &str = "outage-reported";

/// An alert that has not been delivered yet.
struct Pending {
    sender: Arc<Sender>,
    what: Notification,
    id: JobId,
    attempts: u32,
    pause: RetryPause,
    due: Instant,
}

/// The pending messages of each notifier, in order.
type Queues = BTreeMap<String, VecDeque<Pending>>;

pub(super) async fn run(
    replica: &Replica,
    direct: &DirectSender,
    data_dir: &Path,
    commit_error: &CommitError,
) -> Infallible {
    let marker = data_dir.join(MARKER);
    let mut has_marker = tokio::fs::try_exists(&marker).await.unwrap_or(false);
    // Whether the last alert reported an outage. This is unknown after a restart during an outage, so the
    // current state is reported either way.
    let mut reported = if has_marker { None } else { Some(false) };
    let (mut is_down, mut since, mut queues) = (false, Instant::now(), Queues::new());
    loop {
        sleep(ALERTS_POLL_INTERVAL).await;
        let Some(alerts) = declared(replica).filter(|_| direct.is_enabled()) else {
            queues.clear();
            since = Instant::now();
            continue;
        };
        let outage = replica.status().outage.map(|outage| outage.to_string());
        if outage.is_some() && replica.is_shut_out() {
            since = Instant::now();
            continue;
        }
        let why = outage.or_else(|| commit_error.borrow().clone());
        if is_down != why.is_some() {
            (is_down, since) = (why.is_some(), Instant::now());
        }
        if reported != Some(is_down)
            && since.elapsed() >= Duration::from(alerts.grace)
            && (is_down || replica.propose(Command::Tick).await.is_ok())
        {
            reported = Some(is_down);
            enqueue(replica, direct, &alerts, why.as_deref(), &mut queues);
        }
        join_all(queues.values_mut().map(|queue| send_due(replica, direct, queue))).await;
        // Write the marker only after the first delivery attempt, because a hung disk may be the cause of the
        // outage.
        if reported == Some(true) && !has_marker {
            has_marker = tokio::fs::write(&marker, "").await.is_ok();
        } else if reported == Some(false) && has_marker && queues.values().all(VecDeque::is_empty) {
            tokio::fs::remove_file(&marker).await.ok();
            has_marker = false;
        }
    }
}

/// Queues an alert for each mail and webhook notifier that this replica may use. `why` is `None` for a
/// recovery.
fn enqueue(
    replica: &Replica,
    direct: &DirectSender,
    alerts: &ClusterAlerts,
    why: Option<&str>,
    queues: &mut Queues,
) {
    let me = replica.id();
    // Use the system clock, because the cluster's clock needs a majority.
    let since_epoch = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
    let at = Timestamp::from_ms(u64::try_from(since_epoch.as_millis()).unwrap_or(u64::MAX));
    let is_standby = replica.status().members.iter().any(|it| it.id == me && it.is_standby);
    let (occasion, detail) = match why {
        Some(why) if is_standby => (
            Occasion::Failure,
            format!(
                "standby {me} reports: {why}. Either the voters are down, or its link to them. If they are lost for good, \
                 stop the standby, and take over with: stint repair"
            ),
        ),
        Some(why) => (
            Occasion::Failure,
            format!("replica {me} reports: {why}. No job is accepted or started there"),
        ),
        None => (Occasion::Recovery, format!("replica {me} can commit again")),
    };
    let labels = replica.with_state(|state| Some(state.worker(me)?.labels()));
    let labels = labels.unwrap_or_else(|| direct.labels());
    for name in &alerts.notify {
        let definition = replica.with_state(|state| {
            let action = state.notifier(name).filter(|it| it.action.starts_with(SENDER_PREFIX))?;
            // A team must not receive cluster-wide secrets through a notifier of its own.
            let declared = state
                .declared_action(&action.action)
                .filter(|it| it.team.is_none() || !it.definition.contains("{secret:"))?;
            let selector = declared.offer.placement.as_ref().and_then(|it| it.selector.as_ref());
            selector.is_none_or(|it| it.matches(&labels)).then(|| declared.definition.clone())
        });
        let Some(sender) = definition.and_then(|text| Sender::parse(name, &text).ok()) else {
            continue;
        };
        let what = Notification {
            notifier: name.clone(),
            detail: Detail::verbatim(&detail),
            is_failing: why.is_some(),
            ..Notification::new(occasion, Subject::Condition(TITLE.to_owned()), at)
        };
        let id = JobId::from_bytes(replica.cluster()).derive(at, &format!("outage {me} {name}"));
        let queue = queues.entry(name.clone()).or_default();
        if queue.len() >= ALERTS_PENDING_MAX {
            queue.pop_front();
        }
        queue.push_back(Pending {
            sender: Arc::new(sender),
            what,
            id,
            attempts: 0,
            pause: RetryPause::new(ALERTS_BACKOFF_MIN, ALERTS_BACKOFF_MAX),
            due: Instant::now(),
        });
    }
}

/// Tries to deliver the first alert in a notifier's queue, if it is due.
async fn send_due(replica: &Replica, direct: &DirectSender, queue: &mut VecDeque<Pending>) {
    let Some(first) = queue.front_mut().filter(|first| first.due <= Instant::now()) else { return };
    first.attempts = first.attempts.saturating_add(1);
    let (sender, what) = (Arc::clone(&first.sender), first.what.clone());
    let stored = stored_secrets(replica, &sender).await;
    let sent = direct.send(sender, what, first.id, first.attempts, replica.cluster(), stored).await;
    let (notifier, event) = (&first.what.notifier, first.what.occasion.name());
    match sent {
        Ok(()) => tracing::info!(notifier, event, "sent a cluster alert directly"),
        Err(failure) => {
            tracing::warn!(notifier, event, why = failure.why, "a cluster alert could not be sent");
            if !failure.is_permanent {
                first.due = Instant::now() + first.pause.take();
                return;
            }
        }
    }
    queue.pop_front();
}
