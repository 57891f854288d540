//! Tracks the workers attached to one replica, and routes updates to them.
//!
//! A worker may have several sessions. An abandoned stream can linger, and a copy of the worker's identity
//! must not evict the original. Epochs in the log tell them apart.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use stint_consensus::Replica;
use stint_core::{Event, Feature, Job, LeaseId, State, Status, Timestamp, Worker, WorkerId};
use stint_worker_api::{Error, Update, Want, WorkerState};
use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;

use super::offers::{OfferQueue, SessionId};
use super::queries::results_key;
use super::races::Races;
use crate::limits::{SESSIONS_PER_WORKER_MAX, STANDING_SEARCH_MAX};

#[derive(Default)]
pub(super) struct Sessions {
    listeners: BTreeMap<SessionId, Listener>,
    last_number: u64,
    /// The sessions that missed an update. They get nothing until they are resynchronized.
    behind: BTreeSet<SessionId>,
    queue: OfferQueue,
    /// The minute in which all workers last looked for jobs. This bounds the delay from any room that no event announces.
    opened_minute: u64,
    is_closed: bool,
}

struct Listener {
    updates: mpsc::Sender<Update>,
    /// The highest lease sent to this session.
    last_notified: LeaseId,
    /// Dropping this ends the standing claim.
    standing: Option<oneshot::Sender<()>>,
}

impl Sessions {
    pub(super) fn attach(
        &mut self,
        replica: &Replica,
        worker: WorkerId,
        updates: mpsc::Sender<Update>,
    ) -> SessionId {
        for old in self.of(worker).into_iter().rev().skip(SESSIONS_PER_WORKER_MAX - 1) {
            self.detach(old);
        }
        self.last_number += 1;
        let session = SessionId { worker, number: self.last_number };
        if !self.is_closed {
            self.listeners.insert(
                session,
                Listener { updates, last_notified: LeaseId::default(), standing: None },
            );
            let time = replica.now();
            replica.with_state(|state| self.resync(state, time, session));
        }
        session
    }

    pub(super) fn detach(&mut self, session: SessionId) {
        self.listeners.remove(&session);
        self.behind.remove(&session);
        self.queue.remove(session);
    }

    /// Closes all current sessions, and rejects future ones.
    pub(super) fn close(&mut self) {
        *self = Self { is_closed: true, ..Self::default() };
    }

    pub(super) fn want(&mut self, session: SessionId, want: Want) {
        if self.listeners.contains_key(&session) {
            self.queue.join(session, want);
        }
    }

    /// Asks for an offer without losing the session's place in the queue. The receiver ends when one is made.
    pub(super) fn stand(&mut self, session: SessionId) -> oneshot::Receiver<()> {
        let (standing, offered) = oneshot::channel();
        if let Some(listener) = self.listeners.get_mut(&session) {
            listener.standing = Some(standing);
            if self.queue.want_of(session) != Some(Want::Jobs) {
                self.queue.join(session, Want::Jobs);
            }
        }
        offered
    }

