//! The records that make up a segment's payload, one for each change to the log.

use std::ops::Range;

use crate::checked::{Fields, put_bytes};

use super::sector::PAYLOAD_BYTES;

/// One change to the log. The first byte is its type; a zero byte means that the rest of the sector is
/// padding.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Record<'a> {
    /// The first record of a segment: the file size, and the log's first and last index at that time.
    Begin {
        bytes: u64,
        span: Option<(u64, u64)>,
    },
    Entry(u64, &'a [u8]),
    Truncate(u64),
    Purge(u64, &'a [u8]),
    Put(&'a str, &'a [u8]),
    /// The last record of a segment, which shows that a next segment exists.
    Seal,
}

impl<'a> Record<'a> {
    pub(super) fn put(self, out: &mut Vec<u8>) {
        let mut head = |kind: u8, numbers: &[u64]| {
            out.push(kind);
            for number in numbers {
                out.extend_from_slice(&number.to_le_bytes());
            }
        };
        match self {
            Self::Begin { bytes, span } => {
                let (first, last) = span.unwrap_or((1, 0));
                head(1, &[bytes, first, last]);
            }
            Self::Entry(index, entry) => {
                head(2, &[index]);
                put_bytes(out, entry);
            }
            Self::Truncate(index) => head(3, &[index]),
            Self::Purge(index, marker) => {
                head(4, &[index]);
                put_bytes(out, marker);
            }
            Self::Put(key, value) => {
                head(5, &[]);
                put_bytes(out, key.as_bytes());
                put_bytes(out, value);
            }
            Self::Seal => head(6, &[]),
        }
    }

    /// Decodes the records in `bytes`, which starts at offset `start` of a segment's payload. Returns each
    /// with its byte range, or `None` if any is invalid.
    pub(super) fn all(bytes: &'a [u8], start: usize) -> Option<Vec<(Self, Range<usize>)>> {
        // A submitted job takes more than this, so the vector rarely grows.
        let (mut all, mut at) = (Vec::with_capacity((bytes.len() / 128).min(256) + 2), start);
        while let Some(rest @ [kind, ..]) = bytes.get(at - start..) {
            if *kind == 0 {
                at = (at + 1).next_multiple_of(PAYLOAD_BYTES);
                continue;
            }
            let mut fields = Fields(rest);
            let record = Self::take(&mut fields)?;
            let end = at + rest.len() - fields.rest().len();
            all.push((record, at..end));
            at = end;
        }
        Some(all)
    }

    fn take(fields: &mut Fields<'a>) -> Option<Self> {
        // An index must have a successor.
        let index = |fields: &mut Fields<'a>| fields.u64().filter(|index| *index < u64::MAX);
        Some(match fields.u8()? {
            1 => {
                let (bytes, first, last) = (fields.u64()?, fields.u64()?, index(fields)?);
                Self::Begin { bytes, span: (first <= last).then_some((first, last)) }
            }
            2 => Self::Entry(index(fields)?, fields.bytes()?),
            3 => Self::Truncate(fields.u64()?),
            4 => Self::Purge(index(fields)?, fields.bytes()?),
            5 => Self::Put(str::from_utf8(fields.bytes()?).ok()?, fields.bytes()?),
            6 => Self::Seal,
            _ => return None,
        })
    }
}
