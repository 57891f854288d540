//! `stint serve`: wires up one replica. Storage, consensus, the gateway and the worker start in this order
//! and stop in reverse.

mod cluster_alerts;
mod peers;
mod shared_secrets;
mod traces;

use std::net::{SocketAddr, TcpListener};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, bail};
use stint_consensus::Replica;
use stint_core::{SharedSecretKind, TokenHash, WorkerId};
use stint_dispatch::Dispatcher;
use stint_gateway::{Gateway, ProcessInfo};
use stint_program::shutdown::StopRequests;
use stint_storage::Store;
use stint_trace::Traces;
use stint_worker::{Reloader, Worker};
use tokio::time::timeout;

use self::peers::Peering;
use crate::config;
use crate::config::{Config, Layers, LogFormat};
use crate::daemon::addresses::{self, SavedAddresses};
use crate::daemon::certificates::{self, Certificates};
use crate::daemon::client_secrets::ClientSecrets;
use crate::daemon::logging::{self, AlreadyLogged};
use crate::daemon::reload::{ProcessKind, Reload};
use crate::daemon::stop::let_jobs_finish;
use crate::daemon::supervisor;
use crate::limits::{UPGRADE_GATEWAY_TIMEOUT, UPGRADE_REPLICA_TIMEOUT, UPGRADE_TRACES_TIMEOUT};
use crate::setup::{bootstrap, first_token, init, ownership, reset_admin};
use crate::upgrade::{
    self, ImmutableSettings, InheritedState, NextStep, Requester, UpgradeListener,
};

/// How long background tasks get to finish at exit.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(1);

/// How long a failed replica keeps answering pending requests. Another replica is the leader by then.
const ABORT_TIMEOUT: Duration = Duration::from_secs(1);

/// The pause between two attempts to reach a leader after an upgrade.
const CATCH_UP_PAUSE: Duration = Duration::from_millis(20);

/// Runs a replica until it is stopped, optionally also by the end of standard input.
pub fn run(layers: Layers, stops_with_stdin: bool) -> anyhow::Result<()> {
    let config = Config::load(&layers)?;
    let process_info = Arc::default();
    logging::start(&config.log, &process_info)?;
    let format = config.log.format;
    match serve(config, layers, stops_with_stdin, process_info) {
        // With JSON logging, the fatal error must be JSON too.
        Err(error) if format == LogFormat::Json => {
            tracing::error!(error = format!("{error:#}"), "replica exiting after an error");
            Err(error.context(AlreadyLogged))
        }
        outcome => outcome,
    }
}

/// Confirms to a running replica that this program can take over from it.
pub fn check_upgrade(layers: &Layers) -> anyhow::Result<()> {
    let config = Config::load(layers)?;
    logging::filter(&config.log)?;
    check_initialized(&config, layers)?;
    upgrade::check_floor(&config)?;
    Certificates::load(&config)?;
    first_token::hash(&config)?;
    ClientSecrets::load(&config)?;
    if let Some(peers) = &config.peers {
        peers.own_address().context("cluster.peers needs a restart to take effect")?;
    }
    config.worker.as_ref().map(upgrade::check_isolation).transpose()?;
    upgrade::accept(&ImmutableSettings::of_replica(&config))
}

