//! The server that a URL names.

use std::io;
use std::net::IpAddr;

use http::Uri;
use stint_tls::{Outgoing, Trust};
use tokio::net::TcpStream;

use crate::Connection;

/// The scheme, host and port of a URL.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Origin {
    /// The host, in lowercase and without the brackets of an IPv6 address.
    pub host: String,
    /// The given port, or that of the scheme.
    pub port: u16,
    /// Whether the scheme is `https`.
    pub is_encrypted: bool,
}

impl Origin {
    /// Returns the origin of an HTTP or HTTPS URL.
    pub fn of(uri: &Uri) -> Self {
        let is_encrypted = uri.scheme_str() == Some("https");
        let host = uri.host().unwrap_or_default().trim_matches(['[', ']']).to_ascii_lowercase();
        let port = uri.port_u16().unwrap_or(if is_encrypted { 443 } else { 80 });
        Self { host, port, is_encrypted }
    }

    /// Returns whether the host is `localhost` or a loopback address.
    pub fn is_loopback(&self) -> bool {
        self.host == "localhost" || self.host.parse::<IpAddr>().is_ok_and(|ip| ip.is_loopback())
    }

    /// Formats the server as `host:port`.
    pub fn authority(&self) -> String {
        let Self { host, port, .. } = self;
        if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
    }

    /// Connects without a proxy, and without TLS.
    pub async fn dial(&self) -> io::Result<Connection> {
        let stream = TcpStream::connect((self.host.as_str(), self.port)).await?;
        stream.set_nodelay(true)?;
        Ok(Box::new(stream))
    }

    /// Performs the TLS handshake, if the scheme requires one.
    pub async fn secure(&self, connection: Connection, tls: &Outgoing) -> io::Result<Connection> {
        if !self.is_encrypted {
            return Ok(connection);
        }
        match tls.handshake(connection, &self.host).await {
            Ok(stream) => Ok(Box::new(stream)),
            Err(error) => Err(io::Error::other(Trust::describe_failure(&error))),
        }
    }
}
