//! The cluster and the settings of a drill.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use stint_client::Client;

use crate::limits::ATTEMPT_TIMEOUT;

/// The cluster under test.
pub struct Target {
    /// A client for all of `addresses`.
    pub client: Client,
    /// The addresses of replicas or proxies. The drill dials no others.
    pub addresses: Vec<String>,
    /// The CA certificate.
    pub ca: Option<PathBuf>,
    /// An admin token, unless the cluster is open.
    pub token: Option<String>,
}

/// The settings of a drill.
#[derive(Debug)]
pub struct Options {
    /// The longest time for which the load runs.
    pub length: Duration,
    /// The run time of a long canary.
    pub job_time: Duration,
    /// The time to wait for canaries, before and after the load.
    pub settle: Duration,
    /// The longest outage with which the drill passes.
    pub max_outage: Duration,
    /// The highest percentage of errors among first attempts with which the drill passes.
    pub max_errors: f64,
    /// Whether the caller causes and announces the faults. The drill then prints no progress of its own.
    pub announces_faults: bool,
    /// The workers that may run canaries.
    pub selector: Option<String>,
    /// Whether the canaries' action has `concurrency`.
    pub shares_processes: bool,
    /// The local address for the canaries' reports.
    pub listen: Option<SocketAddr>,
    /// The host and port at which canaries reach that address.
    pub advertise: Option<(String, u16)>,
    /// The receiver of progress messages.
    pub note: fn(&str),
}

impl Target {
    /// Returns a client with its own connection to one address.
    pub(crate) fn client_of(&self, address: &str) -> Result<Client, stint_client::Error> {
        let mut builder = Client::builder().endpoints([address]).deadline(ATTEMPT_TIMEOUT);
        if let Some(ca) = &self.ca {
            builder = builder.ca_certificate(ca);
        }
        if let Some(token) = &self.token {
            builder = builder.token(token);
        }
        builder.build()
    }
}
