//! `stint import`: whose files are read, and what they do not say themselves.

use std::path::PathBuf;

use clap::{Args, Subcommand, ValueEnum};
use stint_import::{Cron, Form, Options, Tool};

/// `stint import ...`.
#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Crontabs, of users as `crontab -l` prints them, or of systems as /etc/crontab.
    Crontab(Crontab),
    /// Timers with their services, as `systemctl cat NAME.timer NAME.service` prints them.
    Systemd(Systemd),
    /// Manifests of cron jobs, as `kubectl get cronjobs -o yaml` prints them.
    Kubernetes(Input),
    /// Jobs as `curl DKRON:8080/v1/jobs` prints them.
    Dkron(WithMail),
}

/// What is read.
#[derive(Debug, Args)]
pub(crate) struct Input {
    /// A file, or a directory with several; standard input if it is `-` or left out.
    #[arg(value_name = "FILE", default_value = "-")]
    pub(crate) file: PathBuf,
    /// The time zone of schedules that name none, such as Europe/Berlin [default: that of this machine for
    /// crontabs and systemd, UTC for Kubernetes, and for Dkron the offset that the next runs show].
    #[arg(long, value_name = "ZONE")]
    pub(crate) time_zone: Option<String>,
    /// Run the jobs only on workers with this `host` label, and begin all names with it [default: this machine
    /// for crontabs and systemd, none for the others].
    #[arg(long, value_name = "NAME", value_parser = host_name)]
    pub(crate) host: Option<String>,
    /// Do not tie the jobs to a host.
    #[arg(long, conflicts_with = "host")]
    pub(crate) anywhere: bool,
}

/// What is read from a tool that sends mail.
#[derive(Debug, Args)]
pub(crate) struct WithMail {
    #[command(flatten)]
    pub(crate) input: Input,
    /// The SMTP server by which those who got mail are told of failures; without it their notifiers are comments.
    #[arg(long, value_name = "HOST:PORT")]
    pub(crate) mail_server: Option<String>,
}

/// `stint import crontab`.
#[derive(Debug, Args)]
pub(crate) struct Crontab {
    #[command(flatten)]
    pub(crate) input: WithMail,
    /// It has a user before each command, as /etc/crontab has; found out by itself as a rule.
    #[arg(long, conflicts_with = "user")]
    pub(crate) system: bool,
    /// It is this user's crontab: its commands run as that user, and its lines name none.
    #[arg(long, value_name = "NAME")]
    pub(crate) user: Option<String>,
    /// The cron that ran it [default: the one installed on this machine; for another host, debian unless the
    /// crontab uses cronie's syntax].
    #[arg(long, value_name = "NAME")]
    cron: Option<CronName>,
}

/// A cron implementation.
#[derive(Debug, Clone, Copy, ValueEnum)]
enum CronName {
    /// The cron of Debian and Ubuntu.
    Debian,
    /// The cron of Fedora, RHEL, SUSE and Arch.
    Cronie,
}

/// `stint import systemd`.
#[derive(Debug, Args)]
pub(crate) struct Systemd {
    #[command(flatten)]
    input: Input,
    /// They are this user's units, as `systemctl --user` runs them [default: by the paths of their files].
    #[arg(long, value_name = "NAME")]
    user: Option<String>,
}

impl Command {
    /// Returns the tool, the arguments that all tools have, and the options from the other arguments.
    pub(crate) fn read(self) -> (Tool, Input, Options) {
        let none = Options::default();
        match self {
            Self::Crontab(Crontab {
                input: WithMail { input, mail_server },
                system,
                user,
                cron,
            }) => {
                let user = user.map(|user| Form::User(Some(user)));
                let form = if system { Some(Form::System) } else { user };
                let cron = cron.map(|name| match name {
                    CronName::Debian => Cron::Debian,
                    CronName::Cronie => Cron::Cronie,
                });
                (Tool::Crontab, input, Options { form, mail_server, cron, ..none })
            }
            Self::Systemd(Systemd { input, user }) => {
                (Tool::Systemd, input, Options { unit_user: user, ..none })
            }
            Self::Kubernetes(input) => (Tool::Kubernetes, input, none),
            Self::Dkron(WithMail { input, mail_server }) => {
                (Tool::Dkron, input, Options { mail_server, ..none })
            }
        }
    }
}

fn host_name(text: &str) -> Result<String, &'static str> {
    let is_valid = text.starts_with(|c: char| c.is_ascii_alphanumeric())
        && text.chars().all(|c| c.is_ascii_alphanumeric() || "._-".contains(c));
    is_valid
        .then(|| text.to_owned())
        .ok_or("use letters, digits, \".\", \"_\" and \"-\", as `hostname` prints them")
}
