//! Streams a job's output, failing over between replicas.

use std::collections::VecDeque;

use futures_util::Stream;
use stint_proto::v0;
use tonic::Streaming;

use crate::calls::reconnect::Reconnect;
use crate::calls::rpc::rpc;
use crate::calls::wait::is_over;
use crate::client::Client;
use crate::error::{Code, Error};
use crate::transport::reason::Reason;
use crate::transport::retry::AttemptError;

/// Selects lines of a job's output. The default is all lines written so far.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct LogRange {
    /// Whether to keep streaming until the job and its retries have finished. Their line numbers continue the job's.
    pub follow: bool,
    /// The first line, counting from 0.
    pub offset: u64,
    /// The maximum number of lines. 0 means all.
    pub limit: u64,
}

impl Client {
    /// Streams a job's output. If the replica fails, the stream resumes on another one, so each line arrives
    /// once and in order.
    ///
    /// ```no_run
    /// # async fn example(client: stint_client::Client) -> Result<(), stint_client::Error> {
    /// use stint_client::LogRange;
    ///
    /// let range = LogRange { follow: true, ..Default::default() };
    /// let mut logs = client.job_logs("1fcf4c0f-ff3b-471a-8839-5dcb631b2f7b", range);
    /// while let Some(line) = logs.next().await? {
    ///     println!("{} {}", line.line_num, line.data);
    /// }
    /// # Ok(())
    /// # }
    /// ```
    pub fn job_logs(&self, id: &str, range: LogRange) -> Logs {
        Logs {
            replicas: Reconnect::new(self),
            id: id.to_owned(),
            range,
            timestamps: false,
            state: State::Closed,
            ready: VecDeque::new(),
        }
    }
}

/// A stream of a job's output lines.
#[derive(Debug)]
pub struct Logs {
    replicas: Reconnect,
    id: String,
    /// The lines that have not been received yet.
    range: LogRange,
    timestamps: bool,
    state: State,
    ready: VecDeque<v0::LogLine>,
}

#[derive(Debug)]
enum State {
    /// The stream needs to be opened or reopened.
    Closed,
    Open(Box<Streaming<v0::GetJobLogsResponse>>),
    /// All lines have been received.
    Ended,
}

impl Logs {
    /// Sets whether each line has the time at which the cluster received it.
    #[must_use]
    pub fn timestamps(self, timestamps: bool) -> Self {
        Self { timestamps, ..self }
    }

    /// Returns the next line, or `None` after the last one. This is cancellation safe.
    ///
    /// # Errors
    /// [`Code::NoSuchJob`] if the job does not exist, and [`Error::Unreachable`] if no replica sends anything
    /// within the client's deadline.
    pub async fn next(&mut self) -> Result<Option<v0::LogLine>, Error> {
        loop {
            if let Some(line) = self.ready.pop_front() {
                return Ok(Some(line));
            }
            match &mut self.state {
                State::Ended => return Ok(None),
                State::Closed => self.open().await?,
                State::Open(stream) => {
                    let received = self.replicas.receive(stream).await;
                    self.take(received).await?;
                }
            }
        }
    }

    /// Takes the lines that have already arrived, for a caller that writes many at once.
    pub fn take_received(&mut self) -> impl Iterator<Item = v0::LogLine> {
        self.ready.drain(..)
    }

    /// Converts this into a [`Stream`], which ends after the first error.
    pub fn into_stream(self) -> impl Stream<Item = Result<v0::LogLine, Error>> + Send {
        futures_util::stream::try_unfold(self, |mut logs| async {
            let line = logs.next().await?;
            Ok(line.map(|line| (line, logs)))
        })
    }

    async fn open(&mut self) -> Result<(), Error> {
        let LogRange { follow: stream, offset, limit } = self.range;
        let request = v0::GetJobLogsRequest {
            id: self.id.clone(),
            stream,
            offset,
            limit,
            timestamps: self.timestamps,
            follow_retries: stream,
        };
        match self.replicas.open(rpc!(JobsClient.get_job_logs(request))).await {
            Ok(stream) => self.state = State::Open(stream),
            Err(failure) => self.fail_over(failure).await?,
        }
        Ok(())
    }

    /// Handles one result from the stream: lines, its end, or an error.
    async fn take(
        &mut self,
        received: Result<Option<v0::GetJobLogsResponse>, AttemptError>,
    ) -> Result<(), Error> {
        match received {
            Ok(Some(message)) => {
                for line in message.lines {
                    self.take_line(line);
                }
                Ok(())
            }
            Ok(None) if self.range.follow => self.handle_end().await,
            Ok(None) => {
                self.state = State::Ended;
                Ok(())
            }
            Err(failure) => self.fail_over(failure).await,
        }
    }

    /// Buffers a line unless it is a duplicate, and advances the range.
    fn take_line(&mut self, line: v0::LogLine) {
        if line.line_num < self.range.offset || matches!(self.state, State::Ended) {
            return;
        }
        self.range.offset = line.line_num.saturating_add(1);
        self.replicas.has_progressed = true;
        self.ready.push_back(line);
        if self.range.limit > 0 {
            self.range.limit -= 1;
            if self.range.limit == 0 {
                self.state = State::Ended;
            }
        }
    }

    /// Handles the end of a followed stream. If the job is unfinished, the replica has stopped, so fail over.
    async fn handle_end(&mut self) -> Result<(), Error> {
        let Some(job) = self.job().await? else {
            self.state = State::Ended;
            return Ok(());
        };
        // Do not keep retrying for lines that no replica has.
        let is_complete = job.line_count <= self.range.offset || !self.replicas.has_progressed;
        if is_over(&job) && is_complete {
            self.state = State::Ended;
            return Ok(());
        }
        let reason = Reason::transient("the output stream ended before the job finished");
        self.fail_over(AttemptError::NoEffect(reason)).await
    }

    /// Returns the job, or `None` if it no longer exists.
    async fn job(&self) -> Result<Option<v0::Job>, Error> {
        match self.replicas.client.get_job(&self.id).await {
            Ok(job) => Ok(Some(job)),
            Err(error) if error.code() == Some(&Code::NoSuchJob) => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Closes the stream so that it reopens on the next replica. A refusal is returned instead.
    async fn fail_over(&mut self, failure: AttemptError) -> Result<(), Error> {
        let is_refused = matches!(failure, AttemptError::Refused(..));
        self.state = if is_refused { State::Ended } else { State::Closed };
        self.replicas.fail_over(failure).await
    }
}
