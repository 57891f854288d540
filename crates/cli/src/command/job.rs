//! `stint job`.

mod batch;
mod file;
mod journal;
mod output;
mod result;
mod search;
mod workflow;

use std::io::{IsTerminal as _, stderr};
use std::time::{Duration, SystemTime};

use stint_client::{Error, LogRange, Timestamp, v0};
use stint_console::args::Output;
use stint_console::args::job::{Command, Failures, List, Submit};
use stint_console::exit::Exit;
use stint_console::local;
use stint_console::print::until_closed;
use tokio::time::{Instant, sleep, timeout_at};

use super::{Caller, JobParser, bulk, ids};
use crate::limits::WAIT_REASON_INTERVAL;
use crate::print;
use output::LineOptions;

pub(crate) async fn run(
    caller: &Caller,
    command: Command,
    parse: JobParser,
) -> anyhow::Result<Exit> {
    match command {
        Command::Submit(args) => return Box::pin(submit(caller, *args, parse)).await,
        Command::Result { id, wait } => return result::run(caller, &id, wait).await,
        Command::List(args) => {
            let mut list_request = list_request(args);
            list_request.short_ids = caller.printer.abbreviates();
            list_request.parent = ids::job_or_none(caller, &list_request.parent).await?;
            let jobs = search::run(&caller.client, list_request.clone()).await?;
            caller.printer.jobs(&jobs)?;
            if let Some(note) = truncation_note(caller, &list_request, jobs.len()).await {
                print::note(&note);
            }
        }
        Command::Get(one) => {
            let job = caller.client.get_job(&ids::job(caller, &one.id).await?).await?;
            workflow::show(caller, &job).await?;
        }
        Command::Steps(one) => workflow::steps(caller, &ids::job(caller, &one.id).await?).await?,
        Command::Logs(args) => return until_closed(Box::pin(output::run(caller, args))).await,
        Command::Attempts(one) => {
            let id = ids::job(caller, &one.id).await?;
            let runs = caller.client.list_job_attempts(&id).await?;
            caller.printer.attempts(&runs)?;
        }
        Command::Notifications(one) => {
            let id = ids::job(caller, &one.id).await?;
            caller.printer.notifications(&caller.client.list_job_notifications(&id).await?)?;
        }
        Command::Retry(args) => bulk::retry(caller, args).await?,
        Command::Dismiss(many) => bulk::run(caller, bulk::Operation::Dismiss, many).await?,
        Command::Failures(args) => failures(caller, args).await?,
        Command::Cancel(args) => {
            let operation =
                if args.force { bulk::Operation::ForceCancel } else { bulk::Operation::Cancel };
            bulk::run(caller, operation, args.many).await?;
        }
        Command::Resume(args) => return workflow::resume(caller, args).await,
        Command::Approve(args) => workflow::decide(caller, args.decide, true, args.result).await?,
        Command::Reject(args) => workflow::decide(caller, args, false, None).await?,
        Command::Delete(many) => bulk::run(caller, bulk::Operation::Delete, many).await?,
        Command::Wait(one) if one.children => {
            let id = ids::job(caller, &one.id).await?;
            let job = caller.client.wait_children(&id, caller.wait_timeout).await?;
            return Ok(Exit::of_children(&job));
        }
        Command::Wait(one) => {
            let job = wait(caller, &ids::job(caller, &one.id).await?).await?;
            workflow::show(caller, &job).await?;
            return Ok(Exit::of_job(&job));
        }
    }
    Ok(Exit::Done)
}

async fn failures(
    caller: &Caller,
    Failures { action, of_actions }: Failures,
) -> anyhow::Result<()> {
    let [action, tag, set, uses] =
        [action, of_actions.tag, of_actions.set, of_actions.uses].map(Option::unwrap_or_default);
    let request =
        v0::ListFailuresRequest { action, tag, set, uses, cause: String::new(), variants: true };
    let found = caller.client.list_failures(request).await?;
    Ok(caller.printer.failures(&found)?)
}

