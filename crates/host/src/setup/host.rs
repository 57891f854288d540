//! The steps that `cluster create` and `cluster join` share: checking this host, generating its configuration,
//! and keeping track of an unfinished setup.
//!
//! The configuration is written last, so `stint serve` cannot start a replica that is half set up. Until
//! then, a progress file next to it holds the generated IDs and secrets, so that an interrupted setup can
//! resume.

use std::collections::BTreeSet;
use std::fs;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener, ToSocketAddrs as _};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, bail};
use nix::unistd::User;
use serde::{Deserialize, Serialize};
use stint_console::args::Output;
use stint_console::args::setup::Host;
use stint_console::exit::Exit;
use stint_console::print;
use stint_console::usage::Usage;
use stint_server::config::{Config, GeneratedConfig, Layers};
use stint_server::setup::init::{self, describe_replica};
use stint_server::setup::invitation::generate_identity;
use stint_server::setup::ownership;
use stint_tls::{Applicant, CA_FILE, Fingerprint};

const DATA_DIR: &str = "/var/lib/stint";
const CLIENT_PORT: u16 = 7400;
const PEER_PORT: u16 = 7500;

/// The contents of the progress file.
#[derive(Serialize, Deserialize)]
pub(super) struct SetupProgress {
    pub(super) replica: String,
    pub(super) cluster: String,
    /// The advertised client and peer address, once the data directory or the cluster may have recorded them.
    pub(super) addresses: Option<(String, String)>,
    /// The first admin token, for `create`.
    pub(super) token: Option<String>,
    /// The joining replica's private key, for `join`.
    pub(super) applicant: Option<Applicant>,
    /// The certificate for that key, and the CA certificates that verify other replicas.
    pub(super) certificates: Option<(String, String)>,
}

impl SetupProgress {
    /// Continues an interrupted setup, or generates a replica ID for a new one.
    pub(super) fn resume_or_start(host: &Host, cluster: [u8; 16]) -> anyhow::Result<Self> {
        let file = progress_file(host);
        match fs::read(&file) {
            Ok(bytes) => serde_json::from_slice(&bytes).ok().with_context(|| {
                format!("{}: the file is damaged; remove it to start again", file.display())
            }),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Self {
                replica: generate_identity(cluster)?.worker.to_string(),
                cluster: hex::encode(cluster),
                addresses: None,
                token: None,
                applicant: None,
                certificates: None,
            }),
            Err(error) => Err(error).with_context(|| format!("cannot read {}", file.display())),
        }
    }

    /// Saves the progress, so that later attempts must use the same IDs and addresses.
    pub(super) fn save(&mut self, host: &Host, config: &Config) -> anyhow::Result<()> {
        self.addresses = Some(addresses(config));
        let bytes = serde_json::to_vec(self)?;
        Ok(stint_tls::replace_file(&progress_file(host), &bytes, 0o600)?)
    }
}

/// Returns the configuration if this host is already set up and `--if-needed` was given, and `None` if setup can
/// proceed. Fails if a configuration exists in any other case, or if none can be written.
pub(super) fn existing_setup(host: &Host) -> anyhow::Result<Option<Config>> {
    let file = host.config.display();
    if !host.config.exists() {
        return check_writable("--config", &host.config).map(|()| None);
    }
    let config = Config::load(&Layers::new(&host.config, &[])?)?;
    let (id, cluster, dir) = (config.id, hex::encode(config.cluster), config.data_dir.display());
    if init::stored_identity(&config.data_dir)?.is_none() {
        config.check_no_peers("run `stint serve`")?;
        bail!(Usage(format!(
            "{file} already configures replica {id} of cluster {cluster}, but {dir} has no data; \
             nothing was changed. Mount its disk, or remove the file to set up a NEW replica"
        )));
    }
    if !host.if_needed {
        bail!(Usage(format!(
            "this host is already set up: {dir} holds replica {id} of cluster {cluster}; nothing \
             was changed. Start it with: {}",
            start_command(&host.config, &config.data_dir)
        )));
    }
    Ok(Some(config))
}

/// Returns the fields that `create` and `join` print with `--output json`.
pub(super) fn summary(host: &Host, config: &Config, is_changed: bool) -> serde_json::Value {
    let authorities = stint_text::read(&config.data_dir.join(CA_FILE)).unwrap_or_default();
    serde_json::json!({
        "changed": is_changed,
        "clusterID": hex::encode(config.cluster),
        "replicaID": config.id.to_string(),
        "clientAddress": config.member.client_address,
        "peerAddress": config.member.peer_address,
        "fingerprint": Fingerprint::of_first(&authorities).map(|it| it.to_string()),
        "startCommand": start_command(&host.config, &config.data_dir),
    })
}

