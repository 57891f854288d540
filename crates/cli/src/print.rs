//! Prints the responses of a cluster as tables or JSON.

use std::collections::BTreeMap;
use std::io::{self, IsTerminal as _};
use std::time::SystemTime;

use serde::Serialize;
use stint_client::{Written, v0};
use stint_console::args::Output;
use stint_console::print::write;

mod attention;
mod backfill;
pub(crate) mod documents;
mod failures;
mod joining;
mod secrets;
mod stats;
pub(crate) mod table;
mod teams;
mod workers;
mod workflow;

pub(crate) use backfill::backfill_progress;
pub(crate) use stint_console::print::{
    Error, counted, error, json, line, note, plain, raw, shell_word, table_of, text,
};
pub(crate) use workflow::{step_tree, tries};

/// Prints output lines exactly as the job wrote them, unless they have a time.
fn write_log_lines(lines: impl Iterator<Item = v0::LogLine>) -> Result<(), Error> {
    let mut all = Vec::new();
    for log in lines {
        let Written { bytes, is_ended } = Written::of(&log);
        all.extend_from_slice(time_prefix(&log).as_bytes());
        all.extend_from_slice(&bytes);
        if is_ended || log.at.is_some() {
            all.push(b'\n');
        }
    }
    Ok(write(io::stdout().lock(), &all)?)
}

/// Returns the time of a line and a space, or nothing if it has no time.
fn time_prefix(log: &v0::LogLine) -> String {
    log.at.map_or_default(|at| format!("{} ", stint_console::local::with_milliseconds(&at)))
}

/// Wraps a list in an object with one field, as the API does.
fn wrap_list<'a, T: Serialize>(name: &'a str, items: &'a [T]) -> BTreeMap<&'a str, &'a [T]> {
    BTreeMap::from([(name, items)])
}

/// Detects whether standard output is a terminal.
fn destination() -> table::Destination {
    let Ok(size) = rustix::termios::tcgetwinsize(io::stdout()) else {
        return table::Destination::FileOrPipe;
    };
    // Per https://no-color.org, any non-empty value disables colours.
    let is_coloured = std::env::var_os("NO_COLOR").is_none_or(|value| value.is_empty());
    table::Destination::Terminal { columns: usize::from(size.ws_col), is_coloured }
}

/// Summarizes a bulk operation.
pub(crate) fn bulk_summary(total: &v0::BulkJobsResponse) -> String {
    let (operation, matched) = (&total.operation, counted(total.matched, "job"));
    if total.dry_run {
        return format!("{operation}: {matched}; nothing was changed (--dry-run)");
    }
    let left =
        if total.refused == 0 { String::new() } else { format!(", {} skipped", total.refused) };
    format!("{operation}: {} of {matched}{left}", total.changed)
}

/// Prints results in the selected output format.
#[derive(Debug, Clone, Copy)]
pub struct Printer(pub Output);

impl Printer {
    /// Prints a value as JSON, or its table.
    pub fn show<T: Serialize>(
        self,
        value: &T,
        table: impl FnOnce(&T) -> String,
    ) -> Result<(), Error> {
        match self.0 {
            Output::Table => line(&table(value)),
            Output::Json => json(value),
        }
    }

    /// Prints a list as the JSON field `name`, or its table. An empty table is replaced by the note `if_empty`.
    pub(crate) fn list<T: Serialize>(
        self,
        name: &str,
        items: &[T],
        if_empty: &str,
        table: impl FnOnce(&[T]) -> String,
    ) -> Result<(), Error> {
        if items.is_empty() && self.0 == Output::Table {
            note(if_empty);
            return Ok(());
        }
        self.show(&wrap_list(name, items), |_| table(items))
    }

    /// Prints a newly created job, or only its ID in table format.
    pub(crate) fn submitted(self, job: &v0::Job) -> Result<(), Error> {
        self.show(job, |_| job.id.clone())
    }

    pub(crate) fn job(self, job: &v0::Job) -> Result<(), Error> {
        self.show(job, table::job)
    }

    pub(crate) fn attempts(self, runs: &v0::ListJobAttemptsResponse) -> Result<(), Error> {
        self.show(runs, |_| table::attempts(&runs.attempts, self.abbreviates()))?;
        if self.0 == Output::Table { tries(&runs.tries) } else { Ok(()) }
    }

