//! Arguments of `stint job`.

use std::path::PathBuf;

use clap::builder::NonEmptyStringValueParser;
use clap::{Args, Subcommand};

use stint_client::{Timestamp, v0};

use super::job_options::JobFlags;
use super::{pair, selector};
use crate::local::{parse_future_time, parse_past_time};
use crate::usage::Usage;

/// `stint job ...`.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Submit a job, or a file of jobs with --from, and print the IDs.
    Submit(Box<Submit>),
    /// List jobs, most recently scheduled first.
    List(List),
    /// Show a job, its attempts, why it is waiting, and all tries of its work.
    ///
    /// A workflow run is shown with the tree of its steps.
    Get(One),
    /// List the steps of a workflow run.
    Steps(One),
    /// Print the result of a job or of its latest retry, which its process wrote to the file `STINT_RESULT`.
    ///
    /// The exit code reflects the job's outcome. The result of a failed job goes to standard error.
    Result {
        /// Job ID.
        id: String,
        /// Wait for the job to finish, up to --timeout.
        #[arg(long)]
        wait: bool,
    },
    /// Print a job's output, or search the output of many jobs.
    ///
    /// With `--output json` each line is one JSON object with `data`, `lineNum` and `source`. For a workflow run, this
    /// prints the output of all its steps, each line with its step's name.
    Logs(Logs),
    /// List a job's attempts and all tries of its work, oldest first.
    Attempts(One),
    /// List the notifications sent about a job.
    Notifications(One),
    /// Run undone work now: finished jobs as new jobs, and waiting jobs without their delay or backoff.
    ///
    /// Give job IDs, in which case the IDs of the new or waiting jobs are printed, or a filter for finished jobs such as
    /// --unresolved. Work that has succeeded is not repeated, including the steps of a workflow and the children of a
    /// parent. Exits with 1 if any stays undone.
    Retry(Retry),
    /// Count the failed work that is unresolved, grouped by cause.
    Failures(Failures),
    /// Give up on failed work, so that it is no longer unresolved. The jobs stay in history.
    ///
    /// Give job IDs or a filter.
    Dismiss(Many),
    /// Cancel jobs. Waiting jobs are canceled immediately, and running jobs are stopped by their worker.
    ///
    /// Give job IDs, which also reach their retries, or a filter.
    Cancel(Cancel),
    /// Delete jobs and their output, canceling any that are unfinished.
    ///
    /// Give job IDs, which delete all tries of their work, or a filter.
    Delete(Many),
    /// Start a new workflow run that keeps the successful steps of a finished one, and print its ID.
    ///
    /// The other steps run again with their current commands.
    Resume(Resume),
    /// Approve a workflow step that is waiting for approval.
    Approve(Approve),
    /// Reject a workflow step that is waiting for approval, which fails the step.
    Reject(Decide),
    /// Wait for a job and its retries to finish, up to --timeout. The exit code reflects the outcome.
    Wait(Wait),
}

/// Selects one job.
#[derive(Debug, Args)]
pub struct One {
    /// Job ID.
    pub id: String,
}

/// `stint job cancel`.
#[derive(Debug, Args)]
pub struct Cancel {
    /// Also cancel the steps of a workflow run that have `when = "always"`. Needs job IDs.
    #[arg(long, requires = "ids")]
    pub force: bool,
    #[command(flatten)]
    pub many: Many,
}

/// `stint job resume`.
#[derive(Debug, Args)]
pub struct Resume {
    /// The run's job ID.
    pub id: String,
    /// Also repeat this step and all steps after it. Write a nested workflow's step as inner/load.
    #[arg(long, value_name = "STEP", value_parser = NonEmptyStringValueParser::new())]
    pub from: Option<String>,
    /// Add or replace a parameter of the run. Can be repeated.
    #[arg(short, long = "param", value_name = "NAME=VALUE", value_parser = pair)]
    pub params: Vec<(String, String)>,
    /// Treat this step as succeeded, because its work was done by hand. Can be repeated.
    #[arg(long, value_name = "STEP", value_parser = NonEmptyStringValueParser::new())]
    pub mark_done: Vec<String>,
    /// Repeating the command with the same key returns the same run.
    #[arg(long, value_name = "KEY", value_parser = NonEmptyStringValueParser::new())]
    pub idempotency_key: Option<String>,
    /// Wait for the run to finish, up to --timeout. The exit code reflects its outcome.
    #[arg(long)]
    pub wait: bool,
    /// Stream the output of its steps until the run finishes.
    #[arg(long)]
    pub follow: bool,
}

