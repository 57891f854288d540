//! The authorities of a cluster that manages its own certificates, and the rules for rotating them.
//!
//! Every replica has a copy, which replicas exchange directly. The keys are not in the Raft log, so a
//! replica can sign its certificates without a quorum. A backup has only the client authority, encrypted.
//!
//! A rotation adds a generation. Each replica then takes three steps, none of which breaks a handshake:
//!
//! 1. It trusts the new generation as soon as it receives it.
//! 2. It signs with it once all members trust it.
//! 3. It deletes the older generations once all members sign with it.
//!
//! Generations are totally ordered, so rotations that start on two replicas at once converge on the same one.

pub(crate) mod authority;
pub(crate) mod fingerprint;

use std::path::Path;

use serde::{Deserialize, Serialize};

use crate::error::Error;
use crate::limits::PREDECESSORS_MAX;
use authority::Authority;

/// The name of the keyring's file in a replica's data directory.
pub const KEYRING_FILE: &str = "authority.json";

/// A replica's copy of the cluster's authorities. It contains their private keys.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Keyring {
    /// The trusted generations, oldest first.
    generations: Vec<Generation>,
    /// The generation that signs this replica's certificates. It is one of `generations`.
    signing: GenerationId,
}

/// The authorities to replace in a rotation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Rotation {
    /// Only the authority between replicas, to shut out the removed replica with this ID. Clients and workers
    /// notice nothing.
    Without(u64),
    /// Also the authority that clients and workers trust.
    All,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
struct GenerationId {
    number: u64,
    /// The peer authority's certificate, which is unique and so breaks ties.
    certificate: String,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Generation {
    number: u64,
    pub(crate) peers: Authority,
    pub(crate) clients: Authority,
    /// The previous client authorities, newest first.
    pub(crate) predecessors: Vec<Predecessor>,
    /// The last replica whose removal caused a rotation.
    without: Option<u64>,
}

/// A replaced client authority, without its key.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Predecessor {
    certificate: String,
    /// The certificate of the CA that replaced this one, cross-signed by this one as an intermediate.
    pub(crate) cross_signed: String,
}

impl Generation {
    fn id(&self) -> GenerationId {
        GenerationId { number: self.number, certificate: self.peers.certificate.clone() }
    }

    fn successor(&self, rotation: Option<Rotation>) -> Result<Self, rcgen::Error> {
        let peers = Authority::generate("peers")?;
        let mut next = Self { number: self.number.saturating_add(1), peers, ..self.clone() };
        if let Some(Rotation::Without(replica)) = rotation {
            next.without = Some(replica);
        }
        if rotation == Some(Rotation::All) {
            next.clients = Authority::generate("clients")?;
            let certificate = self.clients.certificate.clone();
            let cross_signed = self.clients.cross_sign(&next.clients)?;
            next.predecessors.insert(0, Predecessor { certificate, cross_signed });
            next.predecessors.truncate(PREDECESSORS_MAX);
        }
        Ok(next)
    }
}

impl Keyring {
    /// Generates the authorities of a new cluster.
    pub fn generate() -> Result<Self, Error> {
        let (peers, clients) = (Authority::generate("peers")?, Authority::generate("clients")?);
        let first =
            Generation { number: 1, peers, clients, predecessors: Vec::new(), without: None };
        Ok(Self { signing: first.id(), generations: vec![first] })
    }

    /// Reads a keyring's file.
    pub fn read(file: &Path) -> Result<Self, Error> {
        let bytes = std::fs::read(file).map_err(|error| Error::Unreadable {
            file: file.to_owned(),
            reason: error.to_string(),
        })?;
        Self::decode(&bytes).ok_or_else(|| Error::Unusable {
            file: file.to_owned(),
            reason: format!("the file is damaged; copy {KEYRING_FILE} from another replica"),
        })
    }

