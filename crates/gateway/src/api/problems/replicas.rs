//! The problems that one replica observes about all members, and those that each reports about itself. The leader
//! observes more than a follower.

use std::collections::BTreeSet;
use std::time::Duration;

use stint_consensus::{ClusterStatus, Condition, MemberStatus, Warning, WarningKind};
use stint_core::WorkerId;
use stint_text::{counted, in_one_unit};

use super::items::for_cluster;
use super::{About, Problem, Search, workers};
use crate::api::health;
use crate::limits::{
    DISK_FORECAST_DAYS, LAG_WARNING_THRESHOLD, LEARNER_WARNING_DELAY, WARNINGS_PER_KIND_MAX,
};

pub(super) fn no_leader<'a>(search: &'a Search<'_>) -> Vec<Problem<'a>> {
    of_cluster(health::no_leader(search.status).map(|no_leader| {
        format!(
            "{no_leader}: this replica cannot serve reads or writes. If this persists, restart \
             replicas or repair the network until a majority of voters can reach each other. If all \
             their addresses have changed, use `stint cluster readdress`"
        )
    }))
}

pub(super) fn single_voter<'a>(search: &'a Search<'_>) -> Vec<Problem<'a>> {
    let status = search.status;
    let text = "the cluster has only one voter, so it tolerates no failure and its data has no copy; add two replicas";
    let is_single = status.leader == Some(status.id) && voters(status).count() == 1;
    of_cluster(is_single.then(|| text.to_owned()))
}

/// Warns if losing one more of several voters would lose the quorum.
pub(super) fn bare_majority<'a>(search: &'a Search<'_>) -> Vec<Problem<'a>> {
    let (status, all) = (search.status, voters(search.status).count());
    let reachable = voters(status).filter(|member| member.is_reachable == Some(true)).count();
    let needed = all / 2 + 1;
    of_cluster((status.leader == Some(status.id) && all != 1 && reachable <= needed).then(|| {
        format!(
            "only {reachable} of {all} voters are reachable and {needed} are needed: one more loss stops all \
             writes"
        )
    }))
}

pub(super) fn even_voters<'a>(search: &'a Search<'_>) -> Vec<Problem<'a>> {
    of_cluster(stint_consensus::even_voters_warning(voters(search.status).count()))
}

pub(super) fn unreachable<'a>(search: &'a Search<'_>) -> Vec<Problem<'a>> {
    let members = &search.status.members;
    let all = members.iter().filter_map(|member| {
        let (id, text) = (member.id, silence(search.status, member)?);
        let is_running = members.iter().any(|it| it.cut_from.contains(&id));
        let advice = if is_running { "" } else { ". Start it, or remove it from the cluster" };
        let problem = Problem::of_cluster(text.clone())
            .titled(format!("replica {id} is unreachable"))
            .with_detail(move || format!("{text}{advice}"));
        Some(problem.merged_if(move || workers::is_dead(search, id)))
    });
    all.collect()
}

pub(super) fn lagging<'a>(search: &'a Search<'_>) -> Vec<Problem<'a>> {
    let all = search.status.members.iter().filter_map(|it| {
        let title = it.is_standby.then(|| format!("standby {} lags", it.id));
        Some(Problem::of_cluster(slowness(it)?).titled(title))
    });
    all.collect()
}

/// Finds differences in the versions of stint and of the time zone rules.
pub(super) fn versions<'a>(search: &'a Search<'_>) -> Vec<Problem<'a>> {
    let status = search.status;
    let all = builds(status).into_iter().chain(time_zones(status));
    of_cluster(all.chain(status.level_warnings.iter().cloned()))
}

pub(super) fn clocks<'a>(search: &'a Search<'_>) -> Vec<Problem<'a>> {
    let all = search.status.members.iter().filter_map(|it| {
        Some(Problem::of_cluster(clock(it)?).titled(format!("replica {} has a wrong clock", it.id)))
    });
    all.collect()
}

/// Warns that cluster time is stalled because the wall clocks were set back.
pub(super) fn standstill<'a>(search: &'a Search<'_>) -> Vec<Problem<'a>> {
    of_cluster(search.status.standstill.map(|ahead| {
        format!(
            "the clocks of most replicas were set back: crons and scheduled jobs stand still for {}, until \
             the clocks catch up; check their NTP setup. If the clocks are right now, return log time to them \
             with: stint cluster reset-time",
            in_one_unit(ahead)
        )
    }))
}

/// Finds a second cluster that runs the same jobs. One replica that has met it speaks for the others.
pub(super) fn rival_cluster<'a>(search: &'a Search<'_>) -> Vec<Problem<'a>> {
    let mut all = reported(search.status).flat_map(|(_, own)| own);
    let problem = all.find(|it| it.kind == WarningKind::RivalCluster).map(|warning| {
        Problem::of_cluster(warning.text.clone())
            .titled("two clusters run the same jobs".to_owned())
    });
    problem.into_iter().collect()
}

