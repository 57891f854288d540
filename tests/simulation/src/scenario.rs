//! The scenario of one seed: three replicas, a fourth that may join, two remote workers, clients and an
//! operator. Faults are injected in the first phase. In the second, all are healed and the cluster must
//! become idle.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::sync::atomic::AtomicI64;
use std::time::{Duration, Instant};

use nix::sys::time::TimeSpec;
use nix::time::{ClockId, clock_settime};
use stint_consensus::LogRetention;
use stint_core::{Timestamp, WorkerId};
use stint_test_rng::Rng;
use tempfile::TempDir;
use turmoil::Sim;

use crate::disk::SimDisk;
use crate::fault::LATENCY_MS;
use crate::injector::FaultInjector;
use crate::operator::{Changes, Operator};
use crate::remote_worker::{REMOTE_WORKERS, RemoteWorkers};
use crate::replica::{Host, Invitation, lease, member};
use crate::trace::Trace;
use crate::{audit, client};

/// The last host is not an initial member.
const HOSTS: [&str; 4] = ["one", "two", "three", "four"];
pub(crate) const INITIAL_MEMBERS: usize = 3;
const CLIENT_NAMES: [&str; 4] = ["alice", "bob", WORKFLOW_CLIENT, ADMIN_CLIENT];
/// The client that uses workflows instead of plain jobs.
const WORKFLOW_CLIENT: &str = "carol";
/// The client that manages teams, secrets and backfills.
const ADMIN_CLIENT: &str = "dave";
/// The start time of every simulation, 2027-01-15T08:00:00Z. It is a multiple of the period of each of `CRONS`.
pub(crate) const EPOCH_MS: u64 = 1_800_000_000_000;

/// The duration of the fault phase.
const FAULT_PHASE: Duration = Duration::from_secs(30);
/// How long the cluster may take to become idle afterwards, while leases expire and backoffs pass.
const RECOVERY_MAX: Duration = Duration::from_secs(90);
/// How long a healed clock jump may take to reach the log, from polled clocks or an uncommitted entry.
const LATE_JUMP_MAX: Duration = Duration::from_secs(10);

/// Retention settings that compact the log early.
const SHORT_RETENTION: LogRetention = LogRetention {
    checkpoint_entries: 60,
    checkpoint_bytes: 1 << 20,
    checkpoint_work: 40,
    checkpoint_interval: Duration::from_mins(2),
    entries: 20,
    bytes: 1 << 20,
};

/// The settings of one simulation.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Plan {
    pub(crate) seed: u64,
    pub(crate) has_faults: bool,
    pub(crate) prints_trace: bool,
}

/// Runs the simulation and returns its trace, which includes any violations.
pub(crate) fn run(plan: Plan) -> Result<Trace, Box<dyn std::error::Error>> {
    let dir = data_dir()?;
    let trace = Trace::default();
    {
        let mut observations = trace.observations();
        (observations.seed, observations.prints_trace) = (plan.seed, plan.prints_trace);
        (observations.epoch, observations.lease) = (Timestamp::from_ms(EPOCH_MS), lease());
        (observations.may_fail, observations.may_drop_tombstones) = (true, true);
    }
    let mut sim = new_sim(plan.seed);
    set_clock(Duration::ZERO)?;
    let mut rng = Rng::stream(plan.seed, 2);
    let changes = if plan.has_faults { Changes::generate(&mut rng) } else { Changes::default() };
    // In half of the seeds, the log is compacted so early that a lagging replica needs a snapshot.
    let retention = if rng.one_in(2) { SHORT_RETENTION } else { LogRetention::default() };
    let invitation = Invitation::default();
    let mut hosts = hosts(plan, &dir, &trace, retention);
    for host in hosts.iter_mut().skip(INITIAL_MEMBERS) {
        host.invitation = Some(Arc::clone(&invitation));
    }
    for host in &hosts {
        let replica = host.clone();
        sim.host(host.name.as_str(), move || replica.clone().run());
    }
    {
        let mut observations = trace.observations();
        observations.members =
            HOSTS.iter().take(INITIAL_MEMBERS).map(|name| (*name).to_owned()).collect();
        observations.is_changing = true;
    }
    let size = if changes.joins_at.is_some() { HOSTS.len() } else { INITIAL_MEMBERS };
    hosts.truncate(size);
    start_clients(plan, &mut sim, &hosts, &trace, changes, invitation);
    let names = hosts.iter().map(|host| host.name.clone()).collect();
    let mut remote_workers =
        RemoteWorkers::start(&mut sim, dir.path(), names, Rng::stream(plan.seed, 4), &trace);
    let mut injector = FaultInjector::new(
        Rng::stream(plan.seed, 1),
        hosts,
        CLIENT_NAMES
            .iter()
            .chain(&["operator"])
            .chain(&REMOTE_WORKERS)
            .map(|name| (*name).to_owned())
            .collect(),
        trace.clone(),
    );
    step_through(plan, &mut sim, &mut injector, &mut remote_workers, &trace)?;
    drop(sim);
    let violations = stint_checkers::check_history(&trace.observations(), &stint_checkers::ALL);
    for violation in violations {
        trace.violation(violation);
    }
    Ok(trace)
}

