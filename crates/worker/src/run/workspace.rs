//! The directories that the steps of a workflow run share.
//!
//! `workspaces/ID` in the data directory has an empty file named after each run that has used the workspace. Its symlink
//! `elsewhere` leads to a directory that has `files`: a [place](crate::isolation::places), or a temporary directory for other
//! users, who cannot enter one. The worker owns both kinds, so a job cannot replace `files` by a link. A record without the
//! symlink has `files` itself.

use std::fs::{self, DirBuilder, Permissions};
use std::io;
use std::os::unix::fs::{
    DirBuilderExt as _, MetadataExt as _, PermissionsExt as _, chown, symlink,
};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::Mutex;
use stint_core::{JobId, TeamReserve, WorkspaceLink};
use stint_declare::{Action, MountOptions, Volume};
use stint_guardian::Account;
use stint_worker_api::Cluster;

use super::Context;
use super::disk_share::{DiskShares, Space};
use super::input::Fetched;
use crate::host::files::{entries, remove_all};
use crate::host::wait::blocking;
use crate::host::{account, service};
use crate::isolation::places::{ELSEWHERE, Places, WORKSPACES};
use crate::limits::{WORKSPACE_SWEEP_PAUSE, WORKSPACES_PER_SWEEP_MAX};

mod inventory;

const VARIABLE: &str = "STINT_WORKSPACE";
const CONTAINER_DIR: &str = "/run/stint/workspace";
const FILES: &str = "files";

/// The file in a record whose directory was lost, and then created again for a step that reports the failure.
const LOST: &str = "lost";

/// The file in a record that has the name of its team.
const TEAM: &str = "team";

/// The place for the workspaces of other users. Unlike `/tmp`, it is on disk and survives a reboot.
const SHARED_DIR: &str = "/var/tmp";

/// The workspaces of one worker.
pub(crate) struct Workspaces {
    dir: PathBuf,
    places: Arc<Places>,
    /// Held while a workspace is opened, because the first steps of a run can start together.
    opening: Mutex<()>,
    shares: DiskShares,
}

/// Opens the workspace of a job, if it has one, and returns the variable with its path. Fills that path into the
/// action's `working_dir`.
pub(crate) async fn enter(
    context: &mut Context,
    declared: &mut Arc<Action>,
    fetched: &mut Fetched,
) -> Result<Option<(String, String)>, String> {
    let Some((link, run)) = fetched.job.workspace().zip(fetched.job.step().map(|step| step.root))
    else {
        if declared.dir_in_workspace().is_some() {
            return Err("`working_dir` names the workspace, but the job is not a step of a workflow that has one".to_owned());
        }
        return Ok(None);
    };
    let (all, is_container) = (Arc::clone(&context.workspaces), declared.container.is_some());
    let (action, team) = (Arc::clone(declared), context.secrets.scope.team.clone());
    let is_item = fetched.job.step().is_some_and(|step| step.item.is_some());
    let checks_item = is_item && context.watched.is_shared();
    let follows_failure = fetched.job.step().is_some_and(|it| it.context.failed_steps.is_some());
    let open = move || {
        let account = if is_container {
            all.creator(link, action.confinement.user.as_deref())
        } else {
            account::resolve(&action.confinement)?.account
        };
        all.open_for(team.as_deref(), link, run, account.as_ref())
            .and_then(|files| match team.as_deref().filter(|_| checks_item) {
                Some(team) => all.check_item(team, &files).map(|()| files),
                None => Ok(files),
            })
            .and_then(|files| all.track_files(link, run, follows_failure).map(|()| files))
            .map_err(|error| format!("cannot use the run's workspace: {error}"))
    };
    let mut path = context.workspace.insert(blocking(open).await?).to_string_lossy().into_owned();
    if is_container {
        let source = std::mem::replace(&mut path, CONTAINER_DIR.to_owned());
        fetched.volumes.push(Volume {
            source,
            target: path.clone(),
            options: MountOptions::default(),
        });
    }
    if let Some(dir) = declared.dir_in_workspace().map(|dir| Path::new(&path).join(dir)) {
        Arc::make_mut(declared).working_dir = Some(dir.components().collect());
    }
    Ok(Some((VARIABLE.to_owned(), path)))
}

