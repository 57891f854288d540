//! Removes the members that the list no longer has, and warns while the list and the membership differ.
//!
//! A member is removed only if every listed replica votes, answers and has the same list, and a majority of the voters has
//! that list too. So a mistake on one host removes nothing, and a new replica votes and has all job output before the one
//! that it succeeds leaves.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::io::ErrorKind;

use futures_util::StreamExt as _;
use futures_util::future::{LocalBoxFuture, join};
use stint_core::{Command, WorkerId};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep};
use tokio_stream::wrappers::ReceiverStream;

use super::admission::{ListedMember, Nodes, is_majority};
use super::messages::{Phase, Survey, answers, check_not_succeeded, reports_removal};
use super::transport::{PeerList, Transport};
use crate::config::InitialMembers;
use crate::error::Error;
use crate::limits::formation::{CALLERS_MAX, COMPARE_INTERVAL, REMINDER_INTERVAL, SURVEY_INTERVAL};
use crate::members::draining::is_busy;
use crate::members::group::Group;
use crate::peers::warning::WarningKind;

/// Admits and removes replicas according to the list.
pub(crate) fn run(
    group: &Group,
    list: PeerList,
    initial_members: InitialMembers,
) -> LocalBoxFuture<'_, Infallible> {
    let peers = &group.node().peers;
    let (sender, callers) = mpsc::channel(CALLERS_MAX);
    *peers.formation.lock() = Some(sender);
    let transport = Transport { list, network: peers.network.clone() };
    let member =
        ListedMember { group, transport, initial_members, stranger: parking_lot::Mutex::default() };
    *peers.standbys.lock() = member.transport.list.standbys();
    Box::pin(async move {
        let answering =
            ReceiverStream::new(callers).for_each_concurrent(CALLERS_MAX, |raw| member.answer(raw));
        join(compare(&member), answering).await.0
    })
}

async fn compare(member: &ListedMember<'_>) -> Infallible {
    let node = member.group.node();
    let mut drained = BTreeSet::new();
    let mut warnings = Vec::new();
    let mut surveyed_at = Instant::now();
    loop {
        sleep(COMPARE_INTERVAL).await;
        let nodes = node.nodes();
        let (list, standbys) =
            (member.transport.list.addresses(), member.transport.list.standbys());
        node.peers.standbys.lock().clone_from(&standbys);
        let addresses = |votes| {
            nodes.values().filter(move |it| it.1 == votes).map(|it| it.0.peer_address.clone())
        };
        let is_settled =
            list == addresses(true).collect() && standbys == addresses(false).collect();
        if is_settled
            && warnings.is_empty()
            && drained.is_empty()
            && surveyed_at.elapsed() < SURVEY_INTERVAL
        {
            continue;
        }
        let survey = member.survey(&nodes).await;
        surveyed_at = Instant::now();
        // A replica that was removed before it got its first entry polls no other member.
        if nodes.is_empty() {
            if reports_removal(&survey, member.lineage()) {
                node.failure.record(Error::Removed(node.id));
            }
            continue;
        }
        let cluster = member.group.configured_cluster;
        if let Err(error) = check_not_succeeded(&survey, &standbys, cluster, member.lineage()) {
            node.failure.record(error);
        }
        for (address, status) in answers(&survey) {
            node.peers.routes.hint(status.replica, address);
        }
        warnings = differences(member, &nodes, &survey);
        let agreement = check_agreement(&list, &nodes, &survey);
        let is_first = nodes.get(&node.id.get()).map(|(own, _)| &own.peer_address) == list.first();
        drained.retain(|id: &WorkerId| nodes.contains_key(&id.get()));
        for (id, (other, is_voter)) in &nodes {
            let Some(id) = WorkerId::new(*id) else { continue };
            let address = &other.peer_address;
            if list.contains(address) || !is_voter && standbys.contains(address) {
                if drained.contains(&id)
                    && member.propose(Command::Resume { worker: id }).await.is_ok()
                {
                    drained.remove(&id);
                }
                continue;
            }
            let outcome = match &agreement {
                Ok(()) if is_first => retire(member, id, &mut drained).await,
                Ok(()) => Err(AWAITS_JOBS.to_owned()),
                Err(reason) => Err(reason.clone()),
            };
            let Err(reason) = outcome else { break };
            warnings.push(format!(
                "replica {id} at {address} is not in cluster.peers, but is still a member: {reason}"
            ));
        }
        node.notices.lock().insert_as("peers", WarningKind::PeerList, warnings.clone());
    }
}

