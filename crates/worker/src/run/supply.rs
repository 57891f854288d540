//! Finds a process for each job of an action that has `reuse` or `preload`.
//!
//! A job takes an idle warm process, or else a fork. Otherwise it waits, in order of arrival, until one of those is
//! available or `pace` allows a new process.

use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use stint_core::{LeaseId, Usage};
use tokio::sync::{Notify, Semaphore};
use tokio::time::Instant;

use super::pool::Generation;
use super::preload::{self, Preloaded};
use super::start::Guardian;
use super::warm::{self, Warm};
use super::{Context, RunInputs};
use crate::limits::START_CHECK_PAUSE;

mod pace;

use pace::Pace;

/// The processes of one action, or those that the actions of an application share.
pub(crate) struct Supply {
    /// Its permit belongs to the job that has waited longest.
    turn: Semaphore,
    changed: Notify,
    pace: Mutex<Pace>,
    preloaded: Mutex<Weak<Preloaded>>,
    /// The generation of the pool that keeps `preloaded` alive while it has no forks.
    generation: Generation,
}

/// The source of a job's process.
pub(crate) enum Source {
    Warm(Box<(Guardian, Warm)>),
    Fork(Arc<Preloaded>),
    New,
}

/// A run's entry in the supply of its action. Dropping it wakes the next job.
pub(crate) struct Ticket {
    supply: Arc<Supply>,
    lease: LeaseId,
}

impl Supply {
    pub(crate) fn new(generation: Generation) -> Self {
        Self {
            turn: Semaphore::new(1),
            changed: Notify::new(),
            pace: Mutex::new(Pace::new(Instant::now())),
            preloaded: Mutex::default(),
            generation,
        }
    }

    /// Returns whether a job or a preloaded process still needs this supply.
    pub(super) fn is_in_use(supply: &Arc<Self>) -> bool {
        Arc::strong_count(supply) > 1 || supply.preloaded.lock().strong_count() > 0
    }

    /// Waits until the job can have a process. Cancel safe.
    pub(crate) async fn acquire(self: Arc<Self>, run: &Arc<RunInputs>) -> (Source, Ticket) {
        let _turn = self.turn.acquire().await;
        let source = loop {
            if let Some(source) = self.available(run) {
                break source;
            }
            let since = Instant::now();
            tokio::select! {
                () = self.changed.notified() => {}
                () = tokio::time::sleep(START_CHECK_PAUSE) => {}
                // Only a job that has a process can be handed over.
                _ = run.context.parking.requested() => break Source::New,
            }
            self.pace.lock().add_wait(since.elapsed());
            self.check_starts(run).await;
        };
        let lease = run.attempt.lease;
        self.pace.lock().begin(lease, matches!(source, Source::New), Instant::now());
        (source, Ticket { supply: Arc::clone(&self), lease })
    }

    /// Offers a process that has loaded its code to the jobs, in place of any earlier one.
    pub(super) fn share(&self, context: &Context, preloaded: &Arc<Preloaded>) {
        let mut current = self.preloaded.lock();
        context.preloaded.take(|kept| current.ptr_eq(&Arc::downgrade(kept)));
        *current = Arc::downgrade(preloaded);
        context.preloaded.put(self.generation, Arc::clone(preloaded));
    }

    fn available(&self, run: &RunInputs) -> Option<Source> {
        // A run offers its process before it updates `pace`. Locking first ensures that a job sees one of the two.
        let (mut pace, now) = (self.pace.lock(), Instant::now());
        if let Some(idle) = warm::take_idle(run) {
            return Some(Source::Warm(Box::new(idle)));
        }
        let preloaded = self.preloaded.lock().upgrade();
        if let Some(preloaded) = preloaded {
            return Some(Source::Fork(preloaded));
        }
        let may_start =
            if preload::is_enabled(&run.context, &run.action) && pace.expects_preload(now) {
                !pace.is_starting()
            } else {
                run.action.reuse <= 1 || pace.may_start(now)
            };
        may_start.then_some(Source::New)
    }

    /// Finds out which new processes have finished starting.
    async fn check_starts(&self, run: &Arc<RunInputs>) {
        if preload::is_enabled(&run.context, &run.action)
            && self.pace.lock().expects_preload(Instant::now())
        {
            return;
        }
        let leases = self.pace.lock().due_checks(Instant::now());
        if leases.is_empty() {
            return;
        }
        let sample = move |run: &RunInputs| {
            leases
                .into_iter()
                .map(|lease| (lease, run.context.roots.activity(lease)))
                .collect::<Vec<_>>()
        };
        for (lease, activity) in run.blocking(sample).await {
            let (is_active, cpu) = activity.unwrap_or((true, Duration::ZERO));
            self.pace.lock().observe(lease, is_active, cpu, Instant::now());
        }
    }
}

impl Ticket {
    /// Offers the process that this run has loaded to the other jobs.
    pub(crate) fn share(&self, context: &Context, preloaded: &Arc<Preloaded>) {
        self.supply.share(context, preloaded);
        self.supply.pace.lock().preloaded(self.lease);
        self.supply.changed.notify_one();
    }

    /// Restarts the idle timeout of a preloaded process.
    pub(crate) fn keep(&self, context: &Context, preloaded: &Arc<Preloaded>) {
        let current = self.supply.preloaded.lock();
        if current.ptr_eq(&Arc::downgrade(preloaded)) {
            context.preloaded.take(|kept| Arc::ptr_eq(kept, preloaded));
            context.preloaded.put(self.supply.generation, Arc::clone(preloaded));
        }
    }

    /// Stops using a preloaded process that is outdated or broken.
    pub(crate) fn discard(&self, context: &Context, preloaded: &Arc<Preloaded>) {
        let mut current = self.supply.preloaded.lock();
        if current.ptr_eq(&Arc::downgrade(preloaded)) {
            *current = Weak::new();
        }
        context.preloaded.take(|kept| Arc::ptr_eq(kept, preloaded));
    }

    /// Records that this run's process will not fork, so that other jobs do not wait for that.
    pub(crate) fn give_up_preload(&self) {
        self.supply.pace.lock().give_up_preload();
    }

    /// Records whether the process is idle only because it waits for another job.
    pub(crate) fn set_returning(&self, is_returning: bool) {
        self.supply.pace.lock().set_returning(self.lease, is_returning);
    }

    /// Records that the job has ended by itself, and whether its process takes another.
    pub(crate) fn finish(self, usage: Option<Usage>, is_reusable: bool) {
        let cpu = usage.map(|usage| Duration::from_micros(usage.cpu_us));
        self.supply.pace.lock().finish(self.lease, cpu, is_reusable);
    }
}

impl Drop for Ticket {
    fn drop(&mut self) {
        self.supply.pace.lock().end(self.lease, Instant::now());
        self.supply.changed.notify_one();
    }
}
