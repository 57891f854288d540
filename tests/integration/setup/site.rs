//! Empty hosts, on which the tests run the commands that a user would.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};

use serde_json::Value;
use tempfile::TempDir;

use crate::support::hosts::Hosts;
use crate::support::program::{CommandOutput, under_test};
use crate::support::{faketime, loopback, wait_for};

const HOSTS: usize = 5;

/// Five hosts. Dropping this kills their services.
pub(crate) struct Site {
    /// The running service of each host. Each stops when its standard input closes.
    services: BTreeMap<usize, Child>,
    /// `None` if the hosts are loopback addresses.
    pub(super) namespaces: Option<Hosts>,
    net: (u8, u8),
    /// The last byte of the loopback address of each host that has moved.
    moved: BTreeMap<usize, usize>,
    /// The last byte of the next unused address, counting down.
    unused: usize,
    dir: TempDir,
}

/// The invitations that `cluster create` has printed.
pub(super) struct Invitations {
    pub(super) replicas: Vec<String>,
    pub(super) worker: String,
}

impl Site {
    pub(crate) fn on_loopback() -> Self {
        let dir = tempfile::tempdir().expect("a temporary directory");
        Self {
            services: BTreeMap::new(),
            namespaces: None,
            net: loopback::next_net(),
            moved: BTreeMap::new(),
            unused: 250,
            dir,
        }
    }

    /// Gives each host a network namespace and a clock. Needs root.
    pub(super) fn in_namespaces() -> Self {
        let mut site = Self::on_loopback();
        site.namespaces = Some(Hosts::new(u32::from(site.net.1), HOSTS, site.dir.path()));
        site
    }

    pub(crate) fn ip(&self, host: usize) -> String {
        let (first, second) = self.net;
        let loopback = || format!("127.{first}.{second}.{}", self.last_byte(host));
        self.namespaces.as_ref().map_or_else(loopback, |hosts| hosts.host(host))
    }

    fn last_byte(&self, host: usize) -> usize {
        self.moved.get(&host).copied().unwrap_or(host + 1)
    }

    pub(crate) fn give_new_ip(&mut self, host: usize) {
        self.moved.insert(host, self.unused);
        self.unused -= 1;
    }

    pub(crate) fn swap_ips(&mut self, one: usize, other: usize) {
        self.moved.extend([(one, self.last_byte(other)), (other, self.last_byte(one))]);
    }

    /// Gives a host a new address, and writes it into its replica's configuration.
    pub(crate) fn move_by_editing(&mut self, host: usize) {
        let old = self.ip(host);
        self.give_new_ip(host);
        self.edit_config(host, &format!("{old}:"), &format!("{}:", self.ip(host)));
    }

    pub(super) fn edit_config(&self, host: usize, from: &str, to: &str) {
        let text = self.read(host, "stint.toml");
        assert!(text.contains(from), "{from} is not in {text}");
        fs::write(self.path(host, "stint.toml"), text.replace(from, to)).expect("I/O error");
    }

    /// Runs `cluster readdress` for the host's replica or worker, with the current addresses of `replicas`.
    pub(crate) fn readdress(&self, host: usize, replicas: &[usize]) -> CommandOutput {
        let is_worker = fs::exists(self.path(host, "worker.toml")).expect("I/O error");
        let file = self.path(host, if is_worker { "worker.toml" } else { "stint.toml" });
        let mut command = self.command(host);
        command.args(["cluster", "readdress", "--config", &file]);
        command
            .args(replicas.iter().map(|it| format!("{}={}", self.replica_id(*it), self.ip(*it))));
        finish(command)
    }

    /// Returns the path of a file on a host. With an empty `name`, that is the directory of all its files.
    pub(crate) fn path(&self, host: usize, name: &str) -> String {
        format!("{}/host-{host}/{name}", self.dir.path().display())
    }

    pub(crate) fn read(&self, host: usize, name: &str) -> String {
        fs::read_to_string(self.path(host, name)).unwrap_or_else(|error| panic!("{name}: {error}"))
    }

    pub(crate) fn replica_id(&self, host: usize) -> String {
        let config: toml::Table = self.read(host, "stint.toml").parse().expect("invalid TOML");
        config["replica"]["id"].as_str().expect("no id").to_owned()
    }

    pub(crate) fn command(&self, host: usize) -> Command {
        let mut command = self
            .namespaces
            .as_ref()
            .map_or_else(|| self.loopback_command(host), |hosts| hosts.command(host));
        command.env_remove("STINT_TOKEN").env("XDG_CONFIG_HOME", self.path(host, "user"));
        command.stdin(Stdio::null());
        command
    }

