//! Pauses, resumes and manually runs crons.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::change::period::{self, Way};
use crate::change::{batch, everywhere, new_job, submit};
use crate::record::{
    Answer, Cron, CronKey, CronLink, Event, Events, Feature, Job, JobId, NewJob, NewJobExtra,
    Origin, Refusal, Reply, RunOptions, ScheduledTime, Start, WorkerId,
};
use crate::state::State;

/// Pauses or resumes a cron. Ticks during a pause count as missed, and the `missed` policy applies to them on
/// resume. Idempotent.
pub(crate) fn pause(
    state: &mut State,
    events: &mut Events,
    key: &CronKey,
    is_paused: bool,
) -> Answer {
    let cron = state.crons.get(key).ok_or_else(|| Refusal::NoSuchCron(key.truncated()))?;
    if cron.is_paused() != is_paused {
        let now = state.now;
        let cron = state.crons.change(key, |cron| cron.set_paused(is_paused, false, now));
        events.extend(cron.map(Event::CronChanged));
    } else if cron.is_paused_by_file() {
        // The pause is now also one by hand, which outlasts that of the file.
        state.crons.change(key, |cron| cron.pause.iter_mut().for_each(|it| it.is_declared = false));
    }
    Ok(Reply::Ok)
}

/// Creates a job from a cron now, even if that is paused. Its ticks are not affected.
pub(crate) fn run(
    state: &mut State,
    events: &mut Events,
    key: &CronKey,
    id: JobId,
    id_sequence: u64,
    options: Option<&RunOptions>,
) -> Answer {
    let is_same = |job: &Job| {
        job.spec.action == key.action && job.extra().cron.is_some_and(|link| link.tick.is_none())
    };
    if let Some(reply) = new_job::find_duplicate(state, id, id_sequence, is_same)? {
        return Ok(reply);
    }
    let cron = state.crons.get(key).cloned().ok_or_else(|| Refusal::NoSuchCron(key.truncated()))?;
    let mut spec = cron.spec.clone();
    if let Some(given) = options.map(|options| &options.parameters).filter(|it| !it.is_empty()) {
        let all = spec.parameters.get_or_insert_default();
        all.overlay(given);
        if !state.level.supports(Feature::LargeValues) {
            *all = BTreeMap::from(&*all).into();
        }
    }
    let time = options.map(|options| options.time);
    let origin = Origin { cron: Some(CronLink { id: cron.id, tick: None }), time };
    let submitter = options.and_then(|options| options.submitter.clone());
    let new = NewJob {
        retries: cron.retries,
        // A backfill looks for the job of a tick at the time of that tick.
        scheduled_at: time.map(|time| time.at.min(state.now)),
        origin: Some(Box::new(origin)),
        extra: Some(Box::new(NewJobExtra { submitter, ..NewJobExtra::default() })),
        ..NewJob::new(id, id_sequence, spec)
    };
    if cron.policy.everywhere {
        return run_everywhere(state, events, &cron, &new);
    }
    let start = start_by_hand(state, events, &cron, None);
    submit::admit(state, events, NewJob { start, ..new }).map(Reply::Submitted)
}

fn start_by_hand(
    state: &mut State,
    events: &mut Events,
    cron: &Cron,
    worker: Option<WorkerId>,
) -> Option<Box<Start>> {
    let time = ScheduledTime::utc(state.now);
    let after = period::admit(state, events, cron, Way::ByHand, time, worker).ok()??;
    Some(Box::new(Start::After(after)))
}

/// Creates one job for each available worker, all or none. The first job gets the requested id and is returned.
fn run_everywhere(state: &mut State, events: &mut Events, cron: &Cron, new: &NewJob) -> Answer {
    let workers = everywhere::workers(state, &new.spec.action).into_iter();
    let jobs = workers.filter(|(_, reason)| reason.is_none()).map(|(worker, _)| {
        let id = new_job::free_id(state, new.id, state.now, format!("on {worker}"));
        let start = start_by_hand(state, events, cron, Some(worker));
        NewJob { id, start, policy: everywhere::policy(Some(worker)), ..new.clone() }
    });
    let mut jobs: Vec<_> = jobs.collect();
    jobs.first_mut().ok_or_else(|| Refusal::NoWorkerFor(new.spec.action.to_string()))?.id = new.id;
    batch::admit_all(state, events, jobs).map_err(|(_, refusal)| refusal)?;
    Ok(state
        .jobs
        .get(&new.id)
        .map_or(Reply::SubmittedBefore(new.id), |job| Reply::Submitted(Arc::clone(job))))
}
