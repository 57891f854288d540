//! The text form of an invitation, which holds everything needed to join a cluster.

use stint_core::WorkerId;
use stint_tls::Fingerprint;

use crate::token::Secret;

/// An invitation for a new replica or remote worker: a secret, the cluster's id and its members' addresses.
#[derive(Debug, Clone)]
pub struct Invitation {
    /// The secret that authorizes joining.
    pub secret: Secret,
    /// The cluster's id.
    pub cluster: [u8; 16],
    /// The id and address of each member.
    pub peers: Vec<(WorkerId, String)>,
    /// The authority that verifies these addresses, if the cluster manages its own certificates. They are then
    /// client addresses in a replica's invitation too.
    pub authority: Option<Fingerprint>,
}

impl Invitation {
    /// Returns the text, which is a credential. It is not a `Display` impl, so that it cannot be logged by
    /// accident.
    pub fn reveal(&self) -> String {
        let peers: Vec<_> = self.peers.iter().map(|(id, at)| format!("{id}={at}")).collect();
        let cluster = hex::encode(self.cluster);
        let authority = self.authority.map_or_default(|it| format!("/{it}"));
        format!("{}/{cluster}/{}{authority}", self.secret.reveal(), peers.join(","))
    }

    /// Parses an invitation. The error describes what is malformed.
    pub fn parse(text: &str) -> Result<Self, &'static str> {
        let parts: Vec<&str> = text.trim().splitn(4, '/').collect();
        let [secret, cluster, peers, ..] = parts[..] else {
            return Err(
                "expected three parts separated by slashes; check that it was copied completely",
            );
        };
        let secret = Secret::parse(secret).ok_or("the first part is not a valid secret")?;
        let cluster =
            hex::FromHex::from_hex(cluster).map_err(|_| "the second part is not a cluster id")?;
        let peer = |peer: &str| {
            let (id, address) = peer.split_once('=')?;
            Some((id.parse().ok()?, address.to_owned()))
        };
        let peers: Option<Vec<_>> = peers.split(',').map(peer).collect();
        let peers = peers.ok_or("the third part is not a list of ID=ADDRESS pairs")?;
        let authority = parts.get(3).map(|text| text.parse()).transpose();
        let authority = authority.map_err(
            |_| "the fourth part is not a fingerprint; check that it was copied completely",
        )?;
        Ok(Self { secret, cluster, peers, authority })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_intact_invitations_parse() {
        let id = WorkerId::new(10).unwrap();
        let peers = vec![(id, "a.example:7500".to_owned()), (id, "[::1]:7500".to_owned())];
        let secret = Secret::generate().unwrap();
        let text =
            Invitation { secret, cluster: [0xab; 16], peers: peers.clone(), authority: None }
                .reveal();
        let managed = format!("{text}/sha256:{}", "0c".repeat(32));
        assert_eq!(Invitation::parse(&managed).unwrap().reveal(), managed);
        let read = Invitation::parse(&format!(" {text}\n")).unwrap();
        assert_eq!((read.reveal(), read.cluster, read.peers), (text.clone(), [0xab; 16], peers));
        let (secret, rest) = text.split_once('/').unwrap();
        for invalid in [
            String::new(),
            secret.to_owned(),
            rest.to_owned(),
            format!("{text}/sha256:0c"),
            format!("{secret}x/{rest}"),
            format!("{secret}/ab/00000000000a=a:1"),
            format!("{secret}/{}/00000000000a", "ab".repeat(16)),
            format!("{secret}/{}/", "ab".repeat(16)),
        ] {
            assert!(Invitation::parse(&invalid).is_err(), "{invalid}");
        }
    }
}
