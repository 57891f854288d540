//! A TLS connection that closes when the CAs that authenticated it change.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio_rustls::TlsStream;
use tokio_util::sync::{CancellationToken, WaitForCancellationFutureOwned};

use crate::name::{KEYRING_HOLDER, has_name};

/// A TLS connection that fails once its trusted CAs have changed.
pub struct Encrypted {
    stream: TlsStream<TcpStream>,
    revocation: Option<Revocation>,
}

/// Wakes a pending read when the CAs change.
struct Revocation {
    token: CancellationToken,
    wait: Pin<Box<WaitForCancellationFutureOwned>>,
}

impl Encrypted {
    /// Wraps a connection without a peer certificate, which a CA change does not affect.
    pub(crate) fn permanent(stream: impl Into<TlsStream<TcpStream>>) -> Self {
        Self { stream: stream.into(), revocation: None }
    }

    /// Wraps a connection that fails once `token` is canceled.
    pub(crate) fn revocable(
        stream: impl Into<TlsStream<TcpStream>>,
        token: CancellationToken,
    ) -> Self {
        let wait = Box::pin(token.clone().cancelled_owned());
        Self { stream: stream.into(), revocation: Some(Revocation { token, wait }) }
    }

    /// Returns whether the other side presented a certificate, which the handshake has verified.
    pub fn is_certified(&self) -> bool {
        self.stream.get_ref().1.peer_certificates().is_some()
    }

    /// Returns whether the other side has signed its own certificate with a managed authority. Only members
    /// receive the key for that.
    pub fn is_keyring_holder(&self) -> bool {
        let presented = self.stream.get_ref().1.peer_certificates().and_then(<[_]>::first);
        presented.is_some_and(|certificate| has_name(certificate, KEYRING_HOLDER))
    }

    fn revoked_error() -> io::Error {
        io::Error::new(
            io::ErrorKind::ConnectionAborted,
            "the trusted CAs have changed since the connection was made",
        )
    }

    fn check(&self) -> io::Result<()> {
        match &self.revocation {
            Some(revocation) if revocation.token.is_cancelled() => Err(Self::revoked_error()),
            Some(_) | None => Ok(()),
        }
    }
}

impl AsyncRead for Encrypted {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        // There is always a pending read, so this also closes an idle connection.
        if let Some(revocation) = &mut self.revocation
            && revocation.wait.as_mut().poll(cx).is_ready()
        {
            return Poll::Ready(Err(Self::revoked_error()));
        }
        Pin::new(&mut self.stream).poll_read(cx, buffer)
    }
}

impl AsyncWrite for Encrypted {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.check()?;
        Pin::new(&mut self.stream).poll_write(cx, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.check()?;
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
