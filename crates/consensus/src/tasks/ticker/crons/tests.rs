//! Tests that plan due ticks as the leader does, and apply them to a state.

use stint_core::{
    CronId, CronPolicy, Day, Declare, DeclaredChange, Level, Missed, NewCron, Outcome, SkipReason,
    State, Timeout,
};
use stint_schedule::Schedule;

use super::*;

const SECOND: u64 = 1_000;
/// The start of a minute.
const START: u64 = 1_700_000_040_000;

fn at(ms: u64) -> Timestamp {
    Timestamp::from_ms(ms)
}

fn put(state: &mut State, action: &str, schedule: &str, policy: CronPolicy) {
    let anchor = at(START);
    let cron = NewCron {
        id: CronId::from_bytes([7; 16]),
        name: None,
        set: None,
        paused: None,
        spec: JobSpec {
            action: action.into(),
            parameters: None,
            capacity_map: None,
            deadline: None,
            stop_timeout: None,
        },
        retries: None,
        schedule: schedule.to_owned(),
        time_zone: None,
        policy,
        anchor,
        next_run: Schedule::parse(schedule, None).unwrap().first_run(anchor).unwrap(),
        undecided: None,
    };
    let outcome: Outcome = state.apply(anchor, Command::PutCron(Box::new(cron)));
    assert!(outcome.reply.is_ok(), "{outcome:?}");
}

fn new_state() -> State {
    let mut state = State::default();
    state.apply(Timestamp::ZERO, Command::RaiseLevel { to: Level::NEWEST });
    state
}

fn with_cron(schedule: &str, policy: CronPolicy) -> State {
    let mut state = new_state();
    put(&mut state, "sleep", schedule, policy);
    state
}

fn due(state: &State, now: u64) -> Vec<Due> {
    let due = state.crons_due(at(now));
    due.map(|cron| (Arc::clone(cron), state.allowed_days(&cron.policy))).collect()
}

fn planned(state: &State, now: u64, ticks_max: usize) -> Firing {
    let due = due(state, now);
    let (cron, days) = due.first().expect("a cron is due");
    plan_firing(cron, days.as_ref(), at(now), ticks_max).unwrap()
}

#[test]
fn a_firing_lists_the_due_ticks_and_the_next_run() {
    let state = with_cron("*/10 * * * * *", CronPolicy::default());
    assert_eq!(state.next_cron_due(), Some(at(START + 10 * SECOND)));
    let firing = planned(&state, START + 35 * SECOND, 128);
    assert_eq!(firing.ticks, [10, 20, 30].map(|s| at(START + s * SECOND)));
    assert_eq!((firing.passed, firing.has_more), (None, false));
    assert_eq!(firing.next_run, Some(at(START + 40 * SECOND)));

    let firing = planned(&state, START + 35 * SECOND, 2);
    assert_eq!(firing.ticks, [10, 20].map(|s| at(START + s * SECOND)));
    assert!(firing.has_more);
    assert_eq!(firing.next_run, Some(at(START + 30 * SECOND)));
}

#[test]
fn jitter_delays_a_tick() {
    let jitter = Timeout::parse("1h").unwrap();
    let state = with_cron("*/10 * * * * *", CronPolicy { jitter, ..CronPolicy::default() });
    let due = state.next_cron_due().unwrap();
    assert!(due > at(START + 10 * SECOND), "the jitter offset is zero");
    assert!(state.crons_due(at(due.as_ms() - 1)).next().is_none());
    let firing = planned(&state, due.as_ms(), 128);
    assert_eq!(firing.ticks, [at(START + 10 * SECOND)]);
    assert_eq!(firing.next_run, Some(at(START + 20 * SECOND)));
}

/// Fires ticks as the leader would until none is due. Returns the number of entries.
fn catch_up(state: &mut State, now: u64) -> usize {
    for entries in 0..10_000 {
        let due = due(state, now);
        if due.is_empty() {
            return entries;
        }
        let plan = plan_firings(&due, at(now));
        assert!(plan.failed.is_empty());
        assert!(state.apply(at(now), Command::Fire(plan.firings)).reply.is_ok());
    }
    panic!("the cron never catches up");
}

#[test]
fn every_tick_of_a_one_day_outage_is_counted() {
    for (missed, name) in Missed::ALL.map(|one| (one, one.name())) {
        let mut state = with_cron("* * * * * *", CronPolicy { missed, ..CronPolicy::default() });
        let now = START + 86_400 * SECOND;
        let entries = catch_up(&mut state, now);
        let cron = state.cron("sleep").unwrap();
        let counts = &cron.history.counts;
        let skipped: u64 = counts.skipped.values().sum();
        assert_eq!(counts.fired + skipped, 86_400, "{name}");
        // Ticks in the last ten seconds count as on time: 11, including both ends.
        let fired = if missed == Missed::All { 1_000 } else { 11 };
        assert_eq!(counts.fired, fired, "{name}");
        let too_many = counts.skipped.get(&SkipReason::TooMany).copied().unwrap_or(0);
        assert_eq!(too_many > 0, missed == Missed::All, "{name}: {counts:?}");
        assert_eq!(cron.next_run, Some(at(now + SECOND)), "{name}");
        assert!(entries <= 20, "{name}: {entries} entries");
        stint_core::invariant::check(&state).unwrap();
    }
}

#[test]
fn one_firing_skips_a_backlog_of_any_length() {
    for schedule in ["* * * * * *", "@every 1s"] {
        let state = with_cron(schedule, CronPolicy::default());
        let now = START + 400 * DAY;
        let passed = planned(&state, now, 128).passed.unwrap();
        assert_eq!((passed.last, passed.count), (at(now - 1_000 * SECOND), 400 * 86_400 - 1_000));
    }
}

