//! TLS client connections, verified against the system's CAs or those that an operator configures.

use std::io;
use std::path::Path;
use std::sync::Arc;

use rustls::client::WantsClientCert;
use rustls::pki_types::ServerName;
use rustls::{ClientConfig, ConfigBuilder};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tokio_util::either::Either;

use crate::error::Error;
use crate::explain::{cause, explain_algorithm};
use crate::files::{Files, Pem};
use crate::trust::Trust;

/// An outbound plaintext or TLS connection.
pub type ClientStream = Either<TcpStream, TlsStream<TcpStream>>;

/// A TLS client. No setting disables certificate verification.
#[derive(Clone, derive_more::Debug)]
#[debug("Outgoing")]
pub struct Outgoing(Arc<ClientConfig>);

impl Outgoing {
    /// Trusts the system's CAs and those in `ca`. On a system without CAs, only `ca` is trusted.
    ///
    /// # Errors
    /// If `ca` is not a valid certificate file.
    pub fn load(ca: Option<&Path>) -> Result<Self, Error> {
        Ok(Self(Arc::new(client_builder(Trust::load(ca)?).with_no_client_auth())))
    }

    /// Creates a worker's client for replicas. It trusts only `ca` if given, and presents the certificate
    /// `own`.
    ///
    /// # Errors
    /// If a file is unreadable or invalid.
    pub fn to_replicas(ca: Option<&Path>, own: Option<&Files>) -> Result<Self, Error> {
        let builder = client_builder(
            ca.map_or_else(|| Trust::load(None), |ca| Trust::only(&Pem::read(ca)?))?,
        );
        let config = match own {
            Some(own) => {
                let (chain, key) = (Pem::read(&own.certificate)?, Pem::read(&own.key)?);
                let config = builder.with_client_auth_cert(chain.certificates()?, key.key()?);
                config.map_err(|error| {
                    key.unusable(format!("the key does not match the certificate: {error}"))
                })?
            }
            None => builder.with_no_client_auth(),
        };
        Ok(Self::for_grpc(config))
    }

    /// Creates a client for replicas that trusts only `authorities`, which are in PEM.
    ///
    /// # Errors
    /// If there is no valid certificate among them.
    pub fn trusting(authorities: &str) -> Result<Self, Error> {
        let pem = Pem::in_memory("the cluster's authority".into(), authorities.to_owned());
        Ok(Self::for_grpc(client_builder(Trust::only(&pem)?).with_no_client_auth()))
    }

    /// Creates a client that accepts any server. Use it only to fetch an authority that is then compared with
    /// its [`crate::Fingerprint`], and send nothing secret.
    pub fn unverified() -> Self {
        Self::for_grpc(crate::unverified::config())
    }

    /// Returns the same client, negotiating HTTP/2.
    #[must_use]
    pub fn with_http2(self) -> Self {
        Self::for_grpc(Arc::unwrap_or_clone(self.0))
    }

    fn for_grpc(mut config: ClientConfig) -> Self {
        config.alpn_protocols = vec![b"h2".to_vec()];
        Self(Arc::new(config))
    }

    /// Performs the handshake with `host`, which is a DNS name or an IP address.
    ///
    /// # Errors
    /// If the server's certificate is not valid for `host`.
    pub async fn connect(&self, stream: TcpStream, host: &str) -> io::Result<ClientStream> {
        self.handshake(stream, host).await.map(ClientStream::Right)
    }

    /// Like [`Self::connect`], over any stream.
    pub async fn handshake<S>(&self, stream: S, host: &str) -> io::Result<TlsStream<S>>
    where
        S: AsyncRead + AsyncWrite + Unpin,
    {
        let name = ServerName::try_from(host.to_owned())
            .map_err(|_| io::Error::other("the host is not a valid TLS server name"))?;
        TlsConnector::from(Arc::clone(&self.0))
            .connect(name, stream)
            .await
            .map_err(explain_algorithm)
    }

    /// Returns whether an error of [`Self::connect`] means that the server's certificate failed verification.
    pub fn is_invalid_certificate(error: &io::Error) -> bool {
        matches!(cause(error), Some(rustls::Error::InvalidCertificate(_)))
    }
}

fn client_builder(trust: Trust) -> ConfigBuilder<ClientConfig, WantsClientCert> {
    ClientConfig::builder_with_provider(crate::crypto_provider())
        .with_safe_default_protocol_versions()
        .expect("AWS-LC has the ciphers of TLS 1.2 and 1.3")
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(trust))
}
