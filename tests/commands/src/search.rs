//! Plays seeds on all cores, and shrinks the histories that fail.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::num::NonZeroUsize;
use std::panic::{self, AssertUnwindSafe};
use std::sync::{Mutex, Once};
use std::thread;
use std::time::{Duration, Instant};

use stint_core::Level;

use crate::cluster::Cluster;
use crate::coverage::Coverage;
use crate::generator;
use crate::plan::Plan;
use crate::recording::Recording;
use crate::work::Costliest;

/// The most seeds that run at once. A large one can use a gigabyte.
const THREADS_MAX: usize = 4;

/// The number of entries that a failure shows, counted from its last.
const SHOWN_MAX: usize = 40;

/// The results of several seeds.
#[derive(Default)]
pub(crate) struct Found {
    pub(crate) coverage: Coverage,
    passed: usize,
    costliest: Costliest,
    /// The failing seeds, by the place in the code where they failed.
    failures: BTreeMap<String, Vec<u64>>,
}

#[derive(Default)]
struct Failure {
    place: String,
    message: String,
    trace: Vec<String>,
}

thread_local! {
    /// The panic of the history that this thread is playing, if it is playing one.
    static CAUGHT: RefCell<Option<Failure>> = const { RefCell::new(None) };
}

/// Plays all plans, and then panics if any has failed.
pub(crate) fn search(plans: impl Iterator<Item = Plan> + Send) -> Found {
    catch_panics_quietly();
    let (began, plans, found) = (Instant::now(), Mutex::new(plans), Mutex::new(Found::default()));
    let next = || plans.lock().expect("the iterator does not panic").next();
    let threads = thread::available_parallelism().map_or(1, NonZeroUsize::get).min(THREADS_MAX);
    thread::scope(|scope| {
        for _ in 0..threads {
            scope.spawn(|| {
                while let Some(plan) = next() {
                    try_seed(&plan, &found);
                }
            });
        }
    });
    let found = found.into_inner().expect("no thread has panicked");
    println!("{} seeds passed in {:.1?}\n{}", found.passed, began.elapsed(), found.costliest);
    assert!(found.failures.is_empty(), "seeds have failed: {:?}", found.failures);
    found
}

fn try_seed(plan: &Plan, found: &Mutex<Found>) {
    let (seed, steps) = (plan.seed, (0..plan.steps()).collect::<Vec<_>>());
    let (began, mut cluster) = (Instant::now(), Cluster::new(plan));
    cluster.recording = std::env::var_os("STINT_COMMANDS_RECORD").map(|_| Recording::new(plan));
    let failure = play(plan, &steps, &mut cluster);
    if began.elapsed() > Duration::from_secs(20) {
        println!("seed {seed} took {:.0?}", began.elapsed());
    }
    let mut found = found.lock().expect("no thread has panicked");
    found.coverage.add(&cluster.coverage);
    found.costliest.merge(&cluster.costliest);
    let Some(failure) = failure else {
        if let Some(mut recording) = cluster.recording.take() {
            recording.add_line(&format!("digest {}", cluster.short_digest()));
            let path = recording.save(&format!("level-{}", plan.last_level), seed);
            println!("recorded {}", path.display());
        }
        found.passed += 1;
        return;
    };
    let seeds = found.failures.entry(failure.place.clone()).or_default();
    seeds.push(seed);
    let is_first = seeds.len() == 1;
    drop((found, cluster));
    let level = if plan.last_level == Level::NEWEST {
        String::new()
    } else {
        format!(" STINT_COMMANDS_LEVEL={}", plan.last_level)
    };
    println!(
        "seed {seed} fails at {}: {}\n  STINT_COMMANDS_SEED={seed}{level} cargo test -p stint-commands -- --ignored --nocapture",
        failure.place, failure.message
    );
    let time = Duration::from_secs(crate::from_env("STINT_COMMANDS_SHRINK_SECONDS").unwrap_or(20));
    if is_first && !time.is_zero() {
        let (steps, Failure { message, trace, .. }) = shrink(plan, steps, failure, time);
        save_failure(plan, &steps);
        let shown = trace[trace.len().saturating_sub(SHOWN_MAX)..].join("\n");
        let (steps, entries) = (steps.len(), trace.len());
        println!(
            "seed {seed}, shrunk to {steps} steps with {entries} entries, ends with:\n{shown}\n{message}\n"
        );
    }
}

fn save_failure(plan: &Plan, steps: &[u64]) {
    let mut cluster = Cluster::new(plan);
    cluster.recording = Some(Recording::new(plan));
    play(plan, steps, &mut cluster);
    let path = cluster.recording.expect("it was just set").save("failures", plan.seed);
    println!(
        "to keep this failure as a test, move {} to tests/commands/logs/failures",
        path.display()
    );
}

fn play(plan: &Plan, steps: &[u64], cluster: &mut Cluster) -> Option<Failure> {
    CAUGHT.set(Some(Failure::default()));
    let played = panic::catch_unwind(AssertUnwindSafe(|| generator::play(plan, steps, cluster)));
    let failure = CAUGHT.take().filter(|_| played.is_err())?;
    Some(Failure { trace: cluster.trace.take().unwrap_or_default(), ..failure })
}

/// Leaves out steps for as long as the history fails at the same place, or until the time is up.
fn shrink(
    plan: &Plan,
    mut steps: Vec<u64>,
    failure: Failure,
    time: Duration,
) -> (Vec<u64>, Failure) {
    let (end, place) = (Instant::now() + time, failure.place.clone());
    let fails = |steps: &[u64]| {
        let mut cluster = Cluster::new(plan);
        cluster.trace = Some(Vec::new());
        play(plan, steps, &mut cluster).filter(|other| other.place == place)
    };
    let (mut shortest, mut size) = (fails(&steps).unwrap_or(failure), steps.len() / 2);
    while size > 0 {
        let mut to = steps.len();
        while to > 0 && Instant::now() < end {
            let from = to.saturating_sub(size);
            let fewer = [&steps[..from], &steps[to..]].concat();
            if let Some(failure) = fails(&fewer) {
                (steps, shortest) = (fewer, failure);
            }
            to = from;
        }
        size /= 2;
    }
    (steps, shortest)
}

/// Makes a panic in a history record its place and message instead of printing them.
fn catch_panics_quietly() {
    static ONCE: Once = Once::new();
    ONCE.call_once(|| {
        let print = panic::take_hook();
        panic::set_hook(Box::new(move |info| {
            CAUGHT.with_borrow_mut(|caught| {
                let Some(failure) = caught else { return print(info) };
                failure.place = info.location().map_or_default(ToString::to_string);
                failure.message = info.payload_as_str().unwrap_or("").chars().take(4_000).collect();
            });
        }));
    });
}
