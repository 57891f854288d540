//! `stint upgrade --check`: finds what the changes of this release mean for a cluster of the previous one.
//!
//! It only reads, with calls that the previous release has. Each rule stands for an item of the changelog that needs a
//! decision, so a release replaces them.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;
use stint_client::v0;
use stint_console::args::Output;
use stint_console::exit::Exit;
use stint_core::{Level, Priority};
use stint_declare::{Action, SourceFile};

use super::Caller;
use super::status::keep_exit;
use crate::print;

/// The number of the newest jobs, and of the newest canceled ones, that show how the cluster is used.
const RECENT_JOBS_MAX: u32 = 10_000;

/// The releases that cannot share a cluster with this one.
const REFUSED_VERSIONS: [&str; 3] = ["0.1.", "0.2.", "0.3."];

/// The programs that commonly store the owners of files.
const ARCHIVERS: [&str; 6] = ["tar", "rsync", "restic", "borg", "cpio", "duplicity"];

/// A part of the cluster that the upgrade affects.
#[derive(PartialEq, Eq, PartialOrd, Ord, Serialize)]
struct Finding {
    advice: String,
    kind: &'static str,
    name: String,
}

#[derive(Default, Serialize)]
struct Report {
    findings: BTreeSet<Finding>,
}

pub(crate) async fn check(caller: &Caller) -> anyhow::Result<Exit> {
    let (client, mut report) = (&caller.client, Report::default());
    let status = client.cluster_status().await?;
    let level = Level::new(status.feature_level);
    report.add_replicas(level, &status.members);
    if (Level::FLOOR..Level::NEWEST).contains(&level) {
        report.add_workers(&client.list_workers().await?);
        report.add_actions(&client.declarations("").await?, &client.list_actions().await?);
        report.add_schedules(&client.list_all_crons().await?);
        report.add_holes(&client.attention().await?.items);
        for status in ["", "cancel"] {
            let jobs = client.list_jobs(v0::ListJobsRequest {
                status: status.to_owned(),
                limit: Some(RECENT_JOBS_MAX),
                without_notifications: true,
                ..Default::default()
            });
            report.add_jobs(&jobs.await?);
        }
    }
    let printed = match caller.printer.0 {
        Output::Table => print::text(&report.text(level)),
        Output::Json => print::json(&report),
    };
    keep_exit(printed, if report.findings.is_empty() { Exit::Done } else { Exit::Failed })
}

impl Report {
    fn add(&mut self, kind: &'static str, name: &str, advice: &str) {
        self.findings.insert(Finding { advice: advice.to_owned(), kind, name: name.to_owned() });
    }

    fn add_replicas(&mut self, level: Level, members: &[v0::Member]) {
        for member in members {
            if level < Level::FLOOR {
                let advice = "A release before 0.4.0 upgrades with a full stop, or to 0.4.0 first. Read the changelog.";
                self.add("replica", &member.id, advice);
            } else if member.is_reachable == Some(false) && level < Level::NEWEST {
                let advice = "An unreachable replica holds the feature level back. Start it or remove it first.";
                self.add("replica", &member.id, advice);
            }
        }
    }

    fn add_workers(&mut self, workers: &[v0::Worker]) {
        for worker in workers.iter().filter(|it| it.status == "running") {
            if REFUSED_VERSIONS.iter().any(|old| worker.version.starts_with(old)) {
                let advice =
                    "An upgraded replica refuses a worker before 0.4.0. Upgrade it to 0.4.0 first.";
                self.add("worker", worker.labels.get("host").unwrap_or(&worker.id), advice);
            }
        }
    }

    fn add_actions(&mut self, export: &str, listed: &[v0::Action]) {
        let file = match stint_declare::read(&[SourceFile::of_text("export", export)]) {
            Ok(file) => file,
            Err(problems) => {
                let advice = "This release refuses a part of `stint export`. Correct it, and apply the file first.";
                return problems.iter().for_each(|it| self.add("line", &it.to_string(), advice));
            }
        };
        let sets: BTreeMap<_, _> = listed.iter().map(|it| (&*it.name, &*it.set)).collect();
        for (name, action) in std::iter::once(&file).chain(&file.sets).flat_map(|it| &it.actions) {
            self.add_action(name, sets.get(name.as_str()).unwrap_or(&""), action);
        }
    }