fn serve(
    mut config: Config,
    layers: Layers,
    stops_with_stdin: bool,
    process_info: Arc<ProcessInfo>,
) -> anyhow::Result<()> {
    let inherited = InheritedState::inherit()?;
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build();
    let runtime = runtime.context("cannot start the async runtime")?;
    let mut stop_requests = None;
    if let (Some(peering), None) = (Peering::new(&config, &layers)?, &inherited) {
        stop_requests = runtime.block_on(become_member(&peering, &config, stops_with_stdin))?;
        if stop_requests.is_none() {
            runtime.shutdown_timeout(SHUTDOWN_TIMEOUT);
            return Ok(());
        }
        config = Config::load(&layers)?;
    }
    check_initialized(&config, &layers)?;
    config::private::register(&config.private, "process");
    let peering = Peering::new(&config, &layers)?;
    let restart_only = config::restart_only_values(&layers)?;
    for note in config::misspelled_variables() {
        tracing::warn!("{note}");
    }
    process_info.configured(config::render_for_bundle(&layers)?);
    config.gateway.process_info = Arc::clone(&process_info);
    let certificates = Certificates::load(&config)?;
    stint_gateway::raise_open_files();
    let (clients, peers) = bind(&config)?;
    let opened = Store::open(&config.data_dir, config.identity());
    let store = opened.map_err(|error| storage_error(config.id, error))?;
    if let Err(error) = bootstrap::log_audit_records(&config.data_dir, &store) {
        tracing::warn!(%error, "cannot log the audit records of the cluster's creation");
    }
    let outcome = runtime.block_on(async {
        let mut stop_requests = stop_requests.map_or_else(|| StopRequests::listen(stops_with_stdin), Ok)?;
        let sighups = certificates::listen_for_sighup()?;
        let reload_sighups = certificates::listen_for_sighup()?;
        let pinned = ImmutableSettings::of_replica(&config);
        let is_watched = inherited.is_some() || peering.is_some();
        stint_worker::unblock_signals()?;
        let (components, requester) = tokio::select! {
            components = start(config, peering, certificates.clone(), clients, peers, store, inherited) => components?,
            // After an upgrade or a wait for peers, systemd's watchdog is already running and needs keepalives.
            never = supervisor::keep_alive(), if is_watched => match never {},
            why = stop_requests.next() => {
                tracing::info!(why, "stopped during startup");
                return Ok(NextStep::Exit);
            }
        };
        let upgrades = UpgradeListener::listen(pinned);
        supervisor::ready();
        let worker = components.worker_config.clone();
        let sender = worker.as_ref().map(Reloader::direct_sender);
        let process = ProcessKind::Replica(components.replica.clone(), process_info);
        let reload = Reload { layers, restart_only, worker, process };
        let alerts = cluster_alerts::run(components.replica.clone(), sender, components.data_dir.clone());
        let (replica, watched) = (components.replica.clone(), components.replica.clone());
        tokio::select! {
            outcome = until_stopped(components, stop_requests, &upgrades) => outcome,
            never = Requester::answer(requester) => match never {},
            never = Box::pin(alerts) => match never {},
            never = reload.run(reload_sighups) => match never {},
            never = supervisor::keep_replica_alive(watched) => match never {},
            never = certificates::reload_periodically(certificates, replica, sighups) => match never {},
        }
    });
    runtime.shutdown_timeout(SHUTDOWN_TIMEOUT);
    outcome?.finish()
}

/// Waits until a replica with `cluster.peers` has a member's data. Returns the listener for stop requests, so that none is
/// lost, or `None` if one has arrived.
async fn become_member(
    peering: &Peering,
    config: &Config,
    stops_with_stdin: bool,
) -> anyhow::Result<Option<StopRequests>> {
    ownership::check_owner(&config.data_dir)?;
    init::stored_identity(&config.data_dir)?;
    ClientSecrets::load(config)?;
    let listener = bind(config)?.1;
    let mut stop_requests = StopRequests::listen(stops_with_stdin)?;
    let _ignored = certificates::listen_for_sighup()?;
    tokio::select! {
        formed = peering.form(config, listener) => formed.map(|()| Some(stop_requests)),
        never = supervisor::keep_alive() => match never {},
        why = stop_requests.next() => {
            tracing::info!(why, "stopped during startup");
            Ok(None)
        }
    }
}

/// The components of a running replica.
struct Components {
    replica: Replica,
    gateway: Gateway,
    worker: Option<Worker>,
    /// A standby starts no worker, but sends alerts by the worker's configuration.
    worker_config: Option<Reloader>,
    traces: Traces,
    /// The hash of the first admin token, if this replica has it.
    first_token: Option<TokenHash>,
    /// The hash of a pending token from `stint token reset-admin`.
    reset_token: Option<TokenHash>,
    data_dir: PathBuf,
    worker_secret_file: Option<PathBuf>,
    peering: Option<Peering>,
}

impl Components {
    /// Waits for a component to fail and returns its error.
    async fn failed(&self) -> anyhow::Error {
        let worker = async {
            match &self.worker {
                Some(worker) => worker.failed().await,
                None => std::future::pending().await,
            }
        };
        let peering = async {
            match &self.peering {
                Some(peering) => Box::pin(peering.follow(&self.replica, &self.data_dir)).await,
                None => std::future::pending().await,
            }
        };
        let file = || self.worker_secret_file.clone();
        let worker_secret = shared_secrets::follow(&self.replica, SharedSecretKind::Worker, file);
        tokio::select! {
            never = peering => match never {},
            never = Box::pin(worker_secret) => match never {},
            error = self.replica.failed() => error.into(),
            error = worker => error.into(),
            never = addresses::save_changes(self.replica.clone(), self.data_dir.clone()) => match never {},
            error = traces::export(&self.replica, &self.traces) => error.into(),
            error = first_token::commit(&self.replica, self.first_token) => error,
            outcome = reset_admin::commit(&self.replica, &self.data_dir, self.reset_token) => {
                match outcome {
                    Ok(never) => match never {},
                    Err(error) => error,
                }
            }
        }
    }
}

