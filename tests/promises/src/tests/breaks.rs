//! The ways to break a history that is right, and who has to find each.

use std::sync::Arc;
use std::time::Duration;

use stint_core::{AttemptEnd, CapacityMap, Event, Job, LeaseId, Status, Timestamp, WorkerStatus};

use super::right::PLACE;
use super::rules;
use crate::{
    Answer, Ask, BOUNDS, CAPACITY, FENCE, History, KEPT, LEASE, LIMITS, LINES, ONE_LOG, Promise,
    READS, RESULTS, TABLE, TICKS, TOLD,
};

/// What is broken, who has to find it, how it is broken, and what is said of it.
pub(super) type Break = (&'static str, Promise, fn(&mut History), &'static str);

pub(super) const BREAKS: &[Break] = &[
    ("an accepted job is lost", KEPT, lose_job, "is in no entry"),
    ("one submission is two jobs", KEPT, submit_twice, "is two jobs"),
    ("a job is accepted before it is committed", KEPT, accept_early, "tells of a job"),
    ("a job comes from nowhere", KEPT, forget_calls, "nobody had asked"),
    ("a replica has lost a job", KEPT, lose_final, "on two"),
    ("a replica has another end", KEPT, other_final, "on two"),
    ("a job has become another one", KEPT, other_key, "has become another job"),
    ("what is over changes", KEPT, other_record, "is not the same"),
    ("a job fails by itself", KEPT, fail, "nobody has wanted this"),
    ("what was refused is done", KEPT, refuse_all, "was refused, and is"),
    ("what was deleted is there", KEPT, undelete, "it was deleted, and is there"),
    ("a job has two leases", LEASE, two_leases, "has two leases"),
    ("a job that is over has a lease", LEASE, never_end, "is done, and has 1 leases"),
    ("a worker runs what no job says", LEASE, forget_runs, "and its jobs say"),
    ("a lease is given again", LEASE, lease_again, "was given after"),
    ("a lease comes from nowhere", LEASE, lease_of_another, "nobody has given"),
    ("lines of an older lease are taken", LEASE, stale_lines, "its lease is"),
    ("a lease is over before its time", LEASE, early_expiry, "is over after"),
    ("a result is not that of its run", RESULTS, other_code, "it exited with"),
    ("a result is told while its run goes on", RESULTS, early_result, "and Some(Run"),
    ("a job is claimed while its lost run goes on", RESULTS, late_end, "its lease is over"),
    ("a run was not started, and is there", RESULTS, not_started, "was not started"),
    ("more jobs run than may", LIMITS, rules::too_many, "max_running of"),
    ("more jobs of a key run than may", LIMITS, rules::too_many_of_a_key, "max_running_per_key"),
    ("more jobs start than may", LIMITS, rules::too_soon, "the rate"),
    ("a failure is told to nobody", TOLD, rules::untold, "are not told"),
    ("a failure is told that was none", TOLD, rules::made_up, "has not happened"),
    ("two runs overlap", FENCE, overlap, "overlap"),
    ("a run never ends and another begins", FENCE, no_end, "overlap"),
    ("a run begins before its claim", FENCE, run_early, "had no lease"),
    ("a lease is run twice", FENCE, run_twice, "was run twice"),
    ("a tick is missing", TICKS, skip_tick, "was next"),
    ("a tick is two jobs", TICKS, tick_twice, "was next"),
    ("a tick comes before its time", TICKS, tick_early, "when it is"),
    ("a job of a cron belongs to no tick", TICKS, untold_tick, "belongs to no tick"),
    ("a tick has no job", TICKS, tick_without_job, "is not one job"),
    ("a cron goes with ticks undecided", TICKS, late_deletion, "nobody knows of"),
    ("a worker has more than it can", CAPACITY, overdraw, "are taken at"),
    ("what is in use is counted wrongly", CAPACITY, miscount, "are taken at"),
    ("a read is stale", READS, stale_read, "fits nothing"),
    ("a read goes back", READS, read_back, "fits nothing"),
    ("a read shows what is not committed", READS, early_read, "fits nothing"),
    ("a read has another time", READS, other_time, "fits nothing"),
    ("a cancellation does nothing", READS, void_cancel, "fits nothing"),
    ("a job that is there is not found", READS, not_found, "fits nothing"),
    ("a job is shown as something else", READS, other_status, "fits nothing"),
    ("a job that is back is not canceled", READS, void_mark, "fits nothing"),
    ("a job is canceled for nobody", READS, forget_calls, "nobody wanted"),
    ("the queue outgrows its bound", BOUNDS, outgrow, "entry"),
    ("what is over stays", BOUNDS, leak, "bytes stay"),
    ("too much is accepted", BOUNDS, accept_too_much, "TooMuch"),
    ("a page is too long", BOUNDS, long_page, "Page"),
    ("an entry is missing", ONE_LOG, lose_entry, "follows"),
    ("a term goes back", ONE_LOG, term_back, "has term"),
    ("a clock that is wrong is the time", ONE_LOG, clock_wins, "no more than one clock"),
    ("time goes back", ONE_LOG, time_back, "and was"),
    ("a job that is over runs again", TABLE, run_again, "became running after done"),
    ("a job begins as it should not", TABLE, born_running, "became running after nothing"),
    ("a line is missing", LINES, lose_line, "has 1 lines, then"),
    ("lines change their order", LINES, swap_lines, "of its run was due"),
    ("a replica has lost a line", LINES, lose_final_line, "has other lines"),
    ("a replica has another line", LINES, other_line, "has other lines"),
];

