//! A job that leaves a process outside its group and session, with which a starting worker tests its guardians.

use std::io::{self, Read as _};
use std::process::ExitCode;

use fork::{Fork, fork};

/// The `argv[0]` with which the guardian executable is that job.
pub const STRAY: &str = "run-guardian-test";

/// Leaves a child that writes one byte, and then stays until it is killed or its input ends.
pub(crate) fn main() -> ExitCode {
    if matches!(fork(), Ok(Fork::Child)) {
        rustix::process::setsid().ok();
        rustix::io::write(rustix::stdio::stdout(), b"1").ok();
        io::stdin().read_exact(&mut [0]).ok();
    }
    ExitCode::SUCCESS
}
