//! The `stint job` commands for workflow runs.
//!
//! The output of a run is polled and not streamed, because a run can have thousands of jobs and a connection only a
//! limited number of streams.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use stint_client::{Code, Error, LogRange, is_over, v0};
use stint_console::args::Output;
use stint_console::args::job::{Decide, Resume};
use stint_console::args::job_options::parameters;
use stint_console::exit::Exit;
use stint_console::usage::Usage;
use stint_top::{step_name, step_reason, step_rows};
use tokio::time::{Instant, sleep};

use super::super::{Caller, ids};
use super::output::{LineOptions, search_job};
use crate::limits::{RUN_POLL_PAUSE, RUN_POLL_PAUSE_FACTOR};
use crate::print::{self, plain};

/// Prints a job. In table format, it is followed by the tries of its work, and a run by its steps.
pub(super) async fn show(caller: &Caller, job: &v0::Job) -> anyhow::Result<()> {
    caller.printer.job(job)?;
    let has_tries = job.retry_from_id != job.id || !job.retried_by_id.is_empty();
    if has_tries && caller.printer.0 == Output::Table {
        print::tries(&caller.client.list_job_attempts(&job.id).await?.tries)?;
    }
    if job.role == "run" && job.status != "deleted" && caller.printer.0 == Output::Table {
        print::line("")?;
        steps(caller, &job.id).await?;
    }
    Ok(())
}

pub(super) async fn steps(caller: &Caller, id: &str) -> anyhow::Result<()> {
    let run = caller.client.get_run(id).await?;
    match caller.printer.0 {
        Output::Table => print::step_tree(&step_rows(&caller.client, &run).await?)?,
        Output::Json => print::json(&run)?,
    }
    Ok(())
}

pub(super) async fn resume(caller: &Caller, args: Resume) -> anyhow::Result<Exit> {
    let id = ids::job(caller, &args.id).await?;
    let entries = parameters(args.params)?;
    let request = v0::ResumeJobRequest {
        id,
        from: args.from.unwrap_or_default(),
        idempotency_key: args.idempotency_key.unwrap_or_default(),
        parameters: (!entries.is_empty()).then_some(v0::StringMap { entries }),
        mark_done: args.mark_done,
        ..Default::default()
    };
    let job = caller.client.resume_job_with(request).await?;
    super::report_new_job(caller, &job, args.follow, args.wait, Duration::ZERO).await
}

pub(super) async fn decide(
    caller: &Caller,
    args: Decide,
    is_approved: bool,
    result: Option<String>,
) -> anyhow::Result<()> {
    let id = ids::job(caller, &args.id).await?;
    let (step, comment) = (args.step.unwrap_or_default(), args.comment.unwrap_or_default());
    let (verb, job) = if is_approved {
        let request =
            v0::DecideJobRequest { id, step, comment, result: result.unwrap_or_default() };
        ("approved", caller.client.approve_job_with(request).await?)
    } else {
        ("rejected", caller.client.reject_job(&id, &step, &comment).await?)
    };
    match caller.printer.0 {
        Output::Table => {
            let early =
                if job.finished_at.is_none() { ", from when the run reaches it" } else { "" };
            print::note(&plain(&format!("{verb} step {} of run {}{early}", job.step, job.run_id)));
        }
        Output::Json => print::json(&job)?,
    }
    Ok(())
}

/// Prints the output of all jobs below a run or fan-out.
pub(super) async fn logs(
    caller: &Caller,
    id: &str,
    range: LogRange,
    options: &LineOptions,
) -> anyhow::Result<()> {
    if range.offset > 0 || range.limit > 0 {
        let what =
            "--offset and --limit need a single job; `stint job steps` lists the jobs of a run";
        return Err(Usage(what.to_owned()).into());
    }
    let mut reader = OutputReader {
        caller,
        options,
        is_following: range.follow,
        next_lines: BTreeMap::new(),
        reported: BTreeSet::new(),
        complete: BTreeMap::new(),
    };
    let (began, mut id) = (Instant::now(), id.to_owned());
    loop {
        // Read the status first, so that the last pass sees all output.
        let (pass_started, job) = (Instant::now(), caller.client.get_job(&id).await?);
        reader.read_children(&job, "").await?;
        if range.follow && !job.latest_id.is_empty() {
            id = job.latest_id;
            continue;
        }
        if !range.follow || is_over(&job) {
            return Ok(());
        }
        let waited = began.elapsed();
        if caller.wait_timeout.is_some_and(|timeout| waited >= timeout) {
            return Err(Error::StillWaiting { id: job.id, status: job.status, waited }.into());
        }
        sleep(RUN_POLL_PAUSE.max(pass_started.elapsed() * RUN_POLL_PAUSE_FACTOR)).await;
    }
}

/// The position in the output of each job of a run.
struct OutputReader<'a> {
    caller: &'a Caller,
    options: &'a LineOptions,
    is_following: bool,
    /// The first line that is not printed yet, by job ID.
    next_lines: BTreeMap<String, u64>,
    /// The approvals whose question has been printed.
    reported: BTreeSet<String>,
    /// The finished jobs whose output is printed completely, each with the ID of its retry or an empty string.
    complete: BTreeMap<String, String>,
}

