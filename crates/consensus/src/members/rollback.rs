//! Detects a disk rollback: a replica started from an older copy of its data, after acknowledging newer
//! entries.
//!
//! Raft assumes that acknowledged entries stay on disk. Suppose an entry was committed because the leader and
//! this replica had it. The older copy lacks it, and together with a third replica that was down at the time
//! it could elect a leader without that entry. A starting replica therefore polls its peers before it
//! participates, and waits about one election for those that do not respond. They report their commit index
//! and what this replica has acknowledged to them (see `confirmed.rs`).
//!
//! If its log ends before that, the replica persists the missing log ID as its vote floor before it
//! participates. Until a leader has replicated up to the floor, it does not campaign and rejects candidates
//! whose logs end below the floor, exactly as it would have with its original disk. Healthy replicas never
//! elect a candidate that lacks a committed entry, so the floor costs them nothing, even when all start at
//! once. The replica's acknowledgements still count, because each one covers all entries up to its index.
//!
//! A copy may be older than the membership. If its log does not list this replica yet, it polls the initial
//! members, or those that its invitation named. It also polls every member that a peer reaches, because the
//! leader may have joined since.
//!
//! A sole voter has no peers to poll. With managed certificates, it waits as long for a newer member to call it.
//!
//! The same poll detects a copy that runs on another machine next to the original: no other process may
//! answer at this replica's registered peer address, or at the one that its peers dial.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::Ordering;

use futures_util::StreamExt as _;
use futures_util::future::join;
use futures_util::stream::FuturesUnordered;
use openraft::raft::{VoteRequest, VoteResponse};
use tokio::time::{Instant, timeout_at};

use crate::config::InitialMembers;
use crate::error::Error;
use crate::limits::{ADMISSION_RETRY_DELAY, CATCH_UP_CHECK_INTERVAL, PEER_POLL_INTERVAL};
use crate::members::confirmed::Position;
use crate::members::group::Group;
use crate::members::poll::{self, PeerStatus};
use crate::members::vote_floor::{PeerRecord, RequiredLog};
use crate::members::{admission, certificates};
use crate::raft::bootstrap;
use crate::raft_types::{LeaderId, LogId, Types, Vote};

/// Admits this replica after polling its peers, then lets it campaign whenever it has no vote floor. Runs
/// until shutdown.
pub(crate) async fn run(
    group: Arc<Group>,
    initial_members: InitialMembers,
    inviters: BTreeMap<u64, String>,
    bootstraps: bool,
) {
    let is_new_cluster = bootstraps && admission::check(&group, &initial_members).await;
    if !is_new_cluster && group.node().failure.current_error().is_none() {
        let initial = initial_members.iter().map(|(id, it)| (id.get(), it.peer_address.clone()));
        check_at_startup(&group, &initial.chain(inviters).collect()).await;
    }
    if group.node().failure.current_error().is_some() {
        return;
    }
    group.rollback.admitted.send_replace(true);
    if is_new_cluster {
        // Nothing is committed, so this replica cannot have lost entries and may campaign immediately.
        group.node().raft.runtime_config().elect(true);
        if let Err(error) = bootstrap(&group.node().raft, &initial_members).await {
            return group.node().failure.record(error);
        }
    }
    let mut required = group.rollback.vote_floor.required.subscribe();
    loop {
        let last = required.borrow_and_update().as_ref().map(|RequiredLog { last, .. }| *last);
        group.node().raft.runtime_config().elect(last.is_none());
        let Some(last) = last else {
            if required.changed().await.is_err() {
                return;
            }
            continue;
        };
        tokio::time::sleep(CATCH_UP_CHECK_INTERVAL).await;
        if let Ok((_, own_last)) = group.node().log.position().await
            && own_last >= Some(last)
        {
            tracing::info!(
                last = own_last.map(|id| id.index),
                "this replica has caught up and votes again"
            );
            if let Err(error) = group.rollback.vote_floor.set(None).await {
                return group.node().failure.record(error);
            }
        }
    }
}

