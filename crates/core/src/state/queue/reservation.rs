//! Keeps capacity and limits free for the job that is first in line, so that smaller jobs cannot overtake it forever.
//!
//! A claim makes a [`Reservation`], and each entry reviews it. A job reserves only what it has found missing, and capacity
//! on only one worker, once its limits admit it. It reserves nothing if the end of one job of its action makes room
//! anyway, or if a job that is in its way may never end by itself. A worker's capacity or a limit has at most one reservation, and
//! one order decides between any two jobs, so reservations cannot wait for each other.

use std::sync::Arc;

use super::order::SortBy;
use super::reserving::Taken;
use crate::record::{
    CapacityMap, Event, Events, Job, JobId, OldRule, Reservation, Timestamp, Worker, WorkerId,
    limits,
};
use crate::state::limiters::{Passed, SharedLimit};
use crate::state::{Shape, State, WaitReason};

impl Reservation {
    fn is_empty(&self) -> bool {
        self.capacity.is_empty() && self.limits.is_empty()
    }

    fn has_capacity_of(&self, worker: &Worker) -> bool {
        self.worker == worker.id && !self.capacity.is_empty()
    }

    /// Returns the reserved capacity that no job uses.
    pub fn idle_capacity(&self, worker: &Worker) -> CapacityMap {
        let idle =
            self.capacity.iter().map(|(name, amount)| (name, amount.min(free(worker, name))));
        idle.filter(|(_, idle)| *idle > 0).map(|(name, idle)| (name.to_owned(), idle)).collect()
    }
}

impl State {
    pub fn reservations(&self) -> impl Iterator<Item = &Reservation> {
        self.reservations.values()
    }

