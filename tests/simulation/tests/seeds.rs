//! Whole replicas, simulated: one process for each seed.
//!
//! `STINT_SIM_SEEDS=1000` has so many seeds tried, `STINT_SIM_SEED=17` that one, with what happened.

#![expect(clippy::print_stdout, reason = "whoever asks for one seed wants to see it")]

use std::collections::{BTreeSet, VecDeque};
use std::io::Read as _;
use std::os::unix::process::ExitStatusExt as _;
use std::path::Path;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::{Mutex, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use tempfile::TempDir;

/// Some seconds of a processor each: what a commit has to pass.
const SEEDS: u64 = 2;
/// So many meet everything that can go wrong.
const SEEDS_OF_ALL: usize = 20;
/// The machine may have other things to do, but it has two processors.
const AT_ONCE: usize = 2;
/// What loops is ended by a signal after so many seconds of a processor, of which it says so
/// (`CPU_SECONDS_MAX`). What waits for ever takes none, and is ended after this.
const PATIENCE: Duration = Duration::from_mins(30);
const LOOK: Duration = Duration::from_millis(20);
const SIGXCPU: i32 = 24;

/// What came of one seed.
struct Played {
    is_right: bool,
    said: Vec<u8>,
}

fn simulate(seed: u64, flags: &[&str]) -> Played {
    simulate_within(PATIENCE, seed, flags, &[])
}

/// Plays one seed, in a process of its own that does not outlive its time.
fn simulate_within(patience: Duration, seed: u64, flags: &[&str], more: &[(&str, &str)]) -> Played {
    let program = env!("CARGO_BIN_EXE_simulate");
    let mut simulation = Command::new(program);
    // What is durable is the simulation's business; a real sync would only take time.
    let memory = Path::new("/dev/shm");
    let dir = if memory.is_dir() { TempDir::new_in(memory) } else { TempDir::new() };
    let dir = dir.expect("a directory, which goes even if the simulation is killed");
    simulation.args(flags).env("STINT_SIM_SEED", seed.to_string()).env("STINT_SIM_DIR", dir.path());
    simulation.envs(more.iter().copied());
    simulation.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut simulation = simulation.spawn().expect("the simulation runs");
    let (mut out, mut err) = (simulation.stdout.take(), simulation.stderr.take());
    let (mut said, mut complained) = (Vec::new(), Vec::new());
    let ended = thread::scope(|scope| {
        scope.spawn(|| out.as_mut().map(|out| out.read_to_end(&mut said)));
        scope.spawn(|| err.as_mut().map(|err| err.read_to_end(&mut complained)));
        wait(&mut simulation, patience)
    });
    said.extend(complained);
    let why = match ended {
        Some(status) if status.signal() == Some(SIGXCPU) => {
            "it loops: it has used up its time of a processor, and did not come to an end"
                .to_owned()
        }
        Some(status) if status.signal().is_some() => format!("it was ended: {status}"),
        Some(_) => String::new(),
        None => format!("it stands still: it did not come to an end in {patience:?}"),
    };
    if !why.is_empty() {
        said.extend(format!("seed {seed}: {why}\n").bytes());
    }
    Played { is_right: ended.is_some_and(|status| status.success()), said }
}

/// How it ends; nothing, if it had to be killed.
fn wait(simulation: &mut Child, patience: Duration) -> Option<ExitStatus> {
    let began = Instant::now();
    loop {
        if let Some(status) = simulation.try_wait().expect("it is our own child") {
            return Some(status);
        }
        if began.elapsed() > patience {
            simulation.kill().expect("it is our own child");
            simulation.wait().expect("it is our own child");
            return None;
        }
        thread::sleep(LOOK);
    }
}

fn number(name: &str) -> Option<u64> {
    std::env::var(name).ok()?.parse().ok()
}

#[test]
fn a_seed_that_does_not_come_to_an_end_fails_and_says_which_it_was() {
    let soon = [("STINT_SIM_CPU_SECONDS", "1")];
    let loops = simulate_within(PATIENCE, 7, &["--loop"], &soon);
    let waits = simulate_within(Duration::from_secs(1), 8, &["--wait"], &[]);
    for (Played { is_right, said }, what) in
        [(loops, "seed 7: it loops"), (waits, "seed 8: it stands")]
    {
        let said = String::from_utf8_lossy(&said).into_owned();
        assert!(!is_right && said.contains(what), "{what}: {said}");
    }
}

#[test]
fn the_promises_hold_whatever_goes_wrong_and_a_seed_goes_the_same_way_again() {
    let mut seeds: VecDeque<u64> = match number("STINT_SIM_SEED") {
        Some(seed) => [seed].into(),
        None => (1..=number("STINT_SIM_SEEDS").unwrap_or(SEEDS)).collect(),
    };
    let (count, again) = (seeds.len(), seeds.front().copied().expect("a seed"));
    seeds.push_back(again);
    let flags: &[&str] = if count == 1 { &["--trace"] } else { &[] };
    let (left, played) = (Mutex::new(seeds), Mutex::new(Vec::new()));
    thread::scope(|scope| {
        for _ in 0..AT_ONCE {
            scope.spawn(|| {
                while let Some(seed) = next(&left) {
                    let Played { is_right, said } = simulate(seed, flags);
                    let said = String::from_utf8_lossy(&said).into_owned();
                    let mut played = played.lock().unwrap_or_else(PoisonError::into_inner);
                    played.push((seed, is_right, said));
                }
            });
        }
    });
    let played = played.into_inner().unwrap_or_else(PoisonError::into_inner);
    if count == 1 {
        println!("{}", played[0].2);
    }
    let failed = played.iter().filter(|(_, is_right, _)| !is_right);
    let told: Vec<_> = failed.map(|(seed, _, said)| explain(*seed, said)).collect();
    assert!(told.is_empty(), "{} seeds failed:\n{}", told.len(), told.join("\n"));

    let twice: Vec<_> = played.iter().filter(|(seed, ..)| *seed == again).collect();
    assert_eq!(twice[0].2, twice[1].2, "{}", where_it_differs(again));
    let traces: BTreeSet<_> =
        played.iter().map(|(.., said)| said.rsplit("trace ").next()).collect();
    assert_eq!(traces.len(), count, "each seed has a trace of its own");
    let has_rules = played.iter().any(|(.., said)| said.contains("limits declared"));
    assert!(has_rules || count == 1, "limits and notifications were not put to the test");
    if count >= SEEDS_OF_ALL {
        check_kinds(&played.iter().map(|(.., said)| said.as_str()).collect::<String>());
    }
}

/// The end of what a seed said, and how it is played again.
fn explain(seed: u64, said: &str) -> String {
    let last: Vec<_> = said.lines().rev().take(12).collect();
    let last: Vec<_> = last.into_iter().rev().collect();
    let last = last.join("\n");
    format!(
        "{last}\nagain, with what happened: STINT_SIM_SEED={seed} cargo test -p stint-simulation \
         promises -- --nocapture\n"
    )
}

/// The first line by which two traces of a seed differ.
fn where_it_differs(seed: u64) -> String {
    let [one, other] = [(); 2].map(|()| simulate(seed, &["--trace"]).said);
    let lines = one.split(|byte| *byte == b'\n').zip(other.split(|byte| *byte == b'\n'));
    let mut lines = lines.map(|(a, b)| (String::from_utf8_lossy(a), String::from_utf8_lossy(b)));
    match lines.find(|(a, b)| a != b) {
        Some((a, b)) => format!("seed {seed} is not the same twice:\n{a}\n{b}"),
        None => format!("seed {seed} was not the same twice, and is now"),
    }
}

/// Each kind of thing that can go wrong has: the seeds say how often each did.
fn check_kinds(said: &str) {
    let kinds = simulate(0, &["--kinds"]).said;
    let kinds = String::from_utf8_lossy(&kinds).into_owned();
    assert!(kinds.lines().count() > 10, "these are not all kinds: {kinds}");
    let never: Vec<_> =
        kinds.lines().filter(|kind| !said.contains(&format!("{kind:?}: "))).collect();
    assert!(never.is_empty(), "in no seed there was {}", never.join(", "));
}

fn next(left: &Mutex<VecDeque<u64>>) -> Option<u64> {
    left.lock().unwrap_or_else(PoisonError::into_inner).pop_front()
}
