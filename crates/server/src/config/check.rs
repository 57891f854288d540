//! Converts the parsed file into a [`Config`] and validates constraints between keys.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::num::NonZeroU32;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use stint_consensus::{Member, Timing};
use stint_core::WorkerId;
use stint_declare::Length;
use stint_gateway::{Origin, PublicUrl};
use toml::Spanned;

use super::file::{self, File};
use super::source::ConfigText;
use super::text::{Address, AllowedOrigin};
use super::{Config, Error, Log, actions, levels, oidc, outbound, peers, private, tls, traces};
use crate::limits;

/// The default log filter. Openraft repeats what stint logs itself, many times a second while a peer is down.
pub(super) const DEFAULT_LOG_FILTER: &str = "info,openraft=error";

/// Parses and validates a replica's configuration.
pub(super) fn config(source: ConfigText<'_>) -> Result<Config, Error> {
    let File {
        mut replica,
        mut cluster,
        tls,
        limits,
        raft,
        worker,
        log,
        traces,
        oidc,
        outbound,
        webhook,
        actions,
    } = source.parse()?;
    let peers = peers::peers(source, &mut replica, &mut cluster, tls.get_ref())?;
    let id = replica.id.get_ref().0;
    let (member, initial_members) = membership(source, &replica, &cluster, peers.as_ref())?;
    let tls = tls::tls(source, &replica, &member, tls)?;
    let is_open = is_open(source, &replica, &cluster)?;
    let allowed_origins = allowed_origins(source, replica.allowed_origins.as_ref())?;
    let scheme = if tls.clients.is_some() || tls.managed.is_some() { "https" } else { "http" };
    let own_url = format!("{scheme}://{}", member.client_address);
    let public_url = public_url(source, &replica)?;
    let own_url = public_url.as_ref().map_or(own_url, |url| url.as_str().to_owned());
    let outbound = outbound::outbound(source, outbound)?;
    let single_sign_on = oidc::single_sign_on(source, &own_url, &outbound, oidc)?;
    let gateway = stint_gateway::Config {
        is_open,
        public_url,
        allowed_origins,
        single_sign_on,
        ..gateway(source, &limits)?
    };
    let data_dir = relative_to(source.file, replica.data_dir.get_ref());
    let mut worker = actions::worker(source, &data_dir, &outbound, worker, webhook, actions)?;
    let private = private::paths(source, &data_dir, "format.toml")?;
    if let Some(worker) = &mut worker {
        worker.private.clone_from(&private);
        worker.ca.clone_from(&tls.client_ca);
        worker.page_url.take_if(|_| gateway.public_url.is_some());
        worker.page_url.get_or_insert(own_url);
    }
    Ok(Config {
        id,
        cluster: cluster.id.0,
        data_dir,
        client_address: replica.client_address.get_ref().0,
        memory_bytes: memory(source, &replica)?,
        gateway,
        admin_token_hash: cluster.admin_token_hash.map(|hash| hash.0),
        peer_address: replica.peer_address.get_ref().0,
        tls,
        initial_members,
        peers,
        member,
        timing: timing(source, &raft)?,
        holds_level: cluster.hold_level,
        worker,
        private,
        worker_secret_file: cluster.worker_secret_file.map(|file| relative_to(source.file, &file)),
        metrics_token_file: cluster.metrics_token_file.map(|file| relative_to(source.file, &file)),
        log: self::log(source, log)?,
        traces: traces::traces(source, id, outbound, traces)?,
    })
}

/// Resolves a path relative to the configuration file. The result is absolute, because jobs run in other
/// directories.
pub(super) fn relative_to(file: &Path, path: &Path) -> PathBuf {
    let path = file.parent().map_or_else(|| path.to_owned(), |dir| dir.join(path));
    std::path::absolute(&path).unwrap_or(path)
}

/// Returns the replica's advertised addresses, and the initial members.
fn membership(
    source: ConfigText<'_>,
    replica: &file::Replica,
    cluster: &file::Cluster,
    peers: Option<&peers::PeersConfig>,
) -> Result<(Member, BTreeMap<WorkerId, Member>), Error> {
    let mut initial_members = members(source, &cluster.members)?;
    if let Some(peers) = peers {
        return Ok((peers.member(), peers.record.initial_members()));
    }
    let member = member(source, replica, &initial_members)?;
    initial_members.entry(replica.id.get_ref().0).and_modify(|listed| listed.clone_from(&member));
    Ok((member, initial_members))
}

