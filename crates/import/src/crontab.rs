//! Crontabs, of users and of systems.
//!
//! A comment right above an entry describes it, variables hold for the entries below them, and several entries
//! of one command are several schedules of one action.

use std::collections::{BTreeMap, BTreeSet};

use crate::names::{self, Names};
use crate::options::{Form, Options, Source};
use crate::plan::{Action, Keys, Part, Plan, Schedule, Value};
use crate::timing::{self, Dialect, Timing};

mod command;
mod comment;
mod form;
mod line;
mod prefix;
mod variables;

use line::{Entry, Parsed};
use variables::Variables;

/// Reads crontabs.
///
/// # Errors
/// All lines that no cron would take.
pub(crate) fn read(sources: &[Source], options: &Options) -> Result<Plan, Vec<String>> {
    let mut reader = Reader::new(options);
    for source in sources {
        reader.source(source);
    }
    reader.finish()
}

struct Reader<'a> {
    options: &'a Options,
    plan: Plan,
    names: Names,
    problems: Vec<String>,
    /// Some schedule goes by the clock of a machine that nobody has named.
    has_local_times: bool,
    /// Some command runs as whoever the crontab belongs to.
    has_owner: bool,
}

/// One entry with what holds for it.
struct Job<'a> {
    entry: Entry<'a>,
    place: String,
    /// The comment right above it, if it is about this entry alone.
    comment: Vec<String>,
    user: Option<String>,
    command: String,
}

impl<'a> Reader<'a> {
    fn new(options: &'a Options) -> Self {
        Self {
            options,
            plan: Plan::default(),
            names: Names::default(),
            problems: Vec::new(),
            has_local_times: false,
            has_owner: false,
        }
    }

    fn source(&mut self, source: &Source) {
        let lines: Vec<_> = source.text.lines().map(line::read).collect();
        let entries = lines.iter().filter_map(|line| match line {
            Parsed::Entry(entry) => Some(entry.rest),
            Parsed::Blank | Parsed::Comment(_) | Parsed::Variable(..) | Parsed::Wrong(_) => None,
        });
        let entries: Vec<_> = entries.collect();
        let is_system = match &self.options.form {
            Some(form) => *form == Form::System,
            None => match form::is_system(&source.text, &entries) {
                Ok(is_system) => is_system,
                Err(problem) => return self.problems.push(problem),
            },
        };
        if is_system && self.options.form.is_none() {
            self.plan.parts.extend(form::doubt(&entries).map(Part::Remark));
        }
        let locks = prefix::shared_locks(entries.iter().map(|rest| {
            if is_system {
                rest.split_once([' ', '\t']).map_or("", |(_, command)| command.trim_start())
            } else {
                rest
            }
        }));
        let mut variables = Variables::default();
        // Comments that wait for what comes below them.
        let mut comments: Vec<(usize, String)> = Vec::new();
        for (at, line) in lines.iter().enumerate() {
            let place = source.lines(at + 1, at + 1);
            match line {
                Parsed::Blank => self.comments(source, &mut comments),
                Parsed::Comment(text) => comments.push((at + 1, (*text).to_owned())),
                Parsed::Variable(name, value) => {
                    self.comments(source, &mut comments);
                    let remarks = variables.set(name, value, &place).into_iter().map(Part::Remark);
                    self.plan.parts.extend(remarks);
                }
                Parsed::Wrong(what) => self.problems.push(format!("{place}: {what}")),
                Parsed::Entry(entry) => {
                    // What stands above several entries is about all of them.
                    if matches!(lines.get(at + 1), Some(Parsed::Entry(_))) {
                        self.comments(source, &mut comments);
                    }
                    let texts = self.without_templates(source, std::mem::take(&mut comments));
                    match self.job(entry, place, texts, is_system) {
                        Ok(job) => self.entry(job, &mut variables, &locks),
                        Err(problem) => self.problems.push(problem),
                    }
                }
            }
        }
        self.comments(source, &mut comments);
        self.plan.parts.extend(variables.unused().map(Part::Remark));
    }

    /// Comments that belong to no entry.
    fn comments(&mut self, source: &Source, comments: &mut Vec<(usize, String)>) {
        let texts = self.without_templates(source, std::mem::take(comments));
        if texts.iter().any(|text| !text.trim_matches(['#', ' ']).is_empty()) {
            self.plan.parts.push(Part::Comment(texts));
        }
    }

    /// Comments without those that came with the crontab and say how one is written.
    fn without_templates(
        &mut self,
        source: &Source,
        comments: Vec<(usize, String)>,
    ) -> Vec<String> {
        let is_template = |(_, text): &(usize, String)| comment::is_template(text);
        let (theirs, own): (Vec<_>, Vec<_>) = comments.into_iter().partition(is_template);
        if let (Some((first, _)), Some((last, _))) = (theirs.first(), theirs.last()) {
            let lines = source.lines(*first, *last);
            let remark = format!("{lines}: how a crontab is written is left out.");
            self.plan.parts.push(Part::Remark(remark));
        }
        own.into_iter().map(|(_, text)| text).collect()
    }

