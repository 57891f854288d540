//! `stint serve`: the composition root. One replica: its disk, its part in the log, its worker and
//! its gateway, started in this order and stopped in the reverse.

use std::net::{SocketAddr, TcpListener};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, bail};
use stint_consensus::Replica;
use stint_core::{TokenHash, WorkerId};
use stint_dispatch::Dispatcher;
use stint_gateway::{Gateway, ProcessInfo};
use stint_storage::Store;
use stint_trace::Traces;
use stint_worker::Worker;
use tokio::time::timeout;

use crate::args::Serve;
use crate::certificates::{self, Certificates};
use crate::config::{Config, LogFormat};
use crate::exit::Exit;
use crate::limits::{UPGRADE_GATEWAY_MAX, UPGRADE_REPLICA_MAX, UPGRADE_TRACES_MAX};
use crate::reload::Reload;
use crate::stops::Reasons;
use crate::upgrade::{self, End, Pinned, Requester, Resumed, Upgrades};
use crate::{
    cluster_alerts, config, first_token, init, logging, ownership, reset_admin, supervisor,
};

/// How long tasks that nobody waits for have at the very end.
const LINGER: Duration = Duration::from_secs(1);

/// How long a replica that has failed stays for those who wait for an answer. Others lead by then.
const LAST_ANSWERS: Duration = Duration::from_secs(1);

/// The pause between two attempts to reach a leader after an upgrade.
const CATCH_UP_PAUSE: Duration = Duration::from_millis(20);

pub(crate) fn run(args: &Serve) -> anyhow::Result<Exit> {
    let config = Config::load(&args.layered.layers()?)?;
    if args.check_upgrade {
        logging::filter(&config.log)?;
        is_prepared(&config, args)?;
        Certificates::load(&config)?;
        first_token::hash(&config)?;
        return upgrade::accept(&Pinned::of_replica(&config));
    }
    let process_info = Arc::default();
    logging::start(&config.log, &process_info)?;
    let format = config.log.format;
    match serve(config, args, process_info) {
        // Whoever reads the log as JSON reads only that.
        Err(error) if format == LogFormat::Json => {
            tracing::error!(error = format!("{error:#}"), "this replica ends");
            Ok(Exit::of_error(&error))
        }
        outcome => outcome,
    }
}

fn serve(mut config: Config, args: &Serve, process_info: Arc<ProcessInfo>) -> anyhow::Result<Exit> {
    let resumed = Resumed::inherit()?;
    is_prepared(&config, args)?;
    let layers = args.layered.layers()?;
    let fixed = config::fixed(&layers)?;
    for note in config::nearly_variables() {
        tracing::warn!("{note}");
    }
    process_info.configured(config::told(&layers)?);
    config.gateway.process_info = Arc::clone(&process_info);
    let certificates = Certificates::load(&config)?;
    stint_gateway::raise_open_files();
    let clients = bind("client_address", config.client_address)?;
    let peers = bind("peer_address", config.peer_address)?;
    let opened = Store::open(&config.data_dir, config.identity());
    let store = opened.map_err(|error| on_disk(config.id, error))?;
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .enable_all()
        .build()
        .context("the runtime cannot be started")?;
    let outcome = runtime.block_on(async {
        let mut reasons = Reasons::listen(args.stop_on_stdin_eof)?;
        let hang_ups = certificates::hang_ups()?;
        let more_hang_ups = certificates::hang_ups()?;
        let (pinned, is_resumed) = (Pinned::of_replica(&config), resumed.is_some());
        stint_worker::unblock_signals()?;
        let (parts, requester) = tokio::select! {
            parts = start(config, certificates.clone(), (clients, peers), store, resumed) => parts?,
            // After an upgrade the watchdog is running already.
            never = supervisor::keep_alive(), if is_resumed => match never {},
            why = reasons.next() => {
                tracing::info!(why, "stopped before everything was started");
                return Ok(End::Exit(Exit::Done));
            }
        };
        let upgrades = Upgrades::listen(pinned);
        supervisor::ready();
        let worker = parts.worker.as_ref().map(Worker::reloader);
        let reload = Reload::new(layers, fixed, worker, parts.replica.clone(), process_info);
        let sender = parts.worker.as_ref().map(Worker::direct_sender);
        let alerts = cluster_alerts::run(parts.replica.clone(), sender, parts.data_dir.clone());
        let (replica, watched) = (parts.replica.clone(), parts.replica.clone());
        tokio::select! {
            outcome = until_stopped(parts, reasons, &upgrades) => outcome,
            never = Requester::answer(requester) => match never {},
            never = Box::pin(alerts) => match never {},
            never = reload.on(more_hang_ups) => match never {},
            never = supervisor::keep_watched(watched) => match never {},
            never = certificates::keep_fresh(certificates, replica, hang_ups) => match never {},
        }
    });
    runtime.shutdown_timeout(LINGER);
    outcome?.finish()
}

