//! Merges the subqueues that a worker takes into one sequence of jobs. It opens a subqueue only when its turn comes.

use std::collections::BTreeSet;
use std::ops::Bound::{Excluded, Included, Unbounded};

use super::keyed::Keyed;
use super::open::{OpenJobs, QueuedJob};
use super::order::{Order, SortBy};
use super::ready::{Class, Fronts};
use super::turns::Turns;
use crate::record::{SENDER_PREFIX, Worker};
use crate::state::{Shape, State};

/// The next job of a subqueue.
#[derive(Clone, Copy)]
pub(super) struct Head<'a> {
    pub(super) job: QueuedJob,
    pub(super) action: &'a str,
    pub(super) shape: &'a Shape,
    /// `None` for a single subqueue, which never holds more jobs of a key than the key has free slots.
    pub(super) keyed: Option<&'a Keyed>,
    line: &'a OpenJobs,
    place: Order,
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

pub(super) struct Heads<'a> {
    state: &'a State,
    worker: &'a Worker,
    by: SortBy,
    turns: Turns<'a, Next<'a>>,
    closed: BTreeSet<Class>,
}

impl<'a> Heads<'a> {
    pub(super) fn new(
        state: &'a State,
        worker: &'a Worker,
        by: SortBy,
        only_senders: bool,
    ) -> Self {
        let mut heads =
            Self { state, worker, by, turns: Turns::new(state), closed: BTreeSet::new() };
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
            match self.turns.pop()? {
                Next::Job(head) => {
                    let class = || self.state.class_of(head.action, head.shape);
                    if self.closed.is_empty() || !self.closed.contains(&class()) {
                        return Some(head);
                    }
                }
                Next::Line { class, fronts, order, action } if !self.closed.contains(class) => {
                    self.open(action, Some(&class.shape));
                    self.queue_line(class, fronts, Some(order));
                }
                Next::Line { .. } => {}
            }
        }
    }

    /// Goes on with the job behind this one.
    pub(super) fn advance(&mut self, head: Head<'a>) {
        if let Some((place, job)) = self.next_in(head.action, head.line, Some(head.place)) {
            self.insert(Head { job, place, ..head });
        }
    }

    /// Drops all subqueues in the class of this one.
    pub(super) fn close(&mut self, head: &Head<'a>) {
        self.closed.insert(self.state.class_of(head.action, head.shape));
    }

    pub(super) fn has_more(&self) -> bool {
        !self.turns.is_empty()
    }

    /// Returns the number of jobs that were picked for the action's team.
    pub(super) fn taken(&self, action: &str) -> u64 {
        self.turns.taken(self.state, action)
    }

    /// Records that a job of this action was picked, which ends its team's turn.
    pub(super) fn take(&mut self, action: &str) {
        self.turns.take(self.state, action);
    }

    /// Adds the first job of each subqueue of the action, or only of that with one shape.
    fn open(&mut self, action: &'a str, only: Option<&Shape>) {
        let (state, worker) = (self.state, self.worker);
        let Some(lines) = state.queue.shapes.get(action) else { return };
        if state.is_paused_or_held(action) || !state.takes_action(worker, action) {
            return;
        }
        let keyed = state.queue.keyed.get(action).filter(|_| lines.len() > 1);
        let pinned_to = |worker| {
            let from = lines.range(Shape { worker, ..Shape::default() }..);
            from.take_while(move |(shape, _)| shape.worker == worker)
        };
        for (shape, line) in pinned_to(None).chain(pinned_to(Some(worker.id))) {
            if only.map_or_else(|| state.takes_shape(worker, shape), |only| only == shape)
                && state.holder_of_shape(action, shape.held_by).is_none()
                && let Some((place, job)) = self.next_in(action, &line.open, None)
            {
                self.insert(Head { job, action, shape, keyed, line: &line.open, place });
            }
        }
    }

    fn queue_line(&mut self, class: &'a Class, fronts: &'a Fronts, after: Option<Order>) {
        let from = after.map_or(Included((self.by, (0, 0))), |order| Excluded((self.by, order)));
        let mut rest = fronts.range((from, Unbounded)).take_while(|((by, _), _)| *by == self.by);
        let stale = &self.state.queue.ready.stale;
        if let Some((&(_, order), action)) = rest.find(|(_, action)| !stale.contains(*action)) {
            self.turns.insert(
                self.state,
                action,
                order,
                Next::Line { class, fronts, order, action },
            );
        }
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
        self.turns.insert(self.state, head.action, self.by.key(head.place), Next::Job(head));
    }
}
