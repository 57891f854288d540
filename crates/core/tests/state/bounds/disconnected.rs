//! Runs that outlive their worker's lease, and the evidence that ends the wait for them.

use std::sync::Arc;

use stint_core::{
    ActionOffer, Bulk, Command, DISCONNECT_TIMEOUT_MAX, DISCONNECT_TIMEOUT_PINNED, Disconnect,
    Epoch, JobId, Level, NewMaintenance, Previous, Refusal, Registration, Rule, Span, Status,
    limits,
};

use super::cluster::{ACTION, Cluster, job, worker};
use super::fleet::placed;
use super::rules::put;
use super::series;

const HOUR: Option<Span> = Some(DISCONNECT_TIMEOUT_PINNED);

impl Cluster {
    /// Creates a cluster at level 6 with one remote worker, whose action has this timeout.
    fn with_timeout(timeout: Option<Span>) -> Self {
        let mut cluster = Self::fleet(&["host=a"]);
        cluster.restart(timeout, Previous::default());
        cluster
    }

    fn restarting(&self, timeout: Option<Span>, previous: Previous) -> Command {
        let mut new = Registration { previous, ..self.registration_of(1, "host=a", 1) };
        let profile = Arc::make_mut(new.profile.as_mut().expect("it exists"));
        (profile.keeps_runs, profile.level) = (true, Level::NEWEST);
        let mut offer = ActionOffer::default();
        offer.traits.disconnect_timeout = timeout;
        new.actions = [(ACTION.into(), offer)].into();
        Command::Register(new)
    }

    fn restart(&mut self, timeout: Option<Span>, previous: Previous) {
        self.ok(self.restarting(timeout, previous));
        self.ok(Command::Confirm { worker: worker(1), epoch: self.epoch(1) });
        self.check();
    }

    fn start_where(&mut self, number: u64, selector: &str) -> JobId {
        self.submit(placed(number, selector, None));
        assert_eq!(self.claim_for(1, 1), [job(number)]);
        job(number)
    }

    fn repair(&mut self) {
        self.ok(Command::ResetAfterRecovery);
        self.ok(Command::StartMaintenance(Box::new(NewMaintenance::after_restore("repair"))));
        self.now_ms += 1_000;
    }

    fn timeout_of(&self, id: JobId) -> Option<Span> {
        self.live(id).running_attempt().expect("it exists").traits.disconnect_timeout
    }
}

#[test]
fn only_pinned_jobs_have_a_default_timeout() {
    let second = Some(Span::from_ms(1_000));
    for (of_action, selector, expected) in [
        (None, "", None),
        (None, "host == a", HOUR),
        (None, "!gpu && host == a", HOUR),
        (None, "host == a || host == b", None),
        (None, "host != b", None),
        (Some(Span::from_ms(0)), "host == a", None),
        (second, "host == a", second),
    ] {
        let mut cluster = Cluster::with_timeout(of_action);
        let id = cluster.start_where(1, selector);
        assert_eq!(cluster.timeout_of(id), expected, "{of_action:?} {selector}");
    }
}

#[test]
fn a_run_on_an_older_worker_has_no_timeout() {
    let mut cluster = Cluster::fleet(&["host=a"]);
    let id = cluster.start_where(1, "host == a");
    assert_eq!(cluster.timeout_of(id), None);
}

#[test]
fn a_timeout_above_seven_days_is_refused() {
    let mut cluster = Cluster::with_timeout(Some(DISCONNECT_TIMEOUT_MAX));
    let longer = Some(Span::from_ms(DISCONNECT_TIMEOUT_MAX.as_ms() + 1));
    let refusal = cluster.apply(cluster.restarting(longer, Previous::default())).reply.unwrap_err();
    assert!(refusal.to_string().contains("disconnect_timeout"), "{refusal}");
}

#[test]
fn a_worker_with_runs_is_not_forgotten() {
    let mut cluster = Cluster::with_timeout(HOUR);
    let id = cluster.start_where(1, "");
    cluster.ok(cluster.expiry(1));
    cluster.now_ms += 2 * DISCONNECT_TIMEOUT_MAX.as_ms();
    cluster.ok(Command::Tick);
    assert_eq!(cluster.live(id).status, Status::Running);
    cluster.ok(Command::Disconnect(Disconnect::ConfirmOff { worker: worker(1) }));
    cluster.at_deadline();
    assert_eq!(cluster.state.workers().len(), 0);
}

#[test]
fn a_restart_releases_only_recorded_claims() {
    for (recorded_claims, expected) in [(1, Status::Running), (2, Status::Waiting)] {
        let mut cluster = Cluster::with_timeout(HOUR);
        cluster.claim_for(1, 1);
        let id = cluster.start_where(1, "");
        cluster.claim_for(1, 1);
        let previous =
            Previous { epoch: Epoch(0), recorded_epoch: cluster.epoch(1), recorded_claims };
        let early = cluster.apply(cluster.restarting(HOUR, previous)).reply;
        assert_eq!(early, Err(Refusal::WorkerInUse(worker(1))));
        cluster.ok(cluster.expiry(1));
        cluster.restart(HOUR, previous);
        assert_eq!(cluster.live(id).status, expected);
    }
}

