//! The steps of a workflow run as a tree, for `stint job get` and the details view.

use std::time::{Duration, SystemTime};

use stint_client::v0::{ItemCounts, Job, Run, RunStep};
use stint_client::{Client, Code, Error};

use crate::text::plain;

/// One line of the tree.
#[derive(Debug, Clone, PartialEq)]
pub struct StepRow {
    /// The step's name, after the branches of the tree.
    pub label: String,
    /// The step's state and times.
    pub step: RunStep,
    /// The progress of its items, or why it is waiting or did not succeed.
    pub detail: String,
}

impl StepRow {
    /// Returns how long the step ran or has been running, or `None` if it has not started.
    pub fn took(&self, now: SystemTime) -> Option<Duration> {
        let started = SystemTime::try_from(self.step.started_at?).ok()?;
        let ended = self.step.ended_at.and_then(|at| SystemTime::try_from(at).ok());
        Some(ended.unwrap_or(now).duration_since(started).unwrap_or_default())
    }
}

/// Fetches the steps of a run. Those of a nested run follow the step that includes it.
pub async fn step_rows(client: &Client, run: &Run) -> Result<Vec<StepRow>, Error> {
    let mut rows = Vec::new();
    add_rows(client, run, "", &mut rows).await?;
    Ok(rows)
}

/// The cluster limits the depth of nested runs, and so of this recursion.
async fn add_rows(
    client: &Client,
    run: &Run,
    indent: &str,
    rows: &mut Vec<StepRow>,
) -> Result<(), Error> {
    for (index, step) in run.steps.iter().enumerate() {
        let (branch, below) =
            if index + 1 == run.steps.len() { ("└─", "   ") } else { ("├─", "│  ") };
        let name = step.definition.as_ref().map_or("", |definition| &definition.name);
        let job = job_of(client, step).await?;
        let (label, detail) =
            (plain(&format!("{indent}{branch} {name}")), plain(&detail(step, job.as_ref())));
        rows.push(StepRow { label, step: step.clone(), detail });
        if job.is_some_and(|job| job.role == "run") {
            let nested = client.get_run(&step.job_id).await?;
            Box::pin(add_rows(client, &nested, &format!("{indent}{below}"), rows)).await?;
        }
    }
    Ok(())
}

/// Fetches the job of a step, unless it has nothing to add to the step's record.
async fn job_of(client: &Client, step: &RunStep) -> Result<Option<Job>, Error> {
    let is_command = step.definition.as_ref().is_some_and(|it| it.kind == "command");
    let is_approval = step.definition.as_ref().is_some_and(|it| it.kind == "approval");
    if step.adopted
        || step.state == "blocked" && !is_approval
        || is_command && step.state == "succeeded"
    {
        return Ok(None);
    }
    match client.get_job(&step.job_id).await {
        Ok(job) => Ok(Some(job).filter(|job| job.status != "deleted")),
        Err(Error::Refused { code: Code::NoSuchJob, .. }) => Ok(None),
        Err(error) => Err(error),
    }
}

fn detail(step: &RunStep, job: Option<&Job>) -> String {
    let definition = step.definition.clone().unwrap_or_default();
    let reason = match (step.state.as_str(), job) {
        _ if step.end_reason == "marked_done" => "marked as done".to_owned(),
        _ if step.adopted => "from the earlier run".to_owned(),
        ("blocked", Some(job))
            if job.approval.as_ref().is_some_and(|it| !it.decision.is_empty()) =>
        {
            format!("already {}", step_reason(job))
        }
        ("skipped", Some(job)) if job.approval.is_some() => job.end_detail.clone(),
        ("blocked", _) if !definition.after.is_empty() => {
            format!("after {}", definition.after.join(", "))
        }
        (_, Some(job)) => step_reason(job),
        (_, None) => step.end_reason.replace('_', " "),
    };
    let tolerated = (definition.may_fail && step.state == "failed").then(|| "may fail".to_owned());
    let parts = [step.items.as_ref().map(items), Some(reason), tolerated].into_iter().flatten();
    parts.filter(|part| !part.is_empty()).collect::<Vec<_>>().join("; ")
}

/// Returns why the job of a step is waiting or did not succeed, or who decided an approval.
pub fn step_reason(job: &Job) -> String {
    if let Some(approval) = job.approval.as_ref().filter(|approval| !approval.decision.is_empty()) {
        let by = if approval.by.is_empty() { "" } else { " by " };
        let colon = if approval.comment.is_empty() { "" } else { ": " };
        return format!("{}{by}{}{colon}{}", approval.decision, approval.by, approval.comment);
    }
    let failure =
        job.attempts.last().filter(|_| job.status != "done").map_or("", |last| &last.reason);
    let ended = job.end_reason.replace('_', " ");
    let reasons: [&str; 4] = [&job.wait_reason, &job.end_detail, &ended, failure];
    reasons.into_iter().find(|reason| !reason.is_empty()).unwrap_or_default().to_owned()
}

fn items(counts: &ItemCounts) -> String {
    let others = [(counts.failed, "failed"), (counts.skipped, "skipped")];
    let others = others.into_iter().filter(|(count, _)| *count > 0);
    let succeeded = format!("{} of {} items succeeded", counts.succeeded, counts.total);
    others.fold(succeeded, |text, (count, what)| format!("{text}, {count} {what}"))
}
