//! The first program in a container whose job has stored secrets, or must not start before it is fenced.
//!
//! A container engine writes a container's command and environment to its disk, but not its standard input. So
//! the worker copies this executable into the container, and sends the real command and environment as input.
//! The launcher then replaces itself with that command.

use std::io::{self, ErrorKind};
use std::os::unix::process::CommandExt as _;
use std::process::{Command, ExitCode, Stdio};

use crate::launch::Launch;

/// The launcher's path in a container, which is also its `argv[0]`.
pub const PATH: &str = "/.stint/launcher";

/// The exit codes of shells and of the engines' inits, for a program that is missing or cannot be executed.
const NOT_FOUND: u8 = 127;
const NOT_EXECUTABLE: u8 = 126;

/// Encodes the launcher's input, of which it uses the name, arguments and environment. The result is one line of
/// hexadecimal digits, because an engine may treat control characters as a request to detach.
pub fn encode(launch: &Launch) -> String {
    hex::encode(launch.encode()) + "\n"
}

fn decode(line: &str) -> Option<Launch> {
    Launch::decode(&hex::decode(line.strip_suffix('\n')?).ok()?)
}

/// Executes the command from standard input. Returns only on failure.
pub(crate) fn main() -> ExitCode {
    let mut line = String::new();
    let launch = io::stdin().read_line(&mut line).ok().and_then(|_| decode(&line));
    let Some(Launch { name, arguments, environment, .. }) = launch else {
        return fail("the launcher received no command from the worker", NOT_EXECUTABLE);
    };
    let error = Command::new(&name).args(arguments).envs(environment).stdin(Stdio::null()).exec();
    let code = if error.kind() == ErrorKind::NotFound { NOT_FOUND } else { NOT_EXECUTABLE };
    fail(&format!("cannot start \"{name}\": {error}"), code)
}

fn fail(reason: &str, code: u8) -> ExitCode {
    rustix::io::write(rustix::stdio::stderr(), format!("stint: {reason}\n").as_bytes()).ok();
    ExitCode::from(code)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_complete_input_is_decoded() {
        let launch = Launch { arguments: vec!["é\n\u{10}\u{11}".to_owned()], ..Launch::default() };
        let line = encode(&launch);
        assert_eq!(decode(&line), Some(launch));
        assert_eq!(decode(line.trim_end()), None);
    }
}
