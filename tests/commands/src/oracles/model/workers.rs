//! Models the worker life cycle.

use std::sync::Arc;

use stint_core::{
    CapacityMap, Draining, Epoch, Event, Feature, Job, Level, MemberRole, MembersRefusal, Refusal,
    Registration, Reply, Span, Status, Timestamp, Worker, WorkerId, WorkerStatus, limits,
};

use super::{Answer, Model, capacity_limits, over_limit};

impl Model {
    pub(crate) fn worker(&self, id: WorkerId) -> Option<usize> {
        self.workers.iter().position(|worker| worker.id == id)
    }

    /// Returns the index of the worker if it is alive in this epoch.
    pub(super) fn live_worker(&self, id: WorkerId, epoch: Epoch) -> Result<usize, Refusal> {
        let w = self.worker(id).ok_or(Refusal::NoSuchWorker(id))?;
        let worker = &self.workers[w];
        if worker.status == WorkerStatus::Running && worker.epoch == epoch {
            Ok(w)
        } else {
            Err(Refusal::StaleEpoch { worker: id, epoch })
        }
    }

    /// Returns a worker's record, with its runs computed from the jobs.
    pub(crate) fn record_of(&self, w: usize) -> Worker {
        let mut worker = self.workers[w].clone();
        worker.capacity_in_use = self.used_by(worker.id).into_iter().collect();
        let lease = |job: &Job| job.extra().attempts.last().expect("the job is running").lease;
        let runs = self.runs_of(worker.id).into_iter().map(|i| &self.jobs[i].job);
        worker.runs = runs.map(|job| (job.id, lease(job))).collect();
        worker
    }

    pub(super) fn emit_worker_changed(&mut self, w: usize) {
        self.events.push(Event::WorkerChanged(Arc::new(self.record_of(w))));
    }

    pub(super) fn register(&mut self, new: &Registration) -> Answer {
        self.check_not_removed(new.worker)?;
        if self.members.roles.get(&new.worker) == Some(&MemberRole::Standby) {
            return Err(MembersRefusal::Standby(new.worker).into());
        }
        let previous = self.worker(new.worker).map(|w| self.workers[w].clone());
        if let Some(previous) = &previous
            && previous.status == WorkerStatus::Running
            && previous.incarnation == new.incarnation
        {
            return Ok(Reply::Registered { epoch: previous.epoch });
        }
        capacity_limits(self.level, &new.capacity)?;
        over_limit(new.ttl.as_ms(), limits::TTL_MAX.as_ms())?;
        if new.ttl < limits::TTL_MIN {
            let (got, limit) = (new.ttl.as_ms(), limits::TTL_MIN.as_ms());
            return Err(Refusal::LeaseTooShort { got, limit });
        }
        let has_survived =
            previous.as_ref().is_some_and(|previous| previous.epoch == new.previous.epoch);
        for i in self.runs_of(new.worker) {
            self.lose(i, Status::WorkerDead, !has_survived);
        }
        let epoch = Epoch(previous.as_ref().map_or(1, |previous| previous.epoch.0 + 1));
        let now = Timestamp::from_ms(self.now);
        let worker = Worker {
            id: new.worker,
            epoch,
            incarnation: new.incarnation,
            status: WorkerStatus::Running,
            is_confirmed: false,
            actions: new.actions.clone().into(),
            declared: None,
            offer_number: 0,
            saturated: None,
            capacity_declared: new.capacity.clone(),
            capacity_set: previous.as_ref().and_then(|previous| previous.capacity_set.clone()),
            capacity_in_use: CapacityMap::default(),
            runs: std::collections::BTreeMap::new(),
            ttl: new.ttl,
            renewal: previous.as_ref().map_or(0, |previous| previous.renewal) + 1,
            heartbeat_expiration: now.plus(new.ttl),
            draining: previous.as_ref().and_then(|previous| previous.draining),
            remote: None,
            profile: new.profile.clone(),
            inherited_up_to: stint_core::LeaseId(0),
            claims: stint_core::Claims::default(),
        };
        match self.worker(new.worker) {
            Some(w) => self.workers[w] = worker,
            None => self.workers.push(worker),
        }
        let mut returned = Vec::new();
        for i in 0..self.jobs.len() {
            let Some(job) = self.jobs.get(i).filter(|entry| !entry.is_finished).map(|e| &e.job)
            else {
                continue;
            };
            let is_lost = job.status == Status::WorkerDead && job.extra().ending.is_none();
            if job.extra().worker == Some(new.worker) && is_lost {
                returned.push(i);
            }
        }
        returned.sort_by_key(|i| (self.jobs[*i].job.scheduled_at, self.jobs[*i].job.id));
        for i in returned {
            self.set_status(i, Status::WorkerResurrection);
            self.emit(Event::WorkerReturned, i);
        }
        let w = self.worker(new.worker).expect("it has registered");
        self.emit_worker_changed(w);
        Ok(Reply::Registered { epoch })
    }

    pub(super) fn confirm(&mut self, id: WorkerId, epoch: Epoch) -> Answer {
        let holder = self.holding(id, epoch)?;
        if Level::new(self.level).supports(Feature::Takeovers)
            && self.workers[holder].status == WorkerStatus::Dead
        {
            self.workers[holder].is_confirmed = true;
            return Ok(Reply::Ok);
        }
        let w = self.live_worker(id, epoch)?;
        if !self.workers[w].is_confirmed {
            self.free_resurrected(id);
            self.workers[w].is_confirmed = true;
            self.emit_worker_changed(w);
        }
        Ok(Reply::Ok)
    }

