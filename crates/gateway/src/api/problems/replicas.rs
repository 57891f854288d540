//! The problems that one replica observes about all members, and those that each reports about itself. The leader
//! observes more than a follower.

use std::collections::BTreeSet;
use std::time::Duration;

use stint_consensus::{ClusterStatus, MemberStatus, Warning, WarningKind};
use stint_text::in_one_unit;

use super::{Problem, ProblemKind};
use crate::api::health;
use crate::limits::{LAG_WARNING_THRESHOLD, LEARNER_WARNING_DELAY, WARNINGS_PER_KIND_MAX};

/// Returns the problems of the replicas, most severe first.
pub(in crate::api) fn find(status: &ClusterStatus) -> Vec<Problem> {
    let members = || status.members.iter();
    let of_versions = versions(status).into_iter().chain(time_zones(status));
    let of_versions = of_versions.chain(status.level_warnings.iter().cloned());
    let mut all = Vec::from_iter(health::no_leader(status).map(|no_leader| {
        ProblemKind::NoLeader.with(format!(
            "{no_leader}: this replica cannot serve reads or writes. If this persists, restart \
             replicas or repair the network until a majority of voters can reach each other. If all \
             their addresses have changed, use `stint cluster readdress`"
        ))
    }));
    all.extend(margin(status));
    all.extend(
        members().filter_map(|it| Some(ProblemKind::Unreachable(it.id).with(silence(status, it)?))),
    );
    all.extend(members().filter_map(|it| {
        Some(
            if it.is_standby { ProblemKind::StandbyLag(it.id) } else { ProblemKind::Lag }
                .with(slowness(it)?),
        )
    }));
    all.extend(of_versions.map(|text| ProblemKind::Versions.with(text)));
    all.extend(members().filter_map(|it| Some(ProblemKind::Clock(it.id).with(clock(it)?))));
    all.extend(status.standstill.map(|ahead| ProblemKind::Standstill.with(standstill(ahead))));
    all.extend(voters(status).map(|text| ProblemKind::Voters.with(text)));
    all.extend(reported(status));
    all
}

/// Returns the warnings of this replica, and then those of the others that are reachable.
fn reported(status: &ClusterStatus) -> Vec<Problem> {
    let others =
        status.members.iter().filter(|it| it.id != status.id && it.is_reachable == Some(true));
    let others = others.filter_map(|it| Some((it.id, &it.condition.as_ref()?.warnings)));
    let all: Vec<_> = std::iter::once((status.id, &status.warnings)).chain(others).collect();
    // All replicas with the same list of peers find the same, so one of them speaks for the others.
    let is_of_list = |warning: &Warning| warning.kind == WarningKind::PeerList;
    let reporters: Vec<_> = all.iter().filter(|(_, own)| own.iter().any(is_of_list)).collect();
    let mut problems = Vec::new();
    if let Some((id, own)) = reporters.first() {
        let by =
            if reporters.len() == all.len() { String::new() } else { format!("replica {id}: ") };
        let texts = own.iter().filter(|it| is_of_list(it)).map(|it| format!("{by}{}", it.text));
        problems.extend(texts.map(|text| ProblemKind::PeerList.with(text)));
    }
    for (id, own) in all {
        let own = own.iter().filter(|it| !is_of_list(it));
        problems.extend(own.map(|it| ProblemKind::OfReplica(id, it.kind).with(it.text.clone())));
    }
    problems
}

/// Warns if losing one more voter would lose the quorum.
fn margin(status: &ClusterStatus) -> Option<Problem> {
    let voters: Vec<_> = status.members.iter().filter(|member| member.is_voter).collect();
    let reachable = voters.iter().filter(|member| member.is_reachable == Some(true)).count();
    let needed = voters.len() / 2 + 1;
    if status.leader != Some(status.id) || reachable > needed {
        return None;
    }
    if voters.len() == 1 {
        let text = "the cluster has only one voter, so it tolerates no failure and its data has no copy; add two replicas";
        return Some(ProblemKind::SingleVoter.with(text.to_owned()));
    }
    Some(ProblemKind::Voters.with(format!(
        "only {reachable} of {} voters are reachable and {needed} are needed: one more loss stops all \
         writes",
        voters.len()
    )))
}

