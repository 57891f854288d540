//! Operations on the queues of actions.

use std::collections::BTreeMap;

use stint_core::{ActionName, Command, KeyBacklog, QueueStatus, Span, Subject, WaitReason, Waits};

use super::{Api, ApiError, Caller};
use crate::limits::{NAMES_STEP, RATE_STEP};
use crate::metrics::Throughput;
use crate::parse::truncate_action;

/// The figures of a queue beyond the numbers of its unfinished jobs.
pub(crate) struct Backlog {
    pub(crate) unresolved: usize,
    pub(crate) limit: Option<WaitReason>,
    pub(crate) throughput: Throughput,
    pub(crate) keys: Vec<KeyBacklog>,
}

impl Api {
    /// Lists the queues of all known actions that sort after `after`.
    pub(crate) async fn list_queues(
        &self,
        caller: &Caller,
        after: &str,
    ) -> Result<Vec<QueueStatus>, ApiError> {
        if !caller.view().is_all() {
            return self
                .list(caller, |state| {
                    let own = caller.view().actions_after(state, after).unwrap_or_default();
                    let queues = own.iter().map(|action| state.queue_of(action));
                    // A removed action has a queue for as long as it has jobs or is paused.
                    let exists = |queue: &QueueStatus| {
                        state.offers(&queue.action)
                            || queue.pause.is_some()
                            || state.unresolved_counts().contains_key(&queue.action)
                            || queue.due + queue.scheduled + queue.running > 0
                    };
                    queues.filter(exists).collect()
                })
                .await;
        }
        self.list_by_name(caller, after, |state, after, all| {
            let queues = state.queues(after, NAMES_STEP);
            let has_more = queues.len() == NAMES_STEP;
            all.extend(queues);
            all.last().filter(|_| has_more).map(|queue: &QueueStatus| queue.action.to_string())
        })
        .await
    }

    /// Returns the usual durations of those actions whose long jobs have a backlog.
    pub(crate) async fn long_durations(
        &self,
        queues: &[QueueStatus],
    ) -> Result<BTreeMap<ActionName, Span>, ApiError> {
        let busy = || queues.iter().filter(|queue| queue.due > 0 && queue.running > 0);
        if busy().next().is_none() {
            return Ok(BTreeMap::new());
        }
        let subjects = busy().map(|queue| Subject::Action(queue.action.clone())).collect();
        let stats = self.replica.last_runs(subjects).await.map_err(ApiError::from_read_error)?;
        let usual = busy().zip(stats).filter_map(|(queue, stats)| {
            Some((queue.action.clone(), Span::from_ms(stats.usual_duration_ms()?.median)))
        });
        Ok(usual.filter(|(_, usual)| *usual >= RATE_STEP).collect())
    }

    /// Returns what limits each of these queues. It locks the state for a few of them at a time.
    pub(crate) fn queue_limits(&self, queues: &[QueueStatus]) -> Vec<Option<WaitReason>> {
        let mut all = Vec::new();
        for chunk in queues.chunks(NAMES_STEP) {
            self.replica.scan_state(|state| {
                let mut waits = Waits::new(state);
                all.extend(chunk.iter().map(|queue| waits.of_queue(&queue.action)));
            });
        }
        all
    }

    /// Returns the backlog of a single queue.
    pub(crate) fn backlog_of(&self, queue: &QueueStatus) -> Backlog {
        let limit = self.replica.with_state(|state| Waits::new(state).of_queue(&queue.action));
        self.backlog(queue, limit, None)
    }

    pub(crate) fn backlog(
        &self,
        queue: &QueueStatus,
        limit: Option<WaitReason>,
        usual: Option<Span>,
    ) -> Backlog {
        let unresolved = self
            .replica
            .with_state(|state| state.unresolved_counts().get(&queue.action).copied().unwrap_or(0));
        let due = u64::try_from(queue.due).unwrap_or(u64::MAX);
        let now = self.replica.now();
        let rates = self.metrics.rates.lock();
        let mut throughput = rates.of(&queue.action, due, now);
        if !limit.as_ref().is_some_and(lets_jobs_through) {
            throughput.empty_in_seconds = None;
        } else if let Some(usual) = usual
            && !matches!(limit, Some(WaitReason::Rate { .. }))
        {
            throughput.empty_in_seconds = rates.empty_in(queue, usual, now);
        }
        Backlog { unresolved, limit, throughput, keys: Vec::new() }
    }

    pub(crate) fn key_backlogs(&self, action: &str) -> Vec<KeyBacklog> {
        self.replica.scan_state(|state| state.key_backlogs(action))
    }

    /// Pauses a queue. Pausing it again replaces the user and the reason.
    pub(crate) async fn pause_queue(
        &self,
        caller: &Caller,
        action: &str,
        reason: String,
    ) -> Result<QueueStatus, ApiError> {
        let user = caller.user().unwrap_or_default().to_owned();
        let command = Command::PauseQueue { action: action.into(), by: user, reason };
        self.execute(caller, command).await?;
        Ok(self.replica.with_state(|state| state.queue_of(action)))
    }

    /// Returns the steps that a pause of this workflow does not hold, because their runs have started.
    pub(crate) fn continuing_steps(&self, action: &str) -> Vec<String> {
        self.replica.with_state(|state| {
            state.steps_to_start(action).into_iter().map(str::to_owned).collect()
        })
    }

    /// Resumes a queue. Idempotent.
    pub(crate) async fn resume_queue(
        &self,
        caller: &Caller,
        action: &str,
    ) -> Result<QueueStatus, ApiError> {
        let queues = self.list_queues(caller, "").await?;
        if !queues.iter().any(|queue| queue.action == action) {
            let short_name = truncate_action(action);
            let message = format!("action \"{short_name}\": no such action or queue");
            return Err(ApiError::NoSuchAction(message));
        }
        self.execute(caller, Command::ResumeQueue { action: action.into() }).await?;
        Ok(self.replica.with_state(|state| state.queue_of(action)))
    }
}

/// Checks whether a reason only slows a queue down, instead of stopping it.
const fn lets_jobs_through(reason: &WaitReason) -> bool {
    matches!(
        reason,
        WaitReason::Soon
            | WaitReason::Limit { .. }
            | WaitReason::Key { .. }
            | WaitReason::Rate { .. }
            | WaitReason::Team(_)
            | WaitReason::CapacityInUse { .. }
            | WaitReason::Reserved { .. }
            | WaitReason::Saturated { .. }
            | WaitReason::Full(_)
    )
}
