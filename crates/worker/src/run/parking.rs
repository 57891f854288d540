//! Parking: before an in-place upgrade, the agent asks each run to save its state and pause.
//!
//! A parked run reads nothing from its guardian and its pipes, so its saved state stays exact. It keeps everything
//! that it owns, and its guardian still receives renewals. If the handover is abandoned, the run just continues.

use std::io;
use std::sync::Arc;

use stint_core::LeaseId;
use tokio::sync::{Semaphore, mpsc, oneshot, watch};

use crate::handover::{Files, format};
use crate::host::proc::RunId;
use crate::run::stop::Stop;

/// The agent's request to park, shared by all runs of a worker.
#[derive(Debug, Clone, Default)]
pub(crate) struct Parking {
    requests: watch::Sender<Option<mpsc::UnboundedSender<Parked>>>,
    /// Keeps one run from parking while its permit is taken.
    pub(crate) gate: Option<Arc<Semaphore>>,
}

/// A run's permission to park once.
pub(crate) struct ParkPermit(mpsc::UnboundedSender<Parked>);

/// A run that waits for the agent's decision. Dropping this lets it continue.
#[derive(Debug)]
pub(crate) struct Parked {
    pub(crate) lease: LeaseId,
    pub(crate) saved: io::Result<format::ParkedRun>,
    pub(crate) files: Files,
    /// Tells the run that the upgraded executable owns it now.
    pub(crate) release: oneshot::Sender<()>,
}

impl Parking {
    /// Asks all current and future runs to park, until the receiver is dropped. The channel holds at most one
    /// item per run.
    pub(crate) fn request(&self) -> mpsc::UnboundedReceiver<Parked> {
        let (sender, parked) = mpsc::unbounded_channel();
        self.requests.send_replace(Some(sender));
        parked
    }

    /// Waits until runs are asked to park. Cancel safe.
    pub(crate) async fn requested(&self) -> ParkPermit {
        let mut requests = self.requests.subscribe();
        loop {
            let sender = requests.borrow_and_update().clone();
            if let Some(sender) = sender.filter(|sender| !sender.is_closed()) {
                if let Some(gate) = &self.gate {
                    drop(gate.acquire().await);
                }
                return ParkPermit(sender);
            }
            requests.changed().await.expect("`self` holds the sender");
        }
    }
}

impl ParkPermit {
    /// Waits until the agent has abandoned its request. Waits forever without a permit. Cancel safe.
    pub(crate) async fn withdrawn(permit: Option<&Self>) {
        match permit {
            Some(permit) => permit.0.closed().await,
            None => std::future::pending().await,
        }
    }

    /// Saves a run and waits. Returns true if the run was handed over: the caller must then end without killing or
    /// removing anything.
    pub(crate) async fn park(
        self,
        run_id: RunId,
        stop: &Stop,
        save: impl FnOnce(&mut Files) -> io::Result<format::Work>,
    ) -> bool {
        let mut files = Files::default();
        let saved = save(&mut files).map(|work| format::ParkedRun {
            id: run_id.into(),
            file_count: files.count(),
            stop: stop.save(),
            work,
        });
        let (release, released) = oneshot::channel();
        // If the agent has given up already, this drops `release`.
        self.0.send(Parked { lease: run_id.lease, saved, files, release }).ok();
        released.await.is_ok()
    }
}
