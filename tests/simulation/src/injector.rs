//! Injects a seeded sequence of faults and heals each one when its time is up.

use std::io;
use std::sync::atomic::Ordering;
use std::time::Duration;

use stint_test_rng::Rng;
use turmoil::Sim;

use crate::fault::{Fault, FaultProfile, LATENCY_MS, SYNC_MS, kind};
use crate::replica::{Host, JOINED};
use crate::scenario::{EPOCH_MS, INITIAL_MEMBERS};
use crate::trace::Trace;

/// Injects and heals the faults of replicas.
pub(crate) struct FaultInjector {
    rng: Rng,
    profile: FaultProfile,
    hosts: Vec<Host>,
    /// Hosts without a replica, which only network faults affect.
    non_replicas: Vec<String>,
    trace: Trace,
    next: Duration,
    /// Active faults with their end times. Faults may overlap on one host.
    active: Vec<(Duration, Fault)>,
}

/// How long no new fault starts after a disk rollback. A rollback also waits until no other fault is active,
/// because the other replicas must be reachable for the replica to detect it.
const ROLLBACK_GRACE: Duration = Duration::from_secs(3);
const ROLLBACK_RETRY: Duration = Duration::from_millis(200);
/// The fraction of messages that [`Fault::Loss`] drops.
const LOSS: f64 = 0.03;

impl FaultInjector {
    pub(crate) fn new(
        mut rng: Rng,
        hosts: Vec<Host>,
        non_replicas: Vec<String>,
        trace: Trace,
    ) -> Self {
        let (profile, next) = (FaultProfile::generate(&mut rng), Duration::from_secs(3));
        Self { rng, profile, hosts, non_replicas, trace, next, active: Vec::new() }
    }

    /// Sets the fault-free network latency and sync time.
    fn set_baseline_delays(&self, sim: &Sim<'_>) {
        sim.set_max_message_latency(Duration::from_millis(self.profile.latency_ms));
        self.hosts.iter().for_each(|host| host.sim_disk.set_max_delay(self.profile.sync_ms));
    }

    /// Heals expired faults and injects the next one if it is due.
    pub(crate) fn act(&mut self, sim: &mut Sim<'_>, now: Duration) -> io::Result<()> {
        if now.is_zero() {
            self.set_baseline_delays(sim);
        }
        let (expired, active) =
            std::mem::take(&mut self.active).into_iter().partition(|(end, _)| *end <= now);
        self.active = active;
        for (_, fault) in expired {
            self.heal(sim, now, &fault)?;
        }
        if now >= self.next {
            let (min_ms, max_ms) = self.profile.pause_ms;
            self.next = now + self.rng.ms(min_ms, max_ms);
            let hosts = u64::try_from(self.hosts.len()).unwrap_or(3);
            let fault = match Fault::generate(&mut self.rng, &self.profile, hosts) {
                Fault::Rollback(_) if self.is_join_rollback_due() => {
                    Fault::RollbackToJoin(INITIAL_MEMBERS)
                }
                fault => fault,
            };
            self.inject(sim, now, fault)?;
        }
        Ok(())
    }

    /// The first rollback after a join restores the copy from that join. Left to chance, this would almost never happen.
    fn is_join_rollback_due(&self) -> bool {
        let counts = &self.trace.observations().faults;
        counts.contains_key(JOINED)
            && !counts.contains_key(kind(&Fault::RollbackToJoin(INITIAL_MEMBERS)))
    }

    /// Heals all active faults.
    pub(crate) fn heal_all(&mut self, sim: &mut Sim<'_>, now: Duration) -> io::Result<()> {
        (self.profile.latency_ms, self.profile.sync_ms) = (LATENCY_MS, SYNC_MS);
        for (_, fault) in std::mem::take(&mut self.active) {
            // Healing this fault would roll the disk back, so skip it.
            if !fault.is_rollback() {
                self.heal(sim, now, &fault)?;
            }
        }
        self.set_baseline_delays(sim);
        let ahead_ms = self.log_ahead_ms(now);
        for host in &self.hosts {
            host.skew_ms.store(ahead_ms, Ordering::Relaxed);
        }
        Ok(())
    }

    /// Moves the clocks forward again if a jump reaches the log only after it was healed.
    pub(crate) fn follow_late_jump(&self, now: Duration) {
        /// The clocks catch up with a smaller jump by themselves.
        const JUMP_MS_MIN: i64 = 5_000;
        let ahead_ms = self.log_ahead_ms(now);
        for host in &self.hosts {
            if ahead_ms - host.skew_ms.load(Ordering::Relaxed) >= JUMP_MS_MIN {
                host.skew_ms.store(ahead_ms, Ordering::Relaxed);
            }
        }
    }

    /// Returns how far the log time is ahead of the true time. A majority of clocks may have jumped forward
    /// together, and timers would stall until the clocks caught up.
    fn log_ahead_ms(&self, now: Duration) -> i64 {
        let latest = self
            .trace
            .observations()
            .entries
            .last_key_value()
            .map_or(0, |(_, last)| last.time.as_ms());
        let true_time_ms = EPOCH_MS + u64::try_from(now.as_millis()).unwrap_or(0);
        i64::try_from(latest.saturating_sub(true_time_ms)).unwrap_or(0)
    }

