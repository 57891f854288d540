//! The runs of a team that is at its storage quota, or at its share of a limit.

use stint_core::{
    Command, Declare, DeclaredChange, JobId, Level, NewJob, Rule, RuleKey, Status, Team, TeamWait,
    WaitReason, When, limits,
};

use super::cluster::{
    Cluster, FLOW, WORK, approval, calling, fan_out, put_script, put_workflow, step, when,
};
use super::limits::{pool, uses};

fn declare_in(cluster: &mut Cluster, set: &str, changes: Vec<DeclaredChange>) {
    let declare = Declare { set: set.into(), revision: cluster.state.revision(), changes };
    cluster.ok(Command::Declare(Box::new(declare)));
}

/// Returns a cluster whose usual set belongs to the team `etl`. The team `web` uses the limits `db` and `api`.
fn with_teams(slots: u32) -> Cluster {
    with_teams_at(Level::NEWEST, slots)
}

fn with_teams_at(level: Level, slots: u32) -> Cluster {
    let mut cluster = Cluster::at_level(level);
    let rules = ["etl", "web"]
        .map(|it| [Rule::Team(it.into(), Team::default()), Rule::Owner(it.into(), it.into())]);
    let rules = rules.into_iter().flatten().map(|rule| DeclaredChange::PutRule(Box::new(rule)));
    declare_in(
        &mut cluster,
        "teams",
        rules.chain([pool("db", slots), pool("api", slots)]).collect(),
    );
    let site = put_workflow("site", vec![calling("page", "a", &[])]);
    declare_in(
        &mut cluster,
        "web",
        vec![put_script("page", ""), site, uses("site", "db"), uses("page", "api")],
    );
    cluster
}

fn fill(cluster: &mut Cluster) {
    cluster.ok(Command::ReportFullTeams(["etl".into()].into()));
}

/// Returns three held runs: between two steps, between two items, and before its start.
fn held_runs() -> (Cluster, [JobId; 3]) {
    let mut cluster = with_teams(2);
    cluster.declare(vec![
        put_workflow(FLOW, vec![step("a", &[]), when(When::Always, "b", &["a"])]),
        put_workflow("wide", vec![fan_out("each", "[1, 2]", 1)]),
    ]);
    let [steps, items] = [FLOW, "wide"].map(|name| cluster.start(name));
    fill(&mut cluster);
    let queued = cluster.start("wide");
    assert_eq!(finish_claimed(&mut cluster), 2);
    assert_eq!(finish_claimed(&mut cluster), 0);
    (cluster, [steps, items, queued])
}

fn finish_claimed(cluster: &mut Cluster) -> usize {
    let jobs = cluster.claim();
    for job in &jobs {
        cluster.exit(job.id, 0, "");
    }
    jobs.len()
}

#[test]
fn held_runs_continue_with_storage_or_another_owner() {
    for is_moved in [false, true] {
        let (mut cluster, [steps, _, queued]) = held_runs();
        for job in [cluster.step(steps, "b"), cluster.job(queued)] {
            assert_eq!(cluster.state.why_waiting(&job), Some(WaitReason::Team(TeamWait::Storage)));
        }
        cluster.start("site");
        assert_eq!(finish_claimed(&mut cluster), 1);
        if is_moved {
            declare_in(
                &mut cluster,
                "teams",
                vec![DeclaredChange::RemoveRule(RuleKey::Owner("etl".into()))],
            );
        } else {
            cluster.ok(Command::ReportFullTeams([].into()));
        }
        assert_eq!(finish_claimed(&mut cluster), 3);
    }
}

#[test]
fn a_full_team_finishes_the_run_that_holds_a_limit() {
    let mut cluster = with_teams(1);
    cluster.declare(vec![
        put_workflow("wide", vec![fan_out("each", "[1, 2]", 1)]),
        put_workflow(FLOW, vec![step("a", &[]), calling("wide", "b", &["a"])]),
        uses(FLOW, "db"),
    ]);
    cluster.ok(Command::PauseQueue {
        action: "wide".into(),
        by: String::new(),
        reason: String::new(),
    });
    let [ahead, holder, next, other] = ["wide", FLOW, FLOW, "site"].map(|it| cluster.start(it));
    fill(&mut cluster);
    cluster.ok(Command::ResumeQueue { action: "wide".into() });

    assert_eq!([(); 5].map(|()| finish_claimed(&mut cluster)), [1, 1, 1, 1, 0]);
    assert_eq!([holder, other].map(|run| cluster.job(run).status), [Status::Done; 2]);
    assert_eq!([ahead, next].map(|run| cluster.job(run).status), [Status::Waiting; 2]);
}