fn members(
    source: ConfigText<'_>,
    members: &Spanned<Vec<file::Member>>,
) -> Result<BTreeMap<WorkerId, Member>, Error> {
    if members.get_ref().len() > limits::MEMBERS_MAX {
        let message =
            format!("cluster.members: at most {} members are allowed", limits::MEMBERS_MAX);
        return Err(source.error_at(&members.span(), &message));
    }
    let mut initial_members = BTreeMap::new();
    let mut peers = BTreeMap::new();
    let mut clients = BTreeMap::new();
    for member in members.get_ref() {
        let id = member.id.get_ref().0;
        for (seen, address) in
            [(&mut peers, &member.peer_address), (&mut clients, &member.client_address)]
        {
            if let Some(other) = seen.insert(address.get_ref().0.clone(), id) {
                let message = format!("member {id} has the same address as member {other}");
                return Err(source.error_at(&address.span(), &message));
            }
        }
        match initial_members.entry(id) {
            Entry::Occupied(_) => {
                let message = format!("member {id} is listed twice; each replica needs its own ID");
                return Err(source.error_at(&member.id.span(), &message));
            }
            Entry::Vacant(entry) => entry.insert(Member {
                peer_address: member.peer_address.get_ref().0.clone(),
                client_address: member.client_address.get_ref().0.clone(),
            }),
        };
    }
    Ok(initial_members)
}

/// Returns the replica's advertised addresses. An initial member takes them from `cluster.members`; a joining
/// replica has no member list and must set them itself.
fn member(
    source: ConfigText<'_>,
    replica: &file::Replica,
    initial_members: &BTreeMap<WorkerId, Member>,
) -> Result<Member, Error> {
    let id = replica.id.get_ref().0;
    if initial_members.is_empty() {
        return joining_member(source, replica);
    }
    let Some(member) = initial_members.get(&id) else {
        let message = format!(
            "replica {id} is not among cluster.members; the list must name all initial members, \
             including this one, and be identical on all of them. Omit the list for a replica \
             that joins later (`stint cluster join`)"
        );
        return Err(source.error_at(&replica.id.span(), &message));
    };
    // No other replica shares a list of one, such as the list that `stint cluster create` writes.
    if initial_members.len() == 1 {
        let or_listed = |advertised: Option<&Spanned<Address>>, listed: &String| {
            advertised.map_or(listed, |address| &address.get_ref().0).clone()
        };
        return Ok(Member {
            client_address: or_listed(replica.advertise_client.as_ref(), &member.client_address),
            peer_address: or_listed(replica.advertise_peer.as_ref(), &member.peer_address),
        });
    }
    let check_matches =
        |key: &str, advertised: Option<&Spanned<Address>>, listed: &str| match advertised {
            Some(address) if address.get_ref().0 != listed => {
                let message = format!(
                    "{key} differs from this replica's entry in cluster.members, which is \
                 \"{listed}\"; change one of them"
                );
                Err(source.error_at(&address.span(), &message))
            }
            _ => Ok(()),
        };
    check_matches("advertise_client", replica.advertise_client.as_ref(), &member.client_address)?;
    check_matches("advertise_peer", replica.advertise_peer.as_ref(), &member.peer_address)?;
    Ok(member.clone())
}

/// Returns the advertised addresses of a joining replica.
fn joining_member(source: ConfigText<'_>, replica: &file::Replica) -> Result<Member, Error> {
    let advertised = |key: &str, address: Option<&Spanned<Address>>| {
        let message = format!(
            "{key} is missing, and so is cluster.members. An initial member needs the list of \
             all initial members; a replica that joins later (`stint cluster join`) needs \
             advertise_client and advertise_peer"
        );
        let address = address.map(|address| address.get_ref().0.clone());
        address.ok_or_else(|| source.error_at(&replica.id.span(), &message))
    };
    Ok(Member {
        client_address: advertised("advertise_client", replica.advertise_client.as_ref())?,
        peer_address: advertised("advertise_peer", replica.advertise_peer.as_ref())?,
    })
}

/// Validates the replica's memory limit.
fn memory(source: ConfigText<'_>, replica: &file::Replica) -> Result<Option<u64>, Error> {
    let Some(given) = &replica.memory else { return Ok(None) };
    let bytes = given.get_ref().0;
    if bytes < limits::MEMORY_MIN {
        let minimum = limits::MEMORY_MIN >> 20;
        let message =
            format!("replica.memory: must be at least {minimum}MiB to leave space for jobs");
        return Err(source.error_at(&given.span(), &message));
    }
    Ok(Some(bytes))
}

/// Returns whether callers need no token. An open cluster cannot also have an admin token.
fn is_open(
    source: ConfigText<'_>,
    replica: &file::Replica,
    cluster: &file::Cluster,
) -> Result<bool, Error> {
    let Some(open) = replica.insecure_open.as_ref().filter(|open| *open.get_ref()) else {
        return Ok(false);
    };
    if cluster.admin_token_hash.is_none() {
        return Ok(true);
    }
    let message = "insecure_open = true disables authentication, but admin_token_hash enables \
         it; remove one of them";
    Err(source.error_at(&open.span(), message))
}

fn public_url(source: ConfigText<'_>, replica: &file::Replica) -> Result<Option<PublicUrl>, Error> {
    let Some(url) = &replica.public_url else { return Ok(None) };
    let invalid = |why: String| source.error_at(&url.span(), &format!("replica.public_url: {why}"));
    url.get_ref().parse().map(Some).map_err(invalid)
}

