//! The `[cluster.backup]` table, which is shorthand for an action and its schedule.
//!
//! The cluster stores only those two, so leases, output, pruning and the page apply to backups as to any job. The
//! action runs `stint backup --directory`. A worker substitutes its own executable, and the gateway lets the run's
//! token download a backup.

use std::collections::BTreeMap;
use std::path::PathBuf;

use stint_core::{Overlap, Placement, RuleKey, Selector, Span, Subject, Timeout, limits};
use stint_schedule::ScheduleError;
use toml::Spanned;
use toml::de::DeValue;

use super::tables::table;
use super::{File, Schedule};
use crate::action::Choice;
use crate::error::{Errors, KeyError};
use crate::limits::BACKUPS_KEPT_MAX;
use crate::schema::{self, Strings, Table as _, Text};
use crate::text::Time;
use crate::toml_text::line;
use crate::{Action, BadCommand, CommandLine};

/// The name of the action that `[cluster.backup]` declares.
pub const BACKUP_ACTION: &str = stint_core::BACKUP_ACTION;

/// The label of a replica's worker. Backups run there by default, because those hosts already have all data.
pub const REPLICA_LABEL: &str = "stint.replica";

/// Two weeks of daily backups.
const KEEP_DEFAULT: u32 = 14;

/// The values of the table.
#[derive(Default)]
pub(super) struct Backup {
    schedule: String,
    time_zone: Option<String>,
    directory: String,
    keep: u32,
    copy: Option<String>,
    /// `None` selects the replicas.
    selector: Option<Selector>,
    environment: BTreeMap<String, String>,
    user: Option<String>,
    deadline: Option<Timeout>,
    retries: u32,
}

schema::table! {
    pub(super) struct Raw for backup: Backup, default Backup::default();
    schedule: Spanned<String> = line(&backup.schedule),
    time_zone: Option<Spanned<String>> = backup.time_zone.as_deref().map(line),
    directory: Spanned<String> => directory,
    keep: Option<Spanned<u32>> => keep,
    copy: Option<Spanned<Text>> => copy,
    r#where: Option<Choice<Selector>> = backup.selector.as_ref().map(|it| line(it.text())),
    #[serde(default)]
    environment: Strings => environment,
    user: Option<String> => user,
    deadline: Option<Time> => deadline,
    retries: Option<Spanned<u32>> => retries,
}

/// Returns whether an action makes the cluster's backups. The name alone could be that of a workflow's step.
pub fn is_backup(name: &str, action: &Action) -> bool {
    name == BACKUP_ACTION && Backup::of_action(action).is_some()
}

/// Returns the directory to which an action writes backups.
pub fn backup_directory(action: &Action) -> Option<PathBuf> {
    Backup::of_action(action).map(|backup| backup.directory.into())
}

/// Reads the table. `zone` is the default time zone.
pub(super) fn read(
    value: Spanned<DeValue<'_>>,
    zone: Option<&str>,
    all: &mut Vec<KeyError>,
) -> Option<(Action, Schedule)> {
    let place = value.span();
    let mut raw: Raw = table(BACKUP_ACTION, value, all)?.value;
    let mut errors = Errors::new(BACKUP_ACTION.to_owned());
    let mut backup = Backup { keep: KEEP_DEFAULT, ..Backup::default() };
    match (parse_schedule(&raw, zone), &raw.time_zone) {
        (Ok(parsed), _) => {
            parsed.text().clone_into(&mut backup.schedule);
            backup.time_zone = parsed.time_zone().map(str::to_owned);
        }
        (Err(error @ ScheduleError::UnknownTimeZone(_)), Some(zone)) => {
            errors.report(zone, "time_zone", &error.to_string());
        }
        (Err(error), _) => errors.report(&raw.schedule, "schedule", &error.to_string()),
    }
    if !raw.directory.get_ref().starts_with('/') {
        errors.report(
            &raw.directory,
            "directory",
            "must be an absolute path, such as \"/var/backups/stint\"",
        );
    }
    errors.check_range("keep", raw.keep.as_ref(), 1..=BACKUPS_KEPT_MAX);
    errors.check_range("retries", raw.retries.as_ref(), 0..=limits::RETRIES_MAX);
    backup.selector = raw.r#where.take().and_then(|choice| choice.0);
    let copy_place = raw.copy.as_ref().map(Spanned::span);
    let backup = raw.read(backup);
    if let Some((place, copy)) = copy_place.zip(backup.copy.clone()) {
        errors.parse("copy", &Spanned::new(place, copy), check_copy);
    }
    if !errors.all.is_empty() {
        all.append(&mut errors.all);
        return None;
    }
    let report = |why| all.push(KeyError::new(&place, &format!("{BACKUP_ACTION}: {why}")));
    Some((backup.checked_action().map_err(report).ok()?, backup.schedule()))
}

