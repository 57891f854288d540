//! Keeps jobs from filling the data directory's disk through their own directories, because a replica's log may be there.
//!
//! A check reads only the free space, and more often the less there is. Near the reserve, the directories in use are
//! measured each time that another part of it is gone. In the reserve, the jobs of a directory whose growth explains the loss are
//! killed, and their action is refused until the reserve is free again. Their files are deleted only if the log has no space.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use stint_core::{ActionName, Exit, ExitCause, Job, LeaseId};
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::Agent;
use crate::host::disk_use::{DiskUse, deleted_files};
use crate::host::files::remove_all;
use crate::isolation::Owner;
use crate::limits::disk::{
    BLAME_DIVISOR, CHECK_PAUSE_MAX, CHECK_PAUSE_MIN, FILE_TIME_LAG, FILL_BYTES_PER_MS_MAX,
    LOG_BYTES, MEASURE_DIVISOR, MEASURED_SPARE_BYTES, RESERVE_BYTES_MAX, RESERVE_BYTES_MIN,
    RESERVE_DIVISOR, WARNING_LIFETIME,
};
use crate::run::Context;
use crate::run::disk_share::Space;

#[derive(Debug, Default)]
pub(super) struct DiskReserve {
    /// The runs that have used each directory since the last measurement.
    users: BTreeMap<PathBuf, User>,
    /// Empty while a check has it.
    gauge: Gauge,
    spare_bytes: u64,
    due: Option<Instant>,
    pub(super) checks: JoinSet<Reading>,
    /// The runs that were killed, with the reasons.
    killed: BTreeMap<LeaseId, String>,
    /// The actions that have used the reserve, each with a description and the end of its warning.
    blamed: BTreeMap<String, (String, Instant)>,
}

#[derive(Debug, Clone, Default)]
struct User {
    is_workspace: bool,
    running: BTreeMap<LeaseId, (ActionName, SystemTime)>,
    /// The first of the runs that have ended.
    ended: Option<(ActionName, SystemTime)>,
}

/// The state of the checks, which block.
#[derive(Debug, Default)]
struct Gauge {
    /// The time and the free space from which a loss is counted.
    mark: Option<(SystemTime, u64)>,
    sizes: BTreeMap<PathBuf, DiskUse>,
    /// The files to delete if the log runs out of space, last first.
    expendable: Vec<PathBuf>,
}

/// The result of a check.
#[derive(Debug, Default)]
pub(super) struct Reading {
    gauge: Gauge,
    /// The free space above the reserve.
    spare_bytes: u64,
    /// Whether a new mark was set, and so the runs that have ended no longer matter.
    is_new_mark: bool,
    /// The directories that explain a loss, with their real paths.
    blamed: Vec<(User, PathBuf)>,
}

impl DiskReserve {
    pub(super) fn new(has_processes: bool) -> Self {
        Self { due: has_processes.then(Instant::now), ..Self::default() }
    }

    pub(super) fn due(&self) -> Option<Instant> {
        self.due.filter(|_| self.checks.is_empty())
    }

    /// Ends the watch of a run, and gives one that was killed its reason.
    pub(super) fn end(&mut self, lease: LeaseId, exit: Option<&mut Exit>) {
        for user in self.users.values_mut() {
            let run = user.running.remove(&lease);
            user.ended = user.ended.take().or(run);
        }
        if let Some((reason, exit)) = self.killed.remove(&lease).zip(exit) {
            exit.cause = ExitCause::BadResult(reason);
        }
    }

    pub(super) fn warnings(&self) -> impl Iterator<Item = &String> {
        self.blamed.values().map(|(text, _)| text)
    }

    /// Returns the actions that must not start, with the reasons.
    pub(super) fn refusals(&self) -> impl Iterator<Item = (String, String)> {
        let all = self.blamed.iter().filter(|_| self.spare_bytes == 0);
        all.map(|(name, (text, _))| (name.clone(), text.clone()))
    }

