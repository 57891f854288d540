//! Fetches lost or never received output from peers in the background.
//!
//! Output can be missing for a whole period that storage reports as lost. It can also be missing for any job
//! after a snapshot install, since snapshots carry history but no output; a persistent flag records that
//! until all output is back. Reads fetch missing lines from peers on demand, so only the removal of a
//! member waits for this task: that member may have the only copy.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use stint_core::Job;
use stint_pause::RetryPause;
use stint_storage::{ANY_PERIOD, Ended, StateStore};

use crate::apply::missing_output;
use crate::error::Error;
use crate::limits::{
    LINES_BYTES_MAX, REFILL_INTERVAL, REFILL_INTERVAL_MAX, REFILL_STEP, REFILL_STEP_BYTES,
};
use crate::requests::handle::Requests;
use crate::requests::read::decoded;

/// The jobs that may be missing output.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Scope {
    All,
    Periods(BTreeSet<u32>),
}

impl Scope {
    fn contains(&self, job: &Job) -> bool {
        let period = job.output_day();
        job.extra().line_count > 0
            && match self {
                Self::All => true,
                Self::Periods(periods) => periods.contains(&period),
            }
    }
}

/// Runs until it is aborted.
pub(crate) async fn run(requests: Arc<Requests>) {
    let mut needs_full_scan = match missing_output::is_set(&requests.node.applied.store().log) {
        Ok(is_marked) => is_marked,
        Err(error) => {
            tracing::warn!(%error, "cannot read the missing output flag; assuming that it is set");
            true
        }
    };
    let failures = &requests.node.applied.failed_refills;
    let mut pause = RetryPause::new(REFILL_INTERVAL, REFILL_INTERVAL_MAX);
    loop {
        tokio::select! {
            () = requests.node.applied.snapshot_installed.notified() => {
                needs_full_scan = true;
                failures.store(0, Ordering::Relaxed);
                pause.reset();
            }
            () = tokio::time::sleep(pause.peek()) => {}
        }
        let lost: BTreeSet<u32> =
            requests.node.applied.store().output.losses().iter().map(|loss| loss.period).collect();
        if !needs_full_scan && lost.is_empty() {
            pause.reset();
            continue;
        }
        if needs_full_scan && let Err(error) = requests.mark_all_for_sweep().await {
            tracing::warn!(%error, "cannot schedule a sweep of orphaned output");
        }
        let is_all = needs_full_scan || lost.contains(&ANY_PERIOD);
        let scope = if is_all { Scope::All } else { Scope::Periods(lost.clone()) };
        match requests.refill(&scope).await {
            Ok(incomplete) => {
                for period in lost.difference(&incomplete) {
                    requests.mark_recovered(*period);
                }
                if needs_full_scan && incomplete.is_empty() {
                    needs_full_scan = false;
                    requests.clear_missing_flag();
                    tracing::info!("fetched all job output from before the snapshot");
                }
            }
            Err(error) => tracing::warn!(%error, "cannot scan for missing output"),
        }
        failures.fetch_add(u32::from(needs_full_scan), Ordering::Relaxed);
        pause.take();
    }
}

/// Reads the next history records and returns them with the last key, which is `None` at the end. Records can
/// be large, so the batch is limited in bytes. They are ordered by end time, which is about the order in which peers
/// have stored their output.
fn records(
    state: &StateStore,
    after: Option<Ended>,
) -> Result<(Vec<Vec<u8>>, Option<Ended>), stint_storage::Error> {
    let (mut bodies, mut bytes, mut last) = (Vec::new(), 0, None);
    for key in state.oldest_after(after, REFILL_STEP)?.first {
        if bytes >= REFILL_STEP_BYTES {
            break;
        }
        last = Some(key);
        // The record may have been removed since its key was read.
        let Some(body) = state.get(&key.id)? else { continue };
        bytes += body.len();
        bodies.push(body);
    }
    Ok((bodies, last))
}

/// Deletes the output of an earlier job with the same id.
fn drop_earlier_output(
    output: &stint_storage::Output,
    job: &Job,
) -> Result<(), stint_storage::Error> {
    let (period, id) = (job.output_day(), job.id.to_bytes());
    let first = output.read(period, &id, 0, 1)?;
    if first.iter().any(|batch| missing_output::is_from_earlier_job(&batch.bytes, job.created_at)) {
        output.delete(period, &id)?;
    }
    Ok(())
}

