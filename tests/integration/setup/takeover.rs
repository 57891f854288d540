//! The manual's page about a standby, and the mistakes next to its steps.

#![cfg(all_tests)]

use std::fs;
use std::process::Command;

use rustix::process::{Pid, Signal, kill_process};

use super::site::{Site, finish};
use crate::integration::notifications::servers::Receiver;
use crate::integration::upgrade::last_release;
use crate::support::program::{CommandOutput, under_test};
use crate::support::{read_repository_file, text, wait_for};

const STANDBY: usize = 3;
const WORKER: usize = 4;

#[test]
fn the_page_leads_through_takeover_and_failback() {
    let mut site = Site::with_standby(&[0, 1, 2]);
    let page = read_repository_file("docs/operations/standby.md");
    let check = blocks(&page, "toml").find(|it| it.starts_with("[checks")).expect("no check");
    site.apply(&format!("[actions.pay]\nshell = 'true'\n{check}"));
    site.admin(&["queue", "pause", "pay"]).succeeds();
    let jobs = [(); 3].map(|()| site.submit("pay"));
    site.wait_until_ready(STANDBY);

    for section in page.split("\n## ") {
        if section.starts_with("Takeover") {
            (0..STANDBY).for_each(|host| site.kill(host));
        } else if section.starts_with("Failback") {
            for host in 0..STANDBY {
                site.serve(host);
                site.wait_for_log(host, "has taken over");
            }
        }
        let mut lines = blocks(section, "console").flat_map(str::lines).peekable();
        while let Some((prompt, command)) = lines.next().and_then(|line| line.split_once("$ ")) {
            let shown: Vec<_> =
                std::iter::from_fn(|| lines.next_if(|it| !it.contains("$ "))).collect();
            for host in if prompt == "far" { STANDBY..STANDBY + 1 } else { 0..STANDBY } {
                match command.strip_prefix("systemctl enable --now ") {
                    Some(timer) => site.fire_timer(host, section, timer),
                    None => site.follow(host, command, &shown),
                }
            }
        }
    }

    site.wait_for_voters(3);
    site.admin(&["queue", "resume", "pay"]).succeeds();
    for job in jobs {
        site.admin(&["job", "wait", &job]).succeeds();
    }
    // The worker of a removed replica is listed until its lease has expired.
    wait_for("the standby's worker to leave", || {
        let workers = site.admin_json(&["worker", "list"]).expect("no workers");
        (workers["workers"].as_array().map(Vec::len) == Some(3)).ok_or(workers)
    });
}

#[test]
fn a_repair_beside_a_working_cluster_is_refused() {
    let mut site = Site::on_loopback();
    site.start_cluster(3, &[]);
    site.kill(2);

    let refused = site.shell(2, "stint repair --config /etc/stint/stint.toml").assert_code(1);

    assert!(refused.err.contains("a majority of the voters answers"), "{refused:?}");
}

#[test]
fn two_working_clusters_both_raise_an_alert() {
    let mut site = Site::with_standby(&[0]);
    site.kill(0);
    site.kill(STANDBY);
    site.repair(STANDBY);
    site.serve(STANDBY);
    site.wait_until_ready(STANDBY);
    site.kill(STANDBY);
    site.serve(0);
    let job = site.run_job();

    site.serve(STANDBY);

    for host in [0, STANDBY] {
        wait_for("the alert", || {
            let status = site.shell(host, "stint status");
            status.out.contains("jobs run twice").then_some(()).ok_or(status)
        });
    }
    site.wipe(STANDBY);
    site.serve(STANDBY);
    site.wait_until_ready(STANDBY);
    site.shell(STANDBY, &format!("stint job get {job}")).succeeds();
}

#[test]
fn an_empty_site_waits_for_its_standby() {
    let mut site = Site::with_standby(&[0]);
    site.admin(&["backup", &site.path(0, "backups/nightly.backup")]).succeeds();
    site.kill(STANDBY);

    site.wipe(0);
    site.serve(0);

    site.wait_for_log(0, "this standby may have newer data than any backup");
}

#[test]
fn one_file_neither_removes_nor_promotes_a_standby() {
    let site = Site::with_standby(&[0]);

    for (peers, difference) in
        [(&[0][..], "is still a member"), (&[0, STANDBY], "has another role")]
    {
        site.list_peers(0, peers);
        site.wait_for_status(&format!("{difference}: one host cannot change a standby"));
    }
    site.list_peers(STANDBY, &[0, STANDBY]);

    site.wait_for_voters(2);
}

