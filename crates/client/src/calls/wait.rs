//! Waits for jobs to finish.

use std::time::Duration;

use stint_proto::v0;
use tokio::time::Instant;

use crate::client::Client;
use crate::error::Error;
use crate::limits;

/// Returns whether the job has finished, so that only deletion can still change it.
///
/// A job that lost its worker is finished if it may not run again. Otherwise it has a wait reason.
pub fn is_over(job: &v0::Job) -> bool {
    if job.children_left.is_some_and(|left| left > 0) {
        return false;
    }
    match job.status.as_str() {
        "done" | "error" | "cancel" | "deleted" => true,
        "worker_dead" | "worker_shutdown" => job.wait_reason.is_empty(),
        _ => false,
    }
}

impl Client {
    /// Waits for a job to finish and returns it; its `status` gives the outcome. If it failed with retries
    /// left, the retry is a separate job, which is not waited for.
    ///
    /// ```no_run
    /// # async fn example(client: stint_client::Client) -> Result<(), stint_client::Error> {
    /// use std::time::Duration;
    ///
    /// let id = "1fcf4c0f-ff3b-471a-8839-5dcb631b2f7b";
    /// let job = client.wait_job(id, Some(Duration::from_secs(60))).await?;
    /// println!("{}", job.status);
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// [`Error::StillWaiting`] if the job is unfinished after `timeout`, and [`Error::Unreachable`] if no
    /// replica responds within the client's deadline.
    pub async fn wait_job(&self, id: &str, timeout: Option<Duration>) -> Result<v0::Job, Error> {
        self.wait_job_with(id, timeout, |_| {}).await
    }

    /// Waits for all children of a job to finish, and returns the job. Its `children_failed` counts the
    /// children that did not end as `done`.
    ///
    /// This is meant for the job's own process, which keeps its worker capacity while it waits. If the
    /// children need that capacity, exit instead and let the cluster wait for them.
    ///
    /// ```no_run
    /// # async fn example(client: stint_client::Client) -> Result<(), stint_client::Error> {
    /// let own = "1fcf4c0f-ff3b-471a-8839-5dcb631b2f7b";
    /// let job = client.wait_children(own, None).await?;
    /// println!("{} failed", job.children_failed.unwrap_or(0));
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// [`Error::StillWaiting`] if a child is unfinished after `timeout`.
    pub async fn wait_children(
        &self,
        id: &str,
        timeout: Option<Duration>,
    ) -> Result<v0::Job, Error> {
        let began = Instant::now();
        let deadline = timeout.map(|timeout| began + timeout);
        let mut pause = limits::POLL_INTERVAL_MIN;
        loop {
            let polled = within(deadline, self.get_job(id)).await;
            let job = match polled {
                Some(job) => job?,
                None => return Err(still_waiting(id, "unknown", began)),
            };
            if job.children_left.is_none_or(|left| left == 0) {
                return Ok(job);
            }
            if within(deadline, tokio::time::sleep(pause)).await.is_none() {
                return Err(still_waiting(id, &job.status, began));
            }
            pause = (pause + pause / 2).min(limits::POLL_INTERVAL_MAX);
        }
    }

    /// Like [`Self::wait_job`], but calls `seen` with the job initially and after each change of its status,
    /// attempt, worker or wait reason.
    ///
    /// ```no_run
    /// # async fn example(client: stint_client::Client) -> Result<(), stint_client::Error> {
    /// let id = "1fcf4c0f-ff3b-471a-8839-5dcb631b2f7b";
    /// let job = client.wait_job_with(id, None, |job| println!("{}", job.status)).await?;
    /// # Ok(())
    /// # }
    /// ```
    pub async fn wait_job_with(
        &self,
        id: &str,
        timeout: Option<Duration>,
        mut seen: impl FnMut(&v0::Job),
    ) -> Result<v0::Job, Error> {
        let began = Instant::now();
        let deadline = timeout.map(|timeout| began + timeout);
        let mut before: Option<v0::Job> = None;
        let mut pause = limits::POLL_INTERVAL_MIN;
        loop {
            match within(deadline, self.get_job(id)).await {
                Some(Ok(job)) => {
                    if before.as_ref().is_none_or(|before| has_changed(before, &job)) {
                        pause = limits::POLL_INTERVAL_MIN;
                        seen(&job);
                    }
                    if is_over(&job) && (!is_lost(&job) || before.as_ref() == Some(&job)) {
                        return Ok(job);
                    }
                    before = Some(job);
                }
                // The job has been seen and there is a timeout, so wait out the outage.
                Some(Err(Error::Unreachable { .. })) if before.is_some() && deadline.is_some() => {}
                Some(Err(error)) => return Err(error),
                None => {
                    let status = before.map_or("unknown".to_owned(), |job| job.status);
                    let waited = began.elapsed();
                    return Err(Error::StillWaiting { id: id.to_owned(), status, waited });
                }
            }
            if within(deadline, tokio::time::sleep(pause)).await.is_some() {
                pause = (pause + pause / 2).min(limits::POLL_INTERVAL_MAX);
            }
        }
    }
}

fn still_waiting(id: &str, status: &str, began: Instant) -> Error {
    let (id, status) = (id.to_owned(), status.to_owned());
    Error::StillWaiting { id, status, waited: began.elapsed() }
}

/// Awaits `result`, or returns `None` if the deadline comes first.
async fn within<T>(deadline: Option<Instant>, result: impl Future<Output = T>) -> Option<T> {
    match deadline {
        Some(deadline) => tokio::time::timeout_at(deadline, result).await.ok(),
        None => Some(result.await),
    }
}

/// Returns whether the job has lost its worker. The replica reads the wait reason just after the status, so
/// such a job only counts as finished when it is seen twice without one.
fn is_lost(job: &v0::Job) -> bool {
    matches!(job.status.as_str(), "worker_dead" | "worker_shutdown")
}

/// Returns whether the job has made progress. New output does not count.
fn has_changed(before: &v0::Job, job: &v0::Job) -> bool {
    before.status != job.status
        || before.attempt != job.attempt
        || before.worker_id != job.worker_id
        || before.wait_reason != job.wait_reason
}
