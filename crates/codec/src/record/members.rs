//! Encodes membership commands and invitations.

use stint_core::{Invitation, Joiner, MemberRole, MembersChange, WorkerId};
use stint_proto::log::v1 as pb;

use crate::convert::from_wire;

record! {
    Invitation => Invitation {
        hash,
        expires_at: expires_at_ms,
        taken_by: (taken_by, disk, newest_level, taken_at_ms),
    }
    (WorkerId, MemberRole) => MemberRole (replica, role)
    (WorkerId, String) => FormerHost (worker, host)
}

numbered! {
    MemberRole, "member role" { Voter = 1, Standby = 2, Leaving = 3 }
}

oneof! {
    MembersChange => MembersChange.change: members_change::Change, "membership change" {
        Invite { hash, expires_at: expires_at_ms } => Invite(Invite),
        Join { hash, replica, disk, newest_level } => Join(Join),
        Remove { replica } => Remove,
        Lead { replica } => Lead,
        RevokeInvitation { hash } => RevokeInvitation,
        RotateAuthority {} => RotateAuthority(Tick),
        Assign { replica, role } => Assign(MemberRole),
        Forget { replica } => Forget,
    }
}

convert! {
    /// Replica 0 means that the invitation is unused.
    Option<Joiner> => (u64, Vec<u8>, u32, u64) {
        |joiner| joiner.as_ref().map_or_else(Default::default, |Joiner { replica, disk, newest_level, at }| {
            (replica.to_wire(), disk.to_wire(), newest_level.to_wire(), at.to_wire())
        }),
        |(replica, disk, newest_level, at)| Ok(match replica {
            0 => None,
            _ => Some(Joiner {
                replica: from_wire(replica)?,
                disk: from_wire(disk)?,
                newest_level: from_wire(newest_level)?,
                at: from_wire(at)?,
            }),
        }),
    }
}

#[cfg(test)]
mod tests {
    use stint_core::{Level, Timestamp, TokenHash};

    use super::*;
    use crate::round_trip;

    #[test]
    fn revocations_and_rotations_round_trip() {
        let revoke = MembersChange::RevokeInvitation { hash: TokenHash([5; 32]) };
        for change in [revoke, MembersChange::RotateAuthority] {
            round_trip::<_, pb::MembersChange>(&change);
        }
    }

    #[test]
    fn a_joining_replicas_feature_level_round_trips() {
        let (hash, replica) = (TokenHash([5; 32]), WorkerId::new(4).expect("an id"));
        let (disk, newest_level) = ([9; 16], Level::new(7));
        let join = MembersChange::Join { hash, replica, disk, newest_level };
        round_trip::<_, pb::MembersChange>(&join);
        let expires_at = Timestamp::from_ms(3);
        let taken_by = Some(Joiner { replica, disk, newest_level, at: Timestamp::from_ms(2) });
        let taken = Invitation { hash, expires_at, taken_by };
        round_trip::<_, pb::Invitation>(&taken);
    }
}
