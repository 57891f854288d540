//! Workers without a vote as hosts, and what goes wrong with them.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use http::Method;
use serde_json::json;
use stint_core::WorkerId;
use stint_dispatch::{Identity, Route, connect, join};
use stint_gateway::Invitation;
use stint_worker::Worker;
use turmoil::Sim;

use crate::client::ask;
use crate::dice::Dice;
use crate::net;
use crate::replica::{CLIENTS, CLUSTER, Outcome, member, worker};
use crate::trace::{Trace, now};

pub(crate) const MACHINES: [&str; 2] = ["mill", "forge"];
const PAUSE: Duration = Duration::from_millis(200);

/// A machine, with what outlives its process.
#[derive(Clone)]
struct Machine {
    name: &'static str,
    identity: Identity,
    dir: PathBuf,
    replicas: Vec<String>,
    has_joined: Arc<AtomicBool>,
    trace: Trace,
}

impl Machine {
    async fn live(self) -> Outcome {
        self.trace.say(now(), self.name, "starts");
        let addresses = self.replicas.iter().map(|name| member(name).client_address).collect();
        let route = Route {
            addresses,
            network: net::listener(CLIENTS).await?.network(),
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
        let why = worker.failed().await;
        self.trace.violation(format!("liveness: {} gives up: {why}", self.name));
        std::future::pending().await
    }

    async fn join(&self, route: &Route, replica: &str) -> Option<()> {
        let invited = ask(replica, Method::POST, "/workers/invitations", Some(json!({})), None);
        let (_, body) = invited.await.ok()?;
        let invitation = Invitation::parse(body.get("invitation")?.as_str()?).ok()?;
        join(route, &invitation.secret.reveal(), &self.identity).await.ok()?;
        self.has_joined.store(true, Ordering::Relaxed);
        self.trace.count("machine joined");
        Some(())
    }
}

#[derive(Debug, Clone, Copy)]
enum Trouble {
    Kill,
    Cut,
    /// It hears the replicas, and they do not hear it.
    Mute,
    /// Messages wait, and then come all at once.
    Hold,
}

/// All machines. One of them at a time is in trouble, beside whatever happens to replicas.
pub(crate) struct Machines {
    dice: Dice,
    replicas: Vec<String>,
    trace: Trace,
    next: Duration,
    /// Who is in which trouble, with which replicas.
    broken: Option<(&'static str, Trouble, Vec<String>)>,
}

impl Machines {
    pub(crate) fn start(
        sim: &mut Sim<'_>,
        dir: &Path,
        replicas: Vec<String>,
        dice: Dice,
        trace: &Trace,
    ) -> Self {
        for (worker, name) in (100..).filter_map(WorkerId::new).zip(MACHINES) {
            let machine = Machine {
                name,
                identity: Identity { worker, cluster: CLUSTER, token: name.to_owned() },
                dir: dir.join(name),
                replicas: replicas.clone(),
                has_joined: Arc::default(),
                trace: trace.clone(),
            };
            sim.host(name, move || machine.clone().live());
        }
        Self { dice, replicas, trace: trace.clone(), next: Duration::from_secs(4), broken: None }
    }

    /// A trouble ends when the next begins: within the lease, or after it.
    pub(crate) fn act(&mut self, sim: &mut Sim<'_>, now: Duration) {
        if now < self.next {
            return;
        }
        self.mend(sim);
        self.next = now + self.dice.ms(200, 5_000);
        let name = *self.dice.of(&MACHINES);
        let (trouble, kind) = *self.dice.of(&[
            (Trouble::Kill, "machine killed"),
            (Trouble::Cut, "machine cut off"),
            (Trouble::Mute, "machine half open"),
            (Trouble::Hold, "machine held"),
        ]);
        let one = self.dice.of(&self.replicas).clone();
        let from = if self.dice.one_in(2) { vec![one] } else { self.replicas.clone() };
        self.trace.count(kind);
        self.trace.say(now, "FAULT", &format!("{name}: {trouble:?} {from:?}"));
        let replicas = from.iter().map(String::as_str);
        match trouble {
            Trouble::Kill => sim.crash(name),
            Trouble::Cut => replicas.for_each(|replica| sim.partition(name, replica)),
            Trouble::Mute => replicas.for_each(|replica| sim.partition_oneway(name, replica)),
            Trouble::Hold => replicas.for_each(|replica| sim.hold(name, replica)),
        }
        self.broken = Some((name, trouble, from));
    }

    pub(crate) fn mend(&mut self, sim: &mut Sim<'_>) {
        let Some((name, trouble, from)) = self.broken.take() else { return };
        let replicas = from.iter().map(String::as_str);
        match trouble {
            Trouble::Kill => sim.bounce(name),
            Trouble::Cut | Trouble::Mute => replicas.for_each(|replica| sim.repair(name, replica)),
            Trouble::Hold => replicas.for_each(|replica| sim.release(name, replica)),
        }
    }
}
