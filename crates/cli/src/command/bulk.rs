//! Operations on many jobs: `stint job cancel`, `delete`, `retry` and `dismiss`.

use std::time::{SystemTime, UNIX_EPOCH};

use stint_client::{Code, v0};
use stint_console::args::job::{Filter, Many, Retry};
use stint_console::args::job_options::parameters;
use stint_console::usage::Usage;

use super::{Caller, ids};
use crate::print;

/// The operation to apply to each job.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Operation {
    Cancel,
    /// Also cancels the `always` steps of a run. Only for jobs that are given by ID.
    ForceCancel,
    Delete,
    Retry,
    /// Also repeats work that is done.
    RetryAgain,
    Dismiss,
}

impl Operation {
    pub(super) const fn retry(is_again: bool) -> Self {
        if is_again { Self::RetryAgain } else { Self::Retry }
    }

    const fn name(self) -> &'static str {
        match self {
            Self::Cancel | Self::ForceCancel => "cancel",
            Self::Delete => "delete",
            Self::Retry | Self::RetryAgain => "retry",
            Self::Dismiss => "dismiss",
        }
    }
}

/// Applies the operation to the listed jobs one by one, or to all jobs that match the filter.
pub(super) async fn run(caller: &Caller, operation: Operation, many: Many) -> anyhow::Result<()> {
    let Some(request) = request(operation, &many)? else {
        return by_id(caller, operation, &many).await;
    };
    // The key makes it safe to repeat a request if a replica dies before returning the cursor.
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_nanos();
    let key = format!("stint-{}-{}-{now}", operation.name(), std::process::id());
    let mut request = v0::BulkJobsRequest { idempotency_key: key, ..request };
    if let Some(filter) = &mut request.filter {
        filter.parent = ids::job_or_none(caller, &filter.parent).await?;
    }
    let mut total = v0::BulkJobsResponse::default();
    loop {
        let page = match caller.client.bulk_jobs(request.clone()).await {
            Ok(page) => page,
            Err(error) => {
                if total.matched > 0 {
                    print::note(&format!("{} before this error:", print::bulk_summary(&total)));
                }
                return Err(error.into());
            }
        };
        total.matched += page.matched;
        total.changed += page.changed;
        total.refused += page.refused;
        total.undone += page.undone;
        for (reason, count) in page.skipped {
            *total.skipped.entry(reason).or_default() += count;
        }
        if total.ids.is_empty() {
            total.ids = page.ids;
        }
        if request.next.is_empty() {
            total.selection = page.selection;
        }
        (total.operation, total.dry_run) = (page.operation, page.dry_run);
        if page.next.is_empty() {
            let printed = caller.printer.bulk(&total);
            anyhow::ensure!(
                total.undone == 0,
                "the work of {} stays undone",
                print::counted(total.undone, "skipped job")
            );
            return Ok(printed?);
        }
        request.next = page.next;
    }
}

/// Runs `stint job retry`.
pub(super) async fn retry(caller: &Caller, args: Retry) -> anyhow::Result<()> {
    let operation = Operation::retry(args.again);
    if args.params.is_empty() && args.without.is_empty() && args.at.is_none() {
        return run(caller, operation, args.many).await;
    }
    request(operation, &args.many)?;
    let request = v0::RetryJobRequest {
        again: args.again,
        failed: args.many.filter.failed,
        parameters: Some(v0::StringMap { entries: parameters(args.params)? }),
        without: args.without,
        scheduled_at: args.at,
        ..Default::default()
    };
    for id in &args.many.ids {
        let request = v0::RetryJobRequest { id: ids::job(caller, id).await?, ..request.clone() };
        caller.printer.submitted(&caller.client.retry(request).await?)?;
    }
    Ok(())
}

async fn by_id(caller: &Caller, operation: Operation, many: &Many) -> anyhow::Result<()> {
    let mut conflict = None;
    for id in &many.ids {
        let id = &ids::job(caller, id).await?;
        match operation {
            Operation::Cancel => caller.client.cancel_job(id).await?,
            Operation::ForceCancel => caller.client.force_cancel_job(id).await?,
            Operation::Delete => caller.client.delete_job(id).await?,
            Operation::Dismiss => caller.client.dismiss_job(id).await?,
            Operation::Retry => {
                let retried = if many.filter.failed {
                    caller.client.retry_failed_job(id).await
                } else {
                    caller.client.retry_job(id, "").await
                };
                match retried {
                    // Work that needs no retry must not keep the other jobs from theirs.
                    Err(error) if error.code() == Some(&Code::Conflict) => {
                        if let Some(earlier) = conflict.replace(error) {
                            print::note(&earlier.to_string());
                        }
                    }
                    retried => caller.printer.submitted(&retried?)?,
                }
            }
            Operation::RetryAgain => {
                caller.printer.submitted(&caller.client.run_job_again(id, "").await?)?;
            }
        }
    }
    conflict.map_or(Ok(()), |error| Err(error.into()))
}

