//! Renames of actions that have unfinished jobs.

use stint_core::{
    ActionId, Command, CronId, CronPolicy, DeclaredChange, JobSpec, Level, NewCron, Refusal,
    Status, Subject, Timeout, Timestamp, invariant, limits,
};

use super::cluster::{Cluster, FLOW, WORK, max_running, put_script, step};

pub(super) fn rename(from: &str, to: &str) -> DeclaredChange {
    DeclaredChange::Rename { from: Subject::Action(from.into()), to: Subject::Action(to.into()) }
}

fn cluster() -> Cluster {
    let mut cluster = Cluster::new();
    cluster.declare(vec![put_script("dump", "a"), max_running("dump", 1)]);
    cluster
}

#[test]
fn a_running_job_counts_against_the_renamed_limit() {
    let mut cluster = cluster();
    let [first, second] = ["dump"; 2].map(|action| cluster.start(action));
    cluster.claim();
    cluster.declare(vec![rename("dump", "export")]);
    assert_eq!(cluster.claim(), []);
    cluster.exit(first, 0, "");
    assert_eq!(cluster.claim()[0].id, second);
    assert_eq!(cluster.job(second).spec.action, "export");
}

#[test]
fn failed_work_stays_unresolved_under_the_new_name() {
    let mut cluster = cluster();
    let job = cluster.start("dump");
    cluster.claim();
    cluster.exit(job, 1, "");
    cluster.declare(vec![rename("dump", "export")]);
    let counts = cluster.state.unresolved_counts();
    assert_eq!((counts.get("dump"), counts.get("export")), (None, Some(&1)));
}

#[test]
fn a_storm_continues_under_the_new_name() {
    let mut cluster = cluster();
    cluster.notify_failures_of(&["dump"]);
    let job = cluster.start("dump");
    cluster.claim();
    cluster.exit(job, 1, "");
    cluster.declare(vec![rename("dump", "export")]);
    let mut actions: Vec<_> = cluster.state.storms().map(|it| it.last.subject.action()).collect();
    actions.dedup();
    assert_eq!(actions, [Some("export")]);
}

#[test]
fn a_run_continues_with_the_new_names() {
    let mut cluster = Cluster::with(vec![step("a", &[]), step("b", &["a"])]);
    cluster.declare(vec![put_script(WORK, "a")]);
    let run = cluster.start(FLOW);
    cluster.run(run, "a", 0, "");
    cluster.declare(vec![rename(FLOW, "load"), rename(WORK, "copy")]);
    cluster.run(run, "b", 0, "");
    assert_eq!(cluster.job(run).status, Status::Done);
    let next = cluster.start("load");
    assert_eq!(cluster.step(next, "a").spec.action, "copy");
}

#[test]
fn a_refused_declaration_renames_nothing() {
    let mut cluster = cluster();
    let job = cluster.start("dump");
    for other in [put_script("sleep", "a"), rename("dump", "third")] {
        cluster.try_declare(vec![rename("dump", "export"), other]).unwrap_err();
        assert_eq!(cluster.job(job).spec.action, "dump");
    }
}

#[test]
fn the_refusal_of_a_large_rename_names_a_way_out() {
    let mut cluster = Cluster::at_level(Level::new(8));
    cluster.declare(vec![put_script("dump", "a")]);
    cluster.is_checked = false;
    for _ in 0..=stint_core::OldRule::RENAMED_JOBS_MAX {
        cluster.start("dump");
    }
    let message = cluster.try_declare(vec![rename("dump", "export")]).unwrap_err().to_string();
    assert!(message.contains("has 100001; rename fewer actions at once"), "{message}");
    cluster.ok(Command::RaiseLevel { to: Level::NEWEST });
    cluster.declare(vec![rename("dump", "export")]);
}

#[test]
fn a_rename_needs_an_unused_name() {
    let mut cluster = cluster();
    for name in ["dump", "noop", WORK] {
        let refusal = cluster.try_declare(vec![rename("dump", name)]);
        assert!(matches!(refusal, Err(Refusal::BadRun { .. })), "{name}: {refusal:?}");
    }
}

