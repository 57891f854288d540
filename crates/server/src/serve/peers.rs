//! The parts of `stint serve` for `cluster.peers`: becoming a member, and following the list and the secrets' files.
//!
//! The files are read again without a signal or a restart. When two of five replicas have just been deleted, restarting a
//! third one would cost the quorum.

mod credentials;

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::net::TcpListener;
use std::path::Path;

use anyhow::Context as _;
use stint_consensus::{FormationConfig, Member, PeerList, Replica, blocking};
use stint_core::{SharedSecretKind, WorkerId};
use tokio::sync::watch;

use super::shared_secrets;
use crate::config::{self, Config, Layers, PeersConfig, recovery_key};
use crate::daemon::addresses::SavedAddresses;
use crate::daemon::supervisor;
use crate::limits::PEERS_POLL_INTERVAL;
use crate::setup::first_token;

/// A replica's list of peers, and its source.
pub(super) struct Peering {
    layers: Layers,
    list: PeerList,
    config: watch::Sender<PeersConfig>,
    initial_members: BTreeMap<WorkerId, Member>,
}

impl Peering {
    /// Reads the secret, or returns `None` without `cluster.peers`.
    pub(super) fn new(config: &Config, layers: &Layers) -> anyhow::Result<Option<Self>> {
        let Some(peers) = &config.peers else { return Ok(None) };
        Ok(Some(Self {
            layers: layers.clone(),
            list: peers.read_list()?,
            config: watch::Sender::new(peers.clone()),
            initial_members: config.initial_members.clone(),
        }))
    }

    /// Waits until the data directory is that of a member. The client port stays closed, so that clients fail over.
    pub(super) async fn form(&self, config: &Config, listener: TcpListener) -> anyhow::Result<()> {
        let peers = self.config.borrow().clone();
        let formation = FormationConfig {
            dir: config.data_dir.clone(),
            list: self.list.clone(),
            advertised: peers.advertise_peer.clone(),
            recorded: SavedAddresses::read(&config.data_dir).peers.remove(&config.id.to_string()),
            client_address: &|address| peers.client_address(address),
            grants_access: config.gateway.is_open || first_token::hash(config)?.is_some(),
            restore_from: peers.restore_from.clone(),
            recovery_key: &|| {
                let key = peers.recovery_key_file.as_deref().map(recovery_key::read);
                key.transpose().map_err(|error| format!("cluster.recovery_key_file: {error:#}"))
            },
            on_wait: &|reason| {
                tracing::warn!("waiting to become a member: {reason}");
                supervisor::waiting(reason);
            },
        };
        tokio::select! {
            formed = stint_consensus::form(formation, listener.into()) => Ok(formed.map(drop)?),
            never = self.reload(None) => match never {},
        }
    }

    /// Returns whether this replica starts as a standby. One that has taken over votes, and runs jobs. If only this host
    /// lists it as a peer, the cluster refuses its worker.
    pub(super) fn is_standby(&self, replica: &Replica) -> bool {
        let config = self.config.borrow();
        config.own_address().is_some_and(|own| config.standbys.contains(own))
            && !replica.status().members.iter().any(|it| it.id == replica.id() && it.is_voter)
    }

    /// Keeps the members, the admin token and the recovery key as configured.
    pub(super) async fn follow(&self, replica: &Replica, data_dir: &Path) -> Infallible {
        let file = || Some(self.config.borrow().secret_file.clone());
        tokio::select! {
            never = Box::pin(shared_secrets::follow(replica, SharedSecretKind::Cluster, file)) => never,
            never = replica.follow_peers(self.list.clone(), self.initial_members.clone()) => never,
            never = Box::pin(credentials::follow(replica, data_dir, self.config.subscribe())) => never,
            never = self.reload(Some(replica)) => never,
        }
    }

    async fn reload(&self, replica: Option<&Replica>) -> Infallible {
        let mut reported = None;
        loop {
            let problem = self.read(replica).await.err();
            let problem = problem
                .map(|error| format!("keeping the previous cluster.peers and secret: {error:#}"));
            if let (true, Some(problem)) = (problem != reported, &problem) {
                tracing::warn!("{problem}");
            }
            if let Some(replica) = replica {
                replica.notice("list of peers", problem.iter().cloned().collect());
            }
            reported = problem;
            tokio::time::sleep(PEERS_POLL_INTERVAL).await;
        }
    }

    async fn read(&self, replica: Option<&Replica>) -> anyhow::Result<()> {
        let layers = self.layers.clone();
        let reading = blocking(move || {
            let peers = config::load_peers(&layers)?.context("removing the key needs a restart")?;
            anyhow::Ok((peers.read_secret()?, peers))
        });
        let (secret, peers) = reading.await??;
        if peers.addresses != self.config.borrow().addresses {
            tracing::info!(peers = ?peers.addresses, "cluster.peers has changed");
        }
        let is_retired = |id| replica.is_some_and(|it| it.with_state(|state| state.is_retired(id)));
        let secret = secret.without(is_retired);
        self.list.replace(peers.addresses.clone(), peers.standbys.clone(), secret);
        self.config.send_replace(peers);
        Ok(())
    }
}
