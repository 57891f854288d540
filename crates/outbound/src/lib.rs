//! Opens the HTTP connections that leave the cluster: webhooks, notifications, the heartbeat, single sign-on and
//! traces. Each goes through the configured proxy, or directly.
//!
//! [`HttpConnection`] also serves the callers of a container engine, and of a replica's JSON API.
//!
//! The crate does not know which addresses a caller may reach, and sets no timeouts. Start at [`Outbound`].
#![deny(missing_docs)]

mod handshake;
mod origin;
mod proxy;
mod routing;

use tokio::io::{AsyncRead, AsyncWrite};

pub use handshake::{HttpConnection, HttpVersion};
pub use origin::Origin;
pub use proxy::Proxy;
pub use routing::Outbound;

/// A connection, which may be tunneled and encrypted.
pub type Connection = Box<dyn Duplex>;

/// A byte stream in both directions.
pub trait Duplex: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Duplex for T {}
