//! Carries a run's output into the log.
//!
//! A job finishes only after its output is in the log, or in the entry that has its last lines. In an outage that
//! adds no delay, since the result cannot be committed either. With a full disk the cluster refuses output but accepts
//! the result, so a finished run then drops all but its last lines.

use std::io;
use std::sync::Arc;

use stint_core::{
    Attempt, Command, Epoch, JobId, Line, LineBatch, NewLines, Refusal, Reply, Stream, WorkerId,
};
use stint_failpoint::failpoint;
use stint_worker_api::{Cluster, Error};
use tokio::time::Instant;

use crate::handover::{Files, format};
use crate::host::proc::RunId;
use crate::host::wait::sleep_until;
use crate::limits::{
    APPEND_RETRY_PAUSE, BATCH_DELAY, FULL_DISK_GRACE, FULL_DISK_TAIL_BYTES, LAST_LINES_BYTES_MAX,
    LINE_OVERHEAD_BYTES,
};
use crate::output::error_line::ErrorLine;
use crate::output::progress::{ProgressPacer, Reporter};
use crate::output::shares::OutputShare;
use crate::output::window::{Appended, Window};
use crate::output::{Output, batch_len};

/// The run has lost its lease.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct LeaseLost;

/// The destination of one run's output.
#[derive(Clone)]
pub(crate) struct OutputSink {
    pub(crate) cluster: Cluster,
    pub(crate) worker: WorkerId,
    pub(crate) epoch: Epoch,
    pub(crate) run_id: RunId,
    /// Whether output is buffered during an outage.
    pub(crate) spools: bool,
    pub(crate) share: OutputShare,
}

impl OutputSink {
    /// Returns the sink for an attempt of a job.
    pub(crate) fn of(cluster: &Cluster, job: JobId, attempt: &Attempt) -> Self {
        let Attempt { worker, epoch, lease, .. } = *attempt;
        let spools = attempt.traits.disconnect_timeout.is_some();
        Self {
            cluster: Arc::clone(cluster),
            worker,
            epoch,
            run_id: RunId { lease, job },
            spools,
            share: OutputShare::default(),
        }
    }
}

/// Moves the lines of one run from its output to the log.
pub(crate) struct Pump {
    sink: OutputSink,
    pub(crate) output: Output,
    window: Window,
    /// When to send the waiting lines even if they do not fill a batch.
    send_at: Option<Instant>,
    /// The lines that the caller must report with the result, once [`Self::run`] has returned.
    pub(crate) last_lines: Option<NewLines>,
    pub(crate) error_line: ErrorLine,
    is_closed: bool,
    /// When a full disk first refused the current batch.
    full_since: Option<Instant>,
    /// Whether the window has the truncated tail of the output, which is sent only once.
    is_tail: bool,
    reporter: Reporter,
}

impl Pump {
    /// Creates a pump whose first line gets the number `first`.
    pub(crate) fn new(sink: OutputSink, mut output: Output, first: u64) -> Self {
        if sink.spools {
            output.enable_spool();
        }
        Self {
            sink,
            output,
            window: Window::new(first),
            send_at: None,
            last_lines: None,
            error_line: ErrorLine::default(),
            is_closed: false,
            full_since: None,
            is_tail: false,
            reporter: Reporter::default(),
        }
    }

    pub(crate) fn sink(&self) -> &OutputSink {
        &self.sink
    }

    /// Shares the rate limit for progress reports with the worker's other runs.
    pub(crate) fn paced_by(mut self, pacer: &Arc<ProgressPacer>) -> Self {
        self.reporter.pacer = Arc::clone(pacer);
        self
    }

