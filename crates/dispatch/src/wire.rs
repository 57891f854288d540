//! Converts worker calls and updates to and from `stint.work.v1` messages.

use std::sync::Arc;
use std::time::Duration;

use stint_codec::wire::{decode_job, encode_job};
use stint_consensus::VERSION;
use stint_core::{Epoch, JobId, LeaseId, Retention, Span, WorkerId, WorkerStatus};
use stint_proto::work::v1::{self as pb, to_worker::Kind};
use stint_worker_api::{
    ActionCatalog, ActionCatalogEntry, Compacted, Error, Removed, Update, WorkerState,
};
use tonic::Request;
use tonic::metadata::MetadataMap;

use crate::limits::{BATCH_BYTES_MIN, OUTPUT_BYTES_PER_WORKER_MAX, VERSION_BYTES_MAX};

/// A metadata key that marks a rejection as final for the whole cluster. A proxy may
/// return the same status code, and a worker must not kill its jobs for that.
pub(crate) const VERDICT: &str = "stint-verdict";

/// A metadata key with which a worker says that it can join again by itself.
pub(crate) const HAS_TICKET: &str = "stint-has-ticket";

/// A remote worker's credentials. It generates its own ID and token before joining.
#[derive(Clone)]
pub struct Identity {
    /// The worker ID.
    pub worker: WorkerId,
    /// The ID of the cluster that invited it.
    pub cluster: [u8; 16],
    /// The worker's secret. The cluster stores only its hash.
    pub token: String,
}

impl Identity {
    /// Wraps a message in a request that carries these credentials.
    pub(crate) fn sign<T>(&self, message: T) -> Request<T> {
        let mut request = Request::new(message);
        for (name, value) in [
            ("stint-worker", self.worker.to_string()),
            ("stint-cluster", hex::encode(self.cluster)),
            ("stint-version", VERSION.to_owned()),
            ("authorization", format!("Bearer {}", self.token)),
        ] {
            // Omit an invalid value. The replica then reports it as missing.
            if let Ok(value) = value.parse() {
                request.metadata_mut().insert(name, value);
            }
        }
        request
    }

    /// Reads the claimed credentials and the version from a request's metadata.
    pub(crate) fn of(metadata: &MetadataMap) -> Option<(Self, &str)> {
        let text = |name: &str| metadata.get(name)?.to_str().ok();
        let identity = Self {
            worker: text("stint-worker")?.parse().ok()?,
            cluster: hex::FromHex::from_hex(text("stint-cluster")?).ok()?,
            token: text("authorization")?.strip_prefix("Bearer ")?.to_owned(),
        };
        Some((identity, text("stint-version").filter(|text| text.len() <= VERSION_BYTES_MAX)?))
    }
}

/// Returns the size that an output proposal counts as towards the in-flight limits.
pub(crate) fn weight(proposal: &[u8]) -> u32 {
    let bytes = proposal.len().clamp(BATCH_BYTES_MIN, OUTPUT_BYTES_PER_WORKER_MAX);
    u32::try_from(bytes).expect("the bound is small")
}

pub(crate) fn ms(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}

/// Encodes the outcome of a call.
pub(crate) fn answer(call: u64, outcome: Result<Kind, Error>) -> pb::ToWorker {
    let (kind, is_disk_full) = match outcome {
        Ok(kind) => (kind, None),
        Err(Error::Refused(reason)) => (Kind::Refused(reason), None),
        Err(Error::DiskFull(detail)) => (Kind::Unavailable(detail), Some(true)),
        Err(error) => (Kind::Unavailable(error.to_string()), Some(false)),
    };
    pb::ToWorker { call, kind: Some(kind), is_disk_full }
}

/// Decodes the outcome of a call. Returns `None` for a kind of answer that this version does not know.
pub(crate) fn answer_of(message: pb::ToWorker) -> Option<Result<Kind, Error>> {
    let is_disk_full = message.is_disk_full();
    let kind = message.kind?;
    Some(if let Kind::Unavailable(reason) = kind {
        Err(if is_disk_full { Error::DiskFull(reason) } else { Error::Unavailable(reason) })
    } else if let Kind::Refused(reason) = kind {
        Err(Error::Refused(reason))
    } else {
        Ok(kind)
    })
}

/// Encodes an update. Returns `None` for one that ends the stream or is never sent to a remote worker.
pub(crate) fn update(update: Update) -> Option<Kind> {
    Some(match update {
        Update::Resync { epoch, leases } => {
            let leases = leases.iter().map(|lease| lease.0).collect();
            Kind::Anew(pb::Anew { epoch: epoch.0, leases })
        }
        Update::WorkerState(WorkerState { epoch, status, stops_in }) => {
            Kind::Standing(pb::Standing {
                epoch: epoch.0,
                is_dead: status == WorkerStatus::Dead,
                has_left: status == WorkerStatus::Shutdown,
                stops_in_ms: stops_in.map(ms),
            })
        }
        Update::Offered { max, is_exempt: false } => Kind::Offered(max),
        Update::Offered { max, is_exempt: true } => Kind::OfferedExempt(max),
        Update::Claimed { job, is_notification, has_backlog, has_rate, parents } => {
            Kind::Claimed(pb::Claimed {
                job: encode_job(&job),
                is_notification,
                has_backlog,
                has_rate,
                is_level_9: true,
                parents,
            })
        }
        Update::Canceled(lease) => Kind::Canceled(lease.0),
        Update::Lost(lease) => Kind::Lost(lease.0),
        Update::Declared => Kind::Declared(true),
        Update::Stopped(Error::Revoked) => Kind::Revoked(true),
        Update::Stopped(_) | Update::ClockAhead(_) => return None,
    })
}

