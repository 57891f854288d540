//! Stops a team's job that fills a shared disk through its workspace, its result file or its input files.
//!
//! A check reads only the free space. Files are measured when a disk that is three quarters full has lost another part
//! of its free space, so their number does not matter on a disk that stays as it is. Only a job that is writing is
//! stopped, because the files of other teams also reduce a share.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::SystemTime;

use parking_lot::Mutex;
use stint_core::{Exit, ExitCause, Job, LeaseId, Quota, TeamReserve};
use tokio::sync::watch;
use tokio::time::Instant;

use super::disk_share::{Space, measure, measure_changed};
use super::input::InputFiles;
use super::orders::{self, Orders};
use super::{Context, result, workspace};
use crate::handover::format::TeamFiles;
use crate::host::wait::blocking;
use crate::isolation::FILES;
use crate::limits::disk::{FILE_TIME_LAG, MEASURE_DIVISOR};
use crate::limits::{DISK_WATCH_IGNORED_BYTES, DISK_WATCH_PAUSE};

/// A workspace is deleted if its newest files are this many times the free space: they have half of the reserve.
const DELETE_FACTOR: u64 = 7;

/// The runs of teams on one worker.
#[derive(Default)]
pub(crate) struct WatchedRuns {
    runs: Mutex<BTreeMap<u64, TeamFiles>>,
    is_shared: AtomicBool,
}

impl WatchedRuns {
    /// Records the users of the host's disks. A team that has them to itself is not stopped.
    pub(crate) fn set_users(&self, teams: &BTreeSet<String>, has_replica: bool) {
        self.is_shared.store(has_replica || teams.len() > 1, Ordering::Relaxed);
    }

    pub(super) fn is_shared(&self) -> bool {
        self.is_shared.load(Ordering::Relaxed)
    }

    pub(crate) fn all(&self) -> BTreeMap<u64, TeamFiles> {
        self.runs.lock().clone()
    }
}

/// The supervision of one run. It passes the agent's orders on, and adds its own.
pub(crate) struct DiskWatch {
    probe: Arc<Probe>,
    from_agent: watch::Receiver<Orders>,
    to_run: watch::Sender<Orders>,
}

/// The part of a [`DiskWatch`] that blocking threads use.
struct Probe {
    context: Context,
    lease: LeaseId,
    files: TeamFiles,
    started_at: SystemTime,
    last: Mutex<LastCheck>,
}

struct LastCheck {
    /// The start of the last check that found the team within its shares.
    at: SystemTime,
    /// The free space below which each kind of file is measured.
    thresholds: BTreeMap<TeamReserve, u64>,
}

/// Returns the files to watch, if the job belongs to a team.
pub(crate) fn files_of(
    context: &Context,
    job: &Job,
    lease: LeaseId,
    inputs: &InputFiles,
) -> Option<TeamFiles> {
    let team = context.secrets.scope.team.clone()?;
    let workspace = job.workspace().map(|link| context.workspaces.record_of(link));
    let result =
        result::local_path(&context.isolator.homes.link_to(&context.owner).join(FILES), lease);
    Some(TeamFiles { team, workspace, inputs: inputs.0.iter().cloned().chain([result]).collect() })
}

/// Registers a run that has seen no order yet, and replaces its `orders`.
pub(crate) fn start(
    context: &Context,
    lease: LeaseId,
    files: TeamFiles,
    orders: &mut watch::Receiver<Orders>,
) -> DiskWatch {
    context.watched.runs.lock().insert(lease.0, files.clone());
    let (to_run, receiver) = watch::channel(Orders::default());
    let started_at = SystemTime::now() - FILE_TIME_LAG;
    let last = Mutex::new(LastCheck { at: started_at, thresholds: BTreeMap::new() });
    let probe = Arc::new(Probe { context: context.clone(), lease, files, started_at, last });
    DiskWatch { probe, from_agent: std::mem::replace(orders, receiver), to_run }
}

impl DiskWatch {
    /// Drives a run, and makes it fail without a retry if it takes its team beyond a share.
    pub(crate) async fn during(mut self, run: impl Future<Output = Option<Exit>>) -> Option<Exit> {
        let (mut run, mut reason) = (std::pin::pin!(run), None);
        let mut excess = std::pin::pin!(Arc::clone(&self.probe).wait_for_excess());
        let probe = Arc::clone(&self.probe);
        let has_workspace = probe.files.workspace.is_some() && probe.context.watched.is_shared();
        let free_before =
            if has_workspace { blocking(move || probe.workspace_free_bytes()).await } else { None };
        let mut exit = loop {
            tokio::select! {
                biased;
                _ = orders::next(&mut self.from_agent) => {}
                exit = &mut run => break exit?,
                found = &mut excess, if reason.is_none() => reason = Some(found),
            }
            let mut orders = *self.from_agent.borrow();
            if reason.is_some() {
                (orders.is_canceled, orders.end_by) = (true, Some(Instant::now()));
            }
            self.to_run.send_replace(orders);
        };
        reason = reason.filter(|_| exit.cause == ExitCause::Canceled);
        if let Some(free_before) = free_before {
            let probe = Arc::clone(&self.probe);
            reason = blocking(move || probe.restore_reserve(free_before)).await.or(reason);
        }
        if let Some(reason) = reason.filter(|_| !self.from_agent.borrow().is_canceled) {
            exit.cause = ExitCause::BadResult(reason);
        }
        Some(exit)
    }
}