fn parse_schedule(
    raw: &Raw,
    zone: Option<&str>,
) -> Result<stint_schedule::Schedule, ScheduleError> {
    let own = raw.time_zone.as_ref().map(|zone| zone.get_ref().as_str());
    let parse = |zone| stint_schedule::Schedule::parse(raw.schedule.get_ref(), zone);
    match parse(own.or(zone)) {
        // A `TZ=` prefix overrides the file's default.
        Err(ScheduleError::TwoTimeZones { .. }) => parse(own),
        parsed => parsed,
    }
}

fn check_copy(script: &str) -> Result<(), String> {
    CommandLine::script("sh", script).map_err(|error| error.to_string())?;
    crate::action::literal::placeholder_in_script(script).map_or(Ok(()), |placeholder| {
        Err(format!(
            "{placeholder} would stay literal text; use a variable, as in environment.NAME = \"{{secret:name}}\" \
             and \"$NAME\""
        ))
    })
}

impl Backup {
    fn action(&self) -> Result<Action, BadCommand> {
        let mut words = vec![
            "stint".to_owned(),
            "backup".to_owned(),
            format!("--directory={}", self.directory),
            format!("--keep={}", self.keep),
        ];
        words.extend(self.copy.as_ref().map(|script| format!("--copy={script}")));
        let words: Vec<_> =
            words.iter().map(|it| it.replace('{', "{{").replace('}', "}}")).collect();
        let mut action = Action::new(CommandLine::parse(&words)?);
        "Backs up the cluster.".clone_into(&mut action.description);
        let replicas = || REPLICA_LABEL.parse().expect("a label is a valid selector");
        action.placement =
            Placement::of(Some(self.selector.clone().unwrap_or_else(replicas)), None);
        action.environment.clone_from(&self.environment);
        action.confinement.user.clone_from(&self.user);
        action.defaults.deadline.clone_from(&self.deadline);
        action.defaults.retries = Some(self.retries).filter(|count| *count > 0);
        action.declarations.is_closed = true;
        // This gives each run a token.
        action.traits.has_children = true;
        // Each backup contains its own run. With the default of a job that is tied to one host, that run would block
        // the backups of a restored cluster for an hour.
        action.traits.disconnect_timeout = Some(Span::from_ms(0));
        Ok(action)
    }

    /// Returns the action as a worker will parse it, which validates the keys that all actions have.
    fn checked_action(&self) -> Result<Action, String> {
        let definition = self.action().map_err(|error| error.to_string())?.definition();
        Action::parse(BACKUP_ACTION, &definition).map_err(|problems| {
            problems.into_iter().map(|problem| problem.message).collect::<Vec<_>>().join("; ")
        })
    }

    fn schedule(&self) -> Schedule {
        let (schedule, time_zone) = (self.schedule.clone(), self.time_zone.clone());
        let mut schedule =
            Schedule { action: BACKUP_ACTION.into(), schedule, time_zone, ..Schedule::default() };
        schedule.policy.overlap = Overlap::Skip;
        schedule
    }

    /// Reverses [`Self::action`], and ignores the keys that the table does not have.
    fn of_action(action: &Action) -> Option<Self> {
        let words = action
            .command
            .arguments(&stint_core::Parameters::new(), &|_| Err(String::new()))
            .ok()?;
        let option = |prefix| words.iter().find_map(|word| word.strip_prefix(prefix));
        if action.command.program() != "stint" || words.first()? != "backup" {
            return None;
        }
        let selector = action.placement.as_ref().and_then(|it| it.selector.clone());
        Some(Self {
            directory: option("--directory=")?.to_owned(),
            keep: option("--keep=")?.parse().ok()?,
            copy: option("--copy=").map(str::to_owned),
            selector: selector.filter(|it| it.text() != REPLICA_LABEL),
            environment: action.environment.clone(),
            user: action.confinement.user.clone(),
            deadline: action.defaults.deadline.clone(),
            retries: action.defaults.retries.unwrap_or(0),
            ..Self::default()
        })
    }
}

impl File {
    /// Returns whether the file declares the cluster's backups.
    pub fn has_backup(&self) -> bool {
        self.actions.get(BACKUP_ACTION).is_some_and(|action| is_backup(BACKUP_ACTION, action))
    }

    /// Returns the keys of `[cluster.backup]`, or `None` if that table cannot express the action and its schedule,
    /// as after a pause.
    pub(super) fn backup_keys(&self) -> Option<String> {
        let (action, schedule) =
            (self.actions.get(BACKUP_ACTION)?, self.schedule(BACKUP_ACTION, None)?);
        let backup = Backup {
            schedule: schedule.schedule.clone(),
            time_zone: schedule.time_zone.clone(),
            ..Backup::of_action(action)?
        };
        let keys = Raw::write(&backup).into_text();
        let parsed = DeValue::Table(super::tables::parse(&keys).0);
        let read_back = read(Spanned::new(0..0, parsed), None, &mut Vec::new())?;
        let has_alerts =
            self.rules.contains_key(&RuleKey::Alerts(Subject::Schedule(schedule.key())));
        (read_back.0 == *action && read_back.1 == *schedule && !has_alerts).then_some(keys)
    }
}
