//! `stint worker join`: makes this host a worker without starting it, and writes its configuration.

use std::path::Path;

use anyhow::{Context as _, bail};
use stint_console::args::Output;
use stint_console::args::setup::{JoinWorker, WORKER_CONFIG};
use stint_console::exit::Exit;
use stint_console::print;
use stint_console::runtime::block_on;
use stint_console::usage::Usage;
use stint_server::config::{GeneratedConfig, Layers, RemoteWorker};
use stint_server::remote_worker::join;
use stint_server::setup::ownership;
use stint_tls::SharedSecret;

use super::host;

/// Runs `stint worker join`.
pub(crate) fn run(args: &JoinWorker, output: Output) -> anyhow::Result<Exit> {
    let generated = generate(args)?;
    let config = match &generated {
        Some(generated) => generated.remote_worker()?,
        None => RemoteWorker::load(&Layers::new(&args.config, &[])?)?,
    };
    host::check_writable("--data-dir", &config.worker.data_dir.join("worker.lock"))?;
    let identity = if let Some(file) = &args.secret_file {
        // Root reads the secret here, so the worker's user needs no access to it.
        let secret = SharedSecret::read(file).context("--secret-file")?;
        ownership::as_owner(&config.worker.data_dir, || join::with_secret(&config, &secret))?
    } else {
        let invitation = super::join::read_invitation(&args.invitation)?;
        if let Some(authority) = invitation.authority {
            block_on(super::enroll::discover(&invitation, authority))??;
        }
        ownership::as_owner(&config.worker.data_dir, || {
            join::with_invitation(&config, invitation, args.keep_id)
        })?
    };
    if let Some(generated) = generated {
        host::create_parent(&args.config)?;
        generated.write()?;
    }
    let (worker, cluster) = (identity.worker, hex::encode(identity.cluster));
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
    host::command_as_owner(data_dir, &command)
}
