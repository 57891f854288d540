//! Builds clients with the command line's defaults.

use std::io::{self, IsTerminal as _};
use std::path::Path;
use std::time::Duration;

use stint_client::{Builder, Client};
pub use stint_program::cluster::is_loopback;

/// How often the command line polls for something that it is waiting for.
pub const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Default time to keep trying replicas: long enough for an election, short enough for a user who forgot to
/// start the cluster.
pub const DEFAULT_TIMEOUT: Duration = Duration::from_secs(15);

/// Default time that a script keeps retrying refused connections, enough to outlast a replica restart.
/// Interactive calls fail immediately.
const REFUSED_RETRY_MAX: Duration = Duration::from_secs(3);

/// Builds a client for the replicas at `addresses`, using TLS if `ca` is given.
pub fn client(
    addresses: &[String],
    ca: Option<&Path>,
    token: Option<&str>,
    timeout: Option<Duration>,
) -> Result<Client, stint_client::Error> {
    client_builder(addresses, ca, token, timeout).build()
}

/// Returns the builder of [`client`].
pub fn client_builder(
    addresses: &[String],
    ca: Option<&Path>,
    token: Option<&str>,
    timeout: Option<Duration>,
) -> Builder {
    let mut builder =
        Client::builder().endpoints(addresses).deadline(timeout.unwrap_or(DEFAULT_TIMEOUT));
    // The default addresses may belong to two clusters: a local replica's and one from `stint dev`.
    builder = builder.prefer_leader(addresses != crate::args::DEFAULT_ADDRESSES);
    if timeout.is_none() {
        let has_terminal = io::stderr().is_terminal();
        builder = builder.absence(if has_terminal { Duration::ZERO } else { REFUSED_RETRY_MAX });
    }
    if let Some(ca) = ca {
        builder = builder.ca_certificate(ca);
    }
    match token {
        Some(token) => builder.token(token),
        None => builder,
    }
}
