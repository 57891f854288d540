//! Compares indexed lists with a scan of all jobs, and counts their pages.

use std::collections::BTreeMap;

use stint_codec::facets_of_job;
use stint_core::{ActionName, CronId, Notification, Occasion, OnWorkerLoss, Status, Subject};
use stint_test_rng::Rng;

use super::*;
use crate::apply::persist::record;

const IDS: u64 = 300;
const ACTIONS: [&str; 3] = ["a", "ab", "b"];
const STATUSES: [Status; 6] = [
    Status::Done,
    Status::Error,
    Status::Cancel,
    Status::WorkerDead,
    Status::WorkerShutdown,
    Status::Deleted,
];

fn id(number: u64) -> [u8; 16] {
    u128::from(number).to_be_bytes()
}

fn open(dir: &TempDir) -> Store {
    Store::open(dir.path(), Identity { replica: 1, cluster: [1; 16] }).expect("a store")
}

fn open_indexed(dir: &TempDir) -> Store {
    let store = open(dir);
    store.state.index_by(facets_of_job);
    store
}

fn job(number: u64, cron: Option<u64>) -> Job {
    let mut job = pb::Job::decode(encode_job(&finished_job()).as_slice()).expect("a job");
    job.id = id(number).to_vec();
    let traits = Some(pb::ActionTraits::default());
    job.attempts.push(pb::Attempt { worker: 1, traits, ..pb::Attempt::default() });
    job.cron = cron.map(|cron| pb::CronLink { cron: id(cron).to_vec(), tick_ms: None });
    decode_job(&job.encode_to_vec()).expect("a job")
}

/// Returns a time at or next to the edge of a zone.
fn any_time(rng: &mut Rng) -> Timestamp {
    Timestamp::from_ms(
        ((rng.below(4) << 22) + (rng.below(6) << 12) + rng.below(3)).saturating_sub(1),
    )
}

fn any_action(rng: &mut Rng) -> ActionName {
    (*rng.one_of(&ACTIONS)).into()
}

fn any_job(rng: &mut Rng) -> Job {
    let mut job = job(rng.below(IDS), rng.one_in(3).then(|| rng.below(2)));
    job.spec.action = any_action(rng);
    job.spec.parameters = Some([("IN".to_owned(), (*rng.one_of(&ACTIONS)).to_owned())].into());
    job.status = *rng.one_of(&STATUSES);
    job.scheduled_at = any_time(rng);
    job.last_updated = if rng.one_in(20) { any_time(rng) } else { job.scheduled_at };
    let extra = job.extra_mut();
    extra.attempts[0].traits.on_worker_loss = OnWorkerLoss::Abandon;
    extra.worker = WorkerId::new(rng.below(3));
    extra.parent = rng.one_in(3).then(|| JobId::from_bytes(id(rng.below(2))));
    extra.retried_by = rng.one_in(3).then(|| JobId::from_bytes(id(1)));
    job
}

fn any_list(rng: &mut Rng) -> List {
    let mut filter = Filter::default();
    for _ in 0..rng.between(1, 3) {
        match rng.below(12) {
            0 => filter.action = Some(any_action(rng)),
            1 => filter.actions = Some(Arc::new([any_action(rng), any_action(rng)].into())),
            2 => filter.worker = WorkerId::new(rng.below(3)),
            3 => filter.since = Some(any_time(rng)),
            4 => filter.until = Some(any_time(rng)),
            5 => filter.ended_since = Some(any_time(rng)),
            6 => filter.ended_until = Some(any_time(rng)),
            7 => filter.parent = Some(JobId::from_bytes(id(rng.below(3)))),
            8 => filter.cron = Some(CronId::from_bytes(id(rng.below(3)))),
            9 => filter.text = Some((*rng.one_of(&["ab", "b", "N", "none"])).to_owned()),
            10 => filter.is_failed = true,
            _ => filter.statuses = [*rng.one_of(&STATUSES), *rng.one_of(&STATUSES)].into(),
        }
    }
    let order = *rng.one_of(&[Order::NewestFirst, Order::OldestFirst]);
    let from = PageStart { after: None, skip: rng.index(3) };
    List { filter, order, from, limit: *rng.one_of(&[7, 100]) }
}

