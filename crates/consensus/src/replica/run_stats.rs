//! Reads the statistics of actions and schedules, and the jobs that finished last.

use std::collections::BTreeSet;
use std::sync::Arc;

use stint_core::{ActionName, Job, JobId, Stats, Subject, Timestamp};
use stint_storage::{Ended, Latest};

use crate::error::Error;
use crate::limits::FINISHED_PAGE_BYTES;
use crate::replica::Replica;
use crate::requests::read::decoded;

impl Replica {
    /// Returns all statistics of an action or schedule. Call [`Self::barrier`] first for a linearizable read.
    pub async fn run_stats(&self, subject: Subject) -> Result<Stats, Error> {
        let node = &self.requests().node;
        let applied = Arc::clone(&node.applied);
        let mut found = node.blocking(move || applied.run_stats(&[subject], true)).await?;
        Ok(found.pop().unwrap_or_default())
    }

    /// Like [`Self::run_stats`] for each subject, but without most hours and days.
    pub async fn last_runs(&self, subjects: Vec<Subject>) -> Result<Vec<Stats>, Error> {
        let node = &self.requests().node;
        let applied = Arc::clone(&node.applied);
        node.blocking(move || applied.run_stats(&subjects, false)).await
    }

    /// Returns the jobs of these actions, or of all, that finished at or after `since` and before the job `before`,
    /// latest first. There are fewer than `limit` if they are large, and none only at the end. Call [`Self::barrier`]
    /// first for a linearizable read.
    pub async fn finished_jobs(
        &self,
        actions: Option<&BTreeSet<ActionName>>,
        since: Timestamp,
        before: Option<(Timestamp, JobId)>,
        limit: usize,
    ) -> Result<Vec<Job>, Error> {
        let node = &self.requests().node;
        node.flush_history().await?;
        let state = node.applied.store().state.clone();
        let before = before.map(|(at, id)| Ended { at: at.as_ms(), id: id.to_bytes() });
        let actions = actions.map(|all| self.with_state(|state| state.actions_stored_as(all)));
        let actions = actions.map(|all| all.iter().map(|id| id.key().to_owned()).collect());
        let query =
            Latest { actions, since: since.as_ms(), before, limit, bytes_max: FINISHED_PAGE_BYTES };
        let read = move || {
            let bodies = state.latest(&query)?;
            Ok(bodies.iter().map(|body| decoded(body)).collect::<Result<Vec<_>, _>>())
        };
        let jobs = node.blocking(read).await??.into_iter();
        Ok(self.with_state(|state| {
            jobs.map(|job| Arc::unwrap_or_clone(state.job_from_history(job))).collect()
        }))
    }
}
