//! Imports user and system crontabs.
//!
//! A comment directly above an entry becomes its description. Variables apply to the entries below them.
//! Entries with the same command become schedules of one action.

use std::collections::{BTreeMap, BTreeSet};

use stint_declare::{INPUT_TAG_PREFIX, ORIGIN_TAG_PREFIX};

use crate::limits::ENVIRONMENT_BYTES_MAX;
use crate::names::{self, Names};
use crate::options::{Cron, Form, InputFile, Options};
use crate::plan::{Action, Item, Keys, Plan, Schedule, Value};
use crate::readers::timing::{self, Dialect, Timing};

mod anacron;
mod command;
mod comment;
mod fields;
mod form;
mod line;
mod prefix;
mod table;
mod variables;

use line::{Entry, Parsed};
use table::Table;
use variables::Variables;

/// How late a run may still start. Cron catches up on the same amount of time when it wakes up late.
const MISSED_WINDOW: &str = "5m";

/// Parses crontabs into a plan.
///
/// # Errors
/// Returns a message for every invalid line.
pub(crate) fn read(sources: &[InputFile], options: &Options) -> Result<Plan, Vec<String>> {
    let mut plan = match sources {
        [source] if source.text.lines().any(line::is_anacron_entry) => {
            anacron::read(source, options)
        }
        _ => read_tables(sources, options),
    }?;
    if let Some(name) = &options.name {
        // Without the prefix, the name of a user or file would select the set of that crontab.
        plan.scope = Some(format!("named-{name}"));
        tag(&mut plan, ORIGIN_TAG_PREFIX, name);
    } else if let Some(source) = sources.first() {
        record_input(&mut plan, source, options);
    }
    Ok(plan)
}

/// Tags the actions with their input, so that `stint apply` does not let another input replace them silently.
fn record_input(plan: &mut Plan, source: &InputFile, options: &Options) {
    if options.input_name.is_some() {
        // A source has a name if the input is its directory.
        if let Some(path) = &source.path {
            let input = path.strip_suffix(source.name.as_deref().unwrap_or_default());
            tag(plan, ORIGIN_TAG_PREFIX, input.unwrap_or(path));
        }
        return;
    }
    // A user has one crontab on each host.
    if let (Some(_), Some(Form::User(Some(owner)))) = (&options.host, &options.form) {
        return tag(plan, ORIGIN_TAG_PREFIX, owner);
    }
    let lines = source.text.lines().filter(|line| !line.trim_start().starts_with('#'));
    let words: Vec<_> = lines.flat_map(str::split_whitespace).collect();
    tag(plan, INPUT_TAG_PREFIX, &words.join(" "));
    plan.notes.push(
        "The input has no name. Use --name to import several crontabs. To replace an earlier import, apply with \
         --prune."
            .to_owned(),
    );
}

fn tag(plan: &mut Plan, prefix: &str, identity: &str) {
    let tag = format!("{prefix}{:08x}", names::hash(identity));
    for action in plan.actions_mut() {
        action.keys.set("tags", Value::Words(vec![tag.clone()]));
    }
}

fn read_tables(sources: &[InputFile], options: &Options) -> Result<Plan, Vec<String>> {
    let (mut tables, mut problems) = (Vec::new(), Vec::new());
    for source in sources {
        match Table::new(source, options) {
            Ok(table) => tables.push(table),
            Err(problem) => problems.push(problem),
        }
    }
    let is_cronie = tables.iter().any(Table::needs_cronie);
    let mut reader = Reader {
        options,
        cron: options.cron.unwrap_or(if is_cronie { Cron::Cronie } else { Cron::Debian }),
        shared_locks: prefix::shared_locks(tables.iter().flat_map(Table::commands)),
        plan: Plan::default(),
        names: Names::for_actions(options),
        actions: BTreeMap::new(),
        environment_bytes: 0,
        problems,
        has_local_times: false,
    };
    for table in &tables {
        reader.table(table);
    }
    if let [table] = tables.as_slice() {
        reader.plan.scope.clone_from(&table.owner);
    }
    reader.finish()
}

struct Reader<'a> {
    options: &'a Options,
    cron: Cron,
    shared_locks: BTreeSet<String>,
    plan: Plan,
    names: Names,
    /// The current file's actions, indexed by their keys. Each has its position in the plan and its schedule
    /// names.
    actions: BTreeMap<Vec<(&'static str, Value)>, (usize, Names)>,
    environment_bytes: usize,
    problems: Vec<String>,
    /// Whether some schedule uses the host's time zone.
    has_local_times: bool,
}

