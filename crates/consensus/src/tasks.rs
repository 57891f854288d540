//! The background tasks of a replica.

pub(crate) mod purge;
pub(crate) mod refill;
pub(crate) mod sweep;
pub(crate) mod ticker;
pub(crate) mod tidy;
pub(crate) mod upkeep;
