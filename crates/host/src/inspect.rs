//! `stint config`: validates or prints the configuration of a replica or remote worker.

use stint_console::args::{Config as Command, Layered};
use stint_console::exit::Exit;
use stint_console::print;
use stint_server::config::{self, Config, Layers, RemoteWorker};
use stint_server::setup::init::{self, describe_replica};
use stint_server::{Certificates, ClientSecrets, log_filter, remote_worker};

pub(crate) mod action;
mod addresses;

/// Runs `stint config`.
pub(crate) fn run(command: Command) -> anyhow::Result<Exit> {
    for note in config::misspelled_variables() {
        print::note(&note);
    }
    match command {
        Command::Check(layered) if crate::layers(&layered)?.is_remote_worker()? => {
            check_remote_worker(&layered)
        }
        Command::Check(layered) => check(&layered),
        Command::Show { layered, secrets } => {
            print::text(&config::show(&crate::layers(&layered)?, secrets)?)?;
            Ok(Exit::Done)
        }
    }
}

/// Runs the checks that `serve` makes at startup, and notes if the data directory is not initialized.
fn check(layered: &Layered) -> anyhow::Result<Exit> {
    let layers = crate::layers(layered)?;
    let config = Config::load(&layers)?;
    let is_forming = config.peers.is_some() && init::stored_identity(&config.data_dir)?.is_none();
    if let Some(peers) = &config.peers {
        peers.read_admin_token()?;
        if let Some(Err(error)) = peers.recovery_key_file.as_deref().map(config::recovery_key::read)
        {
            print::note(&format!("warning: cluster.recovery_key_file: {error:#}"));
        }
    }
    if !is_forming {
        Certificates::load(&config)?;
    }
    log_filter(&config.log)?;
    check_actions(&layers)?;
    ClientSecrets::load(&config)?;
    let file = layered.config.display();
    if is_forming {
        print::text(&format!("{file}: a new replica can start with this configuration\n"))?;
        return Ok(Exit::Done);
    }
    for address in config::overridden_addresses(&layers, &config.member)? {
        print::note(&format!(
            "{file}: {address} in [[cluster.members]] has no effect, because advertise_client and \
             advertise_peer take precedence"
        ));
    }
    let dir = config.data_dir.display();
    match init::stored_identity(&config.data_dir)? {
        None if config.initial_members.is_empty() => print::note(&format!(
            "{dir}: not initialized; to add a NEW replica to a running cluster: stint cluster \
             join --config {file} --invitation-file FILE"
        )),
        None => print::note(&format!(
            "{dir}: not initialized; for a NEW replica of a NEW cluster: stint init --config \
             {file}"
        )),
        Some(owner) if owner != config.identity() => anyhow::bail!(
            "{dir}: the directory belongs to {}, but the configuration is for {}",
            describe_replica(owner),
            describe_replica(config.identity())
        ),
        Some(_) if config.peers.is_some() => {}
        Some(_) => addresses::check(&config, &layered.config)?,
    }
    print::text(&format!("{file}: replica {} can start with this configuration\n", config.id))?;
    Ok(Exit::Done)
}

/// Runs the checks that `worker run` makes at startup.
fn check_remote_worker(layered: &Layered) -> anyhow::Result<Exit> {
    let layers = crate::layers(layered)?;
    let config = RemoteWorker::load(&layers)?;
    log_filter(&config.log)?;
    check_actions(&layers)?;
    if let Some(note) = remote_worker::check(&config)? {
        print::note(&note);
    }
    print::text(&format!(
        "{}: a worker can start with this configuration\n",
        layered.config.display()
    ))?;
    Ok(Exit::Done)
}

/// Checks that every action can run on this host. During a reload this only warns, like the running process,
/// so that one missing program does not block new certificates and all other actions.
fn check_actions(layers: &Layers) -> anyhow::Result<()> {
    let report = config::preflight(layers)?;
    // systemd sets `MAINPID` for `ExecReload=`, so this also detects reloads by the unit files of earlier
    // releases.
    if std::env::var_os("MAINPID").is_none() {
        return fail_if_missing(report);
    }
    for problem in report.warnings.iter().chain(&report.missing) {
        print::note(&format!("warning: {problem}"));
    }
    Ok(())
}

/// Fails if an action cannot run on this host, listing everything that is missing.
pub(crate) fn preflight(layers: &Layers) -> anyhow::Result<()> {
    fail_if_missing(config::preflight(layers)?)
}

fn fail_if_missing(report: config::PreflightReport) -> anyhow::Result<()> {
    let config::PreflightReport { mut missing, warnings, .. } = report;
    for warning in warnings {
        print::note(&format!("warning: {warning}"));
    }
    let Some(last) = missing.pop() else { return Ok(()) };
    for error in missing {
        print::note(&format!("stint: {error}"));
    }
    Err(last.into())
}
