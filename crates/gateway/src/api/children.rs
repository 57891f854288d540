//! Keeps the retry of a parent from repeating the work of its children.
//!
//! The retry runs the parent's process again, which submits its children again. The Nth submission with some action and
//! parameters stands for the Nth such child of the earlier tries. If that has succeeded, it is the answer. Otherwise the
//! new child is its retry, and so in turn keeps its own successful children and steps.

use std::collections::{BTreeSet, HashMap, VecDeque};
use std::sync::Arc;

use parking_lot::Mutex;
use stint_consensus::{List, PageStart};
use stint_core::{
    ChildSubmission, Command, Filter, Job, JobId, NewJob, Order, Parent, Reply, Start, Status,
};

use super::access::Auth;
use super::idempotency::hash_parts;
use super::jobs::{submission_refusal, unexpected_reply};
use super::{Api, ApiError, Caller};
use crate::limits::{CHAIN_FOLLOWED_MAX, CHILDREN_READ_AT_ONCE, RETRIED_PARENTS_CACHED};

/// The first child of each piece of work, oldest first, by the hash of its action and parameters.
type ByWork = HashMap<[u8; 16], Vec<JobId>>;

/// The earlier children of the parents that have last submitted any. Those never change, because the earlier tries have
/// finished.
#[derive(Default)]
pub(super) struct EarlierChildren(Mutex<VecDeque<(JobId, Arc<ByWork>)>>);

impl Caller {
    /// Returns the calling run, if its job is a retry that may have children.
    pub(super) fn retried_parent(&self) -> Option<Parent> {
        let Auth::Run(run) = &self.auth else { return None };
        self.parent().filter(|parent| run.has_children && parent.job != run.first)
    }

    /// Checks whether the caller is a run of this job, or of a retry of it.
    pub(super) fn is_try_of(&self, job: &Job) -> bool {
        matches!(&self.auth, Auth::Run(run) if run.first == job.first())
    }
}

impl Api {
    /// Returns for each submission the job that already stands for it. Turns others into retries where they are.
    pub(super) async fn match_earlier_children(
        &self,
        caller: &Caller,
        jobs: &mut [NewJob],
    ) -> Result<Vec<Option<Arc<Job>>>, ApiError> {
        let mut found = vec![None; jobs.len()];
        let Some(run) = caller.retried_parent() else { return Ok(found) };
        let earlier = self.earlier_children(caller, run.job).await?;
        let mut matched = Vec::new();
        for (new, slot) in jobs
            .iter_mut()
            .zip(&mut found)
            .filter(|(new, _)| new.extra.as_ref().is_none_or(|extra| extra.submitted_by.is_none()))
        {
            let only = if let Some(Start::Only(step)) = new.start.as_deref() { step } else { "" };
            let work = work_of(&new.spec.action, only, new.spec.parameters.iter().flatten());
            matched.extend(
                earlier
                    .get(&work)
                    .map(|ids| (ChildSubmission { id: new.id, work }, ids, new, slot)),
            );
        }
        if matched.is_empty() {
            return Ok(found);
        }
        let submissions = matched.iter().map(|(submission, ..)| *submission).collect();
        let reply = self.propose(caller, Command::NumberChildren { run, submissions }).await?;
        let reply = reply.map_err(submission_refusal)?;
        let Reply::Numbered(numbers) = reply else { return Err(unexpected_reply(&reply)) };
        self.barrier().await?;
        for ((_, ids, new, slot), number) in matched.into_iter().zip(numbers) {
            let id = ids.get(usize::try_from(number).unwrap_or(usize::MAX)).copied();
            if let Some(first) = self.stored(id).await? {
                *slot = self.continue_child(caller, run.job, first, new).await?;
            }
        }
        Ok(found)
    }

    /// Returns the job that does the work of an earlier child, or else makes `new` its retry.
    async fn continue_child(
        &self,
        caller: &Caller,
        parent: JobId,
        first: Arc<Job>,
        new: &mut NewJob,
    ) -> Result<Option<Arc<Job>>, ApiError> {
        let is_own = |job: &Job| job.extra().parent == Some(parent);
        let latest = self.follow_retries(caller, first, is_own).await?;
        if is_own(&latest) || !latest.is_finished() {
            return Ok(Some(latest));
        }
        let after = if let Some(Start::After(after)) = new.start.as_deref() {
            after.jobs.as_slice()
        } else {
            &[]
        };
        if latest.status == Status::Done {
            // As in a workflow, what follows a repeated job is repeated too.
            for predecessor in after {
                if self.stored(Some(predecessor.job)).await?.is_some_and(|job| is_own(&job)) {
                    return Ok(None);
                }
            }
            return Ok(Some(latest));
        }
        let may_resume = after.is_empty() && super::retries::is_resumed_by_retry(&latest);
        let latest = self.with_first_defaults(latest).await?;
        let NewJob { spec, retries, retry_from, retry_chain, .. } =
            self.new_retry(&latest, new.id, new.id_sequence);
        *new = NewJob { spec, retries, retry_from, retry_chain, ..new.clone() };
        if may_resume && let Ok(resume) = self.resumed(caller, &latest, new.clone()).await? {
            // A batch cannot hold a resume.
            return Ok(Some(self.submit_new(caller, resume, false).await?.job));
        }
        Ok(None)
    }

    async fn earlier_children(
        &self,
        caller: &Caller,
        parent: JobId,
    ) -> Result<Arc<ByWork>, ApiError> {
        let cached = self.earlier_children.0.lock().iter().find(|(id, _)| *id == parent).cloned();
        if let Some((_, all)) = cached {
            return Ok(all);
        }
        let mut job = self.existing(parent).await?;
        let mut tries = Vec::new();
        while job.id != job.first() && tries.len() < CHAIN_FOLLOWED_MAX {
            tries.push(job.retry_from);
            let Some(previous) = self.stored(Some(job.retry_from)).await? else { break };
            job = previous;
        }
        let (mut all, mut seen) = (ByWork::new(), BTreeSet::new());
        for id in tries.into_iter().rev() {
            let filter = Filter { parent: Some(id), ..Filter::default() };
            let mut next = Some(PageStart::default());
            while let Some(from) = next {
                let list = List {
                    filter: filter.clone(),
                    order: Order::OldestFirst,
                    from,
                    limit: CHILDREN_READ_AT_ONCE,
                };
                let _slot = self.acquire_page_slot(caller).await?;
                let children;
                (children, next) =
                    self.replica.list_jobs(&list).await.map_err(ApiError::from_read_error)?;
                for child in children.iter().filter(|child| seen.insert(child.first())) {
                    let given = child.spec.parameters.iter().flatten();
                    let own = given.filter(|(name, _)| !child.from_config.contains(name));
                    let work =
                        work_of(&child.spec.action, child.only_step().unwrap_or_default(), own);
                    all.entry(work).or_default().push(child.id);
                }
            }
        }
        let (all, mut cache) = (Arc::new(all), self.earlier_children.0.lock());
        cache.truncate(RETRIED_PARENTS_CACHED - 1);
        cache.push_front((parent, Arc::clone(&all)));
        Ok(all)
    }
}

fn work_of<'a>(
    action: &'a str,
    only: &'a str,
    parameters: impl Iterator<Item = (&'a str, &'a str)>,
) -> [u8; 16] {
    let texts = [action, only].into_iter().chain(parameters.flat_map(<[_; 2]>::from));
    hash_parts(&texts.map(str::as_bytes).collect::<Vec<_>>()).to_be_bytes()
}
