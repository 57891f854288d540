//! Encodes checkpoints: a header with the small fields, and chunks with jobs and other collections.

use std::sync::Arc;

use prost::Message;
use stint_core::{
    ActionName, Job, JobId, Level, ListKey, Parts, Shared, State, Timestamp, WorkerId,
};
use stint_proto::log::v1 as pb;

use crate::convert::{Convert, from_wire};
use crate::limits::CHUNK_BYTES;
use crate::{DecodeError, Decoded, decode_strict, missing};

/// Defines which fields of `Parts` the header stores. The collections are in [`encode_chunks`].
macro_rules! header {
    ($($(#[$attribute:meta])* $field:ident $(: $wire:tt)?,)*) => {
        fn header_of(parts: &Parts) -> pb::Checkpoint {
            let Parts { $($(#[$attribute])* $field,)* .. } = parts;
            let mut header = pb::Checkpoint::default();
            $($(#[$attribute])* encode_row!(header, $field $(: $wire)?);)*
            header
        }

        fn parts_of(header: pb::Checkpoint) -> Decoded<Parts> {
            $($(#[$attribute])* decode_row!(header, $field $(: $wire)?);)*
            let workers = from_wire(header.workers)?;
            Ok(Parts { $($(#[$attribute])* $field,)* workers, ..Parts::default() })
        }
    };
}

header! {
    now: now_ms,
    sequence,
    last_lease,
    last_job,
    due_cursor: (due_mark_ms, due_mark_job),
    recently_ended_floor,
    last_generation,
    settings,
    is_closed,
    invitations,
    removed,
    level,
    #[cfg(feature = "next-level")]
    notches,
    revision,
    declared_number,
    secret_key,
    secrets_revision,
}

record! {
    (u64, JobId) => EndedJob (sequence, job)
    (ActionName, Timestamp) => PatientAction (action, until_ms)
    (ActionName, WorkerId) => LastWorker (action, worker)
}

convert! {
    ListKey => (u64, Vec<u8>) {
        |key| (key.scheduled_at.to_wire(), key.id.to_wire()),
        |(at, id)| Ok(Self { scheduled_at: from_wire(at)?, id: from_wire(id)? }),
    }
}

/// Encodes the header of a checkpoint taken at `applied` under `membership`.
pub fn encode_header(
    parts: &Parts,
    applied: Option<pb::LogId>,
    membership: pb::StoredMembership,
) -> Vec<u8> {
    let local_workers = parts.workers.iter().filter(|worker| worker.remote.is_none());
    let (workers, membership) = (local_workers.map(Convert::to_wire).collect(), Some(membership));
    pb::Checkpoint { workers, applied, membership, ..header_of(parts) }.encode_to_vec()
}

/// Decodes a header into a partial state without its chunks, the last applied log ID and the membership.
pub fn decode_header(bytes: &[u8]) -> Decoded<(Restored, Option<pb::LogId>, pb::StoredMembership)> {
    let mut header = decode_header_strict(bytes)?;
    let (applied, membership) = (header.applied, header.membership.take().unwrap_or_default());
    Ok((Restored { parts: parts_of(header)?, shared: Shared::default() }, applied, membership))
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
        let parts = &mut self.parts;
        for job in chunk.jobs {
            let mut job = from_wire(job)?;
            self.shared.share(&mut job);
            parts.jobs.push(Arc::new(job));
        }
        extend(&mut parts.recently_ended, chunk.recently_ended)?;
        extend(&mut parts.crons, chunk.crons)?;
        extend(&mut parts.backfills, chunk.backfills)?;
        extend(&mut parts.action_configs, chunk.action_configs)?;
        extend(&mut parts.tokens, chunk.tokens)?;
        extend(&mut parts.secrets, chunk.secrets)?;
        extend(&mut parts.paused, chunk.paused)?;
        extend(&mut parts.workers, chunk.machines)?;
        extend(&mut parts.calendars, chunk.calendars)?;
        extend(&mut parts.rules, chunk.rules)?;
        extend(&mut parts.retained, chunk.retained_rules)?;
        extend(&mut parts.buckets, chunk.buckets)?;
        extend(&mut parts.healths, chunk.healths)?;
        extend(&mut parts.storms, chunk.storms)?;
        extend(&mut parts.teams, chunk.teams)?;
        extend(&mut parts.worker_invitations, chunk.machine_invitations)?;
        extend(&mut parts.removed_workers, chunk.former_machines)?;
        extend(&mut parts.reserved, chunk.patient)?;
        extend(&mut parts.last_workers, chunk.last_workers)?;
        for declared in chunk.declared {
            let (is_leaving, action) = from_wire(declared)?;
            if is_leaving { parts.leaving.push(action) } else { parts.declared.push(action) }
        }
        for declared in chunk.declared_offers {
            let (id, offer): (WorkerId, _) = from_wire(declared)?;
            let worker = parts.workers.iter_mut().find(|worker| worker.id == id);
            let worker = worker.ok_or_else(|| missing("worker of an offer"))?;
            Arc::make_mut(worker).declared = Some(offer);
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

fn extend<C, W>(collection: &mut C, records: Vec<W>) -> Decoded<()>
where
    C: IntoIterator<Item: Convert<W>> + Extend<C::Item>,
{
    for record in records {
        collection.extend([from_wire(record)?]);
    }
    Ok(())
}

/// Returns an iterator that encodes the chunks of a checkpoint lazily.
pub fn encode_chunks(parts: Parts) -> impl Iterator<Item = Vec<u8>> + Send {
    let declared = parts.declared.into_iter().map(|action| (false, action));
    let leaving = parts.leaving.into_iter().map(|action| (true, action));
    let remote_workers = parts.workers.clone().into_iter().filter(|worker| worker.remote.is_some());
    let offers = parts.workers.into_iter().filter_map(|one| Some((one.id, one.declared.clone()?)));
    let mut jobs = parts.jobs.into_iter();
    let mut sections = [
        section(parts.recently_ended, |chunk| &mut chunk.recently_ended),
        section(parts.crons, |chunk| &mut chunk.crons),
        section(parts.action_configs, |chunk| &mut chunk.action_configs),
        section(parts.tokens, |chunk| &mut chunk.tokens),
        section(parts.paused, |chunk| &mut chunk.paused),
        section(declared.chain(leaving), |chunk| &mut chunk.declared),
        // Workers must precede the offers that refer to them.
        section(remote_workers, |chunk| &mut chunk.machines),
        section(offers, |chunk| &mut chunk.declared_offers),
        section(parts.calendars, |chunk| &mut chunk.calendars),
        section(parts.rules, |chunk| &mut chunk.rules),
        section(parts.retained, |chunk| &mut chunk.retained_rules),
        section(parts.buckets, |chunk| &mut chunk.buckets),
        section(parts.healths, |chunk| &mut chunk.healths),
        section(parts.storms, |chunk| &mut chunk.storms),
        section(parts.worker_invitations, |chunk| &mut chunk.machine_invitations),
        section(parts.removed_workers, |chunk| &mut chunk.former_machines),
        section(parts.reserved, |chunk| &mut chunk.patient),
        section(parts.last_workers, |chunk| &mut chunk.last_workers),
        section(parts.backfills, |chunk| &mut chunk.backfills),
        section(parts.secrets, |chunk| &mut chunk.secrets),
        section(parts.teams, |chunk| &mut chunk.teams),
    ];
    std::iter::from_fn(move || {
        let mut encoded = encode_jobs(&mut jobs);
        let (mut chunk, mut bytes) = (pb::CheckpointChunk::default(), encoded.len());
        for fill in &mut sections {
            fill(&mut chunk, &mut bytes);
        }
        encoded.extend(chunk.encode_to_vec());
        (bytes > 0).then_some(encoded)
    })
}

/// Encodes the jobs of one chunk one by one, because their messages take ten times the memory of their encoding.
/// Concatenated protobuf messages decode as one message.
fn encode_jobs(jobs: &mut impl Iterator<Item = Arc<Job>>) -> Vec<u8> {
    let (mut encoded, mut chunk) = (Vec::new(), pb::CheckpointChunk::default());
    while encoded.len() < CHUNK_BYTES
        && let Some(job) = jobs.next()
    {
        chunk.jobs.push(job.to_wire());
        chunk.encode(&mut encoded).expect("a vector grows as needed");
        chunk.jobs.clear();
    }
    encoded
}

/// Moves one collection's records into a chunk until the chunk is full, and adds their size to a total.
type Section = Box<dyn FnMut(&mut pb::CheckpointChunk, &mut usize) + Send>;

fn section<W: Message + 'static>(
    records: impl IntoIterator<Item: Convert<W>, IntoIter: Send + 'static>,
    field: fn(&mut pb::CheckpointChunk) -> &mut Vec<W>,
) -> Section {
    let mut records = records.into_iter();
    Box::new(move |chunk, bytes| {
        while *bytes < CHUNK_BYTES
            && let Some(record) = records.next()
        {
            let record: W = record.to_wire();
            *bytes += record.encoded_len();
            field(chunk).push(record);
        }
    })
}
