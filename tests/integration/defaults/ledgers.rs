//! Seeded sequences of operations, judged by a ledger that the jobs write.

#![cfg(all_tests)]

use std::collections::BTreeMap;
use std::fs;

use serde_json::Value;
use stint_test_rng::Rng;

use super::Shop;
use crate::support::{text, wait_for};

/// The command of each action, as the word that it writes.
type Names = BTreeMap<&'static str, u64>;

const NAMES: [&str; 4] = ["a", "b", "c", "d"];

impl Shop {
    fn set_outage(&self, is_down: bool) {
        if is_down { drop(fs::remove_file(self.0.dir().join("up"))) } else { self.end_outage() }
    }

    /// Starts or ends maintenance.
    fn toggle_hold(&self, hold: &mut Option<String>) {
        if let Some(id) = hold.take() {
            self.run(&format!("maintenance end {id}")).assert_code(0);
        } else {
            let started = self.run("maintenance start --all --for 1h").assert_code(0);
            *hold = Some(started.out.trim().to_owned());
        }
    }

    fn declare_names(&self, names: &Names, rename: Option<(&str, &str)>) -> bool {
        let table = |(name, word): (&&str, &u64)| {
            let former = rename
                .filter(|(_, to)| to == name)
                .map(|(from, _)| format!("renamed_from = '{from}'"));
            let script = format!("test -e DIR/up && echo $STINT_PARAM_JOB={word} >> DIR/ledger");
            format!("[actions.{name}]\nshell = '{script}'\n{}\n", former.unwrap_or_default())
        };
        let applied = self.apply(&names.iter().map(table).collect::<String>(), &[]);
        assert!(
            applied.code == Some(0)
                || applied.err.contains("jobs")
                || applied.err.contains("unresolved"),
            "{applied:?}"
        );
        applied.code == Some(0)
    }
}

#[test]
fn no_job_runs_the_command_of_another_action() {
    for seed in 0..3 {
        let (shop, mut rng) = (Shop::open("set = 'default'"), Rng::for_case(seed, 0));
        let (mut revisions, mut hold) = (vec![Names::from([("a", 1_000), ("b", 1_001)])], None);
        assert!(shop.declare_names(&revisions[0], None));
        let (mut submitted, mut removed) = (BTreeMap::new(), Vec::new());
        for step in 0..70 {
            let mut names = revisions.last().expect("no revision").clone();
            let (name, word) =
                names.clone().into_iter().nth(rng.index(names.len())).expect("no action");
            let other = *rng.one_of(&NAMES);
            let is_free = !names.contains_key(other);
            match rng.below(10) {
                0 => shop.toggle_hold(&mut hold),
                1 => shop.set_outage(rng.one_in(2)),
                2..=4 if is_free => {
                    names.remove(name);
                    names.insert(other, word);
                    revisions
                        .extend(shop.declare_names(&names, Some((name, other))).then_some(names));
                }
                5 if is_free && !removed.contains(&other) => {
                    names.insert(other, step);
                    revisions.extend(shop.declare_names(&names, None).then_some(names));
                }
                6 => {
                    let earlier = rng.index(revisions.len());
                    shop.run(&format!("revision rollback {} --yes", earlier + 1));
                    if shop.json("revision list")["revisions"][0]["number"] != revisions.len() {
                        removed.extend(
                            names.keys().filter(|it| !revisions[earlier].contains_key(*it)),
                        );
                        revisions.push(revisions[earlier].clone());
                    }
                }
                _ => {
                    let job = shop.json(&format!("job submit {name} -p job={step}:{word}"));
                    submitted.insert(text(&job["id"]).to_owned(), word);
                }
            }
        }
        hold.is_some().then(|| shop.toggle_hold(&mut hold));
        shop.ledger();
        shop.end_outage();
        shop.run("job retry --unresolved");
        let ledger = shop.sorted_ledger();
        let lines: Vec<_> = ledger.split(' ').collect();
        let is_own = |line: &&str| line.split([':', '=']).nth(1) == line.split('=').nth(1);
        assert!(
            lines.iter().all(is_own) && lines.is_sorted_by(|a, b| a < b),
            "seed {seed}: {ledger}"
        );
        let unresolved = shop.0.list(0, "unresolved=true").expect("no list");
        assert_eq!(unresolved.len() + lines.len(), submitted.len(), "seed {seed}");
        for (name, word) in revisions.last().expect("no revision") {
            let listed = shop.0.list(0, &format!("action={name}&limit=1000")).expect("no list");
            let words: Vec<_> =
                listed.iter().filter_map(|job| submitted.get(text(&job["id"]))).collect();
            assert!(words.iter().all(|it| *it == word), "{name} is {word}, and lists {words:?}");
        }
    }
}

