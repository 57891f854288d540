//! Counts recent notifications per time window, indexed by the end of the window.

use std::collections::{BTreeMap, BTreeSet};

use crate::record::{ActionName, Notification, Occasion, Storm, Subject, Timestamp};
use crate::state::State;

/// The notifier, the action or check, and the occasion. The occasion keeps a storm of successes from delaying
/// a failure.
/// The flag is [`Storm::is_of_changes`]; such a storm is about one schedule, not about its action.
type Key = (String, Subject, Occasion, bool);

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct Storms {
    by_key: BTreeMap<Key, Storm>,
    ending: BTreeSet<(Timestamp, Key)>,
}

impl Storms {
    pub(crate) fn put(&mut self, storm: Storm) {
        let key = key_of(&storm.last, storm.is_of_changes);
        self.ending.insert((storm.until, key.clone()));
        self.by_key.insert(key, storm);
    }

    /// Removes and returns the storm that a notification belongs to.
    pub(crate) fn take(&mut self, notification: &Notification, is_change: bool) -> Option<Storm> {
        let (key, storm) = self.by_key.remove_entry(&key_of(notification, is_change))?;
        self.ending.remove(&(storm.until, key));
        Some(storm)
    }

    /// Applies `rename` to all subjects. A storm that a removed subject has left under a new name is merged.
    pub(crate) fn rename(&mut self, rename: impl Fn(&mut Subject)) {
        for mut storm in std::mem::take(self).by_key.into_values() {
            rename(&mut storm.last.subject);
            if let Some(mut older) = self.take(&storm.last, storm.is_of_changes) {
                if older.last.at > storm.last.at {
                    std::mem::swap(&mut older, &mut storm);
                }
                storm.last.folded += older.last.folded;
            }
            self.put(storm);
        }
    }

    /// Returns whether notifications of this notifier are held back, to be sent as one later.
    pub(crate) fn holds_back(&self, notifier: &str) -> bool {
        let first =
            (notifier.to_owned(), Subject::Action(ActionName::default()), Occasion::Failure, false);
        let mut own = self.by_key.range(first..).take_while(|((name, ..), _)| name == notifier);
        own.any(|(_, storm)| storm.last.folded > 0)
    }

    pub(crate) fn first_end(&self) -> Option<Timestamp> {
        self.ending.first().map(|(until, _)| *until)
    }

    /// Removes and returns the earliest storm whose window has ended.
    pub(crate) fn take_ended(&mut self, now: Timestamp) -> Option<Storm> {
        self.first_end().filter(|until| *until <= now)?;
        self.by_key.remove(&self.ending.pop_first()?.1)
    }
}

impl State {
    /// Returns the current notification windows, with their sent and held-back counts.
    pub fn storms(&self) -> impl Iterator<Item = &Storm> {
        self.storms.by_key.values()
    }
}

fn key_of(notification: &Notification, is_change: bool) -> Key {
    let Notification { notifier, subject, occasion, .. } = notification;
    let subject = if is_change { subject.clone() } else { subject.whole() };
    (notifier.clone(), subject, *occasion, is_change)
}
