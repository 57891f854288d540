//! Several crons on one action, of which at most one is unnamed.

use std::sync::Arc;

use stint_core::{
    Command, Cron, CronId, CronKey, CronPolicy, Event, Firing, NewCron, Overlap, Refusal,
    ScheduleName, SkipReason, Span, TickOutcome, Timestamp, limits,
};

use super::cluster::{ACTION, Cluster, job, new_cron, number, put_cron};

const START: u64 = 1_000_000;

fn at(seconds: u64) -> Timestamp {
    Timestamp::from_ms(START + seconds * 1_000)
}

fn key(name: Option<&str>) -> CronKey {
    CronKey { action: ACTION.into(), name: name.map(Into::into) }
}

/// Returns a cron with this name that ticks every ten seconds and skips overlapping ticks.
fn of_name(id: u8, name: Option<&str>) -> NewCron {
    let policy = CronPolicy { overlap: Overlap::Skip, ..CronPolicy::default() };
    NewCron {
        id: CronId::from_bytes([id; 16]),
        name: name.map(Into::into),
        schedule: "@every 10s".to_owned(),
        policy,
        anchor: at(0),
        next_run: at(10),
        ..new_cron()
    }
}

/// Returns a cluster that supports named crons.
fn cluster() -> Cluster {
    Cluster::at(START, &[])
}

fn cron(cluster: &Cluster, name: Option<&str>) -> Arc<Cron> {
    Arc::clone(cluster.state.cron(key(name)).expect("it exists"))
}

/// Fires a cron's next tick on time and returns its outcome.
fn fire(cluster: &mut Cluster, name: Option<&str>) -> TickOutcome {
    let cron = cron(cluster, name);
    let cursor = cron.next_run.expect("the cron has a next tick");
    cluster.now_ms = cluster.now_ms.max(cursor.as_ms());
    let firing = Firing {
        kind: None,
        cron: cron.key(),
        generation: cron.generation,
        cursor,
        passed: None,
        ticks: vec![cursor],
        has_more: false,
        times: Vec::new(),
        next_run: Some(cursor.plus(Span::from_ms(10_000))),
        day: None,
    };
    let (_, events) = cluster.ok(Command::Fire(vec![firing]));
    let ticked = |event| if let Event::CronTicked(ticked) = event { Some(ticked) } else { None };
    let ticked = events.into_iter().find_map(ticked).expect("a tick event");
    assert_eq!(ticked.cron, cron.key());
    ticked.record.fate
}

fn is_overlap_skip(fate: TickOutcome) -> bool {
    matches!(fate, TickOutcome::Skipped(skip) if skip.reason == SkipReason::Overlap)
}

#[test]
fn a_change_affects_only_the_named_cron() {
    let mut cluster = cluster();
    for (id, name) in [(1, None), (2, Some("daily")), (3, Some("weekly"))] {
        cluster.ok(put_cron(of_name(id, name)));
    }
    cluster.ok(put_cron(NewCron { retries: Some(3), ..of_name(4, Some("daily")) }));
    cluster.ok(Command::PauseCron { cron: key(Some("weekly")) });
    let summary = |cron: &Arc<Cron>| (cron.name.clone(), cron.retries, cron.is_paused());
    let named = |name: &str| Some(ScheduleName::from(name));
    let all: Vec<_> = cluster.state.crons().map(summary).collect();
    let expected =
        [(None, None, false), (named("daily"), Some(3), false), (named("weekly"), None, true)];
    assert_eq!(all, expected);
    cluster.ok(Command::DeleteCron { cron: ACTION.into(), undecided: None });
    assert_eq!(cluster.state.crons().len(), 2);
    for gone in [None, Some("monthly")] {
        let delete = Command::DeleteCron { cron: key(gone), undecided: None };
        assert_eq!(cluster.apply(delete).reply, Err(Refusal::NoSuchCron(key(gone))));
    }
    cluster.check();
}

