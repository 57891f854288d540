//! Carries a run's output into the log, one batch at a time.

use std::future::Future;
use std::io;
use std::pin::Pin;
use std::sync::Arc;

use stint_core::{Attempt, Command, Epoch, JobId, Line, Refusal, Reply, WorkerId};
use stint_failpoint::failpoint;
use stint_work::{Cluster, Error};

use crate::handover::{Files, format};
use crate::limits::APPEND_RETRY_PAUSE;
use crate::output::Output;
use crate::proc::Mark;

/// The lease under which the lines are appended is not the job's any more.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Lost;

/// Where the lines of one run go.
#[derive(Clone)]
pub(crate) struct Channel {
    pub(crate) cluster: Cluster,
    pub(crate) worker: WorkerId,
    pub(crate) epoch: Epoch,
    pub(crate) mark: Mark,
    /// Whether output is buffered during an outage.
    pub(crate) spools: bool,
}

impl Channel {
    /// That of this attempt of the job.
    pub(crate) fn of(cluster: &Cluster, job: JobId, attempt: &Attempt) -> Self {
        let Attempt { worker, epoch, lease, .. } = *attempt;
        let spools = attempt.traits.disconnect_timeout.is_some();
        Self { cluster: Arc::clone(cluster), worker, epoch, mark: Mark { lease, job }, spools }
    }
}

/// Moves the lines of one run from its output to the log.
pub(crate) struct Pump {
    channel: Channel,
    pub(crate) output: Output,
    /// The number of the first line that the cluster has not confirmed.
    next: u64,
    /// The lines being appended. The answer counts lines, so a retry must send exactly these again.
    batch: Vec<Line>,
    append: Option<Append>,
    is_closed: bool,
}

impl Pump {
    /// Creates a pump whose first line gets the number `first`.
    pub(crate) fn new(channel: Channel, mut output: Output, first: u64) -> Self {
        if channel.spools {
            output.enable_spool();
        }
        Self { channel, output, next: first, batch: Vec::new(), append: None, is_closed: false }
    }

    /// Appends lines until the pump is closed and everything is in the log. Cancel safe.
    pub(crate) async fn run(&mut self) -> Result<(), Lost> {
        loop {
            if self.batch.is_empty() {
                self.batch = self.output.take().unwrap_or_default();
            }
            if self.append.is_none() && !self.batch.is_empty() {
                let (channel, lines) = (self.channel.clone(), self.batch.clone());
                self.append = Some(Box::pin(append_lines(channel, self.next, lines)));
            }
            if self.append.is_none() && self.output.is_over() && self.is_closed {
                return Ok(());
            }
            tokio::select! {
                () = self.output.read(), if !self.output.has_read_all() => {}
                appended = pending(&mut self.append) => {
                    (self.append, self.batch) = (None, Vec::new());
                    match appended? {
                        Some(line_count) => self.next = line_count,
                        None => self.output.discard(),
                    }
                }
            }
        }
    }

    /// Marks the run as finished. `last` becomes its last line.
    pub(crate) fn close(&mut self, last: Option<Line>) {
        self.is_closed = true;
        self.output.close(last);
    }

    /// Saves the pump for the next program.
    pub(crate) fn save(&mut self, files: &mut Files) -> io::Result<format::Pump> {
        // An append that is not polled would keep its share of the connection from other runs.
        self.append = None;
        let batch = self.batch.iter().map(Into::into).collect();
        Ok(format::Pump { next: self.next, batch, output: self.output.save(files)? })
    }

    pub(crate) fn restore(
        channel: Channel,
        saved: format::Pump,
        files: &mut Files,
    ) -> io::Result<Self> {
        let batch = saved.batch.into_iter().map(Into::into).collect();
        Ok(Self { batch, ..Self::new(channel, Output::restore(saved.output, files)?, saved.next) })
    }
}

type Append = Pin<Box<dyn Future<Output = Result<Option<u64>, Lost>> + Send>>;

async fn pending(append: &mut Option<Append>) -> Result<Option<u64>, Lost> {
    match append {
        Some(append) => append.await,
        None => std::future::pending().await,
    }
}

/// Appends lines from number `first` on, and says how many the job has then: `None` if it can have
/// no more. Tries until there is an answer; that lines are sent twice does no harm.
pub(crate) async fn append_lines(
    channel: Channel,
    mut first: u64,
    lines: Vec<Line>,
) -> Result<Option<u64>, Lost> {
    loop {
        let command = Command::AppendLines {
            worker: channel.worker,
            epoch: channel.epoch,
            job: channel.mark.job,
            lease: channel.mark.lease,
            first,
            lines: lines.clone(),
        };
        let proposed = match failpoint!("worker::pump::append") {
            Ok(()) => channel.cluster.propose(command).await,
            Err(why) => Err(Error::Unavailable(why.to_string())),
        };
        match proposed {
            Ok(Ok(Reply::LinesAppended { line_count })) => return Ok(Some(line_count)),
            Ok(Err(Refusal::LineGap { expected, .. })) if expected < first => first = expected,
            Ok(Err(Refusal::TooManyLines { .. })) => return Ok(None),
            Ok(Ok(_) | Err(_)) => return Err(Lost),
            Err(error) => {
                tracing::debug!(job = %channel.mark.job, %error, "lines are not appended yet");
                tokio::time::sleep(APPEND_RETRY_PAUSE).await;
            }
        }
    }
}
