//! Injects each fault into each target under a mixed load, then checks the clients' history and the committed
//! log with the checkers of `tests/checkers`. The replicas are real processes with their own hosts, clocks
//! and disks, and use TLS and tokens. A cell is one combination of fault and target.
//!
//! Needs root, network namespaces, `iptables`, cgroups, libfaketime, loop devices and `perl`.
//!
//! By default, 17 cells run, in two minutes. `STINT_NEMESIS=all` runs every cell, in nine, and
//! `STINT_NEMESIS_PAUSE_MS=30` makes the clients busier. A failure prints the values that repeat one cell,
//! such as `STINT_NEMESIS=kill-leader STINT_NEMESIS_SEED=17`.

#![cfg(all_tests)]

mod call_log;
mod cell;
mod checks;
mod deployment;
mod injection;
mod load;
mod matrix;
mod workflows;

use std::fmt::Write as _;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Mutex;
use std::thread;
use std::time::Instant;

use crate::support::{number, print};

use self::cell::CellRunner;
use self::matrix::{Cell, FAULTS, SUBSET, TARGETS, cell_by_name, name_of, skip_reason};

/// Number of clusters that run in parallel.
const CLUSTERS: usize = 2;

/// The result of each cell, in order of completion.
type Results = Mutex<Vec<(Cell, Result<String, String>)>>;

#[test]
#[ignore = "takes minutes; needs root, namespaces, cgroups, libfaketime and loop devices"]
fn invariants_hold_under_every_fault() {
    let cells = selected_cells();
    let seed = number("STINT_NEMESIS_SEED", u64::from(std::process::id()) * 1_000);
    let queue = Mutex::new(cells.iter().copied().enumerate());
    let results = Results::default();
    thread::scope(|scope| {
        for _ in 0..CLUSTERS.min(cells.len()) {
            scope.spawn(|| run_cells(&queue, seed, &results));
        }
    });
    let results = results.into_inner().expect("lock poisoned");
    print(&table(&results));
    let failed: Vec<_> = results.iter().filter(|(_, result)| result.is_err()).collect();
    assert!(failed.is_empty(), "{} of {} cells failed", failed.len(), results.len());
    assert_eq!(results.len(), cells.len(), "some cells did not run");
}

/// Returns the cells that `STINT_NEMESIS` selects: `all`, a list of names, or by default the subset for CI.
fn selected_cells() -> Vec<Cell> {
    let all_cells = || FAULTS.into_iter().flat_map(|fault| TARGETS.map(|target| (fault, target)));
    match std::env::var("STINT_NEMESIS").as_deref() {
        Err(_) => SUBSET.to_vec(),
        Ok("all") => all_cells().filter(|cell| skip_reason(*cell).is_none()).collect(),
        Ok(names) => names
            .split(',')
            .map(|name| cell_by_name(name).unwrap_or_else(|| panic!("unknown cell {name}")))
            .inspect(|cell| assert_eq!(skip_reason(*cell), None, "{}", name_of(*cell)))
            .collect(),
    }
}

/// Runs cells until the queue is empty. After a failure it continues on a new cluster.
fn run_cells(queue: &Mutex<impl Iterator<Item = (usize, Cell)>>, seed: u64, results: &Results) {
    let mut runner = None;
    loop {
        let next = queue.lock().expect("lock poisoned").next();
        let Some((number, cell)) = next else { break };
        let seed = seed + u64::try_from(number).expect("out of range");
        let (name, started) = (name_of(cell), Instant::now());
        let outcome = catch_unwind(AssertUnwindSafe(|| {
            runner.get_or_insert_with(CellRunner::new).run_cell(cell, seed)
        }));
        let result = outcome.map_err(|panic| {
            runner = None;
            let text = panic.downcast_ref::<String>().cloned();
            text.unwrap_or_else(|| "unknown panic".to_owned())
        });
        let elapsed = started.elapsed().as_secs();
        match &result {
            Ok(summary) => print(&format!("{name} passed: {summary}; seed {seed}, {elapsed} s")),
            Err(reason) => print(&format!(
                "{name} FAILED after {elapsed} s: {reason}\n  to repeat: STINT_NEMESIS={name} \
                 STINT_NEMESIS_SEED={seed} STINT_NEMESIS_PAUSE_MS={}",
                load::pause().as_millis()
            )),
        }
        results.lock().expect("lock poisoned").push((cell, result));
    }
    if let Some(runner) = runner {
        runner.stop();
    }
}

/// Renders the results as a table.
fn table(results: &[(Cell, Result<String, String>)]) -> String {
    let status_of = |cell: Cell| {
        let result = results.iter().find(|(other, _)| *other == cell).map(|(_, result)| result);
        match (skip_reason(cell), result) {
            (Some(_), _) => "-",
            (None, None) => "",
            (None, Some(Ok(_))) => "passed",
            (None, Some(Err(_))) => "FAILED",
        }
    };
    let mut text = String::from(
        "\n| | leader | follower | majority | all | worker | remote |\n|---|---|---|---|---|---|---|\n",
    );
    for fault in FAULTS {
        let row = TARGETS.map(|target| status_of((fault, target)));
        writeln!(text, "| {fault} | {} |", row.join(" | ")).expect("format failed");
    }
    let all_cells = FAULTS.iter().flat_map(|fault| TARGETS.map(|target| (*fault, target)));
    for cell in all_cells {
        if let Some(reason) = skip_reason(cell) {
            writeln!(text, "{}: {reason}", name_of(cell)).expect("format failed");
        }
    }
    text
}
