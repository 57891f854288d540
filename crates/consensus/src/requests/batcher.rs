//! Batches requests that arrive while earlier batches are in flight.
//!
//! A round trip through the network and the disks costs far more than one extra proposal in a batch. So only
//! a few batches are in flight, and new requests enlarge the next one. An idle replica adds no delay, and a
//! busy one does less work. A batch that is slow, because the leader is distant or gone, does not block the
//! others.

use std::future::Future;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use tokio::sync::mpsc;
use tokio::time::sleep;

use crate::limits::output::OUTPUT_FORWARD_DELAY_MAX;
use crate::limits::{
    FORWARD_BATCH_MAX, FORWARD_DELAY_MAX, FORWARD_IN_FLIGHT_MAX, FORWARD_IN_FLIGHT_TARGET,
    FORWARD_YIELDS_MAX,
};

/// The limits on batches in flight.
#[derive(Debug, Clone, Copy)]
pub(crate) struct BatchLimits {
    /// The normal limit.
    in_flight_target: usize,
    /// How long to wait at the normal limit before exceeding it.
    delay_max: Duration,
    /// The hard limit.
    in_flight_max: usize,
}

/// The limits for proposals.
pub(crate) const BATCH_LIMITS: BatchLimits = BatchLimits {
    in_flight_target: FORWARD_IN_FLIGHT_TARGET,
    delay_max: FORWARD_DELAY_MAX,
    in_flight_max: FORWARD_IN_FLIGHT_MAX,
};

/// The limits for output. Concurrent requests could overtake each other, and lines after a gap must be sent again.
pub(crate) const OUTPUT_LIMITS: BatchLimits =
    BatchLimits { in_flight_target: 1, delay_max: OUTPUT_FORWARD_DELAY_MAX, ..BATCH_LIMITS };

/// Batches items until the queue closes. `send` removes one non-empty batch from the pending items, and
/// returns a future that completes with its response.
pub(crate) async fn run_batcher<T, Sent: Future<Output = ()>>(
    limits: BatchLimits,
    mut queue: mpsc::Receiver<T>,
    mut send: impl FnMut(&mut Vec<T>) -> Option<Sent>,
) {
    let mut in_flight = FuturesUnordered::new();
    let mut pending = Vec::new();
    let mut is_late = false;
    loop {
        let limit = if is_late { limits.in_flight_max } else { limits.in_flight_target };
        let has_slot = in_flight.len() < limit;
        tokio::select! {
            biased;
            Some(()) = in_flight.next() => continue,
            count = queue.recv_many(&mut pending, FORWARD_BATCH_MAX), if has_slot => {
                if count == 0 {
                    return;
                }
            }
            () = sleep(limits.delay_max), if !has_slot && !is_late => {
                is_late = true;
                continue;
            }
        }
        is_late = false;
        gather(&mut queue, &mut pending).await;
        while let Some(sent) = send(&mut pending) {
            in_flight.push(sent);
        }
    }
}

/// Lets the tasks that are ready add their items. Tokio runs a task right after the one that woke it, so the first
/// of many requests that have arrived together would otherwise be a batch by itself.
async fn gather<T>(queue: &mut mpsc::Receiver<T>, pending: &mut Vec<T>) {
    for _ in 0..FORWARD_YIELDS_MAX {
        tokio::task::yield_now().await;
        let before = pending.len();
        pending.extend((before..FORWARD_BATCH_MAX).map_while(|_| queue.try_recv().ok()));
        if pending.len() == before {
            return;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use parking_lot::Mutex;
    use tokio::sync::oneshot;
    use tokio::task::JoinHandle;
    use tokio::time::Instant;

    use super::*;

    /// Longer than any test runs.
    const NEVER: Duration = Duration::from_secs(1_000_000);

    type Messages = Arc<Mutex<Vec<(Vec<usize>, oneshot::Sender<()>)>>>;

    /// A running batcher, and the batches that it sent with their response channels.
    struct TestBatcher {
        messages: Messages,
        queue: mpsc::Sender<usize>,
        task: JoinHandle<()>,
    }

    impl TestBatcher {
        fn begin(limits: BatchLimits) -> Self {
            let (queue, to_send) = mpsc::channel(100);
            let messages = Messages::default();
            let sent = Arc::clone(&messages);
            let task =
                tokio::spawn(run_batcher(limits, to_send, move |pending: &mut Vec<usize>| {
                    let (answer, answered) = oneshot::channel();
                    let message = std::mem::take(pending);
                    (!message.is_empty()).then(|| {
                        sent.lock().push((message, answer));
                        async move { drop(answered.await) }
                    })
                }));
            Self { messages, queue, task }
        }

        async fn put(&self, numbers: std::ops::Range<usize>) {
            for number in numbers {
                self.queue.send(number).await.unwrap();
            }
        }

        fn sent(&self) -> Vec<Vec<usize>> {
            self.messages.lock().iter().map(|(message, _)| message.clone()).collect()
        }

        async fn wait_until_sent(&self, expected: &[Vec<usize>]) {
            let deadline = Instant::now() + Duration::from_mins(1);
            while self.sent() != expected {
                assert!(Instant::now() < deadline, "sent {:?}, expected {expected:?}", self.sent());
                sleep(Duration::from_millis(1)).await;
            }
        }

        fn answer(&self, message: usize) {
            let (_, answer) = self.messages.lock().remove(message);
            answer.send(()).unwrap();
        }
    }

    #[tokio::test]
    async fn items_are_batched_while_others_are_in_flight() {
        let sending = TestBatcher::begin(BatchLimits {
            in_flight_target: 2,
            delay_max: NEVER,
            in_flight_max: 9,
        });
        sending.put(0..1).await;
        sending.wait_until_sent(&[vec![0]]).await;
        sending.put(1..2).await;
        sending.wait_until_sent(&[vec![0], vec![1]]).await;
        sending.put(2..50).await;
        sending.answer(1);
        sending.wait_until_sent(&[vec![0], (2..50).collect()]).await;
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 1)]
    async fn tasks_that_are_ready_together_share_a_batch() {
        let sending = TestBatcher::begin(BATCH_LIMITS);
        let queue = sending.queue.clone();
        tokio::spawn(async move {
            for queue in std::iter::repeat_n(queue, 8) {
                tokio::spawn(async move { queue.send(1).await });
            }
        });
        sending.wait_until_sent(&[vec![1; 8]]).await;
    }

    #[tokio::test]
    async fn slow_batches_block_others_only_at_the_hard_limit() {
        let delay = Duration::from_millis(1);
        let sending = TestBatcher::begin(BatchLimits {
            in_flight_target: 1,
            delay_max: delay,
            in_flight_max: 4,
        });
        for number in 0..4 {
            sending.put(number..number + 1).await;
            let expected: Vec<_> = (0..=number).map(|number| vec![number]).collect();
            sending.wait_until_sent(&expected).await;
        }
        sending.put(4..9).await;
        sleep(delay * 5).await;
        assert_eq!(sending.sent().len(), 4, "{:?}", sending.sent());
        sending.answer(0);
        sending.wait_until_sent(&[vec![1], vec![2], vec![3], (4..9).collect()]).await;
    }

    #[tokio::test]
    async fn the_batcher_stops_when_its_queue_closes() {
        let TestBatcher { queue, task, .. } = TestBatcher::begin(BATCH_LIMITS);
        drop(queue);
        task.await.unwrap();
    }
}