impl Requests {
    /// Schedules a sweep of all periods. A snapshot does not list the removed jobs whose output is still
    /// here.
    async fn mark_all_for_sweep(&self) -> Result<(), Error> {
        let store = self.node.applied.store();
        let (state, output) = (store.state.clone(), store.output.clone());
        let mark = move || state.mark_for_sweep(&[output.periods(), vec![ANY_PERIOD]].concat());
        self.node.blocking(mark).await?;
        self.node.applied.compacted.notify_one();
        Ok(())
    }

    /// Refills all unfinished and finished jobs. Returns the periods that are still missing lines.
    async fn refill(&self, scope: &Scope) -> Result<BTreeSet<u32>, Error> {
        let mut incomplete = BTreeSet::new();
        let live: Vec<Arc<Job>> = {
            let view = self.node.applied.read();
            view.state.jobs().map(Arc::clone).collect()
        };
        if matches!(scope, Scope::All) {
            let (output, jobs) = (self.node.applied.store().output.clone(), live.clone());
            self.node
                .blocking(move || jobs.iter().try_for_each(|job| drop_earlier_output(&output, job)))
                .await?;
        }
        for job in live.into_iter().filter(|job| scope.contains(job)) {
            self.refill_job(&job, &mut incomplete).await?;
        }
        self.node.flush_history().await?;
        let state = self.node.applied.store().state.clone();
        // The jobs that end from now on were refilled above, or have all their output from the log.
        let mut remaining = self.node.blocking(move || state.count()).await?;
        let mut after = None;
        loop {
            let state = self.node.applied.store().state.clone();
            let (bodies, last) = self.node.blocking(move || records(&state, after)).await?;
            if last.is_none() || remaining == 0 {
                // The caller clears the records of the loss, and the log cannot replay these lines.
                let output = self.node.applied.store().output.clone();
                self.node.blocking(move || output.sync()).await?;
                return Ok(incomplete);
            }
            after = last;
            for body in bodies {
                remaining = remaining.saturating_sub(1);
                let job = decoded(&body)?;
                if scope.contains(&job) {
                    let (output, own) = (self.node.applied.store().output.clone(), job.clone());
                    self.node.blocking(move || drop_earlier_output(&output, &own)).await?;
                    self.refill_job(&job, &mut incomplete).await?;
                }
            }
        }
    }

    /// Fetches every missing line of a job.
    async fn refill_job(&self, job: &Job, incomplete: &mut BTreeSet<u32>) -> Result<(), Error> {
        let (period, id) = (job.output_day(), job.id.to_bytes());
        let mut next = 0;
        while next < job.extra().line_count {
            let output = self.node.applied.store().output.clone();
            let local =
                self.node.blocking(move || output.read(period, &id, next, LINES_BYTES_MAX)).await?;
            let local = local.last().map(|batch| batch.first_line + u64::from(batch.line_count));
            if let Some(end) = local.filter(|end| *end > next) {
                next = end;
                continue;
            }
            let fetched = self.fetch_output(period, id, next).await;
            // Check whether the fetched lines were stored.
            let output = self.node.applied.store().output.clone();
            let (is_stored, next_local) = self
                .node
                .blocking(move || {
                    let is_stored = !output.read(period, &id, next, 1)?.is_empty();
                    Ok((is_stored, output.next_line(period, &id, next)?))
                })
                .await?;
            if is_stored {
                continue;
            }
            incomplete.extend([period, ANY_PERIOD]);
            // No replica has this line, but later lines may exist.
            let after_gap = [next_local, fetched.next].into_iter().flatten().min();
            match after_gap.filter(|after_gap| *after_gap > next) {
                Some(after_gap) => next = after_gap,
                None => return Ok(()),
            }
        }
        Ok(())
    }

    fn clear_missing_flag(&self) {
        if let Err(error) = missing_output::clear(&self.node.applied.store().log) {
            tracing::warn!(%error, "cannot clear the missing output flag");
        }
    }

    fn mark_recovered(&self, period: u32) {
        match self.node.applied.store().output.recovered(period) {
            Ok(()) => tracing::info!(period, "recovered lost output"),
            Err(error) => tracing::warn!(period, %error, "cannot clear an output loss record"),
        }
    }
}
