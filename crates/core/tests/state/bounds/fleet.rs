//! A test cluster of labeled remote workers that run one declared action.

use std::sync::Arc;

use stint_core::{
    ActionOffer, CapacityMap, Command, DeclaredChange, DeclaredOffer, Epoch, Event, Finished,
    Incarnation, Job, JobId, Labels, Level, NewJob, Offer, Placement, Prefer, Profile,
    Registration, RemoteWorkersChange, Timestamp, TokenHash,
};

use super::cluster::{ACTION, Cluster, exit, new_job, registration, worker};

/// An invitation with unlimited uses.
pub(super) const OPEN: TokenHash = TokenHash([1; 32]);

/// Parses labels such as `zone=eu gpu`.
pub(super) fn labels(text: &str) -> Labels {
    let pairs = text.split_whitespace().map(|one| one.split_once('=').unwrap_or((one, "")));
    pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
}

fn placement(selector: &str, prefer: Option<Prefer>) -> Option<Arc<Placement>> {
    Placement::of((!selector.is_empty()).then(|| selector.parse().expect("a selector")), prefer)
}

pub(super) fn placed(number: u64, selector: &str, prefer: Option<Prefer>) -> NewJob {
    let mut new = new_job(number);
    new.policy.placement = placement(selector, prefer);
    new
}

pub(super) fn invite(hash: TokenHash, with: &str, uses: u32, until_ms: u64) -> Command {
    let (labels, expires_at) = (labels(with), Timestamp::from_ms(until_ms));
    Command::RemoteWorkers(Box::new(RemoteWorkersChange::Invite { hash, labels, uses, expires_at }))
}

pub(super) fn admit(invitation: TokenHash, number: u64, token: u8) -> Command {
    let (worker, token) = (worker(number), TokenHash([token; 32]));
    Command::RemoteWorkers(Box::new(RemoteWorkersChange::Admit { invitation, worker, token }))
}

pub(super) fn revoke(number: u64) -> Command {
    Command::RemoteWorkers(Box::new(RemoteWorkersChange::Revoke { worker: worker(number) }))
}

impl Cluster {
    /// Creates remote workers with these labels, numbered from 1. Each can run three jobs at once.
    pub(super) fn fleet(remote_workers: &[&str]) -> Self {
        Self::fleet_at(Level::NEWEST, remote_workers)
    }

    pub(super) fn fleet_at(level: Level, remote_workers: &[&str]) -> Self {
        let mut cluster = Self { now_ms: 1_000, ..Self::empty(level) };
        cluster.ok(invite(OPEN, "", u32::MAX, 10_000_000_000));
        cluster.place_action("", None);
        for (number, labels) in (1..).zip(remote_workers) {
            cluster.ok(admit(OPEN, number, 0));
            cluster.boot(number, labels);
        }
        cluster
    }

    pub(super) fn place_action(&mut self, selector: &str, prefer: Option<Prefer>) {
        let offer = ActionOffer { placement: placement(selector, prefer), ..Default::default() };
        let (name, definition) = (ACTION.into(), format!("{selector} {prefer:?}"));
        self.rule([DeclaredChange::PutAction { name, definition, offer: Box::new(offer) }]);
    }

    pub(super) fn registration_of(&self, number: u64, with: &str, place: u64) -> Registration {
        let profile = Profile { labels: labels(with), runs_max: 3, place, ..Profile::default() };
        let (incarnation, profile) = (Incarnation(self.state.sequence()), Some(Arc::new(profile)));
        Registration { incarnation, profile, actions: [].into(), ..registration(number) }
    }

    /// Starts a remote worker that accepts all current and future declared actions.
    pub(super) fn boot(&mut self, number: u64, labels: &str) {
        let mut new = self.registration_of(number, labels, 1);
        new.previous.epoch = self.epoch(number);
        self.ok(Command::Register(new.clone()));
        let (worker, epoch) = (worker(number), self.epoch(number));
        self.ok(Command::Confirm { worker, epoch });
        let declared = Some(DeclaredOffer { number: u64::MAX, ..DeclaredOffer::default() });
        let (actions, profile, capacity) = (new.actions, new.profile, CapacityMap::default());
        let offer = Offer { worker, epoch, number: 1, capacity, actions, declared, profile };
        self.ok(Command::Offer(Box::new(offer)));
    }

    pub(super) fn epoch(&self, number: u64) -> Epoch {
        self.state.worker(worker(number)).map_or(Epoch(0), |worker| worker.epoch)
    }

    pub(super) fn expiry(&self, number: u64) -> Command {
        let renewal = self.state.worker(worker(number)).map_or(0, |worker| worker.renewal);
        Command::Expire { worker: worker(number), epoch: self.epoch(number), renewal }
    }

    pub(super) fn claim_for(&mut self, number: u64, max: u32) -> Vec<JobId> {
        let (_, events) = self.ok(Command::claim(worker(number), self.epoch(number), max));
        self.check();
        let claimed = events.iter().filter(|event| matches!(event, Event::Claimed(_)));
        claimed.filter_map(|event| Some(event.job()?.id)).collect()
    }

    pub(super) fn live(&self, id: JobId) -> &Job {
        self.state.job(id).expect("the job is live")
    }

    pub(super) fn ending(&self, job: JobId, code: i32) -> Command {
        let run = self.live(job).running_attempt().expect("the job is running");
        let runs = vec![Finished {
            result_encoding: None,
            job,
            lease: run.lease,
            exit: exit(code),
            result: None,
            usage: None,
            output: None,
            error_line: None,
        }];
        Command::Finish { worker: run.worker, epoch: run.epoch, runs, claim: None }
    }

    pub(super) fn why(&self, id: JobId) -> String {
        self.state.why_waiting(self.live(id)).expect("the job is waiting").to_string()
    }

    /// Advances to the state's next deadline and applies a tick, as the leader would.
    pub(super) fn at_deadline(&mut self) -> Vec<Event> {
        self.now_ms = self.now_ms.max(self.state.next_deadline().expect("a deadline").as_ms());
        let (_, events) = self.ok(Command::Tick);
        self.check();
        events
    }
}
