//! Workflows that run all the time, live and as a backfill, for the cluster and for a team with a remote worker.
//!
//! Their steps write a ledger, so the checks depend neither on the cluster's own records nor on its retention.

use std::collections::{BTreeMap, BTreeSet};

use jiff::civil::Date;
use jiff::tz::Offset;
use jiff::{Timestamp, ToSpan as _};

use super::operator::{Attempt, DESK, Operator, json, output};

/// The host of the team's worker. Replicas never reach this number.
pub(super) const WORKER: usize = 200;

/// The name of each workflow, and its team.
const WORKFLOWS: [(&str, &str); 2] = [("report", ""), ("load", "data")];
const STEPS: [&str; 5] = ["list", "part0", "part1", "part2", "sum"];
const TICK_SECONDS: usize = 2;
const FIRST_DAY: Date = Date::constant(2001, 1, 1);

/// The workers that ran each step, in order. The key is the step's action with its item, and its scheduled time.
pub(super) type Ledger = BTreeMap<(String, i64), Vec<String>>;

impl Operator {
    /// Starts the team's worker with these flags, the schedules, and a backfill that takes over a second for each day.
    pub(super) fn start_workflows(&mut self, days: u64, worker_flags: &[&str]) {
        self.apply("set = 'teams'\nteams.data.workers = 'pool == data'");
        self.join_worker(worker_flags);
        let ledger = self.write("ledger", "");
        let line = "$STINT_ACTION$STINT_ITEM_INDEX $STINT_SCHEDULED_AT $STINT_WORKER_ID";
        self.write("record", &format!("echo {line} >> {ledger}"));
        let from = format!("--from={FIRST_DAY}");
        let to = format!("--to={}", FIRST_DAY + (days - 1).cast_signed().days());
        for (name, team) in WORKFLOWS {
            let secret = self.write("secret", &format!("key-of-{name}"));
            let owner: &[&str] = if team.is_empty() { &[] } else { &["--team", team] };
            self.run(&[&["secret", "set", "key", "--file", &secret], owner].concat());
            self.apply(
                &include_str!("workflow.toml").replace("$NAME", name).replace("$TEAM", team),
            );
            self.run(&["cron", "backfill", name, "--name=daily", "--max-running=2", &from, &to]);
        }
    }

    fn join_worker(&mut self, flags: &[&str]) {
        self.prepare_host(WORKER);
        let invited = json(&self.run(&["worker", "invite", "--labels=pool=data", "--output=json"]));
        let join =
            [&["worker", "join", crate::support::text(&invited["invitation"])], flags].concat();
        self.until("the worker to join", |operator| output(operator.site.set_up(WORKER, &join)));
        self.site.serve(WORKER);
    }

    /// Stops the schedules, and waits until every step has run for every tick and every day.
    pub(super) fn finish_workflows(&mut self, days: u64) -> Ledger {
        self.write("end", "");
        for (name, _) in WORKFLOWS {
            self.run(&["cron", "pause", name]);
            let fired = json(&self.run(&["cron", "get", name, "--output=json"]))["fired"].as_u64();
            let ticks = usize::try_from(fired.expect("no count")).expect("too many ticks");
            self.until("every step to run", |operator| {
                check_steps(&operator.ledger(), name, days, ticks)
            });
        }
        self.ledger()
    }

    /// Returns whether both backfills have begun, and have not reached their last day.
    pub(super) fn is_backfilling(&self, days: u64) -> bool {
        let ledger = self.ledger();
        let has = |name, day| ledger.contains_key(&(format!("{name}.sum"), midnight(day)));
        WORKFLOWS.iter().all(|(name, _)| has(name, 0) && !has(name, days - 1))
    }

    pub(super) fn ledger(&self) -> Ledger {
        let mut ledger = Ledger::new();
        let text = self.site.read(DESK, "ledger");
        // A job may be writing the last line.
        for line in text.split_inclusive('\n').filter_map(|line| line.strip_suffix('\n')) {
            let words: Vec<_> = line.split(' ').collect();
            let time = words[1].parse::<Timestamp>().expect("invalid time").as_second();
            ledger.entry((words[0].to_owned(), time)).or_default().push(words[2].to_owned());
        }
        ledger
    }
}

/// Checks that each step of a workflow has run for exactly these days and consecutive ticks.
fn check_steps(ledger: &Ledger, name: &str, days: u64, ticks: usize) -> Attempt {
    let times = |step: &str| -> BTreeSet<i64> {
        let action = format!("{name}.{step}");
        ledger.keys().filter(|key| key.0 == action).map(|key| key.1).collect()
    };
    let first_tick = *times("list").range(midnight(days)..).next().ok_or("no tick")?;
    let live = (first_tick..).step_by(TICK_SECONDS).take(ticks);
    let expected: BTreeSet<_> = (0..days).map(midnight).chain(live).collect();
    STEPS.into_iter().try_for_each(|step| {
        let found = times(step);
        let wrong = expected.symmetric_difference(&found).take(10);
        let wrong: Vec<_> = wrong.filter_map(|time| Timestamp::from_second(*time).ok()).collect();
        wrong.is_empty().then_some(()).ok_or(format!("{name}.{step} differs at {wrong:?}"))
    })
}

fn midnight(day: u64) -> i64 {
    let date = FIRST_DAY + day.cast_signed().days();
    Offset::UTC.to_timestamp(date.into()).expect("invalid date").as_second()
}
