//! The `replica_health` field of the cluster status.

use std::collections::BTreeMap;

use stint_consensus::{ClusterStatus, MemberStatus, Warning, WarningKind};

/// The v0 value for a healthy replica.
const HEALTHY: &str = "OK";

/// Returns `OK` or the problems of each replica by id, as this replica sees them.
pub(crate) fn by_replica(status: &ClusterStatus) -> BTreeMap<String, String> {
    let mut all: BTreeMap<_, _> = status
        .members
        .iter()
        .map(|member| (member.id.to_string(), member_health(member)))
        .collect();
    all.insert(status.id.to_string(), local_health(status));
    all
}

fn local_health(status: &ClusterStatus) -> String {
    let no_leader = no_leader(status).map(|text| WarningKind::Other.with(text));
    summarize(no_leader.iter().chain(&status.warnings))
}

/// Joins the warnings. Rejected remote workers, missing peers and a second cluster are left out, because they are not the
/// replica's fault.
fn summarize<'a>(warnings: impl Iterator<Item = &'a Warning>) -> String {
    let problems = warnings.filter(|warning| {
        !matches!(
            warning.kind,
            WarningKind::RefusedWorker | WarningKind::PeerList | WarningKind::RivalCluster
        )
    });
    let problems: Vec<_> = problems.map(|warning| warning.text.as_str()).collect();
    if problems.is_empty() { HEALTHY.to_owned() } else { problems.join("; ") }
}

/// Returns whether a takeover by a member would be complete, if it is a standby about which that is known.
pub(crate) fn can_take_over(member: &MemberStatus) -> Option<bool> {
    if !member.is_standby {
        return None;
    }
    if !member.is_reachable? {
        return Some(false);
    }
    let own = member.condition.as_ref()?;
    Some(
        member.lag? <= crate::limits::LAG_WARNING_THRESHOLD
            && !own.lacks_output
            && !own.lacks_secret_key,
    )
}

/// Describes the missing leader, if this replica has none.
pub(crate) fn no_leader(status: &ClusterStatus) -> Option<String> {
    match (&status.outage, status.leader) {
        (Some(silence), _) => Some(silence.to_string()),
        (None, None) => Some("no leader is known".to_owned()),
        (None, Some(_)) => None,
    }
}

fn member_health(member: &MemberStatus) -> String {
    match member.is_reachable {
        Some(false) => "not responding".to_owned(),
        Some(true) => summarize(member.condition.iter().flat_map(|own| &own.warnings)),
        None => "unknown: ask the leader".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::problems::tests::{cluster, id};

    fn status(leader: Option<u64>, kind: WarningKind) -> ClusterStatus {
        let mut status = ClusterStatus { leader: leader.map(id), ..cluster(4) };
        status.warnings = vec![kind.with("the disk is full".to_owned())];
        let reachable = [Some(false), Some(true), Some(false), None];
        for (member, is_reachable) in status.members.iter_mut().zip(reachable) {
            member.is_reachable = is_reachable;
        }
        status
    }

    #[test]
    fn replica_health_is_ok_or_a_problem() {
        let all = by_replica(&status(Some(2), WarningKind::RefusedWorker));
        assert_eq!(all["000000000001"], "OK", "a replica is always reachable from itself");
        assert_eq!(all["000000000002"], "OK");
        assert_eq!(all["000000000003"], "not responding");
        assert_eq!(all["000000000004"], "unknown: ask the leader");
        let all = by_replica(&status(None, WarningKind::Disk));
        assert_eq!(all["000000000001"], "no leader is known; the disk is full");
    }
}
