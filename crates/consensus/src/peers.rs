//! Lazily created connections to the other replicas.

pub(crate) mod build;
mod compat;
pub(crate) mod condition;
pub(crate) mod failures;
pub(crate) mod inbound;
pub(crate) mod table;
pub(crate) mod warning;

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use hyper_util::rt::TokioIo;
use parking_lot::Mutex;
use stint_proto::peer::v1::peer_client::PeerClient;
use stint_tls::{Network, Socket, Stream};
use tokio::net::TcpStream;
use tonic::transport::{Channel, Endpoint};

use crate::limits::{CONNECT_TIMEOUT, MESSAGE_BYTES_MAX, PING_INTERVAL};
use crate::peers::failures::FailureLog;
use crate::snapshot::incoming::Incoming;
use crate::snapshot::outgoing::Outgoing;
use crate::snapshot::retention::RetainedLogs;

pub(crate) type Client = PeerClient<Channel>;

/// A class of traffic with its own connection, so that bulk transfers cannot delay heartbeats.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Lane {
    /// Heartbeats, votes and leadership transfers.
    Control,
    /// Log replication.
    Append,
    /// Snapshots and missing output.
    Bulk,
    /// Proposals and read index requests from followers.
    Request,
}

/// The outbound connections of this replica, keyed by peer, address and lane.
pub(crate) struct Peers {
    tls: Option<stint_tls::Peers>,
    /// A simulated network, or `None` for TCP.
    network: Option<Arc<dyn Network>>,
    clients: Mutex<BTreeMap<(u64, String, Lane), Client>>,
    ping_timeout: Duration,
    pub(crate) failures: FailureLog,
    /// Outgoing snapshot transfers, including interrupted ones.
    pub(crate) outgoing: Arc<Outgoing>,
    /// The incoming snapshot transfer.
    pub(crate) incoming: Incoming,
    /// Log retention for peers that receive a snapshot.
    pub(crate) retention: RetainedLogs,
}

impl Peers {
    /// Creates an empty pool. Connections use plaintext if `tls` is `None`.
    pub(crate) fn new(
        tls: Option<stint_tls::Peers>,
        network: Option<Arc<dyn Network>>,
        snapshot_bytes_per_second: u64,
    ) -> Self {
        Self {
            tls,
            network,
            clients: Mutex::default(),
            ping_timeout: PING_INTERVAL,
            failures: FailureLog::default(),
            outgoing: Arc::new(Outgoing::new(snapshot_bytes_per_second)),
            incoming: Incoming::new(),
            retention: RetainedLogs::default(),
        }
    }

    /// Keeps connections through any stall that the leader's lease survives. Closing one would abort its transfers,
    /// and leave the outcome of its proposals unknown.
    pub(crate) fn with_leader_lease(self, lease: Duration) -> Self {
        Self { ping_timeout: lease.max(PING_INTERVAL), ..self }
    }

    /// Returns the source of this replica's certificates, if the cluster manages them.
    pub(crate) fn managed(&self) -> Option<&Arc<stint_tls::Managed>> {
        self.tls.as_ref()?.managed()
    }

    /// Returns a client that connects, and reconnects, on use.
    pub(crate) fn client(
        &self,
        peer: u64,
        address: &str,
        lane: Lane,
    ) -> Result<Client, tonic::Status> {
        let mut clients = self.clients.lock();
        let key = (peer, address.to_owned(), lane);
        if let Some(client) = clients.get(&key) {
            return Ok(client.clone());
        }
        // The connector handles TLS, so the scheme is always `http`.
        let endpoint = Endpoint::from_shared(format!("http://{address}")).map_err(|error| {
            tonic::Status::invalid_argument(format!("peer address {address}: {error}"))
        })?;
        let (address, tls, network) = (address.to_owned(), self.tls.clone(), self.network.clone());
        let connector =
            tower::service_fn(move |_| dial(peer, address.clone(), tls.clone(), network.clone()));
        let channel = endpoint
            .connect_timeout(CONNECT_TIMEOUT)
            .http2_keep_alive_interval(PING_INTERVAL)
            .keep_alive_timeout(self.ping_timeout)
            // Replication and heartbeats keep a stream open. Other connections are pinged only while in use.
            .keep_alive_while_idle(false)
            .initial_stream_window_size(4 * 1024 * 1024)
            .initial_connection_window_size(8 * 1024 * 1024)
            .connect_with_connector_lazy(connector);
        let client = Client::new(channel)
            .max_decoding_message_size(MESSAGE_BYTES_MAX)
            .max_encoding_message_size(MESSAGE_BYTES_MAX);
        clients.insert(key, client.clone());
        Ok(client)
    }
}

/// Opens a connection to `peer` with the current certificate.
async fn dial(
    peer: u64,
    address: String,
    tls: Option<stint_tls::Peers>,
    network: Option<Arc<dyn Network>>,
) -> io::Result<TokioIo<Socket>> {
    if let Some(network) = network {
        return Ok(TokioIo::new(Socket::Right(network.connect(&address).await?)));
    }
    let stream = TcpStream::connect(address).await?;
    stream.set_nodelay(true)?;
    let stream = match tls {
        Some(tls) => tls.connect(stream, peer).await?,
        None => Stream::Left(stream),
    };
    Ok(TokioIo::new(Socket::Left(stream)))
}
