//! Reads the load of the machine and the activity of runs from `/proc`. Reads may block.

use std::fs;
use std::time::{Duration, Instant};

use rustix::param::{clock_ticks_per_second, page_size};
use rustix::process::Pid;
use rustix::thread::{CpuSet, sched_getaffinity};
use stint_core::{Bottleneck, LeaseId};

use super::limits::{
    CPU_IDLE_PERCENT, CPU_PRESSURE_PERCENT, EVICTION_BYTES_MAX, EVICTION_DIVISOR,
    IO_PRESSURE_PERCENT, MEMORY_PRESSURE_PERCENT, SAMPLE_TASKS_MAX, SATURATED_IDLE_PERCENT,
};
use super::roots::Roots;
use crate::host::cgroup::{MemoryCgroups, MemorySpace};

/// A load sample. Metrics that the kernel does not provide are absent.
#[derive(Debug, Default)]
pub(crate) struct Sample {
    pub(super) stalls: Option<Stalls>,
    pub(super) memory: Option<MemorySpace>,
    pub(super) runs: Vec<(LeaseId, Option<Usage>)>,
}

/// The activity of all processes of one run.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Usage {
    /// Whether any thread is runnable or waiting for the disk.
    pub(super) is_active: bool,
    pub(super) cpu: Duration,
    pub(super) resident_bytes: u64,
}

/// The total time that tasks have waited for each resource, from pressure stall information (PSI).
#[derive(Debug, Clone, Copy)]
pub(super) struct Stalls {
    pub(super) at: Instant,
    pub(super) cpu: Duration,
    pub(super) memory: Duration,
    pub(super) io: Duration,
    /// The mean idle time of the cores that the worker may use.
    pub(super) idle: Duration,
}

/// Takes samples of this machine.
#[derive(Debug)]
pub(crate) struct Sampler {
    memory_cgroups: MemoryCgroups,
    /// Whether the kernel lists a thread's children (`CONFIG_PROC_CHILDREN`).
    has_children_files: bool,
    /// The size of this program's file, at most [`EVICTION_BYTES_MAX`].
    code_bytes: u64,
}

impl Sample {
    /// Returns a sample of simulated runs, which have no processes and no machine.
    pub(crate) fn simulated(leases: Vec<LeaseId>, is_active: bool) -> Self {
        let usage = Usage { is_active, ..Usage::default() };
        let runs = leases.into_iter().map(|lease| (lease, Some(usage))).collect();
        Self { runs, ..Self::default() }
    }
}

impl Sampler {
    pub(crate) fn new() -> Self {
        Self {
            memory_cgroups: MemoryCgroups::find(),
            has_children_files: fs::exists("/proc/thread-self/children").unwrap_or(false),
            code_bytes: fs::metadata("/proc/self/exe")
                .map_or(u64::MAX, |file| file.len())
                .min(EVICTION_BYTES_MAX),
        }
    }

    pub(crate) fn sample(&self, roots: &Roots, leases: Vec<LeaseId>) -> Sample {
        let runs = leases.into_iter().map(|lease| {
            let root = roots.get(lease).filter(|_| self.has_children_files);
            (lease, root.and_then(|root| usage(root, |_| ())))
        });
        // Sample the runs first. Memory that a run allocates in between is then counted twice instead of
        // missed.
        let runs = runs.collect();
        let memory = self.memory().map(|space| MemorySpace {
            free_bytes: space.free_bytes.saturating_sub(self.floor_bytes(space)),
            ..space
        });
        Sample { stalls: Stalls::read(), memory, runs }
    }

    /// Returns the memory that runs must leave free. With less, the kernel drops this program's code.
    pub(super) fn floor_bytes(&self, space: MemorySpace) -> u64 {
        self.code_bytes.min(space.total_bytes / EVICTION_DIVISOR)
    }

    /// Returns the memory of the machine or of the worker's cgroup, whichever has less free.
    pub(super) fn memory(&self) -> Option<MemorySpace> {
        let [total_bytes, free_bytes] = read_meminfo(["MemTotal:", "MemAvailable:"])?;
        Some(self.memory_cgroups.tightest(MemorySpace { total_bytes, free_bytes }))
    }

    /// Returns whether the kernel could free this much memory by swapping.
    pub(super) fn can_swap(&self, bytes: u64) -> bool {
        let has_swap = read_meminfo(["SwapFree:"]).is_some_and(|[free]| free >= bytes);
        has_swap && self.memory_cgroups.can_swap(bytes)
    }
}

impl Roots {
    /// Returns whether a run is computing or waiting for the disk, and its CPU time.
    pub(crate) fn activity(&self, lease: LeaseId) -> Option<(bool, Duration)> {
        usage(self.get(lease)?, |_| ()).map(|usage| (usage.is_active, usage.cpu))
    }
}

impl Stalls {
    fn read() -> Option<Self> {
        let total = |resource: &str| {
            let text = fs::read_to_string(format!("/proc/pressure/{resource}")).ok()?;
            let some = text.lines().find(|line| line.starts_with("some "))?;
            Some(Duration::from_micros(some.split_once("total=")?.1.parse().ok()?))
        };
        let (cpu, memory, io) = (total("cpu")?, total("memory")?, total("io")?);
        Some(Self { at: Instant::now(), cpu, memory, io, idle: idle_time().unwrap_or_default() })
    }

