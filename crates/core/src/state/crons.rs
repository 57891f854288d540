//! All crons: by action and name, and in the order in which they are due.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::record::{Cron, CronId, CronKey, Timestamp};

/// An idle cron costs nothing here: only the first that is due is ever looked at.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct Crons {
    by_key: BTreeMap<CronKey, Arc<Cron>>,
    /// When each is due that is not paused and has a next tick.
    due: BTreeSet<(Timestamp, CronKey)>,
    /// Jobs know their cron by its id.
    by_id: BTreeSet<(CronId, CronKey)>,
    bytes: u64,
}

impl Crons {
    pub(crate) fn get(&self, key: &CronKey) -> Option<&Arc<Cron>> {
        self.by_key.get(key)
    }

    /// Which of the crons of an action has this id.
    pub(crate) fn key_of(&self, action: &str, id: CronId) -> Option<CronKey> {
        let (found, key) = self.by_id.range((id, CronKey::from(action))..).next()?;
        (*found == id && key.action == action).then(|| key.clone())
    }

    pub(crate) fn len(&self) -> usize {
        self.by_key.len()
    }

    pub(crate) fn values(&self) -> impl ExactSizeIterator<Item = &Arc<Cron>> {
        self.by_key.values()
    }

    /// Those of one action, the one without a name first.
    pub(crate) fn of_action(&self, action: &str) -> impl Iterator<Item = &Arc<Cron>> {
        let from = self.by_key.range(CronKey::from(action)..);
        from.take_while(move |(key, _)| key.action == action).map(|(_, cron)| cron)
    }

    /// Bytes that clients have written in all crons.
    pub(crate) const fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Takes the place of the former cron of this action and name, and gives that one back.
    pub(crate) fn put(&mut self, cron: Arc<Cron>) -> Option<Arc<Cron>> {
        let key = cron.key();
        let former = self.remove(&key);
        self.bytes = self.bytes.saturating_add(cron.bytes());
        if let Some(due) = cron.due() {
            self.due.insert((due, key.clone()));
        }
        self.by_id.insert((cron.id, key.clone()));
        self.by_key.insert(key, cron);
        former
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

    /// Changes the ticks of a cron that exists, and nothing that its client wrote.
    pub(crate) fn change(&mut self, key: &CronKey, f: impl FnOnce(&mut Cron)) -> Arc<Cron> {
        let cron = self.by_key.get_mut(key).expect("the cron was found before");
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
        cron
    }

    /// When the first is due.
    pub(crate) fn first_due(&self) -> Option<Timestamp> {
        self.due.first().map(|(due, _)| *due)
    }

    /// Those that are due at `now`, the first first.
    pub(crate) fn due(&self, now: Timestamp) -> impl Iterator<Item = &Arc<Cron>> {
        let is_due = move |entry: &&(Timestamp, CronKey)| entry.0 <= now;
        self.due.iter().take_while(is_due).filter_map(|(_, key)| self.get(key))
    }

    /// Whether everything that follows from the crons is in step with them.
    pub(crate) fn is_consistent(&self) -> bool {
        let due = self.values().filter_map(|cron| Some((cron.due()?, cron.key())));
        let bytes = self.values().map(|cron| cron.bytes()).fold(0, u64::saturating_add);
        let is_right = |key: &CronKey, cron: &Cron| {
            *key == cron.key() && key.name.as_deref().is_none_or(CronKey::is_name)
        };
        self.by_key.iter().all(|(key, cron)| is_right(key, cron))
            && self.due.iter().cloned().eq(due.collect::<BTreeSet<_>>())
            && self.bytes == bytes
    }
}
