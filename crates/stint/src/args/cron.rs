//! The words of `stint cron`.

use clap::{Args, Subcommand};

use super::{amount, duration_text, pair};

/// `stint cron ...`.
#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// All crons with their names, when each is due next, and how its runs have ended.
    List,
    /// One cron.
    Get(One),
    /// Run an action by a schedule. An action has any number of crons, each with a --name but one. One that
    /// is there is changed: all that is not said is as if it were new, but for its pause and its history.
    ///
    /// A schedule is a crontab line with a seconds field first, "0 30 3 * * MON-FRI"; or one
    /// without, "30 3 * * 1-5"; or @yearly, @monthly, @weekly, @daily, @hourly; or "@every 1h30m". L is the
    /// last day of a month, LW its last workday, MON#1 its first Monday.
    #[command(visible_alias = "set")]
    Put(Box<Put>),
    /// Remove a cron. The jobs that it has created stay.
    Delete(One),
    /// Let the ticks of a cron wait until it is resumed.
    Pause(One),
    /// Let them go on; those that it has missed become what its policy says.
    Resume(One),
    /// Create one of its jobs at once.
    Run(Run),
    /// What became of its latest ticks.
    History(One),
    /// The next ticks of a schedule, or of a cron.
    Next(Next),
}

/// `stint cron next`.
#[derive(Debug, Args)]
pub(crate) struct Next {
    /// A schedule in quotes, or the action of a cron: what has a space or begins with @ is a
    /// schedule.
    #[arg(value_name = "SCHEDULE|ACTION")]
    pub(crate) what: String,
    /// How many.
    #[arg(short = 'n', value_name = "COUNT", default_value_t = 10)]
    pub(crate) count: u64,
    /// With a schedule: leave out the days of this calendar; can be given many times.
    #[arg(long, value_name = "CALENDAR", value_delimiter = ',')]
    pub(crate) except: Vec<String>,
    /// With a schedule: only the days of this calendar; can be given many times.
    #[arg(long, value_name = "CALENDAR", value_delimiter = ',')]
    pub(crate) only: Vec<String>,
    #[command(flatten)]
    pub(crate) zone: Zone,
    #[command(flatten)]
    pub(crate) name: Name,
}

/// Which of the crons of an action.
#[derive(Debug, Args)]
pub(crate) struct Name {
    /// The name of the cron; an action has one without [default: that one].
    #[arg(long)]
    pub(crate) name: Option<String>,
}

/// The time zone of a schedule.
#[derive(Debug, Args)]
pub(crate) struct Zone {
    /// The IANA name of the time zone that the schedule speaks of [default: UTC].
    #[arg(long, visible_alias = "tz", value_name = "ZONE")]
    pub(crate) time_zone: Option<String>,
}

/// One cron.
#[derive(Debug, Args)]
pub(crate) struct One {
    /// Its action.
    pub(crate) action: String,
    #[command(flatten)]
    pub(crate) name: Name,
}

/// `stint cron run`.
#[derive(Debug, Args)]
pub(crate) struct Run {
    #[command(flatten)]
    pub(crate) one: One,
    /// Print its output as it comes, and wait until it is over. The exit code says how it ended.
    #[arg(long)]
    pub(crate) follow: bool,
}

/// `stint cron put`.
#[derive(Debug, Args)]
pub(crate) struct Put {
    /// What to run: an action that the operators have configured, or sleep, false, noop,
    /// webhook. `stint action list` shows all.
    pub(crate) action: String,
    /// When, in quotes.
    pub(crate) schedule: String,
    #[command(flatten)]
    pub(crate) name: Name,
    #[command(flatten)]
    pub(crate) zone: Zone,
    /// What becomes of ticks that were missed: skip, one or all [default: one].
    #[arg(long, value_name = "POLICY")]
    pub(crate) missed: Option<String>,
    /// How late a tick may be before it is missed [default: 10s].
    #[arg(long, value_name = "DURATION", value_parser = duration_text)]
    pub(crate) missed_window: Option<String>,
    /// What becomes of a tick while a former job is not over: allow, skip or replace [default:
    /// allow].
    #[arg(long, value_name = "POLICY")]
    pub(crate) overlap: Option<String>,
    /// Put ticks off by up to this long, each cron by its own share.
    #[arg(long, value_name = "DURATION", value_parser = duration_text)]
    pub(crate) jitter: Option<String>,
    /// No jobs on the days of this calendar, which `stint apply` has declared; can be given many times.
    #[arg(long, value_name = "CALENDAR", value_delimiter = ',')]
    pub(crate) except: Vec<String>,
    /// Jobs on the days of this calendar alone; can be given many times.
    #[arg(long, value_name = "CALENDAR", value_delimiter = ',')]
    pub(crate) only: Vec<String>,
    /// A parameter of each job; can be given many times.
    #[arg(short, long = "param", value_name = "NAME=VALUE", value_parser = pair)]
    pub(crate) params: Vec<(String, String)>,
    /// What each job takes of its worker's capacity while it runs; can be given many times.
    #[arg(long, value_name = "NAME=AMOUNT", value_delimiter = ',', value_parser = amount)]
    pub(crate) capacity: Vec<(String, u64)>,
    /// How often each job is run again after it has failed; 0 is not at all [default: as often as the
    /// action says].
    #[arg(long, value_name = "COUNT")]
    pub(crate) retries: Option<u32>,
    /// This long after its start the process of a job gets SIGTERM.
    #[arg(long, value_name = "DURATION", value_parser = duration_text)]
    pub(crate) deadline: Option<String>,
    /// This long after SIGTERM it gets SIGKILL.
    #[arg(long, value_name = "DURATION", value_parser = duration_text)]
    pub(crate) stop_timeout: Option<String>,
    /// At each tick, give a job to every worker that may run the action.
    #[arg(long)]
    pub(crate) everywhere: bool,
    /// Have its ticks wait until it is resumed.
    #[arg(long)]
    pub(crate) paused: bool,
    /// Change a cron that is there without asking. Only a terminal is asked.
    #[arg(short, long)]
    pub(crate) yes: bool,
}
