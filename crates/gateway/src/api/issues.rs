//! What is wrong, in the shape in which monitors written for v0 count it.

use stint_consensus::{ClusterStatus, MemberStatus};
use stint_core::WorkerId;

use super::{ClusterView, health};

/// Something that somebody should look after.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Issue {
    /// Whether nothing is accepted because of it.
    pub(crate) is_critical: bool,
    pub(crate) description: String,
}

/// What is to be said of the cluster, the worst first, and what each replica says of itself.
pub(crate) fn of(view: &ClusterView) -> Vec<Issue> {
    let ClusterView { status, warnings } = view;
    let has_no_leader = health::no_leader(status).is_some();
    let of_cluster = warnings.iter().enumerate().map(|(place, warning)| Issue {
        // That there is no leader is said first.
        is_critical: has_no_leader && place == 0,
        description: warning.clone(),
    });
    let each = of_replicas(status).map(|(id, warning)| Issue {
        is_critical: false,
        description: format!("replica {id}: {warning}"),
    });
    of_cluster.chain(each).collect()
}

/// What each replica says of itself, this one first.
pub(super) fn of_replicas(status: &ClusterStatus) -> impl Iterator<Item = (WorkerId, &String)> {
    let others = status.members.iter().filter(|member| member.id != status.id);
    let others = others.flat_map(|member| own(member).iter().map(|warning| (member.id, warning)));
    status.warnings.iter().map(|warning| (status.id, warning)).chain(others)
}

/// What a replica that is heard of says of itself.
fn own(member: &MemberStatus) -> &[String] {
    let condition = member.condition.as_ref().filter(|_| member.is_reachable == Some(true));
    condition.map_or(&[], |condition| &condition.warnings)
}