#[test]
#[ignore = "needs the released programs that STINT_RELEASED names"]
fn an_upgrade_with_an_outdated_file_promotes_no_standby() {
    let mut site = Site::on_loopback();
    for host in [0, STANDBY] {
        site.prepare_with_standby(host, &[0]);
        std::os::unix::fs::symlink(last_release(), site.path(host, "stint")).expect("I/O error");
        site.serve(host);
    }
    site.wait_for_peers(1);
    site.wait_until_ready(STANDBY);
    fs::remove_file(site.path(0, "stint")).expect("I/O error");

    for (peers, difference) in
        [(&[0][..], "is still a member"), (&[0, STANDBY], "has another role")]
    {
        site.kill(0);
        site.list_peers(0, peers);
        site.serve(0);
        site.wait_for_status(&format!("{difference}: one host cannot change a standby"));
    }
    site.list_peers(STANDBY, &[0, STANDBY]);

    site.wait_for_voters(2);
}

#[test]
fn a_standby_alerts_the_notifiers_that_select_it() {
    let mut site = Site::with_standby(&[0]);
    let [own, other] = [(); 2].map(|()| Receiver::start(0));
    site.apply(&format!(
        "notifiers.own = {{ webhook.url = '{}', where = 'os == linux && (peer0 || peer{STANDBY})' }}\n\
         notifiers.other = {{ webhook.url = '{}', where = 'peer0' }}\n\
         cluster = {{ notify = ['other', 'own'], grace = '1s' }}\n",
        own.url, other.url
    ));
    site.wait_until_ready(STANDBY);

    site.kill(0);

    let has_alert = |it: &Receiver| it.titles().concat().contains("no working majority");
    wait_for("the alert", || has_alert(&own).ok_or("no alert"));
    site.wait_for_log(STANDBY, "sent a cluster alert directly");
    assert!(!has_alert(&other));
}

#[test]
fn a_run_on_a_surviving_worker_ends_once() {
    let mut site = Site::with_standby(&[0]);
    let [lost, in_outage, later] = site.start_remote_runs();

    site.kill(STANDBY);
    open_gate(&site, &lost);
    site.admin(&["job", "wait", &lost]).succeeds();
    site.kill(0);
    open_gate(&site, &in_outage);
    site.repair(STANDBY);
    site.serve(STANDBY);

    site.admin(&["job", "wait", &in_outage]).succeeds();
    open_gate(&site, &later);
    site.admin(&["job", "wait", &later]).succeeds();
    wait_for("the job whose result was lost to be held", || {
        let job = site.admin_json(&["job", "get", &lost]).expect("no job");
        (job["waitDetail"]["maintenance"]["reason"] == "repair").then_some(()).ok_or(job)
    });
    for job in [lost, in_outage, later] {
        assert_eq!(site.read(STANDBY, &job), "start\n");
    }
}

#[test]
fn dismissed_work_stays_so_when_its_worker_returns() {
    let mut site = Site::with_standby(&[0]);
    let [lost, surviving] = site.start_remote_runs();
    site.kill(STANDBY);
    open_gate(&site, &lost);
    site.admin(&["job", "wait", &lost]).succeeds();
    site.kill(0);
    site.repair(STANDBY);
    let worker = Pid::from_child(site.service(WORKER).expect("no worker"));
    kill_process(worker, Signal::STOP).expect("kill failed");
    site.serve(STANDBY);
    site.wait_until_ready(STANDBY);

    site.admin(&["maintenance", "end", "restore", "--dismiss"]).succeeds();
    kill_process(worker, Signal::CONT).expect("kill failed");

    open_gate(&site, &surviving);
    for (job, status) in [(lost, "cancel"), (surviving, "done")] {
        let ended = site.admin_json(&["job", "wait", &job]).expect("no job");
        assert_eq!((text(&ended["status"]), &*site.read(STANDBY, &job)), (status, "start\n"));
    }
}

fn open_gate(site: &Site, job: &str) {
    site.write(STANDBY, &format!("{job}.gate"), "");
}

/// Returns the contents of the code blocks in this language.
fn blocks<'a>(markdown: &'a str, language: &'a str) -> impl Iterator<Item = &'a str> {
    markdown.split("```").filter_map(move |it| it.strip_prefix(language)?.strip_prefix('\n'))
}

impl Site {
    fn with_standby(voters: &[usize]) -> Self {
        let mut site = Self::on_loopback();
        for host in voters.iter().copied().chain([STANDBY]) {
            site.prepare_with_standby(host, voters);
            site.serve(host);
        }
        site.wait_for_peers(voters.len());
        site.wait_for_status("would be complete");
        site.wait_until_ready(STANDBY);
        site
    }