/// Creates the directory for all disks.
pub(crate) fn data_dir() -> io::Result<TempDir> {
    std::env::var_os("STINT_SIM_DIR").map_or_else(TempDir::new, TempDir::new_in)
}

/// Creates a fast network without hosts.
pub(crate) fn new_sim(seed: u64) -> Sim<'static> {
    turmoil::Builder::new()
        .simulation_duration(FAULT_PHASE + RECOVERY_MAX + Duration::from_mins(1))
        .min_message_latency(Duration::from_micros(200))
        .max_message_latency(Duration::from_millis(LATENCY_MS))
        .tcp_capacity(1 << 16)
        .rng_seed(seed)
        .enable_tokio_io()
        .build()
}

/// Starts the clients, the operator and the auditor.
fn start_clients(
    plan: Plan,
    sim: &mut Sim<'_>,
    hosts: &[Host],
    trace: &Trace,
    changes: Changes,
    invitation: Invitation,
) {
    let names: Vec<String> = hosts.iter().map(|host| host.name.clone()).collect();
    for (number, name) in (100..).zip(CLIENT_NAMES) {
        let client = client::Client {
            name: name.to_owned(),
            hosts: names.clone(),
            rng: Rng::stream(plan.seed, number),
            trace: trace.clone(),
            jobs: Vec::new(),
        };
        sim.client(name, async move {
            match name {
                WORKFLOW_CLIENT => client.run_workflows(FAULT_PHASE).await,
                ADMIN_CLIENT => client.run_admin(FAULT_PHASE).await,
                _ => client.run(FAULT_PHASE).await,
            }
            Ok(())
        });
    }
    let operator = Operator {
        hosts: hosts.iter().map(|host| (host.name.clone(), host.id)).collect(),
        rng: Rng::stream(plan.seed, 3),
        trace: trace.clone(),
        changes,
        invitation,
        is_waiting: false,
        draining: Vec::new(),
    };
    sim.client("operator", async move {
        operator.run(FAULT_PHASE).await;
        Ok(())
    });
    sim.client("auditor", audit::audit(trace.clone()));
}

fn step_through(
    plan: Plan,
    sim: &mut Sim<'_>,
    injector: &mut FaultInjector,
    remote_workers: &mut RemoteWorkers,
    trace: &Trace,
) -> Result<(), Box<dyn std::error::Error>> {
    let mut is_healed = false;
    loop {
        let now = sim.elapsed();
        set_clock(now)?;
        if now < FAULT_PHASE {
            if plan.has_faults {
                injector.act(sim, now)?;
                remote_workers.act(sim, now);
            }
        } else if !is_healed {
            is_healed = true;
            injector.heal_all(sim, now)?;
            remote_workers.heal(sim);
            trace.log(now, "PLAN", "all faults are healed");
            let mut observations = trace.observations();
            observations.healed_at_index =
                observations.entries.last_key_value().map(|(index, _)| *index);
        } else if now < FAULT_PHASE + LATE_JUMP_MAX {
            injector.follow_late_jump(now);
        } else if now > FAULT_PHASE + RECOVERY_MAX && !trace.observations().is_idle() {
            let observations = trace.observations();
            let state = (
                observations.members.clone(),
                observations.latest.clone(),
                observations.is_changing,
            );
            drop(observations);
            trace.violation(format!("the cluster did not become idle: {state:?}"));
            return Ok(());
        }
        if sim.step()? {
            return Ok(());
        }
    }
}

fn hosts(plan: Plan, dir: &TempDir, trace: &Trace, retention: LogRetention) -> Vec<Host> {
    let ids = (1..).filter_map(WorkerId::new);
    let initial_members: BTreeMap<_, _> =
        ids.clone().zip(HOSTS).take(INITIAL_MEMBERS).map(|(id, name)| (id, member(name))).collect();
    let hosts = ids.zip(HOSTS).zip(0..);
    let hosts = hosts.map(|((id, name), number)| Host {
        name: name.to_owned(),
        id,
        sim_disk: SimDisk::new(&dir.path().join(name), Rng::stream(plan.seed, 10 + number)),
        skew_ms: Arc::new(AtomicI64::new(0)),
        initial_members: initial_members.clone(),
        trace: trace.clone(),
        has_faults: plan.has_faults,
        retention,
        last: Arc::default(),
        last_copied: Arc::default(),
        has_failed: Arc::default(),
        invitation: None,
    });
    hosts.collect()
}

/// Sets the simulated wall clock for the whole process, and stops the monotonic clock for this thread.
pub(crate) fn set_clock(elapsed: Duration) -> io::Result<()> {
    let nanoseconds = i64::from(elapsed.subsec_nanos());
    let seconds = i64::try_from(EPOCH_MS / 1_000 + elapsed.as_secs()).unwrap_or(0);
    clock_settime(ClockId::CLOCK_REALTIME, TimeSpec::new(seconds, nanoseconds))?;
    assert!(Instant::now().elapsed().is_zero(), "real time must not reach the simulation");
    Ok(())
}
