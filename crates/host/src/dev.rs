//! `stint dev`: runs three local replicas as child processes.
//!
//! Each is an ordinary `stint serve` with a generated configuration. Their standard input is a pipe held by
//! this process, so they exit whenever it does.

pub(crate) mod drill;
mod guide;
mod network;
mod plan;
mod prepare;
mod replica;

use std::convert::Infallible;
use std::io::{IsTerminal as _, stderr, stdin, stdout};
use std::time::Duration;

use anyhow::{Context as _, bail};
use stint_client::Client;
use stint_console::args::Dev;
use stint_console::connect::client;
use stint_console::exit::Exit;
use stint_console::print;
use stint_console::shutdown::Signals;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, timeout};

use plan::{Plan, ReplicaLayout};
use replica::Replica;

/// Timeout for electing a leader and starting all workers, which takes about two seconds on an idle machine.
const START_TIMEOUT: Duration = Duration::from_mins(1);

/// How often to poll the cluster.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// How long the replicas have to stop before they are killed. This exceeds their own drain limit.
const STOP_TIMEOUT: Duration = Duration::from_secs(30);

pub(crate) async fn run(args: Dev) -> anyhow::Result<Exit> {
    let began = Instant::now();
    let mut signals = Signals::listen()?;
    // Used to tell a terminal hangup from a SIGHUP that requests a reload.
    let was_at_terminal = is_at_terminal();
    let plan = Plan::new(&args)?;
    prepare::directory(&plan)?;
    let fifo = plan.open_fifo()?;
    let mut replicas = plan.spawn_all()?;
    let mut began = Some(began);
    let ready = Notify::new();
    let mut applying = Box::pin(apply_and_follow(&plan, &ready));
    let run_result = loop {
        let signal = tokio::select! {
            run_result = supervise(&plan, &mut replicas, &mut began, &ready) => break run_result,
            Err(error) = &mut applying => break Err(error),
            signal = signals.next() => signal,
        };
        if signal != "SIGHUP" || (was_at_terminal && !is_at_terminal()) {
            print::note(&format!("{signal}: stopping all replicas; send it again to kill them"));
            break Ok(());
        }
        reload(&plan, &replicas);
    };
    drop(applying);
    // Closing the FIFO stops the replicas that were restarted manually.
    drop(fifo);
    let stopped = stop_all(&plan, &mut replicas, &mut signals).await;
    // Without a writer, opening the FIFO would block forever.
    drop(std::fs::remove_file(plan.fifo_path()));
    let (dir, is_kept) = (plan.dir().to_owned(), plan.is_kept());
    drop(plan);
    if is_kept {
        print::note(&format!("the cluster is kept in {}", dir.display()));
    }
    run_result.and(stopped)?;
    Ok(Exit::Done)
}

/// Keeps the file of `--apply` applied and prints the outcomes of jobs, once the cluster is ready.
async fn apply_and_follow(plan: &Plan, ready: &Notify) -> anyhow::Result<Infallible> {
    let Some(path) = &plan.jobs_file else { return std::future::pending().await };
    ready.notified().await;
    let addresses = plan.addresses();
    let page = format!("http://{}/", addresses.first().context("there are no replicas")?);
    let client = client(&addresses, None, None, Some(START_TIMEOUT))?;
    stint_cli::apply_and_follow(client, path, &page).await
}

fn is_at_terminal() -> bool {
    stdin().is_terminal() || stdout().is_terminal() || stderr().is_terminal()
}

/// Validates the actions file and makes the replicas reload it.
fn reload(plan: &Plan, replicas: &[Replica]) {
    let read = match plan.actions() {
        Ok(None) => {
            return print::note(
                "SIGHUP: there is no actions file to reload; start with --actions FILE",
            );
        }
        Ok(Some(actions)) => actions.len(),
        Err(error) => {
            return print::note(&format!("SIGHUP: keeping the current actions: {error}"));
        }
    };
    for replica in replicas {
        if let Err(error) = replica.reload() {
            print::note(&format!("SIGHUP: cannot signal replica {}: {error}", replica.id()));
        }
    }
    print::note(&format!("SIGHUP: reloading {}", print::counted(read, "action")));
}