/// Checks that this replica is neither rolled back nor a clone. `first_peers` are the peer addresses that it knows
/// without a log.
async fn check_at_startup(group: &Arc<Group>, first_peers: &BTreeMap<u64, String>) {
    poll_voters(group, first_peers).await;
    let Some(addresses) = &group.addresses else { return };
    // Peers that call but cannot be reached may have moved. Their next status poll has their new address.
    let end = Instant::now() + 2 * PEER_POLL_INTERVAL;
    let has_voters = poll::other_voters(group).is_some_and(|others| !others.is_empty());
    let is_lost = || group.node().peers.routes.answering().is_empty();
    if has_voters && group.rollback.was_called.load(Ordering::Relaxed) && is_lost() {
        while is_lost() && Instant::now() < end {
            tokio::time::sleep(ADMISSION_RETRY_DELAY).await;
        }
        poll_voters(group, first_peers).await;
    }
    // A copy of this replica may have moved on, to an address that this log does not have.
    let dialed_at = group.dialed_at.lock().clone();
    if let Some(address) = dialed_at.filter(|it| *it != addresses.advertised.peer_address) {
        check_for_duplicate_at(group, &address).await;
    }
}

/// Polls all other voters, and waits about one election for those that do not respond.
async fn poll_voters(group: &Arc<Group>, first_peers: &BTreeMap<u64, String>) {
    let node = group.node();
    let end = Instant::now() + 2 * node.timing.election_max;
    let mut others: BTreeMap<_, _> = poll::other_voters(group).into_iter().flatten().collect();
    if !node.members().0.contains(&node.id.get()) {
        others.extend(first_peers.clone());
    }
    let duplicate_check = timeout_at(end, check_for_duplicate(group));
    let (mut answers, _) = join(poll_transitively(group, others, end), duplicate_check).await;
    // The proof of a rollback comes first. The vote or the floor that another answer sets would hide it.
    answers.sort_by_key(|answer| Reverse(answer.record_of_us.confirmed.clone()));
    for answer in &answers {
        handle_status(group, answer, true).await;
    }
    if let Some(managed) = node.peers.managed().filter(|_| certificates::is_sole_voter(node)) {
        tokio::time::sleep_until(end).await;
        certificates::check_callers(node, managed);
    }
}

/// Polls `peers`, and the members that their answers name, until each has answered or `end` has passed.
async fn poll_transitively(
    group: &Arc<Group>,
    mut peers: BTreeMap<u64, String>,
    end: Instant,
) -> Vec<PeerStatus> {
    let poll_until_answered = async |id: u64, address: String| loop {
        if let Some(answer) = poll::poll_peer(group, id, &address).await {
            return answer;
        }
        tokio::time::sleep(ADMISSION_RETRY_DELAY).await;
    };
    let (mut polled, mut polls) =
        (BTreeSet::from([group.node().id.get()]), FuturesUnordered::new());
    let mut answers = Vec::new();
    loop {
        for (id, address) in peers.into_iter().filter(|(id, _)| polled.insert(*id)) {
            polls.push(timeout_at(end, poll_until_answered(id, address)));
        }
        let Some(answer) = polls.next().await else { return answers };
        peers = answer.as_ref().map_or_default(|answer| answer.routes.clone());
        answers.extend(answer);
    }
}

/// Compares a peer's view with the local log, and sets the vote floor if entries are missing. At startup
/// anything may have been lost. A running replica often lags harmlessly, so then only a lost acknowledgement
/// counts.
pub(crate) async fn handle_status(group: &Group, answer: &PeerStatus, is_start: bool) {
    let PeerRecord { vote, committed, confirmed } = &answer.record_of_us;
    let confirmed =
        confirmed.as_ref().filter(|confirmed| is_start || seems_behind(group, confirmed));
    if !is_start && confirmed.is_none() {
        return;
    }
    let Ok((own_vote, last)) = group.node().log.position().await else { return };
    let own_leader = own_vote.map(|vote| vote.leader_id);
    let own = own_leader.map(|leader| Position { leader, last });
    let rolled_back = confirmed.filter(|confirmed| Some(*confirmed) > own.as_ref());
    if !is_start && rolled_back.is_none() {
        return;
    }
    if Some(*vote) > own_leader {
        catch_up_votes(group, *vote, last).await;
    }
    let needed = rolled_back.and_then(|confirmed| confirmed.last).max(*committed);
    let Some(needed) = needed.filter(|needed| Some(needed) > last.as_ref()) else { return };
    if group.rollback.vote_floor.required().is_some_and(|required| required.last >= needed) {
        return;
    }
    let had = rolled_back.map(|_| last.map_or(0, |id| id.index));
    let required = RequiredLog { last: needed, by: answer.peer, had };
    if had.is_some() {
        tracing::error!("{required}");
    }
    group.node().raft.runtime_config().elect(false);
    if let Err(error) = group.rollback.vote_floor.set(Some(required)).await {
        group.node().failure.record(error);
    }
}

