//! Keeps an edit from overwriting a change that its author has not seen.
//!
//! A version is a hash of what an edit would replace, so nothing stores it. Another release may compute another hash,
//! which only makes the author review the edit again. The log does not check versions: a replica serializes its own
//! conditional edits, but two replicas can each accept one within the time of a commit.

use std::fmt::Debug;

use sha2::{Digest as _, Sha256};
use stint_core::{Cron, CronPolicy, Job, State};
use tokio::sync::SemaphorePermit;

use super::{Api, ApiError};

/// The version of something that does not exist.
const NONE: &str = "none";

/// Returns the version of a value.
pub(crate) fn of(value: &impl Debug) -> String {
    let digest = Sha256::digest(format!("{value:?}"));
    format!("{:016x}", digest.iter().take(8).fold(0_u64, |all, byte| all << 8 | u64::from(*byte)))
}

pub(crate) fn of_cron(cron: &Cron) -> String {
    // A response spells out the default window, so posting it back stores that.
    let policy = (cron.policy.window(), CronPolicy { window: None, ..cron.policy.clone() });
    of(&(cron.id, &cron.spec, cron.retries, &cron.schedule, &cron.time_zone, policy))
}

pub(crate) fn of_job(job: &Job) -> String {
    of(&(job.id, &job.spec.parameters, job.scheduled_at, job.extra().is_dismissed))
}

/// Fails if a request expects a version, and `current` returns another.
pub(super) fn check(
    subject: &str,
    expected: &str,
    current: impl FnOnce() -> Option<String>,
) -> Result<(), ApiError> {
    if expected.is_empty() {
        return Ok(());
    }
    let what = match current() {
        current if current.as_deref().unwrap_or(NONE) == expected => return Ok(()),
        Some(_) if expected == NONE => "created",
        Some(_) => "changed",
        None => "deleted",
    };
    let problem = format!("another request has {what} {subject}, so nothing was saved");
    Err(ApiError::Conflict(problem).located("field", "ifVersion".to_owned()))
}

impl Api {
    /// Waits for the other conditional edits, if this is one. The caller holds the permit until its edit is applied.
    pub(crate) async fn begin_edit(&self, expected: &str) -> Option<SemaphorePermit<'_>> {
        if expected.is_empty() { None } else { self.edits.acquire().await.ok() }
    }

    /// Begins an edit of something in the state, and checks its version.
    pub(crate) async fn begin_checked_edit(
        &self,
        subject: &str,
        expected: &str,
        current: impl FnOnce(&State) -> Option<String> + Send,
    ) -> Result<Option<SemaphorePermit<'_>>, ApiError> {
        let Some(permit) = self.begin_edit(expected).await else { return Ok(None) };
        self.barrier().await?;
        check(subject, expected, || self.replica.with_state(current))?;
        Ok(Some(permit))
    }
}
