//! Identifies an authority by a hash, which is short enough for an invitation.

use std::fmt;
use std::str::FromStr;

use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;
use sha2::{Digest as _, Sha256};

const PREFIX: &str = "sha256:";
const PEM_END: &str = "-----END CERTIFICATE-----\n";

/// The SHA-256 of a certificate in DER, as `openssl x509 -fingerprint -sha256` computes it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Fingerprint([u8; 32]);

impl Fingerprint {
    pub(crate) fn of(bytes: &[u8]) -> Self {
        Self(Sha256::digest(bytes).into())
    }

    /// Returns the fingerprint of the first certificate in `pem`, if it has one.
    pub fn of_first(pem: &str) -> Option<Self> {
        CertificateDer::from_pem_slice(pem.as_bytes()).ok().map(|der| Self::of(&der))
    }

    /// Extracts only the certificate with this fingerprint from `pem`, which may come from an unverified
    /// source.
    pub fn select(self, pem: &str) -> Option<String> {
        let is_only_match = |section: &&str| {
            let mut found = CertificateDer::pem_slice_iter(section.as_bytes());
            // A second certificate in the section would be trusted along with the first.
            section.matches("-----").count() == 4
                && found.next().is_some_and(|der| der.is_ok_and(|der| Self::of(&der) == self))
                && found.next().is_none()
        };
        pem.split_inclusive(PEM_END).find(is_only_match).map(str::to_owned)
    }

    /// Returns the first 16 hexadecimal digits.
    pub(crate) fn short(self) -> String {
        self.to_string().chars().skip(PREFIX.len()).take(16).collect()
    }
}

impl fmt::Display for Fingerprint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{PREFIX}{}", hex::encode(self.0))
    }
}

impl FromStr for Fingerprint {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        const EXPECTED: &str = "a fingerprint is sha256: followed by 64 hexadecimal digits";
        let digits = text.strip_prefix(PREFIX).ok_or(EXPECTED)?;
        hex::FromHex::from_hex(digits).map(Self).map_err(|_| EXPECTED)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::keyring::authority::Authority;

    #[test]
    fn only_complete_fingerprints_parse() {
        let text = Fingerprint::of(b"abc").to_string();
        assert!(text.starts_with("sha256:ba7816bf8f01cfea"), "{text}");
        assert_eq!(text.parse(), Ok(Fingerprint::of(b"abc")));
        for invalid in [format!("{text}0"), text.replace("ba", "+a"), text.replace(PREFIX, "")] {
            assert!(invalid.parse::<Fingerprint>().is_err(), "{invalid}");
        }
    }

    #[test]
    fn select_never_returns_another_certificate() {
        let [ours, other] = [(); 2].map(|()| Authority::generate("test").unwrap().certificate);
        let fingerprint = Fingerprint::of_first(&ours).unwrap();
        assert_eq!(fingerprint.select(&format!("{other}{ours}{other}")), Some(ours.clone()));
        assert_eq!(fingerprint.select(&other), None);
        let unsplit = format!("{}{other}", ours.replace('\n', "\r\n"));
        assert_eq!(fingerprint.select(&unsplit), None);
    }
}
