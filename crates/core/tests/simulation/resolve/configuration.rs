//! Generates commands for crons, action configs and settings.

use std::collections::BTreeSet;

use stint_core::{
    ActionConfig, ActionConfigId, ActionName, Change, Command, Cron, CronId, CronKey, CronPolicy,
    Day, Firing, Generation, Missed, NewCron, Overlap, Parameters, Passed, SettingsChange, Timeout,
    Timestamp,
};

use super::declared::CALENDARS;
use super::{action, numbered, pick, spec};
use crate::simulation::model::Model;
use crate::simulation::script::Op;

/// Returns the step's command, or `None` if the step is of another kind or has no target.
pub(super) fn resolve(op: &Op, model: &Model) -> Option<Command> {
    let action_of = |number: u64| ActionName::from(action(number));
    Some(match op {
        Op::PutCron { .. } => Command::PutCron(Box::new(new_cron(op, model)?)),
        Op::PutCronAgain { number, is_altered } => {
            let crons = &model.configuration.crons;
            let cron = crons.get(pick(*number, crons.len().max(1)))?;
            Command::PutCron(Box::new(again(cron, *is_altered)))
        }
        Op::DeleteCron(number) => {
            let cron = key(*number / 5, action(*number));
            let undecided = undecided(&cron, number / 7, model).map(Box::new);
            Command::DeleteCron { cron, undecided }
        }
        Op::Fire { .. } => Command::Fire(firings(op, model)?),
        Op::PauseCron(number) => Command::PauseCron { cron: cron_of(*number, model) },
        Op::ResumeCron(number) => Command::ResumeCron { cron: cron_of(*number, model) },
        Op::RunCron { number, id, lag } => Command::RunCron {
            options: None,
            cron: cron_of(*number, model),
            job: numbered(*id),
            id_sequence: model.sequence.saturating_sub(*lag),
        },
        Op::PutActionConfig { id, kind, parameters } => Command::PutActionConfig(ActionConfig {
            id: ActionConfigId::from_bytes(numbered(*id).to_bytes()),
            action: action_of(*kind),
            parameters: configured(*parameters),
        }),
        Op::PutActionConfigAgain(number) => {
            let configs = &model.configuration.action_configs;
            Command::PutActionConfig(configs.get(pick(*number, configs.len().max(1)))?.clone())
        }
        Op::DeleteActionConfig(number) => {
            Command::DeleteActionConfig { action: action_of(*number) }
        }
        Op::PutSettings(number) => Command::PutSettings(settings(*number, model)),
        _ => return None,
    })
}

pub(super) fn new_cron(op: &Op, model: &Model) -> Option<NewCron> {
    let Op::PutCron { id, kind, need, retries, ticks } = op else { return None };
    // The schedule is evaluated on a clock that differs from the leader's.
    let anchor = (model.now + ticks % 100).saturating_sub(50);
    let is_too_early = ticks.is_multiple_of(17);
    let longest = if ticks.is_multiple_of(4) { 100_000 } else { 300 };
    let wait = if is_too_early { 0 } else { 1 + ticks % longest };
    let key = key(ticks / 11, &spec(*kind, *need).action);
    Some(NewCron {
        id: CronId::from_bytes(numbered(*id).to_bytes()),
        name: key.name.clone(),
        set: ticks.is_multiple_of(7).then(|| ["shop", "house"][pick(ticks / 7, 2)].into()),
        paused: [None, None, None, Some(true), Some(false)][pick(ticks / 13, 5)],
        spec: spec(*kind, *need),
        retries: Some(*retries).filter(|count| *count > 0 || ticks.is_multiple_of(5)),
        schedule: if ticks.is_multiple_of(19) { "*".repeat(257) } else { "@hourly".to_owned() },
        time_zone: ticks.is_multiple_of(3).then(|| "Europe/Berlin".to_owned()),
        policy: policy(ticks / 128),
        anchor: Timestamp::from_ms(anchor),
        next_run: Timestamp::from_ms(anchor + wait),
        undecided: undecided(&key, ticks / 7, model),
    })
}

