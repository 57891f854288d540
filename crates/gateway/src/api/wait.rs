//! Waits for jobs to finish: for one in `GetJob` and `SubmitJob`, and for many in `WaitJobs`.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use stint_consensus::Error;
use stint_core::{Job, JobId, JobResult};
use tokio::sync::mpsc;
use tokio::time::Instant;

use super::jobs::bytes_of_parameters;
use super::run_waits::OpenWait;
use super::waiters::{Signal, Ticket};
use super::{Api, ApiError, Caller, JobView, Resource, StreamPermits};
use crate::admission::QuotaPermit;
use crate::limits;
use crate::operation::Operation;
use crate::parse::{self, quoted};
use crate::stopping::stopped;

/// The length of a UUID with hyphens.
const ID_BYTES_MAX: usize = 36;

/// One id of a request.
#[derive(Debug)]
pub(crate) struct Awaited {
    /// The id as the client wrote it.
    text: String,
    /// The job, or its latest known retry. `None` if the caller is to be told that it does not exist.
    pub(crate) job: Option<JobId>,
    retries_followed: usize,
    is_reported: bool,
    /// Set while a run waits for the job.
    by_run: Option<OpenWait>,
}

impl Awaited {
    /// Validates the ids of a request, and removes duplicates.
    pub(crate) fn from_ids(ids: &[String]) -> Result<Vec<Self>, ApiError> {
        if ids.is_empty() || ids.len() > limits::WAIT_IDS_MAX {
            let expected = format!("1 to {} job ids", limits::WAIT_IDS_MAX);
            return Err(ApiError::field("ids", expected, ids.len().to_string()));
        }
        let mut seen = BTreeSet::new();
        let distinct = ids.iter().enumerate().filter(|(_, text)| seen.insert(text.as_str()));
        let parsed = distinct.map(|(index, text)| {
            let id = parse::uuid(text).filter(|_| text.len() <= ID_BYTES_MAX).ok_or_else(|| {
                ApiError::field(format!("ids[{index}]"), "a full job id", quoted(text))
            })?;
            Ok(Self::new(text.clone(), JobId::from_bytes(id)))
        });
        parsed.collect()
    }

    fn new(text: String, job: JobId) -> Self {
        Self { text, job: Some(job), retries_followed: 0, is_reported: false, by_run: None }
    }
}

/// The outcome for one id.
#[derive(Debug)]
pub(crate) struct Waited {
    pub(crate) id: String,
    /// `None` if the job does not exist.
    pub(crate) job: Option<JobView>,
}

/// An open wait. Dropping it removes its registrations.
pub(crate) struct WaitReader {
    api: Arc<Api>,
    caller: Caller,
    request: u64,
    follows_retries: bool,
    awaited: Vec<Awaited>,
    unreported: usize,
    /// The positions whose jobs have to be read.
    unread: VecDeque<usize>,
    signal: Signal,
    signals: mpsc::UnboundedReceiver<usize>,
    has_sent: bool,
    _permits: (StreamPermits, QuotaPermit),
}

/// Parses the `wait` of a request. Zero means no wait.
pub(crate) fn wait_time(text: &str) -> Result<Duration, ApiError> {
    let time = parse::timeout("wait", text)?.map_or(Duration::ZERO, |time| time.span().into());
    if time > limits::WAIT_MAX {
        let expected = format!("a duration of at most {}m", limits::WAIT_MAX.as_secs() / 60);
        return Err(ApiError::field("wait", expected, quoted(text)));
    }
    Ok(time)
}

impl Api {
    /// Returns a job as soon as it has finished, or as it is after `time`.
    ///
    /// If the replica has no room for another waiter or is stopping, the job is returned early. A client has to check
    /// `finishedAt` anyway, so it falls back to polling instead of failing.
    pub(crate) async fn get_job_when_finished(
        self: &Arc<Self>,
        caller: &Caller,
        id: JobId,
        time: Duration,
        follows_retries: bool,
    ) -> Result<JobView, ApiError> {
        caller.set_job(id);
        let end = Instant::now() + time;
        let finished = async {
            let awaited = vec![Awaited::new(String::new(), id)];
            self.wait_jobs(caller, awaited, follows_retries).await?.only_job().await
        };
        match tokio::time::timeout_at(end, finished).await {
            Ok(Ok(Some(view))) => Ok(view),
            Ok(Err(error))
                if !matches!(error, ApiError::TooManyRequests(_)) && !*self.stopping.borrow() =>
            {
                Err(error)
            }
            Ok(Ok(None) | Err(_)) | Err(_) => self.get_job(caller, id, follows_retries).await,
        }
    }

