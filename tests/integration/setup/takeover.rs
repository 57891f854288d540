//! The manual's page about a standby, and the mistakes next to its steps.

#![cfg(all_tests)]

use std::fs;
use std::process::Command;

use super::site::{Site, finish};
use crate::support::program::{CommandOutput, under_test};
use crate::support::{read_repository_file, text, wait_for};

const STANDBY: usize = 3;
const WORKER: usize = 4;

#[test]
fn the_page_leads_through_takeover_and_failback() {
    let mut site = Site::with_standby(&[0, 1, 2]);
    site.apply("[actions.pay]\nshell = 'true'\n");
    site.admin(&["queue", "pause", "pay"]).succeeds();
    let jobs = [(); 3].map(|()| site.submit("pay"));
    site.wait_until_ready(STANDBY);

    let page = read_repository_file("docs/operations/standby.md");
    for section in page.split("\n## ") {
        if section.starts_with("Takeover") {
            (0..STANDBY).for_each(|host| site.kill(host));
        } else if section.starts_with("Failback") {
            for host in 0..STANDBY {
                site.serve(host);
                site.wait_for_log(host, "has taken over");
            }
        }
        let blocks = section.split("```console\n").skip(1).filter_map(|it| it.split("```").next());
        let mut lines = blocks.flat_map(str::lines).peekable();
        while let Some((prompt, command)) = lines.next().and_then(|line| line.split_once("$ ")) {
            let shown: Vec<_> =
                std::iter::from_fn(|| lines.next_if(|it| !it.contains("$ "))).collect();
            for host in if prompt == "far" { STANDBY..STANDBY + 1 } else { 0..STANDBY } {
                site.follow(host, command, &shown);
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
fn a_run_on_a_surviving_worker_ends_once() {
    let mut site = Site::with_standby(&[0]);
    let invited = site.admin(&["worker", "invite"]).succeeds().out;
    let invitation = invited.split(['\'', ' ', '\n']).find(|it| it.starts_with("stint_"));
    site.join_worker(WORKER, invitation.expect("no invitation"));
    let dir = site.path(STANDBY, "");
    let script = format!(
        "echo start >> {dir}$STINT_JOB_ID; until test -e {dir}$STINT_JOB_ID.gate; do sleep 0.1; done; echo end"
    );
    site.apply(&format!(
        "[actions.dump]\nwhere = 'remote'\ndisconnect_timeout = '1h'\nshell = '{script}'\n"
    ));
    let [lost, in_outage, later] = [(); 3].map(|()| site.submit("dump"));
    for job in [&lost, &in_outage, &later] {
        wait_for("the run to start", || fs::metadata(site.path(STANDBY, job)));
    }
    site.wait_until_ready(STANDBY);
    let open_gate = |site: &Site, job| site.write(STANDBY, &format!("{job}.gate"), "");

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

impl Site {
    fn with_standby(voters: &[usize]) -> Self {
        let mut site = Self::on_loopback();
        let listed = format!("standbys = ['{}']\nsecret_file", site.ip(STANDBY));
        for host in voters.iter().copied().chain([STANDBY]) {
            site.prepare_peer(host, voters);
            site.edit_config(host, "secret_file", &listed);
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
        let line = line.replace("runuser -u stint -- ", "");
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
