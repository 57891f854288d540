//! Workers without a vote, each a real process with its own directory.

use std::fs::{self, File};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};

use rustix::process::Signal;
use serde_json::Value;
use tempfile::TempDir;

use super::cluster::path;
use super::program::{Run, stint, under_test};
use super::{Cluster, Options, guardians, wait_for};

/// One machine. Its process ends with it.
#[derive(Debug)]
pub(crate) struct Machine {
    /// What follows `stint worker run`. Paths start in its directory.
    pub(crate) args: Vec<String>,
    pub(crate) variables: Vec<(&'static str, String)>,
    /// What it runs, unless it is on one of the cluster's hosts.
    pub(crate) program: PathBuf,
    /// Which of the cluster's hosts it is on.
    pub(super) host: Option<usize>,
    child: Option<Child>,
    dir: TempDir,
}

impl Machine {
    /// One with these arguments and no file, which is not started yet.
    pub(crate) fn told(args: &[impl ToString]) -> Self {
        let (args, dir) = (args.iter().map(ToString::to_string).collect(), TempDir::new());
        let dir = dir.expect("a temporary directory");
        Self { args, variables: Vec::new(), program: under_test(), host: None, child: None, dir }
    }

    /// One with this as `worker.toml`, and an invitation of its own.
    pub(crate) fn new(cluster: &Cluster, config: &str) -> Self {
        let mut machine = Self::told(&cluster.invite_workers(&[]));
        machine.args.push("--config=worker.toml".to_owned());
        machine.write("worker.toml", config);
        machine
    }

    pub(crate) fn on(mut self, host: usize) -> Self {
        self.host = Some(host);
        self
    }

    /// Starts it, and waits until it lives.
    pub(crate) fn start(mut self, cluster: &Cluster) -> Self {
        self.spawn(cluster);
        self.wait_until(cluster, "running");
        self
    }

    pub(crate) fn spawn(&mut self, cluster: &Cluster) {
        assert!(self.child.is_none(), "it runs already");
        let log = File::options().create(true).append(true).open(self.file("log"));
        let child = self
            .host
            .map_or_else(|| Command::new(&self.program), |host| cluster.hosts().command(host))
            .args(["worker", "run", "--stop-on-stdin-eof"])
            .args(&self.args)
            .current_dir(self.dir.path())
            .env("STATE_DIRECTORY", self.file("data"))
            .envs(self.variables.clone())
            .stdin(Stdio::piped())
            .stderr(log.expect("a log file"))
            .spawn();
        self.child = Some(child.expect("a machine starts"));
    }

    /// Starts it, and sees it end for good with these words.
    pub(crate) fn is_refused(&mut self, cluster: &Cluster, words: &str) {
        self.write("log", "");
        self.spawn(cluster);
        assert_eq!(self.wait_until_ended(), Some(2));
        let log = self.read("log");
        assert!(log.lines().last().is_some_and(|last| last.contains(words)), "{words}: {log}");
    }

    pub(crate) fn id(&self) -> String {
        let saved: Value = wait_for("an identity", || {
            serde_json::from_str(&self.read("data/identity.json")).map_err(|_| self.read("log"))
        });
        saved["id"].as_str().expect("an id").to_owned()
    }

    /// Waits until the list of workers says this of it, and gives that; it is null if it is not there.
    pub(crate) fn wait_for(
        &self,
        cluster: &Cluster,
        what: &str,
        is: impl Fn(&Value) -> bool,
    ) -> Value {
        wait_for(what, || {
            let answer =
                cluster.get(cluster.any(), &format!("/api/v0/workers?id={}", self.id()))?;
            let worker = answer.json()["workers"][0].clone();
            if answer.status == 200 && is(&worker) { Ok(worker) } else { Err(answer.body) }
        })
    }

    /// Waits until it has this status.
    pub(crate) fn wait_until(&self, cluster: &Cluster, status: &str) -> Value {
        self.wait_for(cluster, status, |worker| worker["status"] == status)
    }

    /// Waits until this is in one of its files, such as `log`.
    pub(crate) fn writes(&self, name: &str, words: &str) {
        wait_for(words, || {
            let text = self.read(name);
            if text.contains(words) { Ok(()) } else { Err(text) }
        });
    }

