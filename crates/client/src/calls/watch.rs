//! Streams cluster events, failing over between replicas.

use futures_util::Stream;
use stint_proto::v0;
use tokio::time::{Instant, timeout};
use tonic::Streaming;

use crate::calls::rpc::service;
use crate::client::Client;
use crate::error::{Code, Error};
use crate::limits;
use crate::transport::reason::Reason;
use crate::transport::retry::{AttemptError, Failover};

/// Selects the events to watch. The default is all events from now on.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct WatchRange {
    /// The log index to start at, which may be in the future.
    pub from: Option<u64>,
    /// The kinds of events to include: `jobs`, `workers`, `crons`. Empty means all.
    pub kinds: Vec<String>,
}

impl Client {
    /// Watches the cluster's events. If the replica fails, the watch resumes on another one, so each event
    /// arrives once and in log order. Bookmarks, which report progress, are included.
    ///
    /// ```no_run
    /// # async fn example(client: stint_client::Client) -> Result<(), stint_client::Error> {
    /// use stint_client::WatchRange;
    ///
    /// let kinds = vec!["jobs".to_owned()];
    /// let mut watch = client.watch(WatchRange { kinds, ..Default::default() });
    /// loop {
    ///     let event = watch.next().await?;
    ///     println!("{} {} {}", event.index, event.kind, event.name);
    ///     // Save `event.next` to resume from here later.
    /// }
    /// # }
    /// ```
    pub fn watch(&self, range: WatchRange) -> Watch {
        Watch {
            failover: self.failover(),
            client: self.clone(),
            range,
            is_all: false,
            seen: None,
            stream: None,
            opened_at: None,
            has_progressed: false,
            compacted: Vec::new(),
        }
    }
}

/// An endless stream of cluster events.
#[derive(Debug)]
pub struct Watch {
    client: Client,
    /// The events that have not been received yet.
    range: WatchRange,
    /// Whether to include events of named crons.
    is_all: bool,
    /// The index and number of the last event. Its log entry may have further events.
    seen: Option<(u64, u32)>,
    stream: Option<Box<Streaming<v0::WatchResponse>>>,
    failover: Failover,
    /// When the current stream was opened.
    opened_at: Option<Instant>,
    /// Whether the current stream has delivered a message.
    has_progressed: bool,
    /// The replicas that no longer have the next event, with their errors.
    compacted: Vec<(String, Error)>,
}

impl Watch {
    /// Also includes the events of named crons.
    #[must_use]
    pub fn with_all_crons(self) -> Self {
        Self { is_all: true, ..self }
    }

    /// Returns the next event or bookmark. This is cancellation safe.
    ///
    /// # Errors
    /// [`Code::Compacted`](crate::Code::Compacted) if no reachable replica still has the next event. In that
    /// case, list the current jobs and workers, then watch from the index in the error or from now.
    /// [`Error::Unreachable`] if no replica responds within the client's deadline.
    pub async fn next(&mut self) -> Result<v0::WatchResponse, Error> {
        loop {
            let Some(stream) = &mut self.stream else {
                self.open().await?;
                continue;
            };
            match timeout(limits::WATCH_IDLE_TIMEOUT, stream.message()).await {
                Ok(Ok(Some(message))) => {
                    if let Some(message) = self.take(message) {
                        return Ok(message);
                    }
                }
                Ok(Ok(None)) => {
                    let reason = Reason::transient("the replica ended the stream");
                    self.fail_over(AttemptError::NoEffect(reason)).await?;
                }
                Ok(Err(status)) => self.fail_over(AttemptError::of(&status)).await?,
                Err(_) => self.fail_over(AttemptError::timeout(limits::WATCH_IDLE_TIMEOUT)).await?,
            }
        }
    }

    /// Returns the index from which a new watch would resume. All earlier events have been delivered.
    pub fn next_index(&self) -> Option<u64> {
        self.range.from
    }

