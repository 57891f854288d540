//! `stint cluster create`: sets up the first replica of a cluster that manages its own certificates.

mod from_backup;

use std::fmt::Write as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, bail};
use serde_json::{Value, json};
use stint_consensus::RecoveryKey;
use stint_console::args::Output;
use stint_console::args::setup::Create;
use stint_console::contexts::{self, NewContext};
use stint_console::exit::Exit;
use stint_console::print;
use stint_console::runtime::block_on;
use stint_console::usage::Usage;
use stint_core::{Span, limits};
use stint_credentials::{Invitation, Secret};
use stint_server::config::{Config, GeneratedConfig, recovery_key};
use stint_server::setup::bootstrap::{
    BootstrapOptions, JoinCredentials, bootstrap, generate_secret,
};
use stint_server::setup::{init, ownership};
use stint_storage::Store;
use stint_tls::{CA_FILE, Fingerprint, KEYRING_FILE, replace_file};

use super::host::{self, SetupProgress};
use super::restore::report_lost_secrets;
use from_backup::BackupSource;

/// Runs `stint cluster create`.
pub(crate) fn run(args: &Create, output: Output) -> anyhow::Result<Exit> {
    let host = &args.host;
    if let Some(config) = host::existing_setup(host)? {
        return host::report(host, &config, false, output);
    }
    let cluster = *generate_secret()?.hash().0.first_chunk().expect("a hash has 32 bytes");
    let mut progress = SetupProgress::resume_or_start(host, cluster)?;
    check_options(args, &progress)?;
    let (generated, config) = configure(args, &progress)?;
    let [_clients, peers] = host::check(host, &config, &progress)?;
    block_on(async {
        stint_dispatch::probe(&config.member.client_address).await.map_err(Usage)?;
        stint_dispatch::probe(&config.member.peer_address).await.map_err(Usage)
    })??;
    let source =
        args.from_backup.as_deref().map(|file| BackupSource::open(file, args)).transpose()?;
    let token =
        progress.token.as_deref().and_then(Secret::parse).map_or_else(generate_secret, Ok)?;
    progress.token = Some(token.reveal());

    host::create_dirs(host, &config)?;
    progress.save(host, &config)?;
    let keeps_key = source.as_ref().is_some_and(BackupSource::keeps_recovery_key);
    let key_file = (!keeps_key).then(|| recovery_key_file(args, &config));
    let recovery_key = key_file.as_deref().map(save_recovery_key).transpose()?;
    let credentials = ownership::as_owner(&config.data_dir, || {
        let store = prepare(&config, source.as_ref())?;
        let options = BootstrapOptions {
            token,
            recovery_key,
            is_restored: source.is_some(),
            replicas: args.replicas,
            workers: args.workers,
            expires_in: args.expires_in,
        };
        bootstrap(&config, store, peers, &options)
    })?;
    let mut steps = save_credentials(args, &config, &credentials, token, source.as_ref())?;
    if let Some(file) = &key_file {
        write!(
            steps,
            "\nMove this key off the cluster's hosts. Backups need it to restore secrets and the certificate \
             authority:\n  {}\n",
            file.display()
        )?;
    }
    register_credentials(args, &config);
    match output {
        Output::Table => print::text(&steps)?,
        Output::Json => {
            print::json(&summary(args, &config, &credentials, key_file.as_deref(), &steps))?;
        }
    }
    host::finish(host, &generated)?;
    Ok(Exit::Done)
}

/// Hides the token, the recovery key and the invitations from the jobs on this host.
fn register_credentials(args: &Create, config: &Config) {
    let invitations = args.invitations_dir.iter().flat_map(|dir| {
        let replicas = (2..=args.replicas).map(|number| format!("replica-{number}"));
        replicas.chain(["worker".to_owned()]).map(|name| dir.join(name))
    });
    let mut paths = config.private.clone();
    paths.own = invitations
        .chain([token_file(args), recovery_key_file(args, config)])
        .flat_map(std::path::absolute)
        .collect();
    stint_server::config::private::register(&paths, "setup");
}