    /// Appends lines until the pump is closed and all but `last_lines` are in the log. Cancel safe.
    pub(crate) async fn run(&mut self) -> Result<(), LeaseLost> {
        loop {
            while self.is_batch_due()
                && let Some(lines) = self.output.take()
            {
                self.add(lines);
                // A job that never stops printing must not occupy this thread with compression.
                if !self.window.is_empty() {
                    tokio::task::yield_now().await;
                }
            }
            self.window.send(|first, lines| Box::pin(append(self.sink.clone(), first, lines)));
            if let Some(spool) = &mut self.output.spool {
                spool.in_flight_bytes = self.window.text_bytes_max();
            }
            if let Some(progress) = self.output.progress.take() {
                self.reporter.replace(progress);
            }
            let has_ended = self.has_ended();
            let is_reporting = !self.reporter.is_idle();
            if has_ended && self.window.is_empty() && self.output.is_drained() && !is_reporting {
                return Ok(());
            }
            tokio::select! {
                () = self.output.read(), if !self.output.has_read_all() => {}
                () = self.reporter.step(&self.sink, has_ended), if is_reporting => {}
                () = sleep_until(self.send_at), if self.window.is_empty() => {}
                appended = self.window.advance() => self.on_appended(appended)?,
            }
        }
    }

    fn has_ended(&self) -> bool {
        self.is_closed && self.output.has_read_all()
    }

    /// Returns whether to take a batch now. Only a full one is sent while another is in flight.
    fn is_batch_due(&mut self) -> bool {
        if self.output.waiting.is_empty() {
            self.send_at = None;
            return false;
        }
        let (now, is_full) = (Instant::now(), !self.output.has_space());
        let is_late = *self.send_at.get_or_insert(now + BATCH_DELAY) <= now;
        if self.window.is_empty() {
            is_full || is_late || self.has_ended()
        } else {
            is_full && self.window.reserve(&self.sink.share)
        }
    }

    /// Adds a batch to the window, or keeps it for the result.
    pub(crate) fn add(&mut self, lines: Vec<Line>) {
        self.send_at = None;
        self.error_line.observe(&lines);
        let encoded = self.sink.cluster.compress(&lines);
        let is_last = self.is_closed && self.output.is_drained() && self.window.is_empty();
        if is_last && encoded.encoded_bytes() <= LAST_LINES_BYTES_MAX {
            self.last_lines = Some(NewLines { first: self.window.next, lines: encoded });
        } else {
            self.window.push(lines, encoded);
        }
    }

    fn on_appended(&mut self, appended: Appended) -> Result<(), LeaseLost> {
        match appended {
            Appended::LineCount(_) => {
                self.full_since = None;
                if let Some(spool) = &mut self.output.spool {
                    spool.confirmed();
                }
            }
            Appended::Expected(_) | Appended::Unknown => {}
            Appended::TooManyLines => {
                self.window.clear();
                self.output.discard();
            }
            Appended::DiskFull if self.is_tail => self.window.clear(),
            Appended::DiskFull => {
                // A job that blocks on its pipes would never end.
                self.output.enable_spool();
                self.shorten_if_stuck();
            }
            Appended::LeaseLost => return Err(LeaseLost),
        }
        Ok(())
    }

    /// Replaces all remaining output with its tail if the run has finished and the disk stays full.
    fn shorten_if_stuck(&mut self) {
        if self.full_since.get_or_insert_with(Instant::now).elapsed() >= FULL_DISK_GRACE
            && self.has_ended()
        {
            let rest = std::iter::from_fn(|| self.output.take()).flatten();
            let lines =
                tail(self.sink.run_id.job, self.window.lines().cloned().chain(rest).collect());
            self.window.clear();
            self.window.push(lines.clone(), lines.into());
            self.is_tail = true;
        }
    }

    /// Marks the run as finished. `last` becomes its last line.
    pub(crate) fn close(&mut self, last: Option<Line>) {
        self.is_closed = true;
        self.output.close(last);
    }

    /// Saves the pump for the upgraded executable.
    pub(crate) fn save(&mut self, files: &mut Files) -> io::Result<format::Pump> {
        // An append that is no longer polled would hold connection capacity that other runs need.
        self.window.cancel();
        self.reporter.cancel();
        let batch = self.window.lines().map(Into::into).collect();
        Ok(format::Pump { next: self.window.next, batch, output: self.output.save(files)? })
    }

