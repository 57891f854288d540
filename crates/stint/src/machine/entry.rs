//! How a machine gets in: by the identity that it has, or by an invitation.
//!
//! The identity is on disk before the cluster hears of it, so a join whose answer is lost is repeated as the
//! same. One invitation only ever gets one identity here: otherwise a revoked machine that is restarted with
//! an invitation of many uses would come back under another id.

use anyhow::{anyhow, bail};
use stint_core::{TokenId, WorkerId};
use stint_dispatch::{Identity, Route};
use stint_gateway::{Invitation, Secret};
use stint_work::{Error, News};

use super::home::{Home, Saved, Stage};
use super::way;
use crate::config::Machine;
use crate::exit::Usage;
use crate::init::hex;
use crate::limits::JOIN_PAUSE;

/// What a machine has to get in with, beside its data directory.
pub(super) struct Entry<'a> {
    pub(super) config: &'a Machine,
    /// The invitation of the command line or the environment.
    pub(super) given: Option<Invitation>,
}

impl Entry<'_> {
    /// The identity to work by. If it has to join, it waits for the cluster as long as it takes.
    pub(super) async fn enter(&self, home: &Home, is_forgotten: bool) -> anyhow::Result<Saved> {
        let former = match Saved::read(&self.config.worker.data_dir)? {
            Some(saved) if saved.stage == Stage::Joined && !is_forgotten => {
                let mut saved = self.resume(saved)?;
                self.ask_if_revoked(home, &mut saved).await?;
                if saved.stage == Stage::Joined {
                    return Ok(saved);
                }
                Some(saved)
            }
            former => former,
        };
        let stage = former.as_ref().map_or(Stage::Joining, |saved| saved.stage);
        let lack = match stage {
            Stage::Joining => {
                "this worker has not joined a cluster: give it --invitation with what \
                               `stint worker invite` prints"
                    .to_owned()
            }
            Stage::Joined => Error::Forgotten.to_string(),
            Stage::Revoked => Error::Revoked.to_string(),
        };
        let invitation = self.invitation().map_err(|why| match stage {
            Stage::Joining => why,
            Stage::Joined | Stage::Revoked => Usage(format!("{lack}; {why}")),
        })?;
        let Some(invitation) = invitation else { bail!(Usage(lack)) };
        let mut saved = self.applicant(former, &invitation)?;
        if saved.stage == Stage::Revoked {
            bail!(Usage(lack));
        }
        home.save(&saved)?;
        if is_forgotten {
            tracing::warn!("the cluster does not know this worker any more; it joins anew");
            tokio::time::sleep(JOIN_PAUSE).await;
        }
        let route = way::route(self.config, &saved.addresses);
        if let Err(refused) = join(&route, &invitation, &saved.identity).await {
            // Its id may be the reason, and must not be tried again by itself.
            if saved.stage == Stage::Joining {
                home.clear()?;
            }
            bail!(refused);
        }
        saved.stage = Stage::Joined;
        home.save(&saved)?;
        Ok(saved)
    }

    /// Who has joined goes on as that, unless it is told to be somebody else.
    pub(super) fn resume(&self, mut saved: Saved) -> Result<Saved, Usage> {
        let Identity { worker, cluster, .. } = saved.identity;
        let other = |what: String| {
            Usage(format!(
                "{}: it belongs to worker {worker} of cluster {}, and {what}; for a new worker remove \
                 the directory, or name another with --data-dir",
                self.config.worker.data_dir.display(),
                hex(cluster)
            ))
        };
        if let Some(id) = self.config.id.filter(|id| *id != worker) {
            return Err(other(format!("machine.id is {id}")));
        }
        // Its file may be gone by now.
        if let Ok(Some(invitation)) = self.invitation() {
            if invitation.cluster != cluster {
                return Err(other(format!(
                    "the invitation is to cluster {}",
                    hex(invitation.cluster)
                )));
            }
            saved.learn(&addresses(&invitation));
        }
        Ok(saved)
    }

    /// A new invitation may be meant for a machine that was revoked while it was away. If it was not, that
    /// invitation is old by the time it is.
    async fn ask_if_revoked(&self, home: &Home, saved: &mut Saved) -> anyhow::Result<()> {
        let at_hand = self.invitation().ok().flatten().as_ref().map(name_of);
        let Some(new) = at_hand.filter(|name| *name != saved.invited_by) else { return Ok(()) };
        let route = way::route(self.config, &saved.addresses);
        let mut link = stint_dispatch::connect(route, saved.identity.clone());
        match link.news.recv().await {
            Some(News::Stopped(Error::Revoked)) => saved.stage = Stage::Revoked,
            Some(News::Stopped(_)) | None => {}
            Some(_) => saved.invited_by = new,
        }
        home.save(saved)
    }

    /// A file is read each time: somebody may have put a new invitation there.
    pub(super) fn invitation(&self) -> Result<Option<Invitation>, Usage> {
        let (None, Some(file)) = (&self.given, &self.config.invitation_file) else {
            return Ok(self.given.clone());
        };
        let what = format!("the invitation in {}", file.display());
        let text = stint_text::read(file).map_err(|error| Usage(format!("{what}: {error}")))?;
        parse(&what, &text).map(Some)
    }

    /// The identity with which it uses this invitation.
    fn applicant(&self, former: Option<Saved>, invitation: &Invitation) -> anyhow::Result<Saved> {
        let invited_by = name_of(invitation);
        let same = former.filter(|saved| {
            saved.identity.cluster == invitation.cluster
                && self.config.id.is_none_or(|id| id == saved.identity.worker)
                && (saved.stage == Stage::Joining || saved.invited_by == invited_by)
        });
        let addresses = addresses(invitation);
        let Some(mut saved) = same else {
            let drawn = draw(invitation.cluster)?;
            let identity = Identity { worker: self.config.id.unwrap_or(drawn.worker), ..drawn };
            return Ok(Saved { identity, stage: Stage::Joining, invited_by, addresses });
        };
        if saved.stage == Stage::Joining {
            saved.addresses = addresses;
        }
        Ok(Saved { invited_by, ..saved })
    }
}

