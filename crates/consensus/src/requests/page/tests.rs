//! Tests of page boundaries.

mod indexes;

use prost::Message as _;
use stint_codec::{decode_job, encode_job};
use stint_core::{State, Timestamp, WorkerId};
use stint_proto::log::v1 as pb;
use stint_storage::{Identity, Record, Store};
use tempfile::TempDir;

use super::*;

/// Reads a page in a cluster that has no unfinished jobs and no renames.
fn read_history(state: &StateStore, list: &List) -> (VecDeque<Found>, Option<PageStart>) {
    let stored = State::default().filter_for_history(list.filter.clone());
    read(state, list, &stored, Scan::default(), &|_| true).expect("a page")
}

fn finished_job() -> Job {
    let (id, retry_from) = (vec![1; 16], vec![1; 16]);
    let spec = Some(pb::JobSpec { action: "encode".to_owned(), ..pb::JobSpec::default() });
    let job = pb::Job { id, retry_from, spec, status: 2, ..pb::Job::default() };
    decode_job(&job.encode_to_vec()).expect("a job")
}

/// Creates a history of `count` jobs, of which one in `rare` contains the search text.
fn history(count: u64, rare: u64) -> (TempDir, Store) {
    let dir = TempDir::new().expect("a directory");
    let replica = WorkerId::new(1).expect("an id").get();
    let store = Store::open(dir.path(), Identity { replica, cluster: [1; 16] }).expect("a store");
    let record = |number: u64| {
        let mut job = finished_job();
        job.id = JobId::from_bytes(u128::from(number).to_be_bytes());
        job.scheduled_at = Timestamp::from_ms(number / 3);
        let what = if number.is_multiple_of(rare) { "needle" } else { "hay" };
        job.spec.parameters = Some([("IN".to_owned(), what.to_owned())].into());
        Record {
            id: job.id.to_bytes(),
            scheduled_at: job.scheduled_at.as_ms(),
            action: job.spec.action.to_string(),
            worker: None,
            ended_at: number,
            output: None,
            listed: true,
            body: encode_job(&job),
        }
    };
    let numbers: Vec<_> = (0..count).collect();
    for some in numbers.chunks(5_000) {
        let records: Vec<_> = some.iter().map(|number| record(*number)).collect();
        store.state.put_records(&records).expect("the write succeeds");
    }
    (dir, store)
}

#[test]
fn a_page_scans_a_bounded_number_of_records() {
    let count = 900;
    let rare = count / 3;
    let (_dir, store) = history(count, rare);
    let filter = Filter { text: Some("needle".to_owned()), ..Filter::default() };
    let all: Vec<_> = (0..count).filter(|number| number.is_multiple_of(rare)).collect();
    for order in [Order::NewestFirst, Order::OldestFirst] {
        let (found, pages) = read_all_pages(&store.state, filter.clone(), order);
        let mut all: Vec<_> = all.iter().copied().map(u128::from).collect();
        if order == Order::NewestFirst {
            all.reverse();
        }
        assert_eq!(found, all[1..]);
        let scanned = usize::try_from(count).expect("a small number");
        assert!(pages >= scanned / LIST_RECORDS_MAX, "{pages} pages");
        assert!(pages <= scanned / LIST_RECORDS_MAX + 1, "{pages} pages");
    }
}

#[test]
fn both_orders_respect_the_time_range() {
    let (_dir, store) = history(300, 1);
    for (since, until) in [(None, None), (Some(10), None), (None, Some(50)), (Some(33), Some(33))] {
        let [since, until] = [since, until].map(|ms: Option<u64>| ms.map(Timestamp::from_ms));
        let filter = Filter { since, until, ..Filter::default() };
        let fits = |number: &u64| {
            let at = Timestamp::from_ms(number / 3);
            since.is_none_or(|since| since <= at) && until.is_none_or(|until| at <= until)
        };
        // The helper skips the first match.
        let all: Vec<_> = (0..300_u64).filter(fits).map(u128::from).collect();
        let (oldest_first, _) = read_all_pages(&store.state, filter.clone(), Order::OldestFirst);
        assert_eq!(oldest_first, all[1..], "{filter:?}");
        let (newest_first, _) = read_all_pages(&store.state, filter.clone(), Order::NewestFirst);
        let reversed: Vec<_> = all.iter().rev().skip(1).copied().collect();
        assert_eq!(newest_first, reversed, "{filter:?}");
    }
}

/// Reads all pages, skipping the first match. Returns the job IDs and the number of pages.
fn read_all_pages(state: &StateStore, filter: Filter, order: Order) -> (Vec<u128>, usize) {
    let mut list = List { filter, order, from: PageStart { after: None, skip: 1 }, limit: 100 };
    let (mut found, mut pages) = (Vec::new(), 0);
    loop {
        let (page, rest) = read_history(state, &list);
        pages += 1;
        found.extend(page.into_iter().map(|found| match found {
            Found::Finished(key) => u128::from_be_bytes(key.id),
            Found::Live(job) => panic!("{} should be in history", job.id),
        }));
        let Some(rest) = rest else { return (found, pages) };
        list.from = rest;
    }
}
