//! Passes the queued jobs through the limits of their keys.
//!
//! A job can have two keys: that of its action, and then that of a shared limit. The jobs that the first admits wait for the
//! second, and those that the last admits are in their subqueues. Only the last key takes turns.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::keyed::{Key, Keyed, LaneId, Move};
use super::order::with_turn;
use super::{Order, Queue, QueuedJob, Ranking};
use crate::record::{
    ActionName, Job, KeyRecord, KeyRecords, PerKey, RuleKey, Span, Timestamp, limits,
};
use crate::state::Shape;

/// The action or shared limit that has a key.
pub(super) type Scope = Arc<RuleKey>;

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct Keys {
    pub(super) scopes: BTreeMap<Scope, Keyed>,
    of_actions: BTreeMap<ActionName, Vec<Scope>>,
    /// The first timer of each scope.
    timers: BTreeSet<(Timestamp, Scope)>,
    /// See [`crate::Parts::last_turn`].
    pub(crate) last_turn: u64,
}

impl Keys {
    /// Returns the actions that have a key.
    pub(crate) fn actions(&self) -> impl Iterator<Item = &ActionName> {
        self.of_actions.keys()
    }

    /// Returns the number of keys that a job of this action has.
    pub(crate) fn count_of(&self, action: &str) -> usize {
        self.of_actions.get(action).map_or(0, Vec::len)
    }

    pub(crate) fn next_timer(&self) -> Option<Timestamp> {
        self.timers.first().map(|(at, _)| *at)
    }

    /// Returns what a checkpoint stores. Without turns, the jobs say all about their keys.
    pub(crate) fn records(&self) -> Vec<KeyRecords> {
        let mut all = Vec::new();
        for (scope, keyed) in self.scopes.iter().filter(|(_, it)| it.has_turns) {
            let records: Vec<_> = keyed.records().collect();
            let chunks = records.chunks(limits::KEYS_PER_RECORD_MAX);
            all.extend(
                chunks.map(|it| KeyRecords { of: RuleKey::clone(scope), keys: it.to_vec() }),
            );
        }
        all
    }

    pub(crate) fn limits_of(&self, action: &str) -> impl Iterator<Item = (&RuleKey, &PerKey)> {
        self.of_action(action).map(|(scope, keyed)| (scope.as_ref(), &keyed.limit))
    }

    pub(super) fn of_action(
        &self,
        action: &str,
    ) -> impl DoubleEndedIterator<Item = (&Scope, &Keyed)> + use<'_> {
        let scopes = self.of_actions.get(action).into_iter().flatten();
        scopes.filter_map(|scope| self.scopes.get_key_value(scope))
    }

    /// Returns the limits of a job, each with the number of its key.
    pub(super) fn of_job(&self, job: &Job) -> Vec<(&Scope, &Keyed, u64)> {
        let all = self.of_action(&job.spec.action);
        all.map(|(scope, it)| (scope, it, it.limit.number(job.spec.parameters.as_ref()))).collect()
    }

    /// Returns the lanes that a job passes through, each with its limit.
    pub(super) fn lanes_of(&self, job: &Job) -> Vec<(&Scope, &Keyed, LaneId)> {
        let keys = self.of_job(job);
        let Some(queued) = keys.last().map(|(.., key)| QueuedJob::of(job, *key)) else {
            return Vec::new();
        };
        let lane = |it: &Keyed, key| it.lane_of(key, &job.spec.action, Shape::of(job), queued);
        keys.into_iter().map(|(scope, it, key)| (scope, it, lane(it, key))).collect()
    }

    fn numbers_of(&self, job: &Job) -> Vec<(Scope, u64)> {
        self.of_job(job).into_iter().map(|(scope, _, key)| (Arc::clone(scope), key)).collect()
    }

    fn take_scope(&mut self, scope: &Scope) -> Option<Keyed> {
        let keyed = self.scopes.remove(scope)?;
        if let Some((at, _)) = keyed.next_timer() {
            self.timers.remove(&(at, Arc::clone(scope)));
        }
        Some(keyed)
    }

    /// Moves the keys of an action to a name that has no jobs.
    pub(super) fn rename(&mut self, from: &ActionName, to: &ActionName) {
        self.remove_action(to);
        let Some(mut scopes) = self.of_actions.remove(from) else { return };
        for scope in &mut scopes {
            let Some(mut keyed) = self.take_scope(scope) else { continue };
            keyed.rename(from, to);
            if matches!(**scope, RuleKey::Limits(_)) {
                *scope = Arc::new(RuleKey::Limits(to.clone()));
            }
            self.timers.extend(keyed.next_timer().map(|(at, _)| (at, Arc::clone(scope))));
            self.scopes.insert(Arc::clone(scope), keyed);
        }
        self.of_actions.insert(to.clone(), scopes);
    }

    /// Removes the keys of an action that has no jobs.
    pub(crate) fn remove_action(&mut self, action: &str) {
        self.release(action);
    }

    /// Takes an action out of its limits, and returns those that no other action has.
    fn release(&mut self, action: &str) -> Vec<(Scope, Keyed)> {
        let scopes = self.of_actions.remove(action).unwrap_or_default();
        let unused = scopes.into_iter().filter_map(|scope| {
            let actions = &mut self.scopes.get_mut(&scope)?.actions;
            actions.remove(action);
            actions.is_empty().then_some(())?;
            self.take_scope(&scope).map(|keyed| (scope, keyed))
        });
        unused.collect()
    }
}

