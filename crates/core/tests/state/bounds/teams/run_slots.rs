//! The slots of a worker that several teams may use.

use stint_core::{Level, NewJob, Prefer, Rule, Team, TeamWait, WaitReason};

use super::super::cluster::{Cluster, job, worker};
use super::super::fleet::{OPEN, admit, placed};
use super::super::rules::{nonzero, put};
use super::{cluster_at, of};

/// Returns a cluster in which `a` has 20 waiting jobs.
fn with_backlog(a: Team, level: Level, slots: u32) -> Cluster {
    let mut cluster = cluster_at(a, level);
    cluster.offer_slots(1, [].into(), slots);
    for number in 0..20 {
        let policy = placed(number, "", Some(Prefer::Pack)).policy;
        cluster.submit(NewJob { policy, ..of(number, "a") });
    }
    cluster
}

#[test]
fn a_team_takes_three_quarters_rounded_up() {
    for (slots, share) in [(1, 1), (3, 3), (4, 3), (7, 6), (16, 12)] {
        let mut cluster = with_backlog(Team::default(), Level::NEWEST, slots);
        assert_eq!(cluster.claim_for(1, slots).len(), share, "{slots}");
    }
}

#[test]
fn the_share_follows_the_runs_of_others() {
    let mut cluster = with_backlog(Team::default(), Level::NEWEST, 8);
    cluster.submit(of(100, "b"));
    cluster.submit(of(101, "b"));
    assert_eq!(cluster.claim_for(1, 8).len(), 2 + 5);
    let why = |it: &Cluster| it.state.why_waiting(it.state.job(job(19)).unwrap());
    assert_eq!(why(&cluster), Some(WaitReason::Team(TeamWait::RunSlots)));
    assert!(!cluster.state.has_work_for(worker(1)));
    cluster.ok(cluster.ending(job(100), 0));
    assert_eq!(why(&cluster), Some(WaitReason::Soon));
    assert_eq!(cluster.claim_for(1, 2).len(), 1);
}

#[test]
fn exempt_teams_take_every_slot() {
    let limited = Team { max_running: Some(nonzero(99)), ..Team::default() };
    let elsewhere = Team { workers: Some("pool == b".parse().unwrap()), ..Team::default() };
    for (a, b, level) in [
        (Team::default(), Team::default(), Level::new(6)),
        (limited, Team::default(), Level::NEWEST),
        (Team::default(), elsewhere, Level::NEWEST),
    ] {
        let mut cluster = with_backlog(a, level, 8);
        cluster.rule([put(Rule::Team("b".into(), b))]);
        assert_eq!(cluster.claim_for(1, 8).len(), 8);
    }
}

#[test]
fn a_worker_at_the_share_is_not_preferred() {
    let mut cluster = with_backlog(Team::default(), Level::NEWEST, 8);
    cluster.ok(admit(OPEN, 2, 2));
    cluster.boot(2, "");
    cluster.offer_slots(2, [].into(), 8);
    for (number, max, claimed) in [(1, 5, 5), (2, 1, 0), (1, 3, 1), (2, 1, 1)] {
        assert_eq!(cluster.claim_for(number, max).len(), claimed);
    }
}
