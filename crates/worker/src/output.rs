//! Reads a process's stdout and stderr, and turns them into bounded batches of escaped lines.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use stint_core::{Line, Progress, Stream};
use stint_declare::OutputLimits;
use tokio::net::unix::pipe;
use tokio::time::Instant;

use crate::handover::format::{Allowance, HeldBytes};
use crate::host::wait::sleep_until;
use crate::limits::{
    BATCH_BYTES_MAX, BATCH_LINES_MAX, LINE_OVERHEAD_BYTES, PARTIAL_LINE_DELAY,
    PARTIAL_LINE_DELAY_MAX, PIPE_BYTES_MAX, READ_BYTES,
};

mod allowance;
pub(crate) mod error_line;
mod escape;
pub(crate) mod fed;
pub(crate) mod mask;
pub(crate) mod pipes;
pub(crate) mod progress;
pub(crate) mod pump;
pub(crate) mod sanitize;
mod saved;
pub(crate) mod shares;
mod splitter;
mod spool;
mod window;

use allowance::Decision;
use mask::Mask;
pub(crate) use pipes::Pipes;
use splitter::Splitter;
use spool::{Spool, Step};

/// Splits a complete buffer into stdout lines.
pub(crate) fn lines_of(bytes: &[u8], line_bytes_max: usize) -> Vec<Line> {
    let mut splitter = Splitter::new(Stream::Out, line_bytes_max);
    let mut lines = Vec::new();
    splitter.push(bytes, &mut lines);
    lines.extend(splitter.finish());
    lines
}

/// Returns how many of these lines fit into one batch. The first always does.
fn batch_len<'a>(lines: impl Iterator<Item = &'a Line>) -> usize {
    let mut bytes = 0;
    let fits = |(index, line): &(usize, &Line)| {
        bytes += line.text.len();
        *index == 0 || bytes <= BATCH_BYTES_MAX
    };
    lines.take(BATCH_LINES_MAX).enumerate().take_while(fits).count()
}

/// The output that has been read from a run's pipes but not yet sent to the log.
///
/// It reads at most one batch ahead, so full pipes slow down a process that writes faster than the cluster
/// accepts. A spool relaxes that during an outage.
#[derive(Debug, Default)]
pub(crate) struct Output {
    sources: [Option<StreamReader>; 2],
    is_stderr_next: bool,
    allowance: Allowance,
    waiting: VecDeque<Line>,
    waiting_bytes: usize,
    /// The note to append after all of the run's own output.
    last: Option<Line>,
    spool: Option<Spool>,
    activity: Arc<Activity>,
    mask: Mask,
    /// The last progress line that has not been taken.
    progress: Option<Progress>,
}

/// Tracks whether a run is still writing output.
#[derive(Debug, Default)]
pub(crate) struct Activity {
    reads: AtomicU64,
    /// The buffer is full, so it is unknown whether the run has more to write.
    is_buffer_full: AtomicBool,
}

impl Activity {
    /// Returns whether nothing was read since the last call, although the buffer had space.
    pub(crate) fn is_quiet(&self, before: &mut u64) -> bool {
        let reads = self.reads.load(Ordering::Relaxed);
        std::mem::replace(before, reads) == reads && !self.is_buffer_full.load(Ordering::Relaxed)
    }
}

#[derive(Debug)]
struct StreamReader {
    pipe: Pipe,
    buffer: Vec<u8>,
    held: HeldBytes,
    splitter: Splitter,
    /// When to flush the unterminated line as a piece.
    piece_at: Option<Instant>,
}

#[derive(Debug)]
enum Pipe {
    Open(Arc<pipe::Receiver>),
    // The run has ended, so only the bytes already in the pipe are read.
    Closing { end: Arc<pipe::Receiver>, bytes_left: usize },
}

impl Output {
    /// Creates a reader of `pipes` for a job that already has `line_count` lines.
    pub(crate) fn new(pipes: Pipes, limits: OutputLimits, line_count: u64) -> Self {
        Self {
            sources: [
                Some(StreamReader::new(pipes.out, Stream::Out, limits)),
                pipes.err.map(|err| StreamReader::new(err, Stream::Err, limits)),
            ],
            allowance: Allowance::new(limits, line_count),
            ..Self::default()
        }
    }

    /// Masks these secrets in everything that is read.
    pub(crate) fn masked(self, mask: Mask) -> Self {
        Self { mask, ..self }
    }

