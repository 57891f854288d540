//! Alerts about the cluster's own health, configured by the `[cluster]` declaration.
//!
//! The leader commits conditions to the log, and the start and end of each produce one notification. If the
//! cluster cannot commit, `outage` sends alerts directly. If all replicas are down, the `heartbeat` calls
//! stop, which an external monitor can detect.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::path::PathBuf;
use std::time::Duration;

use stint_consensus::Replica;
use stint_core::{ClusterAlerts, Command, State};
use stint_declare::Sender;
use stint_gateway::AlertSearch;
use stint_worker::DirectSender;
use tokio::time::{Instant, sleep};

use crate::limits::{ALERTS_POLL_INTERVAL, ALERTS_REPORT_INTERVAL};

mod conditions;
mod heartbeat;
mod outage;
mod schedules;

/// Why the leader's last report could not be committed.
type CommitError = RefCell<Option<String>>;

/// Runs the alert tasks for the lifetime of the replica. `sender` is `None` on a replica whose worker is disabled.
pub(crate) async fn run(
    replica: Replica,
    sender: Option<DirectSender>,
    data_dir: PathBuf,
) -> Infallible {
    let commit_error = CommitError::default();
    let Some(sender) = sender else { report_conditions(&replica, &commit_error).await };
    tokio::select! {
        never = report_conditions(&replica, &commit_error) => never,
        never = outage::run(&replica, &sender, &data_dir, &commit_error) => never,
        never = heartbeat::run(&replica, &sender) => never,
    }
}

/// On the leader, reports each condition that has been present, or absent, for the grace period.
async fn report_conditions(replica: &Replica, commit_error: &CommitError) -> Infallible {
    // Conditions that have started or ended but are not committed yet, with the time each change was first
    // seen.
    let mut changing = BTreeMap::<String, Instant>::new();
    let mut reported_at = Instant::now();
    let (search, mut schedules) = (AlertSearch::default(), schedules::Cache::default());
    loop {
        sleep(ALERTS_POLL_INTERVAL).await;
        let Some(alerts) =
            declared(replica).filter(|it| !it.notify.is_empty() && replica.is_leader())
        else {
            changing.clear();
            commit_error.take();
            continue;
        };
        let (status, now) = (replica.status(), Instant::now());
        if status.outage.is_some() {
            changing.clear();
            continue;
        }
        let found = search.of_cluster(replica, &status).await;
        let open: BTreeSet<_> =
            replica.with_state(|state| state.conditions().map(str::to_owned).collect());
        let mut seen = conditions::observe(&status, found, &open);
        seen.extend(schedules.conditions(&search, replica, &status, &open).await);
        let titles: BTreeSet<_> = seen.keys().cloned().collect();
        changing = titles
            .symmetric_difference(&open)
            .map(|title| (title.clone(), changing.get(title).copied().unwrap_or(now)))
            .collect();
        let due =
            changing.iter().filter(|(_, since)| now - **since >= Duration::from(alerts.grace));
        let due: BTreeSet<_> = due.map(|(title, _)| title.clone()).collect();
        let is_probe_due = commit_error.borrow().is_some()
            || !open.is_empty() && now - reported_at >= ALERTS_REPORT_INTERVAL;
        if due.is_empty() && !is_probe_due {
            continue;
        }
        let with_detail =
            |title: &String| (title.clone(), seen.get(title).cloned().unwrap_or_default());
        let current = open.symmetric_difference(&due).map(with_detail).collect();
        reported_at = now;
        let outcome = replica.propose(Command::ReportConditions(current)).await;
        if let Ok(Err(refusal)) = &outcome {
            tracing::error!(%refusal, "the report of the cluster's conditions was refused");
        }
        commit_error.replace(outcome.err().map(|error| error.to_string()));
    }
}

fn declared(replica: &Replica) -> Option<ClusterAlerts> {
    replica.with_state(State::cluster_alerts)
}

/// Decrypts the cluster-wide secrets that a sender names. This needs no majority.
async fn stored_secrets(replica: &Replica, sender: &Sender) -> BTreeMap<String, String> {
    let select = |state: &State| {
        let names = sender.secrets().into_iter();
        names.filter_map(|name| state.usable_secret(None, name.to_owned())).collect()
    };
    replica.decrypt_secrets(select).await.unwrap_or_else(|error| {
        tracing::warn!(%error, "cannot decrypt the secrets of a cluster alert");
        BTreeMap::new()
    })
}
