//! Lets a job start in the place of the running jobs that wait for it.
//!
//! A waiting job keeps all that it holds, so no unrelated job overtakes it, and a limit of one still excludes all others.
//! Only the jobs that it waits for may use the same slots and capacity a second time. The replica that serves the wait
//! reports it every few seconds, so the loan ends by itself if the job, its connection or that replica goes away.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::order::SortBy;
use super::reserving::Taken;
use crate::record::{
    After, CapacityMap, ClaimScope, Feature, Job, JobId, KeyWait, Loan, Parent, RunWait, Span,
    Timestamp, Worker, limits,
};
use crate::state::concurrency::ProcessId;
use crate::state::limiters::Passed;
use crate::state::run_slots::Selected;
use crate::state::shares::ClaimShares;
use crate::state::{State, WaitReason};

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct Loans {
    of_lenders: BTreeMap<JobId, Loan>,
    by_end: BTreeSet<(Timestamp, JobId)>,
    /// Each awaited job with a lender.
    by_awaited: BTreeSet<(JobId, JobId)>,
}

impl Loans {
    pub(crate) fn values(&self) -> impl Iterator<Item = &Loan> {
        self.of_lenders.values()
    }

    pub(crate) fn put(&mut self, loan: Loan) {
        self.remove(loan.lender);
        self.by_end.insert((loan.until, loan.lender));
        self.by_awaited.extend(loan.awaited.iter().map(|job| (*job, loan.lender)));
        self.of_lenders.insert(loan.lender, loan);
    }

    pub(crate) fn remove(&mut self, lender: JobId) -> Option<Loan> {
        let loan = self.of_lenders.remove(&lender)?;
        self.by_end.remove(&(loan.until, lender));
        for job in &loan.awaited {
            self.by_awaited.remove(&(*job, lender));
        }
        Some(loan)
    }
}

/// A waiting job with the running jobs that use its loan.
struct Lender<'a> {
    job: &'a Job,
    /// The workflow runs around it in which nothing else goes on. Their slots are lent too.
    runs: Vec<&'a Job>,
    borrowers: Vec<&'a Job>,
}

impl Lender<'_> {
    /// Checks whether it has something that none of its borrowers uses.
    fn spares(&self, holds: impl Fn(&Job) -> bool) -> bool {
        (holds(self.job) || self.runs.iter().any(|run| holds(run)))
            && !self.borrowers.iter().any(|job| holds(job))
    }
}

impl State {
    /// Returns the jobs that have waited for others in their current run.
    pub fn loans(&self) -> impl Iterator<Item = &Loan> {
        self.loans.values()
    }

    /// Returns the report that the log needs of a run that waits for these jobs. Its own id stands for its children.
    /// With `is_new`, a job that is about to be claimed needs no report yet.
    pub fn wait_to_report(
        &self,
        run: Parent,
        ids: impl Iterator<Item = JobId>,
        now: Timestamp,
        is_new: bool,
    ) -> Option<RunWait> {
        self.jobs.get(&run.job).filter(|job| job.lease() == Some(run.lease))?;
        let is_queued = |id: &JobId| self.jobs.get(id).is_some_and(|job| self.is_ready_job(job));
        let renewal = now.plus(Span::from_ms(limits::LOAN_TIME.as_ms() / 2));
        let known = self.loans.of_lenders.get(&run.job).filter(|loan| loan.until > renewal);
        if !self.level.supports(Feature::StoredWaits)
            || known.is_some_and(|loan| loan.awaited.iter().any(is_queued))
        {
            return None;
        }
        let own_children = |id: JobId| self.children(id).take_while(move |_| id == run.job);
        let ids = ids.flat_map(|id| own_children(id).chain((id != run.job).then_some(id)));
        let queued = self.queued_below(ids);
        let is_needed = |job: &&Job| !is_new || self.why_waiting(job) != Some(WaitReason::Soon);
        let awaited = queued.iter().map(|job| job.id).collect();
        queued.iter().any(is_needed).then_some(RunWait { run, awaited })
    }