    /// Like [`Self::get_job_when_finished`], for a job that this request has submitted. If the wait fails, it returns
    /// `submitted`, because an error could make the client submit the job again.
    pub(crate) async fn wait_for_submitted(
        self: &Arc<Self>,
        caller: &Caller,
        submitted: JobView,
        time: Duration,
        follows_retries: bool,
    ) -> JobView {
        let id = submitted.job.id;
        let latest = async {
            self.authorize(caller, Operation::GetJob, Resource::Job(id)).await.ok()?;
            if self.replica.with_state(|state| state.job(id).is_none()) {
                return self.get_job_when_finished(caller, id, time, follows_retries).await.ok();
            }
            // This replica has applied the submission, so it sees the end without a read barrier.
            let reader = self
                .wait_reader(caller, vec![Awaited::new(String::new(), id)], follows_retries)
                .ok()?;
            match tokio::time::timeout(time, reader.only_job()).await {
                Ok(finished) => finished.ok()?,
                Err(_) => self.get_job(caller, id, follows_retries).await.ok(),
            }
        };
        let is_existing = submitted.is_existing;
        latest.await.map_or(submitted, |view| JobView { is_existing, ..view })
    }

    /// Starts to wait for jobs, after this replica has caught up with the log.
    pub(crate) async fn wait_jobs(
        self: &Arc<Self>,
        caller: &Caller,
        awaited: Vec<Awaited>,
        follows_retries: bool,
    ) -> Result<WaitReader, ApiError> {
        let reader = self.wait_reader(caller, awaited, follows_retries)?;
        self.barrier().await?;
        Ok(reader)
    }

    fn wait_reader(
        self: &Arc<Self>,
        caller: &Caller,
        awaited: Vec<Awaited>,
        follows_retries: bool,
    ) -> Result<WaitReader, ApiError> {
        let stream = self.stream_permits(caller)?;
        let ids = self.awaited.take_many(caller.client(), awaited.len()).map_err(|_| {
            ApiError::TooManyRequests(format!(
                "too many jobs are being waited for on this replica (the limit is {}, and half of that per \
                 client); wait for fewer at a time, or use another replica",
                limits::AWAITED_JOBS_MAX
            ))
        })?;
        let (signal, signals) = mpsc::unbounded_channel();
        Ok(WaitReader {
            api: Arc::clone(self),
            caller: caller.clone(),
            request: self.waiters.new_request(),
            follows_retries,
            unreported: awaited.len(),
            unread: (0..awaited.len()).collect(),
            awaited,
            signal,
            signals,
            has_sent: false,
            _permits: (stream, ids),
        })
    }
}

impl WaitReader {
    /// Returns the next finished jobs, or `None` after the last. The first batch and keepalives can be empty.
    pub(crate) async fn next(&mut self) -> Result<Option<Vec<Waited>>, ApiError> {
        if self.unreported == 0 {
            return Ok(None);
        }
        let (api, caller) = (Arc::clone(&self.api), self.caller.clone());
        api.while_authorized(&caller, self.next_batch()).await.map(Some)
    }

    /// Returns the finished job of a wait for one id, or `None` if it does not exist.
    async fn only_job(mut self) -> Result<Option<JobView>, ApiError> {
        while let Some(mut batch) = self.next().await? {
            if let Some(waited) = batch.pop() {
                return Ok(waited.job);
            }
        }
        Ok(None)
    }