/// Changes what happened.
pub(super) fn edit(seen: &mut History, mut change: impl FnMut(&mut Vec<Event>)) {
    for entry in seen.entries.values_mut() {
        let mut events = entry.events.to_vec();
        change(&mut events);
        entry.events = events.into();
    }
}

pub(super) fn with(job: &Arc<Job>, change: impl FnOnce(&mut Job)) -> Arc<Job> {
    let mut job = Job::clone(job);
    change(&mut job);
    Arc::new(job)
}

fn lose_job(seen: &mut History) {
    edit(seen, |events| events.retain(|event| !matches!(event, Event::Submitted(_))));
}

fn submit_twice(seen: &mut History) {
    edit(seen, |events| {
        let again = events.iter().find_map(|event| match event {
            Event::Submitted(job) if job.cron.is_none() => Some(with(job, |job| {
                job.id = job.id.derive(job.created_at, "again");
                job.retry_from = job.id;
            })),
            _ => None,
        });
        events.extend(again.map(Event::Submitted));
    });
}

fn accept_early(seen: &mut History) {
    for call in &mut seen.calls {
        (call.began, call.ended) = (Duration::ZERO, Duration::ZERO);
    }
}

fn forget_calls(seen: &mut History) {
    seen.calls.clear();
}

fn lose_final(seen: &mut History) {
    seen.finals.retain(|end| end.host != "two");
}

fn other_final(seen: &mut History) {
    for end in seen.finals.iter_mut().filter(|end| end.host == "two") {
        end.status = Some("running".to_owned());
    }
}

fn other_key(seen: &mut History) {
    seen.finals.iter_mut().for_each(|end| end.key = Some("bob-1".to_owned()));
}

fn other_record(seen: &mut History) {
    let all = seen.finals.iter_mut();
    all.for_each(|end| end.record = Some(format!("{} on {}", end.job, end.host)));
}

fn fail(seen: &mut History) {
    seen.finals.iter_mut().for_each(|end| end.status = Some("error".to_owned()));
}

fn refuse_all(seen: &mut History) {
    seen.calls.iter_mut().for_each(|call| call.answer = Answer::Refused(503));
}

fn undelete(seen: &mut History) {
    let deleted = seen.finals.iter_mut().filter(|end| end.status.as_deref() == Some("deleted"));
    deleted.for_each(|end| end.status = Some("done".to_owned()));
}

fn never_end(seen: &mut History) {
    edit(seen, |events| {
        for event in events {
            if let Event::Ended(job) = event {
                *job =
                    with(job, |job| job.attempts.iter_mut().for_each(|attempt| attempt.end = None));
            }
        }
    });
}

fn forget_runs(seen: &mut History) {
    for having in seen.entries.values_mut().flat_map(|entry| entry.workers.iter_mut()) {
        having.counted.as_mut().expect("it counts").1.clear();
    }
}

fn two_leases(seen: &mut History) {
    for entry in seen.entries.values_mut() {
        if let Some(hold) = entry.holds.first().cloned() {
            entry.holds.push(hold);
        }
    }
}

fn lease_again(seen: &mut History) {
    edit(seen, |events| {
        let again = events.iter().find(|event| matches!(event, Event::Claimed(_))).cloned();
        events.extend(again);
    });
}

fn lease_of_another(seen: &mut History) {
    for hold in seen.entries.values_mut().flat_map(|entry| entry.holds.iter_mut()) {
        hold.lease = LeaseId(77);
    }
}

