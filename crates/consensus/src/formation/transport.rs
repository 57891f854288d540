//! Carries one request and its answer on a connection to the peer port, after both sides have proved the secret.

use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;

use futures_util::future::join_all;
use parking_lot::Mutex;
use serde::Serialize;
use serde::de::DeserializeOwned;
use stint_tls::{Carrier, Network, SharedSecret};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::time::timeout;
use tokio_util::either::Either;

use super::messages::{Request, Survey};
use crate::limits::formation::{ADMISSION_TIMEOUT, MESSAGE_BYTES_MAX, STATUS_TIMEOUT};
use crate::peers::connect_tcp;
use crate::peers::door::RawStream;
use crate::peers::inbound::FORMATION_MARKER;

/// The peer addresses of all replicas that the cluster should have, and their secret. Clones share changes.
#[derive(Debug, Clone)]
pub struct PeerList(Arc<Mutex<Lists>>);

#[derive(Debug)]
struct Lists {
    peers: BTreeSet<String>,
    standbys: BTreeSet<String>,
    secret: SharedSecret,
}

impl PeerList {
    /// Creates the lists of voters and of standbys, from addresses in the form `host:port`.
    pub fn new(peers: BTreeSet<String>, standbys: BTreeSet<String>, secret: SharedSecret) -> Self {
        Self(Arc::new(Mutex::new(Lists { peers, standbys, secret })))
    }

    /// Replaces the addresses and the secret.
    pub fn replace(
        &self,
        peers: BTreeSet<String>,
        standbys: BTreeSet<String>,
        secret: SharedSecret,
    ) {
        *self.0.lock() = Lists { peers, standbys, secret };
    }

    pub(super) fn addresses(&self) -> BTreeSet<String> {
        self.0.lock().peers.clone()
    }

    pub(super) fn standbys(&self) -> BTreeSet<String> {
        self.0.lock().standbys.clone()
    }

    pub(super) fn with_standbys(&self) -> BTreeSet<String> {
        &self.addresses() | &self.standbys()
    }

    fn secret(&self) -> SharedSecret {
        self.0.lock().secret.clone()
    }
}

pub(super) struct Transport {
    pub(super) list: PeerList,
    /// A simulated network, on which nothing is encrypted, or `None` for TCP.
    pub(super) network: Option<Arc<dyn Network>>,
}

impl Transport {
    /// Asks all `addresses` for their status at once.
    pub(super) async fn survey(&self, request: &Request, addresses: BTreeSet<String>) -> Survey {
        let calls = addresses.into_iter().map(async |address| {
            let status = self.call(&address, request).await;
            (address, status)
        });
        join_all(calls).await.into_iter().collect()
    }

    pub(super) async fn call<T: DeserializeOwned>(
        &self,
        address: &str,
        request: &Request,
    ) -> io::Result<T> {
        let limit = match request {
            Request::Status { .. } => STATUS_TIMEOUT,
            Request::Join { .. } => ADMISSION_TIMEOUT,
        };
        let exchange = async {
            let mut stream = Box::pin(self.connect(address)).await?;
            send(&mut *stream, request).await?;
            receive(&mut *stream).await
        };
        timeout(limit, exchange).await?
    }

    async fn connect(&self, address: &str) -> io::Result<Box<dyn Carrier>> {
        if let Some(network) = &self.network {
            let mut stream = network.connect(address).await?;
            stream.write_u8(FORMATION_MARKER).await?;
            return Ok(stream);
        }
        let mut stream = connect_tcp(address).await.map_err(io::Error::other)?;
        stream.set_nodelay(true)?;
        stream.write_u8(FORMATION_MARKER).await?;
        self.list.secret().connect(stream).await.map_err(|error| {
            let text = if error.kind() == io::ErrorKind::PermissionDenied {
                "its cluster.secret_file shares no line with this replica's"
            } else {
                "the port is open, but no replica with cluster.peers answers there"
            };
            io::Error::new(error.kind(), text)
        })
    }

    /// Reads the request on an inbound connection. A failure is left for the caller to report.
    pub(super) async fn accept(&self, mut raw: RawStream) -> Option<(Box<dyn Carrier>, Request)> {
        let opening = async {
            if raw.read_u8().await.ok()? != FORMATION_MARKER {
                return None;
            }
            let mut stream = match raw {
                Either::Left(stream) => {
                    stream.set_nodelay(true).ok()?;
                    self.list.secret().accept(stream).await.ok()?
                }
                Either::Right(carrier) => carrier,
            };
            let request = receive(&mut *stream).await.ok()?;
            Some((stream, request))
        };
        timeout(STATUS_TIMEOUT, Box::pin(opening)).await.ok()?
    }
}

/// Sends an answer. If it is lost, the caller asks again.
pub(super) async fn reply(mut stream: Box<dyn Carrier>, answer: &impl Serialize) {
    drop(timeout(STATUS_TIMEOUT, send(&mut *stream, answer)).await);
}

async fn send(stream: &mut dyn Carrier, message: &impl Serialize) -> io::Result<()> {
    let body = serde_json::to_vec(message)?;
    let length = u32::try_from(body.len()).map_err(io::Error::other)?;
    stream.write_all(&[length.to_be_bytes().as_slice(), &body].concat()).await?;
    stream.flush().await
}

async fn receive<T: DeserializeOwned>(stream: &mut dyn Carrier) -> io::Result<T> {
    let length = stream.read_u32().await?.min(MESSAGE_BYTES_MAX);
    let mut body = Vec::new();
    stream.take(length.into()).read_to_end(&mut body).await?;
    // The parser's error could quote a key.
    serde_json::from_slice(&body).map_err(|_| io::Error::other("its message is malformed"))
}