/// Returns the second of a time in the API.
fn second(time: &Value) -> i64 {
    text(time).parse::<jiff::Timestamp>().expect("no time").as_second()
}

impl Shop {
    /// Returns the seconds that are listed as unresolved work or as holes.
    fn undone_seconds(&self) -> Vec<i64> {
        let failed = self.0.list(0, "unresolved=true&limit=1000").expect("no list");
        let cron = self.0.get_json(0, "/api/v0/crons/export");
        let holes = cron["holes"].as_array().into_iter().flatten();
        let holes = holes.flat_map(|hole| second(&hole["after"]) + 1..=second(&hole["until"]));
        failed.iter().map(|job| second(&job["scheduledFor"])).chain(holes).collect()
    }

    fn backfill_holes(&self) {
        let cron = self.0.get_json(0, "/api/v0/crons/export");
        for hole in cron["holes"].as_array().into_iter().flatten() {
            let (from, to) = (text(&hole["from"]), text(&hole["to"]));
            self.run(&format!(
                "cron backfill export --holes --from {from} --to {to} --rerun failed"
            ));
        }
    }
}

/// Waits until at least one tick of a schedule for every second has become due.
fn wait_for_ticks() {
    let end = jiff::Timestamp::now() + jiff::SignedDuration::from_millis(1_500);
    wait_for("the next ticks", || if jiff::Timestamp::now() > end { Ok(()) } else { Err(()) });
}

#[test]
fn every_period_is_done_once_or_listed() {
    let shop = Shop::open(
        "[actions.export]\nschedules = [{ schedule = '* * * * * *' }]\n\
         steps.load.shell = 'test -e DIR/up && date +%s -d $STINT_SCHEDULED_AT >> DIR/ledger'",
    );
    shop.end_outage();
    let (mut rng, mut hold) = (Rng::for_case(1, 0), None);
    for _ in 0..4 {
        let mut operations: Vec<_> = (0..7).collect();
        while !operations.is_empty() {
            let failed = shop.0.list(0, "unresolved=true").expect("no list").pop();
            match (operations.swap_remove(rng.index(operations.len())), failed) {
                (0, _) => {
                    shop.toggle_hold(&mut hold);
                    wait_for_ticks();
                }
                (1, _) => {
                    shop.set_outage(true);
                    wait_for_ticks();
                    shop.set_outage(rng.one_in(3));
                }
                (2, _) => {
                    shop.run("cron pause export").assert_code(0);
                    wait_for_ticks();
                    shop.run("cron resume export").assert_code(0);
                }
                (3, _) => shop.backfill_holes(),
                (4, _) => drop(shop.run("job retry --unresolved")),
                (5, Some(job)) => drop(shop.run(&format!("job resume {}", text(&job["id"])))),
                (6, Some(job))
                    if shop.json("cron get export")["backfill"]["status"] != "running" =>
                {
                    // A run by hand repeats a period on purpose, so this asks only for one that nothing else has.
                    let is_open = shop.run(&format!(
                        "job retry --dry-run --unresolved --since {0} --until {0}",
                        text(&job["scheduledAt"])
                    ));
                    if is_open.out.contains(text(&job["id"])) {
                        shop.run(&format!("cron run export --at {}", text(&job["scheduledFor"])))
                            .assert_code(0);
                    }
                }
                _ => {}
            }
        }
    }
    hold.is_some().then(|| shop.toggle_hold(&mut hold));
    wait_for_ticks();
    shop.run("cron pause export").assert_code(0);
    let ledger = shop.sorted_ledger();
    let done: Vec<i64> = ledger.split(' ').map(|it| it.parse().expect("no number")).collect();
    assert!(done.is_sorted_by(|a, b| a < b), "a period was done twice: {ledger}");
    let (undone, last) = (shop.undone_seconds(), second(&shop.json("cron get export")["lastTick"]));
    let missing: Vec<_> =
        (done[0]..=last).filter(|it| !done.contains(it) && !undone.contains(it)).collect();
    assert_eq!(missing, [0; 0], "{ledger}");
}
