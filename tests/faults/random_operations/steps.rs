//! Performs each operation as the manual describes it.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::Path;
use std::process::Command;

use rustix::process::Signal;

use super::operator::{DESK, Member, Operator, json, output};
use super::plan::{DAY, FOUNDER, Operation, Step};
use crate::integration::setup::site::finish;
use crate::support::faketime;
use crate::support::program::{signal, under_test};

/// An action whose jobs succeed only on a replica that can decrypt the stored secret.
const ACTIONS: &str =
    "[actions.check]\nshell = 'test $DB = made-up'\nenvironment.DB = '{secret:db}'\n";

impl Operator {
    /// Creates a cluster of one replica, with a secret, an action and two schedules.
    pub(super) fn create_cluster(&mut self, has_retention: bool) {
        self.prepare_host(DESK);
        self.create(FOUNDER, &[]);
        self.declare_work(has_retention);
        self.rotate_secret_key();
    }

    pub(super) fn declare_work(&mut self, has_retention: bool) {
        let secret = self.write("secret", "made-up");
        self.run(&["secret", "set", "db", "--file", &secret]);
        self.apply(ACTIONS);
        self.run(&["cron", "set", "noop", "@hourly", "--name=hourly", "--yes"]);
        self.run(&["cron", "set", "noop", "* * * * * *", "--yes"]);
        if has_retention {
            let limits = ["--job-history-compaction", "true", "--job-history-max-age", "168h"];
            self.run(&[&["settings", "set"], &limits[..]].concat());
        }
    }

    pub(super) fn perform(&mut self, step: Step) {
        self.note(&format!("{:?} via host {}", step.operation, step.via));
        self.via = step.via;
        match step.operation {
            Operation::Join(host) => self.join(host),
            Operation::Remove(host) => self.remove(host),
            Operation::StartRemoved(host) => {
                self.site.serve(host);
                self.expect_removed_to_exit(host);
            }
            Operation::MakeLeader(host) => {
                let id = self.members[&host].id.clone();
                self.run(&["cluster", "transfer-leader", &id]);
            }
            Operation::Kill(host) => self.site.kill(host),
            Operation::Stop(host) => self.stop(host),
            Operation::Start(host) => self.site.serve(host),
            Operation::Upgrade(host) => self.upgrade(host),
            Operation::Readdress(host) => self.readdress(host),
            Operation::ReaddressAll => self.readdress_all(),
            Operation::RotateAuthority { waits } => self.rotate_authority(waits),
            Operation::RotateSecretKey => self.rotate_secret_key(),
            Operation::Backup => self.back_up(),
            Operation::Restore { host, keeps_authority } => self.restore(host, keeps_authority),
            Operation::CopyDisk(host) => self.copy_disk(host),
            Operation::RollBack(host) => self.roll_back(host),
            Operation::Skew { host, seconds } => self.skew(host, seconds),
            Operation::Jump { seconds } => self.jump_clocks(seconds),
            Operation::CheckTime => self.check_time(),
            Operation::SwitchOff { days } => self.switch_off(days),
        }
    }

    /// Returns whether the members that run with the right time are a majority.
    pub(super) fn has_majority(&mut self) -> bool {
        let sound = self.running().into_iter().filter(|host| self.members[host].skew == 0).count();
        2 * sound > self.members.len()
    }

    /// Submits a job, if the cluster can accept it.
    pub(super) fn submit_job(&mut self) {
        if self.has_majority() {
            let key = self.journal.len().to_string();
            let id = self.run(&["job", "submit", "check", "--idempotency-key", &key]);
            self.accepted.push(id.trim().to_owned());
        }
    }

    fn create(&mut self, host: usize, flags: &[&str]) {
        self.prepare_host(host);
        let created = self.site.set_up(host, &[&["cluster", "create"], flags].concat());
        created.assert_code(0);
        self.copy((host, "admin.token"), (DESK, "admin.token"));
        if !flags.contains(&"--authority") {
            self.copy((host, "data/ca.pem"), (DESK, "ca.pem"));
        }
        self.start_member(host);
    }

