//! Offline operations on the data directory of a stopped replica, or on a copy of it.

pub(crate) mod join;
pub(crate) mod new_cluster;
pub(crate) mod recover;
pub(crate) mod rehearsal;
pub(crate) mod repair;
pub(crate) mod restore;
pub(crate) mod skip;
