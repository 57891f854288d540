//! What goes wrong, and when: drawn from the seed, one thing after the other, each with its end.

use std::io;
use std::sync::atomic::Ordering;
use std::time::Duration;

use turmoil::Sim;

use crate::dice::Dice;
use crate::fault::{Fault, LATENCY_MS, Mood, SYNC_MS, kind};
use crate::replica::Host;
use crate::scenario::EPOCH_MS;
use crate::trace::Trace;

/// The hand that breaks things, and mends them.
pub(crate) struct Hand {
    dice: Dice,
    mood: Mood,
    hosts: Vec<Host>,
    /// Who has nothing but a network.
    others: Vec<String>,
    trace: Trace,
    next: Duration,
    /// What is broken, and until when. Some may be broken twice.
    broken: Vec<(Duration, Fault)>,
}

/// A disk goes back only where nothing else is wrong, since the others have to be there to tell its replica so;
/// and for so long nothing goes wrong then.
const REMINDED: Duration = Duration::from_secs(3);
const REMINDED_LOOK: Duration = Duration::from_millis(200);
/// How much of what is sent is lost, where some is.
const LOSS: f64 = 0.03;

impl Hand {
    pub(crate) fn new(mut dice: Dice, hosts: Vec<Host>, others: Vec<String>, trace: Trace) -> Self {
        let (mood, next) = (Mood::draw(&mut dice), Duration::from_secs(3));
        Self { dice, mood, hosts, others, trace, next, broken: Vec::new() }
    }

    /// Sets the pace at which all goes where nothing is wrong.
    fn set_pace(&self, sim: &Sim<'_>) {
        sim.set_max_message_latency(Duration::from_millis(self.mood.latency_ms));
        self.hosts.iter().for_each(|host| host.medium.set_slowest(self.mood.sync_ms));
    }

    /// Does what is due.
    pub(crate) fn act(&mut self, sim: &mut Sim<'_>, now: Duration) -> io::Result<()> {
        if now.is_zero() {
            self.set_pace(sim);
        }
        let (over, broken) =
            std::mem::take(&mut self.broken).into_iter().partition(|(end, _)| *end <= now);
        self.broken = broken;
        for (_, fault) in over {
            self.mend(sim, now, &fault)?;
        }
        if now >= self.next {
            let (soonest, latest) = self.mood.pause_ms;
            self.next = now + self.dice.ms(soonest, latest);
            let hosts = u64::try_from(self.hosts.len()).unwrap_or(3);
            let fault = Fault::draw(&mut self.dice, &self.mood, hosts);
            self.strike(sim, now, fault)?;
        }
        Ok(())
    }

    /// Mends all that is broken.
    pub(crate) fn mend_all(&mut self, sim: &mut Sim<'_>, now: Duration) -> io::Result<()> {
        (self.mood.latency_ms, self.mood.sync_ms) = (LATENCY_MS, SYNC_MS);
        for (_, fault) in std::mem::take(&mut self.broken) {
            // What was copied is not put back any more.
            if !matches!(fault, Fault::SetBack(_)) {
                self.mend(sim, now, &fault)?;
            }
        }
        self.set_pace(sim);
        let ahead_ms = self.log_ahead_ms(now);
        for host in &self.hosts {
            host.skew_ms.store(ahead_ms, Ordering::Relaxed);
        }
        Ok(())
    }

    /// How far the time of the log is ahead: most clocks may have been wrong together, and whatever waits for a
    /// time would wait until they have caught up.
    fn log_ahead_ms(&self, now: Duration) -> i64 {
        let latest =
            self.trace.seen().entries.last_key_value().map_or(0, |(_, last)| last.time.as_ms());
        let right = EPOCH_MS + u64::try_from(now.as_millis()).unwrap_or(0);
        i64::try_from(latest.saturating_sub(right)).unwrap_or(0)
    }

    fn at(&self, host: usize) -> Option<&Host> {
        self.hosts.get(host)
    }

    fn is_down(&self, host: usize) -> bool {
        self.broken.iter().any(|(_, fault)| match fault {
            Fault::Crash { hosts, .. } => hosts.contains(&host),
            Fault::BadSync(one) => *one == host,
            _ => false,
        })
    }

