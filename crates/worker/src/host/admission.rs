//! Admission control: how many more jobs the machine can take.
//!
//! The worker limits its *busy* runs: those that are starting, computing or waiting for the disk. A run that
//! sleeps or waits for the network does not count, so `runs_max` of them start quickly even on a loaded host.
//! The limit starts small, grows while the machine keeps up, and shrinks under pressure or when lease
//! renewals are slow. `memory` adds a second limit. Neither limit blocks new jobs forever.
//!
//! The first run of each action and a few short jobs are *exempt*: CPU and I/O pressure do not delay them. They do
//! not count against the limit, so that they cannot starve the jobs at the head of the queue.
//!
//! This module is the policy and does no I/O. `sample` reads the machine, and `eviction` kills a run if
//! memory runs out anyway.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use stint_core::{Bottleneck, Exemption, LeaseId};
use tokio::time::Instant;

mod eviction;
mod limits;
mod memory;
mod roots;
mod sample;
#[cfg(test)]
mod tests;

pub(crate) use eviction::start_eviction;
use limits::{
    ADJUST_PERIOD, BONUS_LIFETIME, BONUS_MAX, BUSY_MIN, BUSY_MIN_IO, BUSY_PER_CORE,
    DISK_FAILURE_PAUSE, FIRST_RUNS_MAX, HEAVY_AGE, HEAVY_CPU, INSTANT_BONUS_MAX,
    INVISIBLE_RUN_BUSY_TIME, IO_HOLD, MEMORY_PROBE_PAUSE, PROBE_PAUSE, PROBE_PAUSE_MAX,
    SAMPLE_INTERVAL_MAX, SAMPLE_INTERVAL_MIN, SAMPLE_INTERVAL_PER_RUN, SLOW_RENEWAL,
};
use memory::Memory;
pub(crate) use roots::Roots;
pub(crate) use sample::{Sample, Sampler, is_active};
use sample::{Stalls, Usage};

/// The admission state of one worker.
#[derive(Debug)]
pub(crate) struct Admission {
    /// The runs that have processes.
    runs: BTreeMap<LeaseId, RunLoad>,
    /// The limit on busy runs, from [`BUSY_MIN_IO`] to [`BUSY_PER_CORE`] for each core.
    busy_max: usize,
    pub(crate) cores: usize,
    /// Extra slots earned by light runs, and when the last one was earned.
    bonus: usize,
    bonus_at: Instant,
    /// Extra slots earned by built-in jobs that finish immediately. Any other job clears them.
    instant_bonus: usize,
    /// The pressure found at the last adjustment.
    pressure: Option<Bottleneck>,
    /// The limit does not grow before this time, because of recent I/O pressure.
    io_hold_until: Instant,
    /// No job is claimed before this time, because the worker could not write to its disk.
    disk_pause_until: Instant,
    /// The stall counters at the last adjustment, and its time.
    stalls: Option<Stalls>,
    adjusted_at: Instant,
    sampled_at: Instant,
    /// Whether a run has ended since the last sample.
    is_sample_stale: bool,
    started_at: Instant,
    /// The latency of the fastest renewal, used as the baseline network latency.
    fastest_renewal: Duration,
    is_renewal_slow: bool,
    /// The limit on all runs while the worker recovers from a lost lease.
    recovery_max: Option<usize>,
    memory: Memory,
}

#[derive(Debug)]
struct RunLoad {
    started_at: Instant,
    sample_at: Instant,
    is_busy: bool,
    is_exempt: bool,
    /// Whether the run has been classified as light or heavy. Each run is classified once.
    is_classified: bool,
    /// The CPU time at its first sample: a warm process or a reused guardian does not start at zero.
    first_cpu: Option<Duration>,
    last_cpu: Option<(Instant, Duration)>,
}

