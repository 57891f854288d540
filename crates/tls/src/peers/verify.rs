//! Verifies replica certificates: signed by the cluster's CA, and carrying a replica name.
//!
//! The standard verifiers check the chain, the validity period and the name. This module also requires
//! exactly one replica name, which must belong to this cluster and must not be a wildcard.
//!
//! The validity period is ignored for a certificate that a replica has signed for itself. That replica has the
//! authority's key and could sign any period, so the check would only let a wrong clock split the cluster.

use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;
use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::CryptoProvider;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::WebPkiClientVerifier;
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{
    CertificateError, DigitallySignedStruct, DistinguishedName, Error, OtherError, RootCertStore,
    SignatureScheme,
};
use thiserror::Error;

use crate::name::{KEYRING_HOLDER, NameError, PeerName, has_name};

/// Verifies replica certificates, as both client and server.
#[derive(Debug)]
pub(crate) struct Verifier {
    me: PeerName,
    clients: Arc<dyn ClientCertVerifier>,
    servers: Arc<WebPkiServerVerifier>,
    /// The first chain that a server has presented to this verifier.
    pub(crate) presented: OnceLock<Presented>,
    /// The last chain of an unknown issuer that a client has presented under a name of this cluster.
    pub(crate) untrusted_client: Mutex<Option<Presented>>,
}

/// The part of a peer's chain that follows its certificate, and whether that certificate was trusted.
#[derive(Debug)]
pub(crate) struct Presented {
    pub(crate) intermediates: Vec<CertificateDer<'static>>,
    pub(crate) is_issuer_unknown: bool,
}

impl Presented {
    fn new(intermediates: &[CertificateDer<'_>], error: Option<&Error>) -> Self {
        Self {
            intermediates: intermediates.iter().map(|one| one.clone().into_owned()).collect(),
            is_issuer_unknown: error == Some(&CertificateError::UnknownIssuer.into()),
        }
    }
}

/// The reason for rejecting a certificate that the CA has signed.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
enum PeerError {
    #[error("the certificate does not identify a replica: {0}")]
    NameError(#[from] NameError),
    #[error("the certificate belongs to {0} of another cluster; this replica is {1}")]
    OtherCluster(PeerName, PeerName),
    #[error("the certificate belongs to {0}, which is this replica itself; each needs its own")]
    OwnName(PeerName),
    #[error("the certificate belongs to {found}, expected {expected}")]
    WrongReplica { found: PeerName, expected: String },
}

impl From<PeerError> for Error {
    fn from(mismatch: PeerError) -> Self {
        CertificateError::Other(OtherError(Arc::new(mismatch))).into()
    }
}

impl Verifier {
    /// Creates a verifier that trusts `roots`, or describes why they are invalid.
    pub(crate) fn new(
        me: PeerName,
        roots: RootCertStore,
        provider: &Arc<CryptoProvider>,
    ) -> Result<Self, String> {
        let roots = Arc::new(roots);
        let clients =
            WebPkiClientVerifier::builder_with_provider(Arc::clone(&roots), Arc::clone(provider));
        let servers = WebPkiServerVerifier::builder_with_provider(roots, Arc::clone(provider));
        Ok(Self {
            me,
            clients: clients.build().map_err(|error| error.to_string())?,
            servers: servers.build().map_err(|error| error.to_string())?,
            presented: OnceLock::new(),
            untrusted_client: Mutex::default(),
        })
    }

    /// Returns a copy that has not been presented with a chain.
    pub(crate) fn for_one_handshake(&self) -> Self {
        let (clients, servers) = (Arc::clone(&self.clients), Arc::clone(&self.servers));
        Self {
            me: self.me,
            clients,
            servers,
            presented: OnceLock::new(),
            untrusted_client: Mutex::default(),
        }
    }

