//! The keys of one limit, and the jobs that wait for them.
//!
//! The queued jobs of a key form *lanes*. A lane admits its first job to a subqueue while the key is open. The others are
//! parked here, where a claim never scans them. Without turns, a lane admits as many jobs as its key has free slots.
//!
//! A key can have a thousand lanes, and one entry can queue or remove thousands of jobs. So only a change to the key itself,
//! or to its order, visits its other lanes.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Bound::{Excluded, Unbounded};

use super::open::next_by;
use super::{Order, QueuedJob, SortBy};
use crate::record::{ActionName, JobId, KeyRecord, KeyWait, PerKey, Timestamp, limits};
use crate::state::Shape;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Keyed {
    pub(super) limit: PerKey,
    pub(super) has_turns: bool,
    /// The actions that have this limit.
    pub(super) actions: BTreeSet<ActionName>,
    keys: BTreeMap<u64, Key>,
    lanes: BTreeMap<LaneId, Lane>,
    /// With `ordered`, the jobs that wait for another attempt, by key. They need not be due.
    begun: BTreeSet<(u64, JobId)>,
    /// The keys that have jobs, by the end of their hold or the time of their next token.
    opening: BTreeSet<(Timestamp, u64)>,
    /// The keys without jobs, by the time at which they are forgotten.
    idle: BTreeSet<(Timestamp, u64)>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) struct Key {
    pub(super) record: KeyRecord,
    pub(super) queued: usize,
    pub(super) running: usize,
}

/// The properties that the jobs of a lane share. A job that cannot start therefore blocks none that could.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Default)]
pub(super) struct LaneId {
    pub(super) key: u64,
    pub(super) action: ActionName,
    pub(super) shape: Shape,
    /// See [`QueuedJob::key`].
    last_key: u64,
    /// See [`QueuedJob::group`].
    group: u64,
}

/// A job with its position in the queue.
pub(super) type Entry = (Order, QueuedJob);

/// The jobs of a lane, by their rank. That is their position, unless the key is ordered.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
struct Lane {
    admitted: VecDeque<(Order, Entry)>,
    parked: BTreeMap<Order, Entry>,
    /// The turn with which its jobs were admitted.
    turn: u64,
}

/// A job that a lane has admitted or taken back.
pub(super) struct Move {
    pub(super) lane: LaneId,
    pub(super) entry: Entry,
    pub(super) turn: u64,
    pub(super) is_admitted: bool,
}

impl Keyed {
    pub(super) fn new(limit: PerKey, has_turns: bool) -> Self {
        let (actions, keys, lanes, begun, opening, idle) = Default::default();
        Self { limit, has_turns, actions, keys, lanes, begun, opening, idle }
    }

    pub(super) fn key(&self, number: u64) -> Key {
        self.keys.get(&number).copied().unwrap_or_default()
    }

    pub(super) fn records(&self) -> impl Iterator<Item = KeyRecord> {
        self.keys.values().map(|key| key.record)
    }

    /// Returns each lane with its first job and its length.
    pub(super) fn lanes(&self) -> impl Iterator<Item = (&LaneId, QueuedJob, usize)> {
        self.lanes.iter().filter_map(|(id, lane)| {
            Some((id, lane.first()?.1.1, lane.admitted.len() + lane.parked.len()))
        })
    }

    pub(super) fn lane_of(&self, key: u64, action: &str, shape: Shape, job: QueuedJob) -> LaneId {
        // Jobs that run one at a time keep their order, even if the first waits for its code.
        let group =
            if self.has_turns && self.limit.max_running.get() > 1 { job.group() } else { 0 };
        LaneId { key, action: action.into(), shape, last_key: job.key, group }
    }

    /// Returns a job's rank in its lane. An ordered key ignores priorities, and first finishes the work that has begun.
    pub(super) const fn rank(&self, place: Order, has_begun: bool) -> Order {
        match (self.limit.is_ordered, has_begun) {
            (false, _) => place,
            (true, true) => (0, place.1),
            (true, false) => (SortBy::Age.key(place).0 + 1, place.1),
        }
    }

    pub(super) fn free_slots(&self, key: u64) -> usize {
        self.limit.slots().saturating_sub(self.key(key).running)
    }

    /// Returns how many jobs with this key may start now.
    pub(super) fn room(&self, key: u64, now: Timestamp) -> usize {
        let record = self.key(key).record;
        let tokens = self.limit.rate.map_or(u64::MAX, |it| it.starts_left(record.full_at_us, now));
        let tokens = if record.wait().is_some() { 0 } else { tokens };
        self.free_slots(key).min(usize::try_from(tokens).unwrap_or(usize::MAX))
    }

    /// Returns what keeps a job from starting, apart from the jobs that are ahead in its lane.
    pub(super) fn wait(&self, key: u64, job: JobId) -> Option<KeyWait> {
        let ahead = || {
            let due = self.next_in_order(key).map(|(_, (_, first))| first.id);
            due.or_else(|| self.first_begun(key)).filter(|first| *first != job)
        };
        let is_full = self.free_slots(key) == 0;
        (self.key(key).record.wait())
            .or_else(|| is_full.then(|| KeyWait::Slots(self.limit.max_running.get())))
            .or_else(|| ahead().map(|first| KeyWait::Order(vec![first])))
    }

