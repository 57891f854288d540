//! The workers of a team, which run other jobs only if the action names them.

use std::collections::BTreeSet;

use stint_core::{
    ActionOffer, COMPACTION_ACTION, Command, DeclaredChange, Event, Level, Overlap, Prefer, Rule,
    RuleKey, Team, TokenHash, WaitReason,
};

use super::super::cluster::{ACTION, Cluster, job, new_job, worker};
use super::super::everywhere::{put_everywhere, tick};
use super::super::fleet::{admit, invite, placed};
use super::super::rules::put;
use super::super::secrets;
use super::{action, cluster_at, of};

fn team(workers: &str) -> Team {
    Team { workers: Some(workers.parse().expect("invalid selector")), ..Team::default() }
}

/// Returns a cluster in which worker 2 was invited for the team `a`, and has given itself the label `gpu`.
fn with_host(workers: &str, level: Level) -> Cluster {
    let mut cluster = cluster_at(team(workers), level);
    let invitation = TokenHash([2; 32]);
    cluster.ok(invite(invitation, "pool=a zone=eu", 1, 9_000));
    cluster.ok(admit(invitation, 2, 7));
    cluster.boot(2, "gpu");
    cluster.upgrade(2, [].into());
    cluster
}

fn cluster() -> Cluster {
    with_host("pool == a", Level::NEWEST)
}

impl Cluster {
    fn offer_own(&mut self, number: u64, action: &str, selector: &str) {
        let placement = placed(0, selector, None).policy.placement;
        self.upgrade(
            number,
            [(action.into(), ActionOffer { placement, ..Default::default() })].into(),
        );
    }

    fn receives(&self, number: u64, action: &str) -> bool {
        let worker = self.state.worker(worker(number)).map(AsRef::as_ref);
        self.state.is_sent_to(
            self.state.declared_action(action).expect("not declared"),
            worker,
            &BTreeSet::new(),
        )
    }
}

#[test]
fn a_teams_worker_runs_only_that_teams_jobs() {
    let mut cluster = cluster();
    for (number, action) in (0..).zip([ACTION, "b", "a"]) {
        cluster.submit(of(number, action));
    }
    assert_eq!(cluster.claim_for(2, 3), [job(2)]);
    assert_eq!(cluster.claim_for(1, 3).len(), 2);
}

#[test]
fn an_action_names_workers_by_repeating_their_condition() {
    for (workers, selector, is_named) in [
        ("pool == a", "pool == a", true),
        ("pool == a", "gpu && (pool == 'a')", true),
        ("pool == a", "pool == b || pool == a", true),
        ("pool == b || pool == a", "pool == a", true),
        ("pool", "pool == a", true),
        ("pool == a && zone == eu", "zone == eu && gpu && pool == a", true),
        ("pool == a && !spot", "!spot && pool == a", true),
        ("pool == a", "pool != b", false),
        ("pool == a", "!spot", false),
        ("pool == a", "pool", false),
        ("pool == a", "zone == eu", false),
        ("pool == a", "gpu", false),
        ("pool == a", "pool == a && spot || zone == eu", false),
        ("pool == a && zone == eu", "zone == eu", false),
        ("pool == a || gpu", "gpu", false),
    ] {
        let mut cluster = with_host(workers, Level::NEWEST);
        cluster.place_action(selector, None);
        cluster.submit(new_job(0));
        assert_eq!(cluster.claim_for(2, 1).len() == 1, is_named, "{workers}: {selector}");
    }
}

#[test]
fn the_placement_of_a_job_names_no_worker() {
    let mut cluster = cluster();
    cluster.submit(placed(0, "pool == a && zone == eu", Some(Prefer::Pack)));
    assert_eq!(cluster.claim_for(2, 1), []);
    assert_eq!(
        cluster.state.why_waiting(cluster.live(job(0))),
        Some(WaitReason::Dedicated(ACTION.into()))
    );
}

#[test]
fn a_job_does_not_wait_for_a_dedicated_favourite() {
    let mut cluster = cluster();
    cluster.submit(of(0, "a"));
    cluster.claim_for(2, 1);
    cluster.submit(placed(1, "", Some(Prefer::Pack)));
    assert_eq!(cluster.claim_for(1, 1), [job(1)]);
}

