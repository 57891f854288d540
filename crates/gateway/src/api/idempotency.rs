//! Idempotency keys, which make a submission safe to retry.
//!
//! There is no table of keys. The job's id is derived from the key, so every replica can detect a repeat by
//! looking up that id in the state and in history.

use std::sync::Arc;

use sha2::{Digest as _, Sha256};
use stint_core::{Command, Job, JobId, NewJob, Refusal, Reply, Status};
use uuid::{Builder, Uuid, Version};

use super::jobs::{submission_refusal, unexpected_reply};
use super::{Api, ApiError, Caller};
use crate::limits::IDEMPOTENCY_KEY_BYTES_MAX;
use crate::parse::quoted;

/// Domain separation prefixes for the hashes.
const JOB_DOMAIN: &[u8] = b"stint idempotency key";
const BATCH_DOMAIN: &[u8] = b"stint idempotency key of a batch";

/// A client's key: 1 to [`IDEMPOTENCY_KEY_BYTES_MAX`] visible ASCII characters.
#[derive(Clone, PartialEq, Eq, derive_more::Debug)]
#[debug("{}", _0.escape_ascii())]
pub(crate) struct IdempotencyKey(Vec<u8>);

impl IdempotencyKey {
    /// Validates a key. `field` names its source in the error.
    pub(crate) fn parse(field: &str, bytes: &[u8]) -> Result<Self, ApiError> {
        let length = 1..=IDEMPOTENCY_KEY_BYTES_MAX;
        if length.contains(&bytes.len()) && bytes.iter().all(u8::is_ascii_graphic) {
            return Ok(Self(bytes.to_owned()));
        }
        let expected = format!("1 to {IDEMPOTENCY_KEY_BYTES_MAX} visible ASCII characters");
        let got = quoted(&String::from_utf8_lossy(bytes));
        Err(ApiError::field(field, expected, format!("{got} ({} bytes)", bytes.len())))
    }

    /// Validates a request's `idempotency_key`. An empty string means no key.
    pub(crate) fn from_field(text: &str) -> Result<Option<Self>, ApiError> {
        (!text.is_empty()).then(|| Self::parse("idempotencyKey", text.as_bytes())).transpose()
    }

    /// Derives the job id for this key and user: a version 8 UUID (RFC 9562) from a truncated SHA-256.
    /// Another user cannot find a key that yields the same id.
    pub(crate) fn job_of(&self, user: &str) -> JobId {
        id_of(hash_parts(&[JOB_DOMAIN, user.as_bytes(), &self.0]))
    }

    /// Returns a function from batch index to job id. The ids share a prefix followed by the index, so they
    /// are adjacent on disk and sort in batch order.
    pub(super) fn jobs_of(&self, user: &str) -> impl Fn(u16) -> JobId + use<> {
        let batch = hash_parts(&[BATCH_DOMAIN, user.as_bytes(), &self.0]);
        move |position| {
            let job_hash = hash_parts(&[&batch.to_be_bytes(), &position.to_be_bytes()]);
            id_of((batch >> 96 << 96) | (u128::from(position) << 80) | (job_hash >> 48))
        }
    }

    pub(crate) fn text(&self) -> String {
        String::from_utf8_lossy(&self.0).into_owned()
    }
}

/// Returns the first 128 bits of the SHA-256 of the parts.
pub(super) fn hash_parts(parts: &[&[u8]]) -> u128 {
    let mut hash = Sha256::new();
    for part in parts {
        // The length prefix keeps the boundaries between parts unambiguous.
        hash.update(u64::try_from(part.len()).unwrap_or(u64::MAX).to_be_bytes());
        hash.update(part);
    }
    let hash: [u8; 32] = hash.finalize().into();
    u128::from_be_bytes(*hash.first_chunk().expect("a SHA-256 has more than 16 bytes"))
}

pub(super) fn id_of(bits: u128) -> JobId {
    JobId::from_bytes(Builder::from_custom_bytes(bits.to_be_bytes()).into_uuid().into_bytes())
}

/// Returns whether an id was derived from an idempotency key.
pub(super) fn is_from_key(id: JobId) -> bool {
    Uuid::from_bytes(id.to_bytes()).get_version() == Some(Version::Custom)
}

impl Api {
    /// Submits a job with a key-derived id, or returns the existing job.
    ///
    /// `new` must carry a state sequence number that was read before the history lookup. The state refuses
    /// submissions that are older than its list of recently finished jobs, so a job that finishes after the
    /// lookup cannot be missed.
    pub(super) async fn submit_once(
        &self,
        caller: &Caller,
        new: NewJob,
    ) -> Result<Arc<Job>, ApiError> {
        // The state forgets a job some time after it finishes, but history keeps it.
        if let Some(job) = self.replica.job(new.id).await.map_err(ApiError::from_read_error)? {
            return match_existing(job, &new);
        }
        self.propose_once(caller, &new).await
    }

