//! Delivers job updates to clients that follow a job's output.
//!
//! One task reads the replica's events and wakes only the followers of the affected job. If each follower
//! read the events itself, every log entry would wake all of them. The task is idle while there are no
//! followers.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use stint_consensus::{Error, Events, Replica};
use stint_core::{Event, Job, JobId, Topic};
use tokio::sync::{Notify, watch};

use crate::stopping::stopped;

/// The latest update on a followed job.
#[derive(Debug, Clone, Default)]
pub(super) enum JobUpdate {
    /// Events may have been missed, so the follower must reread the job.
    #[default]
    Unknown,
    /// The current record of an unfinished job.
    Live(Arc<Job>),
    /// The final record of a finished job.
    Finished(Arc<Job>),
    /// The job was deleted.
    Deleted,
}

/// Routes job events to followers.
#[derive(Debug, Default)]
pub(super) struct Hub {
    followed: Mutex<BTreeMap<JobId, watch::Sender<JobUpdate>>>,
    wake: Notify,
    phase: watch::Sender<Phase>,
}

/// Whether the hub is receiving events.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
enum Phase {
    /// There are no followers, so the hub is not subscribed.
    #[default]
    Idle,
    /// Every entry applied from now on reaches the followers.
    Listening,
    /// The replica or the gateway has stopped.
    Stopped,
}

/// A subscription to one job's updates, which ends when it is dropped.
#[derive(Debug)]
pub(super) struct Following {
    hub: Arc<Hub>,
    id: JobId,
    /// `None` only during `drop`.
    update: Option<watch::Receiver<JobUpdate>>,
}

impl Hub {
    /// Subscribes to a job. The caller must read the job afterwards to see earlier changes.
    pub(super) async fn follow(self: &Arc<Self>, id: JobId) -> Result<Following, Error> {
        let update = self.followed.lock().entry(id).or_default().subscribe();
        let following = Following { hub: Arc::clone(self), id, update: Some(update) };
        self.wake.notify_one();
        let mut phase = self.phase.subscribe();
        let reached = phase.wait_for(|phase| *phase != Phase::Idle).await.map(|phase| *phase);
        match reached {
            Ok(Phase::Listening) => Ok(following),
            Ok(Phase::Idle | Phase::Stopped) | Err(_) => Err(Error::ShuttingDown),
        }
    }

    /// Reads events whenever there are followers, until the replica or the gateway stops.
    pub(super) async fn run(&self, replica: &Replica, mut stopping: watch::Receiver<bool>) {
        loop {
            tokio::select! {
                () = stopped(&mut stopping) => break,
                () = self.wake.notified() => {}
            }
            if self.followed.lock().is_empty() {
                continue;
            }
            let events = replica.events(None).with_output();
            self.phase.send_replace(Phase::Listening);
            tokio::select! {
                () = stopped(&mut stopping) => break,
                is_open = self.listen(events) => if !is_open { break },
            }
        }
        self.phase.send_replace(Phase::Stopped);
    }

    /// Forwards events until no followers remain. Returns false if the event stream has ended.
    async fn listen(&self, mut events: Events) -> bool {
        loop {
            match events.next().await {
                Ok(entries) => {
                    let events = entries.iter().flat_map(|entry| entry.events.iter());
                    events.for_each(|event| self.publish(event));
                }
                Err(Error::Compacted { .. }) => self.wake_all(),
                Err(_) => return false,
            }
            // Hold the lock so that no follower subscribes between the check and the phase change.
            let followed = self.followed.lock();
            if followed.is_empty() {
                self.phase.send_replace(Phase::Idle);
                return true;
            }
        }
    }

    fn publish(&self, event: &Event) {
        let followed = self.followed.lock();
        let publish = |id: &JobId, update| {
            if let Some(follower) = followed.get(id) {
                follower.send_replace(update);
            }
        };
        match (event, event.describe().1) {
            (Event::Compacted(ids), _) => ids.iter().for_each(|id| publish(id, JobUpdate::Deleted)),
            (Event::Ended(job), _) => publish(&job.id, JobUpdate::Finished(Arc::clone(job))),
            (_, Topic::Job(job) | Topic::Output(job)) => {
                publish(&job.id, JobUpdate::Live(Arc::clone(job)));
            }
            (_, Topic::Deleted(id)) => publish(&id, JobUpdate::Deleted),
            _ => {}
        }
    }

    fn wake_all(&self) {
        for follower in self.followed.lock().values() {
            follower.send_replace(JobUpdate::Unknown);
        }
    }
}

impl Following {
    /// Waits for the next update. Fails on shutdown.
    pub(super) async fn next(&mut self) -> Result<JobUpdate, Error> {
        let Some(update) = &mut self.update else { return Err(Error::ShuttingDown) };
        let mut phase = self.hub.phase.subscribe();
        tokio::select! {
            biased;
            changed = update.changed() => match changed {
                Ok(()) => Ok(update.borrow_and_update().clone()),
                Err(_) => Err(Error::ShuttingDown),
            },
            _ = phase.wait_for(|phase| *phase == Phase::Stopped) => Err(Error::ShuttingDown),
        }
    }
}

impl Drop for Following {
    fn drop(&mut self) {
        self.update = None;
        let mut followed = self.hub.followed.lock();
        if followed.get(&self.id).is_some_and(|update| update.receiver_count() == 0) {
            followed.remove(&self.id);
        }
    }
}
