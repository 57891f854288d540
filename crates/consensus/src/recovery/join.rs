//! Joins a new replica to a running cluster, using an invitation from an administrator.

use std::sync::Arc;

use sha2::{Digest as _, Sha256};
use stint_codec::{Origin, VERSION, disk_of};
use stint_core::{Command, Level, MembersChange, TokenHash, TokenId, WorkerId};
use stint_failpoint::failpoint;
use stint_proto::peer::v1 as pb;
use stint_proto::peer::v1::change_members_request::Change;
use stint_proto::peer::v1::join_response::Result as Answer;
use stint_storage::{Lineage, Store};
use stint_tls::{Keyring, Network};
use tokio::time::Instant;

use crate::config::Member;
use crate::error::Error;
use crate::limits::{JOIN_RETRY_DELAY, JOIN_TIMEOUT, SNAPSHOT_BYTES_PER_SECOND};
use crate::members::group::Group;
use crate::members::{authority, disks};
use crate::peers::build::Build;
use crate::peers::{Lane, Peers};

/// The parameters for joining a cluster.
#[derive(Debug)]
pub struct JoinConfig {
    /// The new replica's ID, which must never have been used.
    pub id: WorkerId,
    /// The cluster ID.
    pub cluster: [u8; 16],
    /// The new replica's addresses.
    pub member: Member,
    /// The invitation secret.
    pub secret: String,
    /// The IDs and peer addresses of existing members. TLS verifies each connection against the ID.
    pub peers: Vec<(WorkerId, String)>,
    /// TLS settings for peer connections; `None` means plaintext.
    pub peer_tls: Option<stint_tls::Peers>,
}

/// Joins the cluster, records that in `store`, and returns the number of members. It is safe to retry with
/// the same store, because an invitation is bound to one disk ID.
pub async fn join(config: JoinConfig, store: &Store) -> Result<u32, Error> {
    join_via(None, config, store).await
}

/// Like [`join`], for a cluster that manages its own certificates. Also returns the new member's keyring.
pub async fn join_managed(config: JoinConfig, store: &Store) -> Result<(u32, Keyring), Error> {
    let peers = Peers::new(config.peer_tls.clone(), None, SNAPSHOT_BYTES_PER_SECOND);
    let (sources, configured) = (config.peers.clone(), config.cluster);
    let members = join(config, store).await?;
    let cluster = store.lineage()?.unwrap_or(configured);
    let end = Instant::now() + JOIN_TIMEOUT;
    let mut failure = String::new();
    while Instant::now() < end {
        for (id, address) in &sources {
            match authority::exchange(&peers, &cluster, id.get(), address, None).await {
                Ok(keyring) => return Ok((members, keyring)),
                Err(status) => failure = format!("{address}: {}", status.message()),
            }
        }
        tokio::time::sleep(JOIN_RETRY_DELAY).await;
    }
    Err(Error::Unavailable(format!("cannot fetch the cluster's authority: {failure}")))
}

/// Like [`join`], but over a simulated network if one is given.
pub async fn join_via(
    network: Option<Arc<dyn Network>>,
    config: JoinConfig,
    store: &Store,
) -> Result<u32, Error> {
    let disk = disks::own(&store.log)?;
    let peers = Peers::new(config.peer_tls.clone(), network, SNAPSHOT_BYTES_PER_SECOND);
    let end = Instant::now() + JOIN_TIMEOUT;
    let mut failures = Vec::new();
    loop {
        failures.clear();
        for (id, address) in &config.peers {
            match request_join(&peers, &config, disk, *id, address).await {
                Ok((Answer::Joined(members), lineage)) => {
                    if let Some(lineage) = lineage.filter(|id| *id != config.cluster) {
                        store.begin_lineage(lineage)?;
                    }
                    failpoint!("consensus::join::note").map_err(stint_storage::Error::from)?;
                    let marked = disks::mark_joined(&store.log, &config.peers);
                    marked.map_err(Error::log_failed)?;
                    return Ok(members);
                }
                Ok((Answer::Refused(reason), _)) => return Err(Error::MembershipRefused(reason)),
                Ok((Answer::Unavailable(reason), _)) => {
                    failures.push(format!("{address}: {reason}"));
                }
                Err(status) => failures.push(format!("{address}: {}", status.message())),
            }
        }
        if Instant::now() + JOIN_RETRY_DELAY >= end {
            let reason = format!(
                "cannot join through any member: {}. These are their peer ports; check that no firewall blocks them",
                failures.join("; ")
            );
            return Err(Error::Unavailable(reason));
        }
        tokio::time::sleep(JOIN_RETRY_DELAY).await;
    }
}

