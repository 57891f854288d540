//! The failover drill: runs canary jobs, ticks and reads during a fault, and checks the promises.
//!
//! The crate is an ordinary client. It knows nothing of a replica's internals, causes no fault and prints nothing.
//! Start at [`Drill`]. `probes`, `observer` and `witness` gather the `evidence`, and `judge` compares it with the
//! cluster's `records` to make the [`Report`]. `attempts` and `bystanders` judge what a fault cost callers and workers.
#![deny(missing_docs)]

mod attempts;
mod bystanders;
mod caller;
mod canary;
mod drill;
mod error;
mod evidence;
mod html;
mod judge;
mod limits;
mod observer;
mod options;
mod probes;
mod records;
mod report;
mod timeline;
mod witness;

pub use drill::Drill;
pub use error::Error;
pub use options::{Options, Target};
pub use report::{Report, Verdict};
