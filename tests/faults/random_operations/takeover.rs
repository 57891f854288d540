//! The loss of all voters of a cluster with `cluster.peers`, after which a standby takes over.

use super::operator::{Member, Operator, json};
use crate::support::text;

/// The host of the standby, which no list of peers has.
const STANDBY: usize = 6;

impl Operator {
    /// Adds a standby, loses the voters in the order of `hosts`, and rebuilds them from the standby. The first `returning`
    /// of them come back with their old data.
    pub(super) fn take_over(&mut self, hosts: &[usize], returning: usize) {
        self.add_standby(hosts);
        self.run(&["queue", "pause", "check"]);
        self.submit_job();
        let waiting = self.accepted.last().expect("no job").clone();
        self.until("the standby to have the last job", |operator| {
            operator.call_on(&[STANDBY], &["job", "get", &waiting])
        });
        for host in hosts.iter().chain(&[STANDBY]) {
            self.site.kill(*host);
        }
        self.members.clear();
        self.note("  the repair of the standby");
        self.site.repair(STANDBY);
        self.site.serve(STANDBY);
        self.members.insert(STANDBY, Member::default());
        self.check_held_work(&waiting);
        self.run(&["maintenance", "end", "restore"]);

        for host in &hosts[..returning] {
            self.site.serve(*host);
            self.site.wait_for_log(*host, "has taken over");
        }
        self.members.clear();
        for host in hosts {
            self.site.wipe(*host);
        }
        self.start_peers(hosts);
        self.wait_for_exit(STANDBY, "the standby to leave once all peers vote");
        for host in hosts {
            self.site.list_peers(*host, hosts);
        }
    }

    fn add_standby(&mut self, hosts: &[usize]) {
        self.site.prepare_peer(STANDBY, hosts);
        self.copy((hosts[0], "cluster.secret"), (STANDBY, "cluster.secret"));
        let listed = format!("[cluster]\nstandbys = ['{}']\n", self.site.ip(STANDBY));
        for host in hosts.iter().chain(&[STANDBY]) {
            let config = self.site.read(*host, "stint.toml").replace("[cluster]\n", &listed);
            self.site.write(*host, "stint.toml", &config);
        }
        self.site.serve(STANDBY);
        self.until("the standby to join", |operator| {
            let status = operator.status(STANDBY)?;
            let mut members = status["members"].as_array().into_iter().flatten();
            members.any(|it| it["isStandby"] == true).then_some(()).ok_or(status.to_string())
        });
    }

    /// Checks that the standby runs a new job, and that each earlier one is done or listed as held.
    fn check_held_work(&mut self, waiting: &str) {
        let earlier = self.accepted.clone();
        self.run(&["queue", "resume", "check"]);
        self.submit_job();
        let new = self.accepted.last().expect("no job").clone();
        self.run(&["job", "wait", &new]);

        let mut held = 0;
        for id in earlier {
            let job = json(&self.run(&["job", "get", &id, "--output=json"]));
            let is_held = job["waitDetail"]["maintenance"]["reason"] == "repair";
            assert!(is_held || (job["status"] == "done" && id != waiting), "not held: {job}");
            held += u64::from(is_held);
        }
        let listed = json(&self.run(&["maintenance", "list", "--output=json"]));
        let entry = &listed["maintenance"][0];
        // The hold also has the ticks in the lost time.
        assert!(entry["held"].as_u64() >= Some(held), "{held} jobs are held, but: {listed}");
        assert_eq!(text(&entry["reason"]), "repair");
    }
}
