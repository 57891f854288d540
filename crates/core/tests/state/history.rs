//! Runs the scenario files in `histories`. Each block has commands, a line of dashes, and the expected output
//! up to an empty line. Replies and refusals start at the margin, and events are indented.
//!
//! `UPDATE=1 cargo test -p stint-core --test state history::` rewrites the expected output. Review the diff
//! before committing it. `history/parse.rs` lists the commands.

#![expect(clippy::disallowed_methods, reason = "the test reads scenario files")]

mod parse;
mod print;
mod scenario;

use std::path::PathBuf;
use std::{env, fs};

use scenario::actual;

#[test]
fn scenarios_produce_their_expected_output() {
    let dir = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("tests/histories");
    let mut scenarios: Vec<_> = fs::read_dir(&dir)
        .expect("the scenario directory exists")
        .map(|entry| entry.expect("a directory entry").path())
        .collect();
    scenarios.sort();
    assert!(scenarios.len() >= 10, "only {} scenarios in {}", scenarios.len(), dir.display());
    let mut wrong = Vec::new();
    for path in scenarios {
        let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
        let written = fs::read_to_string(&path).expect("the scenario is readable");
        let actual = actual(&written).unwrap_or_else(|error| panic!("{name}: {error}"));
        if actual == written {
            continue;
        }
        if env::var_os("UPDATE").is_some() {
            fs::write(&path, actual).expect("the scenario is writable");
        } else {
            wrong.push(difference(&name, &written, &actual));
        }
    }
    assert!(
        wrong.is_empty(),
        "{}\n\nrun with UPDATE=1 to accept the new output",
        wrong.join("\n\n")
    );
}

/// Shows the first lines in which two texts differ.
fn difference(name: &str, written: &str, actual: &str) -> String {
    let is_same = |(line, other): &(&str, &str)| line == other;
    let same = written.lines().zip(actual.lines()).take_while(is_same).count();
    let rest = |text: &str| text.lines().skip(same).take(8).collect::<Vec<_>>().join("\n");
    let line = same + 1;
    format!("{name}:{line}: expected:\n{}\n{name}:{line}: actual:\n{}", rest(written), rest(actual))
}
