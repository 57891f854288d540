//! Verifies the certificates of servers, including a self-signed one that the operator has named as a CA.
//!
//! `openssl req -x509` marks its certificate as a CA, and by default names the host only in the common name. webpki
//! rejects both. They are accepted here, as by curl, but only for the exact certificates in the operator's file.

use std::io;
use std::path::Path;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::crypto::{WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{CertificateError, DigitallySignedStruct, RootCertStore, SignatureScheme};

use crate::error::Error;
use crate::explain::explain_algorithm;
use crate::files::Pem;

/// The DER encoding of the object identifier of a common name.
const COMMON_NAME: [u8; 5] = [0x06, 0x03, 0x55, 0x04, 0x03];

/// The certificates that a client trusts.
#[derive(Debug)]
pub struct Trust {
    roots: RootCertStore,
    /// The certificates that a server may present as its own.
    pinned: Vec<CertificateDer<'static>>,
    algorithms: WebPkiSupportedAlgorithms,
}

impl Trust {
    /// Trusts the system's CAs and the certificates in `ca`.
    ///
    /// # Errors
    /// If `ca` is not a valid certificate file.
    pub fn load(ca: Option<&Path>) -> Result<Self, Error> {
        let mut trust = match ca {
            Some(ca) => Self::only(&Pem::read(ca)?)?,
            None => Self::new(RootCertStore::empty(), Vec::new()),
        };
        trust.roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
        Ok(trust)
    }

    /// Trusts only the certificates in `text`, and skips any that are unsupported.
    ///
    /// # Errors
    /// If the text is not valid PEM.
    pub fn from_pem(text: &str) -> io::Result<Self> {
        let all: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(text.as_bytes()).collect();
        let all = all.map_err(io::Error::other)?;
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(all.iter().cloned());
        Ok(Self::new(roots, all))
    }

    pub(crate) fn only(pem: &Pem) -> Result<Self, Error> {
        Ok(Self::new(pem.roots()?, pem.certificates()?))
    }

    fn new(roots: RootCertStore, pinned: Vec<CertificateDer<'static>>) -> Self {
        Self {
            roots,
            pinned,
            algorithms: crate::crypto_provider().signature_verification_algorithms,
        }
    }

    /// Verifies the chain, in DER, that `host` has presented in the handshake of another library.
    ///
    /// # Errors
    /// If the chain is not valid for `host`.
    pub fn verify_chain(&self, chain: Vec<Vec<u8>>, host: &str) -> io::Result<()> {
        let chain: Vec<_> = chain.into_iter().map(CertificateDer::from).collect();
        let none = || io::Error::other(rustls::Error::NoCertificatesPresented);
        let (own, issuers) = chain.split_first().ok_or_else(none)?;
        let name = ServerName::try_from(host).map_err(io::Error::other)?;
        let verified = self.verify_server_cert(own, issuers, &name, &[], UnixTime::now());
        verified.map(drop).map_err(|error| explain_algorithm(io::Error::other(error)))
    }

    /// Describes a failed handshake, with advice if the `ca` setting would fix it.
    pub fn describe_failure(error: &io::Error) -> String {
        let advice = match error.get_ref().and_then(|cause| cause.downcast_ref()) {
            Some(rustls::Error::InvalidCertificate(CertificateError::UnknownIssuer)) => {
                "; set `ca` to a file with the server's CA, or with its self-signed certificate"
            }
            Some(_) | None => "",
        };
        format!("TLS handshake failed: {error}{advice}")
    }
}

impl ServerCertVerifier for Trust {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        let Self { roots, pinned, algorithms } = self;
        let parsed = ParsedCertificate::try_from(end_entity)?;
        let is_pinned = pinned.iter().any(|known| known.as_ref() == end_entity.as_ref());
        let signed = verify_server_cert_signed_by_trust_anchor(
            &parsed,
            roots,
            intermediates,
            now,
            algorithms.all,
        );
        match signed {
            // webpki has checked the validity period before it reports this.
            Err(error) if is_ca_used_as_server(&error) => {
                if !is_pinned {
                    return Err(CertificateError::UnknownIssuer.into());
                }
            }
            other => other?,
        }
        match verify_server_name(&parsed, name) {
            Err(rustls::Error::InvalidCertificate(CertificateError::NotValidForNameContext {
                presented,
                ..
            })) if is_pinned && presented.is_empty() && has_common_name(end_entity, name) => {}
            other => other?,
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        verify_tls12_signature(message, cert, dss, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        verify_tls13_signature(message, cert, dss, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}

fn is_ca_used_as_server(error: &rustls::Error) -> bool {
    let rustls::Error::InvalidCertificate(CertificateError::Other(other)) = error else {
        return false;
    };
    matches!(other.0.downcast_ref(), Some(webpki::Error::CaUsedAsEndEntity))
}

fn has_common_name(certificate: &CertificateDer<'_>, name: &ServerName<'_>) -> bool {
    let Ok(parsed) = webpki::EndEntityCert::try_from(certificate) else { return false };
    let name = name.to_str();
    parsed.subject().windows(COMMON_NAME.len() + 2 + name.len()).any(|attribute| {
        let Some([_tag, length, text @ ..]) = attribute.strip_prefix(&COMMON_NAME) else {
            return false;
        };
        usize::from(*length) == text.len() && text.eq_ignore_ascii_case(name.as_bytes())
    })
}

#[cfg(test)]
mod tests {
    use rcgen::{BasicConstraints, Certificate, CertificateParams, DnType, IsCa, KeyPair};

    use super::*;

    fn self_signed(alternative_name: Option<&str>, last_year: i32) -> Certificate {
        let names = Vec::from_iter(alternative_name.map(str::to_owned));
        let mut params = CertificateParams::new(names).unwrap();
        params.distinguished_name.push(DnType::CommonName, "common.example");
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.not_after = rcgen::date_time_ymd(last_year, 1, 1);
        params.self_signed(&KeyPair::generate().unwrap()).unwrap()
    }

    fn verdict(ca: &Certificate, presented: &Certificate, host: &str) -> String {
        let trust = Trust::only(&Pem::in_memory("ca.pem".into(), ca.pem())).unwrap();
        let verified = trust.verify_chain(vec![presented.der().to_vec()], host);
        verified.map_or_else(|error| Trust::describe_failure(&error), |()| "accepted".to_owned())
    }

    #[test]
    fn a_named_certificate_must_be_valid_for_its_host() {
        for (name, last_year, host, expected) in [
            (Some("chat.example"), 4000, "chat.example", "accepted"),
            (Some("chat.example"), 4000, "common.example", "not valid for name"),
            (Some("chat.example"), 2000, "chat.example", "expired"),
            (None, 4000, "common.example", "accepted"),
            (None, 4000, "common.ex", "not valid for name"),
        ] {
            let certificate = self_signed(name, last_year);
            let verdict = verdict(&certificate, &certificate, host);
            assert!(verdict.contains(expected), "{name:?} {host}: {verdict}");
        }
    }

    #[test]
    fn an_unsupported_signature_is_described_in_words() {
        let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P521_SHA512).unwrap();
        let params = CertificateParams::new(["chat.example".to_owned()]).unwrap();
        let certificate = params.self_signed(&key).unwrap();
        assert_eq!(verdict(&certificate, &certificate, "chat.example"), "accepted");

        // The OIDs of ECDSA with SHA-512 and with SHA-224.
        let der = hex::encode(certificate.der()).replace("2a8648ce3d040304", "2a8648ce3d040301");
        let trust = Trust::from_pem(&certificate.pem()).unwrap();
        let error =
            trust.verify_chain(vec![hex::decode(der).unwrap()], "chat.example").unwrap_err();
        let text = Trust::describe_failure(&error);
        assert!(text.contains("certificate: it is signed with an unsupported algorithm"), "{text}");
        assert!(text.ends_with("SHA-512"), "{text}");
        assert!(crate::Outgoing::is_invalid_certificate(&error));
    }

    #[test]
    fn another_self_signed_certificate_is_refused() {
        let [named, other] = [4000; 2].map(|year| self_signed(Some("chat.example"), year));
        let verdict = verdict(&named, &other, "chat.example");
        assert!(verdict.contains("UnknownIssuer; set `ca`"), "{verdict}");
    }
}