/// Compares an acknowledged position with the Raft metrics, which may be slightly stale.
fn seems_behind(group: &Group, confirmed: &Position) -> bool {
    let metrics = group.node().metrics();
    let last = confirmed.last.as_ref().map(|id| id.index);
    (metrics.vote.leader_id, metrics.last_log_index) < (confirmed.leader, last)
}

/// Makes Raft adopt a peer's higher vote, as the peer's next message would. This replica may already have
/// voted in that term and forgotten for whom.
async fn catch_up_votes(group: &Group, leader_id: LeaderId, last_log_id: Option<LogId>) {
    let vote = Vote { leader_id, committed: false };
    // A transfer from the known leader makes Raft accept the vote without waiting for that leader's lease to expire.
    let leadership_transfer_from = group.node().vote().await;
    let request = VoteRequest::<Types> { vote, last_log_id, leadership_transfer_from };
    if let Err(error) = group.node().raft.vote(request).await {
        tracing::warn!(%error, "cannot adopt a peer's higher vote");
    }
}

/// Stops this replica if another process answers at its registered peer address, since this one is then a
/// copy.
pub(crate) async fn check_for_duplicate(group: &Arc<Group>) {
    let address = {
        let metrics = group.node().metrics();
        let node = metrics.membership_config.membership().get_node(&group.node().id.get());
        node.map(|node| node.peer_address.clone())
    };
    let Some(address) = address else { return };
    check_for_duplicate_at(group, &address).await;
    let dialed_at = group.dialed_at.lock().clone();
    if let Some(other) = dialed_at.filter(|other| *other != address) {
        check_for_duplicate_at(group, &other).await;
    }
}

async fn check_for_duplicate_at(group: &Arc<Group>, address: &str) {
    let answer = poll::poll_at(group, group.node().id.get(), address).await;
    if let Some(run) = answer.and_then(|answer| answer.run)
        && run != group.rollback.run
    {
        group.node().failure.record(Error::Failed(format!(
            "replica {0} runs twice: another process with the same id and data answers at its peer address \
             {address}. This process is the copy: stop it and remove its data directory. To add a replica, \
             run `stint cluster invite`, then `stint cluster join` with a new id and an empty data directory",
            group.node().id
        )));
    }
}

impl Group {
    /// Explains the vote floor to the operator, if it is due to a rollback or the cluster has no leader.
    pub(crate) fn no_vote_reason(&self) -> Option<String> {
        let required = self.rollback.vote_floor.required()?;
        (required.had.is_some() || self.node().leader_outage().is_some())
            .then(|| required.to_string())
    }

    /// Returns the vote floor if the log is below it right now. The stored floor is cleared only after a
    /// delay.
    pub(crate) async fn missing_entries(&self) -> Option<RequiredLog> {
        let required = self.rollback.vote_floor.required()?;
        let own_last = self.node().log.position().await.ok().and_then(|(_, last)| last);
        (own_last.as_ref() < Some(&required.last)).then_some(required)
    }

    /// Returns a rejection if the candidate's log ends below the vote floor.
    pub(crate) fn vote_refusal(&self, request: &VoteRequest<Types>) -> Option<VoteResponse<Types>> {
        let RequiredLog { last, .. } = self.rollback.vote_floor.required()?;
        let vote = self.node().metrics().vote;
        let is_behind = request.last_log_id.as_ref() < Some(&last);
        is_behind.then_some(VoteResponse { vote, vote_granted: false, last_log_id: Some(last) })
    }
}
