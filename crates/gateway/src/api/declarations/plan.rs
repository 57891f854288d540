//! Computes the ordered list of changes that makes the cluster match a file.

use std::collections::{BTreeMap, BTreeSet};

use sha2::{Digest as _, Sha256};
use stint_core::{
    ActionConfig, ActionConfigId, ActionName, Cron, CronId, CronKey, DeclaredChange, Firing,
    NewCron, SENDER_PREFIX, SetName, Timestamp,
};
use stint_declare::{File, Schedule, Subject, differences};
use stint_proto::v0;
use stint_schedule::{ScheduleError, day_of};
use uuid::Uuid;

use super::current::CurrentDeclarations;
use super::renames::Rename;
use super::{Prune, affected};
use crate::api::ApiError;
use crate::limits;

/// The changes that apply a file, and their description.
pub(super) struct Plan {
    pub(super) set: SetName,
    /// The revision of the declarations that the plan is based on.
    pub(super) revision: u64,
    /// The differences, up to a size limit.
    pub(super) differences: Vec<v0::Difference>,
    /// The number of omitted differences.
    pub(super) left_out: u64,
    /// A hash of all differences. Unlike the revision, it is not affected by unrelated changes.
    pub(super) fingerprint: String,
    pub(super) changes: Vec<DeclaredChange>,
    /// The actions of all differences, including omitted ones.
    pub(super) actions: BTreeSet<ActionName>,
    /// The ways in which the cluster will still differ from the file.
    pub(super) remaining: Vec<String>,
    /// Why the caller must choose between pruning and keeping, if so.
    pub(super) undecided: Option<String>,
}

impl Plan {
    /// Plans the changes. `current` already has the `renames`, and `previous` is the part of it that the file replaces or
    /// prunes.
    pub(super) fn new(
        current: &CurrentDeclarations,
        previous: &File,
        wanted: &File,
        prune: &Prune,
        renames: &[Rename],
        now: Timestamp,
    ) -> Result<Self, ApiError> {
        // `exclusive = false` and `team = ""` remove a rule without pruning.
        let removes = !matches!(prune, Prune::Nothing | Prune::Undecided)
            || wanted.exclusive == Some(false)
            || wanted.is_given_to_cluster();
        let found = differences(previous, wanted, removes);
        let found = found.into_iter().map(|difference| (difference.subject.clone(), difference));
        // The order of `Subject` puts calendars and actions before the declarations that refer to them.
        let mut found: BTreeMap<Subject, stint_declare::Difference> = found.collect();
        take_over(current, wanted, &mut found);
        let (mut listed, mut omitted, mut bytes) = (Vec::new(), 0, 0);
        let mut changes: Vec<_> = renames.iter().map(Rename::change).collect();
        let anchor = now.max(current.now);
        let mut first_runs = FirstRuns::new();
        let mut digest = Sha256::new_with_prefix(wanted.set.as_str());
        let of_renames: Vec<_> = renames.iter().map(Rename::difference).collect();
        let all = of_renames.iter().chain(found.values());
        let actions =
            all.clone().filter_map(|it| it.subject.action()).map(ActionName::from).collect();
        for (index, difference) in all.enumerate() {
            add_to(&mut digest, difference);
            if !difference.is_rules_only {
                changes.extend(change(
                    current,
                    wanted,
                    &difference.subject,
                    anchor,
                    &mut first_runs,
                )?);
            }
            if bytes >= limits::DIFFERENCES_BYTES_MAX {
                omitted += 1;
                continue;
            }
            // Job counts are not in the fingerprint, because they change while the user reviews the plan.
            let jobs = affected::jobs(current, previous, wanted, &difference.subject);
            let mut difference = describe(difference, jobs);
            if let Some(rename) = renames.get(index) {
                difference.text = rename.to_string();
            }
            bytes += difference.text.len();
            listed.push(difference);
        }
        changes.extend(rule_changes(current, previous, wanted));
        // Remove calendars last, when no schedule refers to them any more.
        changes.sort_by_key(|change| matches!(change, DeclaredChange::RemoveCalendar { .. }));
        let (set, revision) = (wanted.set.clone(), current.revision);
        let number =
            digest.finalize().iter().take(16).fold(0, |sum, byte| sum << 8 | u128::from(*byte));
        let fingerprint = format!("{number:032x}");
        Ok(Self {
            set,
            revision,
            differences: listed,
            left_out: omitted,
            fingerprint,
            changes,
            actions,
            remaining: Vec::new(),
            undecided: None,
        })
    }
}

