//! Runs that outlive their worker's lease.

use stint_core::{
    Disconnect, DisconnectedRun, Epoch, LeaseId, Refusal, Reply, Status, Timestamp, WorkerId,
    WorkerStatus,
};

use super::{Answer, Model};

impl Model {
    /// Returns the index of the worker if it is alive in this epoch, or died in it and kept its runs.
    pub(super) fn holding(&self, id: WorkerId, epoch: Epoch) -> Result<usize, Refusal> {
        let has_kept_runs = |w: &usize| {
            let worker = &self.workers[*w];
            (worker.status, worker.epoch) == (WorkerStatus::Dead, epoch)
                && !self.runs_of(id).is_empty()
        };
        self.worker(id).filter(has_kept_runs).map_or_else(|| self.live_worker(id, epoch), Ok)
    }

    pub(super) fn disconnect(&mut self, command: Disconnect) -> Answer {
        match command {
            Disconnect::Reconnect { worker, epoch } => self.reconnect(worker, epoch),
            Disconnect::Expire(DisconnectedRun { job, lease, renewal }) => {
                let is_match = |w: &usize| {
                    let worker = &self.workers[*w];
                    (worker.status, worker.renewal) == (WorkerStatus::Dead, renewal)
                        && self.held(worker.id, job, lease).is_ok()
                };
                let w = (0..self.workers.len()).find(is_match);
                let w = w.ok_or(Refusal::StaleLease { job, lease })?;
                self.release(w, vec![self.held(self.workers[w].id, job, lease)?]);
                Ok(Reply::Ok)
            }
            Disconnect::ConfirmOff { worker } => {
                let w = self.worker(worker).ok_or(Refusal::NoSuchWorker(worker))?;
                if self.workers[w].status == WorkerStatus::Running {
                    return Err(Refusal::WorkerAlive(worker));
                }
                self.release(w, self.runs_of(worker));
                Ok(Reply::Ok)
            }
        }
    }

    fn reconnect(&mut self, id: WorkerId, epoch: Epoch) -> Answer {
        self.check_not_removed(id)?;
        let w = self.holding(id, epoch)?;
        let worker = &mut self.workers[w];
        if !worker.is_confirmed {
            return Err(Refusal::StaleEpoch { worker: id, epoch });
        }
        worker.renewal += 1;
        worker.heartbeat_expiration = Timestamp::from_ms(self.now).plus(worker.ttl);
        if std::mem::replace(&mut worker.status, WorkerStatus::Running) == WorkerStatus::Dead {
            self.emit_worker_changed(w);
        }
        Ok(Reply::Reconnected { last_lease: LeaseId(self.last_lease) })
    }

    fn release(&mut self, w: usize, jobs: Vec<usize>) {
        for i in jobs {
            self.lose(i, Status::WorkerDead, true);
        }
        self.emit_worker_changed(w);
        self.forget_removed();
    }
}
