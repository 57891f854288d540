//! Ends a history by letting every job finish.
//!
//! Only a job that waits for a worker or a limit may be canceled here, because the history may have made it impossible
//! to run. Parents, runs, fan-outs and blocked jobs must then end by themselves.

use stint_core::{BackfillChange, Command, Disconnect, Job, JobId, WorkerStatus};

use super::{DAY_MS, Generator, LOAD_MAX};
use crate::plan::{Feature, Scale};

/// The most rounds that finishing all jobs may take.
const ROUNDS_MAX: usize = 500;

impl Generator<'_> {
    pub(super) fn wind_down(&mut self) {
        let backfills = self.state().running_backfills().map(|one| one.request.cron.clone());
        for cron in backfills.collect::<Vec<_>>() {
            self.propose(Command::Backfill(Box::new(BackfillChange::Cancel(cron))));
        }
        for action in self.state().paused().map(|(action, _)| action.into()).collect::<Vec<_>>() {
            self.propose(Command::ResumeQueue { action });
        }
        for id in self.state().maintenances().map(|it| it.request.id).collect::<Vec<_>>() {
            self.propose(Command::EndMaintenance { id });
        }
        if self.state().full_teams().next().is_some() {
            self.propose(Command::ReportFullTeams([].into()));
        }
        for _ in 0..ROUNDS_MAX {
            if self.plan.scale == Scale::Large {
                self.cancel_crowds();
            }
            self.cluster.finish_pending_work(usize::MAX);
            if self.state().live_count() == 0 {
                let has_senders = self.has(Feature::Alerts) || self.has(Feature::ChangingAlerts);
                let leaving = self.state().leaving_actions().len();
                return assert!(has_senders || leaving == 0, "{leaving} removed actions remain");
            }
            let ended = self.cluster.ended.len();
            self.serve();
            if self.cluster.ended.len() == ended {
                self.expire_revoked();
                self.cancel_stuck();
            }
        }
        let jobs: Vec<_> = self.state().jobs().take(5).collect();
        panic!("{} jobs wait forever, such as {jobs:?}", self.state().live_count());
    }

    /// Lets each worker claim and finish jobs, and decides the approvals.
    fn serve(&mut self) {
        self.wait(100);
        let workers = self.state().workers().filter(|worker| {
            !worker.runs.is_empty()
                || worker.status == WorkerStatus::Running && !worker.is_confirmed
                || self.state().has_work_for(worker.id)
        });
        for (worker, epoch) in workers.map(|worker| (worker.id, worker.epoch)).collect::<Vec<_>>() {
            self.confirm(worker);
            if self.plan.scale != Scale::Large {
                self.propose(Command::claim(worker, epoch, u32::MAX));
            }
            self.finish_all(worker);
            if self.state().worker(worker).is_some_and(|worker| !worker.runs.is_empty()) {
                // The worker is dead or revoked, or has inherited the runs.
                self.propose(Command::Leave { worker, epoch });
                self.propose(Command::Disconnect(Disconnect::ConfirmOff { worker }));
            }
        }
        self.end_waits();
        for _ in 0..self.state().jobs().filter(|job| job.awaits_approval()).count().min(20) {
            self.decide();
        }
    }

    /// Expires the workers that were revoked before they confirmed, as the leader would. Their earlier jobs wait for that.
    fn expire_revoked(&mut self) {
        let revoked = self.state().workers().filter(|worker| {
            worker.is_revoked() && worker.status == WorkerStatus::Running && !worker.is_confirmed
        });
        let leases: Vec<_> = revoked.map(|it| (it.id, it.epoch, it.renewal)).collect();
        for (worker, epoch, renewal) in leases {
            self.propose(Command::Expire { worker, epoch, renewal });
        }
    }

    /// Cancels the queued jobs, or else the runs that a limit of their own ancestor or a date holds back.
    fn cancel_stuck(&mut self) {
        self.wait(DAY_MS);
        self.propose(Command::Tick);
        let (now, state) = (self.state().now(), self.state());
        let queued = || state.jobs().filter(|job| job.is_claimable());
        let mut stuck: Vec<_> =
            queued().filter(|job| job.has_process()).map(|job| job.id).collect();
        if stuck.is_empty() {
            let may_be_stuck = |job: &Job| job.extra().parent.is_some() || job.scheduled_at > now;
            stuck.extend(queued().filter(|job| may_be_stuck(job)).map(|job| job.id));
        }
        for job in stuck {
            self.propose(Command::Cancel { job });
        }
    }

    /// Cancels all jobs, because a large history has too many to run.
    fn cancel_crowds(&mut self) {
        let roots = self.state().jobs().filter(|job| job.extra().parent.is_none());
        let (parents, others): (Vec<_>, Vec<_>) =
            roots.partition(|job| job.extra().children.left > 0);
        let [parents, others] =
            [parents, others].map(|jobs| jobs.iter().map(|job| job.id).collect::<Vec<_>>());
        let mut is_crowded = false;
        for job in parents {
            // Each entry also continues the other runs, whose millions of items would not fit in the test's memory.
            if !is_crowded && self.cluster.load > 2 * LOAD_MAX {
                is_crowded = true;
                self.cluster.use_least_budget();
                self.cancel_in_bulk(&others);
            }
            self.propose(Command::ForceCancel { job });
        }
        self.cancel_in_bulk(&others);
    }

    fn cancel_in_bulk(&mut self, jobs: &[JobId]) {
        for jobs in jobs.chunks(stint_core::limits::BULK_MAX) {
            self.propose(Command::Bulk(Box::new(stint_core::Bulk::Cancel(jobs.to_vec()))));
        }
    }
}