    pub(super) fn heartbeat(&mut self, id: WorkerId, epoch: Epoch) -> Answer {
        self.check_not_removed(id)?;
        let w = self.live_worker(id, epoch)?;
        let worker = &mut self.workers[w];
        worker.renewal += 1;
        worker.heartbeat_expiration = Timestamp::from_ms(self.now).plus(worker.ttl);
        Ok(Reply::Ok)
    }

    pub(super) fn expire(&mut self, id: WorkerId, epoch: Epoch, renewal: u64) -> Answer {
        let w = self.live_worker(id, epoch)?;
        if self.workers[w].renewal != renewal {
            return Err(Refusal::Renewed { worker: id, renewal });
        }
        self.end_epoch(w, WorkerStatus::Dead, Status::WorkerDead);
        Ok(Reply::Ok)
    }

    pub(super) fn leave(&mut self, id: WorkerId, epoch: Epoch) -> Answer {
        let w = self.holding(id, epoch)?;
        self.end_epoch(w, WorkerStatus::Shutdown, Status::WorkerShutdown);
        Ok(Reply::Ok)
    }

    /// Marks all workers dead and skips a range of lease ids and generations.
    pub(super) fn reset_after_recovery(&mut self) -> Reply {
        let mut alive: Vec<_> = self.workers.iter().map(|worker| worker.id).collect();
        alive.sort_unstable();
        for id in alive {
            let w = self.worker(id).expect("the worker exists");
            if self.workers[w].status == WorkerStatus::Running {
                self.end_epoch(w, WorkerStatus::Dead, Status::WorkerDead);
            }
        }
        for w in 0..self.workers.len() {
            self.workers[w].is_confirmed &= self.runs_of(self.workers[w].id).is_empty();
        }
        for number in [&mut self.last_lease, &mut self.configuration.cron_count] {
            *number += limits::RESTORE_COUNTER_GAP;
        }
        self.members = super::members::Members::default();
        Reply::Ok
    }

    fn end_epoch(&mut self, w: usize, as_what: WorkerStatus, jobs_as: Status) {
        let id = self.workers[w].id;
        for i in self.runs_of(id) {
            let run = self.jobs[i].job.extra().attempts.last().expect("the job is running");
            if as_what == WorkerStatus::Shutdown || run.traits.disconnect_timeout.is_none() {
                self.lose(i, jobs_as, as_what == WorkerStatus::Dead);
            }
        }
        // Confirmed or not, nothing runs after the lease expires or the worker shuts down.
        self.free_resurrected(id);
        self.workers[w].status = as_what;
        self.emit_worker_changed(w);
        self.forget_removed();
    }

    /// Drops the workers of removed replicas, unless they are alive or have runs.
    pub(super) fn forget_removed(&mut self) {
        let is_removed = |id| self.check_not_removed(id).is_err() && self.runs_of(id).is_empty();
        let gone: Vec<_> = self.workers.iter().map(|w| w.id).filter(|id| is_removed(*id)).collect();
        self.workers
            .retain(|worker| worker.status == WorkerStatus::Running || !gone.contains(&worker.id));
    }

    /// Releases the worker's resurrected jobs in list order. Any order would do if it is deterministic.
    fn free_resurrected(&mut self, id: WorkerId) {
        let is_match = |job: &Job| {
            let is_here = job.extra().worker == Some(id) && job.extra().ending.is_none();
            is_here && job.status == Status::WorkerResurrection
        };
        let mut found: Vec<_> = (0..self.jobs.len())
            .filter(|i| !self.jobs[*i].is_finished && is_match(&self.jobs[*i].job))
            .collect();
        found.sort_by_key(|i| (self.jobs[*i].job.scheduled_at, self.jobs[*i].job.id));
        for i in found {
            if self.jobs[i].job.extra().cancel_requested {
                self.end(i, Status::Cancel);
            } else {
                self.set_status(i, Status::Waiting);
                self.jobs[i].job.extra_mut().worker = None;
                self.emit(Event::Resurrected, i);
                self.emit(Event::Due, i);
            }
        }
    }

    pub(super) fn drain(&mut self, id: WorkerId, limit: Option<Span>) -> Answer {
        let w = self.worker(id).ok_or(Refusal::NoSuchWorker(id))?;
        if let Some(limit) = limit {
            over_limit(limit.as_ms(), limits::DRAIN_LIMIT_MAX.as_ms())?;
        }
        let now = Timestamp::from_ms(self.now);
        let previous = self.workers[w].draining;
        self.workers[w].draining = Some(Draining {
            since: previous.map_or(now, |draining| draining.since),
            stops_at: limit.map(|limit| now.plus(limit)),
        });
        self.emit_worker_changed(w);
        Ok(Reply::Ok)
    }

    pub(super) fn resume(&mut self, id: WorkerId) -> Answer {
        let w = self.worker(id).ok_or(Refusal::NoSuchWorker(id))?;
        if self.workers[w].draining.take().is_some() {
            self.emit_worker_changed(w);
        }
        Ok(Reply::Ok)
    }

    pub(super) fn set_capacity(&mut self, id: WorkerId, capacity: &CapacityMap) -> Answer {
        let w = self.worker(id).ok_or(Refusal::NoSuchWorker(id))?;
        capacity_limits(self.level, capacity)?;
        self.workers[w].capacity_set = Some(capacity.clone());
        self.emit_worker_changed(w);
        Ok(Reply::Ok)
    }
}
