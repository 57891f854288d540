//! Validates `cluster.peers` and its keys. With them, a replica's IDs and address come from its data directory.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use anyhow::Context as _;
use stint_consensus::{FormationRecord, Member, PeerList};
use stint_core::{TokenHash, WorkerId};
use stint_credentials::Secret;
use stint_program::usage::Usage;
use stint_storage::Store;
use stint_tls::SharedSecret;
use toml::Spanned;
use toml::de::DeValue;

use super::check::relative_to;
use super::source::ConfigText;
use super::text::{Address, ClusterId, ReplicaId};
use super::{Error, file};
use crate::limits::MEMBERS_MAX;

/// The settings with which replicas form a cluster by themselves.
#[derive(Debug, Clone)]
pub struct PeersConfig {
    /// The entries of `cluster.peers`, each with its port.
    pub(crate) addresses: BTreeSet<String>,
    pub(crate) standbys: BTreeSet<String>,
    pub(crate) secret_file: PathBuf,
    pub(crate) admin_token_file: Option<PathBuf>,
    pub(crate) restore_from: Option<PathBuf>,
    /// The file with the key that unlocks backups.
    pub recovery_key_file: Option<PathBuf>,
    pub(crate) advertise_peer: Option<String>,
    advertise_client: Option<String>,
    client_port: u16,
    /// The record in the data directory. If it is unreadable, the start of the replica reports that.
    pub(super) record: FormationRecord,
}

impl PeersConfig {
    /// Returns the replica's peer address, unless it has yet to find itself in the list.
    pub fn own_address(&self) -> Option<&String> {
        self.advertise_peer.as_ref().or(self.record.address.as_ref())
    }

    /// Returns whether a listed name has only IPv6 addresses, which a listener on `0.0.0.0` does not serve.
    pub(crate) fn needs_ipv6(&self) -> bool {
        self.addresses.iter().chain(&self.standbys).any(|entry| {
            std::net::ToSocketAddrs::to_socket_addrs(entry)
                .is_ok_and(|mut all| all.all(|it| it.is_ipv6()))
        })
    }

    /// Returns the client address of this replica, if it has that peer address.
    pub(crate) fn client_address(&self, peer_address: &str) -> String {
        let host = peer_address.rsplit_once(':').map_or(peer_address, |(host, _)| host);
        self.advertise_client.clone().unwrap_or_else(|| format!("{host}:{}", self.client_port))
    }

    /// Returns the advertised addresses. The first peer stands in until the replica has found itself.
    pub(super) fn member(&self) -> Member {
        let peer_address =
            self.own_address().or(self.addresses.first()).cloned().unwrap_or_default();
        Member { client_address: self.client_address(&peer_address), peer_address }
    }

    /// Returns the lists with their secret.
    pub fn read_list(&self) -> Result<PeerList, Usage> {
        Ok(PeerList::new(self.addresses.clone(), self.standbys.clone(), self.read_secret()?))
    }

    pub(crate) fn read_secret(&self) -> Result<SharedSecret, Usage> {
        SharedSecret::read(&self.secret_file)
            .map_err(|error| Usage(format!("cluster.secret_file: {error}")))
    }

    /// Returns the hash of the token in `cluster.admin_token_file`, if that is set.
    pub fn read_admin_token(&self) -> Result<Option<TokenHash>, Usage> {
        let read = |file: &Path| {
            let text = stint_text::read(file)?;
            let token = Secret::from_text(stint_text::word(&text)).context(
                "expected one line of at least 32 ASCII characters without spaces; generate one with: \
                 openssl rand -hex 32",
            )?;
            anyhow::Ok(token.hash())
        };
        let Some(file) = &self.admin_token_file else { return Ok(None) };
        read(file).map(Some).map_err(|error| {
            Usage(format!("cluster.admin_token_file: {}: {error}", file.display()))
        })
    }
}

/// Validates the keys, and replaces the IDs with those of the data directory.
pub(super) fn peers(
    source: ConfigText<'_>,
    replica: &mut file::Replica,
    cluster: &mut file::Cluster,
    tls: &file::Tls,
) -> Result<Option<PeersConfig>, Error> {
    let files = [
        &cluster.secret_file,
        &cluster.admin_token_file,
        &cluster.restore_from,
        &cluster.recovery_key_file,
    ];
    let Some(list) = &cluster.peers else {
        let spans = files.into_iter().flatten().map(Spanned::span);
        let Some(span) = spans.chain(cluster.standbys.as_ref().map(Spanned::span)).next() else {
            return Ok(None);
        };
        return Err(source.error_at(&span, "this key only applies with cluster.peers"));
    };
    let invalid =
        |problem: &str| source.error_at(&list.span(), &format!("cluster.peers {problem}"));
    if !tls.managed || tls.peer_certificate.is_some() {
        return Err(invalid(
            "needs managed certificates; to convert a cluster without them, restore its backup with \
             cluster.restore_from",
        ));
    }
    let is_open = replica.insecure_open.as_ref().is_some_and(|open| *open.get_ref());
    if let (true, Some(file)) = (is_open, &cluster.admin_token_file) {
        let message =
            "admin_token_file enables authentication, but insecure_open = true disables it";
        return Err(source.error_at(&file.span(), message));
    }
    let [secret_file, admin_token_file, restore_from, recovery_key_file] =
        files.map(|file| file.as_ref().map(|file| relative_to(source.file, file.get_ref())));
    let dir = relative_to(source.file, replica.data_dir.get_ref());
    let advertised = |key: &Option<Spanned<Address>>| key.as_ref().map(|it| it.get_ref().0.clone());
    if !(1..=MEMBERS_MAX).contains(&list.get_ref().len()) {
        let message =
            format!("cluster.peers: expected 1 to {MEMBERS_MAX} replicas, including this one");
        return Err(source.error_at(&list.span(), &message));
    }
    let voters = addresses(source, "peers", list.get_ref(), &BTreeSet::new())?;
    let standbys = cluster.standbys.as_ref().map_or(&[][..], |it| it.get_ref());
    let config = PeersConfig {
        standbys: addresses(source, "standbys", standbys, &voters)?,
        addresses: voters,
        secret_file: secret_file.ok_or_else(|| invalid("needs cluster.secret_file"))?,
        admin_token_file,
        restore_from,
        recovery_key_file,
        advertise_peer: advertised(&replica.advertise_peer),
        advertise_client: advertised(&replica.advertise_client),
        client_port: replica.client_address.get_ref().0.port(),
        record: FormationRecord::read(&dir).ok().flatten().unwrap_or_default(),
    };
    if let Ok(Some(stored)) = Store::identity_of(&dir)
        && let Some(id) = WorkerId::new(stored.replica)
    {
        *replica.id.get_mut() = ReplicaId(id);
        cluster.id = ClusterId(stored.cluster);
    }
    Ok(Some(config))
}