impl Workspaces {
    pub(crate) fn new(data_dir: &Path, places: Arc<Places>) -> Self {
        Self {
            dir: data_dir.join(WORKSPACES),
            places,
            opening: Mutex::default(),
            shares: DiskShares::default(),
        }
    }

    /// Lists the files before a step that follows a failure, and looks for them before the other steps of a resumed run.
    fn track_files(
        &self,
        link: WorkspaceLink,
        run: JobId,
        follows_failure: bool,
    ) -> io::Result<()> {
        let _opening = self.opening.lock();
        let record = self.record_of(link);
        if follows_failure {
            inventory::take(&record, &files_in(&record), run);
            return Ok(());
        }
        inventory::settle(&record, &files_in(&record), run, link.checks_files)
    }

    /// Refuses a new workspace to a team that is over its share. Runs that have one continue, and can clean up.
    fn check_share(&self, link: WorkspaceLink, team: &str, space: Space) -> io::Result<()> {
        if self.dir.join(link.id.to_string()).exists() {
            return Ok(());
        }
        self.check_team(team, space)
    }

    fn check_team(&self, team: &str, space: Space) -> io::Result<()> {
        self.shares.take(team, TeamReserve::WorkspaceBytes, 0, space, || {
            self.of_teams().filter(|(owner, _)| owner == team).map(|(_, path)| path).collect()
        })
    }

    /// Refuses an item to a team that is over its share, because any number of small items could fill the disk.
    fn check_item(&self, team: &str, files: &Path) -> io::Result<()> {
        Space::of(files).map_or(Ok(()), |space| self.check_team(team, space))
    }

    /// Returns a path to the files of a workspace that only the worker can use. It may not exist yet.
    pub(crate) fn link_to(&self, link: WorkspaceLink) -> PathBuf {
        self.record_of(link).join(FILES)
    }

    pub(super) fn record_of(&self, link: WorkspaceLink) -> PathBuf {
        self.dir.join(link.id.to_string())
    }

    /// Lists the workspaces of teams, each with its team.
    pub(super) fn of_teams(&self) -> impl Iterator<Item = (String, PathBuf)> {
        entries(&self.dir).filter_map(|record| {
            let team = fs::read_to_string(record.join(TEAM)).ok()?;
            Some((team, elsewhere(&record).unwrap_or(record)))
        })
    }

    /// Opens the workspace for a step of a team, or of the cluster.
    fn open_for(
        &self,
        team: Option<&str>,
        link: WorkspaceLink,
        run: JobId,
        account: Option<&Account>,
    ) -> io::Result<PathBuf> {
        let Some(team) = team else { return self.open(link, run, account) };
        let is_other = account.is_some_and(|it| it.uid != rustix::process::geteuid().as_raw());
        if let Some(space) = Space::of(if is_other { Path::new(SHARED_DIR) } else { &self.dir }) {
            self.check_share(link, team, space)?;
        }
        let files = self.open(link, run, account)?;
        // A step that cleans up must start on a full disk too.
        fs::write(self.dir.join(link.id.to_string()).join(TEAM), team).ok();
        Ok(files)
    }

    /// Returns the account for which a container creates the workspace, so that host steps with its uid can enter.
    /// Only root runs such steps, and only the image knows what a user name means.
    fn creator(&self, link: WorkspaceLink, user: Option<&str>) -> Option<Account> {
        let uid = user?.parse().ok().filter(|_| rustix::process::geteuid().is_root())?;
        // The container engine cannot see a sandbox's private temporary directory.
        if service::sandbox().is_some() {
            return None;
        }
        let is_new = !self.dir.join(link.id.to_string()).exists();
        is_new.then(|| Account { uid, gid: uid, groups: Vec::new(), label: String::new() })
    }