/// `stint job approve` and `stint job reject`.
#[derive(Debug, Args)]
pub struct Decide {
    /// The job ID of the run or of its approval step.
    pub id: String,
    /// The step, if several steps of the run are waiting for approval, or if it is not waiting yet.
    #[arg(long, value_parser = NonEmptyStringValueParser::new())]
    pub step: Option<String>,
    /// A comment to record with the decision.
    #[arg(long, value_name = "TEXT")]
    pub comment: Option<String>,
}

/// `stint job approve`.
#[derive(Debug, Args)]
pub struct Approve {
    #[command(flatten)]
    pub decide: Decide,
    /// The step's result, which later steps read as {result:STEP}.
    #[arg(long, value_name = "JSON", value_parser = NonEmptyStringValueParser::new())]
    pub result: Option<String>,
}

/// `stint job wait`.
#[derive(Debug, Args)]
pub struct Wait {
    /// Job ID. Inside a job, defaults to that job.
    #[arg(env = "STINT_JOB_ID")]
    pub id: String,
    /// Wait only for the job's children. Exits with 1 if any of them failed.
    #[arg(long)]
    pub children: bool,
}

/// `stint job submit`.
#[derive(Debug, Args)]
pub struct Submit {
    /// Action to run: a configured one, or the built-in sleep, false, noop or webhook. See `stint action
    /// list`.
    #[arg(required_unless_present = "from")]
    pub action: Option<String>,
    /// Submit the jobs in a JSON Lines file, or standard input with -.
    ///
    /// Each line is a job in API format: {"action":"scan","parameters":{"image":"alpine"}}. ACTION and the
    /// other options supply defaults, but --after, --at, --expires, --unique, --only, --wait and --follow are
    /// refused. Repeating an interrupted command continues it. With --idempotency-key, any repetition skips the
    /// lines that were already submitted.
    #[arg(long, value_name = "FILE", conflicts_with_all = ["after", "at", "expires", "unique", "wait", "follow"])]
    pub from: Option<PathBuf>,
    /// Run only on workers whose labels match, such as "gpu && zone != us". The action's own condition still
    /// applies.
    #[arg(long = "where", value_name = "CONDITION", value_parser = selector)]
    pub selector: Option<String>,
    /// Worker preference: least busy (spread), busiest (pack), or the last to run the action (same).
    #[arg(long, value_name = "HOW", value_parser = ["spread", "pack", "same"])]
    pub prefer: Option<String>,
    #[command(flatten)]
    pub options: JobFlags,
    /// Earliest start: a local time (2030-01-31 12:00 or 17:30), an RFC 3339 time (2030-01-31T12:00:00Z), or
    /// a duration from now (10m).
    #[arg(long, value_name = "TIME", value_parser = parse_future_time)]
    pub at: Option<Timestamp>,
    /// Start no earlier than this long after the submission, by the cluster's clock.
    #[arg(long, value_name = "DURATION", conflicts_with = "at")]
    pub delay: Option<String>,
    /// Start only after this job has finished, including its retries. Can be repeated.
    #[arg(long, value_name = "ID", value_delimiter = ',')]
    pub after: Vec<String>,
    /// With --after: run if all those jobs succeeded, if one failed, always, or if none failed [default: success].
    #[arg(long, value_name = "OUTCOME", requires = "after", value_parser = ["success", "failure", "always", "none_failed"])]
    pub when: Option<String>,
    /// Run only this step of a workflow. Pass the parameters that it takes from other steps with -p.
    #[arg(long, value_name = "STEP", conflicts_with_all = ["after", "from"], value_parser = NonEmptyStringValueParser::new())]
    pub only: Option<String>,
    /// Repeating a submission with the same key returns the same job. 1 to 255 visible ASCII characters.
    #[arg(long, value_name = "KEY", value_parser = NonEmptyStringValueParser::new())]
    pub idempotency_key: Option<String>,
    /// Priority from 0 to 100. Higher ones start first, but the oldest jobs get one start in ten.
    #[arg(long, value_name = "LEVEL", value_parser = clap::value_parser!(u32).range(0..=100))]
    pub priority: Option<u32>,
    /// If the action has an unfinished job with this key, return that job instead of creating one.
    #[arg(long, value_name = "KEY", value_parser = NonEmptyStringValueParser::new())]
    pub unique: Option<String>,
    /// With --unique: hold the key until the job has finished, or only until it has started [default: finished].
    #[arg(long, value_name = "MOMENT", requires = "unique", value_parser = ["finished", "started"])]
    pub unique_until: Option<String>,
    /// With --unique: replace the parameters, options and due time of the waiting job, or queue one more job if it has
    /// started.
    #[arg(long, requires = "unique", conflicts_with_all = ["unique_until", "after"])]
    pub unique_replace: bool,
    /// With --unique-replace: postpone the job to at most this long after its first submission.
    #[arg(long, value_name = "DURATION", requires = "unique_replace")]
    pub delay_max: Option<String>,
    /// Cancel the job if it is still waiting at this time, or after a duration such as 24h.
    #[arg(long, value_name = "TIME", value_parser = parse_future_time)]
    pub expires: Option<Timestamp>,
    /// Wait for the job to finish, up to --timeout. The exit code reflects its outcome.
    #[arg(long)]
    pub wait: bool,
    /// Stream the job's output until it finishes.
    #[arg(long)]
    pub follow: bool,
}

