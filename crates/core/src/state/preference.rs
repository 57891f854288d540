//! Implements `prefer`: a job is briefly withheld from a worker if a better one could take it.
//!
//! Nothing is stored per job. An action has a reservation until its last job with a preference has been due
//! for [`limits::RESERVATION_TIME`]. During that time, workers are woken whenever the best choice may have changed.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::record::{
    ActionName, Event, Events, Job, JobId, OldRule, Placement, Prefer, SENDER_PREFIX, Span,
    Timestamp, Worker, WorkerId, limits,
};
use crate::state::{Shape, State};

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct Preferences {
    /// The actions whose due jobs may be reserved for a preferred worker, and until when.
    pub(crate) reserved: BTreeMap<ActionName, Timestamp>,
    /// The worker that last claimed a job of each action.
    pub(crate) last_workers: BTreeMap<ActionName, WorkerId>,
}

impl State {
    /// The parameter of a retried message that names the worker on which it failed.
    pub(crate) const FAILED_ON: &str = "failed_on";

    /// Checks whether a job is reserved for a better worker. `runs` includes the jobs that this claim has
    /// already selected.
    pub(crate) fn is_reserved_for_others(
        &self,
        worker: &Worker,
        runs: usize,
        action: &str,
        shape: &Shape,
        job: JobId,
    ) -> bool {
        if shape.worker.is_some() || !self.preferences.reserved.contains_key(action) {
            return false;
        }
        let Some(job) = self.jobs.get(&job).filter(|job| reserved_until(job) > self.now) else {
            return false;
        };
        if let Some(failed_on) = failed_on(job) {
            // Workers take turns: one may reach a server that the others cannot. Full workers send too.
            let can_send = |other: &&Arc<Worker>| {
                other.is_ready() && other.draining.is_none() && self.may_run(other, action)
            };
            let later = self.workers().filter(|other| other.id > failed_on);
            let next = later.chain(self.workers()).find(can_send);
            return next.is_some_and(|next| next.id != worker.id);
        }
        let could_take = |other: &Worker| {
            other.id != worker.id
                && other.is_ready()
                && other.draining.is_none()
                && other.has_free_space(self.slots_used(other))
                && other.saturated_at(self.now).is_none()
                && other.fits(&shape.need)
                && shape.selects(other)
                && self.closed_share_on(other, action, &shape.need).is_none()
                && self.may_run(other, action)
        };
        match self.preference(shape.placement.as_deref(), action) {
            None => false,
            Some(Prefer::Spread) => {
                runs > 0
                    && self
                        .workers()
                        .any(|other| self.slots_used(other) < runs && could_take(other))
            }
            Some(Prefer::Pack) => {
                self.workers().any(|other| self.slots_used(other) > runs && could_take(other))
            }
            Some(Prefer::Same) => {
                let last = self.preferences.last_workers.get(action);
                last.and_then(|id| self.workers.get(id)).is_some_and(|last| could_take(last))
            }
        }
    }

    /// Returns the preference in a job's own placement, or else that of its action.
    fn preference(&self, own: Option<&Placement>, action: &str) -> Option<Prefer> {
        own.and_then(|own| own.prefer).or_else(|| self.offer(action)?.placement.as_ref()?.prefer)
    }

    /// Checks whether the job or its action sets `prefer`.
    pub fn has_preference(&self, job: &Job) -> bool {
        self.preference(job.policy.placement.as_deref(), &job.spec.action).is_some()
    }

    /// Starts or extends the action's reservation when a job with a preference becomes due.
    pub(crate) fn start_reservation(&mut self, job: &Job) {
        let action = &job.spec.action;
        let prefers = self.has_preference(job) || failed_on(job).is_some();
        if job.policy.pinned_to().is_none() && prefers {
            let until = self.preferences.reserved.entry(action.clone()).or_default();
            *until = reserved_until(job).max(*until);
        }
    }

    /// Returns the next time at which to wake workers for jobs whose reservation has ended.
    pub(crate) fn next_reservation_check(&self) -> Option<Timestamp> {
        (!self.preferences.reserved.is_empty()).then(|| next_check_after(self.now))
    }

    /// Wakes the workers if this entry may have made a reserved job available to them. `before` is the time
    /// of the previous entry.
    pub(crate) fn update_reservations(&mut self, before: Timestamp, events: &mut Events) {
        let reserved = &mut self.preferences.reserved;
        reserved.retain(|action, _| self.queue.len_of(action) > 0);
        if reserved.is_empty() {
            return;
        }
        let is_time = next_check_after(before) <= self.now;
        if is_time {
            reserved.retain(|_, until| *until > self.now);
        }
        let changes_the_best = |event: &Event| {
            matches!(
                event,
                Event::Claimed(_)
                    | Event::Ended(_)
                    | Event::WorkerLost(_)
                    | Event::Snoozed(_)
                    | Event::AwaitsChildren(_)
                    | Event::WorkerChanged(_)
            )
        };
        if (is_time || events.iter().any(changes_the_best)) && !events.contains(&Event::LimitFreed)
        {
            events.push(Event::LimitFreed);
        }
    }

    /// Records the worker that claimed a job of this action.
    pub(crate) fn record_last_worker(&mut self, action: &str, worker: WorkerId) {
        let all = &mut self.preferences.last_workers;
        if let Some(last) = all.get_mut(action) {
            *last = worker;
        } else if !self.level.replays(OldRule::NoLastWorker) {
            // With this many names, most belong to removed actions. The others are added again by their next
            // claim.
            if all.len() >= limits::REMEMBERED_ACTIONS_MAX {
                all.clear();
            }
            all.insert(action.into(), worker);
        }
    }
}

/// Returns the end of a job's reservation, which restarts if the job loses its worker.
fn reserved_until(job: &Job) -> Timestamp {
    job.claimable_at().max(job.last_updated).plus(limits::RESERVATION_TIME)
}

fn next_check_after(at: Timestamp) -> Timestamp {
    let step_ms = limits::RESERVATION_CHECK_INTERVAL.as_ms();
    at.plus(Span::from_ms(step_ms - at.as_ms() % step_ms))
}

/// Returns the worker on which the previous attempt to send this message failed.
fn failed_on(job: &Job) -> Option<WorkerId> {
    let is_message = job.spec.action.starts_with(SENDER_PREFIX);
    job.spec.parameters.as_ref().filter(|_| is_message)?.get(State::FAILED_ON)?.parse().ok()
}
