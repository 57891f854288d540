//! Mutual TLS between replicas. Each presents a certificate with its name, signed by the cluster's CA.

pub(crate) mod announcement;
pub(crate) mod applicant;
pub(crate) mod managed;
pub(crate) mod verify;

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use parking_lot::Mutex;
use rustls::client::Resumption;
use rustls::pki_types::CertificateDer;
use rustls::server::NoServerSessionStorage;
use rustls::server::danger::ClientCertVerifier;
use rustls::version::TLS13;
use rustls::{ClientConfig, ServerConfig};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_util::sync::CancellationToken;

use crate::Stream;
use crate::accept::{self, Refused};
use crate::error::Error;
use crate::expiry::Notice;
use crate::explain::{explain, is_local_ca_untrusted};
use crate::files::{PeerFiles, Pem};
use crate::limits::ANNOUNCE_TIMEOUT;
use crate::name::PeerName;
use crate::reloadable::Reloadable;
use crate::trusted::Encrypted;
use crate::unverified::AcceptAny;
use announcement::KeyringMismatch;
use managed::Managed;
use verify::Verifier;

/// The ALPN protocol. Peers only use gRPC.
const PROTOCOL: &[u8] = b"h2";

/// Dials and accepts connections between replicas. Clones share the certificate.
#[derive(Clone, derive_more::Debug)]
#[debug("Peers({me})")]
pub struct Peers {
    me: PeerName,
    live: Arc<Reloadable<Configs>>,
    /// Canceled and replaced when the CAs change, which closes existing connections.
    trust: Arc<Mutex<CancellationToken>>,
    managed: Option<Arc<Managed>>,
}

/// The server and client configurations, built from the same files.
struct Configs {
    /// The CA certificates, in file order.
    authorities: Vec<CertificateDer<'static>>,
    server: Arc<ServerConfig>,
    client: ClientConfig,
    verifier: Arc<Verifier>,
}

impl Peers {
    /// Reads the files. The certificate must name this replica.
    pub fn load(me: PeerName, files: PeerFiles) -> Result<Self, Error> {
        let PeerFiles { own, ca } = files;
        let files = vec![own.certificate, own.key, ca];
        let live = Reloadable::load("the certificate for peers", files, move |files| {
            build_configs(me, files)
        })?;
        Ok(Self { me, live: Arc::new(live), trust: Arc::default(), managed: None })
    }

    /// Uses a generated certificate, key and list of CAs.
    pub(crate) fn from_pems(me: PeerName, pems: &[Pem; 3]) -> Result<Self, Error> {
        let live = Reloadable::in_memory(pems, move |pems| build_configs(me, pems))?;
        Ok(Self { me, live: Arc::new(live), trust: Arc::default(), managed: None })
    }

    pub(crate) fn managed_by(self, managed: Arc<Managed>) -> Self {
        Self { managed: Some(managed), ..self }
    }

    /// Returns the source of the certificates, unless they come from files.
    pub fn managed(&self) -> Option<&Arc<Managed>> {
        self.managed.as_ref()
    }

    /// Switches to a generated certificate. Connections are closed only if a CA is no longer trusted.
    pub(crate) fn replace(&self, pems: &[Pem; 3]) -> Result<(), Error> {
        let before = self.live.current();
        self.live.replace(pems)?;
        let after = self.live.current();
        if !before.authorities.iter().all(|one| after.authorities.contains(one)) {
            self.close_connections();
        }
        Ok(())
    }

    /// See [`crate::Server::reload`]. If the CAs have changed, all existing connections are closed, so both
    /// sides reconnect and authenticate again.
    pub fn reload(&self, force: bool) {
        let before = self.live.current();
        self.live.reload(force);
        if self.live.current().authorities != before.authorities {
            self.close_connections();
        }
    }

    fn close_connections(&self) {
        // Replace the token after the reload, so that a connection with the new token also has the new CAs.
        let previous = std::mem::take(&mut *self.trust.lock());
        previous.cancel();
        tracing::info!("the peer CAs have changed; reconnecting to all peers");
    }

    /// See [`crate::Server::notices`].
    pub fn notices(&self, now: SystemTime) -> Vec<Notice> {
        self.live.notices(now)
    }

    /// Performs the handshake of an inbound connection within `timeout`, and returns the peer's name. The
    /// caller checks that it is a member.
    pub async fn accept(
        &self,
        stream: TcpStream,
        timeout: Duration,
    ) -> Result<(Stream, PeerName), Refused> {
        let trust = self.trust.lock().clone();
        let configs = self.live.current();
        let stream = accept::accept(stream, Arc::clone(&configs.server), timeout).await;
        let untrusted = configs.verifier.untrusted_client.lock().take();
        if let Some((managed, presented)) = self.managed.as_ref().zip(untrusted) {
            managed.compare_with_caller(presented);
        }
        let stream = stream.map_err(|refused| self.with_advice(refused))?;
        let (_, connection) = stream.get_ref();
        let presented = connection.peer_certificates().and_then(<[_]>::first);
        let name =
            presented.and_then(|certificate| PeerName::from_certificate(certificate, self.me).ok());
        let name = name.expect("the handshake fails without a certificate that names a replica");
        Ok((Stream::Right(Encrypted::revocable(stream, trust)), name))
    }

