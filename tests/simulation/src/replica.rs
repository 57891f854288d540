//! A simulated host that runs the real store, Raft node, gateway and worker of one replica.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::io;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, SystemTime};

use prost::Message as _;
use stint_checkers::{ObservedRun, SKIP_CODE, STEP_ACTION, SecretRead};
use stint_consensus::{
    Config, JoinConfig, LogRetention, Member, Replica, Timing, WallClock, join_via,
};
use stint_core::{Attempt, Job, WorkerId};
use stint_dispatch::Dispatcher;
use stint_gateway::Gateway;
use stint_proto::log::v1 as pb;
use stint_storage::{Identity, Store};
use stint_tls::BoundListener;
use stint_worker::{Accepts, Action, CommandLine, RunOutput, Runner, Worker};

use crate::disk::SimDisk;
use crate::net;
use crate::observer::Observer;
use crate::trace::{Trace, now};
use crate::waits::{self, AWAITS};

pub(crate) const PEER_PORT: u16 = 7000;
pub(crate) const CLIENT_PORT: u16 = 8000;
/// The action of the jobs that clients submit.
pub(crate) const ACTION: &str = "work";
/// The action that sends failure notifications.
pub(crate) const NOTIFIER: &str = "tell";
/// Each cron's action and JSON settings. Only the cron creates jobs of its action.
pub(crate) const CRONS: [(&str, &str); 3] = [
    ("beat", r#"{"schedule":"*/2 * * * * *"}"#),
    ("round", r#"{"schedule":"@every 5s","missed":"skip","overlap":"skip"}"#),
    ("rare", r#"{"schedule":"@every 1m","missed":"all","missedWindow":"2s"}"#),
];
/// The name and amount of each worker's capacity. Every job uses one unit.
pub(crate) const CAPACITY: (&str, u64) = ("place", 2);
/// The action with `prefetch`.
pub(crate) const SERIES_ACTION: &str = "charge";

pub(crate) const CLUSTER: [u8; 16] = [7; 16];
/// A short lease TTL, so that many leases expire in each seed.
const TTL: Duration = Duration::from_secs(3);
/// The counter name for a successful join.
pub(crate) const JOINED: &str = "member joined";
/// How often a joining replica checks for its invitation or retries the join.
const PAUSE: Duration = Duration::from_millis(200);

/// The host of a replica. This state survives restarts of its process.
#[derive(Debug, Clone)]
pub(crate) struct Host {
    pub(crate) name: String,
    pub(crate) id: WorkerId,
    pub(crate) sim_disk: SimDisk,
    /// The offset of the wall clock, in milliseconds.
    pub(crate) skew_ms: Arc<AtomicI64>,
    pub(crate) initial_members: BTreeMap<WorkerId, Member>,
    pub(crate) trace: Trace,
    pub(crate) has_faults: bool,
    /// The log retention settings.
    pub(crate) retention: LogRetention,
    /// The highest entry applied across all restarts.
    pub(crate) last: Arc<Mutex<HighestApplied>>,
    /// The value of `last` when the disk was copied.
    pub(crate) last_copied: Arc<Mutex<HighestApplied>>,
    /// Whether the replica has failed and is waiting to be restarted.
    pub(crate) has_failed: Arc<AtomicBool>,
    /// The invitation to join with. `None` for initial members.
    pub(crate) invitation: Option<Invitation>,
}

fn lock(last: &Mutex<HighestApplied>) -> MutexGuard<'_, HighestApplied> {
    last.lock().unwrap_or_else(PoisonError::into_inner)
}

/// The highest index and term that a host has ever applied.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct HighestApplied {
    pub(crate) index: u64,
    pub(crate) term: u64,
}

/// The invitation for the joining replica, set once the operator has created it.
pub(crate) type Invitation = Arc<Mutex<Option<String>>>;

pub(crate) type HostResult = Result<(), Box<dyn std::error::Error>>;

impl Host {
    /// Runs the replica until the host is crashed or the replica fails.
    pub(crate) async fn run(self) -> HostResult {
        self.trace.log(now(), &self.name, "starts");
        self.has_failed.store(false, Ordering::Relaxed);
        let error = match self.clone().serve().await {
            Ok(error) => error,
            Err(error) => {
                if !self.sim_disk.has_io_error() {
                    self.trace
                        .violation(format!("liveness: {} failed to start: {error}", self.name));
                }
                error.to_string()
            }
        };
        // The temporary path differs between runs and would make the trace nondeterministic.
        let error = error.replace(&self.sim_disk.dir().display().to_string(), "");
        self.trace.log(now(), &self.name, &format!("fails: {error}"));
        self.has_failed.store(true, Ordering::Relaxed);
        // Wait for the fault injector to restart the host, as a supervisor would.
        std::future::pending::<()>().await;
        Ok(())
    }

    /// Copies the disk. The replica must be down, or not started yet.
    pub(crate) fn copy_disk(&self) -> io::Result<()> {
        *lock(&self.last_copied) = *lock(&self.last);
        self.sim_disk.copy()
    }

    /// Rolls the disk back to the copy.
    pub(crate) fn roll_back_disk(&self) -> io::Result<()> {
        *lock(&self.last) = *lock(&self.last_copied);
        self.sim_disk.roll_back()
    }

    /// Serves until the replica or its worker fails, and returns the error message.
    async fn serve(self) -> Result<String, Box<dyn std::error::Error>> {
        let identity = Identity { replica: self.id.get(), cluster: CLUSTER };
        let store = Store::open_on(&self.sim_disk.dir(), identity, &self.sim_disk.disk())?;
        self.check_vote(&store)?;
        let peer_listener = net::peer_listener(PEER_PORT, &self.name, &self.trace).await?;
        self.join(&store, &peer_listener).await?;
        let skew = Arc::clone(&self.skew_ms);
        let config = Config {
            id: self.id,
            cluster: CLUSTER,
            initial_members: self.initial_members.clone(),
            holds_level: false,
            peer_listener,
            wall_clock: WallClock::simulated(move || skewed(skew.load(Ordering::Relaxed))),
            memory: stint_consensus::Memory::default(),
            peer_tls: None,
            timing: Timing::default(),
            retention: self.retention,
        };
        let observer = Arc::new(Observer::new(&self.name, &self.trace, &self.last));
        let replica = Replica::start_with_observer(config, store, Some(observer)).await?;
        let dispatcher = Dispatcher::start(replica.clone());
        let gateway = stint_gateway::Config {
            is_open: true,
            workers: Some(dispatcher.service()),
            // The default depends on the host, which would break determinism.
            pages_at_once: 2,
            ..stint_gateway::Config::default()
        };
        let _gateway =
            Gateway::start(net::listener(CLIENT_PORT).await?, replica.clone(), gateway, None)?;
        let worker =
            Worker::start(dispatcher.link(), worker(&self.name, self.sim_disk.dir(), &self.trace))?;
        tokio::spawn(waits::report(replica.clone(), self.trace.clone()));
        if self.has_faults {
            tokio::spawn(crate::late::propose(replica.clone(), self.trace.clone()));
        }
        tokio::select! {
            error = replica.failed() => Ok(error.to_string()),
            error = worker.failed() => Ok(error.to_string()),
        }
    }

    /// Checks that the stored vote is not older than any applied entry. A replica that accepted an entry has
    /// promised not to follow a leader of an earlier term.
    fn check_vote(&self, store: &Store) -> HostResult {
        let bytes = store.log.get("vote")?;
        let vote = bytes.map(|bytes| pb::Vote::decode(bytes.as_slice())).transpose()?;
        let term = vote.and_then(|vote| vote.leader).map_or(0, |leader| leader.term);
        let last = *lock(&self.last);
        if term < last.term {
            let (name, applied_term) = (&self.name, last.term);
            let message = format!(
                "{name} started in term {term}, but applied an entry of term {applied_term}"
            );
            self.trace.violation(format!("one log: {message}"));
        }
        Ok(())
    }

    /// Joins the cluster unless this is an initial member. Joining is idempotent.
    async fn join(&self, store: &Store, listener: &BoundListener) -> HostResult {
        let Some(invitation) = &self.invitation else { return Ok(()) };
        let text = loop {
            let text = invitation.lock().unwrap_or_else(PoisonError::into_inner).clone();
            match text {
                Some(text) => break text,
                None => tokio::time::sleep(PAUSE).await,
            }
        };
        if self.trace.observations().faults.contains_key(JOINED) {
            return Ok(());
        }
        let invited = stint_credentials::Invitation::parse(&text)?;
        let join_config = || JoinConfig {
            id: self.id,
            cluster: CLUSTER,
            member: member(&self.name),
            secret: invited.secret.reveal(),
            peers: invited.peers.clone(),
            peer_tls: None,
        };
        while let Err(error) = join_via(listener.network(), join_config(), store).await {
            self.trace.log(now(), &self.name, &format!("failed to join: {error}"));
            tokio::time::sleep(PAUSE).await;
        }
        self.copy_disk()?;
        self.trace.log(now(), &self.name, "has joined");
        self.trace.count(JOINED);
        // Only after the first join: a removed replica that restarts must not count as a member again.
        self.trace.observations().members.insert(self.name.clone());
        Ok(())
    }
}

/// Returns the worker configuration shared by replicas and remote workers.
pub(crate) fn worker(name: &str, dir: PathBuf, trace: &Trace) -> stint_worker::Config {
    let mut config = stint_worker::Config::new(dir);
    let command =
        CommandLine::parse(&["/simulated".to_owned()]).expect("an absolute path is a command");
    for action in
        CRONS.map(|(action, _)| action).into_iter().chain([ACTION, SERIES_ACTION, NOTIFIER])
    {
        config.actions.insert(action.to_owned(), Action::new(command.clone()));
    }
    let mut step_action = Action::new(command);
    step_action.defaults.retries = Some(1);
    config.actions.insert(STEP_ACTION.to_owned(), step_action);
    // Some faults end within this timeout and some after it. Half of the workers have no timeout.
    for action in [ACTION, SERIES_ACTION] {
        if ["two", "three", "forge"].contains(&name)
            && let Some(action) = config.actions.get_mut(action)
        {
            action.traits.disconnect_timeout = Some(stint_core::Span::from_ms(2_000));
        }
    }
    config.capacity = [(CAPACITY.0.to_owned(), CAPACITY.1)].into_iter().collect();
    config.ttl = TTL;
    config.accepts = Accepts::Everything;
    config.runner = Some(Arc::new(FakeRunner { host: name.to_owned(), trace: trace.clone() }));
    config
}

/// Returns a host's peer and client addresses.
pub(crate) fn member(name: &str) -> Member {
    let (peer_address, client_address) =
        (format!("{name}:{PEER_PORT}"), format!("{name}:{CLIENT_PORT}"));
    Member { peer_address, client_address }
}

/// Returns the minimum duration of a lease after a renewal.
pub(crate) fn lease() -> Duration {
    TTL + Timing::default().lease_margin
}

fn skewed(by_ms: i64) -> SystemTime {
    let offset = Duration::from_millis(by_ms.unsigned_abs());
    if by_ms < 0 { SystemTime::now() - offset } else { SystemTime::now() + offset }
}

/// A fake runner. Each job sleeps, prints lines and exits as its parameters specify.
#[derive(Debug)]
struct FakeRunner {
    host: String,
    trace: Trace,
}

impl Runner for FakeRunner {
    fn is_overloaded(&self) -> bool {
        self.trace.observations().overloaded.contains(&self.host)
    }

    fn receive_secrets(&self, job: &Job, attempt: &Attempt, values: BTreeMap<String, String>) {
        let (lease, value) = (attempt.lease, values.into_values().next());
        self.trace.log(now(), "run", &format!("{} {lease} gets the secret {value:?}", job.id));
        if value.is_some() {
            self.trace.count("secret delivered");
        }
        self.trace.observations().secret_reads.push(SecretRead { lease, at: now(), value });
    }

    fn run(
        &self,
        job: &Job,
        attempt: &Attempt,
        mut output: RunOutput,
    ) -> std::pin::Pin<Box<dyn Future<Output = i32> + Send>> {
        let number = |name: &str| {
            let text = job.spec.parameters.as_ref().and_then(|all| all.get(name));
            text.and_then(|text| text.parse::<u64>().ok()).unwrap_or(0)
        };
        let (ms, lines, code) = (number("ms"), number("lines"), number("code"));
        let lease = attempt.lease;
        let running = RunGuard::begin(&self.trace, job, attempt);
        let awaited = job.spec.parameters.as_ref().and_then(|all| all.get(AWAITS)?.parse().ok());
        let (trace, run) = (self.trace.clone(), (job.id, lease));
        Box::pin(async move {
            if let Some(awaited) = awaited {
                waits::wait_for(&trace, run, awaited).await;
            }
            let mut numbers = 0_u64..;
            for step in 0..lines {
                tokio::time::sleep(Duration::from_millis(ms / lines.max(1))).await;
                // Some steps print several batches, and some enough to be compressed.
                let burst = match (lines, step) {
                    (12, 1) if lease.0.is_multiple_of(4) => 2_200,
                    (3 | 5, 2) => 20,
                    _ => 1,
                };
                for line in numbers.by_ref().take(burst) {
                    // The pipe has capacity for all output of a run.
                    drop(output.line(&format!("{lease} {line}")));
                }
            }
            if lines == 0 {
                tokio::time::sleep(Duration::from_millis(ms)).await;
            }
            // A failing run encodes its lease in the exit code, so that checkers can identify it.
            let code = match i32::try_from(code) {
                Ok(code @ (0 | SKIP_CODE)) => code,
                _ => 1 + i32::try_from(lease.0 % 200).unwrap_or(0),
            };
            running.end(code);
            code
        })
    }
}

/// A guard that records the end of a run when dropped.
struct RunGuard {
    trace: Trace,
    index: usize,
}

impl RunGuard {
    fn begin(trace: &Trace, job: &Job, attempt: &Attempt) -> Self {
        let (job, lease, worker) = (job.id, attempt.lease, attempt.worker);
        trace.log(now(), "run", &format!("begins {job} {lease}"));
        let mut observations = trace.observations();
        observations.runs.push(ObservedRun {
            job,
            lease,
            worker,
            started: now(),
            ended: None,
            code: None,
        });
        let index = observations.runs.len() - 1;
        Self { trace: trace.clone(), index }
    }

    /// Records that the run exited by itself.
    fn end(self, code: i32) {
        if let Some(run) = self.trace.observations().runs.get_mut(self.index) {
            run.code = Some(code);
        }
    }
}

impl Drop for RunGuard {
    fn drop(&mut self) {
        let mut observations = self.trace.observations();
        let Some(run) = observations.runs.get_mut(self.index) else { return };
        run.ended = Some(now());
        let (job, lease) = (run.job, run.lease);
        drop(observations);
        self.trace.log(now(), "run", &format!("ends {job} {lease}"));
    }
}
