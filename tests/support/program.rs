//! Runs the program under test to completion.

use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};

/// The program under test.
pub(crate) const STINT: &str = env!("CARGO_BIN_EXE_stint-under-test");

/// Returns the program under test. `STINT_UNDER_TEST` can name a copy, so that a long test survives a
/// rebuild.
pub(crate) fn under_test() -> PathBuf {
    std::env::var_os("STINT_UNDER_TEST").map_or_else(|| STINT.into(), PathBuf::from)
}

/// The exit code and output of a finished command.
#[derive(Debug, Clone)]
pub(crate) struct Run {
    pub(crate) code: Option<i32>,
    pub(crate) out: String,
    pub(crate) err: String,
}

/// Runs `stint ARGS...` to completion with the given stdin.
pub(crate) fn stint_with_stdin(args: &[&str], input: &str) -> Run {
    use std::io::Write as _;
    let mut child = Command::new(STINT)
        .args(args)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("spawn failed");
    // The program may exit without reading its input.
    drop(child.stdin.take().expect("no pipe").write_all(input.as_bytes()));
    run(&child.wait_with_output().expect("wait failed"))
}

/// Runs `stint ARGS...` to completion.
pub(crate) fn stint(args: &[&str]) -> Run {
    run_program(&under_test(), args)
}

/// Like `stint`, but runs the given executable.
pub(crate) fn run_program(program: &Path, args: &[&str]) -> Run {
    let output = Command::new(program)
        .args(args)
        .env_remove("STINT_ADDRESS")
        .env_remove("STINT_CA")
        .env_remove("STINT_TOKEN")
        .stdin(Stdio::null())
        .output()
        .expect("spawn failed");
    run(&output)
}

fn run(output: &Output) -> Run {
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    Run { code: output.status.code(), out: text(&output.stdout), err: text(&output.stderr) }
}
