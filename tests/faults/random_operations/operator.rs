//! The operator of one cluster: what it knows, how it runs commands and waits, and its report of a failure.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use serde_json::Value;

use super::plan::FOUNDER;
use crate::integration::setup::site::{Site, finish};
use crate::support::program::CommandOutput;
use crate::support::{TIMEOUT, number, print};

/// The operator's own host, which has the token, the authority and the backups.
pub(super) const DESK: usize = 0;

/// The pause between attempts, each of which starts a process.
const PAUSE: Duration = Duration::from_millis(250);

/// How long the operator repeats an attempt before it looks for advice.
const ADVICE_INTERVAL: Duration = Duration::from_secs(2);

/// The number of warnings and errors of each host in a report.
const REPORTED_LINES_MAX: usize = 8;

/// The result of one attempt. The error is the message that the operator saw.
pub(super) type Attempt<T = ()> = Result<T, String>;

pub(super) struct Operator {
    pub(super) site: Site,
    pub(super) members: BTreeMap<usize, Member>,
    /// The member that commands try first.
    pub(super) via: usize,
    /// The IDs of the jobs that the cluster must have.
    pub(super) accepted: Vec<String>,
    /// The value of `accepted` when the last backup was made.
    pub(super) backed_up: Vec<String>,
    /// The program that each host has before its upgrade, if that is not the program under test.
    pub(super) released: BTreeMap<usize, PathBuf>,
    /// The seconds that have passed while the cluster was switched off.
    pub(super) passed: i64,
    /// The seconds by which all clocks are wrong.
    pub(super) jump: i64,
    /// The text that is added to each replica's configuration.
    pub(super) config: String,
    /// The steps and remedies so far.
    pub(super) journal: Vec<String>,
    /// The name of the test, for the command that repeats a failure.
    pub(super) test: &'static str,
    seed: u64,
    began: Instant,
}

#[derive(Debug, Default)]
pub(super) struct Member {
    pub(super) id: String,
    /// The seconds by which its clock is ahead of the others.
    pub(super) skew: i64,
}

impl Operator {
    pub(super) fn new(seed: u64, released_hosts: &[usize]) -> Self {
        let with_program =
            |program: PathBuf| released_hosts.iter().map(|host| (*host, program.clone())).collect();
        Self {
            site: Site::on_loopback(),
            members: BTreeMap::new(),
            via: FOUNDER,
            accepted: Vec::new(),
            backed_up: Vec::new(),
            released: released_program().map_or_default(with_program),
            passed: 0,
            jump: 0,
            config: String::new(),
            journal: Vec::new(),
            test: "chosen_seeds",
            seed,
            began: Instant::now(),
        }
    }

    /// Repeats an attempt until it succeeds, and follows the cluster's advice in between.
    pub(super) fn until<T>(
        &mut self,
        what: &str,
        mut attempt: impl FnMut(&mut Self) -> Attempt<T>,
    ) -> T {
        let timeout = Duration::from_secs(number("STINT_OPERATIONS_TIMEOUT", TIMEOUT.as_secs()));
        let (began, mut advised_at) = (Instant::now(), Instant::now());
        loop {
            let message = match attempt(self) {
                Ok(value) => return value,
                Err(message) => message,
            };
            assert!(began.elapsed() < timeout, "waited {timeout:?} for {what}, but saw: {message}");
            if advised_at.elapsed() > ADVICE_INTERVAL {
                self.follow_advice(&message);
                advised_at = Instant::now();
            }
            std::thread::sleep(PAUSE);
        }
    }

    /// Repeats a command until it succeeds, and returns its output.
    pub(super) fn run(&mut self, args: &[&str]) -> String {
        self.until(&format!("`stint {}`", args.join(" ")), |operator| operator.call(args))
    }

    /// Applies a jobs file, in which `$DESK` stands for the operator's directory.
    pub(super) fn apply(&mut self, jobs: &str) {
        let file = self.write("jobs.toml", &jobs.replace("$DESK/", &self.site.path(DESK, "")));
        self.run(&["apply", "--yes", &file]);
    }

    /// Writes a file on the operator's host, and returns its path.
    pub(super) fn write(&self, name: &str, text: &str) -> String {
        let file = self.site.path(DESK, name);
        fs::write(&file, text).expect("I/O error");
        file
    }

