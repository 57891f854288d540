//! Encodes action configs, queue pauses and cluster settings.

use stint_core::{ActionConfig, ActionName, Change, QueuePause, Settings, SettingsChange, Timeout};
use stint_proto::log::v1 as pb;

use crate::Decoded;
use crate::convert::{Convert, from_wire, or_default};

record! {
    ActionConfig => ActionConfig { id, action, parameters }
    QueuePause => PausedQueue { at: at_ms, by, reason }
    Settings => Settings {
        job_history_compaction_enabled,
        job_history_to_keep,
        job_history_max_age,
        forget_workers_after,
    }
    SettingsChange => PutSettings {
        job_history_compaction_enabled,
        job_history_to_keep,
        job_history_max_age,
        forget_workers_after,
        compaction_cron,
    }
}

convert! {
    Settings => Option<pb::Settings> { |settings| Some(settings.to_wire()), |wire| or_default(wire) }
    Option<u64> => pb::ToKeep { |count| pb::ToKeep { count: *count }, |wire| Ok(wire.count) }
    Option<Timeout> => pb::MaxAge { |age| pb::MaxAge { age: age.to_wire() }, |wire| from_wire(wire.age) }
    (ActionName, QueuePause) => pb::PausedQueue {
        |(action, pause)| pb::PausedQueue { action: action.to_wire(), ..pause.to_wire() },
        |wire| Ok((from_wire(wire.action.clone())?, from_wire(wire)?)),
    }
}

/// An unchanged setting is absent.
impl<T: Convert<W>, W> Convert<Option<W>> for Change<T> {
    fn to_wire(&self) -> Option<W> {
        match self {
            Self::Keep => None,
            Self::To(value) => Some(value.to_wire()),
        }
    }

    fn from_wire(wire: Option<W>) -> Decoded<Self> {
        wire.map_or(Ok(Self::Keep), |value| from_wire(value).map(Self::To))
    }
}

#[cfg(test)]
mod tests;
