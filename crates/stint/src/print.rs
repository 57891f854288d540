//! The only place that writes to standard output and standard error.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::io::{self, BufRead as _, IsTerminal, Read as _, Write};
use std::time::SystemTime;

use serde::Serialize;
use stint_client::Written;
use thiserror::Error;

use crate::args::Output;

mod attention;
pub(crate) mod documents;
mod load;
mod table;
mod terminal;
mod workers;

pub(crate) use attention::shell_word;
pub(crate) use load::{Better, Compared, Row, Unit};
pub(crate) use table::plain;

/// Standard output takes no more.
#[derive(Debug, Error)]
pub(crate) enum Error {
    /// Whoever read it has gone, as `head` does. That is no failure.
    #[error("standard output was closed")]
    Closed,
    /// It cannot be written.
    #[error("standard output cannot be written: {0}")]
    Failed(#[source] io::Error),
}

impl From<io::Error> for Error {
    fn from(error: io::Error) -> Self {
        if error.kind() == io::ErrorKind::BrokenPipe { Self::Closed } else { Self::Failed(error) }
    }
}

/// Bytes of a long line that are filtered at once for a terminal.
const PIECE_BYTES_MAX: u64 = 1024 * 1024;

/// Writes bytes unchanged to a pipe or file, and filtered to a terminal.
fn write(mut out: impl Write + IsTerminal, bytes: &[u8]) -> io::Result<()> {
    if out.is_terminal() {
        out.write_all(terminal::safe(&String::from_utf8_lossy(bytes)).as_bytes())?;
    } else {
        out.write_all(bytes)?;
    }
    out.flush()
}

/// Prints this text and a line feed.
pub(crate) fn line(text: &str) -> Result<(), Error> {
    self::text(&format!("{text}\n"))
}

/// Prints this text without adding a line feed.
pub(crate) fn text(text: &str) -> Result<(), Error> {
    Ok(write(io::stdout().lock(), text.as_bytes())?)
}

/// Prints all that there is to read.
pub(crate) fn raw(mut source: impl io::Read) -> Result<(), Error> {
    let mut out = io::stdout().lock();
    if !out.is_terminal() {
        io::copy(&mut source, &mut out)?;
        return Ok(out.flush()?);
    }
    let (mut source, mut piece) = (io::BufReader::new(source), Vec::new());
    while source.by_ref().take(PIECE_BYTES_MAX).read_until(b'\n', &mut piece)? > 0 {
        write(io::stdout().lock(), &piece)?;
        piece.clear();
    }
    Ok(())
}

/// Prints a line of output as the job has written it.
fn written(log: &stint_client::v0::LogLine) -> Result<(), Error> {
    let Written { mut bytes, is_ended } = Written::of(log);
    if is_ended {
        bytes.push(b'\n');
    }
    Ok(write(io::stdout().lock(), &bytes)?)
}

/// Prints this as JSON: indented for a terminal, else in one line.
pub(crate) fn json(value: &impl Serialize) -> Result<(), Error> {
    let text = if io::stdout().is_terminal() {
        serde_json::to_string_pretty(value).map(|text| terminal::safe_json(&text))
    } else {
        serde_json::to_string(value)
    };
    line(&text.map_err(io::Error::from)?)
}

/// A list as the API has it: an object with this one field.
fn under<'a, T: Serialize>(name: &'a str, items: &'a [T]) -> BTreeMap<&'a str, &'a [T]> {
    BTreeMap::from([(name, items)])
}

/// Rows under a head, as a text.
pub(crate) fn table_of<const N: usize>(
    head: &[&str; N],
    rows: impl IntoIterator<Item = [String; N]>,
) -> String {
    let mut table = table::new(head);
    table.add_rows(rows);
    table::text(&table)
}

/// Where standard output goes.
fn place() -> table::Medium {
    let Ok(size) = rustix::termios::tcgetwinsize(io::stdout()) else {
        return table::Medium::Elsewhere;
    };
    // As https://no-color.org has it: any value but none.
    let is_coloured = std::env::var_os("NO_COLOR").is_none_or(|value| value.is_empty());
    table::Medium::Terminal { columns: usize::from(size.ws_col), is_coloured }
}