/// Describes a difference for clients. `jobs` is the number of affected jobs, with a line about them.
pub(super) fn describe(
    difference: &stint_declare::Difference,
    jobs: Option<(u64, String)>,
) -> v0::Difference {
    let (kind, action, name) = match difference.subject.clone() {
        Subject::Set(name) => ("set", None, Some(name.into())),
        Subject::Cluster => ("cluster", None, None),
        Subject::Team(name) => ("team", None, Some(name.into())),
        Subject::Defaults(name) => ("defaults", None, Some(name.into())),
        Subject::Notifier(name) => ("notifier", None, Some(name)),
        Subject::Limit(name) => ("limit", None, Some(name)),
        Subject::Check(name) => ("check", None, Some(name)),
        Subject::Calendar(name) => ("calendar", None, Some(name)),
        Subject::Action(action) => ("action", Some(action), None),
        Subject::ActionConfig(action) => ("action_config", Some(action), None),
        Subject::Schedule { action, name } => ("schedule", Some(action), name.map(String::from)),
    };
    let change = match (&difference.now, &difference.wanted) {
        (None, _) => "add",
        (Some(_), None) => "remove",
        (Some(_), Some(_)) => "change",
    };
    let (unfinished_jobs, text) = match jobs {
        Some((count, line)) => (count, format!("{difference}\n    ! {line}")),
        None => (0, difference.to_string()),
    };
    let (action, name) = (action.map_or_default(String::from), name.unwrap_or_default());
    v0::Difference {
        change: change.to_owned(),
        kind: kind.to_owned(),
        action,
        name,
        text,
        unfinished_jobs,
    }
}

/// Adds a difference to a fingerprint. The separator 0xff never occurs in UTF-8.
fn add_to(digest: &mut Sha256, difference: &stint_declare::Difference) {
    let subject = difference.subject.to_string();
    for text in [Some(&subject), difference.now.as_ref(), difference.wanted.as_ref()] {
        digest.update(text.map_or("-", String::as_str));
        digest.update([0xff]);
    }
}

/// Returns the changes for rules that are removed, added, modified or moved into this set.
fn rule_changes(
    current: &CurrentDeclarations,
    previous: &File,
    wanted: &File,
) -> impl Iterator<Item = DeclaredChange> {
    let gone = previous.rules.keys().filter(|key| !wanted.rules.contains_key(key));
    let new = wanted.rules.iter().filter(|(key, rule)| {
        current.rule(key).is_none_or(|now| now.set != wanted.set || now.rule != **rule)
    });
    let new = new.map(|(_, rule)| DeclaredChange::PutRule(Box::new(rule.clone())));
    gone.cloned().map(DeclaredChange::RemoveRule).chain(new)
}

