//! A certificate authority that stint creates, with its key.

use std::time::{Duration, SystemTime};

use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa,
    Issuer, KeyPair, KeyUsagePurpose, PublicKeyData,
};
use serde::{Deserialize, Serialize};

use crate::keyring::fingerprint::Fingerprint;
use crate::limits::{AUTHORITY_YEARS, BACKDATING, VALIDITY_PERIOD};

/// A self-signed certificate and its private key, both in PEM.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, derive_more::Debug)]
#[debug("Authority({name})")]
pub(crate) struct Authority {
    pub(crate) certificate: String,
    key: String,
    /// The subject's common name.
    name: String,
    /// The start of the certificates that older releases sign, in seconds since the Unix epoch.
    valid_from: u64,
}

/// The contents of a certificate to sign.
pub(crate) struct Subject {
    /// DNS names and IP addresses.
    pub(crate) names: Vec<String>,
    /// Whether the certificate can also authenticate the side that connects.
    pub(crate) is_peer: bool,
    pub(crate) expires_at: SystemTime,
}

impl Authority {
    /// Generates an authority. `purpose` appears in its name.
    pub(crate) fn generate(purpose: &str) -> Result<Self, rcgen::Error> {
        let key = KeyPair::generate()?;
        // Verifiers look up issuers by name, so each key needs its own.
        let name = format!("stint {purpose} {}", Fingerprint::of(key.public_key_raw()).short());
        let valid_from = since_epoch(SystemTime::now()).saturating_sub(BACKDATING).as_secs();
        let mut new =
            Self { certificate: String::new(), key: key.serialize_pem(), name, valid_from };
        new.certificate = new.params().self_signed(&key)?.pem();
        Ok(new)
    }

    /// Signs a certificate for `key`, and returns it in PEM.
    pub(crate) fn sign(
        &self,
        subject: Subject,
        key: &impl PublicKeyData,
    ) -> Result<String, rcgen::Error> {
        let mut params = CertificateParams::new(subject.names)?;
        params.distinguished_name = common_name("stint replica");
        let end = Duration::from_secs(since_epoch(subject.expires_at).as_secs());
        let epoch = rcgen::date_time_ymd(1970, 1, 1);
        params.not_before = epoch + end.saturating_sub(VALIDITY_PERIOD);
        params.not_after = epoch + end;
        params.is_ca = IsCa::ExplicitNoCa;
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
        if subject.is_peer {
            params.extended_key_usages.push(ExtendedKeyUsagePurpose::ClientAuth);
        }
        params.use_authority_key_identifier_extension = true;
        Ok(params.signed_by(key, &self.issuer()?)?.pem())
    }

    /// Signs `successor` as an intermediate authority, so that clients that trust only this authority accept
    /// the successor's certificates.
    pub(crate) fn cross_sign(&self, successor: &Self) -> Result<String, rcgen::Error> {
        let mut params = successor.params();
        params.use_authority_key_identifier_extension = true;
        Ok(params.signed_by(&KeyPair::from_pem(&successor.key)?, &self.issuer()?)?.pem())
    }

    fn issuer(&self) -> Result<Issuer<'static, KeyPair>, rcgen::Error> {
        Ok(Issuer::new(self.params(), KeyPair::from_pem(&self.key)?))
    }

    fn params(&self) -> CertificateParams {
        let mut params = CertificateParams::default();
        params.distinguished_name = common_name(&self.name);
        params.not_before = rcgen::date_time_ymd(AUTHORITY_YEARS.0, 1, 1);
        params.not_after = rcgen::date_time_ymd(AUTHORITY_YEARS.1, 1, 1);
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        params
    }
}

fn common_name(name: &str) -> DistinguishedName {
    let mut all = DistinguishedName::new();
    all.push(DnType::CommonName, name);
    all
}

fn since_epoch(time: SystemTime) -> Duration {
    time.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default()
}
