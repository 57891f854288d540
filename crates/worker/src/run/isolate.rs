//! Completes the process of a job with its isolation, its own `HOME`, and the variables of its files.

use std::path::{Path, PathBuf};

use stint_declare::Action;
use stint_guardian::Mechanism;

use super::invocation::Invocation;
use super::{Context, NotStarted, environment_file};
use crate::host::account;
use crate::isolation::{HOME, JobProcess, Prepared};

/// Prepares a process of the action `name`, or returns why it cannot start. Returns the place of its directories, if
/// it has one, and notes for its output. Reads the disk.
pub(crate) fn isolate(
    context: &Context,
    name: &str,
    action: &Action,
    invocation: &mut Invocation,
) -> Result<(Option<PathBuf>, Vec<String>), NotStarted> {
    let Context { isolator, owner, workspace, .. } = context;
    let Invocation { account, confinement, environment, program, working_dir, .. } = invocation;
    let account_home = match &confinement.user {
        Some(_) => environment.get("HOME").cloned(),
        None => account::own_home(),
    };
    let process = JobProcess {
        action_name: name,
        confinement,
        account: account.as_ref(),
        account_home: account_home.as_deref().map(Path::new),
        has_team: context.secrets.scope.team.is_some(),
        owner,
        workspace: workspace.as_deref(),
    };
    let Prepared { place, isolation, host_version } =
        isolator.prepare(&process).map_err(|error| {
            NotStarted::NotReady(format!("cannot create the job's directories: {error}"))
        })?;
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
            ).into());
        }
    }
    // An action that names its user gets that user's home, as under cron.
    let is_usable = |home: &String| confinement.user.is_some() && hiding(home.as_ref()).is_none();
    if let Some(place) = &place
        && !action.environment.contains_key("HOME")
        && !environment.get("HOME").is_some_and(is_usable)
    {
        environment.insert("HOME".to_owned(), place.join(HOME).to_string_lossy().into_owned());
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
    invocation.release.host_version = host_version;
    invocation.isolation = isolation;
    Ok((place, notes))
}
