//! Tests of the admission policy on a simulated machine.

use super::*;
use crate::host::cgroup::MemorySpace;

const GIB: u64 = 1 << 30;
const TICK: Duration = Duration::from_millis(10);

const COMPUTING: Usage = Usage { is_active: true, cpu: Duration::ZERO, resident_bytes: 0 };
const SLEEPING: Usage = Usage { is_active: false, ..COMPUTING };

/// A 32 GiB machine whose worker claims as much as it can from an endless queue of identical jobs.
struct Machine {
    admission: Admission,
    now: Instant,
    runs: BTreeMap<LeaseId, Usage>,
    last_lease: u64,
    stalls: Stalls,
    /// The resource that is under constant pressure.
    pressure: Option<Bottleneck>,
    /// Memory that other processes use.
    other_bytes: u64,
    /// The time per tick for which the cores are idle.
    idle: Duration,
}

impl Machine {
    fn new(cores: usize) -> Self {
        let (now, zero) = (Instant::now(), Duration::ZERO);
        Self {
            admission: Admission::new(cores, now),
            now,
            runs: BTreeMap::new(),
            last_lease: 0,
            stalls: Stalls { at: now.into_std(), cpu: zero, memory: zero, io: zero, idle: zero },
            pressure: None,
            other_bytes: 0,
            idle: TICK / 10,
        }
    }

    fn run(&mut self, action: &str, usage: Usage, time: Duration) {
        let end = self.now + time;
        while self.now < end {
            for _ in 0..self.admission.slots(self.now).unwrap_or(0).min(256 - self.runs.len()) {
                self.last_lease += 1;
                self.admission.started(LeaseId(self.last_lease), action, self.now);
                self.runs.insert(LeaseId(self.last_lease), usage);
            }
            self.tick();
        }
    }

    fn tick(&mut self) {
        self.now += TICK;
        self.stalls.at += TICK;
        self.stalls.idle += self.idle;
        match self.pressure {
            Some(Bottleneck::Cpu) => self.stalls.cpu += TICK,
            Some(Bottleneck::Memory) => self.stalls.memory += TICK,
            Some(Bottleneck::Io) => self.stalls.io += TICK,
            Some(Bottleneck::Renewals) | None => {}
        }
        let used = self.runs.values().map(|usage| usage.resident_bytes).sum::<u64>();
        let free_bytes = (32 * GIB).checked_sub(used + self.other_bytes).expect("out of memory");
        let due = self.admission.due_runs(self.now).into_iter();
        let sample = Sample {
            stalls: Some(self.stalls),
            memory: Some(MemorySpace { total_bytes: 32 * GIB, free_bytes }),
            runs: due.map(|lease| (lease, self.runs.get(&lease).copied())).collect(),
        };
        self.admission.sampled(sample, self.now);
    }

    fn end_all(&mut self) {
        for lease in std::mem::take(&mut self.runs).into_keys() {
            self.admission.ended(lease, self.now);
        }
    }
}

#[test]
fn busy_runs_ramp_up_to_a_limit_set_by_the_cores() {
    let mut machine = Machine::new(8);
    machine.run("a", COMPUTING, ADJUST_PERIOD);
    assert_eq!(machine.runs.len(), BUSY_MIN);
    machine.run("a", COMPUTING, Duration::from_secs(4));
    assert_eq!(machine.runs.len(), 8 * BUSY_PER_CORE);
}

#[test]
fn a_worker_with_one_core_starts_with_one_busy_run() {
    let mut machine = Machine::new(1);
    machine.run("a", COMPUTING, ADJUST_PERIOD);
    assert_eq!(machine.runs.len(), 1);
}

#[test]
fn a_lost_lease_does_not_raise_the_limit() {
    let mut machine = Machine::new(8);
    machine.pressure = Some(Bottleneck::Io);
    machine.run("a", COMPUTING, Duration::from_secs(1));
    machine.admission.lost_lease();
    assert_eq!(machine.admission.busy_max, BUSY_MIN_IO);
}

#[test]
fn a_saturated_host_gets_one_busy_run_per_core() {
    for (cores, pressure) in [(2, None), (4, None), (1, Some(Bottleneck::Cpu))] {
        let mut machine = Machine::new(cores);
        (machine.pressure, machine.idle) = (pressure, Duration::ZERO);
        machine.run("a", COMPUTING, Duration::from_secs(4));
        assert_eq!(machine.admission.busy_max, cores);
    }
}

#[test]
fn pressure_shrinks_the_limit() {
    for bottleneck in [Bottleneck::Cpu, Bottleneck::Memory, Bottleneck::Io] {
        let mut machine = Machine::new(8);
        machine.run("a", COMPUTING, Duration::from_secs(4));
        machine.pressure = Some(bottleneck);
        machine.run("a", COMPUTING, Duration::from_secs(3));
        machine.end_all();
        machine.run("a", COMPUTING, Duration::from_secs(1));
        let floor = if bottleneck == Bottleneck::Io { BUSY_MIN_IO } else { BUSY_MIN };
        assert_eq!(machine.runs.len(), floor);
        assert_eq!(machine.admission.slots(machine.now), Err(bottleneck));
    }
}

