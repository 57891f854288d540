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
use std::sync::{Mutex, MutexGuard, PoisonError};

use rustix::process::{Pid, Signal};
use stint_core::{JobId, LeaseId};

use crate::cgroup::{self, Cgroups};
use crate::error::Error;
use crate::guardian::engine::Named;
use crate::proc::{self, Mark, Stat};
use crate::result;

/// The run records of one worker: one file per run, named after its lease.
#[derive(Debug)]
pub(crate) struct Notes {
    pub(crate) dir: PathBuf,
    /// Distinguishes this worker from others on the host.
    pub(crate) key: String,
    /// The records of warm processes, which outlive their runs on purpose.
    kept: Mutex<BTreeSet<LeaseId>>,
    boot_id: String,
    pub(crate) cgroups: Cgroups,
}

/// The contents of a run record.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Note {
    mark: Mark,
    boot_id: String,
    guardian: Option<Identity>,
    /// The leader of its process group.
    leader: Option<Identity>,
    container: Option<Named>,
}

/// A PID and a start time, which identify a process within one boot.
type Identity = (i32, u64);

impl Notes {
    /// Opens the records in `data_dir`, creating the directory if needed.
    pub(crate) fn open(data_dir: &Path) -> Result<Self, Error> {
        let notes = Self::reopen(data_dir)?;
        result::remove_leftovers(&notes.dir);
        Ok(notes)
    }

    /// Opens the records after an upgrade, keeping the result files of the runs that continue.
    pub(crate) fn reopen(data_dir: &Path) -> Result<Self, Error> {
        let dir = data_dir.join("runs");
        let cannot = |what, path: &Path| {
            let path = path.to_owned();
            move |source| Error::Io { what, path, source }
        };
        fs::create_dir_all(&dir).map_err(cannot("create the directory", &dir))?;
        let dir = dir.canonicalize().map_err(cannot("access", &dir))?;
        // Results are written here. Failure is harmless: a file system without permissions has no other
        // users.
        fs::set_permissions(&dir, fs::Permissions::from_mode(0o700)).ok();
        let boot_id = proc::boot_id()
            .map_err(cannot("read", Path::new("/proc/sys/kernel/random/boot_id")))?;
        let key = cgroup::key(&dir).map_err(cannot("access", &dir))?;
        Ok(Self { dir, boot_id, cgroups: Cgroups::prepare(&key), key, kept: Mutex::default() })
    }

    /// Creates a run's record, before any of its processes starts.
    pub(crate) fn begin(&self, mark: Mark) -> io::Result<()> {
        let text = format!("job {}\nboot {}\n", mark.job, self.boot_id);
        fs::write(self.path(mark.lease), text)
    }

    /// Records the container that is about to start.
    pub(crate) fn contained(&self, mark: Mark, Named { socket, name }: &Named) -> io::Result<()> {
        self.append(mark, &format!("container {name} {}\n", socket.display()))
    }

    /// Marks a run's processes as kept for later jobs, so that they are not leftovers.
    pub(crate) fn keep(&self, lease: LeaseId) {
        self.kept().insert(lease);
    }

    fn kept(&self) -> MutexGuard<'_, BTreeSet<LeaseId>> {
        self.kept.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Records the run's guardian.
    pub(crate) fn guarded(&self, mark: Mark, pid: Pid) -> io::Result<()> {
        self.add(mark, "guardian", pid)
    }

    /// Records the run's first process.
    pub(crate) fn started(&self, mark: Mark, pid: Pid) -> io::Result<()> {
        self.add(mark, "leader", pid)
    }

    fn add(&self, mark: Mark, what: &str, pid: Pid) -> io::Result<()> {
        let Some(stat) = proc::stat(pid) else { return Ok(()) };
        self.append(mark, &format!("{what} {} {}\n", pid.as_raw_nonzero(), stat.started))
    }

    fn append(&self, mark: Mark, line: &str) -> io::Result<()> {
        OpenOptions::new().append(true).open(self.path(mark.lease))?.write_all(line.as_bytes())
    }