#[test]
fn later_epochs_cannot_vouch_for_an_inherited_run() {
    let mut cluster = Cluster::with_timeout(HOUR);
    let unknown = cluster.start_where(1, "");
    cluster.ok(cluster.expiry(1));
    cluster.restart(HOUR, Previous::default());
    let epoch = cluster.epoch(1);
    cluster.ok(Command::Leave { worker: worker(1), epoch });
    cluster.restart(HOUR, Previous { epoch, recorded_epoch: epoch, recorded_claims: 99 });
    let holder = cluster.state.worker(worker(1)).unwrap();
    let (run, _) = cluster.state.disconnected_runs(holder).next().unwrap();
    cluster.ok(Command::Disconnect(Disconnect::Expire(run)));
    assert_eq!(cluster.live(unknown).status, Status::WorkerDead);
}

#[test]
fn after_a_repair_a_run_cannot_reconnect_unconfirmed() {
    let mut cluster = Cluster::with_timeout(HOUR);
    let (id, epoch) = (cluster.start_where(1, ""), cluster.epoch(1));
    cluster.ok(Command::ResetAfterRecovery);
    assert_eq!(cluster.live(id).status, Status::Running);
    let reconnect = Command::Disconnect(Disconnect::Reconnect { worker: worker(1), epoch });
    assert!(cluster.apply(reconnect).reply.is_err());
    cluster.restart(HOUR, Previous { epoch, ..Previous::default() });
    assert_eq!(cluster.live(id).status, Status::Waiting);
}

#[test]
fn after_a_repair_a_worker_confirms_to_reconnect() {
    let mut cluster = Cluster::with_timeout(HOUR);
    cluster.ok(Command::RaiseLevel { to: Level::NEWEST });
    let (id, epoch) = (cluster.start_where(1, ""), cluster.epoch(1));
    cluster.ok(Command::ResetAfterRecovery);
    cluster.ok(Command::Confirm { worker: worker(1), epoch });
    cluster.ok(Command::Disconnect(Disconnect::Reconnect { worker: worker(1), epoch }));
    cluster.check();
    assert_eq!(cluster.live(id).status, Status::Running);
}

#[test]
fn a_run_that_is_lost_after_a_repair_is_held() {
    let mut cluster = Cluster::with_timeout(HOUR);
    cluster.ok(Command::RaiseLevel { to: Level::NEWEST });
    let (id, epoch) = (cluster.start_where(1, ""), cluster.epoch(1));
    cluster.repair();
    cluster.restart(HOUR, Previous { epoch, ..Previous::default() });
    assert_eq!(cluster.claim_for(1, 1), []);
    cluster.ok(Command::EndMaintenance { id: NewMaintenance::RESTORE });
    assert_eq!(cluster.claim_for(1, 1), [id]);
}

#[test]
fn a_repair_holds_all_of_a_lost_series() {
    let mut cluster = Cluster::with_timeout(HOUR);
    cluster.rule([put(Rule::Limits(ACTION.into(), series::limits(1)))]);
    for number in 1..=9 {
        cluster.submit(placed(number, "", None));
    }
    cluster.claim_for(1, 1);
    let epoch = cluster.epoch(1);
    assert_eq!(cluster.state.worker(worker(1)).unwrap().runs.len(), 3);
    cluster.repair();
    cluster.restart(HOUR, Previous { epoch, ..Previous::default() });
    assert_eq!(cluster.claim_for(1, 1), []);
}

#[test]
fn a_dismissed_run_is_canceled_when_it_is_lost() {
    let mut cluster = Cluster::with_timeout(HOUR);
    let (id, epoch) = (cluster.start_where(1, ""), cluster.epoch(1));
    cluster.repair();
    cluster.ok(Command::Bulk(Box::new(Bulk::Dismiss(vec![id]))));
    cluster.ok(Command::EndMaintenance { id: NewMaintenance::RESTORE });
    cluster.check();
    assert_eq!(cluster.live(id).status, Status::Running);
    cluster.restart(HOUR, Previous { epoch, ..Previous::default() });
    assert_eq!(cluster.state.job(id), None);
}

#[test]
fn only_worker_deaths_count_as_reclaims() {
    let mut cluster = Cluster::with_timeout(None);
    let id = cluster.start_where(1, "");
    for _ in 0..2 * limits::RECLAIMS_MAX {
        cluster.restart(None, Previous { epoch: cluster.epoch(1), ..Previous::default() });
        assert_eq!(cluster.claim_for(1, 1), [id]);
    }
    for deaths in 1..=limits::RECLAIMS_MAX + 1 {
        cluster.ok(cluster.expiry(1));
        cluster.restart(None, Previous::default());
        assert_eq!(cluster.claim_for(1, 1).is_empty(), deaths > limits::RECLAIMS_MAX);
    }
    assert!(cluster.state.job(id).is_none());
}
