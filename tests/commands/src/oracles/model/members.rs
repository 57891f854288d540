//! Models roles, invitations and removed replicas.

use std::collections::BTreeMap;

use stint_core::{
    Level, MemberRole, MembersChange, MembersRefusal, Refusal, Reply, Timestamp, TokenHash,
    WorkerId, WorkerStatus, limits,
};

use super::{Answer, Model};

/// A joining replica, its disk, its highest feature level and the time at which it joined.
type Joiner = (WorkerId, [u8; 16], u32, u64);

#[derive(Default)]
pub(crate) struct Members {
    invited: Vec<(TokenHash, Timestamp, Option<Joiner>)>,
    removed: Vec<WorkerId>,
    pub(super) roles: BTreeMap<WorkerId, MemberRole>,
}

impl Members {
    fn of(&self, hash: TokenHash) -> Option<(TokenHash, Timestamp, Option<Joiner>)> {
        self.invited.iter().find(|one| one.0 == hash).copied()
    }
}

impl Model {
    pub(super) fn check_not_removed(&self, id: WorkerId) -> Result<(), Refusal> {
        if self.members.removed.contains(&id) {
            return Err(MembersRefusal::ReplicaRemoved(id).into());
        }
        Ok(())
    }

    /// Raises the feature level unless a joining replica lacks it. The refusal names the replica with the
    /// first invitation.
    pub(super) fn raise_level(&mut self, to: u32) -> Answer {
        if to <= self.level {
            return Ok(Reply::Ok);
        }
        let mut invited: Vec<_> = self.members.invited.iter().collect();
        invited.sort_by_key(|one| one.0.0);
        for (_, _, joiner) in invited {
            if let Some((replica, _, newest_level, at)) = *joiner
                && newest_level < to
                && self.now < at + limits::JOIN_DURATION_MAX.as_ms()
                && !self.members.removed.contains(&replica)
            {
                let newest_level = Level::new(newest_level);
                return Err(MembersRefusal::JoinInProgress { replica, newest_level }.into());
            }
        }
        self.level = to;
        Ok(Reply::Ok)
    }

    pub(super) fn members(&mut self, change: &MembersChange) -> Answer {
        let now = Timestamp::from_ms(self.now);
        match *change {
            MembersChange::Invite { hash, expires_at } => match self.members.of(hash) {
                Some((_, same, _)) if same == expires_at => {}
                Some(_) => return Err(MembersRefusal::DuplicateInvitation.into()),
                None => {
                    let latest = Timestamp::from_ms(self.now + limits::INVITATION_MAX.as_ms());
                    if expires_at <= now || expires_at > latest {
                        return Err(MembersRefusal::InvitationTime.into());
                    }
                    self.members.invited.push((hash, expires_at, None));
                }
            },
            MembersChange::Join { hash, replica, disk, newest_level } => {
                let (level, at) = (self.level, self.now);
                self.check_not_removed(replica)?;
                let mut invited = self.members.invited.iter_mut();
                let Some(one) = invited.find(|one| one.0 == hash) else {
                    return Err(MembersRefusal::NoSuchInvitation.into());
                };
                match one.2 {
                    Some((by, of, ..)) if (by, of) == (replica, disk) => {}
                    Some((by, ..)) => return Err(MembersRefusal::InvitationTaken(by).into()),
                    None if now >= one.1 => {
                        return Err(MembersRefusal::InvitationExpired(one.1).into());
                    }
                    None => {}
                }
                if newest_level.get() < level {
                    let level = Level::new(level);
                    return Err(MembersRefusal::TooOld { replica, newest_level, level }.into());
                }
                one.2 = Some((replica, disk, newest_level.get(), at));
            }
            MembersChange::Remove { replica } => {
                if !self.members.removed.contains(&replica) {
                    self.members.removed.push(replica);
                    self.forget_removed();
                }
            }
            MembersChange::Lead { replica } => self.check_not_removed(replica)?,
            MembersChange::RevokeInvitation { hash } => {
                self.members.invited.retain(|one| one.0 != hash || one.2.is_some());
            }
            MembersChange::RotateAuthority => {}
            MembersChange::Assign { replica, role } => {
                self.check_not_removed(replica)?;
                self.members.roles.insert(replica, role);
            }
            MembersChange::Forget { replica } => {
                let is_idle = self.runs_of(replica).is_empty();
                self.workers.retain(|it| {
                    it.id != replica || it.status == WorkerStatus::Running || !is_idle
                });
            }
        }
        Ok(Reply::Ok)
    }
}
