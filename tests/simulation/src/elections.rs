//! Scripted faults that check when a leader is replaced, and when it is not. Simulated time makes the bounds exact.

mod cluster;

use std::time::Duration;

use stint_consensus::Timing;

use self::cluster::Cluster;

/// The longest failover that counts as early. Raft's own election starts no sooner than 750 ms after a fault.
const EARLY: Duration = Duration::from_millis(300);
/// Long enough for an early election, and too short for one by timeout.
const BRIEF: Duration = Duration::from_millis(350);
/// Long enough for an election by timeout.
const LONG: Duration = Duration::from_millis(1_500);

const SECOND: Duration = Duration::from_secs(1);

/// Runs all scripts, and panics at the first failure.
pub(crate) fn run(seed: u64) {
    let mut three = Cluster::start(seed, 3);
    a_killed_leader_is_replaced_early(&mut three);
    the_longest_log_wins(&mut three);
    a_minority_cannot_depose_the_leader(&mut three);
    resets_alone_cause_no_election(&mut three);
    a_silent_leader_is_replaced_in_half_a_second(&mut three);
    a_distant_leader_stays(&mut three);
    a_rejected_leader_serves_no_stale_read(&mut three);
    reads_outlast_slow_disks_but_not_hung_ones(&mut three);
    a_rolled_back_replica_does_not_campaign(&mut three);
    equally_slow_disks_cause_no_election(&mut three);
    a_hung_leader_yields_even_to_slow_followers(&mut three);
    a_slow_leader_yields_to_fast_followers(&mut three);
    a_cut_off_follower_is_unready_in_a_second(&mut three);
    a_follower_without_space_is_not_ready(&mut three);
    a_full_leader_yields_each_time(&mut three);
    drop(three);

    // These need new clusters, because a replica blames only two leaders in ten seconds.
    for size in [3, 5] {
        a_blocked_leader_is_replaced_in_a_second(&mut Cluster::start(seed, size), Cluster::block);
    }
    let mut twice = Cluster::start(seed, 3);
    a_blocked_leader_is_replaced_in_a_second(&mut twice, Cluster::reject);
    a_blocked_leader_is_replaced_in_a_second(&mut twice, Cluster::block);
    drop(twice);
    a_far_slower_leader_is_replaced_in_a_second(&mut Cluster::start(seed, 3));
    equally_slow_links_cause_no_election(&mut Cluster::start(seed, 3));

    let mut five = Cluster::start(seed, 5);
    a_killed_leader_is_replaced_early(&mut five);
    the_longest_log_wins(&mut five);
    a_minority_cannot_depose_the_leader(&mut five);
    a_silent_voter_does_not_delay_the_election(&mut five);
    a_silent_leader_is_replaced_in_half_a_second(&mut five);
}

/// Tries every way to block connections between three replicas, and some between five.
pub(crate) fn run_partitions(seed: u64) {
    let mut three = Cluster::start(seed, 3);
    // Swapping the two followers gives the same partition.
    let swapped = |bits: u64| {
        [1, 0, 4, 5, 2, 3].iter().zip(0..).map(|(to, from)| (bits >> from & 1) << to).sum()
    };
    for blocked in (1..1 << 6).filter(|bits| *bits <= swapped(*bits)) {
        a_linked_majority_serves(&mut three, blocked);
    }
    drop(three);
    let (mut five, mut rng) = (Cluster::start(seed, 5), stint_test_rng::Rng::new(seed));
    for _ in 0..4 {
        a_linked_majority_serves(&mut five, rng.below(1 << 20) & rng.below(1 << 20));
    }
}

/// Each bit of `blocked` stands for the connections that one replica opens to another.
fn a_linked_majority_serves(cluster: &mut Cluster, blocked: u64) {
    let (leader, followers) = cluster.settle();
    let all: Vec<_> = std::iter::once(leader).chain(followers).collect();
    let pairs = all
        .iter()
        .flat_map(|from| all.iter().map(move |to| (*from, *to)))
        .filter(|(from, to)| from != to);
    let cut: Vec<_> =
        pairs.zip(0..).filter(|(_, bit)| blocked >> bit & 1 == 1).map(|(pair, _)| pair).collect();
    let is_linked = |group: &u32| {
        let has = |name| all.iter().zip(0..).any(|(it, bit)| *it == name && group >> bit & 1 == 1);
        !cut.iter().any(|(from, to)| has(*from) && has(*to))
    };
    let largest = (0..1 << all.len()).filter(is_linked).map(u32::count_ones).max().unwrap_or(0);
    let majority = all.len() / 2 + 1;
    if usize::try_from(largest).is_ok_and(|largest| largest >= majority) {
        for (from, to) in &cut {
            cluster.reject(from, to);
        }
        cluster.run_for(7 * LONG);
        assert!(cluster.writers_within(LONG) >= majority, "{leader} led, and {cut:?} are blocked");
    }
}