/// Says something beside the result, on standard error.
pub(crate) fn note(text: &str) {
    // Nobody is left to be told that standard error is closed.
    drop(write(io::stderr().lock(), format!("{text}\n").as_bytes()));
}

/// How many there are of something: 1 job, 2 jobs.
pub(crate) fn counted<N: Copy + Display + PartialEq + From<u8>>(count: N, what: &str) -> String {
    let end = if count == N::from(1) { "" } else { "s" };
    format!("{count} {what}{end}")
}

/// What was done to many jobs, in words.
pub(crate) fn bulk_in_words(total: &stint_client::v0::BulkJobsResponse) -> String {
    let (operation, matched) = (&total.operation, counted(total.matched, "job"));
    if total.dry_run {
        return format!("{operation}: {matched}; nothing is changed (--dry-run)");
    }
    let left = if total.refused == 0 {
        String::new()
    } else {
        format!(", {} left as they are", total.refused)
    };
    format!("{operation}: {} of {matched}{left}", total.changed)
}

/// Says what went wrong, and what can be done.
pub(crate) fn error(error: &anyhow::Error) {
    note(&format!("stint: {error:#}"));
    if let Some(advice) = advice(error) {
        note(&format!("  {advice}"));
    }
}

fn advice(error: &anyhow::Error) -> Option<&'static str> {
    use stint_client::{Code, Error};
    match error.downcast_ref::<Error>()? {
        Error::Unreachable { .. } => Some(
            "is the cluster running, and is this where it is? Name replicas by --address or \
             STINT_ADDRESS, or start a cluster to try by `stint dev`",
        ),
        Error::StillWaiting { .. } => {
            Some("wait longer with --timeout, or look why with `stint job get`")
        }
        Error::Refused { code: Code::NoSuchAction, .. } => {
            Some("`stint action list` shows which there are")
        }
        Error::Refused { code: Code::NoSuchCheck, .. } => {
            Some("`stint check` shows which there are; `stint apply` declares a [checks.NAME]")
        }
        Error::Refused { code: Code::NoSuchNotifier, .. } => {
            Some("`stint notifier list` shows which there are")
        }
        Error::Refused { code: Code::NoSuchJob, .. } => {
            Some("`stint job list` shows what there is")
        }
        Error::Refused { code: Code::NoSuchWorker, .. } => {
            Some("`stint worker list` shows which there are")
        }
        Error::Refused { code: Code::Compacted, .. } => {
            Some("`stint watch` without --from begins now; `stint job list` shows what there is")
        }
        Error::Refused { code: Code::NoSuchCron, .. } => {
            Some("`stint cron list` shows which there are")
        }
        Error::Refused { code: Code::NoSuchActionConfig, .. } => {
            Some("`stint action-config list` shows which there are")
        }
        Error::Refused { code: Code::NotAuthenticated, .. } => Some(
            "say who calls by STINT_TOKEN, or by --token-file; an administrator gives tokens with \
             `stint token create`",
        ),
        Error::Refused { code: Code::NoSuchToken, .. } => {
            Some("`stint token list` shows which there are")
        }
        Error::Refused { code: Code::NoSuchMember, .. } => {
            Some("`stint cluster status` shows which there are")
        }
        Error::Refused { .. }
        | Error::Interrupted { .. }
        | Error::OutcomeUnknown { .. }
        | Error::BadEndpoint { .. }
        | Error::BadCertificate { .. }
        | Error::BadToken => None,
    }
}

/// Prints results in the format that was chosen.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Printer(pub(crate) Output);

impl Printer {
    /// The job that has just been created.
    pub(crate) fn submitted(self, job: &stint_client::v0::Job) -> Result<(), Error> {
        match self.0 {
            Output::Table => line(&job.id),
            Output::Json => json(job),
        }
    }

    /// One job.
    pub(crate) fn job(self, job: &stint_client::v0::Job) -> Result<(), Error> {
        match self.0 {
            Output::Table => line(&table::job(job)),
            Output::Json => json(job),
        }
    }

