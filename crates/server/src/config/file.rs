//! The configuration file format. Unknown keys are rejected by name.

use std::collections::BTreeMap;
use std::num::NonZeroUsize;
use std::path::PathBuf;

use serde::Deserialize;
use stint_declare::{Cpus, Length, RawAction, Size};
use toml::Spanned;

use super::oidc::Oidc;
use super::text::{Address, AdminTokenHash, AllowedOrigin, ClusterId, ListenAddress, ReplicaId};

/// A replica's configuration file.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct File {
    pub(super) replica: Replica,
    pub(super) cluster: Cluster,
    #[serde(default = "no_tls")]
    pub(super) tls: Spanned<Tls>,
    #[serde(default)]
    pub(super) limits: Limits,
    #[serde(default)]
    pub(super) raft: Raft,
    #[serde(default)]
    pub(super) worker: Worker,
    #[serde(default)]
    pub(super) log: Log,
    #[serde(default)]
    pub(super) traces: Traces,
    pub(super) oidc: Option<Spanned<Oidc>>,
    #[serde(default)]
    pub(super) outbound: Outbound,
    #[serde(default)]
    pub(super) webhook: Webhook,
    #[serde(default)]
    pub(super) actions: BTreeMap<Spanned<String>, Spanned<RawAction>>,
}

