//! Names every kind of command, so that a test can require the generator to produce each one.
//!
//! A new variant does not compile until it is listed here, and then fails that test until it has a move.

use stint_core::{
    BackfillChange, Bulk, ClaimScope, Command, DeclaredChange, Disconnect, ExitCause, JobResult,
    MembersChange, RemoteWorkersChange, Report, Rule, RuleKey, SecretsChange, Start,
};

/// Defines `KINDS`, and for each enum a function that returns the kind of a value.
macro_rules! kinds {
    ($($function:ident: $name:ident { $($variant:ident)* })*) => {
        pub(crate) const KINDS: &[&str] =
            &[$($(concat!(stringify!($name), "::", stringify!($variant)),)*)*];

        $(fn $function(value: &$name) -> &'static str {
            match value {
                $($name::$variant { .. } => concat!(stringify!($name), "::", stringify!($variant)),)*
            }
        })*
    };
}

kinds! {
    command: Command {
        Tick Submit SubmitAll Correct Update Cancel ForceCancel Decide EndWaits Bulk PauseQueue ResumeQueue Delete
        SetCapacity Drain Resume Register Offer Confirm Heartbeat Renew Claim AppendLines
        StartMaintenance EndMaintenance
        ReportProgress GiveToken Finish ReportSaturation ReportFullTeams Leave Expire Disconnect
        PutCron DeleteCron Fire PauseCron ResumeCron RunCron Backfill
        PutActionConfig DeleteActionConfig Declare Report ReportConditions SetCheckSecret TestNotifier
        PutSettings Compact Close ResetAdmin ResetAfterRecovery CreateToken RevokeToken Secrets
        Members RemoteWorkers RaiseLevel ResetTime RedateJobs NumberChildren ReportWaits ReportLateStart
    }
    backfill: BackfillChange { Start Extend Cancel Forget Dismiss }
    bulk: Bulk { Cancel Delete Retry Dismiss }
    change: DeclaredChange {
        PutAction RemoveAction PutCron DeleteCron PutActionConfig DeleteActionConfig
        PutCalendar RemoveCalendar PutRule RemoveRule Rename AddRevision
    }
    claim: ClaimScope { Any Exempt }
    disconnect: Disconnect { Reconnect Expire ConfirmOff }
    exit: ExitCause { Own AskedToWait Canceled Deadline Shutdown LeaseLost CouldNotStart NoRetry RetryAfter HoldKey Snooze BadResult Unstarted Interrupted }
    members: MembersChange { Invite Join Remove Lead RevokeInvitation RotateAuthority Assign Forget }
    remote_workers: RemoteWorkersChange { Invite Admit Enroll Revoke Readmit }
    report: Report { Start Success Failure }
    result: JobResult { Inline Reference }
    rule: Rule { Notifier Pool Default Limits Alerts Exclusive Shared Cluster Team Owner RenamedFrom }
    rule_key: RuleKey { Notifier Pool Default Limits Alerts Exclusive Cluster Team Owner RenamedFrom }
    secrets: SecretsChange { Put RefuseOversized Delete ReplaceKey DropKey ReportLines }
    start: Start { After Resume Only }
}

/// Returns the kind of a command, followed by the kinds of the changes in it.
pub(crate) fn kinds_of(value: &Command) -> Vec<&'static str> {
    let mut kinds = vec![command(value)];
    match value {
        Command::Backfill(inner) => kinds.push(backfill(inner)),
        Command::Bulk(inner) => kinds.push(bulk(inner)),
        Command::Claim { scope, .. } => kinds.push(claim(scope)),
        Command::Disconnect(inner) => kinds.push(disconnect(inner)),
        Command::Members(inner) => kinds.push(members(inner)),
        Command::RemoteWorkers(inner) => kinds.push(remote_workers(inner)),
        Command::Report { report: inner, .. } => kinds.push(report(inner)),
        Command::Secrets(inner) => kinds.push(secrets(inner)),
        Command::Submit(new) => kinds.extend(new.start.as_deref().map(start)),
        Command::Finish { runs, .. } => {
            kinds.extend(runs.iter().map(|run| exit(&run.exit.cause)));
            kinds.extend(runs.iter().filter_map(|run| run.result.as_deref().map(result)));
        }
        Command::Declare(new) => {
            kinds.extend(new.changes.iter().map(change));
            kinds.extend(new.changes.iter().filter_map(|one| match one {
                DeclaredChange::PutRule(inner) => Some(rule(inner)),
                DeclaredChange::RemoveRule(key) => Some(rule_key(key)),
                _ => None,
            }));
        }
        _ => {}
    }
    kinds
}
