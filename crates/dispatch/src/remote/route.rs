//! How a remote worker addresses and connects to replicas.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use hyper_util::rt::TokioIo;
use stint_credentials::cause;
use stint_proto::work::v1::work_client::WorkClient;
use stint_tls::{Carrier, Files, Network, Outgoing};
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio::time::timeout;
use tonic::Status;
use tonic::transport::{Channel, Endpoint};

use crate::limits::CONNECT_TIMEOUT;

pub(super) type Client = WorkClient<Channel>;

/// A remote worker's connection settings.
#[derive(Debug, Clone, Default)]
pub struct Route {
    /// The client addresses of some replicas, as `host:port`. The others are discovered through them.
    pub addresses: Vec<String>,
    /// The part of `addresses` that was discovered earlier, and that the current members replace.
    pub discovered: Vec<String>,
    /// A filter for discovered addresses; `None` allows all.
    pub may_learn: Option<fn(&str) -> bool>,
    /// The TLS settings; `None` means plaintext.
    pub tls: Option<Tls>,
    /// The authorities that the connected replica has last announced, in PEM.
    pub authorities: watch::Sender<Option<String>>,
    /// Whether the worker has a ticket, with which it can also join a restored cluster.
    pub has_ticket: bool,
    /// A simulated network, or `None` for TCP.
    pub network: Option<Arc<dyn Network>>,
}

/// The TLS files. They are read for every connection, so renewed certificates take effect.
#[derive(Debug, Clone, Default)]
pub struct Tls {
    /// The CA that signs the replicas' certificates; `None` uses the system's CAs.
    pub ca: Option<PathBuf>,
    /// The worker's client certificate, if the cluster requires one.
    pub certificate: Option<Files>,
}

impl Tls {
    /// Reads the files.
    pub fn load(&self) -> Result<Outgoing, stint_tls::Error> {
        Outgoing::to_replicas(self.ca.as_deref(), self.certificate.as_ref())
    }
}

impl Route {
    pub(super) async fn open(&self, address: &str) -> Result<Client, Status> {
        // The connector handles TLS, so the scheme is always `http`.
        let endpoint = Endpoint::from_shared(format!("http://{address}"))
            .map_err(|_| Status::failed_precondition("invalid address: use host:port"))?;
        let (route, address) = (self.clone(), address.to_owned());
        let connector = tower::service_fn(move |_| route.clone().dial(address.clone()));
        let channel = endpoint.connect_with_connector(connector).await;
        channel.map(Client::new).map_err(|error| Status::unavailable(cause(&error)))
    }

    async fn dial(self, address: String) -> io::Result<TokioIo<Box<dyn Carrier>>> {
        if let Some(network) = self.network {
            return Ok(TokioIo::new(timeout(CONNECT_TIMEOUT, network.connect(&address)).await??));
        }
        let stream = timeout(CONNECT_TIMEOUT, TcpStream::connect(&address)).await??;
        stream.set_nodelay(true)?;
        let Some(tls) = self.tls else { return Ok(TokioIo::new(Box::new(stream))) };
        let outgoing = tokio::task::spawn_blocking(move || tls.load()).await?;
        let outgoing = outgoing.map_err(|error| io::Error::other(error.to_string()))?;
        let host = address.rsplit_once(':').map_or(address.as_str(), |(host, _)| host);
        Ok(TokioIo::new(Box::new(outgoing.connect(stream, host.trim_matches(['[', ']'])).await?)))
    }
}
