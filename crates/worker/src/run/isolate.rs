//! Completes the process of a job with its isolation, its own `HOME`, and the variables of its files.

use std::path::Path;

use stint_declare::Action;
use stint_guardian::Mechanism;

use super::invocation::Invocation;
use super::{Context, environment_file};
use crate::isolation::{HOME, JobProcess};

/// Prepares a process of the action `name`, or returns why it cannot start. Returns notes for its output. Reads
/// the disk.
pub(crate) fn isolate(
    context: &Context,
    name: &str,
    action: &Action,
    invocation: &mut Invocation,
) -> Result<Vec<String>, String> {
    let Context { isolator, job_dir, workspace, .. } = context;
    let Invocation { account, confinement, environment, program, working_dir, .. } = invocation;
    let process = JobProcess {
        action_name: name,
        confinement,
        account: account.as_ref(),
        job_dir,
        workspace: workspace.as_deref(),
    };
    let isolation = isolator
        .prepare(&process)
        .map_err(|error| format!("cannot create {}: {error}", job_dir.display()))?;
    let hiding = |path: &Path| {
        let isolation = isolation.as_ref()?;
        let is_revealed = isolation.revealed.iter().any(|dir| path.starts_with(dir));
        isolation.hidden.iter().find(|it| path.starts_with(it) && !is_revealed)
    };
    for path in [working_dir.join(&*program), working_dir.clone()] {
        if let Some(hidden) = hiding(&path) {
            return Err(format!(
                "cannot use {}: jobs cannot reach {}, which belongs to stint; keep the job's files elsewhere",
                path.display(),
                hidden.display()
            ));
        }
    }
    // An action that names its user gets that user's home, as under cron.
    let is_usable = |home: &String| confinement.user.is_some() && hiding(home.as_ref()).is_none();
    if process.is_workers_user()
        && !action.environment.contains_key("HOME")
        && !environment.get("HOME").is_some_and(is_usable)
    {
        environment.insert("HOME".to_owned(), job_dir.join(HOME).to_string_lossy().into_owned());
    }
    // Landlock allows no new file next to a hidden one.
    if let Some(isolation) = &isolation
        && isolation.mechanism == Mechanism::Landlock
        && isolation.hidden.iter().any(|path| path.starts_with("/tmp"))
        && let Some(home) = environment.get("HOME").cloned()
    {
        environment.entry("TMPDIR".to_owned()).or_insert(home);
    }
    let notes = environment_file::add(context, action, |path| hiding(path).is_some(), environment)?;
    invocation.release.rules_date = isolation.as_ref().and_then(|_| isolator.rules_date());
    invocation.isolation = isolation;
    Ok(notes)
}