    fn pause(&self) -> Duration {
        Duration::from_millis(self.spare_bytes / FILL_BYTES_PER_MS_MAX)
            .clamp(CHECK_PAUSE_MIN, CHECK_PAUSE_MAX)
    }
}

impl Agent {
    /// Watches the directories of a run that has started at `since`.
    pub(super) fn watch_disk(
        &mut self,
        job: &Job,
        lease: LeaseId,
        owner: &Owner,
        since: SystemTime,
    ) {
        let Context { isolator, workspaces, runner: None, .. } = &self.context else { return };
        let workspace = job.workspace().map(|link| (workspaces.link_to(link), true));
        for (dir, is_workspace) in
            workspace.into_iter().chain([(isolator.homes.link_to(owner), false)])
        {
            let user =
                self.disk.users.entry(dir).or_insert(User { is_workspace, ..User::default() });
            user.running.insert(lease, (job.spec.action.clone(), since - FILE_TIME_LAG));
        }
        self.disk.due = self.disk.due.map(|due| due.min(Instant::now() + self.disk.pause()));
    }

    /// Watches a run from before an upgrade in place. The cluster sends its job again when the worker connects.
    pub(super) fn watch_adopted(&mut self, job: &Job) {
        if let Some(attempt) = job.running_attempt()
            && attempt.lease <= self.series.adopted_up_to
            && self.inventory.job(attempt.lease) == Some(job.id)
            && let Some((action, _)) = self.find_action(&job.spec.action)
        {
            let owner = self.owner_of(&job.spec.action, &action);
            let since = UNIX_EPOCH + Duration::from_millis(attempt.started_at.as_ms());
            self.watch_disk(job, attempt.lease, &owner, since);
        }
    }

    pub(super) fn check_disk(&mut self, now: Instant) {
        if self.disk.due().is_some_and(|due| due <= now) {
            let (dir, users) = (self.config.data_dir.clone(), self.disk.users.clone());
            let gauge = std::mem::take(&mut self.disk.gauge);
            self.disk.checks.spawn_blocking(move || gauge.read(&dir, users));
        }
    }

    pub(super) fn on_disk_reading(
        &mut self,
        Reading { gauge, spare_bytes, is_new_mark, blamed }: Reading,
    ) {
        let (disk, now) = (&mut self.disk, Instant::now());
        let before = (disk.blamed.len(), disk.refusals().count());
        (disk.gauge, disk.spare_bytes) = (gauge, spare_bytes);
        disk.due = Some(now + if disk.users.is_empty() { CHECK_PAUSE_MAX } else { disk.pause() });
        if let Some((mark, _)) = disk.gauge.mark.filter(|_| is_new_mark) {
            for user in disk.users.values_mut() {
                user.ended.take_if(|(_, started)| *started < mark);
            }
            disk.users.retain(|_, user| !user.running.is_empty() || user.ended.is_some());
        }
        disk.blamed.retain(|_, (_, until)| spare_bytes == 0 || *until > now);
        for (user, dir) in &blamed {
            let (dir, runs) = (dir.display(), user.running.values().chain(&user.ended));
            for action in runs.map(|(action, _)| action).collect::<BTreeSet<_>>() {
                tracing::warn!(%action, %dir, "a job has filled the disk");
                let text = format!(
                    "action \"{action}\" has filled this worker's disk: delete files in {dir}"
                );
                disk.blamed.insert(action.to_string(), (text, now + WARNING_LIFETIME));
            }
            for lease in user.running.keys().filter(|it| self.inventory.job(**it).is_some()) {
                disk.killed.insert(
                    *lease,
                    format!("the job was killed, because {dir} was filling the worker's disk"),
                );
                self.inventory.order(*lease, |it| (it.is_canceled, it.end_by) = (true, Some(now)));
            }
        }
        if !blamed.is_empty() || before != (disk.blamed.len(), disk.refusals().count()) {
            self.declared.filling = disk.refusals().collect();
            self.pending_offer.add();
        }
    }
}

