//! Finds the runs that outlive their worker's lease.

use crate::record::{
    Attempt, DisconnectedRun, Epoch, JobId, Refusal, Span, Worker, WorkerId, WorkerStatus,
};
use crate::state::State;

impl State {
    /// Returns this worker's disconnected runs, each with its `disconnect_timeout`.
    pub fn disconnected_runs<'a>(
        &'a self,
        worker: &'a Worker,
    ) -> impl Iterator<Item = (DisconnectedRun, Span)> + 'a {
        let is_running = worker.status == WorkerStatus::Running;
        let may_have_any = !is_running || worker.inherited_up_to.0 > 0;
        let runs = may_have_any.then_some(&worker.runs).into_iter().flatten();
        runs.filter_map(|(job, _)| self.disconnected_run(*job))
    }

    /// Returns the job's run and its `disconnect_timeout`, if the run is disconnected.
    pub(crate) fn disconnected_run(&self, job: JobId) -> Option<(DisconnectedRun, Span)> {
        let Attempt { worker, epoch, lease, traits, .. } =
            self.jobs.get(&job)?.running_attempt()?;
        let worker = self.workers.get(worker).filter(|worker| !worker.is_alive_in(*epoch))?;
        let renewal = if worker.epoch == *epoch { worker.renewal } else { 0 };
        Some((DisconnectedRun { job, lease: *lease, renewal }, traits.disconnect_timeout?))
    }

    /// Returns the worker if it is alive in this epoch, or dead with disconnected runs.
    pub(crate) fn run_holder(&self, id: WorkerId, epoch: Epoch) -> Result<&Worker, Refusal> {
        let is_disconnected = |worker: &&Worker| {
            worker.epoch == epoch && worker.status == WorkerStatus::Dead && !worker.runs.is_empty()
        };
        let worker = self.workers.get(&id).map(AsRef::as_ref).filter(is_disconnected);
        worker.map_or_else(|| self.worker_in(id, epoch), Ok)
    }
}
