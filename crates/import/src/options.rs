//! The inputs and options of an import.

use stint_core::named_enum;

named_enum! {
    /// The scheduler to import from. Its name is that of the `stint import` subcommand.
    #[derive(Debug, Clone, Copy, PartialEq, Eq)]
    pub enum Tool {
        /// User and system crontabs.
        Crontab = "crontab",
        /// Timers with their services.
        Systemd = "systemd",
        /// Manifests with `CronJob` objects.
        Kubernetes = "kubernetes",
        /// Jobs in the format of Dkron's API.
        Dkron = "dkron",
    }
}

/// One input file.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct InputFile {
    /// The file name to use in warnings, if there are several files.
    pub name: Option<String>,
    /// The absolute path, which can reveal the form of a crontab or the user of a unit.
    pub path: Option<String>,
    /// The contents.
    pub text: String,
}

impl InputFile {
    /// Replaces Unicode lookalikes of spaces with plain spaces. Works line by line, because an apostrophe
    /// would otherwise quote the lines below it.
    pub(crate) fn with_normalized_spaces(&self) -> Self {
        if stint_text::find_lookalike_space(&self.text).is_none() {
            return self.clone();
        }
        let lines: Vec<_> =
            self.text.split('\n').map(|line| stint_text::normalize_spaces(line.into())).collect();
        Self { name: self.name.clone(), path: self.path.clone(), text: lines.join("\n") }
    }

    /// Formats a line range for a message.
    pub(crate) fn lines(&self, first: usize, last: usize) -> String {
        let lines =
            if first == last { format!("line {first}") } else { format!("lines {first}-{last}") };
        match &self.name {
            Some(name) => format!("{name}, {lines}"),
            None => lines,
        }
    }
}

/// Settings that the input does not contain.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Options {
    /// The form of a crontab. With `None` it is detected.
    pub form: Option<Form>,
    /// The time zone of schedules that have none. Defaults to UTC.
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
    /// The name that the user has given to a crontab. It replaces the owner and `input_name` in all names.
    pub name: Option<String>,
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
    /// The form of `crontab -e`, with the owner if known.
    User(Option<String>),
    /// The form of `/etc/crontab` and `/etc/cron.d`, with a user before each command.
    System,
}