    /// The runs of one job.
    pub(crate) fn attempts(
        self,
        runs: &stint_client::v0::ListJobAttemptsResponse,
    ) -> Result<(), Error> {
        match self.0 {
            Output::Table => line(&table::attempts(&runs.attempts)),
            Output::Json => json(runs),
        }
    }

    /// What was done to many jobs, or would be.
    pub(crate) fn bulk(self, total: &stint_client::v0::BulkJobsResponse) -> Result<(), Error> {
        match self.0 {
            Output::Table if total.dry_run => {
                total.ids.iter().try_for_each(|id| line(id))?;
                note(&bulk_in_words(total));
                Ok(())
            }
            Output::Table => line(&bulk_in_words(total)),
            Output::Json => json(total),
        }
    }

    /// Queues of actions.
    pub(crate) fn queues(self, queues: &[stint_client::v0::Queue]) -> Result<(), Error> {
        match self.0 {
            Output::Table => line(&table::queues(queues)),
            Output::Json => json(&under("queues", queues)),
        }
    }

    /// Jobs.
    pub(crate) fn jobs(self, jobs: &[stint_client::v0::Job]) -> Result<(), Error> {
        match self.0 {
            Output::Table if jobs.is_empty() => {
                note("no jobs");
                Ok(())
            }
            Output::Table => line(&table::jobs(jobs, place(), SystemTime::now())),
            Output::Json => json(&under("jobs", jobs)),
        }
    }

    /// One line of a job's output.
    pub(crate) fn log_line(self, log: &stint_client::v0::LogLine) -> Result<(), Error> {
        match self.0 {
            Output::Table => written(log),
            Output::Json => json(log),
        }
    }

    /// One thing that happened. People are not told of bookmarks.
    pub(crate) fn event(self, event: &stint_client::v0::WatchResponse) -> Result<(), Error> {
        match self.0 {
            Output::Table if event.kind == "bookmark" => Ok(()),
            Output::Table => line(&table::event(event)),
            Output::Json => json(event),
        }
    }

    /// What one worker has.
    pub(crate) fn capacity(self, worker: &stint_client::v0::Worker) -> Result<(), Error> {
        match self.0 {
            Output::Table => line(&table::capacity(worker)),
            Output::Json => json(worker),
        }
    }

    /// Actions.
    pub(crate) fn actions(self, actions: &[stint_client::v0::Action]) -> Result<(), Error> {
        match self.0 {
            Output::Table => line(&table::actions(actions)),
            Output::Json => json(&under("actions", actions)),
        }
    }

    /// One action.
    pub(crate) fn action(self, action: &stint_client::v0::Action) -> Result<(), Error> {
        match self.0 {
            Output::Table => line(&table::action(action)),
            Output::Json => json(action),
        }
    }

    /// Tokens, without their secrets.
    pub(crate) fn tokens(self, tokens: &[stint_client::v0::Token]) -> Result<(), Error> {
        match self.0 {
            Output::Table if tokens.is_empty() => {
                note("no tokens: the cluster is open");
                Ok(())
            }
            Output::Table => line(&table::tokens(tokens)),
            Output::Json => json(&under("tokens", tokens)),
        }
    }

    /// Who changed what.
    pub(crate) fn audit(self, records: &[stint_client::v0::AuditRecord]) -> Result<(), Error> {
        match self.0 {
            Output::Table if records.is_empty() => {
                note("no changes");
                Ok(())
            }
            Output::Table => line(&table::audit(records)),
            Output::Json => json(&under("records", records)),
        }
    }

    /// A token that has just been created: its secret, which nobody is told again.
    pub(crate) fn created_token(
        self,
        created: &stint_client::v0::CreateTokenResponse,
    ) -> Result<(), Error> {
        match self.0 {
            Output::Table => {
                let id = created.token.as_ref().map_or("", |token| &token.id);
                note(&format!("token {id}; it is shown this once:"));
                line(&created.secret)
            }
            Output::Json => json(created),
        }
    }

