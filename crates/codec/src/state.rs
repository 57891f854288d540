//! Encodes checkpoints: a header with the small fields, and chunks with jobs and other collections.
//!
//! Both fit their size limits for every state: workers that are too large for the header move to the chunks, and a
//! chunk that is too large is cut into fragments. A state that needs neither is encoded as in earlier releases.

use std::sync::Arc;

use prost::Message;
use stint_core::{
    ActionName, Job, JobId, Level, ListKey, Loan, Parts, Reservation, Shared, State, Timestamp,
    WorkerId,
};
use stint_proto::log::v1 as pb;

use crate::convert::{Convert, from_wire};
use crate::limits::{CHUNK_BYTES, CHUNK_BYTES_MAX, HEADER_WORKERS_BYTES_MAX};
use crate::{DecodeError, Decoded, decode_strict, missing};

/// Defines which fields of `Parts` the header stores. The collections are in [`encode_chunks`].
macro_rules! header {
    ($($field:ident $(: $wire:tt)?,)*) => {
        fn header_of(parts: &Parts) -> pb::Checkpoint {
            let Parts { $($field,)* .. } = parts;
            let mut header = pb::Checkpoint::default();
            $(encode_row!(header, $field $(: $wire)?);)*
            header
        }

        fn parts_of(header: pb::Checkpoint) -> Decoded<Parts> {
            $(decode_row!(header, $field $(: $wire)?);)*
            let workers = from_wire(header.workers)?;
            Ok(Parts { $($field,)* workers, ..Parts::default() })
        }
    };
}

header! {
    now: now_ms,
    time_jump,
    refresh_from,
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
    revision,
    declared_number,
    secret_key,
    secrets_revision,
    overtakes,
    last_turn,
}

record! {
    (u64, JobId) => EndedJob (sequence, job)
    (ActionName, Timestamp) => PatientAction (action, until_ms)
    (ActionName, WorkerId) => LastWorker (action, worker)
    Loan => Loan { lender, awaited, until: until_ms, borrowers }
    Reservation => Reservation { job, worker, capacity, limits, since: since_ms, until: until_ms }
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
    let (workers, membership) = (header_workers(parts).unwrap_or_default(), Some(membership));
    pb::Checkpoint { workers, applied, membership, ..header_of(parts) }.encode_to_vec()
}

/// Returns the workers of the replicas, or `None` if they do not fit the header.
fn header_workers(parts: &Parts) -> Option<Vec<pb::Worker>> {
    let local = parts.workers.iter().filter(|worker| worker.remote.is_none());
    let workers = local.map(Convert::to_wire).collect();
    let header = pb::Checkpoint { workers, ..pb::Checkpoint::default() };
    (header.encoded_len() <= HEADER_WORKERS_BYTES_MAX).then_some(header.workers)
}

/// Decodes a header into a partial state without its chunks, the last applied log ID and the membership.
pub fn decode_header(bytes: &[u8]) -> Decoded<(Restored, Option<pb::LogId>, pb::StoredMembership)> {
    let mut header = decode_header_strict(bytes)?;
    let (applied, membership) = (header.applied, header.membership.take().unwrap_or_default());
    let (parts, shared) = (parts_of(header)?, Shared::default());
    Ok((Restored { parts, shared, fragments: Vec::new() }, applied, membership))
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
    /// The start of a chunk whose last fragment has not been added yet.
    fragments: Vec<u8>,
}

impl Restored {
    /// Returns the log time of the checkpoint.
    pub fn now(&self) -> Timestamp {
        self.parts.now
    }