    /// Returns the session that has waited longest among those that can run `action`.
    pub(super) fn first_for(&self, state: &State, action: &str) -> Option<SessionId> {
        let may_run =
            |id: &SessionId| state.worker(id.worker).is_some_and(|it| state.may_run(it, action));
        self.queue.wanting_jobs().take(STANDING_SEARCH_MAX).find(may_run)
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "other events do not affect workers")]
    pub(super) fn handle_event(&mut self, state: &State, time: Timestamp, event: &Event) {
        if !has_stored_waits(state) && ends_reservation(state, event) {
            self.queue.open_all();
        }
        match event {
            Event::Claimed(job) => {
                self.notify_holder(job, |_| claimed(state, job));
                self.end_race(job);
                if state.has_preference(job) {
                    // The best worker for the action's next job may have changed.
                    self.queue.open(&job.spec.action);
                }
            }
            Event::CancelRequested(job) => self.notify_holder(job, Update::Canceled),
            Event::WorkerLost(job)
            | Event::Snoozed(job)
            | Event::AwaitsChildren(job)
            | Event::Ended(job) => {
                self.notify_holder(job, Update::Lost);
            }
            Event::WorkerChanged(worker) => {
                self.notify(worker.id, &worker_state(worker, time));
            }
            Event::WorkerRemoved(worker) if worker.remote.is_some() => {
                // Close its streams. The worker learns the reason when it reconnects.
                self.of(worker.id).into_iter().for_each(|session| self.detach(session));
            }
            Event::Due(job) if job.has_process() => {
                if let Some(worker) = job.policy.pinned_to() {
                    self.of(worker)
                        .into_iter()
                        .for_each(|session| self.queue.mark_changed(session));
                } else {
                    self.queue.races.due(job.id, &job.spec.action, Instant::now());
                    self.queue.open(&job.spec.action);
                }
            }
            Event::QueueResumed(action) => self.queue.open(action),
            Event::LimitFreed | Event::RulesDeclared => self.queue.open_all(),
            Event::ActionsDeclared { .. } | Event::SecretsChanged => {
                self.notify_all(&Update::Declared);
            }
            _ => {}
        }
    }

    fn end_race(&mut self, job: &Job) {
        self.queue.races.claimed(job.id);
        let is_elsewhere =
            || job.running_attempt().is_some_and(|attempt| self.of(attempt.worker).is_empty());
        if self.queue.is_first_in_offer(job.id) && is_elsewhere() {
            self.queue.races.lose(&job.spec.action);
        }
    }

    /// Stops ceding jobs. The leader never cedes, because its workers have the lowest latency.
    pub(super) fn reset_races(&mut self) {
        self.queue.races = Races::default();
    }

    /// Marks all sessions for resynchronization, after the replica has missed events.
    pub(super) fn fall_behind(&mut self) {
        self.behind.extend(self.listeners.keys());
    }

    /// Resynchronizes the sessions that fell behind, once they have drained most of their queue.
    pub(super) fn catch_up(&mut self, state: &State, time: Timestamp) {
        let minute = time.as_ms() / 60_000;
        if std::mem::replace(&mut self.opened_minute, minute) != minute {
            self.queue.open_all();
        }
        for session in self.behind.clone() {
            let has_capacity = |Listener { updates, .. }: &Listener| {
                updates.capacity() > updates.max_capacity() / 10 * 9
            };
            if self.listeners.get(&session).is_some_and(has_capacity) {
                self.behind.remove(&session);
                self.resync(state, time, session);
            }
        }
    }

    /// Offers claims to workers that would get a job. Returns when the first open offer expires.
    pub(super) fn offer(&mut self, state: &State, now: Instant) -> Option<Instant> {
        // A worker computes its free capacity from the claims that it has been sent, so wait until it has
        // all.
        let is_ready = |session: SessionId| {
            let both = self.listeners.get(&session).zip(state.worker(session.worker));
            both.is_some_and(|(listener, worker)| {
                worker.runs.values().all(|lease| *lease <= listener.last_notified)
            })
        };
        for (session, offer) in self.queue.offer(state, now, is_ready) {
            self.send(session, offer);
        }
        self.queue.expires_at()
    }

    fn notify_all(&mut self, update: &Update) {
        for session in self.listeners.keys().copied().collect::<Vec<_>>() {
            self.send(session, update.clone());
        }
    }

    fn notify(&mut self, worker: WorkerId, update: &Update) {
        for session in self.of(worker) {
            self.send(session, update.clone());
        }
    }

    fn notify_holder(&mut self, job: &Job, update: impl Fn(LeaseId) -> Update) {
        let Some(attempt) = job.extra().attempts.last() else { return };
        for session in self.of(attempt.worker) {
            self.send(session, update(attempt.lease));
        }
    }

    fn resync(&mut self, state: &State, time: Timestamp, session: SessionId) {
        let Some(worker) = state.worker(session.worker) else {
            return self.send(session, Update::Declared);
        };
        self.send(session, worker_state(worker, time));
        // Send the oldest lease first, because a worker ignores leases below the last one that it received.
        let runs: BTreeMap<_, _> = worker.runs.iter().map(|(job, lease)| (*lease, *job)).collect();
        self.send(
            session,
            Update::Resync { epoch: worker.epoch, leases: runs.keys().copied().collect() },
        );
        for (lease, job) in runs {
            let job = state.job(job).expect("a running job is in the state");
            self.send(session, claimed(state, job));
            if job.status == Status::CancelRequest {
                self.send(session, Update::Canceled(lease));
            }
        }
    }

    /// Queues an update. Any update may change which jobs the worker would get, so it is checked again.
    fn send(&mut self, session: SessionId, update: Update) {
        let Some(listener) = self.listeners.get_mut(&session) else { return };
        if matches!(update, Update::Offered { .. } | Update::Resync { .. } | Update::Stopped(_)) {
            listener.standing = None;
        }
        if let Update::Claimed { job, .. } = &update {
            // A standing claim has had its turn.
            if listener.standing.take().is_some() && self.queue.want_of(session).is_some() {
                self.queue.join(session, Want::Jobs);
            }
            listener.last_notified = listener.last_notified.max(job.lease().unwrap_or_default());
        }
        if !self.behind.contains(&session)
            && let Err(mpsc::error::TrySendError::Full(_)) = listener.updates.try_send(update)
        {
            self.behind.insert(session);
        }
        self.queue.mark_changed(session);
    }

    fn of(&self, worker: WorkerId) -> Vec<SessionId> {
        let all = SessionId { worker, number: 0 }..=SessionId { worker, number: u64::MAX };
        self.listeners.range(all).map(|(session, _)| *session).collect()
    }
}