/// Prints the outcome of a setup that has made no invitations.
pub(super) fn report(
    host: &Host,
    config: &Config,
    is_changed: bool,
    output: Output,
) -> anyhow::Result<Exit> {
    if !is_changed {
        print::note(&format!("replica {} is already set up", config.id));
    }
    if output == Output::Json {
        print::json(&summary(host, config, is_changed))?;
    }
    Ok(Exit::Done)
}

/// Generates the configuration of a replica that others reach at `advertised`. The caller applies `--set`.
pub(super) fn generate(
    host: &Host,
    progress: &SetupProgress,
    advertised: &str,
) -> anyhow::Result<GeneratedConfig> {
    let name = advertised.trim_matches(['[', ']']);
    let ip = resolve(host, name)?;
    let listen = match ip {
        Some(ip) if ip.is_loopback() => ip,
        Some(IpAddr::V6(_)) => Ipv6Addr::UNSPECIFIED.into(),
        Some(IpAddr::V4(_)) | None => Ipv4Addr::UNSPECIFIED.into(),
    };
    let name = if name.contains(':') { format!("[{name}]") } else { name.to_owned() };
    let data_dir = std::path::absolute(host.data_dir.as_deref().unwrap_or(Path::new(DATA_DIR)))?;
    let mut new = GeneratedConfig::new(&host.config);
    new.put("cluster", "id", &*progress.cluster);
    new.put("replica", "id", &*progress.replica);
    new.put("replica", "data_dir", data_dir.to_str().context("--data-dir is not UTF-8")?);
    let ports = [
        ("client", host.client_port.unwrap_or(CLIENT_PORT)),
        ("peer", host.peer_port.unwrap_or(PEER_PORT)),
    ];
    for (side, port) in ports {
        new.put("replica", &format!("{side}_address"), SocketAddr::new(listen, port).to_string());
        new.put("replica", &format!("advertise_{side}"), format!("{name}:{port}"));
    }
    new.put("tls", "managed", true);
    Ok(new)
}

/// Validates the advertised host, and returns its address if it resolves yet.
fn resolve(host: &Host, name: &str) -> Result<Option<IpAddr>, Usage> {
    if name.contains(':') && name.parse::<Ipv6Addr>().is_err() {
        return Err(Usage(format!(
            "--advertise {name}: expected a name or IP address without a port; set the ports with \
             --client-port and --peer-port"
        )));
    }
    let found = (name, 0).to_socket_addrs().into_iter().flatten().map(|at| at.ip());
    let ip = found.min_by_key(|ip| (ip.is_loopback(), ip.is_ipv6()));
    if ip.is_some_and(|ip| ip.is_unspecified() || (ip.is_loopback() && !host.allow_loopback)) {
        return Err(Usage(format!(
            "the advertised host {name} is a loopback or wildcard address here, which other hosts \
             cannot reach; nothing was changed. Pass --advertise with this host's IP address on the \
             network, or --allow-loopback for a cluster that stays on this host"
        )));
    }
    Ok(ip)
}

/// Checks the data directory, and listens on the client and the peer port.
pub(super) fn check(
    host: &Host,
    config: &Config,
    progress: &SetupProgress,
) -> anyhow::Result<[TcpListener; 2]> {
    let (dir, progress_file) = (config.data_dir.display(), progress_file(host));
    config.check_no_peers("write the configuration, and run `stint serve`")?;
    if config.tls.managed.is_none() {
        bail!(Usage("tls.managed cannot be turned off with --set".to_owned()));
    }
    check_writable("--data-dir", &config.data_dir.join("LOCK"))?;
    match (init::stored_identity(&config.data_dir)?, &progress.addresses) {
        (None, _) => {}
        (Some(owner), Some(saved_addresses)) if owner == config.identity() => {
            if *saved_addresses != addresses(config) {
                bail!(Usage(format!(
                    "an interrupted setup used the addresses {} and {}; use them again, or start \
                     over by removing {} and the contents of {dir}",
                    saved_addresses.0,
                    saved_addresses.1,
                    progress_file.display()
                )));
            }
        }
        (Some(owner), _) => bail!(Usage(format!(
            "{dir} already holds {}; nothing was changed. Pass another \
             --data-dir, or empty this one if that replica is no longer needed",
            describe_replica(owner)
        ))),
    }
    let listen = |address: SocketAddr, flag: &str| {
        TcpListener::bind(address).map_err(|error| {
            Usage(format!(
                "cannot listen on {address}: {error}; nothing was changed. Stop the program that \
                 uses the port, or choose another with {flag}"
            ))
        })
    };
    Ok([
        listen(config.client_address, "--client-port")?,
        listen(config.peer_address, "--peer-port")?,
    ])
}

/// Creates the directories for the configuration and the data.
pub(super) fn create_dirs(host: &Host, config: &Config) -> anyhow::Result<()> {
    create_parent(&host.config)?;
    ownership::as_owner(&config.data_dir, || create_parent(&config.data_dir.join("LOCK")))
}

