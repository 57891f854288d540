//! Models child jobs with one rule, applied repeatedly: a job ends when it has nothing left to wait for.

use stint_core::{
    Ending, Epoch, Event, Job, JobId, LeaseId, Parent, Refusal, Reply, Status, TokenHash, TokenId,
    WorkerId, limits,
};

use super::{Answer, Model, over_limit};

impl Model {
    pub(super) fn give_token(
        &mut self,
        worker: WorkerId,
        epoch: Epoch,
        job: JobId,
        lease: LeaseId,
        hash: TokenHash,
    ) -> Answer {
        self.holding(worker, epoch)?;
        let i = self.held(worker, job, lease)?;
        let has_it = |other: &Job| other.id != job && other.extra().token == Some(hash);
        if self.live_jobs().any(has_it) || self.tokens.all.iter().any(|token| token.hash == hash) {
            return Err(Refusal::TokenTaken(TokenId::of(hash)));
        }
        self.jobs[i].job.extra_mut().token = Some(hash);
        Ok(Reply::Ok)
    }

    /// Checks that the parent can have another child.
    pub(super) fn takes_child(&self, parent: Parent) -> Result<(), Refusal> {
        let Parent { job, lease } = parent;
        let stale = Refusal::StaleLease { job, lease };
        let i = self.live(job).ok_or(stale.clone())?;
        let run = self.jobs[i].job.extra().attempts.last().filter(|run| run.end.is_none());
        if run.is_none_or(|run| run.lease != lease) {
            return Err(stale);
        }
        if self.jobs[i].job.status == Status::CancelRequest {
            return Err(Refusal::NoMoreChildren(job));
        }
        let line = self.chain_start(i);
        let many = |count: usize| u64::try_from(count).expect("a small number");
        over_limit(many(line.len()), many(limits::GENERATIONS_MAX))?;
        let root = *line.last().expect("the parent itself");
        let descends = |i: &usize| *i != root && self.chain_start(*i).contains(&root);
        let family = (0..self.jobs.len()).filter(|i| !self.jobs[*i].is_finished).filter(descends);
        if family.count() >= limits::DESCENDANTS_MAX {
            let (root, limit) = (self.jobs[root].job.id, limits::DESCENDANTS_MAX);
            return Err(Refusal::TooManyChildren { root, limit });
        }
        Ok(())
    }

    /// Returns the indexes of the job and its ancestors.
    fn chain_start(&self, i: usize) -> Vec<usize> {
        let parent = |i: &usize| self.jobs[*i].job.extra().parent.and_then(|id| self.live(id));
        std::iter::successors(Some(i), parent).collect()
    }

    /// Returns the indexes of the unfinished children, in id order.
    fn children_of(&self, i: usize) -> Vec<usize> {
        let id = Some(self.jobs[i].job.id);
        let mut children: Vec<_> = (0..self.jobs.len())
            .filter(|c| !self.jobs[*c].is_finished && self.jobs[*c].job.extra().parent == id)
            .collect();
        children.sort_by_key(|c| self.jobs[*c].job.id);
        children
    }

    /// Adds a new child to its parent's counts.
    pub(super) fn count_child(&mut self, i: usize) {
        let job = &self.jobs[i].job;
        let is_first_run = job.retry_from == job.id;
        let Some(p) = job.extra().parent.and_then(|id| self.live(id)) else { return };
        self.jobs[p].job.extra_mut().children.left += 1;
        self.jobs[p].job.extra_mut().children.total += u32::from(is_first_run);
    }

    /// Ends the job, or makes it wait if it has unfinished children.
    pub(super) fn conclude(&mut self, i: usize, ending: Ending) {
        if self.children_of(i).is_empty() {
            return self.execute(i, ending);
        }
        self.jobs[i].job.extra_mut().ending = Some(ending);
        self.emit(Event::AwaitsChildren, i);
        if ending != Ending::Success || self.jobs[i].job.extra().cancel_requested {
            self.cancel_children(i);
        }
    }

    pub(super) fn cancel_children(&mut self, i: usize) {
        for c in self.children_of(i) {
            let child = &self.jobs[c].job;
            let ends_anyway = child.extra().ending.is_some_and(|ending| ending != Ending::Success);
            if !child.extra().cancel_requested && !ends_anyway {
                self.cancel(child.id).expect("it is live");
            }
        }
    }

    fn execute(&mut self, i: usize, ending: Ending) {
        let job = &self.jobs[i].job;
        let was_asked_to_stop = job.status == Status::CancelRequest;
        let (have_failed, may_be_tried) = (job.extra().children.failed > 0, job.retries_left > 0);
        let as_what = match (ending, was_asked_to_stop) {
            (Ending::Success, _) if !have_failed => Status::Done,
            (
                Ending::Success | Ending::Final(Status::WorkerDead | Status::WorkerShutdown),
                true,
            ) => Status::Cancel,
            (Ending::Success | Ending::Failure, _) => Status::Error,
            (Ending::Final(status), _) => status,
        };
        self.jobs[i].job.extra_mut().ending = None;
        let is_tried_again = as_what == Status::Error && may_be_tried && !was_asked_to_stop;
        if is_tried_again {
            let now = stint_core::Timestamp::from_ms(self.now);
            self.jobs[i].job.extra_mut().retried_by =
                Some(self.jobs[i].job.id.derive(now, "retry"));
        }
        self.finish_job(i, as_what);
        if is_tried_again {
            self.retry(i);
        }
        let Some(p) = self.jobs[i].job.extra().parent.and_then(|id| self.live(id)) else { return };
        let children = &mut self.jobs[p].job.extra_mut().children;
        children.left -= 1;
        children.failed += u32::from(as_what != Status::Done && !is_tried_again);
        if let Some(ending) = self.jobs[p].job.extra().ending
            && self.children_of(p).is_empty()
        {
            self.execute(p, ending);
        }
    }
}
