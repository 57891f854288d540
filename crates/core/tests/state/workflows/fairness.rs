//! Tests that the waits and notifications of one team leave room for the others.

use std::collections::BTreeMap;
use std::num::NonZeroU32;

use stint_core::{
    ActionOffer, Command, Declare, DeclaredChange, Notifier, Parameters, Quota, Refusal, Rule,
    Span, Step, StepKind, Team, WaitBy, limits,
};

use super::cluster::{Cluster, FLOW, WORK, put, put_workflow};

/// Returns a cluster in which the team `data` has the action `busy`, a notifier that runs it, and no quota for jobs.
fn cluster_with_team() -> Cluster {
    let mut cluster = Cluster::new();
    let put_rule = |rule| DeclaredChange::PutRule(Box::new(rule));
    let team = Team { quotas: [(Quota::Jobs, 0)].into(), ..Team::default() };
    cluster.declare(vec![put_rule(Rule::Team("data".into(), team))]);
    let notifier = Notifier {
        action: "busy".into(),
        parameters: Parameters::new(),
        storm_max: NonZeroU32::MIN,
        storm_within: Span::from_ms(60_000),
    };
    let changes = vec![
        put_rule(Rule::Owner("own".into(), "data".into())),
        put("busy", ActionOffer::default()),
        put_rule(Rule::Notifier("pager".into(), notifier)),
    ];
    let declare = Declare { set: "own".into(), revision: cluster.state.revision(), changes };
    cluster.ok(Command::Declare(Box::new(declare)));
    cluster
}

#[test]
fn each_round_has_awaited_days_of_every_team() {
    let mut cluster = cluster_with_team();
    cluster.wait(3 * 86_400_000);
    let steps = [("busy", 0), ("busy", 1), ("busy", 2), (WORK, 3)].map(|(action, days_before)| {
        let (name, kind) = (
            format!("s{days_before}"),
            StepKind::Wait { action: action.into(), by: WaitBy::Date, days_before, timeout: None },
        );
        Step::new(&name, kind, &Step::own_action(FLOW, &name))
    });
    cluster.declare(vec![put_workflow(FLOW, steps.into())]);
    cluster.start(FLOW);

    let first = cluster.state.awaited_days_by_team(&BTreeMap::new(), 2);
    let cursors = BTreeMap::from([("data".into(), first["data"][1].0.clone())]);
    let second = cluster.state.awaited_days_by_team(&cursors, 2);
    let days = [first, second]
        .map(|all| all.values().flatten().map(|(it, _)| it.day.0).collect::<Vec<_>>());
    assert_eq!(days, [vec![0, 1, 2], vec![0, 3]]);
}

#[test]
fn a_team_at_its_quota_queues_few_notifications() {
    let mut cluster = cluster_with_team();
    let mut send = || {
        let new = cluster.new_job("busy");
        cluster.apply(Command::TestNotifier {
            notifier: "pager".into(),
            job: new.id,
            id_sequence: new.id_sequence,
        })
    };
    for _ in 0..limits::NOTIFICATIONS_OVER_QUOTA_MAX {
        send().unwrap();
    }
    assert!(matches!(send(), Err(Refusal::OverQuota { quota: Quota::Jobs, .. })));
}