/// Returns the compaction cron that a gateway would attach. Its action may already have a cron.
fn compaction_cron(number: u64, model: &Model) -> Option<Box<NewCron>> {
    let op = Op::PutCron { id: number, kind: number / 7, need: 1, retries: 0, ticks: number };
    new_cron(&op, model).map(Box::new)
}

/// Repeats the command that created this cron, optionally with a change.
fn again(cron: &Cron, is_altered: bool) -> NewCron {
    NewCron {
        id: cron.id,
        name: cron.name.clone(),
        set: cron.set.clone(),
        paused: None,
        spec: cron.spec.clone(),
        retries: if is_altered { Some(cron.retries.unwrap_or(0) + 1) } else { cron.retries },
        schedule: cron.schedule.clone(),
        time_zone: cron.time_zone.clone(),
        policy: cron.policy.clone(),
        anchor: cron.anchor,
        // The original first tick, which may have fired since.
        next_run: Timestamp::from_ms(cron.anchor.as_ms() + 1),
        undecided: None,
    }
}

/// Returns one calendar if the number is in the range, and none otherwise.
fn named(number: u64, range: std::ops::Range<u64>) -> BTreeSet<String> {
    let name = || CALENDARS[pick(number, 2)].to_owned();
    range.contains(&number).then(name).into_iter().collect()
}

fn policy(number: u64) -> CronPolicy {
    let span = |text: &str| Timeout::parse(text).expect("a duration");
    CronPolicy {
        missed: Missed::ALL[pick(number, 3)],
        window: span(["", "", "100ms", "0s", "1s"][pick(number / 3, 5)]),
        overlap: Overlap::ALL[pick(number / 15, 3)],
        jitter: match number / 45 % 40 {
            0 => span("25h"),
            1..8 => span("200ms"),
            _ => None,
        },
        except: named(number / 1_800 % 64, 1..3),
        only: named(number / 1_800 % 64, 2..4),
        everywhere: false,
    }
}

/// Picks a cron key for this action: usually the unnamed cron, sometimes one of two named ones.
fn key(number: u64, action: &str) -> CronKey {
    let name = [None, None, Some("daily"), Some("weekly")][pick(number, 4)];
    CronKey { action: action.into(), name: name.map(Into::into) }
}

/// Picks a cron, usually an existing one.
fn cron_of(number: u64, model: &Model) -> CronKey {
    let crons = &model.configuration.crons;
    match crons.get(pick(number, crons.len() + 1)) {
        Some(cron) => cron.key(),
        None => key(number, action(number)),
    }
}

/// Generates firings for a few crons, some of them invalid.
fn firings(op: &Op, model: &Model) -> Option<Vec<Firing>> {
    let Op::Fire { numbers, fault } = op else { return None };
    let crons = &model.configuration.crons;
    let mut all: Vec<_> = numbers
        .iter()
        .filter_map(|number| {
            Some(firing(crons.get(pick(*number, crons.len().max(1)))?, *number, model))
        })
        .collect();
    if fault.is_some() {
        // A wrong cursor could become right after another firing of the same cron. A real leader never sends
        // two.
        let mut named = BTreeSet::new();
        all.retain(|firing| named.insert(firing.cron.clone()));
    }
    let firing = all.first_mut()?;
    let tick = |ms| Timestamp::from_ms(ms);
    match fault {
        None => {}
        Some(0) => firing.generation = Generation(firing.generation.0 + 1),
        Some(1) => firing.cursor = tick(firing.cursor.as_ms() + 1),
        Some(2) => firing.ticks.reverse(),
        Some(3) => firing.ticks.push(tick(model.now + 100_000)),
        Some(4) => firing.next_run = Some(firing.cursor),
        Some(5) => (firing.ticks, firing.passed) = (Vec::new(), None),
        Some(6) => firing.passed = Some(Passed { last: firing.cursor, count: 0 }),
        Some(7) => firing.ticks = vec![firing.cursor; 513],
        Some(8) => all = vec![all[0].clone(); 257],
        Some(_) => firing.cron = "unheard".into(),
    }
    Some(all)
}

