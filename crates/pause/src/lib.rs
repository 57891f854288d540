//! The pause between attempts at an operation that keeps failing.
//!
//! The crate does not sleep, and has nothing to do with the `backoff` of a job's retries, which is part of the state.

use std::time::Duration;

/// An exponential backoff: each pause is twice the previous one, up to a limit.
#[derive(Debug, Clone, Copy)]
pub struct RetryPause {
    first: Duration,
    longest: Duration,
    next: Duration,
}

impl RetryPause {
    pub const fn new(first: Duration, longest: Duration) -> Self {
        Self { first, longest, next: first }
    }

    /// Returns the pause that [`Self::take`] will return.
    pub const fn peek(&self) -> Duration {
        self.next
    }

    /// Returns the current pause, and doubles the next one.
    pub fn take(&mut self) -> Duration {
        let doubled = self.next.saturating_mul(2).min(self.longest);
        std::mem::replace(&mut self.next, doubled)
    }

    /// Starts again with the first pause, after a success.
    pub const fn reset(&mut self) {
        self.next = self.first;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pauses_double_up_to_the_limit_until_a_reset() {
        let mut pause = RetryPause::new(Duration::from_secs(1), Duration::from_secs(5));
        assert_eq!([(); 5].map(|()| pause.take().as_secs()), [1, 2, 4, 5, 5]);
        pause.reset();
        assert_eq!(pause.peek().as_secs(), 1);
    }
}