    fn name(&self, at: usize) -> String {
        self.at(at).map(|host| host.name.clone()).unwrap_or_default()
    }

    fn strike(&mut self, sim: &mut Sim<'_>, now: Duration, fault: Fault) -> io::Result<()> {
        let length = fault.length(&mut self.dice);
        let down = match &fault {
            Fault::Crash { hosts, .. } => hosts.iter().any(|host| self.is_down(*host)),
            Fault::BadSync(one) | Fault::ShortWrite { host: one, .. } => self.is_down(*one),
            Fault::SetBack(one) => {
                let is_one = |fault: &Fault| matches!(fault, Fault::SetBack(_));
                self.is_down(*one) || self.broken.iter().any(|(_, fault)| is_one(fault))
            }
            _ => false,
        };
        if down {
            return Ok(());
        }
        // It may never come to that.
        if !matches!(fault, Fault::SetBack(_)) {
            self.trace.count(kind(&fault));
        }
        self.trace.say(now, "FAULT", &format!("{fault:?} for {} ms", length.as_millis()));
        match &fault {
            Fault::Crash { hosts, is_power_cut } => {
                for host in hosts {
                    self.crash(sim, *host, *is_power_cut)?;
                }
            }
            Fault::Cut(one, other) => sim.partition(self.name(*one), self.name(*other)),
            Fault::CutOneWay(from, to) => sim.partition_oneway(self.name(*from), self.name(*to)),
            Fault::Isolate(one) => {
                for other in self.all_but(*one) {
                    sim.partition(self.name(*one), other);
                }
            }
            Fault::Hold(one, other) => sim.hold(self.name(*one), self.name(*other)),
            Fault::Loss(one, other) => {
                sim.set_link_fail_rate(self.name(*one), self.name(*other), LOSS);
            }
            Fault::SlowNetwork(ms) => sim.set_max_message_latency(Duration::from_millis(*ms)),
            Fault::Freeze(one) => self.freeze(sim, *one, true),
            Fault::SlowReplica(one, ms) => self.slow_down(sim, *one, *ms),
            Fault::Overload(one, ms) => {
                self.trace.seen().overloaded.insert(self.name(*one));
                self.slow_down(sim, *one, *ms);
            }
            Fault::SlowDisk(..)
            | Fault::HungDisk(_)
            | Fault::FullDisk(..)
            | Fault::ShortWrite { .. }
            | Fault::BadSync(_) => {
                self.strike_disk(&fault);
            }
            Fault::SetBack(one) => {
                self.crash(sim, *one, false)?;
                self.at(*one).map_or(Ok(()), Host::copy_disk)?;
                sim.bounce(self.name(*one));
            }
            Fault::Jump { hosts, by_ms } => self.set_clocks(hosts, *by_ms),
            Fault::Skew(one, by_ms) => self.set_clocks(&[*one], *by_ms),
        }
        self.broken.push((now + length, fault));
        Ok(())
    }

    fn strike_disk(&self, fault: &Fault) {
        match fault {
            Fault::SlowDisk(one, ms) => {
                self.at(*one).inspect(|host| host.medium.set_slowest(*ms));
            }
            Fault::HungDisk(one) => {
                self.at(*one).inspect(|host| host.medium.set_frozen(true));
            }
            Fault::FullDisk(one, left) => {
                self.at(*one).inspect(|host| host.medium.set_free(Some(*left)));
            }
            Fault::ShortWrite { host, bytes, refusals } => {
                self.at(*host).inspect(|host| host.medium.cut_short(*bytes, *refusals));
            }
            Fault::BadSync(one) => {
                self.at(*one).inspect(|host| host.medium.break_syncs());
            }
            _ => {}
        }
    }

    fn freeze(&self, sim: &Sim<'_>, at: usize, is_frozen: bool) {
        let Some(host) = self.at(at) else { return };
        host.medium.set_frozen(is_frozen);
        for other in self.all_but(at) {
            if is_frozen {
                sim.hold(host.name.as_str(), other);
            } else {
                sim.release(host.name.as_str(), other);
            }
        }
    }