fn a_killed_leader_is_replaced_early(cluster: &mut Cluster) {
    let (leader, _) = cluster.settle();
    cluster.kill(leader);
    assert_early_election(cluster);
}

fn the_longest_log_wins(cluster: &mut Cluster) {
    let (leader, followers) = cluster.settle();
    let lagging = *followers.last().expect("there are followers");
    cluster.disk(lagging).set_free(Some(0));
    cluster.run_for(LONG);
    cluster.kill(leader);
    cluster.disk(lagging).set_free(None);
    assert_early_election(cluster);
}

fn a_silent_voter_does_not_delay_the_election(cluster: &mut Cluster) {
    let (leader, followers) = cluster.settle();
    cluster.silence(followers.last().expect("there are followers"));
    cluster.kill(leader);
    assert_early_election(cluster);
}

fn a_minority_cannot_depose_the_leader(cluster: &mut Cluster) {
    let (leader, followers) = cluster.settle();
    // With equal logs and the highest IDs, only the other voters' own checks stop these followers.
    cluster.pause_writes();
    for follower in followers.iter().skip(followers.len() / 2) {
        cluster.reject(leader, follower);
        cluster.reject(follower, leader);
    }
    assert_no_election(cluster, LONG);
}

fn resets_alone_cause_no_election(cluster: &mut Cluster) {
    let (leader, followers) = cluster.settle();
    for follower in followers {
        cluster.reject(leader, follower);
    }
    assert_no_election(cluster, BRIEF);
}

fn a_blocked_leader_is_replaced_in_a_second(
    cluster: &mut Cluster,
    block: fn(&Cluster, &str, &str),
) {
    let (leader, followers) = cluster.settle();
    let term = cluster.term();
    for follower in &followers {
        block(cluster, follower, leader);
    }

    let took = cluster.time_to_write_in_new_term();

    assert!(took < SECOND, "the failover took {took:?}");
    cluster.run_for((2 * SECOND).saturating_sub(took));
    assert_eq!(cluster.term(), term + 1, "one election is enough");
    assert_eq!((cluster.ready(), cluster.refusing()), (followers, vec![leader]));
}

fn a_far_slower_leader_is_replaced_in_a_second(cluster: &mut Cluster) {
    let (leader, followers) = cluster.settle();
    let term = cluster.term();
    cluster.set_latency_of(leader, Duration::from_millis(250));

    let took = cluster.time_to_write_in_new_term();

    assert!(took < SECOND, "the failover took {took:?}");
    cluster.run_for(LONG);
    assert_eq!(cluster.term(), term + 1, "one election is enough");
    assert_eq!(cluster.ready(), followers);
}

fn equally_slow_links_cause_no_election(cluster: &mut Cluster) {
    cluster.settle();
    cluster.set_latency(Duration::from_millis(140));
    assert_no_election(cluster, 3 * LONG);
}

fn a_cut_off_follower_is_unready_in_a_second(cluster: &mut Cluster) {
    for can_call in [true, false] {
        let (leader, followers) = cluster.settle();
        let &[victim, other] = followers.as_slice() else { panic!("followers: {followers:?}") };
        cluster.run_for(2 * LONG);
        for peer in [leader, other] {
            cluster.block(peer, victim);
            if !can_call {
                cluster.block(victim, peer);
            }
        }

        assert_no_election(cluster, SECOND);

        assert_eq!(cluster.ready(), [leader.min(other), leader.max(other)]);
        // Without any link, it cannot tell its own fault from a brief outage of the whole network.
        assert_eq!(cluster.refusing().is_empty(), !can_call);
        assert_no_election(cluster, SECOND);
        assert_eq!(cluster.refusing(), [victim]);
    }
}

fn a_follower_without_space_is_not_ready(cluster: &mut Cluster) {
    let (leader, followers) = cluster.settle();
    let &[victim, other] = followers.as_slice() else { panic!("followers: {followers:?}") };
    cluster.disk(victim).set_free(Some(0));
    assert_no_election(cluster, LONG);
    assert_eq!(cluster.ready(), [leader.min(other), leader.max(other)]);
}

fn a_full_leader_yields_each_time(cluster: &mut Cluster) {
    // One of three replicas leads twice.
    for _ in 0..4 {
        let (leader, _) = cluster.settle();
        // The others report their free space every two seconds.
        cluster.run_for(2 * SECOND);
        cluster.disk(leader).set_free(Some(32 << 20));

        let took = cluster.time_to_write_in_new_term();

        assert!(took < SECOND, "the transfer took {took:?}");
    }
}

