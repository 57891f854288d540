//! Locks the guardian in memory.
//!
//! A guardian can be idle for hours and must then kill immediately, using code that it has never run and that
//! the kernel may have evicted. If the disk hangs, a page fault would block until it recovers.

use rustix::mm::{MlockAllFlags, mlockall};

/// The exit code of a probe that could not lock its memory.
pub const NOT_LOCKED: u8 = 75;

/// Loads and locks all current mappings of this process. Returns whether `RLIMIT_MEMLOCK` allowed that.
///
/// Future allocations are not locked, because they would fail beyond the limit. They are anonymous memory,
/// which only swapping evicts. The forked child and the job's program do not inherit the lock, but the child
/// maps the same file, which stays resident.
pub(crate) fn lock() -> bool {
    mlockall(MlockAllFlags::CURRENT).is_ok()
}
