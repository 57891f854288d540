//! Passes a warm process from one job of a series to the next, without stopping it or reading the disk in between.
//!
//! The worker holds the next job's lease, so the process is never without one. If any process was created on the host during
//! a job, the guardian checks for leftovers as usual.

use std::sync::Arc;

use stint_core::{LeaseId, Usage};
use tokio::runtime::Handle;

use super::input::InputFiles;
use super::pool::Generation;
use super::start::Guardian;
use super::supply::Ticket;
use super::warm::{self, Warm};
use super::{Context, RunInputs};

/// A running process that waits for its next job. Dropping this stops it, and makes it an idle warm process.
#[derive(derive_more::Debug)]
#[debug("Kept")]
pub(crate) struct Kept(Option<Box<KeptProcess>>);

pub(crate) struct KeptProcess {
    pub(crate) idle: Idle,
    /// The job that it has run last.
    pub(crate) previous: Arc<RunInputs>,
    /// The copy of the cluster's CA certificate, if that job needed one.
    pub(crate) files: InputFiles,
}

/// A warm process whose job has ended.
pub(crate) struct Idle {
    pub(crate) process: (Guardian, Warm),
    pub(crate) generation: Generation,
    pub(crate) ticket: Option<Ticket>,
    /// The jobs since the guardian last measured the process.
    pub(crate) earlier: Vec<LeaseId>,
}

impl Idle {
    /// Leaves the process in the report of the `kept` run, or else in the pool.
    pub(crate) fn pass_on(
        mut self,
        context: &Context,
        kept: Option<(&Arc<RunInputs>, InputFiles)>,
        usage: Option<Usage>,
    ) {
        context.records.keep(self.process.0.run_id.lease);
        if let Some((run, files)) = kept {
            self.earlier.push(run.attempt.lease);
            let kept = KeptProcess { idle: self, previous: Arc::clone(run), files };
            return context.report(run.attempt.lease, |report| {
                report.kept = Some(Kept(Some(Box::new(kept))));
            });
        }
        context.warm.put(self.generation, self.process);
        if let Some(ticket) = self.ticket {
            ticket.finish(usage, true);
        }
    }
}

impl Kept {
    pub(crate) fn previous(&self) -> Option<&RunInputs> {
        self.0.as_ref().map(|process| &*process.previous)
    }

    pub(crate) fn take(mut self) -> Option<Box<KeptProcess>> {
        self.0.take()
    }
}

impl Drop for Kept {
    fn drop(&mut self) {
        // Without a runtime the worker has stopped, and dropping the guardian kills the process.
        let Some((kept, runtime)) = self.0.take().zip(Handle::try_current().ok()) else { return };
        runtime.spawn(async move {
            let KeptProcess { idle, previous, .. } = *kept;
            let process = &idle.process.0.process;
            if process.pause(|_| {}).await {
                let usage = process.measured().take();
                idle.pass_on(&previous.context, None, usage);
            } else {
                process.kill();
                warm::retire(idle.process);
            }
        });
    }
}