    /// Removes the record and the cgroup of a run whose processes are all gone.
    pub(crate) fn end(&self, lease: LeaseId) {
        self.kept().remove(&lease);
        self.cgroups.remove(lease);
        if let Err(error) = fs::remove_file(self.path(lease))
            && error.kind() != io::ErrorKind::NotFound
        {
            // Harmless: the next start reads the record and finds no processes.
            tracing::warn!(%lease, %error, "cannot remove a run record");
        }
    }

    /// Kills the processes of every record and run cgroup, and returns how many there were. If there were
    /// none, removes the records.
    pub(crate) fn end_leftovers(&self) -> io::Result<usize> {
        let (notes, cut_off) = self.read()?;
        let others = self.cgroups.runs()?.into_iter().chain(cut_off);
        let leases = notes.keys().copied().chain(others).collect();
        self.end_all(&notes, &leases)
    }

    /// Like `end_leftovers`, but only for these finished runs.
    pub(crate) fn end_runs(&self, marks: &BTreeSet<Mark>) -> io::Result<usize> {
        let leases: BTreeSet<_> = marks.iter().map(|mark| mark.lease).collect();
        let (mut notes, _) = self.read()?;
        notes.retain(|lease, _| leases.contains(lease));
        self.end_all(&notes, &leases)
    }

    fn end_all(
        &self,
        notes: &BTreeMap<LeaseId, Note>,
        leases: &BTreeSet<LeaseId>,
    ) -> io::Result<usize> {
        if leases.is_empty() {
            return Ok(0);
        }
        let in_cgroups: usize = leases.iter().map(|lease| self.cgroups.kill(*lease)).sum();
        let current: Vec<_> = notes.values().filter(|note| note.boot_id == self.boot_id).collect();
        let processes = proc::all()?;
        let strays = strays(&processes, &current);
        for stray in &strays {
            proc::signal(stray, Signal::KILL);
        }
        // Try every removal, even if one fails.
        let removals: Vec<_> =
            notes.values().map(|note| self.remove_container(note, &processes)).collect();
        removals.into_iter().collect::<io::Result<()>>()?;
        let mut alive = in_cgroups.max(strays.len());
        if alive == 0 {
            // Kill guardians last: while one lives, its descendants can be found through it.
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
    fn remove_container(&self, note: &Note, processes: &[Stat]) -> io::Result<()> {
        let Some(container) = &note.container else { return Ok(()) };
        let is_current = note.boot_id == self.boot_id;
        // A stopped guardian that traces the container keeps the engine from seeing its exit.
        for guardian in guardians(processes, &[note]).filter(|_| is_current) {
            proc::signal(guardian, Signal::KILL);
        }
        match container.remove() {
            Err(error) if is_current && note.leader.is_none() => Err(io::Error::other(format!(
                "the container {} may still run, and the engine at {} does not remove it: {error}; \
                 start the engine, or remove {} if the container is gone",
                container.name,
                container.socket.display(),
                self.path(note.mark.lease).display()
            ))),
            // Its processes are killed like those of any run, and a dead container is harmless.
            Ok(()) | Err(_) => Ok(()),
        }
    }

    /// Returns the run IDs of all records.
    pub(crate) fn marks(&self) -> io::Result<BTreeSet<Mark>> {
        Ok(self.read()?.0.into_values().map(|note| note.mark).collect())
    }

    /// Returns whether this run may have left processes.
    pub(crate) fn has(&self, lease: LeaseId) -> bool {
        let is_kept = self.kept().contains(&lease);
        !is_kept && self.path(lease).exists()
    }

    fn path(&self, lease: LeaseId) -> PathBuf {
        self.dir.join(lease.to_string())
    }

    /// Reads all records. Also returns the leases of truncated ones, whose runs cannot have started a
    /// process.
    fn read(&self) -> io::Result<(BTreeMap<LeaseId, Note>, Vec<LeaseId>)> {
        let (mut notes, mut cut_off) = (BTreeMap::new(), Vec::new());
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
                Some(note) => {
                    notes.insert(lease, note);
                }
                None => cut_off.push(lease),
            }
        }
        Ok((notes, cut_off))
    }
}

