//! Attention items for replicas, workers and the cluster as a whole.

use stint_core::{State, Timestamp, Worker, WorkerId, WorkerStatus};

use super::{Attention, AttentionItem, ItemKind, for_cluster, for_worker};
use crate::api::{Problem, ProblemKind};
use crate::limits::{ATTENTION_PER_KIND_MAX, SATURATED_LISTED_AFTER};

impl Attention {
    /// Adds the problems that are not about single actions.
    pub(super) fn add_problems(&mut self, state: &State, found: &[Problem]) {
        let is_dead = |id| {
            found.iter().any(|it| matches!(it.kind, ProblemKind::DeadWorker(dead) if dead == id))
        };
        for problem in found {
            let item = || for_cluster(problem.described());
            let of_worker = |id: WorkerId, since: fn(&Worker) -> Option<Timestamp>| {
                let about = state.worker(id).map(|worker| for_worker(worker, "", since(worker)));
                AttentionItem { description: problem.described(), ..about.unwrap_or_else(item) }
            };
            match problem.kind {
                ProblemKind::NoLeader | ProblemKind::Restored => self.add(ItemKind::Critical, item),
                ProblemKind::DeadWorker(id) => self.add(ItemKind::Dead, || {
                    of_worker(id, |it| {
                        (it.status == WorkerStatus::Dead).then_some(it.heartbeat_expiration)
                    })
                }),
                ProblemKind::DrainingWorker(id) => {
                    self.add(ItemKind::Draining, || of_worker(id, |it| Some(it.draining?.since)));
                }
                // These leave space for the others, because they can be many.
                ProblemKind::OfWorker(id) => {
                    self.add_up_to(ATTENTION_PER_KIND_MAX / 2, ItemKind::Warning, || {
                        of_worker(id, |_| None)
                    });
                }
                ProblemKind::Declaration | ProblemKind::CalendarEnds(_) | ProblemKind::Quota(_) => {
                    self.add_up_to(ATTENTION_PER_KIND_MAX / 2, ItemKind::Warning, item);
                }
                ProblemKind::Unreachable(id) if is_dead(id) => {}
                ProblemKind::Voters
                | ProblemKind::Unreachable(_)
                | ProblemKind::Lag
                | ProblemKind::StandbyLag(_)
                | ProblemKind::Versions
                | ProblemKind::Clock(_)
                | ProblemKind::Standstill
                | ProblemKind::PeerList
                | ProblemKind::OfReplica(..)
                | ProblemKind::Backup(_) => self.add(ItemKind::Warning, item),
                ProblemKind::DiskForecast(_) | ProblemKind::Secrets => {
                    self.forecasts.push(problem.described());
                }
                // A deliberate cluster of one must be able to show as healthy. The problems of actions are merged with
                // those of their jobs.
                ProblemKind::SingleVoter
                | ProblemKind::PausedQueue(_)
                | ProblemKind::Stuck(_)
                | ProblemKind::Unoffered(_) => {}
            }
        }
    }

    /// Adds the workers that hold jobs back, or whose background processes block a schedule.
    pub(super) fn add_busy_workers(&mut self, state: &State) {
        for worker in state.workers() {
            self.add_lingering(state, worker);
            if let Some(saturated) = worker.saturated_at(state.now())
                && saturated.since.plus(SATURATED_LISTED_AFTER) <= state.now()
                && (!saturated.report.oversized.is_empty() || state.has_work_for(worker.id))
            {
                let bottleneck = saturated.report.bottleneck;
                let message = format!("is saturated ({bottleneck}) and holds back new jobs");
                self.add(ItemKind::Saturated, || {
                    for_worker(worker, &message, Some(saturated.since))
                });
            }
        }
    }
}
