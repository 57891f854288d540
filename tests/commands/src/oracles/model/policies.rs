//! Models priorities, unique keys, expiry and paused queues.

use std::sync::Arc;

use stint_core::{
    Bulk, Event, Job, JobId, NewJob, QueuePause, Refusal, Reply, Status, Timestamp, limits,
};

use super::{Answer, Model, due_at, over_limit};

impl Model {
    /// Ends the waiting jobs that have expired, earliest first.
    pub(super) fn expire_jobs(&mut self) {
        let now = Timestamp::from_ms(self.now);
        for _ in 0..limits::EXPIRIES_PER_ENTRY_MAX {
            // An expiry can end children, or fail a parent whose retry has expired too.
            let first = self
                .live_jobs()
                .filter(|job| Self::is_claimable_status(job))
                .filter_map(|job| job.policy.expires_at.map(|at| (at, job.id)))
                .filter(|(at, _)| *at <= now)
                .min();
            let Some(i) = first.and_then(|(_, id)| self.live(id)) else { return };
            self.jobs[i].job.extra_mut().is_expired = true;
            self.end(i, Status::Cancel);
        }
    }

    /// Returns the live job with the same unique key.
    pub(super) fn job_with_same_key(&self, new: &NewJob) -> Option<usize> {
        let key = new.policy.unique_key.as_ref()?;
        self.jobs.iter().position(|entry| {
            !entry.is_finished
                && entry.job.spec.action == new.spec.action
                && entry.job.policy.unique_key.as_ref() == Some(key)
        })
    }

    /// Gives a waiting job another time, and keeps the time that it runs for.
    pub(super) fn move_job(&mut self, id: JobId, at: Option<Timestamp>) -> Answer {
        let now = Timestamp::from_ms(self.now);
        let i = self.live(id).filter(|i| Self::is_claimable_status(&self.jobs[*i].job));
        let i = i.ok_or(Refusal::NoSuchJob(id))?;
        let job = &mut self.jobs[i].job;
        if let Some(due) = at.map(|at| at.max(now)) {
            if let Some(expires_at) = job.policy.expires_at.filter(|expiry| *expiry <= due) {
                return Err(Refusal::ExpiresTooEarly { job: id, expires_at, due_at: due });
            }
            if due != due_at(job).max(now) {
                job.extra_mut().scheduled = Some(job.scheduled_time());
                (job.extra_mut().is_moved, job.last_updated) = (true, now);
                let is_tick = job.extra().cron.is_some() && job.retry_from == id;
                if is_tick || !job.extra().attempts.is_empty() {
                    job.extra_mut().snoozed_until = Some(due);
                } else {
                    job.scheduled_at = due;
                }
            }
        }
        self.emit(Event::Requeued, i);
        if self.is_due(&self.jobs[i].job) {
            self.emit(Event::Due, i);
        }
        Ok(Reply::Submitted(Arc::new(self.jobs[i].job.clone())))
    }

    /// Moves the holder of a unique key to the time of a new submission, if that is earlier.
    pub(super) fn bring_forward(&mut self, twin: usize, new: &NewJob) {
        let (now, job) = (Timestamp::from_ms(self.now), &self.jobs[twin].job);
        let at = new.scheduled_at.unwrap_or(now).max(now);
        let is_own = new.parent.is_none_or(|run| job.extra().parent == Some(run.job));
        if self.level >= 10 && at < due_at(job) && is_own {
            drop(self.move_job(job.id, Some(at)));
        }
    }

    pub(super) fn admit_policy(&self, new: &NewJob) -> Result<(), Refusal> {
        if let Some(of) = new.retry_from.filter(|of| self.live(*of).is_some()) {
            return Err(Refusal::NotFinished(of));
        }
        let bytes = new.policy.unique_key.as_ref().map_or(0, String::len);
        over_limit(u64::try_from(bytes).expect("a small number"), 128)?;
        let now = Timestamp::from_ms(self.now);
        let due_at = new.scheduled_at.unwrap_or(now).max(now);
        match new.policy.expires_at {
            Some(expires_at) if expires_at <= due_at => {
                Err(Refusal::ExpiresTooEarly { job: new.id, expires_at, due_at })
            }
            _ => Ok(()),
        }
    }

    /// Returns the job's queue position: the time it started waiting, 36 seconds earlier for each priority
    /// level.
    pub(super) fn place(job: &Job) -> u64 {
        let waits_from = due_at(job).max(job.created_at).as_ms();
        waits_from.saturating_add(36_000 * (100 - u64::from(job.policy.priority.level())))
    }

    pub(super) fn pause_queue(&mut self, action: &str, by: &str, reason: &str) -> Answer {
        let (by, reason) = (by.to_owned(), reason.to_owned());
        if let Some(pause) = self.paused.get(action) {
            let pause = QueuePause { at: pause.at, by, reason };
            self.paused.insert(action.into(), pause);
        } else {
            self.known(action)?;
            let at = Timestamp::from_ms(self.now);
            self.paused.insert(action.into(), QueuePause { at, by, reason });
            self.events.push(Event::QueuePaused(action.into()));
        }
        Ok(Reply::Ok)
    }

    pub(super) fn resume_queue(&mut self, action: &str) -> Reply {
        if self.paused.remove(action).is_some() {
            self.events.push(Event::QueueResumed(action.into()));
        }
        Reply::Ok
    }

    pub(super) fn bulk(&mut self, bulk: &Bulk) -> Reply {
        let mut answers = Vec::new();
        match bulk {
            Bulk::Cancel(jobs) => {
                answers.extend(jobs.iter().map(|job| self.cancel(*job).map(|_| *job)));
            }
            Bulk::Delete(jobs) => {
                for job in jobs {
                    self.delete(*job);
                    answers.push(Ok(*job));
                }
            }
            Bulk::Dismiss(jobs) => answers.extend(jobs.iter().map(|job| self.dismiss(*job))),
            Bulk::Retry(jobs) => {
                for new in jobs {
                    answers.push(self.submit(new).map(|reply| match reply {
                        Reply::Submitted(job) => job.id,
                        _ => new.id,
                    }));
                }
            }
        }
        Reply::Bulk(answers)
    }
}
