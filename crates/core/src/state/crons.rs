//! Stores the crons, indexed by key, id and due time.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::record::{Cron, CronId, CronKey, Timestamp};

/// All crons. Idle crons cost no time, because only the earliest due time is checked.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct Crons {
    by_key: BTreeMap<CronKey, Arc<Cron>>,
    /// The due time of each unpaused cron that has a next tick.
    due: BTreeSet<(Timestamp, CronKey)>,
    /// Maps ids to keys, because jobs refer to their cron by id.
    by_id: BTreeSet<(CronId, CronKey)>,
    bytes: u64,
}

impl Crons {
    pub(crate) fn get(&self, key: &CronKey) -> Option<&Arc<Cron>> {
        self.by_key.get(key)
    }

    /// Returns the key of the action's cron with this id.
    pub(crate) fn key_of(&self, action: &str, id: CronId) -> Option<CronKey> {
        let (found, key) = self.by_id.range((id, CronKey::from(action))..).next()?;
        (*found == id && key.action == action).then(|| key.clone())
    }

    /// Returns the key of a cron with this id.
    pub(crate) fn key_by_id(&self, id: CronId) -> Option<&CronKey> {
        let (found, key) = self.by_id.range((id, CronKey::from(""))..).next()?;
        (*found == id).then_some(key)
    }

    pub(crate) fn len(&self) -> usize {
        self.by_key.len()
    }

    pub(crate) fn values(&self) -> impl ExactSizeIterator<Item = &Arc<Cron>> {
        self.by_key.values()
    }

    /// Returns the crons of one action, the unnamed one first.
    pub(crate) fn of_action(&self, action: &str) -> impl Iterator<Item = &Arc<Cron>> {
        let from = self.by_key.range(CronKey::from(action)..);
        from.take_while(move |(key, _)| key.action == action).map(|(_, cron)| cron)
    }

    /// Returns the total size of the client-supplied data.
    pub(crate) const fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Inserts a cron, and returns the one that it replaces.
    pub(crate) fn put(&mut self, cron: Arc<Cron>) -> Option<Arc<Cron>> {
        let key = cron.key();
        let previous = self.remove(&key);
        self.bytes = self.bytes.saturating_add(cron.bytes());
        if let Some(due) = cron.due() {
            self.due.insert((due, key.clone()));
        }
        self.by_id.insert((cron.id, key.clone()));
        self.by_key.insert(key, cron);
        previous
    }

    pub(crate) fn remove(&mut self, key: &CronKey) -> Option<Arc<Cron>> {
        let cron = self.by_key.remove(key)?;
        self.by_id.remove(&(cron.id, key.clone()));
        self.bytes = self.bytes.saturating_sub(cron.bytes());
        if let Some(due) = cron.due() {
            self.due.remove(&(due, key.clone()));
        }
        Some(cron)
    }

    /// Updates a cron, and returns `None` if it does not exist. `f` must not change any client-supplied field.
    pub(crate) fn change(&mut self, key: &CronKey, f: impl FnOnce(&mut Cron)) -> Option<Arc<Cron>> {
        let cron = self.by_key.get_mut(key)?;
        let before = cron.due();
        f(Arc::make_mut(cron));
        let (cron, after) = (Arc::clone(cron), cron.due());
        if before != after {
            if let Some(due) = before {
                self.due.remove(&(due, key.clone()));
            }
            if let Some(due) = after {
                self.due.insert((due, key.clone()));
            }
        }
        Some(cron)
    }

    /// Returns the earliest due time.
    pub(crate) fn first_due(&self) -> Option<Timestamp> {
        self.due.first().map(|(due, _)| *due)
    }

    /// Returns the crons that are due at `now`, earliest first.
    pub(crate) fn due(&self, now: Timestamp) -> impl Iterator<Item = &Arc<Cron>> {
        let is_due = move |entry: &&(Timestamp, CronKey)| entry.0 <= now;
        self.due.iter().take_while(is_due).filter_map(|(_, key)| self.get(key))
    }

    /// Checks that the indexes match the crons.
    pub(crate) fn is_consistent(&self) -> bool {
        let due = self.values().filter_map(|cron| Some((cron.due()?, cron.key())));
        let bytes = self.values().map(|cron| cron.bytes()).fold(0, u64::saturating_add);
        let is_right = |key: &CronKey, cron: &Cron| {
            *key == cron.key()
                && key.name.as_deref().is_none_or(CronKey::is_name)
                && cron.history.periods.is_valid()
        };
        self.by_key.iter().all(|(key, cron)| is_right(key, cron))
            && self.due.iter().cloned().eq(due.collect::<BTreeSet<_>>())
            && self.bytes == bytes
    }
}