    /// Prints the result of a bulk operation or its dry run.
    pub(crate) fn bulk(self, total: &v0::BulkJobsResponse) -> Result<(), Error> {
        match self.0 {
            Output::Table if total.dry_run => {
                total.ids.iter().try_for_each(|id| line(id))?;
                note(&bulk_summary(total));
                if total.matched > 0 {
                    note(&format!("to change only these, use --selection {}", total.selection));
                }
            }
            Output::Table => line(&bulk_summary(total))?,
            Output::Json => return json(total),
        }
        for (reason, count) in &total.skipped {
            note(&format!("skipped {}: {}", counted(*count, "job"), plain(reason)));
        }
        Ok(())
    }

    pub(crate) fn queues(self, queues: &[v0::Queue]) -> Result<(), Error> {
        self.show(&wrap_list("queues", queues), |_| table::queues(queues, self.abbreviates()))
    }

    /// Returns whether tables are for a person, and show short job IDs and host names.
    pub(crate) fn abbreviates(self) -> bool {
        self.0 == Output::Table && destination() != table::Destination::FileOrPipe
    }

    pub(crate) fn jobs(self, jobs: &[v0::Job]) -> Result<(), Error> {
        self.list("jobs", jobs, "no jobs", |_| table::jobs(jobs, destination(), SystemTime::now()))
    }

    pub(crate) fn log_lines(
        self,
        mut lines: impl Iterator<Item = v0::LogLine>,
    ) -> Result<(), Error> {
        match self.0 {
            Output::Table => write_log_lines(lines),
            Output::Json => lines.try_for_each(|log| json(&log)),
        }
    }

    /// Prints one watch event. Bookmarks only appear in JSON.
    pub(crate) fn event(self, event: &v0::WatchResponse) -> Result<(), Error> {
        match self.0 {
            Output::Table if event.kind == "bookmark" => Ok(()),
            Output::Table => line(&table::event(event)),
            Output::Json => json(event),
        }
    }

    pub(crate) fn actions(self, actions: &[v0::Action]) -> Result<(), Error> {
        self.show(&wrap_list("actions", actions), |_| table::actions(actions))
    }

    /// Prints a new token's secret, which cannot be retrieved later.
    pub(crate) fn created_token(self, created: &v0::CreateTokenResponse) -> Result<(), Error> {
        let id = created.token.as_ref().map_or("", |token| &token.id);
        self.done(&format!("created token {id}; it is shown only once:"));
        self.show(created, |_| created.secret.clone())
    }

    /// Prints a new replica invitation, which cannot be retrieved later.
    pub(crate) fn invitation(self, invited: &v0::InviteReplicaResponse) -> Result<(), Error> {
        self.done("one new replica can join with this invitation; it is shown only once:");
        self.show(invited, |_| invited.invitation.clone())
    }

    /// Confirms a change on standard error, in table format only.
    pub(crate) fn done(self, what: &str) {
        if let Output::Table = self.0 {
            note(what);
        }
    }

    /// Prints upcoming ticks.
    pub(crate) fn preview(self, upcoming: &v0::PreviewScheduleResponse) -> Result<(), Error> {
        match self.0 {
            Output::Table if io::stdout().is_terminal() => line(&table::preview(upcoming)),
            // Scripts read one RFC 3339 time per line.
            Output::Table => upcoming.ticks.iter().try_for_each(|tick| line(&tick.to_string())),
            Output::Json => json(upcoming),
        }
    }

    pub(crate) fn cluster(self, view: &ClusterView) -> Result<(), Error> {
        self.show(&view.status, |_| table::cluster(view))
    }

    pub(crate) fn statistics(self, statistics: &v0::GetStatisticsResponse) -> Result<(), Error> {
        if statistics.samples.is_empty() && self.0 == Output::Table {
            note(&format!("no samples yet: one is taken every {} s", statistics.interval_seconds));
            return Ok(());
        }
        self.show(statistics, table::statistics)
    }
}

/// The cluster status, as reported by every reachable replica.
#[derive(Debug)]
pub(crate) struct ClusterView {
    /// The status from the leader, or else from the first replica that responded.
    pub(crate) status: v0::GetClusterStatusResponse,
    /// Each replica's own status by ID, which is the best source for its health.
    pub(crate) own: BTreeMap<String, v0::GetClusterStatusResponse>,
    /// The workers in the replicated state. Empty while there is no leader.
    pub(crate) workers: Vec<v0::Worker>,
}
