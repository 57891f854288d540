//! A user who sets no option gets no repeated job, no dropped job and no false success.

use std::fs;

use serde_json::Value;

use crate::support::program::{CommandOutput, STINT};
use crate::support::{Cluster, Options, wait_for};

mod children;
mod files;
mod ledgers;
mod names;
mod operations;
mod periods;
mod requests;
mod retries;

/// One replica whose jobs append to a ledger.
struct Shop(Cluster);

impl Shop {
    /// Applies a jobs file, in which `DIR` is a directory for its jobs and `STINT` the program.
    fn open(jobs: &str) -> Self {
        let options = Options {
            worker: "declared_actions = true",
            lease_ttl: "5m",
            ..Options::one_replica()
        };
        let shop = Self(Cluster::start(&options));
        shop.0.wait_for_newest_level();
        shop.apply(jobs, &[]).assert_code(0);
        shop
    }

    fn apply(&self, jobs: &str, options: &[&str]) -> CommandOutput {
        let jobs = jobs.replace("DIR", &self.0.dir().display().to_string());
        self.0.try_apply(&jobs.replace("STINT ", &format!("{STINT} ")), options)
    }

    fn run(&self, line: &str) -> CommandOutput {
        self.0.stint(&line.split(' ').collect::<Vec<_>>())
    }

    fn json(&self, line: &str) -> Value {
        self.0.stint_json(&line.split(' ').collect::<Vec<_>>())
    }

    /// Submits a job, waits for all jobs, and returns its id.
    fn finish(&self, words: &str) -> String {
        let id = self.run(&format!("job submit {words}")).assert_code(0).out.trim().to_owned();
        self.ledger();
        id
    }

    fn end_outage(&self) {
        fs::write(self.0.dir().join("up"), "").expect("I/O error");
    }

    /// Waits for all jobs, and returns their effects in order.
    fn ledger(&self) -> String {
        wait_for("all jobs to finish", || {
            match self.0.list(0, "status=waiting,running,cancel_request")?.len() {
                0 => Ok(()),
                left => Err(format!("{left} are unfinished")),
            }
        });
        let text = fs::read_to_string(self.0.dir().join("ledger")).unwrap_or_default();
        text.lines().collect::<Vec<_>>().join(" ")
    }

    fn sorted_ledger(&self) -> String {
        let ledger = self.ledger();
        let mut words: Vec<_> = ledger.split(' ').collect();
        words.sort_unstable();
        words.join(" ")
    }
}
