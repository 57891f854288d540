//! Runs the program under test to completion.

use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};

use rustix::process::{Pid, Signal, kill_process};

/// The program under test.
pub(crate) const STINT: &str = env!("CARGO_BIN_EXE_stint-under-test");

/// Returns the program under test. `STINT_UNDER_TEST` can name a copy, so that a long test survives a
/// rebuild.
pub(crate) fn under_test() -> PathBuf {
    std::env::var_os("STINT_UNDER_TEST").map_or_else(|| STINT.into(), PathBuf::from)
}

/// The exit code and output of a finished command.
#[derive(Debug, Clone)]
pub(crate) struct CommandOutput {
    pub(crate) code: Option<i32>,
    pub(crate) out: String,
    pub(crate) err: String,
}

impl CommandOutput {
    /// Asserts that the command exited with this code.
    #[track_caller]
    pub(crate) fn assert_code(self, code: i32) -> Self {
        assert_eq!(self.code, Some(code), "{self:?}");
        self
    }
}

/// Returns the build with failpoints. A test fails if it is missing.
pub(crate) fn failpoints_program() -> PathBuf {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../target/failpoints/stint");
    assert!(path.is_file(), "{}: run tests/faults/failpoints/build first", path.display());
    path.canonicalize().expect("invalid path")
}

/// Sends a signal to a process that must exist.
pub(crate) fn signal(pid: u32, signal: Signal) {
    let pid = i32::try_from(pid).ok().and_then(Pid::from_raw).expect("invalid PID");
    kill_process(pid, signal).expect("kill failed");
}

/// Runs `stint ARGS...` to completion with the given stdin.
pub(crate) fn stint_with_stdin(args: &[&str], input: &str) -> CommandOutput {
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
    command_output(&child.wait_with_output().expect("wait failed"))
}

/// Runs `stint ARGS...` to completion.
pub(crate) fn stint(args: &[&str]) -> CommandOutput {
    run_program(&under_test(), args)
}

/// Like `stint`, but runs the given executable.
pub(crate) fn run_program(program: &Path, args: &[&str]) -> CommandOutput {
    let output = Command::new(program)
        .args(args)
        .env("XDG_CONFIG_HOME", "/nonexistent")
        .env_remove("STINT_CONTEXT")
        .env_remove("STINT_ADDRESS")
        .env_remove("STINT_CA")
        .env_remove("STINT_TOKEN")
        .stdin(Stdio::null())
        .output()
        .expect("spawn failed");
    command_output(&output)
}

fn command_output(output: &Output) -> CommandOutput {
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    CommandOutput {
        code: output.status.code(),
        out: text(&output.stdout),
        err: text(&output.stderr),
    }
}
