//! The state that a cluster must reach after any sequence.

use std::collections::{BTreeMap, BTreeSet};
use std::process::Command;

use jiff::Timestamp;
use jiff::civil::DateTime;
use serde_json::Value;

use super::operator::{Attempt, Operator, json, output};
use crate::integration::setup::site::finish;
use crate::support::{number, text};

/// The longest validity of a server's certificate that Apple's clients accept.
const CERTIFICATE_DAYS_MAX: i64 = 825;

/// The largest difference between log time and the clocks. It allows for a slow command, and is far below any jump.
const LOG_TIME_ERROR_SECONDS_MAX: i64 = 60;

impl Operator {
    pub(super) fn check_everything(&mut self) {
        self.note("the final checks");
        let hosts: Vec<_> = self.members.keys().copied().collect();
        self.until("the work that a restore holds to be released", |operator| {
            if operator.status(operator.via)?["clusterWarnings"].to_string().contains("end restore")
            {
                operator.call(&["maintenance", "end", "restore"])?;
            }
            Ok(())
        });
        self.until("every member to report a healthy cluster", |operator| {
            hosts.iter().try_for_each(|host| operator.check_health(*host))
        });
        self.check_time();
        let before = self.until("the schedule", |operator| operator.ticks_fired());
        self.until("the schedule to fire", |operator| {
            let fired = operator.ticks_fired()?;
            (fired > before).then_some(()).ok_or(format!("it stays at {fired} ticks"))
        });
        self.until("the hourly schedule to be due within an hour", |operator| {
            let get = ["cron", "get", "noop", "--name=hourly", "--output=json"];
            let cron = json(&operator.call(&get)?);
            let is_due = (0..=3_600).contains(&operator.seconds_until(&cron["nextRun"]));
            is_due.then_some(()).ok_or(cron.to_string())
        });
        for host in hosts {
            self.until("every accepted job to be done", |operator| operator.check_jobs(host));
            self.check_certificate(host);
        }
    }

    /// Submits a flood of jobs, after which every member must have the record of the secret that was set before the sequence.
    pub(super) fn check_audit(&mut self) {
        let seconds = number("STINT_OPERATIONS_FLOOD_SECONDS", 1).to_string();
        self.run(&["bench", "submit", "--seconds", &seconds]);
        for host in self.running() {
            for start in (0..).step_by(1_000).map(|start: u32| start.to_string()) {
                let list = ["audit", "--limit=1000", "--output=json", "--start", &start];
                let page = json(&self.until("the audit log", |it| it.call_on(&[host], &list)));
                let records = page["records"].as_array().expect("no list of records");
                assert!(!records.is_empty(), "host {host} has lost the record");
                if records.iter().any(|it| it["operation"] == "SetSecret") {
                    break;
                }
            }
        }
    }

    pub(super) fn check_time(&mut self) {
        self.until("log time to match the clocks", |operator| {
            let ahead = operator.log_time_ahead()?;
            let is_right = ahead.abs() <= LOG_TIME_ERROR_SECONDS_MAX;
            is_right.then_some(()).ok_or(format!("it is {ahead} s ahead"))
        });
    }

    /// Waits until a member votes and serves reads.
    pub(super) fn wait_until_serving(&mut self, host: usize) {
        self.until(&format!("host {host} to serve"), |operator| {
            let status = operator.status(host)?;
            let id = operator.members[&host].id.clone();
            let is_well = operator.is_expected_health(text(&status["replica_health"][&id]));
            if !voters(&status).contains(id.as_str()) || !is_well {
                return Err(status.to_string());
            }
            operator.call_on(&[host], &["queue", "list"])
        });
        self.check_certificate(host);
    }

    /// Returns whether a member has no problem, other than a rotation that waits for a member that was taken down.
    fn is_expected_health(&mut self, health: &str) -> bool {
        let running = self.running();
        let mut down = self.members.iter().filter(|(host, _)| !running.contains(host));
        let awaited = health
            .strip_prefix("the rotation of the authority is waiting: replica ")
            .and_then(|rest| rest.strip_suffix(" does not answer; start or remove it"));
        health == "OK" || down.any(|(_, member)| awaited == Some(member.id.as_str()))
    }

    fn check_health(&self, host: usize) -> Attempt {
        let status = self.status(host)?;
        let ids: BTreeSet<_> = self.members.values().map(|member| member.id.as_str()).collect();
        let health = status["replica_health"].as_object().expect("no health");
        let is_healthy = voters(&status) == ids
            && health.len() == ids.len()
            && health.values().all(|health| health == "OK")
            && status["current_issues"].as_array().is_some_and(Vec::is_empty);
        let authority = json(&self.call_on(&[host], &["cluster", "authority", "--output=json"])?);
        if is_healthy && authority["isRotating"] == false {
            Ok(())
        } else {
            Err(status.to_string())
        }
    }

    fn ticks_fired(&self) -> Attempt<u64> {
        let cron = json(&self.call(&["cron", "get", "noop", "--output=json"])?);
        Ok(cron["fired"].as_u64().expect("no count"))
    }

    /// Panics if a member's jobs are not exactly the accepted ones, and fails while one is not done.
    fn check_jobs(&self, host: usize) -> Attempt {
        let list = ["job", "list", "--action=check", "--limit=1000", "--output=json"];
        let listed = json(&self.call_on(&[host], &list)?);
        let jobs = listed["jobs"].as_array().into_iter().flatten();
        let jobs: BTreeMap<_, _> = jobs.map(|job| (text(&job["id"]), job)).collect();
        let accepted: BTreeSet<_> = self.accepted.iter().map(String::as_str).collect();
        let found: BTreeSet<_> = jobs.keys().copied().collect();
        assert_eq!(found, accepted, "host {host} does not have the accepted jobs");
        jobs.values().find(|job| job["status"] != "done").map_or(Ok(()), |job| Err(job.to_string()))
    }

    fn check_certificate(&mut self, host: usize) {
        let script =
            "openssl s_client -connect $0 </dev/null 2>/dev/null | openssl x509 -noout -dates";
        let dates = self.until("a certificate", |operator| {
            let mut command = Command::new("sh");
            command.args(["-c", script, &operator.address(host)]);
            output(finish(command))
        });
        let date = |name| {
            let value = dates.lines().find_map(|line| line.strip_prefix(name)).expect("no date");
            DateTime::strptime("%b %e %H:%M:%S %Y GMT", value).expect("invalid date")
        };
        let days = date("notAfter=").duration_since(date("notBefore=")).as_hours() / 24;
        assert!(
            days < CERTIFICATE_DAYS_MAX,
            "host {host} has a certificate of {days} days:\n{dates}"
        );
    }

    /// Returns the seconds by which the time of a new log entry is ahead of the operator's clock.
    pub(super) fn log_time_ahead(&self) -> Attempt<i64> {
        let job = json(&self.call(&["job", "submit", "noop", "--output=json"])?);
        Ok(self.seconds_until(&job["lastUpdated"]))
    }

    fn seconds_until(&self, time: &Value) -> i64 {
        let time: Timestamp = text(time).parse().expect("invalid time");
        let now = Timestamp::now().as_second() + self.passed + self.jump;
        time.as_second() - now
    }
}

fn voters(status: &Value) -> BTreeSet<&str> {
    let members = status["members"].as_array().into_iter().flatten();
    members.filter(|member| member["isVoter"] == true).map(|member| text(&member["id"])).collect()
}
