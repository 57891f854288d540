//! Accepts and authenticates peer connections before they reach the peer service.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use parking_lot::Mutex;
use stint_tls::{Refused, Socket, Stream};
use tokio::io::{AsyncBufReadExt as _, AsyncRead, AsyncWrite, BufReader, ReadBuf};
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::Instant;
use tokio_util::either::Either;
use tonic::Request;
use tonic::transport::server::Connected;

use crate::limits::{
    ACCEPT_RETRY_DELAY, HANDSHAKE_TIMEOUT, HANDSHAKES_MAX, REASONS_MAX, REFUSAL_LOG_INTERVAL,
};
use crate::peers::door::{Door, RawStream};

/// The first byte of a connection that proves the cluster's secret in place of a certificate. Neither TLS nor HTTP starts so.
pub(crate) const FORMATION_MARKER: u8 = 0xf0;

/// The queue for connections that start with [`FORMATION_MARKER`], once this replica follows a list of peers.
pub(crate) type FormationQueue = Arc<Mutex<Option<mpsc::Sender<RawStream>>>>;

/// An accepted peer connection.
pub(crate) struct Inbound {
    stream: Socket,
    sender: Sender,
}

/// The identity that a peer's certificate proves.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct Sender {
    /// The replica ID; `None` for plaintext connections.
    pub(crate) replica: Option<u64>,
    /// Whether the peer has the keys of the cluster's managed authority, which only members receive.
    pub(crate) is_keyring_holder: bool,
}

impl Sender {
    /// Returns the sender of a request.
    pub(crate) fn of<T>(request: &Request<T>) -> Self {
        request.extensions().get().copied().unwrap_or_default()
    }
}

/// Rate limits the logging of rejected connections, which anyone who can reach the port can cause.
#[derive(Default)]
struct RefusalLog(BTreeMap<String, Logged>);

/// When a rejection reason was last logged.
struct Logged {
    at: Instant,
    /// The number of occurrences since then.
    suppressed: u64,
}

impl RefusalLog {
    /// Logs a rejection, at most once per interval for each reason.
    fn log(&mut self, peer: SocketAddr, reason: &Refused) {
        if matches!(reason, Refused::Closed) {
            return tracing::debug!(%peer, %reason, "a peer connection closed before the handshake");
        }
        let reason = reason.to_string();
        let suppressed = match self.0.get_mut(&reason) {
            Some(logged) if logged.at.elapsed() < REFUSAL_LOG_INTERVAL => {
                return logged.suppressed += 1;
            }
            Some(logged) => logged.suppressed,
            None => 0,
        };
        self.0.retain(|_, logged| logged.at.elapsed() < REFUSAL_LOG_INTERVAL);
        if self.0.len() < REASONS_MAX {
            tracing::warn!(%peer, reason, suppressed, "rejected a connection to the peer address");
            self.0.insert(reason, Logged { at: Instant::now(), suppressed: 0 });
        }
    }
}

/// Accepts connections and sends those that complete the handshake to `opened`, until that channel closes.
pub(crate) async fn accept(
    mut door: Door,
    formation: FormationQueue,
    tls: Option<stint_tls::Peers>,
    opened: mpsc::Sender<io::Result<Inbound>>,
) {
    let mut handshakes = JoinSet::new();
    let mut refusals = RefusalLog::default();
    loop {
        tokio::select! {
            () = opened.closed() => return,
            accepted = door.accept(), if handshakes.len() < HANDSHAKES_MAX => match accepted {
                Ok((stream, peer)) => {
                    let formation = formation.lock().clone();
                    handshakes.spawn(open(stream, peer, formation, tls.clone(), opened.clone()));
                }
                Err(error) => {
                    tracing::warn!(%error, "cannot accept a peer connection");
                    tokio::time::sleep(ACCEPT_RETRY_DELAY).await;
                }
            },
            Some(outcome) = handshakes.join_next() => {
                if let Ok(Err((peer, reason))) = outcome {
                    refusals.log(peer, &reason);
                }
            }
        }
    }
}

/// Returns whether the first byte of a connection is [`FORMATION_MARKER`], without consuming it.
async fn has_marker(stream: RawStream) -> (RawStream, bool) {
    match stream {
        Either::Left(stream) => {
            let mut first = [0];
            let is_marked = stream.peek(&mut first).await.is_ok() && first == [FORMATION_MARKER];
            (Either::Left(stream), is_marked)
        }
        Either::Right(carrier) => {
            let mut carrier = BufReader::new(carrier);
            let is_marked = matches!(carrier.fill_buf().await, Ok([FORMATION_MARKER, ..]));
            (Either::Right(Box::new(carrier)), is_marked)
        }
    }
}

async fn open(
    mut stream: RawStream,
    peer: SocketAddr,
    formation: Option<mpsc::Sender<RawStream>>,
    tls: Option<stint_tls::Peers>,
    opened: mpsc::Sender<io::Result<Inbound>>,
) -> Result<(), (SocketAddr, Refused)> {
    if formation.is_some() || tls.as_ref().is_some_and(|tls| tls.managed().is_some()) {
        let peeked = tokio::time::timeout(HANDSHAKE_TIMEOUT, has_marker(stream)).await;
        let is_marked;
        (stream, is_marked) = peeked.map_err(|_| (peer, Refused::TimedOut(HANDSHAKE_TIMEOUT)))?;
        if is_marked {
            // The caller reports a closed connection, and tries again.
            if let Some(queue) = formation {
                drop(queue.try_send(stream));
            }
            return Ok(());
        }
    }
    let inbound = match (stream, tls) {
        (Either::Left(stream), tls) => {
            stream.set_nodelay(true).map_err(|error| (peer, Refused::Handshake(error)))?;
            match tls {
                Some(tls) => {
                    let accepted = tls.accept(stream, HANDSHAKE_TIMEOUT).await;
                    let (stream, name) = accepted.map_err(|reason| (peer, reason))?;
                    let is_keyring_holder =
                        matches!(&stream, Stream::Right(stream) if stream.is_keyring_holder());
                    let sender = Sender { replica: Some(name.replica), is_keyring_holder };
                    Inbound { stream: Socket::Left(stream), sender }
                }
                None => Inbound {
                    stream: Socket::Left(Stream::Left(stream)),
                    sender: Sender::default(),
                },
            }
        }
        (Either::Right(carrier), _) => {
            Inbound { stream: Socket::Right(carrier), sender: Sender::default() }
        }
    };
    // The receiver is gone if the replica has just stopped.
    drop(opened.send(Ok(inbound)).await);
    Ok(())
}

impl Connected for Inbound {
    type ConnectInfo = Sender;

    fn connect_info(&self) -> Sender {
        self.sender
    }
}

impl AsyncRead for Inbound {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(cx, buffer)
    }
}

impl AsyncWrite for Inbound {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(cx, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write_vectored(cx, slices)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}