    pub(super) fn is_parked(&self, lane: &LaneId, rank: Order) -> bool {
        self.lanes.get(lane).is_some_and(|lane| lane.parked.contains_key(&rank))
    }

    pub(super) fn contains(&self, id: &LaneId, rank: Order) -> bool {
        self.is_parked(id, rank) || self.lanes.get(id).is_some_and(|it| it.find(rank).is_ok())
    }

    /// Checks whether the jobs that are ahead in a lane will take all free slots of its key.
    pub(super) fn is_behind(&self, id: &LaneId, rank: Order) -> bool {
        let Some(lane) = self.lanes.get(id).filter(|_| self.is_parked(id, rank)) else {
            return false;
        };
        let left = self.free_slots(id.key).saturating_sub(lane.admitted.len());
        lane.parked.range(..rank).take(left).count() == left
    }

    pub(super) fn parked_behind(&self, lane: &LaneId, rank: Order) -> Option<Entry> {
        let mut behind = self.lanes.get(lane)?.parked.range((Excluded(rank), Unbounded));
        behind.next().map(|(_, entry)| *entry)
    }

    /// Returns the first job of a lane and those behind it, for as many as its key has room.
    pub(super) fn startable_from(
        &self,
        lane: LaneId,
        first: Entry,
        now: Timestamp,
    ) -> impl Iterator<Item = Entry> {
        let room = self.room(lane.key, now);
        std::iter::successors(Some(first), move |(place, _)| self.parked_behind(&lane, *place))
            .take(room)
    }

    /// Returns the oldest job that is parked in a lane, if it is older than `place` and may go first.
    pub(super) fn older_parked(&self, lane: &LaneId, place: Order) -> Option<JobId> {
        let lane = self.lanes.get(lane).filter(|_| !self.limit.is_ordered)?;
        let (other, (_, job)) = next_by(&lane.parked, SortBy::Age, None)?;
        (SortBy::Age.key(other) < SortBy::Age.key(place)).then_some(job.id)
    }

    /// Returns the first time at which a key opens or is forgotten.
    pub(super) fn next_timer(&self) -> Option<(Timestamp, u64)> {
        self.opening.first().into_iter().chain(self.idle.first()).min().copied()
    }

    /// Changes a key. A new one gets `turn`, which is behind all others.
    pub(super) fn change(
        &mut self,
        number: u64,
        turn: u64,
        moves: &mut Vec<Move>,
        f: impl FnOnce(&mut Key),
    ) {
        let record = KeyRecord { number, turn, ..KeyRecord::default() };
        let before = self.keys.get(&number).copied().unwrap_or(Key { record, ..Key::default() });
        let mut key = before;
        f(&mut key);
        if let Some(at) = before.timer() {
            self.timers_of(&before).remove(&(at, number));
        }
        let timer = key.timer();
        self.timers_of(&key).extend(timer.map(|at| (at, number)));
        if key.is_idle() && timer.is_none() {
            self.keys.remove(&number);
        } else {
            self.keys.insert(number, key);
        }
        if self.idle.len() > limits::IDLE_KEYS_MAX
            && let Some((_, first)) = self.idle.pop_first()
        {
            self.keys.remove(&first);
        }
        if (self.width(&before), before.record.turn) != (self.width(&key), key.record.turn) {
            self.balance(number, None, moves);
        }
    }

    /// Records whether a job keeps the other jobs of its ordered key waiting.
    pub(super) fn set_begun(&mut self, key: u64, job: JobId, is_in: bool, moves: &mut Vec<Move>) {
        if if is_in { self.begun.insert((key, job)) } else { self.begun.remove(&(key, job)) } {
            self.balance(key, None, moves);
        }
    }

    pub(super) fn insert(&mut self, id: &LaneId, rank: Order, entry: Entry, moves: &mut Vec<Move>) {
        let key = self.key(id.key);
        let (width, turn) = (self.width(&key), key.record.turn);
        let lane = self.lanes.entry(id.clone()).or_insert_with(|| Lane { turn, ..Lane::default() });
        let (Ok(at) | Err(at)) = lane.find(rank);
        if at < lane.admitted.len() || at < width && lane.parked.is_empty() {
            // Most lanes have one job, and a plain `insert` would allocate four.
            lane.admitted.reserve_exact(usize::from(lane.admitted.is_empty()));
            lane.admitted.insert(at, (rank, entry));
            moves.push(Move { lane: id.clone(), entry, turn, is_admitted: true });
        } else {
            lane.parked.insert(rank, entry);
        }
        self.balance(id.key, Some(id), moves);
    }