    /// Uses the host's own files `clock` and `stint`, if it has them.
    fn loopback_command(&self, host: usize) -> Command {
        let own = |name| Some(PathBuf::from(self.path(host, name))).filter(|file| file.exists());
        let mut command = Command::new("env");
        command.args(own("clock").iter().flat_map(|clock| faketime::variables(clock)));
        command.arg(own("stint").unwrap_or_else(under_test));
        command
    }

    /// Builds a `create` or `join` command that keeps the host's files in the test's directory.
    pub(super) fn setup_command(&self, host: usize, args: &[&str]) -> Command {
        let mut command = self.command(host);
        let file = if args[0] == "worker" { "worker.toml" } else { "stint.toml" };
        command.args(args).args(["--data-dir", &self.path(host, "data")]);
        if !args.contains(&"--config") {
            command.args(["--config", &self.path(host, file)]);
        }
        if args[0] == "cluster" && self.namespaces.is_none() && !args.contains(&"--advertise") {
            command.args(["--advertise", &self.ip(host), "--allow-loopback"]);
        }
        command
    }

    pub(crate) fn set_up(&self, host: usize, args: &[&str]) -> CommandOutput {
        finish(self.setup_command(host, args))
    }

    /// Creates the cluster on host 0, and keeps a copy of its first authority for the administrator.
    pub(super) fn create(&self, flags: &[&str]) -> Invitations {
        let printed = self.set_up(0, &[&["cluster", "create"], flags].concat()).succeeds().out;
        fs::copy(self.path(0, "data/ca.pem"), self.path(0, "first-ca.pem")).expect("no ca.pem");
        let after = |command: &str| -> Vec<String> {
            let found = printed.lines().filter_map(|line| line.trim().strip_prefix(command));
            found.map(|word| word.trim_matches('\'').to_owned()).collect()
        };
        Invitations {
            replicas: after("stint cluster join "),
            worker: after("stint worker join ").concat(),
        }
    }

    /// Sets up and starts the first `replicas` hosts, all with these flags.
    pub(super) fn start_cluster(&mut self, replicas: usize, flags: &[&str]) -> Invitations {
        let invitations = self.create(flags);
        self.serve(0);
        for (host, invitation) in (1..replicas).zip(&invitations.replicas) {
            self.set_up(host, &[&["cluster", "join", invitation], flags].concat()).succeeds();
            self.serve(host);
        }
        self.wait_for_voters(replicas);
        invitations
    }

    pub(super) fn join_worker(&mut self, host: usize, invitation: &str) {
        self.set_up(host, &["worker", "join", invitation, "--set", "worker.labels.remote=yes"])
            .succeeds();
        self.serve(host);
    }

    /// Starts the host's replica or worker.
    pub(crate) fn serve(&mut self, host: usize) {
        let mut command = self.command(host);
        let worker = self.path(host, "worker.toml");
        if fs::exists(&worker).expect("I/O error") {
            command.args(["worker", "run", "--config", &worker]);
        } else {
            command.args(["serve", "--config", &self.path(host, "stint.toml")]);
        }
        let log = File::options().create(true).append(true).open(self.path(host, "log"));
        command.arg("--stop-on-stdin-eof").stdin(Stdio::piped()).stderr(log.expect("I/O error"));
        self.services.insert(host, command.spawn().expect("spawn failed"));
    }

    pub(crate) fn kill(&mut self, host: usize) {
        let mut child = self.services.remove(&host).expect("the service is not running");
        child.kill().expect("kill failed");
        child.wait().expect("wait failed");
    }

    /// Returns the process of the host's service, from `serve` until `kill`.
    pub(crate) fn service(&mut self, host: usize) -> Option<&mut Child> {
        self.services.get_mut(&host)
    }

    /// Makes the host's stopped replica the only member of its cluster.
    pub(crate) fn repair(&self, host: usize) {
        let repair = |option: &str| {
            let mut command = self.command(host);
            command.args(["repair", "--config", &self.path(host, "stint.toml"), option]);
            finish(command).succeeds().out
        };
        let summary = repair("--look");
        let (_, rest) = summary.split_once("its last entry is ").expect("no last entry");
        let (index, _) = rest.split_once(' ').expect("no index");
        repair(&format!("--confirm={index}"));
    }

    pub(super) fn restart(&mut self, host: usize) {
        self.kill(host);
        self.serve(host);
    }

    pub(super) fn wait_for_exit(&mut self, host: usize) {
        let child = self.services.get_mut(&host).expect("the service is not running");
        wait_for("the service to exit", || child.try_wait().expect("wait failed").ok_or(host));
        self.services.remove(&host);
    }

    /// Waits until the host's replica has caught up with a leader.
    pub(super) fn wait_until_ready(&self, host: usize) {
        let (address, ca) = (format!("{}:7400", self.ip(host)), self.path(0, "first-ca.pem"));
        wait_for("the replica to be ready", || {
            let mut command = self.command(0);
            command.args(["--address", &address, "--ca", &ca, "--timeout", "1s"]);
            command.args(["--token-file", &self.path(0, "admin.token"), "job", "list"]);
            let run = finish(command);
            if run.code == Some(0) { Ok(()) } else { Err(run) }
        });
    }

