//! Tracks the feature levels that members support, and raises the cluster's level from the leader.
//!
//! Status polls show which version each peer runs, but the leader does not rely on those cached values. It
//! polls every member again before proposing a higher level, so a member that is down or was downgraded
//! blocks the raise. So does one with `cluster.hold_level`, which keeps a rollback possible.
//!
//! An empty log has level 1, and a log of an earlier release may also be below the floor. Such a cluster serves nothing,
//! so its leader raises the level at once, and does not wait for members that are down or hold the level.

use std::path::Path;
use std::sync::Arc;

use futures_util::future::join_all;
use stint_core::{Command, Feature, Joiner, Level, MembersChange, WorkerId};
use stint_failpoint::failpoint;
use stint_storage::Store;
use tokio::time::Instant;

use crate::error::Error;
use crate::limits::{FLOOR_CHECK_INTERVAL, LEVEL_CHECK_INTERVAL};
use crate::members::group::Group;
use crate::members::poll;
use crate::peers::build::Build;

/// Rejects a data directory that needs an unsupported feature level, before any of its databases is opened.
///
/// # Errors
/// [`Error::TooOld`], or [`Error::Storage`] if the level cannot be read.
pub fn check_level(dir: &Path) -> Result<(), Error> {
    let level = Level::new(Store::level_of(dir)?);
    if level > Level::NEWEST {
        return Err(Error::TooOld { what: dir.display().to_string(), level });
    }
    Ok(())
}

/// A member's version, if known, and whether it is unreachable.
pub(crate) struct MemberVersion {
    pub(crate) id: WorkerId,
    pub(crate) build: Option<Build>,
    pub(crate) is_unreachable: bool,
}

/// Returns warnings about members that support different feature levels.
pub(crate) fn warnings(level: Level, members: &[MemberVersion]) -> Vec<String> {
    let mut warnings = Vec::new();
    let newest = members.iter().filter_map(|member| member.build.as_ref());
    let newest = newest.map(|build| build.newest_level).max().unwrap_or(level);
    let blockers: Vec<_> =
        members.iter().filter_map(|member| blocker(member, level, newest)).collect();
    if newest > level && !blockers.is_empty() {
        let is_held = members.iter().filter_map(|it| it.build.as_ref()).any(|it| it.holds_level);
        let waiting = if is_held && newest == Level::NEWEST {
            format!("; until that key is removed, the cluster lacks {}", Level::NEWEST_GAINS)
        } else {
            String::new()
        };
        warnings.push(format!(
            "the feature level stays at {level} although {newest} is available: {}{waiting}",
            blockers.join(", ")
        ));
    }
    for MemberVersion { id, build, .. } in members {
        if let Some(build) = build.as_ref().filter(|build| build.newest_level < level) {
            warnings.push(format!(
                "replica {id} runs version {}, which supports feature levels up to {}, but the cluster \
                 has {level}: upgrade it so that it can rejoin",
                build.version, build.newest_level
            ));
        }
    }
    warnings
}

/// Returns the reason why a member keeps the cluster at `level`, if it does.
fn blocker(member: &MemberVersion, level: Level, newest: Level) -> Option<String> {
    let MemberVersion { id, build, is_unreachable } = member;
    match build {
        Some(build) if build.newest_level <= level && level < newest => Some(format!(
            "replica {id} runs version {}, which supports levels up to {}",
            build.version, build.newest_level
        )),
        Some(build) if build.holds_level => Some(format!("replica {id} has cluster.hold_level")),
        _ if *is_unreachable => Some(format!("replica {id} is unreachable")),
        None => Some(format!("replica {id} has not reported its version yet")),
        Some(_) => None,
    }
}

impl Group {
    /// Polls every member and returns the highest level that all support, or `None` if one holds the level or is silent.
    async fn shared_level(self: &Arc<Self>) -> Option<Level> {
        let others = self.node().other_nodes();
        let polls = others.iter().map(|(id, address)| poll::poll_peer(self, *id, address));
        let answers = join_all(polls).await;
        let is_blocked = self.holds_level()
            || answers.iter().any(|it| it.as_ref().is_none_or(|it| it.build.holds_level));
        if is_blocked && !self.is_surely_below_floor().await {
            return None;
        }
        Some(answers.iter().flatten().fold(Level::NEWEST, |all, it| all.min(it.build.newest_level)))
    }

    /// Checks on the leader that the cluster is below the floor. A new leader may not have applied a raise yet.
    async fn is_surely_below_floor(&self) -> bool {
        let end = Instant::now() + self.node().timing.request;
        self.requests.level() < Level::FLOOR
            && match tokio::time::timeout_at(end, self.requests.read_index_as_leader()).await {
                Ok(Ok(index)) => self.node().wait_applied(index, end).await.is_ok(),
                Ok(Err(_)) | Err(_) => false,
            }
            && self.requests.level() < Level::FLOOR
    }

