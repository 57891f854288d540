//! Listeners and sockets over TCP or a simulated network.

use std::fmt::Debug;
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;

use derive_more::From;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream};
use tokio_util::either::Either;

use crate::Stream;

/// A byte stream other than a plain TCP socket.
pub trait Carrier: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Carrier for T {}

/// An accepted or dialed connection, with or without TLS, on any network.
pub type Socket = Either<Stream, Box<dyn Carrier>>;

type IoFuture<'a, T> = Pin<Box<dyn Future<Output = io::Result<T>> + Send + 'a>>;

/// A simulated network. Its connections are never encrypted.
pub trait Network: Debug + Send + Sync {
    /// Returns the listener's address.
    fn local_addr(&self) -> SocketAddr;

    /// Accepts the next connection.
    fn accept(&self) -> IoFuture<'_, (Box<dyn Carrier>, SocketAddr)>;

    /// Connects to `address`, given as `host:port`.
    fn connect<'a>(&'a self, address: &'a str) -> IoFuture<'a, Box<dyn Carrier>>;
}

/// A listener that is bound but not yet registered with a runtime.
#[derive(Debug, From)]
pub enum BoundListener {
    /// A TCP socket.
    #[from]
    Tcp(std::net::TcpListener),
    /// A simulated network.
    Simulated(Arc<dyn Network>),
}

/// A listener that is ready to accept connections.
#[derive(Debug)]
pub enum Listener {
    /// A TCP socket.
    Tcp(TcpListener),
    /// A simulated network.
    Simulated(Arc<dyn Network>),
}

/// Opens a port. `[::]` stands for all addresses, also on a host without IPv6.
pub fn bind(address: SocketAddr) -> io::Result<std::net::TcpListener> {
    std::net::TcpListener::bind(address).or_else(|error| {
        let lacks_ipv6 = address.is_ipv6()
            && address.ip().is_unspecified()
            && error.kind() != io::ErrorKind::AddrInUse;
        if lacks_ipv6 {
            std::net::TcpListener::bind((std::net::Ipv4Addr::UNSPECIFIED, address.port()))
        } else {
            Err(error)
        }
    })
}

impl BoundListener {
    /// Starts listening. Must be called within a Tokio runtime.
    pub fn listen(self) -> io::Result<Listener> {
        Ok(match self {
            Self::Tcp(listener) => {
                listener.set_nonblocking(true)?;
                Listener::Tcp(TcpListener::from_std(listener)?)
            }
            Self::Simulated(network) => Listener::Simulated(network),
        })
    }

    /// Returns the simulated network, or `None` for TCP.
    pub fn network(&self) -> Option<Arc<dyn Network>> {
        match self {
            Self::Tcp(_) => None,
            Self::Simulated(network) => Some(Arc::clone(network)),
        }
    }
}

impl Listener {
    /// Returns the local address.
    pub fn local_addr(&self) -> io::Result<SocketAddr> {
        match self {
            Self::Tcp(listener) => listener.local_addr(),
            Self::Simulated(network) => Ok(network.local_addr()),
        }
    }

    /// Accepts the next connection. This method is cancel safe.
    pub async fn accept(&self) -> io::Result<(Either<TcpStream, Box<dyn Carrier>>, SocketAddr)> {
        match self {
            Self::Tcp(listener) => {
                let (stream, peer) = listener.accept().await?;
                Ok((Either::Left(stream), SocketAddr::new(peer.ip().to_canonical(), peer.port())))
            }
            Self::Simulated(network) => {
                network.accept().await.map(|(carrier, peer)| (Either::Right(carrier), peer))
            }
        }
    }
}
