//! Starts the child process, reads its acknowledgements and kills it.

use std::env;
use std::io::{BufRead as _, BufReader, Lines};
use std::path::Path;
use std::process::{Child, ChildStdout, Command, Stdio};
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};
use stint_storage::Identity;
pub(crate) use stint_test_rng::Rng;

/// The environment variables that give the child its task, directory and seed.
pub(crate) const TASK: &str = "STINT_STORAGE_CHILD_TASK";
pub(crate) const DIR: &str = "STINT_STORAGE_CHILD_DIR";
pub(crate) const SEED: &str = "STINT_STORAGE_CHILD_SEED";

/// The environment variable that overrides the number of rounds, to find rare failures.
const ROUNDS: &str = "STINT_STORAGE_CRASH_ROUNDS";

pub(crate) fn rounds(usual: u64) -> u64 {
    env::var(ROUNDS).map_or(usual, |rounds| rounds.parse().unwrap())
}

/// Returns the acknowledgement to wait for before killing the child. Progress depends on the machine, so
/// every fifth round waits for an output sweep, and another for a state file rewrite.
pub(crate) fn wanted(round: u64) -> &'static str {
    match round % 5 {
        1 => "shrunk",
        3 => "swept",
        _ => "",
    }
}

pub(crate) const IDENTITY: Identity = Identity { replica: 0x0123_4567_89ab, cluster: [7; 16] };

/// Returns deterministic contents that identify their seed.
pub(crate) fn content(of: u64, len_max: u64) -> Vec<u8> {
    let mut rng = Rng::xorshift(of);
    let len = rng.below(len_max);
    let mut bytes = of.to_le_bytes().to_vec();
    bytes.extend((0..len).map(|_| rng.below(256).to_le_bytes()[0]));
    bytes
}

/// This test binary, running as the child process.
pub(crate) struct ChildProcess {
    process: Child,
    lines: Lines<BufReader<ChildStdout>>,
}

impl ChildProcess {
    pub(crate) fn start(task: &str, dir: &Path, seed: u64) -> Self {
        let mut process = Command::new(env::current_exe().unwrap())
            .args(["--exact", "child::child_process", "--ignored", "--nocapture"])
            .env(TASK, task)
            .env(DIR, dir)
            .env(SEED, seed.to_string())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();
        let lines = BufReader::new(process.stdout.take().unwrap()).lines();
        Self { process, lines }
    }

    /// Reads the next `count` acknowledgements, or fewer if the child exits.
    pub(crate) fn acknowledged(&mut self, count: u64) -> Vec<String> {
        let mut found = Vec::new();
        for line in self.lines.by_ref() {
            found.extend(line.unwrap().strip_prefix("ack ").map(str::to_owned));
            if u64::try_from(found.len()).unwrap() >= count {
                break;
            }
        }
        found
    }

    /// Reads at least `count` acknowledgements, and continues until one starts with `wanted`.
    pub(crate) fn acknowledged_until(&mut self, wanted: &str, count: u64) -> Vec<String> {
        let mut found = self.acknowledged(count);
        while !found.iter().any(|line| line.starts_with(wanted)) {
            let more = self.acknowledged(1);
            assert!(!more.is_empty(), "the child exited before acknowledging {wanted}");
            found.extend(more);
        }
        found
    }

    /// Sends `SIGSTOP` after `delay`. Only system calls already in progress continue.
    pub(crate) fn stop_after(&self, delay: Duration) {
        spin_for(delay);
        let pid = Pid::from_child(&self.process);
        kill_process(pid, Signal::STOP).unwrap();
    }

    /// Kills the child after `delay`, and returns its remaining acknowledgements.
    pub(crate) fn kill_after(mut self, delay: Duration) -> Vec<String> {
        spin_for(delay);
        self.process.kill().unwrap();
        let rest = self.acknowledged(u64::MAX);
        let output = self.process.wait_with_output().unwrap();
        let errors = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.code().is_none(), "the child ended by itself: {errors}");
        rest
    }

    /// Kills the child after its file system has failed, and accepts any exit status.
    pub(crate) fn reap(mut self) -> Vec<String> {
        let _ended_already = self.process.kill();
        let rest = self.acknowledged(u64::MAX);
        self.process.wait().unwrap();
        rest
    }
}

/// Spins for `delay`. This varies the moment of the crash, and does not wait for a condition.
fn spin_for(delay: Duration) {
    let start = Instant::now();
    while start.elapsed() < delay {
        std::hint::spin_loop();
    }
}
