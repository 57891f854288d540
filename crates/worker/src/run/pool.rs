//! A pool of idle processes, limited in size and idle time.

use std::collections::VecDeque;
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::task::JoinSet;
use tokio::time::Instant;

/// Idle items that can be reused.
pub(crate) struct Pool<T> {
    count_max: usize,
    idle_max: Duration,
    /// Disposes of an item without blocking.
    dispose: fn(T),
    state: Mutex<State<T>>,
}

/// A generation of a pool. Clearing the pool starts the next one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Generation(u64);

impl Generation {
    /// A generation that is never current, for processes that must not be reused.
    pub(crate) const PAST: Self = Self(u64::MAX);
}

struct State<T> {
    generation: Generation,
    /// The items with their expiry times, earliest first.
    waiting: VecDeque<(Instant, T)>,
    /// The task that expires items. It runs while there are any.
    timer: Option<JoinSet<()>>,
}

impl<T: Send + 'static> Pool<T> {
    pub(crate) fn new(count_max: usize, idle_max: Duration, dispose: fn(T)) -> Arc<Self> {
        let state =
            Mutex::new(State { generation: Generation(0), waiting: VecDeque::new(), timer: None });
        Arc::new(Self { count_max, idle_max, dispose, state })
    }

    pub(crate) fn generation(&self) -> Generation {
        self.state.lock().generation
    }

    /// Adds an item, or disposes of it if the pool was cleared after it was started or taken.
    pub(crate) fn put(self: &Arc<Self>, generation: Generation, item: T) {
        let mut state = self.state.lock();
        if generation != state.generation {
            return (self.dispose)(item);
        }
        state.waiting.push_back((Instant::now() + self.idle_max, item));
        if state.waiting.len() > self.count_max
            && let Some((_, oldest)) = state.waiting.pop_front()
        {
            (self.dispose)(oldest);
        }
        if state.timer.is_none() {
            state.timer.insert(JoinSet::new()).spawn(Self::expire_loop(Arc::downgrade(self)));
        }
    }

    /// Takes the newest matching item, so that surplus ones expire.
    pub(crate) fn take(&self, fits: impl Fn(&T) -> bool) -> Option<T> {
        let waiting = &mut self.state.lock().waiting;
        let index = waiting.iter().rposition(|(_, item)| fits(item))?;
        waiting.remove(index).map(|(_, item)| item)
    }

    /// Disposes of all items and starts the next generation.
    pub(crate) fn clear(&self) {
        let mut state = self.state.lock();
        state.generation.0 += 1;
        state.waiting.drain(..).for_each(|(_, item)| (self.dispose)(item));
    }

    async fn expire_loop(pool: Weak<Self>) {
        while let Some(next) = pool.upgrade().and_then(|pool| pool.expire()) {
            tokio::time::sleep_until(next).await;
        }
    }

    /// Disposes of expired items, and returns the next expiry time.
    fn expire(&self) -> Option<Instant> {
        let (mut state, now) = (self.state.lock(), Instant::now());
        let old = state.waiting.partition_point(|(until, _)| *until <= now);
        state.waiting.drain(..old).for_each(|(_, item)| (self.dispose)(item));
        if state.waiting.is_empty() {
            state.timer = None;
        }
        state.waiting.front().map(|(until, _)| *until)
    }
}

#[cfg(test)]
mod tests {
    use tokio::sync::oneshot::{self, error::TryRecvError};

    use super::*;

    #[tokio::test]
    async fn surplus_expired_and_stale_items_are_dropped() {
        let pool = Pool::new(1, Duration::from_millis(1), drop);
        let put = |generation| {
            let (item, ended) = oneshot::channel::<()>();
            pool.put(generation, item);
            ended
        };
        for _ in 0..2 {
            let generation = pool.generation();
            let (mut first, mut second) = (put(generation), put(generation));
            assert_eq!(first.try_recv(), Err(TryRecvError::Closed));
            assert_eq!(second.try_recv(), Err(TryRecvError::Empty));
            tokio::time::timeout(Duration::from_mins(1), second).await.unwrap().unwrap_err();
            pool.clear();
            assert_eq!(put(generation).try_recv(), Err(TryRecvError::Closed));
        }
    }
}
