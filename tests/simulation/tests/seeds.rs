//! Runs the cluster simulation, with one process per seed: `cargo test --workspace --test tidy --test seeds`.
//!
//! `STINT_SIM_SEEDS=1000` runs that many seeds. `STINT_SIM_SEED=17` runs one seed and prints its trace. With both, the
//! seeds start at `STINT_SIM_SEED`, so that a long run can be done in parts.
//!
//! By default, two seeds run, in a few minutes of CPU time. In the `dist` build of `.ci/proof simulation`, a seed takes 3 s.
//! Add `-- --nocapture` to see a trace. The test `promises` checks all promises, and `peers_form` the starts, wipes
//! and partitions of replicas with `cluster.peers`. Needs a C compiler.

#![expect(clippy::print_stdout, reason = "the trace is printed when a single seed is requested")]

use std::collections::{BTreeSet, VecDeque};
use std::io::{self, Read as _, Write as _};
use std::ops::Range;
use std::os::unix::process::ExitStatusExt as _;
use std::path::Path;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::{Mutex, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use tempfile::TempDir;

/// The default number of seeds. Each takes a few seconds of CPU time.
const SEEDS: u64 = 2;
/// This many seeds are enough to cover every kind of fault.
const FULL_COVERAGE_SEEDS: usize = 20;
/// The counters that show that the default seeds exercise every feature.
const FEATURES: &[&str] = &[
    "limits declared",
    "step released",
    "work deferred",
    "chunk appended",
    "lines with a result",
    "finished output read",
    "batch accepted",
    "dependant released",
    "backfill job created",
    "team job claimed",
    "job prefetched",
    "secret delivered",
    "started in the place of a waiter",
];
/// The default seeds and the repeated one run at once, so that none runs alone at the end.
const PARALLELISM: usize = 3;
/// The wall-clock limit for a blocked seed. A seed that loops hits `CPU_SECONDS_MAX` instead.
const TIMEOUT: Duration = Duration::from_mins(30);
const POLL_INTERVAL: Duration = Duration::from_millis(20);
const SIGXCPU: i32 = 24;

/// The result of one seed.
struct SeedResult {
    passed: bool,
    output: Vec<u8>,
}

fn simulate(seed: u64, flags: &[&str]) -> SeedResult {
    simulate_within(TIMEOUT, seed, flags, &[])
}

/// Runs one seed in a child process, which is killed after the timeout.
fn simulate_within(
    timeout: Duration,
    seed: u64,
    flags: &[&str],
    env_vars: &[(&str, &str)],
) -> SeedResult {
    let program = env!("CARGO_BIN_EXE_simulate");
    let mut simulation = Command::new(program);
    // Durability is simulated, so use tmpfs to avoid slow real syncs.
    let memory = Path::new("/dev/shm");
    let dir = if memory.is_dir() { TempDir::new_in(memory) } else { TempDir::new() };
    let dir = dir.expect("a temporary directory can be created");
    simulation.args(flags).env("STINT_SIM_SEED", seed.to_string()).env("STINT_SIM_DIR", dir.path());
    simulation.envs(env_vars.iter().copied());
    simulation.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut simulation = simulation.spawn().expect("the simulation runs");
    let (mut out, mut err) = (simulation.stdout.take(), simulation.stderr.take());
    let (mut output, mut stderr) = (Vec::new(), Vec::new());
    let exit = thread::scope(|scope| {
        scope.spawn(|| out.as_mut().map(|out| out.read_to_end(&mut output)));
        scope.spawn(|| err.as_mut().map(|err| err.read_to_end(&mut stderr)));
        wait(&mut simulation, timeout)
    });
    output.extend(stderr);
    let reason = match exit {
        Some(status) if status.signal() == Some(SIGXCPU) => {
            "CPU time limit exceeded, probably because of an infinite loop in the simulation"
                .to_owned()
        }
        Some(status) if status.signal().is_some() => format!("killed: {status}"),
        Some(_) => String::new(),
        None => format!("timed out after {timeout:?}"),
    };
    if !reason.is_empty() {
        output.extend(format!("seed {seed}: {reason}\n").bytes());
    }
    SeedResult { passed: exit.is_some_and(|status| status.success()), output }
}

/// Returns the exit status, or `None` if the process timed out and was killed.
fn wait(simulation: &mut Child, timeout: Duration) -> Option<ExitStatus> {
    let started = Instant::now();
    loop {
        if let Some(status) = simulation.try_wait().expect("the child process exists") {
            return Some(status);
        }
        if started.elapsed() > timeout {
            simulation.kill().expect("the child process exists");
            simulation.wait().expect("the child process exists");
            return None;
        }
        thread::sleep(POLL_INTERVAL);
    }
}

fn number(name: &str) -> Option<u64> {
    let text = std::env::var(name).ok()?;
    Some(text.parse().unwrap_or_else(|_| panic!("{name}: {text} is not a number")))
}

/// Returns the seeds that the environment selects, or else the first `count` seeds.
fn chosen_seeds(count: u64) -> Range<u64> {
    let (first, count) = number("STINT_SIM_SEED").map_or((1, count), |seed| (seed, 1));
    first..first + number("STINT_SIM_SEEDS").unwrap_or(count)
}

#[test]
fn stuck_seed_is_reported() {
    let cpu_limit = [("STINT_SIM_CPU_SECONDS", "1")];
    let loops = simulate_within(TIMEOUT, 7, &["--loop"], &cpu_limit);
    let waits = simulate_within(Duration::from_secs(1), 8, &["--wait"], &[]);
    for (SeedResult { passed, output }, expected) in
        [(loops, "seed 7: CPU time limit"), (waits, "seed 8: timed out")]
    {
        let output = String::from_utf8_lossy(&output).into_owned();
        assert!(!passed && output.contains(expected), "{expected}: {output}");
    }
}

#[test]
fn only_a_leader_that_is_gone_is_replaced_early() {
    for seed in chosen_seeds(1) {
        let SeedResult { passed, output } = simulate(seed, &["--elections"]);
        assert!(passed, "STINT_SIM_SEED={seed}: {}", String::from_utf8_lossy(&output));
    }
}

#[test]
fn a_linked_majority_serves_in_every_partition() {
    for seed in chosen_seeds(1) {
        let SeedResult { passed, output } = simulate(seed, &["--partitions"]);
        assert!(passed, "STINT_SIM_SEED={seed}: {}", String::from_utf8_lossy(&output));
    }
}

#[test]
fn peers_form_one_cluster_that_keeps_its_jobs() {
    for seed in chosen_seeds(1) {
        let SeedResult { passed, output } = simulate(seed, &["--formation"]);
        assert!(passed, "STINT_SIM_SEED={seed}: {}", String::from_utf8_lossy(&output));
    }
}

#[test]
fn takeovers_harm_no_working_cluster() {
    for seed in chosen_seeds(1) {
        let SeedResult { passed, output } = simulate(seed, &["--takeover"]);
        assert!(passed, "STINT_SIM_SEED={seed}: {}", String::from_utf8_lossy(&output));
    }
}

#[test]
fn promises_hold_in_reproducible_simulations() {
    let mut seeds: VecDeque<u64> = chosen_seeds(SEEDS).collect();
    let (count, repeated_seed) = (seeds.len(), seeds.front().copied().expect("a seed"));
    seeds.push_back(repeated_seed);
    let flags: &[&str] = if count == 1 { &["--trace"] } else { &[] };
    let (queue, results) = (Mutex::new(seeds), Mutex::new(Vec::new()));
    thread::scope(|scope| {
        for _ in 0..PARALLELISM {
            scope.spawn(|| {
                while let Some(seed) = next(&queue) {
                    let SeedResult { passed, output } = simulate(seed, flags);
                    let output = String::from_utf8_lossy(&output).into_owned();
                    if !passed {
                        // A long run takes an hour, and the harness holds back what `eprintln!` prints until then.
                        writeln!(io::stderr(), "seed {seed} failed").unwrap();
                    }
                    let mut results = results.lock().unwrap_or_else(PoisonError::into_inner);
                    results.push((seed, passed, output));
                }
            });
        }
    });
    let results = results.into_inner().unwrap_or_else(PoisonError::into_inner);
    if count == 1 {
        println!("{}", results[0].2);
    }
    let failed = results.iter().filter(|(_, passed, _)| !passed);
    let failures: Vec<_> = failed.map(|(seed, _, output)| explain(*seed, output)).collect();
    assert!(failures.is_empty(), "{} seeds failed:\n{}", failures.len(), failures.join("\n"));

    let repeats: Vec<_> = results.iter().filter(|(seed, ..)| *seed == repeated_seed).collect();
    assert_eq!(repeats[0].2, repeats[1].2, "{}", first_difference(repeated_seed));
    let traces: BTreeSet<_> =
        results.iter().map(|(.., output)| output.rsplit("trace ").next()).collect();
    assert_eq!(traces.len(), count, "different seeds should have different traces");
    let output: String = results.iter().map(|(.., output)| output.as_str()).collect();
    if count > 1 {
        assert_occurred(FEATURES, &output);
    }
    if count >= FULL_COVERAGE_SEEDS {
        check_kinds(&output);
    }
}

/// Returns the last lines of a seed's output and the command that reproduces it.
fn explain(seed: u64, output: &str) -> String {
    let last: Vec<_> = output.lines().rev().take(12).collect();
    let last: Vec<_> = last.into_iter().rev().collect();
    let last = last.join("\n");
    format!(
        "{last}\nto reproduce with a trace: STINT_SIM_SEED={seed} cargo test --workspace --test tidy --test seeds \
         promises -- --nocapture\n"
    )
}

/// Runs a seed twice and returns the first line in which the traces differ.
fn first_difference(seed: u64) -> String {
    let [first, second] = [(); 2].map(|()| simulate(seed, &["--trace"]).output);
    let lines = first.split(|byte| *byte == b'\n').zip(second.split(|byte| *byte == b'\n'));
    let mut lines = lines.map(|(a, b)| (String::from_utf8_lossy(a), String::from_utf8_lossy(b)));
    match lines.find(|(a, b)| a != b) {
        Some((a, b)) => format!("seed {seed} is nondeterministic:\n{a}\n{b}"),
        None => format!("seed {seed} was nondeterministic, but two more runs were identical"),
    }
}

/// Checks that every kind of fault appears in the counters that the seeds printed.
fn check_kinds(output: &str) {
    let kinds = simulate(0, &["--kinds"]).output;
    let kinds = String::from_utf8_lossy(&kinds).into_owned();
    assert!(kinds.lines().count() > 10, "the list of kinds is incomplete: {kinds}");
    assert_occurred(&kinds.lines().collect::<Vec<_>>(), output);
}

fn assert_occurred(kinds: &[&str], output: &str) {
    let missing: Vec<_> =
        kinds.iter().filter(|kind| !output.contains(&format!("{kind:?}: "))).collect();
    assert!(missing.is_empty(), "these occurred in no seed: {missing:?}");
}

fn next(queue: &Mutex<VecDeque<u64>>) -> Option<u64> {
    queue.lock().unwrap_or_else(PoisonError::into_inner).pop_front()
}