/// Waits for the cluster to be ready, prints the guide once, and then reports each replica that exits. Only
/// returns with an error.
async fn supervise(
    plan: &Plan,
    replicas: &mut [Replica],
    began: &mut Option<Instant>,
    ready: &Notify,
) -> anyhow::Result<()> {
    if let Some(since) = *began {
        let leader = wait_for_start(plan, replicas).await?;
        print::line(&guide::text(plan, replicas, &leader, since.elapsed())?)?;
        let workers =
            client(&plan.addresses(), None, None, Some(START_TIMEOUT))?.list_workers().await?;
        if let Some(note) = workers.iter().find_map(|it| print::isolation_note(&it.labels)) {
            print::note(&format!("note: {note}"));
        }
        *began = None;
        ready.notify_one();
    }
    while replicas.iter().any(Replica::is_alive) {
        let dead = next_exit(replicas).await;
        print::line(&guide::exit_notice(plan, &dead))?;
    }
    // Any remaining replicas were restarted manually.
    while plan.layouts.iter().any(ReplicaLayout::is_in_use) {
        sleep(POLL_INTERVAL).await;
    }
    bail!("all replicas have exited")
}

/// Like [`wait_until_ready`], but fails if a replica exits.
async fn wait_for_start(plan: &Plan, replicas: &mut [Replica]) -> anyhow::Result<String> {
    tokio::select! {
        leader = wait_until_ready(plan) => leader,
        dead = next_exit(replicas) => bail!(
            "replica {} exited before the cluster was ready ({}); its log ends with:\n{}",
            dead.id, dead.status, dead.log_tail
        ),
    }
}

/// Waits until there is a leader and all workers are live, and returns the leader.
async fn wait_until_ready(plan: &Plan) -> anyhow::Result<String> {
    let client = client(&plan.addresses(), None, None, Some(START_TIMEOUT))?;
    let deadline = Instant::now() + START_TIMEOUT;
    loop {
        let problem = match check_ready(&client, plan.count()).await {
            Ok(leader) => return Ok(leader),
            Err(problem) => problem,
        };
        if Instant::now() > deadline {
            bail!(
                "the cluster was not ready within {START_TIMEOUT:?}: {problem:#}; the logs are in {}",
                plan.dir().display()
            );
        }
        sleep(POLL_INTERVAL).await;
    }
}

async fn check_ready(client: &Client, count: usize) -> anyhow::Result<String> {
    let live = client.list_workers().await?.iter().filter(|it| it.status == "running").count();
    if live < count {
        bail!("{live} of {count} workers are live");
    }
    let leader = client.cluster_status().await?.leader;
    if leader.is_empty() {
        bail!("there is no leader");
    }
    Ok(leader)
}

/// Waits for any running replica to exit.
async fn next_exit(replicas: &mut [Replica]) -> replica::ReplicaExit {
    let ends =
        replicas.iter_mut().filter(|it| it.is_alive()).map(|it| Box::pin(it.wait_for_exit()));
    let ends: Vec<_> = ends.collect();
    if ends.is_empty() {
        return std::future::pending().await;
    }
    futures_util::future::select_all(ends).await.0
}

/// Stops all replicas and waits for them. They stop together, so that each can still commit its shutdown to a
/// majority.
async fn stop_all(
    plan: &Plan,
    replicas: &mut [Replica],
    signals: &mut Signals,
) -> anyhow::Result<()> {
    for replica in &mut *replicas {
        replica.stop();
    }
    let ends = async {
        let mut failed = Vec::new();
        while replicas.iter().any(Replica::is_alive) {
            let end = next_exit(replicas).await;
            if !end.status.success() {
                failed.push(format!("replica {} exited with {}", end.id, end.status));
            }
        }
        // Manually restarted replicas are not child processes, so poll their data directories.
        while plan.layouts.iter().any(ReplicaLayout::is_in_use) {
            sleep(POLL_INTERVAL).await;
        }
        failed
    };
    let outcome = tokio::select! {
        failed = timeout(STOP_TIMEOUT, ends) => failed.ok(),
        _ = signals.next() => None,
    };
    match outcome {
        Some(failed) if failed.is_empty() => Ok(()),
        Some(failed) => bail!("{}", failed.join("; ")),
        None => {
            for replica in replicas {
                replica.kill().await.context("cannot kill a replica")?;
            }
            let left: Vec<_> = plan.layouts.iter().filter(|layout| layout.is_in_use()).collect();
            if let Some(layout) = left.first() {
                bail!(
                    "replica {} was started manually and is still running; stop it in its own \
                     terminal",
                    layout.id
                );
            }
            bail!("the replicas were killed")
        }
    }
}
