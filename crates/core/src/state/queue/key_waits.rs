//! Says what keys allow: how many jobs can start, why the others wait, and which keys have the most.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use super::keyed::Keyed;
use super::keys::Scope;
use super::order::with_turn;
use super::{Order, Queue, QueuedJob};
use crate::record::{Job, JobId, KeyWait, RuleKey, SENDER_PREFIX, limits};
use crate::state::{Runner, State, WaitReason, Waits};

/// The due jobs of one action that have the same key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KeyBacklog {
    /// The key, truncated.
    pub key: String,
    pub due: usize,
    /// The running jobs of all actions that share the key.
    pub running: usize,
    /// The reason why the first of them waits.
    pub reason: Option<WaitReason>,
}

/// The starts that are left to each key, while jobs are selected.
#[derive(Default)]
pub(super) struct Rooms<'a>(BTreeMap<(&'a Scope, u64), usize>);

impl<'a> Rooms<'a> {
    /// Takes a start from each key of a job, and returns whether all had one.
    pub(super) fn take(&mut self, state: &'a State, action: &str, job: QueuedJob) -> bool {
        let mut limits = state.queue.keys.of_action(action);
        let Some((scope, keyed)) = limits.next_back() else { return true };
        let own = limits.next().and_then(|(scope, keyed)| {
            let parameters = state.jobs.get(&job.id)?.spec.parameters.as_ref();
            Some((scope, keyed, keyed.limit.number(parameters)))
        });
        let keys = || own.into_iter().chain([(scope, keyed, job.key)]);
        let has_room = keys().all(|(scope, keyed, key)| {
            *self.0.entry((scope, key)).or_insert_with(|| keyed.room(key, state.now)) > 0
        });
        for (scope, _, key) in keys().filter(|_| has_room) {
            self.0.entry((scope, key)).and_modify(|room| *room -= 1);
        }
        has_room
    }
}

impl Queue {
    /// Returns the limit whose keys take turns for the jobs of an action. Notifications keep their order instead.
    pub(super) fn turns_of(&self, action: &str) -> Option<(&Scope, &Keyed)> {
        let last = self.keys.of_action(action).next_back();
        last.filter(|(_, keyed)| keyed.has_turns && !action.starts_with(SENDER_PREFIX))
    }

    /// Returns the limit in which a job's key takes turns, and the job's position in them.
    pub(super) fn turn_of(&self, job: &Job) -> Option<(&Scope, Order)> {
        let (scope, keyed) = self.turns_of(&job.spec.action)?;
        let key = keyed.key(keyed.limit.number(job.spec.parameters.as_ref()));
        Some((scope, with_turn(self.place(job), key.record.turn)))
    }

    /// Checks whether a job is in the lanes of its first key.
    pub(super) fn is_in_lane(&self, job: &Job) -> bool {
        self.keys.lanes_of(job).first().is_some_and(|(_, keyed, lane)| {
            keyed.contains(lane, keyed.rank(self.place(job), job.has_begun()))
        })
    }

    /// Returns the oldest job that is parked behind this one for its first or second key, if it is older.
    pub(super) fn older_parked(&self, job: &Job, which: usize) -> Option<JobId> {
        let (_, keyed, lane) = self.keys.lanes_of(job).into_iter().nth(which)?;
        keyed.older_parked(&lane, self.place(job))
    }
}

impl State {
    /// Returns the reason of a queued job that waits for one of its keys.
    pub(in crate::state) fn why_keyed(&self, job: &Job) -> Option<WaitReason> {
        self.queue.keys.lanes_of(job).into_iter().find_map(|(scope, keyed, lane)| {
            let rank = keyed.rank(self.queue.place(job), job.has_begun());
            let slots = KeyWait::Slots(keyed.limit.max_running.get());
            let wait = keyed.wait(lane.key, job.id);
            let wait = wait.or_else(|| keyed.is_behind(&lane, rank).then_some(slots))?;
            Some(key_reason(job, scope, keyed, wait))
        })
    }

