//! Plays random histories of log commands on one replica's state, codec and storage.
//!
//! Start with `plan.rs`, which says what a seed enables, and then `generator.rs`. `cluster.rs` takes each command
//! through the code that a real entry passes, `oracles.rs` checks its effects, and `work.rs` bounds its cost.
//! `progress.rs` has a generator of its own, for jobs that wait for jobs.
//!
//! `cargo test -p stint-commands` plays a few fixed seeds and logs, or all with `STINT_TESTS=all`. With
//! `-- --ignored --nocapture`, it plays new seeds, and needs
//! 1 GiB of memory for each of up to four cores. A failure prints the command that repeats it.
//!
//! | variable | effect |
//! |---|---|
//! | `STINT_COMMANDS_SECONDS` | limits the time for new seeds (default 1,800) |
//! | `STINT_COMMANDS_SEED=17` | plays one seed |
//! | `STINT_COMMANDS_SEEDS=100` | plays that many, starting at that seed |
//! | `STINT_COMMANDS_FEATURES=Crowds,Prefetch` | selects the seeds with these features |
//! | `STINT_COMMANDS_PLAN=LINE` | plays a seed with given features, written as in the first line of a log |
//! | `STINT_COMMANDS_LEVEL=8` | ends the seeds at this feature level |
//! | `STINT_COMMANDS_RECORD=1` | saves the logs, each with a digest of its results |
//! | `STINT_COMMANDS_SHRINK_SECONDS` | limits the shrinking of a failure (default 20) |
//! | `STINT_COMMANDS_LOG=$PWD/FILE` | makes the test `earlier_failures`, which is not ignored, replay only this log |

#![expect(
    clippy::print_stdout,
    clippy::wildcard_enum_match_arm,
    reason = "the test should panic on anything unexpected"
)]

mod cluster;
mod coverage;
mod disk;
mod event_size;
mod generator;
mod kinds;
#[cfg(debug_assertions)]
mod old_rules;
mod oracles;
mod plan;
mod previous_level;
mod progress;
mod recording;
mod search;
mod work;

use std::fmt::{self, Debug, Write};
use std::str::FromStr;
use std::time::{Duration, Instant, SystemTime};

use stint_checkers::transitions;
use stint_core::{Level, Status};
use stint_test_rng::is_thorough;

use crate::plan::{Feature, Plan, Scale, usual_plans};
use crate::search::search;

#[test]
fn the_state_matches_the_model() {
    let found = search(sample(usual_plans(Scale::Modeled)));
    assert_eq!(
        found.coverage.surprises(),
        [""; 0],
        "refusals that were thought to be out of reach"
    );
    if is_thorough() {
        assert_eq!(found.coverage.missing_paths(), [""; 0], "paths that no history took");
    }
}

#[test]
fn every_kind_of_command_keeps_the_promises() {
    let found = search(sample(usual_plans(Scale::Small)));
    if is_thorough() {
        assert_eq!(found.coverage.missing_kinds(), [""; 0], "never generated, or always refused");
    }
}

#[test]
fn large_inputs_stay_within_all_limits() {
    search(sample(usual_plans(Scale::Large)));
}

#[test]
#[ignore = "runs for half an hour, unless the environment says otherwise"]
fn chosen_seeds() {
    if let Ok(line) = std::env::var("STINT_COMMANDS_PLAN") {
        search([Plan::parse(&line)].into_iter());
        return;
    }
    let clock = SystemTime::UNIX_EPOCH.elapsed().expect("the clock is after 1970");
    let given = from_env("STINT_COMMANDS_SEED");
    let first = given.unwrap_or(clock.as_secs() * 1_000);
    let seconds = from_env("STINT_COMMANDS_SECONDS");
    let is_single = given.is_some() && seconds.is_none();
    let count = from_env("STINT_COMMANDS_SEEDS").unwrap_or(if is_single { 1 } else { usize::MAX });
    let end = Instant::now() + Duration::from_secs(seconds.unwrap_or(1_800));
    let level = from_env("STINT_COMMANDS_LEVEL").map_or(Level::NEWEST, Level::new);
    let names: String = from_env("STINT_COMMANDS_FEATURES").unwrap_or_default();
    let wanted: Vec<_> = names.split_terminator(',').map(Feature::parse).collect();
    println!("starting at seed {first}");
    let plans = (first..).take_while(|_| Instant::now() < end).map(|seed| Plan::new(seed, level));
    let found = search(plans.filter(|plan| wanted.iter().all(|one| plan.has(*one))).take(count));
    let (kinds, paths) = (found.coverage.missing_kinds(), found.coverage.missing_paths());
    if !is_single {
        println!("not reached: {kinds:?} {paths:?}");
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

/// Returns every seed or log with `STINT_TESTS=all`, and otherwise a few.
fn sample<T>(all: Vec<T>) -> impl Iterator<Item = T> {
    all.into_iter().step_by(if is_thorough() { 1 } else { 25 })
}

fn from_env<T: FromStr>(name: &str) -> Option<T> {
    std::env::var(name).ok().map(|text| parse(&text))
}

fn parse<T: FromStr>(text: &str) -> T {
    text.parse().unwrap_or_else(|_| panic!("{text} is not a valid {}", std::any::type_name::<T>()))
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