    /// Records that the members that joined with an older version now support level `to`. A joiner normally stops
    /// holding the level back after a minute, but while log time is ahead of the clocks that minute does not pass, and
    /// resetting log time needs the newer level.
    async fn refresh_joiners(&self, to: Level) {
        let node = self.node();
        let joins: Vec<_> = {
            let view = node.applied.read();
            let stands_still = node.clock.standstill(view.state.now()).is_some();
            let invitations = view.state.invitations().filter(|_| stands_still);
            let joiners = invitations.filter_map(|it| Some((it.hash, it.taken_by?)));
            let members = view.membership.membership();
            joiners
                .filter(|(_, by)| {
                    by.newest_level < to && members.get_node(&by.replica.get()).is_some()
                })
                .map(|(hash, Joiner { replica, disk, .. })| MembersChange::Join {
                    hash,
                    replica,
                    disk,
                    newest_level: to,
                })
                .collect()
        };
        for join in joins {
            // A failure shows when the level is raised.
            drop(self.requests.propose(Command::Members(Box::new(join)), None).await);
        }
    }

    /// Proposes feature level `to` if this replica is the leader and the cluster's level is lower.
    async fn raise_level(&self, to: Level) {
        if !self.node().is_leader()
            || to <= self.requests.level()
            || failpoint!("consensus::level::raise").is_err()
        {
            return;
        }
        match self.requests.propose(Command::RaiseLevel { to }, None).await {
            Ok(Err(refusal)) => {
                tracing::warn!(%refusal, level = to.get(), "cannot raise the feature level");
            }
            Ok(Ok(_)) => tracing::info!(level = to.get(), "raised the cluster's feature level"),
            Err(error) => {
                tracing::warn!(%error, level = to.get(), "cannot raise the feature level");
            }
        }
    }
}

/// Raises the cluster's feature level whenever this replica is the leader and all members allow it.
pub(crate) async fn run(group: Arc<Group>) {
    // The leader that has raised the level may have stopped before it completed the retries.
    let mut are_retries_complete = false;
    loop {
        let is_serving = group.requests.level() >= Level::FLOOR;
        tokio::time::sleep(if is_serving { LEVEL_CHECK_INTERVAL } else { FLOOR_CHECK_INTERVAL })
            .await;
        if group.node().is_leader()
            && group.requests.level() < Level::NEWEST
            && let Some(to) = group.shared_level().await
        {
            group.refresh_joiners(to).await;
            group.raise_level(to).await;
        }
        if !are_retries_complete
            && group.node().is_leader()
            && group.requests.level().supports(Feature::LastingWork)
        {
            match group.requests.complete_old_retries().await {
                Ok(()) => are_retries_complete = true,
                Err(error) => tracing::warn!(%error, "cannot update the settings of retries yet"),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn known(id: u64, newest_level: u32, version: &str, is_unreachable: bool) -> MemberVersion {
        let build = (newest_level > 0).then(|| Build::of_wire(newest_level, version));
        MemberVersion { id: WorkerId::new(id).expect("an id"), build, is_unreachable }
    }

    #[test]
    fn members_with_the_same_level_cause_no_warning() {
        let two = Level::new(2);
        assert!(
            warnings(two, &[known(1, 2, "0.2.0", false), known(2, 2, "0.2.0", true)]).is_empty()
        );
        // A member that was never reachable gets a separate warning.
        assert!(warnings(two, &[known(1, 2, "0.2.0", false), known(2, 0, "", true)]).is_empty());
    }

    #[test]
    fn the_warning_names_each_blocking_member() {
        let members = [
            known(1, 2, "0.2.0", false),
            known(2, 1, "0.1.0", false),
            known(3, 0, "", true),
            known(4, 0, "", false),
        ];
        let [level] = <[String; 1]>::try_from(warnings(Level::FIRST, &members)).unwrap();
        assert_eq!(
            level,
            "the feature level stays at 1 although 2 is available: replica 000000000002 runs version \
             0.1.0, which supports levels up to 1, replica 000000000003 is unreachable, replica \
             000000000004 has not reported its version yet"
        );
    }

    #[test]
    fn a_member_below_the_cluster_level_is_named() {
        let members = [known(1, 2, "0.2.0", false), known(2, 1, "0.1.0", false)];
        let report = warnings(Level::new(2), &members);
        assert_eq!(report.len(), 1, "{report:?}");
        assert!(report[0].contains("000000000002 runs version 0.1.0"), "{report:?}");
    }
}
