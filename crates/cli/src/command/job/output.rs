//! `stint job logs`: selects the lines to print, and searches the output of many jobs.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;

use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use regex_lite::Regex;
use stint_client::{Code, Error, LogRange, Written, v0};
use stint_console::args::job::{List, Logs};
use stint_console::exit::Exit;
use stint_console::usage::Usage;

use crate::command::{Caller, ids};
use crate::print::{self, counted};

/// The jobs whose output a search reads at once. Each read is mostly a round trip.
const SEARCHED_AT_ONCE: usize = 48;

/// The longest output that is read ahead, and so is held in memory.
const READ_AHEAD_LINES_MAX: u64 = 1_000;

/// The choice of lines to print, and of their form.
#[derive(Default)]
pub(super) struct LineOptions {
    pub(super) timestamps: bool,
    /// Whether many jobs are searched, so that each line names its job.
    pub(super) is_search: bool,
    searched_steps: RefCell<BTreeSet<String>>,
    pattern: Option<Regex>,
    has_matched: Cell<bool>,
    has_untimed: Cell<bool>,
}

impl LineOptions {
    /// Checks whether to print a line.
    pub(super) fn admits(&self, line: &v0::LogLine) -> bool {
        let matches = self.pattern.as_ref().is_none_or(|pattern| {
            pattern.is_match(&String::from_utf8_lossy(&Written::of(line).bytes))
        });
        if matches {
            self.has_matched.set(true);
            if self.timestamps && line.at.is_none() && !self.has_untimed.replace(true) {
                print::note("lines that an earlier release has stored have no time");
            }
        }
        matches
    }
}

pub(super) async fn run(caller: &Caller, args: Logs) -> anyhow::Result<Exit> {
    let Logs { id, timestamps, grep, jobs, follow, offset, limit, filter } = args;
    let pattern = grep.as_deref().map(Regex::new).transpose();
    let pattern = pattern.map_err(|error| Usage(format!("--grep: {error}")))?;
    let options =
        LineOptions { timestamps, is_search: id.is_none(), pattern, ..LineOptions::default() };
    if let Some(id) = id {
        let id = ids::job(caller, &id).await?;
        super::logs_with(caller, &id, LogRange { follow, offset, limit }, &options).await?;
    } else {
        let mut request =
            super::list_request(List { start: 0, order: "newest".to_owned(), limit: 0, filter });
        request.parent = ids::job_or_none(caller, &request.parent).await?;
        search(caller, request, if jobs == 0 { u64::MAX } else { jobs }, &options).await?;
    }
    Ok(if grep.is_none() || options.has_matched.get() { Exit::Done } else { Exit::Failed })
}

/// Prints the matching lines of up to `jobs_max` jobs, and says how far the search went.
async fn search(
    caller: &Caller,
    mut request: v0::ListJobsRequest,
    jobs_max: u64,
    options: &LineOptions,
) -> anyhow::Result<()> {
    let mut searched = 0;
    let has_more = loop {
        let page = caller.client.page_jobs(request.clone()).await?;
        let left = usize::try_from(jobs_max - searched).unwrap_or(usize::MAX);
        let (jobs, rest) = page.jobs.split_at(left.min(page.jobs.len()));
        let reads = jobs.iter().map(async |job| (job, read_ahead(caller, job, options).await));
        let mut reads = stream::iter(reads).buffered(SEARCHED_AT_ONCE);
        while let Some((job, lines)) = reads.next().await {
            if let Some(lines) = lines {
                let mut found = lines.iter().filter(|line| options.admits(line));
                found.try_for_each(|line| caller.printer.found_line(job, line))?;
            } else if job.role == "run" {
                Box::pin(super::workflow::logs(caller, &job.id, LogRange::default(), options))
                    .await?;
            } else {
                search_job(caller, job, options).await?;
            }
        }
        searched += u64::try_from(jobs.len())?;
        if page.next.is_empty() || !rest.is_empty() {
            break !rest.is_empty();
        }
        request.after = page.next;
    };
    let more = if has_more { "; raise --jobs to search older ones" } else { "" };
    print::note(&format!("searched {}{more}", counted(searched, "job")));
    Ok(())
}

/// Reads the short output of a job that is no part of a run. After an error, [`search_job`] reads it again.
async fn read_ahead(
    caller: &Caller,
    job: &v0::Job,
    options: &LineOptions,
) -> Option<Vec<v0::LogLine>> {
    if !job.role.is_empty()
        || !job.step.is_empty()
        || !(1..=READ_AHEAD_LINES_MAX).contains(&job.line_count)
    {
        return None;
    }
    let logs = caller.client.job_logs(&job.id, LogRange::default()).timestamps(options.timestamps);
    logs.into_stream().try_collect().await.ok()
}

/// Prints the matching lines of a job, unless it has been searched as part of its run.
pub(super) async fn search_job(
    caller: &Caller,
    job: &v0::Job,
    options: &LineOptions,
) -> anyhow::Result<()> {
    if job.line_count == 0
        || !job.step.is_empty() && !options.searched_steps.borrow_mut().insert(job.id.clone())
    {
        return Ok(());
    }
    let mut logs =
        caller.client.job_logs(&job.id, LogRange::default()).timestamps(options.timestamps);
    loop {
        match logs.next().await {
            Ok(Some(line)) if options.admits(&line) => caller.printer.found_line(job, &line)?,
            Ok(Some(_)) => {}
            // The job may have been deleted since it was listed.
            Ok(None) | Err(Error::Refused { code: Code::NoSuchJob, .. }) => return Ok(()),
            Err(error) => return Err(error.into()),
        }
    }
}
