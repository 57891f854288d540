//! Measures the work of one entry by counting, which gives the same result on every machine.

use std::fmt;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::time::{Duration, Instant};

use stint_core::{Budget, Command, Event, Outcome, State, Timestamp, limits};

use crate::kinds::kinds_of;

/// The number of entries that a report lists for each measure.
const LISTED_MAX: usize = 5;

/// The most allocations of one entry. They take a release build about a second, with the work between them.
const ALLOCATIONS_MAX: u64 = 4_000_000;

/// The most bytes that one entry may allocate in all, which counts the copies of quadratic algorithms.
const ALLOCATED_BYTES_MAX: u64 = 1 << 30;

/// The most memory that one entry may add: half of what a small replica has.
const PEAK_BYTES_MAX: u64 = 128 << 20;

#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Cost {
    events: usize,
    /// The number of jobs that were created, released or ended, without notifications.
    jobs: usize,
    allocations: u64,
    allocated_bytes: u64,
    /// The most memory that the entry had added at any moment.
    peak_bytes: u64,
    /// Only for the report, where it shows work that allocates nothing.
    time: Duration,
}

/// The values that a replica applies: a command, its time and its budget.
#[derive(Clone, Copy)]
pub(crate) struct Input<'a> {
    pub(crate) at: Timestamp,
    pub(crate) command: &'a Command,
    pub(crate) budget: Budget,
}

impl Input<'_> {
    pub(crate) fn apply_to(self, state: &mut State) -> Outcome {
        state.apply_within(self.at, self.command.clone(), self.budget)
    }

    /// Returns a tick in place of the command.
    pub(crate) const fn tick(self) -> Self {
        Self { command: &Command::Tick, ..self }
    }
}

/// Checks whether the leader would propose another entry at once.
pub(crate) fn is_pending(state: &State) -> bool {
    state.next_deadline().is_some_and(|at| at <= state.now())
}

/// Applies a command and counts its work.
pub(crate) fn measure(state: &mut State, input: Input<'_>) -> (Outcome, Cost) {
    let Input { at, command, budget } = input;
    let command = command.clone();
    let (began, mut outcome) = (Instant::now(), None);
    // The counter does not recover from a panic that passes through it.
    let apply = AssertUnwindSafe(|| state.apply_within(at, command, budget));
    let memory = allocation_counter::measure(|| outcome = Some(catch_unwind(apply)));
    let outcome =
        outcome.expect("the closure has run").unwrap_or_else(|panic| resume_unwind(panic));
    let cost = Cost {
        events: outcome.events.len(),
        jobs: outcome.events.iter().filter(|event| is_counted(event)).count(),
        allocations: memory.count_total,
        allocated_bytes: memory.bytes_total,
        peak_bytes: memory.bytes_max,
        time: began.elapsed(),
    };
    (outcome, cost)
}

fn is_counted(event: &Event) -> bool {
    let (Event::Submitted(job) | Event::Released(job) | Event::Ended(job)) = event else {
        return false;
    };
    job.spec.parameters.as_ref().is_none_or(|all| !all.contains_key("notifier"))
}

impl Cost {
    /// Panics if the entry did more work than any entry may.
    pub(crate) fn check(&self, Input { command, budget, .. }: Input<'_>) {
        let kind = kinds_of(command)[0];
        // A command about one job, and a backfill beside it, may each create a whole run. The rest is consequences.
        let is_about_one_job = matches!(
            command,
            Command::Tick
                | Command::Submit(_)
                | Command::Cancel { .. }
                | Command::ForceCancel { .. }
                | Command::Delete { .. }
                | Command::Decide { .. }
        );
        let budgeted = usize::try_from(budget.jobs).expect("a small number");
        let jobs_max = 2 * limits::DESCENDANTS_MAX + 8 * budgeted;
        assert!(!is_about_one_job || self.jobs <= jobs_max, "{kind} exceeds {budget:?}: {self}");
        assert!(self.peak_bytes <= PEAK_BYTES_MAX, "{kind} takes too much memory: {self}");
        assert!(self.allocations <= ALLOCATIONS_MAX, "{kind} allocates too often: {self}");
        assert!(self.allocated_bytes <= ALLOCATED_BYTES_MAX, "{kind} copies too much: {self}");
    }
}

/// The slowest entries and those that took the most memory, one of each kind of command.
#[derive(Debug, Default)]
pub(crate) struct Costliest([Vec<Measured>; 2]);

#[derive(Debug, Clone, Copy)]
struct Measured {
    cost: Cost,
    seed: u64,
    kind: &'static str,
}

impl Costliest {
    pub(crate) fn add(&mut self, cost: &Cost, seed: u64, command: &Command) {
        if cost.time > Duration::from_millis(1) {
            self.insert(Measured { cost: *cost, seed, kind: kinds_of(command)[0] });
        }
    }

    pub(crate) fn merge(&mut self, other: &Self) {
        other.0.iter().flatten().for_each(|one| self.insert(*one));
    }

    fn insert(&mut self, new: Measured) {
        let measures: [fn(&Cost) -> u128; 2] = [|it| it.time.as_nanos(), |it| it.peak_bytes.into()];
        for (list, measure) in self.0.iter_mut().zip(measures) {
            list.push(new);
            list.sort_by_key(|one| std::cmp::Reverse(measure(&one.cost)));
            let mut kinds = std::collections::BTreeSet::new();
            list.retain(|one| kinds.insert(one.kind));
            list.truncate(LISTED_MAX);
        }
    }
}

impl fmt::Display for Cost {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { events, allocations, allocated_bytes, peak_bytes, time, .. } = self;
        let (total, peak) = (allocated_bytes >> 20, peak_bytes >> 20);
        write!(
            f,
            "{time:.0?}, {events} events, {allocations} allocations of {total} MiB, {peak} MiB at once"
        )
    }
}

impl fmt::Display for Costliest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (title, list) in ["slowest", "largest"].iter().zip(&self.0) {
            writeln!(f, "the {title} entries:")?;
            for Measured { cost, seed, kind } in list {
                writeln!(f, "  {kind} in seed {seed}: {cost}")?;
            }
        }
        Ok(())
    }
}
