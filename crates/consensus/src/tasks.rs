//! The background tasks of a replica.

pub(crate) mod backfills;
pub(crate) mod dependants;
pub(crate) mod disk_usage;
pub(crate) mod full_teams;
pub(crate) mod index;
pub(crate) mod log_time;
pub(crate) mod maintenance;
pub(crate) mod output_upkeep;
pub(crate) mod purge;
pub(crate) mod refill;
pub(crate) mod shifts;
pub(crate) mod sweep;
pub(crate) mod ticker;
pub(crate) mod waits;