    /// Returns the first queued jobs among these, their predecessors, their steps and the jobs that they wait for.
    fn queued_below(&self, mut ids: impl Iterator<Item = JobId>) -> Vec<&Job> {
        let (mut queued, mut below, mut seen) = (Vec::new(), Vec::new(), BTreeSet::new());
        let mut room = 2 * limits::DESCENDANTS_MAX;
        while queued.len() < limits::LOAN_AWAITED_MAX
            && let Some(id) = below.pop().or_else(|| ids.next())
        {
            let Some(job) = self.jobs.get(&id).filter(|_| seen.insert(id)) else { continue };
            let before = below.len();
            if self.is_ready_job(job) {
                queued.push(job.as_ref());
            } else if job.running_attempt().is_some() {
                below.extend(self.open_loan(id).into_iter().flat_map(|it| &it.awaited).take(room));
            } else {
                let after = job.after().into_iter().flat_map(After::unfinished);
                below.extend(after.chain(self.children(id)).take(room));
            }
            room -= below.len() - before;
        }
        queued
    }

    /// Records a wait, unless its run has ended. Returns whether it has.
    pub(crate) fn record_wait(&mut self, RunWait { run, awaited }: RunWait) -> bool {
        let is_running = self.jobs.get(&run.job).is_some_and(|job| job.lease() == Some(run.lease));
        if is_running {
            let borrowers = self.loans.remove(run.job).map_or_default(|loan| loan.borrowers);
            let until = self.now.plus(limits::LOAN_TIME);
            self.loans.put(Loan { lender: run.job, awaited, until, borrowers });
        }
        is_running
    }

    /// Returns the running jobs that wait for a queued job, each with the first of those.
    pub fn waiting_runs(&self) -> impl Iterator<Item = (&Arc<Job>, &Arc<Job>)> {
        self.open_loans().filter_map(|loan| {
            let mut awaited = loan.awaited.iter().filter_map(|id| self.jobs.get(id));
            Some((self.jobs.get(&loan.lender)?, awaited.find(|job| self.is_ready_job(job))?))
        })
    }

    /// Returns the jobs that a claim considers before the queue: awaited ones, and those with a firm reservation.
    pub(crate) fn preferred_jobs(&self) -> Vec<JobId> {
        let awaited =
            self.open_loans().take(limits::LOANS_PER_CLAIM_MAX).flat_map(|it| &it.awaited);
        let firm = self.reservations().filter(|it| self.is_firm(it)).map(|it| it.job);
        awaited.copied().chain(firm).collect()
    }

