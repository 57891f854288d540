//! Membership: which replicas belong to the cluster, what they report, and whether this one may participate.

pub(crate) mod addresses;
pub(crate) mod admission;
pub(crate) mod authority;
pub(crate) mod certificates;
pub(crate) mod changes;
pub(crate) mod confirmed;
pub(crate) mod disks;
pub(crate) mod draining;
pub(crate) mod early_election;
pub(crate) mod group;
pub(crate) mod level;
mod links;
pub(crate) mod monitor;
pub(crate) mod poll;
mod promotion;
pub(crate) mod reconcile;
pub(crate) mod rollback;
pub(crate) mod secret_keys;
pub(crate) mod status;
pub(crate) mod vote_floor;
