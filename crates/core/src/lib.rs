//! What a stint cluster is, and every way it may change.
//!
//! The crate is a function of the log: commands go in, replies (or refusals) and events come out.
//! It knows no clock, no randomness, no I/O and no async; whoever calls it brings the time and the
//! ids. Two replicas that apply the same commands hold the same state, byte for byte.
//!
//! # The life of a job
//!
//! ```text
//!                      cancel, delete
//!   submit, retry   ┌────────────────────────────────────────────► cancel, deleted
//!        │          │
//!        ▼          │    claim              exit
//!     waiting ──────┴──────────► running ─────────────────────────► done, error
//!        ▲                       ▲  │  │  cancel
//!        │                       │  │  └─────────► cancel_request ─► cancel (done, error)
//!        │ confirmed             │  │                  │
//!        │                claim  │  │ lease expired,   │ likewise, and then it ends
//!  worker_resurrection           │  │ worker drained   ▼ as cancel
//!        ▲                       │  ▼
//!        └──────────────── worker_dead, worker_shutdown
//!          worker is back
//! ```
//!
//! # What always holds
//!
//! 1. Log time never goes back ([`State::now`]).
//! 2. A job has at most one live lease, and lease numbers only grow ([`LeaseId`]).
//! 3. A result, an output line or a renewal under an older lease or epoch is refused.
//! 4. The capacity that running jobs hold is never more than it was allowed to be at their claim.
//! 5. A change of status is a row of [`Status::may_become`], or it is a bug and the replica stops.
//! 6. Whatever a client can send ends in a [`Refusal`], never in a panic.
//! 7. Of an action and a unique key, at most one job is alive ([`Policy`]).
//! 8. No attempt of a job begins at or after its `expires_at`.
//! 9. No claim exceeds a [`Limit`] that is declared at its entry.
//! 10. A job that fails for good is told once by each of its notifiers, alone or counted in a [`Storm`].
//! 11. A job is claimed only by a worker that its [`Placement`] and that of its action allow.
//!
//! [`invariant::check`] states them as code.
//!
//! # Where things are
//!
//! - `change`: what each command does to the state
//! - `state`: [`State`] with its indexes, how it is read, and what always holds of it
//! - `record`: plain types: commands, jobs, crons, workers, replies, events and the [`limits`]
//!
//! Each imports only those below it. Start at [`Command`], then [`State::apply`] in `change.rs`, then
//! `change/claim.rs`, `lease.rs` and `finish.rs`.
#![deny(missing_docs)]

mod change;
mod record;
mod state;

pub use record::*;
pub use state::{
    Filter, ListKey, Order, Parts, RetainedRule, Scan, Shared, State, Stuck, WaitReason, Waits,
    invariant,
};