    /// Decodes the result of [`Self::reveal`]. There is no error text, because it could quote a key.
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        let read: Self = serde_json::from_slice(bytes).ok()?;
        (read.trusts(&read.signing) && read.generations.is_sorted_by_key(Generation::id))
            .then_some(read)
    }

    /// Encodes the keyring, including its private keys.
    pub fn reveal(&self) -> Vec<u8> {
        serde_json::to_vec(self).expect("strings and numbers can be encoded")
    }

    /// Returns whether a rotation is in progress.
    pub fn is_rotating(&self) -> bool {
        self.generations.len() > 1
    }

    /// Returns the authorities that clients should trust, in PEM, oldest first. The first one is accepted for
    /// every replica, also during a rotation.
    pub fn client_authorities(&self) -> String {
        let mut all: Vec<_> =
            self.generations.iter().map(|one| &*one.clients.certificate).collect();
        all.dedup();
        all.concat()
    }

    /// Returns the replaced client authorities that can still verify the replicas, in PEM.
    pub fn previous_client_authorities(&self) -> String {
        self.signer().predecessors.iter().map(|one| &*one.certificate).collect()
    }

    /// Returns the keyring for a restored cluster, which keeps its clients and rejects its previous replicas.
    pub fn for_restored_cluster(&self) -> Result<Self, Error> {
        let next = self.newest().successor(None)?;
        Ok(Self { signing: next.id(), generations: vec![next] })
    }

    /// Returns the public certificates of the authorities between replicas, in PEM, oldest first.
    pub fn peer_authorities(&self) -> String {
        self.generations.iter().map(|one| &*one.peers.certificate).collect()
    }

    pub(crate) fn signer(&self) -> &Generation {
        let found = self.generations.iter().find(|one| one.id() == self.signing);
        found.expect("the signing generation is never deleted")
    }

    pub(crate) fn signing_number(&self) -> u64 {
        self.signing.number
    }

    pub(crate) fn newest_number(&self) -> u64 {
        self.newest().number
    }

    /// Returns the number of the oldest trusted generation.
    pub(crate) fn oldest_number(&self) -> u64 {
        self.generations.first().map_or(self.signing.number, |one| one.number)
    }

    /// Adds a generation. Repeating a rotation while it is in progress changes nothing.
    pub(crate) fn rotate(&mut self, rotation: Rotation) -> Result<(), Error> {
        let newest = self.newest();
        let is_repeated = match rotation {
            Rotation::Without(replica) => newest.without == Some(replica),
            Rotation::All => self.generations.iter().any(|one| one.clients != newest.clients),
        };
        if !is_repeated {
            self.generations.push(newest.successor(Some(rotation))?);
        }
        Ok(())
    }

    /// Adds the newer generations from another member's keyring (step 1 of a rotation). Deleted generations
    /// are not added again.
    pub(crate) fn merge(&mut self, other: &Self) {
        for generation in &other.generations {
            let id = generation.id();
            if id > self.signing && !self.trusts(&id) {
                self.generations.push(generation.clone());
            }
        }
        self.generations.sort_by_key(Generation::id);
    }

    /// Signs with the newest generation that all members trust, and deletes the generations older than any
    /// that a member signs with (steps 2 and 3 of a rotation).
    pub(crate) fn advance(&mut self, others: &[Self]) {
        let ids = self.generations.iter().map(Generation::id);
        if let Some(common) = ids.filter(|id| others.iter().all(|other| other.trusts(id))).max() {
            self.signing = common.max(self.signing.clone());
        }
        let oldest_in_use = others.iter().map(|other| &other.signing).fold(&self.signing, Ord::min);
        self.generations.retain(|one| one.id() >= *oldest_in_use);
    }

    fn trusts(&self, id: &GenerationId) -> bool {
        self.generations.iter().any(|one| one.id() == *id)
    }

    pub(crate) fn newest(&self) -> &Generation {
        self.generations.last().expect("the signing generation is never deleted")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Lets replica `i` exchange keyrings with all others, and checks that all still accept each other.
    fn step(all: &mut [Keyring], i: usize) {
        let mut own = all[i].clone();
        let mut others = Vec::new();
        for (_, other) in all.iter_mut().enumerate().filter(|(j, _)| *j != i) {
            other.merge(&own);
            others.push(other.clone());
        }
        for other in &others {
            own.merge(other);
        }
        own.advance(&others);
        all[i] = own;
        assert!(all.iter().all(|one| all.iter().all(|other| other.trusts(&one.signing))));
    }

    #[test]
    fn concurrent_rotations_converge_in_any_order() {
        let first = Keyring::generate().unwrap();
        let mut start = vec![first.clone(); 3];
        start[0].rotate(Rotation::All).unwrap();
        start[1].rotate(Rotation::All).unwrap();
        for order in 0..81 {
            let mut all = start.clone();
            let prefix = [order % 3, order / 3 % 3, order / 9 % 3, order / 27];
            for i in prefix.into_iter().chain([0, 1, 2, 0, 1, 2, 0, 1, 2]) {
                if all[i].is_rotating() {
                    step(&mut all, i);
                }
            }
            assert!(all.iter().all(|one| *one == all[0] && !one.is_rotating()), "order {order}");
            assert!(!all[0].trusts(&first.signing), "order {order}");
        }
    }

    #[test]
    fn a_deleted_generation_does_not_come_back() {
        let old = Keyring::generate().unwrap();
        let mut new = old.clone();
        new.rotate(Rotation::Without(2)).unwrap();
        new.advance(&[]);
        new.merge(&old);
        assert!(!new.trusts(&old.signing));
        assert_eq!(new.client_authorities(), old.client_authorities());
    }

    #[test]
    fn debug_output_has_no_keys() {
        let keyring = Keyring::generate().unwrap();
        assert!(String::from_utf8(keyring.reveal()).unwrap().contains("PRIVATE KEY"));
        assert!(!format!("{keyring:?}").contains("PRIVATE KEY"));
    }
}
