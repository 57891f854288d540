//! The limits of teams that are at a quota or share a resource.

/// The most waiting notifications per notifier of a team at its jobs quota, so that it cannot fill the queue. A team
/// has as many in the last quarter of the queue of a notifier that the cluster owns.
pub const NOTIFICATIONS_OVER_QUOTA_MAX: usize = 8;

/// The most notifications about a team while it is at its storage quota: enough to report what has stopped.
pub const NOTIFICATIONS_OVER_STORAGE_MAX: u32 = 100;

/// The most capacity names that are remembered from the jobs of one team. A submission can have any name.
pub const TEAM_CAPACITIES_MAX: usize = 64;
