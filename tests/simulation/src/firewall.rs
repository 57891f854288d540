//! Resets and refuses connections between replicas. turmoil alone cannot do that: a crashed host answers nothing, and a
//! partition leaves connections open.

use std::collections::BTreeSet;
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use turmoil::net::TcpStream;

use crate::trace::Trace;

/// The names of the connecting and the listening host.
pub(crate) type Route = (String, String);

/// The rules for all peer ports.
#[derive(Debug, Clone, Default)]
pub(crate) struct Firewall {
    /// The hosts that are up, but whose replica was killed.
    pub(crate) closed: BTreeSet<String>,
    /// The routes on which new connections are refused, and open ones fail at their next write.
    pub(crate) rejected: BTreeSet<Route>,
    /// The routes on which new connections hang, and open ones lose what is written.
    pub(crate) dropped: BTreeSet<Route>,
}

/// An outbound connection that is subject to the firewall.
pub(crate) struct FilteredStream {
    stream: TcpStream,
    route: Route,
    trace: Trace,
}

impl FilteredStream {
    pub(crate) async fn connect(from: &str, address: &str, trace: &Trace) -> io::Result<Self> {
        let to = address.split_once(':').map_or(address, |(host, _)| host);
        let route = (from.to_owned(), to.to_owned());
        let Firewall { closed, rejected, dropped } = trace.observations().firewall.clone();
        if closed.contains(to) || rejected.contains(&route) {
            return Err(io::ErrorKind::ConnectionRefused.into());
        }
        if dropped.contains(&route) {
            return std::future::pending().await;
        }
        Ok(Self { stream: TcpStream::connect(address).await?, route, trace: trace.clone() })
    }
}

impl AsyncRead for FilteredStream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(cx, buffer)
    }
}

impl AsyncWrite for FilteredStream {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        if self.trace.observations().firewall.rejected.contains(&self.route) {
            return Poll::Ready(Err(io::ErrorKind::ConnectionReset.into()));
        }
        if self.trace.observations().firewall.dropped.contains(&self.route) {
            return Poll::Ready(Ok(bytes.len()));
        }
        Pin::new(&mut self.stream).poll_write(cx, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}
