//! The resources that teams share, and the part of each that one team may use.
//!
//! A fixed part would be too small for one large team and too large for many. So by default a team may use three
//! quarters of what the others leave, and a quarter of that always stays free for them.

use std::fmt;

use crate::record::bounds::count;
use crate::record::{Refusal, TeamName, limits};

named_enum! {
    /// A resource of which each team may use a part.
    #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
    pub enum Quota {
        /// Unfinished jobs.
        Jobs = "jobs",
        /// The parameters and results of unfinished jobs.
        ParameterBytes = "parameter_bytes",
        /// The unfinished jobs that are named in `after`.
        Dependencies = "dependencies",
        /// The approximate memory of unfinished jobs on one replica.
        MemoryBytes = "memory_bytes",
        /// The output and the history records on one replica's disk.
        StorageBytes = "storage_bytes",
        Actions = "actions",
        ActionBytes = "action_bytes",
        ActionConfigs = "action_configs",
        Schedules = "schedules",
        ScheduleBytes = "schedule_bytes",
        Calendars = "calendars",
        Notifiers = "notifiers",
        Rules = "rules",
        RuleBytes = "rule_bytes",
        Backfills = "backfills",
        PausedQueues = "paused_queues",
        Secrets = "secrets",
        SecretBytes = "secret_bytes",
        /// The part of a worker's named capacity that another team uses too.
        CapacityPercent = "capacity_percent",
        /// The part of the slots of a shared limit that another team uses too.
        LimitPercent = "limit_percent",
    }
}

impl Quota {
    /// Returns the default limit of a team for which the others leave `available`.
    pub const fn default_share(available: u64) -> u64 {
        available - available.div_ceil(4)
    }

    /// Returns whether the amounts are bytes.
    pub fn is_size(self) -> bool {
        self.name().ends_with("_bytes")
    }

    pub const fn is_percent(self) -> bool {
        matches!(self, Self::CapacityPercent | Self::LimitPercent)
    }

    /// Returns the limit of the whole cluster, or `None` if it depends on a host or on a declaration.
    pub fn capacity(self) -> Option<u64> {
        Some(match self {
            Self::MemoryBytes | Self::StorageBytes | Self::CapacityPercent | Self::LimitPercent => {
                return None;
            }
            Self::Jobs => count(limits::LIVE_JOBS_MAX),
            Self::ParameterBytes => limits::LIVE_PARAMETER_BYTES_MAX,
            Self::Dependencies => count(limits::DEPENDENCIES_MAX),
            Self::Actions => count(limits::DECLARED_ACTIONS_MAX),
            Self::ActionBytes | Self::RuleBytes => limits::DECLARED_BYTES_MAX,
            Self::ActionConfigs => count(limits::ACTION_CONFIGS_MAX),
            Self::Schedules => count(limits::CRONS_MAX),
            Self::ScheduleBytes => limits::CRONS_BYTES_MAX,
            Self::Calendars => count(limits::CALENDARS_MAX),
            Self::Notifiers => count(limits::NOTIFIERS_MAX),
            Self::Rules => count(limits::RULES_MAX),
            Self::Backfills => count(limits::BACKFILLS_MAX),
            Self::PausedQueues => count(limits::PAUSED_QUEUES_MAX),
            Self::Secrets => limits::SECRETS_MAX,
            Self::SecretBytes => limits::SECRETS_BYTES_MAX,
        })
    }

    /// Returns the most that one team can have, whatever its table says.
    pub fn ceiling(self) -> u64 {
        if self == Self::Secrets {
            limits::TEAM_SECRETS_MAX
        } else if self == Self::SecretBytes {
            limits::TEAM_SECRETS_BYTES_MAX
        } else if self.is_percent() {
            100
        } else {
            self.capacity().unwrap_or(u64::MAX)
        }
    }

    /// Returns whether the team's use falls by itself as its jobs finish.
    pub const fn is_of_queue(self) -> bool {
        matches!(self, Self::Jobs | Self::ParameterBytes | Self::Dependencies | Self::MemoryBytes)
    }
}

/// A team's use of one resource.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct QuotaUse {
    pub quota: Quota,
    pub used: u64,
    /// The current limit. It may be below `used`, because a team keeps what it has.
    pub limit: u64,
    /// Whether the team's table sets the limit.
    pub is_set: bool,
}

impl QuotaUse {
    /// Checks that `more` fits within the limit.
    pub fn check(self, team: &str, more: u64) -> Result<(), Refusal> {
        let Self { quota, used, limit, .. } = self;
        let needed = used.saturating_add(more);
        if needed > limit {
            return Err(Refusal::OverQuota { team: team.to_owned(), quota, needed, limit });
        }
        Ok(())
    }
}

named_enum! {
    /// A shared resource that has a fixed rule instead of a quota.
    #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
    pub enum TeamReserve {
        RunSlots = "run_slots",
        WorkspaceBytes = "workspace_bytes",
        ResultBytes = "result_bytes",
        WarmProcesses = "warm_processes",
        PreloadedProcesses = "preloaded_processes",
        AuditRecords = "audit_records",
        RequestsAtOnce = "requests_at_once",
        EventBytes = "event_bytes",
        NotifierMessages = "notifier_messages",
    }
}

/// A team's use of a reserve on one worker.
#[derive(Debug, Clone, PartialEq, Eq, GetSize)]
pub struct ReserveUse {
    pub team: TeamName,
    /// The name of a [`TeamReserve`]. It is text so that a newer worker can report others.
    pub reserve: String,
    pub used: u64,
    pub limit: u64,
}

/// The quota or reserve for which a team's job waits.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum TeamWait {
    RunSlots,
    /// The named capacity of workers.
    Capacity(String),
    /// The shared limit of this name.
    Limit(String),
    Storage,
}

impl fmt::Display for TeamWait {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (quota, name) = match self {
            Self::RunSlots => return f.write_str(
                "its team is at its share of run_slots; raise worker.runs_max, or give the team a max_running",
            ),
            Self::Storage => return f.write_str(
                "its team is at its quota storage_bytes; delete jobs, or raise the quota",
            ),
            Self::Capacity(name) => (Quota::CapacityPercent, name),
            Self::Limit(name) => (Quota::LimitPercent, name),
        };
        write!(f, "its team is at its quota {quota} of {name:?}, which another team uses too")
    }
}