    fn slow_down(&self, sim: &Sim<'_>, at: usize, ms: u64) {
        let Some(host) = self.at(at) else { return };
        host.medium.set_slowest(ms);
        for other in self.all_but(at) {
            sim.set_link_max_message_latency(host.name.as_str(), other, Duration::from_millis(ms));
        }
    }

    fn set_clocks(&self, hosts: &[usize], by_ms: i64) {
        for host in hosts.iter().filter_map(|at| self.at(*at)) {
            self.trace.seen().skewed_hosts.insert(host.name.clone());
            host.skew_ms.store(by_ms, Ordering::Relaxed);
        }
    }

    fn crash(&self, sim: &mut Sim<'_>, at: usize, is_power_cut: bool) -> io::Result<()> {
        let Some(host) = self.hosts.get(at) else { return Ok(()) };
        host.medium.die()?;
        sim.crash(host.name.as_str());
        host.medium.come_back(is_power_cut)
    }

    fn mend(&mut self, sim: &mut Sim<'_>, now: Duration, fault: &Fault) -> io::Result<()> {
        self.trace.say(now, "FAULT", &format!("over: {fault:?}"));
        match fault {
            Fault::Crash { hosts, .. } => {
                for host in hosts {
                    sim.bounce(self.name(*host));
                }
            }
            Fault::Cut(one, other) => sim.repair(self.name(*one), self.name(*other)),
            Fault::CutOneWay(from, to) => sim.repair_oneway(self.name(*from), self.name(*to)),
            Fault::Isolate(one) => {
                for other in self.all_but(*one) {
                    sim.repair(self.name(*one), other);
                }
            }
            Fault::Hold(one, other) => sim.release(self.name(*one), self.name(*other)),
            Fault::Loss(one, other) => {
                sim.set_link_fail_rate(self.name(*one), self.name(*other), 0.0);
                sim.repair(self.name(*one), self.name(*other));
            }
            Fault::SlowNetwork(_) => {
                sim.set_max_message_latency(Duration::from_millis(self.mood.latency_ms));
            }
            Fault::Freeze(one) => self.freeze(sim, *one, false),
            Fault::SlowReplica(one, _) | Fault::Overload(one, _) => {
                self.trace.seen().overloaded.remove(&self.name(*one));
                self.slow_down(sim, *one, self.mood.latency_ms);
                self.at(*one).inspect(|host| host.medium.set_slowest(self.mood.sync_ms));
            }
            Fault::SlowDisk(one, _) => {
                self.at(*one).inspect(|host| host.medium.set_slowest(self.mood.sync_ms));
            }
            Fault::HungDisk(one) => {
                self.at(*one).inspect(|host| host.medium.set_frozen(false));
            }
            Fault::FullDisk(one, _) => {
                self.at(*one).inspect(|host| host.medium.set_free(None));
            }
            Fault::BadSync(one) => {
                self.crash(sim, *one, true)?;
                sim.bounce(self.name(*one));
            }
            Fault::ShortWrite { host, .. } => {
                let has_failed = |at: usize| {
                    self.at(at).is_some_and(|host| host.has_failed.load(Ordering::Relaxed))
                };
                self.at(*host).inspect(|host| host.medium.cut_short(0, 0));
                if has_failed(*host) && !self.is_down(*host) {
                    self.crash(sim, *host, false)?;
                    sim.bounce(self.name(*host));
                }
            }
            Fault::SetBack(one) => {
                if !self.broken.is_empty() {
                    self.broken.push((now + REMINDED_LOOK, fault.clone()));
                    return Ok(());
                }
                self.crash(sim, *one, false)?;
                self.at(*one).map_or(Ok(()), Host::set_disk_back)?;
                sim.bounce(self.name(*one));
                self.trace.count(kind(fault));
                self.next = self.next.max(now + REMINDED);
            }
            Fault::Jump { hosts, .. } => self.set_clocks(hosts, 0),
            Fault::Skew(one, _) => self.set_clocks(&[*one], 0),
        }
        Ok(())
    }

    fn all_but(&self, at: usize) -> Vec<String> {
        let hosts = self.hosts.iter().enumerate().filter(|(other, _)| *other != at);
        let hosts = hosts.map(|(_, host)| host.name.clone());
        hosts.chain(self.others.iter().cloned()).collect()
    }
}
