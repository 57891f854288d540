//! The agent's part of an in-place upgrade: it hands its runs to the upgraded executable, or
//! adopts the runs of the previous one.
//!
//! A handover requires that all runs are parked, all results are reported, and the lease is then renewed, so
//! that the upgraded executable has almost a full lease TTL to start up. The agent claims no jobs in the meantime,
//! so it times out quickly and lets the caller retry.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;
use std::time::Duration;

use stint_core::{Epoch, LeaseId};
use stint_guardian::Boottime;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::Instant;

use super::Agent;
use super::phase::Phase;
use crate::error::Error;
use crate::executors::{self, SavedRun};
use crate::handover::{Adoption, Files, Handover, HandoverQueue, format};
use crate::host::wait::sleep_until;
use crate::limits::{HANDOVER_EXIT_TIMEOUT, HANDOVER_JOBS_LISTED_MAX, HANDOVER_TIMEOUT};
use crate::run::handle;
use crate::run::orders::Orders;
use crate::run::parking::Parked;
use crate::run::preload::Preloaded;
use crate::run::start::Guardian;

/// A request to add the worker's state to a queue and stop.
#[derive(Debug)]
pub(crate) struct Request {
    pub(crate) queue: HandoverQueue,
    pub(crate) reply: oneshot::Sender<Result<HandoverQueue, Error>>,
}

/// The agent's state for upgrades.
pub(super) struct Upgrade {
    requester: mpsc::Sender<Request>,
    requests: mpsc::Receiver<Request>,
    outgoing: Option<Outgoing>,
    incoming: Option<Incoming>,
    /// When this executable sent its last confirmed renewal.
    renewed_at: Option<Boottime>,
}

/// A handover in progress. Dropping it lets the runs continue.
pub(super) struct Outgoing {
    request: Request,
    deadline: Instant,
    /// The end of the wait for retired warm processes, until it has passed.
    exits_due: Option<Instant>,
    parked_runs: mpsc::UnboundedReceiver<Parked>,
    parked: BTreeMap<LeaseId, Parked>,
    /// The leases of the jobs in `parked`.
    leases: BTreeSet<LeaseId>,
    /// When the handover became ready, apart from the final lease renewal.
    ready_at: Option<Boottime>,
}

/// An adoption that is not confirmed yet.
struct Incoming {
    epoch: Epoch,
    runs: usize,
    /// Whether the worker has read the declared actions and inspected its machine.
    can_offer: bool,
    confirm: oneshot::Sender<usize>,
}

/// An event that concerns a handover.
pub(super) enum Event {
    Requested(Request),
    Parked(Box<Parked>),
    ExitsDue,
    TimedOut,
}

impl Upgrade {
    pub(super) fn new() -> Self {
        let (requester, requests) = mpsc::channel(1);
        Self { requester, requests, outgoing: None, incoming: None, renewed_at: None }
    }

    /// Waits for the next event. Cancel safe.
    pub(super) async fn next(&mut self) -> Event {
        let Some(outgoing) = &mut self.outgoing else {
            return Event::Requested(self.requests.recv().await.expect("`self` holds a sender"));
        };
        tokio::select! {
            Some(parked) = outgoing.parked_runs.recv() => Event::Parked(Box::new(parked)),
            () = sleep_until(outgoing.exits_due) => Event::ExitsDue,
            () = tokio::time::sleep_until(outgoing.deadline) => Event::TimedOut,
        }
    }

    pub(super) fn renewed(&mut self, sent: Boottime) {
        self.renewed_at = self.renewed_at.max(Some(sent));
    }

    pub(super) fn may_claim(&self) -> bool {
        self.outgoing.is_none() && self.incoming.is_none()
    }

    /// Returns false until the upgraded worker has loaded its actions. An offer made earlier would withdraw actions and
    /// labels, and a job started earlier might not find its action.
    pub(super) fn has_loaded_actions(&self) -> bool {
        self.incoming.as_ref().is_none_or(|incoming| incoming.can_offer)
    }
}

impl Agent {
    /// Returns the channel for requesting a handover.
    pub(crate) fn handover_requests(&self) -> mpsc::Sender<Request> {
        self.upgrade.requester.clone()
    }