    /// Returns whether the cores have had almost no idle time since an earlier reading.
    pub(super) fn is_saturated_since(&self, earlier: &Self) -> bool {
        let period = self.at.saturating_duration_since(earlier.at);
        self.idle.saturating_sub(earlier.idle) * 100 < period * SATURATED_IDLE_PERCENT
    }

    /// Returns the most critical resource that has been under pressure since an earlier reading.
    pub(super) fn pressure_since(&self, earlier: &Self) -> Option<Bottleneck> {
        let period = self.at.saturating_duration_since(earlier.at);
        let resources = [
            (Bottleneck::Memory, self.memory, earlier.memory, MEMORY_PRESSURE_PERCENT),
            (Bottleneck::Io, self.io, earlier.io, IO_PRESSURE_PERCENT),
            (Bottleneck::Cpu, self.cpu, earlier.cpu, CPU_PRESSURE_PERCENT),
        ];
        let exceeds =
            |now: Duration, before, percent| now.saturating_sub(before) * 100 > period * percent;
        let found = resources.into_iter().find_map(|(bottleneck, now, before, percent)| {
            exceeds(now, before, percent).then_some(bottleneck)
        });
        found.filter(|it| {
            *it != Bottleneck::Cpu || !exceeds(self.idle, earlier.idle, CPU_IDLE_PERCENT)
        })
    }
}

fn idle_time() -> Option<Duration> {
    let (text, allowed) = (fs::read_to_string("/proc/stat").ok()?, sched_getaffinity(None).ok()?);
    let of_core = |line: &str| {
        let mut fields = line.split_ascii_whitespace();
        let core = fields.next()?.strip_prefix("cpu")?.parse().ok()?;
        let ticks: u64 = fields.nth(3)?.parse().ok()?;
        (core < CpuSet::MAX_CPU && allowed.is_set(core)).then_some(ticks)
    };
    let ticks: u64 = text.lines().filter_map(of_core).sum();
    Duration::from_millis(ticks * 1_000 / clock_ticks_per_second()).checked_div(allowed.count())
}

/// Returns fields of `/proc/meminfo`, in bytes.
fn read_meminfo<const N: usize>(names: [&str; N]) -> Option<[u64; N]> {
    let text = fs::read_to_string("/proc/meminfo").ok()?;
    let bytes = |name: &str| {
        let value = text.lines().find_map(|line| line.strip_prefix(name))?;
        Some(value.strip_suffix("kB")?.trim().parse::<u64>().ok()? * 1024)
    };
    names.into_iter().map(bytes).collect::<Option<Vec<_>>>()?.try_into().ok()
}

/// Returns whether a process or one of its descendants is computing or waiting for the disk.
pub(crate) fn is_active(root: Pid) -> bool {
    usage(root, |_| ()).is_some_and(|usage| usage.is_active)
}

/// Returns the total usage of a process and its descendants, or `None` if the process is gone. Calls
/// `visit` with each process ID, parents first.
pub(super) fn usage(root: Pid, mut visit: impl FnMut(&str)) -> Option<Usage> {
    let (mut total, mut budget) = (None::<Usage>, SAMPLE_TASKS_MAX);
    let mut pending = vec![root.as_raw_nonzero().to_string()];
    while let Some(pid) = pending.pop().filter(|_| budget > 0) {
        // A process that has just ended is evidence of activity.
        let Some((process, thread_count)) = read_stat(&format!("/proc/{pid}/stat")) else {
            total.as_mut()?.is_active = true;
            continue;
        };
        visit(&pid);
        let total = total.get_or_insert_default();
        total.is_active |= process.is_active;
        total.cpu += process.cpu;
        total.resident_bytes += process.resident_bytes;
        let threads = if thread_count > 1 { threads(&pid, budget) } else { vec![pid.clone()] };
        budget = budget.saturating_sub(threads.len().max(1));
        for thread in threads {
            let dir = format!("/proc/{pid}/task/{thread}");
            if thread != pid && !total.is_active {
                total.is_active =
                    read_stat(&format!("{dir}/stat")).is_some_and(|(thread, _)| thread.is_active);
            }
            let children = fs::read_to_string(format!("{dir}/children")).unwrap_or_default();
            pending.extend(children.split_ascii_whitespace().map(str::to_owned));
        }
    }
    total
}

fn threads(pid: &str, count_max: usize) -> Vec<String> {
    let entries = fs::read_dir(format!("/proc/{pid}/task")).into_iter().flatten().flatten();
    entries.take(count_max).filter_map(|entry| entry.file_name().into_string().ok()).collect()
}

/// Returns the usage of one process, its reaped children included, and its number of threads.
fn read_stat(path: &str) -> Option<(Usage, u64)> {
    let text = fs::read(path).ok()?;
    let text = String::from_utf8_lossy(&text);
    // The process name may contain any character, so parse from the last parenthesis. See proc_pid_stat(5).
    let fields: Vec<_> = text.rsplit_once(')')?.1.split_ascii_whitespace().collect();
    let field = |number: usize| fields.get(number - 3)?.parse::<u64>().ok();
    let ticks = field(14)? + field(15)? + field(16)? + field(17)?;
    let usage = Usage {
        is_active: matches!(*fields.first()?, "R" | "D"),
        cpu: Duration::from_millis(ticks * 1_000 / clock_ticks_per_second()),
        resident_bytes: field(24)? * u64::try_from(page_size()).ok()?,
    };
    Some((usage, field(20)?))
}