#[test]
fn an_upgrade_continues_the_holder_of_a_cluster_limit() {
    for (limit, continued) in [("db", 1), ("own", 0)] {
        let mut cluster = with_teams_at(Level::new(7), 1);
        let flow = put_workflow(FLOW, vec![step("a", &[]), step("b", &["a"])]);
        cluster.declare(vec![pool("own", 1), flow, uses(FLOW, limit)]);
        cluster.start(FLOW);
        fill(&mut cluster);
        assert_eq!([(); 2].map(|()| finish_claimed(&mut cluster)), [1, 0]);

        cluster.ok(Command::RaiseLevel { to: Level::NEWEST });
        assert_eq!(finish_claimed(&mut cluster), continued);
    }
}

#[test]
fn a_held_run_can_be_canceled() {
    let (mut cluster, runs) = held_runs();
    for job in runs {
        cluster.ok(Command::Cancel { job });
    }
    assert_eq!(finish_claimed(&mut cluster), 1, "the step that cleans up");
    assert_eq!(runs.map(|run| cluster.job(run).status), [Status::Cancel; 3]);
}

#[test]
fn a_full_team_gets_no_retry_after_lost_workers() {
    for is_full in [false, true] {
        let mut cluster = with_teams(2);
        let new = NewJob { retries: Some(1), ..cluster.new_job(WORK) };
        let id = cluster.submit(new);
        if is_full {
            fill(&mut cluster);
        }
        for _ in 0..=limits::RECLAIMS_MAX {
            cluster.claim();
            cluster.restart_worker(true);
        }
        assert_eq!(cluster.history[&id].extra().retried_by.is_none(), is_full);
    }
}

#[test]
fn a_backlog_of_runs_does_not_keep_a_limit() {
    for (slots, at_once) in [(1, Status::Waiting), (2, Status::Running)] {
        let mut cluster = with_teams(slots);
        cluster.declare(vec![put_workflow(FLOW, vec![step("a", &[])]), uses(FLOW, "db")]);
        let [first, second, other] = [FLOW, FLOW, "site"].map(|name| cluster.start(name));
        assert_eq!(cluster.job(other).status, at_once);
        cluster.run(first, "a", 0, "");
        assert_eq!([other, second].map(|run| cluster.job(run).status), [Status::Running, at_once]);
    }
}

#[test]
fn a_deadlock_within_a_share_is_reported() {
    let mut cluster = with_teams(2);
    let runs = [("a", "db", "api"), ("b", "api", "db")].map(|(name, held, needed)| {
        let flow =
            put_workflow(name, vec![step("first", &[]), calling(needed, "only", &["first"])]);
        let nested = put_workflow(needed, vec![step("inner", &[])]);
        cluster.declare(vec![nested, uses(needed, needed), flow, uses(name, held)]);
        cluster.start(name)
    });
    assert_eq!(finish_claimed(&mut cluster), 2);
    assert_eq!(cluster.state.deadlocked_runs().len(), runs.len());
}

#[test]
fn a_share_does_not_keep_a_run_from_its_own_steps() {
    let mut cluster = with_teams(2);
    let runs = [("a", "db", "api"), ("b", "api", "db")].map(|(name, held, needed)| {
        let flow = put_workflow(name, vec![calling(needed, "only", &[])]);
        cluster.declare(vec![put_script(needed, ""), uses(needed, needed), flow, uses(name, held)]);
        cluster.start(name)
    });
    assert!(cluster.state.deadlocked_runs().is_empty());
    assert_eq!(finish_claimed(&mut cluster), 2);
    assert_eq!(runs.map(|run| cluster.job(run).status), [Status::Done; 2]);
}

#[test]
fn runs_without_a_process_take_turns() {
    let mut cluster = with_teams(1);
    cluster.declare(vec![put_workflow(FLOW, vec![approval("a", &[], 60_000)]), uses(FLOW, "db")]);
    let [first, _, other] = [FLOW, FLOW, "site"].map(|name| cluster.start(name));
    cluster.ok(Command::Cancel { job: first });
    assert_eq!(cluster.job(other).status, Status::Running);
}
