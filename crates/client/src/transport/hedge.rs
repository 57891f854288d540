//! Decides when a slow call is also sent to a second replica.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::{Instant, sleep};

use crate::limits;

/// The usual duration of a client's calls, and its budget for copies.
#[derive(Debug, Default)]
pub(crate) struct Hedging(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    usual: Duration,
    /// The cost of recent copies that did not help.
    spent: u32,
    answered_at: Option<Instant>,
}

impl Hedging {
    /// Waits until a call is overdue and the budget allows a copy. A replica may need `extra` for this call.
    pub(crate) async fn overdue(&self, extra: Duration) {
        let usual = self.0.lock().usual;
        sleep(extra + limits::HEDGE_DELAY_MIN.max(limits::HEDGE_FACTOR * usual)).await;
        while !self.spend() {
            sleep(limits::BACKOFF_MIN / 2).await;
        }
    }

    fn spend(&self) -> bool {
        let spent = &mut self.0.lock().spent;
        let fits = *spent < limits::HEDGE_BURST * limits::HEDGE_COST;
        *spent += if fits { limits::HEDGE_COST } else { 0 };
        fits
    }

    /// Records an answer, with its duration if that is typical. A copy that has answered first costs nothing.
    pub(crate) fn record(&self, took: Option<Duration>, is_copy: bool) {
        let mut state = self.0.lock();
        state.usual = took.map_or(state.usual, |took| (7 * state.usual + took) / 8);
        state.spent = state.spent.saturating_sub(if is_copy { limits::HEDGE_COST } else { 1 });
        state.answered_at = Some(Instant::now());
    }

    /// Returns whether a replica has answered just now.
    pub(crate) fn is_busy(&self) -> bool {
        self.0.lock().answered_at.is_some_and(|at| at.elapsed() < limits::HEDGE_DELAY_MIN)
    }
}
