//! What has to be true after a cut: what was accepted is there, and what was over is as it was.

use serde_json::Value;
use stint_promises::{Call, Final, History, KEPT, judge};

use crate::crons::counted::{has_each_tick_once, put_every_second};
use crate::harness::dice::Dice;
use crate::harness::load::{Accepted, Load};
use crate::harness::records::{accepted, end};
use crate::harness::{Cluster, http, wait_for};

/// How many jobs of earlier rounds are looked at again after a cut.
const SAMPLE: usize = 25;

/// How many jobs are submitted once more.
const AGAIN: usize = 8;

const CRONS: [(&str, &str); 2] = [("tick", "all"), ("tock", "one")];

/// What was seen before, and has to stay so.
#[derive(Default)]
pub(super) struct Ledger {
    /// How many of the accepted jobs were looked at.
    seen: usize,
    /// What was shown of them.
    shown: Vec<Final>,
    /// The submissions that were accepted once more.
    again: Vec<Call>,
    /// Each cron as it was when it was put.
    crons: Vec<Value>,
    /// How many jobs the clients had when writes went on last.
    accepted: usize,
}

impl Ledger {
    /// Waits until the clients have something accepted since the last cut.
    pub(super) fn is_written_on(&mut self, cluster: &Cluster, load: &Load) {
        self.accepted = wait_for("writes to go on", || {
            let now = load.accepted().len();
            let said = || (0..3).map(|i| cluster.log_tail(i)).collect::<Vec<_>>();
            if now > self.accepted { Ok(now) } else { Err(said()) }
        });
    }

    pub(super) fn put_crons(&mut self, cluster: &Cluster) {
        if !self.crons.is_empty() {
            return;
        }
        self.crons = CRONS.map(|(action, missed)| put_every_second(cluster, action, missed)).into();
    }

    /// All jobs since the last look, some older ones (the last time all), each at some replica.
    pub(super) fn is_kept(
        &mut self,
        cluster: &Cluster,
        load: &Load,
        dice: &mut Dice,
        is_last: bool,
    ) {
        let all = load.accepted().clone();
        let old = if is_last { 0 } else { self.seen.min(all.len()) };
        let older = if old > 0 { SAMPLE } else { 0 };
        let older: Vec<_> = (0..older).map(|_| &all[dice.index(old)]).collect();
        for accepted in all[old..].iter().chain(older) {
            let job = cluster.job(dice.index(3), &accepted.id);
            self.shown.push(end("some replica", &job));
        }
        for _ in 0..AGAIN {
            let one = &all[dice.index(all.len())];
            self.again.push(accepted(&one.key, &submit_again(cluster, one, dice.index(3))));
        }
        self.seen = all.len();
        let calls = all.iter().map(|one| accepted(&one.key, &one.id));
        let seen = History {
            calls: calls.chain(self.again.iter().cloned()).collect(),
            finals: self.shown.clone(),
            ..History::default()
        };
        let wrong = judge(&seen, &[KEPT]);
        assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    }

    pub(super) fn has_each_tick_once(&self, cluster: &Cluster) {
        for cron in &self.crons {
            has_each_tick_once(cluster, cron);
        }
    }
}

/// The job of the same submission under the same key.
fn submit_again(cluster: &Cluster, accepted: &Accepted, by: usize) -> String {
    let address = &cluster.replicas[by].address;
    let answer = wait_for("a submission to be answered", || {
        let answer = http::submit_once(address, &accepted.key, &accepted.body)?;
        if answer.status == 503 { Err(format!("{answer:?}")) } else { Ok(answer) }
    });
    assert_eq!(answer.status, 202, "{answer:?}");
    answer.json()["id"].as_str().expect("an id").to_owned()
}
