//! Authorizes a remote worker's proposals: only worker commands, and only under its own ID. The state machine
//! checks that it holds the leases that they name.

use stint_core::{Command, Disconnect, WorkerId};

#[expect(clippy::wildcard_enum_match_arm, reason = "commands are denied unless listed")]
pub(super) fn check(me: WorkerId, command: &Command) -> Result<(), String> {
    let named = match command {
        Command::Register(new)
            if new.profile.as_ref().is_some_and(|profile| profile.place != 0) =>
        {
            new.worker
        }
        Command::Offer(new) => new.worker,
        Command::Confirm { worker, .. }
        | Command::Heartbeat { worker, .. }
        | Command::Disconnect(Disconnect::Reconnect { worker, .. })
        | Command::Claim { worker, .. }
        | Command::ReportSaturation { worker, .. }
        | Command::ReportProgress { worker, .. }
        | Command::ReportLateStart { worker, .. }
        | Command::AppendLines { worker, .. }
        | Command::GiveToken { worker, .. }
        | Command::Finish { worker, .. }
        | Command::Leave { worker, .. } => *worker,
        _ => {
            return Err(format!("worker {me} may only send commands for its own leases"));
        }
    };
    if named == me { Ok(()) } else { Err(format!("worker {me} may not act as worker {named}")) }
}
