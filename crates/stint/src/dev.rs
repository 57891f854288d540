//! `stint dev`: three replicas on this machine, each a process of this same program.
//!
//! They run the very `stint serve` that an operator runs, with configurations that this writes.
//! They end with this process however it ends: their standard input is a pipe that it holds.

mod guide;
mod plan;
mod prepare;
mod replica;

use std::io::{IsTerminal as _, stderr, stdin, stdout};
use std::time::Duration;

use anyhow::{Context as _, bail};
use stint_client::Client;
use tokio::time::{Instant, sleep, timeout};

use crate::args::Dev;
use crate::command::client;
use crate::exit::Exit;
use crate::print;
use crate::stops::Signals;
use plan::{Layout, Plan};
use replica::Replica;

/// How long the cluster may take until it has a leader and all its workers. It takes about two
/// seconds on an idle machine.
const START_MAX: Duration = Duration::from_mins(1);

/// How often it is asked.
const LOOK_INTERVAL: Duration = Duration::from_millis(100);

/// How long the replicas may take to stop before they are killed. They themselves allow running
/// jobs less.
const STOP_MAX: Duration = Duration::from_secs(30);

pub(crate) async fn run(args: Dev) -> anyhow::Result<Exit> {
    let began = Instant::now();
    let mut stops = Signals::listen()?;
    let terminal = Terminal::of_this_process();
    let plan = Plan::new(&args)?;
    prepare::all(&plan)?;
    let line = plan.hold_line()?;
    let mut replicas = plan.spawn_all()?;
    let mut began = Some(began);
    let ran = loop {
        let signal = tokio::select! {
            ran = supervise(&plan, &mut replicas, &mut began) => break ran,
            signal = stops.next() => signal,
        };
        if signal != "SIGHUP" || terminal.has_gone() {
            print::note(&format!("{signal}: stopping all replicas; once more to kill them"));
            break Ok(());
        }
        reload(&plan, &replicas);
    };
    // Those that were started by hand end with it.
    drop(line);
    let stopped = stop_all(&plan, &mut replicas, &mut stops).await;
    // Nobody holds it any more, and whoever opened it would wait for ever.
    drop(std::fs::remove_file(plan.line()));
    let (dir, is_kept) = (plan.dir().to_owned(), plan.is_kept());
    drop(plan);
    if is_kept {
        print::note(&format!("the cluster is kept in {}", dir.display()));
    }
    ran.and(stopped)?;
    Ok(Exit::Done)
}

/// The terminal that this process was started from, if there is one. When it goes, it says so by the
/// signal that otherwise asks for a new look at the actions.
struct Terminal(bool);

impl Terminal {
    fn of_this_process() -> Self {
        Self(is_at_terminal())
    }

    fn has_gone(&self) -> bool {
        self.0 && !is_at_terminal()
    }
}

fn is_at_terminal() -> bool {
    stdin().is_terminal() || stdout().is_terminal() || stderr().is_terminal()
}

/// Has the replicas read the actions again, if they are right.
fn reload(plan: &Plan, replicas: &[Replica]) {
    let read = match plan.actions() {
        Ok(None) => {
            return print::note(
                "SIGHUP: there is no file of actions (--actions FILE) to read again",
            );
        }
        Ok(Some(actions)) => actions.len(),
        Err(error) => {
            return print::note(&format!("SIGHUP: the actions stay as they are: {error}"));
        }
    };
    for replica in replicas {
        if let Err(error) = replica.reload() {
            print::note(&format!("SIGHUP: replica {} cannot be told: {error}", replica.id()));
        }
    }
    print::note(&format!("SIGHUP: the replicas read {} again", print::counted(read, "action")));
}

/// Waits until the cluster works, says what can be done with it, unless that was said, and then tells of
/// each replica that ends. Ends by itself only when it cannot go on.
async fn supervise(
    plan: &Plan,
    replicas: &mut [Replica],
    began: &mut Option<Instant>,
) -> anyhow::Result<()> {
    if let Some(since) = *began {
        let leader = tokio::select! {
            leader = wait_until_whole(plan) => leader?,
            dead = any_end(replicas) => bail!(
                "replica {} ended before the cluster was complete ({}); its log ends with:\n{}",
                dead.id, dead.status, dead.log_tail
            ),
        };
        print::line(&guide::text(plan, replicas, &leader, since.elapsed())?)?;
        *began = None;
    }
    while replicas.iter().any(Replica::is_alive) {
        let dead = any_end(replicas).await;
        print::line(&guide::obituary(plan, &dead))?;
    }
    // All that is left was started by hand.
    while plan.places.iter().any(Layout::is_in_use) {
        sleep(LOOK_INTERVAL).await;
    }
    bail!("all replicas have ended")
}

/// Returns the leader once there is one and all workers live.
async fn wait_until_whole(plan: &Plan) -> anyhow::Result<String> {
    let client = client(&plan.addresses(), None, None, Some(START_MAX))?;
    let deadline = Instant::now() + START_MAX;
    loop {
        let seen = match look(&client, plan.count()).await {
            Ok(leader) => return Ok(leader),
            Err(seen) => seen,
        };
        if Instant::now() > deadline {
            bail!(
                "the cluster was not complete within {START_MAX:?}: {seen:#}; the logs are in {}",
                plan.dir().display()
            );
        }
        sleep(LOOK_INTERVAL).await;
    }
}

async fn look(client: &Client, count: usize) -> anyhow::Result<String> {
    let live = client.list_workers().await?.iter().filter(|it| it.status == "running").count();
    if live < count {
        bail!("{live} of {count} workers live");
    }
    let leader = client.cluster_status().await?.leader;
    if leader.is_empty() {
        bail!("there is no leader");
    }
    Ok(leader)
}

/// Returns when one of the replicas that live has ended.
async fn any_end(replicas: &mut [Replica]) -> replica::End {
    let ends = replicas.iter_mut().filter(|it| it.is_alive()).map(|it| Box::pin(it.end()));
    let ends: Vec<_> = ends.collect();
    if ends.is_empty() {
        return std::future::pending().await;
    }
    futures_util::future::select_all(ends).await.0
}

/// Tells all at once to stop, and waits for them. They stop together, so that each can still say
/// goodbye to a majority.
async fn stop_all(
    plan: &Plan,
    replicas: &mut [Replica],
    stops: &mut Signals,
) -> anyhow::Result<()> {
    for replica in &mut *replicas {
        replica.stop();
    }
    let ends = async {
        let mut failed = Vec::new();
        while replicas.iter().any(Replica::is_alive) {
            let end = any_end(replicas).await;
            if !end.status.success() {
                failed.push(format!("replica {} ended with {}", end.id, end.status));
            }
        }
        // Those that were started by hand are nobody's children here.
        while plan.places.iter().any(Layout::is_in_use) {
            sleep(LOOK_INTERVAL).await;
        }
        failed
    };
    let outcome = tokio::select! {
        failed = timeout(STOP_MAX, ends) => failed.ok(),
        _ = stops.next() => None,
    };
    match outcome {
        Some(failed) if failed.is_empty() => Ok(()),
        Some(failed) => bail!("{}", failed.join("; ")),
        None => {
            for replica in replicas {
                replica.kill().await.context("a replica cannot be killed")?;
            }
            let left: Vec<_> = plan.places.iter().filter(|place| place.is_in_use()).collect();
            if let Some(place) = left.first() {
                bail!("replica {} was started by hand, and still runs: stop it there", place.id);
            }
            bail!("the replicas were killed")
        }
    }
}