    /// Verifies this replica's own certificate as its peers will.
    pub(crate) fn verify_own_chain(&self, chain: &[CertificateDer<'static>]) -> Result<(), String> {
        let Some((own, intermediates)) = chain.split_first() else {
            return Err("the certificate chain is empty".to_owned());
        };
        let name = PeerName::from_certificate(own, self.me).map_err(|error| error.to_string())?;
        if name != self.me {
            return Err(format!(
                "the certificate belongs to {name}, but this replica is {}",
                self.me
            ));
        }
        let server_name = self.me.server_name();
        let verified = verify_at(own, UnixTime::now(), |at| {
            self.clients.verify_client_cert(own, intermediates, at)?;
            self.servers.verify_server_cert(own, intermediates, &server_name, &[], at)
        });
        verified.map(|_| ()).map_err(|error| {
            let text = format!("the other replicas would not accept it under peer_ca: {error}");
            crate::describe_unsupported_algorithm(&text).unwrap_or(text)
        })
    }

    /// Returns the replica name in `certificate`. Fails if the name belongs to another cluster.
    fn peer(&self, certificate: &CertificateDer<'_>) -> Result<PeerName, PeerError> {
        let name = PeerName::from_certificate(certificate, self.me)?;
        if name.cluster != self.me.cluster {
            return Err(PeerError::OtherCluster(name, self.me));
        }
        Ok(name)
    }
}

/// Verifies a certificate at `now`, or at any time if its replica has signed it for itself.
fn verify_at<T>(
    certificate: &CertificateDer<'_>,
    now: UnixTime,
    verify: impl Fn(UnixTime) -> Result<T, Error>,
) -> Result<T, Error> {
    if has_name(certificate, KEYRING_HOLDER) { at_any_time(now, verify) } else { verify(now) }
}

/// Repeats a verification at the nearest time within the validity period, if `now` is outside it.
pub(crate) fn at_any_time<T>(
    now: UnixTime,
    verify: impl Fn(UnixTime) -> Result<T, Error>,
) -> Result<T, Error> {
    match verify(now) {
        Err(Error::InvalidCertificate(
            CertificateError::NotValidYetContext { not_before: nearest, .. }
            | CertificateError::ExpiredContext { not_after: nearest, .. },
        )) => verify(nearest),
        outcome => outcome,
    }
}

impl ClientCertVerifier for Verifier {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.clients.root_hint_subjects()
    }

    fn verify_client_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        let verify = |at| self.clients.verify_client_cert(end_entity, intermediates, at);
        let verified = verify_at(end_entity, now, verify).inspect_err(|error| {
            let presented = Presented::new(intermediates, Some(error));
            if presented.is_issuer_unknown && self.peer(end_entity).is_ok() {
                *self.untrusted_client.lock() = Some(presented);
            }
        })?;
        self.peer(end_entity)?;
        Ok(verified)
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.clients.verify_tls12_signature(message, cert, dss)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.clients.verify_tls13_signature(message, cert, dss)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.clients.supported_verify_schemes()
    }
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        server_name: &ServerName<'_>,
        ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let verified = verify_at(end_entity, now, |at| {
            self.servers.verify_server_cert(
                end_entity,
                intermediates,
                server_name,
                ocsp_response,
                at,
            )
        });
        self.presented.get_or_init(|| Presented::new(intermediates, verified.as_ref().err()));
        // Replace a name mismatch with a clearer error that names both replicas.
        let is_misnamed = |error: &Error| {
            matches!(
                error,
                Error::InvalidCertificate(
                    CertificateError::NotValidForName
                        | CertificateError::NotValidForNameContext { .. }
                )
            )
        };
        if let Err(error) = &verified
            && !is_misnamed(error)
        {
            return verified;
        }
        let found = self.peer(end_entity)?;
        let expected = server_name.to_str().into_owned();
        if found.to_string() != expected {
            let mismatch = if found == self.me {
                PeerError::OwnName(found)
            } else {
                PeerError::WrongReplica { found, expected }
            };
            return Err(mismatch.into());
        }
        verified
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.servers.verify_tls12_signature(message, cert, dss)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.servers.verify_tls13_signature(message, cert, dss)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.servers.supported_verify_schemes()
    }
}
