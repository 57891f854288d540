//! Decides whether empty replicas found a cluster, and which of them creates it.
//!
//! One survey in which all peers are empty is not enough. An earlier founder may have lost its disk while its grant was
//! still on the way to a peer. So each replica publishes its last survey as its *view*, and the founder acts only if all
//! views are equal. Each replica has then been empty, with no request in flight, after the last disk was lost, and no
//! holder of an earlier grant remains. The founder publishes its view before it reads the others, and never changes it
//! afterwards, so two replicas cannot act on different views.
//!
//! All peers become initial members, so no job is accepted before a majority has it.

use std::collections::BTreeSet;

use super::messages::{Backups, Founder, Phase, Survey, answers};
use super::transport::PeerList;
use super::wait::{FormationWait, Obstacle, Obstacles, Remark};

/// Checks that every peer and standby answers, is empty and has this replica's lists. A silent standby may have newer data
/// than any backup. The error describes those that do not.
pub(super) fn check_all_empty(survey: &Survey, list: &PeerList) -> Result<(), FormationWait> {
    let (peers, standbys) = (list.addresses(), list.standbys());
    let mut ids = BTreeSet::new();
    let mut obstacles = Vec::new();
    for (address, status) in survey {
        let obstacle = match status {
            Err(error) if standbys.contains(address) => {
                Obstacle::SilentStandby(Remark(error.to_string()))
            }
            Err(error) => error.into(),
            Ok(status) if !matches!(status.phase, Phase::Empty { .. }) => Obstacle::HasData,
            Ok(_) if standbys.contains(address) => continue,
            Ok(status) if status.peers != peers => {
                Obstacle::OtherList("peers", status.peers.clone())
            }
            Ok(status) if status.standbys != standbys => {
                Obstacle::OtherList("standbys", status.standbys.clone())
            }
            Ok(status) if !ids.insert(status.replica) => Obstacle::Duplicate,
            Ok(_) => continue,
        };
        obstacles.push((address.clone(), obstacle));
    }
    if obstacles.is_empty() {
        Ok(())
    } else {
        Err(FormationWait::NotAllEmpty(Obstacles(obstacles)))
    }
}

/// Returns the descriptions of all peers, or none if one is missing.
pub(super) fn view_of(survey: &Survey) -> Vec<Founder> {
    let all = survey.iter().map(|(address, status)| match &status.as_ref().ok()?.phase {
        Phase::Empty { own, .. } => own.clone().filter(|own| own.place.peer_address == *address),
        Phase::Starting | Phase::Member { .. } => None,
    });
    all.collect::<Option<_>>().unwrap_or_default()
}

/// Returns the replica that creates the cluster, or the reason to wait. `view` is that of `survey`.
pub(super) fn choose<'a>(
    survey: &Survey,
    view: &'a [Founder],
) -> Result<&'a Founder, FormationWait> {
    let agrees =
        |phase: &Phase| matches!(phase, Phase::Empty { view: theirs, .. } if theirs == view);
    let is_agreed = answers(survey).all(|(_, status)| agrees(&status.phase));
    let position = |one: &Founder| match one.backups {
        Backups::Newest { at_ms, index, .. } => Some((at_ms, index)),
        Backups::None | Backups::Absent(_) | Backups::Unreadable(_) => None,
    };
    let (true, Some(chosen)) = (is_agreed, view.iter().max_by_key(|one| position(one))) else {
        return Err(FormationWait::DifferentViews);
    };
    let restores = position(chosen).is_some();
    for Founder { place, backups, .. } in view {
        let address = place.peer_address.clone();
        return Err(match backups {
            Backups::Unreadable(problem) => {
                FormationWait::UnreadableBackup(address, problem.clone())
            }
            Backups::Absent(problem) if !restores => {
                FormationWait::NoBackup(address, problem.clone())
            }
            Backups::None | Backups::Absent(_) | Backups::Newest { .. } => continue,
        });
    }
    if !restores && !view.iter().any(|one| one.grants_access) {
        return Err(FormationWait::NoToken);
    }
    Ok(chosen)
}

#[cfg(test)]
mod tests {
    use super::super::messages::{Place, Status};
    use super::*;

    fn founders(backups: [Backups; 2]) -> Vec<Founder> {
        let founder = |(replica, backups): (u64, Backups)| {
            let place =
                Place { replica, peer_address: replica.to_string(), client_address: String::new() };
            Founder { place, backups, grants_access: true }
        };
        (1..).zip(backups).map(founder).collect()
    }

    /// Returns the founder among `all`, which have published `view`.
    fn chosen(all: &[Founder], view: &[Founder]) -> Option<u64> {
        let answer = |one: &Founder| {
            let phase = Phase::Empty { own: Some(one.clone()), view: view.to_vec() };
            let status = Status {
                replica: one.place.replica,
                process: [0; 16],
                peers: BTreeSet::new(),
                standbys: BTreeSet::new(),
                phase,
            };
            (one.place.peer_address.clone(), Ok(status))
        };
        let survey: Survey = all.iter().map(answer).collect();
        choose(&survey, &view_of(&survey)).ok().map(|one| one.place.replica)
    }

    #[test]
    fn a_view_from_before_a_wipe_founds_nothing() {
        let before = founders([Backups::None, Backups::None]);
        let mut after = before.clone();
        after[1].place.replica = 3;
        assert_eq!(chosen(&after, &before), None);
        assert_eq!(chosen(&after, &after), Some(3));
    }

    #[test]
    fn only_the_newest_backup_is_restored() {
        let at = |at_ms| Backups::Newest { at_ms, index: 1, file: String::new() };
        for (backups, expected) in [
            ([at(2), at(1)], Some(1)),
            ([at(1), Backups::Absent(String::new())], Some(1)),
            ([at(1), Backups::Unreadable(String::new())], None),
            ([Backups::None, Backups::Absent(String::new())], None),
        ] {
            let all = founders(backups);
            assert_eq!(chosen(&all, &all), expected, "{all:?}");
        }
    }
}
