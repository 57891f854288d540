//! Lets the notice of a commit travel with the next entries.
//!
//! openraft tells each follower of a commit in a message of its own, which doubles the messages of a cluster that commits one
//! entry at a time. Such a *notice* waits a moment, and any later request replaces it. It does not wait while a follower
//! proposes or reads, because that needs the commit to answer.

use std::sync::Arc;

use futures_util::{Stream, StreamExt as _, stream};
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep_until};

use crate::limits::{NOTICE_DELAY, NOTICE_URGENCY_TIME};

/// The leader's record of its followers' requests.
#[derive(Default)]
pub(crate) struct Notices {
    urgent_until: Mutex<Option<Instant>>,
    hurried: Notify,
}

impl Notices {
    /// Sends the waiting notices, and those of the next moments, at once.
    pub(crate) fn hurry(&self) {
        *self.urgent_until.lock() = Some(Instant::now() + NOTICE_URGENCY_TIME);
        self.hurried.notify_waiters();
    }

    /// Delays the notices among `requests`.
    pub(crate) fn delay<T, S>(
        self: &Arc<Self>,
        requests: S,
        is_notice: fn(&T) -> bool,
    ) -> impl Stream<Item = T> + use<T, S>
    where
        S: Stream<Item = T> + Unpin,
    {
        stream::unfold(
            (Arc::clone(self), requests.fuse()),
            move |(notices, mut requests)| async move {
                let mut request = requests.next().await?;
                let now = Instant::now();
                while is_notice(&request) {
                    let hurried = notices.hurried.notified();
                    if notices.urgent_until.lock().is_some_and(|until| now < until) {
                        break;
                    }
                    let next = tokio::select! {
                        biased;
                        () = hurried => None,
                        () = sleep_until(now + NOTICE_DELAY) => None,
                        next = requests.next() => next,
                    };
                    let Some(next) = next else { break };
                    request = next;
                }
                Some((request, (notices, requests)))
            },
        )
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    /// Returns the requests that are sent before the stream falls silent, and when. Negative ones are notices.
    async fn sent(notices: &Arc<Notices>, requests: &[i32], count: usize) -> (Vec<i32>, Duration) {
        let (start, requests) =
            (Instant::now(), stream::iter(requests.to_vec()).chain(stream::pending()));
        (notices.delay(requests, |it| *it < 0).take(count).collect().await, start.elapsed())
    }

    #[tokio::test(start_paused = true)]
    async fn a_notice_waits_for_a_later_request_unless_a_follower_needs_it() {
        let notices = Arc::default();
        assert_eq!(sent(&notices, &[1, -1, 2], 2).await, (vec![1, 2], Duration::ZERO));
        assert_eq!(sent(&notices, &[-1, -2], 1).await, (vec![-2], NOTICE_DELAY));
        let waiting = tokio::join!(biased; sent(&notices, &[-1], 1), async { notices.hurry() });
        assert_eq!(waiting.0, (vec![-1], Duration::ZERO));
        assert_eq!(sent(&notices, &[-1, 2], 2).await, (vec![-1, 2], Duration::ZERO));
    }
}