impl Admission {
    pub(crate) fn new(cores: usize, now: Instant) -> Self {
        Self {
            runs: BTreeMap::new(),
            busy_max: BUSY_MIN.min(cores),
            cores,
            bonus: 0,
            bonus_at: now,
            instant_bonus: 0,
            pressure: None,
            io_hold_until: now,
            disk_pause_until: now,
            stalls: None,
            adjusted_at: now,
            sampled_at: now,
            is_sample_stale: false,
            started_at: now,
            fastest_renewal: Duration::MAX,
            is_renewal_slow: false,
            recovery_max: None,
            memory: Memory::default(),
        }
    }

    /// Returns how many jobs the worker may claim now, or why it may claim none.
    pub(crate) fn slots(&self, now: Instant) -> Result<usize, Bottleneck> {
        let slots = self.slots_if_exempt(now)?.min(self.busy_slots(now));
        if slots == 0 { Err(self.pressure.unwrap_or(Bottleneck::Cpu)) } else { Ok(slots) }
    }

    /// Returns the exempt jobs that the worker may claim now, up to `max`. There are none while its lease is at risk.
    pub(crate) fn exemption(&self, now: Instant, max: usize) -> Option<Exemption> {
        let max = self.slots_if_exempt(now).ok()?.min(max);
        let busy = self.runs.values().filter(|run| run.is_busy && run.is_exempt).count();
        let [max, first_runs_max] = [max, FIRST_RUNS_MAX.saturating_sub(busy)]
            .map(|it| u32::try_from(it).unwrap_or(u32::MAX));
        let is_safe = !self.is_renewal_slow && self.pressure != Some(Bottleneck::Memory);
        (is_safe && max > 0).then_some(Exemption { max, first_runs_max })
    }

    fn slots_if_exempt(&self, now: Instant) -> Result<usize, Bottleneck> {
        if now < self.disk_pause_until {
            return Err(Bottleneck::Io);
        }
        let recovery = self.recovery_max.map(|max| max.saturating_sub(self.runs.len()));
        let is_probe_due = now >= self.started_at + MEMORY_PROBE_PAUSE;
        let limits = [
            (self.memory.slots(now).max(is_probe_due.into()), Bottleneck::Memory),
            (recovery.unwrap_or(usize::MAX), Bottleneck::Renewals),
        ];
        limits.into_iter().try_fold(usize::MAX, |least, (slots, bottleneck)| {
            if slots == 0 { Err(bottleneck) } else { Ok(least.min(slots)) }
        })
    }

    /// Returns the free slots under the limit on busy runs. Long busy runs must not starve a scheduled job,
    /// so one more job may always start once the youngest busy run is old enough. That age rises with the
    /// overload.
    fn busy_slots(&self, now: Instant) -> usize {
        let count = self.limited_runs().count();
        let is_fresh = now < self.bonus_at + BONUS_LIFETIME;
        let bonus = if is_fresh { self.bonus + self.instant_bonus } else { 0 };
        let overload = u32::try_from((count / self.busy_max).pow(2)).unwrap_or(u32::MAX);
        let pause = PROBE_PAUSE.saturating_mul(overload).min(PROBE_PAUSE_MAX);
        let is_probe_due = self.limited_runs().all(|run| now >= run.started_at + pause);
        (self.busy_max + bonus).saturating_sub(count).max(is_probe_due.into())
    }

    /// Returns the runs that count against the limit on busy runs.
    fn limited_runs(&self) -> impl Iterator<Item = &RunLoad> {
        self.runs.values().filter(|run| run.is_busy && !run.is_exempt)
    }

    /// Records that a started run is exempt.
    pub(crate) fn exempt(&mut self, lease: LeaseId) {
        self.runs.entry(lease).and_modify(|run| run.is_exempt = true);
    }

    /// Returns the most memory that a run's processes had together in any sample.
    pub(crate) fn peak_bytes(&self, lease: LeaseId) -> u64 {
        self.memory.peak_bytes(lease)
    }

