//! Reads the jobs that belong to the run of a workflow, whether they are unfinished or in history.

use std::collections::BTreeMap;
use std::sync::Arc;

use stint_core::{Conclusion, Filter, Item, Job, JobId, Status, StepKind};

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
            let mut text = if from == 0 { "[".to_owned() } else { String::new() };
            for (index, item) in own.items.iter().enumerate().skip(from) {
                if text.len() >= GATHERED_PAGE_BYTES {
                    return Ok(Some(Gathered { text, next: Some(index) }));
                }
                let Some(result) = result_of(applied, item)? else { return Ok(None) };
                text.extend([if index == 0 { "" } else { ",\n" }, &result]);
            }
            Ok(Some(Gathered { text: text + "]\n", next: None }))
        })
        .await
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

/// Returns the JSON text for one item, or `None` if its record is gone.
fn result_of(applied: &Applied, item: &Item) -> Result<Option<String>, Error> {
    let null = || "null".to_owned();
    let Some(id) = item.job.filter(|_| item.conclusion == Some(Conclusion::Succeeded)) else {
        return Ok(Some(null()));
    };
    let job = find_job(applied, id)?.filter(|job| job.status != Status::Deleted);
    Ok(job.map(|job| job.extra().result.as_ref().map_or_else(null, |result| result.to_json())))
}

/// Looks up a job in the order in which it moves from the state to history, so that it cannot be missed.
pub(super) fn find_job(applied: &Applied, id: JobId) -> Result<Option<Arc<Job>>, Error> {
    {
        let view = applied.read();
        if let Some(job) = view.state.job(id).or_else(|| view.leaving.get(&id)) {
            return Ok(Some(view.state.with_current_names(Arc::clone(job))));
        }
    }
    let job = applied.store().state.get(&id.to_bytes())?.map(|body| decoded(&body)).transpose()?;
    Ok(job.map(|job| applied.read().state.with_current_names(job)))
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
