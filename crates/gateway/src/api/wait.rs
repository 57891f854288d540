//! Waits for jobs to finish: for one in `GetJob` and `SubmitJob`, and for many in `WaitJobs` and `StreamWaits`.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::future::OptionFuture;
use futures_util::stream::BoxStream;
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
    /// Set while a run waits for the job.
    by_run: Option<OpenWait>,
    /// The part of the quota that an added id holds. The ids of a single request share one permit.
    permit: Option<QuotaPermit>,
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
            let id = full_id(text).ok_or_else(|| {
                ApiError::field(format!("ids[{index}]"), "a full job id", quoted(text))
            })?;
            Ok(Self::new(text.clone(), id))
        });
        parsed.collect()
    }

    /// Parses an id that is added to an open wait. An invalid one is reported as missing.
    pub(crate) fn added(text: &str) -> Self {
        Self::new(String::new(), full_id(text))
    }

    fn new(text: String, job: impl Into<Option<JobId>>) -> Self {
        Self { text, job: job.into(), retries_followed: 0, by_run: None, permit: None }
    }
}

/// The waits to add to a reader, and then those to remove, by their numbers.
#[derive(Debug, Default)]
pub(crate) struct WaitChanges {
    pub(crate) add: Vec<(u64, Awaited)>,
    pub(crate) remove: Vec<u64>,
}

/// The outcome for one id.
#[derive(Debug)]
pub(crate) struct Waited {
    pub(crate) id: String,
    pub(crate) position: u64,
    /// `None` if the job does not exist.
    pub(crate) job: Option<JobView>,
}

/// An open wait. Dropping it removes its registrations.
pub(crate) struct WaitReader {
    api: Arc<Api>,
    caller: Caller,
    request: u64,
    follows_retries: bool,
    /// The ids that have yet to be reported, by their positions.
    awaited: BTreeMap<u64, Awaited>,
    /// The client's later changes, until it has sent the last. Their barriers run while the reader waits for signals.
    changes: Option<BoxStream<'static, Result<WaitChanges, ApiError>>>,
    /// The positions whose jobs have to be read.
    unread: VecDeque<u64>,
    signal: Signal,
    signals: mpsc::UnboundedReceiver<u64>,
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

    /// Opens a wait that has no ids until `changes` adds them. They must have passed [`Self::admit_waits`].
    pub(crate) fn stream_waits(
        self: &Arc<Self>,
        caller: &Caller,
        changes: BoxStream<'static, Result<WaitChanges, ApiError>>,
    ) -> Result<WaitReader, ApiError> {
        let mut reader = self.wait_reader(caller, Vec::new(), true)?;
        reader.changes = Some(changes);
        // A message shows that this replica is current, so none may precede a barrier.
        reader.has_sent = true;
        Ok(reader)
    }

    /// Admits added ids like a new request, and catches up with the log. Those over a limit are reported as missing.
    pub(crate) async fn admit_waits(
        &self,
        caller: &Caller,
        added: &mut [(u64, Awaited)],
    ) -> Result<(), ApiError> {
        let client = caller.client();
        let is_within_rate = self.clients.charge(&client, 1, Instant::now()).is_ok();
        for (_, awaited) in added {
            awaited.permit = self.awaited.take(client.clone()).ok();
            if !is_within_rate || awaited.permit.is_none() {
                awaited.job = None;
            }
        }
        self.barrier().await?;
        // The barrier may have brought the revocation of the token.
        self.while_authorized(caller, std::future::ready(Ok(()))).await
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
        let awaited: BTreeMap<_, _> = (0..).zip(awaited).collect();
        Ok(WaitReader {
            api: Arc::clone(self),
            caller: caller.clone(),
            request: self.waiters.new_request(),
            follows_retries,
            unread: awaited.keys().copied().collect(),
            awaited,
            changes: None,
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
        if self.is_at_end() {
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
            if is_first || !batch.is_empty() || self.is_at_end() {
                return Ok(batch);
            }
            if !self.unread.is_empty() {
                tokio::task::yield_now().await;
                continue;
            }
            tokio::select! {
                biased;
                () = stopped(&mut stopping) => return Err(Error::ShuttingDown.into()),
                Some(changes) = OptionFuture::from(self.changes.as_mut().map(StreamExt::next)) => match changes {
                    Some(changes) => self.apply(changes?),
                    None => self.changes = None,
                },
                Some(position) = self.signals.recv() => self.unread.push_back(position),
                () = tokio::time::sleep_until(keepalive_at) => {
                    // A partitioned replica sees no events, and must not claim that the jobs are unfinished.
                    self.api.barrier().await?;
                    return Ok(batch);
                }
            }
        }
    }

    fn is_at_end(&self) -> bool {
        self.awaited.is_empty() && self.changes.is_none()
    }

    fn apply(&mut self, changes: WaitChanges) {
        for (position, awaited) in changes.add {
            self.remove(position);
            self.awaited.insert(position, awaited);
            self.unread.push_back(position);
        }
        for position in changes.remove {
            self.remove(position);
        }
    }

    fn remove(&mut self, position: u64) {
        if let Some(job) = self.awaited.remove(&position).and_then(|awaited| awaited.job) {
            self.api.waiters.unregister(job, Ticket { request: self.request, position });
        }
    }

    /// Reads unread jobs until a message is full, and returns those that have finished.
    async fn read_some(&mut self) -> Result<Vec<Waited>, ApiError> {
        let (mut batch, mut bytes) = (Vec::new(), 0);
        if self.unread.is_empty() {
            return Ok(batch);
        }
        let _slot = self.api.acquire_call_slot(&self.caller).await?;
        let id_at = |at: &u64| self.awaited.get(at)?.job;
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
        position: u64,
        stored: Option<Arc<Job>>,
    ) -> Result<Option<Waited>, ApiError> {
        let (api, ticket) = (&self.api, Ticket { request: self.request, position });
        let Some(awaited) = self.awaited.get_mut(&position) else { return Ok(None) };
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
        let id = std::mem::take(&mut awaited.text);
        self.awaited.remove(&position);
        let job = match job {
            Some(job) => Some(api.view_with_result(&self.caller, job).await?),
            None => None,
        };
        Ok(Some(Waited { id, position, job }))
    }
}

impl Drop for WaitReader {
    fn drop(&mut self) {
        while let Some(&position) = self.awaited.keys().next() {
            self.remove(position);
        }
    }
}

fn full_id(text: &str) -> Option<JobId> {
    parse::uuid(text).filter(|_| text.len() <= ID_BYTES_MAX).map(JobId::from_bytes)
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
