//! Commands, answers and jobs as bytes, for workers on other machines.
//!
//! The bytes are those of the log. But a worker may be a version ahead or behind, so fields and levels that
//! are not known here are passed over. What a worker sends is encoded anew before it enters the log.

use stint_core::{Command, Job, Refusal, Reply};

use crate::codec;

/// A command, without a time and without who asked for it.
pub fn encode_command(command: &Command) -> Vec<u8> {
    codec::encode_command(command).into()
}

/// The command, or what is wrong with the bytes.
pub fn decode_command(bytes: &[u8]) -> Result<Command, String> {
    codec::decode_known(bytes).map_err(|garbled| garbled.to_string())
}

/// What a command was answered.
pub fn encode_answer(answer: &Result<Reply, Refusal>) -> Vec<u8> {
    codec::encode_answer(answer)
}

/// The answer, or what is wrong with the bytes.
pub fn decode_answer(bytes: &[u8]) -> Result<Result<Reply, Refusal>, String> {
    codec::decode_answer(bytes).map_err(|garbled| garbled.to_string())
}

/// The record of a job.
pub fn encode_job(job: &Job) -> Vec<u8> {
    codec::encode_job(job)
}

/// The job, or what is wrong with the bytes.
pub fn decode_job(bytes: &[u8]) -> Result<Job, String> {
    codec::decode_job(bytes).map_err(|garbled| garbled.to_string())
}
