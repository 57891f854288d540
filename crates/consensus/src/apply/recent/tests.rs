//! Tests that the event buffer keeps whole entries and respects its limits.

use stint_core::{
    Command, Incarnation, JobId, JobSpec, Line, NewJob, Policy, Registration, Span, State, Stream,
    WorkerId,
};

use super::*;

fn at(index: u64) -> Position {
    Position { index, at: Timestamp::from_ms(1_000 + index) }
}

/// Returns the submission event of a job with `bytes` bytes of parameters.
fn submitted(bytes: usize) -> Event {
    let spec = JobSpec {
        action: "noop".into(),
        parameters: Some([("a".to_owned(), "x".repeat(bytes))].into()),
        capacity_map: None,
        deadline: None,
        stop_timeout: None,
    };
    let id = JobId::from_bytes([7; 16]);
    let new = NewJob {
        id,
        id_sequence: 0,
        spec,
        scheduled_at: None,
        retries: None,
        policy: Policy::default(),
        retry_from: None,
        retry_chain: None,
        origin: None,
        parent: None,
        start: None,
        extra: None,
    };
    let outcome = State::default().apply(Timestamp::from_ms(1_000), Command::Submit(new));
    let is_submission = |event: &Event| matches!(event, Event::Submitted(_));
    outcome.events.into_iter().find(is_submission).expect("the job is accepted")
}

/// Returns an output event with `lines` lines for the job of `event`.
fn output(event: &Event, lines: usize) -> Event {
    let job = Arc::clone(event.job().unwrap());
    let line = Line { stream: Stream::Out, text: "x".repeat(100) };
    Event::LinesAppended { job, first: 0, lines: vec![line; lines].into() }
}

/// Returns the entry indexes of the batch that starts at `from`.
fn indexes(recent: &Recent, from: u64, has_output: bool) -> Vec<u64> {
    let (batch, _) = recent.from(from, has_output).unwrap();
    batch.iter().map(|entry| entry.index).collect()
}

fn deleted() -> Event {
    Event::Deleted(JobId::from_bytes([7; 16]))
}

#[test]
fn events_can_be_read_from_any_retained_index() {
    let mut recent = Recent::after(Some(at(10)));
    recent.add(at(11), vec![deleted()]);
    assert_eq!(recent.ends(), (12, 11));
    recent.add(at(12), vec![]);
    assert_eq!(recent.ends(), (12, 11), "an entry without events wakes no subscriber");
    recent.add(at(13), vec![deleted(), deleted()]);
    assert_eq!(indexes(&recent, 11, false), [11, 13]);
    let (batch, next) = recent.from(12, false).unwrap();
    let [entry] = batch.as_slice() else { panic!("{batch:?}") };
    assert_eq!((entry.index, entry.at, entry.events.len()), (13, at(13).at, 2));
    assert_eq!((next, recent.next(), recent.at()), (14, 14, at(13).at));
}

#[test]
fn the_log_begins_with_entry_0() {
    let mut recent = Recent::after(None);
    recent.add(at(0), vec![deleted()]);
    assert_eq!(indexes(&recent, 0, true), [0]);
}

#[test]
fn a_cursor_in_the_future_does_not_move() {
    let mut recent = Recent::after(Some(at(10)));
    recent.add(at(11), vec![deleted()]);
    let (batch, next) = recent.from(100, true).unwrap();
    assert_eq!((batch.len(), next), (0, 100));
}

#[test]
fn reading_before_the_first_entry_is_too_old() {
    let recent = Recent::after(Some(at(10)));
    assert_eq!(recent.from(10, true).unwrap_err(), TooOld { oldest: 11 });
    assert_eq!(recent.from(11, true).unwrap().1, 11);
}

#[test]
fn output_events_do_not_evict_other_events() {
    let mut recent = Recent::after(None);
    let job = submitted(0);
    recent.add(at(1), vec![job.clone()]);
    for index in 2..100_000 {
        let event = if index % 100 == 0 { deleted() } else { output(&job, 3) };
        recent.add(at(index), vec![event]);
    }
    assert_eq!(recent.changes.entries.len(), 1_000, "all non-output events are retained");
    let TooOld { oldest } = recent.from(1, true).unwrap_err();
    assert!((50_000..98_900).contains(&oldest), "output is kept from {oldest} on");
    let found = indexes(&recent, 98_990, true);
    assert!(found.is_sorted() && found.starts_with(&[98_990, 98_991]), "{found:?}");
    assert!(found.contains(&99_000), "{found:?}");
    let (batch, _) = recent.from(oldest, true).unwrap();
    let Event::LinesAppended { lines, .. } = &batch[0].events[0] else { panic!("{batch:?}") };
    assert_eq!(lines.line_count(), 0, "events do not retain lines");
}

#[test]
fn an_oversized_entry_is_still_delivered() {
    let mut recent = Recent::after(None);
    let jobs = (0..100).map(|_| submitted(EVENTS_BYTES_MAX / 100));
    recent.add(at(0), jobs.flat_map(|job| [job.clone(), job]).collect());
    assert!(recent.changes.bytes < 2 * EVENTS_BYTES_MAX, "{} bytes", recent.changes.bytes);
    assert_eq!(recent.from(0, false).map(|(batch, _)| batch.len()), Ok(1));
}