fn a_silent_leader_is_replaced_in_half_a_second(cluster: &mut Cluster) {
    let (leader, _) = cluster.settle();
    // The round trips of earlier faults would add to the wait.
    cluster.run_for(2 * LONG);
    cluster.silence(leader);
    assert_no_election(cluster, BRIEF / 2);
    let took = BRIEF / 2 + cluster.time_to_write_in_new_term();
    assert!(took < Duration::from_millis(600), "the failover took {took:?}");
}

fn a_distant_leader_stays(cluster: &mut Cluster) {
    cluster.settle();
    cluster.set_latency(Duration::from_millis(25));
    assert_no_election(cluster, 8 * LONG);
    cluster.set_latency(Duration::from_millis(1));
}

/// The detection is wrong here: the leader is alive, and its lease is still valid when its successor commits.
fn a_rejected_leader_serves_no_stale_read(cluster: &mut Cluster) {
    let (leader, followers) = cluster.settle();
    for follower in followers {
        cluster.reject(leader, follower);
        cluster.reject(follower, leader);
    }
    let took = cluster.time_to_write_in_new_term();
    // An idle connection is reset only with the next heartbeat.
    assert!(took < EARLY + Timing::default().heartbeat, "the failover took {took:?}");
    cluster.run_for(BRIEF);
}

fn reads_outlast_slow_disks_but_not_hung_ones(cluster: &mut Cluster) {
    let (_, followers) = cluster.settle();
    for follower in followers {
        cluster.disk(follower).set_frozen(true);
    }
    assert_no_election(cluster, LONG);
    assert!(cluster.serves_reads_within(BRIEF), "slow disks stop reads");
    cluster.run_for(3 * LONG);
    assert!(!cluster.serves_reads_within(BRIEF), "followers with hung disks answer heartbeats");
}

fn equally_slow_disks_cause_no_election(cluster: &mut Cluster) {
    let (leader, followers) = cluster.settle();
    for name in followers.into_iter().chain([leader]) {
        cluster.disk(name).set_overloaded(true);
    }
    for _ in 0..12 * 5 {
        assert_no_election(cluster, LONG / 5);
        assert!(cluster.ready().contains(&leader), "overload has left no replica ready");
    }
}

fn a_hung_leader_yields_even_to_slow_followers(cluster: &mut Cluster) {
    let (leader, followers) = cluster.settle();
    for follower in followers {
        cluster.disk(follower).set_overloaded(true);
    }
    cluster.disk(leader).set_frozen(true);
    assert_election(cluster, 8 * LONG);
}

fn a_slow_leader_yields_to_fast_followers(cluster: &mut Cluster) {
    let (leader, _) = cluster.settle();
    // The leader remembers earlier slow syncs and transfers for this long.
    assert_no_election(cluster, 7 * LONG);
    cluster.disk(leader).set_frozen(true);
    assert_election(cluster, 2 * LONG);
}

/// Both followers lack committed entries, and the one with the longer log had acknowledged them.
fn a_rolled_back_replica_does_not_campaign(cluster: &mut Cluster) {
    let (leader, followers) = cluster.settle();
    let &[lagging, victim] = followers.as_slice() else { panic!("followers: {followers:?}") };
    // A replica with a full disk accepts heartbeats, but no entries.
    cluster.disk(lagging).set_free(Some(0));
    cluster.run_for(LONG);
    cluster.kill(victim);
    cluster.disk(victim).copy().expect("the disk can be copied");
    cluster.restart(victim);
    cluster.run_for(LONG);
    cluster.kill(victim);
    cluster.disk(victim).roll_back().expect("the copy exists");
    cluster.disk(victim).set_free(Some(0));
    cluster.restart(victim);
    cluster.run_for(BRIEF);

    cluster.kill(leader);

    assert_no_election(cluster, LONG);
    cluster.settle();
}

#[track_caller]
fn assert_early_election(cluster: &mut Cluster) {
    let term = cluster.term();
    let took = cluster.time_to_write_in_new_term();
    assert!(took < EARLY, "the failover took {took:?}");
    cluster.run_for(BRIEF);
    assert_eq!(cluster.term(), term + 1, "one election is enough");
}

#[track_caller]
fn assert_no_election(cluster: &mut Cluster, length: Duration) {
    let term = cluster.term();
    cluster.run_for(length);
    assert_eq!(cluster.term(), term, "an election has started");
}

#[track_caller]
fn assert_election(cluster: &mut Cluster, length: Duration) {
    let term = cluster.term();
    cluster.run_for(length);
    assert!(cluster.term() > term, "no election has started");
}
