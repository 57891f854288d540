//! Finds and kills processes that have no working guardian.
//!
//! Each run has a record on disk, written before its guardian may start anything and removed when all of its
//! processes are gone. A record without an active run is a leftover, from an earlier epoch or from a run
//! whose guardian was killed. Its processes are found by cgroup, by guardian (descendants and session), by
//! process group, and by the run ID in their environment. A container is found by name.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Instant;

use parking_lot::Mutex;
use rustix::process::{Pid, Signal};
use stint_core::{JobId, LeaseId};
use stint_guardian::engine::ContainerRef;

use crate::error::Error;
use crate::host::cgroup::{self, Cgroups};
use crate::host::proc::{self, RunId, Stat};
use crate::host::wait::in_place;
use crate::limits::DISK_CHECK_LIFETIME;

/// The run records of one worker: one file per run, named after its lease.
#[derive(Debug)]
pub(crate) struct RunRecords {
    pub(crate) dir: PathBuf,
    /// Distinguishes this worker from others on the host.
    pub(crate) key: String,
    /// The records that should end with their runs. Those of warm processes and idle guardians outlive them.
    active: Mutex<BTreeSet<LeaseId>>,
    /// Whether a probe of the disk has failed since the agent last asked.
    has_disk_failed: AtomicBool,
    /// When the last record was created.
    written_at: Mutex<Option<Instant>>,
    boot_id: String,
    pub(crate) cgroups: Cgroups,
}

/// The contents of a run record.
#[derive(Debug, Clone, PartialEq, Eq)]
struct RunRecord {
    run_id: RunId,
    boot_id: String,
    guardian: Option<Identity>,
    /// The name of its cgroup, if that is the lease of an earlier run.
    cgroup: Option<LeaseId>,
    /// The leader of its process group.
    leader: Option<Identity>,
    container: Option<ContainerRef>,
}

/// A PID and a start time, which identify a process within one boot.
pub(crate) type Identity = (i32, u64);

impl RunRecords {
    /// Opens the records in `data_dir`, creating the directory if needed.
    pub(crate) fn open(data_dir: &Path) -> Result<Self, Error> {
        let dir = data_dir.join("runs");
        let io_error = |what, path: &Path| {
            let path = path.to_owned();
            move |source| Error::Io { what, path, source }
        };
        fs::create_dir_all(&dir).map_err(io_error("create the directory", &dir))?;
        let dir = dir.canonicalize().map_err(io_error("access", &dir))?;
        // Results are written here. Failure is harmless: a file system without permissions has no other
        // users.
        fs::set_permissions(&dir, fs::Permissions::from_mode(0o700)).ok();
        let boot_id = proc::boot_id()
            .map_err(io_error("read", Path::new("/proc/sys/kernel/random/boot_id")))?;
        let key = cgroup::key(&dir).map_err(io_error("access", &dir))?;
        let (cgroups, active) = (Cgroups::prepare(&key), Mutex::default());
        let (has_disk_failed, written_at) = Default::default();
        Ok(Self { dir, key, active, has_disk_failed, written_at, boot_id, cgroups })
    }

    /// Checks that the directory accepts a new file.
    pub(crate) fn probe_disk(&self) -> io::Result<()> {
        let path = self.dir.join("probe");
        let written = fs::write(&path, "probe");
        // A concurrent probe may have removed it.
        fs::remove_file(&path).ok();
        written.inspect_err(|_| self.has_disk_failed.store(true, Ordering::Relaxed))
    }

    /// Returns whether a probe has failed since the last call.
    pub(crate) fn take_disk_failure(&self) -> bool {
        self.has_disk_failed.swap(false, Ordering::Relaxed)
    }

    /// Creates a run's record, before any of its processes starts.
    pub(crate) fn begin(&self, run_id: RunId) -> io::Result<()> {
        let text = format!("job {}\nboot {}\n", run_id.job, self.boot_id);
        self.create(run_id.lease, &text)
    }

