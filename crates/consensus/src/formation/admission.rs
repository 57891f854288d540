//! A member's answers to the holders of the secret.
//!
//! An empty replica is admitted if it answers at an address that a majority of the voters list. A removal needs a majority
//! that does not list the address, so lists that differ during a rollout cannot add and remove a replica in turns.

use std::collections::BTreeMap;

use sha2::{Digest as _, Sha256};
use stint_core::limits::JOIN_DURATION_MAX;
use stint_core::{Command, MemberRole, MembersChange, TokenHash, WorkerId};
use stint_proto::peer::v1 as pb;
use stint_proto::peer::v1::join_response::Result as Joined;

use super::messages::{
    Admission, ClusterSummary, Grant, GrantedKey, Phase, Place, Request, Status, Survey, answers,
};
use super::rivals::Callers;
use super::transport::{Transport, reply};
use crate::apply::missing_output;
use crate::config::{InitialMembers, Member};
use crate::members::group::Group;
use crate::members::secret_keys;
use crate::peers::door::RawStream;
use crate::recovery::join;
use crate::recovery::repair::Takeover;
use crate::secret_keys::cipher::Key;

/// The members by ID, each with whether it votes.
pub(super) type Nodes = BTreeMap<u64, (Member, bool)>;

/// A running replica that has a list of peers.
pub(super) struct ListedMember<'a> {
    pub(super) group: &'a Group,
    pub(super) transport: Transport,
    pub(super) initial_members: InitialMembers,
    pub(super) strangers: Callers,
}