    /// Returns the directory for a step of `run` that runs as `account`, and creates it for the first step.
    fn open(
        &self,
        link: WorkspaceLink,
        run: JobId,
        account: Option<&Account>,
    ) -> io::Result<PathBuf> {
        let (_opening, record) = (self.opening.lock(), self.dir.join(link.id.to_string()));
        let account = account.filter(|it| it.uid != rustix::process::geteuid().as_raw());
        DirBuilder::new().recursive(true).mode(0o700).create(&record)?;
        fs::write(record.join(run.to_string()), "")?;
        let mut files = files_in(&record);
        let exists = files.try_exists()?;
        if !link.is_used {
            fs::remove_file(record.join(LOST)).ok();
        } else if !exists || record.join(LOST).exists() {
            if !link.is_optional {
                return Err(io::Error::other(
                    "it was deleted, with the files of earlier steps; retry the run with --again",
                ));
            }
            fs::write(record.join(LOST), "")?;
        }
        if !exists {
            files = create(&self.places, &record, account)?;
            symlink(Path::new(ELSEWHERE).join(FILES), record.join(FILES)).ok();
        }
        let owner = fs::metadata(&files)?.uid();
        if account.is_some_and(|it| it.uid != owner) {
            return Err(io::Error::other(format!(
                "it belongs to uid {owner}; give all steps the same `user`, as a number for a container"
            )));
        }
        files.canonicalize()
    }

    /// Removes the workspaces whose runs were removed. Never returns.
    pub(crate) async fn sweep(self: Arc<Self>, cluster: Cluster) {
        let mut entries = None;
        loop {
            tokio::time::sleep(WORKSPACE_SWEEP_PAUSE).await;
            let dir = self.dir.clone();
            let (records, runs, rest) = blocking(move || {
                let mut entries = entries.or_else(|| fs::read_dir(dir).ok());
                let some = entries.iter_mut().flatten().take(WORKSPACES_PER_SWEEP_MAX);
                let records: Vec<_> = some.flatten().map(|entry| entry.path()).collect();
                let runs: Vec<_> = records.iter().flat_map(|record| runs_of(record)).collect();
                let rest = entries.filter(|_| records.len() == WORKSPACES_PER_SWEEP_MAX);
                (records, runs, rest)
            })
            .await;
            entries = rest;
            if !runs.is_empty()
                && let Ok(removed) = cluster.removed_runs(runs).await
            {
                blocking(move || {
                    for record in &records {
                        remove_if_unused(record, &removed);
                    }
                })
                .await;
            }
        }
    }
}

fn create(places: &Places, record: &Path, account: Option<&Account>) -> io::Result<PathBuf> {
    let with_mode = |dir: PathBuf, mode| {
        DirBuilder::new().mode(0o700).create(&dir)?;
        fs::set_permissions(&dir, Permissions::from_mode(mode)).map(|()| dir)
    };
    // Only its image knows a container's user. The place keeps the host's other users out.
    let Some(account) = account else { return with_mode(places.open(record)?.join(FILES), 0o777) };
    fs::remove_file(record.join(ELSEWHERE)).ok();
    let random = getrandom::u64().map_err(|error| io::Error::other(error.to_string()))?;
    let outer = Path::new(SHARED_DIR).join(format!("stint-workspace-{random:016x}"));
    symlink(&outer, record.join(ELSEWHERE))?;
    let files = with_mode(with_mode(outer, 0o711)?.join(FILES), 0o700)?;
    chown(&files, Some(account.uid), Some(account.gid))?;
    Ok(files)
}

/// Returns the directory that the steps get.
pub(super) fn files_in(record: &Path) -> PathBuf {
    elsewhere(record).as_deref().unwrap_or(record).join(FILES)
}

/// Returns the directory outside the record. Any user can reuse its name after a cleanup of temporary files.
fn elsewhere(record: &Path) -> Option<PathBuf> {
    let outer = record.join(fs::read_link(record.join(ELSEWHERE)).ok()?);
    let found = fs::symlink_metadata(&outer).ok()?;
    (found.is_dir() && found.uid() == rustix::process::geteuid().as_raw()).then_some(outer)
}