/// Decodes an update. Returns `None` for other kinds of messages.
pub(crate) fn update_of(kind: Kind) -> Option<Update> {
    Some(match kind {
        Kind::Anew(pb::Anew { epoch, leases }) => Update::Resync {
            epoch: Epoch(epoch),
            leases: leases.into_iter().map(LeaseId).collect(),
        },
        Kind::Standing(state) => Update::WorkerState(WorkerState {
            epoch: Epoch(state.epoch),
            status: match (state.is_dead, state.has_left) {
                (true, _) => WorkerStatus::Dead,
                (false, true) => WorkerStatus::Shutdown,
                (false, false) => WorkerStatus::Running,
            },
            stops_in: state.stops_in_ms.map(Duration::from_millis),
        }),
        Kind::Offered(max) => Update::Offered { max, is_exempt: false },
        Kind::OfferedExempt(max) => Update::Offered { max, is_exempt: true },
        Kind::Claimed(pb::Claimed {
            job, is_notification, has_backlog, has_rate, parents, ..
        }) => {
            match decode_job(&job) {
                Ok(job) => Update::Claimed {
                    job: Arc::new(job),
                    is_notification,
                    has_backlog,
                    has_rate,
                    parents,
                },
                // Stop the worker, which would otherwise hold the job forever without running it.
                Err(reason) => Update::Stopped(Error::Refused(format!(
                    "version {VERSION} cannot read a job of this cluster ({reason}): upgrade this worker"
                ))),
            }
        }
        Kind::Canceled(lease) => Update::Canceled(LeaseId(lease)),
        Kind::Lost(lease) => Update::Lost(LeaseId(lease)),
        Kind::Declared(_) => Update::Declared,
        Kind::Revoked(_) => Update::Stopped(Error::Revoked),
        Kind::Answer(_)
        | Kind::Catalog(_)
        | Kind::Compacted(_)
        | Kind::Background(_)
        | Kind::Input(_)
        | Kind::RemovedRuns(_)
        | Kind::Secrets(_)
        | Kind::Unavailable(_)
        | Kind::Refused(_)
        | Kind::Pulse(_) => return None,
    })
}

pub(crate) fn job_ids(ids: &[JobId]) -> pb::JobIds {
    pb::JobIds { ids: ids.iter().map(|id| id.to_bytes().into()).collect() }
}

pub(crate) fn job_ids_of(pb::JobIds { ids }: pb::JobIds) -> Vec<JobId> {
    ids.into_iter().filter_map(|id| id.try_into().map(JobId::from_bytes).ok()).collect()
}

/// Returns the conversion between the two types of a catalog's entry. It does not compile if either has another field.
macro_rules! convert_entry {
    ($($from:ident)::+ => $($to:ident)::+) => {
        convert_entry!($($from)::+ => $($to)::+,
            name definition is_leaving is_for_others team secrets identity set callers)
    };
    ($($from:ident)::+ => $($to:ident)::+, $($field:ident)+) => {
        |$($from)::+ { $($field),+ }| $($to)::+ { $($field),+ }
    };
}

pub(crate) fn catalog(page: ActionCatalog) -> pb::Catalog {
    let ActionCatalog { number, actions, has_more, has_newest_level } = page;
    let actions = actions.into_iter().map(convert_entry!(ActionCatalogEntry => pb::Listed));
    pb::Catalog { number, actions: actions.collect(), has_more, has_newest_level }
}

pub(crate) fn catalog_of(page: pb::Catalog) -> ActionCatalog {
    let pb::Catalog { number, actions, has_more, has_newest_level } = page;
    let actions = actions.into_iter().map(convert_entry!(pb::Listed => ActionCatalogEntry));
    ActionCatalog { number, actions: actions.collect(), has_more, has_newest_level }
}

pub(crate) fn compacted(step: Compacted) -> pb::Compacted {
    let Removed { jobs, unresolved, tombstones, lines, bytes } = step.removed;
    let Retention { to_keep, max_age } = step.rule.unwrap_or_default();
    let (is_enabled, max_age_ms) = (step.rule.is_some(), max_age.map(Span::as_ms));
    pb::Compacted { is_enabled, to_keep, max_age_ms, jobs, unresolved, tombstones, lines, bytes }
}

pub(crate) fn compacted_of(step: pb::Compacted) -> Compacted {
    let pb::Compacted {
        is_enabled,
        to_keep,
        max_age_ms,
        jobs,
        unresolved,
        tombstones,
        lines,
        bytes,
    } = step;
    let rule = is_enabled.then(|| Retention { to_keep, max_age: max_age_ms.map(Span::from_ms) });
    Compacted { rule, removed: Removed { jobs, unresolved, tombstones, lines, bytes } }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn unavailable(reason: &str, is_disk_full: Option<bool>) -> pb::ToWorker {
        pb::ToWorker { call: 1, kind: Some(Kind::Unavailable(reason.to_owned())), is_disk_full }
    }

    #[test]
    fn errors_keep_their_variant_whatever_their_text() {
        for text in ["no space", "the disk is full: no space"] {
            for variant in [Error::DiskFull, Error::Unavailable, Error::Refused] {
                let error = variant(text.to_owned());
                assert_eq!(answer_of(answer(1, Err(error.clone()))), Some(Err(error)));
            }
        }
        let flagged = answer_of(unavailable("no space", Some(true)));
        assert_eq!(flagged, Some(Err(Error::DiskFull("no space".to_owned()))));
    }
}
