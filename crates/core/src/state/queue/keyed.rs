//! The jobs of an action that has a limit for each key.
//!
//! Of each key only as many jobs stand in the line as the key has room for. The others are parked here, so that
//! a claim never walks over them, and move up when a run of their key ends.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, VecDeque};

use super::{Line, Lines, Order};
use crate::record::{CapacityMap, Job, JobId, PerKey};

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Keyed {
    pub(super) limit: PerKey,
    /// By [`PerKey::number`]: the keys that have jobs which run or are due.
    lanes: BTreeMap<u64, Lane>,
}

/// The jobs of one key.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
struct Lane {
    running: usize,
    /// In the order of their shapes; nearly always there is one.
    waiting: Vec<Waiting>,
}

/// Those of one key and shape. One that fits nowhere does not hold back those of other shapes.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Waiting {
    need: CapacityMap,
    /// The first of them, which stand in the line.
    open: VecDeque<Order>,
    parked: BTreeMap<Order, JobId>,
}

impl Keyed {
    pub(super) fn new(limit: PerKey) -> Self {
        Self { limit, lanes: BTreeMap::new() }
    }

    fn key_of(&self, job: &Job) -> u64 {
        self.limit.number(job.spec.parameters.as_ref())
    }

    fn max_running(&self) -> usize {
        usize::try_from(self.limit.max_running.get()).unwrap_or(usize::MAX)
    }

    /// How many more jobs of this key may run.
    pub(super) fn room(&self, key: u64) -> usize {
        self.max_running().saturating_sub(self.lanes.get(&key).map_or(0, |lane| lane.running))
    }

    pub(super) fn is_parked(&self, job: &Job) -> bool {
        let mut all = self.lanes.get(&self.key_of(job)).into_iter().flat_map(|lane| &lane.waiting);
        all.any(|waiting| waiting.parked.contains_key(&job.place()))
    }

    pub(super) fn insert(&mut self, lines: &mut Lines, job: &Job) {
        let key = self.key_of(job);
        self.change(lines, key, |lane, lines| {
            let (waiting, place) = (lane.waiting(job.need()), job.place());
            let line = lines.entry(job.need()).or_default();
            if waiting.open.back().is_some_and(|last| place < *last) {
                waiting.open.insert(waiting.open.partition_point(|other| *other < place), place);
                line.open.insert(place, (job.id, key));
            } else {
                waiting.parked.insert(place, job.id);
                line.parked += 1;
            }
        });
    }

    /// Takes out a job that has left the line, where it had this key. It may have begun to run.
    pub(super) fn remove_open(&mut self, lines: &mut Lines, job: &Job, key: u64) {
        self.change(lines, key, |lane, _| {
            lane.running += usize::from(job.run().is_some());
            let open = &mut lane.waiting(job.need()).open;
            // The only one need not be read, which would be from memory that no cache has.
            let at = if open.len() == 1 { Ok(0) } else { open.binary_search(&job.place()) };
            open.remove(at.expect("what stands in the line is known to its key"));
        });
    }

    /// Takes out a job that is not in the line, and says whether it was parked.
    pub(super) fn remove_parked(&mut self, lines: &mut Lines, job: &Job) -> bool {
        self.change(lines, self.key_of(job), |lane, lines| {
            let was_in = lane.waiting(job.need()).parked.remove(&job.place()).is_some();
            lines.entry(job.need()).and_modify(|line| line.parked -= usize::from(was_in));
            was_in
        })
    }

    /// Counts a job that runs, or one that does no longer.
    pub(super) fn count_run(&mut self, lines: &mut Lines, job: &Job) {
        self.change(lines, self.key_of(job), |lane, _| match job.run() {
            Some(_) => lane.running += 1,
            None => lane.running -= 1,
        });
    }

    /// Changes the lane of a key, and then has as many stand in the lines as there is room for.
    fn change<T>(
        &mut self,
        lines: &mut Lines,
        key: u64,
        f: impl FnOnce(&mut Lane, &mut Lines) -> T,
    ) -> T {
        let max_running = self.max_running();
        let mut entry = match self.lanes.entry(key) {
            Entry::Occupied(entry) => entry,
            Entry::Vacant(entry) => entry.insert_entry(Lane::default()),
        };
        let lane = entry.get_mut();
        let result = f(lane, lines);
        let room = max_running.saturating_sub(lane.running);
        lane.waiting.retain_mut(|waiting| {
            if waiting.open.len() != room
                && let Some(line) = lines.get_mut(&waiting.need)
            {
                waiting.open_up_to(room, key, line);
            }
            !waiting.open.is_empty() || !waiting.parked.is_empty()
        });
        if lane.running == 0 && lane.waiting.is_empty() {
            entry.remove();
        }
        result
    }
}

impl Lane {
    fn waiting(&mut self, need: CapacityMap) -> &mut Waiting {
        let at =
            self.waiting.binary_search_by(|other| other.need.cmp(&need)).unwrap_or_else(|at| {
                // There may be a key for each job, and a vector would grow to four at once.
                self.waiting.reserve_exact(1);
                self.waiting
                    .insert(at, Waiting { need, open: VecDeque::new(), parked: BTreeMap::new() });
                at
            });
        self.waiting.get_mut(at).expect("it was found, or put there")
    }
}

impl Waiting {
    fn open_up_to(&mut self, room: usize, key: u64, line: &mut Line) {
        while self.open.len() > room
            && let Some(place) = self.open.pop_back()
        {
            self.parked.extend(line.open.remove(&place).map(|(id, _)| (place, id)));
            line.parked += 1;
        }
        while self.open.len() < room
            && let Some((place, id)) = self.parked.pop_first()
        {
            self.open.push_back(place);
            line.open.insert(place, (id, key));
            line.parked -= 1;
        }
        if self.parked.is_empty() {
            // An empty tree keeps its node.
            self.parked.clear();
        }
    }
}
