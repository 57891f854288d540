//! Configuration of a replica or remote worker: a TOML file, overridden by environment variables and the
//! command line, and fully validated before anything starts.
//!
//! Errors give the file, line and column and say what is expected. Nothing is silently ignored. `file.rs`
//! defines the file format, and [`Config`] is the validated result.

mod actions;
mod actions_file;
mod check;
mod file;
#[cfg(test)]
mod fuzz;
mod generated;
mod keys;
mod layers;
mod levels;
mod new_addresses;
mod oidc;
mod outbound;
mod peers;
mod preflight;
pub mod private;
pub mod recovery_key;
mod remote_worker;
mod restart_only;
mod show;
mod source;
mod text;
mod tls;
mod traces;
mod webhook;

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use stint_consensus::{Member, Timing};
use stint_core::{TokenHash, WorkerId};
use stint_program::usage::Usage;
use stint_storage::Identity;
use stint_worker::Action;

pub(crate) use file::LogFormat;
pub use generated::GeneratedConfig;
pub use layers::{Layers, misspelled_variables, variables};
pub use new_addresses::{overridden_addresses, with_new_addresses};
pub use peers::PeersConfig;
pub use preflight::{PreflightReport, preflight};
pub(crate) use remote_worker::PINNED_CA_FILE;
pub use remote_worker::RemoteWorker;
pub(crate) use restart_only::restart_only_values;
pub(crate) use stint_program::usage::ConfigError as Error;
pub(crate) use text::AdminTokenHash;
pub use tls::Tls;

use show::Redaction;
use source::ConfigText;

/// The validated configuration of a replica.
#[derive(Debug)]
pub struct Config {
    /// The replica's ID, which is also the ID of its worker.
    pub id: WorkerId,
    /// The cluster ID.
    pub cluster: [u8; 16],
    /// The directory of the replica's log, state and output.
    pub data_dir: PathBuf,
    /// The listen address for clients.
    pub client_address: SocketAddr,
    /// The memory limit, if one is configured.
    pub(crate) memory_bytes: Option<u64>,
    /// Client limits and authentication settings.
    pub(crate) gateway: stint_gateway::Config,
    /// The hash of the first admin token, which turns on authentication.
    pub(crate) admin_token_hash: Option<TokenHash>,
    /// The listen address for other replicas.
    pub peer_address: SocketAddr,
    /// The certificates and their authorities.
    pub tls: Tls,
    /// The cluster's initial members. Empty if this replica joins an existing cluster.
    pub initial_members: BTreeMap<WorkerId, Member>,
    /// Set with `cluster.peers`. The IDs and addresses are then placeholders until the replica has data.
    pub peers: Option<PeersConfig>,
    /// This replica's advertised addresses.
    pub member: Member,
    /// Raft timeouts.
    pub(crate) timing: Timing,
    /// Whether the cluster must stay at its feature level.
    pub(crate) holds_level: bool,
    /// `None` if the replica runs no jobs.
    pub worker: Option<stint_worker::Config>,
    /// The paths that the jobs of any worker on this host must not reach.
    pub private: stint_worker::PrivatePaths,
    /// The file with the secret that admits remote workers.
    pub(crate) worker_secret_file: Option<PathBuf>,
    /// The file with a token that can only read `/metrics`.
    pub(crate) metrics_token_file: Option<PathBuf>,
    /// Logging settings.
    pub log: Log,
    /// `None` if tracing is off.
    pub(crate) traces: Option<stint_trace::Config>,
}

/// Logging settings.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Log {
    pub(crate) format: LogFormat,
    /// A filter such as `info` or `info,stint_consensus=debug`.
    pub(crate) level: String,
}

impl Config {
    /// Reads and validates all layers.
    pub fn load(layers: &Layers) -> Result<Self, Error> {
        check::config(layers.read()?.source())
    }

    /// Loads a file without any overrides.
    pub fn of_file(path: &Path) -> Result<Self, Error> {
        Self::load(&Layers::file(path))
    }

    /// Refuses a command that `cluster.peers` replaces, and says what to do `instead`.
    pub fn check_no_peers(&self, instead: &str) -> Result<(), Usage> {
        let message = format!("this command does not apply with cluster.peers; {instead}");
        if self.peers.is_some() { Err(Usage(message)) } else { Ok(()) }
    }

    /// Returns the identity that the data directory must have.
    pub fn identity(&self) -> Identity {
        Identity { replica: self.id.get(), cluster: self.cluster }
    }
}

/// Reads only `cluster.peers` and its keys.
pub(crate) fn load_peers(layers: &Layers) -> Result<Option<PeersConfig>, Error> {
    peers::of_source(layers.read()?.source())
}

/// Renders the effective configuration as one file, with defaults and the source of each value. Secrets are
/// hidden unless `with_secrets` is set.
pub fn show(layers: &Layers, with_secrets: bool) -> Result<String, Error> {
    if layers.is_remote_worker()? {
        RemoteWorker::load(layers)?;
    } else {
        Config::load(layers)?;
    }
    render_redacted(layers, if with_secrets { Redaction::Disabled } else { Redaction::Secrets })
}

/// Like [`show()`], but redacted further for debug bundles.
pub(crate) fn render_for_bundle(layers: &Layers) -> Result<String, Error> {
    render_redacted(layers, Redaction::SecretsAndCommands)
}

fn render_redacted(layers: &Layers, redaction: Redaction) -> Result<String, Error> {
    let mut text = layers.read()?;
    text.add_defaults()?;
    text.remove_placeholders();
    show::text(text.source(), redaction)
}

/// Returns the actions of a configuration, even if its worker is disabled, or of a file that only has
/// actions.
pub fn all_actions(layers: &Layers) -> Result<BTreeMap<String, Action>, Error> {
    let text = layers.read()?;
    let source = text.source();
    if source.is_replica()? {
        check::config(source)?;
        let file::File { worker, webhook, actions, .. } = source.parse()?;
        let separate = actions_file::read(source, worker.actions_file.as_ref())?;
        return Ok(actions::all(source, separate.as_ref(), webhook, actions)?.0);
    }
    Ok(RemoteWorker::load(layers)?.worker.actions)
}

/// Reads a file of `[actions.NAME]` tables, as accepted by `stint dev`.
pub fn read_actions(path: &Path) -> Result<BTreeMap<String, Action>, Error> {
    let text = read(path)?;
    let source = ConfigText { file: path, text: &text, parts: &[] };
    let file::Actions { webhook, actions } = source.parse()?;
    Ok(actions::all(source, None, webhook, actions)?.0)
}

/// Reads a TOML file, normalizing its encoding and whitespace.
fn read(path: &Path) -> Result<String, Error> {
    let file = || path.to_owned();
    let unreadable = |reason| Error::Unreadable { file: file(), reason };
    let text = stint_text::read(path).map_err(|error| match error {
        stint_text::Error::Malformed { line, column, reason } => {
            Error::Invalid { file: file(), line, column, message: reason }
        }
        stint_text::Error::Unreadable(error) => unreadable(error.to_string()),
        stint_text::Error::TooLarge | stint_text::Error::Pem(_) => unreadable(error.to_string()),
    })?;
    Ok(stint_text::normalize_spaces(Cow::Owned(text)).into_owned())
}

#[cfg(test)]
mod tests;