/// Adds and replaces some jobs, and removes others as retention does.
fn change(state: &StateStore, jobs: &mut BTreeMap<JobId, Job>, rng: &mut Rng) {
    let added: Vec<_> = (0..30).map(|_| any_job(rng)).collect();
    state.put_records(&added.iter().map(record).collect::<Vec<_>>()).expect("a write");
    jobs.extend(added.into_iter().map(|job| (job.id, job)));
    let oldest = state.oldest(rng.index(12)).expect("a read").first;
    let removed: Vec<_> = oldest.iter().map(|ended| ended.id).collect();
    state.remove_records(&removed).expect("a write");
    jobs.retain(|id, _| !removed.contains(&id.to_bytes()));
}

fn install_own_snapshot(state: &StateStore) {
    state.write_checkpoint(1, b"", std::iter::empty()).expect("a checkpoint");
    let mut reader = state.snapshot().expect("a read").expect("a snapshot");
    let mut writer = state.receive().expect("free space");
    while let Some(frame) = reader.next_frame().expect("a frame") {
        writer.write_frame(&frame).expect("a write");
    }
    state.install(writer.finish().expect("a whole snapshot")).expect("a write");
}

fn is_indexed(store: &Store) -> bool {
    store.state.view().and_then(|view| view.is_indexed()).expect("a read")
}

fn assert_matches_scan(state: &StateStore, jobs: &BTreeMap<JobId, Job>, mut list: List, seed: u64) {
    let matching =
        jobs.values().filter(|it| it.status != Status::Deleted && list.filter.matches(it));
    let mut keys: Vec<_> = matching.map(ListKey::of).collect();
    keys.sort_by(|a, b| list.order.compare(a, b));
    let expected: Vec<_> = keys.iter().skip(list.from.skip).map(|key| key.id).collect();
    let mut found = Vec::new();
    for _ in 0..IDS {
        let (page, rest) = read_history(state, &list);
        found.extend(page.into_iter().map(|found| match found {
            Found::Finished(key) => JobId::from_bytes(key.id),
            Found::Live(job) => job.id,
        }));
        let Some(rest) = rest else { return assert_eq!(found, expected, "seed {seed}: {list:?}") };
        let action = &jobs[&rest.after.expect("a cursor").id].spec.action;
        let is_in_view = list.filter.actions.as_ref().is_none_or(|all| all.contains(action));
        assert!(is_in_view, "seed {seed}: the cursor names a job of {action}: {list:?}");
        list.from = rest;
    }
    panic!("seed {seed}: the list does not end: {list:?}");
}

#[test]
fn indexed_lists_match_a_scan() {
    let seeds = std::env::var("STINT_LIST_SEEDS").map_or(2, |it| it.parse().expect("a number"));
    for seed in 1..=seeds {
        let (mut rng, mut jobs) = (Rng::for_case(seed, 0), BTreeMap::new());
        let dir = TempDir::new().expect("a directory");
        let mut store = open_indexed(&dir);
        for step in 0..12 {
            change(&store.state, &mut jobs, &mut rng);
            match step {
                // A rollback to a version that does not maintain the index.
                2 | 9 => {
                    drop(store);
                    change(&open(&dir).state, &mut jobs, &mut rng);
                    store = open_indexed(&dir);
                }
                3 | 4 => assert!(store.state.index_more().expect("a write")),
                5 => while store.state.index_more().expect("a write") {},
                8 => assert!(store.state.shrink(|| true).expect("a rewrite")),
                10 => install_own_snapshot(&store.state),
                _ => {}
            }
            assert_eq!(is_indexed(&store), !matches!(step, 2..=4 | 9), "step {step}");
            for _ in 0..20 {
                assert_matches_scan(&store.state, &jobs, any_list(&mut rng), seed);
            }
        }
    }
}