    /// Runs a command once, on the first member that answers.
    pub(super) fn call(&self, args: &[&str]) -> Attempt<String> {
        let mut hosts: Vec<_> = self.members.keys().copied().collect();
        hosts.sort_by_key(|host| *host != self.via);
        self.call_on(&hosts, args)
    }

    pub(super) fn call_on(&self, hosts: &[usize], args: &[&str]) -> Attempt<String> {
        let addresses: Vec<_> = hosts.iter().map(|host| self.address(*host)).collect();
        let mut command = self.site.command(DESK);
        command.args(["--address", &addresses.join(","), "--ca", &self.site.path(DESK, "ca.pem")]);
        command.args(["--token-file", &self.site.path(DESK, "admin.token")]);
        command.args(["--timeout", "10s"]).args(args);
        output(finish(command))
    }

    pub(super) fn status(&self, host: usize) -> Attempt<Value> {
        Ok(json(&self.call_on(&[host], &["cluster", "status", "--output=json"])?))
    }

    pub(super) fn address(&self, host: usize) -> String {
        format!("{}:7400", self.site.ip(host))
    }

    /// Returns the members that were started and not taken down.
    pub(super) fn running(&mut self) -> Vec<usize> {
        let hosts = self.members.keys().copied();
        hosts.filter(|host| self.site.service(*host).is_some()).collect()
    }

    pub(super) fn pid(&mut self, host: usize) -> u32 {
        self.site.service(host).expect("the host was not started").id()
    }

    pub(super) fn has_exited(&mut self, host: usize) -> bool {
        let service = self.site.service(host).expect("the host was not started");
        service.try_wait().expect("wait failed").is_some()
    }

    pub(super) fn note(&mut self, event: &str) {
        self.journal.push(format!("{:6.1} s  {event}", self.began.elapsed().as_secs_f64()));
    }

    fn report(&self) -> String {
        let mut report = format!("seed {} failed after:\n{}\n", self.seed, self.journal.join("\n"));
        let hosts = (FOUNDER..).take_while(|host| Path::new(&self.site.path(*host, "")).exists());
        for host in hosts {
            let id = self.members.get(&host).map_or("no member", |member| &member.id);
            let log = fs::read_to_string(self.site.path(host, "log")).unwrap_or_default();
            let lines = problems(&log).join("\n");
            writeln!(report, "host {host} ({id}) logged:\n{lines}").expect("out of memory");
        }
        let variable = |name| Some(format!("{name}={} ", std::env::var(name).ok()?));
        let programs: String =
            ["STINT_UNDER_TEST", "STINT_RELEASED"].into_iter().filter_map(variable).collect();
        format!(
            "{report}to repeat it: {programs}STINT_TESTS=all STINT_OPERATIONS_SEEDS={} cargo test --workspace --test it -- \
             --ignored --nocapture random_operations::{}",
            self.seed, self.test
        )
    }
}

impl Drop for Operator {
    fn drop(&mut self) {
        if std::thread::panicking() {
            print(&self.report());
        }
    }
}

/// Returns the standard output of a command that succeeded, or else everything that it printed.
pub(super) fn output(run: CommandOutput) -> Attempt<String> {
    if run.code == Some(0) { Ok(run.out) } else { Err(run.err + &run.out) }
}

pub(super) fn json(text: &str) -> Value {
    serde_json::from_str(text).unwrap_or_else(|error| panic!("not JSON ({error}): {text}"))
}

/// Returns the last of the programs in `STINT_RELEASED`.
fn released_program() -> Option<PathBuf> {
    let program = std::env::split_paths(&std::env::var_os("STINT_RELEASED")?).last()?;
    Some(program.canonicalize().expect("invalid path"))
}

/// Returns the last warnings and errors of a log, without repetitions.
fn problems(log: &str) -> Vec<&str> {
    let without_numbers = |line: &str| line.replace(|c: char| c.is_ascii_digit(), "");
    let mut lines: Vec<&str> = Vec::new();
    for line in log.lines().rev().filter(|line| !line.contains(" INFO ")) {
        let is_new = lines.iter().all(|known| without_numbers(known) != without_numbers(line));
        if is_new && lines.len() < REPORTED_LINES_MAX {
            lines.insert(0, line);
        }
    }
    lines
}
