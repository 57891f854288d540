//! What operators set for the cluster as a whole.

use crate::record::{NewCron, Span, Timeout, limits};

/// The settings of the cluster.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Settings {
    /// Whether history is compacted at all.
    pub job_history_compaction_enabled: bool,
    /// How many jobs history keeps at most; `None` is no bound.
    pub job_history_to_keep: Option<u64>,
    /// How long history keeps a job; `None` is for ever.
    pub job_history_max_age: Option<Timeout>,
    /// How long a machine may be gone before it is forgotten; `None` is [`limits::FORGET_WORKERS_DEFAULT`].
    pub forget_workers_after: Option<Timeout>,
}

impl Settings {
    /// How long a machine may be gone: at least [`limits::FORGET_WORKERS_MIN`].
    pub fn absence_max(&self) -> Span {
        let set = self.forget_workers_after.as_ref().map(Timeout::span);
        set.unwrap_or(limits::FORGET_WORKERS_DEFAULT).max(limits::FORGET_WORKERS_MIN)
    }
}

/// What an operator wants of one setting.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Change<T> {
    /// It stays as it is.
    #[default]
    Keep,
    /// It becomes this.
    To(T),
}

/// What an operator wants of all settings.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct SettingsChange {
    /// For [`Settings::job_history_compaction_enabled`].
    pub job_history_compaction_enabled: Change<bool>,
    /// For [`Settings::job_history_to_keep`].
    pub job_history_to_keep: Change<Option<u64>>,
    /// For [`Settings::job_history_max_age`].
    pub job_history_max_age: Change<Option<Timeout>>,
    /// For [`Settings::forget_workers_after`].
    pub forget_workers_after: Change<Option<Timeout>>,
    /// What runs [`crate::COMPACTION_ACTION`] from now on, if this is what enables compaction and
    /// no cron does so yet. Its first tick is worked out by whoever proposes it.
    pub compaction_cron: Option<Box<NewCron>>,
}

impl<T> Change<T> {
    pub(crate) fn carry_out(self, setting: &mut T) {
        match self {
            Self::Keep => {}
            Self::To(value) => *setting = value,
        }
    }
}
