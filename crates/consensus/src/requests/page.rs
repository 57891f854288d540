//! Builds one page of a job list by merging unfinished jobs with history, in the requested order.
//!
//! An unindexed filter scans a bounded number of records and returns a cursor. No list occupies a CPU for
//! long, and finishing a job does not pay for rarely used indexes. For the same reason there are only two
//! orders, the two directions of one index.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use stint_core::{Filter, Job, JobId, ListKey, Order, Scan, Timestamp, WorkerId};
use stint_storage::{Error as StorageError, Key, StateStore};

use crate::blocking::blocking;
use crate::error::Error;
use crate::limits::{LIST_BYTES_MAX, LIST_RECORDS_MAX, LIST_STEP, PAGE_STEP_BYTES};
use crate::requests::read::decoded;

/// The cursor at which a page starts.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct PageStart {
    /// The job to start after; `None` starts at the beginning.
    pub after: Option<ListKey>,
    /// The number of matching jobs to skip first.
    pub skip: usize,
}

/// A query for one page of jobs.
#[derive(Debug, Clone, Default)]
pub struct List {
    /// The filter that jobs must match.
    pub filter: Filter,
    /// The sort order.
    pub order: Order,
    /// The cursor to start from.
    pub from: PageStart,
    /// The maximum number of jobs.
    pub limit: usize,
}

/// A job selected for a page.
pub(crate) enum Found {
    /// A job in the state or in the history write buffer.
    Live(Arc<Job>),
    /// The ID of a job in history.
    Finished([u8; 16]),
}

/// A page of jobs whose records are loaded lazily, since a thousand records can take 250 MB.
pub struct JobPage {
    state: StateStore,
    left: VecDeque<Found>,
    rest: Option<PageStart>,
}

impl JobPage {
    pub(crate) fn new(state: StateStore, found: VecDeque<Found>, rest: Option<PageStart>) -> Self {
        Self { state, left: found, rest }
    }

    /// Returns the cursor of the next page, or `None` at the end. The scan is bounded, so even a short or
    /// empty page may have a successor.
    pub fn rest(&self) -> Option<PageStart> {
        self.rest
    }

    /// Returns whether all jobs of this page have been returned.
    pub fn is_at_end(&self) -> bool {
        self.left.is_empty()
    }

    /// Returns the next size-limited chunk of jobs, which is empty at the end of the page.
    pub async fn next(&mut self) -> Result<Vec<Arc<Job>>, Error> {
        self.next_mapped(|jobs| jobs).await
    }

    /// Loads the next chunk and maps it with `map` on a blocking thread, since converting a few hundred jobs
    /// takes milliseconds.
    pub async fn next_mapped<T: Send + 'static>(
        &mut self,
        map: impl FnOnce(Vec<Arc<Job>>) -> T + Send + 'static,
    ) -> Result<T, Error> {
        let (state, mut left) = (self.state.clone(), std::mem::take(&mut self.left));
        let step = blocking(move || {
            let jobs = take(&state, &mut left)?;
            Ok::<_, Error>((map(jobs), left))
        });
        let (what, left) = step.await.map_err(|_| Error::ShuttingDown)??;
        self.left = left;
        Ok(what)
    }
}

/// Loads the next chunk of records, with at least one job if any still exists.
fn take(state: &StateStore, left: &mut VecDeque<Found>) -> Result<Vec<Arc<Job>>, Error> {
    let (mut jobs, mut bytes) = (Vec::new(), 0);
    while bytes < PAGE_STEP_BYTES {
        let Some(found) = left.pop_front() else { break };
        let job = match found {
            Found::Live(job) => {
                // The job is already in memory, but its size still counts, to bound the rendered response.
                let parameters = job.spec.parameters.iter().flatten();
                bytes += parameters.map(|(name, value)| name.len() + value.len()).sum::<usize>();
                bytes += job.extra().result.as_ref().map_or(0, |result| result.text_bytes());
                job
            }
            // The job may have been deleted since its key was read.
            Found::Finished(id) => {
                let body = state.get(&id).map_err(|error| failed(&error))?;
                let Some(body) = body else { continue };
                bytes += body.len();
                decoded(&body)?
            }
        };
        bytes += size_of::<Job>();
        jobs.push(job);
    }
    Ok(jobs)
}

