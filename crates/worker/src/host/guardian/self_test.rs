//! Proves that a guardian on this host kills a process that has left its job's group and session.
//!
//! A sandbox can refuse any system call, so the test checks the effect: the stray process holds a socket, which closes
//! only when that process is dead. It has no cgroup, because not every kernel can kill one.

use std::fs::File;
use std::io;
use std::os::fd::OwnedFd;
use std::process::Stdio;

use rustix::net::sockopt::{Timeout, set_socket_timeout};
use stint_guardian::wire::{self, Order, Report, Termination};
use stint_guardian::{Boottime, Launch, STRAY};

use super::{CURRENT_EXE, Program};
use crate::host::service;
use crate::limits::{FENCING_TEST_LEASE, FENCING_TEST_TIMEOUT};

/// Tests a run without a PID namespace, and one with it if the host allows that. Blocks.
pub(super) fn run(program: &Program) -> Result<(), String> {
    let mut outcome = with_guardian(program, |control| kill_stray(control, false));
    if outcome.is_ok() && program.pid_namespace_error.is_none() {
        outcome = with_guardian(program, |control| kill_stray(control, true));
    }
    outcome.map_err(|error| service::with_sandbox(error.to_string()))
}

/// Runs a job to its end.
pub(super) fn run_job(program: &Program, launch: Launch) -> io::Result<Termination> {
    with_guardian(program, |control| {
        wire::launch(control, &complete(launch).encode(), &[])?;
        while let Some(packet) = wire::receive_packet(control, true)? {
            let report = Report::decode(&packet);
            if let Some(Report::Ended(exit)) = report {
                return Ok(exit.termination);
            } else if let Some(Report::Failed(reason) | Report::NotReady(reason)) = report {
                return Err(io::Error::other(reason));
            }
        }
        Err(io::Error::other("the guardian has exited"))
    })
}

/// Adds the settings that all test jobs share.
fn complete(launch: Launch) -> Launch {
    Launch {
        until: Boottime::now().plus(FENCING_TEST_LEASE),
        program: CURRENT_EXE.into(),
        working_dir: "/".into(),
        last_pid: 1,
        ..launch
    }
}

/// Runs `test` with the socket of a new guardian.
fn with_guardian<T>(
    program: &Program,
    test: impl FnOnce(&OwnedFd) -> io::Result<T>,
) -> io::Result<T> {
    let (control, theirs) = pair_with_timeout()?;
    let mut guardian =
        program.command().stdin(theirs).stdout(Stdio::null()).stderr(Stdio::null()).spawn()?;
    let mut outcome = test(&control);
    wire::send_packet(&control, &Order::Kill.encode(), false).ok();
    while let Ok(Some(packet)) = wire::receive_packet(&control, true) {
        if let Some(Report::Failed(reason) | Report::NotReady(reason)) = Report::decode(&packet) {
            outcome = Err(io::Error::other(reason));
        }
    }
    // This only affects a guardian that hangs.
    guardian.kill().ok();
    guardian.wait()?;
    outcome
}

/// Starts the stray process, and has it killed. One that survives exits when this function returns.
fn kill_stray(control: &OwnedFd, has_pid_namespace: bool) -> io::Result<()> {
    let (stream, theirs) = pair_with_timeout()?;
    let launch =
        complete(Launch { name: STRAY.to_owned(), has_pid_namespace, ..Launch::default() });
    let stderr = File::options().write(true).open("/dev/null")?.into();
    wire::launch(control, &launch.encode(), &[theirs.try_clone()?, stderr, theirs])?;
    if !matches!(wire::receive_packet(&stream, true), Ok(Some(_))) {
        return Err(io::Error::other("the test process did not start"));
    }
    wire::send_packet(control, &Order::Kill.encode(), true)?;
    if !matches!(wire::receive_packet(&stream, true), Ok(None)) {
        return Err(io::Error::other(
            "a guardian could not kill a stray process; allow kill(2) and access to /proc",
        ));
    }
    Ok(())
}

fn pair_with_timeout() -> io::Result<(OwnedFd, OwnedFd)> {
    let (ours, theirs) = wire::pair()?;
    set_socket_timeout(&ours, Timeout::Recv, Some(FENCING_TEST_TIMEOUT))?;
    Ok((ours, theirs))
}
