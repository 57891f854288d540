//! The table of configuration keys, except those of actions, and their defaults.

use std::time::Duration;

use stint_consensus::Timing;
use toml::Value;

use super::check::DEFAULT_LOG_FILTER;
use super::remote_worker::default_data_dir;

/// A configuration key. Its path has the form `table.key`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Key {
    pub(super) path: &'static str,
    /// Whether a variable or `--set` gives an unquoted string instead of a TOML value, so that an ID of only
    /// digits is not parsed as a number.
    takes_string: bool,
}

/// Returns whether an environment variable or `--set` gives this key as a plain string instead of a TOML
/// value.
pub(super) fn takes_string(path: &str) -> bool {
    path.starts_with("worker.labels.")
        || KEYS.iter().any(|key| key.path == path && key.takes_string)
}

const fn text(path: &'static str) -> Key {
    Key { path, takes_string: true }
}

const fn toml(path: &'static str) -> Key {
    Key { path, takes_string: false }
}

/// All keys, in display order.
pub(super) const KEYS: &[Key] = &[
    text("replica.id"),
    text("replica.data_dir"),
    text("replica.client_address"),
    text("replica.peer_address"),
    text("replica.advertise_client"),
    text("replica.advertise_peer"),
    toml("replica.insecure_plain_text"),
    toml("replica.insecure_open"),
    toml("replica.allowed_origins"),
    text("replica.public_url"),
    text("replica.memory"),
    text("machine.id"),
    text("machine.data_dir"),
    toml("machine.addresses"),
    text("machine.invitation_file"),
    text("machine.secret_file"),
    toml("machine.ephemeral"),
    text("machine.health_address"),
    toml("machine.insecure_plain_text"),
    text("tls.ca"),
    text("tls.certificate"),
    text("tls.key"),
    toml("tls.managed"),
    toml("tls.names"),
    text("tls.certificate_lifetime"),
    text("tls.client_certificate"),
    text("tls.client_key"),
    text("tls.client_ca"),
    text("tls.workers_ca"),
    text("tls.peer_certificate"),
    text("tls.peer_key"),
    text("tls.peer_ca"),
    toml("cluster.peers"),
    toml("cluster.standbys"),
    text("cluster.secret_file"),
    text("cluster.admin_token_file"),
    text("cluster.restore_from"),
    text("cluster.recovery_key_file"),
    text("cluster.id"),
    text("cluster.admin_token_hash"),
    toml("cluster.members"),
    text("cluster.worker_secret_file"),
    text("cluster.metrics_token_file"),
    toml("cluster.hold_level"),
    toml("limits.requests_per_second"),
    toml("limits.requests_at_once"),
    toml("limits.connections_per_address"),
    text("raft.heartbeat"),
    text("raft.election_min"),
    text("raft.election_max"),
    text("raft.request_timeout"),
    text("raft.snapshot_bytes_per_second"),
    toml("worker.enabled"),
    toml("worker.labels"),
    text("worker.lease_ttl"),
    toml("worker.runs_max"),
    toml("worker.cores"),
    toml("worker.capacity"),
    toml("worker.require_fencing"),
    toml("worker.require_isolation"),
    text("worker.finish_limit"),
    text("worker.drain_limit"),
    text("worker.actions_file"),
    toml("worker.declared_actions"),
    text("worker.default_user"),
    toml("worker.pass_environment"),
    toml("worker.notifiers"),
    text("worker.page_url"),
    text("worker.secrets_dir"),
    text("worker.results_dir"),
    toml("worker.containers"),
    text("outbound.proxy"),
    toml("outbound.no_proxy"),
    toml("webhook.allow"),
    text("webhook.ca"),
    toml("webhook.secret_files"),
    text("log.format"),
    text("log.level"),
    text("traces.endpoint"),
    text("traces.ca"),
    toml("traces.share"),
    text("oidc.issuer"),
    text("oidc.client_id"),
    text("oidc.client_secret_file"),
    text("oidc.url"),
    text("oidc.ca"),
    toml("oidc.scopes"),
    text("oidc.user_claim"),
    text("oidc.groups_claim"),
    text("oidc.profile"),
    toml("oidc.trusted_audiences"),
    toml("oidc.trust_email"),
    toml("oidc.skip_user_info"),
    text("oidc.token_lifetime"),
    toml("oidc.groups"),
];

/// Returns the default values for a replica.
pub(super) fn defaults() -> Vec<(&'static str, Value)> {
    let timing = Timing::default();
    let gateway = stint_gateway::Config::default();
    let worker = stint_worker::Config::new(std::path::PathBuf::new());
    let runs_max = i64::try_from(worker.runs_max).unwrap_or(i64::MAX);
    vec![
        ("replica.insecure_plain_text", Value::from(false)),
        ("replica.insecure_open", Value::from(false)),
        ("replica.allowed_origins", Value::Array(Vec::new())),
        ("limits.requests_per_second", i64::from(gateway.requests_per_second.get()).into()),
        ("limits.requests_at_once", i64::from(gateway.requests_at_once.get()).into()),
        ("limits.connections_per_address", i64::from(gateway.connections_per_address.get()).into()),
        ("raft.heartbeat", length(timing.heartbeat)),
        ("raft.election_min", length(timing.election_min)),
        ("raft.election_max", length(timing.election_max)),
        ("raft.request_timeout", length(timing.request)),
        ("raft.snapshot_bytes_per_second", size(timing.snapshot_bytes_per_second)),
        ("worker.enabled", true.into()),
        ("worker.lease_ttl", length(worker.ttl)),
        ("worker.runs_max", runs_max.into()),
        ("worker.require_isolation", worker.requires_isolation.into()),
        ("worker.finish_limit", length(worker.finish_limit)),
        ("worker.drain_limit", length(worker.drain_limit)),
        ("worker.declared_actions", false.into()),
        ("log.format", "text".into()),
        ("log.level", DEFAULT_LOG_FILTER.into()),
    ]
}

/// Returns the default values for a remote worker.
pub(super) fn remote_worker_defaults() -> Vec<(&'static str, Value)> {
    let mut all = defaults();
    all.retain(|(key, _)| key.starts_with("worker.") || key.starts_with("log."));
    all.push(("machine.data_dir", default_data_dir().display().to_string().into()));
    all.push(("machine.ephemeral", false.into()));
    all.push(("machine.insecure_plain_text", false.into()));
    all
}

/// Formats a size as a configuration value.
fn size(bytes: u64) -> Value {
    Value::from(format!("{}MiB", bytes >> 20))
}

/// Formats a duration as a configuration value.
fn length(length: Duration) -> Value {
    Value::from(stint_core::Span::from(length).in_seconds())
}