impl Submit {
    /// Returns the job to submit, or the defaults for the jobs of `--from`.
    pub fn into_request(self) -> Result<v0::SubmitJobRequest, Usage> {
        Ok(v0::SubmitJobRequest {
            action: self.action.unwrap_or_default(),
            scheduled_at: self.at,
            only: self.only.unwrap_or_default(),
            after: self.after,
            when: self.when.unwrap_or_default(),
            idempotency_key: self.idempotency_key.unwrap_or_default(),
            priority: self.priority,
            unique_key: self.unique.unwrap_or_default(),
            unique_until: self.unique_until.unwrap_or_default(),
            delay: self.delay.unwrap_or_default(),
            unique_replace: self.unique_replace,
            delay_max: self.delay_max.unwrap_or_default(),
            expires_at: self.expires,
            r#where: self.selector.unwrap_or_default(),
            prefer: self.prefer.unwrap_or_default(),
            ..self.options.into_request()?
        })
    }
}

/// Options that select jobs.
#[derive(Debug, Clone, PartialEq, Eq, Args)]
#[command(next_help_heading = "Filters")]
pub struct Filter {
    /// Only jobs of this action.
    #[arg(long, default_value = "", hide_default_value = true)]
    pub action: String,
    /// Only jobs whose latest attempt is on the worker with this host name or ID.
    #[arg(long, value_name = "ID", default_value = "", hide_default_value = true)]
    pub worker: String,
    /// Only running jobs (true), or only jobs that are not running (false).
    #[arg(long, value_name = "BOOL", default_value = "", hide_default_value = true)]
    pub running: String,
    /// Only jobs with one of these statuses, comma-separated or repeated.
    #[arg(long, value_delimiter = ',')]
    pub status: Vec<String>,
    /// Only jobs scheduled at or after this time, or within a duration such as 24h.
    #[arg(long, value_name = "TIME", value_parser = parse_past_time)]
    pub since: Option<Timestamp>,
    /// Only jobs scheduled at or before this time.
    #[arg(long, value_name = "TIME", value_parser = parse_past_time)]
    pub until: Option<Timestamp>,
    /// Only jobs whose latest attempt started at or after this time.
    #[arg(long, value_name = "TIME", value_parser = parse_past_time)]
    pub started_since: Option<Timestamp>,
    /// Only jobs whose latest attempt started at or before this time.
    #[arg(long, value_name = "TIME", value_parser = parse_past_time)]
    pub started_until: Option<Timestamp>,
    /// Only jobs that ended at or after this time.
    #[arg(long, value_name = "TIME", value_parser = parse_past_time)]
    pub ended_since: Option<Timestamp>,
    /// Only jobs that ended at or before this time.
    #[arg(long, value_name = "TIME", value_parser = parse_past_time)]
    pub ended_until: Option<Timestamp>,
    /// Only children of this job.
    #[arg(long, value_name = "ID", default_value = "", hide_default_value = true)]
    pub parent: String,
    /// Only jobs created by the schedule with this ID.
    #[arg(long, value_name = "ID", default_value = "", hide_default_value = true)]
    pub cron: String,
    /// Only jobs with this text in a parameter. `NAME=VALUE` and `NAME.FIELD=VALUE` match a whole value.
    #[arg(long, default_value = "", hide_default_value = true)]
    pub text: String,
    /// Only jobs with this priority.
    #[arg(long, value_name = "LEVEL")]
    pub priority: Option<u32>,
    /// Only jobs with this unique key.
    #[arg(long, value_name = "KEY", default_value = "", hide_default_value = true)]
    pub unique: String,
    /// Only jobs that failed, lost their worker or expired after an attempt, and were neither retried nor dismissed.
    #[arg(long)]
    pub failed: bool,
    /// Only the jobs that `stint job failures` counts. A retry resumes the workflow runs among them.
    #[arg(long)]
    pub unresolved: bool,
    /// Only jobs that a restore holds, and due jobs that maintenance holds.
    #[arg(long)]
    pub held: bool,
    /// Only unresolved jobs and unfinished retries with this cause: an ID from `stint job failures`, or a part of the error line.
    #[arg(long, value_parser = NonEmptyStringValueParser::new())]
    pub cause: Option<String>,
    /// Only jobs that last exited with this code, and their unfinished retries.
    #[arg(long, value_name = "CODE")]
    pub exit_code: Option<u8>,
    #[command(flatten)]
    pub of_actions: ActionFilter,
}

