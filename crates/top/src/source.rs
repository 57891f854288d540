//! The background tasks that fetch data, watch for changes and run operations. They stop when dropped.

use std::sync::Arc;
use std::time::Duration;

use stint_client::{Client, Error};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout_at};

use crate::app::Query;
use crate::data::{Topic, Update};
use crate::operation::Operation;
use crate::screen::Tab;
use crate::{Options, limits};

mod changes;
mod fetcher;
mod follow;

use changes::Changes;
pub(crate) use fetcher::Fetcher;

/// The read-only role.
const VIEWER: &str = "viewer";

/// Returns the caller's user name, and whether the caller may make changes.
///
/// # Errors
/// If the request fails.
pub(crate) async fn whoami(options: &Options) -> Result<(String, bool), Error> {
    let client = (options.connect)(&options.addresses, options.timeout)?;
    let caller = client.caller().await?;
    Ok((caller.user, caller.role != VIEWER))
}

/// Owns the background tasks.
pub(crate) struct DataSource {
    sender: mpsc::Sender<Update>,
    query: watch::Sender<Query>,
    /// A client with the full timeout, because an operation is only requested once.
    client: Client,
    tasks: JoinSet<()>,
}

impl DataSource {
    /// Starts the tasks and returns the channel of their updates.
    ///
    /// # Errors
    /// If the cluster does not respond or its addresses are invalid.
    pub(crate) async fn start(
        options: &Options,
        first: Query,
    ) -> Result<(Self, mpsc::Receiver<Update>), Error> {
        let fetcher = Fetcher::open(options).await?;
        let client = (options.connect)(fetcher.addresses(), options.timeout)?;
        let (sender, updates) = mpsc::channel(limits::UPDATES_MAX);
        let (query, query_receiver) = watch::channel(first);
        let changes = Arc::new(watch::Sender::new(Changes::default()));
        let mut tasks = JoinSet::new();
        tasks.spawn(changes::watch(fetcher.client(), Arc::clone(&changes), sender.clone()));
        tasks.spawn(refresh_loop(
            fetcher.clone(),
            query_receiver.clone(),
            changes.subscribe(),
            sender.clone(),
        ));
        tasks.spawn(poll_status(fetcher, query_receiver.clone(), sender.clone()));
        tasks.spawn(follow::follow(client.clone(), query_receiver, sender.clone()));
        Ok((Self { sender, query, client, tasks }, updates))
    }

    /// Updates what the tasks should fetch.
    pub(crate) fn set_query(&self, query: Query) {
        self.query.send_if_modified(|before| {
            let is_changed = *before != query;
            *before = query;
            is_changed
        });
    }

    /// Runs an operation in the background and reports its outcome.
    pub(crate) fn execute(&mut self, operation: Operation) {
        let (client, sender) = (self.client.clone(), self.sender.clone());
        self.tasks.spawn(async move {
            let outcome = operation.execute(&client).await.map_err(|error| error.to_string());
            send(&sender, Update::Done(outcome)).await;
        });
    }

    /// Waits for a task to finish, which normally means that an operation is complete.
    ///
    /// # Panics
    /// If that task panicked.
    pub(crate) async fn join_next(&mut self) {
        match self.tasks.join_next().await {
            Some(Err(error)) if error.is_panic() => std::panic::resume_unwind(error.into_panic()),
            Some(_) => {}
            None => std::future::pending().await,
        }
    }
}

/// Sends an update, ignoring a closed channel.
async fn send(sender: &mpsc::Sender<Update>, update: Update) {
    drop(sender.send(update).await);
}

/// Refreshes the visible data after relevant changes, and periodically otherwise.
async fn refresh_loop(
    mut fetcher: Fetcher,
    mut query: watch::Receiver<Query>,
    mut changes: watch::Receiver<Changes>,
    sender: mpsc::Sender<Update>,
) {
    loop {
        let now = query.borrow_and_update().clone();
        let handled = *changes.borrow_and_update();
        let mut interval = refresh_interval(&now);
        match fetcher.fetch(&now).await {
            Ok(all) => {
                for update in all {
                    send(&sender, update).await;
                }
            }
            Err(error) => {
                interval = limits::RETRY_DELAY;
                let topic = if now.job.is_some() { Topic::Job } else { topic_of(now.tab) };
                send(&sender, Update::Failed(topic, error.to_string())).await;
            }
        }
        let due = Instant::now() + interval;
        // Navigation refreshes immediately, but refreshes for cluster changes are rate limited.
        let soon = Instant::now() + limits::REFRESH_INTERVAL_MIN;
        loop {
            let is_affected = changes.borrow().affects(&now, &handled);
            let until = if is_affected { soon.min(due) } else { due };
            tokio::select! {
                moved = query.changed() => {
                    if moved.is_err() {
                        return;
                    }
                    break;
                }
                happened = timeout_at(until, changes.changed()) => match happened {
                    Ok(Ok(())) if Instant::now() < until => {}
                    Ok(Ok(())) | Err(_) => break,
                    Ok(Err(_)) => return,
                }
            }
        }
    }
}

/// Returns the refresh interval when there are no events.
const fn refresh_interval(query: &Query) -> Duration {
    match query.tab {
        Tab::Workers if query.job.is_none() => limits::WORKERS_REFRESH_INTERVAL,
        Tab::Workers | Tab::Jobs | Tab::Queues | Tab::Crons | Tab::Cluster => {
            limits::REFRESH_INTERVAL
        }
    }
}

const fn topic_of(tab: Tab) -> Topic {
    match tab {
        Tab::Jobs => Topic::Jobs,
        Tab::Workers => Topic::Workers,
        Tab::Queues | Tab::Cluster => Topic::Queues,
        Tab::Crons => Topic::Crons,
    }
}

/// Polls the cluster status and statistics. All replicas are only queried while the cluster tab is open.
async fn poll_status(
    mut fetcher: Fetcher,
    mut query: watch::Receiver<Query>,
    sender: mpsc::Sender<Update>,
) {
    let mut statistics_at = Instant::now();
    loop {
        let is_shown = query.borrow_and_update().tab == Tab::Cluster;
        let update = fetcher.status(is_shown).await;
        let failed = |topic| move |error: Error| Update::Failed(topic, error.to_string());
        send(&sender, update.unwrap_or_else(failed(Topic::Cluster))).await;
        if Instant::now() >= statistics_at {
            let update = fetcher.statistics().await;
            send(&sender, update.unwrap_or_else(failed(Topic::Statistics))).await;
            statistics_at = Instant::now() + limits::STATISTICS_INTERVAL;
        }
        tokio::select! {
            () = sleep(limits::STATUS_INTERVAL) => {}
            // Opening the cluster tab refreshes it immediately.
            changed = query.wait_for(|now| (now.tab == Tab::Cluster) && !is_shown) => {
                if changed.is_err() {
                    return;
                }
            }
        }
    }
}
