//! The state with which `rollback.rs` detects a disk rollback, and the vote floor that it then persists.

use std::fmt;
use std::sync::atomic::AtomicBool;

use prost::Message as _;
use stint_proto::log::v1 as pb;
use stint_proto::peer::v1::ClockResponse;
use stint_storage::{Durable, Log};
use tokio::sync::watch;

use crate::blocking::blocking;
use crate::error::Error;
use crate::members::confirmed::{Confirmed, Position};
use crate::raft_types::{LeaderId, LogId, log_id_of, log_id_to_wire, vote_of};

/// The vote floor's key in the log's metadata.
const VOTE_FLOOR_KEY: &str = "owed";

/// A random ID that a process generates at startup.
pub(crate) type ProcessId = [u8; 16];

/// State for detecting disk rollbacks, of this replica and of its peers.
pub(crate) struct RollbackState {
    /// The ID of this process.
    pub(crate) run: ProcessId,
    /// The highest log position that each peer has acknowledged to this replica.
    pub(crate) confirmed: Confirmed,
    pub(crate) vote_floor: VoteFloor,
    /// Becomes true once the startup checks allow this replica to participate under its ID.
    pub(crate) admitted: watch::Sender<bool>,
    /// Whether a peer has sent a Raft message before that.
    pub(crate) was_called: AtomicBool,
}

impl RollbackState {
    pub(crate) fn read(log: &Log) -> Result<Self, Error> {
        let mut run = ProcessId::default();
        getrandom::fill(&mut run).map_err(Error::failed)?;
        let (confirmed, vote_floor) = (Confirmed::read(log)?, VoteFloor::read(log)?);
        Ok(Self {
            run,
            confirmed,
            vote_floor,
            admitted: watch::Sender::new(false),
            was_called: AtomicBool::new(false),
        })
    }
}

/// The Raft progress that a peer reports. Comparing it with the local log shows whether this replica has lost
/// data.
pub(crate) struct PeerRecord {
    pub(super) vote: LeaderId,
    pub(super) committed: Option<LogId>,
    pub(super) confirmed: Option<Position>,
}

impl PeerRecord {
    /// Decodes the progress from a status response.
    pub(crate) fn of_wire(answer: &ClockResponse) -> Self {
        Self {
            vote: vote_of(&answer.vote.unwrap_or_default()).leader_id,
            committed: answer.committed.as_ref().map(log_id_of),
            confirmed: answer.confirmed.as_ref().map(Position::of_wire),
        }
    }
}

/// The log ID that a candidate, including this replica, must have reached to get this replica's vote.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct RequiredLog {
    pub(super) last: LogId,
    /// The peer that reported the entry.
    pub(super) by: u64,
    /// The index at which the local log ended. Set only if this replica had acknowledged later entries, which
    /// proves a rollback.
    pub(super) had: Option<u64>,
}

impl fmt::Display for RequiredLog {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { last, by, had } = self;
        match had {
            Some(had) => write!(
                f,
                "the disk of this replica was rolled back: its log ends at entry {had}, but replica \
                 {by:012x} knows that it had entry {}. It will not vote until a leader has brought it up \
                 to date, which happens automatically. Until then keep the other replicas running, \
                 especially {by:012x}, and do not restore any other disk",
                last.index
            ),
            None => write!(
                f,
                "this replica lacks entries up to {}, which replica {by:012x} reports as committed, and \
                 will not vote for a candidate without them: start the replicas that have them, \
                 especially {by:012x}",
                last.index
            ),
        }
    }
}

/// The persistent vote floor of this replica, if it has one.
pub(crate) struct VoteFloor {
    log: Log,
    pub(super) required: watch::Sender<Option<RequiredLog>>,
}

impl VoteFloor {
    pub(crate) fn read(log: &Log) -> Result<Self, Error> {
        let stored =
            log.get(VOTE_FLOOR_KEY).map_err(Error::log_failed)?.filter(|stored| !stored.is_empty());
        let stored = stored.map(|stored| pb::Owed::decode(stored.as_slice())).transpose();
        let required = stored.map_err(Error::log_failed)?.and_then(|stored| {
            let pb::Owed { last, by, had } = stored;
            Some(RequiredLog { last: log_id_of(&last?), by, had })
        });
        Ok(Self { log: log.clone(), required: watch::Sender::new(required) })
    }

    pub(crate) fn required(&self) -> Option<RequiredLog> {
        self.required.borrow().clone()
    }

    pub(super) async fn set(&self, required: Option<RequiredLog>) -> Result<(), Error> {
        let (log, stored) = (self.log.clone(), required.as_ref().map_or_default(to_wire));
        let put = blocking(move || log.put(VOTE_FLOOR_KEY, &stored, Durable::Now));
        let put = put.await.map_err(Error::failed)?;
        put.map_err(Error::log_failed)?;
        self.required.send_replace(required);
        Ok(())
    }
}

fn to_wire(required: &RequiredLog) -> Vec<u8> {
    let RequiredLog { last, by, had } = required;
    pb::Owed { last: Some(log_id_to_wire(last)), by: *by, had: *had }.encode_to_vec()
}

/// Clears the vote floor during a repair, which makes this replica's log authoritative.
pub(crate) fn clear_vote_floor(log: &Log) -> Result<(), stint_storage::Error> {
    if log.get(VOTE_FLOOR_KEY)?.is_some_and(|stored| !stored.is_empty()) {
        log.put(VOTE_FLOOR_KEY, &[], Durable::Now)?;
    }
    Ok(())
}
