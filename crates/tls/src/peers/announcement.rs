//! Lets a replica with managed certificates find out why a peer's authorities differ from its own.
//!
//! After a rotation, a replica with the previous keys cannot complete a handshake, so it can ask nothing. It must
//! not get the new keys either: a removed replica and a stolen copy of a disk have the same previous keys, and
//! can pose as any member. Each replica therefore appends an announcement to its certificate chain, which a
//! dialing replica receives even if the handshake then fails. The announcement is a certificate whose names
//! state the oldest generation that its sender trusts, the one that it signs with, and the replicas that were removed
//! last. The authority for clients signs it, because a removal keeps that authority, and its successors are
//! cross-signed.
//!
//! An outdated replica may know no current member to dial, so the members also present their chains to it.

use std::sync::Arc;

use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::ServerCertVerifier as _;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use webpki::EndEntityCert;

use crate::files::Pem;
use crate::keyring::{KEYRING_FILE, Keyring};
use crate::limits::ANNOUNCED_REMOVALS_MAX;
use crate::name::has_name;
use crate::peers::verify::{Presented, at_any_time};

/// The end of the name that starts with the number of the oldest trusted generation.
const GENERATION_SUFFIX: &str = ".generation.stint";

/// The end of the name that starts with the number of the signing generation.
const SIGNING_SUFFIX: &str = ".signing.stint";

/// The reason why a peer and this replica do not accept each other's managed certificates.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum KeyringMismatch {
    /// The peer has proved that this replica was removed.
    Removed,
    /// The peer has proved that a rotation has replaced this replica's keys.
    LocalOutdated,
    /// The peer's keys are from before a rotation.
    RemoteOutdated,
    /// The peer's authority is not trusted, and it has made no announcement that this replica can verify.
    Unknown,
}

/// Returns the names of a replica's announcement. `removed` is sorted from the oldest removal.
pub(crate) fn names(keyring: &Keyring, removed: &[u64]) -> Vec<String> {
    let generation = format!("{}{GENERATION_SUFFIX}", keyring.oldest_number());
    let removed = removed.iter().rev().take(ANNOUNCED_REMOVALS_MAX).copied().map(removed_name);
    let signing = format!("{}{SIGNING_SUFFIX}", keyring.signing_number());
    [generation, signing].into_iter().chain(removed).collect()
}

/// Compares the chain that a peer has presented with the keyring of replica `me`.
pub(crate) fn compare(me: u64, own: &Keyring, presented: &Presented) -> Option<KeyringMismatch> {
    let unknown = presented.is_issuer_unknown.then_some(KeyringMismatch::Unknown);
    let Some((announcement, chain)) = presented.intermediates.split_first() else { return unknown };
    let Some(oldest) = number(announcement, GENERATION_SUFFIX) else { return unknown };
    // The members sign with a generation only after all of them have received it.
    let is_newer = oldest > own.signing_number()
        || number(announcement, SIGNING_SUFFIX) > Some(own.newest_number());
    if !is_newer || !is_authentic(own, announcement, oldest, chain) {
        let is_older = presented.is_issuer_unknown && oldest < own.oldest_number();
        return if is_older { Some(KeyringMismatch::RemoteOutdated) } else { unknown };
    }
    let is_removed = has_name(announcement, &removed_name(me));
    Some(if is_removed { KeyringMismatch::Removed } else { KeyringMismatch::LocalOutdated })
}

fn removed_name(replica: u64) -> String {
    format!("{replica:012x}.removed.stint")
}

fn number(announcement: &CertificateDer<'_>, suffix: &str) -> Option<u64> {
    let read = EndEntityCert::try_from(announcement).ok()?;
    read.valid_dns_names().find_map(|name| name.strip_suffix(suffix)?.parse().ok())
}

/// Checks the signature, but not the validity period: an announcement stays true.
fn is_authentic(
    own: &Keyring,
    announcement: &CertificateDer<'_>,
    oldest: u64,
    chain: &[CertificateDer<'_>],
) -> bool {
    let verify = || {
        let roots = Pem::in_memory(KEYRING_FILE.into(), own.client_authorities()).roots().ok()?;
        let provider = crate::crypto_provider();
        let verifier = WebPkiServerVerifier::builder_with_provider(Arc::new(roots), provider);
        let verifier = verifier.build().ok()?;
        let name = ServerName::try_from(format!("{oldest}{GENERATION_SUFFIX}")).ok()?;
        let verify = |at| verifier.verify_server_cert(announcement, chain, &name, &[], at);
        at_any_time(UnixTime::now(), verify).ok()
    };
    verify().is_some()
}
