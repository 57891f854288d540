//! A pool of idle processes, limited in size and idle time.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::Instant;

/// Idle items that can be reused.
pub(super) struct Pool<T> {
    count_max: usize,
    idle_max: Duration,
    /// Disposes of an item without blocking.
    end: fn(T),
    state: Mutex<State<T>>,
}

/// A generation of a pool. Clearing the pool starts the next one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Round(u64);

impl Round {
    /// A generation that is never current, for processes that must not be reused.
    pub(super) const PAST: Self = Self(u64::MAX);
}

struct State<T> {
    round: Round,
    /// The items with their expiry times, earliest first.
    waiting: VecDeque<(Instant, T)>,
    /// The task that expires items. It runs while there are any.
    timer: Option<JoinSet<()>>,
}

impl<T: Send + 'static> Pool<T> {
    pub(super) fn new(count_max: usize, idle_max: Duration, end: fn(T)) -> Arc<Self> {
        let state = Mutex::new(State { round: Round(0), waiting: VecDeque::new(), timer: None });
        Arc::new(Self { count_max, idle_max, end, state })
    }

    pub(super) fn round(&self) -> Round {
        self.lock().round
    }

    /// Adds an item, or disposes of it if the pool was cleared after it was started or taken.
    pub(super) fn put(self: &Arc<Self>, round: Round, one: T) {
        let mut state = self.lock();
        if round != state.round {
            return (self.end)(one);
        }
        state.waiting.push_back((Instant::now() + self.idle_max, one));
        if state.waiting.len() > self.count_max
            && let Some((_, oldest)) = state.waiting.pop_front()
        {
            (self.end)(oldest);
        }
        if state.timer.is_none() {
            state.timer.insert(JoinSet::new()).spawn(Self::keep_time(Arc::downgrade(self)));
        }
    }

    /// Takes the newest matching item, so that surplus ones expire.
    pub(super) fn take(&self, fits: impl Fn(&T) -> bool) -> Option<T> {
        let waiting = &mut self.lock().waiting;
        let place = waiting.iter().rposition(|(_, one)| fits(one))?;
        waiting.remove(place).map(|(_, one)| one)
    }

    /// Disposes of all items and starts the next generation.
    pub(super) fn clear(&self) {
        let mut state = self.lock();
        state.round.0 += 1;
        state.waiting.drain(..).for_each(|(_, one)| (self.end)(one));
    }

    async fn keep_time(pool: Weak<Self>) {
        while let Some(next) = pool.upgrade().and_then(|pool| pool.end_old()) {
            tokio::time::sleep_until(next).await;
        }
    }

    /// Disposes of expired items, and returns the next expiry time.
    fn end_old(&self) -> Option<Instant> {
        let (mut state, now) = (self.lock(), Instant::now());
        let old = state.waiting.partition_point(|(until, _)| *until <= now);
        state.waiting.drain(..old).for_each(|(_, one)| (self.end)(one));
        if state.waiting.is_empty() {
            state.timer = None;
        }
        state.waiting.front().map(|(until, _)| *until)
    }

    fn lock(&self) -> MutexGuard<'_, State<T>> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use tokio::sync::oneshot::{self, error::TryRecvError};

    use super::*;

    #[tokio::test]
    async fn what_is_one_too_many_or_too_old_or_of_a_former_round_is_ended() {
        let pool = Pool::new(1, Duration::from_millis(1), drop);
        let put = |round| {
            let (one, ended) = oneshot::channel::<()>();
            pool.put(round, one);
            ended
        };
        for _ in 0..2 {
            let round = pool.round();
            let (mut first, mut second) = (put(round), put(round));
            assert_eq!(first.try_recv(), Err(TryRecvError::Closed));
            assert_eq!(second.try_recv(), Err(TryRecvError::Empty));
            tokio::time::timeout(Duration::from_mins(1), second).await.unwrap().unwrap_err();
            pool.clear();
            assert_eq!(put(round).try_recv(), Err(TryRecvError::Closed));
        }
    }
}
