//! Joins a cluster without starting the worker.

use std::fs;

use anyhow::{Context as _, bail};
use stint_credentials::Invitation;
use stint_dispatch::Identity;
use stint_program::runtime::block_on;
use stint_program::usage::Usage;
use stint_tls::SharedSecret;

use super::data_dir::{DataDir, SavedState, Stage};
use super::enroll::{Enrollment, invitation_id, join_by_secret};
use crate::config::RemoteWorker;
use crate::limits::SETUP_TIMEOUT;

/// Joins with an invitation. With `keeps_id`, a worker of another cluster moves to this one.
pub fn with_invitation(
    config: &RemoteWorker,
    invitation: Invitation,
    keeps_id: bool,
) -> anyhow::Result<Identity> {
    let path = &config.worker.data_dir;
    let previous = SavedState::read(path)?;
    let is_new = previous.is_none();
    if let Some(saved) = previous.filter(|saved| saved.stage == Stage::Joined) {
        if saved.invited_by == invitation_id(&invitation) {
            return Ok(saved.identity);
        }
        if saved.identity.cluster != invitation.cluster {
            if keeps_id {
                return move_to(config, invitation, &saved);
            }
            bail!(Usage(format!(
                "{} already holds worker {} of cluster {}; nothing was changed. Pass --keep-id to \
                 move it to this cluster, or another --data-dir, or empty this one if that worker is \
                 no longer needed",
                path.display(),
                saved.identity.worker,
                hex::encode(saved.identity.cluster)
            )));
        }
    }
    let did_exist = path.exists();
    let dir = DataDir::open(path)?;
    let joined = enroll(config, invitation, &dir)?;
    if joined.is_err() && is_new {
        dir.discard(did_exist);
    }
    joined
}

/// Joins with the worker secret.
pub fn with_secret(config: &RemoteWorker, secret: &SharedSecret) -> anyhow::Result<Identity> {
    if config.addresses.is_empty() {
        let advice = "--secret-file needs machine.addresses, in the file or as --set 'machine.addresses=[\"HOST:7400\"]'";
        bail!(Usage(advice.to_owned()));
    }
    let previous = SavedState::read(&config.worker.data_dir)?;
    let dir = DataDir::open(&config.worker.data_dir)?;
    within_timeout(Box::pin(join_by_secret(config, &dir, previous, Some(secret))))?
}

/// Joins another cluster with the saved ID and token. The worker is unchanged if that fails.
fn move_to(
    config: &RemoteWorker,
    invitation: Invitation,
    saved: &SavedState,
) -> anyhow::Result<Identity> {
    let dir = DataDir::open(&config.worker.data_dir)?;
    let pinned = fs::read(config.pinned_ca_file()).ok();
    let identity = Identity { cluster: invitation.cluster, ..saved.identity.clone() };
    let invited_by = invitation_id(&invitation);
    dir.save(&SavedState::joining(identity, invited_by, Vec::new()))?;
    let joined = enroll(config, invitation, &dir).flatten();
    if joined.is_err() {
        dir.save(saved)?;
        match pinned {
            Some(pem) => stint_tls::replace_file(&config.pinned_ca_file(), &pem, 0o644)?,
            None => drop(fs::remove_file(config.pinned_ca_file())),
        }
    }
    joined
}

/// Returns the outcome of joining, or fails if there was none in time.
fn enroll(
    config: &RemoteWorker,
    invitation: Invitation,
    dir: &DataDir,
) -> anyhow::Result<anyhow::Result<Identity>> {
    let enrollment = Enrollment { config, given: Some(invitation) };
    within_timeout(Box::pin(enrollment.enroll(dir, false)))
}

fn within_timeout(
    joining: impl Future<Output = anyhow::Result<SavedState>>,
) -> anyhow::Result<anyhow::Result<Identity>> {
    let joining = async { Ok(joining.await?.identity) };
    let joining = async { tokio::time::timeout(SETUP_TIMEOUT, joining).await };
    block_on(joining)?.with_context(|| {
        format!(
            "no replica admitted this worker within {SETUP_TIMEOUT:?}; check that the cluster is \
             running, and run the same command again"
        )
    })
}
