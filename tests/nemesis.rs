//! Injects each fault into each target under a mixed load, then checks the clients' history and the committed
//! log with the checkers of `tests/promises`. The replicas are real processes with their own hosts, clocks
//! and disks, and use TLS and tokens. A cell is one combination of fault and target.
//!
//! Needs root, network namespaces, `iptables`, cgroups, libfaketime, loop devices and `perl`.

mod cell;
mod inflict;
mod load;
mod matrix;
mod notes;
mod site;
mod verdict;

use std::fmt::Write as _;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Mutex;
use std::thread;
use std::time::Instant;

use crate::harness::number;

use self::cell::Stage;
use self::matrix::{Cell, FAULTS, SUBSET, TARGETS, name_of, named, senseless};

/// Number of clusters that run in parallel.
const STAGES: usize = 2;

/// The result of each cell, in order of completion.
type Results = Mutex<Vec<(Cell, Result<String, String>)>>;

#[test]
#[ignore = "takes minutes; needs root, namespaces, cgroups, libfaketime and loop devices"]
fn invariants_hold_under_every_fault() {
    let cells = wanted();
    let seed = number("STINT_NEMESIS_SEED", u64::from(std::process::id()) * 1_000);
    let queue = Mutex::new(cells.iter().copied().enumerate());
    let results = Results::default();
    thread::scope(|scope| {
        for _ in 0..STAGES.min(cells.len()) {
            scope.spawn(|| stage(&queue, seed, &results));
        }
    });
    let results = results.into_inner().expect("lock poisoned");
    say(&table(&results));
    let failed: Vec<_> = results.iter().filter(|(_, result)| result.is_err()).collect();
    assert!(failed.is_empty(), "{} of {} cells failed", failed.len(), results.len());
    assert_eq!(results.len(), cells.len(), "some cells did not run");
}

/// Returns the cells that `STINT_NEMESIS` selects: `all`, a list of names, or by default the subset for CI.
fn wanted() -> Vec<Cell> {
    let all = || FAULTS.into_iter().flat_map(|fault| TARGETS.map(|target| (fault, target)));
    match std::env::var("STINT_NEMESIS").as_deref() {
        Err(_) => SUBSET.to_vec(),
        Ok("all") => all().filter(|cell| senseless(*cell).is_none()).collect(),
        Ok(names) => names
            .split(',')
            .map(|name| named(name).unwrap_or_else(|| panic!("unknown cell {name}")))
            .inspect(|cell| assert_eq!(senseless(*cell), None, "{}", name_of(*cell)))
            .collect(),
    }
}

/// Runs cells until the queue is empty. After a failure it continues on a new cluster.
fn stage(queue: &Mutex<impl Iterator<Item = (usize, Cell)>>, seed: u64, results: &Results) {
    let mut stage = None;
    loop {
        let next = queue.lock().expect("lock poisoned").next();
        let Some((number, cell)) = next else { break };
        let seed = seed + u64::try_from(number).expect("out of range");
        let (name, began) = (name_of(cell), Instant::now());
        let played = catch_unwind(AssertUnwindSafe(|| {
            stage.get_or_insert_with(Stage::new).play(cell, seed)
        }));
        let result = played.map_err(|panic| {
            stage = None;
            let text = panic.downcast_ref::<String>().cloned();
            text.unwrap_or_else(|| "unknown panic".to_owned())
        });
        let took = began.elapsed().as_secs();
        match &result {
            Ok(found) => say(&format!("{name} passed: {found}; seed {seed}, {took} s")),
            Err(why) => say(&format!(
                "{name} FAILED after {took} s: {why}\n  to repeat: STINT_NEMESIS={name} \
                 STINT_NEMESIS_SEED={seed} STINT_NEMESIS_PAUSE_MS={}",
                load::pause().as_millis()
            )),
        }
        results.lock().expect("lock poisoned").push((cell, result));
    }
    if let Some(stage) = stage {
        stage.end();
    }
}

/// Renders the results as a table.
fn table(results: &[(Cell, Result<String, String>)]) -> String {
    let of = |cell: Cell| {
        let result = results.iter().find(|(of, _)| *of == cell).map(|(_, result)| result);
        match (senseless(cell), result) {
            (Some(_), _) => "-",
            (None, None) => "",
            (None, Some(Ok(_))) => "passed",
            (None, Some(Err(_))) => "FAILED",
        }
    };
    let mut text = String::from(
        "\n| | leader | follower | majority | all | worker | machine |\n|---|---|---|---|---|---|---|\n",
    );
    for fault in FAULTS {
        let row = TARGETS.map(|target| of((fault, target)));
        writeln!(text, "| {fault} | {} |", row.join(" | ")).expect("format failed");
    }
    let all = FAULTS.iter().flat_map(|fault| TARGETS.map(|target| (*fault, target)));
    for cell in all {
        if let Some(why) = senseless(cell) {
            writeln!(text, "{}: {why}", name_of(cell)).expect("format failed");
        }
    }
    text
}

#[expect(clippy::print_stderr, reason = "a long test prints its progress")]
fn say(text: &str) {
    eprintln!("nemesis: {text}");
}