async fn submit(caller: &Caller, mut args: Submit, parse: JobParser) -> anyhow::Result<Exit> {
    if let Some(file) = args.from.take() {
        return batch::submit(caller, &file, &args.into_request()?, parse).await;
    }
    let (is_followed, is_waited_for) = (args.follow, args.wait);
    let (at, replaces) = (args.at, args.unique_replace);
    for id in &mut args.after {
        *id = ids::job(caller, id).await?;
    }
    let began = Instant::now();
    let job = if is_waited_for && !is_followed {
        caller.client.submit_and_wait_briefly(args.into_request()?, caller.wait_timeout).await?
    } else {
        caller.client.submit_job(args.into_request()?).await?
    };
    if job.existing {
        let how = if replaces { "has taken this submission" } else { "is still unfinished" };
        print::note(&format!("job {} has this unique key and {how}", job.id));
    }
    // `--delay-max` may have moved it.
    if let Some(at) = at.and(job.scheduled_at.filter(|_| replaces)).or(at) {
        print::note(&format!("scheduled for {}", local::with_zone_name(&at)));
    }
    report_new_job(caller, &job, is_followed, is_waited_for, began.elapsed()).await
}

/// Follows a new job, waits for it, or only prints its ID. The request that created it has already waited for `spent`.
async fn report_new_job(
    caller: &Caller,
    job: &v0::Job,
    is_followed: bool,
    is_waited_for: bool,
    spent: Duration,
) -> anyhow::Result<Exit> {
    if is_followed {
        return follow(caller, &job.id).await;
    }
    if is_waited_for {
        let job = if job.finished_at.is_some() {
            print::note(&progress(job));
            print_next_steps(job);
            job.clone()
        } else {
            continue_wait(caller, &job.id, spent).await?
        };
        workflow::show(caller, &job).await?;
        return Ok(Exit::of_job(&job));
    }
    caller.printer.submitted(job)?;
    if stderr().is_terminal() {
        print::note(&format!("follow it with: stint job logs -f {}", job.id));
    }
    Ok(Exit::Done)
}

/// Streams a new job's output and waits for it to finish.
pub(super) async fn follow(caller: &Caller, id: &str) -> anyhow::Result<Exit> {
    print::note(&format!("job {id}"));
    let mut output = Box::pin(logs(caller, id, LogRange { follow: true, ..LogRange::default() }));
    tokio::select! {
        ended = &mut output => ended?,
        () = Box::pin(report_wait_reasons(caller, id)) => output.await?,
    }
    let job = wait(caller, id).await?;
    Ok(Exit::of_job(&job))
}

/// Prints why a job or its retry is waiting, until no try can follow. The caller's output stream reports connection errors.
async fn report_wait_reasons(caller: &Caller, id: &str) {
    let mut last_printed = String::new();
    loop {
        sleep(WAIT_REASON_INTERVAL).await;
        let job = caller.client.latest_try(id).await.ok();
        let may_wait = |job: &v0::Job| !job.wait_reason.is_empty() || job.retries_left > 0;
        let Some(job) = job.filter(may_wait) else { return };
        if !job.wait_reason.is_empty() && progress(&job) != last_printed {
            last_printed = progress(&job);
            print::note(&last_printed);
        }
    }
}

fn list_request(args: List) -> v0::ListJobsRequest {
    let List { filter, start, order, limit } = args;
    v0::ListJobsRequest {
        action: filter.action,
        worker: ids::worker(&filter.worker),
        running: filter.running,
        status: filter.status.join(","),
        since: filter.since,
        until: filter.until,
        started_since: filter.started_since,
        started_until: filter.started_until,
        ended_since: filter.ended_since,
        ended_until: filter.ended_until,
        parent: filter.parent,
        cron: ids::canonical(&filter.cron).unwrap_or(filter.cron),
        text: filter.text,
        priority: filter.priority,
        unique_key: filter.unique,
        failed: filter.failed,
        unresolved: filter.unresolved,
        held: filter.held,
        cause: filter.cause.unwrap_or_default(),
        exit_code: filter.exit_code.map(u32::from),
        tag: filter.of_actions.tag.unwrap_or_default(),
        set: filter.of_actions.set.unwrap_or_default(),
        uses: filter.of_actions.uses.unwrap_or_default(),
        start,
        limit: Some(limit),
        order,
        ..Default::default()
    }
}