    fn host(&self, host: usize) -> Option<&Host> {
        self.hosts.get(host)
    }

    fn is_down(&self, host: usize) -> bool {
        self.active.iter().any(|(_, fault)| match fault {
            Fault::Crash { hosts, .. } => hosts.contains(&host),
            Fault::FailedSync(target) => *target == host,
            _ => false,
        })
    }

    fn name(&self, index: usize) -> String {
        self.host(index).map_or_default(|host| host.name.clone())
    }

    fn inject(&mut self, sim: &mut Sim<'_>, now: Duration, fault: Fault) -> io::Result<()> {
        let length = fault.length(&mut self.rng);
        let is_blocked = match &fault {
            Fault::Crash { hosts, .. } => hosts.iter().any(|host| self.is_down(*host)),
            Fault::FailedSync(target) | Fault::ShortWrite { host: target, .. } => {
                self.is_down(*target)
            }
            Fault::Rollback(target) | Fault::RollbackToJoin(target) => {
                let has_not_joined = *target >= INITIAL_MEMBERS
                    && !self.trace.observations().faults.contains_key(JOINED);
                has_not_joined
                    || self.is_down(*target)
                    || self.active.iter().any(|(_, fault)| fault.is_rollback())
            }
            _ => false,
        };
        if is_blocked {
            return Ok(());
        }
        // A rollback is counted when it happens, which may be never.
        if !fault.is_rollback() {
            self.trace.count(kind(&fault));
        }
        self.trace.log(now, "FAULT", &format!("{fault:?} for {} ms", length.as_millis()));
        match &fault {
            Fault::Crash { hosts, is_power_cut } => {
                for host in hosts {
                    self.crash(sim, *host, *is_power_cut)?;
                }
            }
            Fault::Cut(target, other) => sim.partition(self.name(*target), self.name(*other)),
            Fault::CutOneWay(from, to) => sim.partition_oneway(self.name(*from), self.name(*to)),
            Fault::Isolate(target) => {
                for other in self.all_but(*target) {
                    sim.partition(self.name(*target), other);
                }
            }
            Fault::Reject { host, peers } => self.reject(*host, peers, true),
            Fault::Hold(target, other) => sim.hold(self.name(*target), self.name(*other)),
            Fault::Loss(target, other) => {
                sim.set_link_fail_rate(self.name(*target), self.name(*other), LOSS);
            }
            Fault::SlowNetwork(ms) => sim.set_max_message_latency(Duration::from_millis(*ms)),
            Fault::Freeze(target) => self.freeze(sim, *target, true),
            Fault::SlowReplica(target, ms) => self.slow_down(sim, *target, *ms),
            Fault::Overload(target, ms) => {
                self.trace.observations().overloaded.insert(self.name(*target));
                self.slow_down(sim, *target, *ms);
            }
            Fault::SlowDisk(..)
            | Fault::HungDisk(_)
            | Fault::FullDisk(..)
            | Fault::ShortWrite { .. }
            | Fault::FailedSync(_) => {
                self.inject_disk_fault(&fault);
            }
            Fault::RollbackToJoin(_) => {}
            Fault::Rollback(target) => {
                self.crash(sim, *target, false)?;
                self.host(*target).map_or(Ok(()), Host::copy_disk)?;
                sim.bounce(self.name(*target));
            }
            Fault::Jump { hosts, by_ms } => self.set_clocks(hosts, *by_ms),
            Fault::Skew(target, by_ms) => self.set_clocks(&[*target], *by_ms),
        }
        self.active.push((now + length, fault));
        Ok(())
    }

    fn inject_disk_fault(&self, fault: &Fault) {
        match fault {
            Fault::SlowDisk(target, ms) => {
                self.host(*target).inspect(|host| host.sim_disk.set_max_delay(*ms));
            }
            Fault::HungDisk(target) => {
                self.host(*target).inspect(|host| host.sim_disk.set_frozen(true));
            }
            Fault::FullDisk(target, free_bytes) => {
                self.host(*target).inspect(|host| host.sim_disk.set_free(Some(*free_bytes)));
            }
            Fault::ShortWrite { host, bytes, failures } => {
                self.host(*host).inspect(|host| host.sim_disk.cut_short(*bytes, *failures));
            }
            Fault::FailedSync(target) => {
                self.host(*target).inspect(|host| host.sim_disk.break_syncs());
            }
            _ => {}
        }
    }

    fn reset_sync_time(&self, index: usize) {
        self.host(index).inspect(|host| host.sim_disk.set_max_delay(self.profile.sync_ms));
    }

    fn reject(&self, host: usize, peers: &[usize], is_rejected: bool) {
        let rejected = &mut self.trace.observations().firewall.rejected;
        for (from, to) in peers.iter().flat_map(|peer| [(host, *peer), (*peer, host)]) {
            let route = (self.name(from), self.name(to));
            if is_rejected {
                rejected.insert(route);
            } else {
                rejected.remove(&route);
            }
        }
    }

