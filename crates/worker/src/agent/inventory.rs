//! Tracks the worker's active runs, and the results that it still has to report.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use stint_core::{Exit, Finished, JobId, JobResult, LeaseId};
use tokio::sync::{mpsc, watch};
use tokio::task::Id;
use tokio::time::Instant;

use crate::executors::shared::Input;
use crate::host::proc::RunId;
use crate::limits::{
    LAST_LINES_BYTES_MAX, REPORT_RESULT_BYTES_MAX, REPORT_RUNS_MAX, SHORT_RUN_MAX,
    UNREPORTED_RUNS_MAX,
};
use crate::run::Report;
use crate::run::orders::Orders;

/// The runs of one worker, by lease.
#[derive(Debug, Default)]
pub(crate) struct Inventory {
    running: BTreeMap<LeaseId, Running>,
    /// The jobs in shared processes, which do not count against `runs_max`.
    rows: BTreeMap<LeaseId, RunningRow>,
    ended: VecDeque<Finished>,
    /// The leases in `ended`, and those whose report is in flight.
    unreported: BTreeSet<LeaseId>,
    was_last_run_short: bool,
    /// The duration of the last job that has ended in a shared process.
    last_row_took: Duration,
}

#[derive(Debug)]
struct Running {
    job: JobId,
    orders: watch::Sender<Orders>,
    task: Id,
    has_process: bool,
    started_at: Instant,
}

#[derive(Debug)]
struct RunningRow {
    job: JobId,
    process: mpsc::UnboundedSender<Input>,
    orders: Cell<Orders>,
    started_at: Instant,
}

/// A run that has ended.
#[derive(Debug)]
pub(crate) struct EndedRun {
    pub(crate) run_id: RunId,
    pub(crate) has_process: bool,
    /// Whether the run was notified that its lease was lost.
    pub(crate) is_lost: bool,
}

impl Inventory {
    /// Adds a run that executes in `task`.
    pub(crate) fn begin(
        &mut self,
        run_id: RunId,
        orders: watch::Sender<Orders>,
        task: Id,
        has_process: bool,
        now: Instant,
    ) {
        let run = Running { job: run_id.job, orders, task, has_process, started_at: now };
        self.running.insert(run_id.lease, run);
    }

    /// Removes and returns the run of `task`.
    pub(crate) fn end(&mut self, task: Id, now: Instant) -> Option<EndedRun> {
        let lease = *self.running.iter().find(|(_, run)| run.task == task)?.0;
        let Running { job, orders, has_process, started_at, .. } = self.running.remove(&lease)?;
        self.was_last_run_short = now < started_at + SHORT_RUN_MAX;
        let is_lost = orders.borrow().is_lost;
        Some(EndedRun { run_id: RunId { lease, job }, has_process, is_lost })
    }

    /// Adds a job that runs in a shared process.
    pub(crate) fn begin_row(&mut self, run_id: RunId, process: mpsc::UnboundedSender<Input>) {
        let (orders, started_at) = (Cell::default(), Instant::now());
        self.rows.insert(run_id.lease, RunningRow { job: run_id.job, process, orders, started_at });
    }

    pub(crate) fn orders_of_row(&self, lease: LeaseId) -> Orders {
        self.rows.get(&lease).map_or_default(|row| row.orders.get())
    }

    /// Removes and returns a job of a shared process.
    pub(crate) fn end_row(&mut self, lease: LeaseId) -> Option<EndedRun> {
        let RunningRow { job, orders, started_at, .. } = self.rows.remove(&lease)?;
        self.last_row_took = started_at.elapsed();
        Some(EndedRun {
            run_id: RunId { lease, job },
            has_process: false,
            is_lost: orders.get().is_lost,
        })
    }

    /// Removes the jobs of shared processes whose tasks have crashed.
    pub(crate) fn remove_orphaned_rows(&mut self) {
        self.rows.retain(|_, row| !row.process.is_closed());
    }

    /// Queues an exit without a result or measurements for reporting.
    pub(crate) fn report(&mut self, run_id: RunId, exit: Exit) {
        self.report_run(run_id, exit, Report::default());
    }

    /// Queues the outcome of a run for reporting.
    pub(crate) fn report_run(&mut self, run_id: RunId, exit: Exit, report: Report) {
        let Report { result, result_encoding, usage, output, error_line, measured_with, .. } =
            report;
        let earlier = self.ended.iter_mut().filter(|run| measured_with.contains(&run.lease));
        earlier.take(measured_with.len()).for_each(|run| run.usage = usage);
        self.unreported.insert(run_id.lease);
        self.ended.push_back(Finished {
            job: run_id.job,
            lease: run_id.lease,
            error_line: if exit.is_own_failure() { error_line } else { None },
            exit,
            result,
            result_encoding,
            usage,
            output,
        });
    }

