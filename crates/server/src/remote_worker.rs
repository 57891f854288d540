//! `stint worker run`: a remote worker, which stores no cluster data. It joins once, then runs until it is
//! stopped or revoked.

use std::sync::Arc;

use anyhow::{Context as _, bail};
use stint_program::runtime;
use stint_program::shutdown::StopRequests;
use stint_program::usage::Usage;
use stint_worker::Error::Stopped;
use stint_worker::Worker;
use stint_worker_api::Error::{Forgotten, Refused, Revoked};
use stint_worker_api::Update;

use crate::config::{self, Layers, LogFormat, RemoteWorker};
use crate::daemon::logging::{self, AlreadyLogged};
use crate::daemon::reload::{ProcessKind, Reload};
use crate::daemon::stop::let_jobs_finish;
use crate::daemon::{certificates, supervisor};
use crate::limits::{UPGRADE_CONNECT_TIMEOUT, WORKER_SHUTDOWN_TIMEOUT, WORKER_THREADS};
use crate::setup::invitation::parse_invitation;
use crate::upgrade::{
    self, ImmutableSettings, InheritedState, NextStep, Requester, UpgradeListener,
};

mod authority;
mod data_dir;
mod enroll;
mod health;
pub mod join;
mod readdress;
mod routing;
mod secret;

use data_dir::{DataDir, SavedState, Stage};
use enroll::Enrollment;
use health::HealthServer;
pub use readdress::readdress;

/// An invitation that is not in the configuration.
pub enum GivenInvitation {
    /// The invitation's text.
    Text(String),
    /// The invitation is on standard input.
    Stdin,
}

/// Runs a remote worker until it is stopped, optionally also by the end of standard input.
pub fn run(
    layers: &Layers,
    given: Option<GivenInvitation>,
    stops_with_stdin: bool,
) -> anyhow::Result<()> {
    let config = RemoteWorker::load(layers)?;
    logging::start(&config.log, &Arc::default())?;
    match start(layers, &config, given, stops_with_stdin) {
        // With JSON logging, the fatal error must be JSON too.
        Err(error) if config.log.format == LogFormat::Json => {
            tracing::error!(error = format!("{error:#}"), "worker exiting after an error");
            Err(error.context(AlreadyLogged))
        }
        outcome => outcome,
    }
}

/// Confirms to a running worker that this program can take over from it.
pub fn check_upgrade(layers: &Layers) -> anyhow::Result<()> {
    let config = RemoteWorker::load(layers)?;
    logging::filter(&config.log)?;
    check(&config)?;
    runtime::block_on(check_connection(&config))??;
    upgrade::check_isolation(&config.worker)?;
    upgrade::accept(&ImmutableSettings::of_remote_worker(&config))
}

/// Runs the checks that precede connecting. Returns a note if the worker still needs an invitation.
pub fn check(config: &RemoteWorker) -> anyhow::Result<Option<String>> {
    config.tls.as_ref().map(stint_dispatch::Tls::load).transpose()?;
    let enrollment = Enrollment { config, given: None };
    let dir = &config.worker.data_dir;
    Ok(match SavedState::read(dir)?.filter(|saved| saved.stage == Stage::Joined) {
        Some(saved) => enrollment.resume(saved).map(|_| None)?,
        None if secret::configured(config, None)?.is_some() => None,
        None if enrollment.invitation()?.is_some() => None,
        None => Some(format!(
            "{}: the worker has not joined; it needs an invitation from: stint worker invite",
            dir.display()
        )),
    })
}

/// Checks that the cluster accepts a connection from this version with this configuration.
async fn check_connection(config: &RemoteWorker) -> anyhow::Result<()> {
    let dir = &config.worker.data_dir;
    let saved = SavedState::read(dir)?;
    let saved = saved.with_context(|| format!("{}: no worker has joined here", dir.display()))?;
    let mut link =
        stint_dispatch::connect(routing::route(config, &saved.addresses), saved.identity);
    match tokio::time::timeout(UPGRADE_CONNECT_TIMEOUT, link.updates.recv()).await {
        Ok(Some(Update::Stopped(error))) => bail!("the cluster rejected this worker: {error}"),
        Ok(Some(_)) => Ok(()),
        Ok(None) | Err(_) => bail!("no replica answered within {UPGRADE_CONNECT_TIMEOUT:?}"),
    }
}