async fn request_join(
    peers: &Peers,
    config: &JoinConfig,
    disk: disks::DiskId,
    id: WorkerId,
    address: &str,
) -> Result<(Answer, Option<Lineage>), tonic::Status> {
    let mut client = peers.client(id.get(), address, Lane::Request)?;
    let mut request = tonic::Request::new(pb::JoinRequest {
        cluster: config.cluster.to_vec(),
        secret: config.secret.clone(),
        replica: config.id.get(),
        disk: disk.to_vec(),
        peer_address: config.member.peer_address.clone(),
        client_address: config.member.client_address.clone(),
        newest_level: Level::NEWEST.get(),
        version: VERSION.to_owned(),
    });
    request.set_timeout(JOIN_TIMEOUT);
    let answer = client.join(request).await?.into_inner();
    let lineage = Lineage::try_from(answer.lineage).ok();
    let result = answer.result.ok_or_else(|| tonic::Status::data_loss("the answer is empty"))?;
    Ok((result, lineage))
}

/// Handles a join request from a new replica.
pub(crate) async fn accept(group: &Group, request: pb::JoinRequest) -> Answer {
    let parsed = WorkerId::new(request.replica).zip(disk_of(&request.disk).ok());
    let Some((replica, disk)) = parsed else {
        return Answer::Refused("the request lacks a valid replica id or disk id".to_owned());
    };
    let hash = TokenHash(Sha256::digest(&request.secret).into());
    if let Err(error) = group.requests.barrier().await {
        return Answer::Unavailable(error.to_string());
    }
    let build = Build::of_wire(request.newest_level, &request.version);
    let level = group.node().applied.read().state.level();
    if build.newest_level < level {
        tracing::warn!(%replica, ?build, level = level.get(), "rejected a join: the new replica's version is too old");
        return Answer::Refused(format!(
            "the cluster has feature level {level}, but replica {replica} runs version {}, which supports \
             levels up to {}: upgrade it to version {VERSION} or later, and join again with the same \
             invitation",
            build.version, build.newest_level
        ));
    }
    let is_retry = group.node().applied.read().state.has_taken(hash, replica, disk);
    if group.node().members().0.contains(&replica.get()) && !is_retry {
        return Answer::Refused(format!(
            "replica {replica} is already a member. If its disk is lost, remove it with `stint \
             cluster remove {replica}`, and join with a new id and a new data directory"
        ));
    }
    let origin = Origin {
        token: Some(TokenId::of(hash)),
        remote: request.peer_address.clone(),
        ..Origin::default()
    };
    let newest_level = build.newest_level;
    let taken =
        Command::Members(Box::new(MembersChange::Join { hash, replica, disk, newest_level }));
    match group.requests.propose(taken, Some(&origin)).await {
        Ok(Ok(_)) => {}
        Ok(Err(refusal)) => return Answer::Refused(refusal.to_string()),
        Err(error) => return Answer::Unavailable(error.to_string()),
    }
    if let Err(reason) = failpoint!("consensus::join::taken") {
        return Answer::Unavailable(reason.to_string());
    }
    let pb::JoinRequest { peer_address, client_address, .. } = request;
    let node = Some(Member { peer_address, client_address }.into());
    let add = Change::Add(pb::NewMember { replica: replica.get(), node });
    match group.change(&add, replica).await {
        Ok(()) => Answer::Joined(u32::try_from(group.node().members().0.len()).unwrap_or(u32::MAX)),
        Err(Error::MembershipRefused(reason)) => Answer::Refused(reason),
        Err(error) => Answer::Unavailable(error.to_string()),
    }
}
