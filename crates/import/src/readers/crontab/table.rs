//! One crontab file: its lines, its form and its owner.

use crate::options::{Form, InputFile, Options};

use super::form;
use super::line::{self, Parsed};

/// A parsed crontab.
pub(super) struct Table<'a> {
    pub(super) source: &'a InputFile,
    pub(super) lines: Vec<Parsed<'a>>,
    /// Whether each entry has a user before its command.
    is_system: bool,
    /// The user of a personal crontab, if known.
    pub(super) owner: Option<String>,
    /// The given name, owner or file name, which keeps action names unique across the host's crontabs.
    pub(super) scope: Option<String>,
    pub(super) remarks: Vec<String>,
}

impl<'a> Table<'a> {
    /// Parses a crontab. Its form comes from the options, or else from its path, or else from its entries.
    ///
    /// # Errors
    /// Fails if the entries mix both forms.
    pub(super) fn new(source: &'a InputFile, options: &Options) -> Result<Self, String> {
        let lines: Vec<_> = source.text.lines().map(line::read).collect();
        let path = source.path.as_deref().unwrap_or_default();
        let (directory, file) = path.rsplit_once('/').unwrap_or_default();
        let is_in_cron_d = directory.ends_with("/cron.d");
        let is_in_spool = ["/spool/cron", "/spool/cron/crontabs", "/spool/cron/tabs"]
            .iter()
            .any(|spool| directory.ends_with(spool));
        let is_installed = is_in_cron_d || path.ends_with("/etc/crontab");
        let mut remarks = Vec::new();
        let (is_system, owner) = match &options.form {
            Some(Form::System) => (true, None),
            Some(Form::User(owner)) => (false, owner.clone()),
            None if is_installed => (true, None),
            None if is_in_spool => (false, Some(file.to_owned())),
            None => {
                let entry_texts: Vec<_> = entry_texts(&lines).collect();
                let in_file = |text: String| match &source.name {
                    Some(name) => format!("{name}: {text}"),
                    None => text,
                };
                let is_system = form::is_system(&source.text, &entry_texts).map_err(in_file)?;
                remarks.extend(form::ambiguity_warning(&entry_texts, is_system).map(in_file));
                (is_system, None)
            }
        };
        if is_installed && !source.text.ends_with('\n') && entry_texts(&lines).next().is_some() {
            remarks.push(format!(
                "{path} does not end with a newline, so cronie ignored its last line and Debian cron \
                 the whole file. It is imported anyway: check that these jobs should run."
            ));
        }
        let has_siblings = is_in_cron_d || source.name.is_some();
        let name = options.name.clone().filter(|_| source.name.is_none());
        let scope =
            name.or_else(|| owner.clone()).or_else(|| has_siblings.then(|| file.to_owned()));
        Ok(Self { source, lines, is_system, owner, scope, remarks })
    }

    /// Splits the text after an entry's schedule. Returns `None` if the user or the command is missing.
    pub(super) fn user_and_command(&self, rest: &'a str) -> Option<(Option<&str>, &'a str)> {
        if !self.is_system {
            return Some((self.owner.as_deref(), rest));
        }
        let (user, command) = rest.split_once([' ', '\t'])?;
        Some((Some(user), command.trim_start()))
    }

    /// Returns the commands of all entries.
    pub(super) fn commands(&self) -> impl Iterator<Item = &'a str> {
        self.commands_with_options().map(|command| line::without_option(command).0)
    }

    fn commands_with_options(&self) -> impl Iterator<Item = &'a str> {
        entry_texts(&self.lines).filter_map(|rest| Some(self.user_and_command(rest)?.1))
    }

    /// Returns whether the crontab uses cronie-only syntax.
    pub(super) fn needs_cronie(&self) -> bool {
        let uses_cronie_syntax = |line: &Parsed<'_>| match line {
            Parsed::Variable(name, _) => name == "CRON_TZ" || name == "RANDOM_DELAY",
            Parsed::Entry(entry) => entry.schedule.contains('~'),
            Parsed::Blank | Parsed::Comment(_) | Parsed::Invalid(_) => false,
        };
        self.lines.iter().any(uses_cronie_syntax)
            || self.commands_with_options().any(|command| line::without_option(command).1)
    }
}

/// Returns the text after the schedule of each entry.
fn entry_texts<'a>(lines: &[Parsed<'a>]) -> impl Iterator<Item = &'a str> {
    lines.iter().filter_map(|line| match line {
        Parsed::Entry(entry) => Some(entry.rest),
        Parsed::Blank | Parsed::Comment(_) | Parsed::Variable(..) | Parsed::Invalid(_) => None,
    })
}
