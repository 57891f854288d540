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

use crate::limits::{FORWARD_AT_ONCE, FORWARD_BATCH_MAX, FORWARD_IN_FLIGHT_MAX, FORWARD_PATIENCE};

/// The limits on batches in flight.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Pace {
    /// The normal limit.
    at_once: usize,
    /// How long to wait at the normal limit before exceeding it.
    patience: Duration,
    /// The hard limit.
    most: usize,
}

/// The limits for proposals.
pub(crate) const PACE: Pace =
    Pace { at_once: FORWARD_AT_ONCE, patience: FORWARD_PATIENCE, most: FORWARD_IN_FLIGHT_MAX };

/// Batches items until the queue closes. `send` removes one non-empty batch from the pending items, and
/// returns a future that completes with its response.
pub(crate) async fn gather<T, Sent: Future<Output = ()>>(
    pace: Pace,
    mut queue: mpsc::Receiver<T>,
    mut send: impl FnMut(&mut Vec<T>) -> Option<Sent>,
) {
    let mut under_way = FuturesUnordered::new();
    let mut gathered = Vec::new();
    let mut is_late = false;
    loop {
        let most = if is_late { pace.most } else { pace.at_once };
        let has_place = under_way.len() < most;
        tokio::select! {
            biased;
            Some(()) = under_way.next() => continue,
            count = queue.recv_many(&mut gathered, FORWARD_BATCH_MAX), if has_place => {
                if count == 0 {
                    return;
                }
            }
            () = sleep(pace.patience), if !has_place && !is_late => {
                is_late = true;
                continue;
            }
        }
        is_late = false;
        while let Some(sent) = send(&mut gathered) {
            under_way.push(sent);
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
    struct Sending {
        messages: Messages,
        queue: mpsc::Sender<usize>,
        task: JoinHandle<()>,
    }

    impl Sending {
        fn begin(pace: Pace) -> Self {
            let (queue, to_send) = mpsc::channel(100);
            let messages = Messages::default();
            let sent = Arc::clone(&messages);
            let task = tokio::spawn(gather(pace, to_send, move |gathered: &mut Vec<usize>| {
                let (answer, answered) = oneshot::channel();
                let message = std::mem::take(gathered);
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
        let sending = Sending::begin(Pace { at_once: 2, patience: NEVER, most: 9 });
        sending.put(0..1).await;
        sending.wait_until_sent(&[vec![0]]).await;
        sending.put(1..2).await;
        sending.wait_until_sent(&[vec![0], vec![1]]).await;
        sending.put(2..50).await;
        sending.answer(1);
        sending.wait_until_sent(&[vec![0], (2..50).collect()]).await;
    }

    #[tokio::test]
    async fn slow_batches_block_others_only_at_the_hard_limit() {
        let patience = Duration::from_millis(1);
        let sending = Sending::begin(Pace { at_once: 1, patience, most: 4 });
        for number in 0..4 {
            sending.put(number..number + 1).await;
            let expected: Vec<_> = (0..=number).map(|number| vec![number]).collect();
            sending.wait_until_sent(&expected).await;
        }
        sending.put(4..9).await;
        sleep(patience * 5).await;
        assert_eq!(sending.sent().len(), 4, "{:?}", sending.sent());
        sending.answer(0);
        sending.wait_until_sent(&[vec![1], vec![2], vec![3], (4..9).collect()]).await;
    }

    #[tokio::test]
    async fn the_batcher_stops_when_its_queue_closes() {
        let Sending { queue, task, .. } = Sending::begin(PACE);
        drop(queue);
        task.await.unwrap();
    }
}
