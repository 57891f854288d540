//! Detects a nested borrow of the Raft metrics in debug builds.
//!
//! A nested borrow deadlocks only if Raft publishes metrics between the two borrows, which tests rarely see.

use std::cell::Cell;
use std::ops::Deref;

thread_local! {
    static IS_BORROWED: Cell<bool> = const { Cell::new(false) };
}

/// A read guard, of which a thread may hold only one at a time.
pub(super) struct Borrowed<Guard>(Guard);

impl<Guard> Borrowed<Guard> {
    pub(super) fn new(borrow: impl FnOnce() -> Guard) -> Self {
        if cfg!(debug_assertions) {
            assert!(
                !IS_BORROWED.replace(true),
                "this thread has already borrowed the Raft metrics"
            );
        }
        Self(borrow())
    }
}

impl<Guard: Deref> Deref for Borrowed<Guard> {
    type Target = Guard::Target;

    fn deref(&self) -> &Self::Target {
        &self.0
    }
}

impl<Guard> Drop for Borrowed<Guard> {
    fn drop(&mut self) {
        if cfg!(debug_assertions) {
            IS_BORROWED.set(false);
        }
    }
}

#[cfg(all(test, debug_assertions))]
mod tests {
    use tokio::sync::watch;

    use super::*;

    #[test]
    #[should_panic(expected = "already borrowed")]
    fn a_nested_borrow_panics() {
        let metrics = watch::Sender::new(1);
        let _outer = Borrowed::new(|| metrics.borrow());
        let _inner = Borrowed::new(|| metrics.borrow());
    }
}