#[test]
fn a_worker_cannot_attract_jobs_with_its_own_file() {
    for action in [ACTION, "own", "webhook"] {
        let mut cluster = cluster();
        cluster.offer_own(1, "own", "");
        cluster.offer_own(2, action, "pool == a");
        cluster.submit(of(0, action));
        assert_eq!(cluster.claim_for(2, 1), [], "{action}");
    }
}

#[test]
fn an_action_that_no_other_worker_has_runs() {
    for action in ["own", COMPACTION_ACTION] {
        let mut cluster = cluster();
        cluster.offer_own(1, action, "");
        cluster.offer_own(2, action, "");
        cluster.submit(of(0, action));
        assert_eq!(cluster.claim_for(2, 1), [], "{action}");
        let mut without_actions = cluster.registration_of(1, "", 1);
        without_actions.previous.epoch = cluster.epoch(1);
        let (_, events) = cluster.ok(Command::Register(without_actions));
        assert!(events.contains(&Event::LimitFreed), "{events:?}");
        assert_eq!(cluster.claim_for(2, 1), [job(0)], "{action}");
    }
}

#[test]
fn teams_can_share_a_worker() {
    let mut cluster = cluster();
    cluster.rule([put(Rule::Team("b".into(), team("zone == eu")))]);
    for (number, action) in (0..).zip([ACTION, "a", "b"]) {
        cluster.submit(of(number, action));
    }
    assert_eq!(cluster.claim_for(2, 3), [job(1), job(2)]);
}

#[test]
fn a_team_leaves_no_slots_on_its_own_worker() {
    let mut cluster = cluster();
    cluster.offer_slots(2, [].into(), 8);
    (0..9).for_each(|number| drop(cluster.submit(of(number, "a"))));
    assert_eq!(cluster.claim_for(2, 8).len(), 8);
}

#[test]
fn everywhere_leaves_out_dedicated_workers() {
    let mut cluster = cluster();
    cluster.ok(put_everywhere(Overlap::Allow, 0));
    assert_eq!(tick(&mut cluster), [(1, "job")]);
    cluster.place_action("!zone || pool == a", None);
    assert_eq!(tick(&mut cluster), [(1, "job"), (2, "job")]);
}

#[test]
fn jobs_without_another_worker_are_stuck() {
    let mut cluster = cluster();
    cluster.ok(cluster.expiry(1));
    cluster.submit(new_job(0));
    let reasons: Vec<_> = cluster.state.stuck(9).into_iter().map(|it| it.reason).collect();
    assert_eq!(reasons, [WaitReason::Dedicated(ACTION.into())]);
    assert!(!cluster.state.has_work_for(worker(2)));
}

#[test]
fn a_worker_gets_other_definitions_when_its_team_goes() {
    let mut cluster = cluster();
    assert_eq!([ACTION, "a", "b"].map(|it| cluster.receives(2, it)), [false, true, false]);
    let known = cluster.state.declared_number();
    let owner = DeclaredChange::RemoveRule(RuleKey::Owner("a".into()));
    cluster.ok(cluster.declare_command("a", [action("a"), owner]));
    cluster.rule([DeclaredChange::RemoveRule(RuleKey::Team("a".into()))]);
    cluster.check();
    assert!(cluster.receives(2, ACTION));
    assert!(cluster.state.declared_action(ACTION).unwrap().number > known);
}

#[test]
fn an_upgrade_fails_no_job() {
    let mut cluster = with_host("pool == a", Level::new(8));
    cluster.ok(secrets::replace_key(1, 0, &[]));
    cluster.ok(secrets::put("db", 1, 40));
    let (name, definition) = (ACTION.into(), "{secret:db}".to_owned());
    cluster.rule([DeclaredChange::PutAction { name, definition, offer: Box::default() }]);
    cluster.submit(new_job(0));
    cluster.submit(new_job(1));
    assert_eq!(cluster.claim_for(2, 1), [job(0)]);

    cluster.ok(Command::RaiseLevel { to: Level::new(9) });

    assert_eq!(cluster.state.secrets_for_job(cluster.live(job(0))).len(), 1);
    assert_eq!(cluster.claim_for(2, 1), []);
    assert_eq!(cluster.claim_for(1, 1), [job(1)]);
}