impl Gauge {
    fn read(mut self, data_dir: &Path, users: BTreeMap<PathBuf, User>) -> Reading {
        let now = SystemTime::now() - FILE_TIME_LAG;
        // No replica fits on a smaller disk.
        let space = Space::of(data_dir).filter(|it| it.total_bytes > RESERVE_BYTES_MIN + LOG_BYTES);
        let Space { total_bytes, free_bytes } =
            space.unwrap_or(Space { total_bytes: 0, free_bytes: u64::MAX });
        let reserve = (total_bytes / RESERVE_DIVISOR).clamp(RESERVE_BYTES_MIN, RESERVE_BYTES_MAX);
        let spare_bytes = free_bytes.saturating_sub(reserve);
        let (since, free_before) = self.mark.unwrap_or((now, free_bytes));
        let lost = free_before.saturating_sub(free_bytes);
        let is_new_mark = spare_bytes > MEASURED_SPARE_BYTES
            || free_before.abs_diff(free_bytes) >= free_before / MEASURE_DIVISOR;
        if is_new_mark || self.mark.is_none() {
            self.mark = Some((now, free_bytes));
        }
        let mut blamed = Vec::new();
        if spare_bytes > MEASURED_SPARE_BYTES {
            self.sizes.clear();
        } else {
            let is_due = |dir: &PathBuf| is_new_mark || !self.sizes.contains_key(dir);
            let due: Vec<_> = users.into_iter().filter(|(dir, _)| is_due(dir)).collect();
            self.sizes.retain(|link, _| !is_new_mark || link.exists());
            let deleted = if due.is_empty() { Vec::new() } else { deleted_files() };
            for (link, user) in due {
                // The jobs of other users have no such directory, and a new one may not exist yet.
                let dir = link.canonicalize().unwrap_or_else(|_| link.clone());
                let size = DiskUse::of(&dir, &deleted);
                let earlier = self.sizes.remove(&link);
                // Without an earlier measurement, a changed file may not have grown at all.
                let grown = match &earlier {
                    Some(earlier) => size.bytes.saturating_sub(earlier.bytes),
                    None if free_bytes < LOG_BYTES => size.changed_bytes(since) / 2,
                    None => 0,
                };
                let is_same_disk = Space::of(&dir).is_some_and(|it| it.total_bytes == total_bytes);
                if is_new_mark
                    && spare_bytes == 0
                    && lost > 0
                    && grown > lost / BLAME_DIVISOR
                    && is_same_disk
                {
                    self.expendable.extend(user.expendable(&dir, &size, earlier.as_ref(), since));
                    blamed.push((user, dir));
                }
                self.sizes.insert(link, size);
            }
        }
        // The runs are killed first, and their files are deleted at the next check.
        if blamed.is_empty() {
            self.make_space(data_dir, spare_bytes, reserve);
        }
        Reading { gauge: self, spare_bytes, is_new_mark, blamed }
    }

    fn make_space(&mut self, data_dir: &Path, spare_bytes: u64, reserve: u64) {
        let is_below = |bytes| Space::of(data_dir).is_some_and(|it| it.free_bytes < bytes);
        if spare_bytes > 0 {
            self.expendable.clear();
        } else if is_below(LOG_BYTES) {
            while let Some(path) = self.expendable.pop_if(|_| is_below(reserve)) {
                if remove_all(&path).is_ok() {
                    tracing::warn!(path = %path.display(), "deleted a job's file, because the disk is full");
                }
            }
        }
    }
}

impl User {
    /// Returns what these runs have created to fill the disk.
    fn expendable(
        &self,
        dir: &Path,
        size: &DiskUse,
        earlier: Option<&DiskUse>,
        mark: SystemTime,
    ) -> Vec<PathBuf> {
        let started = self.running.values().chain(&self.ended).map(|(_, at)| *at).min();
        let files = match earlier.zip(started) {
            Some((earlier, started)) => size.new_files(earlier, started),
            None => size.new_files(&DiskUse::default(), mark),
        };
        // The steps after one that has succeeded must not get a part of its files.
        if self.is_workspace && self.ended.is_some() && !files.is_empty() {
            vec![dir.to_owned()]
        } else {
            files
        }
    }
}
