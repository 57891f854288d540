//! How a remote worker authenticates: with its saved identity, or by joining with an invitation or the worker secret.
//!
//! The identity is saved before it is sent, so a join whose response is lost is retried with the same
//! identity. Each invitation yields only one identity per data directory. Otherwise a revoked worker that
//! restarts with a multi-use invitation would come back under a new ID.

use anyhow::bail;
use stint_core::TokenId;
use stint_credentials::Invitation;
use stint_dispatch::{Credential, Identity};
use stint_program::usage::Usage;
use stint_tls::SharedSecret;
use stint_worker_api::{Error, Update};

use super::data_dir::{DataDir, SavedState, Stage};
use super::{authority, routing, secret};
use crate::config::RemoteWorker;
use crate::limits::JOIN_RETRY_DELAY;
use crate::setup::invitation::{generate_identity, parse_invitation};

/// The inputs for joining, apart from the data directory.
pub(super) struct Enrollment<'a> {
    pub(super) config: &'a RemoteWorker,
    /// The invitation from the command line or the environment.
    pub(super) given: Option<Invitation>,
}

impl Enrollment<'_> {
    /// Returns the identity to run with. If the worker must join first, this waits indefinitely for the
    /// cluster.
    pub(super) async fn enroll(
        &self,
        dir: &DataDir,
        is_forgotten: bool,
    ) -> anyhow::Result<SavedState> {
        let previous = SavedState::read(&self.config.worker.data_dir)?;
        if self.uses_secret(previous.as_ref()) {
            return self.enroll_by_secret(dir, previous, is_forgotten).await;
        }
        let previous = match previous {
            Some(saved) if saved.stage == Stage::Joined && !is_forgotten => {
                let mut saved = self.resume(saved)?;
                self.check_revoked(dir, &mut saved).await?;
                if saved.stage == Stage::Joined {
                    return Ok(saved);
                }
                Some(saved)
            }
            previous => previous,
        };
        let stage = previous.as_ref().map_or(Stage::Joining, |saved| saved.stage);
        let problem = match stage {
            Stage::Joining => format!(
                "this worker has not joined a cluster; pass --invitation with the output of \
                 `stint worker invite`, or --data-dir if it has joined in a directory other than {}",
                self.config.worker.data_dir.display()
            ),
            Stage::Joined => Error::Forgotten.to_string(),
            Stage::Revoked => Error::Revoked.to_string(),
        };
        let invitation = self.invitation().map_err(|why| match stage {
            Stage::Joining => why,
            Stage::Joined | Stage::Revoked => Usage(format!("{problem}; {why}")),
        })?;
        let Some(invitation) = invitation else { bail!(Usage(problem)) };
        let mut saved = self.identity_for(previous, &invitation)?;
        if saved.stage == Stage::Revoked {
            bail!(Usage(problem));
        }
        // A forgotten worker that uses its invitation again already has a CA certificate, perhaps a newer one.
        if saved.stage == Stage::Joining {
            authority::pin(self.config, &invitation).await?;
        }
        dir.save(&saved)?;
        if is_forgotten {
            tracing::warn!("the cluster no longer knows this worker; joining again");
            tokio::time::sleep(JOIN_RETRY_DELAY).await;
        }
        let text = invitation.secret.reveal();
        if let Err(refused) = join(self.config, &saved, Credential::Invitation(&text)).await {
            // The ID may be the reason for the refusal, so do not reuse it automatically.
            if saved.stage == Stage::Joining {
                dir.clear()?;
            }
            bail!(refused);
        }
        saved.stage = Stage::Joined;
        dir.save(&saved)?;
        Ok(saved)
    }

    fn uses_secret(&self, saved: Option<&SavedState>) -> bool {
        let has_ticket = saved.is_some_and(|saved| !saved.ticket.is_empty());
        let relies_on_ticket = has_ticket && self.config.invitation_file.is_none();
        self.given.is_none() && (self.config.secret_file.is_some() || relies_on_ticket)
    }

    async fn enroll_by_secret(
        &self,
        dir: &DataDir,
        previous: Option<SavedState>,
        is_forgotten: bool,
    ) -> anyhow::Result<SavedState> {
        let secret = secret::configured(self.config, previous.as_ref())?;
        match previous {
            Some(saved) if saved.stage == Stage::Joined && !is_forgotten => {
                let mut saved = self.resume(saved)?;
                if let Some(secret) = &secret {
                    saved.ticket = stint_dispatch::ticket(secret, &saved.identity);
                }
                Ok(saved)
            }
            previous => {
                if is_forgotten {
                    tracing::warn!(
                        "the cluster was restored, or has forgotten this worker; joining again"
                    );
                    tokio::time::sleep(JOIN_RETRY_DELAY).await;
                }
                join_by_secret(self.config, dir, previous, secret.as_ref()).await
            }
        }
    }

    /// Continues with the saved identity, unless the configuration or the invitation contradicts it.
    pub(super) fn resume(&self, mut saved: SavedState) -> Result<SavedState, Usage> {
        let Identity { worker, cluster, .. } = saved.identity;
        let mismatch = |what: String| {
            Usage(format!(
                "{}: the directory belongs to worker {worker} of cluster {}, but {what}; for a \
                 new worker, remove it or use another --data-dir",
                self.config.worker.data_dir.display(),
                hex::encode(cluster)
            ))
        };
        if let Some(id) = self.config.id.filter(|id| *id != worker) {
            return Err(mismatch(format!("machine.id is {id}")));
        }
        // The invitation file may have been deleted since.
        if let Ok(Some(invitation)) = self.invitation() {
            if invitation.cluster != cluster {
                return Err(mismatch(format!(
                    "the invitation is for cluster {} (`stint worker join --keep-id` moves it there)",
                    hex::encode(invitation.cluster)
                )));
            }
            saved.add_addresses(&addresses(&invitation));
        }
        Ok(saved)
    }

    /// If the worker has a new invitation, checks whether it was revoked while offline. If it was not
    /// revoked, the invitation is recorded as used, so that it cannot undo a later revocation.
    async fn check_revoked(&self, dir: &DataDir, saved: &mut SavedState) -> anyhow::Result<()> {
        let available = self.invitation().ok().flatten();
        let Some(invitation) = available.filter(|one| invitation_id(one) != saved.invited_by)
        else {
            return Ok(());
        };
        let new = invitation_id(&invitation);
        // The stored CA certificate may be too old to verify the replicas.
        if invitation.authority.is_some() {
            authority::pin(self.config, &invitation).await?;
        }
        let route = routing::route(self.config, &saved.addresses);
        let mut link = stint_dispatch::connect(route, saved.identity.clone());
        match link.updates.recv().await {
            Some(Update::Stopped(Error::Revoked)) => saved.stage = Stage::Revoked,
            Some(Update::Stopped(_)) | None => {}
            Some(_) => saved.invited_by = new,
        }
        dir.save(saved)
    }

    /// Returns the invitation. A file is read on every call, because it may have been replaced.
    pub(super) fn invitation(&self) -> Result<Option<Invitation>, Usage> {
        let (None, Some(file)) = (&self.given, &self.config.invitation_file) else {
            return Ok(self.given.clone());
        };
        let what = format!("the invitation in {}", file.display());
        let text = stint_text::read(file).map_err(|error| Usage(format!("{what}: {error}")))?;
        parse_invitation(&what, &text).map(Some)
    }

    /// Returns the identity to join with, reusing the saved one where it belongs to this invitation.
    fn identity_for(
        &self,
        previous: Option<SavedState>,
        invitation: &Invitation,
    ) -> anyhow::Result<SavedState> {
        let invited_by = invitation_id(invitation);
        let reusable = previous.filter(|saved| {
            saved.identity.cluster == invitation.cluster
                && self.config.id.is_none_or(|id| id == saved.identity.worker)
                && (saved.stage == Stage::Joining || saved.invited_by == invited_by)
        });
        let addresses = addresses(invitation);
        let Some(mut saved) = reusable else {
            let generated = generate_identity(invitation.cluster)?;
            let identity =
                Identity { worker: self.config.id.unwrap_or(generated.worker), ..generated };
            return Ok(SavedState::joining(identity, invited_by, addresses));
        };
        if saved.stage == Stage::Joining {
            saved.addresses = addresses;
        }
        Ok(SavedState { invited_by, ..saved })
    }
}