/// Reads an invitation, alone or within the command that `stint worker invite` has printed.
pub(super) fn parse(what: &str, text: &str) -> Result<Invitation, Usage> {
    let in_command = text.split_whitespace().skip_while(|word| *word != "--invitation").nth(1);
    let word = stint_text::word(in_command.unwrap_or(text)).trim_matches(['\'', '"']);
    Invitation::parse(word).map_err(|why| Usage(format!("{what}: {why}")))
}

/// A new id and token.
pub(crate) fn draw(cluster: [u8; 16]) -> anyhow::Result<Identity> {
    let secret = || Secret::draw().map_err(|error| anyhow!("no random number: {error}"));
    let number = secret()?.hash().0.iter().fold(0, |number, byte| (number << 8) | u64::from(*byte));
    let worker = WorkerId::new(number & WorkerId::MAX).expect("the other bits are cut off");
    Ok(Identity { worker, cluster, token: secret()?.reveal() })
}

fn name_of(invitation: &Invitation) -> String {
    TokenId::of(invitation.secret.hash()).to_string()
}

fn addresses(invitation: &Invitation) -> Vec<String> {
    invitation.peers.iter().map(|(_, address)| address.clone()).collect()
}

async fn join(route: &Route, invitation: &Invitation, identity: &Identity) -> Result<(), Usage> {
    let how = match &route.tls {
        None => "in plain text; if the replicas have certificates, give --ca FILE",
        Some(tls) if tls.ca.is_some() => "by TLS",
        Some(_) => {
            "by TLS with the authorities of the system; give --ca FILE for another, or \
             --insecure-plain-text if the replicas have no certificates"
        }
    };
    tracing::info!(worker = %identity.worker, "joining {how}");
    loop {
        match stint_dispatch::join(route, &invitation.secret.reveal(), identity).await {
            Ok(()) => return Ok(()),
            Err(Error::Unavailable(why)) => tracing::warn!(why, "still trying to join {how}"),
            Err(error) => return Err(Usage(format!("this worker cannot join: {error}"))),
        }
        tokio::time::sleep(JOIN_PAUSE).await;
    }
}
