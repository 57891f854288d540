//! Simulated runs, which replace processes when whole replicas are simulated.
//!
//! Only the process and its guardian are replaced. The lease, orders, deadlines, stored secrets and output
//! path, including its pipe, are the real ones.

use std::io;
use std::sync::Arc;

use stint_core::Exit;
use stint_declare::OutputLimits;
use stint_guardian::wire::Order;
use tokio::sync::{mpsc, watch};
use tokio::time::Instant;

use crate::config::runner::{RunOutput, Runner, Running};
use crate::host::wait::sleep_until;
use crate::output::pump::{LeaseLost, OutputSink, Pump};
use crate::output::{Output, Pipes};
use crate::run::handle::OrderSink;
use crate::run::orders::{self, Orders};
use crate::run::stop::{Due, Stop};
use crate::run::{self, ClaimedJob, Context, Lines, could_not_start, secrets};

#[derive(Debug)]
struct Link(mpsc::UnboundedSender<Order>);

impl OrderSink for Link {
    fn send_order(&self, order: &Order) {
        // The run may have ended.
        self.0.send(order.clone()).ok();
    }
}

/// Runs an attempt of `job` with `runner`. Returns when it has ended and its output is in the log, or `None`
/// if the lease was lost.
pub(crate) async fn command(
    context: Context,
    ClaimedJob { job, attempt }: ClaimedJob,
    limits: OutputLimits,
    secret_names: Vec<String>,
    runner: Arc<dyn Runner>,
    mut orders: watch::Receiver<Orders>,
) -> Option<Exit> {
    let mut stop = Stop::new(Instant::now(), run::deadline(&job), run::stop_timeout(&job));
    let current = *orders.borrow_and_update();
    if current != Orders::default() {
        return current.exit_before_start();
    }
    if !secret_names.is_empty() {
        tokio::select! {
            biased;
            fetched = secrets::fetch(&context.cluster, job.id, attempt.lease, secret_names) => match fetched {
                Ok(values) => runner.receive_secrets(&job, &attempt, values),
                Err(reason) => return Some(could_not_start(reason)),
            },
            new = orders::next(&mut orders) => return new.exit_before_start(),
        }
    }
    let sink = OutputSink::of(&context.cluster, job.id, &attempt);
    let (sender, inbox) = mpsc::unbounded_channel();
    let timeout = run::disconnect_timeout(&attempt);
    let (_guarded, until) = context.lease.guard(sink.run_id, &Arc::new(Link(sender)), timeout)?;
    let (pipes, output) = match pipes() {
        Ok(pipes) => pipes,
        Err(error) => return Some(could_not_start(format!("cannot create a pipe: {error}"))),
    };
    let lines = Output::new(pipes, limits, job.extra().line_count);
    let mut lines = Lines::new(Pump::new(sink, lines, job.extra().line_count));
    let left = until.since(context.lease.now());
    let guarded = SimulatedGuardian { context: &context, inbox, killed_at: Instant::now() + left };
    let running = runner.run(&job, &attempt, output);
    let exit = guarded.supervise(running, &mut stop, &mut orders, &mut lines).await?;
    if lines.flush(&context, None, &mut orders).await == Err(LeaseLost) {
        return None;
    }
    Some(exit)
}

fn pipes() -> io::Result<(Pipes, RunOutput)> {
    let (out, writer) = io::pipe()?;
    Ok((Pipes::of(out.into(), None)?, RunOutput(writer)))
}

/// A simulated guardian.
struct SimulatedGuardian<'a> {
    context: &'a Context,
    inbox: mpsc::UnboundedReceiver<Order>,
    /// The lease deadline.
    killed_at: Instant,
}

impl SimulatedGuardian<'_> {
    /// Drives the run until it exits or is stopped. Returns `None` if the lease is lost.
    async fn supervise(
        mut self,
        mut running: Running,
        stop: &mut Stop,
        orders: &mut watch::Receiver<Orders>,
        lines: &mut Lines,
    ) -> Option<Exit> {
        loop {
            let until = match stop.due(Instant::now()) {
                Due::Nothing(until) => until,
                Due::Terminate | Due::Kill => {
                    return Some(Exit { cause: stop.cause(), code: 143, signal: Some(15) });
                }
            };
            tokio::select! {
                biased;
                () = tokio::time::sleep_until(self.killed_at) => return None,
                order = self.inbox.recv() => match order {
                    Some(Order::Renew(until)) => {
                        let left = until.since(self.context.lease.now());
                        self.killed_at = Instant::now() + left;
                    }
                    Some(
                        Order::Terminate | Order::Kill | Order::Launch(_) | Order::Start | Order::Release | Order::Pause | Order::Resume | Order::WatchContainer(..),
                    )
                    | None => return None,
                },
                code = &mut running => {
                    return Some(Exit { cause: stop.cause(), code, signal: None });
                }
                new = orders::next(orders) => {
                    new.apply(Instant::now(), stop);
                    if new.is_lost {
                        return None;
                    }
                }
                LeaseLost = lines.lost() => return None,
                () = sleep_until(until) => {}
            }
        }
    }
}
