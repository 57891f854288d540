//! The worker's settings for outgoing requests: allowed destinations, signing keys and trusted CAs.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::OnceLock;

use stint_outbound::{Origin, Outbound};
use stint_tls::Outgoing;
use tokio::net::lookup_host;

use crate::limits::PROXIED_LOOKUP_TIMEOUT;

mod target;

pub use target::Allowed;

/// The webhook settings of a worker.
#[derive(Debug, Default)]
pub struct Webhooks {
    /// The internal destinations that webhooks may reach.
    pub allow: Vec<Allowed>,
    /// The signing keys, by the names that jobs use.
    pub secrets: BTreeMap<String, Secret>,
    /// A PEM file with CA certificates to trust in addition to the system's.
    pub ca: Option<PathBuf>,
    pub(crate) outbound: Outbound,
    /// The TLS connector, created on first use.
    connector: OnceLock<Result<Outgoing, String>>,
}

/// A signing key. `Debug` does not show it.
#[derive(Clone, PartialEq, Eq, derive_more::Debug)]
#[debug("Secret")]
pub struct Secret(Vec<u8>);

impl Secret {
    /// Wraps the bytes of a key.
    pub fn new(bytes: Vec<u8>) -> Self {
        Self(bytes)
    }

    pub(crate) fn bytes(&self) -> &[u8] {
        &self.0
    }
}

impl Webhooks {
    /// Creates the settings.
    pub fn new(
        allow: Vec<Allowed>,
        secrets: BTreeMap<String, Secret>,
        ca: Option<PathBuf>,
    ) -> Self {
        Self { allow, secrets, ca, ..Self::default() }
    }

    /// Sets the proxy.
    #[must_use]
    pub fn through(self, outbound: &Outbound) -> Self {
        Self { outbound: outbound.clone(), ..self }
    }

    pub(crate) fn connector(&self) -> Result<Outgoing, String> {
        let load = || Outgoing::load(self.ca.as_deref()).map_err(|error| error.to_string());
        self.connector.get_or_init(load).clone()
    }
}

/// Resolves a host, and returns its allowed addresses. Fails if there are none.
pub(crate) async fn reachable(
    host: &str,
    port: u16,
    allow: &[Allowed],
) -> Result<Vec<SocketAddr>, String> {
    let resolved = lookup_host((host, port)).await;
    let resolved = resolved.map_err(|error| format!("{host}: {error}"))?;
    let is_allowed = |address: &SocketAddr| target::may_reach(allow, host, *address);
    let (reachable, internal): (Vec<_>, Vec<_>) = resolved.partition(is_allowed);
    match internal.first() {
        _ if !reachable.is_empty() => Ok(reachable),
        Some(address) => Err(refusal(host, *address)),
        None => Err(format!("{host} has no address")),
    }
}

/// Checks a host that a proxy will resolve. All its addresses must be allowed, because the proxy may choose any.
///
/// A network with a proxy often has no DNS for public names, but any name that only the proxy resolves may be internal.
pub(crate) async fn check_proxied(to: &Origin, allow: &[Allowed]) -> Result<(), String> {
    let Origin { host, port, .. } = to;
    let is_named = allow.contains(&Allowed::Host(host.clone(), *port));
    if is_named || Allowed::EVERYTHING.iter().all(|network| allow.contains(network)) {
        return Ok(());
    }
    match tokio::time::timeout(PROXIED_LOOKUP_TIMEOUT, lookup_host((host.as_str(), *port))).await {
        Ok(Ok(mut addresses)) => addresses
            .find(|address| !target::may_reach(allow, host, *address))
            .map_or(Ok(()), |address| Err(refusal(host, address))),
        _ if allow.contains(&Allowed::Unresolved) && target::is_public_name(host) => Ok(()),
        _ => Err(format!(
            "this worker cannot resolve {host} to check its address; to reach it through the proxy, add \
             \"{host}:{port}\" to `allow` in the worker's [webhook] section"
        )),
    }
}

fn refusal(host: &str, address: SocketAddr) -> String {
    format!(
        "{host} resolves to the internal address {}; to use it for webhooks or mail, add it to \
         `allow` in the worker's [webhook] section",
        address.ip()
    )
}