fn start(
    layers: &Layers,
    config: &RemoteWorker,
    given: Option<GivenInvitation>,
    stops_with_stdin: bool,
) -> anyhow::Result<()> {
    let inherited = InheritedState::inherit()?;
    for note in config::misspelled_variables() {
        tracing::warn!("{note}");
    }
    config.tls.as_ref().map(stint_dispatch::Tls::load).transpose()?;
    let given = match given {
        Some(GivenInvitation::Text(text)) => Some(text),
        // After an upgrade, the previous program has already consumed standard input.
        Some(GivenInvitation::Stdin) if inherited.is_none() => {
            Some(stint_text::read_from(std::io::stdin()).context("standard input")?)
        }
        Some(GivenInvitation::Stdin) | None => None,
    };
    let given = given.map(|text| parse_invitation("the invitation", &text)).transpose()?;
    let dir = DataDir::open(&config.worker.data_dir)?;
    config::private::register(&config.worker.private, "process");
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(WORKER_THREADS)
        .enable_all()
        .build()
        .context("cannot start the async runtime")?;
    let enrollment = Enrollment { config, given };
    let outcome = runtime.block_on(async {
        let stop_requests = StopRequests::listen(stops_with_stdin)?;
        let health = HealthServer::bind(config.health_address)?;
        tokio::select! {
            never = health.serve() => match never {},
            outcome = Box::pin(join_and_run(layers, &enrollment, &dir, &health, stop_requests, inherited)) => outcome,
            never = supervisor::keep_alive() => match never {},
        }
    });
    runtime.shutdown_timeout(WORKER_SHUTDOWN_TIMEOUT);
    outcome?.finish()
}

/// Joins and runs the worker, and joins again whenever the cluster has forgotten it.
async fn join_and_run(
    layers: &Layers,
    enrollment: &Enrollment<'_>,
    dir: &DataDir,
    health: &HealthServer,
    mut stop_requests: StopRequests,
    mut inherited: Option<InheritedState>,
) -> anyhow::Result<NextStep> {
    let (config, restart_only) = (enrollment.config, config::restart_only_values(layers)?);
    let mut is_forgotten = false;
    loop {
        let sighups = certificates::listen_for_sighup()?;
        stint_worker::unblock_signals()?;
        let mut saved = tokio::select! {
            saved = Box::pin(enrollment.enroll(dir, is_forgotten)) => saved?,
            why = stop_requests.next() => {
                tracing::info!(why, "stopped before joining");
                return Ok(NextStep::Exit);
            }
        };
        let data_dir = config.worker.data_dir.clone();
        tracing::info!(worker = %saved.identity.worker, data_dir = %data_dir.display(), version = stint_consensus::VERSION, "starting");
        let mut route = routing::route(config, &saved.addresses);
        route.has_ticket = !saved.ticket.is_empty();
        let page_url = routing::page_url(&route);
        // Keep reloaded settings after rejoining.
        let latest =
            RemoteWorker::load(layers).map_or_else(|_| config.worker.clone(), |new| new.worker);
        let mut latest = stint_worker::Config { data_dir, ..latest };
        latest.page_url.get_or_insert_with(|| page_url.clone());
        let link = stint_dispatch::connect(route.clone(), saved.identity.clone());
        let cluster = Arc::clone(&link.cluster);
        let (worker, requester) =
            InheritedState::start_worker(inherited.take(), Some((link, latest)))?;
        let worker = worker.expect("start_worker returns a worker if configured");
        let upgrades = UpgradeListener::listen(ImmutableSettings::of_remote_worker(config));
        health.report_on(&worker);
        supervisor::ready();
        let (process, reloader) = (ProcessKind::RemoteWorker { page_url }, Some(worker.reloader()));
        let reload = Reload {
            layers: layers.clone(),
            restart_only: restart_only.clone(),
            worker: reloader,
            process,
        };
        let stop_reason = tokio::select! {
            why = stop_requests.next() => Ok(why),
            error = worker.failed() => Err(error),
            switch = upgrades.next(None, Some(&worker)) => return Ok(NextStep::Upgrade(switch, stop_requests)),
            never = Requester::answer(requester) => match never {},
            never = reload.run(sighups) => match never {},
            never = Box::pin(authority::refresh(config, &route)) => match never {},
            never = Box::pin(secret::follow_authority(config, worker.readiness())) => match never {},
            never = routing::save_new_addresses(&cluster, dir, &mut saved) => match never {},
        };
        match stop_reason {
            Ok(why) => return stop(worker, why, stop_requests).await.map(|()| NextStep::Exit),
            Err(Stopped(Forgotten)) => is_forgotten = true,
            Err(Stopped(Revoked)) => {
                dir.save(&SavedState { stage: Stage::Revoked, ..saved })?;
                bail!(Usage(Revoked.to_string()));
            }
            Err(Stopped(Refused(why))) => {
                bail!(Usage(format!("the cluster rejected this worker: {why}")))
            }
            Err(error) => return Err(error).context("the worker failed"),
        }
    }
}

async fn stop(worker: Worker, why: &str, mut stop_requests: StopRequests) -> anyhow::Result<()> {
    let_jobs_finish(Some(&worker), why, &mut stop_requests).await?;
    tokio::select! {
        () = worker.shutdown() => tracing::info!("stopped"),
        signal = stop_requests.second_signal() => bail!("{signal} while stopping: exiting immediately"),
    }
    Ok(())
}