    fn freeze(&self, sim: &Sim<'_>, index: usize, is_frozen: bool) {
        let Some(host) = self.host(index) else { return };
        host.sim_disk.set_frozen(is_frozen);
        for other in self.all_but(index) {
            if is_frozen {
                sim.hold(host.name.as_str(), other);
            } else {
                sim.release(host.name.as_str(), other);
            }
        }
    }

    fn slow_down(&self, sim: &Sim<'_>, index: usize, ms: u64) {
        let Some(host) = self.host(index) else { return };
        host.sim_disk.set_max_delay(ms);
        for other in self.all_but(index) {
            sim.set_link_max_message_latency(host.name.as_str(), other, Duration::from_millis(ms));
        }
    }

    fn set_clocks(&self, hosts: &[usize], by_ms: i64) {
        for host in hosts.iter().filter_map(|index| self.host(*index)) {
            self.trace.observations().skewed_hosts.insert(host.name.clone());
            host.skew_ms.store(by_ms, Ordering::Relaxed);
        }
    }

    fn crash(&self, sim: &mut Sim<'_>, index: usize, is_power_cut: bool) -> io::Result<()> {
        let Some(host) = self.hosts.get(index) else { return Ok(()) };
        host.sim_disk.kill()?;
        sim.crash(host.name.as_str());
        if !is_power_cut {
            self.trace.observations().firewall.closed.insert(host.name.clone());
        }
        host.sim_disk.recover(is_power_cut)
    }

    fn heal(&mut self, sim: &mut Sim<'_>, now: Duration, fault: &Fault) -> io::Result<()> {
        self.trace.log(now, "FAULT", &format!("healed: {fault:?}"));
        match fault {
            Fault::Crash { hosts, .. } => {
                for host in hosts {
                    sim.bounce(self.name(*host));
                }
            }
            Fault::Cut(target, other) => sim.repair(self.name(*target), self.name(*other)),
            Fault::CutOneWay(from, to) => sim.repair_oneway(self.name(*from), self.name(*to)),
            Fault::Isolate(target) => {
                for other in self.all_but(*target) {
                    sim.repair(self.name(*target), other);
                }
            }
            Fault::Reject { host, peers } => self.reject(*host, peers, false),
            Fault::Hold(target, other) => sim.release(self.name(*target), self.name(*other)),
            Fault::Loss(target, other) => {
                sim.set_link_fail_rate(self.name(*target), self.name(*other), 0.0);
                sim.repair(self.name(*target), self.name(*other));
            }
            Fault::SlowNetwork(_) => {
                sim.set_max_message_latency(Duration::from_millis(self.profile.latency_ms));
            }
            Fault::Freeze(target) => self.freeze(sim, *target, false),
            Fault::SlowReplica(target, _) | Fault::Overload(target, _) => {
                self.trace.observations().overloaded.remove(&self.name(*target));
                self.slow_down(sim, *target, self.profile.latency_ms);
                self.reset_sync_time(*target);
            }
            Fault::SlowDisk(target, _) => self.reset_sync_time(*target),
            Fault::HungDisk(target) => {
                self.host(*target).inspect(|host| host.sim_disk.set_frozen(false));
            }
            Fault::FullDisk(target, _) => {
                self.host(*target).inspect(|host| host.sim_disk.set_free(None));
            }
            Fault::FailedSync(target) => {
                self.crash(sim, *target, true)?;
                sim.bounce(self.name(*target));
            }
            Fault::ShortWrite { host, .. } => {
                let has_failed = |index: usize| {
                    self.host(index).is_some_and(|host| host.has_failed.load(Ordering::Relaxed))
                };
                self.host(*host).inspect(|host| host.sim_disk.cut_short(0, 0));
                if has_failed(*host) && !self.is_down(*host) {
                    self.crash(sim, *host, false)?;
                    sim.bounce(self.name(*host));
                }
            }
            Fault::Rollback(target) | Fault::RollbackToJoin(target) => {
                if !self.active.is_empty() {
                    // Let the other faults end, or this one would rarely get its turn.
                    if matches!(fault, Fault::RollbackToJoin(_)) {
                        self.next = self.next.max(now + 2 * ROLLBACK_RETRY);
                    }
                    self.active.push((now + ROLLBACK_RETRY, fault.clone()));
                    return Ok(());
                }
                self.crash(sim, *target, false)?;
                self.host(*target).map_or(Ok(()), Host::roll_back_disk)?;
                sim.bounce(self.name(*target));
                self.trace.count(kind(fault));
                self.next = self.next.max(now + ROLLBACK_GRACE);
            }
            Fault::Jump { hosts, .. } => self.set_clocks(hosts, 0),
            Fault::Skew(target, _) => self.set_clocks(&[*target], 0),
        }
        Ok(())
    }

    fn all_but(&self, index: usize) -> Vec<String> {
        let hosts = self.hosts.iter().enumerate().filter(|(other, _)| *other != index);
        let hosts = hosts.map(|(_, host)| host.name.clone());
        hosts.chain(self.non_replicas.iter().cloned()).collect()
    }
}