    fn job<'e>(
        &self,
        entry: &Entry<'e>,
        place: String,
        comment: Vec<String>,
        is_system: bool,
    ) -> Result<Job<'e>, String> {
        let owner = match &self.options.form {
            Some(Form::User(owner)) => owner.clone(),
            Some(Form::System) | None => None,
        };
        let (user, command) = if is_system {
            let (user, command) = entry.rest.split_once([' ', '\t']).ok_or_else(|| {
                format!("{place}: there is a user and no command, or a command and no user")
            })?;
            (Some(user.to_owned()), command.trim_start())
        } else {
            (owner, entry.rest)
        };
        Ok(Job { entry: entry.clone(), place, comment, user, command: command.to_owned() })
    }

    fn entry(&mut self, job: Job<'_>, variables: &mut Variables, locks: &BTreeSet<String>) {
        let Job { entry, place, mut comment, user, command } = job;
        if entry.schedule == "@reboot" {
            if !comment.is_empty() {
                self.plan.parts.push(Part::Comment(comment));
            }
            self.plan.parts.push(Part::Remark(format!(
                "{place}: @reboot {command}: a cluster has no such moment, since some of its replicas always go \
                 on; have the machine's own init system do it."
            )));
            return;
        }
        let zone = variables.time_zone().or(self.options.time_zone.as_deref());
        let timing = match timing::of(&entry.schedule, Dialect::Cron, zone) {
            Ok(timing) => timing,
            Err(what) => return self.problems.push(format!("{place}: {what}")),
        };
        self.has_local_times |= variables.time_zone().is_none();
        self.has_owner |= user.is_none();
        let command::Command { script, overlap, mut keys, deadline, stop_timeout, mut remarks } =
            command::of(&command, variables, locks, &place);
        if let Some(remark) = &timing.remark {
            remarks.push(format!("{place}: {remark}."));
        }
        keys.set("shell", script);
        if let Some(user) = user {
            keys.set("user", user);
        }
        variables.put(&mut keys);
        for (name, value) in [("deadline", deadline), ("stop_timeout", stop_timeout)] {
            if let Some(value) = value {
                keys.set(name, value);
            }
        }
        let schedule = schedule(timing, overlap, variables);
        let is_same = |action: &&mut Action| same_but_for_words(&action.keys, &keys);
        if let Some(action) = self.plan.actions_mut().find(is_same) {
            let mut schedule = schedule;
            schedule.above = comment;
            schedule.remarks = remarks;
            add_schedule(action, schedule);
            return;
        }
        let described = comment::description(&comment);
        let mut words = names::of_command(&prefix::without(&command));
        if let Some(text) = &described {
            comment.clear();
            keys.set("description", text.as_str());
            words.splice(0..0, comment::short_name(text));
        }
        let name = self.names.of_words(&words);
        let schedules = vec![schedule];
        let action = Action { name, above: comment, keys, remarks, schedules };
        self.plan.parts.push(Part::Action(Box::new(action)));
    }

    fn finish(mut self) -> Result<Plan, Vec<String>> {
        if self.plan.parts.is_empty() && self.problems.is_empty() {
            self.problems
                .push("there is no entry in it; `crontab -l` prints those of a user".to_owned());
        }
        if !self.problems.is_empty() {
            return Err(self.problems);
        }
        if self.has_local_times {
            let zone = self.options.time_zone.as_deref().unwrap_or("UTC");
            self.plan.notes.push(format!(
                "Times are those of {zone}. If the clock of the cron was another one, import with --time-zone."
            ));
        }
        if self.has_owner {
            self.plan.notes.push(
                "Commands ran as the owner of the crontab, and run here as stint itself does, unless you import \
                 with --user NAME."
                    .to_owned(),
            );
        }
        Ok(self.plan)
    }
}

fn schedule(timing: Timing, overlap: Option<&'static str>, variables: &Variables) -> Schedule {
    let mut schedule = Schedule::default();
    let keys = &mut schedule.keys;
    keys.set("schedule", timing.text);
    if let Some(zone) = timing.time_zone {
        keys.set("time_zone", zone);
    }
    if let Some(overlap) = overlap {
        keys.set("overlap", overlap);
    }
    if let Some(jitter) = timing.jitter.or_else(|| variables.jitter()) {
        keys.set("jitter", jitter);
    }
    schedule
}

/// Whether two entries run the same in the same way.
fn same_but_for_words(one: &Keys, other: &Keys) -> bool {
    let values = |keys: &Keys| -> BTreeMap<&'static str, Value> {
        let all = keys.0.iter().filter(|key| key.name != "description");
        all.map(|key| (key.name, key.value.clone())).collect()
    };
    values(one) == values(other)
}

/// One more schedule, with a name of its own.
fn add_schedule(action: &mut Action, mut schedule: Schedule) {
    let text = schedule.keys.text("schedule").unwrap_or_default();
    let base = line::schedule_name(text)
        .unwrap_or_else(|| format!("schedule-{}", action.schedules.len() + 1));
    let is_taken =
        |name: &str| action.schedules.iter().any(|other| other.keys.text("name") == Some(name));
    let mut name = base.clone();
    let mut number = 1;
    while is_taken(&name) {
        number += 1;
        name = format!("{base}-{number}");
    }
    schedule.keys.set("name", name);
    action.schedules.push(schedule);
}
