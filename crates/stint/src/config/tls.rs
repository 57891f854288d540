//! Validates the TLS settings, and where plain text is allowed.

use std::path::PathBuf;

use stint_tls::{Files, PeerFiles};
use toml::Spanned;

use super::check::relative_to;
use super::file;
use super::source::{Error, Source};
use super::text::Listen;

/// The paths of a replica's TLS files, which are loaded at startup.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Tls {
    /// `None` if clients connect in plain text.
    pub(crate) clients: Option<Files>,
    /// `None` if peers connect in plain text.
    pub(crate) peers: Option<PeerFiles>,
    /// The CA that signed the client-facing certificates. It is passed to job processes.
    pub(crate) client_ca: Option<PathBuf>,
    /// If set, remote workers must present a certificate from this CA as well as their token.
    pub(crate) workers_ca: Option<PathBuf>,
}

/// Checks that each listener has all of its files or none, and that only loopback listeners use plain text
/// unless `insecure_plain_text` is set.
pub(super) fn tls(
    source: Source<'_>,
    replica: &file::Replica,
    tls: Spanned<file::Tls>,
) -> Result<Tls, Error> {
    let place = tls.span();
    let file::Tls {
        client_certificate,
        client_key,
        client_ca,
        workers_ca,
        peer_certificate,
        peer_key,
        peer_ca,
    } = tls.into_inner();
    let relative_to = |path: PathBuf| relative_to(source.file, &path);
    let incomplete = |side: &str| {
        let message = format!("tls: {side} must be set together");
        Err(source.error_at(&place, &message))
    };
    let clients = match (client_certificate, client_key) {
        (Some(certificate), Some(key)) => {
            Some(Files { certificate: relative_to(certificate), key: relative_to(key) })
        }
        (None, None) => None,
        _ => return incomplete("client_certificate and client_key"),
    };
    let peers = match (peer_certificate, peer_key, peer_ca) {
        (Some(certificate), Some(key), Some(ca)) => Some(PeerFiles {
            own: Files { certificate: relative_to(certificate), key: relative_to(key) },
            ca: relative_to(ca),
        }),
        (None, None, None) => None,
        _ => return incomplete("peer_certificate, peer_key and peer_ca"),
    };
    if client_ca.is_some() && clients.is_none() {
        let message = "tls: client_ca without client_certificate and client_key would make jobs \
             use TLS against a plain-text listener";
        return Err(source.error_at(&place, message));
    }
    if workers_ca.is_some() && clients.is_none() {
        let message = "tls: workers_ca without client_certificate and client_key has no effect, \
             because workers only present certificates over TLS";
        return Err(source.error_at(&place, message));
    }
    let is_plain_allowed = replica.insecure_plain_text;
    let may_listen = |key: &str, address: &Spanned<Listen>, is_encrypted: bool, keys: &str| {
        let ip = address.get_ref().0.ip();
        if is_encrypted || ip.is_loopback() || is_plain_allowed {
            return Ok(());
        }
        let message = format!(
            "{key}: {ip} is reachable from other machines, and traffic would be in plain text; \
             set {keys} under [tls] (see docs/operations/security.md), listen on 127.0.0.1, \
             or, on a private network, set insecure_plain_text = true under [replica]"
        );
        Err(source.error_at(&address.span(), &message))
    };
    let client_keys = "client_certificate and client_key";
    may_listen("client_address", &replica.client_address, clients.is_some(), client_keys)?;
    let peer_keys = "peer_certificate, peer_key and peer_ca";
    may_listen("peer_address", &replica.peer_address, peers.is_some(), peer_keys)?;
    Ok(Tls {
        clients,
        peers,
        client_ca: client_ca.map(relative_to),
        workers_ca: workers_ca.map(relative_to),
    })
}
