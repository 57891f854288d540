//! Runs the jobs of an action with `concurrency` in one long-lived process.
//!
//! Each process has one task, which gets jobs and orders from the agent and returns results, all in batches. The
//! process belongs to no job, so it has a guardian, a record and a cgroup under a name of its own. A job is reported only
//! after the process has said that it has ended, or is gone, so no later run can overlap with it.
//!
//! The agent holds a sender for each job, and one while the process gets new jobs. The process is retired when the last
//! one is dropped.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use stint_core::{Epoch, LeaseId};
use stint_declare::Action;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender};
use tokio::time::Instant;

use crate::handover::{Files, format};
use crate::host::proc::RunId;
use crate::host::wait::blocking;
use crate::limits::UNREPORTED_RUNS_MAX;
use crate::run::orders::Orders;
use crate::run::{Context, Report};

mod held;
mod log;
mod process;
mod protocol;
mod row;
mod start;
mod table;

use process::SharedProcess;
pub(crate) use row::NewRow;
use start::Settings;
pub(crate) use table::EndedRow;
use table::Table;

/// A message of the agent to a process's task. The cluster limits the number of jobs, and so of messages.
#[derive(Debug)]
pub(crate) enum Input {
    Start(NewRow),
    Order(LeaseId, Orders),
}

/// A message of a process's task to the agent.
pub(crate) enum Event {
    Ended(Vec<EndedRow>),
    /// The process must get no more jobs.
    Closed,
    /// The process has not seen this job, and cannot run it.
    Returned(NewRow),
    /// The process has been killed. Its record stays if something has survived that.
    Killed,
}

/// A task's connection to the agent.
pub(crate) struct Link {
    /// The name of the process's record.
    pub(crate) id: RunId,
    pub(crate) epoch: Epoch,
    pub(crate) finish_limit: Duration,
    pub(crate) inputs: UnboundedReceiver<Input>,
    pub(crate) events: UnboundedSender<(RunId, Event)>,
}

impl Link {
    fn send(&self, event: Event) {
        // Without the agent, the worker is stopping, and aborts this task.
        self.events.send((self.id, event)).ok();
    }

    fn send_ended(&self, table: &mut Table) {
        if !table.ended.is_empty() {
            self.send(Event::Ended(std::mem::take(&mut table.ended)));
        }
    }

    /// Sends the last output of the jobs in `table`, and returns new jobs, until the agent has no more.
    async fn drain(&mut self, mut table: Table) {
        loop {
            self.send_ended(&mut table);
            tokio::select! {
                input = self.inputs.recv() => match input {
                    Some(Input::Start(row)) => self.send(Event::Returned(row)),
                    Some(Input::Order(lease, orders)) => table.order(lease, orders, Instant::now()),
                    None => return,
                },
                done = crate::host::wait::next(&mut table.tasks) => table.on_done(done, Instant::now()),
            }
        }
    }

    /// Collects jobs in `waiting` until `work` completes. Returns `None` if the process is no longer needed.
    async fn collect_during<T>(
        &mut self,
        waiting: &mut Vec<NewRow>,
        work: impl Future<Output = T>,
    ) -> Option<T> {
        let mut work = std::pin::pin!(work);
        loop {
            let input = tokio::select! {
                biased;
                input = self.inputs.recv() => input?,
                done = &mut work => return Some(done),
            };
            match input {
                Input::Start(row) => waiting.push(row),
                Input::Order(lease, orders) => {
                    if waiting.extract_if(.., |row| row.run_id.lease == lease).count() > 0 {
                        let (exit, report) = (orders.exit_before_start(), Report::default());
                        self.send(Event::Ended(vec![EndedRow { lease, exit, report }]));
                    }
                }
            }
        }
    }
}

/// Starts a process for the jobs that arrive through `link`, and returns when it is gone or retired.
pub(crate) async fn run(context: Context, name: String, action: Arc<Action>, mut link: Link) {
    let Some(Input::Start(first)) = link.inputs.recv().await else { return };
    let fetching = Box::pin(Settings::fetch(context.clone(), action, link.id, first.run_id));
    let mut waiting = vec![first];
    let Some(fetched) = link.collect_during(&mut waiting, fetching).await else { return };
    let id = link.id;
    let launching = move || {
        let (settings, files) = fetched?;
        let launched = settings.launch(id)?;
        SharedProcess::new(name, launched, settings, files).map_err(|error| error.to_string())
    };
    let started = blocking(launching).await;
    let table = Table::new(context, link.epoch, link.finish_limit);
    match started {
        Ok(process) => {
            link.collect_during(&mut waiting, async {}).await;
            process.serve(table, link, waiting).await;
        }
        // Each job finds the reason itself, and is handled like any other that cannot start.
        Err(reason) => {
            tracing::debug!(reason, "cannot start a shared process");
            link.send(Event::Closed);
            for row in waiting {
                link.send(Event::Returned(row));
            }
            link.drain(table).await;
        }
    }
}

/// Takes over a process that the previous executable has saved, and returns the task that lets it finish its jobs.
pub(crate) fn adopt(
    mut context: Context,
    saved: format::Shared,
    mut files: Files,
    link: Link,
) -> io::Result<impl Future<Output = ()>> {
    context.secrets.scope.team.clone_from(&saved.team);
    let mut table = Table::new(context, link.epoch, link.finish_limit);
    let process = SharedProcess::restore(saved, &mut files, &mut table)?;
    Ok(process.serve(table, link, Vec::new()))
}

/// The most messages of the agent that a task handles at once.
const INPUTS_MAX: usize = UNREPORTED_RUNS_MAX;
