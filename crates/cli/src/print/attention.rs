//! Output of `stint status`, and of checks, notifiers and notifications.

use std::collections::{BTreeMap, BTreeSet};

use stint_client::{Timestamp, v0};
use stint_console::args::Output;
use stint_console::local;

use super::{Error, Printer, failures, json, line, plain, shell_word, table_of};

impl Printer {
    /// Prints the items that need attention. `runs` has the IDs of their jobs that can be resumed.
    pub(crate) fn attention(
        self,
        found: &v0::GetAttentionResponse,
        runs: &BTreeSet<String>,
    ) -> Result<(), Error> {
        match self.0 {
            Output::Table
                if found.items.is_empty()
                    && found.maintenance.is_empty()
                    && found.forecasts.is_empty()
                    && found.unresolved.is_none() =>
            {
                line("nothing needs attention")
            }
            Output::Table => {
                let more = found.left_out.iter();
                let more = more.map(|(kind, count)| format!("{:9} and {count} more", plain(kind)));
                let mut items: Vec<_> = found.items.iter().chain(&found.maintenance).collect();
                let work = found
                    .unresolved
                    .as_ref()
                    .map(|work| failures::status_entries(work, &mut items));
                let groups = || found.unresolved.iter().flat_map(|work| &work.groups);
                let entry = |one: &v0::AttentionItem| {
                    let group = groups().find(|group| failures::covers(group, one));
                    item(one, runs.contains(&one.job_id), group)
                };
                let items = items.into_iter().map(entry).chain(work.into_iter().flatten());
                let forecasts =
                    found.forecasts.iter().map(|text| format!("{:10}{}", "forecast", plain(text)));
                line(&items.chain(more).chain(forecasts).collect::<Vec<_>>().join("\n"))
            }
            Output::Json => json(found),
        }
    }

    pub(crate) fn checks(self, checks: &[v0::Check]) -> Result<(), Error> {
        let head = ["check", "status", "last success", "failing", "expected by", "url"];
        self.rows("checks", checks, &head, |check| {
            let health = check.health.clone().unwrap_or_default();
            [
                plain(&check.name),
                plain(&check.status),
                brief(health.last_success),
                failing(&health, local::brief).unwrap_or_else(|| "-".to_owned()),
                brief(health.expected_by),
                if check.has_url { "yes" } else { "no" }.to_owned(),
            ]
        })
    }

    /// Prints a check after a report. Table format prints nothing, because cron would mail the output.
    pub(crate) fn reported(self, check: &v0::Check) -> Result<(), Error> {
        match self.0 {
            Output::Table => Ok(()),
            Output::Json => json(check),
        }
    }

    /// Prints a check's new URL, which cannot be retrieved later.
    pub(crate) fn check_url(self, url: &str) -> Result<(), Error> {
        self.done("GET or POST reports a success; append /start, /fail or /$? for other events.");
        self.done("Any previous URL no longer works. This one is shown only once:");
        self.show(&BTreeMap::from([("url", url)]), |_| url.to_owned())
    }

    pub(crate) fn notifiers(self, notifiers: &[v0::Notifier]) -> Result<(), Error> {
        let head = ["notifier", "kind", "action", "pending", "last sent", "failing", "problem"];
        self.rows("notifiers", notifiers, &head, |notifier| {
            let health = notifier.health.clone().unwrap_or_default();
            [
                plain(&notifier.name),
                plain(&notifier.kind),
                shell_word(&notifier.action),
                notifier.pending.to_string(),
                brief(health.last_success),
                failing(&health, local::brief).unwrap_or_else(|| "-".to_owned()),
                plain(&notifier.problem),
            ]
        })
    }

    /// Prints the notification jobs about a job.
    pub(crate) fn notifications(self, jobs: &[v0::Job]) -> Result<(), Error> {
        let name = if self.0 == Output::Json { "jobs" } else { "notifications" };
        self.rows(name, jobs, &["job", "notifier", "event", "status", "at"], |job| {
            let parameter = |name| job.parameters.as_ref().and_then(|all| all.entries.get(name));
            let parameter = |name| parameter(name).map_or_else(String::new, |value| plain(value));
            let (id, status) = (plain(&job.id), plain(&job.status));
            [id, parameter("notifier"), parameter("event"), status, brief(job.last_updated)]
        })
    }

    fn rows<T: serde::Serialize, const N: usize>(
        self,
        name: &str,
        all: &[T],
        head: &[&str; N],
        row: impl Fn(&T) -> [String; N],
    ) -> Result<(), Error> {
        self.list(name, all, &format!("no {name}"), |_| table_of(head, all.iter().map(row)))
    }
}