/// Returns the warnings about listed addresses, and about another cluster that has called.
fn differences(member: &ListedMember<'_>, nodes: &Nodes, survey: &Survey) -> Vec<String> {
    let list = &member.transport.list;
    let lists = [("peers", list.addresses()), ("standbys", list.standbys())];
    let listed = lists.iter().flat_map(|(key, all)| all.iter().map(move |address| (key, address)));
    let listed = listed.filter_map(|(key, address)| {
        Some(format!(
            "cluster.{key} has {address}, but {}",
            describe(address, member.lineage(), nodes, survey)?
        ))
    });
    let stranger =
        member.stranger.lock().clone().filter(|(_, at)| at.elapsed() < REMINDER_INTERVAL);
    let stranger = stranger.map(|(address, _)| {
        format!("{address} belongs to another cluster with the same secret, so jobs may run twice; stop one of them")
    });
    listed.chain(stranger).collect()
}

const AWAITS_JOBS: &str = "it is removed when its jobs have finished";

/// Drains a member's worker, and removes the member once that is idle.
async fn retire(
    member: &ListedMember<'_>,
    id: WorkerId,
    drained: &mut BTreeSet<WorkerId>,
) -> Result<(), String> {
    let applied = &member.group.node().applied;
    member.group.requests.barrier().await.map_err(|error| error.to_string())?;
    let may_claim = applied.read().state.worker(id).is_some_and(|it| it.draining.is_none());
    if may_claim {
        drained.insert(id);
        member.propose(Command::Drain { worker: id, limit: None }).await?;
    }
    if is_busy(&applied.read().state, id) {
        return Err(AWAITS_JOBS.to_owned());
    }
    tracing::warn!(replica = %id, "removing a member that is not in cluster.peers");
    member.remove(id).await
}

/// Checks that the members outside `list` may be removed.
fn check_agreement(list: &BTreeSet<String>, nodes: &Nodes, survey: &Survey) -> Result<(), String> {
    for address in list {
        let Some(Ok(status)) = survey.get(address) else {
            return Err(format!("{address} does not answer"));
        };
        let votes = nodes
            .get(&status.replica)
            .is_some_and(|(member, is_voter)| *is_voter && member.peer_address == *address);
        if !votes || !matches!(status.phase, Phase::Member { has_leader: true, .. }) {
            return Err(format!("{address} does not vote yet"));
        }
        if matches!(status.phase, Phase::Member { is_fetching_output: true, .. }) {
            return Err(format!("{address} is still fetching job output"));
        }
        if status.peers != *list {
            return Err(format!("{address} has another list"));
        }
    }
    if !is_majority(nodes, survey, |status| status.peers == *list) {
        return Err("a majority of the voters must have this list".to_owned());
    }
    Ok(())
}

/// Returns a warning if a listed address is not a member's, or rejects the secret.
fn describe(
    address: &str,
    own_lineage: [u8; 16],
    nodes: &Nodes,
    survey: &Survey,
) -> Option<String> {
    Some(match survey.get(address)? {
        Err(error) if error.kind() == ErrorKind::PermissionDenied => error.to_string(),
        Ok(status) if matches!(status.phase, Phase::Member { lineage, .. } if lineage != own_lineage) => {
            "it belongs to another cluster; stop it, and empty its data directory".to_owned()
        }
        _ if nodes.values().any(|(member, _)| member.peer_address == address) => return None,
        Err(error) => format!("it has not joined: {error}"),
        Ok(status) => match nodes.get(&status.replica) {
            Some((member, _)) => {
                format!("it advertises {}; list that address", member.peer_address)
            }
            None => "it has not joined yet; its log says why".to_owned(),
        },
    })
}