/// Adds a difference for each declaration that moves into the file's set, with lines that name both sets.
fn take_over(
    current: &CurrentDeclarations,
    wanted: &File,
    found: &mut BTreeMap<Subject, stint_declare::Difference>,
) {
    // For each subject, its previous sets and whether more than its rules is moved.
    let mut taken: BTreeMap<Subject, (BTreeSet<&str>, bool)> = owned_by_other_sets(current, wanted)
        .map(|(subject, set)| (subject, (set.into_iter().collect(), true)))
        .collect();
    for key in wanted.rules.keys() {
        let Some(previous) = current.rule(key).filter(|one| one.set != wanted.set) else {
            continue;
        };
        let subject = Subject::from(key);
        let notifier_changes =
            matches!(&subject, Subject::Notifier(name) if wanted.senders.contains_key(name));
        let (sets, _) = taken.entry(subject).or_insert((BTreeSet::new(), notifier_changes));
        sets.insert(&previous.set);
    }
    let line = |set: &str| format!("set = \"{set}\"\n");
    for (subject, (sets, is_whole)) in taken {
        let difference = found.entry(subject).or_insert_with_key(|subject| {
            let (subject, same) = (subject.clone(), Some(String::new()));
            stint_declare::Difference {
                subject,
                now: same.clone(),
                wanted: same,
                is_rules_only: true,
            }
        });
        difference.is_rules_only &= !is_whole;
        difference.now.get_or_insert_default().extend(sets.into_iter().map(line));
        difference.wanted.get_or_insert_default().push_str(&line(&wanted.set));
    }
}

/// Returns the actions, schedules and calendars in the file that currently belong to another set or to none.
pub(super) fn owned_by_other_sets<'a>(
    current: &'a CurrentDeclarations,
    wanted: &'a File,
) -> impl Iterator<Item = (Subject, Option<&'a str>)> {
    let actions = wanted.actions.keys().filter_map(move |name| {
        let previous = current.action(name).filter(|previous| previous.set != wanted.set)?;
        Some((Subject::Action(name.clone()), Some(previous.set.as_str())))
    });
    let schedules = wanted.schedules.iter().filter_map(move |schedule| {
        let previous = current.cron(&schedule.key())?;
        let is_other = previous.set.as_ref() != Some(&wanted.set);
        is_other.then(|| (subject(schedule), previous.set.as_deref()))
    });
    let calendars = wanted.calendars.keys().filter_map(move |name| {
        let previous = current.calendar(name).filter(|previous| previous.set != wanted.set)?;
        Some((Subject::Calendar(name.clone()), Some(previous.set.as_str())))
    });
    actions.chain(schedules).chain(calendars)
}

pub(super) fn subject(schedule: &Schedule) -> Subject {
    Subject::Schedule { action: schedule.action.clone(), name: schedule.name.clone() }
}

/// Returns the change that makes one subject match the file, or removes it if the file lacks it. Rules are
/// handled separately.
fn change(
    current: &CurrentDeclarations,
    wanted: &File,
    subject: &Subject,
    anchor: Timestamp,
    first_runs: &mut FirstRuns,
) -> Result<Option<DeclaredChange>, ApiError> {
    Ok(Some(match subject {
        Subject::Set(_)
        | Subject::Cluster
        | Subject::Team(_)
        | Subject::Defaults(_)
        | Subject::Limit(_)
        | Subject::Check(_) => {
            return Ok(None);
        }
        Subject::Notifier(notifier) => {
            let name = ActionName::from(format!("{SENDER_PREFIX}{notifier}"));
            match wanted.senders.get(notifier) {
                None => DeclaredChange::RemoveAction { name },
                Some(sender) => DeclaredChange::PutAction {
                    name,
                    definition: sender.definition(),
                    offer: Box::new(sender.offer()),
                },
            }
        }
        Subject::Calendar(name) => match wanted.calendars.get(name) {
            None => DeclaredChange::RemoveCalendar { name: name.clone() },
            Some(calendar) => {
                let days = calendar.dates.iter().copied().map(day_of).collect();
                DeclaredChange::PutCalendar { name: name.clone(), days }
            }
        },
        Subject::Action(name) => match wanted.actions.get(name) {
            None => DeclaredChange::RemoveAction { name: name.clone() },
            Some(action) => DeclaredChange::PutAction {
                name: name.clone(),
                definition: action.stored_definition(),
                offer: Box::new(action.offer()),
            },
        },
        Subject::ActionConfig(action) => match wanted.action_configs.get(action) {
            None => DeclaredChange::DeleteActionConfig { action: action.clone() },
            Some(parameters) => DeclaredChange::PutActionConfig(ActionConfig {
                id: ActionConfigId::from_bytes(Uuid::now_v7().into_bytes()),
                action: action.clone(),
                parameters: Some(parameters.clone()),
            }),
        },
        Subject::Schedule { action, name } => {
            let key = CronKey { action: action.clone(), name: name.clone() };
            let previous = current.cron(&key);
            match wanted.schedule(action, name.as_deref()) {
                None => {
                    let undecided = previous.and_then(|cron| undecided(cron, anchor)).map(Box::new);
                    DeclaredChange::DeleteCron { cron: key, undecided }
                }
                Some(schedule) => {
                    let previous = previous.and_then(|cron| current.replaced.get(&cron.id));
                    let new = new_cron(schedule, previous, anchor, first_runs)?;
                    DeclaredChange::PutCron(Box::new(new))
                }
            }
        }
    }))
}