/// Options that select jobs by the properties of their action.
#[derive(Debug, Clone, PartialEq, Eq, Args)]
pub struct ActionFilter {
    /// Only jobs whose action has this tag.
    #[arg(long, value_parser = NonEmptyStringValueParser::new())]
    pub tag: Option<String>,
    /// Only jobs whose action this set declares.
    #[arg(long, value_parser = NonEmptyStringValueParser::new())]
    pub set: Option<String>,
    /// Only jobs whose action uses this shared limit.
    #[arg(long, value_name = "LIMIT", value_parser = NonEmptyStringValueParser::new())]
    pub uses: Option<String>,
}

/// `stint job failures`.
#[derive(Debug, Args)]
pub struct Failures {
    /// Only jobs of this action.
    #[arg(long)]
    pub action: Option<String>,
    #[command(flatten)]
    pub of_actions: ActionFilter,
}

/// `stint job list`.
#[derive(Debug, Args)]
pub struct List {
    /// Skip this many jobs.
    #[arg(long, value_name = "COUNT", default_value_t = 0)]
    pub start: u32,
    /// Sort order by scheduled time.
    #[arg(long, value_name = "WHICH", default_value = "newest", value_parser = ["newest", "oldest"])]
    pub order: String,
    /// Maximum number of jobs. 0 means the server's page size.
    #[arg(long, value_name = "COUNT", default_value_t = 10)]
    pub limit: u32,
    #[command(flatten)]
    pub filter: Box<Filter>,
}

/// Selects jobs by ID or by filter.
#[derive(Debug, Args)]
pub struct Many {
    /// Job IDs. Omit them to use a filter.
    pub ids: Vec<String>,
    /// Select all jobs, without a filter.
    #[arg(long)]
    pub all: bool,
    /// Only count the jobs that match the filter and print some of their IDs.
    #[arg(long)]
    pub dry_run: bool,
    /// Change only the jobs that were counted by the dry run that printed this token.
    #[arg(long, value_name = "TOKEN", conflicts_with = "ids")]
    pub selection: Option<String>,
    #[command(flatten)]
    pub filter: Box<Filter>,
}

/// `stint job retry`.
#[derive(Debug, Args)]
pub struct Retry {
    #[command(flatten)]
    pub many: Many,
    /// Also repeat work that has succeeded, from the beginning.
    #[arg(long)]
    pub again: bool,
    /// Add or replace a parameter. A job that is waiting for a worker is corrected, and keeps its ID.
    #[arg(short, long = "param", value_name = "NAME=VALUE", value_parser = pair, requires = "ids", conflicts_with = "dry_run")]
    pub params: Vec<(String, String)>,
    /// Remove a parameter, in the same way.
    #[arg(long, value_name = "NAME", requires = "ids", conflicts_with = "dry_run")]
    pub without: Vec<String>,
    /// Run the work at this time instead of now, in the forms of `stint job submit --at`.
    #[arg(long, value_name = "TIME", value_parser = parse_future_time, requires = "ids", conflicts_with = "dry_run")]
    pub at: Option<Timestamp>,
}

/// Returns the options of [`Filter`]. clap leaves the group of a struct empty if the struct flattens another.
fn filter_ids() -> Vec<clap::Id> {
    let command = Filter::augment_args(clap::Command::new("filter"));
    command.get_arguments().map(|option| option.get_id().clone()).collect()
}

/// `stint job logs`.
#[derive(Debug, Args)]
pub struct Logs {
    /// Job ID. With --grep, omit it to search the jobs that match the filters.
    #[arg(required_unless_present = "grep", conflicts_with = "jobs", conflicts_with_all = filter_ids())]
    pub id: Option<String>,
    /// Begin each line with the time at which the cluster received it.
    #[arg(long)]
    pub timestamps: bool,
    /// Print only the lines that match this regular expression. Exits with 1 if there are none.
    #[arg(long, value_name = "PATTERN", conflicts_with_all = ["offset", "limit"])]
    pub grep: Option<String>,
    /// With --grep: the most jobs to search, newest first. 0 means all.
    #[arg(long, value_name = "COUNT", default_value_t = 1_000)]
    pub jobs: u64,
    /// Keep streaming output until the job and its retries have finished.
    #[arg(short, long, requires = "id", conflicts_with_all = filter_ids())]
    pub follow: bool,
    /// Start at this line, counting from 0.
    #[arg(long, value_name = "NUMBER", default_value_t = 0)]
    pub offset: u64,
    /// Maximum number of lines. 0 means all.
    #[arg(long, value_name = "COUNT", default_value_t = 0)]
    pub limit: u64,
    #[command(flatten)]
    pub filter: Box<Filter>,
}
