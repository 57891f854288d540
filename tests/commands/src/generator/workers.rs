//! Generates the life of workers: registrations, offers, losses, drains and remote identities.

use std::collections::BTreeMap;
use std::sync::Arc;

use stint_core::{
    Command, DeclaredOffer, Disconnect, DisconnectedRun, Epoch, Fencing, Incarnation, Level, Offer,
    Previous, Profile, Registration, RemoteWorkersChange, ReserveUse, Signature, Span, Timestamp,
    Worker, WorkerId, WorkerStatus, limits,
};
use stint_test_rng::Rng;

use super::Generator;
use super::runs::Held;
use super::values::{hash, worker_id};
use crate::plan::{Feature, Scale};

/// The most replicas of a new cluster. Their workers have the ids from 1, and remote workers higher ones.
const REPLICAS_MAX: u64 = 9;

impl Generator<'_> {
    /// Picks a worker, usually a live one, and the epoch that it presents.
    pub(super) fn caller(&self) -> (WorkerId, Epoch) {
        let ready = self.state().workers().filter(|worker| worker.is_ready());
        let worker = self.pick(ready).filter(|_| !self.one_in(6));
        let worker = worker.or_else(|| self.pick(self.state().workers()));
        let Some(worker) = worker.filter(|_| !self.is_faulty(40)) else {
            return (worker_id(REPLICAS_MAX), Epoch(1));
        };
        let epoch = worker.epoch.0;
        let wrong = || self.one_of(&[epoch.saturating_sub(1), epoch + 1]);
        (worker.id, Epoch(if self.is_faulty(10) { wrong() } else { epoch }))
    }

    pub(super) fn replica(&self) -> WorkerId {
        worker_id(1 + self.below(if self.plan.scale == Scale::Large { REPLICAS_MAX } else { 4 }))
    }

    pub(super) fn start_some_worker(&mut self) {
        let gone = self.state().workers().filter(|worker| !worker.is_ready());
        self.start_worker(self.pick(gone).map_or_else(|| self.replica(), |worker| worker.id));
    }

    /// Registers and confirms a worker, and lets it accept the declared actions.
    pub(super) fn start_worker(&mut self, id: WorkerId) {
        self.register(id);
        self.confirm(id);
        self.accept_declarations(id);
    }

    fn register(&mut self, id: WorkerId) {
        self.propose(Command::Register(self.registration(id)));
    }

    fn registration(&self, id: WorkerId) -> Registration {
        let known = self.state().worker(id);
        let repeated = known.filter(|_| self.is_faulty(8)).map(|worker| worker.incarnation);
        let epoch = known.map_or_default(|worker| worker.epoch);
        let previous = self.uses(Feature::Disconnects, 2).then(|| {
            let recorded = Previous { epoch: Epoch(0), recorded_epoch: epoch, recorded_claims: 3 };
            self.one_of(&[Previous { epoch, ..Previous::default() }, recorded])
        });
        let ttl_ms = if self.is_faulty(12) { [499, 600_001] } else { [500, 30_000] };
        Registration {
            worker: id,
            incarnation: repeated.unwrap_or_else(|| Incarnation(self.below(u64::MAX))),
            capacity: self.capacity(self.one_of(&[3, 8, 100_000])),
            actions: self.offered_actions(),
            ttl: Span::from_ms(self.one_of(&ttl_ms)),
            previous: previous.unwrap_or_default(),
            profile: Some(self.profile(id)),
        }
    }

    pub(super) fn confirm(&mut self, worker: WorkerId) {
        let epoch = self.state().worker(worker).map_or_default(|worker| worker.epoch);
        self.propose(Command::Confirm { worker, epoch });
    }

    fn profile(&self, id: WorkerId) -> Arc<Profile> {
        let keeps_runs = !self.one_in(8);
        let warnings = self.count(0..=1, limits::WARNINGS_MAX);
        let reserves = (keeps_runs && self.has(Feature::Repairs)).then(|| ReserveUse {
            team: "a".into(),
            reserve: "result_bytes".to_owned(),
            used: id.get(),
            limit: u64::MAX,
        });
        let may_be_current = self.has(Feature::Deployments) || self.has(Feature::Failures);
        let profile = Profile {
            reserves: reserves.into_iter().collect(),
            labels: self.labels(),
            runs_max: if self.uses(Feature::Placement, 3) { 2 } else { u32::MAX },
            version: self.text(limits::NAME_BYTES_MAX),
            warnings: (0..warnings).map(|_| self.text(limits::WARNING_BYTES_MAX)).collect(),
            place: if id.get() > REPLICAS_MAX { 1 + u64::from(self.is_faulty(10)) } else { 0 },
            keeps_runs,
            fencing: match warnings {
                0 => Fencing::Namespace,
                _ => Fencing::Failed,
            },
            level: if keeps_runs && may_be_current && !id.get().is_multiple_of(3) {
                self.plan.last_level
            } else if keeps_runs && self.has(Feature::Repairs) || self.has(Feature::Prefetch) {
                Level::new(7)
            } else {
                Level::FIRST
            },
            unable: if keeps_runs { self.refused_actions() } else { BTreeMap::new() },
        };
        Arc::new(profile)
    }

    fn refused_actions(&self) -> BTreeMap<String, String> {
        if self.is_stretched() {
            let names = self.words(limits::ACTIONS_PER_WORKER_MAX, 32, 1 << 20);
            let reason = self.filler(limits::REFUSED_ACTIONS_BYTES_MAX / names.len() - 32);
            return names.into_iter().map(|name| (name, reason.clone())).collect();
        }
        self.maybe(8, || (self.process_action().into(), "no secret".to_owned()))
            .into_iter()
            .collect()
    }

    /// Returns the offer that repeats a worker's actions and accepts the current declarations.
    fn next_offer(&self, worker: &Worker) -> Offer {
        let number = self.state().declared_number().saturating_sub(u64::from(self.one_in(12)));
        let refused = Arc::new(self.refused_actions());
        let mut declared = DeclaredOffer { number, refused, ..DeclaredOffer::default() };
        if self.one_in(2) {
            let secret = |action: &String| (action.clone(), self.named("key"));
            declared.missing_secrets =
                declared.refused.keys().map(secret).collect::<BTreeMap<_, _>>().into();
        }
        if !declared.refused.is_empty() && self.one_in(3) {
            let names = std::mem::take(&mut declared.refused);
            declared.also_refused =
                Arc::new(names.keys().map(|name| DeclaredOffer::digest(name)).collect());
        }
        if self.has(Feature::Deployments) {
            declared.signatures = Arc::new(self.signatures());
        }
        Offer {
            worker: worker.id,
            epoch: worker.epoch,
            number: worker.offer_number + u64::from(!self.is_faulty(10)),
            capacity: worker.capacity_declared.clone(),
            actions: BTreeMap::clone(&worker.actions),
            declared: (!self.one_in(16)).then_some(declared),
            profile: worker.profile.clone(),
        }
    }

    /// Returns the signatures of a new release of a worker's code. They have their own random numbers.
    fn signatures(&self) -> BTreeMap<String, Signature> {
        let mut rng = Rng::for_case(self.plan.seed, self.state().now().as_ms());
        let mut all = BTreeMap::new();
        for action in self.state().declared_actions().take(8) {
            let [required, optional] = [6, 2].map(|odds| {
                ["a", "c"].into_iter().filter(|_| rng.one_in(odds)).map(str::to_owned).collect()
            });
            let signature = Signature { required, optional, deployed: "shop".to_owned() };
            all.extend(rng.one_in(3).then(|| (action.name.to_string(), signature)));
        }
        all
    }

    pub(super) fn accept_declarations(&mut self, id: WorkerId) {
        let Some(worker) = self.state().worker(id) else { return };
        self.propose(Command::Offer(Box::new(self.next_offer(worker))));
    }

    pub(super) fn update_worker(&mut self) {
        let (worker, epoch) = self.caller();
        self.propose(match (self.below(6), self.state().worker(worker)) {
            (0, _) => Command::SetCapacity { worker, capacity: self.capacity(8) },
            (1, _) => Command::Confirm { worker, epoch },
            (2 | 3, Some(record)) => Command::Offer(Box::new(Offer {
                epoch,
                capacity: self.capacity(8),
                actions: self.offered_actions(),
                profile: Some(self.profile(worker)),
                ..self.next_offer(record)
            })),
            _ => Command::Heartbeat { worker, epoch },
        });
    }

    pub(super) fn lose_worker(&mut self) {
        let (worker, epoch) = self.caller();
        match self.below(32) {
            0 => self.lose_repeatedly(worker),
            1..10 => self.register(worker),
            10..20 => self.start_worker(worker),
            _ => self.end_epoch(worker, epoch),
        }
    }

    fn end_epoch(&mut self, worker: WorkerId, epoch: Epoch) {
        let renewal = self.state().worker(worker).map_or(1, |worker| worker.renewal);
        let renewal = renewal.saturating_sub(u64::from(self.is_faulty(5)));
        let expire = Command::Expire { worker, epoch, renewal };
        self.propose(if self.one_in(3) { Command::Leave { worker, epoch } } else { expire });
    }

    /// A worker restarts with running jobs. Anything may happen before it confirms.
    pub(super) fn return_worker(&mut self) {
        let (worker, epoch) = self.caller();
        self.propose(Command::claim(worker, epoch, 3));
        if self.one_in(2) {
            self.end_epoch(worker, epoch);
        }
        self.register(worker);
        if self.uses(Feature::Cancels, 2) {
            self.cancel();
        } else {
            self.some_move()(self);
        }
        self.confirm(worker);
        self.accept_declarations(worker);
    }

    /// A worker loses its runs until a job has had dozens of attempts, or too many deaths.
    fn lose_repeatedly(&mut self, worker: WorkerId) {
        let is_graceful = self.one_in(2);
        let stretch = std::mem::take(&mut self.stretch);
        // With the same actions each time, because a job does not survive an attempt that abandons it.
        let same = is_graceful.then(|| self.registration(worker));
        for _ in 0..if is_graceful { 70 } else { 24 } {
            self.propose(Command::Register(
                same.clone().unwrap_or_else(|| self.registration(worker)),
            ));
            self.confirm(worker);
            let Some(epoch) = self.state().worker(worker).map(|worker| worker.epoch) else { break };
            self.propose(Command::claim(worker, epoch, 10));
            if is_graceful {
                self.propose(Command::Leave { worker, epoch });
            }
        }
        self.stretch = stretch;
    }

    /// All workers stop. Much later they return, and claim before the leader has caught up.
    pub(super) fn outage(&mut self) {
        let live = self.state().workers().filter(|worker| worker.status == WorkerStatus::Running);
        let live: Vec<_> = live.map(|worker| (worker.id, worker.epoch)).take(16).collect();
        for (worker, epoch) in &live {
            self.end_epoch(*worker, *epoch);
        }
        self.wait(self.long_time());
        for (worker, epoch) in live {
            self.register(worker);
            self.confirm(worker);
            self.propose(Command::claim(worker, Epoch(epoch.0 + 1), u32::MAX));
            self.accept_declarations(worker);
        }
    }

    /// An outage begins while there is work that will expire during it.
    pub(super) fn busy_outage(&mut self) {
        self.common_expiry = Some(Timestamp::from_ms(self.now() + 55_000));
        if self.has(Feature::Families) {
            self.grow_family();
        }
        (0..self.index(6)).for_each(|_| self.submit());
        let (worker, epoch) = self.caller();
        self.propose(Command::claim(worker, epoch, u32::MAX));
        if self.has(Feature::Families) {
            (0..4).for_each(|_| self.submit_child());
        }
        // The backlog expires before, with or after the running jobs.
        let delay_ms = self.one_of(&[54_000, 54_000, 55_000, 56_000]);
        self.common_expiry = Some(Timestamp::from_ms(self.now() + delay_ms));
        (0..self.index(24)).for_each(|_| self.submit());
        if self.uses(Feature::Crowds, 2) {
            self.submit_crowd();
        }
        self.common_expiry = None;
        self.outage();
    }

    pub(super) fn disconnect(&mut self) {
        let Held { worker, epoch, job, lease } = self.some_run();
        if self.one_in(2) {
            self.end_epoch(worker, epoch);
        }
        let record = self.state().worker(worker);
        let seen = record.and_then(|worker| self.pick(self.state().disconnected_runs(worker)));
        let seen = seen.map(|(run, _)| run).filter(|_| !self.is_faulty(4));
        self.propose(Command::Disconnect(match self.below(7) {
            0..3 => Disconnect::Reconnect { worker, epoch },
            3..6 => Disconnect::Expire(seen.unwrap_or(DisconnectedRun { job, lease, renewal: 1 })),
            _ => Disconnect::ConfirmOff { worker },
        }));
    }

    pub(super) fn pause(&mut self) {
        let (worker, _) = self.caller();
        let draining = self.state().workers().find(|worker| worker.draining.is_some());
        let paused = self.state().paused().next().map(|(action, _)| action.into());
        let limit = || if self.is_faulty(6) { Span::from_ms(u64::MAX) } else { self.span() };
        self.propose(match self.below(8) {
            0 => Command::Drain { worker, limit: self.maybe(2, limit) },
            1 | 2 => Command::PauseQueue {
                action: self.action(),
                by: self.user(),
                reason: self.text(limits::PAUSE_REASON_BYTES_MAX),
            },
            3 | 4 => Command::Resume { worker: draining.map_or(worker, |worker| worker.id) },
            _ => Command::ResumeQueue { action: paused.unwrap_or_else(|| self.action()) },
        });
    }

    pub(super) fn change_remote_workers(&mut self) {
        let count = if self.has_fresh_names { 1 << 40 } else { 4 };
        let worker = worker_id(REPLICAS_MAX + 1 + self.below(count));
        match self.below(8) {
            0 | 1 => self.change_remote(RemoteWorkersChange::Revoke { worker }),
            2 => self.change_remote(RemoteWorkersChange::Readmit { cluster: self.id_bytes() }),
            _ => self.join_remote_worker(worker),
        }
    }

    pub(super) fn join_remote_worker(&mut self, worker: WorkerId) {
        let (invitation, labels) = (self.secret(20), self.labels());
        let (uses, expires_at) = (self.one_of(&[1, 2, u32::MAX]), self.now() + self.below(5_000));
        let expires_at = Timestamp::from_ms(expires_at);
        self.change_remote(RemoteWorkersChange::Invite {
            hash: invitation,
            labels,
            uses,
            expires_at,
        });
        let token = hash(worker.get());
        // The id selects the kind, so that a worker joins in the same way each time.
        let kind = worker.get() % 4;
        self.change_remote(if kind == 0 {
            RemoteWorkersChange::Admit { invitation, worker, token }
        } else {
            let invitation = (kind == 1).then_some(invitation);
            RemoteWorkersChange::Enroll { invitation, worker, token, is_ephemeral: kind < 3 }
        });
        if !self.one_in(8) {
            self.start_worker(worker);
        }
    }

    fn change_remote(&mut self, change: RemoteWorkersChange) {
        self.propose(Command::RemoteWorkers(Box::new(change)));
    }
}