fn check_options(args: &Create, progress: &SetupProgress) -> anyhow::Result<()> {
    if args.expires_in < Duration::from_secs(1)
        || Span::from(args.expires_in) > limits::INVITATION_MAX
    {
        bail!(Usage("--expires-in must be between 1s and 168h".to_owned()));
    }
    if progress.applicant.is_some() {
        bail!(Usage(format!(
            "an interrupted `stint cluster join` left {}; run that command again, or remove the file",
            host::progress_file(&args.host).display()
        )));
    }
    let ca = args.invitations_dir.as_ref().map(|dir| ("--invitations-dir", dir.join(CA_FILE)));
    for (flag, file) in ca.into_iter().chain([("--admin-token-file", token_file(args))]) {
        host::check_writable(flag, &file)?;
        if file.exists() && progress.token.is_none() {
            bail!(Usage(format!(
                "{} exists, probably from another cluster; nothing was changed. Remove it, or choose \
                 another path with {flag}",
                file.display()
            )));
        }
    }
    Ok(())
}

/// Generates the configuration of a cluster whose only initial member is this replica.
fn configure(args: &Create, progress: &SetupProgress) -> anyhow::Result<(GeneratedConfig, Config)> {
    let advertised = args.host.advertise.clone().map_or_else(host::detect_address, Ok)?;
    let mut generated = host::generate(&args.host, progress, &advertised)?;
    generated.apply(&args.host.set);
    let Config { id, member, .. } = generated.replica()?;
    let entry = [
        ("id", id.to_string()),
        ("client_address", member.client_address),
        ("peer_address", member.peer_address),
    ];
    let entry: toml::Table =
        entry.into_iter().map(|(key, text)| (key.to_owned(), text.into())).collect();
    generated.put("cluster", "members", vec![toml::Value::Table(entry)]);
    let config = generated.replica()?;
    Ok((generated, config))
}

/// Opens the data directory. Restores the backup and saves the keyring, unless an earlier attempt did.
fn prepare(config: &Config, source: Option<&BackupSource>) -> anyhow::Result<Store> {
    let mut new = init::new_cluster(config);
    new.backup = source.map(|source| &source.file);
    new.recovery_key = source.and_then(|source| source.key.as_ref());
    let is_first_attempt = init::stored_identity(new.dir)?.is_none();
    if is_first_attempt
        && let Some(info) = new.create().context("cannot create the data directory")?
        && new.recovery_key.is_none()
    {
        report_lost_secrets(&info);
    }
    let previous = source.and_then(|source| source.authority.as_ref());
    // Keep an existing keyring, because an earlier attempt may have printed invitations with its fingerprint.
    if is_first_attempt || previous.is_some() || !new.dir.join(KEYRING_FILE).exists() {
        new.save_authority(previous)?;
    }
    init::open_store(config)
}

/// Returns the result for `--output json`. Like the text, it has no invitations that were written to files.
fn summary(
    args: &Create,
    config: &Config,
    credentials: &JoinCredentials,
    key_file: Option<&Path>,
    steps: &str,
) -> Value {
    let mut fields = vec![
        ("adminTokenFile", json!(token_file(args).to_string_lossy())),
        ("recoveryKeyFile", json!(key_file.map(Path::to_string_lossy))),
        ("nextSteps", json!(steps)),
    ];
    if args.invitations_dir.is_none() {
        fields.push((
            "replicaInvitations",
            credentials.replicas.iter().map(Invitation::reveal).collect(),
        ));
        fields.push((
            "workerInvitation",
            json!(credentials.workers.as_ref().map(Invitation::reveal)),
        ));
    }
    let mut summary = host::summary(&args.host, config, true);
    if let Some(all) = summary.as_object_mut() {
        all.extend(fields.into_iter().map(|(name, value)| (name.to_owned(), value)));
    }
    summary
}