impl Queue {
    /// Gives actions other limits, while their jobs are not counted. A changed limit must come with all its actions.
    ///
    /// A key keeps its hold while its template is the same, and its bucket while its rate is too.
    pub(crate) fn set_keys(&mut self, new: &BTreeMap<ActionName, Vec<(RuleKey, PerKey)>>) {
        let old: Vec<_> = new.keys().flat_map(|action| self.keys.release(action)).collect();
        let has_turns = self.ranking == Ranking::Strict;
        for (action, limits) in new {
            for (of, limit) in limits {
                let scope = Arc::new(of.clone());
                self.keys.of_actions.entry(action.clone()).or_default().push(Arc::clone(&scope));
                let keyed = self.keys.scopes.entry(scope);
                let keyed = keyed.or_insert_with(|| Keyed::new(limit.clone(), has_turns));
                keyed.actions.insert(action.clone());
            }
        }
        for (scope, old) in old {
            let new = self.keys.scopes.get(&scope).filter(|it| it.limit.key == old.limit.key);
            let Some(has_same_rate) = new.map(|it| it.limit.rate == old.limit.rate) else {
                continue;
            };
            for record in old.records() {
                let full = KeyRecord { full_at_us: 0, opens_at: None, ..record };
                let kept = if has_same_rate { record } else { full };
                self.change_key(&scope, record.number, |key, _| key.record = kept);
            }
        }
    }

    /// Restores [`Keys::records`] after the jobs have been queued.
    pub(crate) fn restore_keys(&mut self, all: Vec<KeyRecords>, last_turn: u64) {
        for KeyRecords { of, keys } in all {
            let scope = Arc::new(of);
            for record in keys {
                self.change_key(&scope, record.number, |key, _| key.record = record);
            }
        }
        self.keys.last_turn = last_turn;
    }

    /// Counts a job against its keys when it gets a slot, or releases it.
    pub(crate) fn count_run(&mut self, job: &Job, is_running: bool) {
        self.ready.mark(&job.spec.action);
        for (scope, number) in self.keys.numbers_of(job) {
            self.change_key(&scope, number, |key, _| {
                key.running = if is_running { key.running + 1 } else { key.running - 1 };
            });
        }
    }

    /// Takes a token from each key of a job that starts, and ends the turn of the last one.
    pub(crate) fn count_start(&mut self, job: &Job, now: Timestamp) {
        let mut keys = self.keys.numbers_of(job).into_iter().peekable();
        while let Some((scope, number)) = keys.next() {
            let rate = self.keys.scopes.get(&scope).and_then(|keyed| keyed.limit.rate);
            self.change_key(&scope, number, |Key { record, .. }, turn| {
                if let Some(rate) = rate {
                    (record.full_at_us, record.opens_at) = rate.take(record.full_at_us, now);
                }
                if keys.peek().is_none() {
                    record.turn = turn;
                }
            });
        }
    }

    /// Checks whether the rates of a job's keys allow a start that comes `delay` after its claim.
    pub(crate) fn allows_late_start(&self, job: &Job, delay: Span, now: Timestamp) -> bool {
        self.keys_of(job).all(|(limit, key)| {
            limit.rate.is_none_or(|rate| rate.allows_late(key.full_at_us, delay, now))
        })
    }

    pub(crate) fn has_held_key(&self, job: &Job, now: Timestamp) -> bool {
        self.keys_of(job).any(|(_, key)| key.held_until > Some(now))
    }

    fn keys_of(&self, job: &Job) -> impl Iterator<Item = (&PerKey, KeyRecord)> {
        self.keys.numbers_of(job).into_iter().filter_map(|(scope, number)| {
            self.keys.scopes.get(&scope).map(|keyed| (&keyed.limit, keyed.key(number).record))
        })
    }

    pub(crate) fn count_late_start(&mut self, job: &Job, delay: Span, now: Timestamp) {
        for (scope, number) in self.keys.numbers_of(job) {
            let Some(rate) = self.keys.scopes.get(&scope).and_then(|it| it.limit.rate) else {
                continue;
            };
            self.change_key(&scope, number, |Key { record, .. }, _| {
                rate.take_late(&mut record.full_at_us, &mut record.opens_at, delay, now);
            });
        }
    }

    /// Keeps all jobs that share a key with this one from starting before `until`. `None` ends their holds.
    pub(super) fn hold_keys(&mut self, job: &Job, until: Option<Timestamp>) {
        for (scope, number) in self.keys.numbers_of(job) {
            self.change_key(&scope, number, |key, _| {
                key.record.held_until = until.and(key.record.held_until.max(until));
            });
        }
    }

