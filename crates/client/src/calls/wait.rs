//! Waits for jobs to finish.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use stint_proto::v0;
use tokio::time::Instant;

use crate::calls::rpc::service;
use crate::client::Client;
use crate::error::Error;
use crate::limits;
use crate::transport::bearer::Authorized;
use crate::transport::retry::Retry;

/// Returns whether the job has finished, so that only deletion can still change it.
pub fn is_over(job: &v0::Job) -> bool {
    job.finished_at.is_some()
}

impl Client {
    /// Combines [`Self::submit_job`] and [`Self::wait_job`], and has the errors of both. A short job takes one request.
    ///
    /// ```no_run
    /// # async fn example(client: stint_client::Client) -> Result<(), stint_client::Error> {
    /// let job = stint_client::v0::SubmitJobRequest { action: "noop".into(), ..Default::default() };
    /// println!("{}", client.submit_and_wait(job, None).await?.status);
    /// # Ok(())
    /// # }
    /// ```
    pub async fn submit_and_wait(
        &self,
        submission: v0::SubmitJobRequest,
        timeout: Option<Duration>,
    ) -> Result<v0::Job, Error> {
        let began = Instant::now();
        let job = self.submit_and_wait_briefly(submission, timeout).await?;
        if job.finished_at.is_some() {
            return Ok(job);
        }
        let left = timeout.map(|timeout| timeout.saturating_sub(began.elapsed()));
        let finished = self.wait_job(&job.id, left).await?;
        Ok(v0::Job { existing: job.existing, ..finished })
    }

    /// Sends only the first request of [`Self::submit_and_wait`]. The job is unfinished if it is long.
    ///
    /// ```no_run
    /// # async fn example(client: stint_client::Client) -> Result<(), stint_client::Error> {
    /// let job = stint_client::v0::SubmitJobRequest { action: "noop".into(), ..Default::default() };
    /// let job = client.submit_and_wait_briefly(job, None).await?;
    /// println!("{} is {}", job.id, job.status);
    /// # Ok(())
    /// # }
    /// ```
    pub async fn submit_and_wait_briefly(
        &self,
        mut submission: v0::SubmitJobRequest,
        timeout: Option<Duration>,
    ) -> Result<v0::Job, Error> {
        let available = self.failover().attempt_timeout(limits::ATTEMPT_TIMEOUT);
        let wait = limits::SUBMIT_WAIT.min(available.min(timeout.unwrap_or(available)) / 4);
        submission.wait = format!("{}ms", wait.as_millis());
        submission.follow_retries = true;
        self.submit_job(submission).await
    }

    /// Waits for a job and its retries to finish, and returns the last try; its `status` gives the outcome.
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
        self.wait_until_over(id, timeout, false, |_| {}).await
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
        seen: impl FnMut(&v0::Job),
    ) -> Result<v0::Job, Error> {
        self.wait_until_over(id, timeout, true, seen).await
    }

    /// Lets the replica wait, which reports the end at once. Only the end does, so with `needs_progress` each request
    /// waits for just one polling interval.
    async fn wait_until_over(
        &self,
        id: &str,
        timeout: Option<Duration>,
        needs_progress: bool,
        mut seen: impl FnMut(&v0::Job),
    ) -> Result<v0::Job, Error> {
        let began = Instant::now();
        let deadline = timeout.map(|timeout| began + timeout);
        let mut before: Option<v0::Job> = None;
        let mut pause = limits::POLL_INTERVAL_MIN;
        loop {
            let asked_at = Instant::now();
            let wait = match (needs_progress, &before) {
                (true, None) => Duration::ZERO,
                (true, Some(_)) => pause,
                // The first answer has to arrive in time, because the error of a timeout names the status.
                (false, None) => timeout.map_or(Duration::MAX, |timeout| timeout / 2),
                (false, Some(_)) => Duration::MAX,
            };
            match within(deadline, self.get_job_waiting(id, wait)).await {
                Some(Ok(job)) => {
                    if before.as_ref().is_none_or(|before| has_changed(before, &job)) {
                        pause = limits::POLL_INTERVAL_MIN;
                        seen(&job);
                    }
                    if is_over(&job) {
                        return Ok(job);
                    }
                    before = Some(job);
                }
                // The job has been seen and there is a timeout, so wait out the outage.
                Some(Err(Error::Unreachable { .. })) if before.is_some() && deadline.is_some() => {}
                Some(Err(error)) => return Err(error),
                None => {
                    let status = before.as_ref().map_or("unknown", |job| &job.status);
                    return Err(still_waiting(id, status, began));
                }
            }
            // A replica that has too many waiters answers early.
            let next = asked_at + pause.min(wait);
            if within(deadline, tokio::time::sleep_until(next)).await.is_some() {
                pause = (pause + pause / 2).min(limits::POLL_INTERVAL_MAX);
            }
        }
    }

    /// Reads a job, after waiting up to `wait` for its end. After a failover it does not wait again, so that waiting
    /// cannot use up the client's deadline.
    async fn get_job_waiting(&self, id: &str, wait: Duration) -> Result<v0::Job, Error> {
        let longest = self.failover().attempt_timeout(limits::ATTEMPT_TIMEOUT) / 2;
        let wait = wait.min(longest).min(limits::WAIT_PER_REQUEST);
        let is_first = AtomicBool::new(true);
        let rpc = |channel: Authorized| {
            let wait = if is_first.swap(false, Ordering::Relaxed) { wait } else { Duration::ZERO };
            let request = v0::GetJobRequest {
                id: id.to_owned(),
                wait: format!("{}ms", wait.as_millis()),
                follow_retries: true,
                ..Default::default()
            };
            async move { service!(JobsClient, channel).get_job(request).await }
        };
        let mut failover = self.failover();
        failover.held = wait;
        self.send(failover, limits::ATTEMPT_TIMEOUT, Retry::Keyed, rpc).await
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

/// Returns whether the job has made progress. New output does not count.
fn has_changed(before: &v0::Job, job: &v0::Job) -> bool {
    before.id != job.id
        || before.status != job.status
        || before.attempt != job.attempt
        || before.worker_id != job.worker_id
        || before.wait_reason != job.wait_reason
}
