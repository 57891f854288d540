//! `stint import`: whose files are read, and what they do not say themselves.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use stint_import::{Form, Options, Tool};

/// `stint import ...`.
#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Crontabs, of users as `crontab -l` prints them, or of systems as /etc/crontab.
    Crontab(Crontab),
    /// Timers with their services, as `systemctl cat NAME.timer NAME.service` prints them.
    Systemd(Input),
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
    /// crontabs and systemd, UTC for the others].
    #[arg(long, value_name = "ZONE")]
    pub(crate) time_zone: Option<String>,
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
}

impl Command {
    /// Whose text it is, where that stands, and what it means. `here` is the time zone of this machine.
    pub(crate) fn read(self, here: Option<&str>) -> (Tool, PathBuf, Options) {
        let here = here.map(str::to_owned);
        match self {
            Self::Crontab(Crontab { input: WithMail { input, mail_server }, system, user }) => {
                let user = user.map(|user| Form::User(Some(user)));
                let form = if system { Some(Form::System) } else { user };
                (
                    Tool::Crontab,
                    input.file,
                    Options { form, time_zone: input.time_zone.or(here), mail_server },
                )
            }
            Self::Systemd(Input { file, time_zone }) => (
                Tool::Systemd,
                file,
                Options { time_zone: time_zone.or(here), ..Options::default() },
            ),
            Self::Kubernetes(Input { file, time_zone }) => {
                (Tool::Kubernetes, file, Options { time_zone, ..Options::default() })
            }
            Self::Dkron(WithMail { input: Input { file, time_zone }, mail_server }) => {
                (Tool::Dkron, file, Options { form: None, time_zone, mail_server })
            }
        }
    }
}