fn firing(cron: &Cron, number: u64, model: &Model) -> Firing {
    let cursor = cron.next_run.unwrap_or(Timestamp::from_ms(model.now));
    let step = [1, 10, 100, 1_000][pick(number / 8, 4)];
    let nth = |n: u64| Timestamp::from_ms(cursor.as_ms() + n * step);
    let is_due = |tick: &Timestamp| cron.with_jitter(*tick).as_ms() <= model.now;
    let wanted = 1 + number / 32 % 6;
    let mut ticks: Vec<_> = (0..wanted).map(nth).take_while(is_due).collect();
    let mut passed = None;
    if number.is_multiple_of(7) && !ticks.is_empty() {
        let count =
            1 + usize::try_from(number / 64 % 3).expect("a small number").min(ticks.len() - 1);
        let gone: Vec<_> = ticks.drain(..count).collect();
        let count = u64::try_from(gone.len()).expect("a small number");
        passed = gone.last().map(|last| Passed { last: *last, count });
    }
    Firing {
        cron: cron.key(),
        generation: cron.generation,
        cursor,
        passed,
        ticks,
        has_more: number.is_multiple_of(5),
        times: Vec::new(),
        next_run: (!number.is_multiple_of(23)).then(|| nth(wanted)),
        day: (!number.is_multiple_of(9))
            .then(|| Day(i32::try_from(number % 3).expect("a small number"))),
    }
}

/// Generates the undecided ticks that a gateway sends when it removes a cron. They are usually right,
/// sometimes outdated, and sometimes missing, as with older gateways.
pub(super) fn undecided(key: &CronKey, number: u64, model: &Model) -> Option<Firing> {
    let cron = &model.configuration.crons[model.configuration.cron(key)?];
    let mut named = firing(cron, number, model);
    if number.is_multiple_of(5) {
        return None;
    }
    // Also list future ticks, sometimes too few.
    let step = [1, 10, 100, 1_000][pick(number / 8, 4)];
    let ahead = [4, 100, 1_000][pick(number / 3, 3)];
    let last = named.ticks.last().copied().or(named.passed.map(|passed| passed.last));
    let first = last.map_or(named.cursor.as_ms(), |last| last.as_ms() + step);
    let more = (0..ahead).map(|n| Timestamp::from_ms(first + n * step));
    named.ticks.extend(more);
    named.next_run = (!number.is_multiple_of(3)).then(|| Timestamp::from_ms(first + ahead * step));
    if number.is_multiple_of(11) {
        named.generation = Generation(named.generation.0 + 1);
    }
    if number.is_multiple_of(13) {
        let later = named.cursor.as_ms().saturating_sub(step);
        named.passed = None;
        named.cursor = Timestamp::from_ms(later);
        named.ticks.insert(0, named.cursor);
    }
    Some(named)
}

/// Picks action config parameters. Jobs set only `a`, if anything.
fn configured(number: u64) -> Option<Parameters> {
    let table: [Option<&[(&str, &str)]>; 5] = [
        None,
        Some(&[]),
        Some(&[("a", "config")]),
        Some(&[("a", "config"), ("c", "config")]),
        Some(&[("d", ""), ("e", "other")]),
    ];
    let owned = |(name, value): &(&str, &str)| ((*name).to_owned(), (*value).to_owned());
    table[pick(number, 5)].map(|list| list.iter().map(owned).collect())
}

fn settings(number: u64, model: &Model) -> SettingsChange {
    let age = |text: &str| Timeout::parse(text).expect("a duration");
    SettingsChange {
        job_history_compaction_enabled: match number % 3 {
            0 => Change::Keep,
            other => Change::To(other == 1),
        },
        job_history_to_keep: match number / 3 % 3 {
            0 => Change::Keep,
            1 => Change::To(None),
            _ => Change::To(Some(number % 7)),
        },
        job_history_max_age: match number / 9 % 3 {
            0 => Change::Keep,
            1 => Change::To(None),
            _ if number.is_multiple_of(5) => Change::To(age(&format!("{:0>65}", "1s"))),
            _ => Change::To(age(["24h", "1.5h"][pick(number / 27, 2)])),
        },
        compaction_cron: number.is_multiple_of(2).then(|| compaction_cron(number, model)).flatten(),
        forget_workers_after: Change::Keep,
    }
}