fn stale_lines(seen: &mut History) {
    edit(seen, |events| {
        for event in events {
            if let Event::LinesAppended { lines, .. } = event {
                for line in lines {
                    line.text = "0 0".to_owned();
                }
            }
        }
    });
}

fn early_expiry(seen: &mut History) {
    let entry = seen.entries.values_mut().nth(3).expect("an entry");
    entry.workers.iter_mut().for_each(|having| having.status = WorkerStatus::Dead);
}

fn other_code(seen: &mut History) {
    seen.runs.iter_mut().for_each(|run| run.code = Some(7));
}

fn early_result(seen: &mut History) {
    seen.runs.iter_mut().for_each(|run| run.ended = None);
}

fn late_end(seen: &mut History) {
    lose(seen, &AttemptEnd::WorkerDead);
    for having in seen.entries.values_mut().flat_map(|entry| entry.workers.iter_mut()) {
        having.status = WorkerStatus::Dead;
    }
    early_result(seen);
}

fn not_started(seen: &mut History) {
    lose(seen, &AttemptEnd::CouldNotStart("there is no file".to_owned()));
}

/// Runs that ended by themselves have another end.
fn lose(seen: &mut History, end: &AttemptEnd) {
    edit(seen, |events| {
        for event in events {
            if let Event::Ended(job) = event {
                *job = with(job, |job| {
                    for attempt in &mut job.attempts {
                        attempt.end = attempt.end.take().map(|(at, _)| (at, end.clone()));
                    }
                });
            }
        }
    });
}

fn overlap(seen: &mut History) {
    let mut next = seen.runs.first().expect("a run").clone();
    (next.lease, next.began) = (LeaseId(99), next.began + Duration::from_micros(1));
    seen.runs.push(next);
}

fn no_end(seen: &mut History) {
    let first = seen.runs.first_mut().expect("a run");
    let mut next = first.clone();
    (next.lease, next.began) = (LeaseId(99), next.began + Duration::from_secs(100));
    first.ended = None;
    seen.runs.push(next);
}

fn run_early(seen: &mut History) {
    seen.runs.iter_mut().for_each(|run| run.began = Duration::ZERO);
}

fn run_twice(seen: &mut History) {
    let again = seen.runs.first().expect("a run").clone();
    seen.runs.push(again);
}

fn skip_tick(seen: &mut History) {
    let mut is_first = true;
    edit(seen, |events| {
        let before = events.len();
        if is_first {
            events.retain(|event| !matches!(event, Event::CronTicked(_)));
        }
        is_first &= before == events.len();
    });
}

fn tick_twice(seen: &mut History) {
    edit(seen, |events| {
        let again = events.iter().find(|event| matches!(event, Event::CronTicked(_))).cloned();
        events.extend(again);
    });
}

fn tick_early(seen: &mut History) {
    for entry in seen.entries.values_mut() {
        entry.time = Timestamp::from_ms(1);
    }
}

fn untold_tick(seen: &mut History) {
    edit(seen, |events| events.retain(|event| !matches!(event, Event::CronTicked(_))));
}

fn tick_without_job(seen: &mut History) {
    edit(seen, |events| events.retain(|event| !matches!(event, Event::Submitted(_))));
}

fn late_deletion(seen: &mut History) {
    for entry in seen.entries.values_mut() {
        if entry.events.iter().any(|event| matches!(event, Event::CronDeleted(_))) {
            entry.time = Timestamp::from_ms(entry.time.as_ms() + 60_000);
        }
    }
}

fn overdraw(seen: &mut History) {
    for having in seen.entries.values_mut().flat_map(|entry| entry.workers.iter_mut()) {
        having.capacity = CapacityMap::default();
    }
}

fn miscount(seen: &mut History) {
    for having in seen.entries.values_mut().flat_map(|entry| entry.workers.iter_mut()) {
        having.counted.as_mut().expect("it counts").0 =
            [(PLACE.to_owned(), 7)].into_iter().collect();
    }
}

/// The last read shows what the job was at first.
fn stale_read(seen: &mut History) {
    let first =
        seen.calls.iter().find(|call| call.ask == Ask::Read).expect("a read").answer.clone();
    let last = seen.calls.iter_mut().rev().find(|call| call.ask == Ask::Read).expect("a read");
    last.answer = first;
}

/// The first two reads are of one moment, and the later one shows less.
fn read_back(seen: &mut History) {
    let mut reads: Vec<_> = seen.calls.iter_mut().filter(|call| call.ask == Ask::Read).collect();
    let [one, two, ..] = reads.as_mut_slice() else { panic!("two reads") };
    std::mem::swap(&mut one.answer, &mut two.answer);
}

