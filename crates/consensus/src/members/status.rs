//! Builds the cluster status as one replica sees it.

use std::sync::atomic::Ordering;
use std::time::Duration;

use openraft::Instant as _;
use stint_core::{Level, MemberRole, Timestamp, WorkerId};
use stint_storage::Usage;

use crate::config::Member;
use crate::members::certificates::remote_warning;
use crate::members::group::Group;
use crate::members::level::MemberVersion;
use crate::peers::build::Build;
use crate::peers::condition::{Condition, REPORT_AGE_MAX};
use crate::peers::warning::{Warning, WarningKind};
use crate::raft::leader_contact::LeaderOutage;
use crate::raft::node::Node;
use crate::tasks::maintenance::{low_space_warning, slow_disk_warning};

/// One replica's view of its cluster.
#[derive(Debug, Clone)]
pub struct ClusterStatus {
    /// The reporting replica.
    pub id: WorkerId,
    /// The cluster ID from the configuration.
    pub cluster: [u8; 16],
    /// The leader, if one is known and still in contact.
    pub leader: Option<WorkerId>,
    /// Set if there has been no leader contact for longer than an election takes.
    pub outage: Option<LeaderOutage>,
    /// The Raft term.
    pub term: u64,
    /// The cluster's feature level, as applied on this replica.
    pub level: Level,
    /// Warnings about members that support different feature levels.
    pub level_warnings: Vec<String>,
    /// The index of the last local log entry.
    pub last_log_index: u64,
    /// The highest index known to be committed.
    pub committed_index: u64,
    /// The index of the last applied entry.
    pub applied_index: u64,
    /// How far log time is ahead of cluster time, if significantly. This happens when clocks are set back,
    /// and delays every timer by that amount.
    pub standstill: Option<Duration>,
    /// All members, sorted by ID.
    pub members: Vec<MemberStatus>,
    /// Warnings about this replica's disk or Raft, and those that other components have set.
    pub warnings: Vec<Warning>,
    /// Why this voter currently withholds its vote, for example because its disk was rolled back.
    pub no_vote: Option<String>,
    /// The disk usage, or `None` if it cannot be read.
    pub disk: Option<Usage>,
}

impl ClusterStatus {
    /// Returns how many more voters can fail before the majority is lost. One that is not known to respond has failed,
    /// and so has one end of each broken link.
    pub fn failures_tolerated(&self) -> usize {
        let voters = || self.members.iter().filter(|member| member.is_voter);
        let works = |member: &&MemberStatus| {
            member.is_reachable == Some(true) && (member.id != self.id || self.no_vote.is_none())
        };
        let mut working: Vec<_> = voters().filter(works).collect();
        let cuts = |one: &MemberStatus, all: &[&MemberStatus]| {
            all.iter()
                .filter(|it| it.cut_from.contains(&one.id) || one.cut_from.contains(&it.id))
                .count()
        };
        while let Some((1.., worst)) = working.iter().map(|it| (cuts(it, &working), it.id)).max() {
            working.retain(|it| it.id != worst);
        }
        let spare = working.len().saturating_sub(voters().count() / 2 + 1);
        if self.leader.is_some() { spare } else { 0 }
    }
}