    pub(crate) fn mask(&self) -> &Mask {
        &self.mask
    }

    /// Returns the pipes, unless stdout has ended.
    pub(crate) fn pipes(&self) -> Option<Pipes> {
        let [out, err] = self.sources.each_ref().map(|it| Some(Arc::clone(it.as_ref()?.end())));
        Some(Pipes { out: out?, err })
    }

    /// Keeps reading while the cluster accepts no output, so that the job is not blocked.
    pub(crate) fn enable_spool(&mut self) {
        self.spool.get_or_insert_with(Spool::new);
    }

    /// Returns a handle for checking whether the run is still writing.
    pub(crate) fn activity(&self) -> Arc<Activity> {
        Arc::clone(&self.activity)
    }

    /// Reads more output, or the end of a stream. Waits forever if the buffer is full and there is no spool.
    /// Cancel safe.
    pub(crate) async fn read(&mut self) {
        self.wait_for_space().await;
        let [out, err] = &mut self.sources;
        let piece_at = [&*out, &*err].into_iter().flatten().filter_map(|source| source.piece_at);
        let piece_at = piece_at.min();
        // Prefer stdout, which was usually written first. After a full read, switch, so that one stream
        // cannot starve the other.
        let (first, second) = if self.is_stderr_next { (err, out) } else { (out, err) };
        let (source, count_read) = tokio::select! {
            biased;
            count_read = StreamReader::read(first) => (first, count_read),
            count_read = StreamReader::read(second) => (second, count_read),
            () = sleep_until(piece_at) => return self.take_pieces(Instant::now()),
        };
        self.is_stderr_next = count_read == Some(READ_BYTES) && !self.is_stderr_next;
        self.activity.reads.fetch_add(1, Ordering::Relaxed);
        let mut lines = Vec::new();
        match (source.as_mut(), count_read) {
            // The output limit is reached, so skip the splitting.
            (Some(_), Some(1..)) if self.allowance.is_exhausted => {}
            (Some(source), Some(count @ 1..)) => source.split(count, &self.mask, &mut lines),
            (_, Some(0) | None) | (None, Some(_)) => {
                lines = source.take().map_or_default(|source| source.finish(&self.mask));
            }
        }
        for line in lines {
            self.accept(line);
        }
        self.append_final_note();
    }

    /// Takes the next lines, as many as fit into one log entry, or `None` if there are none yet.
    pub(crate) fn take(&mut self) -> Option<Vec<Line>> {
        let memory = self.memory();
        let mut batch = Vec::from_iter(self.spool.as_mut().and_then(|spool| spool.taken(memory)));
        let count = batch_len(batch.iter().chain(&self.waiting)) - batch.len();
        for line in self.waiting.drain(..count) {
            self.waiting_bytes = self.waiting_bytes.saturating_sub(line.text.len());
            batch.push(line);
        }
        (!batch.is_empty()).then_some(batch)
    }

    /// Returns whether all output has been read and taken.
    pub(crate) fn is_drained(&self) -> bool {
        self.has_read_all() && self.waiting.is_empty()
    }

    /// Returns whether both streams have ended.
    pub(crate) fn has_read_all(&self) -> bool {
        self.sources.iter().all(Option::is_none)
    }

    /// Reads only what the pipes hold now, since an escaped process could keep them open forever. `last` is
    /// appended after that.
    pub(crate) fn close(&mut self, last: Option<Line>) {
        let is_empty =
            pipes::are_empty(self.sources.iter().flatten().map(|source| &**source.end()));
        for source in self.sources.iter_mut().flatten() {
            if let Pipe::Open(end) = &source.pipe {
                let bytes_left = if is_empty { 0 } else { PIPE_BYTES_MAX };
                source.pipe = Pipe::Closing { end: Arc::clone(end), bytes_left };
            }
        }
        self.last = last;
        self.append_final_note();
    }

    /// Discards buffered and future output. The pipes are still drained.
    pub(crate) fn discard(&mut self) {
        self.allowance = Allowance::none();
        self.last = None;
        self.waiting.clear();
        self.waiting_bytes = 0;
    }

