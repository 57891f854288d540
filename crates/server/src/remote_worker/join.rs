//! `stint worker join`: makes this host a worker without starting it, and writes its configuration.

use std::fs;
use std::path::Path;

use anyhow::{Context as _, bail};
use stint_console::args::Output;
use stint_console::args::setup::{JoinWorker, WORKER_CONFIG};
use stint_console::exit::Exit;
use stint_console::print;
use stint_console::runtime::block_on;
use stint_console::usage::Usage;
use stint_dispatch::Identity;
use stint_gateway::Invitation;
use stint_tls::SharedSecret;

use super::data_dir::{DataDir, SavedState, Stage};
use super::enroll::{Enrollment, invitation_id, join_by_secret};
use crate::config::{GeneratedConfig, Layers, RemoteWorker};
use crate::limits::SETUP_TIMEOUT;
use crate::setup::{self, host, ownership};

/// Runs `stint worker join`.
pub fn run(args: &JoinWorker, output: Output) -> anyhow::Result<Exit> {
    let generated = generate(args)?;
    let config = match &generated {
        Some(generated) => generated.remote_worker()?,
        None => RemoteWorker::load(&Layers::new(&args.config, &[])?)?,
    };
    host::check_writable("--data-dir", &config.worker.data_dir.join("worker.lock"))?;
    let saved = if let Some(file) = &args.secret_file {
        // Root reads the secret here, so the worker's user needs no access to it.
        let secret = SharedSecret::read(file).context("--secret-file")?;
        ownership::as_owner(&config.worker.data_dir, || join_with_secret(&config, &secret))?
    } else {
        let invitation = setup::join::read_invitation(&args.invitation)?;
        if let Some(authority) = invitation.authority {
            block_on(setup::enroll::discover(&invitation, authority))??;
        }
        ownership::as_owner(&config.worker.data_dir, || join(&config, invitation, args.keep_id))?
    };
    if let Some(generated) = generated {
        host::create_parent(&args.config)?;
        generated.write()?;
    }
    let (worker, cluster) = (saved.identity.worker, print::hex(saved.identity.cluster));
    let start = start_command(&args.config, &config.worker.data_dir);
    print::note(&format!("worker {worker} joined cluster {cluster}; start it with: {start}"));
    if output == Output::Json {
        let worker = worker.to_string();
        print::json(
            &serde_json::json!({"clusterID": cluster, "workerID": worker, "startCommand": start}),
        )?;
    }
    Ok(Exit::Done)
}

/// Returns the configuration to write, or `None` if the file already exists.
fn generate(args: &JoinWorker) -> anyhow::Result<Option<GeneratedConfig>> {
    let mut generated = GeneratedConfig::new(&args.config);
    if let Some(dir) = &args.data_dir {
        let dir = std::path::absolute(dir)?;
        generated.put("machine", "data_dir", dir.to_str().context("--data-dir is not UTF-8")?);
    }
    generated.apply(&args.set);
    if !args.config.exists() {
        host::check_writable("--config", &args.config)?;
        return Ok(Some(generated));
    }
    if (args.data_dir.is_some() || !args.set.is_empty()) && !generated.is_written() {
        bail!(Usage(format!(
            "{} exists, so --data-dir and --set cannot be written to it; nothing was changed. Edit \
             the file and omit them",
            args.config.display()
        )));
    }
    Ok(None)
}

fn join(
    config: &RemoteWorker,
    invitation: Invitation,
    keeps_id: bool,
) -> anyhow::Result<SavedState> {
    let path = &config.worker.data_dir;
    let previous = SavedState::read(path)?;
    let is_new = previous.is_none();
    if let Some(saved) = previous.filter(|saved| saved.stage == Stage::Joined) {
        if saved.invited_by == invitation_id(&invitation) {
            return Ok(saved);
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
                print::hex(saved.identity.cluster)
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

fn join_with_secret(config: &RemoteWorker, secret: &SharedSecret) -> anyhow::Result<SavedState> {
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
) -> anyhow::Result<SavedState> {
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
) -> anyhow::Result<anyhow::Result<SavedState>> {
    let enrollment = Enrollment { config, given: Some(invitation) };
    within_timeout(Box::pin(enrollment.enroll(dir, false)))
}

fn within_timeout<T>(joining: impl Future<Output = T>) -> anyhow::Result<T> {
    let joining = async { tokio::time::timeout(SETUP_TIMEOUT, joining).await };
    block_on(joining)?.with_context(|| {
        format!(
            "no replica admitted this worker within {SETUP_TIMEOUT:?}; check that the cluster is \
             running, and run the same command again"
        )
    })
}

/// Returns the command that starts this worker. It names the data directory, whose default depends on the user.
fn start_command(config: &Path, data_dir: &Path) -> String {
    let unit = data_dir.strip_prefix("/var/lib").ok().and_then(Path::to_str);
    if let Some(unit) =
        unit.filter(|unit| config == Path::new(WORKER_CONFIG) && host::has_unit(unit))
    {
        return format!("systemctl enable --now {unit}");
    }
    let [file, dir] = [config, data_dir].map(|path| print::shell_word(&path.to_string_lossy()));
    let command = format!("stint worker run --config {file} --data-dir {dir}");
    ownership::command_as_owner(data_dir, &command)
}