    /// Records the start of a run that has processes.
    pub(crate) fn started(&mut self, lease: LeaseId, action: &str, now: Instant) {
        if self.runs.is_empty() && now >= self.sampled_at + SAMPLE_INTERVAL_MAX {
            // No samples were taken while the worker was idle, so ramp up again.
            (self.busy_max, self.pressure, self.stalls) = (BUSY_MIN.min(self.cores), None, None);
            (self.sampled_at, self.adjusted_at) = (now, now);
        }
        let run = RunLoad {
            started_at: now,
            sample_at: now + SAMPLE_INTERVAL_MIN,
            is_busy: true,
            is_exempt: false,
            is_classified: false,
            first_cpu: None,
            last_cpu: None,
        };
        self.runs.insert(lease, run);
        self.memory.started(lease, action, now);
        (self.started_at, self.instant_bonus) = (now, 0);
    }

    /// Records the start of a job that runs inside the worker.
    pub(crate) fn started_built_in(&mut self, is_instant: bool, now: Instant) {
        self.earn_bonus(now);
        let earned = (self.instant_bonus + 1).min(INSTANT_BONUS_MAX);
        self.instant_bonus = if is_instant { earned } else { 0 };
    }

    pub(crate) fn ended(&mut self, lease: LeaseId, now: Instant) {
        let Some(run) = self.runs.remove(&lease) else { return };
        self.memory.ended(lease, now);
        self.is_sample_stale = true;
        if !run.is_classified {
            self.earn_bonus(now);
        }
    }

    fn earn_bonus(&mut self, now: Instant) {
        if now >= self.bonus_at + BONUS_LIFETIME {
            (self.bonus, self.instant_bonus) = (0, 0);
        }
        if !self.is_renewal_slow && self.pressure != Some(Bottleneck::Memory) {
            (self.bonus, self.bonus_at) = ((self.bonus + 1).min(BONUS_MAX), now);
        }
    }

    /// Records a confirmed renewal. Replicas may delay one by up to `batching` on purpose.
    pub(crate) fn renewed(&mut self, latency: Duration, batching: Duration) {
        self.is_renewal_slow =
            latency > self.fastest_renewal.saturating_add(batching + SLOW_RENEWAL);
        self.fastest_renewal = self.fastest_renewal.min(latency);
        if self.is_renewal_slow {
            (self.busy_max, self.bonus) = (self.busy_max.min(BUSY_MIN), 0);
        }
        let grow = |max: usize| max.checked_add(if self.is_renewal_slow { 1 } else { max });
        self.recovery_max = self.recovery_max.and_then(grow);
    }

    /// Records a lost lease. Overload may have been the cause, so the number of runs is capped for a while.
    pub(crate) fn lost_lease(&mut self) {
        if !self.runs.is_empty() {
            (self.busy_max, self.bonus) = (self.busy_max.min(BUSY_MIN), 0);
            self.recovery_max = Some(2 * BUSY_MIN);
        }
    }

    /// Records that the worker could not write to its disk. Without a pause, it would claim the whole queue.
    pub(crate) fn disk_failed(&mut self, now: Instant) {
        self.disk_pause_until = now + DISK_FAILURE_PAUSE;
    }

    /// Returns the actions that claims should skip for lack of memory.
    pub(crate) fn oversized(&self, now: Instant) -> BTreeSet<String> {
        self.memory.oversized(now)
    }

    /// Records which actions the cluster skips in this worker's claims.
    pub(crate) fn skip(&mut self, actions: BTreeSet<String>) {
        self.memory.skipped = actions;
    }

    /// Returns when the next sample is due. Samples are frequent only while they could free a slot:
    /// in a stream of short jobs, slots become free sooner than that.
    pub(crate) fn sample_due(&self, blocked_since: Option<Instant>) -> Option<Instant> {
        let Some(blocked_since) = blocked_since else {
            let is_ramping = self.started_at + SAMPLE_INTERVAL_MAX > self.sampled_at;
            let pause = if is_ramping { ADJUST_PERIOD } else { SAMPLE_INTERVAL_MAX };
            return (!self.memory.is_empty()).then(|| self.sampled_at + pause);
        };
        let busy = self.runs.values().filter(|run| run.is_busy).map(|run| run.sample_at);
        let wanted = busy.chain(self.is_sample_stale.then_some(self.sampled_at));
        let wanted = wanted.fold(self.sampled_at + ADJUST_PERIOD, Instant::min);
        Some(wanted.max(blocked_since.max(self.sampled_at) + SAMPLE_INTERVAL_MIN))
    }