impl ListedMember<'_> {
    pub(super) async fn answer(&self, raw: RawStream) {
        match self.transport.accept(raw).await {
            Some((stream, Request::Status { caller, member, cluster })) => {
                if let Some(((address, lineage), cluster)) = member.zip(cluster)
                    && lineage != self.lineage()
                {
                    self.strangers.record(address, cluster);
                }
                reply(stream, &self.status(caller)).await;
            }
            Some((stream, Request::Join { applicant, newest_level, version })) => {
                let outcome = Box::pin(self.admit(applicant, newest_level, version)).await;
                reply(stream, &outcome.unwrap_or_else(Admission::Refused)).await;
            }
            None => {}
        }
    }

    fn status(&self, caller: u64) -> Status {
        let node = self.group.node();
        Status {
            replica: node.id.get(),
            process: self.group.rollback.run,
            peers: self.transport.list.addresses(),
            standbys: self.transport.list.standbys(),
            phase: Phase::Member {
                cluster: self.summary(),
                has_removed_caller: WorkerId::new(caller).is_some_and(|id| node.is_removed(id)),
                is_fetching_output: missing_output::is_fetching(&node.applied),
            },
        }
    }

    pub(super) fn summary(&self) -> ClusterSummary {
        let node = self.group.node();
        let worked_at_ms = Some(node.applied.read().state.now().as_ms());
        ClusterSummary {
            id: self.group.configured_cluster,
            lineage: self.lineage(),
            has_leader: node.leader().is_some(),
            worked_at_ms,
            takeover: Takeover::read(&node.applied.store().log),
        }
    }

    pub(super) fn lineage(&self) -> [u8; 16] {
        *self.group.node().cluster.first_chunk().expect("a cluster ID has 16 bytes")
    }

    /// Surveys the members and the listed addresses.
    pub(super) async fn survey(&self, nodes: &Nodes) -> Survey {
        let id = self.group.node().id.get();
        let mut addresses = self.transport.list.with_standbys();
        addresses.extend(nodes.values().map(|(member, _)| member.peer_address.clone()));
        let own = nodes.get(&id).and_then(|(member, _)| addresses.take(&member.peer_address));
        let member = own.clone().map(|it| (it, self.lineage()));
        let request = Request::Status { caller: id, member, cluster: Some(self.summary()) };
        let mut survey = self.transport.survey(&request, addresses).await;
        survey.extend(own.map(|address| (address, Ok(self.status(id)))));
        survey
    }

    async fn admit(
        &self,
        applicant: Place,
        newest_level: u32,
        version: String,
    ) -> Result<Admission, String> {
        let node = self.group.node();
        let id = WorkerId::new(applicant.replica).ok_or("the replica id is invalid")?;
        if node.applied.read().state.is_removed(id) || self.group.disks.of(id.get()).is_some() {
            return Ok(Admission::NeedsNewId);
        }
        let level = node.applied.read().state.level();
        if newest_level < level.get() {
            return Err(format!(
                "version {version} does not support feature level {level}; upgrade it"
            ));
        }
        // An initial member needs no quorum, because there may be none without it.
        let is_voter = node.nodes().get(&id.get()).is_some_and(|(_, is_voter)| *is_voter);
        if is_voter || (self.is_bootstrapping() && self.initial_members.contains_key(&id)) {
            return Ok(self.grant().await);
        }
        self.group.requests.barrier().await.map_err(|_| {
            "it has no leader. Start a majority of the members. If their disks are lost, run `stint repair` \
             on the survivor or standby with the newest data"
        })?;
        if !node.nodes().contains_key(&id.get()) {
            self.add(id, applicant, newest_level, version).await?;
            self.group.requests.barrier().await.map_err(|error| error.to_string())?;
        }
        // The applicant never asks again after a grant, so an entry that a new leader could discard is not enough.
        let is_added = node.applied.read().membership.membership().get_node(&id.get()).is_some();
        if is_added {
            Ok(self.grant().await)
        } else {
            Err("the change is not committed yet".to_owned())
        }
    }

    /// Adds the applicant as a learner, after removing its predecessor.
    async fn add(
        &self,
        id: WorkerId,
        applicant: Place,
        newest_level: u32,
        version: String,
    ) -> Result<(), String> {
        let node = self.group.node();
        let nodes = node.nodes();
        let survey = self.survey(&nodes).await;
        let role = self.role_at(&applicant.peer_address, &nodes, &survey)?;
        if let Some(previous) = check(&applicant, &nodes, &survey)? {
            tracing::warn!(%previous, address = applicant.peer_address, "replacing a replica that has lost its data");
            let origin = self.group.origin_of_lists();
            Box::pin(self.group.remove(&origin, previous))
                .await
                .map_err(|error| error.to_string())?;
        }
        // The join itself records a voter.
        let record_standby = async || {
            if role == MemberRole::Standby
                && node.applied.read().state.member_role(id) != Some(role)
            {
                Box::pin(self.group.assign(id, role)).await.map_err(|error| error.to_string())?;
            }
            Ok::<_, String>(())
        };
        record_standby().await?;
        let request = pb::JoinRequest {
            cluster: self.group.configured_cluster.to_vec(),
            secret: self.invite().await?,
            replica: applicant.replica,
            // The disk ID only binds an invitation to its holder, and this one never leaves the process.
            disk: vec![0; 16],
            peer_address: applicant.peer_address,
            client_address: applicant.client_address,
            newest_level,
            version,
        };
        match join::accept(self.group, request).await {
            // The cluster may have begun to record roles only now.
            Joined::Joined(_) => record_standby().await,
            Joined::Refused(reason) | Joined::Unavailable(reason) => Err(reason),
        }
    }

    /// Returns the role that the voters' lists give a new member.
    fn role_at(
        &self,
        address: &String,
        nodes: &Nodes,
        survey: &Survey,
    ) -> Result<MemberRole, String> {
        let lists_standby = |status: &Status| status.standbys.contains(address);
        if is_majority(nodes, survey, |status| status.peers.contains(address)) {
            return Ok(MemberRole::Voter);
        }
        // A voter that is not upgraded yet would promote a standby that it does not list, if it became the leader.
        if is_majority(nodes, survey, lists_standby)
            && (self.group.records_roles() || answers(survey).all(|(_, it)| lists_standby(it)))
        {
            return Ok(MemberRole::Standby);
        }
        let silent =
            survey.iter().filter_map(|(at, it)| Some(format!("; {at}: {}", it.as_ref().err()?)));
        Err(format!(
            "a majority of the voters must answer and have {address} in cluster.peers or cluster.standbys{}",
            silent.collect::<String>()
        ))
    }

    fn is_bootstrapping(&self) -> bool {
        !self.initial_members.is_empty()
            && self.group.node().metrics().last_log_index.unwrap_or(0) == 0
    }

    async fn grant(&self) -> Admission {
        let secret_key = self.find_secret_key().await;
        let node = self.group.node();
        let nodes = node.nodes();
        let bootstraps = self.is_bootstrapping();
        let members = if bootstraps {
            self.initial_members
                .iter()
                .map(|(id, member)| Place::new(id.get(), member.clone()))
                .collect()
        } else {
            nodes.into_iter().map(|(id, (member, _))| Place::new(id, member)).collect()
        };
        Admission::Granted(Box::new(Grant {
            cluster: self.group.configured_cluster,
            lineage: self.lineage(),
            members,
            bootstraps,
            keyring: node.peers.managed().map(|managed| managed.keyring()),
            secret_key,
            takeover: self.summary().takeover,
        }))
    }

    /// Returns the current key. Failures are ignored, because a lost key must not block the replacement of a replica.
    async fn find_secret_key(&self) -> Option<GrantedKey> {
        let record = self.group.node().applied.read().state.secret_key().cloned()?;
        let key = secret_keys::find(&self.group.requests, &record).await.ok()?.key().ok()?;
        Some(GrantedKey { revision: record.revision, hex: key.to_hex().to_string() })
    }

    /// Commits an invitation, and returns its secret.
    async fn invite(&self) -> Result<String, String> {
        let node = self.group.node();
        let secret = Key::generate().map_err(|error| error.to_string())?.to_hex().to_string();
        let now = node.clock.now().ok_or("the cluster's time is not known yet")?;
        let expires_at = now.max(node.applied.read().state.now()).plus(JOIN_DURATION_MAX);
        let hash = TokenHash(Sha256::digest(&secret).into());
        let invite = Command::Members(Box::new(MembersChange::Invite { hash, expires_at }));
        let answer = self.group.requests.propose(invite, Some(&self.group.origin_of_lists())).await;
        answer.map_err(|error| error.to_string())?.map_err(|refusal| refusal.to_string())?;
        Ok(secret)
    }
}