    /// Returns the lenders in whose place a preferred job can start now, in a claim or else as a workflow run.
    pub(crate) fn lenders_for(
        &self,
        id: JobId,
        claim: Option<(&Worker, &ClaimScope)>,
    ) -> Option<Vec<JobId>> {
        let (job, worker) = (self.jobs.get(&id)?, claim.map(|(worker, _)| worker));
        let is_run = || self.is_ready_job(job) && !job.has_process() && !self.job_lacks_storage(id);
        if !worker.map_or_else(is_run, |worker| self.could_claim(worker, job)) {
            return None;
        }
        let loans = self.loans.by_awaited.range((id, JobId::from_bytes([0; 16]))..);
        let loans = loans.take_while(|(job, _)| *job == id).take(limits::LOANS_PER_CLAIM_MAX);
        let mut lenders: Vec<_> = loans.filter_map(|(_, lender)| self.lender(*lender)).collect();
        let is_in_the_way = |lender: &Lender<'_>| {
            self.reservations().any(|reservation| self.is_in_the_way(lender.job, reservation))
        };
        let reserved = self.reservation_against(id, worker, &Taken::on(worker), SortBy::Priority);
        let is_firm = self.reservations.get(&id).is_some_and(|own| self.is_firm(own));
        // Each lender lets one job go ahead of the queue. Further jobs do only if they have no room there.
        let has_turn = is_firm
            || lenders.iter().any(|lender| lender.spares(Job::has_process))
            || !(self.has_limits(job, &[]) && worker.is_none_or(|it| it.fits(&job.need())));
        if !has_turn
            || reserved.is_some() && !lenders.iter().any(is_in_the_way)
            || !self.has_limits(job, &lenders)
        {
            return None;
        }
        if let Some((worker, scope)) = claim {
            self.has_run_slot(worker, scope, job, &lenders).then_some(())?;
            self.find_capacity(worker, job, &mut lenders)?;
        }
        Some(lenders.iter().map(|lender| lender.job.id).collect())
    }

    /// Records that a job starts in the place of these lenders.
    pub(crate) fn borrow(&mut self, id: JobId, lenders: &[JobId]) {
        for mut loan in lenders.iter().filter_map(|it| self.loans.remove(*it)).collect::<Vec<_>>() {
            loan.borrowers.retain(|job| self.jobs.get(job).is_some_and(|it| it.holds_slot()));
            loan.borrowers.push(id);
            // A wait that is served leaves its turn to others.
            if loan.awaited == [id] {
                loan.until = self.now;
            }
            self.loans.put(loan);
        }
    }

    fn open_loan(&self, lender: JobId) -> Option<&Loan> {
        self.loans.of_lenders.get(&lender).filter(|loan| loan.until > self.now)
    }

    fn open_loans(&self) -> impl Iterator<Item = &Loan> {
        self.loans.by_end.iter().rev().map_while(|(_, lender)| self.open_loan(*lender))
    }

    fn lender(&self, id: JobId) -> Option<Lender<'_>> {
        let borrowers = self.open_loan(id)?.borrowers.iter().filter_map(|id| self.jobs.get(id));
        let borrowers: Vec<_> = borrowers.map(AsRef::as_ref).filter(|it| it.holds_slot()).collect();
        let job = self.jobs.get(&id).filter(|job| job.holds_slot())?;
        (borrowers.len() < limits::LOAN_BORROWERS_MAX).then(|| Lender {
            job,
            runs: self.idle_runs_of(job),
            borrowers,
        })
    }

    /// Returns the runs around a waiting step whose other steps are blocked, or wait too and have lent nothing.
    fn idle_runs_of<'a>(&'a self, step: &'a Job) -> Vec<&'a Job> {
        let holds_slot = |id: &JobId| self.jobs.get(id).is_some_and(|it| it.holds_slot());
        let is_idle = |id: JobId| {
            self.jobs.get(&id).is_some_and(|it| it.is_blocked())
                || self.open_loan(id).is_some_and(|loan| !loan.borrowers.iter().any(holds_slot))
        };
        let idle_parent = |job: &&'a Job| {
            let parent = self.jobs.get(&job.step().and(job.extra().parent)?)?.as_ref();
            self.children(parent.id).all(|id| id == job.id || is_idle(id)).then_some(parent)
        };
        let all = std::iter::successors(Some(step), idle_parent).skip(1);
        all.filter(|job| job.holds_slot()).collect()
    }

    /// Checks whether the job's limits, key and team have a slot for it. A rate cannot be lent.
    fn has_limits(&self, job: &Job, lenders: &[Lender<'_>]) -> bool {
        let action = &job.spec.action;
        let is_spared = |holds: &dyn Fn(&Job) -> bool| lenders.iter().any(|it| it.spares(holds));
        let has_slot = |at: usize| is_spared(&|it| self.limiters.of(&it.spec.action).contains(&at));
        let is_open = |at: usize| self.limiters.closed(&[at], &Passed::new(), self.now).is_none();
        let has_key = self.queue.keys.of_job(job).into_iter().all(|(_, keyed, key)| {
            let holds = |it: &Job| {
                keyed.actions.contains(&it.spec.action)
                    && keyed.limit.number(it.spec.parameters.as_ref()) == key
            };
            match keyed.wait(key, job.id) {
                None => true,
                Some(KeyWait::Slots(_) | KeyWait::Order(_)) => is_spared(&holds),
                Some(KeyWait::Rate(_) | KeyWait::Held(_)) => false,
            }
        });
        let team = self.team_of_action(action);
        let is_of_team =
            |it: &Job| it.has_process() && self.team_of_action(&it.spec.action) == team;
        has_key
            && !self.limiters.lacks_token(action, self.now)
            && self.limiters.of(action).iter().all(|at| is_open(*at) || has_slot(*at))
            && self.limit_at_share(action).is_none_or(|limit| has_slot(limit.at))
            && (self.why_team_is_full(job).is_none() || is_spared(&is_of_team))
    }

    /// Checks whether the worker has a slot for the job. One that asks for no jobs only fills the slot of a lender, and
    /// only if `runs_max` is all that stops it.
    fn has_run_slot(
        &self,
        worker: &Worker,
        scope: &ClaimScope,
        job: &Job,
        lenders: &[Lender<'_>],
    ) -> bool {
        let process = self.shared_process_for(worker, job);
        if let Some(full) = process.filter(|it| it.free == 0) {
            let is_in_it = |it: &Job| ProcessId::of(it) == Some(full.id);
            return lenders.iter().any(|lender| lender.spares(is_in_it));
        }
        let is_lent = lenders.iter().any(|lender| lender.spares(|it| runs_on(it, worker)));
        match scope {
            ClaimScope::Any { max: 0, .. } => {
                is_lent
                    && !worker.has_free_space(self.slots_used(worker))
                    && worker.saturated_at(self.now).is_none()
                    && worker.runs.len() < limits::LOAN_LEASES_MAX
            }
            ClaimScope::Any { .. } => {
                is_lent || !self.is_at_slot_share(worker, &job.spec.action, Selected::default())
            }
            ClaimScope::Exempt(_) => is_lent,
        }
    }

    /// Finds the capacity for a job. If that of its lenders is too little, it adds the waiting jobs on the worker that
    /// lack the same, because otherwise none of them could go on.
    fn find_capacity<'a>(
        &'a self,
        worker: &Worker,
        job: &Job,
        lenders: &mut Vec<Lender<'a>>,
    ) -> Option<()> {
        let need = job.need();
        let holds = |it: &Job| runs_on(it, worker) && it.need().overlaps(&need);
        if !lenders.iter().any(|lender| holds(lender.job)) {
            let (action, in_use) = (&job.spec.action, &worker.capacity_in_use);
            let share = ClaimShares::default().closed_capacity(self, worker, action, &need, in_use);
            return (worker.fits(&need) && share.is_none()).then_some(());
        }
        if fits_loans(worker, &need, lenders) {
            return Some(());
        }
        let lacks_the_same = |id: JobId| {
            let awaited = self.open_loan(id).into_iter().flat_map(|loan| &loan.awaited);
            let mut awaited = awaited.filter_map(|id| self.jobs.get(id));
            awaited.any(|it| it.is_claimable() && it.need().overlaps(&need))
        };
        let others = worker.runs.keys().filter(|id| lenders.iter().all(|it| it.job.id != **id));
        let others = others.filter(|id| lacks_the_same(**id)).filter_map(|id| self.lender(*id));
        let others: Vec<_> = others.filter(|lender| holds(lender.job)).collect();
        lenders.extend(others);
        fits_loans(worker, &need, lenders).then_some(())
    }
}

/// Checks whether each amount fits on the worker without the lenders, or into the unused part of one loan.
fn fits_loans(worker: &Worker, need: &CapacityMap, lenders: &[Lender<'_>]) -> bool {
    need.iter().all(|(name, amount)| {
        let held = |job: &Job| if runs_on(job, worker) { job.need().amount(name) } else { 0 };
        let unused = |lender: &Lender<'_>| {
            lender.borrowers.iter().map(|job| held(job)).fold(held(lender.job), u64::saturating_sub)
        };
        let lent = lenders.iter().map(|lender| held(lender.job));
        let others = lent.fold(worker.capacity_in_use.amount(name), u64::saturating_sub);
        amount <= worker.capacity().amount(name).saturating_sub(others)
            || lenders.iter().any(|lender| amount <= unused(lender))
    })
}

fn runs_on(job: &Job, worker: &Worker) -> bool {
    job.running_attempt().is_some_and(|run| run.worker == worker.id)
}