    /// Creates the record of a run that follows another under the same guardian and in the same cgroup.
    pub(crate) fn begin_in(
        &self,
        run_id: RunId,
        (pid, started): Identity,
        cgroup: LeaseId,
    ) -> io::Result<()> {
        let (job, boot) = (run_id.job, &self.boot_id);
        let text = format!("job {job}\nboot {boot}\nguardian {pid} {started}\ncgroup {cgroup}\n");
        self.create(run_id.lease, &text)
    }

    fn create(&self, lease: LeaseId, text: &str) -> io::Result<()> {
        self.active.lock().insert(lease);
        fs::write(self.path(lease), text)?;
        *self.written_at.lock() = Some(Instant::now());
        Ok(())
    }

    /// Returns whether a new record has just shown that the disk works.
    pub(crate) fn has_just_written(&self) -> bool {
        self.written_at.lock().is_some_and(|at| at.elapsed() < DISK_CHECK_LIFETIME)
    }

    /// Records the container that is about to start.
    pub(crate) fn record_container(
        &self,
        run_id: RunId,
        ContainerRef { socket, name }: &ContainerRef,
    ) -> io::Result<()> {
        self.append(run_id, &format!("container {name} {}\n", socket.display()))
    }

    /// Marks a run's processes as kept for later jobs, so that they are not leftovers.
    pub(crate) fn keep(&self, lease: LeaseId) {
        self.active.lock().remove(&lease);
    }

    /// Records the run's guardian.
    pub(crate) fn record_guardian(&self, run_id: RunId, pid: Pid) -> io::Result<()> {
        self.add(run_id, "guardian", pid)
    }

    /// Records the run's first process.
    pub(crate) fn record_leader(&self, run_id: RunId, pid: Pid) -> io::Result<()> {
        self.add(run_id, "leader", pid)
    }

    fn add(&self, run_id: RunId, what: &str, pid: Pid) -> io::Result<()> {
        let Some(stat) = proc::stat(pid) else { return Ok(()) };
        self.append(run_id, &format!("{what} {} {}\n", pid.as_raw_nonzero(), stat.started))
    }

    fn append(&self, run_id: RunId, line: &str) -> io::Result<()> {
        let path = self.path(run_id.lease);
        in_place(|| OpenOptions::new().append(true).open(path)?.write_all(line.as_bytes()))
    }

    /// Removes the record and the cgroup of a run whose processes are all gone.
    pub(crate) fn end(&self, lease: LeaseId) {
        in_place(|| {
            let record =
                fs::read_to_string(self.path(lease)).ok().and_then(|text| parse(lease, &text));
            self.cgroups.remove(record.and_then(|record| record.cgroup).unwrap_or(lease));
            self.remove_record(lease);
        });
    }

    /// Like `end`, but leaves the cgroup to the run's guardian, which waits for another run.
    pub(crate) fn remove_record(&self, lease: LeaseId) {
        self.active.lock().remove(&lease);
        if let Err(error) = in_place(|| fs::remove_file(self.path(lease)))
            && error.kind() != io::ErrorKind::NotFound
        {
            // Harmless: the next start reads the record and finds no processes.
            tracing::warn!(%lease, %error, "cannot remove a run record");
        }
    }

    /// Kills the processes of every record and run cgroup, and returns how many there were. If there were
    /// none, removes the records.
    pub(crate) fn kill_leftovers(&self) -> io::Result<usize> {
        let (records, truncated) = self.read()?;
        let others = self.cgroups.runs()?.into_iter().chain(truncated);
        let leases = records.keys().copied().chain(others).collect();
        self.kill_all(&records, &leases)
    }

    /// Like `kill_leftovers`, but only for these finished runs.
    pub(crate) fn kill_runs(&self, run_ids: &BTreeSet<RunId>) -> io::Result<usize> {
        let leases: BTreeSet<_> = run_ids.iter().map(|run_id| run_id.lease).collect();
        let (mut records, _) = self.read()?;
        records.retain(|lease, _| leases.contains(lease));
        self.kill_all(&records, &leases)
    }

