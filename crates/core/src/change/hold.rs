//! Takes the jobs that a restore holds out of the queue, and returns held jobs when their hold has ended.
//!
//! Other jobs may have taken a held job's unique key, slot or turn in its schedule. It then stays out until they release it.

use std::collections::BTreeSet;

use crate::record::{Event, Events, Feature, Hold, Job, JobId, Maintenance, NewMaintenance};
use crate::state::State;

const RESTORE: Hold = Hold::Maintenance(NewMaintenance::RESTORE);

/// Holds the work that may have run in the time that a restore has lost, once that time is known. It also returns
/// the steps that level 9 has set aside within their queues, until a claim meets them again.
///
/// This visits every job, as did the loading of the backup.
pub(crate) fn hold_restored_work(state: &mut State, events: &mut Events) {
    if !state.level.supports(Feature::HeldJobs) || state.maintenances().next().is_none() {
        return;
    }
    let held = state.settled_restore().map_or_default(|restore| may_have_run(state, restore));
    let holds = state.jobs().map(|job| {
        let root = job.step().map_or(job.id, |step| step.root);
        let is_held = held.contains(&root) && !state.is_essential(&job.spec.action);
        (job.id, if is_held { Some(RESTORE) } else { job.hold() })
    });
    for (id, hold) in holds.collect::<Vec<_>>() {
        state.set_hold(id, hold);
    }
    wake_workers(events);
}

/// Returns the jobs that the lost cluster may have started or continued, without their steps.
fn may_have_run(state: &State, restore: &Maintenance) -> BTreeSet<JobId> {
    let jobs = || state.jobs().filter(|job| job.step().is_none());
    let lost = jobs().filter(|job| job.lease().is_none() && state.is_lost_in(restore, job));
    let mut held: BTreeSet<_> = lost.map(|job| job.id).collect();
    let mut later: Vec<_> = jobs().filter(|it| restore.precedes(it)).map(|job| job.id).collect();
    while let Some(id) = later.pop() {
        if held.remove(&id) {
            later.extend(state.flows.dependants(id));
        }
    }
    // A parent whose process has ended is held with its children, so that dismissing them does not fail and retry it.
    let mut parents: Vec<_> =
        jobs().filter(|job| job.has_process() && job.extra().ending.is_some()).collect();
    parents.sort_by_key(|job| job.sequence);
    for parent in parents.into_iter().rev() {
        if !state.children(parent.id).any(|child| held.contains(&child)) {
            held.remove(&parent.id);
        }
    }
    held
}

/// Holds a job whose run from before the restore has ended without a result. It may have finished in the lost time.
pub(crate) fn hold_lost_run(state: &mut State, id: JobId) {
    state.set_hold(id, Some(RESTORE));
}

/// Returns the steps whose actions have left the teams of the maintenance that holds them.
pub(crate) fn follow_owners(state: &mut State, events: &mut Events) {
    let limited = state.maintenances().filter(|it| !it.request.teams.is_empty());
    let strangers = limited.flat_map(|it| {
        let held = state.holds.with(Hold::Maintenance(it.request.id));
        let jobs = held.filter_map(|id| state.job(id));
        jobs.filter(|job| !it.request.covers(state.team_of_action(&job.spec.action)))
    });
    for id in strangers.map(|job| job.id).collect::<Vec<_>>() {
        release(state, events, id);
    }
}

/// Handles one job whose hold has ended, and returns whether there was one.
pub(crate) fn release_next(state: &mut State, events: &mut Events) -> bool {
    let Some(id) = state.next_with_ended_hold() else { return false };
    state.meter.charge(1, 0);
    release(state, events, id);
    true
}

fn release(state: &mut State, events: &mut Events, id: JobId) {
    let Some(job) = state.job(id) else { return };
    let mut hold = state.hold_of_run(job).or_else(|| state.hold_by_rivals(job));
    if let Some(twin) = twin_of(state, job).filter(|_| hold.is_none()) {
        // Newer work that has not begun may be due next week, or wait for this job.
        let has_begun = !twin.is_unstarted() || twin.retry_from != twin.id && !twin.is_blocked();
        if twin.sequence > job.sequence && !has_begun {
            state.set_hold(twin.id, Some(Hold::Key(id)));
        } else {
            hold = Some(Hold::Key(twin.id));
        }
    }
    state.set_hold(id, hold);
    wake_workers(events);
}

/// Returns the job that has taken the unique key of a held job.
fn twin_of<'a>(state: &'a State, job: &Job) -> Option<&'a Job> {
    state.job(state.index.unique(&job.spec.action, job.wanted_key()?)?).map(AsRef::as_ref)
}

pub(crate) fn wake_workers(events: &mut Events) {
    if events.last() != Some(&Event::LimitFreed) {
        events.push(Event::LimitFreed);
    }
}
