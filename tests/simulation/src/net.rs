//! Adapts the simulated network to the replicas' listener interface.

use std::fmt;
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;

use stint_tls::{BoundListener, Carrier, Network};
use turmoil::net::{TcpListener, TcpStream};

type IoFuture<'a, T> = Pin<Box<dyn Future<Output = io::Result<T>> + Send + 'a>>;

/// A simulated TCP listener.
struct SimulatedNetwork {
    listener: TcpListener,
    address: SocketAddr,
}

impl fmt::Debug for SimulatedNetwork {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "SimulatedNetwork({})", self.address)
    }
}

/// Binds a port on the current simulated host.
pub(crate) async fn listener(port: u16) -> io::Result<BoundListener> {
    let listener = TcpListener::bind(("0.0.0.0", port)).await?;
    let address = listener.local_addr()?;
    Ok(BoundListener::Simulated(Arc::new(SimulatedNetwork { listener, address })))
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
            let stream = TcpStream::connect(address).await?;
            let carrier: Box<dyn Carrier> = Box::new(stream);
            Ok(carrier)
        })
    }
}