fn early_read(seen: &mut History) {
    let last =
        seen.calls.iter().rev().find(|call| call.ask == Ask::Read).expect("one").answer.clone();
    let first = seen.calls.iter_mut().find(|call| call.ask == Ask::Read).expect("a read");
    first.answer = last;
}

fn other_time(seen: &mut History) {
    for call in &mut seen.calls {
        if let Answer::Done(Some(shown)) = &mut call.answer {
            shown.updated = Timestamp::from_ms(1);
        }
    }
}

fn void_cancel(seen: &mut History) {
    edit(seen, |events| {
        events.retain(|event| match event {
            Event::CancelRequested(_) => false,
            Event::Ended(job) => job.status != Status::Cancel,
            _ => true,
        });
    });
    for entry in seen.entries.values_mut() {
        entry.jobs.retain(|shape| !shape.is_to_cancel);
    }
}

/// A job that is canceled while its worker comes back has no event for that, only a mark.
pub(super) fn mark(seen: &mut History, is_to_cancel: bool) {
    edit(seen, |events| events.retain(|event| !matches!(event, Event::CancelRequested(_))));
    for shape in seen.entries.values_mut().flat_map(|entry| entry.jobs.iter_mut()) {
        if shape.status == Status::CancelRequest {
            (shape.status, shape.is_to_cancel) = (Status::WorkerResurrection, is_to_cancel);
        }
    }
}

fn void_mark(seen: &mut History) {
    mark(seen, false);
}

fn other_status(seen: &mut History) {
    for shape in seen.entries.values_mut().flat_map(|entry| entry.jobs.iter_mut()) {
        if shape.status == Status::Running {
            shape.status = Status::CancelRequest;
        }
    }
}

fn not_found(seen: &mut History) {
    for call in seen.calls.iter_mut().filter(|call| call.ask == Ask::Read) {
        call.answer = Answer::NotFound;
    }
}

fn outgrow(seen: &mut History) {
    seen.entries.values_mut().for_each(|entry| entry.sizes.tick_records = 51);
}

fn leak(seen: &mut History) {
    seen.entries.values_mut().for_each(|entry| entry.sizes.text = 1 << 20);
}

fn accept_too_much(seen: &mut History) {
    let mut call = seen.calls.first().expect("a call").clone();
    (call.ask, call.answer) = (Ask::TooMuch, Answer::Done(None));
    seen.calls.push(call);
}

fn long_page(seen: &mut History) {
    let mut call = seen.calls.first().expect("a call").clone();
    (call.ask, call.answer) = (Ask::Page(10), Answer::Listed(11));
    seen.calls.push(call);
}

fn lose_entry(seen: &mut History) {
    seen.entries.remove(&3);
}

fn term_back(seen: &mut History) {
    seen.entries.values_mut().take(3).for_each(|entry| entry.term = 9);
}

fn time_back(seen: &mut History) {
    let first = seen.entries.values_mut().next().expect("an entry");
    first.time = Timestamp::from_ms(u64::MAX);
}

fn clock_wins(seen: &mut History) {
    let last = seen.entries.values_mut().next_back().expect("an entry");
    last.time = Timestamp::from_ms(last.time.as_ms() + 60_000);
}

fn run_again(seen: &mut History) {
    edit(seen, |events| {
        let again = events.iter().find_map(|event| match event {
            Event::Ended(job) if job.status == Status::Done => {
                Some(with(job, |job| job.status = Status::Running))
            }
            _ => None,
        });
        events.extend(again.map(Event::Claimed));
    });
}

fn born_running(seen: &mut History) {
    edit(seen, |events| {
        for event in events {
            if let Event::Submitted(job) = event {
                *job = with(job, |job| job.status = Status::Running);
            }
        }
    });
}

fn lose_line(seen: &mut History) {
    edit(seen, |events| {
        for event in events {
            if let Event::LinesAppended { lines, first: 0, .. } = event {
                lines.pop();
            }
        }
    });
}

fn swap_lines(seen: &mut History) {
    edit(seen, |events| {
        for event in events {
            if let Event::LinesAppended { lines, .. } = event {
                lines.reverse();
            }
        }
    });
}

fn lose_final_line(seen: &mut History) {
    for end in seen.finals.iter_mut().filter(|end| end.host == "two") {
        end.lines.as_mut().and_then(Vec::pop);
    }
}

fn other_line(seen: &mut History) {
    let lines = seen.finals.iter_mut().flat_map(|end| end.lines.iter_mut().flatten());
    lines.for_each(|(_, line)| line.push('x'));
}
