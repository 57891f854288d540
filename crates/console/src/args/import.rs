//! Arguments of `stint import`.

use std::path::PathBuf;

use clap::{Args, Subcommand, ValueEnum};
use stint_import::{Cron, Form, Options, Tool};

/// `stint import ...`.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Import user crontabs (from `crontab -l`) or system crontabs (such as /etc/crontab).
    Crontab(Crontab),
    /// Import systemd timers and their services (from `systemctl cat NAME.timer NAME.service`).
    Systemd(Systemd),
    /// Import Kubernetes cron jobs (from `kubectl get cronjobs -o yaml`).
    Kubernetes(Input),
    /// Import Dkron jobs (from `curl DKRON:8080/v1/jobs`).
    Dkron(WithMail),
}

/// Options shared by all importers.
#[derive(Debug, Args)]
pub struct Input {
    /// A file or a directory of files. Reads standard input if omitted or `-`.
    #[arg(value_name = "FILE", default_value = "-")]
    pub file: PathBuf,
    /// Time zone for schedules that have none, such as Europe/Berlin [default: this host's for crontabs
    /// and systemd, UTC for Kubernetes, and the offset of the next runs for Dkron].
    #[arg(long, value_name = "ZONE")]
    pub time_zone: Option<String>,
    /// Run the jobs only on workers with this `host` label, and prefix all names with it [default: this
    /// host for crontabs and systemd, otherwise none].
    #[arg(long, value_name = "NAME", value_parser = valid_name)]
    pub host: Option<String>,
    /// Do not tie the jobs to a host.
    #[arg(long, conflicts_with = "host")]
    pub anywhere: bool,
}

/// Options for schedulers that send mail.
#[derive(Debug, Args)]
pub struct WithMail {
    #[command(flatten)]
    pub input: Input,
    /// SMTP server for failure notifications to the original mail recipients. Without it, their notifiers are
    /// commented out.
    #[arg(long, value_name = "HOST:PORT")]
    pub mail_server: Option<String>,
}

/// `stint import crontab`.
#[derive(Debug, Args)]
pub struct Crontab {
    #[command(flatten)]
    pub input: WithMail,
    /// Treat the input as a system crontab, with a user before each command. Usually detected automatically.
    #[arg(long, conflicts_with = "user")]
    pub system: bool,
    /// Treat the input as this user's crontab, and run its commands as that user.
    #[arg(long, value_name = "NAME")]
    pub user: Option<String>,
    /// Name the set and the actions after this, instead of the file or user. It keeps piped crontabs apart.
    #[arg(long, value_name = "NAME", value_parser = valid_name)]
    pub name: Option<String>,
    /// The cron implementation that ran the crontab [default: the one installed on this host; for another
    /// host, debian unless the crontab uses cronie's syntax].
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
pub struct Systemd {
    #[command(flatten)]
    input: Input,
    /// Treat the input as this user's units, as run by `systemctl --user` [default: detected from the file
    /// paths].
    #[arg(long, value_name = "NAME")]
    user: Option<String>,
}

impl Command {
    /// Splits the arguments into the source scheduler, the shared input options and the importer's options.
    pub fn into_parts(self) -> (Tool, Input, Options) {
        let defaults = Options::default();
        match self {
            Self::Crontab(Crontab {
                input: WithMail { input, mail_server },
                system,
                user,
                name,
                cron,
            }) => {
                let user = user.map(|user| Form::User(Some(user)));
                let form = if system { Some(Form::System) } else { user };
                let cron = cron.map(|name| match name {
                    CronName::Debian => Cron::Debian,
                    CronName::Cronie => Cron::Cronie,
                });
                (Tool::Crontab, input, Options { form, mail_server, cron, name, ..defaults })
            }
            Self::Systemd(Systemd { input, user }) => {
                (Tool::Systemd, input, Options { unit_user: user, ..defaults })
            }
            Self::Kubernetes(input) => (Tool::Kubernetes, input, defaults),
            Self::Dkron(WithMail { input, mail_server }) => {
                (Tool::Dkron, input, Options { mail_server, ..defaults })
            }
        }
    }
}

fn valid_name(text: &str) -> Result<String, &'static str> {
    let is_valid = text.starts_with(|c: char| c.is_ascii_alphanumeric())
        && text.chars().all(|c| c.is_ascii_alphanumeric() || "._-".contains(c));
    is_valid
        .then(|| text.to_owned())
        .ok_or("use letters, digits, \".\", \"_\" and \"-\", and start with a letter or digit")
}