/// Checks that an applicant may join, and returns the member that it replaces. The survey must be newer than `nodes`, so
/// that a late request cannot remove the applicant's own successor.
fn check(applicant: &Place, nodes: &Nodes, survey: &Survey) -> Result<Option<WorkerId>, String> {
    let address = &applicant.peer_address;
    match survey.get(address) {
        Some(Ok(status)) if status.replica == applicant.replica => {}
        Some(Ok(_)) => return Err(format!("another replica answers at {address}")),
        Some(Err(error)) => return Err(format!("it cannot reach {address}: {error}")),
        None => return Err(format!("it does not have {address} in cluster.peers")),
    }
    let mut previous = None;
    for (id, (member, _)) in nodes.iter().filter(|(id, _)| **id != applicant.replica) {
        if member.peer_address == *address {
            previous = Some(*id);
        } else if member.client_address == applicant.client_address {
            return Err(format!(
                "replica {id:012x} has the client address {}",
                member.client_address
            ));
        }
    }
    if let Some((moved, _)) = answers(survey).find(|(_, status)| Some(status.replica) == previous) {
        return Err(format!("the member that has {address} still runs, at {moved}"));
    }
    Ok(previous.and_then(WorkerId::new))
}

/// Returns whether a majority of the voters has answered with a status that `agrees`.
pub(super) fn is_majority(
    nodes: &Nodes,
    survey: &Survey,
    agrees: impl Fn(&Status) -> bool,
) -> bool {
    let voters = || nodes.iter().filter(|(_, (_, is_voter))| *is_voter).map(|(id, _)| *id);
    let has_agreed = |id: &u64| answers(survey).any(|(_, it)| it.replica == *id && agrees(it));
    2 * voters().filter(has_agreed).count() > voters().count()
}