/// Saves the token and the invitations, and returns the next steps.
fn save_credentials(
    args: &Create,
    config: &Config,
    credentials: &JoinCredentials,
    token: Secret,
    source: Option<&BackupSource>,
) -> anyhow::Result<String> {
    let token_file = token_file(args);
    host::create_parent(&token_file)?;
    replace_file(&token_file, (token.reveal() + "\n").as_bytes(), 0o600)?;
    let (address, cluster) = (&config.member.client_address, hex::encode(config.cluster));
    let mut text = format!("Created cluster {cluster} with replica {} at {address}.\n", config.id);
    text.extend(source.map(BackupSource::summary));
    let start = host::start_command(&args.host.config, &config.data_dir);
    write!(text, "\nStart this replica:\n  {start}\n")?;
    if let Some(dir) = &args.invitations_dir {
        write_invitations(dir, credentials)?;
        write!(text, "\nThe invitations for the other hosts are in {}.\n", dir.display())?;
    } else {
        let valid = format!("within {} minutes", args.expires_in.as_secs().div_ceil(60));
        for (number, one) in (2..).zip(&credentials.replicas) {
            let invitation = print::shell_word(&one.reveal());
            write!(
                text,
                "\nThen, on replica {number}, {valid}:\n  stint cluster join {invitation}\n"
            )?;
        }
        if let Some(one) = &credentials.workers {
            let (hosts, invitation) =
                (print::counted(args.workers, "worker"), print::shell_word(&one.reveal()));
            write!(text, "\nOn up to {hosts}, {valid}:\n  stint worker join {invitation}\n")?;
        }
    }
    let path = |file: &Path| print::shell_word(&file.to_string_lossy());
    let address = print::shell_word(address);
    let options = save_context(args, config, credentials, token).unwrap_or_else(|| {
        let ca = path(&config.data_dir.join(CA_FILE));
        format!(" --address {address} --ca {ca} --token-file {}", path(&token_file))
    });
    write!(
        text,
        "\nWhen all replicas have joined, check the cluster:\n  stint{options} cluster status\n"
    )?;
    if let Some(fingerprint) = Fingerprint::of_first(&credentials.authorities) {
        write!(
            text,
            "\nUse it from another host, with the token in {}:\n  stint login {address} --fingerprint {fingerprint}\n",
            token_file.display()
        )?;
    }
    text.extend(source.map(|it| it.remaining_steps(config, credentials.known_workers, &options)));
    Ok(text)
}

/// Saves the cluster as a context, and returns the command line options that select it. Returns `None` for an
/// automated setup (`--invitations-dir`), or if the context cannot be saved.
fn save_context(
    args: &Create,
    config: &Config,
    credentials: &JoinCredentials,
    token: Secret,
) -> Option<String> {
    if args.invitations_dir.is_some() {
        return None;
    }
    let name = format!("cluster-{}", hex::encode(config.cluster).get(..8)?);
    let addresses = vec![config.member.client_address.clone()];
    let new = NewContext {
        addresses,
        authority: Some(&credentials.authorities),
        token: Some(token.reveal()),
    };
    let is_current = contexts::save(&name, new, false).ok()?;
    Some(if is_current { String::new() } else { format!(" --context {name}") })
}

fn write_invitations(dir: &Path, credentials: &JoinCredentials) -> anyhow::Result<()> {
    host::create_parent(&dir.join(CA_FILE))?;
    let replicas =
        (2..).zip(&credentials.replicas).map(|(number, one)| (format!("replica-{number}"), one));
    for (name, one) in
        replicas.chain(credentials.workers.iter().map(|one| ("worker".to_owned(), one)))
    {
        replace_file(&dir.join(name), (one.reveal() + "\n").as_bytes(), 0o644)?;
    }
    Ok(replace_file(&dir.join(CA_FILE), credentials.authorities.as_bytes(), 0o644)?)
}

fn token_file(args: &Create) -> PathBuf {
    args.admin_token_file.clone().unwrap_or_else(|| args.host.config.with_file_name("admin.token"))
}

/// Returns a path beside the token. It names the cluster, so that it is never the key of another cluster's backups.
fn recovery_key_file(args: &Create, config: &Config) -> PathBuf {
    token_file(args).with_file_name(format!("recovery-{:.8}.key", hex::encode(config.cluster)))
}

/// Writes a new recovery key, or reads the one that an interrupted attempt has written.
fn save_recovery_key(file: &Path) -> anyhow::Result<RecoveryKey> {
    if file.exists() {
        return recovery_key::read(file);
    }
    let key = RecoveryKey::generate()?;
    host::create_parent(file)?;
    replace_file(file, (key.reveal() + "\n").as_bytes(), 0o600)?;
    Ok(key)
}
