//! The jobs of an action that has a limit for each key.
//!
//! Of each key only as many jobs stand in the line as the key has room for. The others are parked here, so that
//! a claim never walks over them, and move up when a run of their key ends.

use std::collections::{BTreeMap, VecDeque};

use super::{Order, WaitingLine, WaitingLines};
use crate::record::{Job, JobId, PerKey};
use crate::state::Shape;

/// [`PerKey::number`], and a shape: a job that fits nowhere does not hold back those of other shapes.
type Kind = (u64, Shape);

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Keyed {
    pub(super) limit: PerKey,
    lanes: BTreeMap<Kind, Lane>,
    /// Apart from the lanes, which are too many for a processor's cache: a claim changes only this.
    running: BTreeMap<Kind, usize>,
}

/// The jobs of one kind that run or are due.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
struct Lane {
    /// Those that run or stand in the line, in their order.
    admitted: VecDeque<Order>,
    parked: BTreeMap<Order, JobId>,
}

impl Keyed {
    /// With these jobs that run, and none that waits.
    pub(super) fn new<'a>(limit: PerKey, running: impl Iterator<Item = &'a Job>) -> Self {
        let mut keyed = Self { limit, lanes: BTreeMap::new(), running: BTreeMap::new() };
        for job in running {
            let kind = keyed.kind_of(job);
            keyed.lanes.entry(kind.clone()).or_default().admit(job.place());
            *keyed.running.entry(kind).or_default() += 1;
        }
        keyed
    }

    fn kind_of(&self, job: &Job) -> Kind {
        (self.limit.number(job.spec.parameters.as_ref()), Shape::of(job))
    }

    /// How many more jobs of this key may run.
    pub(super) fn room(&self, key: u64) -> usize {
        let from = self.running.range((key, Shape::default())..);
        let running = from.take_while(|(kind, _)| kind.0 == key).map(|(_, count)| count).sum();
        usize::try_from(self.limit.max_running.get()).unwrap_or(usize::MAX).saturating_sub(running)
    }

    pub(super) fn is_parked(&self, job: &Job) -> bool {
        self.lanes
            .get(&self.kind_of(job))
            .is_some_and(|lane| lane.parked.contains_key(&job.place()))
    }

    pub(super) fn insert(&mut self, lines: &mut WaitingLines, job: &Job) {
        let ((key, shape), place) = (self.kind_of(job), job.place());
        let line = lines.entry(shape.clone()).or_default();
        let of_key = self.lanes.entry((key, shape)).or_default();
        if of_key.parked.first_key_value().is_some_and(|(first, _)| *first < place) {
            of_key.parked.insert(place, job.id);
            line.parked += 1;
        } else {
            of_key.admit(place);
            line.open.insert(place, (job.id, key));
            self.balance(lines, key);
        }
    }

    /// A job of this key has left the line, and runs. That takes room only from other shapes.
    pub(super) fn start(&mut self, lines: &mut WaitingLines, job: &Job, key: u64) {
        *self.running.entry((key, Shape::of(job))).or_default() += 1;
        if lines.len() > 1 {
            self.balance(lines, key);
        }
    }

    /// The run of a job is over.
    pub(super) fn end(&mut self, lines: &mut WaitingLines, job: &Job) {
        let kind = self.kind_of(job);
        let running = self.running.get_mut(&kind).expect("a run that ends has begun");
        *running -= 1;
        if *running == 0 {
            self.running.remove(&kind);
        }
        self.remove(lines, job);
    }

    /// Forgets a job that neither runs nor stands in the line, and says whether it was known.
    pub(super) fn remove(&mut self, lines: &mut WaitingLines, job: &Job) -> bool {
        let (kind, place) = (self.kind_of(job), job.place());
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
        self.balance(lines, kind.0);
        true
    }

    /// Has as many jobs of a key stand in each line as there is room for.
    fn balance(&mut self, lines: &mut WaitingLines, key: u64) {
        let room = self.room(key);
        let from = self.lanes.range_mut((key, Shape::default())..);
        for (kind, lane) in from.take_while(|(kind, _)| kind.0 == key) {
            if let Some(line) = lines.get_mut(&kind.1) {
                lane.admit_up_to(room + self.running.get(kind).unwrap_or(&0), key, line);
            }
        }
    }
}

impl Lane {
    fn admit(&mut self, place: Order) {
        self.admitted.insert(self.admitted.partition_point(|other| *other < place), place);
    }

    fn admit_up_to(&mut self, count: usize, key: u64, line: &mut WaitingLine) {
        while self.admitted.len() > count
            && let Some(at) = self.admitted.iter().rposition(|place| line.open.contains_key(place))
            && let Some(place) = self.admitted.remove(at)
        {
            self.parked.extend(line.open.remove(&place).map(|(id, _)| (place, id)));
            line.parked += 1;
        }
        while self.admitted.len() < count
            && let Some((place, id)) = self.parked.pop_first()
        {
            self.admit(place);
            line.open.insert(place, (id, key));
            line.parked -= 1;
        }
    }
}
