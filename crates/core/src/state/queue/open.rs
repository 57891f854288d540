//! The claimable jobs of one subqueue.
//!
//! Whether a worker's code can run a job depends only on the names and the version of the job's parameters. The jobs are
//! therefore also grouped by those, and a claim passes over a whole group in one step.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound::{Excluded, Unbounded};

use super::order::{Order, SortBy, end_of_priority, with_age};
use crate::record::{Job, JobId, Parameters, limits};

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(super) struct OpenJobs {
    all: BTreeMap<Order, QueuedJob>,
    by_names: BTreeMap<u64, BTreeMap<Option<u32>, BTreeSet<Order>>>,
}

/// A job with the hashes that save a claim from reading its parameters.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct QueuedJob {
    pub(super) id: JobId,
    /// The hash of its last concurrency key, or 0.
    pub(super) key: u64,
    /// The hash of its parameters' names.
    names: u64,
    /// Their version. Those that no code can have count as one.
    version: Option<u32>,
}

impl QueuedJob {
    pub(super) fn of(job: &Job, key: u64) -> Self {
        // This is FNV-1a, because all replicas must form the same groups. No UTF-8 text contains the separator.
        let bytes = job.parameter_names().flat_map(|name| name.bytes().chain([u8::MAX]));
        let add = |sum: u64, byte: u8| (sum ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3);
        let version = job.spec.parameters.as_ref().and_then(Parameters::version);
        let version = version.map(|it| it.min(limits::CODE_VERSION_MAX + 1));
        Self { id: job.id, key, names: bytes.fold(0xcbf2_9ce4_8422_2325, add), version }
    }

    /// Returns a small number that is the same for jobs that need the same code, and seldom for others.
    pub(super) fn group(self) -> u64 {
        (self.names >> 32).wrapping_add(self.version.unwrap_or(0).into()) % limits::KEY_GROUPS_MAX
    }
}

impl OpenJobs {
    pub(super) fn insert(&mut self, place: Order, job: QueuedJob) {
        self.all.insert(place, job);
        self.by_names.entry(job.names).or_default().entry(job.version).or_default().insert(place);
    }

    pub(super) fn remove(&mut self, place: Order) -> Option<QueuedJob> {
        let job = self.all.remove(&place)?;
        let versions = self.by_names.get_mut(&job.names).expect("each job is in its group");
        let group = versions.get_mut(&job.version).expect("each job is in its group");
        group.remove(&place);
        if group.is_empty() {
            versions.remove(&job.version);
        }
        if versions.is_empty() {
            self.by_names.remove(&job.names);
        }
        Some(job)
    }

    pub(super) fn contains(&self, place: Order) -> bool {
        self.all.contains_key(&place)
    }

    /// Returns the jobs in claim order.
    pub(super) fn entries(&self) -> impl Iterator<Item = (Order, QueuedJob)> {
        self.all.iter().map(|(place, job)| (*place, *job))
    }

    /// Returns the first job and the size of each group, for a bounded number of groups.
    pub(super) fn groups(&self) -> impl Iterator<Item = (JobId, usize)> {
        let groups =
            self.by_names.values().take(limits::PARAMETER_GROUPS_MAX).flat_map(BTreeMap::values);
        groups.filter_map(|group| Some((self.all.get(group.first()?)?.id, group.len())))
    }

    /// Returns the first job in an order, or the one behind the position `after`.
    pub(super) fn next(&self, by: SortBy, after: Option<Order>) -> Option<(Order, QueuedJob)> {
        next_by(&self.all, by, after)
    }

    /// Like [`Self::next`] by priority, without the groups whose jobs do not pass `fits`, unless there are too many groups.
    pub(super) fn next_fitting(
        &self,
        after: Option<Order>,
        fits: impl Fn(JobId) -> bool,
    ) -> Option<(Order, QueuedJob)> {
        let (place, job) = self.next(SortBy::Priority, after)?;
        if self.by_names.len() > limits::PARAMETER_GROUPS_MAX || fits(job.id) {
            return Some((place, job));
        }
        let heads = self
            .by_names
            .values()
            .flat_map(BTreeMap::values)
            .filter_map(|group| group.range(place..).next());
        let heads = heads.filter_map(|head| Some((*head, *self.all.get(head)?)));
        heads.filter(|(_, job)| fits(job.id)).min_by_key(|(place, _)| *place)
    }
}

/// Implements [`OpenJobs::next`]. A search by age visits each priority once.
pub(super) fn next_by<T: Copy>(
    all: &BTreeMap<Order, T>,
    by: SortBy,
    after: Option<Order>,
) -> Option<(Order, T)> {
    let behind = |after: Option<Order>| {
        let next = all.range((after.map_or(Unbounded, Excluded), Unbounded)).next();
        next.map(|(place, job)| (*place, *job))
    };
    if by == SortBy::Priority {
        return behind(after);
    }
    let firsts = std::iter::successors(behind(None), |(it, _)| behind(Some(end_of_priority(*it))));
    let next = firsts.filter_map(|first| match after {
        None => Some(first),
        Some(after) => behind(Some(with_age(first.0, by.key(after))))
            .filter(|(place, _)| *place <= end_of_priority(first.0)),
    });
    next.min_by_key(|(place, _)| by.key(*place))
}
