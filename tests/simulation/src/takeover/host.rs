//! A host that runs `stint serve`, and `stint repair` when the operator asks for it.

use std::cell::RefCell;
use std::path::PathBuf;
use std::rc::Rc;
use std::time::Duration;

use stint_consensus::{
    Config, FormationConfig, LogRetention, Memory, PeerList, RepairContacts, Replica, Timing,
    WallClock,
};
use stint_core::{Command, CronId, CronPolicy, NewCron, Overlap, Span, Timestamp, WorkerId};
use stint_storage::Store;
use tokio::time::sleep;

use super::ledger::{Cluster, Ledger, Name};
use crate::disk::SimDisk;
use crate::formation::{job_id, noop};
use crate::replica::{HostResult, PEER_PORT, member};
use crate::scenario::EPOCH_MS;
use crate::trace::{self, Trace};
use crate::{net, print_line};

/// The interval of the schedule that all clusters inherit.
const TICK_INTERVAL: Span = Span::from_ms(1_000);

#[derive(Clone)]
pub(super) struct Host {
    pub(super) name: Name,
    pub(super) disk: SimDisk,
    pub(super) list: PeerList,
    /// The directory of backups, which all hosts share.
    pub(super) backups: PathBuf,
    pub(super) trace: Trace,
    pub(super) ledger: Rc<RefCell<Ledger>>,
}

impl Host {
    pub(super) async fn run(self) -> HostResult {
        if self.ledger.borrow().to_repair == Some(self.name) {
            match self.repair().await {
                Ok(()) => self.ledger.borrow_mut().repaired(self.name, &self.trace),
                Err(error) => print_line(&format!("  {} is not repaired: {error}", self.name)),
            }
            self.ledger.borrow_mut().to_repair = None;
        }
        if let Err(error) = Box::pin(self.serve()).await {
            print_line(&format!("  {} exits: {error}", self.name));
            self.ledger.borrow_mut().exit(self.name, &error.to_string());
        }
        std::future::pending().await
    }

    async fn repair(&self) -> HostResult {
        let dir = self.disk.dir();
        let survivor = stint_consensus::examine(&dir)?;
        let listener = net::peer_listener(PEER_PORT, self.name, &self.trace).await?;
        let (list, network) = (Some(self.list.clone()), listener.network());
        stint_consensus::check_needs_repair(
            &survivor,
            RepairContacts { peer_tls: None, list, network },
        )
        .await?;
        let id = WorkerId::new(survivor.identity.replica).ok_or("the ID is invalid")?;
        let now = Timestamp::from_ms(EPOCH_MS).plus(trace::now().into());
        stint_consensus::repair(&dir, id, &member(self.name), now)?;
        Ok(())
    }

    async fn serve(&self) -> HostResult {
        let listen = || net::peer_listener(PEER_PORT, self.name, &self.trace);
        let formation = FormationConfig {
            dir: self.disk.dir(),
            list: self.list.clone(),
            advertised: Some(member(self.name).peer_address),
            recorded: None,
            client_address: &|_| member(self.name).client_address,
            grants_access: true,
            restore_from: Some(self.backups.clone()),
            recovery_key: &|| Ok(None),
            on_wait: &|reason| {
                print_line(&format!("  {} waits: {reason}", self.name));
                self.ledger.borrow_mut().host(self.name).printed = vec![reason.to_owned()];
            },
        };
        let record = stint_consensus::form(formation, listen().await?).await?;
        let identity = Store::identity_of(&self.disk.dir())?.ok_or("there is no data")?;
        let store = Store::open_on(&self.disk.dir(), identity, &self.disk.disk())?;
        let cluster = Cluster { id: identity.cluster, lineage: store.lineage()? };
        self.ledger.borrow_mut().started(self.name, cluster);
        let config = Config {
            id: WorkerId::new(identity.replica).ok_or("the ID is invalid")?,
            cluster: identity.cluster,
            initial_members: record.initial_members(),
            holds_level: false,
            peer_listener: listen().await?,
            wall_clock: WallClock::default(),
            memory: Memory::default(),
            peer_tls: None,
            timing: Timing::default(),
            retention: LogRetention::default(),
        };
        let replica = Replica::start(config, store).await?;
        tokio::select! {
            never = replica.follow_peers(self.list.clone(), record.initial_members()) => match never {},
            outcome = self.submit(&replica) => outcome,
            never = self.observe(&replica) => never,
            error = replica.failed() => Err(error.into()),
        }
    }

    /// Submits jobs that no worker runs. They show which clusters work, and which disks have the newest data.
    async fn submit(&self, replica: &Replica) -> HostResult {
        loop {
            sleep(Duration::from_millis(500)).await;
            let number = self.ledger.borrow_mut().next_job();
            if let Ok(Ok(_)) = replica.propose(Command::Submit(noop(number, replica))).await {
                self.ledger.borrow_mut().accept(self.name, number);
            }
            if replica.is_leader() && self.ledger.borrow().wants_backup {
                Self::schedule(replica).await?;
                self.back_up(replica).await?;
            }
        }
    }

    async fn observe(&self, replica: &Replica) -> ! {
        loop {
            self.record(replica);
            sleep(Duration::from_millis(200)).await;
        }
    }

    fn record(&self, replica: &Replica) {
        let (status, mut ledger) = (replica.status(), self.ledger.borrow_mut());
        let jobs = replica.with_state(|state| {
            ledger.accepted.iter().copied().filter(|it| state.job(job_id(*it)).is_some()).collect()
        });
        let now = replica.now();
        let ticks = replica.with_state(|state| {
            let runnable = state.jobs().filter(|job| !state.is_held(job));
            let ticks = runnable.filter_map(|job| job.extra().cron?.tick);
            ticks.filter(|at| at.plus(TICK_INTERVAL).plus(TICK_INTERVAL) >= now).collect()
        });
        let host = ledger.host(self.name);
        (host.jobs, host.ticks) = (jobs, ticks);
        host.printed = status.warnings.into_iter().map(|it| it.text).collect();
        host.members = status.members.len();
    }

    async fn schedule(replica: &Replica) -> HostResult {
        let anchor = replica.now();
        let cron = NewCron {
            id: CronId::from_bytes([9; 16]),
            name: None,
            set: None,
            paused: None,
            spec: noop(0, replica).spec,
            retries: None,
            schedule: "@every 1s".to_owned(),
            time_zone: None,
            policy: CronPolicy { overlap: Overlap::Allow, ..CronPolicy::default() },
            anchor,
            next_run: anchor.plus(TICK_INTERVAL),
            undecided: None,
        };
        replica.propose(Command::PutCron(Box::new(cron))).await??;
        Ok(())
    }

    async fn back_up(&self, replica: &Replica) -> HostResult {
        let (mut backup, mut bytes) = (replica.backup().await?, Vec::new());
        while let Some(piece) = backup.next().await {
            bytes.extend(piece?);
        }
        std::fs::write(self.backups.join("nightly.backup"), bytes)?;
        self.ledger.borrow_mut().wants_backup = false;
        Ok(())
    }
}
