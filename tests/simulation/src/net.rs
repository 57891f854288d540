//! Adapts the simulated network to the replicas' listener interface.

use std::fmt;
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;

use stint_tls::{BoundListener, Carrier, Network};
use turmoil::net::{TcpListener, TcpStream};

use crate::firewall::FilteredStream;
use crate::trace::Trace;

type IoFuture<'a, T> = Pin<Box<dyn Future<Output = io::Result<T>> + Send + 'a>>;

/// A simulated TCP listener.
struct SimulatedNetwork {
    listener: TcpListener,
    address: SocketAddr,
    /// The name of this host and the holder of the firewall, if that applies to outbound connections.
    filter: Option<(String, Trace)>,
}

impl fmt::Debug for SimulatedNetwork {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "SimulatedNetwork({})", self.address)
    }
}

/// Binds a port on the current simulated host.
pub(crate) async fn listener(port: u16) -> io::Result<BoundListener> {
    bind(port, None).await
}

/// Like [`listener`], for connections between replicas, which pass the firewall.
pub(crate) async fn peer_listener(
    port: u16,
    host: &str,
    trace: &Trace,
) -> io::Result<BoundListener> {
    trace.observations().firewall.closed.remove(host);
    bind(port, Some((host.to_owned(), trace.clone()))).await
}

async fn bind(port: u16, filter: Option<(String, Trace)>) -> io::Result<BoundListener> {
    let listener = TcpListener::bind(("0.0.0.0", port)).await?;
    let address = listener.local_addr()?;
    Ok(BoundListener::Simulated(Arc::new(SimulatedNetwork { listener, address, filter })))
}

impl Network for SimulatedNetwork {
    fn local_addr(&self) -> SocketAddr {
        self.address
    }

    fn accept(&self) -> IoFuture<'_, (Box<dyn Carrier>, SocketAddr)> {
        Box::pin(async {
            let (stream, peer) = self.listener.accept().await?;
            let carrier: Box<dyn Carrier> = Box::new(stream);
            Ok((carrier, peer))
        })
    }

    fn connect<'a>(&'a self, address: &'a str) -> IoFuture<'a, Box<dyn Carrier>> {
        Box::pin(async move {
            let carrier: Box<dyn Carrier> = match &self.filter {
                Some((host, trace)) => {
                    Box::new(FilteredStream::connect(host, address, trace).await?)
                }
                None => Box::new(TcpStream::connect(address).await?),
            };
            Ok(carrier)
        })
    }
}
