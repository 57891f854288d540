//! Encodes checkpoints: a header with the small fields, and chunks with jobs and other collections.

use prost::Message as _;
use stint_core::{
    Claims, Draining, Epoch, Generation, Incarnation, LeaseId, Level, ListKey, Parts, QueuePause,
    RemovedWorker, Shared, Span, State, Timestamp, Worker, WorkerStatus,
};
use stint_proto::log::v1 as pb;

use super::configuration::{action_config, action_config_of, settings, settings_of};
use super::cron::{cron, cron_of};
use super::declared::{
    action, action_of, calendar, calendar_of, declared_offer_by, declared_offer_of,
};
use super::health::{health, health_of, storm, storm_of};
use super::job::{from_wire, to_wire};
use super::members::{invitation, invitation_of};
use super::offer::{offers, offers_of};
use super::rule::{bucket, bucket_of, retained, retained_of, rule, rule_of};
use super::token::{token, token_of};
use super::{
    DecodeError, Decoded, at, capacity, capacity_of, decode_strict, job_bytes, job_id, lease,
    machines, missing, wire_level, worker_id,
};
use crate::limits::CHUNK_BYTES;

/// Encodes the header of a checkpoint taken at `applied` under `membership`.
pub fn encode_header(
    parts: &Parts,
    applied: Option<pb::LogId>,
    membership: pb::StoredMembership,
) -> Vec<u8> {
    let local_workers = parts.workers.iter().filter(|worker| worker.remote.is_none());
    pb::Checkpoint {
        now_ms: parts.now.as_ms(),
        sequence: parts.sequence,
        last_lease: parts.last_lease.0,
        last_job: parts.last_job,
        due_mark_ms: parts.due_cursor.scheduled_at.as_ms(),
        due_mark_job: job_bytes(parts.due_cursor.id),
        workers: local_workers.map(|worker| worker_to_wire(worker)).collect(),
        recently_ended_floor: parts.recently_ended_floor,
        applied,
        membership: Some(membership),
        last_generation: parts.last_generation.0,
        settings: Some(settings(&parts.settings)),
        is_closed: parts.is_closed,
        invitations: parts.invitations.iter().map(invitation).collect(),
        removed: parts.removed.iter().map(|replica| replica.get()).collect(),
        level: wire_level(parts.level),
        #[cfg(feature = "next-level")]
        notches: parts.notches,
        revision: parts.revision,
        declared_number: parts.declared_number,
    }
    .encode_to_vec()
}

/// Decodes a header into a partial state without its chunks, the last applied log ID and the membership.
pub fn decode_header(bytes: &[u8]) -> Decoded<(Restored, Option<pb::LogId>, pb::StoredMembership)> {
    let header: pb::Checkpoint = decode_header_strict(bytes)?;
    let workers = header
        .workers
        .into_iter()
        .map(|worker| worker_of(worker).map(std::sync::Arc::new))
        .collect::<Decoded<_>>()?;
    let parts = Parts {
        now: at(header.now_ms),
        sequence: header.sequence,
        last_lease: LeaseId(header.last_lease),
        last_job: header.last_job,
        due_cursor: ListKey {
            scheduled_at: at(header.due_mark_ms),
            id: job_id(&header.due_mark_job)?,
        },
        workers,
        recently_ended_floor: header.recently_ended_floor,
        last_generation: Generation(header.last_generation),
        settings: settings_of(&header.settings.unwrap_or_default())?,
        is_closed: header.is_closed,
        invitations: header.invitations.iter().map(invitation_of).collect::<Decoded<_>>()?,
        removed: header.removed.into_iter().map(worker_id).collect::<Decoded<_>>()?,
        level: Level::new(header.level),
        #[cfg(feature = "next-level")]
        notches: header.notches,
        revision: header.revision,
        declared_number: header.declared_number,
        ..Parts::default()
    };
    Ok((
        Restored { parts, shared: Shared::default() },
        header.applied,
        header.membership.unwrap_or_default(),
    ))
}

fn decode_header_strict(bytes: &[u8]) -> Decoded<pb::Checkpoint> {
    decode_strict("checkpoint", bytes, |header: &pb::Checkpoint| header.level)
}

