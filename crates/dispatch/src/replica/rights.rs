//! What a machine may propose: the commands of a worker, in its own name. That the leases in them are its own is
//! checked where they are applied.

use stint_core::{Command, Disconnect, WorkerId};

#[expect(clippy::wildcard_enum_match_arm, reason = "a new command is forbidden until it is named")]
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
        | Command::AppendLines { worker, .. }
        | Command::GiveToken { worker, .. }
        | Command::Finish { worker, .. }
        | Command::Leave { worker, .. } => *worker,
        _ => {
            return Err(format!("worker {me} may do the work of its own leases, and nothing else"));
        }
    };
    if named == me { Ok(()) } else { Err(format!("worker {me} may not speak for worker {named}")) }
}