/// One member as the reporting replica sees it.
#[derive(Debug, Clone)]
pub struct MemberStatus {
    /// The member's ID.
    pub id: WorkerId,
    /// The member's addresses.
    pub member: Member,
    /// Whether it is a full voter. During a joint configuration, a member that is gaining or losing its vote
    /// is not.
    pub is_voter: bool,
    /// Whether it gets the data, and never votes.
    pub is_standby: bool,
    /// How many entries it lags behind the leader. A follower computes this from status polls, which are
    /// about a second old.
    pub lag: Option<u64>,
    /// Whether it responded recently: to heartbeats on the leader, and to status polls elsewhere. `None` if
    /// unknown.
    pub is_reachable: Option<bool>,
    /// The time since its last heartbeat acknowledgement on the leader, or since its last status response
    /// elsewhere. `None` if it has never responded.
    pub response_age: Option<Duration>,
    /// How long it has been a learner. Only the leader knows this.
    pub learner_for: Option<Duration>,
    /// How many milliseconds its wall clock is ahead of cluster time, if the skew exceeds the tolerance.
    pub clock_ahead_ms: Option<i64>,
    /// The cause and the fix, if it cannot connect because its keys are from before a rotation.
    pub outdated_keys: Option<String>,
    /// The dialed addresses and the cause, if its peer port accepts no connection from the reporting replica.
    pub connect_error: Option<String>,
    /// The running voters that it cannot reach.
    pub cut_from: Vec<WorkerId>,
    /// Its version, if it has reported one since the reporting replica started.
    pub build: Option<Build>,
    /// Its self-reported health, if it has sent any since the reporting replica started.
    pub condition: Option<Condition>,
}

impl MemberStatus {
    /// Returns the version of its time zone database, if reported.
    pub fn time_zone_rules(&self) -> Option<&str> {
        let rules = &self.condition.as_ref()?.time_zone_rules;
        Some(rules.as_str()).filter(|rules| !rules.is_empty())
    }

    fn known(&self) -> MemberVersion {
        let is_unreachable = self.is_reachable == Some(false);
        MemberVersion { id: self.id, build: self.build.clone(), is_unreachable }
    }
}

/// Returns the applied feature level and log time.
fn level_and_time(node: &Node) -> (Level, Timestamp) {
    let view = node.applied.read();
    (view.state.level(), view.state.now())
}

fn level_warnings(level: Level, members: &[MemberStatus]) -> Vec<String> {
    let known: Vec<_> = members.iter().map(MemberStatus::known).collect();
    crate::members::level::warnings(level, &known)
}

/// Builds the status of the cluster.
pub(crate) fn of(group: &Group) -> ClusterStatus {
    let node = group.node();
    // These calls borrow the Raft metrics too, so they come first. A nested borrow deadlocks if Raft
    // publishes new metrics in between.
    let disk = node.applied.store().usage().ok();
    let (warnings, no_vote) = (own_warnings(group, disk), group.no_vote_reason());
    let standbys = node.learners_as(MemberRole::Standby);
    let metrics = node.metrics();
    let last_log_index = metrics.last_log_index.unwrap_or(0);
    let membership = metrics.membership_config.membership();
    // A joint configuration needs a majority of both voter sets, so a member of only one set cannot
    // substitute for another voter.
    let is_voter = |id: &u64| membership.get_joint_config().iter().all(|it| it.contains(id));
    let outage = node.outage_in(&metrics);
    let (skewed, learners) = (node.clock.skewed(node.id.get()), group.learners.lock().clone());
    let leader = metrics.current_leader.filter(|_| metrics.replication.is_none());
    let newest = leader.and_then(|id| Some(node.peer_table.report(id)?.condition?.last_log_index));
    let members = membership
        .nodes()
        .filter_map(|(id, member)| {
            let is_us = *id == node.id.get();
            let matched = metrics.replication.as_ref().and_then(|known| known.get(id));
            let lag = matched.map(|at| last_log_index - at.as_ref().map_or(0, |at| at.index));
            let last_ack = metrics.heartbeat.as_ref().and_then(|known| known.get(id));
            let latest = node.peer_table.report(*id).filter(|_| !is_us);
            let report_age = latest.as_ref().map(|report| report.at.elapsed());
            let is_reachable = match last_ack {
                _ if is_us => Some(true),
                Some(Some(at)) => Some(at.elapsed() < 2 * node.timing.election_max),
                Some(None) => Some(false),
                None => report_age.map(|ago| ago < REPORT_AGE_MAX),
            };
            let own = || own_condition(group, last_log_index, disk, &warnings);
            let (build, condition) = match latest {
                Some(report) => (Some(report.build), report.condition),
                None => (is_us.then(|| Build::own(group.holds_level())), is_us.then(own)),
            };
            // A follower derives the lag from the log indexes that the member and the leader reported.
            let lag =
                lag.or_else(|| Some(newest?.saturating_sub(condition.as_ref()?.last_log_index)));
            Some(MemberStatus {
                id: WorkerId::new(*id)?,
                member: member.clone(),
                is_voter: is_voter(id),
                is_standby: standbys.contains_key(id),
                lag,
                is_reachable,
                response_age: last_ack.map_or(report_age, |at| at.as_ref().map(|at| at.elapsed())),
                learner_for: learners.get(id).map(tokio::time::Instant::elapsed),
                clock_ahead_ms: skewed.get(id).copied(),
                outdated_keys: remote_warning(node, *id, &member.peer_address, outage.is_none()),
                connect_error: node.peers.routes.get(*id).and_then(|route| route.problem()),
                cut_from: cut_from(node, *id),
                build,
                condition,
            })
        })
        .collect::<Vec<_>>();
    let (level, reached) = level_and_time(node);
    ClusterStatus {
        id: node.id,
        cluster: group.configured_cluster,
        leader: metrics.current_leader.and_then(WorkerId::new).filter(|_| outage.is_none()),
        outage,
        term: metrics.current_term,
        level,
        level_warnings: level_warnings(level, &members),
        last_log_index,
        committed_index: metrics.local_committed.map_or(0, |id| id.index),
        applied_index: metrics.last_applied.map_or(0, |id| id.index),
        standstill: node.clock.standstill(reached),
        members,
        warnings,
        no_vote,
        disk,
    }
}

