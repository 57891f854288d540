//! Asserts at compile time that everything that a replica stores or sends fits the limit of its container.
//!
//! Storage refuses a larger value, and every replica would then stop on the same entry.

use stint_codec as codec;
use stint_storage as storage;

use super::{
    ANSWERS_BYTES_MAX, BACKUP_STEP_BYTES, FORWARD_BATCH_MAX, FORWARD_BYTES_MAX, MEMBER_BYTES,
    MEMBERSHIP_BYTES_MAX, MESSAGE_BYTES_MAX, READ_BYTES_MAX, SMALL_ANSWER_BYTES_MAX,
};

/// The space for the IDs, times and tags around a value.
const ENVELOPE_BYTES: usize = 1024;

// The log. A member's disk ID and its confirmed position are each smaller than its part of the membership.
const _: () = {
    assert!(codec::PROPOSAL_BYTES_MAX <= codec::DECLARATIONS_BYTES_MAX);
    assert!(codec::DECLARATIONS_BYTES_MAX + ENVELOPE_BYTES <= storage::ENTRY_BYTES_MAX);
    assert!(MEMBERSHIP_BYTES_MAX + ENVELOPE_BYTES <= storage::ENTRY_BYTES_MAX);
    assert!(MEMBERSHIP_BYTES_MAX <= storage::VALUE_BYTES_MAX && MEMBER_BYTES >= 64);
};

// The checkpoint. Its chunks are cut to their limit, whichever records they have.
const _: () = {
    assert!(codec::HEADER_BYTES_MAX + MEMBERSHIP_BYTES_MAX <= storage::HEADER_BYTES_MAX);
    assert!(codec::CHUNK_BYTES_MAX <= storage::CHUNK_BYTES_MAX);
};

// History, the audit log, statistics and output. An output batch has the lines of at most one command.
const _: () = {
    assert!(codec::JOB_BYTES_MAX <= storage::RECORD_BYTES_MAX);
    assert!(stint_core::limits::NAME_BYTES_MAX <= storage::ACTION_BYTES_MAX);
    // The record's team takes less than 256 bytes.
    assert!(codec::AUDIT_BYTES_MAX + 256 <= storage::AUDIT_BYTES_MAX);
    assert!(codec::STATS_BYTES_MAX <= storage::RECORD_BYTES_MAX);
    assert!(codec::PROPOSAL_BYTES_MAX <= storage::BATCH_BYTES_MAX);
};

// Revisions. The encoding of a revision's action names takes less than twice their size.
const _: () = {
    use stint_core::limits::{
        REVISION_ACTIONS_BYTES_MAX, REVISION_BYTES_MAX, REVISION_SUMMARY_BYTES_MAX,
    };
    let listed = 2 * (REVISION_ACTIONS_BYTES_MAX + ENVELOPE_BYTES) + REVISION_SUMMARY_BYTES_MAX;
    assert!(super::history::REVISIONS_MAX * listed <= storage::RECORD_BYTES_MAX);
    assert!(REVISION_BYTES_MAX <= storage::RECORD_BYTES_MAX);
};

// The blocks of a backup: its description, a snapshot frame, and output.
const _: () = {
    let about = codec::SECRET_NAMES_BYTES_MAX + MEMBERSHIP_BYTES_MAX + ENVELOPE_BYTES;
    assert!(about <= storage::BLOCK_BYTES_MAX);
    assert!(storage::FRAME_BYTES_MAX <= storage::BLOCK_BYTES_MAX);
    assert!(
        BACKUP_STEP_BYTES + storage::BATCH_BYTES_MAX + ENVELOPE_BYTES <= storage::BLOCK_BYTES_MAX
    );
};

// Peer messages: entries, a snapshot frame, forwarded proposals and their answers.
const _: () = {
    assert!(READ_BYTES_MAX + storage::ENTRY_BYTES_MAX + ENVELOPE_BYTES <= MESSAGE_BYTES_MAX);
    assert!(storage::FRAME_BYTES_MAX + MEMBERSHIP_BYTES_MAX + ENVELOPE_BYTES <= MESSAGE_BYTES_MAX);
    assert!(FORWARD_BYTES_MAX + codec::DECLARATIONS_BYTES_MAX <= MESSAGE_BYTES_MAX);
    assert!(codec::JOB_BYTES_MAX + ENVELOPE_BYTES <= ANSWERS_BYTES_MAX);
    let small = FORWARD_BATCH_MAX * (SMALL_ANSWER_BYTES_MAX + ENVELOPE_BYTES);
    assert!(ANSWERS_BYTES_MAX + small <= MESSAGE_BYTES_MAX);
};
