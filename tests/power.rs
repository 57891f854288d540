//! Accepted jobs survive a simultaneous power loss on all replicas at any time: from 50 ms after the first
//! start, under load, and during an election or a repair.
//!
//! Each replica has its own file system, and all are shut down within 5 ms without flushing their journals.
//! The test then kills the processes, checks and mounts the file systems, and restarts the replicas on what
//! is left. Needs root, loop devices, `mkfs.ext4` and `perl`.

mod house;
mod ledger;

use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;
use std::time::Duration;

use crate::harness::dice::Dice;
use crate::harness::number;

use self::house::{House, Trouble};

/// Default number of power cuts.
const CUTS: usize = 60;

/// Number of cuts per cluster. The first comes before or during its bootstrap.
const CUTS_OF_A_LIFE: usize = 10;

/// Number of clusters that run in parallel.
const LIVES_AT_ONCE: usize = 3;

/// Limit on the number of clusters, as a multiple of the number needed if every cut counts.
const LIVES_MAX_TIMES: usize = 3;

/// A cut counts as simultaneous if all disks are shut down within this time.
const AT_ONCE: Duration = Duration::from_millis(5);

#[test]
#[ignore = "takes minutes; needs root and loop devices"]
fn simultaneous_power_loss_loses_no_accepted_job() {
    let wanted = number("STINT_POWER_CUTS", CUTS);
    let seed = number("STINT_POWER_SEED", usize::try_from(std::process::id()).unwrap_or(1));
    // A cut that took too long is repeated instead of failing the test, up to a limit.
    let lives_max = LIVES_MAX_TIMES * wanted.div_ceil(CUTS_OF_A_LIFE);
    let (lives, cuts) = (AtomicUsize::new(0), AtomicUsize::new(0));
    let (accepted, troubles) = (AtomicUsize::new(0), AtomicUsize::new(0));
    let one_after_the_other = || {
        while cuts.load(Ordering::Relaxed) < wanted {
            let number = lives.fetch_add(1, Ordering::Relaxed);
            if number >= lives_max {
                return;
            }
            let life = live(seed + number);
            cuts.fetch_add(life.cuts, Ordering::Relaxed);
            accepted.fetch_add(life.accepted, Ordering::Relaxed);
            troubles.fetch_add(life.troubles, Ordering::Relaxed);
        }
    };
    thread::scope(|scope| {
        let all: Vec<_> = (0..LIVES_AT_ONCE).map(|_| scope.spawn(one_after_the_other)).collect();
        for one in all {
            one.join().expect("thread panicked");
        }
    });
    let (cuts, troubles) = (cuts.into_inner(), troubles.into_inner());
    let lives = lives.into_inner().min(lives_max);
    say(&format!(
        "{cuts} cuts of all replicas within {AT_ONCE:?} in {lives} clusters, {troubles} disks wiped or \
         damaged meanwhile: all {} accepted jobs survived",
        accepted.into_inner()
    ));
    assert!(cuts >= wanted, "only {cuts} of {wanted} cuts were within {AT_ONCE:?}");
    assert!(troubles >= wanted / 10, "only {troubles} disks were wiped or damaged");
}

/// The counts from one cluster.
struct Life {
    cuts: usize,
    accepted: usize,
    troubles: usize,
}

/// Creates a cluster and runs all its power cuts.
fn live(seed: usize) -> Life {
    let mut dice = Dice::new(u64::try_from(seed).expect("out of range"));
    let mut house = House::found();
    let mut life = Life { cuts: 0, accepted: 0, troubles: 0 };
    for number in 0..CUTS_OF_A_LIFE {
        house.start();
        let is_first = number == 0;
        // Some cuts come before the recovery from the previous one has been checked.
        let is_early = is_first || dice.below(5) == 0 && house.trouble == Trouble::None;
        if !is_early {
            life.troubles += usize::from(house.trouble != Trouble::None);
            house.mend();
            house.check(&mut dice, false);
        }
        let after = match number {
            0 => 50 + dice.below(1_500),
            _ => 50 + dice.below(800),
        };
        thread::sleep(Duration::from_millis(after));
        let took = house.cut();
        life.cuts += usize::from(took <= AT_ONCE);
        say(&format!(
            "seed {seed}, cut {number}: {after} ms after {}, within {took:?}, {} jobs accepted",
            if is_early { "the start" } else { "the last check" },
            house.accepted()
        ));
        let last = number + 1 == CUTS_OF_A_LIFE;
        let trouble = match (number % 5, is_early || last) {
            (2, false) => Trouble::Wiped(dice.index(3)),
            (3, false) => Trouble::Damaged(dice.index(3)),
            _ => Trouble::None,
        };
        house.befall(trouble);
    }
    house.start();
    house.check(&mut dice, true);
    life.accepted = house.accepted();
    life
}

#[expect(clippy::print_stderr, reason = "a long test prints its progress")]
fn say(text: &str) {
    eprintln!("power: {text}");
}