    fn kill_all(
        &self,
        records: &BTreeMap<LeaseId, RunRecord>,
        leases: &BTreeSet<LeaseId>,
    ) -> io::Result<usize> {
        if leases.is_empty() {
            return Ok(0);
        }
        let cgroup_of =
            |lease: &LeaseId| records.get(lease).and_then(|it| it.cgroup).unwrap_or(*lease);
        let cgroups: BTreeSet<_> = leases.iter().map(cgroup_of).collect();
        let in_cgroups: usize = cgroups.into_iter().map(|name| self.cgroups.kill(name)).sum();
        let current: Vec<_> =
            records.values().filter(|record| record.boot_id == self.boot_id).collect();
        let processes = proc::all()?;
        let live_processes = live_processes(&processes, &current);
        for process in &live_processes {
            proc::signal(process, Signal::KILL);
        }
        // Try every removal, even if one fails.
        let removals: Vec<_> =
            records.values().map(|record| self.remove_container(record, &processes)).collect();
        removals.into_iter().collect::<io::Result<()>>()?;
        let mut alive = in_cgroups.max(live_processes.len());
        if alive == 0 {
            // Kill guardians last, because they are needed to find their descendants.
            alive = guardians(&processes, &current)
                .filter(|guardian| proc::signal(guardian, Signal::KILL))
                .count();
        }
        if alive == 0 {
            for lease in leases {
                self.end(*lease);
            }
        }
        Ok(alive)
    }

    /// Removes the record's container. Fails if it may still run and its processes cannot be found.
    fn remove_container(&self, record: &RunRecord, processes: &[Stat]) -> io::Result<()> {
        let Some(container) = &record.container else { return Ok(()) };
        let is_current = record.boot_id == self.boot_id;
        // A stopped guardian that traces the container keeps the engine from seeing the container exit.
        for guardian in guardians(processes, &[record]).filter(|_| is_current) {
            proc::signal(guardian, Signal::KILL);
        }
        match container.remove() {
            Err(error) if is_current && record.leader.is_none() => Err(io::Error::other(format!(
                "the container {} may still run, and the engine at {} does not remove it: {error}; \
                 start the engine, or remove {} if the container is gone",
                container.name,
                container.socket.display(),
                self.path(record.run_id.lease).display()
            ))),
            // Its processes are killed like those of any run, and a dead container is harmless.
            Ok(()) | Err(_) => Ok(()),
        }
    }

    /// Takes over the records of the previous executable, and returns their run IDs.
    pub(crate) fn adopt(&self) -> io::Result<BTreeSet<RunId>> {
        let (records, _) = self.read()?;
        self.active.lock().extend(records.keys());
        Ok(records.into_values().map(|record| record.run_id).collect())
    }

    /// Returns whether this run may have left processes. It never waits for the disk.
    pub(crate) fn has(&self, lease: LeaseId) -> bool {
        self.active.lock().contains(&lease)
    }

    fn path(&self, lease: LeaseId) -> PathBuf {
        self.dir.join(lease.to_string())
    }

    /// Reads all records. Also returns the leases of truncated ones, whose runs cannot have started a
    /// process.
    fn read(&self) -> io::Result<(BTreeMap<LeaseId, RunRecord>, Vec<LeaseId>)> {
        let (mut records, mut truncated) = (BTreeMap::new(), Vec::new());
        for entry in fs::read_dir(&self.dir)? {
            let entry = entry?;
            let name = entry.file_name();
            let Some(lease) = name.to_str().and_then(|name| name.parse().ok()).map(LeaseId) else {
                continue;
            };
            let text = match fs::read_to_string(entry.path()) {
                // The run has just finished.
                Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
                text => text?,
            };
            match parse(lease, &text) {
                Some(record) => {
                    records.insert(lease, record);
                }
                None => truncated.push(lease),
            }
        }
        Ok((records, truncated))
    }
}

