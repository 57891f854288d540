//! Forty remote workers, each in its own network namespace, run the jobs of an applied file while they and
//! the replicas are killed, paused and partitioned.
//!
//! `STINT_FLEET_SECONDS` sets the duration (default 30) and `STINT_FLEET_SEED` the random seed. The test
//! sends no requests during the faults, and does not depend on the cluster's speed.

#![cfg(all_tests)]

mod checks;

use std::collections::BTreeMap;
use std::path::Path;
use std::time::{Duration, Instant};

use stint_client::Client;
use stint_test_rng::Rng;

use crate::support::records::{is_finished, now_ms, unix_ms};
use crate::support::remote::RemoteWorker;
use crate::support::watcher::Watcher;
use crate::support::worker_fault::{ActiveFault, Direction, WorkerFault};
use crate::support::{Cluster, Options, TIMEOUT, number, print, wait_for};

const WORKERS: usize = 40;

/// Each step injects a fault into one worker.
const STEP: Duration = Duration::from_secs(2);

/// Maximum duration of a fault in steps. Some end within the lease of five steps, and some after it.
const FAULT_STEPS_MAX: u64 = 10;

/// Once in this many steps, a replica is killed or partitioned for three steps.
const REPLICA_STEPS: u64 = 8;

const FAULTS: [WorkerFault; 11] = [
    WorkerFault::Killed,
    WorkerFault::CutFromAll(Direction::Both),
    WorkerFault::Restarted,
    WorkerFault::CutFromAll(Direction::In),
    WorkerFault::Stopped,
    WorkerFault::CutFromAll(Direction::Out),
    WorkerFault::KilledWithGuardians,
    WorkerFault::CutFromOne(Direction::Both),
    WorkerFault::StoppedWithGuardians,
    WorkerFault::CutFromOne(Direction::In),
    WorkerFault::Lossy,
];

/// An action and its schedule.
struct ScheduledAction {
    action: &'static str,
    period_seconds: u64,
    /// Number of heartbeats of a first attempt, two seconds apart.
    heartbeats: u32,
    placement: &'static str,
    is_everywhere: bool,
}

const SCHEDULED_ACTIONS: [ScheduledAction; 3] = [
    ScheduledAction {
        action: "brief",
        period_seconds: 2,
        heartbeats: 0,
        placement: "where = 'zone != 0'",
        is_everywhere: false,
    },
    // Longer than a lease, so that an unfenced run would overlap the next attempt.
    ScheduledAction {
        action: "long",
        period_seconds: 2,
        heartbeats: 9,
        placement: "prefer = 'spread'",
        is_everywhere: false,
    },
    ScheduledAction {
        action: "each",
        period_seconds: 30,
        heartbeats: 1,
        placement: "",
        is_everywhere: true,
    },
];

/// All processes of a run hold their job's file lock, so another run cannot take it while any of them is
/// alive.
const SCRIPT: &str = r#"
say() { echo "$STINT_JOB_ID $STINT_LEASE $STINT_WORKER_ID $1" >> written; }
exec 9>> "$STINT_JOB_ID.lock"
flock -n 9 || say overlaps
say begins
echo "attempt $STINT_ATTEMPT"
[ "$STINT_ATTEMPT" -gt 1 ] && beats=1
while [ "$beats" -gt 0 ]; do sleep 2; say beats; beats=$((beats - 1)); done
say ends
"#;