fn silence(status: &ClusterStatus, member: &MemberStatus) -> Option<String> {
    let is_silent = member.id != status.id && member.is_reachable == Some(false);
    if let Some(why) = member.outdated_keys.as_ref().filter(|_| is_silent) {
        return Some(format!("replica {} cannot connect: {why}", member.id));
    }
    // A follower that has never had an answer from the member knows only that it cannot connect.
    let is_closed = member.is_reachable.is_none() && member.connect_error.is_some();
    let since = match member.response_age {
        _ if is_closed => format!("since replica {} started", status.id),
        _ if !is_silent => return None,
        Some(ago) => format!("for {}", in_one_unit(ago)),
        None => format!("since replica {} became leader", status.id),
    };
    let no_answer = || format!("no valid answer from its peer port {}", member.member.peer_address);
    let cause = member.connect_error.clone().unwrap_or_else(no_answer);
    Some(format!("replica {} has been unreachable {since}: {cause}", member.id))
}

fn slowness(member: &MemberStatus) -> Option<String> {
    let behind = |lag| format!("it is {lag} entries behind");
    match (member.lag, member.learner_for) {
        (lag, Some(since)) if since >= LEARNER_WARNING_DELAY => Some(format!(
            "replica {} has been a learner for {} and has not caught up: {}. It may be receiving \
             a large snapshot; otherwise check its log",
            member.id,
            in_one_unit(since),
            lag.map_or_else(|| "it has not responded yet".to_owned(), behind)
        )),
        (Some(lag), None) if lag > LAG_WARNING_THRESHOLD && member.is_reachable != Some(false) => {
            Some(format!("replica {} lags: {}", member.id, behind(lag)))
        }
        _ => None,
    }
}

fn versions(status: &ClusterStatus) -> Option<String> {
    let values =
        list_if_different(status, "runs", |member| Some(member.build.as_ref()?.version.as_str()))?;
    Some(format!("replicas run different versions: {values}; finish the upgrade"))
}

/// Warns if replicas have different time zone databases and could disagree on when a cron is due.
fn time_zones(status: &ClusterStatus) -> Option<String> {
    let values = list_if_different(status, "has", MemberStatus::time_zone_rules)?;
    Some(format!(
        "replicas have different time zone databases: {values}; the leader's decides when a schedule is \
         due. Update `tzdata` or stint on the outdated hosts"
    ))
}

/// Lists each replica's value if they are not all equal.
fn list_if_different(
    status: &ClusterStatus,
    verb: &str,
    value_of: fn(&MemberStatus) -> Option<&str>,
) -> Option<String> {
    let known = status.members.iter().filter_map(|member| Some((value_of(member)?, member.id)));
    let known: Vec<_> = known.collect();
    let kinds: BTreeSet<_> = known.iter().map(|(what, _)| what).collect();
    let values = known.iter().map(|(what, id)| format!("{id} {verb} {what}"));
    let values: Vec<_> = values.take(WARNINGS_PER_KIND_MAX).collect();
    (kinds.len() > 1).then(|| values.join(", "))
}

fn clock(member: &MemberStatus) -> Option<String> {
    let ahead = member.clock_ahead_ms?;
    let off = in_one_unit(Duration::from_millis(ahead.unsigned_abs()));
    let direction = if ahead > 0 { "ahead of" } else { "behind" };
    Some(format!(
        "the clock of replica {} is {off} {direction} cluster time; check its NTP setup",
        member.id
    ))
}

/// Warns that cluster time is stalled because the wall clocks were set back.
fn standstill(ahead: Duration) -> String {
    format!(
        "the clocks of most replicas were set back: crons and scheduled jobs stand still for {}, until \
         the clocks catch up; check their NTP setup. If the clocks are right now, return log time to them \
         with: stint cluster reset-time",
        in_one_unit(ahead)
    )
}

fn voters(status: &ClusterStatus) -> Option<String> {
    stint_consensus::even_voters_warning(
        status.members.iter().filter(|member| member.is_voter).count(),
    )
}
