//! Builds one page of a job list by merging unfinished jobs with history, in the requested order.
//!
//! An index supplies the finished jobs that may match. A page checks a bounded number of them and returns a cursor, so
//! no list occupies a CPU for long. There are only two orders, the two directions of each index.

mod candidates;
mod plan;

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

use stint_core::{Detail, Filter, Job, JobId, ListKey, Order, Scan, StoredFilter, StoredJob};
use stint_storage::{Error as StorageError, HistoryView, Key, StateStore};

use self::candidates::Candidates;
use crate::apply::applied::Applied;
use crate::blocking::blocking;
use crate::error::Error;
use crate::limits::PAGE_STEP_BYTES;
use crate::limits::history::{
    LIST_BYTES_MAX, LIST_DECODED_MAX, LIST_FIRST_TEXT_RECORDS_MAX, LIST_RECORDS_MAX,
};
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
    /// The key of a job in history.
    Finished(Key),
}

/// The record of a [`Found`] job.
enum Loaded {
    Live(Arc<Job>),
    Finished(StoredJob),
}

/// A page of jobs whose records are loaded lazily, since a thousand records can take 250 MB.
pub struct JobPage {
    applied: Arc<Applied>,
    left: VecDeque<Found>,
    rest: Option<PageStart>,
}

impl JobPage {
    pub(crate) fn new(
        applied: Arc<Applied>,
        found: VecDeque<Found>,
        rest: Option<PageStart>,
    ) -> Self {
        Self { applied, left: found, rest }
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
        let (applied, mut left) = (Arc::clone(&self.applied), std::mem::take(&mut self.left));
        let step = blocking(move || {
            let loaded = take(&applied.store().state, &mut left)?;
            let jobs = {
                let state = &applied.read().state;
                let named = |loaded| match loaded {
                    Loaded::Live(job) => job,
                    Loaded::Finished(job) => state.job_from_history(job),
                };
                loaded.into_iter().map(named).collect()
            };
            Ok::<_, Error>((map(jobs), left))
        });
        let (what, left) = step.await.map_err(|_| Error::ShuttingDown)??;
        self.left = left;
        Ok(what)
    }
}

/// Loads the next chunk of records, with at least one job if any still exists.
fn take(state: &StateStore, left: &mut VecDeque<Found>) -> Result<Vec<Loaded>, Error> {
    let (mut jobs, mut bytes) = (Vec::new(), 0);
    while bytes < PAGE_STEP_BYTES {
        let Some(found) = left.pop_front() else { break };
        let job = match found {
            Found::Live(job) => {
                // The job is already in memory, but its size still counts, to bound the rendered response.
                let parameters = job.spec.parameters.iter().flatten();
                bytes += parameters.map(|(name, value)| name.len() + value.len()).sum::<usize>();
                bytes += job.extra().result.as_ref().map_or(0, |result| result.text_bytes());
                Loaded::Live(job)
            }
            // The job may have been deleted since its key was read.
            Found::Finished(key) => {
                let body = state.get_listed(key).map_err(|error| failed(&error))?;
                let Some(body) = body else { continue };
                bytes += body.len();
                Loaded::Finished(decoded(&body)?)
            }
        };
        bytes += size_of::<Job>();
        jobs.push(job);
    }
    Ok(jobs)
}

/// The number and size of the records scanned for one page.
#[derive(Default)]
struct ScanBudget {
    records: usize,
    decoded: usize,
    bytes: usize,
}

impl ScanBudget {
    const fn is_spent(&self, list: &List) -> bool {
        let starts_search = list.filter.text.is_some() && list.from.after.is_none();
        let records_max =
            if starts_search { LIST_FIRST_TEXT_RECORDS_MAX } else { LIST_RECORDS_MAX };
        self.records >= records_max
            || self.decoded >= LIST_DECODED_MAX
            || self.bytes >= LIST_BYTES_MAX
    }

    /// Loads a history record and returns whether it matches. Plain filters do not need this.
    fn matches(
        &mut self,
        view: &HistoryView,
        stored: &StoredFilter,
        key: Key,
    ) -> Result<bool, Error> {
        let filter = &stored.conditions;
        let record = view.listed_record(key).map_err(|error| failed(&error))?;
        let Some(record) = record else { return Ok(false) };
        self.bytes += record.body.len();
        // Parameters other than phrases are stored verbatim, so most records can be rejected without decoding them.
        let lacks_text = filter.text.as_ref().is_some_and(|text| !may_contain(&record.body, text));
        if lacks_text || !plan::end_times(filter).contains(&record.ended_at) {
            return Ok(false);
        }
        self.decoded += 1;
        Ok(stored.matches(&decoded(&record.body)?))
    }
}

/// A record stores names and values apart, so this looks for each word of the text by itself. JSON may spell the
/// name or value of a field differently.
fn may_contain(bytes: &[u8], text: &str) -> bool {
    let stored = String::from_utf8_lossy(bytes);
    let lower = stored.to_lowercase();
    let is_field = text.contains('=') && text.contains('.');
    let is_index = |word: &str| word.bytes().all(|it| it.is_ascii_digit());
    let text = text.to_lowercase();
    let mut words = text.split([' ', '=', '.']);
    words.all(|word| lower.contains(word) || is_field && is_index(word))
        || is_field && lower.contains('\\')
        || Detail::may_be_in(&stored)
}

/// Merges the sorted live jobs with history. Returns the page and the cursor of the next one.
///
/// A job that appears in both counts as live. History is then ahead because the log is being replayed after a
/// restart. `stored` is the list's filter for history. `admits` can reject a finished job before its record is loaded.
pub(crate) fn read(
    state: &StateStore,
    list: &List,
    stored: &StoredFilter,
    live: Scan,
    admits: &dyn Fn(JobId) -> bool,
) -> Result<(VecDeque<Found>, Option<PageStart>), Error> {
    let is_live: BTreeSet<JobId> = live.jobs.iter().map(|job| job.id).collect();
    let mut live_jobs = live.jobs.into_iter().peekable();
    let is_plain = list.filter.is_plain();
    let view = state.view().map_err(|error| failed(&error))?;
    let history = Candidates::new(&view, stored, list.order, list.from.after);
    let mut history = history.map_err(|error| failed(&error))?;
    let mut budget = ScanBudget::default();
    let mut page = VecDeque::new();
    let mut from = list.from;
    loop {
        let finished = history.peek().map_err(|error| failed(&error))?;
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
        if page.len() >= list.limit || budget.is_spent(list) {
            return Ok((page, Some(from)));
        }
        from.after = Some(position);
        let found = if live_key == Some(position) {
            live_jobs.next().map(Found::Live)
        } else {
            let may_match = history.advance().map_err(|error| failed(&error))?;
            budget.records += usize::from(!is_plain);
            let key =
                Key { scheduled_at: position.scheduled_at.as_ms(), id: position.id.to_bytes() };
            let is_other = !may_match
                || is_live.contains(&position.id)
                || !admits(position.id)
                || !is_plain && !budget.matches(&view, stored, key)?;
            (!is_other).then_some(Found::Finished(key))
        };
        let Some(found) = found else { continue };
        if from.skip > 0 {
            from.skip -= 1;
        } else {
            page.push_back(found);
        }
    }
}

fn failed(error: &StorageError) -> Error {
    if error.is_damage() {
        return Error::Unavailable(format!("{error}; ask another replica"));
    }
    Error::Aborted(error.to_string())
}

#[cfg(test)]
mod tests;
