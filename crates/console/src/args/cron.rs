//! Arguments of `stint cron`.

use clap::builder::{NonEmptyStringValueParser, StringValueParser, TypedValueParser};
use clap::{Args, Subcommand};

use super::job_options::JobFlags;
use super::{duration_text, pair};

/// `stint cron ...`.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// List all schedules with their next run and last result.
    List(super::action::ListFilter),
    /// Show a schedule.
    Get(One),
    /// Create or replace a schedule, which runs an action at set times.
    ///
    /// An action can have one unnamed schedule and any number with a --name. Replacing a schedule resets omitted
    /// options to their defaults, but keeps its history and whether it is paused.
    ///
    /// Its times are a crontab expression ("30 3 * * 1-5"), optionally with a leading seconds field
    /// ("0 30 3 * * MON-FRI"); one of @yearly, @monthly, @weekly, @daily and @hourly; or an interval
    /// ("@every 1h30m"). L is the last day of the month, LW its last weekday, and MON#1 its first Monday.
    #[command(visible_alias = "set")]
    Put(Box<Put>),
    /// Delete a schedule. The jobs it created are kept.
    Delete(One),
    /// Pause a schedule.
    Pause(One),
    /// Resume a paused schedule. Missed ticks are handled according to its --missed policy.
    Resume(One),
    /// Run a schedule's job now.
    Run(RunCron),
    /// Run a schedule's past ticks, show the progress, or cancel.
    ///
    /// With --from and --to, run the ticks of those days, oldest first and behind other jobs. Ticks that already
    /// have a job are skipped. Without them, show the schedule's running or most recent backfill.
    Backfill(Backfill),
    /// Show a schedule's recent ticks and their outcomes.
    History(One),
    /// Show the upcoming ticks of an expression or an existing schedule.
    Next(Next),
}

/// `stint cron next`.
#[derive(Debug, Args)]
pub struct Next {
    /// A quoted expression, or the action of an existing schedule. An argument that contains a space or starts with
    /// @ is a schedule.
    #[arg(value_name = "SCHEDULE|ACTION")]
    pub what: String,
    /// Number of ticks to show.
    #[arg(short = 'n', value_name = "COUNT", default_value_t = 10)]
    pub count: u64,
    /// With a schedule: skip the days in this calendar. Can be repeated.
    #[arg(long, value_name = "CALENDAR", value_delimiter = ',')]
    pub except: Vec<String>,
    /// With a schedule: only include the days in this calendar. Can be repeated.
    #[arg(long, value_name = "CALENDAR", value_delimiter = ',')]
    pub only: Vec<String>,
    /// Move a tick on an excluded day to the next or previous allowed day, instead of skipping it.
    #[arg(long, value_parser = ["next", "previous"])]
    pub shift: Option<String>,
    #[command(flatten)]
    pub dates: Dates,
    #[command(flatten)]
    pub zone: Zone,
    #[command(flatten)]
    pub name: Name,
}

/// Selects one of an action's schedules.
#[derive(Debug, Args)]
pub struct Name {
    /// Schedule name [default: the action's unnamed schedule].
    #[arg(long)]
    pub name: Option<String>,
}

/// The time zone of a schedule.
#[derive(Debug, Args)]
pub struct Zone {
    /// IANA time zone of the schedule [default: UTC].
    #[arg(long, visible_alias = "tz", value_name = "ZONE")]
    pub time_zone: Option<String>,
}

/// Selects one schedule.
#[derive(Debug, Args)]
pub struct One {
    /// The schedule's action.
    pub action: String,
    #[command(flatten)]
    pub name: Name,
}

/// `stint cron run`.
#[derive(Debug, Args)]
pub struct RunCron {
    #[command(flatten)]
    pub one: One,
    /// Stream the job's output until it finishes. The exit code reflects its outcome.
    #[arg(long)]
    pub follow: bool,
    /// Add or replace a parameter for this run. Can be repeated.
    #[arg(short, long = "param", value_name = "NAME=VALUE", value_parser = pair)]
    pub params: Vec<(String, String)>,
    /// The scheduled time that the job sees: an RFC 3339 time, or a date for that day's first tick [default: now].
    #[arg(long, value_name = "DATE|TIME", value_parser = date_parser())]
    pub at: Option<String>,
    /// Only try the job out. It does not count as the job of its tick, or for alarms and statistics.
    #[arg(long)]
    pub trial: bool,
    /// Make the command safe to repeat: the same key returns the same job.
    #[arg(long, value_name = "KEY", value_parser = NonEmptyStringValueParser::new())]
    pub idempotency_key: Option<String>,
}

