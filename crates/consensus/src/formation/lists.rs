//! Records the roles that the hosts' lists agree on, and warns while this host's lists differ from the members.
//!
//! A role changes only if a majority of the voters lists it, and a standby's only if two hosts do. So a mistake on one host
//! changes nothing. A member leaves only once every listed replica votes, answers and has the same list, so that a new replica
//! has all job output before the one that it succeeds is gone.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::io::ErrorKind;

use futures_util::StreamExt as _;
use futures_util::future::{LocalBoxFuture, join};
use stint_core::{MemberRole, WorkerId};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep};
use tokio_stream::wrappers::ReceiverStream;

use super::admission::{ListedMember, Nodes, is_majority};
use super::messages::{Phase, Status, Survey, answers, reports_removal};
use super::rivals::{self, Callers};
use super::transport::{PeerList, Transport};
use crate::config::InitialMembers;
use crate::error::Error;
use crate::limits::formation::{CALLERS_MAX, COMPARE_INTERVAL, SURVEY_INTERVAL};
use crate::members::group::Group;
use crate::peers::warning::WarningKind;

/// Admits replicas and records their roles according to the lists.
pub(crate) fn run(
    group: &Group,
    list: PeerList,
    initial_members: InitialMembers,
) -> LocalBoxFuture<'_, Infallible> {
    let peers = &group.node().peers;
    let (sender, callers) = mpsc::channel(CALLERS_MAX);
    *peers.formation.lock() = Some(sender);
    let transport = Transport { list, network: peers.network.clone() };
    let member = ListedMember { group, transport, initial_members, strangers: Callers::default() };
    Box::pin(async move {
        let answering =
            ReceiverStream::new(callers).for_each_concurrent(CALLERS_MAX, |raw| member.answer(raw));
        join(compare(&member), answering).await.0
    })
}

async fn compare(member: &ListedMember<'_>) -> Infallible {
    let (node, list) = (member.group.node(), &member.transport.list);
    let (mut has_warnings, mut was_superseded, mut surveyed_at) = (false, false, Instant::now());
    loop {
        sleep(COMPARE_INTERVAL).await;
        let nodes = node.nodes();
        let addresses = nodes.values().map(|(it, _)| it.peer_address.clone()).collect();
        let is_settled = list.with_standbys() == addresses && changes(member, &nodes).is_empty();
        if is_settled && !has_warnings && surveyed_at.elapsed() < SURVEY_INTERVAL {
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
        // A majority that answers is about to elect a leader. One survey can miss it, as after a pause of this process.
        let superseded = rivals::check_not_superseded(member.summary(), &survey).err();
        let superseded = superseded.filter(|_| !is_majority(&nodes, &survey, |_| true));
        if std::mem::replace(&mut was_superseded, superseded.is_some())
            && let Some(error) = superseded
        {
            node.failure.record(error);
        }
        for (address, status) in answers(&survey) {
            node.peers.routes.hint(status.replica, address);
        }
        *node.peers.listed_voters.lock() = Some(listed_voters(&nodes, &survey));
        let (rivals, mut warnings) = member.strangers.warnings(member.summary(), &survey);
        node.notices.lock().insert_as("another cluster", WarningKind::RivalCluster, rivals.clone());
        warnings.extend(missing_members(list, member.lineage(), &nodes, &survey));
        warnings.extend(record_roles(member, &nodes, &survey).await);
        has_warnings = !warnings.is_empty() || !rivals.is_empty();
        node.notices.lock().insert_as("peers", WarningKind::PeerList, warnings);
    }
}

/// Returns the learners that may be promoted without a recorded role.
fn listed_voters(nodes: &Nodes, survey: &Survey) -> Vec<u64> {
    let learners = nodes.iter().filter(|(_, (_, is_voter))| !is_voter);
    let agreed = learners.filter_map(|(id, (member, _))| {
        let (replica, address) = (WorkerId::new(*id)?, &member.peer_address);
        let change = Change { replica, address, recorded: None, listed: MemberRole::Voter };
        check_change(&change, nodes, survey).is_ok().then_some(*id)
    });
    agreed.collect()
}

/// A member to which this host's lists give another role than it has, or that is still to leave.
struct Change<'a> {
    replica: WorkerId,
    address: &'a String,
    recorded: Option<MemberRole>,
    listed: MemberRole,
}

fn changes<'a>(member: &ListedMember<'_>, nodes: &'a Nodes) -> Vec<Change<'a>> {
    let (peers, standbys) = (member.transport.list.addresses(), member.transport.list.standbys());
    let records_roles = member.group.records_roles();
    let all = nodes.iter().filter_map(|(id, (other, is_voter))| {
        let (replica, address) = (WorkerId::new(*id)?, &other.peer_address);
        let listed = if peers.contains(address) {
            MemberRole::Voter
        } else if !is_voter && standbys.contains(address) {
            MemberRole::Standby
        } else {
            // A standby that has taken over leaves, and returns as a new standby.
            MemberRole::Leaving
        };
        let recorded = member.group.node().applied.read().state.member_role(replica);
        let is_pending = match listed {
            MemberRole::Voter => recorded.map_or(!is_voter, |it| it != listed),
            MemberRole::Standby => records_roles && recorded != Some(listed),
            MemberRole::Leaving => true,
        };
        is_pending.then_some(Change { replica, address, recorded, listed })
    });
    all.collect()
}