/// Iterates over history keys in batches, so that skipped keys are not kept in memory.
struct History<'a> {
    state: &'a StateStore,
    filter: stint_storage::Filter,
    order: Order,
    since: u64,
    until: u64,
    buffer: VecDeque<Key>,
    after: Option<Key>,
    /// The number of keys to read at a time.
    step: usize,
    is_at_end: bool,
}

impl<'a> History<'a> {
    fn new(state: &'a StateStore, list: &List, action: Option<&str>, step: usize) -> Self {
        let key = |position: ListKey| Key {
            scheduled_at: position.scheduled_at.as_ms(),
            id: position.id.to_bytes(),
        };
        let filter = &list.filter;
        let since = filter.since.map_or(0, Timestamp::as_ms);
        // A job never starts before its scheduled time, so `started_until` also bounds the index scan.
        let until = [filter.until, filter.started_until].into_iter().flatten().min();
        let until = until.map_or(u64::MAX, Timestamp::as_ms);
        let after = list.from.after.map(key);
        // Start just outside the time range, unless the cursor is already past that point.
        let after = match list.order {
            Order::NewestFirst => {
                let beyond = until.checked_add(1).map(|ms| Key { scheduled_at: ms, id: [0; 16] });
                [after, beyond].into_iter().flatten().min()
            }
            Order::OldestFirst => {
                let below = since.checked_sub(1).map(|ms| Key { scheduled_at: ms, id: [0xff; 16] });
                [after, below].into_iter().flatten().max()
            }
        };
        Self {
            state,
            filter: stint_storage::Filter {
                action: action.map(String::from),
                worker: filter.worker.map(WorkerId::get),
            },
            order: list.order,
            since,
            until,
            buffer: VecDeque::new(),
            after,
            step,
            is_at_end: filter.matches_only_live(),
        }
    }

    fn peek(&mut self) -> Result<Option<Key>, Error> {
        if self.buffer.is_empty() && !self.is_at_end {
            let more = match self.order {
                Order::NewestFirst => self.state.list(&self.filter, self.after, self.step),
                Order::OldestFirst => {
                    self.state.list_oldest_first(&self.filter, self.after, self.step)
                }
            };
            let more = more.map_err(|error| failed(&error))?;
            self.is_at_end = more.len() < self.step;
            self.step = LIST_STEP.min(2 * self.step);
            self.after = more.last().copied().or(self.after);
            self.buffer = more.into();
        }
        let next = self.buffer.front().copied();
        if next.is_some_and(|key| !(self.since..=self.until).contains(&key.scheduled_at)) {
            (self.is_at_end, self.buffer) = (true, VecDeque::new());
            return Ok(None);
        }
        Ok(next)
    }
}

/// Merges the histories of several actions, so that a team's list reads no keys of other teams.
struct Histories<'a> {
    all: Vec<History<'a>>,
    order: Order,
    /// The next key of each history, with its position in `all`.
    heads: BTreeMap<ListKey, usize>,
    /// The histories whose next key is not in `heads` yet.
    unread: Vec<usize>,
}

impl<'a> Histories<'a> {
    fn new(state: &'a StateStore, list: &List) -> Self {
        let all: Vec<_> = match (&list.filter.actions, &list.filter.action) {
            (Some(actions), None) => {
                let step = LIST_STEP.div_ceil(actions.len().max(1));
                actions.iter().map(|one| History::new(state, list, Some(one), step)).collect()
            }
            (Some(actions), Some(action)) if !actions.contains(action) => Vec::new(),
            (_, action) => vec![History::new(state, list, action.as_deref(), LIST_STEP)],
        };
        Self { unread: (0..all.len()).collect(), all, order: list.order, heads: BTreeMap::new() }
    }