    pub(crate) fn restore(
        sink: OutputSink,
        saved: format::Pump,
        files: &mut Files,
    ) -> io::Result<Self> {
        let mut pump = Self::new(sink, Output::restore(saved.output, files)?, saved.next);
        let mut lines: Vec<Line> = saved.batch.into_iter().map(Into::into).collect();
        while !lines.is_empty() {
            let count = batch_len(lines.iter());
            pump.add(lines.drain(..count).collect());
        }
        Ok(pump)
    }
}

/// Appends lines from number `first` on, or only their tail if the disk stays full. Returns the job's new line
/// count, or `None` if nothing was appended.
pub(crate) async fn append_lines(
    sink: OutputSink,
    mut first: u64,
    mut lines: Vec<Line>,
) -> Result<Option<u64>, LeaseLost> {
    let (mut full_since, mut is_tail) = (None, false);
    // The log can skip lines that it already has only if they are not compressed.
    let mut compressed = Some(sink.cluster.compress(&lines));
    loop {
        let batch = compressed.take().unwrap_or_else(|| lines.clone().into());
        match append(sink.clone(), first, batch).await {
            Appended::LineCount(count) => return Ok(Some(count)),
            Appended::Expected(expected) => first = first.min(expected),
            Appended::Unknown => {}
            Appended::LeaseLost => return Err(LeaseLost),
            Appended::DiskFull if !is_tail => {
                if full_since.get_or_insert_with(Instant::now).elapsed() >= FULL_DISK_GRACE {
                    (lines, is_tail) = (tail(sink.run_id.job, lines), true);
                }
            }
            Appended::DiskFull | Appended::TooManyLines => return Ok(None),
        }
    }
}

/// Returns the last lines, which usually say why a job failed, and a note. Replicas accept a short batch that ends
/// with a note even on a full disk.
fn tail(job: JobId, mut lines: Vec<Line>) -> Vec<Line> {
    let mut bytes = 0;
    let last_dropped = lines.iter().rposition(|line| {
        bytes += line.text.len() + LINE_OVERHEAD_BYTES;
        bytes > FULL_DISK_TAIL_BYTES
    });
    let text = if let Some(last_dropped) = last_dropped {
        tracing::warn!(%job, "dropped output of a finished run because the leader's disk is full");
        lines.drain(..=last_dropped);
        "the cluster's disks are full: output before these last lines was dropped"
    } else {
        "the cluster's disks are full: this output was delayed"
    };
    lines.push(Line { stream: Stream::Note, text: text.to_owned() });
    lines
}

/// Proposes the lines once, and pauses after an error. The command is idempotent.
async fn append(sink: OutputSink, first: u64, lines: LineBatch) -> Appended {
    let OutputSink { worker, epoch, run_id: RunId { job, lease }, .. } = sink;
    let proposed = match failpoint!("worker::pump::append") {
        Ok(()) => {
            let _permit = sink.share.admit(&lines).await;
            sink.cluster
                .propose(Command::AppendLines { worker, epoch, job, lease, first, lines })
                .await
        }
        Err(why) => Err(Error::Unavailable(why.to_string())),
    };
    match proposed {
        Ok(Ok(Reply::LinesAppended { line_count })) => Appended::LineCount(line_count),
        Ok(Err(Refusal::LineGap { expected, .. })) => Appended::Expected(expected),
        Ok(Err(Refusal::TooManyLines { .. })) => Appended::TooManyLines,
        Ok(Ok(_) | Err(_)) => Appended::LeaseLost,
        Err(error) => {
            tracing::debug!(%job, %error, "cannot append output; retrying");
            tokio::time::sleep(APPEND_RETRY_PAUSE).await;
            if matches!(error, Error::DiskFull(_)) { Appended::DiskFull } else { Appended::Unknown }
        }
    }
}