    /// Returns the runs that the next sample should cover.
    pub(crate) fn due_runs(&self, now: Instant) -> Vec<LeaseId> {
        self.runs.iter().filter(|(_, run)| run.sample_at <= now).map(|(lease, _)| *lease).collect()
    }

    pub(crate) fn sampled(&mut self, sample: Sample, now: Instant) {
        (self.sampled_at, self.is_sample_stale) = (now, false);
        for (lease, usage) in sample.runs {
            self.observe(lease, usage, now);
        }
        self.memory.sampled(sample.memory, now);
        if now >= self.adjusted_at + ADJUST_PERIOD {
            self.adjust(sample.stalls, now);
        } else {
            self.stalls = self.stalls.or(sample.stalls);
        }
    }

    fn observe(&mut self, lease: LeaseId, usage: Option<Usage>, now: Instant) {
        let count = u32::try_from(self.runs.len()).unwrap_or(u32::MAX);
        let Some(run) = self.runs.get_mut(&lease) else { return };
        let age = now - run.started_at;
        let pause_max = SAMPLE_INTERVAL_MAX.max(SAMPLE_INTERVAL_PER_RUN * count);
        run.sample_at = now + (age / 2).clamp(SAMPLE_INTERVAL_MIN, pause_max);
        let Some(usage) = usage else {
            // The run's processes do not exist yet or are not visible, as with a remote container engine.
            run.is_busy = age < INVISIBLE_RUN_BUSY_TIME || self.pressure.is_some();
            return;
        };
        self.memory.observe(lease, usage.resident_bytes);
        // A run that computes in bursts may be asleep at the moment of the sample.
        let has_computed = run.last_cpu.replace((now, usage.cpu)).is_some_and(|(at, cpu)| {
            let used = usage.cpu.saturating_sub(cpu);
            used >= HEAVY_CPU && used * 4 >= now - at
        });
        run.is_busy = usage.is_active || has_computed;
        let used = usage.cpu.saturating_sub(*run.first_cpu.get_or_insert(usage.cpu));
        let is_heavy = used >= HEAVY_CPU || (run.is_busy && age >= HEAVY_AGE);
        if !run.is_classified && (is_heavy || !run.is_busy) {
            run.is_classified = true;
            if is_heavy {
                self.bonus /= 2;
            } else {
                self.earn_bonus(now);
            }
        }
    }

    /// Adjusts the limit on busy runs. It shrinks under pressure, and grows only while it is nearly reached,
    /// so that it never far exceeds the load that the machine has actually handled.
    fn adjust(&mut self, stalls: Option<Stalls>, now: Instant) {
        let previous = std::mem::replace(&mut self.stalls, stalls);
        let pressure = previous.zip(stalls).and_then(|(from, to)| to.pressure_since(&from));
        self.pressure = pressure.or(self.is_renewal_slow.then_some(Bottleneck::Renewals));
        self.adjusted_at = now;
        // Once every core is in use, more runs would only evict each other from the CPU's caches.
        let is_full = self.busy_max >= self.cores
            && previous.zip(stalls).is_some_and(|(from, to)| to.is_saturated_since(&from));
        let step = self.busy_max.div_ceil(4);
        let is_reached = self.limited_runs().count() + step > self.busy_max;
        if self.pressure.is_some() {
            if self.pressure == Some(Bottleneck::Io) {
                self.io_hold_until = now + IO_HOLD;
            }
            let floor = if now < self.io_hold_until { BUSY_MIN_IO } else { BUSY_MIN };
            self.busy_max = (self.busy_max - step).max(floor.min(self.cores));
        } else if now >= self.io_hold_until && is_reached && !is_full {
            self.busy_max = (self.busy_max + step).min(self.cores.saturating_mul(BUSY_PER_CORE));
        }
        if self.pressure == Some(Bottleneck::Memory) {
            self.bonus = 0;
        }
    }
}