fn cut_from(node: &Node, member: u64) -> Vec<WorkerId> {
    let broken = if member == node.id.get() {
        node.peer_table.links.lock().clone().map(|links| links.broken)
    } else {
        node.peer_table
            .report(member)
            .filter(|it| it.at.elapsed() < REPORT_AGE_MAX)
            .map(|it| it.broken)
    };
    broken.into_iter().flatten().filter_map(WorkerId::new).collect()
}

fn own_condition(
    group: &Group,
    last_log_index: u64,
    disk: Option<Usage>,
    warnings: &[Warning],
) -> Condition {
    let growth = group.node().applied.disk_growth_bytes_per_day.load(Ordering::Relaxed);
    let own =
        Condition::new(last_log_index, disk, group.requests.memory.usage(), warnings.to_vec());
    let (lacks_output, lacks_secret_key) =
        (group.node().lacks_output(), group.node().lacks_secret_key());
    Condition { disk_growth_bytes_per_day: growth, lacks_output, lacks_secret_key, ..own }
}

/// Returns warnings about this replica's disk, memory or Raft, and those that other components have set.
pub(crate) fn own_warnings(group: &Group, disk: Option<Usage>) -> Vec<Warning> {
    let node = group.node();
    let failure = node.failure.current_error().map(|error| error.to_string());
    let mut warnings = Vec::from_iter(failure.map(|text| WarningKind::Other.with(text)));
    let space = match group.requests.check_disk_space() {
        Ok(()) => disk.and_then(|disk| low_space_warning(node, disk)),
        Err(full) => Some(full.to_string()),
    };
    let of_disk = [group.no_vote_reason(), space, slow_disk_warning(node)];
    warnings.extend(of_disk.into_iter().flatten().map(|text| WarningKind::Disk.with(text)));
    warnings.extend(group.requests.memory_warning().map(|text| WarningKind::Memory.with(text)));
    for loss in node.applied.store().output.losses() {
        let text = match loss.period {
            stint_storage::ANY_PERIOD => format!("output was lost: {}", loss.reason),
            day => format!("output of day {day} was lost: {}", loss.reason),
        };
        warnings.push(WarningKind::Other.with(text));
    }
    let checkpoint = node.applied.checkpoint_warning.lock().clone();
    warnings.extend(checkpoint.map(|text| WarningKind::Other.with(text)));
    warnings.extend(node.notices.lock().iter().cloned());
    warnings
}