    /// An invitation that has just been made, which nobody is told again.
    pub(crate) fn invitation(
        self,
        invited: &stint_client::v0::InviteReplicaResponse,
    ) -> Result<(), Error> {
        match self.0 {
            Output::Table => {
                note("one new replica can join with this; it is shown this once:");
                line(&invited.invitation)
            }
            Output::Json => json(invited),
        }
    }

    /// What was done, for people.
    pub(crate) fn done(self, what: &str) {
        if let Output::Table = self.0 {
            note(what);
        }
    }

    /// One cron.
    pub(crate) fn cron(self, cron: &stint_client::v0::Cron) -> Result<(), Error> {
        match self.0 {
            Output::Table => line(&table::cron(cron)),
            Output::Json => json(cron),
        }
    }

    /// What became of ticks of a cron.
    pub(crate) fn ticks(self, ticks: &[stint_client::v0::CronTick]) -> Result<(), Error> {
        match self.0 {
            Output::Table if ticks.is_empty() => {
                note("no ticks yet");
                Ok(())
            }
            Output::Table => line(&table::ticks(ticks)),
            Output::Json => json(&under("history", ticks)),
        }
    }

    /// Ticks to come.
    pub(crate) fn preview(
        self,
        foretold: &stint_client::v0::PreviewScheduleResponse,
    ) -> Result<(), Error> {
        match self.0 {
            Output::Table if io::stdout().is_terminal() => line(&table::preview(foretold)),
            // Scripts read one RFC 3339 time per line.
            Output::Table => foretold.ticks.iter().try_for_each(|tick| line(&tick.to_string())),
            Output::Json => json(foretold),
        }
    }

    /// Crons.
    pub(crate) fn crons(self, crons: &[stint_client::v0::Cron]) -> Result<(), Error> {
        match self.0 {
            Output::Table if crons.is_empty() => {
                note("no crons");
                Ok(())
            }
            Output::Table => line(&table::crons(crons)),
            Output::Json => json(&under("crons", crons)),
        }
    }

    /// One action config.
    pub(crate) fn action_config(
        self,
        config: &stint_client::v0::ActionConfig,
    ) -> Result<(), Error> {
        match self.0 {
            Output::Table => line(&table::action_config(config)),
            Output::Json => json(config),
        }
    }

    /// Action configs.
    pub(crate) fn action_configs(
        self,
        configs: &[stint_client::v0::ActionConfig],
    ) -> Result<(), Error> {
        match self.0 {
            Output::Table if configs.is_empty() => {
                note("no action configs");
                Ok(())
            }
            Output::Table => line(&table::action_configs(configs)),
            Output::Json => json(&under("actionConfigs", configs)),
        }
    }

    /// The settings of the cluster.
    pub(crate) fn settings(
        self,
        settings: &stint_client::v0::ClusterSettings,
    ) -> Result<(), Error> {
        match self.0 {
            Output::Table => line(&table::settings(settings)),
            Output::Json => json(settings),
        }
    }

    /// The state of the cluster.
    pub(crate) fn cluster(self, seen: &crate::command::cluster::Seen) -> Result<(), Error> {
        match self.0 {
            Output::Table => line(&table::cluster(seen)),
            Output::Json => json(&seen.status),
        }
    }

    /// What happened lately.
    pub(crate) fn statistics(
        self,
        statistics: &stint_client::v0::GetStatisticsResponse,
    ) -> Result<(), Error> {
        match self.0 {
            Output::Table if statistics.samples.is_empty() => {
                note(&format!("no step yet: one takes {} s", statistics.interval_seconds));
                Ok(())
            }
            Output::Table => line(&table::statistics(statistics)),
            Output::Json => json(statistics),
        }
    }

    /// Who calls.
    pub(crate) fn caller(self, caller: &stint_client::v0::Caller) -> Result<(), Error> {
        match self.0 {
            Output::Table => line(&table::caller(caller)),
            Output::Json => json(caller),
        }
    }

    /// The result of a measurement.
    pub(crate) fn load(self, rows: &[Row], compared: Option<&[Compared]>) -> Result<(), Error> {
        match self.0 {
            Output::Table => line(&load::table(rows, compared)),
            Output::Json => json(&load::json(rows, compared)),
        }
    }
}
