//! One seed: three replicas, a fourth that may join, two machines, their clients and an operator, a
//! time in which things go wrong, and one in which all is mended and has to come to rest.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::sync::atomic::AtomicI64;
use std::time::Duration;

use nix::sys::time::TimeSpec;
use nix::time::{ClockId, clock_settime};
use stint_consensus::LogRetention;
use stint_core::{Timestamp, WorkerId};
use tempfile::TempDir;
use turmoil::Sim;

use crate::dice::Dice;
use crate::disk::Medium;
use crate::fault::LATENCY_MS;
use crate::faults::Hand;
use crate::machine::{MACHINES, Machines};
use crate::operator::{Changes, Operator};
use crate::replica::{Host, Invitation, lease, member};
use crate::trace::Trace;
use crate::{audit, client};

/// The last one is no founder.
const HOSTS: [&str; 4] = ["one", "two", "three", "four"];
pub(crate) const FOUNDERS: usize = 3;
const CLIENT_NAMES: [&str; 2] = ["alice", "bob"];
/// When every simulation begins; a multiple of the periods of all crons.
pub(crate) const EPOCH_MS: u64 = 1_800_000_000_000;

/// How long things may go wrong.
const SAFETY: Duration = Duration::from_secs(30);
/// How long it may take until all is at rest after that: leases have to end, backoffs to pass.
const LIVENESS: Duration = Duration::from_secs(90);

/// A log that is cut soon.
const SHORT: LogRetention =
    LogRetention { checkpoint_entries: 60, checkpoint_bytes: 1 << 20, entries: 20, bytes: 1 << 20 };

/// What is simulated.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Plan {
    pub(crate) seed: u64,
    pub(crate) has_faults: bool,
    pub(crate) prints_trace: bool,
}

/// Simulates it. What must not happen is in the trace.
pub(crate) fn run(plan: Plan) -> Result<Trace, Box<dyn std::error::Error>> {
    let dir = match std::env::var_os("STINT_SIM_DIR") {
        Some(dir) => TempDir::new_in(dir)?,
        None => TempDir::new()?,
    };
    let trace = Trace::default();
    {
        let mut seen = trace.seen();
        (seen.seed, seen.prints_trace) = (plan.seed, plan.prints_trace);
        (seen.epoch, seen.lease) = (Timestamp::from_ms(EPOCH_MS), lease());
        (seen.may_fail, seen.may_drop_tombstones) = (true, true);
    }
    let mut sim = turmoil::Builder::new()
        .simulation_duration(SAFETY + LIVENESS + Duration::from_mins(1))
        .min_message_latency(Duration::from_micros(200))
        .max_message_latency(Duration::from_millis(LATENCY_MS))
        .tcp_capacity(1 << 16)
        .rng_seed(plan.seed)
        .enable_tokio_io()
        .build();
    set_clock(Duration::ZERO)?;
    let mut dice = Dice::new(plan.seed, 2);
    let changes = if plan.has_faults { Changes::draw(&mut dice) } else { Changes::default() };
    // In half of the seeds the log is cut so soon that whoever was away needs a snapshot.
    let keep = if dice.one_in(2) { SHORT } else { LogRetention::default() };
    let invitation = Invitation::default();
    let mut hosts = hosts(plan, &dir, &trace, keep);
    for host in hosts.iter_mut().skip(FOUNDERS) {
        host.invitation = Some(Arc::clone(&invitation));
    }
    for host in &hosts {
        let life = host.clone();
        sim.host(host.name.as_str(), move || life.clone().live());
    }
    {
        let mut seen = trace.seen();
        seen.members = HOSTS.iter().take(FOUNDERS).map(|name| (*name).to_owned()).collect();
        seen.is_changing = true;
    }
    let size = if changes.joins_at.is_some() { HOSTS.len() } else { FOUNDERS };
    hosts.truncate(size);
    set_to_work(plan, &mut sim, &hosts, &trace, (changes, invitation));
    let names = hosts.iter().map(|host| host.name.clone()).collect();
    let mut machines =
        Machines::start(&mut sim, dir.path(), names, Dice::new(plan.seed, 4), &trace);
    let mut hand = Hand::new(
        Dice::new(plan.seed, 1),
        hosts,
        CLIENT_NAMES
            .iter()
            .chain(&["operator"])
            .chain(&MACHINES)
            .map(|name| (*name).to_owned())
            .collect(),
        trace.clone(),
    );
    step_through(plan, &mut sim, &mut hand, &mut machines, &trace)?;
    drop(sim);
    let wrong = stint_promises::judge(&trace.seen(), &stint_promises::ALL);
    for what in wrong {
        trace.violation(what);
    }
    Ok(trace)
}

