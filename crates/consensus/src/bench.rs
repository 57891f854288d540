//! Exposes codec internals to the benchmarks. Not for other use.

use bytes::Bytes;
use stint_core::{Command, Timestamp};

use crate::codec::{check_unstamped, decode_audited, encode_command, stamp};

/// Encodes a command as its proposer does.
#[must_use]
pub fn encode(command: &Command) -> Bytes {
    encode_command(command)
}

/// Adds the leader's timestamp to an encoded command.
#[must_use]
pub fn stamped(at: Timestamp, command: &Bytes) -> Bytes {
    stamp(at, command)
}

/// Decodes an entry as every replica does.
///
/// # Panics
/// If the entry is invalid.
#[must_use]
pub fn decode(entry: &[u8]) -> Command {
    decode_audited(entry).expect("an entry").1
}

/// Validates a forwarded command as the leader does.
///
/// # Panics
/// If the command is invalid.
#[must_use]
pub fn validate(command: &[u8]) -> Command {
    check_unstamped(command).expect("a command")
}