/// Returns the feature level of a checkpoint.
pub fn level_of_header(bytes: &[u8]) -> Decoded<Level> {
    decode_header_strict(bytes).map(|header| Level::new(header.level))
}

/// Rewrites a header with a different log position and membership.
pub fn rebase_header(
    bytes: &[u8],
    applied: pb::LogId,
    membership: pb::StoredMembership,
) -> Decoded<Vec<u8>> {
    let header = decode_header_strict(bytes)?;
    let (applied, membership) = (Some(applied), Some(membership));
    Ok(pb::Checkpoint { applied, membership, ..header }.encode_to_vec())
}

/// A state that is being rebuilt from checkpoint chunks.
#[derive(Debug)]
pub struct Restored {
    parts: Parts,
    shared: Shared,
}

impl Restored {
    /// Returns the log time of the checkpoint.
    pub fn now(&self) -> Timestamp {
        self.parts.now
    }

    /// Decodes and adds the next chunk.
    pub fn add(&mut self, chunk: &[u8]) -> Decoded<()> {
        let chunk: pb::CheckpointChunk = decode_strict("checkpoint chunk", chunk, |_| 0)?;
        for job in chunk.jobs {
            let mut job = from_wire(job)?;
            self.shared.share(&mut job);
            self.parts.jobs.push(std::sync::Arc::new(job));
        }
        for ended in chunk.recently_ended {
            self.parts.recently_ended.push((ended.sequence, job_id(&ended.job)?));
        }
        for cron in chunk.crons {
            self.parts.crons.push(std::sync::Arc::new(cron_of(cron)?));
        }
        for config in chunk.action_configs {
            self.parts.action_configs.push(std::sync::Arc::new(action_config_of(config)?));
        }
        for paused in chunk.paused {
            let pause = QueuePause { at: at(paused.at_ms), by: paused.by, reason: paused.reason };
            self.parts.paused.push((paused.action.into(), pause));
        }
        for token in chunk.tokens {
            self.parts.tokens.push(std::sync::Arc::new(token_of(token)?));
        }
        for declared in chunk.declared {
            let (action, is_leaving) = action_of(declared)?;
            let Parts { declared, leaving, .. } = &mut self.parts;
            if is_leaving { leaving.push(action) } else { declared.push(action) }
        }
        for calendar in chunk.calendars {
            self.parts.calendars.push(std::sync::Arc::new(calendar_of(calendar)?));
        }
        for rule in chunk.rules {
            self.parts.rules.push(std::sync::Arc::new(rule_of(rule)?));
        }
        for rule in chunk.retained_rules {
            self.parts.retained.push(std::sync::Arc::new(retained_of(rule)?));
        }
        for bucket in chunk.buckets {
            self.parts.buckets.push(bucket_of(bucket)?);
        }
        for health in chunk.healths {
            self.parts.healths.push(std::sync::Arc::new(health_of(health)?));
        }
        for storm in chunk.storms {
            self.parts.storms.push(storm_of(storm)?);
        }
        for invitation in chunk.machine_invitations {
            self.parts.worker_invitations.push(machines::invitation_of(invitation)?);
        }
        for pb::FormerMachine { id, is_revoked } in chunk.former_machines {
            self.parts.removed_workers.push(RemovedWorker { id: worker_id(id)?, is_revoked });
        }
        for patient in chunk.patient {
            self.parts.reserved.insert(patient.action.into(), at(patient.until_ms));
        }
        for last in chunk.last_workers {
            self.parts.last_workers.insert(last.action.into(), worker_id(last.worker)?);
        }
        for machine in chunk.machines {
            self.parts.workers.push(std::sync::Arc::new(worker_of(machine)?));
        }
        for declared in chunk.declared_offers {
            let id = worker_id(declared.worker)?;
            let worker = self.parts.workers.iter_mut().find(|worker| worker.id == id);
            let worker = worker.ok_or_else(|| missing("worker of an offer"))?;
            std::sync::Arc::make_mut(worker).declared = Some(declared_offer_of(declared));
        }
        Ok(())
    }

