//! Failpoints: named locations where a test can make a replica crash, fail or pause.
//!
//! A failpoint is one expression, `failpoint!("crate::step::moment")`. It evaluates to `Ok` unless a test
//! injects an error, which the surrounding code handles. Without the `failpoints` feature it is the constant
//! `Ok(())`, and not even its name is in the binary. Start at [`failpoint!`]. `tests/faults/failpoints` lists all
//! failpoints and triggers each one.
#![deny(missing_docs)]

use std::fmt;
use std::io;

#[cfg(feature = "failpoints")]
mod enabled;

#[cfg(feature = "failpoints")]
pub use enabled::reached;

/// An error that a test injected at a failpoint.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Injected {
    /// The name of the failpoint.
    pub name: &'static str,
}

impl fmt::Display for Injected {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "failpoint {}", self.name)
    }
}

impl std::error::Error for Injected {}

impl From<Injected> for io::Error {
    fn from(injected: Injected) -> Self {
        Self::other(injected)
    }
}

/// Declares a failpoint. Evaluates to `Ok` unless a test injects an [`Injected`] error, and may also pause or
/// abort the process.
#[cfg(feature = "failpoints")]
#[macro_export]
macro_rules! failpoint {
    ($name:literal) => {
        $crate::reached($name)
    };
}

/// Declares a failpoint. Without the `failpoints` feature this is always `Ok`.
#[cfg(not(feature = "failpoints"))]
#[macro_export]
macro_rules! failpoint {
    ($name:literal) => {
        ::core::result::Result::<(), $crate::Injected>::Ok(())
    };
}