#[test]
fn the_default_policy_runs_one_missed_tick() {
    let mut state = with_cron("@hourly", CronPolicy::default());
    // 35 minutes after the last tick.
    let now = at(START).as_ms() / 3_600_000 * 3_600_000 + 10 * 3_600_000 + 2_100_000;
    catch_up(&mut state, now);
    let counts = &state.cron("sleep").unwrap().history.counts;
    assert_eq!(counts.fired, 1);
    assert_eq!(counts.skipped.values().sum::<u64>(), 9);
}

#[test]
fn many_due_crons_share_one_entry() {
    let mut all = Vec::new();
    for _ in 0..FIRINGS_PER_ENTRY_MAX {
        let state = with_cron("* * * * * *", CronPolicy::default());
        all.extend(due(&state, START + 60 * SECOND));
    }
    let plan = plan_firings(&all, at(START + 60 * SECOND));
    assert_eq!(plan.firings.len(), FIRINGS_PER_ENTRY_MAX);
    let ticks: usize = plan.firings.iter().map(|firing| firing.ticks.len()).sum();
    assert!(ticks <= TICKS_PER_ENTRY_MAX);
    assert!(plan.firings.iter().all(|firing| !firing.ticks.is_empty() && firing.has_more));
}

#[test]
fn large_jobs_limit_the_firings_per_entry() {
    let mut cron = Cron::clone(
        with_cron("* * * * * *", CronPolicy::default()).cron("sleep").expect("the cron exists"),
    );
    let value = "x".repeat(200 * 1024);
    cron.spec.parameters = Some([("a".to_owned(), value)].into());
    let cron = Arc::new(cron);
    let due: Vec<_> = (0..FIRINGS_PER_ENTRY_MAX).map(|_| (Arc::clone(&cron), None)).collect();
    let plan = plan_firings(&due, at(START + SECOND));
    assert!((1..=32).contains(&plan.firings.len()), "{}", plan.firings.len());
}

#[test]
fn an_invalid_schedule_does_not_block_others() {
    let state = with_cron("* * * * * *", CronPolicy::default());
    let cron = state.cron("sleep").unwrap();
    let mut invalid = Cron::clone(cron);
    invalid.time_zone = Some("Mars/Olympus".to_owned());
    let plan =
        plan_firings(&[(Arc::new(invalid), None), (Arc::clone(cron), None)], at(START + SECOND));
    assert_eq!((plan.failed.len(), plan.firings.len()), (1, 1));
}

/// Returns a state with a cron that excludes its second day, a Wednesday.
fn without_wednesday(schedule: &str, missed: Missed) -> State {
    let mut state = new_state();
    let wednesday = Day(i32::try_from(START / DAY + 1).unwrap());
    let name = "wednesday".to_owned();
    let new = DeclaredChange::PutCalendar { name: name.clone(), days: [wednesday].into() };
    let declare = Declare { set: "all".into(), revision: 0, changes: vec![new] };
    assert!(state.apply(at(START), Command::Declare(Box::new(declare))).reply.is_ok());
    let policy = CronPolicy { missed, except: [name].into(), ..CronPolicy::default() };
    put(&mut state, "sleep", schedule, policy);
    state
}

const DAY: u64 = 86_400 * SECOND;
/// The end of the first day.
const MIDNIGHT: u64 = (START / DAY + 1) * DAY;

fn counts(state: &State) -> (u64, Vec<(&'static str, u64)>) {
    let counts = &state.cron("sleep").unwrap().history.counts;
    (counts.fired, counts.skipped.iter().map(|(reason, count)| (reason.name(), *count)).collect())
}

#[test]
fn ticks_on_an_excluded_day_are_skipped() {
    // The due ticks run from 23:00 on the first day to midnight at the end of the second.
    let mut state = without_wednesday("@hourly", Missed::All);
    let firing = planned(&state, MIDNIGHT + DAY, 128);
    assert_eq!(firing.ticks, [at(MIDNIGHT - 3_600 * SECOND)]);
    assert_eq!((firing.next_run, firing.has_more), (Some(at(MIDNIGHT)), true));
    assert_eq!(catch_up(&mut state, MIDNIGHT + DAY), 3);
    assert_eq!(counts(&state), (2, vec![("calendar", 24)]));
}

#[test]
fn a_missed_tick_before_an_excluded_day_still_runs() {
    let mut state = without_wednesday("* * * * *", Missed::One);
    catch_up(&mut state, MIDNIGHT + DAY - SECOND);
    let missed = (MIDNIGHT - START) / (60 * SECOND) - 2;
    assert_eq!(counts(&state), (1, vec![("missed", missed), ("calendar", 1_440)]));
}

#[test]
fn excluded_days_do_not_count_toward_catch_up() {
    let mut state = without_wednesday("* * * * * *", Missed::All);
    let entries = catch_up(&mut state, MIDNIGHT + DAY + 99 * SECOND);
    let (fired, skipped) = counts(&state);
    // 100 ticks from the third day, and the last 900 from the first.
    assert_eq!(fired, 1_000);
    let too_many = (MIDNIGHT - START) / SECOND - 1 - 900;
    assert_eq!(skipped, [("too_many", too_many), ("calendar", 86_400)]);
    assert!(entries <= 40, "{entries} entries");
    stint_core::invariant::check(&state).unwrap();
}