#[test]
fn rare_matches_take_one_page() {
    let dir = TempDir::new().expect("a directory");
    let store = open_indexed(&dir);
    let at = |number: u64| Timestamp::from_ms(number * 1_000);
    let parent = JobId::from_bytes(id(0));
    let stored = |number: u64| {
        let mut job = job(number, (number % 200 == 1).then_some(0));
        (job.scheduled_at, job.last_updated) = (at(number), at(number));
        job.extra_mut().parent = (number % 200 == 2).then_some(parent);
        job.status = match number % 200 {
            3 => Status::Error,
            4 => Status::Done,
            _ => Status::Cancel,
        };
        record(&job)
    };
    store.state.put_records(&(0..600).map(stored).collect::<Vec<_>>()).expect("a write");
    let any = Filter::default;
    let filters = [
        (3, Filter { is_failed: true, ..any() }),
        (3, Filter { statuses: [Status::Error].into(), ..any() }),
        (3, Filter { statuses: [Status::Done].into(), ..any() }),
        (3, Filter { parent: Some(parent), ..any() }),
        (3, Filter { cron: Some(CronId::from_bytes(id(0))), ..any() }),
        (3, Filter { ended_since: Some(at(597)), ..any() }),
        (10, Filter { ended_since: Some(at(300)), ..any() }),
        (10, Filter { ended_until: Some(at(300)), ..any() }),
    ];
    for (count, filter) in filters {
        for order in [Order::NewestFirst, Order::OldestFirst] {
            let list = List { filter: filter.clone(), order, limit: 10, ..List::default() };
            let (page, rest) = read_history(&store.state, &list);
            assert_eq!((page.len(), rest.is_some()), (count, count == list.limit), "{list:?}");
        }
    }
}

#[test]
fn a_search_finds_the_wording_of_a_finished_notification() {
    let dir = TempDir::new().expect("a directory");
    let store = open_indexed(&dir);
    let notification = Notification {
        detail: Detail::from_stored("\0[1,3]".to_owned()),
        ..Notification::new(Occasion::Failure, Subject::Action("a".into()), Timestamp::from_ms(1))
    };
    let mut sent = finished_job();
    sent.spec.parameters = Some(notification.to_parameters());
    store.state.put_records(&[record(&sent)]).expect("a write");
    for (text, count) in [("exit code 3", 1), ("exit code 4", 0)] {
        let filter = Filter { text: Some(text.to_owned()), ..Filter::default() };
        let list = List { filter, limit: 10, ..List::default() };
        let (page, _) = read_history(&store.state, &list);
        assert_eq!(page.len(), count, "{text}");
    }
}

#[test]
fn a_search_matches_a_whole_field_in_json() {
    let dir = TempDir::new().expect("a directory");
    let store = open_indexed(&dir);
    for (payload, texts) in [
        (
            r#"{"user": {"tenantId": "small4"}, "n": [7]}"#,
            ["p.user.tenantId=small4", "p.n.0=7 p.user.tenantId=small4"],
        ),
        (
            r#"{"user": {"tenantId": "caf\u00e9 4"}, "$org": 4}"#,
            ["p.user.tenantId=café 4", "p.$org=4"],
        ),
    ] {
        let mut job = finished_job();
        job.spec.parameters = Some([("p".to_owned(), payload.to_owned())].into());
        store.state.put_records(&[record(&job)]).expect("a write");
        let count = |text: &str| {
            let filter = Filter { text: Some(text.to_owned()), ..Filter::default() };
            read_history(&store.state, &List { filter, limit: 10, ..List::default() }).0.len()
        };
        assert_eq!(texts.map(count), [1, 1], "{payload}");
        assert_eq!(texts.map(|text| count(text.trim_end_matches('4'))), [0, 0], "{payload}");
        assert_eq!(["p.tenantId=small4", "p.user.tenantId=Small4"].map(count), [0, 0], "{payload}");
    }
}

#[test]
fn case_counts_only_in_a_whole_value() {
    let dir = TempDir::new().expect("a directory");
    let store = open_indexed(&dir);
    let mut job = finished_job();
    job.spec.parameters = Some([("tenant".to_owned(), "aB3x".to_owned())].into());
    store.state.put_records(&[record(&job)]).expect("a write");
    for (text, count) in [("tenant=aB3x", 1), ("Tenant=aB3x", 1), ("tenant=Ab3X", 0), ("Ab3", 1)] {
        let filter = Filter { text: Some(text.to_owned()), ..Filter::default() };
        let (page, _) = read_history(&store.state, &List { filter, limit: 10, ..List::default() });
        assert_eq!(page.len(), count, "{text}");
    }
}

#[test]
fn a_successful_job_has_no_facet() {
    assert_eq!(facets_of_job(&encode_job(&finished_job())), (2, Vec::new()));
}
