//! Runs one step of a history compaction job. The worker sets the pace, and the replica selects the records.

use stint_consensus::Replica;
use stint_core::limits::COMPACTED_PER_ENTRY_MAX;
use stint_core::{COMPACTION_ACTION, Command, Compaction, JobId, Refusal, WorkerId};
use stint_worker_api::{Compacted, Error, Removed};

use super::failed;

pub(super) async fn step(
    replica: &Replica,
    worker: WorkerId,
    job: JobId,
) -> Result<Compacted, Error> {
    let held = replica.with_state(|state| {
        let run =
            state.job(job).filter(|job| job.spec.action == COMPACTION_ACTION)?.running_attempt()?;
        (run.worker == worker).then(|| (run.epoch, run.lease, state.settings().retention()))
    });
    let Some((epoch, lease, rule)) = held else {
        return Err(Error::Refused(format!(
            "job {job} is not a compaction job held by worker {worker}"
        )));
    };
    let Some(by) = rule else { return Ok(Compacted::default()) };
    let found = replica.outdated(by, COMPACTED_PER_ENTRY_MAX).await.map_err(failed)?;
    let stint_consensus::CompactionBatch { ids, tombstones, lines, bytes } = found;
    let jobs = u64::try_from(ids.len()).unwrap_or(u64::MAX) - tombstones;
    let unresolved = replica.with_state(|state| {
        ids.iter().map(|id| u64::from(state.unresolved_cause(*id).is_some())).sum()
    });
    if !ids.is_empty() {
        let command =
            Command::Compact(Box::new(Compaction { worker, epoch, job, lease, by, jobs: ids }));
        match replica.propose(command).await.map_err(failed)? {
            Ok(_) => {}
            Err(reason @ Refusal::RetentionChanged) => {
                return Err(Error::Unavailable(reason.to_string()));
            }
            Err(reason) => return Err(Error::Refused(reason.to_string())),
        }
    }
    Ok(Compacted { rule, removed: Removed { jobs, unresolved, tombstones, lines, bytes } })
}
