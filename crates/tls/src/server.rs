//! The TLS server for clients and workers. Workers may need a client certificate, but they share the port
//! with clients that have none, so the handshake requests one without requiring it.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use parking_lot::Mutex;
use rustls::ServerConfig;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::server::{ClientHello, ResolvesServerCert, WebPkiClientVerifier};
use rustls::sign::CertifiedKey;
use tokio::net::TcpStream;
use tokio_util::sync::CancellationToken;
use webpki::EndEntityCert;

use crate::Stream;
use crate::accept::{self, Refused};
use crate::error::Error;
use crate::expiry::Notice;
use crate::files::{Files, Pem};
use crate::reloadable::Reloadable;
use crate::trusted::Encrypted;

/// The ALPN protocols: HTTP/2 and HTTP/1.1.
const PROTOCOLS: [&[u8]; 2] = [b"h2", b"http/1.1"];

/// The server name that only a ready replica accepts. A proxy that asks for it learns of a fault before it has sent the
/// request, so it can take any request to another replica.
pub const READY_NAME: &str = "ready.stint";

/// Accepts client connections. Clones share the certificate.
#[derive(Clone, derive_more::Debug)]
#[debug("Server")]
pub struct Server {
    live: Arc<Reloadable<Configs>>,
    /// Canceled and replaced when the workers' CAs change, which closes their connections.
    trust: Arc<Mutex<CancellationToken>>,
    is_ready: bool,
}

struct Configs {
    config: Arc<ServerConfig>,
    /// The same, without [`READY_NAME`].
    unready: Arc<ServerConfig>,
    /// The certificate that clients see, followed by its intermediates.
    chain: Vec<CertificateDer<'static>>,
    /// The CAs for worker certificates; empty if workers need none.
    authorities: Vec<CertificateDer<'static>>,
}

impl Server {
    /// Reads the certificate and key.
    pub fn load(files: Files) -> Result<Self, Error> {
        Self::load_with_workers(files, None)
    }

    /// Reads the certificate and key, and optionally the CAs that must sign worker certificates.
    pub fn load_with_workers(files: Files, workers_ca: Option<PathBuf>) -> Result<Self, Error> {
        let files = [files.certificate, files.key].into_iter().chain(workers_ca).collect();
        let live = Reloadable::load("the client-facing certificate", files, build_configs)?;
        Ok(Self { live: Arc::new(live), trust: Arc::default(), is_ready: true })
    }

    /// Uses a generated certificate and key.
    pub(crate) fn from_pems(pems: &[Pem; 2]) -> Result<Self, Error> {
        let live = Reloadable::in_memory(pems, build_configs)?;
        Ok(Self { live: Arc::new(live), trust: Arc::default(), is_ready: true })
    }

    /// Switches to a generated certificate and key.
    pub(crate) fn replace(&self, pems: &[Pem; 2]) -> Result<(), Error> {
        self.live.replace(pems)
    }

    /// Reloads the files, and keeps the current ones if the new ones are invalid. That error is logged once,
    /// or on every explicitly requested reload. Blocks on the disk.
    pub fn reload(&self, force: bool) {
        let before = self.live.current();
        self.live.reload(force);
        if self.live.current().authorities != before.authorities {
            std::mem::take(&mut *self.trust.lock()).cancel();
            tracing::info!("the worker CAs have changed; workers must reconnect");
        }
    }

    /// Returns warnings for the certificates that expire soon or have expired.
    pub fn notices(&self, now: SystemTime) -> Vec<Notice> {
        self.live.notices(now)
    }

    /// Returns a clone that accepts [`READY_NAME`] only if `is_ready`.
    #[must_use]
    pub fn with_readiness(&self, is_ready: bool) -> Self {
        Self { is_ready, ..self.clone() }
    }

    /// Performs the handshake of a connection within `timeout`.
    pub async fn accept(&self, stream: TcpStream, timeout: Duration) -> Result<Stream, Refused> {
        let trust = self.trust.lock().clone();
        let config = {
            let configs = self.live.current();
            Arc::clone(if self.is_ready { &configs.config } else { &configs.unready })
        };
        let stream = accept::accept(stream, config, timeout).await?;
        Ok(Stream::Right(if stream.get_ref().1.peer_certificates().is_some() {
            Encrypted::revocable(stream, trust)
        } else {
            Encrypted::permanent(stream)
        }))
    }

    /// Returns whether the certificate is valid for this host name.
    pub fn is_valid_for(&self, host: &str) -> bool {
        let configs = self.live.current();
        let own = configs.chain.first().and_then(|own| EndEntityCert::try_from(own).ok());
        own.zip(ServerName::try_from(host).ok())
            .is_some_and(|(own, name)| own.verify_is_valid_for_subject_name(&name).is_ok())
    }

    /// Returns whether workers need a certificate.
    pub fn certifies_workers(&self) -> bool {
        !self.live.current().authorities.is_empty()
    }
}

fn build_configs(files: &[Pem]) -> Result<Configs, Error> {
    let [certificate, key, ca @ ..] = files else { unreachable!("at least two files are read") };
    let provider = crate::crypto_provider();
    let (verifier, authorities) = match ca.first() {
        None => (WebPkiClientVerifier::no_client_auth(), Vec::new()),
        Some(ca) => {
            let roots = Arc::new(ca.roots()?);
            let verifier =
                WebPkiClientVerifier::builder_with_provider(roots, Arc::clone(&provider));
            let verifier = verifier.allow_unauthenticated().build();
            (verifier.map_err(|error| ca.unusable(error.to_string()))?, ca.certificates()?)
        }
    };
    let chain = certificate.certificates()?;
    let mut config = ServerConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .expect("AWS-LC has the ciphers of TLS 1.2 and 1.3")
        .with_client_cert_verifier(verifier)
        .with_single_cert(chain.clone(), key.key()?)
        .map_err(|error| {
            key.unusable(format!("the key does not match the certificate: {error}"))
        })?;
    config.alpn_protocols = PROTOCOLS.map(<[u8]>::to_vec).to_vec();
    let mut unready = config.clone();
    unready.cert_resolver = Arc::new(WithoutReadyName(Arc::clone(&config.cert_resolver)));
    Ok(Configs { config: Arc::new(config), unready: Arc::new(unready), chain, authorities })
}

#[derive(Debug)]
struct WithoutReadyName(Arc<dyn ResolvesServerCert>);

impl ResolvesServerCert for WithoutReadyName {
    fn resolve(&self, hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        if hello.server_name() == Some(READY_NAME) { None } else { self.0.resolve(hello) }
    }
}
