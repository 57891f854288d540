//! Selects the mechanism that hides stint's files, and proves that it works on this host.
//!
//! A sandbox can refuse any system call, so the test checks the effect: a job tries a file in the data directory, through
//! each mount that shows it and through this process, and this process's memory.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::Path;

use rustix::fs::{Access, access};
use rustix::thread::CapabilitySet;
use stint_guardian::wire::Termination;
use stint_guardian::{Isolation, Launch, Mechanism, PROBE};

use super::view::View;
use crate::host::guardian::Program;
use crate::host::service;

/// Returns the first mechanism that passes the test, or why each has failed. Blocks.
pub(super) fn select(program: &Program, data_dir: &Path, view: &View) -> Result<Mechanism, String> {
    let mut failures = Vec::new();
    for mechanism in candidates() {
        let name = mechanism.name();
        if let Err(error) = test(program, mechanism, data_dir, view) {
            failures.push(format!("with {name}, {error}"));
            continue;
        }
        let passed_over = (!failures.is_empty()).then(|| failures.join("; "));
        tracing::info!(mechanism = name, "jobs cannot reach stint's files");
        if mechanism == Mechanism::Landlock {
            let mut blocked = view.from_jobs.ancestors();
            blocked.retain(|dir| access(*dir, Access::WRITE_OK).is_ok());
            tracing::info!(
                ?blocked,
                passed_over,
                "jobs cannot create files directly in these directories"
            );
        }
        return Ok(mechanism);
    }
    let error = service::with_sandbox(failures.join("; "));
    tracing::warn!(error, "the isolation test failed, so a job could reach stint's files");
    Err(error)
}

/// Orders the mechanisms. Landlock is the last resort, because it can only allow what exists when a job starts.
fn candidates() -> impl Iterator<Item = Mechanism> {
    let namespace = if service::is_capable(CapabilitySet::SYS_ADMIN) {
        Some(Mechanism::Mounts)
    } else {
        // A user namespace has no user but the worker's own.
        let has_users =
            service::is_capable(CapabilitySet::SETUID) || rustix::process::geteuid().is_root();
        (!has_users).then_some(Mechanism::UserNamespace)
    };
    namespace.into_iter().chain([Mechanism::Landlock])
}

fn test(program: &Program, mechanism: Mechanism, data_dir: &Path, view: &View) -> io::Result<()> {
    // An existing file keeps the test working on a full disk.
    let mut files = fs::read_dir(data_dir)?.flatten().map(|entry| entry.path());
    let target = files.find(|path| path.is_file()).unwrap_or_else(|| data_dir.join("probe"));
    if !target.exists() {
        fs::write(&target, "")?;
    }
    let process = Path::new("/proc").join(std::process::id().to_string());
    let through_process = process.join("root").join(target.strip_prefix("/").unwrap_or(&target));
    let aliases = view.mounts.aliases(&target);
    let forbidden = [target, through_process, process.join("mem"), process.join("environ")];
    let launch = Launch {
        name: PROBE.to_owned(),
        arguments: forbidden
            .iter()
            .chain(&aliases)
            .map(|it| it.to_string_lossy().into_owned())
            .collect(),
        isolation: Some(Isolation {
            mechanism,
            hidden: view.from_jobs.paths.clone(),
            revealed: Vec::new(),
            readable: Vec::new(),
            tree: data_dir.to_owned(),
            links: BTreeMap::new(),
            label: PROBE.to_owned(),
            version: 0,
        }),
        ..Launch::default()
    };
    if program.run_test(launch)? != Termination::Code(0) {
        return Err(io::Error::other("a test job could reach them"));
    }
    Ok(())
}
