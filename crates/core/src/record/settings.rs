//! Cluster-wide settings.

use crate::record::{NewCron, Span, Timeout, limits};

/// The settings of the cluster.
#[derive(Debug, Clone, PartialEq, Eq, Default, GetSize)]
pub struct Settings {
    pub job_history_compaction_enabled: bool,
    /// The most jobs to keep in history. `None` means no limit.
    pub job_history_to_keep: Option<u64>,
    /// How long to keep a job in history. `None` means forever.
    pub job_history_max_age: Option<Timeout>,
    /// How long a remote worker may be absent before it is forgotten. `None` means
    /// [`limits::FORGET_WORKERS_DEFAULT`].
    pub forget_workers_after: Option<Timeout>,
}

impl Settings {
    /// Returns how long a remote worker may be absent, which is at least [`limits::FORGET_WORKERS_MIN`].
    pub fn absence_max(&self) -> Span {
        let set = self.forget_workers_after.as_ref().map(Timeout::span);
        set.unwrap_or(limits::FORGET_WORKERS_DEFAULT).max(limits::FORGET_WORKERS_MIN)
    }
}

/// An optional update to one setting.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Change<T> {
    #[default]
    Keep,
    To(T),
}

/// An update to the [`Settings`] fields of the same names.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct SettingsChange {
    pub job_history_compaction_enabled: Change<bool>,
    pub job_history_to_keep: Change<Option<u64>>,
    pub job_history_max_age: Change<Option<Timeout>>,
    pub forget_workers_after: Change<Option<Timeout>>,
    /// The cron to create for [`crate::COMPACTION_ACTION`] if this update enables compaction and no such cron
    /// exists. The proposer computes its first tick.
    pub compaction_cron: Option<Box<NewCron>>,
}

impl<T> Change<T> {
    pub(crate) fn execute(self, setting: &mut T) {
        match self {
            Self::Keep => {}
            Self::To(value) => *setting = value,
        }
    }
}