/// Joins the cluster at the configured addresses with the worker secret, or else with the saved ticket.
pub(super) async fn join_by_secret(
    config: &RemoteWorker,
    dir: &DataDir,
    previous: Option<SavedState>,
    secret: Option<&SharedSecret>,
) -> anyhow::Result<SavedState> {
    let previous = previous.filter(|saved| config.id.is_none_or(|id| id == saved.identity.worker));
    let mut saved = if let Some(saved) = previous {
        saved
    } else {
        let mut identity = generate_identity([0; 16])?;
        identity.worker = config.id.unwrap_or(identity.worker);
        SavedState::joining(identity, String::new(), Vec::new())
    };
    if saved.stage == Stage::Revoked {
        let path = config.worker.data_dir.display();
        bail!(Usage(format!("this worker was revoked; to join as a new one, empty {path}")));
    }
    if let Some(secret) = secret {
        secret::pin_authority(config, secret).await?;
        saved.ticket = stint_dispatch::ticket(secret, &saved.identity);
    }
    // After a restore, the discovered addresses may belong to the previous cluster.
    if !config.addresses.is_empty() {
        saved.addresses.clone_from(&config.addresses);
    }
    if saved.stage == Stage::Joining {
        dir.save(&saved)?;
    }
    saved.identity.cluster = join(config, &saved, Credential::Ticket(&saved.ticket)).await?;
    saved.stage = Stage::Joined;
    dir.save(&saved)?;
    Ok(saved)
}

pub(super) fn invitation_id(invitation: &Invitation) -> String {
    TokenId::of(invitation.secret.hash()).to_string()
}

fn addresses(invitation: &Invitation) -> Vec<String> {
    invitation.peers.iter().map(|(_, address)| address.clone()).collect()
}

/// Retries until the cluster decides, and returns its ID.
async fn join(
    config: &RemoteWorker,
    saved: &SavedState,
    credential: Credential<'_>,
) -> Result<[u8; 16], Usage> {
    let route = routing::route(config, &saved.addresses);
    let identity = &saved.identity;
    let how = match &route.tls {
        None => "in plain text; if the replicas use TLS, pass --ca FILE",
        Some(tls) if tls.ca.is_some() => "over TLS",
        Some(_) => {
            "over TLS with the system's CAs; pass --ca FILE for a private CA, or \
             --insecure-plain-text if the replicas do not use TLS"
        }
    };
    tracing::info!(worker = %identity.worker, "joining {how}");
    loop {
        match stint_dispatch::join_with(&route, credential, identity, config.is_ephemeral).await {
            Ok(cluster) => return Ok(cluster),
            Err(Error::Unavailable(why)) => tracing::warn!(why, "still trying to join {how}"),
            Err(error) => return Err(Usage(format!("this worker cannot join: {error}"))),
        }
        tokio::time::sleep(JOIN_RETRY_DELAY).await;
    }
}