/// Validates only these keys of a configuration, which a running replica reads again.
pub(super) fn of_source(source: ConfigText<'_>) -> Result<Option<PeersConfig>, Error> {
    let file::File { mut replica, mut cluster, tls, .. } = source.parse()?;
    peers(source, &mut replica, &mut cluster, tls.get_ref())
}

fn addresses(
    source: ConfigText<'_>,
    key: &str,
    list: &[Spanned<String>],
    taken: &BTreeSet<String>,
) -> Result<BTreeSet<String>, Error> {
    let mut all = BTreeSet::new();
    for entry in list {
        let problem =
            match with_port(entry.get_ref()).map(|it| !taken.contains(&it) && all.insert(it)) {
                Some(true) => continue,
                Some(false) => "is listed twice",
                None => "is not HOST or HOST:PEER_PORT, like a.example.org or [fd00::1]:7500",
            };
        let message = format!("cluster.{key}: \"{}\" {problem}", entry.get_ref());
        return Err(source.error_at(&entry.span(), &message));
    }
    Ok(all)
}

fn with_port(entry: &str) -> Option<String> {
    let is_plain = entry.chars().all(|c| c.is_ascii_alphanumeric() || "-._:[]".contains(c));
    let forms = [entry.to_owned(), format!("{entry}:7500")];
    let Address(address) = forms.into_iter().find_map(|text| Address::try_from(text).ok())?;
    let is_valid = match address.parse::<std::net::SocketAddr>() {
        Ok(socket) => !socket.ip().is_unspecified(),
        Err(_) => !address.contains(['[', ']']),
    };
    (is_plain && is_valid && !address.ends_with(":0")).then_some(address)
}

/// Returns the defaults for the keys that `cluster.peers` makes optional, or none without it. The IDs are placeholders.
pub(super) fn defaults(source: ConfigText<'_>) -> Option<[(&'static str, String); 6]> {
    let tree = source.tree().ok()?;
    let DeValue::Table(cluster) = tree.get_ref().get("cluster")?.get_ref() else { return None };
    let entries = cluster.get("peers")?.get_ref().as_array().into_iter().flat_map(|all| all.iter());
    let addresses: Vec<_> =
        entries.filter_map(|entry| with_port(entry.get_ref().as_str()?)).collect();
    let ports: BTreeSet<_> = addresses.iter().filter_map(|it| it.rsplit(':').next()).collect();
    let port = match ports.first() {
        Some(only) if ports.len() == 1 => *only,
        Some(_) | None => "7500",
    };
    let any = if addresses.iter().any(|it| it.starts_with('[')) { "[::]" } else { "0.0.0.0" };
    Some([
        ("replica.id", format!("\"{:012}\"", 0)),
        ("cluster.id", format!("\"{:032}\"", 0)),
        ("replica.data_dir", "\"/var/lib/stint\"".to_owned()),
        ("replica.client_address", format!("\"{any}:7400\"")),
        ("replica.peer_address", format!("\"{any}:{port}\"")),
        ("tls.managed", "true".to_owned()),
    ])
}

#[cfg(test)]
mod tests {
    use crate::config::Config;

    fn load(cluster: &str) -> Result<Config, String> {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("stint.toml");
        std::fs::write(&file, format!("replica.data_dir = 'data'\n[cluster]\n{cluster}")).unwrap();
        Config::of_file(&file).map_err(|error| error.to_string())
    }

    #[test]
    fn the_list_implies_the_listen_address() {
        for (list, expected) in [
            ("'a', 'b:7500'", "0.0.0.0:7500"),
            ("'a:9', 'b:9'", "0.0.0.0:9"),
            ("'[fd00::1]', 'b:9'", "[::]:7500"),
        ] {
            let config = load(&format!("peers = [{list}]\nsecret_file = 's'")).unwrap();
            assert_eq!(config.peer_address.to_string(), expected);
        }
    }

    #[test]
    fn mistakes_are_named() {
        for (cluster, expected) in [
            ("peers = []", "1 to 9"),
            ("peers = ['a', 'a:7500']", "listed twice"),
            ("peers = ['a']\nstandbys = ['a']", "cluster.standbys: \"a\" is listed twice"),
            ("peers = ['a,b']", "is not HOST"),
            ("peers = ['a:99999']", "is not HOST"),
            ("peers = ['0.0.0.0']", "is not HOST"),
            ("peers = ['a']", "needs cluster.secret_file"),
            ("peers = ['a']\n[tls]\nmanaged = false", "needs managed certificates"),
        ] {
            let error = load(cluster).unwrap_err();
            assert!(error.contains(expected), "{cluster}: {error}");
        }
    }
}
