//! Connects to replicas, chooses one for each call, and decides whether to retry.

pub(crate) mod address;
pub(crate) mod authority;
pub(crate) mod bearer;
pub(crate) mod delivery;
pub(crate) mod dial;
pub(crate) mod endpoints;
pub(crate) mod hedge;
pub(crate) mod leader;
pub(crate) mod reason;
pub(crate) mod retry;