    fn peek(&mut self) -> Result<Option<ListKey>, Error> {
        if let [only] = self.all.as_mut_slice() {
            return Ok(only.peek()?.map(list_key));
        }
        while let Some(at) = self.unread.pop() {
            let Some(history) = self.all.get_mut(at) else { continue };
            self.heads.extend(history.peek()?.map(|key| (list_key(key), at)));
        }
        let mut keys = self.heads.keys().copied();
        Ok(match self.order {
            Order::NewestFirst => keys.next_back(),
            Order::OldestFirst => keys.next(),
        })
    }

    /// Moves past the key that `peek` returned.
    fn advance(&mut self, key: ListKey) {
        let at = self.heads.remove(&key);
        self.unread.extend(at);
        if let Some(history) = self.all.get_mut(at.unwrap_or(0)) {
            history.buffer.pop_front();
        }
    }
}

/// The number and size of the records scanned for one page.
#[derive(Default)]
struct ScanBudget {
    records: usize,
    bytes: usize,
}

impl ScanBudget {
    const fn is_spent(&self) -> bool {
        self.records >= LIST_RECORDS_MAX || self.bytes >= LIST_BYTES_MAX
    }

    /// Loads a history record and returns whether it matches. Filters that the index covers do not need this.
    fn matches(&mut self, state: &StateStore, filter: &Filter, id: JobId) -> Result<bool, Error> {
        let body = state.get(&id.to_bytes()).map_err(|error| failed(&error))?;
        // The record may have been removed since its key was read.
        let Some(body) = body else { return Ok(false) };
        self.records += 1;
        self.bytes += body.len();
        Ok(filter.matches(&*decoded(&body)?))
    }
}

/// Merges the sorted live jobs with history. Returns the page and the cursor of the next one.
///
/// A job that appears in both counts as live. History is then ahead because the log is being replayed after a
/// restart.
pub(crate) fn read(
    state: &StateStore,
    list: &List,
    live: Scan,
) -> Result<(VecDeque<Found>, Option<PageStart>), Error> {
    let is_live: BTreeSet<JobId> = live.jobs.iter().map(|job| job.id).collect();
    let mut live_jobs = live.jobs.into_iter().peekable();
    let is_plain = list.filter.is_plain();
    let mut history = Histories::new(state, list);
    let mut budget = ScanBudget::default();
    let mut page = VecDeque::new();
    let mut from = list.from;
    loop {
        let finished = history.peek()?;
        let live_key = live_jobs.peek().map(|job| ListKey::of(job));
        // Stop where the scan of live jobs stopped, since more of them may follow.
        let keys = [live_key, finished].into_iter().flatten();
        let next = keys
            .min_by(|a, b| list.order.compare(a, b))
            .filter(|next| live.stopped.is_none_or(|end| list.order.compare(next, &end).is_le()));
        let Some(position) = next else {
            let rest = live.stopped.map(|end| PageStart { after: Some(end), ..from });
            return Ok((page, rest));
        };
        if page.len() >= list.limit || budget.is_spent() {
            return Ok((page, Some(from)));
        }
        from.after = Some(position);
        let found = if live_key == Some(position) {
            live_jobs.next().map(Found::Live)
        } else {
            history.advance(position);
            let is_other = is_live.contains(&position.id)
                || !is_plain && !budget.matches(state, &list.filter, position.id)?;
            (!is_other).then(|| Found::Finished(position.id.to_bytes()))
        };
        let Some(found) = found else { continue };
        if from.skip > 0 {
            from.skip -= 1;
        } else {
            page.push_back(found);
        }
    }
}

fn list_key(key: Key) -> ListKey {
    ListKey { scheduled_at: Timestamp::from_ms(key.scheduled_at), id: JobId::from_bytes(key.id) }
}

fn failed(error: &StorageError) -> Error {
    if error.is_damage() {
        return Error::Unavailable(format!("{error}; ask another replica"));
    }
    Error::Failed(error.to_string())
}

#[cfg(test)]
mod tests;