    /// Returns the limits of a reservation whose slot is free.
    pub fn idle_limits<'a>(
        &'a self,
        reservation: &'a Reservation,
    ) -> impl Iterator<Item = &'a str> {
        let job = self.jobs.get(&reservation.job).into_iter();
        let free = job.flat_map(|job| self.limiters.shared(&job.spec.action));
        let free = free.filter(|limit| limit.running < limit.max_running).map(|limit| limit.name);
        free.filter(|name| reservation.limits.contains(*name))
    }

    /// Checks whether a job needs several things at once, and could therefore be overtaken.
    pub fn may_reserve(&self, job: &Job) -> bool {
        let amounts =
            job.spec.capacity_map.iter().flat_map(CapacityMap::iter).map(|(_, amount)| amount);
        let limits = self.limiters.shared(&job.spec.action).map(|_| 1);
        !self.level.replays(OldRule::NoReservations)
            && amounts.chain(limits).fold(0, u64::saturating_add) > 1
    }

    /// Returns the reservation that keeps a job from the room that `taken` leaves. Without a worker, only limits count.
    pub(super) fn reservation_against(
        &self,
        id: JobId,
        worker: Option<&Worker>,
        taken: &Taken,
        by: SortBy,
    ) -> Option<&Reservation> {
        self.reservations.first_key_value()?;
        let job = self.jobs.get(&id)?;
        self.reservations().find(|other| {
            let lacks_slot = |limit: SharedLimit<'_>| {
                let passed = taken.passed.get(&limit.at).unwrap_or(&0);
                other.limits.contains(limit.name) && limit.running + passed + 1 >= limit.max_running
            };
            let lacks_capacity = |worker: &Worker| {
                let mut in_use = taken.capacity.clone();
                in_use.take(&other.capacity);
                !worker.capacity().fits(&in_use, &job.need())
            };
            !other.limits.is_empty()
                && self.limiters.shared(&job.spec.action).any(lacks_slot)
                && self.is_ahead(other, job, by)
                || worker.filter(|it| other.has_capacity_of(it)).is_some_and(lacks_capacity)
                    && self.keeps_worker(other, job, by)
        })
    }

    /// Checks whether a reservation has capacity on this worker for a job that needs some of the same as `job`.
    fn contests(&self, reservation: &Reservation, worker: WorkerId, job: &Job) -> bool {
        reservation.worker == worker
            && !reservation.capacity.is_empty()
            && self.jobs.get(&reservation.job).is_some_and(|it| it.need().overlaps(&job.need()))
    }

    fn is_ahead(&self, reservation: &Reservation, job: &Job, by: SortBy) -> bool {
        let Some(owner) = self.jobs.get(&reservation.job) else { return false };
        // Between the keys of one limit, the turns decide before the age.
        let turns = self.queue.turn_of(owner).zip(self.queue.turn_of(job));
        let turns = turns.filter(|(one, other)| one.0 == other.0);
        let turns = turns.map_or((0, 0), |(one, other)| (by.key(one.1).0, by.key(other.1).0));
        let rank = |job: &Job, turn: u64| {
            let is_firm = self.reservations.get(&job.id).is_some_and(|own| self.is_firm(own));
            (!is_firm, turn, by.key(self.queue.place(job)))
        };
        rank(owner, turns.0) < rank(job, turns.1)
    }

    /// Like [`Self::is_ahead`], but priority and age do not count between teams, which take turns.
    fn keeps_worker(&self, reservation: &Reservation, job: &Job, by: SortBy) -> bool {
        let team = |job: &Job| self.team_of_action(&job.spec.action);
        self.is_ahead(reservation, job, by)
            || self.jobs.get(&reservation.job).is_some_and(|owner| team(owner) != team(job))
    }

    pub(super) fn is_firm(&self, reservation: &Reservation) -> bool {
        self.now.since(reservation.since) >= limits::RESERVATION_FIRM_AFTER
    }

    /// Returns the new reservation of a job that this worker could run, if it changes. An empty one means none.
    pub(super) fn next_reservation(
        &self,
        worker: &Worker,
        job: &Job,
        by: SortBy,
    ) -> Option<Reservation> {
        let (own, action) = (self.reservations.get(&job.id), &job.spec.action);
        let none = Reservation {
            job: job.id,
            worker: own.map_or(worker.id, |own| own.worker),
            capacity: CapacityMap::default(),
            limits: [].into(),
            since: own.map_or(self.now, |own| own.since),
            until: self.now.plus(limits::LASTING_AFTER),
        };
        let is_full = own.is_none() && self.reservations.len() >= limits::RESERVATIONS_MAX;
        if is_full
            || self.is_at_own_limit(action, None)
            || self.limiters.lacks_token(action, self.now)
        {
            return own.map(|_| none);
        }
        // The search by age takes nothing from a job of a higher priority, which would take it back.
        let is_kept = |other: &Reservation, is_ahead: bool| {
            other.job != job.id && (by == SortBy::Age || is_ahead)
        };
        let mut new =
            Reservation { limits: own.map_or_default(|own| own.limits.clone()), ..none.clone() };
        let mut closed = Vec::new();
        for limit in self.limiters.shared(action) {
            let other = self.reservations().find(|it| it.limits.contains(limit.name));
            let is_taken = other.is_some_and(|it| is_kept(it, self.is_ahead(it, job, by)));
            if limit.running + u64::from(is_taken) >= limit.max_running {
                closed.push(limit.at);
                new.limits.extend((!is_taken).then(|| limit.name.to_owned()));
            }
        }
        if closed.is_empty() {
            let mut others = self.reservations().filter(|it| self.contests(it, worker.id, job));
            let is_taken = others.any(|it| is_kept(it, self.keeps_worker(it, job, by)));
            new.capacity = self.capacity_to_reserve(worker, job).filter(|_| !is_taken)?;
            new.worker = worker.id;
        } else if own.is_none() && self.index.running_of(action) > 0 {
            return None;
        }
        let is_same = |own: &Reservation| {
            (own.worker, &own.capacity, &own.limits) == (new.worker, &new.capacity, &new.limits)
        };
        if own.map_or(new.is_empty(), is_same) {
            return None;
        }
        match self.lapse(worker, job, &new, &closed) {
            Some(until) => Some(Reservation { until, ..new }),
            None => own.filter(|own| own.worker == new.worker).map(|_| none),
        }
    }

    /// Returns the capacity that a job has lacked on this worker, unless it fits, or its reserved worker has no less room.
    fn capacity_to_reserve(&self, worker: &Worker, job: &Job) -> Option<CapacityMap> {
        let (own, need) = (self.reservations.get(&job.id), job.need());
        let missing = |worker: &Worker| {
            let all = need.iter().map(|(name, amount)| amount.saturating_sub(free(worker, name)));
            all.fold(0, u64::saturating_add)
        };
        let own = own.filter(|own| !own.capacity.is_empty());
        let other = own.filter(|own| own.worker != worker.id);
        let other = other.and_then(|own| self.workers.get(&own.worker));
        if missing(worker) == 0 || other.is_some_and(|other| missing(other) <= missing(worker)) {
            return None;
        }
        let has_lacked = |(name, amount): &(&str, u64)| {
            *amount > free(worker, name)
                || own.is_some_and(|own| own.worker == worker.id && own.capacity.amount(name) > 0)
        };
        Some(need.iter().filter(has_lacked).map(|(name, it)| (name.to_owned(), it)).collect())
    }

    /// Returns when a reservation has to be decided again, or `None` if it does not bring the job's start closer.
    fn lapse(
        &self,
        worker: &Worker,
        job: &Job,
        new: &Reservation,
        closed: &[usize],
    ) -> Option<Timestamp> {
        let holders: Vec<_> = if closed.is_empty() {
            self.gains_capacity(worker, job).then(|| self.runs_on(worker).collect())?
        } else if new.limits.len() > 1
            || closed.len() > 1
            || self.reservations.contains_key(&job.id)
        {
            let all: Vec<_> = self.holders_of(closed).collect();
            all.iter().all(|it| !self.is_lasting(it)).then_some(all)?
        } else {
            // The slot of a limit that is full keeps nothing idle.
            Vec::new()
        };
        let starts = holders.iter().filter_map(|it| it.running_since());
        let lapses = starts.chain([self.now]).map(|at| at.plus(limits::LASTING_AFTER));
        lapses.filter(|at| *at > self.now).min()
    }

    /// Stores a reservation in place of the job's own and those that it conflicts with.
    pub(crate) fn put_reservation(&mut self, events: &mut Events, new: Reservation) {
        let before = self.reservations.len();
        let job = self.jobs.get(&new.job).filter(|_| !new.capacity.is_empty());
        let conflicts = self.reservations().filter(|other| {
            job.is_some_and(|job| self.contests(other, new.worker, job))
                || !other.limits.is_disjoint(&new.limits)
        });
        for id in conflicts.map(|it| it.job).chain([new.job]).collect::<Vec<_>>() {
            self.reservations.remove(&id);
        }
        if self.reservations.len() < before {
            wake_workers(events);
        }
        self.reservations.extend((!new.is_empty()).then_some((new.job, new)));
    }

    pub(crate) fn end_reservation(&mut self, events: &mut Events, job: JobId) {
        if self.reservations.remove(&job).is_some() {
            wake_workers(events);
        }
    }

    /// Ends or changes the reservations that the entry has outdated, and wakes the workers for the room that this frees.
    pub(super) fn review_reservations(&mut self, events: &mut Events) {
        for id in self.reservations.keys().copied().collect::<Vec<_>>() {
            let Some(own) = self.reservations.get(&id) else { continue };
            match self.parties(own).filter(|_| !self.meets_new_parent(own, events)) {
                Some((worker, job)) => {
                    if let Some(new) = self.next_reservation(worker, job, SortBy::Priority) {
                        self.put_reservation(events, new);
                    }
                }
                None => self.end_reservation(events, id),
            }
        }
    }

    /// Returns the worker and the job of a reservation, if the one could still claim the other.
    fn parties(&self, own: &Reservation) -> Option<(&Worker, &Job)> {
        let (worker, job) = (self.workers.get(&own.worker)?, self.jobs.get(&own.job)?);
        let uses = |name: &String| self.limiters.shared(&job.spec.action).any(|it| it.name == name);
        let is_valid = self.now < own.until
            && self.could_claim(worker, job)
            && own.limits.iter().all(uses)
            && own.capacity.iter().all(|(name, amount)| job.need().amount(name) == amount)
            && self.queue.is_open(job)
            && self.why_team_is_full(job).is_none()
            && self.limit_at_share(&job.spec.action).is_none();
        is_valid.then_some((worker, job))
    }

    /// Checks whether a job in the way has got a child, for which it may poll.
    fn meets_new_parent(&self, own: &Reservation, events: &[Event]) -> bool {
        events.iter().any(|event| {
            let Event::Submitted(job) = event else { return false };
            let parent = job.extra().parent.and_then(|id| self.jobs.get(&id));
            parent.is_some_and(|parent| self.is_in_the_way(parent, own))
        })
    }

    /// Checks whether a running job holds capacity or a limit that the job of a reservation needs.
    pub(super) fn is_in_the_way(&self, holder: &Job, of: &Reservation) -> bool {
        let is_there = holder.running_attempt().is_some_and(|run| run.worker == of.worker);
        self.jobs.get(&of.job).is_some_and(|job| {
            let mut pools = self.limiters.pools(&job.spec.action);
            is_there && holder.need().overlaps(&job.need())
                || pools.any(|at| self.limiters.of(&holder.spec.action).contains(&at))
        })
    }

    pub(super) fn gains_capacity(&self, worker: &Worker, job: &Job) -> bool {
        let (need, mut lasting) = (job.need(), CapacityMap::default());
        for holder in self.runs_on(worker) {
            if self.is_lasting(holder) {
                lasting.take(&holder.held_capacity());
            } else if makes_room(holder, job) {
                return false;
            }
        }
        worker.capacity().fits(&lasting, &need)
    }

    pub(super) fn runs_on(&self, worker: &Worker) -> impl Iterator<Item = &Arc<Job>> {
        worker.runs.keys().filter_map(|id| self.jobs.get(id))
    }

    /// Returns the running jobs that use one of these limiters.
    pub(super) fn holders_of(&self, limiters: &[usize]) -> impl Iterator<Item = &Arc<Job>> {
        let leased = self.workers.values().flat_map(|worker| worker.runs.keys());
        let all = leased.chain(&self.flows.running).filter_map(|id| self.jobs.get(id));
        all.filter(|job| self.limiters.of(&job.spec.action).iter().any(|it| limiters.contains(it)))
    }

    pub(super) fn is_lasting(&self, job: &Job) -> bool {
        job.extra().children.left > 0
            || job.running_since().is_some_and(|at| self.now.since(at) >= limits::LASTING_AFTER)
    }

    /// Checks whether the action's own limit admits no job beyond those in `passed`.
    pub(super) fn is_at_own_limit(&self, action: &str, passed: Option<&Passed>) -> bool {
        let own = self.limiters.own(action);
        self.limiters.closed(own.as_slice(), passed.unwrap_or(&Passed::new()), self.now).is_some()
    }

    /// Returns enough of the workers that have room for these jobs to include an unreserved one, if there is any.
    pub(in crate::state) fn workers_with_room(&self, action: &str, shape: &Shape) -> Vec<&Worker> {
        let has_room = |worker: &&Worker| {
            worker.is_ready()
                && worker.fits(&shape.need)
                && !self.is_full(worker)
                && self.takes_shape(worker, shape)
                && self.may_run(worker, action)
        };
        let all = self.workers_of_action(action).map(AsRef::as_ref).filter(has_room);
        all.take(self.reservations.len() + 1).collect()
    }

    /// Returns the reservation that keeps a job from its limits, or from each of the workers that have room for it.
    pub(in crate::state) fn why_reserved(
        &self,
        job: &Job,
        workers: &[&Worker],
    ) -> Option<WaitReason> {
        let against = |worker: &&Worker| {
            self.reservation_against(
                job.id,
                Some(worker),
                &Taken::on(Some(worker)),
                SortBy::Priority,
            )
        };
        let all: Option<Vec<_>> = workers.iter().map(against).collect();
        Some(WaitReason::Reserved { by: vec![all?.first()?.job] })
    }
}

fn free(worker: &Worker, name: &str) -> u64 {
    worker.capacity().amount(name).saturating_sub(worker.capacity_in_use.amount(name))
}

fn wake_workers(events: &mut Events) {
    if !events.contains(&Event::LimitFreed) {
        events.push(Event::LimitFreed);
    }
}

/// Checks whether the end of `holder` frees all that `job` needs.
pub(super) fn makes_room(holder: &Job, job: &Job) -> bool {
    holder.spec.action == job.spec.action
        && holder.need().fits(&CapacityMap::default(), &job.need())
}
