//! Runs a new cluster's first replica for a moment, without its gateway, to commit the first token and the
//! invitations. So `stint cluster create` can print everything that the other hosts need before the service is started.

use std::net::TcpListener;
use std::path::Path;
use std::time::Duration;
use std::{fs, io};

use anyhow::{Context as _, anyhow};
use stint_consensus::{Origin, RecoveryKey, Replica};
use stint_core::{Command, Labels, MembersChange, RemoteWorkersChange, Span};
use stint_credentials::{Invitation, Secret};
use stint_program::runtime::block_on;
use stint_storage::Store;
use stint_tls::Fingerprint;

use crate::config::Config;
use crate::daemon::certificates::Certificates;
use crate::limits::{SETUP_POLL_INTERVAL, SETUP_TIMEOUT};
use crate::setup::first_token;

/// Exists until the service first starts. It has the index of the last audit record that the creation did not add.
const UNLOGGED_FILE: &str = "audit_unlogged";

/// The first token and the invitations to commit.
pub struct BootstrapOptions {
    /// The first admin token.
    pub token: Secret,
    /// The key for backups, unless a restored cluster keeps its own.
    pub recovery_key: Option<RecoveryKey>,
    /// Whether the data is from a backup, and so already has a first token.
    pub is_restored: bool,
    /// The planned number of replicas, including this one.
    pub replicas: u8,
    /// The number of workers that may join.
    pub workers: u32,
    /// The lifetime of the invitations.
    pub expires_in: Duration,
}

/// The CA certificates and invitations that other hosts need in order to join a newly created cluster.
pub struct JoinCredentials {
    /// The CA certificates that clients trust, in PEM.
    pub authorities: String,
    /// One invitation for each other replica.
    pub replicas: Vec<Invitation>,
    /// The invitation that all workers share.
    pub workers: Option<Invitation>,
    /// The number of remote workers from a backup, which need no invitation.
    pub known_workers: usize,
}

/// Runs the replica until the token and the invitations are committed.
pub fn bootstrap(
    config: &Config,
    store: Store,
    peers: TcpListener,
    options: &BootstrapOptions,
) -> anyhow::Result<JoinCredentials> {
    let last = store.state.audit(None, 1)?.first().map_or(0, |record| record.index);
    let path = config.data_dir.join(UNLOGGED_FILE);
    fs::write(&path, last.to_string())
        .with_context(|| format!("cannot write {}", path.display()))?;
    block_on(run_replica(config, store, peers, options))?
}

/// Logs the audit records that [`bootstrap`] has added, once. That command has no log of its own.
pub(crate) fn log_audit_records(data_dir: &Path, store: &Store) -> anyhow::Result<()> {
    let path = data_dir.join(UNLOGGED_FILE);
    let last = match fs::read_to_string(&path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        // A power loss can leave the file empty.
        text => text?.parse().unwrap_or(0),
    };
    stint_consensus::log_audit_after(store, last)?;
    Ok(fs::remove_file(path)?)
}

async fn run_replica(
    config: &Config,
    store: Store,
    peers: TcpListener,
    options: &BootstrapOptions,
) -> anyhow::Result<JoinCredentials> {
    let consensus = stint_consensus::Config {
        id: config.id,
        cluster: config.cluster,
        initial_members: config.initial_members.clone(),
        peer_listener: peers.into(),
        wall_clock: stint_consensus::WallClock::default(),
        memory: crate::daemon::memory::of_this_process(config.memory_bytes),
        peer_tls: Certificates::load(config)?.peers,
        timing: config.timing,
        retention: stint_consensus::LogRetention::default(),
        holds_level: config.holds_level,
    };
    let replica = Replica::start(consensus, store).await?;
    let credentials = tokio::time::timeout(SETUP_TIMEOUT, commit(config, &replica, options)).await;
    replica.shutdown().await?;
    credentials
        .with_context(|| format!("the replica was not ready within {SETUP_TIMEOUT:?}; try again"))?
}

async fn commit(
    config: &Config,
    replica: &Replica,
    options: &BootstrapOptions,
) -> anyhow::Result<JoinCredentials> {
    while replica.barrier().await.is_err() {
        tokio::time::sleep(SETUP_POLL_INTERVAL).await;
    }
    let origin = Origin { request_id: "cluster create".to_owned(), ..Origin::default() };
    let propose = async |command| anyhow::Ok(replica.propose_for(&origin, command).await??);
    let hash = options.token.hash();
    if options.is_restored {
        first_token::activate(replica, hash, &origin).await??;
    } else {
        propose(Command::Close { hash }).await?;
    }
    if let Some(key) = &options.recovery_key {
        // This is the only replica, so a secret key that it lacks is lost.
        replica.use_recovery_key(&origin, key, true).await??;
    }
    let managed = replica.managed_tls().context("tls.managed is not set")?;
    let authorities = managed.keyring().client_authorities();
    let invitation = || {
        let (cluster, authority) = (config.cluster, Fingerprint::of_first(&authorities));
        let peers = vec![(config.id, config.member.client_address.clone())];
        anyhow::Ok(Invitation { secret: generate_secret()?, cluster, peers, authority })
    };
    let expires_at = replica.now().plus(Span::from(options.expires_in));
    let replicas =
        (1..options.replicas).map(|_| invitation()).collect::<anyhow::Result<Vec<_>>>()?;
    for one in &replicas {
        let change = MembersChange::Invite { hash: one.secret.hash(), expires_at };
        propose(Command::Members(Box::new(change))).await?;
    }
    let workers = (options.workers > 0).then(invitation).transpose()?;
    if let Some(one) = &workers {
        let (hash, labels, uses) = (one.secret.hash(), Labels::default(), options.workers);
        let change = RemoteWorkersChange::Invite { hash, labels, uses, expires_at };
        propose(Command::RemoteWorkers(Box::new(change))).await?;
    }
    let known_workers = replica.with_state(|state| {
        state.workers().filter(|worker| worker.remote.is_some() && !worker.is_revoked()).count()
    });
    Ok(JoinCredentials { authorities, replicas, workers, known_workers })
}

/// Generates the secret of a token or an invitation.
pub fn generate_secret() -> anyhow::Result<Secret> {
    Secret::generate().map_err(|error| anyhow!("cannot generate a secret: {error}"))
}
