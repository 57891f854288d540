//! Alerts: storms, conditions of the cluster, and overlapping runs of a check.

use stint_core::{
    Alerts, ClusterAlerts, Command, DeclaredChange, Report, Rule, RuleKey, Slow, Span, Subject,
};

use super::cluster::Cluster;
use super::notifications::watched;
use super::rules::put;

const NOTHING: [&str; 0] = [];

#[test]
fn a_recovery_follows_the_failures_that_were_held_back() {
    let mut cluster = watched(2);
    assert_eq!((1..=5).flat_map(|code| cluster.job_exits(code)).count(), 2);
    assert_eq!(
        cluster.job_exits(0),
        ["ops failure x3 exit code 5", "ops recovery 5 failed jobs are still unresolved"]
    );
    assert_eq!(cluster.job_exits(6), ["ops failure exit code 6"]);
    assert_eq!(cluster.notifications_after(60_000), NOTHING);
}

#[test]
fn flapping_is_bounded_and_ends_on_the_current_state() {
    for (last, expected) in [(0, "ops recovery"), (7, "ops failure")] {
        let mut cluster = watched(2);
        let codes = [1, 0].repeat(20).into_iter().chain([last]);
        let sent: Vec<_> = codes.flat_map(|code| cluster.job_exits(code)).collect();
        // While recoveries are held back, the receiver believes that the subject is failing.
        assert_eq!((sent.len(), sent[4].as_str()), (5, "ops failure exit code 1"));
        let folded = cluster.notifications_after(60_000);
        assert!(folded.len() == 2 && folded[1].starts_with(expected), "{folded:?}");
        if last == 0 {
            assert_eq!(cluster.job_exits(9), ["ops failure exit code 9"]);
        }
    }
}

#[test]
fn a_condition_is_reported_once_at_its_start_and_its_end() {
    let mut cluster = watched(10);
    let report = |titles: &[&str]| {
        Command::ReportConditions(titles.iter().map(|it| ((*it).into(), (*it).into())).collect())
    };
    assert_eq!(cluster.notifications(report(&["a"])), ["ops failure a"], "the default notifiers");
    assert_eq!(cluster.notifications(report(&[])), ["ops recovery"]);
    let (notify, span) = (["ops".to_owned()].into(), Span::from_ms(1));
    let alerts = ClusterAlerts { notify, grace: span, heartbeat: None, heartbeat_every: span };
    cluster.rule([put(Rule::Cluster(alerts))]);
    assert_eq!(cluster.notifications(report(&["a"])), ["ops failure a"]);
    assert_eq!(cluster.notifications(report(&["a"])), NOTHING);
    assert_eq!(cluster.notifications(report(&["b"])), ["ops recovery", "ops failure b"]);
    cluster.rule([DeclaredChange::RemoveRule(RuleKey::Cluster)]);
    assert_eq!(cluster.notifications(report(&[])), ["ops recovery"]);
    assert_eq!(cluster.state.conditions().count(), 0);
}

fn with_check() -> Cluster {
    let mut cluster = watched(10);
    let alerts = Alerts { slow: Some(Slow::After(Span::from_ms(6_000))), ..Alerts::default() };
    cluster.rule([put(Rule::Alerts(Subject::Check("feed".into()), alerts))]);
    cluster
}

fn report(report: Report, run: Option<u32>) -> Command {
    Command::Report { check: "feed".into(), report, run: run.map(|id| id.to_string()) }
}

#[test]
fn short_runs_without_ids_do_not_hide_a_hang() {
    let mut cluster = with_check();
    cluster.ok(report(Report::Start, None));
    for _ in 0..5 {
        cluster.ok(report(Report::Start, None));
        assert_eq!(cluster.notifications_after(1_000), NOTHING);
        cluster.ok(report(Report::Success, None));
    }
    assert_eq!(cluster.notifications_after(1_000), ["ops slow still running after 6s"]);
    // The first run never reports its end.
    cluster.ok(report(Report::Start, None));
    cluster.ok(report(Report::Success, None));
    assert_eq!(cluster.state.troubled().count(), 0);
    assert_eq!(cluster.notifications_after(60_000), NOTHING);
}

#[test]
fn runs_with_ids_may_always_overlap() {
    let mut cluster = with_check();
    cluster.ok(report(Report::Start, Some(0)));
    for id in 1..10 {
        assert_eq!(cluster.notifications_after(2_000), NOTHING);
        cluster.ok(report(Report::Start, Some(id)));
        cluster.ok(report(Report::Success, Some(id - 1)));
    }
    assert_eq!(cluster.notifications_after(6_000), ["ops slow still running after 6s"]);
}
