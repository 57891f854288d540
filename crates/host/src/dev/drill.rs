//! `stint dev --drill`: kills, pauses and partitions the leader of a temporary cluster during a drill.
//!
//! Each step waits for its effect and not for a fixed time, so that a slow machine tests the same things.

use std::time::Duration;

use anyhow::{Context as _, anyhow, bail};
use rustix::process::Signal;
use stint_cli::{Printer, check_report_writable, show_report};
use stint_console::args::{Dev, Output};
use stint_console::connect::client;
use stint_console::exit::Exit;
use stint_console::print;
use stint_console::shutdown::Signals;
use stint_drill::{Drill, Options, Report, Target, Verdict};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::network::{Cut, Isolated, relay};
use super::plan::Plan;
use super::replica::Replica;
use super::{START_TIMEOUT, prepare, stop_all, wait_for_start, wait_until_ready};

/// How long a fault continues after the lease has expired, so that an unfenced run would overlap with the next one.
const HOLD_TIME: Duration = Duration::from_secs(3);

/// The time without a fault before each one, which separates them in the timeline.
const CALM_TIME: Duration = Duration::from_secs(2);

#[derive(Clone, Copy)]
enum Fault {
    Kill,
    Pause,
    Partition,
    OneWay,
}

struct LocalCluster {
    replicas: Vec<Replica>,
    relays: Vec<JoinSet<()>>,
    isolated: Isolated,
    plan: Plan,
}

pub(crate) async fn run(args: Dev, output: Output) -> anyhow::Result<Exit> {
    check_report_writable(args.report.as_deref())?;
    let mut signals = Signals::listen()?;
    let plan = Plan::new(&args)?;
    prepare::directory(&plan)?;
    let isolated = Isolated::default();
    let mut relays = Vec::new();
    for layout in &plan.layouts {
        relays.push(relay(layout, &isolated).await?);
    }
    let mut cluster = LocalCluster { replicas: plan.spawn_all()?, relays, isolated, plan };
    let outcome = tokio::select! {
        outcome = Box::pin(cluster.drill(args.lease_ttl)) => outcome,
        signal = signals.next() => Err(anyhow!("the drill was interrupted by {signal}")),
    };
    cluster.heal();
    if let Err(error) = stop_all(&cluster.plan, &mut cluster.replicas, &mut signals).await {
        print::error(&error);
    }
    let report = outcome?;
    if report.verdict != Verdict::Passed {
        cluster.plan.keep();
        print::note(&format!("the replicas' logs are kept in {}", cluster.plan.dir().display()));
    }
    show_report(&report, Printer(output), args.report.as_deref())
}

impl LocalCluster {
    async fn drill(&mut self, lease_ttl: Duration) -> anyhow::Result<Report> {
        wait_for_start(&self.plan, &mut self.replicas).await?;
        let addresses = self.plan.addresses();
        let client = client(&addresses, None, None, Some(START_TIMEOUT))?;
        let step_timeout = START_TIMEOUT + 2 * lease_ttl;
        let options = Options {
            length: 5 * step_timeout,
            job_time: 2 * (lease_ttl + HOLD_TIME + CALM_TIME),
            settle: step_timeout,
            max_outage: step_timeout,
            max_errors: 1.0,
            announces_faults: true,
            selector: None,
            shares_processes: false,
            listen: None,
            advertise: None,
            note: print::note,
        };
        let drill =
            Drill::new(Target { client, addresses, ca: None, token: None }, options).await?;
        let mut caused = Ok(());
        let faults = Box::pin(async {
            print::note("the drill is running: it kills, pauses and partitions the leader");
            for fault in [Fault::Kill, Fault::Pause, Fault::Partition, Fault::OneWay] {
                let step = timeout(step_timeout, self.cause(fault, &drill, lease_ttl)).await;
                caused =
                    step.context("the cluster did not fail over and recover in time").flatten();
                if caused.is_err() {
                    return self.heal();
                }
            }
            sleep(CALM_TIME).await;
        });
        let mut report = drill.run(faults, std::future::pending).await?;
        if let Err(error) = caused
            && report.verdict != Verdict::Broken
        {
            report.verdict = Verdict::Inconclusive;
            report.summary = format!("INCONCLUSIVE: {error}");
        }
        Ok(report)
    }

    async fn cause(
        &mut self,
        fault: Fault,
        drill: &Drill,
        lease_ttl: Duration,
    ) -> anyhow::Result<()> {
        sleep(CALM_TIME).await;
        let leader = wait_until_ready(&self.plan).await?;
        let mut all = self.plan.layouts.iter().zip(&mut self.replicas).zip(&mut self.relays);
        let Some(((layout, replica), task)) = all.find(|((layout, _), _)| layout.id == leader)
        else {
            bail!("the leader {leader} is not a local replica");
        };
        timeout(START_TIMEOUT / 2, drill.occupy(&leader))
            .await
            .context("no canary reported from the leader's worker; canaries need bash or nc")?;
        match fault {
            Fault::Kill => {
                drill.announce(&leader, &format!("KILL the leader, {leader}"));
                replica.signal(Signal::KILL)?;
                // Its peers must see refused connections, as they would without a relay.
                task.shutdown().await;
                replica.wait_for_exit().await;
            }
            Fault::Pause => {
                drill.announce(&leader, &format!("PAUSE the leader, {leader}"));
                replica.signal(Signal::STOP)?;
            }
            Fault::Partition => {
                drill.announce(&leader, &format!("PARTITION the leader, {leader}, from its peers"));
                self.isolated.send_replace(replica.live_pid().map(|pid| Cut::new(pid, false)));
            }
            Fault::OneWay => {
                drill.announce(&leader, &format!("BLOCK the peer port of the leader, {leader}"));
                self.isolated.send_replace(replica.live_pid().map(|pid| Cut::new(pid, true)));
            }
        }
        // A replica that can still call its peers need not lose its lease.
        let longest = if matches!(fault, Fault::OneWay) { 2 * lease_ttl } else { Duration::MAX };
        timeout(longest, drill.wait_for_loss(&leader)).await.ok();
        sleep(HOLD_TIME).await;
        if !replica.is_alive() {
            *task = relay(layout, &self.isolated).await?;
            *replica = Replica::spawn(layout)?;
        }
        self.heal();
        wait_until_ready(&self.plan).await.map(drop)
    }

    /// Ends any pause or partition.
    fn heal(&self) {
        self.isolated.send_replace(None);
        for replica in &self.replicas {
            // This fails only for a replica that has exited.
            replica.signal(Signal::CONT).ok();
        }
    }
}