    pub(super) fn on_handover_event(&mut self, event: Event) {
        match event {
            Event::Requested(request) => {
                self.retire_processes(|_| true);
                self.upgrade.outgoing = Some(Outgoing {
                    request,
                    deadline: Instant::now() + HANDOVER_TIMEOUT,
                    exits_due: Some(Instant::now() + HANDOVER_EXIT_TIMEOUT),
                    parked_runs: self.context.parking.request(),
                    parked: BTreeMap::new(),
                    leases: BTreeSet::new(),
                    ready_at: None,
                });
            }
            Event::Parked(parked) => {
                if let Some(outgoing) = &mut self.upgrade.outgoing {
                    outgoing.leases.insert(parked.lease);
                    outgoing.leases.extend(parked.saved.iter().flat_map(format::ParkedRun::leases));
                    outgoing.parked.insert(parked.lease, *parked);
                }
            }
            Event::ExitsDue => {
                if let Some(outgoing) = &mut self.upgrade.outgoing {
                    outgoing.exits_due = None;
                }
            }
            Event::TimedOut => {
                if let Some(outgoing) = self.upgrade.outgoing.take() {
                    let reason = self.blocking_reason(&outgoing);
                    outgoing.fail(Error::Busy(reason));
                }
            }
        }
    }

    fn blocking_reason(&self, outgoing: &Outgoing) -> String {
        let busy = self.inventory.running().filter(|lease| !outgoing.leases.contains(lease));
        let jobs = busy.filter_map(|lease| self.inventory.job(lease));
        let jobs: Vec<_> = jobs.take(HANDOVER_JOBS_LISTED_MAX).map(|job| job.to_string()).collect();
        if jobs.is_empty() {
            return "the cluster has not confirmed the worker's lease and results".to_owned();
        }
        format!(
            "jobs that are starting, ending, sending a request or compacting must finish first: {}",
            jobs.join(", ")
        )
    }

    /// Advances the handover in progress, and returns it once the worker's state has been added to the
    /// queue.
    pub(super) fn hand_over(&mut self, now: Instant) -> Option<Outgoing> {
        let mut outgoing = self.upgrade.outgoing.take()?;
        if self.is_leaving() || outgoing.request.reply.is_closed() {
            return None;
        }
        let Phase::Active(epoch) = self.phase else {
            outgoing.fail(Error::Busy("the worker has no lease from the cluster".to_owned()));
            return None;
        };
        // A process that has started during the handover has got all its jobs.
        if !self.expects_jobs() {
            self.retire_processes(|_| true);
        }
        let is_ready = self.inventory.running().all(|lease| outgoing.leases.contains(&lease))
            && outgoing.parked.len() == self.runs.len()
            && self.inventory.is_reported()
            && self.disconnects.is_reported()
            && (outgoing.exits_due.is_none() || self.context.retiring.is_empty())
            && !self.in_flight.claim.is_sent();
        if is_ready && outgoing.ready_at.is_none() {
            outgoing.ready_at = Some(self.context.lease.now());
            self.renewal.at = now;
        }
        let is_fresh = |sent: &Boottime| is_ready && Some(*sent) >= outgoing.ready_at;
        let Some(renewed_at) = self.upgrade.renewed_at.filter(is_fresh) else {
            self.upgrade.outgoing = Some(outgoing);
            return None;
        };
        match self.write_state(&mut outgoing, epoch, renewed_at) {
            Ok(()) => Some(outgoing),
            Err(error) => {
                outgoing.fail(Error::Handover(error));
                None
            }
        }
    }

    fn write_state(
        &self,
        outgoing: &mut Outgoing,
        epoch: Epoch,
        renewed_at: Boottime,
    ) -> io::Result<()> {
        let take = |parked: &mut Parked| {
            std::mem::replace(&mut parked.saved, Err(io::ErrorKind::NotFound.into()))
        };
        let worker = format::Worker {
            epoch: epoch.0,
            ttl_ms: u64::try_from(self.config.ttl.as_millis()).unwrap_or(u64::MAX),
            renewed_at: renewed_at.into(),
            last_lease: self.last_lease.0,
            offer_number: self.pending_offer.number,
            disconnect_timeouts_ms: self.disconnects.timeouts_ms(),
            team_files: self.context.watched.all(),
            runs: outgoing.parked.values_mut().map(take).collect::<io::Result<_>>()?,
        };
        outgoing.request.queue.put(&worker, outgoing.parked.values().map(|parked| &parked.files))
    }

    /// Releases all runs, sends the queue to the requester, and waits for the worker's owner to stop the
    /// agent.
    pub(super) async fn release(&mut self, outgoing: Outgoing) {
        tracing::info!(runs = outgoing.parked.len(), "handing the runs over to the new program");
        for parked in outgoing.parked.into_values() {
            parked.release.send(()).ok();
        }
        while self.runs.join_next().await.is_some() {}
        // If the requester is gone, dropping the queue kills the runs.
        outgoing.request.reply.send(Ok(outgoing.request.queue)).ok();
        (&mut self.shutdown).await.ok();
    }