/// Removes the containers that the records in `data_dir` name. The records stay for the worker's next start.
pub(crate) fn remove_containers(data_dir: &Path) -> io::Result<()> {
    let records = RunRecords {
        dir: data_dir.join("runs"),
        key: String::new(),
        active: Mutex::default(),
        has_disk_failed: AtomicBool::new(false),
        written_at: Mutex::default(),
        boot_id: proc::boot_id()?,
        cgroups: Cgroups::default(),
    };
    if !records.dir.try_exists()? {
        return Ok(());
    }
    let (all, processes) = (records.read()?.0, proc::all()?);
    let current = all.values().filter(|record| record.boot_id == records.boot_id);
    let contained: Vec<_> = current.filter(|record| record.container.is_some()).collect();
    // The engine may be slow or down. Where permitted, killing the container's init is enough.
    let is_init =
        |process: &&Stat| contained.iter().any(|record| record.leader == Some(process.identity()));
    for init in processes.iter().filter(is_init) {
        proc::signal(init, Signal::KILL);
    }
    let removals: Vec<_> = contained
        .iter()
        .filter_map(|record| record.container.as_ref())
        .map(ContainerRef::remove)
        .collect();
    removals.into_iter().collect()
}

impl Drop for RunRecords {
    fn drop(&mut self) {
        self.cgroups.close();
    }
}

/// Returns the existing guardians of these runs, including zombies.
fn guardians<'a>(processes: &'a [Stat], records: &[&RunRecord]) -> impl Iterator<Item = &'a Stat> {
    let known: BTreeSet<_> = records.iter().filter_map(|record| record.guardian).collect();
    processes.iter().filter(move |process| known.contains(&process.identity()))
}

/// Returns the live processes of these runs, except their guardians.
///
/// PID reuse cannot cause a false match: the kernel does not reuse the ID of a group or session that has
/// members, and a recorded process is matched by its start time too. A group whose leader is gone is found
/// only by the run ID in the environment.
fn live_processes(processes: &[Stat], records: &[&RunRecord]) -> Vec<Stat> {
    let run_ids: BTreeSet<_> = records.iter().map(|record| record.run_id).collect();
    let leaders: BTreeSet<_> = records.iter().filter_map(|record| record.leader).collect();
    let is_leader = |process: &&Stat| leaders.contains(&process.identity());
    let groups: BTreeSet<_> = processes.iter().filter(is_leader).map(Stat::number).collect();
    let guardians: Vec<_> = guardians(processes, records).copied().collect();
    let sessions: BTreeSet<_> = guardians.iter().map(Stat::number).collect();
    let descendants: BTreeSet<_> = guardians
        .iter()
        .flat_map(|guardian| proc::descendants(processes, guardian.pid))
        .chain(in_abandoned_sessions(processes, records))
        .map(|process| process.number())
        .collect();
    let belongs = |process: &&Stat| {
        !process.is_zombie
            && !guardians.contains(process)
            && (groups.contains(&process.group)
                || sessions.contains(&process.session)
                || descendants.contains(&process.number())
                || proc::run_id(process.pid).is_some_and(|run_id| run_ids.contains(&run_id)))
    };
    processes.iter().filter(belongs).copied().collect()
}

/// Returns the worker's descendants in the sessions of guardians that are gone. A forked guardian leaves no zombie,
/// and the environment of a fork shows the run ID of its preloaded process.
fn in_abandoned_sessions(processes: &[Stat], records: &[&RunRecord]) -> Vec<Stat> {
    let mut sessions: BTreeSet<_> =
        records.iter().filter_map(|record| Some(record.guardian?.0)).collect();
    for process in processes {
        sessions.remove(&process.number());
    }
    let mut found = proc::descendants(processes, rustix::process::getpid());
    found.retain(|process| sessions.contains(&process.session));
    found
}

fn parse(lease: LeaseId, text: &str) -> Option<RunRecord> {
    let field = |name: &str| text.lines().find_map(|line| line.strip_prefix(name));
    let identity = |name: &str| {
        let (pid, started) = field(name)?.split_once(' ')?;
        Some((pid.parse().ok()?, started.parse().ok()?))
    };
    let job: JobId = field("job ")?.parse().ok()?;
    Some(RunRecord {
        run_id: RunId { lease, job },
        boot_id: field("boot ")?.to_owned(),
        guardian: identity("guardian "),
        cgroup: field("cgroup ").and_then(|name| name.parse().ok()).map(LeaseId),
        leader: identity("leader "),
        container: field("container ")
            .and_then(|rest| rest.split_once(' '))
            .map(|(name, socket)| ContainerRef { socket: socket.into(), name: name.to_owned() }),
    })
}

#[cfg(test)]
mod tests;
