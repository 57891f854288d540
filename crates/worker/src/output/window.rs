//! The batches of one run that the cluster has not confirmed.
//!
//! Several are in flight, so a distant worker is not limited to one batch per round trip. The log refuses lines after
//! a gap. After any failure, the first batch is therefore sent alone until it succeeds, and then all others again.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::pin::Pin;
use std::task::{Context, Poll};

use stint_core::{Line, LineBatch};
use tokio::sync::OwnedSemaphorePermit;

use super::shares::OutputShare;
use crate::limits::BATCH_BYTES_MAX;

/// The outcome of one attempt to append a batch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Appended {
    /// The lines were appended. Holds the job's new line count.
    LineCount(u64),
    /// The batch must start at this line.
    Expected(u64),
    TooManyLines,
    DiskFull,
    /// The lines may or may not be in the log.
    Unknown,
    LeaseLost,
}

pub(super) type Append = Pin<Box<dyn Future<Output = Appended> + Send>>;

pub(super) struct Window {
    /// The number of the first line that the cluster has not confirmed.
    pub(super) next: u64,
    batches: VecDeque<Unconfirmed>,
    /// A permit for each batch but the last.
    permits: VecDeque<OwnedSemaphorePermit>,
    is_retrying: bool,
}

struct Unconfirmed {
    lines: Vec<Line>,
    encoded: LineBatch,
    delivery: Delivery,
}

enum Delivery {
    Unsent,
    Sent(Append),
    Answered(Appended),
}

impl Window {
    pub(super) fn new(next: u64) -> Self {
        Self { next, batches: VecDeque::new(), permits: VecDeque::new(), is_retrying: false }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.batches.is_empty()
    }

    /// Returns an upper bound on the text of all batches.
    pub(super) fn text_bytes_max(&self) -> usize {
        self.batches.len() * BATCH_BYTES_MAX
    }

    /// Returns the lines that may already be in the log, from number `next` on.
    pub(super) fn lines(&self) -> impl Iterator<Item = &Line> {
        self.batches.iter().flat_map(|batch| &batch.lines)
    }

    /// Reserves room for a batch behind those in flight, and returns whether there is any.
    pub(super) fn reserve(&mut self, share: &OutputShare) -> bool {
        let last = self.batches.back().filter(|_| !self.is_retrying);
        let Some(permit) = last.and_then(|last| share.send_ahead(&last.encoded)) else {
            return false;
        };
        self.permits.push_back(permit);
        true
    }

    pub(super) fn push(&mut self, lines: Vec<Line>, encoded: LineBatch) {
        self.batches.push_back(Unconfirmed { lines, encoded, delivery: Delivery::Unsent });
    }

    /// Starts the appends that are due. `append` gets the number of the first line.
    pub(super) fn send(&mut self, mut append: impl FnMut(u64, LineBatch) -> Append) {
        let mut first = self.next;
        for batch in self.batches.iter_mut().take(if self.is_retrying { 1 } else { usize::MAX }) {
            if matches!(batch.delivery, Delivery::Unsent) {
                batch.delivery = Delivery::Sent(append(first, batch.encoded.clone()));
            }
            first += batch.line_count();
        }
    }

    /// Waits for the outcome of the first batch, and removes the batch or prepares its retry. Cancel safe.
    pub(super) async fn advance(&mut self) -> Appended {
        let appended = poll_fn(|context| self.poll_first(context)).await;
        if let Appended::LineCount(count) = appended {
            let confirmed = self.batches.pop_front().map_or(0, |batch| batch.line_count());
            // The count may include later batches.
            self.next = if self.is_empty() { count } else { self.next + confirmed };
            self.permits.pop_front();
            self.is_retrying = false;
            return appended;
        }
        if let (Appended::Expected(expected), Some(batch)) = (appended, self.batches.front_mut()) {
            if expected > self.next {
                // The log has some of these lines, and can skip them only if they are not compressed.
                batch.encoded = batch.lines.clone().into();
            } else if self.is_retrying {
                // The batch was sent alone, so it has not merely overtaken another.
                self.next = expected;
            }
        }
        self.cancel();
        appended
    }

    /// Abandons the appends in flight. Their batches are sent again.
    pub(super) fn cancel(&mut self) {
        self.is_retrying = true;
        for batch in &mut self.batches {
            batch.delivery = Delivery::Unsent;
        }
    }

    pub(super) fn clear(&mut self) {
        *self = Self::new(self.next);
    }

    /// Polls the appends in order, which is the order in which they reach the log.
    fn poll_first(&mut self, context: &mut Context<'_>) -> Poll<Appended> {
        let mut is_idle = true;
        for batch in &mut self.batches {
            let Delivery::Sent(append) = &mut batch.delivery else { continue };
            match append.as_mut().poll(context) {
                Poll::Ready(appended) => batch.delivery = Delivery::Answered(appended),
                Poll::Pending => is_idle = false,
            }
        }
        // A failure waits for the other appends, which count towards the replica's limits until they are answered.
        if let Some(&Delivery::Answered(appended)) =
            self.batches.front().map(|batch| &batch.delivery)
            && (is_idle || matches!(appended, Appended::LineCount(_) | Appended::LeaseLost))
        {
            return Poll::Ready(appended);
        }
        Poll::Pending
    }
}

impl Unconfirmed {
    fn line_count(&self) -> u64 {
        u64::try_from(self.lines.len()).expect("usize fits u64")
    }
}

#[cfg(test)]
mod tests {
    use stint_core::{OutputChunk, Stream};

    use super::Appended::{Expected, LineCount, Unknown};
    use super::*;

    /// Delivers three chunks of ten lines with these answers. Returns the first line of each append, and whether it
    /// was compressed.
    async fn appends(answers: &[Appended]) -> Vec<(u64, bool)> {
        let (mut window, mut sent) = (Window::new(0), Vec::new());
        for _ in 0..3 {
            let chunk = OutputChunk { line_count: 10, text_bytes: 0, data: Vec::new() };
            window.push(
                vec![Line { stream: Stream::Out, text: String::new() }; 10],
                LineBatch::Compressed(chunk),
            );
        }
        while !window.is_empty() {
            window.send(|first, lines| {
                sent.push((first, lines.as_plain().is_none()));
                Box::pin(std::future::ready(answers[sent.len() - 1]))
            });
            window.advance().await;
        }
        assert_eq!(window.next, 30);
        sent
    }

    #[tokio::test]
    async fn a_batch_that_overtook_another_keeps_its_numbers() {
        let sent =
            appends(&[LineCount(10), Expected(0), Expected(10), LineCount(20), LineCount(30)])
                .await;
        assert_eq!(sent, [0, 10, 20, 10, 20].map(|first| (first, true)));
    }

    #[tokio::test]
    async fn lost_answers_do_not_shift_later_batches() {
        let sent = appends(&[&[Unknown; 4][..], &[LineCount(30); 3]].concat()).await;
        assert_eq!(sent, [0, 10, 20, 0, 0, 10, 20].map(|first| (first, true)));
    }

    #[tokio::test]
    async fn a_partly_known_chunk_is_resent_as_lines() {
        let sent = appends(&[LineCount(25), LineCount(25), Expected(25), LineCount(30)]).await;
        assert_eq!(sent, [(0, true), (10, true), (20, true), (20, false)]);
    }
}
