//! Makes the Raft membership follow the roles and removals in the state.
//!
//! Invitations, removals and the lists of peers only change that record. The leader promotes the learners that should vote
//! once they have caught up, removes the leaving members once they are idle, and drops the workers of replicas that a
//! restore or repair has left behind. A new leader thereby finishes its predecessor's work.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use openraft::ChangeMembers;
use stint_codec::Origin;
use stint_core::{Command, Feature, MemberRole, MembersChange, WorkerId};
use stint_failpoint::failpoint;
use tokio::time::Instant;

use crate::error::Error;
use crate::limits::MEMBERSHIP_CHECK_INTERVAL;
use crate::limits::formation::SURVEY_INTERVAL;
use crate::members::changes::{even_voters_warning, stop_as_removed};
use crate::members::draining::is_busy;
use crate::members::group::Group;
use crate::members::promotion::Rounds;

/// Runs until shutdown.
///
/// The task wakes when an entry is applied or the membership changes. It polls while a removal or a promotion
/// is pending, because a promotion depends on the learner's lag.
pub(crate) async fn run(group: Arc<Group>) {
    let node = group.node();
    let mut progress = node.applied.progress();
    let mut role = node.role.subscribe();
    let (mut is_pending, mut rounds) = (true, Rounds::default());
    // The workers that this process has drained. An operator's drain is not among them, and is never undone.
    let mut drained = BTreeSet::new();
    loop {
        tokio::time::sleep(MEMBERSHIP_CHECK_INTERVAL).await;
        let is_open = tokio::select! {
            () = std::future::ready(()), if is_pending => true,
            changed = progress.changed() => changed.is_ok(),
            changed = role.changed() => changed.is_ok(),
            // A member without a recorded role follows the lists.
            () = tokio::time::sleep(SURVEY_INTERVAL) => true,
        };
        if !is_open {
            return;
        }
        if node.is_removed(node.id) {
            stop_as_removed(&group).await;
        }
        is_pending = group.track_learners();
        if node.is_leader() {
            group.promote_next(&mut rounds).await;
            is_pending |=
                group.complete_next_change().await || group.retire_leaving(&mut drained).await;
            group.forget_next_lost_worker().await;
        }
        Box::pin(group.resume_next_staying(&mut drained)).await;
    }
}

impl Group {
    /// Returns whether the cluster's feature level lets it record roles.
    pub(crate) fn records_roles(&self) -> bool {
        self.requests.level().supports(Feature::Takeovers)
    }

    /// Records the role that the lists of peers give a replica. A cluster that cannot record it yet acts at once.
    pub(crate) async fn assign(&self, replica: WorkerId, role: MemberRole) -> Result<(), Error> {
        if self.records_roles() {
            let change = MembersChange::Assign { replica, role };
            return self.commit_change(&self.origin_of_lists(), change).await;
        }
        if role == MemberRole::Leaving { self.retire(replica).await } else { Ok(()) }
    }

    pub(crate) fn origin_of_lists(&self) -> Origin {
        Origin::of_replica(self.node().id, "cluster.peers")
    }

    /// Records when this leader first saw each learner that should vote, and returns whether there are any.
    fn track_learners(&self) -> bool {
        let node = self.node();
        let learners =
            if node.is_leader() { node.learners_as(MemberRole::Voter) } else { BTreeMap::new() };
        let mut since = self.learners.lock();
        since.retain(|id, _| learners.contains_key(id));
        for id in learners.keys() {
            since.entry(*id).or_insert_with(Instant::now);
        }
        !since.is_empty()
    }

    async fn promote_next(&self, rounds: &mut Rounds) {
        let node = self.node();
        // A role is recorded before its member is added, so it is known once that entry is applied.
        let is_known = |id: &u64| {
            let view = node.applied.read();
            view.membership.membership().get_node(id).is_some()
                && WorkerId::new(*id).is_some_and(|id| !view.state.is_removed(id))
        };
        let next = rounds.caught_up(node).into_iter().filter(is_known).find(|id| {
            self.is_responsive(*id) && node.learners_as(MemberRole::Voter).contains_key(id)
        });
        if let Some(replica) = next
            && failpoint!("consensus::members::promote").is_ok()
        {
            let outcome = self.write(ChangeMembers::AddVoterIds(BTreeSet::from([replica]))).await;
            let replica = format!("{replica:012x}");
            tracing::info!(replica, ?outcome, "promoting a learner to voter");
            self.warn_if_even();
        }
    }