    pub(super) fn join(&mut self, host: usize) {
        self.prepare_host(host);
        let mut invitation = self.run(&["cluster", "invite"]);
        self.until("the replica to join", |operator| {
            let joined = operator.site.set_up(host, &["cluster", "join", invitation.trim()]);
            if joined.err.contains("cannot resume the join") {
                operator.discard_join(host, &joined.err);
                invitation = operator.run(&["cluster", "invite"]);
            }
            output(joined)
        });
        self.start_member(host);
        self.wait_until_serving(host);
    }

    fn start_member(&mut self, host: usize) {
        let id = self.site.replica_id(host);
        self.note(&format!("  host {host} is replica {id}"));
        self.members.insert(host, Member { id, ..Member::default() });
        let config = self.site.read(host, "stint.toml") + &self.config;
        fs::write(self.site.path(host, "stint.toml"), config).expect("I/O error");
        self.site.serve(host);
    }

    pub(super) fn remove(&mut self, host: usize) {
        let member = self.members.remove(&host).expect("not a member");
        // The command may go to the replica that it removes.
        let mut hosts: Vec<_> = self.members.keys().copied().chain([host]).collect();
        hosts.sort_by_key(|host| *host != self.via);
        self.until("the removal", |operator| {
            operator.call_on(&hosts, &["cluster", "remove", &member.id])
        });
        if self.site.service(host).is_some() {
            self.expect_removed_to_exit(host);
        }
    }

    fn expect_removed_to_exit(&mut self, host: usize) {
        // A clock that is wrong by more than the certificates' lifetime would cut the replica off.
        self.set_clock(host, 0);
        self.wait_for_exit(host, "the removed replica to exit");
    }

    fn stop(&mut self, host: usize) {
        signal(self.pid(host), Signal::TERM);
        let member = self.members.remove(&host).expect("not a member");
        self.wait_for_exit(host, "the replica to stop");
        self.members.insert(host, member);
    }

    pub(super) fn wait_for_exit(&mut self, host: usize, what: &str) {
        self.until(what, |operator| {
            operator.has_exited(host).then_some(()).ok_or(format!("host {host} is running"))
        });
        self.site.kill(host);
    }

    fn upgrade(&mut self, host: usize) {
        if self.members.contains_key(&host) {
            self.wait_until_serving(host);
        }
        self.released.remove(&host);
        self.install(host);
        let pid = self.pid(host).to_string();
        let mut command = self.site.command(host);
        command.args(["upgrade", "--pid", &pid]);
        finish(command).assert_code(0);
    }

    fn rotate_authority(&mut self, waits: bool) {
        // A client's authority is accepted for only a few rotations.
        let authority = self.run(&["cluster", "authority"]);
        self.write("ca.pem", &authority);
        let flags: &[&str] = if waits { &["--wait"] } else { &[] };
        self.run(&[&["cluster", "rotate-authority"], flags].concat());
    }

    fn rotate_secret_key(&mut self) {
        let key = self.run(&["secret", "rotate-key"]);
        self.write("recovery.key", &key);
    }

    fn back_up(&mut self) {
        let dir = self.site.path(DESK, "backups");
        let copy = format!("cp \"$STINT_BACKUP\" {}", self.site.path(DESK, "backup"));
        self.run(&["backup", "--directory", &dir, "--keep=1", "--copy", &copy]);
        self.copy((DESK, "ca.pem"), (DESK, "backup-ca.pem"));
        self.copy((DESK, "recovery.key"), (DESK, "backup.key"));
        self.backed_up.clone_from(&self.accepted);
    }

