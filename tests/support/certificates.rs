//! A certificate authority for a single test.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU8, Ordering};
use std::time::{Duration, SystemTime};

use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair};

use super::cluster::CLUSTER_ID;

/// Counter that gives each authority a unique name.
static AUTHORITIES: AtomicU8 = AtomicU8::new(1);

/// A certificate authority and the path of its certificate.
#[derive(Debug)]
pub(crate) struct Authority {
    issuer: CertifiedIssuer<'static, KeyPair>,
    pub(crate) certificate: PathBuf,
}

impl Authority {
    /// Creates an authority with a unique name.
    pub(crate) fn new(dir: &Path) -> Self {
        let number = AUTHORITIES.fetch_add(1, Ordering::Relaxed);
        let mut params = CertificateParams::default();
        params.distinguished_name.push(DnType::CommonName, format!("authority {number}"));
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let key = KeyPair::generate().expect("invalid key");
        let issuer = CertifiedIssuer::self_signed(params, key).expect("no certificate");
        let certificate = dir.join(format!("authority-{number}.pem"));
        fs::write(&certificate, issuer.pem()).expect("I/O error");
        Self { issuer, certificate }
    }

    /// Signs a certificate for `name` and writes it to `stem.pem`, with the key in `stem.key`.
    pub(crate) fn sign(&self, name: &str, stem: &Path) {
        self.sign_for(name, stem, Duration::from_hours(365 * 24));
    }

    /// Like `sign`, but the certificate expires after `lifetime`.
    pub(crate) fn sign_for(&self, name: &str, stem: &Path, lifetime: Duration) {
        let key = KeyPair::generate().expect("invalid key");
        let mut params = CertificateParams::new(vec![name.to_owned()]).expect("invalid name");
        params.not_after = (SystemTime::now() + lifetime).into();
        let signed = params.signed_by(&key, &self.issuer).expect("no certificate");
        // Write the key first, so that a new certificate is never on disk without its key.
        write_key(&stem.with_extension("key"), &key);
        fs::write(stem.with_extension("pem"), signed.pem()).expect("I/O error");
    }
}

/// Returns the name in a replica's peer certificate.
pub(crate) fn peer_name(id: &str) -> String {
    format!("{id}.{CLUSTER_ID}.stint")
}

/// Writes a key that only its owner can read. Replicas reject other permissions.
fn write_key(file: &Path, key: &KeyPair) {
    use std::os::unix::fs::PermissionsExt as _;

    fs::write(file, key.serialize_pem()).expect("I/O error");
    fs::set_permissions(file, fs::Permissions::from_mode(0o600)).expect("I/O error");
}