/// Removes the containers that the records in `data_dir` name. The records stay for the worker's next start.
pub(crate) fn remove_containers(data_dir: &Path) -> io::Result<()> {
    let notes = Notes {
        dir: data_dir.join("runs"),
        key: String::new(),
        kept: Mutex::default(),
        boot_id: proc::boot_id()?,
        cgroups: Cgroups::default(),
    };
    if !notes.dir.try_exists()? {
        return Ok(());
    }
    let (all, processes) = (notes.read()?.0, proc::all()?);
    let current = all.values().filter(|note| note.boot_id == notes.boot_id);
    let contained: Vec<_> = current.filter(|note| note.container.is_some()).collect();
    // The engine may be slow or down. Where it is permitted, killing the container's init is enough.
    let is_init =
        |process: &&Stat| contained.iter().any(|it| it.leader == Some(process.identity()));
    for init in processes.iter().filter(is_init) {
        proc::signal(init, Signal::KILL);
    }
    let removals: Vec<_> =
        contained.iter().filter_map(|note| note.container.as_ref()).map(Named::remove).collect();
    removals.into_iter().collect()
}

impl Drop for Notes {
    fn drop(&mut self) {
        self.cgroups.close();
    }
}

/// Returns the existing guardians of these runs, including zombies.
fn guardians<'a>(processes: &'a [Stat], notes: &[&Note]) -> impl Iterator<Item = &'a Stat> {
    let known: BTreeSet<_> = notes.iter().filter_map(|note| note.guardian).collect();
    processes.iter().filter(move |process| known.contains(&process.identity()))
}

/// Returns the live processes of these runs, except their guardians.
///
/// PID reuse cannot cause a false match: the kernel does not reuse the ID of a group or session that has
/// members, and a recorded process is matched by its start time too. A group whose leader is gone is found
/// only by the run ID in the environment.
fn strays(processes: &[Stat], notes: &[&Note]) -> Vec<Stat> {
    let marks: BTreeSet<_> = notes.iter().map(|note| note.mark).collect();
    let leaders: BTreeSet<_> = notes.iter().filter_map(|note| note.leader).collect();
    let is_leader = |process: &&Stat| leaders.contains(&process.identity());
    let groups: BTreeSet<_> = processes.iter().filter(is_leader).map(Stat::number).collect();
    let guardians: Vec<_> = guardians(processes, notes).copied().collect();
    let sessions: BTreeSet<_> = guardians.iter().map(Stat::number).collect();
    let descendants: BTreeSet<_> = guardians
        .iter()
        .flat_map(|guardian| proc::descendants(processes, guardian.pid))
        .map(|process| process.number())
        .collect();
    let belongs = |process: &&Stat| {
        !process.is_zombie
            && !guardians.contains(process)
            && (groups.contains(&process.group)
                || sessions.contains(&process.session)
                || descendants.contains(&process.number())
                || proc::mark(process.pid).is_some_and(|mark| marks.contains(&mark)))
    };
    processes.iter().filter(belongs).copied().collect()
}

fn parse(lease: LeaseId, text: &str) -> Option<Note> {
    let field = |name: &str| text.lines().find_map(|line| line.strip_prefix(name));
    let identity = |name: &str| {
        let (pid, started) = field(name)?.split_once(' ')?;
        Some((pid.parse().ok()?, started.parse().ok()?))
    };
    let job: JobId = field("job ")?.parse().ok()?;
    Some(Note {
        mark: Mark { lease, job },
        boot_id: field("boot ")?.to_owned(),
        guardian: identity("guardian "),
        leader: identity("leader "),
        container: field("container ")
            .and_then(|rest| rest.split_once(' '))
            .map(|(name, socket)| Named { socket: socket.into(), name: name.to_owned() }),
    })
}

#[cfg(test)]
mod tests {
    use std::os::unix::process::CommandExt;
    use std::process::{Child, Command};