    /// Returns the reason if running jobs have all slots of one of a job's keys.
    pub(in crate::state) fn why_key_is_full(&self, job: &Job) -> Option<WaitReason> {
        let mut keys = self.queue.keys.of_job(job).into_iter();
        let (scope, keyed, _) = keys.find(|(_, keyed, key)| keyed.free_slots(*key) == 0)?;
        Some(key_reason(job, scope, keyed, KeyWait::Slots(keyed.limit.max_running.get())))
    }

    /// Returns the keys for which the most jobs of an action are due, largest first. It visits each key once.
    pub fn key_backlogs(&self, action: &str) -> Vec<KeyBacklog> {
        let limits: Vec<_> = self.queue.keys.of_action(action).map(|(_, keyed)| keyed).collect();
        let Some((first, last)) = limits.first().zip(limits.last()) else { return Vec::new() };
        let mut counts: BTreeMap<u64, (usize, JobId)> = BTreeMap::new();
        for (_, job, count) in first.lanes().filter(|(lane, ..)| lane.action == action) {
            counts.entry(job.key).or_insert((0, job.id)).0 += count;
        }
        let mut all: Vec<_> = counts.into_iter().collect();
        all.sort_by_key(|(_, (due, _))| Reverse(*due));
        let mut waits = Waits::new(self);
        let largest =
            all.into_iter().take(limits::KEYS_SHOWN_MAX).filter_map(|(key, (due, job))| {
                let (job, running) = (self.jobs.get(&job)?, last.key(key).running);
                Some(KeyBacklog { key: key_text(job, last), due, running, reason: waits.why(job) })
            });
        largest.collect()
    }

    /// Returns how many due jobs of an action would start now if there were enough workers.
    pub fn startable_count(&self, action: &str) -> usize {
        let lines = self.queue.shapes.get(action).filter(|_| !self.is_paused_or_held(action));
        let lines = lines.into_iter().flatten().filter(|(shape, _)| {
            shape.runner != Runner::Cluster && shape.worker.is_none() && shape.held_by.is_none()
        });
        let team = self.teams.account_for(action).map(|it| self.free_slots_of_team(&it.name));
        let room = self.limiters.room(action, self.now).min(team.unwrap_or(usize::MAX));
        let mut limits = self.queue.keys.of_action(action).map(|(_, keyed)| keyed);
        let Some(last) = limits.next_back() else {
            return room.min(lines.map(|(_, line)| line.len).sum());
        };
        let own = limits.next();
        let heads = lines.flat_map(|(shape, line)| line.open.entries().map(move |it| (shape, it)));
        let jobs = heads.flat_map(|(shape, head)| {
            let lane = last.lane_of(head.1.key, action, shape.clone(), head.1);
            last.startable_from(lane, head, self.now).flat_map(move |entry| {
                let behind = own.zip(self.jobs.get(&entry.1.id)).map(|(own, job)| {
                    let key = own.limit.number(job.spec.parameters.as_ref());
                    let lane = own.lane_of(key, action, shape.clone(), entry.1);
                    own.startable_from(lane, entry, self.now).skip(1)
                });
                std::iter::once(entry).chain(behind.into_iter().flatten())
            })
        });
        let mut rooms = Rooms::default();
        let jobs = jobs.take(limits::STARTABLE_SCANNED_MAX);
        jobs.filter(|(_, job)| rooms.take(self, action, *job)).take(room).count()
    }
}

fn key_reason(job: &Job, of: &RuleKey, keyed: &Keyed, wait: KeyWait) -> WaitReason {
    WaitReason::Key { of: of.clone(), key: key_text(job, keyed), wait }
}

fn key_text(job: &Job, keyed: &Keyed) -> String {
    let parameters = job.worded_parameters();
    let pieces: Vec<_> = keyed.limit.pieces(parameters.as_deref()).collect();
    pieces.iter().flat_map(|piece| piece.chars()).take(limits::NAME_BYTES_MAX).collect()
}
