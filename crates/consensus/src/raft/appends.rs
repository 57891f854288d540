//! Detects a follower that stops acknowledging the entries on its replication stream.
//!
//! openraft retains every entry that a follower lacks while its stream is open, and only notices the end of a
//! stream through an error. A follower with a full or hung disk would otherwise block log purging forever.

use std::collections::VecDeque;
use std::sync::Arc;
use std::task::{Poll, Waker};
use std::time::Duration;

use futures_util::{Stream, StreamExt as _, stream};
use parking_lot::Mutex;
use tokio::time::Instant;
use tonic::Status;

/// The unacknowledged requests of one stream. Clones share them.
#[derive(Clone, Default)]
pub(crate) struct AckTracker(Arc<Mutex<Sent>>);

#[derive(Default)]
struct Sent {
    /// The send time of each pending request, oldest first.
    waiting: VecDeque<Instant>,
    /// When the last response arrived.
    answered: Option<Instant>,
    /// Whether the request stream has ended, so that the peer is expected to end the response stream.
    is_complete: bool,
}

impl AckTracker {
    /// Wraps a request stream to record when each request is sent.
    pub(crate) fn track<S>(&self, requests: S) -> impl Stream<Item = S::Item> + Send + use<S>
    where
        S: Stream<Item: Send> + Send + 'static,
    {
        let (each, end) = (self.clone(), self.clone());
        let requests = requests.inspect(move |_| each.0.lock().waiting.push_back(Instant::now()));
        // A sentinel that records the end of the stream, and is filtered out.
        let end = stream::once(async move { end.0.lock().is_complete = true });
        requests.map(Some).chain(end.map(|()| None)).filter_map(std::future::ready)
    }

    /// Returns how long the peer has gone without responding while a request was pending.
    fn stalled_for(&self) -> Duration {
        let sent = self.0.lock();
        let since = sent.waiting.front().copied().max(sent.answered);
        since.filter(|_| !sent.waiting.is_empty()).map_or(Duration::ZERO, |since| since.elapsed())
    }

    /// Returns the next response, or `None` once all requests are answered. Returns an error if a response is
    /// overdue or the peer ends the stream early.
    pub(crate) async fn next<T>(
        &self,
        answers: &mut (impl Stream<Item = Result<T, Status>> + Unpin),
        timeout: Duration,
    ) -> Option<Result<T, Status>> {
        loop {
            let left = timeout.saturating_sub(self.stalled_for());
            match tokio::time::timeout(left, answers.next()).await {
                Ok(Some(answer)) => {
                    let mut sent = self.0.lock();
                    sent.waiting.pop_front();
                    sent.answered = Some(Instant::now());
                    return Some(answer);
                }
                Ok(None) if self.0.lock().is_complete => return None,
                Ok(None) => {
                    return Some(Err(Status::unavailable(
                        "the peer closed the replication stream",
                    )));
                }
                Err(_) if self.stalled_for() >= timeout => {
                    let reason = format!(
                        "the peer has acknowledged no entry for {} s: its disk may hang",
                        timeout.as_secs()
                    );
                    return Some(Err(Status::deadline_exceeded(reason)));
                }
                // The pending request was sent during the wait, so it is not overdue yet.
                Err(_) => {}
            }
        }
    }
}

/// Ends a request stream when dropped, even if the transport never polls that stream again.
///
/// openraft's request stream holds a lock while it reads entries, and the next session needs that lock. HTTP/2
/// keeps a request body without polling it for as long as the peer's flow-control window is full.
pub(crate) struct StreamGuard<S>(Arc<Mutex<Guarded<S>>>);

struct Guarded<S> {
    stream: Option<S>,
    waker: Option<Waker>,
}

impl<S: Stream + Unpin> StreamGuard<S> {
    /// Returns the guard, and the stream to hand to the transport.
    pub(crate) fn new(stream: S) -> (Self, impl Stream<Item = S::Item>) {
        let shared = Arc::new(Mutex::new(Guarded { stream: Some(stream), waker: None }));
        let guard = Self(Arc::clone(&shared));
        let stream = stream::poll_fn(move |context| {
            let mut guarded = shared.lock();
            guarded.waker = Some(context.waker().clone());
            guarded
                .stream
                .as_mut()
                .map_or(Poll::Ready(None), |stream| stream.poll_next_unpin(context))
        });
        (guard, stream)
    }
}

impl<S> Drop for StreamGuard<S> {
    fn drop(&mut self) {
        let mut guarded = self.0.lock();
        guarded.stream = None;
        if let Some(waker) = guarded.waker.take() {
            waker.wake();
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::sync::mpsc;
    use tokio_stream::wrappers::ReceiverStream;

    use super::*;

    type Answers = mpsc::Sender<Result<u32, Status>>;

    /// Returns a tracker with `count` sent requests, and both ends of its response channel.
    async fn stream_of(
        count: u32,
        is_complete: bool,
    ) -> (AckTracker, Answers, ReceiverStream<Result<u32, Status>>) {
        let acks = AckTracker::default();
        let requests = stream::iter(0..count);
        let mut tracked = if is_complete {
            acks.track(requests).boxed()
        } else {
            acks.track(requests.chain(stream::pending())).boxed()
        };
        for _ in 0..count {
            assert!(tracked.next().await.is_some());
        }
        if is_complete {
            assert_eq!(tracked.next().await, None);
        }
        let (answers, received) = mpsc::channel(8);
        (acks, answers, ReceiverStream::new(received))
    }

    #[tokio::test]
    async fn only_an_early_end_of_the_stream_is_an_error() {
        let timeout = Duration::from_hours(1);
        for is_complete in [false, true] {
            let (acks, answers, mut received) = stream_of(1, is_complete).await;
            answers.send(Ok(7)).await.unwrap();
            drop(answers);
            let next = acks.next(&mut received, timeout).await;
            assert_eq!(next.and_then(Result::ok), Some(7));
            let end = acks.next(&mut received, timeout).await;
            assert_eq!(end.is_some_and(|end| end.is_err()), !is_complete);
        }
    }

    #[tokio::test]
    async fn a_peer_times_out_only_with_a_pending_request() {
        let timeout = Duration::from_millis(5);
        let (acks, answers, mut received) = stream_of(2, false).await;
        answers.send(Ok(0)).await.unwrap();
        let next = acks.next(&mut received, timeout).await;
        assert_eq!(next.and_then(Result::ok), Some(0));
        let timed_out = acks.next(&mut received, timeout).await.unwrap().unwrap_err();
        assert_eq!(timed_out.code(), tonic::Code::DeadlineExceeded, "{timed_out}");

        let (acks, _answers, mut received) = stream_of(0, false).await;
        let waiting = acks.next(&mut received, timeout);
        assert!(tokio::time::timeout(timeout * 10, waiting).await.is_err());
    }

    #[tokio::test]
    async fn the_guard_drops_an_unpolled_stream() {
        let (sender, receiver) = mpsc::channel::<u32>(1);
        let (guard, mut stream) = StreamGuard::new(ReceiverStream::new(receiver));
        sender.send(7).await.unwrap();
        assert_eq!(stream.next().await, Some(7));
        drop(guard);
        assert!(sender.is_closed());
        assert_eq!(stream.next().await, None);
    }
}
