//! A history record, its encoding and its index keys.

use crate::Error;
use crate::checked::{Fields, put_bytes};
use crate::error::fits;
use crate::limits::{ACTION_BYTES_MAX, RECORD_BYTES_MAX};

const LISTED: u8 = 1;
const HAS_WORKER: u8 = 2;
/// Set if the record has an end time, which the first format lacked.
const HAS_END: u8 = 4;
const HAS_OUTPUT: u8 = 8;

/// One finished job.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Record {
    /// The job ID.
    pub id: [u8; 16],
    /// The scheduled time in milliseconds, which orders lists.
    pub scheduled_at: u64,
    /// The action, for filtering lists.
    pub action: String,
    /// The last worker that ran the job, for filtering lists.
    pub worker: Option<u64>,
    /// The end time in milliseconds, which orders compaction.
    pub ended_at: u64,
    /// The period of its output, if it has any.
    pub output: Option<u32>,
    /// `false` for a tombstone, which appears in no list and can only be read by ID.
    pub listed: bool,
    /// The job, in the caller's encoding.
    pub body: Vec<u8>,
}

/// The position of a record in a list.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Key {
    /// The scheduled time in milliseconds.
    pub scheduled_at: u64,
    /// The job ID.
    pub id: [u8; 16],
}

/// A list filter. A record must match every field that is set.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Filter {
    /// Only this action.
    pub action: Option<String>,
    /// Only this worker.
    pub worker: Option<u64>,
}

/// The position of a record in end time order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Ended {
    /// The end time in milliseconds.
    pub at: u64,
    /// The job ID.
    pub id: [u8; 16],
}

/// The history indexes: four for list queries, and the end time order of records and of tombstones.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Index {
    Time,
    Action,
    Worker,
    WorkerAction,
    End,
    Tombstone,
}

/// Rejects a record that exceeds the size limits.
pub(crate) fn check(record: &Record) -> Result<(), Error> {
    fits("a history record", &record.body, RECORD_BYTES_MAX)?;
    fits("a record's action", record.action.as_bytes(), ACTION_BYTES_MAX)
}

impl Record {
    /// Encodes all fields except the ID.
    pub(crate) fn encode(&self) -> Vec<u8> {
        let mut out = Vec::with_capacity(32 + self.action.len() + self.body.len());
        let flag = |is_set, flag| if is_set { flag } else { 0 };
        out.push(
            HAS_END
                | flag(self.listed, LISTED)
                | flag(self.worker.is_some(), HAS_WORKER)
                | flag(self.output.is_some(), HAS_OUTPUT),
        );
        out.extend_from_slice(&self.scheduled_at.to_le_bytes());
        out.extend_from_slice(&self.worker.unwrap_or(0).to_le_bytes());
        put_bytes(&mut out, self.action.as_bytes());
        out.extend_from_slice(&self.ended_at.to_le_bytes());
        if let Some(period) = self.output {
            out.extend_from_slice(&period.to_le_bytes());
        }
        out.extend_from_slice(&self.body);
        out
    }

    pub(crate) fn decode(id: [u8; 16], bytes: &[u8]) -> Option<Self> {
        let mut fields = Fields(bytes);
        let flags = fields.u8()?;
        let scheduled_at = fields.u64()?;
        let worker = fields.u64()?;
        let action = String::from_utf8(fields.bytes()?.to_vec()).ok()?;
        if flags & !(LISTED | HAS_WORKER | HAS_END | HAS_OUTPUT) != 0 {
            return None;
        }
        let ended_at = if flags & HAS_END != 0 { fields.u64()? } else { scheduled_at };
        let output = if flags & HAS_OUTPUT != 0 { Some(fields.u32()?) } else { None };
        let worker = (flags & HAS_WORKER != 0).then_some(worker);
        let listed = flags & LISTED != 0;
        let body = fields.rest().to_vec();
        Some(Self { id, scheduled_at, action, worker, ended_at, output, listed, body })
    }