fn runs_of(record: &Path) -> Vec<JobId> {
    let entries = fs::read_dir(record).into_iter().flatten().flatten();
    entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok()).collect()
}

fn remove_if_unused(record: &Path, removed: &[JobId]) {
    let runs = runs_of(record);
    if runs.is_empty() || !runs.iter().all(|run| removed.contains(run)) {
        return;
    }
    let files = elsewhere(record).unwrap_or_else(|| record.join(FILES));
    if let Err(error) = remove_all(&files)
        && error.kind() != io::ErrorKind::NotFound
    {
        tracing::warn!(path = %files.display(), %error, "cannot remove the workspace of a removed run; delete it by hand");
        // Without its runs, the record is not tried again.
        for run in runs {
            fs::remove_file(record.join(run.to_string())).ok();
        }
    }
    fs::remove_dir_all(record).ok();
}

#[cfg(test)]
mod tests {
    use super::*;

    const RUNS: [JobId; 2] = [JobId::from_bytes([1; 16]), JobId::from_bytes([2; 16])];
    const LINK: WorkspaceLink = WorkspaceLink {
        owner: RUNS[0],
        id: RUNS[0],
        is_used: false,
        checks_files: false,
        is_optional: false,
    };

    fn workspaces(dir: &Path) -> Workspaces {
        let data_dir = dir.join("data");
        fs::create_dir(&data_dir).unwrap();
        Workspaces::new(&data_dir, Arc::new(Places::locate(&data_dir, true)))
    }

    #[test]
    fn a_workspace_stays_until_its_last_run_is_removed() {
        let dir = tempfile::tempdir().unwrap();
        let all = workspaces(dir.path());
        let [files, resumed] = RUNS.map(|run| all.open(LINK, run, None).unwrap());
        remove_if_unused(&all.record_of(LINK), &RUNS[..1]);
        assert!(files == resumed && files.exists());
        remove_if_unused(&all.record_of(LINK), &RUNS);
        assert_eq!(fs::read_dir(&all.dir).unwrap().count(), 0);
        assert!(!files.parent().unwrap().exists());
    }

    #[test]
    fn a_step_of_another_user_is_refused() {
        let dir = tempfile::tempdir().unwrap();
        let all = workspaces(dir.path());
        all.open(LINK, RUNS[0], None).unwrap();
        let other = Account { uid: 54_321, gid: 54_321, groups: Vec::new(), label: String::new() };
        assert!(
            all.open(LINK, RUNS[0], Some(&other)).unwrap_err().to_string().contains("same `user`")
        );
    }

    #[test]
    #[ignore = "needs only root"]
    fn a_host_step_follows_a_container_of_its_uid() {
        let dir = tempfile::tempdir().unwrap();
        let all = workspaces(dir.path());
        let first = all.open(LINK, RUNS[0], all.creator(LINK, Some("54321")).as_ref()).unwrap();
        let host = Account { uid: 54_321, gid: 1, groups: Vec::new(), label: String::new() };
        let second = all.open(LINK, RUNS[0], Some(&host));
        remove_if_unused(&all.dir.join(LINK.id.to_string()), &RUNS);
        assert_eq!(second.unwrap(), first);
    }

    #[test]
    fn a_team_over_its_share_gets_no_new_workspace() {
        let dir = tempfile::tempdir().unwrap();
        let all = workspaces(dir.path());
        let files = all.open_for(Some("busy"), LINK, RUNS[0], None).unwrap();
        fs::write(files.join("large"), vec![1; 400_000]).unwrap();
        let space = Space { total_bytes: 1_000_000, free_bytes: 100_000 };
        let new = WorkspaceLink { id: RUNS[1], ..LINK };
        assert!(
            all.check_share(new, "busy", space).unwrap_err().to_string().contains("over its share")
        );
        all.check_share(LINK, "busy", space).unwrap();
        all.check_share(new, "quiet", space).unwrap();
    }
}