/// A cache of anchors and first runs by schedule, time zone and dates. Thousands of crons usually share a few schedules.
pub(super) type FirstRuns =
    BTreeMap<(String, Option<String>, [Option<String>; 3]), Result<[Timestamp; 2], ScheduleError>>;

pub(super) fn new_cron(
    wanted: &Schedule,
    previous: Option<&stint_schedule::Replaced>,
    now: Timestamp,
    first_runs: &mut FirstRuns,
) -> Result<NewCron, ApiError> {
    let zone = wanted.time_zone.as_deref();
    let previous = previous.filter(|it| {
        it.cron.schedule != wanted.schedule
            || it.cron.time_zone.as_deref() != zone
            || it.cron.policy.dates() != wanted.policy.dates()
    });
    let mut undecided = previous.and_then(|it| undecided(&it.cron, now));
    let mut start = || {
        let schedule =
            stint_schedule::Schedule::parse(&wanted.schedule, zone)?.within(&wanted.policy)?;
        let anchor = schedule.anchor_after(previous, undecided.as_mut(), now);
        Ok([anchor, schedule.first_run(anchor)?])
    };
    let dates = wanted.policy.dates().map(|text| text.map(str::to_owned));
    let key = (wanted.schedule.clone(), wanted.time_zone.clone(), dates);
    let first =
        if previous.is_some() { &start() } else { &*first_runs.entry(key).or_insert_with(start) };
    let [anchor, next_run] = *first.as_ref().map_err(|error| {
        ApiError::InvalidParameters(format!("actions.{}.schedules: {error}", wanted.action))
    })?;
    let parameters = Some(wanted.parameters.clone()).filter(|parameters| !parameters.is_empty());
    let (spec, retries) = wanted.options.clone().into_spec(wanted.action.clone(), parameters);
    Ok(NewCron {
        id: CronId::from_bytes(Uuid::now_v7().into_bytes()),
        name: wanted.name.clone(),
        // The state machine takes the set from the enclosing command.
        set: None,
        paused: wanted.paused,
        spec,
        retries,
        schedule: wanted.schedule.clone(),
        time_zone: wanted.time_zone.clone(),
        policy: wanted.policy.clone(),
        anchor,
        next_run,
        undecided,
    })
}

/// Returns a cron's undecided ticks. Future ticks are limited to those that can become due while the command
/// is in flight, because a file may change many crons.
fn undecided(cron: &Cron, now: Timestamp) -> Option<Firing> {
    // A schedule written by a newer version may not parse here.
    let mut named = stint_schedule::undecided(cron, now).ok().flatten()?;
    let until = now.plus(limits::DECLARE_AHEAD);
    let is_soon = |tick: &&Timestamp| cron.with_jitter(**tick) <= until;
    let min = usize::from(named.passed.is_none());
    let kept = named.ticks.iter().take_while(is_soon).count().max(min);
    if let Some(next) = named.ticks.get(kept) {
        named.next_run = Some(*next);
        named.ticks.truncate(kept);
    }
    Some(named)
}