    /// Takes a removed replica out of the Raft membership, or leaves a joint configuration, in which Raft stays if the
    /// leader fails between the two entries of a change. Returns whether there was anything to do.
    async fn complete_next_change(&self) -> bool {
        let node = self.node();
        let is_joint = node.metrics().membership_config.membership().get_joint_config().len() > 1;
        let removed = self.member_ids().find(|id| node.applied.read().state.is_removed(*id));
        if let Some(replica) = removed {
            let outcome = self.remove_as_leader(replica.get()).await;
            tracing::info!(%replica, ?outcome, "removing a member");
        } else if is_joint {
            // Any change, even an empty one, makes openraft leave the joint configuration.
            let outcome = self.write(ChangeMembers::AddVoterIds(BTreeSet::new())).await;
            tracing::info!(?outcome, "finishing an interrupted membership change");
        } else {
            return false;
        }
        self.warn_if_even();
        true
    }

    /// Removes the leaving members that are idle, and returns whether any was leaving.
    async fn retire_leaving(&self, drained: &mut BTreeSet<WorkerId>) -> bool {
        let role = |id| self.node().applied.read().state.member_role(id);
        let mut is_any_leaving = false;
        for replica in self.member_ids() {
            if role(replica) == Some(MemberRole::Leaving) && self.node().is_leader() {
                is_any_leaving = true;
                drained.extend(self.is_undrained(replica).then_some(replica));
                if let Err(error) = Box::pin(self.retire(replica)).await {
                    tracing::debug!(%replica, %error, "cannot remove a leaving member yet");
                }
            }
        }
        is_any_leaving
    }

    /// Resumes a worker in `drained` whose replica is no longer leaving.
    async fn resume_next_staying(&self, drained: &mut BTreeSet<WorkerId>) {
        let applied = &self.node().applied;
        drained.retain(|id| !applied.read().state.is_removed(*id));
        let staying = drained
            .iter()
            .copied()
            .find(|id| applied.read().state.member_role(*id) != Some(MemberRole::Leaving));
        let Some(worker) = staying else { return };
        let origin = self.origin_of_lists();
        if self.requests.propose(Command::Resume { worker }, Some(&origin)).await.is_ok() {
            drained.remove(&worker);
        }
    }

    /// Drains a member's worker, and removes the member if that is idle.
    async fn retire(&self, replica: WorkerId) -> Result<(), Error> {
        let (applied, origin) = (&self.node().applied, self.origin_of_lists());
        self.requests.barrier().await?;
        if self.records_roles()
            && applied.read().state.member_role(replica) != Some(MemberRole::Leaving)
        {
            return Ok(());
        }
        if self.is_undrained(replica) {
            let drain = Command::Drain { worker: replica, limit: None };
            drop(self.requests.propose(drain, Some(&origin)).await?);
        }
        if is_busy(&applied.read().state, replica) {
            return Ok(());
        }
        tracing::warn!(%replica, "removing a member that is not in cluster.peers");
        Box::pin(self.remove(&origin, replica)).await
    }

    /// Drops the worker of a replica that a restore or repair has left behind, once it has no runs.
    async fn forget_next_lost_worker(&self) {
        let node = self.node();
        if *node.cluster == self.configured_cluster || !self.records_roles() {
            return;
        }
        let members = node.members().0;
        let lost = node.applied.read().state.workers().find_map(|it| {
            (it.remote.is_none() && it.is_gone() && !members.contains(&it.id.get()))
                .then_some(it.id)
        });
        if let Some(replica) = lost {
            let forget = Command::Members(Box::new(MembersChange::Forget { replica }));
            let outcome = self.requests.propose(forget, None).await;
            tracing::info!(%replica, ?outcome, "dropping the worker of a lost replica");
        }
    }

    fn is_undrained(&self, worker: WorkerId) -> bool {
        self.node().applied.read().state.worker(worker).is_some_and(|it| it.draining.is_none())
    }

    fn member_ids(&self) -> impl Iterator<Item = WorkerId> + use<> {
        self.node().members().0.into_iter().filter_map(WorkerId::new)
    }

    fn warn_if_even(&self) {
        let voters = self.node().nodes().values().filter(|(_, is_voter)| *is_voter).count();
        if let Some(warning) = even_voters_warning(voters) {
            tracing::warn!("{warning}");
        }
    }
}
