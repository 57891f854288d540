//! Measures CPU and disk usage on this host, including interference from other processes.

use std::collections::BTreeSet;
use std::fs;
use std::time::{Duration, Instant};

/// The PID of `kthreadd`, the parent of all kernel threads.
const KERNEL_THREADS: u32 = 2;

/// A snapshot of the host's CPU time counters, in clock ticks.
#[derive(Debug)]
pub(super) struct Usage {
    at: Instant,
    /// Non-idle time, excluding interrupts, which our own traffic causes.
    busy: u64,
    /// Time that the hypervisor gave to other guests.
    stolen: u64,
    kernel: u64,
    ours: u64,
}

/// A process as described by `/proc/PID/stat`.
struct Process {
    pid: u32,
    parent: u32,
    /// Its own CPU time in clock ticks.
    own_ticks: u64,
    /// The CPU time of its exited children.
    exited_children: u64,
}

fn process(pid: u32) -> Option<Process> {
    let stat = fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
    // The name is in parentheses and may contain spaces. The field after it is number 3.
    let fields: Vec<&str> = stat.rsplit(')').next()?.split_whitespace().collect();
    let field = |number: usize| fields.get(number - 3)?.parse::<u64>().ok();
    Some(Process {
        pid,
        parent: u32::try_from(field(4)?).ok()?,
        own_ticks: field(14)? + field(15)?,
        exited_children: field(16)? + field(17)?,
    })
}

fn processes() -> Vec<Process> {
    let names = fs::read_dir("/proc").into_iter().flatten().flatten();
    let pids = names.filter_map(|entry| entry.file_name().to_str()?.parse().ok());
    pids.filter_map(process).collect()
}

impl Usage {
    /// Takes a snapshot. This process and its descendants count as ours.
    pub(super) fn read() -> Self {
        let all = processes();
        let mut ours = BTreeSet::from([std::process::id()]);
        // A child usually has a higher PID than its parent. The exceptions need another pass.
        loop {
            let count = ours.len();
            for process in &all {
                if ours.contains(&process.parent) {
                    ours.insert(process.pid);
                }
            }
            if ours.len() == count {
                break;
            }
        }
        let ticks = |include: &dyn Fn(&Process) -> bool| -> u64 {
            all.iter().filter(|process| include(process)).map(|process| process.own_ticks).sum()
        };
        let exited: u64 = all
            .iter()
            .filter(|process| ours.contains(&process.pid))
            .map(|process| process.exited_children)
            .sum();
        let stat = fs::read_to_string("/proc/stat").unwrap_or_default();
        let cpu: Vec<u64> = stat
            .lines()
            .next()
            .unwrap_or_default()
            .split_whitespace()
            .skip(1)
            .filter_map(|field| field.parse().ok())
            .collect();
        // user, nice, system, idle, iowait, irq, softirq, steal
        let field = |i: usize| cpu.get(i).copied().unwrap_or(0);
        Self {
            at: Instant::now(),
            busy: field(0) + field(1) + field(2),
            stolen: field(7),
            kernel: ticks(&|process| process.parent == KERNEL_THREADS),
            ours: ticks(&|process| ours.contains(&process.pid)) + exited,
        }
    }

    /// Returns the percentage of total CPU capacity that other processes used since `before`.
    pub(super) fn disturbed_percent_since(&self, before: &Self) -> f64 {
        let accounted = (self.ours + self.kernel).saturating_sub(before.ours + before.kernel);
        let busy = (self.busy + self.stolen).saturating_sub(before.busy + before.stolen);
        let elapsed = self.at.saturating_duration_since(before.at).as_secs_f64();
        let processors = std::thread::available_parallelism().map_or(1, usize::from);
        let capacity = elapsed * to_f64(ticks_per_second()) * to_f64(processors);
        if capacity > 0.0 { to_f64(busy.saturating_sub(accounted)) / capacity * 100.0 } else { 0.0 }
    }
}

/// Returns the total CPU time of these processes.
pub(super) fn cpu_time(pids: &[u32]) -> Duration {
    let ticks: u64 =
        pids.iter().filter_map(|pid| process(*pid)).map(|process| process.own_ticks).sum();
    Duration::from_millis(ticks * 1_000 / ticks_per_second())
}

/// Returns the total bytes that these processes wrote to disk.
pub(super) fn written(pids: &[u32]) -> u64 {
    let written_by = |pid: &u32| {
        let io = fs::read_to_string(format!("/proc/{pid}/io")).ok()?;
        io.lines().find_map(|line| line.strip_prefix("write_bytes:")?.trim().parse::<u64>().ok())
    };
    pids.iter().filter_map(written_by).sum()
}

/// Returns the CPU time of this process.
pub(super) fn own_cpu_time() -> Duration {
    let time = rustix::time::clock_gettime(rustix::time::ClockId::ProcessCPUTime);
    Duration::try_from(time).unwrap_or_default()
}

/// Returns the CPU count, CPU model and kernel version.
pub(super) fn describe() -> String {
    let info = fs::read_to_string("/proc/cpuinfo").unwrap_or_default();
    let model = info.lines().find_map(|line| line.strip_prefix("model name"));
    let model = model.map_or("unknown CPU", |text| text.trim_start_matches([' ', '\t', ':']));
    let count = std::thread::available_parallelism().map_or(1, usize::from);
    let kernel = fs::read_to_string("/proc/sys/kernel/osrelease").unwrap_or_default();
    format!("{count} × {model}, Linux {}", kernel.trim())
}

fn ticks_per_second() -> u64 {
    rustix::param::clock_ticks_per_second()
}

#[expect(
    clippy::as_conversions,
    clippy::cast_precision_loss,
    reason = "ticks and counts of one session are far below 2^53"
)]
pub(super) fn to_f64(count: impl TryInto<u64>) -> f64 {
    count.try_into().unwrap_or(u64::MAX) as f64
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[ignore = "other tests that start processes would disturb it"]
    fn own_cpu_time_counts_as_ours() {
        let before = Usage::read();
        let started = Instant::now();
        let target = cpu_time(&[std::process::id()]) + Duration::from_millis(300);
        while cpu_time(&[std::process::id()]) < target && started.elapsed() < Duration::from_mins(1)
        {
            std::hint::spin_loop();
        }
        let after = Usage::read();
        assert!(after.ours >= before.ours + 20, "{before:?} {after:?}");
        let disturbed = after.disturbed_percent_since(&before);
        assert!((0.0..=101.0).contains(&disturbed), "{disturbed}");
    }
}