/// Finds the standbys that answer, but could not take over with everything.
pub(super) fn incomplete_standbys<'a>(search: &'a Search<'_>) -> Vec<Problem<'a>> {
    let standbys =
        search.status.members.iter().filter(|it| it.is_standby && it.is_reachable == Some(true));
    of_cluster(standbys.filter_map(|member| {
        let gap = match member.condition.as_ref()? {
            Condition { lacks_output: true, .. } => "is still fetching job output",
            Condition { lacks_secret_key: true, .. } => "lacks the key of the stored secrets",
            Condition { .. } => return None,
        };
        Some(format!("standby {} {gap}", member.id))
    }))
}

/// Finds differences between `cluster.peers` and the members.
pub(super) fn peer_list<'a>(search: &'a Search<'_>) -> Vec<Problem<'a>> {
    let is_of_list = |warning: &&Warning| warning.kind == WarningKind::PeerList;
    let all: Vec<_> = reported(search.status).collect();
    let reporters: Vec<_> =
        all.iter().filter(|(_, own)| own.iter().any(|it| is_of_list(&it))).collect();
    // All replicas with the same list of peers find the same, so one of them speaks for the others.
    let Some((id, own)) = reporters.first() else { return Vec::new() };
    let by = if reporters.len() == all.len() { String::new() } else { format!("replica {id}: ") };
    let problem = |warning: &Warning| {
        Problem::of_cluster(format!("{by}{}", warning.text))
            .titled("cluster.peers differs from the members".to_owned())
    };
    own.iter().filter(is_of_list).map(problem).collect()
}

pub(super) fn own_warnings<'a>(search: &'a Search<'_>) -> Vec<Problem<'a>> {
    let all = reported(search.status).flat_map(|(id, own)| own.iter().map(move |it| (id, it)));
    let all = all
        .filter(|(_, it)| !matches!(it.kind, WarningKind::PeerList | WarningKind::RivalCluster))
        .map(|(id, warning)| {
            let item = move || for_cluster(format!("replica {id}: {}", warning.text));
            Problem::new(About::Replica(id, warning.kind), item)
                .titled(title_phrase(warning.kind).map(|phrase| format!("replica {id} {phrase}")))
                .with_detail(|| warning.text.clone())
        });
    all.collect()
}

/// Finds the replicas whose disk will soon be full.
pub(super) fn full_disks<'a>(search: &'a Search<'_>) -> Vec<Problem<'a>> {
    let all = search.status.members.iter().filter_map(|member| {
        let Condition { disk, disk_growth_bytes_per_day: growth, .. } = member.condition.as_ref()?;
        let (id, (free, _)) = (member.id, (*disk)?);
        let days = free.checked_div(*growth).filter(|days| *days < DISK_FORECAST_DAYS)?;
        let text = format!(
            "the disk of replica {id} will be full within {} at the current rate: {} MiB are free, and it fills by \
             {} MiB a day. Limit history with `stint settings set` (docs/operations/retention.md), or add space",
            counted(usize::try_from(days + 1).ok()?, "day"),
            free >> 20,
            growth >> 20,
        );
        Some(Problem::of_cluster(text).titled(format!("replica {id} will soon have a full disk")))
    });
    all.collect()
}

/// Returns the warnings of this replica, and then those of the others that are reachable.
pub(in crate::api) fn reported(
    status: &ClusterStatus,
) -> impl Iterator<Item = (WorkerId, &Vec<Warning>)> {
    let others =
        status.members.iter().filter(|it| it.id != status.id && it.is_reachable == Some(true));
    let others = others.filter_map(|it| Some((it.id, &it.condition.as_ref()?.warnings)));
    std::iter::once((status.id, &status.warnings)).chain(others)
}

const fn title_phrase(kind: WarningKind) -> Option<&'static str> {
    Some(match kind {
        WarningKind::Disk => "has a disk problem",
        WarningKind::Memory => "is low on memory",
        WarningKind::Certificate => "has an expiring certificate",
        WarningKind::PeerList | WarningKind::RivalCluster | WarningKind::Other => "has a warning",
        // An unauthenticated client can cause this.
        WarningKind::RefusedWorker => return None,
    })
}

fn of_cluster<'a>(texts: impl IntoIterator<Item = String>) -> Vec<Problem<'a>> {
    texts.into_iter().map(Problem::of_cluster).collect()
}

fn voters(status: &ClusterStatus) -> impl Iterator<Item = &MemberStatus> {
    status.members.iter().filter(|member| member.is_voter)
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

fn builds(status: &ClusterStatus) -> Option<String> {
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
