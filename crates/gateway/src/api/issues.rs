//! The `current_issues` field of the cluster status, which v0 monitors count.

use stint_consensus::{ClusterStatus, MemberStatus, Warning};
use stint_core::WorkerId;
use stint_proto::v0::Issue;

use super::{ClusterView, health};

/// Returns the cluster's warnings, most severe first, followed by each replica's own.
pub(crate) fn collect(view: &ClusterView) -> Vec<Issue> {
    let ClusterView { status, warnings } = view;
    let has_no_leader = health::no_leader(status).is_some();
    let cluster_issues = warnings.iter().enumerate().map(|(position, warning)| Issue {
        // A missing leader is always the first warning.
        critical: has_no_leader && position == 0,
        description: warning.text.clone(),
    });
    let replica_issues = replica_warnings(status).map(|(id, warning)| Issue {
        critical: false,
        description: format!("replica {id}: {}", warning.text),
    });
    cluster_issues.chain(replica_issues).collect()
}

/// Returns each replica's own warnings, starting with this replica.
pub(super) fn replica_warnings(
    status: &ClusterStatus,
) -> impl Iterator<Item = (WorkerId, &Warning)> {
    let others = status.members.iter().filter(|member| member.id != status.id);
    let others = others
        .flat_map(|member| member_warnings(member).iter().map(|warning| (member.id, warning)));
    status.warnings.iter().map(|warning| (status.id, warning)).chain(others)
}

/// Returns a member's own warnings, if it is reachable.
fn member_warnings(member: &MemberStatus) -> &[Warning] {
    let condition = member.condition.as_ref().filter(|_| member.is_reachable == Some(true));
    condition.map_or(&[], |condition| &condition.warnings)
}
