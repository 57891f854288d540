//! Encodes crons: their commands, their checkpoint records and their due ticks.

use stint_core::{
    Cron, CronId, CronKey, CronPolicy, Day, Firing, Generation, JobId, Missed, NewCron, Overlap,
    Passed, Pause, ScheduleName, Skip, SkipReason, TickCounts, TickHistory, TickOutcome,
    TickRecord, Timestamp, WorkerId,
};
use stint_proto::log::v1 as pb;

use super::job::{spec, spec_of, timeout_of};
use super::{DecodeError, Decoded, at, job_bytes, job_id, missing, uuid, worker_id};

pub(super) fn new_cron(new: &NewCron) -> pb::PutCron {
    pb::PutCron {
        cron: new.id.to_bytes().to_vec(),
        name: new.name.clone().unwrap_or_default().into(),
        set: new.set.clone().map(Into::into),
        paused: new.paused,
        spec: Some(spec(&new.spec)),
        retries: new.retries.unwrap_or(0),
        no_retries: new.retries == Some(0),
        schedule: new.schedule.clone(),
        time_zone: new.time_zone.clone(),
        anchor_ms: new.anchor.as_ms(),
        next_run_ms: new.next_run.as_ms(),
        policy: policy(&new.policy),
        undecided: new.undecided.as_ref().map(firing),
    }
}

pub(super) fn delete_cron(cron: &CronKey, undecided: Option<&Firing>) -> pb::DeleteCron {
    let pb::CronRef { action, name } = cron_ref(cron);
    pb::DeleteCron { action, undecided: undecided.map(firing), name }
}

pub(super) fn cron_ref(cron: &CronKey) -> pb::CronRef {
    let CronKey { action, name } = cron.clone();
    pb::CronRef { action: action.into(), name: name.unwrap_or_default().into() }
}

pub(super) fn key_of(action: String, name: String) -> CronKey {
    CronKey { action: action.into(), name: name_of(name) }
}

/// Decodes an optional cron name. An empty name is invalid, so it stands for `None`.
fn name_of(name: String) -> Option<ScheduleName> {
    Some(ScheduleName::from(name)).filter(|name| !name.is_empty())
}

pub(super) fn delete_cron_of(delete: pb::DeleteCron) -> (CronKey, Option<Box<Firing>>) {
    let undecided = delete.undecided.map(firing_of).map(Box::new);
    (key_of(delete.action, delete.name), undecided)
}

pub(super) fn new_cron_of(new: pb::PutCron) -> Decoded<NewCron> {
    Ok(NewCron {
        id: cron_id(&new.cron)?,
        name: name_of(new.name),
        set: new.set.map(Into::into),
        paused: new.paused,
        spec: spec_of(new.spec.ok_or_else(|| missing("job spec"))?)?,
        retries: retries_of(new.retries, new.no_retries),
        schedule: new.schedule,
        time_zone: new.time_zone,
        policy: policy_of(&new.policy.unwrap_or_default())?,
        anchor: at(new.anchor_ms),
        next_run: at(new.next_run_ms),
        undecided: new.undecided.map(firing_of),
    })
}

pub(super) fn cron(cron: &Cron) -> pb::Cron {
    let TickHistory { records, counts } = &cron.history;
    pb::Cron {
        id: cron.id.to_bytes().to_vec(),
        generation: cron.generation.0,
        name: cron.name.clone().unwrap_or_default().into(),
        set: cron.set.clone().map(Into::into),
        spec: Some(spec(&cron.spec)),
        retries: cron.retries.unwrap_or(0),
        no_retries: cron.retries == Some(0),
        schedule: cron.schedule.clone(),
        time_zone: cron.time_zone.clone(),
        anchor_ms: cron.anchor.as_ms(),
        last_tick_ms: cron.last_tick.map(Timestamp::as_ms),
        next_run_ms: cron.next_run.map(Timestamp::as_ms),
        policy: policy(&cron.policy),
        pause: cron.pause.map(|pause| pb::Pause {
            from_ms: pause.from.as_ms(),
            until_ms: pause.until.map(Timestamp::as_ms),
        }),
        ticks: records.iter().map(record).collect(),
        fired: counts.fired,
        skipped: counts.skipped.iter().map(|(skip_reason, n)| (reason(*skip_reason), *n)).collect(),
    }
}

pub(super) fn cron_of(cron: pb::Cron) -> Decoded<Cron> {
    let skipped = cron.skipped.into_iter().map(|(reason, n)| Ok((reason_of(reason)?, n)));
    let counts = TickCounts { fired: cron.fired, skipped: skipped.collect::<Decoded<_>>()? };
    let records = cron.ticks.iter().map(record_of).collect::<Decoded<_>>()?;
    Ok(Cron {
        id: cron_id(&cron.id)?,
        generation: Generation(cron.generation),
        name: name_of(cron.name),
        set: cron.set.map(Into::into),
        spec: spec_of(cron.spec.ok_or_else(|| missing("job spec"))?)?,
        retries: retries_of(cron.retries, cron.no_retries),
        schedule: cron.schedule,
        time_zone: cron.time_zone,
        policy: policy_of(&cron.policy.unwrap_or_default())?,
        anchor: at(cron.anchor_ms),
        last_tick: cron.last_tick_ms.map(at),
        next_run: cron.next_run_ms.map(at),
        pause: cron
            .pause
            .map(|pause| Pause { from: at(pause.from_ms), until: pause.until_ms.map(at) }),
        history: TickHistory { records, counts },
    })
}

pub(super) fn fire(firings: &[Firing]) -> pb::Fire {
    pb::Fire { firings: firings.iter().map(firing).collect() }
}