    fn restore(&mut self, host: usize, keeps_authority: bool) {
        let running = self.running();
        for old in &running {
            self.site.kill(*old);
        }
        let source = running.into_iter().find(|old| self.members[old].skew == 0);
        let authority = self.site.path(source.expect("no member ran"), "data/authority.json");
        self.members.clear();
        self.released.clear();
        let (backup, key) = (self.site.path(DESK, "backup"), self.site.path(DESK, "backup.key"));
        let mut flags = vec!["--from-backup", &backup, "--recovery-key-file", &key];
        if keeps_authority {
            flags.extend(["--authority", &authority]);
        }
        self.create(host, &flags);
        // A backup from a released version has no authority.
        let summary = json(&self.run(&["backup", "--check", &backup, "--output=json"]));
        if !keeps_authority && summary["hasAuthority"] == true {
            self.copy((DESK, "backup-ca.pem"), (DESK, "ca.pem"));
        }
        self.copy((DESK, "backup.key"), (DESK, "recovery.key"));
        self.accepted.clone_from(&self.backed_up);
    }

    fn copy_disk(&self, host: usize) {
        let (data, copy) = (self.site.path(host, "data"), self.site.path(host, "copy"));
        let mut command = Command::new("cp");
        command.args(["-a", &data, &copy]);
        finish(command).assert_code(0);
    }

    fn roll_back(&mut self, host: usize) {
        let (data, copy) = (self.site.path(host, "data"), self.site.path(host, "copy"));
        fs::remove_dir_all(&data).expect("I/O error");
        fs::rename(copy, data).expect("I/O error");
        self.site.serve(host);
        self.wait_until_serving(host);
    }

    pub(super) fn skew(&mut self, host: usize, seconds: i64) {
        self.members.get_mut(&host).expect("not a member").skew = seconds;
        self.set_clocks();
    }

    fn jump_clocks(&mut self, seconds: i64) {
        if seconds == 0 {
            self.jump = 0;
            return self.set_clocks();
        }
        // Retention ignores a jump only from level 7, and a recent join of an older release delays that level.
        let is_newest = self.until("the newest feature level", |operator| {
            let status = json(&operator.call(&["cluster", "status", "--output=json"])?);
            let is_newest = status["featureLevel"] == status["newestFeatureLevel"];
            let may_rise = operator.running().len() == operator.members.len();
            (is_newest || !may_rise).then_some(is_newest).ok_or(status.to_string())
        });
        if !is_newest {
            return self.note("  left out, because a member that is down holds the level back");
        }
        self.jump = seconds;
        self.set_clocks();
        self.until("log time to follow the clocks", |operator| {
            let ahead = operator.log_time_ahead()?;
            (ahead > -seconds / 2).then_some(()).ok_or(format!("it is {ahead} s ahead"))
        });
    }

    fn switch_off(&mut self, days: i64) {
        let hosts = self.running();
        for host in &hosts {
            self.site.kill(*host);
        }
        self.passed += days * DAY;
        self.set_clocks();
        for host in &hosts {
            self.site.serve(*host);
        }
        for host in hosts {
            self.wait_until_serving(host);
        }
    }

    pub(super) fn set_clocks(&self) {
        self.set_clock(DESK, 0);
        for (host, member) in &self.members {
            self.set_clock(*host, member.skew);
        }
    }

    fn set_clock(&self, host: usize, skew: i64) {
        faketime::set(Path::new(&self.site.path(host, "clock")), self.passed + self.jump + skew);
    }

    /// Gives a host its program and its clock.
    pub(super) fn prepare_host(&self, host: usize) {
        fs::create_dir_all(self.site.path(host, "")).expect("I/O error");
        self.set_clock(host, 0);
        self.install(host);
    }

    fn install(&self, host: usize) {
        let program = self.released.get(&host).cloned().unwrap_or_else(under_test);
        let new = self.site.path(host, "installing");
        symlink(program.canonicalize().expect("no program"), &new).expect("I/O error");
        fs::rename(new, self.site.path(host, "stint")).expect("I/O error");
    }

    /// Copies a file from one host to another.
    pub(super) fn copy(&self, from: (usize, &str), to: (usize, &str)) {
        fs::copy(self.site.path(from.0, from.1), self.site.path(to.0, to.1)).expect("I/O error");
    }
}
