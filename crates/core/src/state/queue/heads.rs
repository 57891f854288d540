//! Merges the subqueues that a worker takes into one sequence of jobs. It opens a subqueue only when its turn comes.
//!
//! The jobs with keys compete with the others by the oldest of them that could start. The slot that it wins goes to the key
//! whose turn it is, in any action of that limit and team.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound::{Excluded, Included, Unbounded};

use super::WaitingLine;
use super::keyed::Keyed;
use super::keys::Scope;
use super::open::{OpenJobs, QueuedJob};
use super::order::{Order, SortBy, priority_of};
use super::ready::{Class, Fronts};
use super::turns::Turns;
use crate::record::{JobId, SENDER_PREFIX, TeamName, Worker};
use crate::state::{Shape, State};

/// The next job of a subqueue.
#[derive(Clone, Copy)]
pub(super) struct Head<'a> {
    pub(super) job: QueuedJob,
    pub(super) action: &'a str,
    pub(super) shape: &'a Shape,
    line: &'a OpenJobs,
    place: Order,
    /// The number of jobs that were ahead in its lane. Only the first is in `line`.
    depth: usize,
}

enum Next<'a> {
    Job(Head<'a>),
    /// The first unopened subqueue of a class.
    Line {
        class: &'a Class,
        fronts: &'a Fronts,
        order: Order,
        action: &'a str,
    },
}

/// The jobs of one team whose keys take turns with each other.
struct KeyTurns<'a> {
    turns: Turns<u64, Head<'a>>,
    /// The first job of each subqueue that is not in `turns` yet, by its position in the subqueue's order of turns.
    unopened: BTreeMap<Order, Head<'a>>,
}

pub(super) struct Heads<'a> {
    state: &'a State,
    worker: &'a Worker,
    by: SortBy,
    /// The jobs that take no turns with teams and go first: notifications, or all jobs if there are no teams.
    first: BTreeMap<Order, Next<'a>>,
    teams: Turns<&'a TeamName, Next<'a>>,
    keys: BTreeMap<(&'a Scope, Option<&'a TeamName>), KeyTurns<'a>>,
    /// The jobs that have had the turn of their key.
    seen: BTreeSet<JobId>,
    /// The subqueues with keys that the claim has given up.
    dropped: BTreeSet<(&'a str, &'a Shape)>,
    closed: BTreeSet<Class>,
}

impl<'a> Heads<'a> {
    pub(super) fn new(
        state: &'a State,
        worker: &'a Worker,
        by: SortBy,
        only_senders: bool,
    ) -> Self {
        let (first, keys, seen, dropped, closed) = Default::default();
        let teams = Turns::new(state.last_lease.0, false);
        let mut heads = Self { state, worker, by, first, teams, keys, seen, dropped, closed };
        let (queued, ready) = (&state.queue.for_workers, &state.queue.ready);
        if only_senders {
            let all = queued.range::<str, _>((Included(SENDER_PREFIX), Unbounded));
            let senders = all.take_while(|action| action.starts_with(SENDER_PREFIX));
            let declared = senders.filter(|action| !worker.actions.contains_key(*action));
            declared.for_each(|action| heads.open(action, None));
        } else if worker.declared.is_none() && worker.actions.len() < queued.len() {
            worker.actions.keys().for_each(|action| heads.open(action, None));
        } else if !ready.is_built {
            for action in queued {
                heads.open(action, None);
            }
        } else {
            ready.stale.union(&ready.wide).for_each(|action| heads.open(action, None));
            for pin in [None, Some(worker.id)] {
                let classes = ready.classes.range(Class::first_pinned_to(pin)..);
                for (class, fronts) in classes.take_while(|(it, _)| it.shape.worker == pin) {
                    if state.takes_shape(worker, &class.shape) {
                        heads.queue_line(class, fronts, None);
                    }
                }
            }
        }
        heads
    }

