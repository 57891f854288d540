//! Connections that only count as established once the replica has sent data.
//!
//! The kernel accepts connections for a paused process, and HTTP/2 sends requests without waiting for the
//! server, so the outcome of such a request would be unknown. A request that was held back can safely go to
//! the next replica.

use std::io::{self, ErrorKind, IoSlice};
use std::iter::successors;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use hyper::Uri;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::rt::TokioIo;
use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt as _, ReadBuf};
use tokio::net::TcpStream;
use tokio::time::{Instant, Sleep};
use tower::{BoxError, ServiceExt as _};

use crate::error::TlsOnly;
use crate::limits;

/// The HTTP/2 client preface (RFC 9113, section 3.4). A plain-text replica sends nothing until it has
/// received it.
const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";

/// Opens connections to one endpoint.
#[derive(Debug, Default)]
pub(crate) struct Dialer {
    timed_out_at: Mutex<Option<Instant>>,
}

/// A TCP connection, below TLS if that is used.
pub(crate) struct Connection {
    stream: TcpStream,
    dialer: Arc<Dialer>,
    /// The handshake timer, which runs until the replica sends data.
    handshake: Option<Pin<Box<Sleep>>>,
    /// Preface bytes that were sent early, and must be skipped when HTTP/2 writes them.
    sent_ahead: usize,
    /// Whether the pending write has already yielded to other tasks.
    has_yielded: bool,
}

impl Dialer {
    pub(crate) async fn dial(self: Arc<Self>, uri: Uri) -> Result<TokioIo<Connection>, BoxError> {
        if self.timed_out_at.lock().is_some_and(|at| at.elapsed() < limits::FAIL_FAST_FOR) {
            return Err(silence().into());
        }
        let is_plain = uri.scheme_str() == Some("http");
        let mut connector = HttpConnector::new();
        connector.enforce_http(false);
        connector.set_nodelay(true);
        connector.set_connect_timeout(Some(limits::CONNECT_TIMEOUT));
        let stream = match connector.oneshot(uri).await {
            Ok(stream) => stream.into_inner(),
            Err(error) if is_timeout(&error) => return Err(self.time_out().into()),
            Err(error) => return Err(error.into()),
        };
        let handshake = Some(Box::pin(tokio::time::sleep(limits::HANDSHAKE_TIMEOUT)));
        let mut connection =
            Connection { stream, dialer: self, handshake, sent_ahead: 0, has_yielded: false };
        if is_plain {
            connection.stream.write_all(PREFACE).await?;
            connection.sent_ahead = PREFACE.len();
            std::future::poll_fn(|cx| connection.poll_established(cx)).await?;
            connection.check_greeting().await?;
        }
        Ok(TokioIo::new(connection))
    }

    fn time_out(&self) -> io::Error {
        *self.timed_out_at.lock() = Some(Instant::now());
        silence()
    }
}

impl Connection {
    /// Turns a plain-text rejection into an error message. HTTP/2 would not report it, because no request is
    /// pending.
    async fn check_greeting(&self) -> io::Result<()> {
        let mut first = [0; 26];
        self.stream.peek(&mut first).await?;
        let why = match first {
            // Empty settings, then GOAWAY (7) with INADEQUATE_SECURITY (12).
            [0, 0, 0, 4, _, _, _, _, _, _, _, _, 7, .., 12] => {
                return Err(io::Error::other(TlsOnly));
            }
            _ if first.starts_with(b"HTTP/1.1 429") => "too many connections from this address",
            _ if first.starts_with(b"HTTP/1") => "the server uses HTTP/1, but gRPC needs HTTP/2",
            _ => return Ok(()),
        };
        Err(io::Error::other(why))
    }

    fn poll_established(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let Some(timer) = &mut self.handshake else { return Poll::Ready(Ok(())) };
        match self.stream.poll_peek(cx, &mut ReadBuf::new(&mut [0]))? {
            Poll::Pending => timer.as_mut().poll(cx).map(|()| Err(self.dialer.time_out())),
            Poll::Ready(0) => {
                Poll::Ready(Err(io::Error::other("the server closed the connection")))
            }
            Poll::Ready(_) => {
                self.handshake = None;
                Poll::Ready(Ok(()))
            }
        }
    }
}

impl AsyncRead for Connection {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        ready!(self.poll_established(cx))?;
        Pin::new(&mut self.stream).poll_read(cx, buffer)
    }
}

impl AsyncWrite for Connection {
    fn poll_write(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(cx, &[IoSlice::new(bytes)])
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let bytes: usize = slices.iter().map(|slice| slice.len()).sum();
        if self.sent_ahead > 0 {
            let skipped = bytes.min(self.sent_ahead);
            self.sent_ahead -= skipped;
            return Poll::Ready(Ok(skipped));
        }
        // Responses arrive in bursts, and so do the next requests. Yield once to batch them into one system
        // call.
        if bytes < limits::COALESCE_BYTES_MAX && !std::mem::replace(&mut self.has_yielded, true) {
            cx.waker().wake_by_ref();
            return Poll::Pending;
        }
        let written = ready!(Pin::new(&mut self.stream).poll_write_vectored(cx, slices));
        self.has_yielded = false;
        Poll::Ready(written)
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}

fn silence() -> io::Error {
    io::Error::new(ErrorKind::TimedOut, "no answer to a new connection")
}

fn is_timeout(error: &(dyn std::error::Error + 'static)) -> bool {
    successors(Some(error), |error| error.source())
        .filter_map(|error| error.downcast_ref::<io::Error>())
        .any(|error| error.kind() == ErrorKind::TimedOut)
}
