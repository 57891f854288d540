//! Starts a run's guardian. Everything here may block on the disk.

use std::io;
use std::os::fd::OwnedFd;
use std::sync::Arc;
use std::time::Duration;

use stint_core::{ActionName, LeaseId};
use stint_failpoint::failpoint;
use stint_guardian::Launch;
use tokio::runtime::Handle;

use super::preload::Preloaded;
use super::{Context, RunInputs, disconnect_timeout};
use crate::host::orphans::{Identity, RunRecords};
use crate::host::proc::{self, RunId};
use crate::run::handle::Process;
use crate::run::lease::Subscription;

/// A guardian that receives the worker's lease renewals.
pub(crate) struct Guardian {
    pub(crate) process: Process,
    /// The run ID of its record, which can be that of an earlier job.
    pub(crate) run_id: RunId,
    pub(crate) has_pid_namespace: bool,
    /// The timeout that is added to the guardian's kill deadline. That deadline never moves earlier, so the
    /// guardian can be reused only for runs with the same timeout.
    pub(crate) disconnect_timeout: Duration,
    pub(crate) subscription: Subscription,
    /// The process that has forked this guardian.
    pub(crate) preloaded: Option<Arc<Preloaded>>,
    pub(crate) cgroup: Option<Box<ReusableCgroup>>,
}

/// The cgroup of a guardian's latest run. Only another run of the same action and team may get it.
pub(crate) struct ReusableCgroup {
    /// The lease of the first run that had it.
    name: LeaseId,
    action: ActionName,
    team: Option<String>,
    guardian: Identity,
    /// Whether a second run has had it. Most never get one.
    is_reused: bool,
    records: Arc<RunRecords>,
}

impl Guardian {
    /// Returns whether the record stays for the next run in the same cgroup, which saves creating a file. In a PID
    /// namespace every process descends from the guardian, so the record needs nothing about a single run.
    fn keeps_record(&self) -> bool {
        self.has_pid_namespace && self.cgroup.as_ref().is_some_and(|it| it.is_reused)
    }

    /// Ends the record of a run whose processes are gone, before the guardian waits for another.
    pub(crate) fn end_run(&self, records: &RunRecords) {
        if self.keeps_record() {
            records.keep(self.run_id.lease);
        } else {
            records.remove_record(self.run_id.lease);
        }
    }

    /// Ends an idle guardian. It removes its own cgroup, unless it has been killed.
    pub(super) fn dismiss_idle(self) {
        let (keeps_record, lease) = (self.keeps_record(), self.run_id.lease);
        let Some(cgroup) = self.cgroup else { return };
        if !self.process.is_unchanged() {
            cgroup.records.cgroups.remove(cgroup.name);
        }
        // Without a runtime the worker has stopped, and its next start removes the record.
        if keeps_record && let Ok(runtime) = Handle::try_current() {
            runtime.spawn_blocking(move || cgroup.records.remove_record(lease));
        }
    }
}

impl ReusableCgroup {
    fn new(run: &RunInputs, process: &Process) -> Option<Box<Self>> {
        Some(Box::new(Self {
            name: run.attempt.lease,
            action: run.job.spec.action.clone(),
            team: run.team().map(str::to_owned),
            guardian: proc::stat(process.guardian())?.identity(),
            is_reused: false,
            records: Arc::clone(&run.context.records),
        }))
    }

    fn fits(&self, run: &RunInputs) -> bool {
        // The worker finds the cgroup of a preloaded process by its lease.
        self.action == run.job.spec.action
            && self.team.as_deref() == run.team()
            && !run.action.preloads
    }
}

/// The reason why a run did not start.
pub(crate) enum NotStarted {
    Failed(String),
    /// The worker could not prepare the run, through no fault of the job.
    NotReady(String),
    /// The lease has expired.
    LeaseExpired,
}

impl From<String> for NotStarted {
    fn from(reason: String) -> Self {
        Self::Failed(reason)
    }
}

/// Records the run, and hands it to a guardian with its standard streams.
pub(crate) fn guard(
    run: &RunInputs,
    mut launch: Launch,
    files: &[OwnedFd],
) -> Result<Guardian, NotStarted> {
    let (Context { lease, records, .. }, run_id) = (&run.context, run.run_id());
    let disconnect_timeout = disconnect_timeout(&run.attempt);
    let mut spare = take_spare(run, &launch, disconnect_timeout);
    let mut kept = spare.as_ref().filter(|it| it.keeps_record()).map(|it| it.run_id);
    let mut cgroup =
        spare.as_mut().and_then(|it| it.cgroup.take()).filter(|cgroup| cgroup.fits(run));
    if let Some(outdated) = kept.take_if(|_| cgroup.is_none() || !records.has_just_written()) {
        records.remove_record(outdated.lease);
    }
    let record = kept.unwrap_or(run_id);
    let failed = |what: &str, error: io::Error| {
        records.end(record.lease);
        NotStarted::NotReady(format!("{what}: {error}"))
    };
    failpoint!("worker::run::note")
        .map_err(io::Error::from)
        .and_then(|()| match &cgroup {
            Some(_) if kept.is_some() => Ok(()),
            Some(cgroup) => records.begin_in(run_id, cgroup.guardian, cgroup.name),
            None => records.begin(run_id),
        })
        .and_then(|()| {
            launch
                .container
                .iter()
                .try_for_each(|container_ref| records.record_container(run_id, container_ref))
        })
        .map_err(|error| failed("the worker cannot record the run", error))?;
    let process = failpoint!("worker::run::guardian")
        .map_err(io::Error::from)
        .and_then(|()| {
            spare.map_or_else(|| Process::new(&run.context.program), |it| Ok(it.process))
        })
        .map_err(|error| failed("cannot start the guardian process", error))?;
    if let Some(cgroup) = &mut cgroup {
        cgroup.is_reused = true;
        launch.cgroup.set_name(&cgroup.name.to_string());
        launch.may_keep_cgroup = true;
    } else {
        // After a crash, this lets the worker find whatever the guardian has started.
        records
            .record_guardian(run_id, process.guardian())
            .map_err(|error| failed("cannot record the guardian's PID", error))?;
        cgroup = ReusableCgroup::new(run, &process);
    }
    let (guarded, until) =
        lease.guard(run_id, process.link(), disconnect_timeout).ok_or(NotStarted::LeaseExpired)?;
    launch.until = until;
    // A guardian starts nothing after an incomplete launch.
    failpoint!("worker::run::launch")
        .map_err(io::Error::from)
        .and_then(|()| process.launch(&launch, files))
        .map_err(|error| failed("the guardian is not responding", error))?;
    Ok(Guardian {
        process,
        run_id: record,
        has_pid_namespace: launch.has_pid_namespace,
        disconnect_timeout,
        subscription: guarded,
        preloaded: None,
        cgroup,
    })
}

/// Takes an idle guardian, if possible one whose cgroup the run can have.
fn take_spare(run: &RunInputs, launch: &Launch, timeout: Duration) -> Option<Guardian> {
    let fits = |spare: &Guardian| {
        launch.container.is_none()
            && spare.has_pid_namespace == launch.has_pid_namespace
            && spare.disconnect_timeout == timeout
            && spare.process.is_unchanged()
    };
    let has_cgroup = |spare: &Guardian| spare.cgroup.as_ref().is_some_and(|it| it.fits(run));
    let pool = &run.context.spare;
    pool.take(|spare| has_cgroup(spare) && fits(spare)).or_else(|| pool.take(fits))
}
