//! The properties by which history indexes a job. A successful job without a parent or a schedule has none.

use prost::Message as _;
use stint_core::{CronId, JobId, Status};
use stint_proto::log::v1 as pb;

use crate::convert::Convert;

const STATUS: u8 = 0;
const RETRIED: u8 = 1;
const PARENT: u8 = 2;
const CRON: u8 = 3;
const UNDONE: u8 = 4;

/// An indexed property of a finished job.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Facet {
    /// A status other than `done`, of a job without a retry.
    Status(Status),
    /// A status other than `done`, of a job with a retry.
    Retried(Status),
    /// The job's parent.
    Parent(JobId),
    /// The job's schedule.
    Cron(CronId),
    /// A canceled job without a retry that may be failed work: it has expired, or has an error.
    Undone,
}

impl Facet {
    /// Returns the stored form.
    pub fn encode(self) -> Vec<u8> {
        match self {
            Self::Status(status) => vec![STATUS, kind_of_status(status)],
            Self::Retried(status) => vec![RETRIED, kind_of_status(status)],
            Self::Parent(id) => tagged(PARENT, &id.to_bytes()),
            Self::Cron(id) => tagged(CRON, &id.to_bytes()),
            Self::Undone => vec![UNDONE],
        }
    }
}

/// Returns the status number and the encoded facets of an encoded job. Decodes only the fields that they need.
pub fn facets_of_job(bytes: &[u8]) -> (u8, Vec<Vec<u8>>) {
    let Ok(job) = IndexedFields::decode(bytes) else { return (u8::MAX, Vec::new()) };
    let kind = u8::try_from(job.status).unwrap_or(u8::MAX);
    let mut facets = Vec::new();
    if kind != kind_of_status(Status::Done) {
        facets.push(vec![if job.retried_by.is_empty() { STATUS } else { RETRIED }, kind]);
    }
    if kind == kind_of_status(Status::Cancel)
        && job.retried_by.is_empty()
        && (job.is_expired || !job.last_error.is_empty())
    {
        facets.push(vec![UNDONE]);
    }
    if !job.parent.is_empty() {
        facets.push(tagged(PARENT, &job.parent));
    }
    facets.extend(job.cron.map(|link| tagged(CRON, &link.cron)));
    (kind, facets)
}

/// Returns the number under which history stores a status.
pub fn kind_of_status(status: Status) -> u8 {
    u8::try_from(Convert::<u32>::to_wire(&status)).unwrap_or(u8::MAX)
}

fn tagged(tag: u8, id: &[u8]) -> Vec<u8> {
    [&[tag], id].concat()
}

/// A [`pb::Job`] reduced to the fields that history indexes.
#[derive(Clone, PartialEq, prost::Message)]
struct IndexedFields {
    #[prost(uint32, tag = "4")]
    status: u32,
    #[prost(bytes = "vec", tag = "50")]
    parent: Vec<u8>,
    #[prost(message, optional, tag = "70")]
    cron: Option<pb::CronLink>,
    #[prost(bytes = "vec", tag = "82")]
    retried_by: Vec<u8>,
    #[prost(bool, tag = "81")]
    is_expired: bool,
    #[prost(bytes = "vec", tag = "1200")]
    last_error: Vec<u8>,
}
