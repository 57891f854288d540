//! Waits for many jobs on one stream, failing over between replicas.

use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use futures_util::Stream;
use stint_proto::v0;
use tonic::Streaming;

use crate::calls::reconnect::Reconnect;
use crate::calls::rpc::rpc;
use crate::calls::wait::is_over;
use crate::client::Client;
use crate::error::{Code, Error};
use crate::limits;
use crate::transport::reason::Reason;
use crate::transport::retry::AttemptError;

impl Client {
    /// Waits for jobs, given by their full ids, and yields the last try of each as soon as its work has finished. If
    /// the replica is too busy for that, it polls.
    ///
    /// ```no_run
    /// # async fn example(client: stint_client::Client, ids: Vec<String>) -> Result<(), stint_client::Error> {
    /// let mut finished = client.wait_jobs(ids);
    /// while let Some(waited) = finished.next().await? {
    ///     println!("{}: {:?}", waited.id, waited.job.map(|job| job.status));
    /// }
    /// # Ok(())
    /// # }
    /// ```
    pub fn wait_jobs(&self, ids: impl IntoIterator<Item = impl Into<String>>) -> FinishedJobs {
        FinishedJobs {
            replicas: Reconnect::new(self),
            missing: ids.into_iter().map(Into::into).collect(),
            ready: VecDeque::new(),
            stream: None,
            pause: limits::POLL_INTERVAL_MIN,
        }
    }
}

/// The jobs of [`Client::wait_jobs`], in the order in which they finish. More than 10,000 are awaited in groups of
/// that size.
#[derive(Debug)]
pub struct FinishedJobs {
    replicas: Reconnect,
    /// The ids that no replica has reported yet.
    missing: BTreeSet<String>,
    ready: VecDeque<v0::WaitedJob>,
    stream: Option<OpenStream>,
    /// The pause after the next round of polling.
    pause: Duration,
}

#[derive(Debug)]
struct OpenStream {
    messages: Box<Streaming<v0::WaitJobsResponse>>,
    /// The number of its ids that it has yet to report.
    left: usize,
}

impl FinishedJobs {
    /// Returns `self`, because retries are always followed.
    #[doc(hidden)]
    #[must_use]
    pub fn following_retries(self) -> Self {
        self
    }

    /// Returns the next finished job, or `None` after the last. Its `job` is `None` if there is no such job. This is
    /// cancellation safe.
    ///
    /// # Errors
    /// [`Error::Unreachable`] if no replica responds within the client's deadline.
    pub async fn next(&mut self) -> Result<Option<v0::WaitedJob>, Error> {
        self.replicas.failover.reset();
        while self.ready.is_empty() && !self.missing.is_empty() {
            if let Err(failure) = self.receive().await {
                self.stream = None;
                self.recover(failure).await?;
            }
        }
        Ok(self.ready.pop_front())
    }

    /// Converts this into a [`Stream`], which ends after the last job or the first error.
    pub fn into_stream(self) -> impl Stream<Item = Result<v0::WaitedJob, Error>> + Send {
        futures_util::stream::try_unfold(self, |mut finished| async {
            Ok(finished.next().await?.map(|waited| (waited, finished)))
        })
    }

    /// Receives one message, or opens a stream if there is none.
    async fn receive(&mut self) -> Result<(), AttemptError> {
        let Some(stream) = &mut self.stream else { return self.open().await };
        let Some(message) = self.replicas.receive(&mut stream.messages).await? else {
            return Err(AttemptError::NoEffect(Reason::transient("the replica ended the stream")));
        };
        stream.left = stream.left.saturating_sub(message.jobs.len());
        if stream.left == 0 {
            self.stream = None;
        }
        for waited in message.jobs {
            self.report(waited);
        }
        Ok(())
    }

    async fn open(&mut self) -> Result<(), AttemptError> {
        let ids: Vec<_> = self.missing.iter().take(limits::WAIT_IDS_MAX).cloned().collect();
        let left = ids.len();
        let request = v0::WaitJobsRequest { ids, follow_retries: true };
        let messages = self.replicas.open(rpc!(WaitsClient.wait_jobs(request))).await?;
        self.stream = Some(OpenStream { messages, left });
        Ok(())
    }

    fn report(&mut self, waited: v0::WaitedJob) {
        if self.missing.remove(&waited.id) {
            self.ready.push_back(waited);
        }
    }

    /// Moves to the next replica, or polls once if this one is too old or too busy for a stream.
    async fn recover(&mut self, failure: AttemptError) -> Result<(), Error> {
        if let AttemptError::Refused(Code::TooManyRequests, _) = &failure {
            self.poll().await?;
            self.replicas = Reconnect::new(&self.replicas.client);
            return Ok(());
        }
        self.replicas.fail_over(failure).await
    }

    /// Reads each missing job once, and pauses if none has finished.
    async fn poll(&mut self) -> Result<(), Error> {
        for id in self.missing.clone() {
            let job = match self.replicas.client.latest_try(&id).await {
                Ok(job) if !is_over(&job) => continue,
                Ok(job) => Some(job),
                Err(Error::Refused { code: Code::NoSuchJob, .. }) => None,
                Err(error) => return Err(error),
            };
            self.report(v0::WaitedJob { id, job });
        }
        if self.ready.is_empty() {
            tokio::time::sleep(self.pause).await;
            self.pause = (self.pause + self.pause / 2).min(limits::POLL_INTERVAL_MAX);
        }
        Ok(())
    }
}
