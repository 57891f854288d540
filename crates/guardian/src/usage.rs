//! Measures the resources that a run uses.
//!
//! There are two sources, and each can miss something: a run may have no cgroup or only some controllers, and `rusage`
//! omits processes whose parent never waited for them. So each figure is the larger of the two.
//!
//! `getrusage` cannot be used, because its peak memory covers all earlier runs of a reused guardian. A warm process has
//! not exited when its job ends, so it is measured through `/proc` alone, and each job gets the difference. A cgroup's
//! peak could not be reset between jobs.

use std::fs::File;
use std::os::unix::fs::FileExt as _;
use std::os::unix::process::ExitStatusExt as _;
use std::process::ExitStatus;
use std::time::Duration;

use async_pidfd::PidFd;
use nix::time::{ClockId, clock_getcpuclockid};
use rustix::process::{Pid, WaitOptions, waitpid};

use crate::cgroup::{OpenGroup, value};
use crate::proc::Stat;
use crate::wire::Usage;

/// The unit of the block counts in `rusage`.
const BLOCK_BYTES: u64 = 512;

/// The unit of the CPU times in `/proc`, which is the same on all architectures that Rust supports.
const TICK_US: u64 = 10_000;

/// The length to which files in `/proc` are read. The counters come well before it.
const PROC_FILE_BYTES_MAX: usize = 4_096;

/// The resource use of one run, or of the consecutive jobs of a warm process.
#[derive(Debug, Default)]
pub(crate) struct Meter {
    /// The sum over the processes that the guardian has reaped.
    reaped: Usage,
    /// Whether a process was reaped since the last reading.
    is_stale: bool,
    /// For a warm process that has finished a job, the total at that time.
    earlier_jobs: Option<Usage>,
    warm: Vec<WarmProcess>,
}

/// The files that describe a warm process. They stay open, because opening them would cost more than a short job.
#[derive(Debug)]
struct WarmProcess {
    identity: (i32, u64),
    clock: Option<ClockId>,
    stat: Option<File>,
    status: Option<File>,
    io: Option<File>,
    clear_refs: Option<File>,
}

impl Meter {
    /// Reaps a child that has exited, and counts its resource use.
    pub(crate) fn reap(&mut self, pid: Pid) -> Option<ExitStatus> {
        if let Some((status, usage)) = reap(pid) {
            (self.reaped, self.is_stale) = (self.reaped.plus(usage), true);
            return Some(status);
        }
        let (_, status) = waitpid(Some(pid), WaitOptions::NOHANG).ok()??;
        Some(ExitStatus::from_raw(status.as_raw()))
    }

    /// Returns the current job's resource use, unless no process has ended since the last call.
    pub(crate) fn read_if_changed(&mut self, cgroup: &OpenGroup) -> Option<Usage> {
        if !std::mem::take(&mut self.is_stale) {
            return None;
        }
        Some(match self.earlier_jobs {
            Some(earlier) => self.reaped.since(earlier),
            None => cgroup
                .members()
                .iter()
                .map(|it| it.total().since(it.earlier_runs))
                .fold(self.reaped, Usage::max),
        })
    }

    /// Returns whether the reaped processes have written to a file on a disk.
    pub(crate) fn has_written(&self) -> bool {
        self.reaped.written_bytes > 0
    }

    /// Returns the resource use of the job that these processes have finished, and starts on the next job.
    pub(crate) fn end_warm_job(&mut self, processes: &[Stat]) -> Usage {
        if !self.warm.iter().map(|known| known.identity).eq(processes.iter().map(Stat::identity)) {
            self.warm = processes.iter().map(WarmProcess::open).collect();
        }
        let total = self.warm.iter().map(WarmProcess::measure).fold(self.reaped, Usage::plus);
        (self.reaped.peak_memory_bytes, self.is_stale) = (0, false);
        total.since(self.earlier_jobs.replace(total).unwrap_or_default())
    }
}