/// A crontab entry with its context.
struct Job<'a> {
    schedule: &'a str,
    place: String,
    /// The comment directly above the entry, unless it covers several entries.
    comment: Vec<String>,
    user: Option<&'a str>,
    command: &'a str,
}

impl Reader<'_> {
    fn table(&mut self, table: &Table<'_>) {
        let Table { source, lines, .. } = table;
        self.plan.parts.extend(table.remarks.iter().cloned().map(Item::Remark));
        self.names.set_scope(table.scope.as_deref());
        self.actions.clear();
        let mut variables = Variables::new(self.cron, &self.options.host_variables);
        // Comments that are not yet attached to an entry.
        let mut comments: Vec<(usize, String)> = Vec::new();
        for (at, line) in lines.iter().enumerate() {
            let place = source.lines(at + 1, at + 1);
            if self.environment_bytes > ENVIRONMENT_BYTES_MAX {
                return self.problems.push(format!(
                    "{place}: the variables of all entries together exceed the limit of {} MiB; split \
                     the crontab",
                    ENVIRONMENT_BYTES_MAX >> 20
                ));
            }
            match line {
                Parsed::Blank => self.comments(source, &mut comments),
                Parsed::Comment(text) => comments.push((at + 1, (*text).to_owned())),
                Parsed::Variable(name, value) => {
                    self.comments(source, &mut comments);
                    let remarks = variables.set(name, value, &place).into_iter().map(Item::Remark);
                    self.plan.parts.extend(remarks);
                }
                Parsed::Invalid(what) => self.problems.push(format!("{place}: {what}")),
                Parsed::Entry(Entry { schedule, rest }) => {
                    // A comment above a block of entries belongs to the block, not to its first entry.
                    if matches!(lines.get(at + 1), Some(Parsed::Entry(_))) {
                        self.comments(source, &mut comments);
                    }
                    let comment = self.without_templates(source, std::mem::take(&mut comments));
                    match table.user_and_command(rest) {
                        Some((user, command)) => {
                            let job = Job { schedule, place, comment, user, command };
                            self.entry(job, &mut variables);
                        }
                        None => self.problems.push(format!(
                            "{place}: an entry of a system crontab needs a user and a command"
                        )),
                    }
                }
            }
        }
        self.comments(source, &mut comments);
        self.plan.parts.extend(variables.unused().map(Item::Remark));
    }

    /// Adds the pending comments to the plan as a standalone comment.
    fn comments(&mut self, source: &InputFile, comments: &mut Vec<(usize, String)>) {
        let texts = self.without_templates(source, std::mem::take(comments));
        if texts.iter().any(|text| !text.trim_matches(['#', ' ']).is_empty()) {
            self.plan.parts.push(Item::Comment(texts));
        }
    }

    /// Drops the boilerplate comments that explain crontab syntax.
    fn without_templates(
        &mut self,
        source: &InputFile,
        comments: Vec<(usize, String)>,
    ) -> Vec<String> {
        let is_template = |(_, text): &(usize, String)| comment::is_template(text);
        let (theirs, own): (Vec<_>, Vec<_>) = comments.into_iter().partition(is_template);
        if let (Some((first, _)), Some((last, _))) = (theirs.first(), theirs.last()) {
            let lines = source.lines(*first, *last);
            let text = format!("# {lines}: omitted the comments on crontab syntax.");
            self.plan.parts.push(Item::Comment(vec![text]));
        }
        own.into_iter().map(|(_, text)| text).collect()
    }

    fn entry(&mut self, job: Job<'_>, variables: &mut Variables) {
        let Job { schedule, place, comment, user, command } = job;
        if schedule == "@reboot" {
            if !comment.is_empty() {
                self.plan.parts.push(Item::Comment(comment));
            }
            self.plan.parts.push(Item::Remark(format!(
                "{place}: @reboot {command}: not imported, because a schedule cannot start at boot; leave \
                 it to cron or systemd."
            )));
            return;
        }
        let seed = format!("{} {command}", self.options.host.as_deref().unwrap_or_default());
        let fields = fields::resolve(schedule, self.cron, &seed);
        let zone = variables.time_zone().or(self.options.time_zone.as_deref());
        let timing = match timing::of(&fields.text, Dialect::Cron, zone) {
            Ok(timing) => timing,
            Err(what) => return self.problems.push(format!("{place}: {what}")),
        };
        self.has_local_times |= variables.time_zone().is_none();
        let (command, has_option) = line::without_option(command);
        let context = command::Context {
            cron: self.cron,
            user,
            variables,
            shared_locks: &self.shared_locks,
            is_tied_to_host: self.options.host.is_some(),
            place: &place,
        };
        let command::Command { mut keys, skips_overlap, mut remarks } =
            command::of(command, &context);
        remarks.extend(variables.put_mail(&mut keys, user, &place));
        self.environment_bytes += variables.put(&mut keys);
        let option =
            "cronie's option -n (mail only on failure) is removed; `notify` works that way";
        let about_schedule = fields.remarks.iter().chain(&timing.remark).map(String::as_str);
        let about_schedule = about_schedule.chain(has_option.then_some(option));
        let mut schedule = Schedule {
            remarks: about_schedule.map(|remark| format!("{place}: {remark}.")).collect(),
            keys: schedule_keys(timing, variables),
            above: Vec::new(),
        };
        if skips_overlap {
            schedule.keys.set("overlap", "skip");
        }
        // A job that waited for a lock under cron waits for a limit here, for however long that takes.
        if skips_overlap || keys.get("max_running").or_else(|| keys.get("uses")).is_none() {
            schedule.keys.set("expires", MISSED_WINDOW);
        }
        if fields.never_ran {
            schedule.keys.set("paused", Value::True);
        }
        self.add(Action { above: comment, keys, remarks, ..Action::default() }, schedule, command);
    }

    /// Adds `schedule` to an earlier action with the same keys, or else to `action`.
    fn add(&mut self, mut action: Action, mut schedule: Schedule, command: &str) {
        let identity: Vec<_> =
            action.keys.0.iter().map(|key| (key.name, key.value.clone())).collect();
        if let Some((at, names)) = self.actions.get_mut(&identity)
            && let Some(Item::Action(earlier)) = self.plan.parts.get_mut(*at)
        {
            let text = schedule.keys.text("schedule").unwrap_or_default();
            let name = line::schedule_name(text)
                .unwrap_or_else(|| format!("schedule-{}", earlier.schedules.len() + 1));
            schedule.keys.set("name", names.allocate(&name));
            schedule.above = action.above;
            if earlier.keys.get("max_running").is_some() {
                schedule.remarks.push(
                    "This job now waits while a job of another schedule runs. Under cron it was skipped."
                        .to_owned(),
                );
            }
            earlier.schedules.push(schedule);
            return;
        }
        let mut words = names::command_words(command);
        if let Some(text) = comment::description(&action.above) {
            action.above.clear();
            words.splice(0..0, comment::short_name(&text));
            action.keys.set("description", text);
        }
        action.name = self.names.allocate_from_words(&words);
        action.schedules.push(schedule);
        self.actions.insert(identity, (self.plan.parts.len(), Names::default()));
        self.plan.parts.push(Item::Action(Box::new(action)));
    }

    fn finish(mut self) -> Result<Plan, Vec<String>> {
        if self.plan.parts.is_empty() && self.problems.is_empty() {
            self.problems.push(
                "the input has no crontab entries; `crontab -l` prints a user's crontab".to_owned(),
            );
        }
        if !self.problems.is_empty() {
            return Err(self.problems);
        }
        let notes = &mut self.plan.notes;
        notes.push(match self.cron {
            Cron::Debian => "Parsed with Debian cron's rules. For Fedora, RHEL, SUSE or Arch, use --cron cronie.",
            Cron::Cronie => "Parsed with cronie's rules. For Debian or Ubuntu, use --cron debian.",
        }.to_owned());
        if self.has_local_times {
            notes.push(timing::zone_note(self.options));
        }
        if self.options.host_variables.is_empty() {
            notes.push(
                "Variables from /etc/environment and the host's locale are not included."
                    .to_owned(),
            );
        }
        Ok(self.plan)
    }
}

fn schedule_keys(timing: Timing, variables: &Variables) -> Keys {
    let mut keys = Keys::default();
    timing.put(&mut keys);
    keys.set("missed", "skip");
    keys.set("missed_window", MISSED_WINDOW);
    if let Some(jitter) = variables.jitter() {
        keys.set("jitter", jitter);
    }
    keys
}
