//! Models claims: a worker gets the first due jobs that fit and whose action it offers.

use std::collections::BTreeMap;

use stint_core::{
    Attempt, Epoch, Event, Job, Profile, Refusal, Reply, Status, Timestamp, Worker, WorkerId,
    limits,
};

use super::{Answer, Model, need_of};

impl Model {
    pub(super) fn claim(&mut self, id: WorkerId, epoch: Epoch, max: u32) -> Answer {
        self.check_not_removed(id)?;
        let w = self.live_worker(id, epoch)?;
        if !self.workers[w].is_confirmed {
            return Err(Refusal::NotConfirmed(id));
        }
        let max = usize::try_from(max.min(limits::CLAIM_MAX)).expect("a small number");
        // A job that the state has selected with an outdated capacity takes a slot of the claim, but does not start.
        let is_outdated = |i: &usize| {
            let job = &self.jobs[*i].job;
            self.observed.needs.get(&job.id).is_some_and(|need| *need != job.need())
        };
        let outdated: Vec<_> =
            self.candidates(&self.workers[w]).into_iter().filter(is_outdated).collect();
        for i in &outdated {
            assert!(self.refresh(*i), "the capacity is not its action's");
        }
        let worker = &self.workers[w];
        let chosen = if self.level >= 10 {
            self.follow(worker, max, outdated.is_empty())
        } else {
            self.choose(worker, max)
        };
        let mut count = 0;
        for i in &chosen {
            if self.refresh(*i) {
                continue;
            }
            count += 1;
            let lease = self.next_lease();
            let offer = self.offer_to(&self.workers[w], &self.jobs[*i].job.spec.action);
            let mut traits = offer.expect("the worker has the action").traits;
            if !self.workers[w].profile.as_ref().is_some_and(|profile| profile.keeps_runs) {
                traits.disconnect_timeout = None;
            }
            let host = self.workers[w].host().filter(|_| self.level >= 6);
            let host = host.unwrap_or_default().to_owned();
            self.set_status(*i, Status::Running);
            let job = &mut self.jobs[*i].job;
            job.extra_mut().worker = Some(id);
            job.extra_mut().attempt_count += 1;
            let number = job.extra().attempt_count;
            job.extra_mut().attempts.push(Attempt {
                number,
                worker: id,
                host,
                epoch,
                lease,
                traits,
                started_at: Timestamp::from_ms(self.now),
                end: None,
                usage: None,
            });
            self.emit(Event::Claimed, *i);
        }
        Ok(Reply::Claimed { count })
    }

    /// Returns the jobs that the state has chosen. It may depart from the plain order only for an older job or for a
    /// reservation, and must leave no room idle that no reservation explains.
    fn follow(&self, worker: &Worker, max: usize, is_whole: bool) -> Vec<usize> {
        let (candidates, plain) = (self.candidates(worker), self.choose(worker, max));
        let index = |id| candidates.iter().copied().find(|i| self.jobs[*i].job.id == id);
        let chosen =
            self.observed.claimed.iter().map(|id| index(*id).expect("the job cannot be claimed"));
        let (chosen, mut used) = (chosen.collect::<Vec<_>>(), self.used_by(worker.id));
        for i in &chosen {
            assert!(Self::fits(worker, &used, &self.jobs[*i].job), "the job does not fit");
            add(&mut used, &self.jobs[*i].job);
        }
        if !is_whole {
            return chosen;
        }
        let age =
            |i: &usize| (super::due_at(&self.jobs[*i].job).max(self.jobs[*i].job.created_at), *i);
        let departure = chosen.iter().zip(&plain).position(|(got, expected)| got != expected);
        let is_older = |at: usize| plain[at..].iter().any(|i| age(&chosen[at]) < age(i));
        assert!(chosen.len() <= max, "the claim has too many jobs");
        assert!(departure.is_none_or(is_older) || self.is_reserved(worker), "the order is wrong");
        for job in candidates.iter().filter(|i| !chosen.contains(i)).map(|i| &self.jobs[*i].job) {
            let mut with_reserved = used.clone();
            let reserved = self.reservations_of(worker).filter(|it| it.job != job.id);
            for (name, amount) in reserved.flat_map(|it| it.capacity.iter()) {
                *with_reserved.entry(name.to_owned()).or_default() += amount;
            }
            let has_room = chosen.len() < max && Self::fits(worker, &with_reserved, job);
            assert!(!has_room, "job {} fits, and no reservation explains its wait", job.id);
        }
        chosen
    }