#[test]
fn large_events_are_evicted_by_size() {
    let mut recent = Recent::after(None);
    let large = submitted(200 * 1024);
    for index in 1..=200 {
        recent.add(at(index), vec![large.clone()]);
    }
    let latest = recent.changes.entries.len();
    assert!((60..=EVENTS_BYTES_MAX / (200 * 1024)).contains(&latest), "{latest} are kept");
    assert!(recent.changes.bytes <= EVENTS_BYTES_MAX, "{} bytes", recent.changes.bytes);
    for index in 201..20_000 {
        recent.add(at(index), vec![submitted(1)]);
    }
    assert!(recent.changes.bytes <= EVENTS_BYTES, "{} bytes", recent.changes.bytes);
    assert!(recent.changes.entries.len() > EVENTS_RETAINED_MIN, "{}", recent.changes.entries.len());
    let sum: usize = recent.changes.entries.iter().map(|(_, bytes)| bytes).sum();
    assert_eq!(recent.changes.bytes, sum);
}

#[test]
fn a_batch_contains_only_whole_entries() {
    let mut recent = Recent::after(None);
    let large = submitted(200 * 1024);
    for index in 1..=5 {
        recent.add(at(index), vec![large.clone(), large.clone()]);
    }
    let (mut next, mut seen) = (1, Vec::new());
    while next <= 5 {
        let (batch, after) = recent.from(next, true).unwrap();
        assert_eq!(batch.len(), 1, "{batch:?}");
        seen.extend(batch.iter().map(|entry| (entry.index, entry.events.len())));
        next = after;
    }
    assert_eq!(seen, [1, 2, 3, 4, 5].map(|index| (index, 2)));
}

#[test]
fn a_workers_event_size_grows_with_its_registration() {
    let bytes = |capacities: usize| {
        let registration = Registration {
            previous: stint_core::Previous::default(),
            worker: WorkerId::new(1).unwrap(),
            incarnation: Incarnation(1),
            capacity: (0..capacities).map(|i| (format!("capacity {i}"), 1)).collect(),
            actions: [].into(),
            ttl: Span::from_ms(10_000),
            profile: None,
        };
        let at = Timestamp::from_ms(1_000);
        let outcome = State::default().apply(at, Command::Register(registration));
        Event::memory_bytes(&outcome.events)
    };
    assert!(bytes(50) >= bytes(0) + 50 * "capacity 0".len());
}

#[test]
fn compaction_events_count_their_job_ids() {
    let mut recent = Recent::after(None);
    let ids = vec![JobId::from_bytes([7; 16]); 10_000];
    for index in 0..1_000 {
        recent.add(at(index), vec![Event::Compacted(ids.clone())]);
    }
    let retained = recent.changes.entries.len() * size_of_val(ids.as_slice());
    assert!(retained <= EVENTS_BYTES_MAX, "{retained} bytes");
}

/// Adds an entry of 100 kB for a team. The buffer holds about 160 of them.
fn add_large(recent: &mut Recent, index: u64, team: &str) {
    recent.add(at(index), vec![submitted(100_000)]);
    recent.add_for_team(team.into(), part(index, 0));
}

fn part(index: u64, number: u32) -> TeamPart {
    TeamPart { position: at(index), events: vec![(number, deleted())], bytes: 100_000 }
}

/// Reads to the end as a watch of these teams does.
fn read_as(recent: &Recent, mut from: u64, teams: &[&str]) -> Result<Vec<u64>, TooOld> {
    let teams: Vec<_> = teams.iter().map(|team| TeamName::from(*team)).collect();
    let mut found = Vec::new();
    while from < recent.next() {
        let (batch, next) = recent.of_teams(from, &teams)?;
        found.extend(batch.iter().map(|entry| entry.index));
        from = next;
    }
    Ok(found)
}

#[test]
fn teams_read_only_their_own_entries() {
    let mut recent = Recent::after(Some(at(10)));
    for (index, team) in (11..).zip(["a", "b", "c", "a", "c"]) {
        add_large(&mut recent, index, team);
    }
    recent.add_for_team("b".into(), part(15, 0));
    assert_eq!(read_as(&recent, 11, &["a"]), Ok(vec![11, 14]));
    assert_eq!(read_as(&recent, 12, &["b", "c"]), Ok(vec![12, 13, 15]));
    assert_eq!(read_as(&recent, 11, &["d"]), Ok(vec![]));
    assert_eq!(read_as(&recent, 10, &["d"]), Err(TooOld { oldest: 11 }));
}

#[test]
fn a_flood_evicts_only_its_own_teams_events() {
    let mut recent = Recent::after(None);
    for index in 0..400 {
        add_large(&mut recent, index, if [3, 5, 390].contains(&index) { "quiet" } else { "busy" });
    }
    let too_old = Err(TooOld { oldest: recent.changes.oldest });
    assert_eq!(read_as(&recent, 0, &["quiet"]), Ok(vec![3, 5, 390]));
    assert_eq!(read_as(&recent, 6, &["busy"]), too_old);
    assert!(recent.of_teams(3, &["quiet".into(), "busy".into()]).is_err());
    assert_eq!(recent.bytes_of("quiet")[0], 300_000);
}

#[test]
fn reserved_events_keep_their_numbers() {
    let mut recent = Recent::after(None);
    recent.add(at(0), vec![deleted(); 9]);
    for (team, number) in [("a", 7), ("b", 2), ("c", 2), ("d", 4)] {
        recent.add_for_team(team.into(), part(0, number));
    }
    (1..200).for_each(|index| add_large(&mut recent, index, "busy"));
    let (batch, _) = recent.of_teams(0, &["a", "b", "c"].map(TeamName::from)).unwrap();
    assert_eq!(batch[0].numbered().map(|(_, number)| number).collect::<Vec<_>>(), [2, 7]);
}

#[test]
fn a_forgotten_team_never_skips_an_evicted_entry() {
    let mut recent = Recent::after(None);
    for index in 0..600 {
        add_large(&mut recent, index, &format!("team-{index}"));
    }
    assert!(read_as(&recent, 0, &["team-0"]).is_err());
    assert_eq!(read_as(&recent, recent.changes.oldest, &["team-500"]), Ok(vec![500]));
}
