//! Reads the jobs that belong to the run of a workflow, whether they are unfinished or in history.

use std::collections::BTreeMap;
use std::sync::Arc;

use stint_core::limits::ITEM_LIST_BYTES_MAX;
use stint_core::{
    Conclusion, FanOut, Filter, Job, JobId, JobResult, Status, StepKind, StepState,
    encoding_of_list,
};

use crate::apply::applied::Applied;
use crate::error::Error;
use crate::limits::GATHERED_PAGE_BYTES;
use crate::replica::Replica;
use crate::requests::read::decoded;

/// One page of the results of a fan-out. All pages together are one JSON array.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Gathered {
    /// The next part of the array's text.
    pub text: String,
    /// The encoding of each of the page's items, or an empty text for one without.
    pub encodings: Vec<String>,
    /// The item at which the next page starts, or `None` after the last page.
    pub next: Option<usize>,
}

impl Replica {
    /// Returns a run and the jobs of its steps, including adopted steps and those of nested runs, but not the items
    /// of fan-outs. Jobs that no longer exist are left out. The read is linearizable.
    pub async fn run_jobs(&self, run: JobId) -> Result<BTreeMap<JobId, Arc<Job>>, Error> {
        self.read_jobs(move |applied| {
            let (mut jobs, mut wanted) = (BTreeMap::new(), vec![run]);
            while let Some(id) = wanted.pop() {
                let Some(job) = find_job(applied, id)? else { continue };
                let steps = job.workflow_run().into_iter().flat_map(|run| &run.steps);
                wanted.extend(steps.map(|step| step.job).filter(|id| !jobs.contains_key(id)));
                jobs.insert(id, job);
            }
            Ok(jobs)
        })
        .await
    }

    /// Returns those of the runs that were deleted, have left history or have freed their workspaces, and
    /// that no unfinished run resumes.
    pub async fn removed_runs(&self, runs: Vec<JobId>) -> Result<Vec<JobId>, Error> {
        self.read_jobs(move |applied| {
            let mut removed = Vec::new();
            for id in runs {
                let is_gone = match find_job(applied, id)?
                    .filter(|run| run.status != Status::Deleted)
                {
                    Some(run) => frees_workspaces(applied, &run)? && has_succeeded(applied, run)?,
                    None => true,
                };
                removed
                    .extend((is_gone && !applied.read().state.is_being_resumed(id)).then_some(id));
            }
            Ok(removed)
        })
        .await
    }

    /// Returns the results of a finished fan-out in input order, starting at the item `from`. An item that has no
    /// result or did not succeed is `null`. Returns `None` if a record is no longer in history.
    pub async fn gathered(&self, fan_out: JobId, from: usize) -> Result<Option<Gathered>, Error> {
        self.read_jobs(move |applied| {
            let job = find_job(applied, fan_out)?;
            let Some(own) = job.as_ref().and_then(|job| job.fan_out()) else { return Ok(None) };
            gather(applied, own, from, GATHERED_PAGE_BYTES)
        })
        .await
    }

    /// Gives a successful run the result of its last step, which history keeps as long as the run. Other jobs stay as they are.
    pub async fn with_result(&self, mut job: Arc<Job>) -> Result<Arc<Job>, Error> {
        let Some(last) = last_step(&job) else { return Ok(job) };
        let (result, encoding) = self.read_local(move |applied| value_of(applied, last)).await?;
        let extra = Arc::make_mut(&mut job).extra_mut();
        (extra.result, extra.result_encoding) = (result, encoding);
        Ok(job)
    }

    /// Adds the action and the latest time of the items to a filter for the children of a fan-out. That keeps the list
    /// cheap while the index by parent is being built.
    pub(super) async fn narrow_to_items(&self, mut filter: Filter) -> Result<Filter, Error> {
        self.read_local(move |applied| {
            let parent = filter.parent.map(|id| find_job(applied, id)).transpose()?.flatten();
            let Some((parent, own)) = parent.as_ref().and_then(|job| Some((job, job.fan_out()?)))
            else {
                return Ok(filter);
            };
            filter.action.get_or_insert_with(|| parent.spec.action.clone());
            let Some(mut until) = parent.finished_at() else { return Ok(filter) };
            // A retry that was canceled during its backoff is scheduled after the end.
            let failed =
                own.items.iter().filter(|item| item.conclusion == Some(Conclusion::Failed));
            for id in failed.filter_map(|item| item.job).filter(|_| parent.retries_total > 0) {
                until = find_job(applied, id)?.map_or(until, |item| until.max(item.scheduled_at));
            }
            filter.until = Some(filter.until.map_or(until, |given| given.min(until)));
            Ok(filter)
        })
        .await
    }

    /// Runs `read` on a blocking thread, after this replica has applied everything that is committed.
    async fn read_jobs<T: Send + 'static>(
        &self,
        read: impl FnOnce(&Applied) -> Result<T, Error> + Send + 'static,
    ) -> Result<T, Error> {
        self.barrier().await?;
        self.read_local(read).await
    }

    /// Runs `read` on a blocking thread. Its data may be stale.
    pub(super) async fn read_local<T: Send + 'static>(
        &self,
        read: impl FnOnce(&Applied) -> Result<T, Error> + Send + 'static,
    ) -> Result<T, Error> {
        let node = &self.requests().node;
        let applied = Arc::clone(&node.applied);
        let work = move || match read(&applied) {
            Err(Error::Storage(error)) => Err(error),
            other => Ok(other),
        };
        node.blocking(work).await?
    }
}