    use super::*;

    const JOB: JobId = JobId::from_bytes([9; 16]);

    fn mark(lease: u64) -> Mark {
        Mark { lease: LeaseId(lease), job: JOB }
    }

    fn pid_of(child: &Child) -> Pid {
        Pid::from_child(child)
    }

    fn end_all(notes: &Notes) {
        let deadline = std::time::Instant::now() + std::time::Duration::from_secs(10);
        while notes.end_leftovers().unwrap() > 0 {
            assert!(std::time::Instant::now() < deadline, "leftovers do not end");
            std::thread::yield_now();
        }
    }

    fn count_of(notes: &Notes) -> usize {
        fs::read_dir(&notes.dir).unwrap().count()
    }

    #[test]
    fn the_group_of_a_note_is_ended_with_all_its_members() {
        let dir = tempfile::tempdir().unwrap();
        let notes = Notes::open(dir.path()).unwrap();
        notes.begin(mark(1)).unwrap();
        // Neither process has the run ID, so only the group identifies them.
        let mut leader =
            Command::new("sh").args(["-c", "sleep 600 & wait"]).process_group(0).spawn().unwrap();
        notes.started(mark(1), pid_of(&leader)).unwrap();
        end_all(&notes);
        assert_eq!(leader.wait().unwrap().code(), None);
        let group = pid_of(&leader).as_raw_nonzero().get();
        let alive = proc::all().unwrap().into_iter().filter(|p| p.group == group && !p.is_zombie);
        assert_eq!(alive.count(), 0);
        assert_eq!(count_of(&notes), 0);
    }

    #[test]
    fn what_left_its_group_is_found_by_its_mark() {
        let dir = tempfile::tempdir().unwrap();
        let notes = Notes::open(dir.path()).unwrap();
        notes.begin(mark(71)).unwrap();
        let file = dir.path().join("pid");
        let script = format!(
            "setsid sh -c 'echo $$ > {0}.new; mv {0}.new {0}; exec sleep 600' &",
            file.display()
        );
        let mut leader = Command::new("sh")
            .args(["-c", &script])
            .env("STINT_LEASE", "71")
            .env("STINT_JOB_ID", JOB.to_string())
            .process_group(0)
            .spawn()
            .unwrap();
        leader.wait().unwrap();
        while !file.exists() {
            std::thread::yield_now();
        }
        let escaped: i32 = fs::read_to_string(&file).unwrap().trim().parse().unwrap();
        end_all(&notes);
        let left = proc::stat(Pid::from_raw(escaped).unwrap()).filter(|stat| !stat.is_zombie);
        assert_eq!(left, None);
    }

    #[test]
    fn a_process_that_has_got_the_number_since_is_left_alone() {
        let dir = tempfile::tempdir().unwrap();
        let notes = Notes::open(dir.path()).unwrap();
        let mut other = Command::new("sleep").arg("600").process_group(0).spawn().unwrap();
        let pid = pid_of(&other).as_raw_nonzero();
        let started = proc::stat(pid_of(&other)).unwrap().started;
        for (lease, boot_id, started) in
            [(1, notes.boot_id.as_str(), started - 1), (2, "an earlier boot", started)]
        {
            let text = format!("job {JOB}\nboot {boot_id}\nleader {pid} {started}\n");
            fs::write(notes.path(LeaseId(lease)), text).unwrap();
        }
        assert_eq!(notes.end_leftovers().unwrap(), 0);
        assert_eq!(other.try_wait().unwrap(), None);
        assert_eq!(count_of(&notes), 0);
        other.kill().unwrap();
        other.wait().unwrap();
    }

    #[test]
    fn a_note_that_was_cut_off_is_no_run() {
        let dir = tempfile::tempdir().unwrap();
        let notes = Notes::open(dir.path()).unwrap();
        fs::write(notes.path(LeaseId(5)), "job 0909").unwrap();
        assert_eq!(notes.end_leftovers().unwrap(), 0);
        assert_eq!(count_of(&notes), 0);
    }
}