/// Writes the configuration, which completes the setup.
pub(super) fn finish(host: &Host, generated: &GeneratedConfig) -> anyhow::Result<()> {
    generated.write()?;
    let file = progress_file(host);
    fs::remove_file(&file).with_context(|| format!("cannot remove {}", file.display()))
}

/// Returns the command that starts this replica.
pub(super) fn start_command(config: &Path, data_dir: &Path) -> String {
    if config == Path::new("/etc/stint/stint.toml") && has_unit("stint") {
        return "systemctl enable --now stint".to_owned();
    }
    let file = print::shell_word(&config.to_string_lossy());
    command_as_owner(data_dir, &format!("stint serve --config {file}"))
}

/// Returns `command` as the caller must type it so that it runs as the owner of `dir`.
pub(super) fn command_as_owner(dir: &Path, command: &str) -> String {
    let Some(metadata) = ownership::foreign_metadata(dir) else { return command.to_owned() };
    let (uid, gid) = (metadata.uid(), metadata.gid());
    match User::from_uid(uid.into()).ok().flatten() {
        Some(user) => format!("runuser -u {} -- {command}", print::shell_word(&user.name)),
        None => format!("setpriv --reuid {uid} --regid {gid} --clear-groups {command}"),
    }
}

pub(crate) fn host_and_port(address: &str) -> (&str, &str) {
    address.rsplit_once(':').unwrap_or((address, ""))
}

/// Returns whether a systemd service is installed, by a package or by hand.
pub(crate) fn has_unit(name: &str) -> bool {
    let file = format!("systemd/system/{name}.service");
    ["/usr/lib", "/etc"].iter().any(|dir| Path::new(dir).join(&file).exists())
}

/// Returns whether an option is set that only applies to a generated configuration.
pub(super) fn has_generation_options(host: &Host) -> bool {
    host.advertise.is_some()
        || host.data_dir.is_some()
        || host.client_port.or(host.peer_port).is_some()
        || host.allow_loopback
        || host.if_needed
}

pub(super) fn progress_file(host: &Host) -> PathBuf {
    host.config.with_added_extension("setup")
}

/// Returns this host's IPv4 address, if it has exactly one apart from loopback.
pub(super) fn detect_address() -> Result<String, Usage> {
    let found = local_addresses(&fs::read_to_string("/proc/net/fib_trie").unwrap_or_default());
    let found: Vec<_> = found.iter().map(ToString::to_string).collect();
    let problem = match found.as_slice() {
        [only] => return Ok(only.clone()),
        [] => "this host has no IPv4 address apart from loopback".to_owned(),
        several => format!("this host has several addresses ({})", several.join(", ")),
    };
    Err(Usage(format!(
        "{problem}; pass --advertise with the name or address that the other hosts use"
    )))
}

/// Parses the kernel's routing trie, in which the line after a local address says `/32 host LOCAL`.
fn local_addresses(trie: &str) -> BTreeSet<Ipv4Addr> {
    let local =
        trie.lines().zip(trie.lines().skip(1)).filter(|(_, next)| next.contains("/32 host LOCAL"));
    let all =
        local.filter_map(|(line, _)| line.split_whitespace().last()?.parse::<Ipv4Addr>().ok());
    all.filter(|ip| !ip.is_loopback() && !ip.is_link_local()).collect()
}

fn addresses(config: &Config) -> (String, String) {
    (config.member.client_address.clone(), config.member.peer_address.clone())
}

/// Checks that this process can create `file`, and any missing directories above it.
pub(crate) fn check_writable(flag: &str, file: &Path) -> anyhow::Result<()> {
    let file = std::path::absolute(file)?;
    let dir = file.ancestors().skip(1).find(|dir| dir.exists()).unwrap_or(Path::new("/"));
    let problem = match rustix::fs::access(dir, rustix::fs::Access::WRITE_OK) {
        Ok(()) if dir.is_dir() => return Ok(()),
        Ok(()) => "it is not a directory".to_owned(),
        Err(error) => error.to_string(),
    };
    bail!(Usage(format!(
        "cannot write to {}: {problem}; nothing was changed. Run the command as root, or choose another \
         path with {flag}",
        dir.display()
    )))
}

/// Creates the missing directories above `file`.
pub(crate) fn create_parent(file: &Path) -> anyhow::Result<()> {
    let dir = file.parent().unwrap_or(Path::new(""));
    fs::create_dir_all(dir).with_context(|| format!("cannot create {}", dir.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_reachable_local_addresses_are_found() {
        let trie = "Local:\n  +-- 0.0.0.0/0 3 0 5\n     |-- 10.0.0.0\n        /24 link UNICAST\n     \
            |-- 10.0.0.7\n        /32 host LOCAL\n     |-- 10.0.0.255\n        /32 link BROADCAST\n     \
            |-- 127.0.0.1\n        /32 host LOCAL\n";
        assert_eq!(local_addresses(trie), BTreeSet::from([Ipv4Addr::new(10, 0, 0, 7)]));
    }
}