    /// Removes a job, and returns whether it was there.
    pub(super) fn remove(&mut self, id: &LaneId, rank: Order, moves: &mut Vec<Move>) -> bool {
        let Some(lane) = self.lanes.get_mut(id) else { return false };
        if let Some((_, entry)) = lane.find(rank).ok().and_then(|at| lane.admitted.remove(at)) {
            moves.push(Move { lane: id.clone(), entry, turn: lane.turn, is_admitted: false });
        } else if lane.parked.remove(&rank).is_none() {
            return false;
        }
        if lane.first().is_none() {
            self.lanes.remove(id);
        }
        self.balance(id.key, Some(id), moves);
        true
    }

    pub(super) fn rename(&mut self, from: &ActionName, to: &ActionName) {
        self.actions.remove(from);
        self.actions.insert(to.clone());
        let mut lanes: Vec<_> = std::mem::take(&mut self.lanes).into_iter().collect();
        for (id, _) in lanes.iter_mut().filter(|(id, _)| id.action == *from) {
            id.action.clone_from(to);
        }
        self.lanes = lanes.into_iter().collect();
    }

    const fn timers_of(&mut self, key: &Key) -> &mut BTreeSet<(Timestamp, u64)> {
        if key.is_idle() { &mut self.idle } else { &mut self.opening }
    }

    /// Returns the number of jobs that each lane of a key admits.
    fn width(&self, key: &Key) -> usize {
        let free = self.limit.slots().saturating_sub(key.running);
        let free = if key.record.wait().is_some() { 0 } else { free };
        if self.has_turns { free.min(1) } else { free }
    }

    fn first_begun(&self, key: u64) -> Option<JobId> {
        let first = self.begun.range((key, JobId::from_bytes([0; 16]))..).next();
        first.filter(|(it, _)| *it == key).map(|(_, job)| *job)
    }

    /// Returns the only queued job that an ordered key may start, with its rank.
    fn next_in_order(&self, key: u64) -> Option<(Order, Entry)> {
        self.limit.is_ordered.then_some(())?;
        let lanes = self.lanes.range(LaneId { key, ..LaneId::default() }..);
        let firsts = lanes.take_while(|(id, _)| id.key == key).filter_map(|(_, it)| it.first());
        let first = firsts.min_by_key(|(rank, _)| *rank);
        first.filter(|(rank, _)| rank.0 == 0 || self.first_begun(key).is_none())
    }

    /// Parks and admits the jobs of a key after a change to it, or to only one of its lanes.
    fn balance(&mut self, number: u64, only: Option<&LaneId>, moves: &mut Vec<Move>) {
        let (key, is_ordered) = (self.key(number), self.limit.is_ordered);
        let (width, next) = (self.width(&key), self.next_in_order(number));
        let (only, first) =
            (only.filter(|_| !is_ordered), LaneId { key: number, ..LaneId::default() });
        let lanes = self.lanes.range_mut(only.unwrap_or(&first)..);
        for (id, lane) in lanes.take_while(|(id, _)| only.map_or(id.key == number, |it| it == *id))
        {
            let width = if is_ordered && lane.first() != next { 0 } else { width };
            lane.fit(width, key.record.turn, |entry, turn, is_admitted| {
                moves.push(Move { lane: id.clone(), entry, turn, is_admitted });
            });
        }
    }
}

impl Key {
    pub(super) const fn is_idle(&self) -> bool {
        self.queued == 0 && self.running == 0
    }

    fn timer(&self) -> Option<Timestamp> {
        let KeyRecord { full_at_us, opens_at, held_until, .. } = self.record;
        let waits = opens_at.into_iter().chain(held_until);
        if !self.is_idle() {
            return waits.min();
        }
        // Whole seconds let one entry forget many keys.
        let end_ms = waits.map(Timestamp::as_ms).fold(full_at_us.div_ceil(1_000), u64::max);
        (end_ms > 0).then(|| Timestamp::from_ms(end_ms.div_ceil(1_000).saturating_mul(1_000)))
    }
}

impl Lane {
    fn first(&self) -> Option<(Order, Entry)> {
        let parked = || self.parked.first_key_value().map(|(rank, entry)| (*rank, *entry));
        self.admitted.front().copied().or_else(parked)
    }

    fn find(&self, rank: Order) -> Result<usize, usize> {
        self.admitted.binary_search_by_key(&rank, |(it, _)| *it)
    }

    /// Admits the first `width` jobs with this turn. `report` gets each change as the fields of a [`Move`].
    fn fit(&mut self, width: usize, turn: u64, mut report: impl FnMut(Entry, u64, bool)) {
        while self.admitted.len() > width
            && let Some((rank, entry)) = self.admitted.pop_back()
        {
            report(entry, self.turn, false);
            self.parked.insert(rank, entry);
        }
        let previous = std::mem::replace(&mut self.turn, turn);
        for (_, entry) in self.admitted.iter().take_while(|_| previous != turn) {
            report(*entry, previous, false);
            report(*entry, turn, true);
        }
        while self.admitted.len() < width
            && let Some((rank, entry)) = self.parked.pop_first()
        {
            report(entry, turn, true);
            self.admitted.push_back((rank, entry));
        }
    }
}