/// Builds the bulk request, or returns `None` if the jobs are given by ID.
fn request(operation: Operation, many: &Many) -> Result<Option<v0::BulkJobsRequest>, Usage> {
    let name = operation.name();
    let filter = filter((*many.filter).clone());
    // With IDs, --failed is a condition of the retry.
    let failed = filter.failed && operation == Operation::Retry && !many.ids.is_empty();
    let has_filter = filter != v0::JobFilter { failed, ..Default::default() } || many.all;
    match (many.ids.is_empty(), has_filter) {
        (false, false) if many.dry_run => {
            Err(Usage(format!("--dry-run is for filters; you cannot use it to {name} jobs by ID")))
        }
        (false, false) => Ok(None),
        (false, true) => Err(Usage("give either job IDs or a filter, not both".to_owned())),
        (true, false) => Err(Usage(format!(
            "specify which jobs to {name}: give their IDs, or a filter such as --action or \
             --failed"
        ))),
        (true, true) => Ok(Some(v0::BulkJobsRequest {
            operation: name.to_owned(),
            filter: Some(filter),
            all: many.all,
            dry_run: many.dry_run,
            again: operation == Operation::RetryAgain,
            selection: many.selection.clone().unwrap_or_default(),
            next: String::new(),
            idempotency_key: String::new(),
        })),
    }
}

fn filter(filter: Filter) -> v0::JobFilter {
    v0::JobFilter {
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
        ..Default::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::Parser as _;
    use stint_console::args::{Cli, Command as TopLevel, job};

    fn parse_request(args: &[&str]) -> Result<Option<v0::BulkJobsRequest>, String> {
        let all = [&["stint", "job"], args].concat();
        let top_level = Cli::try_parse_from(all).map_err(|error| error.to_string())?.command;
        let TopLevel::Job(command) = top_level else { panic!("{top_level:?}") };
        let (operation, many) = match command {
            job::Command::Cancel(args) => (Operation::Cancel, args.many),
            job::Command::Delete(many) => (Operation::Delete, many),
            job::Command::Retry(args) => (Operation::retry(args.again), args.many),
            job::Command::Dismiss(many) => (Operation::Dismiss, many),
            job::Command::Submit(_)
            | job::Command::List(_)
            | job::Command::Failures(_)
            | job::Command::Get(_)
            | job::Command::Steps(_)
            | job::Command::Resume(_)
            | job::Command::Approve(_)
            | job::Command::Reject(_)
            | job::Command::Result { .. }
            | job::Command::Logs(_)
            | job::Command::Attempts(_)
            | job::Command::Notifications(_)
            | job::Command::Wait(_) => panic!("{command:?}"),
        };
        request(operation, &many).map_err(|error| error.to_string())
    }

    #[test]
    fn jobs_are_selected_by_id_or_filter() {
        assert_eq!(parse_request(&["retry", "a", "b"]), Ok(None));
        let all =
            parse_request(&["delete", "--all"]).expect("valid arguments").expect("a bulk request");
        assert!(all.all && all.operation == "delete");
        let args = ["retry", "--failed", "--action", "scan", "--dry-run", "--since", "24h"];
        let bulk = parse_request(&args).expect("valid arguments").expect("a bulk request");
        let filter = bulk.filter.expect("a filter");
        assert!(filter.failed && filter.action == "scan" && filter.since.is_some());
        assert!(bulk.dry_run && !bulk.all && bulk.operation == "retry");
        let bulk =
            parse_request(&["cancel", "--status", "waiting,running", "--status", "worker_dead"]);
        let filter =
            bulk.expect("valid arguments").expect("a bulk request").filter.expect("a filter");
        assert_eq!(filter.status, "waiting,running,worker_dead");
    }

    #[test]
    fn ambiguous_selection_is_rejected() {
        for (args, expected) in [
            (&["cancel"][..], "which jobs to cancel"),
            (&["delete", "--dry-run"], "which jobs to delete"),
            (&["cancel", "a", "--failed"], "not both"),
            (&["retry", "a", "--all"], "not both"),
            (&["cancel", "a", "--dry-run"], "--dry-run is for filters"),
            (&["cancel", "--since", "soon"], "2030-01-31T12:00:00Z"),
        ] {
            let error = parse_request(args).unwrap_err();
            assert!(error.contains(expected), "{args:?}: {error}");
        }
    }
}