#[test]
#[ignore = "takes a minute by default; needs root and network namespaces"]
fn forty_workers_run_each_tick_once_under_faults() {
    let length = Duration::from_secs(number("STINT_FLEET_SECONDS", 30));
    let seed = number("STINT_FLEET_SEED", u64::from(std::process::id()));
    print(&format!("{length:?}, STINT_FLEET_SEED={seed}"));
    let options =
        Options { tls: true, simulate_hosts: true, spare_hosts: WORKERS, ..Options::default() };
    let cluster = Cluster::for_remote_workers(options);
    cluster.hosts().use_real_clocks();
    let mut cluster = cluster.start_replicas();
    let client = Client::builder().endpoints(cluster.endpoints()).deadline(2 * TIMEOUT);
    let client = client.token(cluster.admin.clone().unwrap()).ca_certificate(cluster.ca().unwrap());
    let watcher = Watcher::start(client.build().unwrap(), &["jobs", "crons"]);
    cluster.apply(&file(cluster.dir(), false));
    let mut remotes = start_workers(&cluster);

    cluster.apply(&file(cluster.dir(), true));
    let from = now_ms();
    inject_faults(&mut cluster, &mut remotes, &watcher, Rng::new(seed), length);
    let until = now_ms();

    (0..3).for_each(|i| cluster.wait_until_ready(i));
    for remote in &remotes {
        remote.wait_for_status(&cluster, "running");
    }
    for scheduled in &SCHEDULED_ACTIONS {
        pause_after(&cluster, scheduled, until);
    }
    let mut jobs = Vec::new();
    for ScheduledAction { action, .. } in &SCHEDULED_ACTIONS {
        jobs.extend(wait_for("all jobs to finish", || {
            // Listing an hour's jobs is too expensive to repeat without a pause.
            std::thread::sleep(STEP / 4);
            let jobs = cluster.list(0, &format!("action={action}"))?;
            jobs.iter().find(|job| !is_finished(job)).map(ToString::to_string).map_or(Ok(jobs), Err)
        }));
    }
    let marker = cluster.submit(0, r#"{"action":"noop"}"#);
    wait_for("the watch to catch up", || {
        let recorded = watcher.events();
        let mut events = recorded.iter().rev().filter_map(|(_, event)| event.as_ref());
        events.any(|event| event.name == marker).then_some(()).ok_or(recorded.len())
    });
    let violations = checks::violations(cluster.dir(), &jobs, &watcher.events(), from + 1..until);
    watcher.stop();
    let first_violations = violations[..violations.len().min(30)].join("\n");
    assert!(violations.is_empty(), "{} violations:\n{first_violations}", violations.len());
}

fn file(dir: &Path, has_schedules: bool) -> String {
    let declare = |ScheduledAction {
                       action,
                       period_seconds,
                       heartbeats,
                       placement,
                       is_everywhere,
                   }| {
        let schedule = format!(
            "[[actions.{action}.schedules]]\nschedule = '*/{period_seconds} * * * * *'\n\
             missed_window = '10m'\noverlap = 'allow'\neverywhere = {is_everywhere}\n"
        );
        format!(
            "[actions.{action}]\nworking_dir = '{}'\nshell = '''beats={heartbeats}{SCRIPT}'''\n{placement}\n{}",
            dir.display(),
            if has_schedules { &schedule } else { "" }
        )
    };
    SCHEDULED_ACTIONS.map(declare).concat()
}

/// Starts all workers with one invitation.
fn start_workers(cluster: &Cluster) -> Vec<RemoteWorker> {
    let invited = cluster.invite_workers(&["--uses", &WORKERS.to_string()]);
    let mut remotes: Vec<_> =
        (0..WORKERS).map(|i| RemoteWorker::with_args(&invited).on_host(3 + i)).collect();
    for (i, remote) in remotes.iter_mut().enumerate() {
        remote.args.push(format!("--set=worker.labels.zone={}", i % 4));
        remote.spawn(cluster);
    }
    super::wait_until_offered(cluster, "each", WORKERS);
    remotes
}

/// Injects faults for the given time, and heals all of them before returning.
fn inject_faults(
    cluster: &mut Cluster,
    remotes: &mut [RemoteWorker],
    watcher: &Watcher,
    mut rng: Rng,
    length: Duration,
) {
    let ids: Vec<_> = remotes.iter().map(RemoteWorker::id).collect();
    let mut faulty: BTreeMap<usize, (u64, ActiveFault)> = BTreeMap::new();
    let (started, mut replica) = (Instant::now(), 0);
    for (step, worker_fault) in (0_u64..).zip(FAULTS.into_iter().cycle()) {
        std::thread::sleep(STEP);
        let is_last_step = started.elapsed() >= length && step % REPLICA_STEPS > 3;
        for (i, (_, active_fault)) in
            faulty.extract_if(.., |_, (heal_step, _)| *heal_step <= step || is_last_step)
        {
            active_fault.heal(&mut remotes[i], cluster);
        }
        assert!((0..3).all(|i| !cluster.reap_if_exited(i)), "a replica exited unexpectedly");
        if is_last_step {
            let rounds = step.div_ceil(REPLICA_STEPS);
            return print(&format!("{step} worker faults, {rounds} replica faults"));
        }
        let busy = ids.iter().position(|id| Some(id) == last_to_claim(watcher).as_ref());
        let random_start = rng.index(WORKERS);
        let others = (0..WORKERS).map(|next| (random_start + next) % WORKERS);
        let mut candidates = busy.filter(|_| step % 3 != 2).into_iter().chain(others);
        let victim = candidates.find(|i| !faulty.contains_key(i)).expect("no healthy worker");
        let heal_step = step + 1 + rng.below(FAULT_STEPS_MAX);
        faulty.insert(victim, (heal_step, worker_fault.inject(&mut remotes[victim], cluster)));
        match (step % REPLICA_STEPS, step / REPLICA_STEPS % 2) {
            (0, 0) => cluster.kill(replica),
            (3, 0) => cluster.spawn(replica),
            (0, _) => cluster.hosts().disconnect(replica),
            (3, _) => cluster.hosts().reconnect(replica),
            (4, _) => replica = rng.index(3),
            _ => {}
        }
        if step % 150 == 149 {
            print(&format!("{} s, {} events", started.elapsed().as_secs(), watcher.events().len()));
        }
    }
}

/// Returns the worker that most likely just started a long job.
fn last_to_claim(watcher: &Watcher) -> Option<String> {
    let recorded = watcher.events();
    let mut jobs = recorded.iter().rev().filter_map(|(_, event)| event.as_ref()?.job.as_ref());
    let job = jobs.find(|job| job.action == "long" && job.status == "running" && job.attempt == 1);
    job.map(|job| job.worker_id.clone())
}

/// Pauses a schedule once its ticks up to `until` are decided.
fn pause_after(cluster: &Cluster, scheduled: &ScheduledAction, until: u64) {
    let path = format!("/api/v0/crons/{}", scheduled.action);
    wait_for("the last tick", || {
        let cron = cluster.get(0, &path)?.json();
        (cron["nextRun"].as_str().map(unix_ms) >= Some(until)).then_some(()).ok_or(cron.to_string())
    });
    cluster.stint_with_retry(&["cron", "pause", scheduled.action]);
}