async fn start(
    mut config: Config,
    peering: Option<Peering>,
    certificates: Certificates,
    clients: TcpListener,
    peers: TcpListener,
    store: Store,
    inherited: Option<InheritedState>,
) -> anyhow::Result<(Components, Option<Requester>)> {
    let first_token = first_token::hash(&config)?;
    let ClientSecrets { files, metrics_token } = ClientSecrets::load(&config)?;
    let reset_token = reset_admin::pending_hash(&config.data_dir)?;
    let is_open = config.gateway.is_open && first_token.is_none();
    let addresses = SavedAddresses::read(&config.data_dir).with_configured(&config);
    let (id, data_dir) = (config.id, config.data_dir);
    tracing::info!(replica = %id, data_dir = %data_dir.display(), version = stint_consensus::VERSION, "starting");
    let consensus_config = stint_consensus::Config {
        id,
        cluster: config.cluster,
        initial_members: config.initial_members,
        peer_listener: peers.into(),
        wall_clock: stint_consensus::WallClock::default(),
        memory: crate::daemon::memory::of_this_process(config.memory_bytes),
        peer_tls: certificates.peers,
        timing: config.timing,
        retention: stint_consensus::LogRetention::default(),
        holds_level: config.holds_level,
    };
    let replica = match Replica::start_at(consensus_config, store, addresses).await {
        Err(stint_consensus::Error::Storage(error)) => return Err(storage_error(id, error)),
        started => started?,
    };
    addresses::save_first(&replica, &data_dir, config.member);
    log_access(is_open, first_token.is_some());
    let traces = config.traces.as_ref().map(Traces::start).transpose()?.unwrap_or_default();
    let dispatcher = Dispatcher::start(replica.clone());
    if let Some(url) = &config.gateway.public_url {
        dispatcher.set_public_url(url.as_str());
    }
    let workers = Some(dispatcher.service_with(files));
    let gateway_config = stint_gateway::Config {
        is_open,
        metrics_token,
        workers,
        traces: traces.clone(),
        ..config.gateway
    };
    let gateway = Gateway::start(clients, replica.clone(), gateway_config, certificates.clients)?;
    if inherited.is_some() {
        catch_up(&replica).await?;
    }
    let is_standby = peering.as_ref().is_some_and(|it| it.is_standby(&replica));
    let unused = config.worker.take_if(|_| is_standby).map(Reloader::without_worker);
    let worker = config.worker.map(|worker| (dispatcher.link(), worker));
    let (worker, requester) = InheritedState::start_worker(inherited, worker)?;
    Ok((
        Components {
            replica,
            gateway,
            worker_config: worker.as_ref().map(Worker::reloader).or(unused),
            worker,
            traces,
            first_token,
            reset_token,
            data_dir,
            worker_secret_file: config.worker_secret_file,
            peering,
        },
        requester,
    ))
}

fn log_access(is_open: bool, has_first_token: bool) {
    if is_open {
        tracing::warn!(
            "insecure_open: anyone who can reach this replica can call it without a token, \
             unless the cluster has one"
        );
    } else if !has_first_token {
        tracing::info!(
            "authentication is required; the initial admin token is not configured on this replica"
        );
    }
}

/// Waits until the replica's state is current. A worker kills the runs that an outdated state does not list.
async fn catch_up(replica: &Replica) -> anyhow::Result<()> {
    let current = async {
        while replica.barrier().await.is_err() {
            tokio::time::sleep(CATCH_UP_PAUSE).await;
        }
    };
    tokio::select! {
        () = current => Ok(()),
        error = replica.failed() => Err(error.into()),
    }
}