#[test]
fn a_renamed_schedule_keeps_its_jitter() {
    let mut cluster = cluster();
    cluster.ok(Command::PutCron(Box::new(NewCron {
        id: CronId::from_bytes([1; 16]),
        name: None,
        set: None,
        paused: None,
        spec: JobSpec::of("dump"),
        retries: None,
        schedule: "@daily".to_owned(),
        time_zone: None,
        policy: CronPolicy { jitter: Timeout::parse("1h").unwrap(), ..CronPolicy::default() },
        anchor: Timestamp::from_ms(cluster.now_ms),
        next_run: Timestamp::from_ms(cluster.now_ms + 1_000),
        undecided: None,
    })));
    let due = cluster.state.next_cron_due();
    cluster.declare(vec![rename("dump", "export")]);
    assert_eq!(cluster.state.cron("export").unwrap().due(), due);
}

#[test]
fn an_action_keeps_its_last_unused_names() {
    let mut cluster = cluster();
    cluster.declare(vec![rename("dump", "0")]);
    for number in 0..20 {
        cluster.declare(vec![rename(&number.to_string(), &(number + 1).to_string())]);
    }
    cluster.declare(vec![put_script("19", "another")]);
    assert_eq!(cluster.state.former_names(&"20".into()).count(), limits::FORMER_NAMES_MAX - 1);
    assert_eq!(cluster.state.new_name_of("19"), None);
}

#[test]
fn history_follows_its_action_through_a_swap() {
    let mut cluster = cluster();
    cluster.declare(vec![put_script("purge", "b")]);
    let job = cluster.start("dump");
    cluster.claim();
    cluster.exit(job, 0, "");
    let stored = cluster.state.job_for_history(cluster.job(job));
    for (from, to) in [("dump", "spare"), ("purge", "dump"), ("spare", "purge")] {
        cluster.declare(vec![rename(from, to)]);
    }
    assert_eq!(cluster.state.job_from_history(stored).spec.action, "purge");
}

#[test]
fn an_upgrade_keeps_the_history_of_former_names() {
    let mut cluster = Cluster::at_level(Level::new(8));
    cluster.declare(vec![put_script("dump", "a")]);
    cluster.declare(vec![rename("dump", "export")]);
    cluster.ok(Command::RaiseLevel { to: Level::NEWEST });
    cluster.declare(vec![put_script("dump", "b")]);
    let stored = |name: &str| cluster.state.actions_stored_as([&name.into()]);
    assert_eq!(stored("export"), ["dump", "export"].map(ActionId::from_key).into());
    assert!(stored("dump").is_disjoint(&stored("export")));
}

#[test]
fn a_long_queue_has_its_new_names_at_once() {
    let mut cluster = Cluster::with(vec![step("a", &[])]);
    cluster.is_checked = false;
    cluster.declare(vec![put_script("dump", "a"), put_script("purge", "b")]);
    let jobs: Vec<_> =
        (0..9_000).map(|number| cluster.start(["dump", "purge", FLOW][number % 3])).collect();
    for (from, to) in [("dump", "spare"), ("purge", "dump"), ("spare", "purge"), (WORK, "task")] {
        cluster.declare(vec![rename(from, to)]);
        assert_eq!(invariant::check(&cluster.state), Ok(()));
    }
    let names = |cluster: &Cluster| {
        let last = jobs[8_997..].iter().map(|id| cluster.job(*id));
        last.map(|job| {
            job.workflow_run()
                .map_or(&job.spec.action, |run| &run.workflow.steps()[0].action)
                .to_string()
        })
        .collect::<Vec<_>>()
    };
    assert_eq!(names(&cluster), ["purge", "dump", "task"]);
    assert!(cluster.state.next_deadline().is_some(), "the records are not all updated yet");
    (0..100).for_each(|_| cluster.wait(1));
    assert_eq!(names(&cluster), ["purge", "dump", "task"]);
    assert_eq!(cluster.state.next_deadline(), None);
}
