//! Validates the TLS settings, and where plain text is allowed.

use std::net::IpAddr;
use std::path::PathBuf;

use stint_consensus::Member;
use stint_tls::{CA_FILE, Files, ManagedConfig, PeerFiles};
use toml::Spanned;

use super::Error;
use super::check::relative_to;
use super::file;
use super::source::ConfigText;
use super::text::ListenAddress;
use crate::limits::{CERTIFICATE_LIFETIME, CERTIFICATE_LIFETIME_MAX, CERTIFICATE_LIFETIME_MIN};

/// The names in every managed client-facing certificate: the names that all replicas share, and the local
/// host.
const COMMON_NAMES: [&str; 5] = ["stint", stint_tls::READY_NAME, "localhost", "127.0.0.1", "::1"];

/// The paths of a replica's TLS files, which are loaded at startup.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Tls {
    /// Set if the replica signs its own certificates. It then has no files for clients or peers.
    pub managed: Option<ManagedConfig>,
    /// `None` if clients connect in plain text.
    pub clients: Option<Files>,
    /// `None` if peers connect in plain text.
    pub(crate) peers: Option<PeerFiles>,
    /// The CA that signed the client-facing certificates. It is passed to job processes.
    pub client_ca: Option<PathBuf>,
    /// If set, remote workers must present a certificate from this CA as well as their token.
    pub(crate) workers_ca: Option<PathBuf>,
}

/// Checks that each listener has all of its files or none, and that only loopback listeners use plain text
/// unless `insecure_plain_text` is set.
pub(super) fn tls(
    source: ConfigText<'_>,
    replica: &file::Replica,
    member: &Member,
    tls: Spanned<file::Tls>,
) -> Result<Tls, Error> {
    let given = tls.get_ref();
    if given.managed {
        return managed(source, replica, member, &tls);
    }
    if given.names.is_some() || given.certificate_lifetime.is_some() {
        let message = "tls: names and certificate_lifetime only apply with managed = true";
        return Err(source.error_at(&tls.span(), message));
    }
    files(source, replica, tls)
}

fn managed(
    source: ConfigText<'_>,
    replica: &file::Replica,
    member: &Member,
    tls: &Spanned<file::Tls>,
) -> Result<Tls, Error> {
    let given = tls.get_ref();
    let client_files = [&given.client_certificate, &given.client_key, &given.workers_ca];
    let peer_files = [&given.peer_certificate, &given.peer_key, &given.peer_ca];
    if client_files.into_iter().chain(peer_files).any(Option::is_some) {
        let message = "tls: with managed = true the replica signs its own certificates; remove all \
             files except client_ca";
        return Err(source.error_at(&tls.span(), message));
    }
    let lifetime =
        given.certificate_lifetime.as_ref().map_or(CERTIFICATE_LIFETIME, |it| it.get_ref().0);
    if !(CERTIFICATE_LIFETIME_MIN..=CERTIFICATE_LIFETIME_MAX).contains(&lifetime) {
        let place = given.certificate_lifetime.as_ref().map_or(tls.span(), Spanned::span);
        return Err(
            source.error_at(&place, "tls.certificate_lifetime: must be between 1m and 366d")
        );
    }
    let host = member.client_address.rsplit_once(':').map_or("", |(host, _)| host);
    let mut names = vec![host.trim_matches(['[', ']']).to_owned()];
    names.extend(given.names.iter().flat_map(Spanned::get_ref).cloned());
    let is_dns = |c: char| c.is_ascii_alphanumeric() || "-._*".contains(c);
    let is_name = |name: &str| {
        name.parse::<IpAddr>().is_ok() || (!name.is_empty() && name.chars().all(is_dns))
    };
    if let Some(name) = names.iter().find(|name| !is_name(name)) {
        let place = given.names.as_ref().map_or(tls.span(), Spanned::span);
        let message = format!("tls: \"{name}\" is not a host name or IP address without a port");
        return Err(source.error_at(&place, &message));
    }
    names.extend(COMMON_NAMES.map(str::to_owned));
    let dir = relative_to(source.file, replica.data_dir.get_ref());
    let client_ca =
        given.client_ca.as_ref().map_or(dir.join(CA_FILE), |ca| relative_to(source.file, ca));
    let managed = Some(ManagedConfig { dir, names, lifetime });
    Ok(Tls { managed, client_ca: Some(client_ca), ..Tls::default() })
}

fn files(
    source: ConfigText<'_>,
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
        ..
    } = tls.into_inner();
    let relative_to = |path: PathBuf| relative_to(source.file, &path);
    let incomplete = |key_names: &str| {
        let message = format!("tls: {key_names} must be set together");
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
    let check_listener =
        |key: &str, address: &Spanned<ListenAddress>, is_encrypted: bool, keys: &str| {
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
    check_listener("client_address", &replica.client_address, clients.is_some(), client_keys)?;
    let peer_keys = "peer_certificate, peer_key and peer_ca";
    check_listener("peer_address", &replica.peer_address, peers.is_some(), peer_keys)?;
    Ok(Tls {
        managed: None,
        clients,
        peers,
        client_ca: client_ca.map(relative_to),
        workers_ca: workers_ca.map(relative_to),
    })
}