/// `stint cron backfill`.
#[derive(Debug, Args)]
#[expect(clippy::struct_excessive_bools, reason = "each is a command line flag")]
pub struct Backfill {
    #[command(flatten)]
    pub one: One,
    /// The first day, such as 2026-01-31, in the schedule's time zone.
    #[arg(long, value_name = "DATE", value_parser = date_parser(), requires = "to")]
    pub from: Option<String>,
    /// The last day, which is included.
    #[arg(long, value_name = "DATE", value_parser = date_parser(), requires = "from")]
    pub to: Option<String>,
    /// Also run ticks that have a finished job: those whose latest job did not succeed, or all.
    #[arg(long, value_parser = ["failed", "all"], requires = "from")]
    pub rerun: Option<String>,
    /// Number of ticks to run at a time, up to 64 [default: 1].
    #[arg(long, value_name = "COUNT", requires = "from")]
    pub max_running: Option<u32>,
    /// List the ticks that would run, and change nothing.
    #[arg(long, requires = "from", conflicts_with = "wait")]
    pub dry_run: bool,
    /// Run only from the first hole on these days to the last, as `stint status` lists them.
    #[arg(long, requires = "from", conflicts_with = "rerun")]
    pub holes: bool,
    /// Run nothing, and stop listing the holes on these days.
    #[arg(long, requires = "from", conflicts_with_all = ["rerun", "max_running", "dry_run", "wait", "cancel"])]
    pub dismiss: bool,
    /// Cancel the running backfill and its unfinished jobs.
    #[arg(long, conflicts_with_all = ["from", "to", "rerun", "max_running", "dry_run"])]
    pub cancel: bool,
    /// Report progress until the backfill has ended. The exit code reflects its outcome.
    #[arg(long)]
    pub wait: bool,
}

/// `stint cron put`.
#[derive(Debug, Args)]
pub struct Put {
    /// Action to run: a configured one, or the built-in sleep, false, noop or webhook. See `stint action
    /// list`.
    pub action: String,
    /// The schedule, in quotes.
    pub schedule: String,
    #[command(flatten)]
    pub name: Name,
    #[command(flatten)]
    pub zone: Zone,
    /// How to handle missed ticks: skip, one, all, or as the action needs [default: auto].
    #[arg(long, value_name = "POLICY")]
    pub missed: Option<String>,
    /// How late a tick can be before it counts as missed [default: 10s].
    #[arg(long, value_name = "DURATION", value_parser = duration_text)]
    pub missed_window: Option<String>,
    /// Skip a tick whose job has not started within this time.
    #[arg(long, value_name = "DURATION", value_parser = duration_text)]
    pub expires: Option<String>,
    /// What to do while the previous job is unfinished: allow, skip, wait or replace [default: auto].
    #[arg(long, value_name = "POLICY")]
    pub overlap: Option<String>,
    /// Delay ticks by up to this long. Each schedule gets its own offset.
    #[arg(long, value_name = "DURATION", value_parser = duration_text)]
    pub jitter: Option<String>,
    /// Skip the days in this calendar, declared with `stint apply`. Can be repeated.
    #[arg(long, value_name = "CALENDAR", value_delimiter = ',')]
    pub except: Vec<String>,
    /// Only run on the days in this calendar. Can be repeated.
    #[arg(long, value_name = "CALENDAR", value_delimiter = ',')]
    pub only: Vec<String>,
    /// Move a tick on an excluded day to the next or previous allowed day, instead of skipping it.
    #[arg(long, value_parser = ["next", "previous"])]
    pub shift: Option<String>,
    #[command(flatten)]
    pub dates: Dates,
    #[command(flatten)]
    pub options: JobFlags,
    /// On each tick, create one job for every worker that can run the action.
    #[arg(long)]
    pub everywhere: bool,
    /// Create the schedule paused.
    #[arg(long)]
    pub paused: bool,
    /// Replace an existing schedule without asking. Confirmation is only requested on a terminal.
    #[arg(short, long)]
    pub yes: bool,
}

/// The dates on which a schedule has ticks.
#[derive(Debug, Args)]
pub struct Dates {
    /// The first date with ticks, such as 2027-01-04.
    #[arg(long, value_name = "DATE", value_parser = date_parser())]
    pub starts: Option<String>,
    /// The last date with ticks.
    #[arg(long, value_name = "DATE", value_parser = date_parser())]
    pub ends: Option<String>,
    /// Only tick in every few days, weeks or months from --starts, such as 3d, 2w or 3mo.
    #[arg(long, value_name = "INTERVAL")]
    pub every: Option<String>,
}

/// Cleans a date that may have been pasted. The cluster validates it.
fn date_parser() -> impl TypedValueParser<Value = String> {
    StringValueParser::new().map(|text| stint_text::pasted_value(&text))
}