/// A remote worker's configuration file.
#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct RemoteWorker {
    pub(super) machine: MachineTable,
    pub(super) tls: Option<Spanned<MachineTls>>,
    pub(super) worker: Worker,
    pub(super) log: Log,
    pub(super) outbound: Outbound,
    pub(super) webhook: Webhook,
    pub(super) actions: BTreeMap<Spanned<String>, Spanned<RawAction>>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct MachineTable {
    pub(super) id: Option<Spanned<String>>,
    pub(super) data_dir: Option<PathBuf>,
    pub(super) addresses: Vec<Address>,
    pub(super) invitation_file: Option<PathBuf>,
    pub(super) secret_file: Option<Spanned<PathBuf>>,
    pub(super) ephemeral: bool,
    pub(super) health_address: Option<ListenAddress>,
    pub(super) insecure_plain_text: bool,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct MachineTls {
    pub(super) ca: Option<PathBuf>,
    pub(super) certificate: Option<PathBuf>,
    pub(super) key: Option<PathBuf>,
}

/// A file that only defines actions.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Actions {
    #[serde(default)]
    pub(super) webhook: Webhook,
    #[serde(default)]
    pub(super) actions: BTreeMap<Spanned<String>, Spanned<RawAction>>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Replica {
    pub(super) id: Spanned<ReplicaId>,
    pub(super) data_dir: Spanned<PathBuf>,
    pub(super) client_address: Spanned<ListenAddress>,
    pub(super) peer_address: Spanned<ListenAddress>,
    pub(super) advertise_client: Option<Spanned<Address>>,
    pub(super) advertise_peer: Option<Spanned<Address>>,
    #[serde(default)]
    pub(super) insecure_plain_text: bool,
    pub(super) insecure_open: Option<Spanned<bool>>,
    pub(super) public_url: Option<Spanned<String>>,
    pub(super) allowed_origins: Option<Spanned<Vec<AllowedOrigin>>>,
    pub(super) memory: Option<Spanned<Size>>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Tls {
    pub(super) managed: bool,
    pub(super) names: Option<Spanned<Vec<String>>>,
    pub(super) certificate_lifetime: Option<Spanned<Length>>,
    pub(super) client_certificate: Option<PathBuf>,
    pub(super) client_key: Option<PathBuf>,
    pub(super) client_ca: Option<PathBuf>,
    pub(super) workers_ca: Option<PathBuf>,
    pub(super) peer_certificate: Option<PathBuf>,
    pub(super) peer_key: Option<PathBuf>,
    pub(super) peer_ca: Option<PathBuf>,
}

/// The default for a missing `[tls]` table.
fn no_tls() -> Spanned<Tls> {
    Spanned::new(0..0, Tls::default())
}

/// The default member list. A joining replica learns the members from the cluster.
fn no_members() -> Spanned<Vec<Member>> {
    Spanned::new(0..0, Vec::new())
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Cluster {
    pub(super) id: ClusterId,
    pub(super) admin_token_hash: Option<AdminTokenHash>,
    pub(super) peers: Option<Spanned<Vec<Spanned<String>>>>,
    pub(super) standbys: Option<Spanned<Vec<Spanned<String>>>>,
    pub(super) secret_file: Option<Spanned<PathBuf>>,
    pub(super) admin_token_file: Option<Spanned<PathBuf>>,
    pub(super) restore_from: Option<Spanned<PathBuf>>,
    pub(super) recovery_key_file: Option<Spanned<PathBuf>>,
    #[serde(default = "no_members")]
    pub(super) members: Spanned<Vec<Member>>,
    pub(super) worker_secret_file: Option<PathBuf>,
    pub(super) metrics_token_file: Option<PathBuf>,
    #[serde(default)]
    pub(super) hold_level: bool,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Member {
    pub(super) id: Spanned<ReplicaId>,
    pub(super) peer_address: Spanned<Address>,
    pub(super) client_address: Spanned<Address>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Limits {
    pub(super) requests_per_second: Option<Spanned<u32>>,
    pub(super) requests_at_once: Option<Spanned<u32>>,
    pub(super) connections_per_address: Option<Spanned<u32>>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Raft {
    pub(super) heartbeat: Option<Spanned<Length>>,
    pub(super) election_min: Option<Spanned<Length>>,
    pub(super) election_max: Option<Spanned<Length>>,
    pub(super) request_timeout: Option<Spanned<Length>>,
    pub(super) snapshot_bytes_per_second: Option<Spanned<Size>>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Worker {
    pub(super) enabled: Option<Spanned<bool>>,
    pub(super) labels: BTreeMap<Spanned<String>, String>,
    pub(super) lease_ttl: Option<Spanned<Length>>,
    pub(super) runs_max: Option<Spanned<u32>>,
    pub(super) cores: Option<NonZeroUsize>,
    pub(super) capacity: BTreeMap<Spanned<String>, Spanned<u64>>,
    pub(super) require_fencing: Option<bool>,
    pub(super) require_isolation: Option<bool>,
    pub(super) finish_limit: Option<Length>,
    pub(super) drain_limit: Option<Spanned<Length>>,
    pub(super) actions_file: Option<Spanned<PathBuf>>,
    pub(super) declared_actions: Option<DeclaredActions>,
    pub(super) pass_environment: Option<Spanned<Vec<String>>>,
    pub(super) default_user: Option<Spanned<String>>,
    pub(super) notifiers: Option<bool>,
    pub(super) page_url: Option<Spanned<String>>,
    pub(super) secrets_dir: Option<Spanned<PathBuf>>,
    pub(super) results_dir: Option<PathBuf>,
    pub(super) containers: Option<Spanned<Containers>>,
}

/// The container engine, and the resources that containers may use.
#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Containers {
    pub(super) socket: Option<PathBuf>,
    pub(super) volumes: Vec<String>,
    pub(super) networks: Vec<String>,
    pub(super) keep_images: Option<Length>,
    pub(super) host_credentials: bool,
    pub(super) team_images: BTreeMap<String, Vec<String>>,
    pub(super) cpus_max: Option<Cpus>,
    pub(super) shm_size_max: Option<Size>,
    pub(super) gpus: Vec<String>,
    pub(super) selinux: bool,
    pub(super) require_fencing: Option<bool>,
}

/// Which declared actions may run on this worker: all, none, the backup, or those that match a rule.
#[derive(Debug, Deserialize)]
#[serde(
    untagged,
    expecting = "\"backup\", true, false, or a table with users, directories or both"
)]
pub(super) enum DeclaredActions {
    AllOrNone(bool),
    Named(DeclaredKind),
    Some(DeclaredRule),
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum DeclaredKind {
    Backup,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct DeclaredRule {
    pub(super) users: Option<Vec<String>>,
    pub(super) directories: Option<Vec<PathBuf>>,
}

/// The proxy for requests that leave the cluster.
#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Outbound {
    pub(super) proxy: Option<Spanned<String>>,
    pub(super) no_proxy: Vec<Spanned<String>>,
}

/// Settings of the built-in `webhook` action.
#[derive(Debug, Default, PartialEq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Webhook {
    pub(super) allow: Vec<Spanned<String>>,
    pub(super) ca: Option<Spanned<PathBuf>>,
    /// Secret files, by the name that jobs use for them.
    pub(super) secret_files: BTreeMap<Spanned<String>, Spanned<PathBuf>>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Log {
    pub(super) format: LogFormat,
    pub(super) level: Option<Spanned<String>>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Traces {
    pub(super) endpoint: Option<Spanned<String>>,
    pub(super) ca: Option<Spanned<PathBuf>>,
    pub(super) share: Option<Spanned<f64>>,
}

/// The format of log lines.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum LogFormat {
    /// Human-readable text.
    #[default]
    Text,
    /// One JSON object per line.
    Json,
}
