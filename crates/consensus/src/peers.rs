//! Lazily created connections to the other replicas.

pub(crate) mod build;
pub(crate) mod condition;
pub(crate) mod door;
pub(crate) mod failures;
pub(crate) mod inbound;
pub(crate) mod notices;
pub(crate) mod routes;
pub(crate) mod table;
pub(crate) mod warning;

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use hyper_util::rt::TokioIo;
use parking_lot::Mutex;
use stint_proto::peer::v1::peer_client::PeerClient;
use stint_tls::{Network, Socket, Stream};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tonic::transport::{Channel, Endpoint};

use crate::limits::{CONNECT_TIMEOUT, MESSAGE_BYTES_MAX, PING_INTERVAL, PROBE_BYTES, TCP_TIMEOUT};
use crate::peers::failures::FailureLog;
use crate::peers::notices::Notices;
use crate::peers::routes::Routes;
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
    pub(crate) network: Option<Arc<dyn Network>>,
    /// The destination of inbound connections from holders of the cluster's secret.
    pub(crate) formation: inbound::FormationQueue,
    clients: Mutex<BTreeMap<(u64, String, Lane), Client>>,
    ping_timeout: Duration,
    pub(crate) routes: Arc<Routes>,
    /// The learners that enough hosts list as voters, or `None` if this replica has never had a list of peers.
    pub(crate) listed_voters: Mutex<Option<Vec<u64>>>,
    pub(crate) failures: FailureLog,
    pub(crate) notices: Arc<Notices>,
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
            formation: Arc::default(),
            clients: Mutex::default(),
            ping_timeout: PING_INTERVAL,
            routes: Arc::default(),
            listed_voters: Mutex::default(),
            failures: FailureLog::default(),
            notices: Arc::default(),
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

    /// Returns a client that connects, and reconnects, on use. It dials `recorded` unless the peer has moved.
    pub(crate) fn client(
        &self,
        peer: u64,
        recorded: &str,
        lane: Lane,
    ) -> Result<Client, tonic::Status> {
        self.client_at(peer, &self.routes.resolve(peer, recorded), lane)
    }

    /// Returns whether a new connection to the peer is refused. A timeout or any other error is not a refusal.
    pub(crate) async fn refuses_connections(&self, peer: u64, recorded: &str) -> bool {
        let address = self.routes.resolve(peer, recorded);
        let error = match &self.network {
            Some(network) => {
                let connected = tokio::time::timeout(TCP_TIMEOUT, network.connect(&address)).await;
                connected.ok().and_then(Result::err)
            }
            None => connect_tcp(&address).await.err(),
        };
        error.is_some_and(|error| error.kind() == io::ErrorKind::ConnectionRefused)
    }

    /// Opens a connection and ends it at once. Succeeds when the peer has answered, which takes two round trips.
    pub(crate) async fn probe(&self, peer: u64, recorded: &str) -> io::Result<()> {
        self.prepare_probe(peer, recorded).await?.await
    }

    /// Resolves the peer's name, and returns the rest of [`Self::probe`].
    pub(crate) async fn prepare_probe(
        &self,
        peer: u64,
        recorded: &str,
    ) -> io::Result<BoxFuture<'_, io::Result<()>>> {
        let address = self.routes.resolve(peer, recorded);
        let resolved: Vec<_> = match self.network {
            Some(_) => Vec::new(),
            None => tokio::net::lookup_host(address.clone()).await?.collect(),
        };
        Ok(Box::pin(async move {
            let mut stream = match &self.network {
                Some(network) => door::RawStream::Right(network.connect(&address).await?),
                None => door::RawStream::Left(TcpStream::connect(resolved.as_slice()).await?),
            };
            stream.shutdown().await?;
            let mut answer = vec![0; PROBE_BYTES];
            let count = stream.read(&mut answer).await?;
            // A proxy may close the connection instead of passing the answer on.
            drop(stream.read_exact(answer.split_at_mut(count).1).await);
            Ok(())
        }))
    }

    /// Drops the clients for addresses that their members do not have.
    pub(crate) fn close_unused(&self) {
        self.clients
            .lock()
            .retain(|(peer, address, _), _| self.routes.resolve(*peer, address) == *address);
    }

    /// Like [`Self::client`], but for exactly this address.
    pub(crate) fn client_at(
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
        let routes = Arc::clone(&self.routes);
        let connector = tower::service_fn(move |_| {
            dial(peer, address.clone(), tls.clone(), network.clone(), Arc::clone(&routes))
        });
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
    routes: Arc<Routes>,
) -> io::Result<TokioIo<Socket>> {
    if let Some(network) = network {
        return Ok(TokioIo::new(Socket::Right(network.connect(&address).await?)));
    }
    let stream = connect_tcp(&address).await;
    routes.record_connect(peer, &address, stream.as_ref().err().map(ToString::to_string));
    let stream = stream.map_err(|error| {
        io::Error::new(error.kind(), format!("cannot connect to the peer port: {error}"))
    })?;
    stream.set_nodelay(true)?;
    let stream = match tls {
        Some(tls) => tls.connect(stream, peer).await?,
        None => Stream::Left(stream),
    };
    Ok(TokioIo::new(Socket::Left(stream)))
}

/// Opens a TCP connection, within [`TCP_TIMEOUT`].
pub(crate) async fn connect_tcp(address: &str) -> io::Result<TcpStream> {
    let silence = "no answer; the host is down, or a firewall blocks the port";
    let connected = tokio::time::timeout(TCP_TIMEOUT, TcpStream::connect(address)).await;
    connected.map_err(|_| io::Error::new(io::ErrorKind::TimedOut, silence))?
}
