//! Indexes the parent and child relations of live jobs.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::record::{Job, JobId, TokenHash, TokenId, limits};
use crate::state::State;
use crate::state::child_numbers::ChildNumbers;
use crate::state::maps::{decrement, remove_member};

/// The parent and child indexes, all derived from the jobs except for `numbers`.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct Family {
    /// The live children of each live job that has some.
    children: BTreeMap<JobId, BTreeSet<JobId>>,
    /// The number of live descendants of each top-level job.
    pub(crate) descendants: BTreeMap<JobId, usize>,
    /// The jobs that are only waiting for their children.
    pub(crate) ending: BTreeSet<JobId>,
    /// The jobs whose current run has a token.
    pub(crate) tokens: BTreeMap<TokenId, JobId>,
    pub(crate) numbers: ChildNumbers,
}

impl Family {
    pub(crate) fn insert(&mut self, root: JobId, parent: JobId, child: JobId) {
        self.children.entry(parent).or_default().insert(child);
        *self.descendants.entry(root).or_default() += 1;
    }

    pub(crate) fn remove(&mut self, root: JobId, parent: JobId, child: JobId) {
        remove_member(&mut self.children, &parent, &child);
        decrement(&mut self.descendants, &root);
    }

    pub(crate) fn of(&self, parent: JobId) -> impl ExactSizeIterator<Item = JobId> {
        static NONE: BTreeSet<JobId> = BTreeSet::new();
        self.children.get(&parent).unwrap_or(&NONE).iter().copied()
    }

    pub(crate) fn has(&self, parent: JobId, child: JobId) -> bool {
        self.children.get(&parent).is_some_and(|children| children.contains(&child))
    }

    pub(crate) fn parents(&self) -> impl Iterator<Item = JobId> {
        self.children.keys().copied()
    }

    /// Updates the indexes after a job changed. `before` holds its previous token, and whether it had an
    /// `ending`.
    pub(crate) fn update(&mut self, before: (Option<TokenHash>, bool), job: &Job) {
        let (token, was_ending) = before;
        if token != job.extra().token {
            if let Some(hash) = token {
                self.tokens.remove(&TokenId::of(hash));
                self.numbers.forget(job.id);
            }
            self.index_token(job);
        }
        if was_ending != job.extra().ending.is_some() {
            self.index_ending(job);
        }
    }

    pub(crate) fn index_token(&mut self, job: &Job) {
        if let Some(hash) = job.extra().token {
            self.tokens.insert(TokenId::of(hash), job.id);
        }
    }

    pub(crate) fn index_ending(&mut self, job: &Job) {
        if job.extra().ending.is_some() {
            self.ending.insert(job.id);
        } else {
            self.ending.remove(&job.id);
        }
    }
}

impl State {
    /// Returns the ancestors of a job, nearest first. Stops one past the nesting limit.
    pub fn ancestors(&self, id: JobId) -> impl Iterator<Item = &Arc<Job>> {
        let parent = |job: &&Arc<Job>| job.extra().parent.and_then(|id| self.jobs.get(&id));
        let first = self.jobs.get(&id).and_then(|job| parent(&job));
        std::iter::successors(first, parent).take(limits::GENERATIONS_MAX + 1)
    }

    /// Returns the top-level ancestor of a job, or the job itself.
    pub(crate) fn root_of(&self, id: JobId) -> JobId {
        self.ancestors(id).last().map_or(id, |root| root.id)
    }

    /// Returns the job whose current run has this token.
    pub fn job_of_token(&self, token: TokenId) -> Option<&Arc<Job>> {
        self.family.tokens.get(&token).and_then(|id| self.jobs.get(id))
    }

    /// Returns the live children of a job, sorted by id.
    pub fn children(&self, parent: JobId) -> impl ExactSizeIterator<Item = JobId> {
        self.family.of(parent)
    }
}