/// Runs until a stop is requested, then shuts down gracefully unless a second signal arrives.
async fn until_stopped(
    components: Components,
    mut stop_requests: StopRequests,
    upgrades: &UpgradeListener,
) -> anyhow::Result<NextStep> {
    // Jobs may take minutes to finish, during which the replica works as usual.
    let finishing = async {
        let why = stop_requests.next().await;
        let_jobs_finish(components.worker.as_ref(), why, &mut stop_requests).await
    };
    let requested = tokio::select! {
        finished = finishing => Ok(finished),
        error = components.failed() => Err(error),
        switch = upgrades.next(Some(&components.replica), components.worker.as_ref()) => {
            stop_for_upgrade(components).await;
            return Ok(NextStep::Upgrade(switch, stop_requests));
        }
    };
    match requested {
        Ok(finished) => finished?,
        Err(error) => {
            abort(components).await;
            let is_described =
                matches!(error.downcast_ref(), Some(stint_consensus::Error::Failed(_)));
            return Err(if is_described {
                error
            } else {
                error.context("this replica has failed")
            });
        }
    }
    tokio::select! {
        outcome = stop(components) => outcome.map(|()| NextStep::Exit),
        signal = stop_requests.second_signal() => bail!("{signal} while stopping: exiting immediately"),
    }
}

/// Kills a failed replica's jobs immediately, and answers pending requests with an unknown outcome.
async fn abort(components: Components) {
    let Components { gateway, worker, .. } = components;
    drop(worker);
    if timeout(ABORT_TIMEOUT, gateway.shutdown()).await.is_err() {
        tracing::warn!("exiting with unanswered requests");
    }
}

/// Stops the worker first, while it can still commit its shutdown, then the gateway, then consensus.
async fn stop(components: Components) -> anyhow::Result<()> {
    let Components { replica, gateway, worker, traces, .. } = components;
    gateway.leave();
    if let Some(worker) = worker {
        worker.shutdown().await;
    }
    gateway.shutdown().await;
    replica.shutdown().await?;
    tokio::task::spawn_blocking(move || traces.shutdown()).await?;
    tracing::info!("stopped");
    Ok(())
}

/// Stops like [`stop`], but with timeouts, because the worker's lease is not renewed during an upgrade.
async fn stop_for_upgrade(components: Components) {
    let Components { replica, gateway, worker, traces, .. } = components;
    gateway.leave();
    drop(worker);
    if timeout(UPGRADE_GATEWAY_TIMEOUT, gateway.shutdown()).await.is_err() {
        tracing::warn!("upgrade: closing connections with unfinished requests");
    }
    match timeout(UPGRADE_REPLICA_TIMEOUT, replica.shutdown()).await {
        Ok(Ok(())) => {}
        Ok(Err(error)) => tracing::warn!(%error, "upgrade: the replica did not stop cleanly"),
        Err(_) => tracing::warn!("upgrade: the replica did not stop in time"),
    }
    timeout(UPGRADE_TRACES_TIMEOUT, tokio::task::spawn_blocking(move || traces.shutdown()))
        .await
        .ok();
}

/// Checks that the data directory is initialized. It is never created here, because a replica with a lost or
/// unmounted disk would forget its votes and acknowledged entries.
fn check_initialized(config: &Config, layers: &Layers) -> anyhow::Result<()> {
    ownership::check_owner(&config.data_dir)?;
    if init::stored_identity(&config.data_dir)?.is_some() {
        return Ok(());
    }
    let (id, dir) = (config.id, config.data_dir.display());
    let (how, of) = if config.initial_members.is_empty() {
        ("cluster join", "a running cluster, join it with")
    } else {
        ("init", "a NEW cluster, initialize it with")
    };
    bail!(
        "{dir}: there is no data of replica {id}. If replica {id} has run before, its disk is \
         lost or not mounted: reattach the disk. Do not initialize it again under its old ID, \
         because it would forget its votes and the entries it acknowledged. If this is a NEW \
         replica of {of}: stint {how} --config {}",
        layers.path().display()
    )
}

/// Converts a storage error at startup, adding recovery advice if the data is damaged.
fn storage_error(replica: WorkerId, error: stint_storage::Error) -> anyhow::Error {
    if error.is_damage() {
        return anyhow::anyhow!("{}", stint_consensus::describe_damage(&error, replica));
    }
    error.into()
}

/// Opens the client port and the peer port.
fn bind(config: &Config) -> anyhow::Result<(TcpListener, TcpListener)> {
    let needs_ipv6 = config.peers.as_ref().is_some_and(config::PeersConfig::needs_ipv6);
    let bind = |key: &str, mut address: SocketAddr| {
        if needs_ipv6 && address.ip().is_unspecified() {
            address.set_ip(std::net::Ipv6Addr::UNSPECIFIED.into());
        }
        stint_tls::bind(address).with_context(|| format!("{key}: cannot listen on {address}"))
    };
    Ok((bind("client_address", config.client_address)?, bind("peer_address", config.peer_address)?))
}