    /// Decodes and adds the next chunk.
    pub fn add(&mut self, chunk: &[u8]) -> Decoded<()> {
        let decode =
            |bytes: &[u8]| decode_strict("checkpoint chunk", bytes, |_: &pb::CheckpointChunk| 0);
        let mut chunk = decode(chunk)?;
        if let Some(pb::Fragment { bytes, is_last }) = chunk.fragment.take() {
            self.fragments.extend(bytes);
            if !is_last {
                return Ok(());
            }
            chunk = decode(&std::mem::take(&mut self.fragments))?;
        }
        let parts = &mut self.parts;
        for job in chunk.jobs {
            let mut job = from_wire(job)?;
            self.shared.share(&mut job);
            parts.jobs.push(Arc::new(job));
        }
        extend(&mut parts.recently_ended, chunk.recently_ended)?;
        extend(&mut parts.consequences, chunk.consequences)?;
        extend(&mut parts.crons, chunk.crons)?;
        extend(&mut parts.backfills, chunk.backfills)?;
        extend(&mut parts.action_configs, chunk.action_configs)?;
        extend(&mut parts.tokens, chunk.tokens)?;
        extend(&mut parts.retired_credentials, chunk.retired_credentials)?;
        extend(&mut parts.shared_secrets, chunk.shared_secrets)?;
        extend(&mut parts.numbered_children, chunk.numbered_children)?;
        extend(&mut parts.loans, chunk.loans)?;
        extend(&mut parts.reservations, chunk.reservations)?;
        extend(&mut parts.member_roles, chunk.member_roles)?;
        extend(&mut parts.former_hosts, chunk.former_hosts)?;
        extend(&mut parts.identities, chunk.identities)?;
        extend(&mut parts.secrets, chunk.secrets)?;
        extend(&mut parts.paused, chunk.paused)?;
        extend(&mut parts.maintenances, chunk.maintenances)?;
        extend(&mut parts.workers, chunk.machines)?;
        extend(&mut parts.calendars, chunk.calendars)?;
        extend(&mut parts.former_names, chunk.former_names)?;
        extend(&mut parts.last_revisions, chunk.last_revisions)?;
        extend(&mut parts.rules, chunk.rules)?;
        extend(&mut parts.retained, chunk.retained_rules)?;
        extend(&mut parts.buckets, chunk.buckets)?;
        extend(&mut parts.keys, chunk.keys)?;
        extend(&mut parts.healths, chunk.healths)?;
        extend(&mut parts.storms, chunk.storms)?;
        extend(&mut parts.teams, chunk.teams)?;
        extend(&mut parts.worker_invitations, chunk.machine_invitations)?;
        extend(&mut parts.removed_workers, chunk.former_machines)?;
        extend(&mut parts.reserved, chunk.patient)?;
        extend(&mut parts.last_workers, chunk.last_workers)?;
        extend(&mut parts.short_actions, chunk.short_actions)?;
        extend(&mut parts.failures, chunk.failures)?;
        extend(&mut parts.removed_work, chunk.removed_work)?;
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

    /// Like [`Self::add`], for a chunk that was encoded from `original`. Large records that are unchanged share their
    /// memory with it, so that verifying a checkpoint does not copy the state.
    pub fn add_sharing(&mut self, chunk: &[u8], original: &Parts) -> Decoded<()> {
        let Parts { jobs, crons, action_configs, declared, .. } = &self.parts;
        let [jobs, crons, configs, declared] =
            [jobs.len(), crons.len(), action_configs.len(), declared.len()];
        self.add(chunk)?;
        share(&mut self.parts.jobs, &original.jobs, jobs);
        share(&mut self.parts.crons, &original.crons, crons);
        share(&mut self.parts.action_configs, &original.action_configs, configs);
        share(&mut self.parts.declared, &original.declared, declared);
        Ok(())
    }

    #[cfg(test)]
    pub(crate) fn parts(&self) -> Parts {
        self.parts.clone()
    }

    /// Builds the state, and fails if it violates an invariant.
    pub fn finish(self) -> Decoded<State> {
        if !self.fragments.is_empty() {
            return Err(missing("last fragment of a checkpoint chunk"));
        }
        State::from_parts(self.parts).map_err(|violation| DecodeError::new("checkpoint", violation))
    }
}

/// Replaces the decoded records from index `from` on with the originals that they equal.
fn share<T: PartialEq>(decoded: &mut [Arc<T>], originals: &[Arc<T>], from: usize) {
    for (decoded, original) in decoded.iter_mut().zip(originals).skip(from) {
        if decoded == original {
            *decoded = Arc::clone(original);
        }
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
    let has_header_workers = header_workers(&parts).is_some();
    let declared = parts.declared.into_iter().map(|action| (false, action));
    let leaving = parts.leaving.into_iter().map(|action| (true, action));
    let workers = parts.workers.clone().into_iter();
    let workers = workers.filter(move |worker| worker.remote.is_some() || !has_header_workers);
    let offers = parts.workers.into_iter().filter_map(|one| Some((one.id, one.declared.clone()?)));
    let mut jobs = parts.jobs.into_iter();
    let mut sections = [
        section(parts.recently_ended, |chunk| &mut chunk.recently_ended),
        section(parts.crons, |chunk| &mut chunk.crons),
        section(parts.action_configs, |chunk| &mut chunk.action_configs),
        section(parts.tokens, |chunk| &mut chunk.tokens),
        section(parts.paused, |chunk| &mut chunk.paused),
        section(parts.maintenances, |chunk| &mut chunk.maintenances),
        section(declared.chain(leaving), |chunk| &mut chunk.declared),
        // Workers must precede the offers that refer to them.
        section(workers, |chunk| &mut chunk.machines),
        section(offers, |chunk| &mut chunk.declared_offers),
        section(parts.calendars, |chunk| &mut chunk.calendars),
        section(parts.former_names, |chunk| &mut chunk.former_names),
        section(parts.last_revisions, |chunk| &mut chunk.last_revisions),
        section(parts.rules, |chunk| &mut chunk.rules),
        section(parts.retained, |chunk| &mut chunk.retained_rules),
        section(parts.buckets, |chunk| &mut chunk.buckets),
        section(parts.healths, |chunk| &mut chunk.healths),
        section(parts.storms, |chunk| &mut chunk.storms),
        section(parts.worker_invitations, |chunk| &mut chunk.machine_invitations),
        section(parts.removed_workers, |chunk| &mut chunk.former_machines),
        section(parts.reserved, |chunk| &mut chunk.patient),
        section(parts.last_workers, |chunk| &mut chunk.last_workers),
        section(parts.short_actions, |chunk| &mut chunk.short_actions),
        section(parts.failures, |chunk| &mut chunk.failures),
        section(parts.removed_work, |chunk| &mut chunk.removed_work),
        section(parts.backfills, |chunk| &mut chunk.backfills),
        section(parts.secrets, |chunk| &mut chunk.secrets),
        section(parts.teams, |chunk| &mut chunk.teams),
        section(parts.consequences, |chunk| &mut chunk.consequences),
        section(parts.retired_credentials, |chunk| &mut chunk.retired_credentials),
        section(parts.shared_secrets, |chunk| &mut chunk.shared_secrets),
        section(parts.numbered_children, |chunk| &mut chunk.numbered_children),
        section(parts.identities, |chunk| &mut chunk.identities),
        section(parts.loans, |chunk| &mut chunk.loans),
        section(parts.reservations, |chunk| &mut chunk.reservations),
        section(parts.keys, |chunk| &mut chunk.keys),
        section(parts.member_roles, |chunk| &mut chunk.member_roles),
        section(parts.former_hosts, |chunk| &mut chunk.former_hosts),
    ];
    let chunks = std::iter::from_fn(move || {
        let mut encoded = encode_jobs(&mut jobs);
        let (mut chunk, mut bytes) = (pb::CheckpointChunk::default(), encoded.len());
        for fill in &mut sections {
            fill(&mut chunk, &mut bytes);
        }
        encoded.extend(chunk.encode_to_vec());
        (!encoded.is_empty()).then_some(encoded)
    });
    chunks.flat_map(fragments)
}

/// Cuts a chunk that exceeds [`CHUNK_BYTES_MAX`] into several, and returns any other chunk unchanged.
fn fragments(chunk: Vec<u8>) -> Vec<Vec<u8>> {
    if chunk.len() <= CHUNK_BYTES_MAX {
        return vec![chunk];
    }
    let count = chunk.len().div_ceil(CHUNK_BYTES);
    let encode = |(bytes, number): (&[u8], usize)| {
        let fragment = Some(pb::Fragment { bytes: bytes.to_vec(), is_last: number == count });
        pb::CheckpointChunk { fragment, ..pb::CheckpointChunk::default() }.encode_to_vec()
    };
    chunk.chunks(CHUNK_BYTES).zip(1..).map(encode).collect()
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

#[cfg(test)]
mod tests {
    use stint_core::{ActionOffer, TeamAccount};

    use super::*;
    use crate::{HEADER_BYTES_MAX, samples};

    /// Decodes the checkpoint of `parts`, and checks the sizes of its header and chunks.
    fn decoded(parts: &Parts) -> Restored {
        let header = encode_header(parts, None, pb::StoredMembership::default());
        assert!(header.len() <= HEADER_BYTES_MAX, "the header has {} bytes", header.len());
        let (mut restored, _, _) = decode_header(&header).unwrap();
        for chunk in encode_chunks(parts.clone()) {
            assert!(chunk.len() <= CHUNK_BYTES_MAX, "a chunk has {} bytes", chunk.len());
            restored.add_sharing(&chunk, parts).unwrap();
        }
        restored
    }

    fn with_large_team() -> Parts {
        let actions = (0..40_000).map(|number| format!("{number:0128}").into()).collect();
        let team = TeamAccount { name: "shop".into(), actions, ..TeamAccount::default() };
        Parts { teams: vec![team], ..Parts::default() }
    }

    #[test]
    fn large_workers_move_from_the_header_to_chunks() {
        let mut parts = samples::parts();
        for worker in &mut parts.workers {
            let offer = ActionOffer { description: "x".repeat(400_000), ..ActionOffer::default() };
            let offers = std::collections::BTreeMap::from([(ActionName::from("a"), offer)]);
            Arc::make_mut(worker).actions = offers.into();
        }
        assert!(decoded(&parts).parts == parts, "the parts have changed");
    }

    #[test]
    fn a_record_larger_than_a_chunk_round_trips() {
        let parts = with_large_team();
        assert!(decoded(&parts).parts == parts, "the parts have changed");
    }

    #[test]
    fn a_record_that_has_only_defaults_round_trips() {
        let secret = from_wire(pb::StoredSecret::default()).unwrap();
        let parts = Parts { secrets: vec![Arc::new(secret)], ..Parts::default() };
        assert!(decoded(&parts).parts == parts, "the parts have changed");
    }

    #[test]
    fn a_checkpoint_without_its_last_fragment_is_invalid() {
        let mut restored = decoded(&Parts::default());
        restored.add(&encode_chunks(with_large_team()).next().unwrap()).unwrap();
        assert!(restored.finish().unwrap_err().to_string().contains("last fragment"));
    }

    #[test]
    fn a_verified_job_shares_its_memory() {
        let parts = Parts { jobs: vec![Arc::new(samples::job())], ..Parts::default() };
        assert!(Arc::ptr_eq(&decoded(&parts).parts.jobs[0], &parts.jobs[0]));
    }
}
