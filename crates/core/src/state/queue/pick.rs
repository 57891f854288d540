//! Which jobs a claim takes: the first of the queue that fit the worker and the limits of the cluster.

use std::collections::BTreeMap;

use super::{WaitingLine, WaitingLines};
use crate::record::{JobId, SENDER_PREFIX, Worker, WorkerId, limits};
use crate::state::gates::Passed;
use crate::state::{Shape, State};

impl State {
    /// The jobs that a claim of this worker takes: at most `max`. A worker that has room for none still sends
    /// notifications, or nobody would be told that all workers are busy.
    pub(crate) fn pick(&self, worker: &Worker, max: usize) -> Vec<JobId> {
        if worker.draining.is_some() {
            return Vec::new();
        }
        // Of the declared actions only those are looked at that have jobs which wait.
        let queues = worker.declared.iter().flat_map(|_| self.queue.actions());
        let is_declared = |action: &&str| {
            !worker.actions.contains_key(*action)
                && self.declared_offer_by(worker, action).is_some()
        };
        if max == 0 {
            let senders = queues.filter(|action| action.starts_with(SENDER_PREFIX));
            return self.pick_of(senders.filter(is_declared), worker, limits::NOTIFIERS_MAX);
        }
        let own = worker.actions.keys().map(String::as_str);
        self.pick_of(own.chain(queues.filter(is_declared)), worker, max)
    }

    /// At most `max` jobs of these actions, in order.
    fn pick_of<'a>(
        &'a self,
        actions: impl Iterator<Item = &'a str>,
        worker: &Worker,
        max: usize,
    ) -> Vec<JobId> {
        let (capacity, mut in_use) = (worker.capacity(), worker.capacity_in_use.clone());
        let oversized = worker.saturated_at(self.now).map(|saturated| &saturated.report.oversized);
        let mut heads = BTreeMap::new();
        for action in actions.filter(|action| !self.paused.contains_key(*action)) {
            let Some(lines) = self.queue.shapes.get(action) else { continue };
            if !self.may_run(worker, action) || oversized.is_some_and(|all| all.contains(action)) {
                continue;
            }
            // Within one line no key has more jobs than room.
            let keyed = self.queue.keyed.get(action).filter(|_| lines.len() > 1);
            let limits = (action, self.gates.of(action), keyed);
            for (shape, line) in lines_for(lines, worker) {
                let mut rest = line.open.iter();
                if capacity.fits(&in_use, &shape.need)
                    && let Some((order, job)) = rest.next()
                {
                    heads.insert(*order, (*job, shape, limits, rest));
                }
            }
        }
        let (mut picked, mut passed, mut rooms) = (Vec::new(), Passed::new(), BTreeMap::new());
        while picked.len() < max
            && let Some((_, ((id, key), shape, limits, mut rest))) = heads.pop_first()
        {
            let ((action, gates, keyed), need) = (limits, &shape.need);
            // What does not fit now does not fit later in this claim: use only grows.
            if !capacity.fits(&in_use, need)
                || self.gates.closed(gates, &passed, self.now).is_some()
            {
                continue;
            }
            if self.is_kept_from((worker, worker.runs.len() + picked.len()), (action, shape), id) {
                continue;
            }
            let has_room = keyed.is_none_or(|keyed| {
                let room = rooms.entry((action, key)).or_insert_with(|| keyed.room(key));
                std::mem::replace(room, room.saturating_sub(1)) > 0
            });
            if has_room {
                in_use.take(need);
                for gate in gates {
                    *passed.entry(*gate).or_default() += 1;
                }
                picked.push(id);
            }
            if let Some((order, job)) = rest.next() {
                heads.insert(*order, (*job, shape, limits, rest));
            }
        }
        picked
    }

    /// Whether the worker would get a job if it asked now. Costs less than an entry in the log.
    pub fn has_work_for(&self, worker: WorkerId) -> bool {
        !self.would_get(worker, 1).is_empty()
    }

    /// The jobs that it would get if it asked for `max` now.
    pub fn would_get(&self, worker: WorkerId, max: usize) -> Vec<JobId> {
        let worker = self.workers.get(&worker).filter(|worker| worker.is_ready());
        worker.map(|worker| self.pick(worker, max)).unwrap_or_default()
    }
}

/// The lines that are for any worker with its labels, and those that are pinned to it.
fn lines_for<'a>(
    lines: &'a WaitingLines,
    worker: &Worker,
) -> impl Iterator<Item = (&'a Shape, &'a WaitingLine)> {
    let pinned_to = |worker| {
        let from = lines.range(Shape { worker, ..Shape::default() }..);
        from.take_while(move |(shape, _)| shape.worker == worker)
    };
    pinned_to(None).chain(pinned_to(Some(worker.id))).filter(|(shape, _)| shape.selects(worker))
}