    #[cfg(test)]
    pub(crate) fn parts(&self) -> Parts {
        self.parts.clone()
    }

    /// Builds the state, and fails if it violates an invariant.
    pub fn finish(self) -> Decoded<State> {
        State::from_parts(self.parts).map_err(|violation| DecodeError::new("checkpoint", violation))
    }
}

/// Returns an iterator that encodes the chunks of a checkpoint lazily.
pub fn encode_chunks(parts: Parts) -> impl Iterator<Item = Vec<u8>> + Send {
    let mut jobs = parts.jobs.into_iter().map(|job| to_wire(&job));
    let mut ended = parts
        .recently_ended
        .into_iter()
        .map(|(sequence, id)| pb::EndedJob { sequence, job: job_bytes(id) });
    let mut paused = parts.paused.into_iter().map(|(action, pause)| pb::PausedQueue {
        action: action.into(),
        at_ms: pause.at.as_ms(),
        by: pause.by,
        reason: pause.reason,
    });
    let mut tokens = parts.tokens.into_iter().map(|record| token(&record));
    let mut crons = parts.crons.into_iter().map(|record| cron(&record));
    let mut configs = parts.action_configs.into_iter().map(|record| action_config(&record));
    let leaving = parts.leaving.into_iter().map(|record| action(&record, true));
    let declared = parts.declared.into_iter().map(|record| action(&record, false));
    let mut declared = declared.chain(leaving);
    let mut calendars = parts.calendars.into_iter().map(|record| calendar(&record));
    let remote_workers = parts.workers.clone().into_iter().filter(|worker| worker.remote.is_some());
    let mut remote_workers = remote_workers.map(|worker| worker_to_wire(&worker));
    let mut invitations = parts.worker_invitations.into_iter().map(machines::invitation);
    let previous = parts.removed_workers.into_iter();
    let mut previous =
        previous.map(|one| pb::FormerMachine { id: one.id.get(), is_revoked: one.is_revoked });
    let patient = parts.reserved.into_iter();
    let mut patient = patient.map(|(action, until)| pb::PatientAction {
        action: action.into(),
        until_ms: until.as_ms(),
    });
    let last = parts.last_workers.into_iter();
    let mut last =
        last.map(|(action, worker)| pb::LastWorker { action: action.into(), worker: worker.get() });
    let mut declared_offers =
        parts.workers.into_iter().filter_map(|worker| declared_offer_by(&worker));
    let mut rules = parts.rules.into_iter().map(|record| rule(&record.set, &record.rule));
    let mut retained = parts.retained.into_iter().map(|record| retained(&record));
    let mut buckets = parts.buckets.into_iter().map(|record| bucket(&record));
    let mut healths = parts.healths.into_iter().map(|record| health(&record));
    let mut storms = parts.storms.into_iter().map(|record| storm(&record));
    std::iter::from_fn(move || {
        let mut chunk = pb::CheckpointChunk::default();
        let mut budget = ChunkBudget::default();
        budget.fill(&mut chunk.jobs, &mut jobs);
        budget.fill(&mut chunk.recently_ended, &mut ended);
        budget.fill(&mut chunk.crons, &mut crons);
        budget.fill(&mut chunk.action_configs, &mut configs);
        budget.fill(&mut chunk.tokens, &mut tokens);
        budget.fill(&mut chunk.paused, &mut paused);
        budget.fill(&mut chunk.declared, &mut declared);
        // Workers must precede the offers that refer to them.
        budget.fill(&mut chunk.machines, &mut remote_workers);
        budget.fill(&mut chunk.declared_offers, &mut declared_offers);
        budget.fill(&mut chunk.calendars, &mut calendars);
        budget.fill(&mut chunk.rules, &mut rules);
        budget.fill(&mut chunk.retained_rules, &mut retained);
        budget.fill(&mut chunk.buckets, &mut buckets);
        budget.fill(&mut chunk.healths, &mut healths);
        budget.fill(&mut chunk.storms, &mut storms);
        budget.fill(&mut chunk.machine_invitations, &mut invitations);
        budget.fill(&mut chunk.former_machines, &mut previous);
        budget.fill(&mut chunk.patient, &mut patient);
        budget.fill(&mut chunk.last_workers, &mut last);
        (budget.bytes > 0).then(|| chunk.encode_to_vec())
    })
}