    /// The replica that it has connected to last.
    pub(crate) fn replica(&self, cluster: &Cluster) -> usize {
        wait_for("a connection", || {
            let log = self.read("log");
            let last = log.lines().rfind(|line| line.contains("is connected")).unwrap_or_default();
            cluster.replicas.iter().position(|replica| last.contains(&replica.address)).ok_or(log)
        })
    }

    pub(crate) fn pid(&self) -> u32 {
        self.child.as_ref().expect("it runs").id()
    }

    pub(crate) fn signal(&self, signal: Signal) {
        guardians::signal(&[self.pid()], signal);
    }

    /// SIGKILL.
    pub(crate) fn kill(&mut self) {
        self.signal(Signal::KILL);
        assert_eq!(self.wait_until_ended(), None, "it had ended by itself");
    }

    /// SIGTERM.
    pub(crate) fn stop(&mut self) {
        self.signal(Signal::TERM);
        assert_eq!(self.wait_until_ended(), Some(0));
    }

    /// Its exit code.
    pub(crate) fn wait_until_ended(&mut self) -> Option<i32> {
        let child = self.child.as_mut().expect("it runs");
        let status = wait_for("its end", || child.try_wait().expect("a process").ok_or("it runs"));
        self.child = None;
        status.code()
    }

    pub(crate) fn file(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    pub(crate) fn read(&self, name: &str) -> String {
        fs::read_to_string(self.file(name)).unwrap_or_default()
    }

    pub(crate) fn write(&self, name: &str, text: &str) {
        fs::write(self.file(name), text).expect("a file");
    }
}

impl Drop for Machine {
    #[expect(clippy::print_stderr, reason = "a failed test shows what its machines said")]
    fn drop(&mut self) {
        if let Some(mut child) = self.child.take() {
            child.kill().and_then(|()| child.wait()).ok();
        }
        if std::thread::panicking() {
            let log = self.read("log");
            let last: Vec<_> = log.lines().skip(log.lines().count().saturating_sub(12)).collect();
            eprintln!("--- machine\n{}", last.join("\n"));
        }
        super::freezer::remove_leftovers(&self.file("data"));
    }
}

impl Cluster {
    /// Prepares a closed cluster whose replicas run no jobs.
    pub(crate) fn for_machines(options: Options) -> Self {
        Self::prepare(&Options { worker: "enabled = false", is_closed: true, ..options })
    }

    /// Starts all replicas, and waits until they take machines.
    pub(crate) fn started(mut self) -> Self {
        (0..self.replicas.len()).for_each(|i| self.spawn(i));
        (0..self.replicas.len()).for_each(|i| self.wait_until_ready(i));
        self.invite_workers(&[]);
        self
    }

    /// A replica that runs.
    pub(crate) fn any(&self) -> usize {
        self.replicas.iter().position(|replica| replica.child.is_some()).expect("a replica")
    }

    /// Runs `stint ARGS...` as its administrator.
    pub(crate) fn stint(&self, args: &[&str]) -> Run {
        let addresses = self.addresses();
        let mut all = vec!["--address", &addresses];
        all.extend(self.ca().into_iter().flat_map(|ca| ["--ca", path(ca)]));
        all.extend(self.admin.iter().flat_map(|token| ["--token", token]));
        all.extend(args);
        stint(&all)
    }

    /// The same until it succeeds; gives what it has printed.
    pub(crate) fn tell(&self, args: &[&str]) -> String {
        wait_for(&args.join(" "), || {
            let run = self.stint(args);
            assert_ne!(run.code, Some(2), "{args:?}: {run:?}");
            if run.code == Some(0) { Ok(run.out) } else { Err(run) }
        })
    }

    /// `stint apply` of this text.
    pub(crate) fn apply(&self, text: &str) {
        let file = self.dir().join("jobs.toml");
        fs::write(&file, text).expect("a file");
        self.tell(&["apply", "--yes", path(&file)]);
    }

    /// The arguments of the command that `stint worker invite ARGS...` prints.
    pub(crate) fn invite_workers(&self, args: &[&str]) -> Vec<String> {
        let printed = self.tell(&[&["worker", "invite"], args].concat());
        let rest = printed.strip_prefix("stint worker run ").expect("a command");
        rest.split_whitespace().map(|word| word.trim_matches('\'').to_owned()).collect()
    }
}