    pub(crate) fn is_reserved(&self, worker: &Worker) -> bool {
        self.reservations_of(worker).next().is_some()
    }

    fn reservations_of(&self, worker: &Worker) -> impl Iterator<Item = &stint_core::Reservation> {
        let all = self.observed.reservations.iter().chain(&self.observed.ended);
        all.filter(|it| it.worker == worker.id)
    }

    /// Returns the indexes of the due jobs that the worker can run, in order.
    fn candidates(&self, worker: &Worker) -> Vec<usize> {
        if worker.draining.is_some() {
            return Vec::new();
        }
        let mut candidates: Vec<_> = (0..self.jobs.len())
            .filter(|i| !self.jobs[*i].is_finished)
            .filter(|i| {
                Self::is_claimable_status(&self.jobs[*i].job) && self.is_due(&self.jobs[*i].job)
            })
            .filter(|i| self.offer_to(worker, &self.jobs[*i].job.spec.action).is_some())
            .filter(|i| !self.paused.contains_key(&self.jobs[*i].job.spec.action))
            .filter(|i| !self.is_too_new(&self.jobs[*i].job, worker))
            .collect();
        // The sort is stable, so ties stay in order of creation.
        let rank = |job: &Job| if self.level >= 10 { 100 - job.policy.priority.level() } else { 0 };
        candidates.sort_by_key(|i| (rank(&self.jobs[*i].job), Self::place(&self.jobs[*i].job)));
        candidates
    }

    /// Returns the indexes of the jobs that the worker would claim. From level 10 on, it ignores reservations.
    pub(super) fn choose(&self, worker: &Worker, max: usize) -> Vec<usize> {
        let mut used = self.used_by(worker.id);
        let mut chosen: Vec<usize> = Vec::new();
        let mut blocked = Vec::new();
        for i in self.candidates(worker) {
            let job = &self.jobs[i].job;
            let line = (&job.spec.action, job.need());
            if chosen.len() >= max || blocked.contains(&line) {
                continue;
            }
            if Self::fits(worker, &used, job) {
                add(&mut used, job);
                chosen.push(i);
                continue;
            }
            blocked.push(line);
            let follows = |i: &usize| Self::makes_room(&self.jobs[*i].job, job);
            if !chosen.iter().any(follows) && self.reserves(worker, job) {
                add(&mut used, job);
            }
        }
        chosen
    }

    fn makes_room(run: &Job, job: &Job) -> bool {
        run.spec.action == job.spec.action
            && need_of(job).iter().all(|(name, amount)| run.need().amount(name) >= *amount)
    }

    /// Checks whether a job that does not fit now keeps its capacity from later ones.
    fn reserves(&self, worker: &Worker, job: &Job) -> bool {
        let mut lasting = BTreeMap::new();
        let runs = self
            .live_jobs()
            .filter(|it| it.running_attempt().is_some_and(|run| run.worker == worker.id));
        for run in runs {
            let since = run.running_attempt().map_or(self.now, |it| it.started_at.as_ms());
            if run.extra().children.left > 0 || self.now >= since + 3_600_000 {
                add(&mut lasting, run);
            } else if Self::makes_room(run, job) {
                return false;
            }
        }
        self.level == 9
            && need_of(job).values().sum::<u64>() > 1
            && Self::fits(worker, &lasting, job)
    }

    /// Checks whether the worker's release is known to be unable to decode the job.
    fn is_too_new(&self, job: &Job, worker: &Worker) -> bool {
        let lacks_snoozes = |profile: &Profile| profile.level.get() < 7;
        self.level >= 7
            && job.extra().snoozed_until.is_some()
            && worker.profile.as_deref().is_some_and(lacks_snoozes)
    }

    pub(super) fn fits(worker: &Worker, used: &BTreeMap<String, u64>, job: &Job) -> bool {
        let has = worker.capacity_set.as_ref().unwrap_or(&worker.capacity_declared);
        need_of(job)
            .iter()
            .all(|(name, amount)| used.get(name).copied().unwrap_or(0) + amount <= has.amount(name))
    }

    /// Returns the capacity that a worker's runs use.
    pub(super) fn used_by(&self, id: WorkerId) -> BTreeMap<String, u64> {
        let mut used = BTreeMap::new();
        self.runs_of(id).into_iter().for_each(|i| add(&mut used, &self.jobs[i].job));
        used
    }
}

fn add(used: &mut BTreeMap<String, u64>, job: &Job) {
    for (name, amount) in need_of(job) {
        *used.entry(name).or_default() += amount;
    }
}
