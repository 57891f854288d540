//! No credential gains rights when something changes its owner.

use stint_core::{
    Alerts, Command, DeclaredChange, Epoch, Grants, Level, NewToken, Rule, RuleKey, Subject, Team,
    TokenHash, TokenId,
};

use super::super::cluster::{Cluster, job, worker};
use super::super::rules::put;
use super::{action, cluster_at, of};

const HASH: TokenHash = TokenHash([9; 32]);

type Change = fn(&mut Cluster);

/// Changes to the action `a`, and whether it then still belongs to the team `a`.
const CHANGES: [(Change, bool); 7] = [
    (|it| declare(it, "a", action("other")), true),
    (prune, true),
    (|it| give(it, "b"), false),
    (
        |it| {
            give(it, "b");
            give(it, "a");
        },
        false,
    ),
    (release, false),
    (|it| declare(it, "b", action("a")), false),
    (remove_team, false),
];

fn declare(cluster: &mut Cluster, set: &str, change: DeclaredChange) {
    cluster.ok(cluster.declare_command(set, [change]));
}

fn prune(cluster: &mut Cluster) {
    declare(cluster, "a", DeclaredChange::RemoveAction { name: "a".into() });
}

fn give(cluster: &mut Cluster, team: &str) {
    declare(cluster, "a", put(Rule::Owner("a".into(), team.into())));
}

fn release(cluster: &mut Cluster) {
    declare(cluster, "a", DeclaredChange::RemoveRule(RuleKey::Owner("a".into())));
}

fn remove_team(cluster: &mut Cluster) {
    prune(cluster);
    release(cluster);
    cluster.rule([DeclaredChange::RemoveRule(RuleKey::Team("a".into()))]);
}

fn at(level: Level) -> Cluster {
    cluster_at(Team::default(), level)
}

/// Returns whether a run's token is valid if its worker sends it after the change.
fn run_token_survives(level: Level, change: Change) -> bool {
    let mut cluster = at(level);
    cluster.submit(of(0, "a"));
    let lease = cluster.claim(1).pop().and_then(|job| job.lease()).expect("the job is claimed");
    change(&mut cluster);
    cluster.ok(Command::GiveToken {
        submits: [].into(),
        worker: worker(1),
        epoch: Epoch(1),
        job: job(0),
        lease,
        hash: HASH,
    });
    cluster.check();
    cluster.state.job_of_valid_token(TokenId::of(HASH)).is_some()
}

#[test]
fn a_run_token_ends_when_its_job_leaves_the_team() {
    for (number, (change, stays)) in CHANGES.into_iter().enumerate() {
        assert_eq!(run_token_survives(Level::NEWEST, change), stays, "change {number}");
    }
    assert!(!run_token_survives(Level::new(6), remove_team));
}

#[test]
fn a_token_loses_an_action_that_changes_its_owner() {
    for (number, (change, stays)) in CHANGES.into_iter().enumerate() {
        let mut cluster = at(Level::NEWEST);
        cluster.ok(Command::Close { hash: TokenHash([1; 32]) });
        cluster.ok(Command::CreateToken(Box::new(NewToken {
            user: "ci".to_owned(),
            role: None,
            grants: Grants { actions: ["a".into(), "b".into()].into(), ..Grants::default() },
            hash: HASH,
            expires_at: None,
            description: String::new(),
            sign_in: None,
        })));
        change(&mut cluster);
        let actions = &cluster.state.token(TokenId::of(HASH)).unwrap().grants.actions;
        assert_eq!(
            (actions.contains("a"), actions.contains("b")),
            (stays, true),
            "change {number}"
        );
    }
}

#[test]
fn a_check_url_ends_when_its_check_leaves_the_team() {
    let (mut cluster, check) = (at(Level::NEWEST), Subject::Check("backup".to_owned()));
    declare(&mut cluster, "a", put(Rule::Alerts(check.clone(), Alerts::default())));
    cluster.ok(Command::SetCheckSecret { check: "backup".to_owned(), hash: HASH });
    for (team, secret) in [("a", Some(HASH)), ("b", None)] {
        give(&mut cluster, team);
        assert_eq!(cluster.state.health(&check).and_then(|health| health.secret), secret);
    }
}
