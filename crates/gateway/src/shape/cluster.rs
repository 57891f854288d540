//! Converts the cluster status and the certificate authority to messages.

use stint_consensus::MemberStatus;
use stint_core::Level;
use stint_proto::v0;
use stint_tls::{Fingerprint, Keyring};

use crate::VERSION;
use crate::api::issues::Warnings;
use crate::api::{ClusterView, health};
use crate::parse::or_empty;

pub(crate) fn cluster(view: ClusterView) -> v0::GetClusterStatusResponse {
    let ClusterView { status, warnings: Warnings { own, of_cluster, issues } } = view;
    v0::GetClusterStatusResponse {
        current_issues: issues,
        failures_tolerated: u32::try_from(status.failures_tolerated()).ok(),
        replica_health: health::by_replica(&status),
        replica: status.id.to_string(),
        leader: or_empty(status.leader),
        term: status.term,
        cluster_id: hex::encode(status.cluster),
        last_log_index: status.last_log_index,
        committed_index: status.committed_index,
        applied_index: status.applied_index,
        version: VERSION.to_owned(),
        feature_level: status.level.get(),
        newest_feature_level: Level::NEWEST.get(),
        disk: status.disk.map(|disk| v0::Disk {
            free_bytes: disk.free_bytes,
            total_bytes: disk.total_bytes,
            log_bytes: disk.log_bytes,
            state_bytes: disk.state_bytes,
            output_bytes: disk.output_bytes,
        }),
        warnings: own.iter().map(|warning| warning.text.clone()).collect(),
        cluster_warnings: of_cluster.iter().map(|warning| warning.text.clone()).collect(),
        warning_details: [own, of_cluster].concat(),
        members: status
            .members
            .into_iter()
            .map(|member| v0::Member {
                id: member.id.to_string(),
                is_voter: member.is_voter,
                is_standby: member.is_standby,
                is_fetching_output: member.condition.as_ref().is_some_and(|it| it.lacks_output),
                can_take_over: health::can_take_over(&member),
                is_leader: status.leader == Some(member.id),
                is_reachable: member.is_reachable,
                lag: member.lag,
                disk_free_bytes: disk_space(&member).map(|(free, _)| free),
                disk_total_bytes: disk_space(&member).map(|(_, total)| total),
                time_zone_rules: member.time_zone_rules().map(str::to_owned),
                newest_feature_level: member.build.as_ref().map(|build| build.newest_level.get()),
                version: member.build.map(|build| build.version),
                peer_address: member.member.peer_address,
                client_address: member.member.client_address,
            })
            .collect(),
    }
}

/// Returns a member's free and total disk space.
fn disk_space(member: &MemberStatus) -> Option<(u64, u64)> {
    member.condition.as_ref()?.disk
}

/// Returns only the public part of a keyring.
pub(crate) fn authority(keyring: &Keyring) -> v0::Authority {
    let certificates = keyring.client_authorities();
    let fingerprint = Fingerprint::of_first(&certificates).map_or_default(|it| it.to_string());
    v0::Authority { certificates, fingerprint, is_rotating: keyring.is_rotating() }
}
