//! Streams cluster events, failing over between replicas.

use futures_util::Stream;
use stint_proto::v0;
use tonic::Streaming;

use crate::calls::reconnect::Reconnect;
use crate::calls::rpc::rpc;
use crate::client::Client;
use crate::error::{Code, Error};
use crate::transport::reason::Reason;
use crate::transport::retry::AttemptError;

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
            replicas: Reconnect::new(self),
            range,
            is_all: false,
            actions: Vec::new(),
            seen: None,
            stream: None,
            compacted: Vec::new(),
        }
    }
}

/// An endless stream of cluster events.
#[derive(Debug)]
pub struct Watch {
    replicas: Reconnect,
    /// The events that have not been received yet.
    range: WatchRange,
    /// Whether to include events of named crons.
    is_all: bool,
    actions: Vec<String>,
    /// The index and number of the last event. Its log entry may have further events.
    seen: Option<(u64, u32)>,
    stream: Option<Box<Streaming<v0::WatchResponse>>>,
    /// The replicas that no longer have the next event, with their errors.
    compacted: Vec<(String, Error)>,
}

impl Watch {
    /// Also includes the events of named crons.
    #[must_use]
    pub fn with_all_crons(self) -> Self {
        Self { is_all: true, ..self }
    }

    /// Selects the events of these actions' jobs, crons and queues.
    #[must_use]
    pub fn of_actions(self, actions: Vec<String>) -> Self {
        Self { actions, ..self }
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
            match self.replicas.receive(stream).await {
                Ok(Some(message)) => {
                    if let Some(message) = self.take(message) {
                        return Ok(message);
                    }
                }
                Ok(None) => {
                    let reason = Reason::transient("the replica ended the stream");
                    self.fail_over(AttemptError::NoEffect(reason)).await?;
                }
                Err(failure) => self.fail_over(failure).await?,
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
        let request =
            v0::WatchRequest { from, kinds, all, from_index: None, actions: self.actions.clone() };
        match self.replicas.open(rpc!(EventsClient.watch(request))).await {
            Ok(stream) => self.stream = Some(stream),
            Err(failure) => self.fail_over(failure).await?,
        }
        Ok(())
    }

    /// Advances the range past a message, or returns `None` for a duplicate.
    fn take(&mut self, message: v0::WatchResponse) -> Option<v0::WatchResponse> {
        let is_known = self.range.from.is_some_and(|from| message.next < from);
        let is_bookmark = message.kind == "bookmark";
        let position = Some((message.index, message.number));
        if message.kind.is_empty() || is_known || !is_bookmark && position <= self.seen {
            return None;
        }
        self.replicas.has_progressed = true;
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
        match self.replicas.fail_over(failure).await {
            Err(refused @ Error::Refused { code: Code::Compacted, .. }) => {
                self.try_other_replicas(refused).await
            }
            Err(error @ Error::Unreachable { .. }) => {
                Err(self.compacted.pop().map_or(error, |(_, refused)| refused))
            }
            outcome => outcome,
        }
    }

    /// Tries the other replicas before reporting compaction. One that restarted or received a snapshot
    /// retains fewer events than the others.
    async fn try_other_replicas(&mut self, refused: Error) -> Result<(), Error> {
        let endpoint = refused.endpoint().unwrap_or_default().to_owned();
        let failure = AttemptError::NoEffect(Reason::transient(refused.to_string()));
        self.compacted.retain(|(known, _)| *known != endpoint);
        self.compacted.push((endpoint, refused));
        let is_left = self.compacted.len() < self.replicas.client.endpoints().len();
        if is_left && self.replicas.fail_over(failure).await.is_ok() {
            return Ok(());
        }
        Err(self.compacted.pop().map(|(_, refused)| refused).expect("an error was just pushed"))
    }
}
