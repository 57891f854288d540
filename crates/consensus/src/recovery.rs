//! Offline operations on the data directory of a stopped replica.

pub(crate) mod join;
pub(crate) mod new_cluster;
pub(crate) mod recover;
pub(crate) mod repair;
pub(crate) mod restore;
pub(crate) mod skip;