    async fn next_batch(&mut self) -> Result<Vec<Waited>, ApiError> {
        let keepalive_at = Instant::now() + limits::BOOKMARK_INTERVAL;
        let mut stopping = self.api.stopping();
        loop {
            while let Ok(position) = self.signals.try_recv() {
                self.unread.push_back(position);
            }
            let batch = self.read_some().await?;
            let is_first = !std::mem::replace(&mut self.has_sent, true);
            if is_first || !batch.is_empty() {
                return Ok(batch);
            }
            if !self.unread.is_empty() {
                tokio::task::yield_now().await;
                continue;
            }
            tokio::select! {
                biased;
                () = stopped(&mut stopping) => return Err(Error::ShuttingDown.into()),
                Some(position) = self.signals.recv() => self.unread.push_back(position),
                () = tokio::time::sleep_until(keepalive_at) => {
                    // A partitioned replica sees no events, and must not claim that the jobs are unfinished.
                    self.api.barrier().await?;
                    return Ok(batch);
                }
            }
        }
    }

    /// Reads unread jobs until a message is full, and returns those that have finished.
    async fn read_some(&mut self) -> Result<Vec<Waited>, ApiError> {
        let (mut batch, mut bytes) = (Vec::new(), 0);
        if self.unread.is_empty() {
            return Ok(batch);
        }
        let _slot = self.api.acquire_call_slot(&self.caller).await?;
        let id_at = |at: &usize| self.awaited.get(*at).filter(|it| !it.is_reported)?.job;
        let ids = self.unread.iter().take(limits::WAIT_STEP).map(id_at).collect();
        let ahead = self.api.replica.read_ahead(ids, limits::WAIT_MESSAGE_BYTES).await;
        for stored in ahead.map_err(ApiError::from_read_error)? {
            let Some(position) = self.unread.pop_front() else { break };
            let Some(waited) = self.read(position, stored).await? else { continue };
            bytes += waited.job.as_ref().map_or(0, |view| variable_bytes(&view.job));
            batch.push(waited);
            if bytes >= limits::WAIT_MESSAGE_BYTES {
                break;
            }
        }
        Ok(batch)
    }

    /// Reads one job, unless it is the `stored` one. Returns `None` if it is still awaited, or was reported before.
    async fn read(
        &mut self,
        position: usize,
        stored: Option<Arc<Job>>,
    ) -> Result<Option<Waited>, ApiError> {
        let (api, ticket) = (&self.api, Ticket { request: self.request, position });
        let Some(awaited) = self.awaited.get_mut(position).filter(|it| !it.is_reported) else {
            return Ok(None);
        };
        // An earlier copy of this position may have moved on to a retry.
        let mut job = stored.filter(|job| Some(job.id) == awaited.job);
        if let Some(id) = awaited.job {
            if job.is_none() {
                api.waiters.register(id, ticket, self.signal.clone());
                job = api.replica.applied_job(id).await.map_err(ApiError::from_read_error)?;
            }
            if job.as_ref().is_some_and(|job| !job.is_finished()) {
                awaited.by_run = api.run_waits.open(&self.caller, id);
                return Ok(None);
            }
            awaited.by_run = None;
            api.waiters.unregister(id, ticket);
        }
        if let Some(job) = job.as_ref().filter(|_| self.follows_retries)
            && awaited.retries_followed < limits::CHAIN_FOLLOWED_MAX
            && let Some(retry) = api.next_try(&self.caller, job).await?
        {
            awaited.job = Some(retry.id);
            awaited.retries_followed += 1;
            self.unread.push_back(position);
            return Ok(None);
        }
        awaited.is_reported = true;
        self.unreported -= 1;
        let job = match job {
            Some(job) => Some(api.view_with_result(&self.caller, job).await?),
            None => None,
        };
        Ok(Some(Waited { id: std::mem::take(&mut awaited.text), job }))
    }
}

impl Drop for WaitReader {
    fn drop(&mut self) {
        for (position, awaited) in self.awaited.iter().enumerate() {
            if let Some(job) = awaited.job.filter(|_| !awaited.is_reported) {
                self.api.waiters.unregister(job, Ticket { request: self.request, position });
            }
        }
    }
}

/// Returns the size of the parts of a job that can be large.
fn variable_bytes(job: &Job) -> usize {
    let result = match job.extra().result.as_deref() {
        Some(JobResult::Inline(text)) => text.len(),
        Some(JobResult::Reference { .. }) | None => 0,
    };
    let encoding = job.extra().result_encoding.as_deref().map_or(0, str::len);
    result + encoding + bytes_of_parameters(job.spec.parameters.as_ref())
}