    /// Continues the epoch and the runs of the previous executable. Call it before any guardian is started.
    pub(crate) fn adopt(&mut self, handover: Handover) -> io::Result<Adoption> {
        let Handover { worker, mut files } = handover;
        let runs = worker.runs.iter().map(|run| run.leases().len()).sum();
        let epoch = Epoch(worker.epoch);
        self.phase = Phase::Active(epoch);
        self.last_lease = LeaseId(worker.last_lease);
        self.series.adopted_up_to = self.last_lease;
        self.pending_offer.number = worker.offer_number;
        self.renewed(worker.renewed_at.into());
        self.runs_to_sweep = self.context.records.adopt()?;
        let (mut guardians, mut all_preloaded) = (BTreeSet::new(), BTreeMap::new());
        for saved in worker.runs {
            let run_id = saved.id.parse()?;
            let guardian = saved.work.guardian();
            if let Some(guardian) = guardian {
                self.runs_to_sweep.remove(&guardian.run_id.parse()?);
                guardians.insert(guardian.pid);
                // The action is not handed over, so each run's size is estimated separately.
                self.load.admission.started(
                    run_id.lease,
                    &run_id.lease.to_string(),
                    Instant::now(),
                );
            }
            let has_process = guardian.is_some();
            let mut files = files.split_front(saved.file_count);
            if let format::Work::Shared(shared) = saved.work {
                self.adopt_shared((run_id, epoch), *shared, files)?;
                continue;
            }
            let (sender, orders) = watch::channel(Orders::default());
            let timeout = worker.disconnect_timeouts_ms.get(&run_id.lease.0).copied();
            let timeout = Duration::from_millis(timeout.unwrap_or(0));
            self.disconnects.add(run_id.lease, timeout, has_process);
            let preloaded =
                self.adopt_preloaded(&saved.work, timeout, &mut files, &mut all_preloaded);
            let run = executors::adopt(
                self.context.clone(),
                epoch,
                run_id,
                timeout,
                SavedRun {
                    saved,
                    files,
                    preloaded,
                    team_files: worker.team_files.get(&run_id.lease.0).cloned(),
                },
                orders,
            );
            let task = self.runs.spawn(run).id();
            self.inventory.begin(run_id, sender, task, has_process, Instant::now());
        }
        guardians.extend(all_preloaded.into_keys());
        handle::reap_children_except(&guardians)?;
        Ok(self.await_confirmation(epoch, runs))
    }

    fn await_confirmation(&mut self, epoch: Epoch, runs: usize) -> Adoption {
        let (confirm, confirmed) = oneshot::channel();
        if self.context.lease.is_valid() {
            tracing::info!(%epoch, runs, "adopted the runs of the previous program");
            self.upgrade.incoming = Some(Incoming { epoch, runs, can_offer: false, confirm });
        } else {
            self.end_epoch("the lease expired during the upgrade");
        }
        Adoption(confirmed)
    }

    /// Returns the process that has forked a run, and adds it to `adopted` by its guardian's PID. If the lease has
    /// expired, returns `None` and kills all its forks.
    fn adopt_preloaded(
        &mut self,
        work: &format::Work,
        timeout: Duration,
        files: &mut Files,
        adopted: &mut BTreeMap<i32, Arc<Preloaded>>,
    ) -> Option<Arc<Preloaded>> {
        let format::Work::Process { guarded, .. } = work else { return None };
        let saved = guarded.preloaded.as_ref()?;
        if let Some(preloaded) = adopted.get(&saved.pid) {
            // Each run has a copy of the same socket.
            drop(files.take(saved.socket));
            return Some(Arc::clone(preloaded));
        }
        let guardian = Guardian::adopt(&self.context, saved, timeout, files).ok()?;
        self.runs_to_sweep.remove(&guardian.run_id);
        let preloaded = Preloaded::new(&self.context, guardian, None);
        adopted.insert(saved.pid, Arc::clone(&preloaded));
        Some(preloaded)
    }

    /// Advances an adoption. The worker sends its new offer, and resumes claiming once the cluster has
    /// accepted it.
    pub(super) fn confirm_adoption(&mut self) {
        let Some(mut incoming) = self.upgrade.incoming.take() else { return };
        if self.phase.epoch() != Some(incoming.epoch) {
            return;
        }
        if !incoming.can_offer && self.declared.is_known() && self.host_facts.inspections.is_empty()
        {
            incoming.can_offer = true;
            self.pending_offer.add();
        }
        if incoming.can_offer && self.pending_offer.is_empty() && self.upgrade.renewed_at.is_some()
        {
            incoming.confirm.send(incoming.runs).ok();
        } else {
            self.upgrade.incoming = Some(incoming);
        }
    }
}

impl Outgoing {
    fn fail(self, error: Error) {
        self.request.reply.send(Err(error)).ok();
    }
}