    /// Returns whether results are queued, and another run is likely to end in a moment.
    pub(crate) fn expects_more_results(&self, now: Instant) -> bool {
        let newest = self.running.values().next_back();
        self.was_last_run_short
            && !self.ended.is_empty()
            && newest.is_some_and(|run| now < run.started_at + SHORT_RUN_MAX)
    }

    /// Like [`Self::expects_more_results`], for the jobs of shared processes that take less than `short`.
    pub(crate) fn expects_more_rows(&self, now: Instant, short: Duration) -> bool {
        let newest = self.rows.values().next_back();
        self.last_row_took < short
            && !self.ended.is_empty()
            && newest.is_some_and(|row| now < row.started_at + short)
    }

    /// Takes as many queued results as fit into one log entry, or `None` if there are none.
    pub(crate) fn take_ended(&mut self) -> Option<Vec<Finished>> {
        let mut bytes = 0;
        let fits = |run: &&Finished| {
            bytes += run.result.as_deref().map_or(0, JobResult::text_bytes);
            bytes += run.result_encoding.as_deref().map_or(0, str::len);
            bytes += run.error_line.as_ref().map_or(0, String::len);
            // A replica may replace the lines with a longer note.
            bytes += run.output.as_ref().map_or(0, |_| LAST_LINES_BYTES_MAX);
            bytes <= REPORT_RESULT_BYTES_MAX
        };
        let count = self.ended.iter().take(REPORT_RUNS_MAX).take_while(fits).count();
        // The list of a `for_each` step can exceed the limit, and then has an entry to itself.
        (!self.ended.is_empty()).then(|| self.ended.drain(..count.max(1)).collect())
    }

    /// Returns results to the front of the queue after a failed report.
    pub(crate) fn requeue(&mut self, runs: Vec<Finished>) {
        runs.into_iter().rev().for_each(|run| self.ended.push_front(run));
    }

    /// Forgets results that the cluster has received.
    pub(crate) fn forget(&mut self, runs: &[Finished]) {
        for run in runs {
            self.unreported.remove(&run.lease);
        }
    }

    /// Drops all results, because their leases are lost.
    pub(crate) fn forget_all(&mut self) {
        self.ended.clear();
        self.unreported.clear();
    }

    /// Updates the stop requests ([`Orders`]) of one run, if it is still active.
    pub(crate) fn order(&self, lease: LeaseId, change: impl Fn(&mut Orders)) {
        if let Some(run) = self.running.get(&lease) {
            update_orders(run, change);
        } else if let Some(row) = self.rows.get(&lease) {
            let mut orders = row.orders.get();
            change(&mut orders);
            if row.orders.replace(orders) != orders {
                row.process.send(Input::Order(lease, orders)).ok();
            }
        }
    }

    /// Updates the stop requests of all runs.
    pub(crate) fn order_all(&self, change: impl Fn(&mut Orders)) {
        self.running().for_each(|lease| self.order(lease, &change));
    }

    /// Returns the leases of the active runs.
    pub(crate) fn running(&self) -> impl Iterator<Item = LeaseId> {
        self.running.keys().chain(self.rows.keys()).copied()
    }

    /// Returns the leases of the queued results.
    pub(crate) fn ended(&self) -> impl DoubleEndedIterator<Item = LeaseId> {
        self.ended.iter().map(|run| run.lease)
    }

    /// Returns the job that runs under `lease`.
    pub(crate) fn job(&self, lease: LeaseId) -> Option<JobId> {
        self.running.get(&lease).map(|run| run.job).or_else(|| Some(self.rows.get(&lease)?.job))
    }

    /// Returns whether no run is active.
    pub(crate) fn is_idle(&self) -> bool {
        self.running.is_empty() && self.rows.is_empty()
    }

    /// Returns whether the cluster has received all results.
    pub(crate) fn is_reported(&self) -> bool {
        self.unreported.is_empty()
    }

    /// Returns how many more jobs may be claimed under `runs_max` and the limit on unreported results.
    pub(crate) fn free_slots(&self, runs_max: usize) -> usize {
        let unreported = UNREPORTED_RUNS_MAX.saturating_sub(self.unreported.len());
        runs_max.saturating_sub(self.running.len()).min(unreported)
    }
}

fn update_orders(run: &Running, change: impl Fn(&mut Orders)) {
    run.orders.send_if_modified(|orders| {
        let before = *orders;
        change(orders);
        *orders != before
    });
}