    fn add_action(&mut self, name: &str, set: &str, action: &Action) {
        let definition = Action { description: String::new(), ..action.clone() }.definition();
        let files = &action.environment_files;
        if files.iter().any(|path| path.contains(['*', '?', '['])) {
            let advice = "A pattern in `environment_file` now loads the matching files. Check what they set.";
            self.add("action", name, advice);
        }
        if set.contains("systemd") && !files.is_empty() && definition.contains('$') {
            let advice = "The import now splits variables from files as systemd does. Import the unit again.";
            self.add("action", name, advice);
        }
        let mut words =
            definition.split(|it: char| !it.is_alphanumeric() && it != '.' && it != '-');
        if action.container.is_none() && words.any(|word| ARCHIVERS.contains(&word)) {
            let advice = "In the packages' services, the files of other users now appear to belong to `nobody`. If the \
                          job stores their owners, run it on the host worker.";
            self.add("action", name, advice);
        }
    }

    fn add_schedules(&mut self, crons: &[v0::Cron]) {
        for cron in crons {
            let name = format!("{} {}", cron.action, cron.name);
            let name = name.trim_end();
            if !cron.starts.is_empty() && cron.fired == 1 {
                let advice = "The first tick has no recorded period. Do not move the schedule's hour on its day.";
                self.add("schedule", name, advice);
            }
            let is_filling = cron.backfill.as_ref().is_some_and(|it| it.status == "running");
            if is_filling && !cron.is_overlap_auto && ["skip", "wait"].contains(&&*cron.overlap) {
                let advice = "The backfill will take turns with the schedule's other jobs. Let it finish first.";
                self.add("schedule", name, advice);
            }
        }
    }

    fn add_holes(&mut self, items: &[v0::AttentionItem]) {
        for hole in items.iter().filter(|item| item.kind == "hole") {
            let advice = "Holes have no dates yet. If the time zone has changed since, fill or dismiss them first.";
            self.add("schedule", format!("{} {}", hole.action, hole.name).trim_end(), advice);
        }
    }

    fn add_jobs(&mut self, jobs: &[v0::Job]) {
        for job in jobs {
            let is_alone = job.parent_id.is_empty();
            if job.end_reason == "upstream_failed" && is_alone && job.retried_by_id.is_empty() {
                let advice = "Jobs that a failure has canceled before the upgrade do not return with its retry. Retry \
                              those that you need: `stint job list --status cancel`.";
                self.add("action", &job.action, advice);
            }
            if job.priority != u32::from(Priority::default().level()) && !job.backfill {
                let advice = "A higher priority now starts first, whatever the age of the others, which get one start \
                              in ten. Check that this suits the low priorities.";
                self.add("action", &job.action, advice);
            }
            if job.result_reference.is_some() && !is_alone {
                let advice = "A large result is no longer readable by every job. Let unfinished workflows and parents \
                              end first. A child that reads another child's must become a step.";
                self.add("action", &job.action, advice);
            }
        }
    }

    /// Lists each piece of advice once, with all that it applies to.
    fn text(&self, level: Level) -> String {
        if level >= Level::NEWEST {
            return format!("nothing to do: the cluster already has feature level {level}\n");
        }
        let findings: Vec<_> = self.findings.iter().collect();
        let mut lines = Vec::new();
        for same in findings.chunk_by(|one, other| one.advice == other.advice) {
            lines.extend(same.first().map(|it| it.advice.clone()));
            lines.extend(same.iter().map(|it| format!("  {} {}", it.kind, it.name)));
        }
        if lines.is_empty() {
            lines.push("nothing to do before the upgrade".to_owned());
        }
        let unseen = "Not checked: your own programs, and each host's file, which `stint config check` reads.";
        format!("{}\n\n{unseen}\n", lines.join("\n"))
    }
}
