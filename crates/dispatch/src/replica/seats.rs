//! Tracks the workers attached to one replica, and routes updates to them.
//!
//! A worker may have several sessions. An abandoned stream can linger, and a copy of the worker's identity
//! must not evict the original. Epochs in the log tell them apart.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use stint_consensus::Replica;
use stint_core::{
    Event, Job, LeaseId, Level, State, Status, Timestamp, Worker, WorkerId, WorkerStatus,
};
use stint_work::{Error, News, Standing, Want};
use tokio::sync::mpsc;
use tokio::time::Instant;

use super::line::{Lineup, SeatId};
use super::races::Races;
use crate::limits::SEATS_PER_WORKER_MAX;

#[derive(Default)]
pub(super) struct Seats {
    listeners: BTreeMap<SeatId, Listener>,
    last_number: u64,
    /// The sessions that missed an update. They get nothing until they are resynchronized.
    behind: BTreeSet<SeatId>,
    line: Lineup,
    is_closed: bool,
}

struct Listener {
    news: mpsc::Sender<News>,
    /// The highest lease sent to this session.
    told: LeaseId,
}

impl Seats {
    pub(super) fn attach(
        &mut self,
        replica: &Replica,
        worker: WorkerId,
        news: mpsc::Sender<News>,
    ) -> SeatId {
        for old in self.of(worker).into_iter().rev().skip(SEATS_PER_WORKER_MAX - 1) {
            self.detach(old);
        }
        self.last_number += 1;
        let seat = SeatId { worker, number: self.last_number };
        if !self.is_closed {
            self.listeners.insert(seat, Listener { news, told: LeaseId::default() });
            let time = replica.now();
            replica.with_state(|state| self.tell_anew(state, time, seat));
        }
        seat
    }

    pub(super) fn detach(&mut self, seat: SeatId) {
        self.listeners.remove(&seat);
        self.behind.remove(&seat);
        self.line.remove(seat);
    }

    /// Closes all current sessions, and rejects future ones.
    pub(super) fn close(&mut self) {
        *self = Self { is_closed: true, ..Self::default() };
    }