/// Returns a note about the remaining jobs if the list was truncated.
async fn truncation_note(
    caller: &Caller,
    list_request: &v0::ListJobsRequest,
    shown: usize,
) -> Option<String> {
    let shown = u32::try_from(shown).unwrap_or(u32::MAX);
    let is_complete = shown == 0 || list_request.limit.is_some_and(|limit| limit > shown);
    if is_complete || caller.printer.0 != Output::Table {
        return None;
    }
    let v0::ListJobsRequest { status, start, limit, order, short_ids, .. } = list_request.clone();
    let statuses: Vec<_> = status.split(',').filter(|status| !status.is_empty()).collect();
    let plain = v0::ListJobsRequest {
        status: status.clone(),
        start,
        limit,
        order,
        short_ids,
        ..Default::default()
    };
    if *list_request != plain {
        // The cluster only counts jobs by status, so the total for other filters is unknown.
        let shown = print::counted(shown, "job");
        return Some(format!("{shown}; raise --limit to see any further matches"));
    }
    let now = Timestamp::from(SystemTime::now());
    let statistics = caller.client.statistics(Some(now)).await.ok()?;
    let mut counted = statistics.jobs;
    for (status, count) in statistics.notification_jobs {
        *counted.entry(status).or_default() += count;
    }
    let is_selected = |status: &String| statuses.is_empty() || statuses.contains(&status.as_str());
    let all: u64 =
        counted.iter().filter(|(status, _)| is_selected(status)).map(|(_, count)| count).sum();
    (all > u64::from(start) + u64::from(shown))
        .then(|| format!("{shown} of {all} jobs; raise --limit to see more"))
}

/// Prints a job's output lines as they arrive.
pub(super) async fn logs(caller: &Caller, id: &str, range: LogRange) -> anyhow::Result<()> {
    logs_with(caller, id, range, &LineOptions::default()).await
}

async fn logs_with(
    caller: &Caller,
    id: &str,
    range: LogRange,
    options: &LineOptions,
) -> anyhow::Result<()> {
    let began = Instant::now();
    if matches!(caller.client.get_job(id).await?.role.as_str(), "run" | "fan_out") {
        return workflow::logs(caller, id, range, options).await;
    }
    let wait_timeout = caller.wait_timeout.filter(|_| range.follow);
    let mut logs = caller.client.job_logs(id, range).timestamps(options.timestamps);
    loop {
        let next = match wait_timeout {
            Some(wait_timeout) => timeout_at(began + wait_timeout, logs.next()).await,
            None => Ok(logs.next().await),
        };
        match next {
            Ok(Ok(Some(line))) => {
                let lines = std::iter::once(line).chain(logs.take_received());
                caller.printer.log_lines(lines.filter(|line| options.admits(line)))?;
            }
            Ok(Ok(None)) => return Ok(()),
            Ok(Err(error)) => return Err(error.into()),
            Err(_) => {
                let status = caller.client.latest_try(id).await?.status;
                let waited = began.elapsed();
                return Err(Error::StillWaiting { id: id.to_owned(), status, waited }.into());
            }
        }
    }
}

/// Waits for a job to finish, printing its progress to standard error.
pub(super) async fn wait(caller: &Caller, id: &str) -> Result<v0::Job, Error> {
    continue_wait(caller, id, Duration::ZERO).await
}

/// Like [`wait`], but `spent` of the timeout has already passed.
async fn continue_wait(caller: &Caller, id: &str, spent: Duration) -> Result<v0::Job, Error> {
    let mut last_printed = String::new();
    let progress = |job: &v0::Job| {
        let text = progress(job);
        if text != last_printed {
            print::note(&text);
            last_printed = text;
        }
    };
    let left = caller.wait_timeout.map(|timeout| timeout.saturating_sub(spent));
    let mut outcome = caller.client.wait_job_with(id, left, progress).await;
    if let Err(Error::StillWaiting { waited, .. }) = &mut outcome {
        *waited += spent;
    }
    outcome.inspect(print_next_steps)
}

/// Prints how a failed run can be repeated.
fn print_next_steps(job: &v0::Job) {
    let id = &job.id;
    if job.status == "error" && job.role == "run" && job.step.is_empty() {
        print::note(&format!("repeat the steps that did not succeed with: stint job resume {id}"));
    }
}