fn claimed(state: &State, job: &Arc<Job>) -> Update {
    Update::Claimed {
        job: job.worded(),
        is_notification: state.notification_of(job).is_some(),
        has_backlog: state.due_count_of(&job.spec.action) > 0,
        has_rate: state.counts_late_starts(&job.spec.action),
        parents: parents(state, job),
    }
}

fn parents(state: &State, job: &Arc<Job>) -> Vec<String> {
    let parent = |job: &&Arc<Job>| state.job(job.extra().parent?);
    let has_results = |job: &&Arc<Job>| match job.workflow_run() {
        Some(_) => job.step().is_none(),
        None => job.extra().attempts.iter().any(|attempt| attempt.traits.has_children),
    };
    let ancestors = std::iter::successors(parent(&job), parent).filter(has_results);
    let mut keys: Vec<_> = ancestors.map(|it| results_key(state, &it.spec.action)).collect();
    keys.reverse();
    keys
}

fn worker_state(worker: &Worker, time: Timestamp) -> Update {
    if worker.is_revoked() {
        return Update::Stopped(Error::Revoked);
    }
    let stops_at = worker.draining.and_then(|draining| draining.stops_at);
    let stops_in =
        stops_at.map(|at| Duration::from_millis(at.as_ms().saturating_sub(time.as_ms())));
    Update::WorkerState(WorkerState { epoch: worker.epoch, status: worker.status, stops_in })
}

/// Checks whether the log announces the end of each reservation. During an upgrade, it does not yet.
fn has_stored_waits(state: &State) -> bool {
    state.level().supports(Feature::StoredWaits)
}

/// Checks whether a job that may have kept capacity or a limit from others no longer waits for it.
fn ends_reservation(state: &State, event: &Event) -> bool {
    matches!(event, Event::QueuePaused(_) | Event::HoldChanged(_))
        || matches!(event, Event::Claimed(job) if state.may_reserve(job))
        || matches!(event, Event::Ended(job) if job.status != Status::Done && state.may_reserve(job))
}