/// Clients, an operator, and the auditor.
fn set_to_work(
    plan: Plan,
    sim: &mut Sim<'_>,
    hosts: &[Host],
    trace: &Trace,
    (changes, invitation): (Changes, Invitation),
) {
    let names: Vec<String> = hosts.iter().map(|host| host.name.clone()).collect();
    for (number, name) in (100..).zip(CLIENT_NAMES) {
        let client = client::Client {
            name: name.to_owned(),
            hosts: names.clone(),
            dice: Dice::new(plan.seed, number),
            trace: trace.clone(),
            jobs: Vec::new(),
        };
        sim.client(name, async move {
            client.work(SAFETY).await;
            Ok(())
        });
    }
    let operator = Operator {
        hosts: hosts.iter().map(|host| (host.name.clone(), host.id)).collect(),
        dice: Dice::new(plan.seed, 3),
        trace: trace.clone(),
        changes,
        invitation,
        is_waiting: false,
        draining: Vec::new(),
    };
    sim.client("operator", async move {
        operator.work(SAFETY).await;
        Ok(())
    });
    sim.client("auditor", audit::audit(trace.clone()));
}

fn step_through(
    plan: Plan,
    sim: &mut Sim<'_>,
    hand: &mut Hand,
    machines: &mut Machines,
    trace: &Trace,
) -> Result<(), Box<dyn std::error::Error>> {
    let mut is_healed = false;
    loop {
        let now = sim.elapsed();
        set_clock(now)?;
        if now < SAFETY {
            if plan.has_faults {
                hand.act(sim, now)?;
                machines.act(sim, now);
            }
        } else if !is_healed {
            is_healed = true;
            hand.mend_all(sim, now)?;
            machines.mend(sim);
            trace.say(now, "PLAN", "all is mended");
            let mut seen = trace.seen();
            seen.healed_at_index = seen.entries.last_key_value().map(|(index, _)| *index);
        } else if now > SAFETY + LIVENESS && !trace.seen().is_at_rest() {
            let seen = trace.seen();
            let left = (seen.members.clone(), seen.latest.clone(), seen.is_changing);
            drop(seen);
            trace.violation(format!("it does not come to rest: {left:?}"));
            return Ok(());
        }
        if sim.step()? {
            return Ok(());
        }
    }
}

fn hosts(plan: Plan, dir: &TempDir, trace: &Trace, keep: LogRetention) -> Vec<Host> {
    let ids = (1..).filter_map(WorkerId::new);
    let founders: BTreeMap<_, _> =
        ids.clone().zip(HOSTS).take(FOUNDERS).map(|(id, name)| (id, member(name))).collect();
    let all = ids.zip(HOSTS).zip(0..);
    let all = all.map(|((id, name), number)| Host {
        name: name.to_owned(),
        id,
        medium: Medium::new(&dir.path().join(name), Dice::new(plan.seed, 10 + number)),
        skew_ms: Arc::new(AtomicI64::new(0)),
        founders: founders.clone(),
        trace: trace.clone(),
        keep,
        last: Arc::default(),
        last_copied: Arc::default(),
        has_failed: Arc::default(),
        invitation: None,
    });
    all.collect()
}

/// Sets the clock that everything in this process takes for the time.
fn set_clock(elapsed: Duration) -> io::Result<()> {
    let nanoseconds = i64::from(elapsed.subsec_nanos());
    let seconds = i64::try_from(EPOCH_MS / 1_000 + elapsed.as_secs()).unwrap_or(0);
    Ok(clock_settime(ClockId::CLOCK_REALTIME, TimeSpec::new(seconds, nanoseconds))?)
}