/// Returns the job of the last step of a successful run, if that step has succeeded.
fn last_step(job: &Job) -> Option<JobId> {
    let run = job.workflow_run().filter(|_| job.status == Status::Done)?;
    let record = run.steps.get(run.workflow.last_step()?)?;
    (record.state == StepState::Succeeded).then_some(record.job)
}

/// A result and its encoding.
type Value = (Option<Arc<JobResult>>, Option<Arc<str>>);

/// Returns the result of a step. One that cannot be returned becomes a reference, so that it does not pass for none.
fn value_of(applied: &Applied, id: JobId) -> Result<Value, Error> {
    let elsewhere = |location| {
        Ok((Some(Arc::new(JobResult::Reference { location, bytes: 0, sha256: [0; 32] })), None))
    };
    let Some(job) = find_job(applied, id)?.filter(|job| job.status != Status::Deleted) else {
        return elsewhere(format!("the deleted job {id}"));
    };
    if let Some(inner) = last_step(&job) {
        return value_of(applied, inner);
    }
    let Some(fan_out) = job.fan_out() else {
        let extra = (job.status == Status::Done).then(|| job.extra());
        return Ok(extra.map_or_default(|it| (it.result.clone(), it.result_encoding.clone())));
    };
    match gather(applied, fan_out, 0, ITEM_LIST_BYTES_MAX)? {
        Some(Gathered { text, encodings, next: None }) => Ok((
            Some(Arc::new(JobResult::Inline(text.into()))),
            encoding_of_list(&encodings).map(Arc::from),
        )),
        Some(_) | None => elsewhere(format!("the items of job {id}")),
    }
}

/// Reads a page that ends once it has `bytes`. Returns `None` if the record of an item is gone.
fn gather(
    applied: &Applied,
    own: &FanOut,
    from: usize,
    bytes: usize,
) -> Result<Option<Gathered>, Error> {
    let mut page =
        Gathered { text: if from == 0 { "[" } else { "" }.to_owned(), ..Gathered::default() };
    let mut encoding_bytes = 0;
    for (index, item) in own.items.iter().enumerate().skip(from) {
        if page.text.len() >= bytes || encoding_bytes >= bytes {
            return Ok(Some(Gathered { next: Some(index), ..page }));
        }
        let (mut result, mut encoding) = ("null".to_owned(), "");
        let id = item.job.filter(|_| item.conclusion == Some(Conclusion::Succeeded));
        let job = id.map(|id| find_job(applied, id)).transpose()?;
        if let Some(job) = &job {
            let Some(job) = job.as_ref().filter(|job| job.status != Status::Deleted) else {
                return Ok(None);
            };
            let own = job.extra().result.as_deref();
            result = own.map_or(result, JobResult::to_json);
            if !matches!(own, Some(JobResult::Reference { .. })) {
                encoding = job.extra().result_encoding.as_deref().unwrap_or_default();
            }
        }
        page.text.extend([if index == 0 { "" } else { ",\n" }, &result]);
        encoding_bytes += encoding.len();
        page.encodings.push(encoding.to_owned());
    }
    page.text.push_str("]\n");
    Ok(Some(page))
}

/// Looks up a job in the order in which it moves from the state to history, so that it cannot be missed.
pub(super) fn find_job(applied: &Applied, id: JobId) -> Result<Option<Arc<Job>>, Error> {
    if let Some(job) = applied.read().job(id) {
        return Ok(Some(job));
    }
    let job = applied.store().state.get(&id.to_bytes())?.map(|body| decoded(&body)).transpose()?;
    Ok(job.map(|job| applied.read().state.job_from_history(job)))
}

/// Checks whether a finished run, or else each of its nested runs that has a workspace, has `until_success`.
fn frees_workspaces(applied: &Applied, job: &Job) -> Result<bool, Error> {
    let Some(run) = job.workflow_run().filter(|_| job.is_finished()) else { return Ok(false) };
    if run.workflow.has_workspace() {
        return Ok(run.workflow.frees_workspace());
    }
    for (_, record) in run.records().filter(|(step, _)| step.kind == StepKind::Action) {
        if let Some(nested) =
            find_job(applied, record.job)?.filter(|it| it.workflow_run().is_some())
            && !frees_workspaces(applied, &nested)?
        {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Checks whether a run has succeeded, or one of the resumes and retries that continue it.
fn has_succeeded(applied: &Applied, mut run: Arc<Job>) -> Result<bool, Error> {
    while run.status != Status::Done {
        let next = run.extra().retried_by.map(|id| find_job(applied, id)).transpose()?.flatten();
        let Some(next) = next.filter(|next| next.sequence > run.sequence) else { return Ok(false) };
        run = next;
    }
    Ok(true)
}