impl Drop for DiskWatch {
    fn drop(&mut self) {
        self.probe.context.watched.runs.lock().remove(&self.probe.lease.0);
    }
}

impl Probe {
    /// Returns the reason for stopping the run, once there is one.
    async fn wait_for_excess(self: Arc<Self>) -> String {
        loop {
            tokio::time::sleep(DISK_WATCH_PAUSE).await;
            let probe = Arc::clone(&self);
            if self.context.watched.is_shared()
                && let Some(reason) = blocking(move || probe.check()).await
            {
                return reason;
            }
        }
    }

    fn check(&self) -> Option<String> {
        let (mut last, now) = (self.last.lock(), SystemTime::now() - FILE_TIME_LAG);
        let workspace = self.files.workspace.iter().map(|it| workspace::files_in(it)).collect();
        let temporary = temporary_files(&self.context, self.lease, &self.files);
        let reason = self
            .excess(&mut last, TeamReserve::WorkspaceBytes, workspace)
            .or_else(|| self.excess(&mut last, TeamReserve::ResultBytes, temporary));
        if reason.is_none() {
            last.at = now;
        }
        reason
    }

    /// Describes the excess if the run is writing to `own` while its team is over its share.
    fn excess(
        &self,
        last: &mut LastCheck,
        reserve: TeamReserve,
        own: Vec<PathBuf>,
    ) -> Option<String> {
        let (device, space) =
            own.iter().find_map(|it| Some((device_of(it)?, Space::of(it.parent()?)?)))?;
        let Space { total_bytes, free_bytes } = space;
        let next = free_bytes - free_bytes / MEASURE_DIVISOR;
        let threshold = last.thresholds.entry(reserve).or_insert(u64::MAX);
        if free_bytes >= (total_bytes - Quota::default_share(total_bytes)).min(*threshold) {
            *threshold = next.max(*threshold);
            return None;
        }
        *threshold = next;
        if measure_changed(own.clone(), last.at) == 0
            || measure_changed(own, self.started_at) <= DISK_WATCH_IGNORED_BYTES
        {
            return None;
        }
        let all: Vec<_> = if reserve == TeamReserve::WorkspaceBytes {
            self.context.workspaces.of_teams().collect()
        } else {
            results(&self.context).collect()
        };
        let team = &self.files.team;
        let paths =
            all.into_iter().filter(|(of, path)| of == team && device_of(path) == Some(device));
        let used = measure(paths.map(|(_, path)| path).collect());
        let limit = Quota::default_share(used.saturating_add(free_bytes));
        (used > limit).then(|| format!(
            "the job was killed, because the team \"{team}\" is over its share of {reserve} on this worker ({used} of \
             {limit} bytes); write less, or delete its old workflow runs or result files"
        ))
    }

    fn workspace_free_bytes(&self) -> Option<u64> {
        Some(Space::of(&workspace::files_in(self.files.workspace.as_ref()?))?.free_bytes)
    }

    /// Deletes the workspace of a run that has ended, if it has filled the disk faster than a check could stop it.
    fn restore_reserve(&self, free_before: u64) -> Option<String> {
        let free_bytes = self.workspace_free_bytes().filter(|free| *free < free_before / 2)?;
        let files = workspace::files_in(self.files.workspace.as_ref()?);
        let written = measure_changed(vec![files.clone()], self.last.lock().at);
        if written <= free_bytes.saturating_mul(DELETE_FACTOR).max(DISK_WATCH_IGNORED_BYTES) {
            return None;
        }
        if let Err(error) = fs::remove_dir_all(&files) {
            tracing::warn!(path = %files.display(), %error, "cannot remove a workspace that fills the disk");
            return None;
        }
        Some(format!(
            "the run's workspace was deleted, because the team \"{}\" was far over its share of {} on this worker \
             ({written} bytes written, {free_bytes} left); write less, and retry the run with --again",
            self.files.team,
            TeamReserve::WorkspaceBytes
        ))
    }
}

/// Lists the stored results and the temporary files of running jobs, each with its team.
pub(super) fn results(context: &Context) -> impl Iterator<Item = (String, PathBuf)> {
    let running = context.watched.all().into_iter().flat_map(|(lease, files)| {
        let paths = temporary_files(context, LeaseId(lease), &files);
        paths.into_iter().map(move |path| (files.team.clone(), path))
    });
    context.results_dir.as_deref().into_iter().flat_map(result::of_teams).chain(running)
}

fn temporary_files(context: &Context, lease: LeaseId, files: &TeamFiles) -> Vec<PathBuf> {
    let result = result::path_of(&context.records.dir, lease);
    [result].into_iter().chain(files.inputs.iter().cloned()).collect()
}

fn device_of(path: &Path) -> Option<u64> {
    fs::symlink_metadata(path).ok().map(|found| found.dev())
}