fn progress(job: &v0::Job) -> String {
    let mut text = format!("job {}: {}", job.id, job.status);
    if !job.worker_id.is_empty() {
        let worker = stint_top::full_worker_name(&job.worker_host, &job.worker_id);
        text = format!("{text} on worker {worker}, attempt {}", job.attempt);
    }
    if !job.end_detail.is_empty() {
        return format!("{text}: {}", print::plain(&job.end_detail));
    }
    if !job.wait_reason.is_empty() {
        text = format!("{text}: {}", job.wait_reason);
    }
    match job.attempts.last() {
        Some(last) if !last.reason.is_empty() => format!("{text}: {}", last.reason),
        _ => text,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::Parser as _;
    use stint_console::args::{Cli, Command as TopLevel};

    fn submission_of(args: &[&str]) -> Result<v0::SubmitJobRequest, String> {
        let all = [&["stint", "job", "submit"], args].concat();
        let top_level = Cli::try_parse_from(all).map_err(|error| error.to_string())?.command;
        let TopLevel::Job(Command::Submit(args)) = top_level else { panic!("{top_level:?}") };
        args.into_request().map_err(|error| error.to_string())
    }

    #[test]
    fn submission_has_all_given_options() {
        let job = submission_of(&[
            "scan",
            "-p",
            "A=b=c",
            "--param",
            "B=",
            "--capacity",
            "scan=1,io=2",
            "--retries",
            "3",
            "--deadline",
            "1h30m",
            "--stop-timeout",
            "5s",
            "--at",
            "2030-01-31T12:00:00Z",
            "--idempotency-key",
            "build-42",
        ])
        .unwrap();
        assert_eq!(job.action, "scan");
        assert_eq!(job.idempotency_key, "build-42");
        let parameters = [("A".to_owned(), "b=c".to_owned()), ("B".to_owned(), String::new())];
        assert_eq!(job.parameters.unwrap().entries, parameters.into());
        let capacity = [("scan".to_owned(), 1), ("io".to_owned(), 2)];
        assert_eq!(job.capacity_map.unwrap().entries, capacity.into());
        assert_eq!(
            (job.retries, job.deadline.as_str(), job.stop_timeout.as_str()),
            (Some(3), "1h30m", "5s")
        );
        assert_eq!(job.scheduled_at.unwrap().to_string(), "2030-01-31T12:00:00Z");
    }

    #[test]
    fn omitted_options_stay_unset() {
        let job = submission_of(&["noop"]).unwrap();
        let expected = v0::SubmitJobRequest { action: "noop".into(), ..Default::default() };
        assert_eq!(job, expected);
    }

    #[test]
    fn invalid_submission_is_rejected_locally() {
        for (args, expected) in [
            (&["noop", "-p", "A"][..], "NAME=VALUE"),
            (&["noop", "-p", "=b"], "NAME=VALUE"),
            (&["noop", "-p", "A=1", "-p", "A=2"], "twice"),
            (&["noop", "--capacity", "scan=many"], "amount"),
            (&["noop", "--deadline", "5"], "duration"),
            (&["noop", "--at", "soon"], "2030-01-31T12:00:00Z"),
            (&["noop", "--retries=-1"], "--retries"),
            (&["noop", "--idempotency-key", ""], "--idempotency-key"),
            (&[], "ACTION"),
        ] {
            let error = submission_of(args).unwrap_err();
            assert!(error.contains(expected), "{args:?}: {error}");
        }
    }

    #[test]
    fn progress_shows_wait_and_end_reasons() {
        let mut job = v0::Job { id: "a".into(), status: "waiting".into(), ..Default::default() };
        job.wait_reason = "the capacity scan: 1 is in use".into();
        assert_eq!(progress(&job), "job a: waiting: the capacity scan: 1 is in use");
        job.wait_reason.clear();
        (job.status, job.worker_id, job.attempt) = ("error".into(), "00000000002a".into(), 1);
        job.attempts =
            vec![v0::Attempt { reason: "it exited with code 1".into(), ..Default::default() }];
        let expected = "job a: error on worker 00000000002a, attempt 1: it exited with code 1";
        assert_eq!(progress(&job), expected);
    }
}
