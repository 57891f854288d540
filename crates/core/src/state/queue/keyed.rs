//! Enforces an action's per-key concurrency limit.
//!
//! A subqueue holds only as many jobs of a key as the key has free slots. The others are parked here, where a
//! claim never scans them, and are promoted when a run with their key ends.
//!
//! A key can have a thousand shapes, and one entry can queue or remove thousands of jobs. So only the start and the
//! end of a run, which change the key's free slots, visit its other shapes.

use std::collections::{BTreeMap, VecDeque};

use super::open::next_by;
use super::{Order, QueuedJob, Ranking, SortBy, WaitingLine, WaitingLines};
use crate::record::{Job, JobId, PerKey};
use crate::state::Shape;

/// A key hash from [`PerKey::number`] and a shape. With the shape, a job that fits no worker does not block
/// other shapes.
type Kind = (u64, Shape);

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Keyed {
    pub(super) limit: PerKey,
    ranking: Ranking,
    lanes: BTreeMap<Kind, Lane>,
    /// The running counts. A claim changes only these, so they are separate from the lanes, which exceed the
    /// CPU cache.
    running: BTreeMap<Kind, usize>,
}

/// The running and due jobs with one key and shape.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
struct Lane {
    /// The jobs that are running or in the subqueue, in claim order.
    admitted: VecDeque<Order>,
    parked: BTreeMap<Order, QueuedJob>,
}

impl Keyed {
    /// Creates the state with these running jobs and no queued ones.
    pub(super) fn new<'a>(
        limit: PerKey,
        ranking: Ranking,
        running: impl Iterator<Item = &'a Job>,
    ) -> Self {
        let mut keyed = Self { limit, ranking, lanes: BTreeMap::new(), running: BTreeMap::new() };
        for job in running {
            let kind = keyed.kind_of(job);
            keyed.lanes.entry(kind.clone()).or_default().admit(ranking.place(job));
            *keyed.running.entry(kind).or_default() += 1;
        }
        keyed
    }

    fn kind_of(&self, job: &Job) -> Kind {
        (self.limit.number(job.spec.parameters.as_ref()), Shape::of(job))
    }

    /// Returns how many more jobs with this key may run.
    pub(super) fn free_slots(&self, key: u64) -> usize {
        let from = self.running.range((key, Shape::default())..);
        let running = from.take_while(|(kind, _)| kind.0 == key).map(|(_, count)| count).sum();
        usize::try_from(self.limit.max_running.get()).unwrap_or(usize::MAX).saturating_sub(running)
    }

    pub(super) fn is_parked(&self, job: &Job) -> bool {
        self.lanes
            .get(&self.kind_of(job))
            .is_some_and(|lane| lane.parked.contains_key(&self.ranking.place(job)))
    }

    /// Returns the oldest job that is parked behind this one, if it is older.
    pub(super) fn older_parked(&self, job: &Job) -> Option<JobId> {
        let lane = self.lanes.get(&self.kind_of(job))?;
        let (place, parked) = next_by(&lane.parked, SortBy::Age, None)?;
        (SortBy::Age.key(place) < SortBy::Age.key(self.ranking.place(job))).then_some(parked.id)
    }

    pub(super) fn insert(&mut self, lines: &mut WaitingLines, job: &Job) {
        let (kind, place) = (self.kind_of(job), self.ranking.place(job));
        let queued = QueuedJob::of(job, kind.0);
        let line = lines.entry(kind.1.clone()).or_default();
        let of_key = self.lanes.entry(kind.clone()).or_default();
        if of_key.parked.first_key_value().is_some_and(|(first, _)| *first < place) {
            of_key.parked.insert(place, queued);
            line.parked += 1;
        } else {
            of_key.admit(place);
            line.open.insert(place, queued);
            self.balance_lane(lines, &kind);
        }
    }

    /// Counts a job that left its subqueue to run. Only the key's other shapes lose a slot by this.
    pub(super) fn start(&mut self, lines: &mut WaitingLines, job: &Job, key: u64) {
        *self.running.entry((key, Shape::of(job))).or_default() += 1;
        if lines.len() > 1 {
            self.balance(lines, key);
        }
    }

    /// Counts a running job that does not come from a subqueue.
    pub(super) fn add_run(&mut self, lines: &mut WaitingLines, job: &Job) {
        let kind = self.kind_of(job);
        self.lanes.entry(kind.clone()).or_default().admit(self.ranking.place(job));
        *self.running.entry(kind.clone()).or_default() += 1;
        self.balance(lines, kind.0);
    }

    /// Releases the slot of a job whose run has ended.
    pub(super) fn end(&mut self, lines: &mut WaitingLines, job: &Job) {
        let kind = self.kind_of(job);
        let running = self.running.get_mut(&kind).expect("the run was counted when it started");
        *running -= 1;
        if *running == 0 {
            self.running.remove(&kind);
        }
        self.remove(lines, job);
        self.balance(lines, kind.0);
    }

    /// Removes a job that is neither running nor in a subqueue. Returns whether it was tracked.
    pub(super) fn remove(&mut self, lines: &mut WaitingLines, job: &Job) -> bool {
        let (kind, place) = (self.kind_of(job), self.ranking.place(job));
        let Some(lane) = self.lanes.get_mut(&kind) else { return false };
        if let Ok(at) = lane.admitted.binary_search(&place) {
            lane.admitted.remove(at);
        } else if lane.parked.remove(&place).is_some() {
            lines.entry(Shape::of(job)).and_modify(|line| line.parked -= 1);
        } else {
            return false;
        }
        if lane.admitted.is_empty() && lane.parked.is_empty() {
            self.lanes.remove(&kind);
        }
        self.balance_lane(lines, &kind);
        true
    }

    /// Parks or promotes jobs until each subqueue has as many jobs of this key as the key has free slots.
    fn balance(&mut self, lines: &mut WaitingLines, key: u64) {
        let room = self.free_slots(key);
        let from = self.lanes.range_mut((key, Shape::default())..);
        for (kind, lane) in from.take_while(|(kind, _)| kind.0 == key) {
            let may_change = !lane.parked.is_empty() || lane.admitted.len() > room;
            if may_change && let Some(line) = lines.get_mut(&kind.1) {
                lane.admit_up_to(room + self.running.get(kind).unwrap_or(&0), line);
            }
        }
    }

    /// Like [`Self::balance`], for one shape.
    fn balance_lane(&mut self, lines: &mut WaitingLines, kind: &Kind) {
        let count = self.free_slots(kind.0) + self.running.get(kind).unwrap_or(&0);
        if let Some(lane) = self.lanes.get_mut(kind)
            && let Some(line) = lines.get_mut(&kind.1)
        {
            lane.admit_up_to(count, line);
        }
    }
}

impl Lane {
    fn admit(&mut self, place: Order) {
        self.admitted.insert(self.admitted.partition_point(|other| *other < place), place);
    }

    fn admit_up_to(&mut self, count: usize, line: &mut WaitingLine) {
        while self.admitted.len() > count
            && let Some(at) = self.admitted.iter().rposition(|place| line.open.contains(*place))
            && let Some(place) = self.admitted.remove(at)
        {
            self.parked.extend(line.open.remove(place).map(|job| (place, job)));
            line.parked += 1;
        }
        while self.admitted.len() < count
            && let Some((place, job)) = self.parked.pop_first()
        {
            self.admit(place);
            line.open.insert(place, job);
            line.parked -= 1;
        }
    }
}