impl WarmProcess {
    fn open(process: &Stat) -> Self {
        let path = |file: &str| format!("/proc/{}/{file}", process.number());
        let [stat, status, io] = ["stat", "status", "io"].map(|file| File::open(path(file)).ok());
        let clear_refs = File::options().write(true).open(path("clear_refs")).ok();
        let clock = clock_getcpuclockid(nix::unistd::Pid::from_raw(process.number())).ok();
        Self { identity: process.identity(), clock, stat, status, io, clear_refs }
    }

    /// Measures the process and the children that it has waited for, and resets its peak memory.
    fn measure(&self) -> Usage {
        let [stat, status, io] = [&self.stat, &self.status, &self.io].map(|file| {
            let mut bytes = [0; PROC_FILE_BYTES_MAX];
            let count = file.as_ref().and_then(|file| file.read_at(&mut bytes, 0).ok());
            String::from_utf8_lossy(bytes.get(..count.unwrap_or(0)).unwrap_or_default())
                .into_owned()
        });
        if let Some(file) = &self.clear_refs {
            rustix::io::write(file, b"5").ok();
        }
        let own =
            self.clock.and_then(|clock| clock.now().ok()).map_or(Duration::ZERO, Duration::from);
        // The times of its children are the 14th and 15th field after the name.
        let fields = stat.rsplit_once(')').unwrap_or_default().1.split_ascii_whitespace();
        let ticks: u64 =
            fields.skip(13).take(2).filter_map(|field| field.parse::<u64>().ok()).sum();
        Usage {
            cpu_us: u64::try_from(own.as_micros()).unwrap_or(0) + ticks * TICK_US,
            peak_memory_bytes: value(&status, "VmHWM:") * 1024,
            read_bytes: value(&io, "read_bytes:"),
            written_bytes: value(&io, "write_bytes:"),
        }
    }
}

impl Usage {
    /// Combines two measurements of the same processes.
    #[must_use]
    pub fn max(self, other: Self) -> Self {
        Self {
            cpu_us: self.cpu_us.max(other.cpu_us),
            peak_memory_bytes: self.peak_memory_bytes.max(other.peak_memory_bytes),
            read_bytes: self.read_bytes.max(other.read_bytes),
            written_bytes: self.written_bytes.max(other.written_bytes),
        }
    }

    /// Combines the measurements of different processes, whose peaks need not have coincided.
    fn plus(self, other: Self) -> Self {
        Self {
            cpu_us: self.cpu_us.saturating_add(other.cpu_us),
            peak_memory_bytes: self.peak_memory_bytes.max(other.peak_memory_bytes),
            read_bytes: self.read_bytes.saturating_add(other.read_bytes),
            written_bytes: self.written_bytes.saturating_add(other.written_bytes),
        }
    }

    fn since(self, earlier: Self) -> Self {
        Self {
            cpu_us: self.cpu_us.saturating_sub(earlier.cpu_us),
            peak_memory_bytes: self.peak_memory_bytes,
            read_bytes: self.read_bytes.saturating_sub(earlier.read_bytes),
            written_bytes: self.written_bytes.saturating_sub(earlier.written_bytes),
        }
    }
}

/// Reaps a child or a traced process that has exited. Its resource use includes the children that it has waited for.
/// Returns `None`, and leaves the process as it is, on a kernel that cannot wait for a pidfd.
pub(crate) fn reap(pid: Pid) -> Option<(ExitStatus, Usage)> {
    let exited = PidFd::from_pid(pid.as_raw_nonzero().get()).ok()?.wait().ok()?;
    let (rusage, count) = (exited.rusage, |value| u64::try_from(value).unwrap_or(0));
    let times = [rusage.ru_utime, rusage.ru_stime];
    let usage = Usage {
        cpu_us: times.iter().map(|time| count(time.tv_sec) * 1_000_000 + count(time.tv_usec)).sum(),
        peak_memory_bytes: count(rusage.ru_maxrss) * 1024,
        read_bytes: count(rusage.ru_inblock) * BLOCK_BYTES,
        written_bytes: count(rusage.ru_oublock) * BLOCK_BYTES,
    };
    Some((exited.status(), usage))
}
