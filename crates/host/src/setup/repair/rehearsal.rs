//! `stint repair --rehearse`: reports what a takeover would do now.

use std::collections::BTreeMap;
use std::fs::Permissions;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::time::Duration;

use anyhow::Context as _;
use stint_consensus::Rehearsal;
use stint_console::exit::Exit;
use stint_console::print;
use stint_core::State;
use stint_server::config::Config;
use stint_storage::Store;
use stint_text::{counted, in_two_units};
use tempfile::TempDir;

use super::{check_identity, describe_survivor, now};
use crate::limits::{REHEARSAL_ACTIONS_MAX, REHEARSAL_AGE_MAX};

pub(super) fn run(config: &Config, copy_to: Option<&Path>) -> anyhow::Result<Exit> {
    let dir = config.data_dir.as_path();
    let found = Store::identity_of(dir)?;
    check_identity(
        config,
        found.with_context(|| format!("{}: there is no data to take over with", dir.display()))?,
    )?;
    let (scratch, now) = (scratch_dir(dir, copy_to)?, now());
    let rehearsal = stint_consensus::rehearse(dir, scratch.path(), config.id, &config.member, now)
        .with_context(|| {
            format!("{}: the rehearsal has failed; nothing was changed", dir.display())
        })?;
    print::text(&describe_survivor(dir, &rehearsal.survivor))?;
    let age = rehearsal.survivor.last_at.map_or(Duration::ZERO, |at| now.since(at).into());
    print::line(&format!("the data is {} old", in_two_units(age)))?;
    print_work(&rehearsal.state)?;
    let gaps = gaps(&rehearsal, age);
    if gaps.is_empty() {
        print::line("a takeover would be complete; nothing was changed")?;
        return Ok(Exit::Done);
    }
    print::line(&format!(
        "a takeover would be incomplete: {}; nothing was changed",
        gaps.join(", and ")
    ))?;
    Ok(Exit::Failed)
}

/// Creates a private directory that is deleted afterwards. A packaged replica cannot write next to its data.
fn scratch_dir(dir: &Path, copy_to: Option<&Path>) -> anyhow::Result<TempDir> {
    let mut builder = tempfile::Builder::new();
    builder.prefix("stint-rehearsal-").permissions(Permissions::from_mode(0o700));
    let created = match copy_to {
        Some(parent) => builder.tempdir_in(parent),
        None => builder.tempdir_in(dir.join("..")).or_else(|_| builder.tempdir_in("/var/tmp")),
    };
    created.context("cannot create a directory for the copy; name a writable one with --copy-to")
}

fn print_work(state: &State) -> anyhow::Result<()> {
    let mut held = BTreeMap::<&str, usize>::new();
    for job in state.jobs().filter(|job| job.step().is_none() && state.restore_of(job).is_some()) {
        *held.entry(&job.spec.action).or_default() += 1;
    }
    let jobs = counted(held.values().sum::<usize>(), "job");
    print::line(&format!("a takeover would hold {jobs}, and the ticks since the last entry"))?;
    for (action, count) in held.iter().take(REHEARSAL_ACTIONS_MAX) {
        print::line(&format!("  {action}: {count}"))?;
    }
    if let more @ 1.. = held.len().saturating_sub(REHEARSAL_ACTIONS_MAX) {
        print::line(&format!("  and those of {}", counted(more, "other action")))?;
    }
    if let runs @ 1.. = state.workers().map(|worker| worker.runs.len()).sum::<usize>() {
        print::line(&format!(
            "it would wait for {} with a disconnect_timeout",
            counted(runs, "run")
        ))?;
    }
    Ok(())
}

fn gaps(rehearsal: &Rehearsal, age: Duration) -> Vec<&'static str> {
    let is_outdated = rehearsal.had_workers && age > REHEARSAL_AGE_MAX;
    let all = [
        (is_outdated, "the replica has stopped receiving entries"),
        (rehearsal.lacks_output, "it is still fetching job output"),
        (rehearsal.lacks_secret_key, "it lacks the key of the stored secrets"),
    ];
    all.into_iter().filter_map(|(applies, text)| applies.then_some(text)).collect()
}
