//! Asks the other replicas whether a repair is needed. A repair beside a working cluster would make a second one.
//!
//! The members in the survivor's log are asked as peers, which works in every cluster. A survivor that was away for long may
//! have outdated members or keys, so the lists of peers are surveyed too.

use std::sync::Arc;

use futures_util::future::{LocalBoxFuture, join, join_all};
use stint_tls::Network;

use super::messages::{Request, Survey};
use super::rivals;
use super::transport::{PeerList, Transport};
use crate::error::Error;
use crate::limits::SNAPSHOT_BYTES_PER_SECOND;
use crate::members::poll::poll_while_stopped;
use crate::peers::Peers;
use crate::raft_types::log_id_of;
use crate::recovery::repair::SurvivorInfo;
use crate::recovery::restore::invalid;

/// The means to reach the other replicas.
#[derive(Debug)]
pub struct RepairContacts {
    /// TLS settings for peer connections; `None` means plaintext.
    pub peer_tls: Option<stint_tls::Peers>,
    /// The lists, if the replica has `cluster.peers`.
    pub list: Option<PeerList>,
    /// A simulated network, or `None` for TCP.
    pub network: Option<Arc<dyn Network>>,
}

/// Fails if the survivor's cluster works or can work again, or if a replica that answers has newer data.
pub fn check_needs_repair(
    survivor: &SurvivorInfo,
    contacts: RepairContacts,
) -> LocalBoxFuture<'_, Result<(), Error>> {
    Box::pin(async move {
        let own = survivor.identity.replica;
        let others: Vec<_> = survivor.members.iter().filter(|(id, ..)| *id != own).collect();
        let peers =
            Peers::new(contacts.peer_tls, contacts.network.clone(), SNAPSHOT_BYTES_PER_SECOND);
        let polls = others.iter().map(|(id, member, _)| {
            poll_while_stopped(&peers, survivor.lineage, own, *id, &member.peer_address)
        });
        let surveying = async {
            let Some(list) = contacts.list else { return Survey::new() };
            let mut addresses = list.with_standbys();
            addresses.extend(others.iter().map(|(_, member, _)| member.peer_address.clone()));
            let request = Request::Status { caller: own, member: None, cluster: None };
            Transport { list, network: contacts.network }.survey(&request, addresses).await
        };
        let (answers, survey) = join(join_all(polls), surveying).await;
        let mut clusters = rivals::clusters(&survey);
        if let Some((address, _)) =
            clusters.find(|(_, it)| it.id == survivor.identity.cluster && it.has_leader)
        {
            return Err(still_works(&format!("{address} has a leader")));
        }
        // A replica that rejects this one's keys is running too.
        let mismatches = peers.managed().map_or_default(|managed| managed.mismatches());
        let running: Vec<_> = (others.iter().zip(&answers))
            .filter(|((id, _, is_voter), answer)| {
                *is_voter && (answer.is_some() || mismatches.contains_key(id))
            })
            .map(|((_, member, _), _)| member.peer_address.as_str())
            .collect();
        let votes = survivor.members.iter().any(|(id, _, is_voter)| *id == own && *is_voter);
        if !running.is_empty() && 2 * (running.len() + usize::from(votes)) > survivor.voters() {
            let with_own = if votes { " with this replica" } else { "" };
            return Err(still_works(&format!(
                "a majority of the voters answers{with_own}: {}",
                running.join(", ")
            )));
        }
        for ((_, member, _), answer) in others.iter().zip(answers) {
            let committed = answer.and_then(|it| it.committed).as_ref().map(log_id_of);
            if committed.is_some_and(|it| (it.leader_id.term, it.index) > survivor.last) {
                let address = &member.peer_address;
                return Err(invalid(format!(
                    "{address} has newer entries: stop it, and repair that one instead"
                )));
            }
        }
        Ok(())
    })
}

fn still_works(evidence: &str) -> Error {
    invalid(format!(
        "the cluster needs no repair, because {evidence}. Start this replica again. To try a takeover without harm, run \
         `stint repair --rehearse`. To take over anyway, stop the other replicas first"
    ))
}