    /// Adds the likely cause to a rejection of this replica's managed certificate.
    fn with_advice(&self, refused: Refused) -> Refused {
        match (&self.managed, refused) {
            (Some(managed), Refused::Handshake(error)) if is_local_ca_untrusted(&error) => {
                Refused::Handshake(io::Error::other(format!(
                    "{error}; if this replica has no leader, {} may be from before a rotation of the \
                     authority: `stint cluster status` on another replica shows the fix",
                    managed.keyring_file().display()
                )))
            }
            (_, refused) => refused,
        }
    }

    /// Performs the handshake of an outbound connection, and verifies that the peer is replica `to`.
    pub async fn connect(&self, stream: TcpStream, to: u64) -> io::Result<Stream> {
        let trust = self.trust.lock().clone();
        let configs = self.live.current();
        let verifier = Arc::new(configs.verifier.for_one_handshake());
        let mut config = configs.client.clone();
        config.dangerous().set_certificate_verifier(Arc::<Verifier>::clone(&verifier));
        let (name, address) = (PeerName { replica: to, ..self.me }, stream.peer_addr()?);
        let stream = TlsConnector::from(Arc::new(config)).connect(name.server_name(), stream).await;
        if let Some((managed, presented)) = self.managed.as_ref().zip(verifier.presented.get())
            && managed.compare_with(to, presented) == Some(KeyringMismatch::RemoteOutdated)
        {
            // If this fails, the next attempt to connect repeats it.
            let announcing = announce(configs.client.clone(), name, address);
            drop(tokio::time::timeout(ANNOUNCE_TIMEOUT, announcing).await);
        }
        Ok(Stream::Right(Encrypted::revocable(stream.map_err(explain)?, trust)))
    }
}

/// Presents this replica's chain to an untrusted peer, on a connection that carries nothing else. The chain is public.
async fn announce(mut config: ClientConfig, to: PeerName, address: SocketAddr) -> io::Result<()> {
    let verifier = AcceptAny(Arc::clone(config.crypto_provider()));
    config.dangerous().set_certificate_verifier(Arc::new(verifier));
    let stream = TcpStream::connect(address).await?;
    TlsConnector::from(Arc::new(config)).connect(to.server_name(), stream).await.map(drop)
}

/// Builds both configurations. Session resumption is disabled, so every connection is authenticated against
/// the current certificates and CAs.
fn build_configs(me: PeerName, files: &[Pem]) -> Result<Configs, Error> {
    let [certificate, key, ca] = files else { unreachable!("three files are read") };
    let provider = crate::crypto_provider();
    let verifier =
        Verifier::new(me, ca.roots()?, &provider).map_err(|reason| ca.unusable(reason))?;
    let verifier = Arc::new(verifier);
    let clients: Arc<dyn ClientCertVerifier> = Arc::<Verifier>::clone(&verifier);
    let chain = certificate.certificates()?;
    verifier.verify_own_chain(&chain).map_err(|reason| certificate.unusable(reason))?;
    let key_mismatch = |error: rustls::Error| {
        key.unusable(format!("the key does not match peer_certificate: {error}"))
    };
    let mut listening = ServerConfig::builder_with_provider(Arc::clone(&provider))
        .with_protocol_versions(&[&TLS13])
        .expect("AWS-LC has the ciphers of TLS 1.3")
        .with_client_cert_verifier(clients)
        .with_single_cert(chain.clone(), key.key()?)
        .map_err(key_mismatch)?;
    listening.alpn_protocols = vec![PROTOCOL.to_vec()];
    listening.session_storage = Arc::new(NoServerSessionStorage {});
    listening.send_tls13_tickets = 0;
    let mut dialing = ClientConfig::builder_with_provider(provider)
        .with_protocol_versions(&[&TLS13])
        .expect("AWS-LC has the ciphers of TLS 1.3")
        .dangerous()
        .with_custom_certificate_verifier(Arc::<Verifier>::clone(&verifier))
        .with_client_auth_cert(chain, key.key()?)
        .map_err(key_mismatch)?;
    dialing.alpn_protocols = vec![PROTOCOL.to_vec()];
    dialing.resumption = Resumption::disabled();
    let authorities = ca.certificates()?;
    Ok(Configs { authorities, server: Arc::new(listening), client: dialing, verifier })
}