/// Validates the origins that are allowed to make cross-origin requests.
fn allowed_origins(
    source: ConfigText<'_>,
    origins: Option<&Spanned<Vec<AllowedOrigin>>>,
) -> Result<Arc<[Origin]>, Error> {
    let Some(origins) = origins else { return Ok(Arc::default()) };
    if origins.get_ref().len() > limits::ORIGINS_MAX {
        let message =
            format!("allowed_origins: at most {} origins are allowed", limits::ORIGINS_MAX);
        return Err(source.error_at(&origins.span(), &message));
    }
    Ok(origins.get_ref().iter().map(|AllowedOrigin(origin)| origin.clone()).collect())
}

/// Validates the per-client limits.
fn gateway(source: ConfigText<'_>, limits: &file::Limits) -> Result<stint_gateway::Config, Error> {
    let mut config = stint_gateway::Config::default();
    let file::Limits { requests_per_second, requests_at_once, connections_per_address } = limits;
    for (key, given, limit) in [
        ("requests_per_second", requests_per_second, &mut config.requests_per_second),
        ("requests_at_once", requests_at_once, &mut config.requests_at_once),
        ("connections_per_address", connections_per_address, &mut config.connections_per_address),
    ] {
        let Some(given) = given else { continue };
        let Some(value) = NonZeroU32::new(*given.get_ref()) else {
            let message =
                format!("limits.{key}: must be at least 1; omit it to use the default of {limit}");
            return Err(source.error_at(&given.span(), &message));
        };
        *limit = value;
    }
    Ok(config)
}

fn timing(source: ConfigText<'_>, raft: &file::Raft) -> Result<Timing, Error> {
    let default = Timing::default();
    let or = |given: &Option<Spanned<Length>>, default| {
        given.as_ref().map_or(default, |length| length.get_ref().0)
    };
    let timing = Timing {
        heartbeat: or(&raft.heartbeat, default.heartbeat),
        election_min: or(&raft.election_min, default.election_min),
        election_max: or(&raft.election_max, default.election_max),
        request: or(&raft.request_timeout, default.request),
        lease_margin: default.lease_margin,
        snapshot_bytes_per_second: snapshot_rate(source, raft, default.snapshot_bytes_per_second)?,
    };
    let Timing { heartbeat, election_min, election_max, request, .. } = timing;
    let invalid = |given: &[&Option<Spanned<Length>>], message: String| {
        let place = given.iter().find_map(|given| given.as_ref()).map_or(0..0, Spanned::span);
        Err(source.error_at(&place, &message))
    };
    if heartbeat < limits::HEARTBEAT_MIN {
        let message = format!("raft.heartbeat: must be at least {:?}", limits::HEARTBEAT_MIN);
        return invalid(&[&raft.heartbeat], message);
    }
    if election_min < heartbeat * limits::HEARTBEATS_PER_ELECTION_MIN {
        let times = limits::HEARTBEATS_PER_ELECTION_MIN;
        let message = format!(
            "raft.election_min is {election_min:?}, but must be at least {times} heartbeats of \
             {heartbeat:?}"
        );
        return invalid(&[&raft.election_min, &raft.heartbeat], message);
    }
    if election_max <= election_min {
        let message = format!(
            "raft.election_max is {election_max:?}, but must be more than election_min \
             ({election_min:?}) so that replicas do not all start an election at once"
        );
        return invalid(&[&raft.election_max, &raft.election_min], message);
    }
    if request < election_max {
        let message = format!(
            "raft.request_timeout is {request:?}, but must be at least election_max \
             ({election_max:?}) so that requests can outlast an election"
        );
        return invalid(&[&raft.request_timeout, &raft.election_max], message);
    }
    if election_max.max(request) > limits::RAFT_TIMEOUT_MAX {
        let message = format!("raft: timeouts must not exceed {:?}", limits::RAFT_TIMEOUT_MAX);
        return invalid(&[&raft.request_timeout, &raft.election_max], message);
    }
    Ok(timing)
}

fn snapshot_rate(source: ConfigText<'_>, raft: &file::Raft, default: u64) -> Result<u64, Error> {
    let Some(given) = &raft.snapshot_bytes_per_second else { return Ok(default) };
    let bytes = given.get_ref().0;
    if bytes < limits::SNAPSHOT_RATE_MIN {
        let message = "raft.snapshot_bytes_per_second: must be at least 1MiB, or a replica that \
             needs a snapshot may never catch up";
        return Err(source.error_at(&given.span(), message));
    }
    Ok(bytes)
}

pub(super) fn log(source: ConfigText<'_>, log: file::Log) -> Result<Log, Error> {
    let file::Log { format, level } = log;
    let Some(level) = level else {
        return Ok(Log { format, level: DEFAULT_LOG_FILTER.to_owned() });
    };
    let invalid = |why| source.error_at(&level.span(), &format!("log.level: {why}"));
    Ok(Log { format, level: levels::filter(level.get_ref()).map_err(invalid)? })
}