    /// Returns this record's key in each index that contains it.
    pub(super) fn keys(&self) -> Vec<(Index, Vec<u8>)> {
        let end = Ended { at: self.ended_at, id: self.id }.encode().to_vec();
        if !self.listed {
            return vec![(Index::Tombstone, end)];
        }
        let key = Key { scheduled_at: self.scheduled_at, id: self.id }.encode();
        let action = Some(self.action.as_str());
        let mut keys = Vec::with_capacity(5);
        keys.extend([prefix(None, None), prefix(action, None)]);
        if self.worker.is_some() {
            keys.extend([prefix(None, self.worker), prefix(action, self.worker)]);
        }
        for (_, bytes) in &mut keys {
            bytes.extend_from_slice(&key);
        }
        keys.push((Index::End, end));
        keys
    }
}

impl Filter {
    /// Returns the index for this filter, and the prefix of the matching keys.
    pub(super) fn prefix(&self) -> (Index, Vec<u8>) {
        prefix(self.action.as_deref(), self.worker)
    }
}

impl Key {
    pub(super) const BYTES: usize = 24;

    /// Encodes the key as big-endian, so that byte order equals key order.
    pub(super) fn encode(self) -> [u8; Self::BYTES] {
        let mut bytes = [0; Self::BYTES];
        let (time, id) = bytes.split_at_mut(8);
        time.copy_from_slice(&self.scheduled_at.to_be_bytes());
        id.copy_from_slice(&self.id);
        bytes
    }

    /// Decodes the key from the end of an index key.
    pub(super) fn decode(index_key: &[u8]) -> Option<Self> {
        let mut fields = Fields(index_key.last_chunk::<{ Self::BYTES }>()?);
        let scheduled_at = u64::from_be_bytes(fields.array()?);
        Some(Self { scheduled_at, id: fields.array()? })
    }
}

impl Ended {
    /// Encodes the position so that byte order equals end time order.
    pub(super) fn encode(self) -> [u8; Key::BYTES] {
        Key { scheduled_at: self.at, id: self.id }.encode()
    }

    pub(super) fn decode(index_key: &[u8]) -> Option<Self> {
        Key::decode(index_key).map(|key| Self { at: key.scheduled_at, id: key.id })
    }
}

/// Builds an index prefix. The action is length-prefixed, so that one action's keys never start with
/// another's.
fn prefix(action: Option<&str>, worker: Option<u64>) -> (Index, Vec<u8>) {
    // Leave room for the worker, the action's length and the key that follows.
    let mut bytes = Vec::with_capacity(16 + action.map_or(0, str::len) + Key::BYTES);
    if let Some(worker) = worker {
        bytes.extend_from_slice(&worker.to_be_bytes());
    }
    if let Some(action) = action {
        put_bytes(&mut bytes, action.as_bytes());
    }
    let index = match (action, worker) {
        (None, None) => Index::Time,
        (Some(_), None) => Index::Action,
        (None, Some(_)) => Index::Worker,
        (Some(_), Some(_)) => Index::WorkerAction,
    };
    (index, bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn current_and_first_format_records_decode() {
        let record = Record {
            id: [1; 16],
            scheduled_at: 7,
            action: "scan".into(),
            worker: Some(9),
            ended_at: 8,
            output: Some(20_000),
            listed: true,
            body: b"body".to_vec(),
        };
        assert_eq!(Record::decode([1; 16], &record.encode()).as_ref(), Some(&record));
        let first = [&[3][..], &7_u64.to_le_bytes(), &9_u64.to_le_bytes(), b"\x04\0\0\0scanbody"];
        let decoded = Record::decode([1; 16], &first.concat());
        assert_eq!(decoded, Some(Record { ended_at: 7, output: None, ..record }));
        assert_eq!(Record::decode([1; 16], &[0xff; 64]), None);
    }
}
