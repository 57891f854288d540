//! Reports the settings that are not imported, and pauses a job that does something else without them.

use super::unit::{Entry, Unit};
use crate::plan::Unsupported;

/// The settings that start or need other units whenever a service starts.
const RELATIONS: &str = "Wants Requires Requisite BindsTo Upholds Conflicts OnSuccess OnFailure";

/// The starts of the names of units that a running host has reached anyway.
const BOOT_UNITS: &str =
    "network basic. sysinit. multi-user. default. local-fs. time-sync. time-set. nss- shutdown.";

/// The settings that decide which files, secrets and rights a service has.
const EFFECTIVE: &str = "RequiresMountsFor WantsMountsFor JoinsNamespaceOf RootDirectory RootImage BindPaths \
    BindReadOnlyPaths TemporaryFileSystem MountImages ExtensionImages ExtensionDirectories StateDirectory \
    RuntimeDirectory CacheDirectory LogsDirectory ConfigurationDirectory LoadCredential LoadCredentialEncrypted \
    SetCredential SetCredentialEncrypted ImportCredential PassEnvironment UnsetEnvironment SupplementaryGroups \
    AmbientCapabilities NetworkNamespacePath StandardInputText StandardInputData";

/// Records the remaining settings of a unit as not imported.
pub(super) fn report(unit: &Unit, unsupported: &mut Unsupported) {
    for (at, entry) in unit.entries.iter().enumerate().filter(|(_, entry)| !entry.is_ignorable()) {
        let resets = |later: &Entry| later.key == entry.key && later.value.is_empty();
        match effect(unit, entry).filter(|_| !unit.entries.iter().skip(at).any(resets)) {
            Some(why) => unsupported.add_and_pause(entry.display(), why),
            None => unsupported.add(entry.display(), reason(entry)),
        }
    }
}

/// Describes what the job lacks without the setting, if that changes what it does.
fn effect(unit: &Unit, Entry { key, value, .. }: &Entry) -> Option<&'static str> {
    let is_among = |keys: &str| keys.split_whitespace().any(|one| one == key);
    let is_other = |name: &str| {
        name.rsplit('.').next() != Some("timer")
            && !BOOT_UNITS.split(' ').any(|start| name.starts_with(start))
    };
    if is_among(RELATIONS) && !unit.is_timer() && value.split_whitespace().any(is_other) {
        Some(
            "these units are not started or checked; make the action a workflow with a step for each, or use `notify`",
        )
    } else if (key.starts_with("Condition") || key.starts_with("Assert"))
        && key != "ConditionACPower"
    {
        Some("the job would run without this condition; a `shell` can test it")
    } else if is_among("ExecStop ExecStopPost") {
        Some("an action has one command; use `trap` in a `shell` script")
    } else if key.starts_with("Standard") && value.contains(":/") {
        Some("the job would not use this file; redirect in a `shell` script")
    } else {
        is_among(EFFECTIVE).then_some("not supported; the job would run without it")
    }
}

fn reason(entry: &Entry) -> &'static str {
    match (entry.section.as_str(), entry.key.as_str()) {
        ("Install", _) => "a schedule is active as soon as it is applied",
        ("Timer", "AccuracySec") => "schedules always fire at the exact time",
        ("Unit", "ConditionACPower") => "the job also runs on battery",
        ("Unit", _) => "only relevant to systemd",
        (_, "StandardOutput" | "StandardError" | "SyslogIdentifier") => {
            "output is always stored; read it with `stint job logs`"
        }
        (_, "Restart" | "RestartSec") => "use `retries` to retry a failed job",
        _ => "not supported; the job runs without it",
    }
}