    /// Waits until the hosts' replicas have the same authorities, and no others.
    pub(super) fn wait_for_rotation(&self, hosts: &[usize]) {
        wait_for("the rotation to finish", || {
            let read =
                |host: &usize| serde_json::from_str(&self.read(*host, "data/authority.json"));
            let all: Vec<Value> =
                hosts.iter().map(|host| read(host).expect("invalid JSON")).collect();
            let is_done = all.iter().all(|one| *one == all[0] && one["generations"][1].is_null());
            is_done.then_some(()).ok_or("several authorities")
        });
    }

    /// Runs a command on host 0 with the first token and the first authority.
    pub(super) fn admin(&self, args: &[&str]) -> CommandOutput {
        let replicas =
            (0..HOSTS).filter(|host| fs::exists(self.path(*host, "stint.toml")).is_ok_and(|is| is));
        let addresses: Vec<_> = replicas.map(|host| format!("{}:7400", self.ip(host))).collect();
        let mut command = self.command(0);
        command.args(["--address", &addresses.join(","), "--ca", &self.path(0, "first-ca.pem")]);
        command.args(["--token-file", &self.path(0, "admin.token"), "--timeout", "2m"]).args(args);
        finish(command)
    }

    pub(super) fn admin_json(&self, args: &[&str]) -> Result<Value, CommandOutput> {
        let run = self.admin(&[args, &["--output", "json"]].concat());
        serde_json::from_str(&run.out).map_err(|_| run)
    }

    pub(super) fn wait_for_voters(&self, count: usize) {
        wait_for("all replicas to vote", || {
            let status = self.admin_json(&["cluster", "status"]).map_err(|run| run.err)?;
            let members = status["members"].as_array().expect("no members");
            let voters = members.iter().filter(|member| member["isVoter"] == true).count();
            if voters == count && status["leaderID"] != "" {
                Ok(())
            } else {
                Err(status.to_string())
            }
        });
    }

    /// Leaves so much output that a new replica takes a moment to fetch it.
    pub(super) fn print_in_many_jobs(&self) {
        const JOBS: usize = 1_000;
        let script = "while echo hello; echo 0 >&0; read -r next; do :; done";
        self.apply(&format!(
            "[actions.hello]\nshell = '{script}'\nreuse = {JOBS}\nmax_running = 1\n"
        ));
        self.write(0, "batch", &"{\"action\": \"hello\"}\n".repeat(JOBS));
        let ids = self.admin(&["job", "submit", "--from", &self.path(0, "batch")]).succeeds().out;
        self.admin(&["job", "wait", ids.lines().last().expect("no job")]).succeeds();
    }

    /// Declares actions, and waits until a worker offers them.
    pub(super) fn apply(&self, actions: &str) {
        let file = self.path(0, "jobs.toml");
        fs::write(&file, actions).expect("I/O error");
        wait_for("the cluster to accept the file", || {
            let run = self.admin(&["apply", "--yes", &file]);
            if run.code == Some(0) { Ok(()) } else { Err(run) }
        });
    }

    /// Runs a job to its end, on a remote worker if one has joined, and returns its ID.
    pub(super) fn run_job(&self) -> String {
        let has_worker =
            (0..HOSTS).any(|host| fs::exists(self.path(host, "worker.toml")).is_ok_and(|is| is));
        let placement = if has_worker { "where = 'remote'" } else { "" };
        self.apply(&format!("[actions.hello]\nshell = 'echo hello'\n{placement}\n"));
        let job = self.admin_json(&["job", "submit", "hello", "--wait"]).expect("no job");
        assert_eq!(job["status"], "done", "{job}");
        job["id"].as_str().expect("no id").to_owned()
    }
}

impl Drop for Site {
    fn drop(&mut self) {
        for (host, mut child) in std::mem::take(&mut self.services) {
            child.kill().ok();
            child.wait().ok();
            if std::thread::panicking() {
                let log = fs::read_to_string(self.path(host, "log")).unwrap_or_default();
                let lines: Vec<_> = log.lines().collect();
                let end = lines[lines.len().saturating_sub(30)..].join("\n");
                crate::support::print(&format!("the log of host {host} ends with:\n{end}"));
            }
        }
    }
}

impl CommandOutput {
    #[track_caller]
    pub(super) fn succeeds(self) -> Self {
        assert_eq!(self.code, Some(0), "{self:?}");
        self
    }
}

pub(crate) fn finish(mut command: Command) -> CommandOutput {
    let output = command.output().expect("spawn failed");
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    CommandOutput {
        code: output.status.code(),
        out: text(&output.stdout),
        err: text(&output.stderr),
    }
}
