//! Recovers the log at startup. Reads every sector, and distinguishes a torn write from corruption.
//!
//! Each commit is synced before the next is written. A crash therefore leaves at most one incomplete commit,
//! at the very end, and one of its sectors is unwritten. Anything else is corruption, and the files are left
//! unchanged.

use crate::Error;
use crate::directory::{remove_file, with_suffix};

use super::contents::Contents;
use super::sector::{self, BLANK, PAYLOAD_BYTES, Sector};
use super::segment::{Segment, SegmentDir};
use super::segments::Tail;

/// Replays all segments. Returns their contents and the position of the next commit.
pub(super) fn replay(segment_dir: &SegmentDir) -> Result<(Contents, Tail), Error> {
    let numbers = segment_dir.numbers()?;
    // A power cut can bring back recently removed segments, so use only the last consecutive run.
    let Some(&[oldest, .., newest] | &[oldest @ newest]) =
        numbers.chunk_by(|one, next| one + 1 == *next).next_back()
    else {
        return Err(Error::Damaged {
            path: segment_dir.path.clone(),
            detail: "the log has no segments".into(),
        });
    };
    let mut contents = Contents::default();
    let mut number = oldest;
    let mut tail = loop {
        let segment = segment_dir.segment(number)?;
        if number + 1 >= newest {
            segment.sync_and_evict()?;
        }
        let (tail, _) = replay_segment(segment, &mut contents)?;
        if !contents.is_sealed {
            break tail;
        }
        number += 1;
    };
    if contents.bounds.span.is_some_and(|(first, _)| contents.extent_of(first).is_none()) {
        return Err(Error::Missing { path: segment_dir.path_of(oldest.saturating_sub(1)) });
    }
    if number < newest {
        // A segment is created before its predecessor is sealed, and is used only after that.
        let (next, commits) =
            replay_segment(segment_dir.segment(newest)?, &mut Contents::default())?;
        if number + 1 < newest || commits > 1 || next.torn > 0 {
            return Err(tail.segment.damaged("the end of the segment is missing"));
        }
    }
    remove_file(&with_suffix(&segment_dir.path_of(number + 1), "new"))?;
    for unused in numbers.into_iter().filter(|other| !(oldest..=number).contains(other)) {
        remove_file(&segment_dir.path_of(unused))?;
        segment_dir.sync()?;
    }
    if tail.torn > 0 {
        tracing::warn!(
            path = %tail.segment.path.display(),
            byte = sector::offset(tail.next),
            "discarding a torn write at the end of the log"
        );
        tail.clean()?;
    }
    Ok((contents, tail))
}

/// Applies the complete commits of a segment. Returns where they end and how many there are.
fn replay_segment(segment: Segment, contents: &mut Contents) -> Result<(Tail, usize), Error> {
    let bytes = segment.bytes()?;
    let count = usize::try_from(bytes).map_err(|_| segment.damaged("the segment is too large"))?
        / sector::BYTES;
    let all = segment.read(0..count)?;
    let sectors = || all.chunks(sector::BYTES);
    let mut records = Vec::new();
    let (mut next, mut commits, mut has_gap) = (0, 0, false);
    for (at, found) in sectors().enumerate() {
        match Sector::of(segment.number, at, found) {
            Sector::Written { commit, .. } if commit.start != next => {
                let byte = sector::offset(next);
                return Err(segment.damaged(format!("the commit at byte {byte} is missing")));
            }
            Sector::Unwritten => has_gap = true,
            // Nothing at or after the gap was ever acknowledged.
            Sector::Written { .. } | Sector::Damaged if has_gap => {}
            Sector::Written { commit, payload } => {
                records.extend_from_slice(payload);
                if commit.end == at + 1 {
                    (next, commits) = (commit.end, commits + 1);
                }
            }
            Sector::Damaged => {
                let byte = sector::offset(at);
                return Err(segment.damaged(format!("the checksum at byte {byte} does not match")));
            }
        }
    }
    records.truncate(next * PAYLOAD_BYTES);
    contents
        .apply_records(segment.number, 0, &records)
        .map_err(|reason| segment.damaged(reason))?;
    match contents.segments.get(&segment.number) {
        Some(declared) if *declared == bytes => {}
        Some(declared) => {
            return Err(segment.damaged(format!("the size is {bytes} bytes, expected {declared}")));
        }
        None => return Err(segment.damaged("the segment header is missing")),
    }
    let torn = sectors().skip(next).rposition(|found| found != [BLANK; sector::BYTES]);
    Ok((Tail { segment, count, next, torn: torn.map_or(0, |last| last + 1) }, commits))
}
