//! Plays random histories of log commands on one replica's state, codec and storage.
//!
//! Start with `plan.rs`, which says what a seed enables, and then `generator.rs`. `cluster.rs` takes each command
//! through the code that a real entry passes, `oracles.rs` checks its effects, and `work.rs` bounds its cost.
//!
//! `tests/README.md` lists the variables that select other seeds. A failure prints the command that repeats it.

#![expect(
    clippy::indexing_slicing,
    clippy::print_stdout,
    clippy::wildcard_enum_match_arm,
    reason = "the test should panic on anything unexpected"
)]

mod cluster;
mod coverage;
mod disk;
mod generator;
mod kinds;
mod oracles;
mod plan;
mod recording;
mod search;
mod work;

use std::fmt::{self, Debug, Write};
use std::time::{Duration, Instant, SystemTime};

use stint_checkers::transitions;
use stint_core::{Level, Status};

use crate::plan::Scale;
use crate::search::search;

/// The digests that the release of each feature level computes, as lines of a seed and its digest.
const DIGESTS: [(Level, &str); 2] = [
    (Level::SIXTH, include_str!("../level-6.txt")),
    (Level::SEVENTH, include_str!("../level-7.txt")),
];

fn seeds_of(scale: Scale, count: usize) -> impl Iterator<Item = u64> + Send {
    (0..).filter(move |seed| Scale::of(*seed) == scale).take(count)
}

#[test]
fn the_state_matches_the_model() {
    // The last seed raises the level while a replica joins, which few do.
    let found = search(seeds_of(Scale::Modeled, 100).chain([9_860]), Level::NEWEST);
    assert_eq!(
        found.coverage.surprises(),
        [""; 0],
        "refusals that were thought to be out of reach"
    );
    assert_eq!(found.coverage.missing_paths(), [""; 0], "paths that no history took");
}

#[test]
fn every_kind_of_command_keeps_the_promises() {
    // The seeds from 800 have renames.
    // The last seeds delete a cron in a jobs file and fail a run of only one step, which few do.
    let found = search(
        seeds_of(Scale::Small, 60).chain(803..807).chain(813..817).chain([102, 1_798_509_863_196]),
        Level::NEWEST,
    );
    assert_eq!(found.coverage.missing_kinds(), [""; 0], "never generated, or always refused");
}

#[test]
fn a_job_that_is_parked_during_its_claim_counts_against_its_key() {
    search([1_798_521_300_316].into_iter(), Level::NEWEST);
}

#[test]
fn missed_ticks_cancel_each_replaced_run_once() {
    search([1_798_533_754_087].into_iter(), Level::NEWEST);
}

#[test]
fn jobs_of_a_worker_revoked_before_it_confirms_finish() {
    search([1_798_783_948_014].into_iter(), Level::NEWEST);
}

#[test]
fn large_inputs_stay_within_all_limits() {
    // In the last seeds, one entry causes thousands of notifications with many parameters.
    search([7, 8, 17, 18, 19, 27, 1_798_505_660_059, 1_798_509_863_269].into_iter(), Level::NEWEST);
}

/// An old log must replay to the same state. After a change to the generator alone, record the digests again.
#[test]
fn released_levels_give_the_recorded_results() {
    let seed_of = |line: &str| line.split(' ').next()?.parse().ok();
    for (level, digests) in DIGESTS {
        let found = search(digests.lines().map(|line| seed_of(line).expect("a seed")), level);
        let lines = found.digests.iter().map(|(seed, digest)| format!("{seed} {digest}"));
        let changed: Vec<_> =
            lines.filter(|line| !digests.lines().any(|known| known == line)).collect();
        assert!(
            found.digests.len() >= 20,
            "level-{level}.txt has only {} seeds",
            found.digests.len()
        );
        assert!(changed.is_empty(), "these differ from level-{level}.txt:\n{}", changed.join("\n"));
    }
}

#[test]
#[ignore = "runs for half an hour, unless the environment says otherwise"]
fn chosen_seeds() {
    let clock = SystemTime::UNIX_EPOCH.elapsed().expect("the clock is after 1970");
    let given = from_env("STINT_COMMANDS_SEED");
    let first = given.unwrap_or(clock.as_secs() * 1_000);
    let seconds = from_env("STINT_COMMANDS_SECONDS");
    let is_single = given.is_some() && seconds.is_none();
    let count = from_env("STINT_COMMANDS_SEEDS").unwrap_or(if is_single { 1 } else { u64::MAX });
    let end = Instant::now() + Duration::from_secs(seconds.unwrap_or(1_800));
    let level = from_env("STINT_COMMANDS_LEVEL")
        .map(|level| Level::new(level.try_into().expect("a level")));
    println!("starting at seed {first}");
    let stride = from_env("STINT_COMMANDS_STRIDE").unwrap_or(1);
    let seeds = (0..count).map(|n| first + n * stride).take_while(|_| Instant::now() < end);
    let found = search(seeds, level.unwrap_or(Level::NEWEST));
    let (kinds, paths) = (found.coverage.missing_kinds(), found.coverage.missing_paths());
    if !is_single {
        println!("not reached: {kinds:?} {paths:?}");
    }
    for (seed, digest) in found.digests.iter().filter(|_| level.is_some()) {
        println!("{seed} {digest}");
    }
}

#[test]
fn status_transitions_match_the_design() {
    for from in Status::ALL {
        for to in Status::ALL {
            let (code, design) = (from.may_become(to), transitions::is_allowed(from, to));
            assert_eq!(code, design, "{from} to {to}");
        }
    }
}

fn from_env(name: &str) -> Option<u64> {
    let text = std::env::var(name).ok()?;
    Some(text.parse().unwrap_or_else(|_| panic!("{name}: {text} is not a number")))
}

/// Returns the start of a value's debug output, with long runs of one character shortened.
fn brief(value: &impl Debug, bytes_max: usize) -> String {
    struct Start(String, usize);
    impl Write for Start {
        fn write_str(&mut self, text: &str) -> fmt::Result {
            for next in text.chars() {
                if self.0.len() >= self.1 {
                    return Err(fmt::Error);
                }
                if next.is_ascii_digit()
                    || self.0.chars().rev().take(4).any(|last| last != next)
                    || self.0.is_empty()
                {
                    self.0.push(next);
                }
            }
            Ok(())
        }
    }
    let mut start = Start(String::new(), bytes_max);
    let is_whole = write!(start, "{value:?}").is_ok();
    start.0 + if is_whole { "" } else { "..." }
}