    /// Converts this into a [`Stream`] of events and bookmarks, which ends after the first error.
    pub fn into_stream(self) -> impl Stream<Item = Result<v0::WatchResponse, Error>> + Send {
        futures_util::stream::try_unfold(self, |mut watch| async {
            let message = watch.next().await?;
            Ok(Some((message, watch)))
        })
    }

    async fn open(&mut self) -> Result<(), Error> {
        let (WatchRange { from, kinds }, all) = (self.range.clone(), self.is_all);
        let channel = self.client.channel(self.failover.endpoint(self.client.endpoints()));
        let attempt_timeout = self.failover.attempt_timeout(limits::ATTEMPT_TIMEOUT);
        let mut events = service!(EventsClient, channel);
        match timeout(
            attempt_timeout,
            events.watch(v0::WatchRequest { from, kinds, all, from_index: None }),
        )
        .await
        {
            Ok(Ok(response)) => {
                self.failover.record_response(self.client.endpoints());
                self.opened_at = Some(Instant::now());
                self.has_progressed = false;
                self.stream = Some(Box::new(response.into_inner()));
                Ok(())
            }
            Ok(Err(status)) => self.fail_over(AttemptError::of(&status)).await,
            Err(_) => self.fail_over(AttemptError::timeout(attempt_timeout)).await,
        }
    }

    /// Advances the range past a message, or returns `None` for a duplicate.
    fn take(&mut self, message: v0::WatchResponse) -> Option<v0::WatchResponse> {
        let is_known = self.range.from.is_some_and(|from| message.next < from);
        let is_bookmark = message.kind == "bookmark";
        let position = Some((message.index, message.number));
        if is_known || !is_bookmark && position <= self.seen {
            return None;
        }
        self.has_progressed = true;
        self.compacted.clear();
        self.range.from = Some(message.next);
        if !is_bookmark {
            self.seen = position;
        }
        Some(message)
    }

    /// Closes the stream so that it reopens on the next replica. A refusal is returned instead.
    async fn fail_over(&mut self, failure: AttemptError) -> Result<(), Error> {
        self.stream = None;
        // Reset the deadline only if the stream worked for a while, so that one that always fails is not
        // retried forever.
        let opened_at = self.opened_at.take();
        let has_lasted = opened_at.is_some_and(|at| at.elapsed() > limits::BACKOFF_MAX);
        if has_lasted || opened_at.is_some() && self.has_progressed {
            self.failover.reset();
        }
        match failure {
            AttemptError::Refused(code, message) => {
                let endpoint = self.failover.endpoint(self.client.endpoints()).url.clone();
                let is_compacted = code == Code::Compacted;
                let reason = Reason::transient(&*message);
                let refused = Error::Refused { code, message, endpoint, is_repetition: false };
                if !is_compacted {
                    return Err(refused);
                }
                self.try_other_replicas(refused, reason).await
            }
            AttemptError::NoEffect(reason) | AttemptError::Unknown(reason) => {
                let outcome = self.failover.advance(self.client.endpoints(), reason).await;
                outcome.map_err(|error| self.compacted.pop().map_or(error, |(_, refused)| refused))
            }
        }
    }

    /// Tries the other replicas before reporting compaction. One that restarted or received a snapshot
    /// retains fewer events than the others.
    async fn try_other_replicas(&mut self, refused: Error, reason: Reason) -> Result<(), Error> {
        let endpoint = self.failover.endpoint(self.client.endpoints()).url.clone();
        self.compacted.retain(|(known, _)| *known != endpoint);
        self.compacted.push((endpoint, refused));
        let is_left = self.compacted.len() < self.client.endpoints().len();
        if is_left && self.failover.advance(self.client.endpoints(), reason).await.is_ok() {
            return Ok(());
        }
        Err(self.compacted.pop().map(|(_, refused)| refused).expect("an error was just pushed"))
    }
}