    /// Like [`Self::submit_once`], but saves the read barrier for a key that this replica does not know. The state
    /// still detects a job from the entries that this replica has yet to apply.
    pub(super) async fn submit_once_quickly(
        &self,
        caller: &Caller,
        new: NewJob,
    ) -> Result<Arc<Job>, ApiError> {
        if !self.replica.lacks_job(new.id).await {
            return self.submit_once(caller, new).await;
        }
        match self.propose_once(caller, &new).await {
            done @ (Ok(_) | Err(ApiError::NoLeader(_) | ApiError::SubmissionUnknown { .. })) => {
                done
            }
            // A limit, such as a full disk, must not reject the repeat of an accepted submission.
            Err(refused) => match self.replica.job(new.id).await {
                Ok(Some(job)) => match_existing(job, &new),
                Ok(None) => Err(refused),
                Err(error) => Err(ApiError::from_read_error(error)),
            },
        }
    }

    async fn propose_once(&self, caller: &Caller, new: &NewJob) -> Result<Arc<Job>, ApiError> {
        let reply = self.propose(caller, Command::Submit(new.clone())).await;
        match reply.map_err(|error| ApiError::from_submit_error(error, new.id))? {
            // A different id means that an existing job has the same unique key. The same id may come from a
            // concurrent request with this idempotency key.
            Ok(Reply::Submitted(job)) if job.id != new.id => Ok(job),
            // The action was renamed in the meantime, and the state machine has compared the submissions.
            Ok(Reply::Submitted(job)) if job.spec.action != new.spec.action => Ok(job),
            Ok(Reply::Submitted(job)) => match_existing(job, new),
            Ok(Reply::SubmittedBefore(id)) => {
                match self.replica.job(id).await.map_err(ApiError::from_read_error)? {
                    Some(job) => match_existing(job, new),
                    None => Err(conflict(id, "which has finished and is no longer in history")),
                }
            }
            Ok(reply) => Err(unexpected_reply(&reply)),
            Err(Refusal::IdTaken(id)) => Err(key_conflict(id)),
            Err(refusal) => Err(submission_refusal(refusal)),
        }
    }
}

/// Returns the existing job if `new` is a repeat of its submission.
fn match_existing(job: Arc<Job>, new: &NewJob) -> Result<Arc<Job>, ApiError> {
    check_repeated(&job, new).map(|()| job)
}

/// Checks that `new` repeats the submission of the job that has its key.
pub(super) fn check_repeated(job: &Job, new: &NewJob) -> Result<(), ApiError> {
    if job.status == Status::Deleted || job.extra().delete_requested {
        Err(conflict(job.id, "which was deleted"))
    } else if job.matches_submission(new) && super::after::is_same(job, new) {
        Ok(())
    } else {
        Err(key_conflict(job.id))
    }
}

pub(super) fn key_conflict(job: JobId) -> ApiError {
    conflict(job, "which was submitted differently")
}

fn conflict(job: JobId, reason: &str) -> ApiError {
    let advice = "use a new key for a new submission";
    ApiError::Conflict(format!("the idempotency key belongs to job {job}, {reason}; {advice}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(text: &str) -> IdempotencyKey {
        IdempotencyKey::parse("key", text.as_bytes()).unwrap()
    }

    #[test]
    fn keys_are_1_to_255_visible_ascii_characters() {
        for text in ["a", "!~", "\"8e03978e-40d5\"", &"x".repeat(255)] {
            assert_eq!(key(text).0, text.as_bytes());
        }
        for text in ["", "a b", "a\n", "\u{7f}", "schl\u{fc}ssel", &"x".repeat(256)] {
            let error = IdempotencyKey::parse("key", text.as_bytes()).unwrap_err();
            assert_eq!(error.code(), "INVALID_PARAMETERS", "{text:?}");
            assert!(error.to_string().starts_with("key: expected 1 to 255 visible"), "{error}");
        }
        assert!(IdempotencyKey::parse("key", b"\xff").is_err());
    }

    #[test]
    fn job_ids_from_keys_are_stable_and_per_user() {
        // These ids are a stored format. If they changed, keys in use would map to different jobs.
        let id = key("build-42").job_of("ann");
        assert_eq!(id.to_string(), "5aee23a9-c2ea-8af1-95fb-f48781685530");
        let in_batch = key("build-42").jobs_of("ann")(7);
        assert_eq!(in_batch.to_string(), "967f0d97-0007-8fb7-9219-a9ea7383425f");
        for (user, text) in [("", "build-42"), ("ann", "build-43"), ("annb", "uild-42")] {
            assert_ne!(key(text).job_of(user), id, "{text} of {user}");
        }
    }
}
