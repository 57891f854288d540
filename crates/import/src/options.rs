//! What is read, and what the text does not say itself.

use std::fmt;

/// Whose text it is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Tool {
    /// Crontabs of users and of systems.
    Crontab,
    /// Timers with their services.
    Systemd,
    /// Manifests with cron jobs.
    Kubernetes,
    /// Jobs as Dkron's API has them.
    Dkron,
}

impl Tool {
    /// What its import is called.
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Crontab => "crontab",
            Self::Systemd => "systemd",
            Self::Kubernetes => "kubernetes",
            Self::Dkron => "dkron",
        }
    }
}

impl fmt::Display for Tool {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// One text, and what it is called in remarks if there are several.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Source {
    /// The name of its file.
    pub name: Option<String>,
    /// The absolute path of its file. It can tell the form of a crontab, or the user of a unit.
    pub path: Option<String>,
    /// What stands in it.
    pub text: String,
}

impl Source {
    /// The same with blanks in place of what only looks like some. Each line is taken alone, since an apostrophe
    /// of one would be a quote to those below.
    pub(crate) fn with_plain_blanks(&self) -> Self {
        if stint_text::odd_blank(&self.text).is_none() {
            return self.clone();
        }
        let lines: Vec<_> =
            self.text.split('\n').map(|line| stint_text::plain_blanks(line.into())).collect();
        Self { name: self.name.clone(), path: self.path.clone(), text: lines.join("\n") }
    }

    /// A place in it, in words.
    pub(crate) fn lines(&self, first: usize, last: usize) -> String {
        let lines =
            if first == last { format!("line {first}") } else { format!("lines {first}-{last}") };
        match &self.name {
            Some(name) => format!("{name}, {lines}"),
            None => lines,
        }
    }
}

/// What a text means where it does not say it itself.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Options {
    /// Which form a crontab has; found out by what is in it if nobody says.
    pub form: Option<Form>,
    /// The time zone of schedules that name none; UTC if nobody says.
    pub time_zone: Option<String>,
    /// The SMTP server, with its port. Without it notifiers are written as comments.
    pub mail_server: Option<String>,
    /// The host that the jobs are tied to. With `None` they run on any worker.
    pub host: Option<String>,
    /// The variables that the host gives every job, such as its locale.
    pub host_variables: Vec<(String, String)>,
    /// The cron that ran a crontab. With `None` it is Debian's, unless the crontab uses cronie's syntax.
    pub cron: Option<Cron>,
    /// The user whose systemd instance ran the units.
    pub unit_user: Option<String>,
    /// The name of the imported file or directory, which becomes part of the set's name.
    pub input_name: Option<String>,
    /// One warning for each file of a directory that was not read.
    pub skipped: Vec<String>,
}

/// A cron implementation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Cron {
    /// The cron of Debian and Ubuntu.
    Debian,
    /// The cron of Fedora, RHEL, SUSE and Arch.
    Cronie,
}

/// The two forms of crontabs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Form {
    /// As `crontab -e` has it. It belongs to this user, if one is named.
    User(Option<String>),
    /// As in `/etc/crontab` and `/etc/cron.d`, with a user before each command.
    System,
}