/// Records the changes that enough hosts list, and returns a warning for each that is not complete.
async fn record_roles(member: &ListedMember<'_>, nodes: &Nodes, survey: &Survey) -> Vec<String> {
    let (list, mut warnings) = (&member.transport.list, Vec::new());
    let (peers, standbys) = (list.addresses(), list.standbys());
    // Of the members with these lists, only one proposes.
    let alike = members(nodes, survey).filter(|it| it.peers == peers && it.standbys == standbys);
    let alike = alike.filter(|it| it.cluster().is_some_and(|it| it.has_leader));
    let proposes = alike.map(|it| it.replica).min() == Some(member.group.node().id.get());
    for change in changes(member, nodes) {
        let Change { replica, address, recorded, listed } = change;
        let mut outcome = match listed {
            MemberRole::Leaving => check_agreement(&peers, nodes, survey),
            MemberRole::Voter | MemberRole::Standby => Ok(()),
        };
        outcome = outcome.and_then(|()| check_change(&change, nodes, survey));
        if outcome.is_ok() && proposes && recorded != Some(listed) {
            outcome =
                Box::pin(member.group.assign(replica, listed)).await.map_err(|it| it.to_string());
        }
        let (difference, reason) = match (listed, outcome) {
            (MemberRole::Leaving, outcome) => (
                "is not in cluster.peers, but is still a member",
                outcome
                    .err()
                    .unwrap_or_else(|| "it is removed when its jobs have finished".to_owned()),
            ),
            (MemberRole::Voter, Err(reason)) => {
                ("is in cluster.peers, but has another role", reason)
            }
            (MemberRole::Standby, Err(reason)) => {
                ("is in cluster.standbys, but has another role", reason)
            }
            (MemberRole::Voter | MemberRole::Standby, Ok(())) => continue,
        };
        warnings.push(format!("replica {replica} at {address} {difference}: {reason}"));
    }
    warnings
}

/// Checks that enough hosts list a change.
fn check_change(change: &Change<'_>, nodes: &Nodes, survey: &Survey) -> Result<(), String> {
    let Change { replica, address, recorded, listed } = *change;
    let is_voter = nodes.get(&replica.get()).is_some_and(|(_, is_voter)| *is_voter);
    let agrees = |status: &Status| match listed {
        MemberRole::Voter => status.peers.contains(address),
        MemberRole::Standby => status.standbys.contains(address),
        MemberRole::Leaving => {
            !status.peers.contains(address) && (is_voter || !status.standbys.contains(address))
        }
    };
    if !is_majority(nodes, survey, agrees) {
        return Err(
            "a majority of the voters must have the same cluster.peers and cluster.standbys"
                .to_owned(),
        );
    }
    let may_be_standby = !is_voter && recorded.is_none_or(|it| it == MemberRole::Standby);
    if may_be_standby
        && listed != MemberRole::Standby
        && members(nodes, survey).filter(|it| agrees(it)).count() < 2
    {
        return Err(format!(
            "one host cannot change a standby. Change the standby's own lists too, or run: stint cluster remove {replica}"
        ));
    }
    Ok(())
}

/// Returns the answers of members.
fn members<'a>(nodes: &'a Nodes, survey: &'a Survey) -> impl Iterator<Item = &'a Status> {
    let is_member = |(address, status): &(&String, &Status)| {
        nodes.get(&status.replica).is_some_and(|(member, _)| member.peer_address == **address)
    };
    answers(survey).filter(is_member).map(|(_, status)| status)
}

/// Returns the warnings about listed addresses that are no member's.
fn missing_members(list: &PeerList, own: [u8; 16], nodes: &Nodes, survey: &Survey) -> Vec<String> {
    let lists = [("peers", list.addresses()), ("standbys", list.standbys())];
    let listed = lists.iter().flat_map(|(key, all)| all.iter().map(move |address| (key, address)));
    let listed = listed.filter_map(|(key, address)| {
        Some(format!("cluster.{key} has {address}, but {}", describe(address, own, nodes, survey)?))
    });
    listed.collect()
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
        if !votes || !status.cluster().is_some_and(|it| it.has_leader) {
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
fn describe(address: &str, own: [u8; 16], nodes: &Nodes, survey: &Survey) -> Option<String> {
    Some(match survey.get(address)? {
        Err(error) if error.kind() == ErrorKind::PermissionDenied => error.to_string(),
        _ if nodes.values().any(|(member, _)| member.peer_address == address) => return None,
        Err(error) => format!("it has not joined: {error}"),
        Ok(status) => match nodes.get(&status.replica) {
            Some((member, _)) => {
                format!("it advertises {}; list that address", member.peer_address)
            }
            // It has its own warning.
            None if status.cluster().is_some_and(|it| it.lineage != own) => return None,
            None => "it has not joined yet; its log says why".to_owned(),
        },
    })
}
