//! Admission control: per-client rate limits, concurrency limits and fair scheduling.

mod bucket;
mod clients;
mod connections;
mod quota;
mod slots;

pub(crate) use clients::{Client, Clients, Permit};
pub use connections::raise_open_files;
pub(crate) use connections::{Connected, Connections};
pub(crate) use quota::{Quota, QuotaExceeded, QuotaPermit};
pub(crate) use slots::{FairSlots, Slot};