#[test]
fn overlap_ignores_jobs_of_other_crons() {
    let mut cluster = cluster();
    cluster.ok(put_cron(of_name(1, None)));
    cluster.ok(put_cron(of_name(2, Some("daily"))));
    for name in [None, Some("daily")] {
        assert!(matches!(fire(&mut cluster, name), TickOutcome::Fired(_)), "{name:?}");
    }
    for name in [None, Some("daily")] {
        assert!(is_overlap_skip(fire(&mut cluster, name)), "{name:?}");
    }
    cluster.check();
}

#[test]
fn an_unnamed_cron_inherits_jobs_of_its_predecessor() {
    let mut cluster = cluster();
    cluster.ok(put_cron(of_name(1, None)));
    fire(&mut cluster, None);
    cluster.ok(Command::DeleteCron { cron: ACTION.into(), undecided: None });
    cluster.ok(put_cron(NewCron { next_run: at(60), ..of_name(2, None) }));
    cluster.ok(put_cron(NewCron { next_run: at(60), ..of_name(3, Some("daily")) }));
    assert!(is_overlap_skip(fire(&mut cluster, None)));
    assert!(!is_overlap_skip(fire(&mut cluster, Some("daily"))));
    cluster.check();
}

#[test]
fn a_cron_stays_paused_until_explicitly_resumed() {
    let mut cluster = cluster();
    let put = |paused| put_cron(NewCron { paused, ..of_name(1, Some("daily")) });
    cluster.ok(put(Some(true)));
    assert!(cron(&cluster, Some("daily")).is_paused());
    assert_eq!(cluster.state.next_cron_due(), None);
    let (_, events) = cluster.ok(put(None));
    assert_eq!(events, [], "omitting `paused` keeps the pause");
    cluster.ok(put_cron(NewCron { paused: Some(false), ..of_name(2, Some("daily")) }));
    assert!(!cron(&cluster, Some("daily")).is_paused());
    assert_eq!(cluster.state.next_cron_due(), Some(at(10)));
    cluster.check();
}

#[test]
fn a_manual_change_keeps_a_cron_in_its_set() {
    let mut cluster = cluster();
    let of_set = |set: Option<&str>| NewCron { set: set.map(Into::into), ..of_name(1, None) };
    let other = |new| NewCron { id: CronId::from_bytes([9; 16]), ..new };
    let set = |cluster: &Cluster| cron(cluster, None).set.clone();
    cluster.ok(put_cron(of_set(None)));
    cluster.ok(put_cron(other(of_set(Some("shop")))));
    assert_eq!(set(&cluster).as_deref(), Some("shop"), "the set adopts an identical cron");
    cluster.ok(put_cron(other(of_set(None))));
    cluster.ok(put_cron(NewCron { paused: Some(true), ..other(of_set(None)) }));
    assert_eq!(set(&cluster).as_deref(), Some("shop"), "the cron still matches its set");
    cluster.ok(put_cron(NewCron { retries: Some(1), ..other(of_set(None)) }));
    assert_eq!(set(&cluster).as_deref(), Some("shop"));
    cluster.check();
}

#[test]
fn invalid_cron_names_are_refused() {
    let mut cluster = cluster();
    for name in ["", "a b", "a/b", &"a".repeat(limits::CRON_NAME_BYTES_MAX + 1)] {
        let refusal = Refusal::BadCronName(name.to_owned());
        assert_eq!(cluster.apply(put_cron(of_name(1, Some(name)))).reply, Err(refusal));
    }
    let set = |bytes| NewCron { set: Some("a".repeat(bytes).into()), ..of_name(1, None) };
    cluster.assert_over_limit("set", put_cron(set(limits::NAME_BYTES_MAX + 1)));
    cluster.ok(put_cron(set(limits::NAME_BYTES_MAX)));
    cluster.check();
}

#[test]
fn one_action_can_have_all_the_crons() {
    let mut cluster = cluster();
    let limit = limits::CRONS_MAX;
    let of = |n: usize| {
        let id = CronId::from_bytes(job(number(n)).to_bytes());
        put_cron(NewCron { id, ..of_name(1, Some(&n.to_string())) })
    };
    for n in 0..limit {
        cluster.ok(of(n));
    }
    assert_eq!(cluster.apply(of(limit)).reply, Err(Refusal::TooManyCrons { limit }));
    cluster.check();
}
