//! Simulated remote workers and their faults.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use http::Method;
use serde_json::json;
use stint_core::WorkerId;
use stint_credentials::Invitation;
use stint_dispatch::{Identity, Route, connect, join};
use stint_test_rng::Rng;
use stint_worker::Worker;
use turmoil::Sim;

use crate::client::send;
use crate::net;
use crate::replica::{CLIENT_PORT, CLUSTER, HostResult, member, worker};
use crate::trace::{Trace, now};

pub(crate) const REMOTE_WORKERS: [&str; 2] = [DATA_WORKER, "forge"];
/// The only worker that the team `data` admits.
const DATA_WORKER: &str = "mill";
const PAUSE: Duration = Duration::from_millis(200);

/// The host of a remote worker. This state survives restarts of its process.
#[derive(Clone)]
struct RemoteWorker {
    name: &'static str,
    identity: Identity,
    dir: PathBuf,
    replicas: Vec<String>,
    has_joined: Arc<AtomicBool>,
    trace: Trace,
}

impl RemoteWorker {
    async fn run(self) -> HostResult {
        self.trace.log(now(), self.name, "starts");
        let addresses = self.replicas.iter().map(|name| member(name).client_address).collect();
        let route = Route {
            addresses,
            network: net::listener(CLIENT_PORT).await?.network(),
            ..Route::default()
        };
        for replica in self.replicas.iter().cycle() {
            if self.has_joined.load(Ordering::Relaxed) || self.join(&route, replica).await.is_some()
            {
                break;
            }
            tokio::time::sleep(PAUSE).await;
        }
        let worker =
            Worker::start(connect(route, self.identity), worker(self.name, self.dir, &self.trace))?;
        let error = worker.failed().await;
        self.trace.violation(format!("liveness: {} failed: {error}", self.name));
        std::future::pending().await
    }

    async fn join(&self, route: &Route, replica: &str) -> Option<()> {
        let pool = if self.name == DATA_WORKER { "data" } else { "shared" };
        let body = json!({"labels": {"pool": pool}});
        let invited = send(replica, Method::POST, "/workers/invitations", Some(body), None);
        let (_, body) = invited.await.ok()?;
        let invitation = Invitation::parse(body.get("invitation")?.as_str()?).ok()?;
        join(route, &invitation.secret.reveal(), &self.identity).await.ok()?;
        self.has_joined.store(true, Ordering::Relaxed);
        self.trace.count("remote worker joined");
        Some(())
    }
}

#[derive(Debug, Clone, Copy)]
enum WorkerFault {
    Kill,
    Cut,
    /// The worker receives messages from the replicas, but its own are dropped.
    DropOutgoing,
    /// Messages are held and then delivered all at once.
    Hold,
}

/// All remote workers. One at a time has a fault, independently of the replicas' faults.
pub(crate) struct RemoteWorkers {
    rng: Rng,
    replicas: Vec<String>,
    trace: Trace,
    next: Duration,
    /// The affected worker, its fault, and the replicas involved.
    active: Option<(&'static str, WorkerFault, Vec<String>)>,
}

impl RemoteWorkers {
    pub(crate) fn start(
        sim: &mut Sim<'_>,
        dir: &Path,
        replicas: Vec<String>,
        rng: Rng,
        trace: &Trace,
    ) -> Self {
        for (worker, name) in (100..).filter_map(WorkerId::new).zip(REMOTE_WORKERS) {
            let remote_worker = RemoteWorker {
                name,
                identity: Identity { worker, cluster: CLUSTER, token: name.to_owned() },
                dir: dir.join(name),
                replicas: replicas.clone(),
                has_joined: Arc::default(),
                trace: trace.clone(),
            };
            sim.host(name, move || remote_worker.clone().run());
        }
        Self { rng, replicas, trace: trace.clone(), next: Duration::from_secs(4), active: None }
    }

    /// Replaces the active fault with a new one when due. A fault may be shorter or longer than a lease.
    pub(crate) fn act(&mut self, sim: &mut Sim<'_>, now: Duration) {
        if now < self.next {
            return;
        }
        self.heal(sim);
        self.next = now + self.rng.ms(200, 5_000);
        let name = *self.rng.one_of(&REMOTE_WORKERS);
        let (fault, kind) = *self.rng.one_of(&[
            (WorkerFault::Kill, "remote worker killed"),
            (WorkerFault::Cut, "remote worker cut off"),
            (WorkerFault::DropOutgoing, "remote worker half open"),
            (WorkerFault::Hold, "remote worker held"),
        ]);
        let replica_name = self.rng.one_of(&self.replicas).clone();
        let peers = if self.rng.one_in(2) { vec![replica_name] } else { self.replicas.clone() };
        self.trace.count(kind);
        self.trace.log(now, "FAULT", &format!("{name}: {fault:?} {peers:?}"));
        let replicas = peers.iter().map(String::as_str);
        match fault {
            WorkerFault::Kill => sim.crash(name),
            WorkerFault::Cut => replicas.for_each(|replica| sim.partition(name, replica)),
            WorkerFault::DropOutgoing => {
                replicas.for_each(|replica| sim.partition_oneway(name, replica));
            }
            WorkerFault::Hold => replicas.for_each(|replica| sim.hold(name, replica)),
        }
        self.active = Some((name, fault, peers));
    }

    pub(crate) fn heal(&mut self, sim: &mut Sim<'_>) {
        let Some((name, fault, peers)) = self.active.take() else { return };
        let replicas = peers.iter().map(String::as_str);
        match fault {
            WorkerFault::Kill => sim.bounce(name),
            WorkerFault::Cut | WorkerFault::DropOutgoing => {
                replicas.for_each(|replica| sim.repair(name, replica));
            }
            WorkerFault::Hold => replicas.for_each(|replica| sim.release(name, replica)),
        }
    }
}
