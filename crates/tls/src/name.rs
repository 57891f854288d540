//! The DNS name that identifies a replica in its certificate.

use derive_more::Display;
use hex::FromHex;
use rustls::pki_types::{CertificateDer, ServerName};
use thiserror::Error;
use webpki::EndEntityCert;

/// The last label of replica names. It is not a public domain, so no public CA signs such a name.
const SUFFIX: &str = "stint";

/// The additional name in a certificate that a replica has signed for itself. An applicant's lacks it.
pub(crate) const KEYRING_HOLDER: &str = "keyring-holder.stint";

/// A replica's certificate name, `<replica>.<cluster>.stint`, with both IDs in their usual hex form. It
/// includes the cluster because one CA may sign for several clusters, whose replica IDs can collide.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Display)]
#[display("{replica:012x}.{}.{SUFFIX}", hex::encode(cluster))]
pub struct PeerName {
    /// The 48-bit replica ID.
    pub replica: u64,
    /// The cluster ID.
    pub cluster: [u8; 16],
}

/// The reason why a certificate does not identify one replica.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub(crate) enum NameError {
    #[error("it cannot be parsed: {0}")]
    Unparsable(String),
    #[error("it has no replica name such as {0}; its DNS names are: {1}")]
    Missing(PeerName, String),
    #[error("it has the names of two replicas, {0} and {1}; each replica needs its own")]
    Ambiguous(PeerName, PeerName),
}

impl PeerName {
    /// Parses a name, ignoring case. No other variation is accepted.
    fn parse(text: &str) -> Option<Self> {
        let mut labels = text.split('.');
        let (replica, cluster, suffix) = (labels.next()?, labels.next()?, labels.next()?);
        if !suffix.eq_ignore_ascii_case(SUFFIX) || labels.next().is_some() {
            return None;
        }
        let replica = u64::from_be_bytes(FromHex::from_hex(format!("0000{replica}")).ok()?);
        Some(Self { replica, cluster: FromHex::from_hex(cluster).ok()? })
    }

    /// Returns the one replica name in a certificate. Unrelated names are allowed, and wildcards never match.
    /// `example` appears in the error if there is none.
    pub(crate) fn from_certificate(
        certificate: &CertificateDer<'_>,
        example: Self,
    ) -> Result<Self, NameError> {
        let read = EndEntityCert::try_from(certificate)
            .map_err(|error| NameError::Unparsable(error.to_string()))?;
        let mut names = read.valid_dns_names().filter_map(Self::parse);
        match (names.next(), names.next()) {
            (Some(name), None) => Ok(name),
            (Some(one), Some(two)) => Err(NameError::Ambiguous(one, two)),
            (None, _) => {
                let all: Vec<_> = read.valid_dns_names().take(4).collect();
                let all = if all.is_empty() { "none".to_owned() } else { all.join(", ") };
                Err(NameError::Missing(example, all))
            }
        }
    }

    /// Returns the name to request in a handshake.
    pub(crate) fn server_name(self) -> ServerName<'static> {
        ServerName::try_from(self.to_string()).expect("hexadecimal labels are a DNS name")
    }
}

/// Returns whether a certificate has exactly this DNS name. Wildcards never match.
pub(crate) fn has_name(certificate: &CertificateDer<'_>, name: &str) -> bool {
    EndEntityCert::try_from(certificate)
        .is_ok_and(|read| read.valid_dns_names().any(|one| one == name))
}

#[cfg(test)]
mod tests {
    use super::*;

    const NAME: PeerName = PeerName { replica: 0x2a, cluster: [7; 16] };

    #[test]
    fn a_name_round_trips() {
        let text = NAME.to_string();
        assert_eq!(text, "00000000002a.07070707070707070707070707070707.stint");
        assert_eq!(PeerName::parse(&text), Some(NAME));
        assert_eq!(PeerName::parse(&text.to_uppercase()), Some(NAME));
    }

    #[test]
    fn malformed_names_are_rejected() {
        let text = NAME.to_string();
        for other in [
            text.replacen("00000000002a", "*", 1),
            text.replacen("00000000002a", "2a", 1),
            text.replacen("00000000002a", "+0000000002a", 1),
            text.replacen("0707", "07", 1),
            text.replacen(".stint", ".other", 1),
            format!("{text}."),
            format!("a.{text}"),
            format!("{text}.example.org"),
            String::new(),
        ] {
            assert_eq!(PeerName::parse(&other), None, "{other}");
        }
    }
}