    fn submit(&self, action: &str) -> String {
        text(&self.admin_json(&["job", "submit", action]).expect("no job")["id"]).to_owned()
    }

    fn prepare_with_standby(&self, host: usize, voters: &[usize]) {
        self.prepare_peer(host, voters);
        let listed = format!("standbys = ['{}']\nsecret_file", self.ip(STANDBY));
        self.edit_config(host, "secret_file", &listed);
    }

    /// Starts runs with a `disconnect_timeout` on a new remote worker. Each lasts until its gate is opened.
    fn start_remote_runs<const N: usize>(&mut self) -> [String; N] {
        let invited = self.admin(&["worker", "invite"]).succeeds().out;
        let invitation = invited.split(['\'', ' ', '\n']).find(|it| it.starts_with("stint_"));
        self.join_worker(WORKER, invitation.expect("no invitation"));
        let dir = self.path(STANDBY, "");
        let script = format!(
            "echo start >> {dir}$STINT_JOB_ID; until test -e {dir}$STINT_JOB_ID.gate; do sleep 0.1; done; echo end"
        );
        self.apply(&format!(
            "[actions.dump]\nwhere = 'remote'\ndisconnect_timeout = '1h'\nshell = '{script}'\n"
        ));
        let jobs = [(); N].map(|()| self.submit("dump"));
        for job in &jobs {
            wait_for("the run to start", || fs::metadata(self.path(STANDBY, job)));
        }
        self.wait_until_ready(STANDBY);
        jobs
    }

    /// Runs the service of a timer that the page defines, and checks that its check has received a success.
    fn fire_timer(&self, host: usize, section: &str, timer: &str) {
        let unit = |name: &str| {
            let heading = format!("# /etc/systemd/system/{name}\n");
            blocks(section, "ini").find(|it| it.starts_with(&heading)).expect("no such unit")
        };
        assert!(unit(timer).contains("\nOnCalendar="));
        let mut service = unit(&timer.replace(".timer", ".service")).lines();
        let command = service.find_map(|line| line.strip_prefix("ExecStart=")).expect("no command");
        self.shell(host, command).succeeds();
        let listed = self.admin_json(&["check"]).expect("no checks");
        assert_eq!(listed["checks"][0]["status"], "ok", "{listed}");
    }

    /// Runs a command of the page until it succeeds with the lines that the page shows. Stands in for systemd.
    fn follow(&mut self, host: usize, command: &str, shown: &[&str]) {
        match command {
            "systemctl stop stint" => return self.kill(host),
            "systemctl start stint" => return self.serve(host),
            _ => {}
        }
        let words = |line: &str| -> Vec<String> {
            let is_fixed =
                |word: &&str| !word.contains(|c: char| c.is_ascii_digit()) || *word == "3";
            line.split([' ', ',']).filter(is_fixed).map(str::to_owned).collect()
        };
        wait_for(command, || {
            if self.service(host).is_some_and(|it| it.try_wait().is_ok_and(|it| it.is_some())) {
                self.serve(host);
            }
            let run = self.shell(host, command);
            let is_printed =
                |line: &&str| run.out.lines().any(|it| words(it).starts_with(&words(line)));
            if run.code == Some(0) && shown.iter().all(is_printed) { Ok(()) } else { Err(run) }
        });
    }

    /// Runs a command line with a host's own paths, logged in to its replica. Answers the question of a repair.
    fn shell(&self, host: usize, line: &str) -> CommandOutput {
        let paths = [
            ("/etc/stint/", self.path(host, "")),
            ("/var/lib/stint", self.path(host, "data")),
            ("/var/backups/stint", self.path(host, "backups")),
        ];
        let line =
            line.replace("runuser -u stint -- ", "").replace("-- stint ", "-- \"$PROGRAM\" ");
        let line = paths.iter().fold(line, |line, (from, to)| line.replace(from, to));
        let script = format!(
            r#"stint() {{
                if [ "$1" != repair ]; then "$PROGRAM" --address {}:7400 --ca {} --token-file {} "$@"; return; fi
                "$PROGRAM" repair --look --config {} 2> /dev/null | sed -n 's/.*last entry is \([0-9]*\).*/\1/p' | "$PROGRAM" "$@"
            }}
            {line}"#,
            self.ip(host),
            self.path(0, "first-ca.pem"),
            self.path(0, "admin.token"),
            self.path(host, "stint.toml"),
        );
        let mut command = Command::new("sh");
        command.args(["-c", &script]).env("PROGRAM", under_test());
        command.env("XDG_CONFIG_HOME", self.path(host, "user"));
        finish(command)
    }
}
