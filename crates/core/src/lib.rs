//! The deterministic state machine of a stint cluster.
//!
//! Commands from the log go in, and replies, refusals and events come out. The crate has no clock,
//! randomness, I/O or futures: the caller supplies timestamps and ids. Replicas that apply the same
//! commands hold the same state, byte for byte.
//!
//! # Job lifecycle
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
//! # Invariants
//!
//! 1. Log time ([`State::now`]) goes back only with [`Command::ResetTime`].
//! 2. A job has at most one live lease, and lease numbers only increase ([`LeaseId`]).
//! 3. A result, an output line or a renewal under an older lease or epoch is refused.
//! 4. A claim never exceeds the capacity that the worker has at that moment.
//! 5. Every status change is allowed by [`Status::may_become`]. Any other is a bug and stops the replica.
//! 6. Invalid input produces a [`Refusal`], never a panic.
//! 7. At most one live job holds a given action's unique key ([`Policy`]).
//! 8. No attempt starts at or after its job's `expires_at`.
//! 9. No claim exceeds a [`Limit`] that is in force when the claim is applied, except by a [`Loan`].
//! 10. Each notifier reports a job's final failure once, individually or in a [`Storm`] summary.
//! 11. A job is only claimed by a worker that its own and its action's [`Placement`] allow.
//! 12. Each step of a [`Workflow`] is released once, after its predecessors, or ends with a recorded reason.
//! 13. An entry works on the consequences of changes only within its [`Budget`], and later entries do the rest.
//!
//! [`invariant::check`] verifies these in code.
//!
//! # Layout
//!
//! - `change`: the command handlers
//! - `state`: [`State`] with its indexes, queries and invariants
//! - `record`: plain data types (commands, jobs, crons, workers, replies, events) and the [`limits`]
//!
//! Each module imports only those listed after it. Start with [`Command`], then [`State::apply`] in
//! `change.rs`, then `change/claim.rs`, `lease.rs`, `finish.rs` and `consequence.rs`.

#[macro_use]
extern crate get_size2;

mod change;
mod record;
mod state;

pub use record::*;
pub use state::{
    CronKinds, Dedications, Filter, Identities, KeyBacklog, ListKey, Order, Outline, Parts,
    RetainedRule, Scan, Shared, State, StoredFilter, Stuck, TeamUsage, WaitReason, Waits,
    invariant,
};
