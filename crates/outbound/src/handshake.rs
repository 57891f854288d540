//! Starts HTTP on a connection. No other file performs a client's handshake.

use std::io;

use http::{Request, Response};
use http_body_util::Full;
use hyper::body::{Bytes, Incoming};
use hyper::client::conn::{http1, http2};
use hyper_util::rt::{TokioExecutor, TokioIo};
use tokio::task::JoinSet;

use crate::Duplex;

/// The limit on the head of an HTTP/1 response, and on one read of its body.
const BUFFER_BYTES_MAX: usize = 64 * 1024;

/// The protocol of an [`HttpConnection`].
#[derive(Debug, Clone, Copy)]
pub enum HttpVersion {
    /// HTTP/1.1, whose requests need a `Host` header.
    One,
    /// HTTP/2 with prior knowledge, whose requests need an absolute URL.
    Two,
}

/// A client's connection. Dropping it ends the bodies of its responses.
#[derive(Debug)]
pub struct HttpConnection {
    sender: Sender,
    _task: JoinSet<hyper::Result<()>>,
}

#[derive(Debug)]
enum Sender {
    One(http1::SendRequest<Full<Bytes>>),
    Two(http2::SendRequest<Full<Bytes>>),
}

impl HttpConnection {
    /// Performs the handshake. Must be called within a Tokio runtime.
    pub async fn open(stream: impl Duplex + 'static, version: HttpVersion) -> io::Result<Self> {
        let (stream, mut task) = (TokioIo::new(stream), JoinSet::new());
        let sender = match version {
            HttpVersion::One => {
                let handshake =
                    http1::Builder::new().max_buf_size(BUFFER_BYTES_MAX).handshake(stream);
                let (sender, connection) = handshake.await.map_err(io::Error::other)?;
                task.spawn(connection.with_upgrades());
                Sender::One(sender)
            }
            HttpVersion::Two => {
                let handshake = http2::handshake(TokioExecutor::new(), stream);
                let (sender, connection) = handshake.await.map_err(io::Error::other)?;
                task.spawn(connection);
                Sender::Two(sender)
            }
        };
        Ok(Self { sender, _task: task })
    }

    /// Sends a request, and waits for the head of its response.
    pub async fn send(
        &mut self,
        request: Request<impl Into<Full<Bytes>>>,
    ) -> io::Result<Response<Incoming>> {
        let request = request.map(Into::into);
        let response = match &mut self.sender {
            Sender::One(sender) => sender.send_request(request).await,
            Sender::Two(sender) => sender.send_request(request).await,
        };
        response.map_err(io::Error::other)
    }

    /// Returns whether the connection can send no more requests.
    pub fn is_closed(&self) -> bool {
        match &self.sender {
            Sender::One(sender) => sender.is_closed(),
            Sender::Two(sender) => sender.is_closed(),
        }
    }
}