/// The parts of a replica that runs.
struct Parts {
    replica: Replica,
    gateway: Gateway,
    worker: Option<Worker>,
    traces: Traces,
    /// The hash of the first token, if this replica brings it.
    first_token: Option<TokenHash>,
    /// The hash of a token that was drawn here because all others are lost.
    reset_token: Option<TokenHash>,
    data_dir: PathBuf,
}

impl Parts {
    /// Returns when one of them has failed by itself, with why.
    async fn failed(&self) -> anyhow::Error {
        let worker = async {
            match &self.worker {
                Some(worker) => worker.failed().await,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            error = self.replica.failed() => error.into(),
            error = worker => error.into(),
            error = crate::traces::tell(&self.replica, &self.traces) => error.into(),
            error = first_token::close(&self.replica, self.first_token) => error,
            outcome = reset_admin::carry_out(&self.replica, &self.data_dir, self.reset_token) => {
                match outcome {
                    Ok(never) => match never {},
                    Err(error) => error,
                }
            }
        }
    }
}

async fn start(
    config: Config,
    certificates: Certificates,
    (clients, peers): (TcpListener, TcpListener),
    store: Store,
    resumed: Option<Resumed>,
) -> anyhow::Result<(Parts, Option<Requester>)> {
    let first_token = first_token::hash(&config)?;
    let reset_token = reset_admin::waiting(&config.data_dir)?;
    let is_open = config.gateway.is_open && first_token.is_none();
    let (id, data_dir) = (config.id, config.data_dir);
    tracing::info!(replica = %id, data_dir = %data_dir.display(), version = stint_consensus::VERSION, "starting");
    let taking_part = stint_consensus::Config {
        id,
        cluster: config.cluster,
        founders: config.founders,
        peer_listener: peers.into(),
        wall_clock: stint_consensus::WallClock::default(),
        memory: crate::memory::of_this_process(config.memory_bytes),
        peer_tls: certificates.peers,
        timing: config.timing,
        keep: stint_consensus::Keep::default(),
    };
    let replica = match Replica::start(taking_part, store).await {
        Err(stint_consensus::Error::Storage(error)) => return Err(on_disk(id, error)),
        started => started?,
    };
    if is_open {
        tracing::warn!(
            "insecure_open: whoever reaches this replica may call it, unless the cluster is closed"
        );
    }
    if !is_open && first_token.is_none() {
        tracing::info!("callers need a token; this replica does not bring the first one");
    }
    let traces = config.traces.as_ref().map(Traces::start).transpose()?.unwrap_or_default();
    let dispatcher = Dispatcher::start(replica.clone());
    let workers = Some(dispatcher.service());
    let served =
        stint_gateway::Config { is_open, workers, traces: traces.clone(), ..config.gateway };
    let gateway = Gateway::start(clients, replica.clone(), served, certificates.clients)?;
    if resumed.is_some() {
        catch_up(&replica).await?;
    }
    let worker = config.worker.map(|worker| (dispatcher.link(), worker));
    let (worker, requester) = Resumed::start_worker(resumed, worker)?;
    Ok((Parts { replica, gateway, worker, traces, first_token, reset_token, data_dir }, requester))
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

/// Runs until something says stop, and then stops, unless it is told so a second time.
async fn until_stopped(
    parts: Parts,
    mut reasons: Reasons,
    upgrades: &Upgrades,
) -> anyhow::Result<End> {
    let asked = tokio::select! {
        why = reasons.next() => Ok(why),
        error = parts.failed() => Err(error),
        switch = upgrades.next(parts.worker.as_ref()) => {
            stop_for_upgrade(parts).await;
            return Ok(End::Upgrade(switch, reasons));
        }
    };
    let why = match asked {
        Ok(why) => why,
        Err(error) => {
            break_off(parts).await;
            let says_so = matches!(error.downcast_ref(), Some(stint_consensus::Error::Failed(_)));
            return Err(if says_so { error } else { error.context("this replica has failed") });
        }
    };
    supervisor::stopping();
    tracing::info!(why, "stopping; a second signal ends the process at once");
    tokio::select! {
        outcome = stop(parts) => outcome.map(End::Exit),
        signal = reasons.second_signal() => bail!("{signal} while stopping: ended at once"),
    }
}

/// What a failed replica runs ends at once. Who has asked it for something is told that nobody knows what became
/// of that.
async fn break_off(parts: Parts) {
    let Parts { gateway, worker, .. } = parts;
    drop(worker);
    if timeout(LAST_ANSWERS, gateway.shutdown()).await.is_err() {
        tracing::warn!("some requests have no answer");
    }
}

/// The worker first, while it can still say goodbye through the log; then the gateway; then the log.
async fn stop(parts: Parts) -> anyhow::Result<Exit> {
    let Parts { replica, gateway, worker, traces, .. } = parts;
    gateway.leave();
    if let Some(worker) = worker {
        worker.shutdown().await;
    }
    gateway.shutdown().await;
    replica.shutdown().await?;
    tokio::task::spawn_blocking(move || traces.shutdown()).await?;
    tracing::info!("stopped");
    Ok(Exit::Done)
}

/// Stops like [`stop`], but within fixed times, because the lease of the runs is not renewed meanwhile.
async fn stop_for_upgrade(parts: Parts) {
    let Parts { replica, gateway, worker, traces, .. } = parts;
    gateway.leave();
    drop(worker);
    if timeout(UPGRADE_GATEWAY_MAX, gateway.shutdown()).await.is_err() {
        tracing::warn!("upgrade: closing connections with unfinished requests");
    }
    match timeout(UPGRADE_REPLICA_MAX, replica.shutdown()).await {
        Ok(Ok(())) => {}
        Ok(Err(error)) => tracing::warn!(%error, "upgrade: the replica did not stop cleanly"),
        Err(_) => tracing::warn!("upgrade: the replica did not stop in time"),
    }
    timeout(UPGRADE_TRACES_MAX, tokio::task::spawn_blocking(move || traces.shutdown())).await.ok();
}

/// A directory is prepared once, by `stint init`. It is never made here: a replica whose disk was
/// lost or not mounted would forget what it has promised to the others.
fn is_prepared(config: &Config, args: &Serve) -> anyhow::Result<()> {
    ownership::may_write(&config.data_dir)?;
    if init::owner(&config.data_dir)?.is_some() {
        return Ok(());
    }
    let (id, dir) = (config.id, config.data_dir.display());
    let (how, of) = if config.founders.is_empty() {
        ("cluster join", "a cluster that runs, have it join once with")
    } else {
        ("init", "a NEW cluster, prepare it once with")
    };
    bail!(
        "{dir}: there is no data of replica {id}. If replica {id} has run before, its disk is lost \
         or not mounted: bring it back; it must not be prepared anew under its old id, because it \
         would not know what it has promised to the other replicas. If this is a NEW replica of \
         {of}: stint {how} --config {}",
        args.layered.config.display()
    )
}

/// What is wrong with the disk of a replica that does not start, and of damage what to do.
fn on_disk(replica: WorkerId, error: stint_storage::Error) -> anyhow::Error {
    if error.is_damage() {
        return anyhow::anyhow!("{}", stint_consensus::damage_in_words(&error, replica));
    }
    error.into()
}

fn bind(key: &str, address: SocketAddr) -> anyhow::Result<TcpListener> {
    TcpListener::bind(address).with_context(|| format!("{key}: cannot listen on {address}"))
}
