//! Encodes commands, answers and jobs for remote workers.
//!
//! The encoding is the log's. A worker may run an older or newer version, so unknown fields and feature
//! levels are ignored here. A worker's commands are encoded again before they enter the log.

use stint_core::{Command, Job, Refusal, Reply};

pub use crate::{encode_answer, encode_job};

/// Encodes a command without a timestamp or origin.
pub fn encode_command(command: &Command) -> Vec<u8> {
    crate::encode_command(command).into()
}

/// Decodes a command, or describes why the bytes are invalid.
pub fn decode_command(bytes: &[u8]) -> Result<Command, String> {
    crate::command::decode_known(bytes).map_err(|error| error.to_string())
}

/// Decodes an answer, or describes why the bytes are invalid.
pub fn decode_answer(bytes: &[u8]) -> Result<Result<Reply, Refusal>, String> {
    crate::decode_answer(bytes).map_err(|error| error.to_string())
}

/// Decodes a job record, or describes why the bytes are invalid.
pub fn decode_job(bytes: &[u8]) -> Result<Job, String> {
    crate::decode_job(bytes).map_err(|error| error.to_string())
}