impl OutputReader<'_> {
    /// Prints the new output of a job's descendants. `path` names the enclosing nested runs, as in `inner/`.
    async fn read_children(&mut self, parent: &v0::Job, path: &str) -> anyhow::Result<()> {
        for job in self.incomplete_children(parent).await? {
            let name = format!("{path}{}", step_name(&job));
            match job.role.as_str() {
                "run" | "fan_out" if job.status == "waiting" => {}
                "run" => Box::pin(self.read_children(&job, &format!("{name}/"))).await?,
                "fan_out" => Box::pin(self.read_children(&job, path)).await?,
                _ if self.options.is_search => search_job(self.caller, &job, self.options).await?,
                _ => self.read_lines(&job, &name).await?,
            }
            if self.is_following {
                self.report(&job, &name);
            }
            if is_over(&job) {
                self.complete.insert(job.id, job.retried_by_id);
            }
        }
        Ok(())
    }

    /// Returns the children that may have new output, in the order in which they ended or started.
    async fn incomplete_children(&self, parent: &v0::Job) -> Result<Vec<v0::Job>, Error> {
        let has_items = parent.role == "fan_out";
        if has_items && parent.started_at.is_none() {
            return Ok(Vec::new());
        }
        let ended_at = parent.last_updated.filter(|_| is_over(parent));
        let mut request = v0::ListJobsRequest {
            parent: parent.id.clone(),
            // Steps have their parent's time, and items are created after their fan-out has started.
            // Without these bounds, the cluster would scan all history.
            since: parent.started_at.filter(|_| has_items).or(parent.scheduled_at),
            until: if has_items { ended_at } else { parent.scheduled_at },
            order: "oldest".to_owned(),
            limit: Some(0),
            ..Default::default()
        };
        let mut jobs = Vec::new();
        loop {
            let page = self.caller.client.page_jobs(request.clone()).await?;
            for job in page.jobs {
                // An item's retries are reached through its first job.
                if !has_items || job.retry_from_id == job.id {
                    self.add_with_retries(job, &mut jobs).await?;
                }
            }
            if page.next.is_empty() {
                jobs.sort_by_key(|job| {
                    // Among jobs that ended in one log entry, the one that ran or was decided caused the other ends.
                    let is_cause = !job.attempts.is_empty()
                        || ["approval", "wait"].contains(&job.role.as_str());
                    let at = job.last_updated.map(|at| (at.seconds, at.nanos));
                    (!is_over(job), at, outcome(job) == "skipped", !is_cause)
                });
                return Ok(jobs);
            }
            request.after = page.next;
        }
    }

    /// Adds a job and its retries, except for those that are complete.
    async fn add_with_retries(
        &self,
        mut job: v0::Job,
        jobs: &mut Vec<v0::Job>,
    ) -> Result<(), Error> {
        loop {
            let mut retry = job.retried_by_id.clone();
            jobs.extend((!self.complete.contains_key(&job.id)).then_some(job));
            while let Some(later) = self.complete.get(&retry) {
                retry.clone_from(later);
            }
            if retry.is_empty() {
                return Ok(());
            }
            job = match self.caller.client.get_job(&retry).await {
                Err(Error::Refused { code: Code::NoSuchJob, .. }) => return Ok(()),
                found => found?,
            };
        }
    }

    async fn read_lines(&mut self, job: &v0::Job, name: &str) -> anyhow::Result<()> {
        let offset = self.next_lines.get(&job.id).copied().unwrap_or(0);
        if job.line_count <= offset {
            return Ok(());
        }
        let mut logs = self
            .caller
            .client
            .job_logs(&job.id, LogRange { offset, ..LogRange::default() })
            .timestamps(self.options.timestamps);
        loop {
            match logs.next().await {
                Ok(Some(line)) => {
                    self.next_lines.insert(job.id.clone(), line.line_num + 1);
                    if self.options.admits(&line) {
                        self.caller.printer.step_line(name, &job.id, &line)?;
                    }
                }
                // The job may have been deleted since it was listed.
                Ok(None) | Err(Error::Refused { code: Code::NoSuchJob, .. }) => return Ok(()),
                Err(error) => return Err(error.into()),
            }
        }
    }

    /// Reports a waiting approval or the end of a step on standard error. Successful items are too many to list.
    fn report(&mut self, job: &v0::Job, name: &str) {
        let awaits_approval = job.wait_detail.as_ref().is_some_and(|wait| wait.kind == "approval");
        if awaits_approval && self.reported.insert(job.id.clone()) {
            let message = job.approval.as_ref().map_or("", |approval| &approval.message);
            let (colon, id) = (if message.is_empty() { "" } else { ": " }, &job.id);
            print::note(&plain(&format!("step {name} waits for approval{colon}{message}")));
            let needs_result = job.approval.as_ref().is_some_and(|it| it.needs_result);
            let result = if needs_result { " --result JSON" } else { "" };
            print::note(&plain(&format!("  stint job approve {id}{result}")));
        } else if is_over(job) && (job.item.is_none() || job.status != "done") {
            let reason = step_reason(job);
            let colon = if reason.is_empty() { "" } else { ": " };
            print::note(&plain(&format!("step {name}: {}{colon}{reason}", outcome(job))));
        }
    }
}

/// Returns the outcome of a finished step, in the words of `stint job steps`.
fn outcome(job: &v0::Job) -> &'static str {
    match (job.status.as_str(), job.end_reason.as_str()) {
        ("done", _) => "succeeded",
        ("cancel", "" | "expired") | ("deleted", _) => "canceled",
        ("cancel", _) => "skipped",
        _ => "failed",
    }
}
