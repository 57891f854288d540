//! Limits each team's output in flight, so that other teams' lines never queue behind a batch of each of its jobs.
//! Also limits the batches that all runs together send ahead.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

use stint_core::LineBatch;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, SemaphorePermit};

use crate::limits::{
    CHUNK_WEIGHT_BYTES_MIN, LINE_OVERHEAD_BYTES, PIPELINE_BYTES_MAX, TEAM_OUTPUT_BYTES_MAX,
};

/// The shares of the teams that have runs on this worker.
#[derive(Default)]
pub(crate) struct OutputShares {
    teams: Mutex<BTreeMap<String, Arc<Semaphore>>>,
    pipeline: PipelineBudget,
}

impl OutputShares {
    pub(crate) fn of(&self, team: Option<&str>) -> OutputShare {
        let team = team.map(|team| {
            let mut all = self.teams.lock().unwrap_or_else(PoisonError::into_inner);
            all.retain(|_, share| Arc::strong_count(share) > 1);
            let new = || Arc::new(Semaphore::new(TEAM_OUTPUT_BYTES_MAX));
            Arc::clone(all.entry(team.to_owned()).or_insert_with(new))
        });
        OutputShare { team, pipeline: self.pipeline.clone() }
    }
}

#[derive(Clone)]
struct PipelineBudget(Arc<Semaphore>);

impl Default for PipelineBudget {
    fn default() -> Self {
        Self(Arc::new(Semaphore::new(PIPELINE_BYTES_MAX)))
    }
}

/// One team's share. The default belongs to no team.
#[derive(Clone, Default)]
pub(crate) struct OutputShare {
    team: Option<Arc<Semaphore>>,
    pipeline: PipelineBudget,
}

impl OutputShare {
    /// Waits until these lines fit. They count until the permit is dropped.
    pub(super) async fn admit(&self, lines: &LineBatch) -> Option<SemaphorePermit<'_>> {
        self.team.as_ref()?.acquire_many(weight(lines)?).await.ok()
    }

    /// Permits a run to send another batch while `previous` is in flight, if the worker's budget has room.
    pub(super) fn send_ahead(&self, previous: &LineBatch) -> Option<OwnedSemaphorePermit> {
        Arc::clone(&self.pipeline.0).try_acquire_many_owned(weight(previous)?).ok()
    }
}

fn weight(lines: &LineBatch) -> Option<u32> {
    let bytes = match lines {
        LineBatch::Plain(lines) => {
            lines.iter().map(|line| LINE_OVERHEAD_BYTES + line.text.len()).sum()
        }
        LineBatch::Compressed(chunk) => chunk.data.len().max(CHUNK_WEIGHT_BYTES_MIN),
    };
    bytes.min(TEAM_OUTPUT_BYTES_MAX).try_into().ok()
}

#[cfg(test)]
mod tests {
    use std::task::{Context, Waker};

    use stint_core::{Line, OutputChunk};

    use super::*;

    #[test]
    fn all_runs_share_the_budget_for_sending_ahead() {
        let shares = OutputShares::default();
        let tiny =
            LineBatch::Compressed(OutputChunk { line_count: 1, text_bytes: 1, data: vec![0] });
        let teams = [Some("a"), Some("b"), None].into_iter().cycle().take(100);
        let permits: Vec<_> = teams.filter_map(|team| shares.of(team).send_ahead(&tiny)).collect();
        assert_eq!(permits.len(), PIPELINE_BYTES_MAX / CHUNK_WEIGHT_BYTES_MIN);
    }

    #[tokio::test]
    async fn a_full_share_delays_only_its_team() {
        let shares = OutputShares::default();
        let lines = LineBatch::Plain(vec![Line {
            stream: stint_core::Stream::Note,
            text: "x".repeat(TEAM_OUTPUT_BYTES_MAX),
        }]);
        let is_admitted = |team| {
            let share = shares.of(team);
            std::pin::pin!(share.admit(&lines))
                .poll(&mut Context::from_waker(Waker::noop()))
                .is_ready()
        };
        let busy = shares.of(Some("a"));
        let permit = busy.admit(&lines).await;
        assert_eq!([Some("a"), Some("b"), None].map(is_admitted), [false, true, true]);
        drop(permit);
        assert!(is_admitted(Some("a")));
    }
}
