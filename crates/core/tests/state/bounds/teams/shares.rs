//! The capacities, limits and notifiers that several teams use.

use stint_core::{
    ActionLimits, ActionOffer, Command, DeclaredChange, Level, Limit, Occasion, Quota, Report,
    Rule, Subject, Team, limits,
};

use super::super::cluster::{Cluster, amounts, job, worker};
use super::super::rules::{by, nonzero, notifier, notify_rule, put};
use super::{action, cluster_at, of};

pub(super) fn quotas() -> impl Iterator<Item = Quota> {
    Quota::ALL.into_iter().filter(|quota| quota.is_percent())
}

/// Declares `total` of the capacity or limit `db`, and for each team an action that needs one.
pub(super) fn declare(cluster: &mut Cluster, quota: Quota, total: u64, teams: &[&str]) {
    cluster.rule([put(Rule::Pool(
        "db".into(),
        Limit { max_running: Some(nonzero(total)), rate: None },
        None,
    ))]);
    cluster.ok(Command::SetCapacity { worker: worker(1), capacity: amounts(&[("db", total)]) });
    for team in teams {
        let name = format!("{team}-{quota}");
        let changes = if quota == Quota::LimitPercent {
            let uses = ActionLimits { uses: ["db".into()].into(), ..ActionLimits::default() };
            vec![action(&name), put(Rule::Limits(name.into(), uses))]
        } else {
            let mut offer = Box::<ActionOffer>::default();
            offer.defaults.capacity_map = Some(amounts(&[("db", 1)]));
            vec![DeclaredChange::PutAction { name: name.into(), definition: String::new(), offer }]
        };
        cluster.ok(cluster.declare_command(team, changes));
    }
}

/// Submits jobs of a team's action from [`declare`], and returns the number that start.
pub(super) fn start(cluster: &mut Cluster, quota: Quota, team: &str, count: u64) -> usize {
    let name = format!("{team}-{quota}");
    for _ in 0..count {
        cluster.submit(of(1_000_000 + cluster.state.sequence(), &name));
    }
    let claimed = [2, 64].map(|max| cluster.claim(max));
    claimed.iter().flatten().filter(|job| job.spec.action.as_str() == name).count()
}

/// Returns a cluster at the newest level whose teams were created at `level`.
fn created_at(level: Level) -> Cluster {
    let mut cluster = cluster_at(Team::default(), level);
    cluster.ok(Command::RaiseLevel { to: Level::NEWEST });
    cluster.offer_slots(1, [].into(), 256);
    cluster
}

fn submit_needing(cluster: &mut Cluster, number: u64, team: &str, amount: u64) {
    let mut new = of(number, team);
    new.spec.capacity_map = Some(amounts(&[("db", amount)]));
    cluster.submit(new);
}

#[test]
fn long_jobs_leave_a_part_to_another_user() {
    for quota in quotas() {
        for (total, own, other) in [(2, 1, 1), (3, 2, 1), (4, 3, 1), (16, 12, 3)] {
            let mut cluster = created_at(Level::NEWEST);
            declare(&mut cluster, quota, total, &["a", "b"]);
            assert_eq!(start(&mut cluster, quota, "a", 20), own, "{quota} of {total}");
            let state = &cluster.state;
            let why = state.jobs().find_map(|job| state.why_waiting(job)).unwrap().to_string();
            assert!(why.contains(&format!("quota {quota} of \"db\"")), "{why}");
            let shown = state.quota_use(&"a".into(), quota).unwrap();
            assert_eq!([shown.used, shown.limit], [100 * u64::try_from(own).unwrap() / total; 2]);
            assert_eq!(start(&mut cluster, quota, "b", 20), other, "{quota} of {total}");
            cluster.check();
        }
    }
}

#[test]
fn a_share_needs_another_user_and_a_new_team_or_setting() {
    for quota in quotas() {
        for (level, users, percent, expected) in [
            (Level::NEWEST, &["a"][..], Some(50), 8),
            (Level::NEWEST, &["a", "b"], Some(100), 8),
            (Level::new(6), &["a", "b"], None, 8),
            (Level::new(6), &["a", "b"], Some(50), 4),
        ] {
            let mut cluster = created_at(level);
            let quotas = percent.map(|it| (quota, it)).into_iter().collect();
            cluster.rule([put(Rule::Team("a".into(), Team { quotas, ..Team::default() }))]);
            declare(&mut cluster, quota, 8, users);
            assert_eq!(start(&mut cluster, quota, "a", 9), expected, "{quota} {level} {percent:?}");
        }
    }
}

#[test]
fn a_job_can_take_a_whole_shared_capacity() {
    let mut cluster = created_at(Level::NEWEST);
    declare(&mut cluster, Quota::CapacityPercent, 8, &["a", "b"]);
    submit_needing(&mut cluster, 1, "a", 8);
    assert_eq!(cluster.claim(1).len(), 1);
}

#[test]
fn a_submitted_need_counts_until_its_action_is_removed() {
    let (mut cluster, quota) = (created_at(Level::NEWEST), Quota::CapacityPercent);
    declare(&mut cluster, quota, 8, &["a"]);
    submit_needing(&mut cluster, 1, "b", 1);
    assert_eq!(cluster.run_one_by_one(1), [job(1)]);
    assert_eq!(start(&mut cluster, quota, "a", 9), 6);
    cluster.check();
    cluster.ok(cluster.declare_command("b", [DeclaredChange::RemoveAction { name: "b".into() }]));
    assert_eq!(cluster.claim(9).len(), 2);
}

/// Returns a cluster in which each team has a check that the cluster's notifier reports.
fn with_checks() -> Cluster {
    let mut cluster = created_at(Level::NEWEST);
    cluster.rule(notifier("ops", 9_999));
    for team in ["a", "b"] {
        let rule = notify_rule(Subject::Check(team.into()), by("ops", &[Occasion::Success]));
        cluster.ok(cluster.declare_command(team, [rule]));
    }
    cluster
}

/// Reports a team's check, and returns the number of its queued messages.
fn report(cluster: &mut Cluster, team: &str, count: usize) -> u64 {
    for _ in 0..count {
        cluster.ok(Command::Report { check: team.into(), report: Report::Success, run: None });
        cluster.now_ms += 1;
    }
    cluster.state.notifier_messages_of(&team.into()).used
}

#[test]
fn a_team_leaves_a_part_of_the_clusters_notifier() {
    let mut cluster = with_checks();
    assert_eq!(report(&mut cluster, "a", limits::NOTIFICATIONS_WAITING_MAX), 758);
    assert_eq!(report(&mut cluster, "b", 3), 3);
}

#[test]
fn a_full_team_gets_its_summary_when_it_has_storage() {
    let mut cluster = with_checks();
    cluster.ok(Command::ReportFullTeams(["a".into()].into()));
    assert_eq!(["a", "b"].map(|team| report(&mut cluster, team, 120)), [100, 120]);
    for expected in [100, 101] {
        cluster.now_ms += 60_000;
        cluster.ok(Command::ReportFullTeams([].into()));
        assert_eq!(report(&mut cluster, "a", 0), expected);
    }
}