/// Formats an item with its kind at the start of the line, for `grep`, and everything else indented. `group` is
/// the unresolved work with its cause.
fn item(item: &v0::AttentionItem, is_run: bool, group: Option<&v0::FailureGroup>) -> String {
    let since = item.since.map(|since| format!("since {}", local::brief(&since)));
    let success = item.health.as_ref().map(|health| match health.last_success {
        Some(at) => format!("last success {}", local::brief(&at)),
        None => "no success yet".to_owned(),
    });
    let until = item.maintenance.as_ref().map(|hold| format!("until {}", brief(hold.until)));
    let retry = item.retrying.then(|| "a retry is under way".to_owned());
    let times =
        since.into_iter().chain(until).chain(success).chain(retry).collect::<Vec<_>>().join("; ");
    let kind = if item.maintenance.is_some() { "held" } else { &item.kind };
    let mut lines = vec![format!("{:10}{}", plain(kind), plain(&item.description))];
    lines.extend((!times.is_empty()).then(|| format!("{:10}{times}", "")));
    lines.extend(commands(item, is_run).iter().map(|command| format!("{:12}stint {command}", "")));
    lines.extend(group.into_iter().flat_map(failures::below_item));
    lines.join("\n")
}

/// Returns the commands to suggest for an item.
fn commands(item: &v0::AttentionItem, is_run: bool) -> Vec<String> {
    if let Some(hold) = &item.maintenance {
        return vec![
            "maintenance list".to_owned(),
            format!("maintenance end {}", shell_word(&hold.id)),
        ];
    }
    let [action, name, job, worker] =
        [&item.action, &item.name, &item.job_id, &item.worker_id].map(|text| shell_word(text));
    let cron =
        if item.name.is_empty() { action.clone() } else { format!("{action} --name {name}") };
    let (has_job, has_cron) = (!item.job_id.is_empty(), !item.cron_id.is_empty());
    let mut all = match (item.kind.as_str(), item.subject.as_str()) {
        (_, "check") => vec!["check".to_owned()],
        _ if item.retrying => vec![format!("job logs {job}")],
        ("failing" | "failed", _) if has_job => {
            let again = if is_run {
                format!("job resume {job}")
            } else {
                format!("job retry {job} --failed")
            };
            vec![format!("job logs {job}"), again]
        }
        ("failing" | "missing", _) if has_cron => {
            vec![format!("cron history {cron}"), format!("cron run {cron}")]
        }
        ("hole", _) => {
            let fill = |it: &v0::Hole| {
                let [from, to] = [&it.from, &it.to].map(|day| shell_word(day));
                format!("cron backfill {cron} --from {from} --to {to} --holes --wait")
            };
            item.holes.iter().map(fill).collect()
        }
        ("approval", _) if has_job => {
            let result = if item.needs_result { " --result JSON" } else { "" };
            vec![
                format!("job get {job}"),
                format!("job approve {job}{result}"),
                format!("job reject {job}"),
            ]
        }
        ("late" | "waiting", _) if has_job => vec![format!("job get {job}")],
        ("slow", _) if has_job => vec![format!("job logs -f {job}"), format!("job cancel {job}")],
        ("paused", _) | (_, "notifier") => Vec::new(),
        ("stuck", _) if has_job => vec![format!("job steps {job}"), format!("job cancel {job}")],
        ("stuck", _) => vec![format!("job list --action {action}"), "worker list".to_owned()],
        ("draining", _) => vec![format!("worker resume {worker}")],
        ("warning" | "saturated", "worker") => vec!["worker list".to_owned()],
        (_, "worker") => vec!["worker list".to_owned(), "cluster status".to_owned()],
        (_, "action" | "schedule") => vec![format!("job list --action {action}")],
        (_, _) => vec!["cluster status".to_owned()],
    };
    all.extend((item.subject == "notifier").then(|| format!("notifier test {name}")));
    all.extend(item.queue_paused.then(|| format!("queue resume {action}")));
    if item.cron_paused {
        all.push(format!("cron resume {cron}"));
    } else if has_cron && item.kind == "failing" {
        all.push(format!("cron pause {cron}"));
    }
    all
}

/// Describes a streak of failures or a missing success, if there is one.
pub(super) fn failing(health: &v0::Health, shown: fn(&Timestamp) -> String) -> Option<String> {
    let failed =
        health.failing_since.map(|at| format!("{}x since {}", health.failures, shown(&at)));
    let missed = health.expected_by.filter(|_| health.missing);
    failed.or_else(|| missed.map(|at| format!("missing since {}", shown(&at))))
}

fn brief(at: Option<Timestamp>) -> String {
    at.as_ref().map_or_else(|| "-".to_owned(), local::brief)
}