pub(super) fn fire_of(fire: pb::Fire) -> Vec<Firing> {
    fire.firings.into_iter().map(firing_of).collect()
}

fn firing(firing: &Firing) -> pb::Firing {
    let passed = firing.passed;
    let pb::CronRef { action, name } = cron_ref(&firing.cron);
    pb::Firing {
        action,
        name,
        generation: firing.generation.0,
        mark_ms: firing.cursor.as_ms(),
        passed: passed
            .map(|passed| pb::Passed { last_ms: passed.last.as_ms(), count: passed.count }),
        ticks_ms: firing.ticks.iter().map(|tick| tick.as_ms()).collect(),
        has_more: firing.has_more,
        next_run_ms: firing.next_run.map(Timestamp::as_ms),
        day: firing.day.map(|day| day.0),
    }
}

fn firing_of(firing: pb::Firing) -> Firing {
    let passed = firing.passed;
    Firing {
        cron: key_of(firing.action, firing.name),
        generation: Generation(firing.generation),
        cursor: at(firing.mark_ms),
        passed: passed.map(|passed| Passed { last: at(passed.last_ms), count: passed.count }),
        ticks: firing.ticks_ms.into_iter().map(at).collect(),
        has_more: firing.has_more,
        next_run: firing.next_run_ms.map(at),
        day: firing.day.map(Day),
    }
}

/// Encodes a cron policy. The default is omitted, which matches crons stored before policies existed.
fn policy(policy: &CronPolicy) -> Option<pb::CronPolicy> {
    (*policy != CronPolicy::default()).then(|| pb::CronPolicy {
        missed: match policy.missed {
            Missed::One => 0,
            Missed::Skip => 1,
            Missed::All => 2,
        },
        window: policy.window.as_ref().map(ToString::to_string).unwrap_or_default(),
        overlap: match policy.overlap {
            Overlap::Allow => 0,
            Overlap::Skip => 1,
            Overlap::Replace => 2,
        },
        jitter: policy.jitter.as_ref().map(ToString::to_string).unwrap_or_default(),
        except: policy.except.iter().cloned().collect(),
        only: policy.only.iter().cloned().collect(),
        everywhere: policy.everywhere,
    })
}

fn policy_of(policy: &pb::CronPolicy) -> Decoded<CronPolicy> {
    Ok(CronPolicy {
        missed: match policy.missed {
            0 => Missed::One,
            1 => Missed::Skip,
            2 => Missed::All,
            other => return Err(DecodeError::new("missed tick policy", other)),
        },
        window: timeout_of(&policy.window)?,
        overlap: match policy.overlap {
            0 => Overlap::Allow,
            1 => Overlap::Skip,
            2 => Overlap::Replace,
            other => return Err(DecodeError::new("overlap policy", other)),
        },
        jitter: timeout_of(&policy.jitter)?,
        except: policy.except.iter().cloned().collect(),
        only: policy.only.iter().cloned().collect(),
        everywhere: policy.everywhere,
    })
}

fn record(record: &TickRecord) -> pb::TickRecord {
    let (skip_reason, job) = match record.fate {
        TickOutcome::Fired(job) => (0, Some(job)),
        TickOutcome::Skipped(skip) => (reason(skip.reason), skip.job),
    };
    pb::TickRecord {
        first_ms: record.first.as_ms(),
        last_ms: record.last.as_ms(),
        count: record.count,
        at_ms: record.at.as_ms(),
        reason: skip_reason,
        job: job.map(job_bytes),
        worker: record.worker.map(WorkerId::get),
    }
}

fn record_of(record: &pb::TickRecord) -> Decoded<TickRecord> {
    let job: Option<JobId> = record.job.as_deref().map(job_id).transpose()?;
    let fate = match record.reason {
        0 => TickOutcome::Fired(job.ok_or_else(|| missing("tick job"))?),
        reason => TickOutcome::Skipped(Skip { reason: reason_of(reason)?, job }),
    };
    Ok(TickRecord {
        first: at(record.first_ms),
        last: at(record.last_ms),
        count: record.count,
        at: at(record.at_ms),
        worker: record.worker.map(worker_id).transpose()?,
        fate,
    })
}

/// Encodes a skip reason. Numbers start at 1, because 0 means that the tick created a job.
const fn reason(reason: SkipReason) -> u32 {
    match reason {
        SkipReason::Missed => 1,
        SkipReason::Paused => 2,
        SkipReason::TooMany => 3,
        SkipReason::Overlap => 4,
        SkipReason::QueueFull => 5,
        SkipReason::NoSuchAction => 6,
        SkipReason::TooManyShapes => 7,
        SkipReason::TooManyParameters => 8,
        SkipReason::Replaced => 9,
        SkipReason::Deleted => 10,
        SkipReason::BadParameters => 11,
        SkipReason::Calendar => 12,
        SkipReason::WorkerGone => 13,
        SkipReason::WorkerDraining => 14,
        SkipReason::NoWorker => 15,
    }
}

fn reason_of(number: u32) -> Decoded<SkipReason> {
    let found = SkipReason::ALL.into_iter().find(|one| reason(*one) == number);
    found.ok_or_else(|| DecodeError::new("skip reason", number))
}

/// Decodes a cron's retry count. Zero means unset unless the flag is set, because older versions had no flag.
fn retries_of(count: u32, is_none: bool) -> Option<u32> {
    Some(count).filter(|count| *count > 0 || is_none)
}

fn cron_id(bytes: &[u8]) -> Decoded<CronId> {
    uuid("cron id", bytes).map(CronId::from_bytes)
}