/// The size of the chunk that is being filled.
#[derive(Default)]
struct ChunkBudget {
    bytes: usize,
}

impl ChunkBudget {
    /// Moves records into the chunk until it is full or the iterator ends.
    fn fill<T: prost::Message>(
        &mut self,
        into: &mut Vec<T>,
        records: &mut impl Iterator<Item = T>,
    ) {
        while self.bytes < CHUNK_BYTES
            && let Some(record) = records.next()
        {
            self.bytes += record.encoded_len();
            into.push(record);
        }
    }
}

fn worker_to_wire(worker: &Worker) -> pb::Worker {
    let (actions, offers) = offers(&worker.actions);
    pb::Worker {
        id: worker.id.get(),
        epoch: worker.epoch.0,
        incarnation: worker.incarnation.0,
        status: match worker.status {
            WorkerStatus::Running => 0,
            WorkerStatus::Dead => 1,
            WorkerStatus::Shutdown => 2,
        },
        is_confirmed: worker.is_confirmed,
        actions,
        offers,
        offer_number: worker.offer_number,
        capacity_declared: Some(capacity(&worker.capacity_declared)),
        capacity_set: worker.capacity_set.as_ref().map(capacity),
        capacity_in_use: Some(capacity(&worker.capacity_in_use)),
        runs: worker
            .runs
            .iter()
            .map(|(job, lease)| pb::Run { job: job_bytes(*job), lease: lease.0 })
            .collect(),
        ttl_ms: worker.ttl.as_ms(),
        inherited_up_to: worker.inherited_up_to.0,
        claims_applied: worker.claims.applied,
        claims_at_last_timeout: worker.claims.at_last_timeout,
        profile: worker.profile.as_deref().map(machines::profile),
        machine: worker.remote.as_deref().map(machines::machine),
        saturated: worker.saturated.as_deref().map(super::saturation::saturated),
        renewal: worker.renewal,
        heartbeat_expiration_ms: worker.heartbeat_expiration.as_ms(),
        draining: worker.draining.map(|draining| pb::Draining {
            since_ms: draining.since.as_ms(),
            stops_at_ms: draining.stops_at.map(Timestamp::as_ms),
        }),
    }
}

fn worker_of(worker: pb::Worker) -> Decoded<Worker> {
    Ok(Worker {
        id: worker_id(worker.id)?,
        epoch: Epoch(worker.epoch),
        incarnation: Incarnation(worker.incarnation),
        status: match worker.status {
            0 => WorkerStatus::Running,
            1 => WorkerStatus::Dead,
            2 => WorkerStatus::Shutdown,
            other => return Err(DecodeError::new("worker status", other)),
        },
        is_confirmed: worker.is_confirmed,
        actions: offers_of((worker.actions, worker.offers))?.into(),
        // Restored later from a chunk.
        declared: None,
        offer_number: worker.offer_number,
        capacity_declared: capacity_of(worker.capacity_declared.unwrap_or_default()),
        capacity_set: worker.capacity_set.map(capacity_of),
        capacity_in_use: capacity_of(worker.capacity_in_use.unwrap_or_default()),
        runs: worker
            .runs
            .into_iter()
            .map(|run| Ok((job_id(&run.job)?, lease(run.lease))))
            .collect::<Decoded<_>>()?,
        ttl: Span::from_ms(worker.ttl_ms),
        inherited_up_to: lease(worker.inherited_up_to),
        claims: Claims {
            applied: worker.claims_applied,
            at_last_timeout: worker.claims_at_last_timeout,
        },
        profile: worker.profile.map(machines::profile_of),
        remote: worker.machine.map(machines::machine_of).transpose()?,
        saturated: worker.saturated.map(super::saturation::saturated_of).transpose()?,
        renewal: worker.renewal,
        heartbeat_expiration: at(worker.heartbeat_expiration_ms),
        draining: worker.draining.map(|draining| Draining {
            since: at(draining.since_ms),
            stops_at: draining.stops_at_ms.map(at),
        }),
    })
}
