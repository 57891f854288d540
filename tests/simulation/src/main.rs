//! Runs whole replicas in this process with simulated time, network and disks, for one seed.
//!
//! `STINT_SIM_SEED=7 simulate` checks the guarantees for seed 7. `--trace` also prints every event, `--quiet`
//! disables fault injection, and `--kinds` only lists the kinds of faults. `STINT_SIM_LOG` is a filter for
//! the replicas' logs, and `STINT_SIM_DIR` is the directory for their disks. `--elections` runs scripted faults
//! instead of random ones, `--partitions` blocks links, `--formation` runs replicas with a list of peers, and
//! `--takeover` adds a standby, repairs and restores.
//!
//! `--loop` spins forever and `--wait` blocks forever, to test how stuck seeds are reported.
//! `STINT_SIM_CPU_SECONDS` overrides the CPU time limit.
//!
//! Each seed needs its own process, because the random numbers that libraries get depend on all earlier
//! calls.

#![expect(clippy::wildcard_enum_match_arm, reason = "most matches need only a few variants")]

mod audit;
mod client;
mod disk;
mod elections;
mod fault;
mod firewall;
mod formation;
mod injector;
mod late;
mod net;
mod observer;
mod operator;
mod remote_worker;
mod replica;
mod scenario;
mod takeover;
mod trace;
mod waits;

use std::io::{Write as _, stdout};
use std::process::ExitCode;

use nix::sys::resource::{Resource, setrlimit};

/// The CPU time limit of one seed, twenty times what a seed takes on a slow two-core machine. A seed that
/// loops is killed by a signal, which the parent process reports.
const CPU_SECONDS_MAX: u64 = 200;
/// The time between the soft limit (SIGXCPU) and the hard limit (SIGKILL).
const CPU_GRACE_SECONDS: u64 = 5;

fn main() -> ExitCode {
    let has_flag = |flag: &str| std::env::args().any(|argument| argument == flag);
    if has_flag("--kinds") {
        for kind in fault::KINDS {
            print_line(kind);
        }
        return ExitCode::SUCCESS;
    }
    let Some(seed) = number("STINT_SIM_SEED") else {
        print_line("STINT_SIM_SEED must be a number");
        return ExitCode::from(2);
    };
    let seconds = number("STINT_SIM_CPU_SECONDS").unwrap_or(CPU_SECONDS_MAX);
    if let Err(error) = setrlimit(Resource::RLIMIT_CPU, seconds, seconds + CPU_GRACE_SECONDS) {
        print_line(&format!("seed {seed}: cannot limit CPU time: {error}"));
        return ExitCode::from(2);
    }
    while has_flag("--loop") {
        std::hint::spin_loop();
    }
    while has_flag("--wait") {
        std::thread::park();
    }
    if let Ok(filter) = std::env::var("STINT_SIM_LOG") {
        tracing_subscriber::fmt().with_env_filter(filter).with_writer(std::io::stderr).init();
    }
    if has_flag("--elections") {
        elections::run(seed);
        return ExitCode::SUCCESS;
    }
    if has_flag("--partitions") {
        elections::run_partitions(seed);
        return ExitCode::SUCCESS;
    }
    if has_flag("--formation") {
        formation::run(seed);
        return ExitCode::SUCCESS;
    }
    if has_flag("--takeover") {
        takeover::run(seed);
        return ExitCode::SUCCESS;
    }
    let plan = scenario::Plan {
        seed,
        has_faults: !has_flag("--quiet"),
        prints_trace: has_flag("--trace"),
    };
    let trace = match scenario::run(plan) {
        Ok(trace) => trace,
        Err(error) => {
            print_line(&format!("seed {seed}: the simulation aborted: {error}"));
            return ExitCode::from(2);
        }
    };
    let observations = trace.observations();
    observations.print_violations();
    let digest = trace::fingerprint(&observations.text);
    print_line(&format!(
        "seed {seed}: {} entries, {} states compared, {} jobs, {} accepted, {} runs, {} calls, faults {:?}, \
         trace {digest}",
        observations.entries.len(),
        observations.compared,
        observations.statuses().len(),
        observations.accepted().len(),
        observations.runs.len(),
        observations.calls.len(),
        observations.faults,
    ));
    if observations.violations.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

fn number(name: &str) -> Option<u64> {
    std::env::var(name).ok()?.parse().ok()
}

fn print_line(text: &str) {
    // Ignore a closed pipe.
    let _closed = writeln!(stdout(), "{text}");
}