    /// Removes and returns the next job to consider.
    pub(super) fn pop(&mut self) -> Option<Head<'a>> {
        loop {
            match self.first.pop_first().map(|(_, next)| next).or_else(|| self.teams.pop())? {
                Next::Job(head) if self.is_open(&head) => {
                    let Some(limit) = self.state.queue.turns_of(head.action) else {
                        return Some(head);
                    };
                    if self.seen.contains(&head.job.id) {
                        self.advance_in_line(head);
                    } else if let Some(next) = self.next_by_turn(limit, head.action) {
                        self.insert(head);
                        self.seen.insert(next.job.id);
                        return Some(next);
                    }
                }
                Next::Line { class, fronts, order, action } if !self.closed.contains(class) => {
                    self.open(action, Some(&class.shape));
                    self.queue_line(class, fronts, Some(order));
                }
                Next::Job(_) | Next::Line { .. } => {}
            }
        }
    }

    /// Goes on with the job behind this one.
    pub(super) fn advance(&mut self, head: Head<'a>) {
        let Some((scope, keyed)) = self.state.queue.turns_of(head.action) else {
            return self.advance_in_line(head);
        };
        let (key, depth) = (head.job.key, head.depth + 1);
        if depth < keyed.room(key, self.state.now)
            && let lane = keyed.lane_of(key, head.action, head.shape.clone(), head.job)
            && let Some((place, job)) = keyed.parked_behind(&lane, head.place)
            && let Some(keys) = self.keys.get_mut(&(scope, self.team_of(head.action)))
        {
            let next = Head { job, place, depth, ..head };
            keys.turns.insert(key, Default::default, self.by.key(place), next);
            self.insert(next);
        }
    }

    /// Drops the rest of this job's subqueue.
    pub(super) fn give_up(&mut self, head: &Head<'a>) {
        if !self.keys.is_empty() {
            self.dropped.insert((head.action, head.shape));
        }
    }

    /// Drops all subqueues in the class of this one.
    pub(super) fn close(&mut self, head: &Head<'a>) {
        // A job that has its turn early may be blocked by the reservation of an older one in its class.
        if self.state.reservations.is_empty() || !self.seen.contains(&head.job.id) {
            self.closed.insert(self.state.class_of(head.action, head.shape));
        }
    }

    pub(super) fn has_more(&self) -> bool {
        !self.first.is_empty() || self.teams.first().is_some()
    }

    /// Returns the number of jobs that were picked for the action's team.
    pub(super) fn taken(&self, action: &str) -> u64 {
        self.team_of(action).map_or(0, |team| self.teams.taken(team))
    }

    /// Records that a job was picked, which ends the turns of its team and key.
    pub(super) fn take(&mut self, head: &Head<'a>) {
        let team = self.team_of(head.action);
        if let Some(team) = team {
            self.teams.take(team);
        }
        if let Some((scope, _)) = self.state.queue.turns_of(head.action)
            && let Some(keys) = self.keys.get_mut(&(scope, team))
        {
            keys.turns.take(head.job.key);
        }
    }

    fn team_of(&self, action: &str) -> Option<&'a TeamName> {
        self.state.teams.account_for(action).map(|account| &account.name)
    }

    fn is_open(&self, head: &Head<'a>) -> bool {
        let class = || self.state.class_of(head.action, head.shape);
        !self.dropped.contains(&(head.action, head.shape))
            && (self.closed.is_empty() || !self.closed.contains(&class()))
    }

    /// Removes and returns the job whose turn it is, among those of this limit and of the action's team.
    fn next_by_turn(
        &mut self,
        (scope, keyed): (&'a Scope, &'a Keyed),
        action: &str,
    ) -> Option<Head<'a>> {
        let team = self.team_of(action);
        let mut keys = self.keys.remove(&(scope, team)).unwrap_or_else(|| {
            let actions = keyed
                .actions
                .iter()
                .filter(|it| self.team_of(it) == team && self.state.queue.turns_of(it).is_some());
            let heads = actions.flat_map(|it| self.firsts(it, None, |line| &line.by_turn));
            KeyTurns {
                turns: Turns::new(self.state.queue.keys.last_turn, true),
                unopened: heads.map(|head| (self.by.key(head.place), head)).collect(),
            }
        });
        let next = std::iter::from_fn(|| {
            self.open_keys(&mut keys, keyed);
            keys.turns.pop()
        })
        .find(|head| self.is_open(head));
        self.keys.insert((scope, team), keys);
        next
    }

    /// Adds jobs to the turns until none that is left could be the next.
    fn open_keys(&self, keys: &mut KeyTurns<'a>, keyed: &Keyed) {
        let state = self.state;
        while let Some(entry) = keys.unopened.first_entry() {
            let (priority, head) = (priority_of(*entry.key()), *entry.get());
            let (key, turn) = (head.job.key, keyed.key(head.job.key).record.turn);
            if keys.turns.first().is_some_and(|first| (first.0, first.1) < (priority, turn)) {
                return;
            }
            entry.remove();
            let Some(job) = state.jobs.get(&head.job.id).filter(|_| self.is_open(&head)) else {
                continue;
            };
            let (place, new) = (state.queue.place(job), || (turn, keyed.room(key, state.now)));
            keys.turns.insert(key, new, self.by.key(place), Head { place, ..head });
            keys.unopened.extend(self.behind(head).map(|next| (self.by.key(next.place), next)));
        }
    }

    /// Adds the first job of each subqueue of the action, or only of that with one shape.
    fn open(&mut self, action: &'a str, only: Option<&Shape>) {
        for head in self.firsts(action, only, |line| &line.open) {
            self.insert(head);
        }
    }

    /// Returns the first job of each subqueue that the worker takes, in the order that `jobs` selects.
    fn firsts(
        &self,
        action: &'a str,
        only: Option<&Shape>,
        jobs: fn(&WaitingLine) -> &OpenJobs,
    ) -> Vec<Head<'a>> {
        let (state, worker) = (self.state, self.worker);
        let Some(lines) = state.queue.shapes.get(action) else { return Vec::new() };
        if state.is_paused_or_held(action) || !state.takes_action(worker, action) {
            return Vec::new();
        }
        let pinned_to = |worker| {
            let from = lines.range(Shape { worker, ..Shape::default() }..);
            from.take_while(move |(shape, _)| shape.worker == worker)
        };
        let lines = pinned_to(None).chain(pinned_to(Some(worker.id))).filter(|(shape, _)| {
            only.map_or_else(|| state.takes_shape(worker, shape), |only| only == *shape)
                && state.holder_of_shape(action, shape.held_by).is_none()
        });
        let heads = lines.filter_map(|(shape, line)| {
            let (place, job) = self.next_in(action, jobs(line), None)?;
            Some(Head { job, action, shape, line: jobs(line), place, depth: 0 })
        });
        heads.collect()
    }

    fn queue_line(&mut self, class: &'a Class, fronts: &'a Fronts, after: Option<Order>) {
        let from = after.map_or(Included((self.by, (0, 0))), |order| Excluded((self.by, order)));
        let mut rest = fronts.range((from, Unbounded)).take_while(|((by, _), _)| *by == self.by);
        let stale = &self.state.queue.ready.stale;
        if let Some((&(_, order), action)) = rest.find(|(_, action)| !stale.contains(*action)) {
            self.push(action, order, Next::Line { class, fronts, order, action });
        }
    }

    fn advance_in_line(&mut self, head: Head<'a>) {
        if let Some(next) = (head.depth == 0).then(|| self.behind(head)).flatten() {
            self.insert(next);
        }
    }

    fn behind(&self, head: Head<'a>) -> Option<Head<'a>> {
        let (place, job) = self.next_in(head.action, head.line, Some(head.place))?;
        Some(Head { job, place, ..head })
    }

    fn next_in(
        &self,
        action: &str,
        line: &OpenJobs,
        after: Option<Order>,
    ) -> Option<(Order, QueuedJob)> {
        match self.by {
            SortBy::Priority => {
                line.next_fitting(after, |id| !self.state.lacks_code(self.worker, action, id))
            }
            SortBy::Age => line.next(SortBy::Age, after),
        }
    }

    fn insert(&mut self, head: Head<'a>) {
        self.push(head.action, self.by.key(head.place), Next::Job(head));
    }

    fn push(&mut self, action: &str, order: Order, next: Next<'a>) {
        let state = self.state;
        if let Some(account) = state.teams.account_for(action) {
            let new = || (account.last_lease.0, state.free_slots_of_team(&account.name));
            self.teams.insert(&account.name, new, order, next);
        } else {
            self.first.insert(order, next);
        }
    }
}