    async fn wait_for_space(&mut self) {
        while !self.has_space() {
            let memory = self.memory();
            let until = match self.spool.as_mut().map(|spool| spool.step(memory)) {
                Some(Step::Read) => break,
                Some(Step::DropOldest) => {
                    let bytes = self.waiting.pop_front().map_or(0, |line| line.text.len());
                    self.waiting_bytes = self.waiting_bytes.saturating_sub(bytes);
                    continue;
                }
                Some(Step::WaitUntil(at)) => Some(at),
                None => None,
            };
            self.activity.is_buffer_full.store(true, Ordering::Relaxed);
            sleep_until(until).await;
        }
        self.activity.is_buffer_full.store(false, Ordering::Relaxed);
    }

    /// Returns the bytes of memory that the waiting lines take.
    fn memory(&self) -> usize {
        self.waiting_bytes + self.waiting.len() * LINE_OVERHEAD_BYTES
    }

    fn has_space(&self) -> bool {
        self.waiting.len() < BATCH_LINES_MAX && self.waiting_bytes < BATCH_BYTES_MAX
    }

    fn take_pieces(&mut self, now: Instant) {
        let pieces: Vec<_> =
            self.sources.iter_mut().flatten().filter_map(|source| source.piece(now)).collect();
        for piece in pieces {
            self.accept(piece);
        }
    }

    /// Appends the final note once all output is read. It does not count against the output limits.
    fn append_final_note(&mut self) {
        if self.has_read_all() {
            self.waiting.extend(self.last.take());
        }
    }

    fn accept(&mut self, line: Line) {
        if let Some(progress) = progress::parse(&line.text) {
            self.progress = Some(progress);
            return;
        }
        let line = match self.allowance.admit(&line) {
            Decision::Granted => line,
            Decision::Exhausted(note) => note,
            Decision::Dropped => return,
        };
        self.waiting_bytes += line.text.len();
        self.waiting.push_back(line);
    }
}

impl StreamReader {
    fn new(end: Arc<pipe::Receiver>, stream: Stream, limits: OutputLimits) -> Self {
        Self {
            pipe: Pipe::Open(end),
            buffer: vec![0; READ_BYTES],
            held: HeldBytes::default(),
            splitter: Splitter::new(stream, limits.line_bytes_max),
            piece_at: None,
        }
    }

    /// Masks the `count` bytes just read, and appends the lines that they complete.
    fn split(&mut self, count: usize, mask: &Mask, lines: &mut Vec<Line>) {
        let masked = mask.push(&mut self.held, self.buffer.get(..count).unwrap_or_default());
        self.splitter.push(&masked, lines);
        let waits = self.piece_at.filter(|_| lines.is_empty());
        self.piece_at = self.splitter.pending_pieces().map(|pieces| {
            let after =
                PARTIAL_LINE_DELAY.saturating_mul(1 << pieces.min(16)).min(PARTIAL_LINE_DELAY_MAX);
            waits.unwrap_or_else(|| Instant::now() + after)
        });
    }

    /// Returns the lines that remain at the end of the stream.
    fn finish(mut self, mask: &Mask) -> Vec<Line> {
        let mut lines = Vec::new();
        self.splitter.push(&mask.finish(self.held, &[]), &mut lines);
        lines.extend(self.splitter.finish());
        lines
    }

    /// Returns the unterminated line as a piece, if it has waited long enough.
    fn piece(&mut self, now: Instant) -> Option<Line> {
        self.piece_at.take_if(|at| *at <= now)?;
        // After an upgrade or a pause, the timer can fire before the runtime has noticed the rest of the line.
        // The next read sets it again.
        if self.has_unread_bytes() {
            return None;
        }
        self.splitter.piece()
    }

    fn has_unread_bytes(&self) -> bool {
        rustix::io::ioctl_fionread(self.end()).is_ok_and(|count| count > 0)
    }

    fn end(&self) -> &Arc<pipe::Receiver> {
        let (Pipe::Open(end) | Pipe::Closing { end, .. }) = &self.pipe;
        end
    }

    /// Reads into the buffer. Returns the byte count, which is 0 or `None` at the end. Waits forever without
    /// a source.
    async fn read(source: &mut Option<Self>) -> Option<usize> {
        let Some(Self { pipe, buffer, .. }) = source else { return std::future::pending().await };
        match pipe {
            Pipe::Open(pipe) => pipes::read(pipe, buffer).await.ok(),
            Pipe::Closing { bytes_left: 0, .. } => None,
            Pipe::Closing { end, bytes_left } => {
                let space = buffer.len().min(*bytes_left);
                let count = rustix::io::read(end, buffer.get_mut(..space)?).ok()?;
                *bytes_left -= count;
                Some(count)
            }
        }
    }
}

#[cfg(test)]
mod tests;