    /// Records whether a job keeps the later jobs of an ordered key waiting for its next attempt.
    pub(crate) fn keep_order(&mut self, job: &Job, is_kept: bool) {
        let first = self.keys.of_action(&job.spec.action).next();
        let Some((scope, keyed)) = first.filter(|(_, it)| it.limit.is_ordered) else { return };
        let (scope, key) = (Arc::clone(scope), keyed.limit.number(job.spec.parameters.as_ref()));
        self.change_keyed(&scope, |keyed, moves| keyed.set_begun(key, job.id, is_kept, moves));
    }

    /// Opens and forgets the keys whose time has come. Returns whether one of them has jobs.
    pub(crate) fn open_keys(&mut self, now: Timestamp) -> bool {
        let mut has_jobs = false;
        for _ in 0..limits::KEY_TIMERS_PER_ENTRY_MAX {
            let Some((_, scope)) = self.keys.timers.first().filter(|(at, _)| *at <= now) else {
                break;
            };
            let Some((_, number)) = self.keys.scopes.get(scope).and_then(Keyed::next_timer) else {
                break;
            };
            self.change_key(&Arc::clone(scope), number, |key, _| {
                has_jobs |= !key.is_idle();
                key.record.expire(now);
            });
        }
        has_jobs
    }

    /// Adds a job of an action with keys.
    pub(super) fn insert_keyed(&mut self, job: &Job, place: Order) {
        let keys = self.keys.numbers_of(job);
        let Some(((scope, first), (_, last))) = keys.first().zip(keys.last()) else { return };
        for (scope, number) in &keys {
            self.change_key(scope, *number, |key, _| key.queued += 1);
        }
        let queued = QueuedJob::of(job, *last);
        self.change_keyed(scope, |keyed, moves| {
            let lane = keyed.lane_of(*first, &job.spec.action, Shape::of(job), queued);
            keyed.insert(&lane, keyed.rank(place, job.has_begun()), (place, queued), moves);
        });
    }

    /// Removes a job of an action with keys, and returns whether it was queued.
    pub(super) fn remove_keyed(&mut self, job: &Job, place: Order) -> bool {
        let (keys, mut was_in) = (self.keys.numbers_of(job), false);
        let Some(((scope, first), (_, last))) = keys.first().zip(keys.last()) else { return false };
        self.change_keyed(scope, |keyed, moves| {
            let queued = QueuedJob::of(job, *last);
            let lane = keyed.lane_of(*first, &job.spec.action, Shape::of(job), queued);
            // The job may have begun since it was queued.
            let ranks = [false, true].map(|has_begun| keyed.rank(place, has_begun));
            was_in = ranks.into_iter().any(|rank| keyed.remove(&lane, rank, moves));
        });
        for (scope, number) in keys.iter().filter(|_| was_in) {
            self.change_key(scope, *number, |key, _| key.queued -= 1);
        }
        was_in
    }

    /// Changes a key. `f` also gets a turn that is behind those of all keys.
    fn change_key(&mut self, scope: &Scope, number: u64, f: impl FnOnce(&mut Key, u64)) {
        self.keys.last_turn += u64::from(self.ranking == Ranking::Strict);
        let turn = self.keys.last_turn;
        self.change_keyed(scope, |keyed, moves| {
            keyed.change(number, turn, moves, |it| f(it, turn));
        });
    }

    fn change_keyed(&mut self, scope: &Scope, f: impl FnOnce(&mut Keyed, &mut Vec<Move>)) {
        let Some(keyed) = self.keys.scopes.get_mut(scope) else { return };
        let timer = |keyed: &Keyed| keyed.next_timer().map(|(at, _)| (at, Arc::clone(scope)));
        let (before, mut moves) = (timer(keyed), Vec::new());
        f(keyed, &mut moves);
        if let Some(before) = before {
            self.keys.timers.remove(&before);
        }
        self.keys.timers.extend(timer(keyed));
        for one in moves {
            self.pass_on(scope, one);
        }
    }

    /// Applies a move to the next key of its job, or else to its subqueue.
    fn pass_on(&mut self, from: &Scope, Move { lane, entry, turn, is_admitted }: Move) {
        let (place, job) = entry;
        let last = self.keys.of_actions.get(&lane.action).and_then(|all| all.last());
        if let Some(next) = last.filter(|last| *last != from).cloned() {
            return self.change_keyed(&next, |keyed, moves| {
                let lane = keyed.lane_of(job.key, &lane.action, lane.shape, job);
                if is_admitted {
                    keyed.insert(&lane, place, entry, moves);
                } else {
                    keyed.remove(&lane, place, moves);
                }
            });
        }
        let line = self.shapes.get_mut(&lane.action).and_then(|all| all.get_mut(&lane.shape));
        let line = line.expect("a queued job has a subqueue");
        let by_turn =
            (self.ranking == Ranking::Strict).then(|| (&mut line.by_turn, with_turn(place, turn)));
        for (jobs, place) in by_turn.into_iter().chain([(&mut line.open, place)]) {
            if is_admitted {
                jobs.insert(place, job);
            } else {
                jobs.remove(place);
            }
        }
        self.ready.mark(&lane.action);
        self.reconsider_runs(&lane.action);
    }
}