    pub(super) fn want(&mut self, seat: SeatId, want: Want) {
        if self.listeners.contains_key(&seat) {
            self.line.join(seat, want);
        }
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "other events do not affect workers")]
    pub(super) fn hear(&mut self, state: &State, time: Timestamp, event: &Event) {
        match event {
            Event::Claimed(job) => {
                self.tell_holder(job, |_| claimed(state, job));
                self.end_race(job);
                if has_preference(state, job) {
                    // The action's next job may now prefer a different worker.
                    self.line.open(&job.spec.action);
                }
            }
            Event::CancelRequested(job) => self.tell_holder(job, News::Canceled),
            Event::WorkerLost(job) | Event::AwaitsChildren(job) | Event::Ended(job) => {
                self.tell_holder(job, News::Lost);
            }
            Event::WorkerChanged(worker) => {
                self.tell(worker.id, &standing(worker, time));
                if has_outdated_offer(state, worker) {
                    self.tell(worker.id, &News::Upgraded);
                }
            }
            Event::WorkerRemoved(worker) if worker.machine.is_some() => {
                // Close its streams. The worker learns the reason when it reconnects.
                self.of(worker.id).into_iter().for_each(|seat| self.detach(seat));
            }
            Event::Due(job) => {
                if let Some(worker) = job.policy.pinned_to() {
                    self.of(worker).into_iter().for_each(|seat| self.line.stir(seat));
                } else {
                    self.line.races.due(job.id, &job.spec.action, Instant::now());
                    self.line.open(&job.spec.action);
                }
            }
            Event::QueueResumed(action) => self.line.open(action),
            Event::LimitFreed | Event::RulesDeclared => self.line.open_all(),
            Event::ActionsDeclared { .. } => self.tell_all(&News::Declared),
            _ => {}
        }
    }

    fn end_race(&mut self, job: &Job) {
        self.line.races.claimed(job.id);
        let is_elsewhere = || job.run().is_some_and(|run| self.of(run.worker).is_empty());
        if self.line.heads_an_offer(job.id) && is_elsewhere() {
            self.line.races.lose(&job.spec.action);
        }
    }

    /// Stops ceding jobs. The leader never cedes, because its workers have the lowest latency.
    pub(super) fn go_first(&mut self) {
        self.line.races = Races::default();
    }

    /// Marks all sessions for resynchronization, after the replica has missed events.
    pub(super) fn fall_behind(&mut self) {
        self.behind.extend(self.listeners.keys());
    }

    /// Resynchronizes the sessions that fell behind, once they have drained most of their queue.
    pub(super) fn catch_up(&mut self, state: &State, time: Timestamp) {
        for seat in self.behind.clone() {
            let has_room =
                |Listener { news, .. }: &Listener| news.capacity() > news.max_capacity() / 10 * 9;
            if self.listeners.get(&seat).is_some_and(has_room) {
                self.behind.remove(&seat);
                self.tell_anew(state, time, seat);
            }
        }
    }

    /// Offers claims to workers that would get a job. Returns when the first open offer expires.
    pub(super) fn offer(&mut self, state: &State, now: Instant) -> Option<Instant> {
        // A worker computes its free capacity from the claims that it has been sent, so wait until it has
        // all.
        let is_ready = |seat: SeatId| {
            let both = self.listeners.get(&seat).zip(state.worker(seat.worker));
            both.is_some_and(|(listener, worker)| {
                let has_labels = worker.profile.is_some() || state.level() < Level::FIFTH;
                has_labels && worker.runs.values().all(|lease| *lease <= listener.told)
            })
        };
        for (seat, max) in self.line.offer(state, now, is_ready) {
            self.send(seat, News::Offered { max });
        }
        self.line.lapse_at()
    }

    pub(super) fn tell_all(&mut self, news: &News) {
        for seat in self.listeners.keys().copied().collect::<Vec<_>>() {
            self.send(seat, news.clone());
        }
    }

    fn tell(&mut self, worker: WorkerId, news: &News) {
        for seat in self.of(worker) {
            self.send(seat, news.clone());
        }
    }

    fn tell_holder(&mut self, job: &Job, news: impl Fn(LeaseId) -> News) {
        let Some(attempt) = job.attempts.last() else { return };
        for seat in self.of(attempt.worker) {
            self.send(seat, news(attempt.lease));
        }
    }

    fn tell_anew(&mut self, state: &State, time: Timestamp, seat: SeatId) {
        let Some(worker) = state.worker(seat.worker) else {
            return self.send(seat, News::Declared);
        };
        self.send(seat, standing(worker, time));
        if has_outdated_offer(state, worker) {
            self.send(seat, News::Upgraded);
        }
        // Send the oldest lease first, because a worker ignores leases below the last one that it received.
        let runs: BTreeMap<_, _> = worker.runs.iter().map(|(job, lease)| (*lease, *job)).collect();
        self.send(seat, News::Anew { epoch: worker.epoch, leases: runs.keys().copied().collect() });
        for (lease, job) in runs {
            let job = state.job(job).expect("a running job is in the state");
            self.send(seat, claimed(state, job));
            if job.status == Status::CancelRequest {
                self.send(seat, News::Canceled(lease));
            }
        }
    }

    /// Queues an update. Any update may change which jobs the worker would get, so it is checked again.
    fn send(&mut self, seat: SeatId, news: News) {
        let Some(listener) = self.listeners.get_mut(&seat) else { return };
        if let News::Claimed { job, .. } = &news {
            listener.told = listener.told.max(job.lease().unwrap_or_default());
        }
        if !self.behind.contains(&seat)
            && let Err(mpsc::error::TrySendError::Full(_)) = listener.news.try_send(news)
        {
            self.behind.insert(seat);
        }
        self.line.stir(seat);
    }

    fn of(&self, worker: WorkerId) -> Vec<SeatId> {
        let all = SeatId { worker, number: 0 }..=SeatId { worker, number: u64::MAX };
        self.listeners.range(all).map(|(seat, _)| *seat).collect()
    }
}

fn claimed(state: &State, job: &Arc<Job>) -> News {
    News::Claimed { job: Arc::clone(job), is_notification: state.notification_of(job).is_some() }
}

fn standing(worker: &Worker, time: Timestamp) -> News {
    if worker.is_revoked() {
        return News::Stopped(Error::Revoked);
    }
    let stops_at = worker.draining.and_then(|draining| draining.stops_at);
    let stops_in =
        stops_at.map(|at| Duration::from_millis(at.as_ms().saturating_sub(time.as_ms())));
    News::Standing(Standing { epoch: worker.epoch, status: worker.status, stops_in })
}

/// Returns whether the worker's offer may have been downgraded for a lower level. An older worker ignores the
/// update.
fn has_outdated_offer(state: &State, worker: &Worker) -> bool {
    state.level() >= Level::SIXTH
        && worker.status == WorkerStatus::Running
        && worker.profile.as_ref().is_some_and(|profile| !profile.keeps_runs)
}

fn has_preference(state: &State, job: &Job) -> bool {
    let of_action = state.offer(&job.spec.action).and_then(|offer| offer.placement.as_ref());
    job.policy.placement.iter().chain(of_action).any(|placement| placement.prefer.is_some())
}