#[test]
fn the_limit_grows_only_after_io_pressure_ends() {
    let mut machine = Machine::new(8);
    machine.pressure = Some(Bottleneck::Io);
    machine.run("a", COMPUTING, HEAVY_AGE * 7 / 4);
    machine.end_all();
    machine.pressure = None;
    machine.run("a", COMPUTING, IO_HOLD / 2);
    assert_eq!(machine.runs.len(), BUSY_MIN_IO);
    machine.run("a", COMPUTING, IO_HOLD);
    assert!(machine.runs.len() > BUSY_MIN, "{} runs", machine.runs.len());
}

#[test]
fn sleeping_runs_start_quickly_on_a_busy_host() {
    let mut machine = Machine::new(1);
    machine.pressure = Some(Bottleneck::Cpu);
    machine.run("a", SLEEPING, 20 * TICK);
    assert_eq!(machine.runs.len(), 256);
}

#[test]
fn endless_busy_runs_do_not_block_the_queue() {
    let mut machine = Machine::new(1);
    machine.pressure = Some(Bottleneck::Cpu);
    for _ in 0..20 {
        let before = machine.runs.len();
        machine.run("a", COMPUTING, PROBE_PAUSE_MAX);
        assert!(machine.runs.len() > before);
    }
    assert!(machine.runs.len() < 40, "{} runs", machine.runs.len());
}

#[test]
fn large_runs_stop_before_memory_is_full() {
    let mut machine = Machine::new(64);
    let large = Usage { resident_bytes: 3 * GIB, ..SLEEPING };
    machine.run("large", large, MEMORY_PROBE_PAUSE);
    assert_eq!(machine.runs.len(), 9, "a tenth of the memory stays free");
    assert_eq!(machine.admission.slots(machine.now), Err(Bottleneck::Memory));

    let oversized = machine.admission.oversized(machine.now);
    assert_eq!(oversized, ["large".to_owned()].into());
    machine.admission.skip(oversized);
    machine.run("small", SLEEPING, Duration::from_secs(1));
    assert_eq!(machine.runs.len(), 256, "small jobs pass the large ones");
}

#[test]
fn a_host_without_free_memory_still_starts_jobs() {
    let mut machine = Machine::new(2);
    machine.other_bytes = 32 * GIB;
    machine.run("a", SLEEPING, 2 * MEMORY_PROBE_PAUSE + Duration::from_secs(1));
    assert_eq!(machine.runs.len(), BUSY_MIN + 2);
}

#[test]
fn a_slow_renewal_resets_the_limit() {
    let mut machine = Machine::new(8);
    machine.run("a", COMPUTING, Duration::from_secs(4));
    let distant = Duration::from_secs(1);
    machine.admission.renewed(distant, Duration::ZERO);
    machine.admission.renewed(distant, Duration::ZERO);
    assert_eq!(machine.admission.busy_max, 8 * BUSY_PER_CORE, "a distant cluster is not slow");
    machine.admission.renewed(distant + 2 * SLOW_RENEWAL, Duration::ZERO);
    machine.end_all();
    machine.run("a", COMPUTING, Duration::from_secs(1));
    assert_eq!(machine.runs.len(), BUSY_MIN);
    assert_eq!(machine.admission.slots(machine.now), Err(Bottleneck::Renewals));
}

#[test]
fn runs_double_with_each_renewal_after_a_lost_lease() {
    let mut machine = Machine::new(2);
    machine.run("a", SLEEPING, Duration::from_secs(1));
    machine.admission.lost_lease();
    machine.end_all();
    for expected in [4, 8, 16, 32, 64, 128, 256] {
        machine.run("a", SLEEPING, Duration::from_secs(1));
        assert_eq!(machine.runs.len(), expected);
        machine.admission.renewed(TICK, Duration::ZERO);
    }
}

#[test]
fn a_throttled_neighbor_does_not_limit_an_idle_host() {
    let mut machine = Machine::new(64);
    (machine.pressure, machine.idle) = (Some(Bottleneck::Cpu), TICK / 2);
    machine.run("a", COMPUTING, Duration::from_secs(4));
    assert!(machine.runs.len() > 64, "{} runs", machine.runs.len());
}

#[test]
fn exempt_runs_have_a_limit_of_their_own() {
    let Machine { mut admission, now, .. } = Machine::new(2);
    for left in (1..=32).rev() {
        assert_eq!(admission.exemption(now, 9), Some(Exemption { max: 9, first_runs_max: left }));
        admission.started(LeaseId(left.into()), "a", now);
        admission.exempt(LeaseId(left.into()));
    }
    assert_eq!(admission.exemption(now, 9), Some(Exemption { max: 9, first_runs_max: 0 }));
    assert_eq!(admission.slots(now), Ok(BUSY_MIN));
}

#[test]
fn nothing_is_exempt_from_memory_pressure() {
    for pressure in [Bottleneck::Cpu, Bottleneck::Io, Bottleneck::Memory] {
        let mut machine = Machine::new(2);
        machine.pressure = Some(pressure);
        machine.run("a", COMPUTING, Duration::from_secs(1));
        let exemption = machine.admission.exemption(machine.now, 1);
        assert_eq!(exemption.is_none(), pressure == Bottleneck::Memory);
    }
}
