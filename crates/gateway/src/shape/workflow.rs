//! Converts workflows and their runs to messages.

use prost::Message as _;
use stint_core::{
    Approval, ItemCounts, Job, JobRole, PeriodOutcome, SkipReason, StepKind, StepRecord, Workflow,
};
use stint_proto::v0;

use super::timestamp;
use crate::api::{RunPeriod, WorkflowRunView, cursor_after};
use crate::limits::GRPC_LIST_BYTES_MAX;

pub(crate) fn run(view: &WorkflowRunView) -> v0::Run {
    let job = &*view.view.job;
    let run = job.workflow_run();
    let definitions = run.map_or_default(|run| steps(&run.workflow));
    let failure = run.and_then(|run| run.failure.as_ref());
    let resumed_from = run.filter(|run| run.is_resumed).map(|_| job.retry_from);
    v0::Run {
        job: Some(super::job(&view.view)),
        steps: definitions.into_iter().zip(&view.steps).map(run_step).collect(),
        started_at: job.started_at().map(timestamp),
        failed_step: failure.map_or_default(|failure| failure.step.clone()),
        failed_job_id: failure.map_or_default(|failure| failure.job.to_string()),
        resumed_from_id: resumed_from.map_or_default(|id| id.to_string()),
    }
}

/// Converts a page of runs. It ends early if it would exceed the message size of gRPC clients.
pub(crate) fn runs(views: &[WorkflowRunView], next: String) -> v0::ListRunsResponse {
    let (mut runs, mut bytes, mut last) = (Vec::new(), 0, None);
    for view in views {
        let run = run(view);
        bytes += run.encoded_len();
        if let Some(last) = last.filter(|_| bytes > GRPC_LIST_BYTES_MAX) {
            return v0::ListRunsResponse { runs, next: cursor_after(last), periods: Vec::new() };
        }
        runs.push(run);
        last = Some(&*view.view.job);
    }
    v0::ListRunsResponse { runs, next, periods: Vec::new() }
}

/// Converts as many periods as fit the message size of gRPC clients.
pub(crate) fn run_periods(all: &[(RunPeriod, Option<WorkflowRunView>)]) -> v0::ListRunsResponse {
    let periods = all.iter().map(|(period, view)| v0::RunPeriod {
        scheduled_for: Some(timestamp(period.time.at)),
        scheduled_date: period.time.date(),
        cron_name: period.cron_name.as_deref().unwrap_or_default().to_owned(),
        outcome: outcome(period).to_owned(),
        skip_reason: period.skip_reason.map_or("", SkipReason::name).to_owned(),
        since: period.since.map(timestamp),
        run: view.as_ref().map(run),
    });
    let mut bytes = 0;
    let periods = periods.take_while(|period| {
        bytes += period.encoded_len();
        bytes <= GRPC_LIST_BYTES_MAX
    });
    v0::ListRunsResponse { periods: periods.collect(), ..Default::default() }
}

fn outcome(period: &RunPeriod) -> &'static str {
    match period.outcome {
        Some(PeriodOutcome::Unfinished) => "unfinished",
        Some(PeriodOutcome::Succeeded) => "succeeded",
        Some(PeriodOutcome::Failed) => "failed",
        Some(PeriodOutcome::Canceled) => "canceled",
        Some(PeriodOutcome::Skipped) => "skipped",
        None if period.skip_reason.is_some() => "skipped",
        None => "unknown",
    }
}

pub(super) fn steps(workflow: &Workflow) -> Vec<v0::StepDefinition> {
    let all = workflow.steps();
    let name = |index: &usize| all.get(*index).map(|step| step.name.clone());
    let steps = all.iter().enumerate().map(|(index, step)| v0::StepDefinition {
        name: step.name.clone(),
        kind: kind(&step.kind).to_owned(),
        action: step.action.to_string(),
        after: workflow.predecessors(index).iter().filter_map(name).collect(),
        when: step.when.name().to_owned(),
        may_fail: step.may_fail,
        for_each: step.for_each.as_ref().map_or("", |it| it.items.text()).to_owned(),
    });
    steps.collect()
}

fn kind(kind: &StepKind) -> &'static str {
    match kind {
        StepKind::Action => "action",
        StepKind::Command => "command",
        StepKind::Approval { .. } => "approval",
        StepKind::Wait { .. } => "wait",
    }
}

fn run_step(
    (definition, (record, hold)): (v0::StepDefinition, &(StepRecord, Option<v0::Hold>)),
) -> v0::RunStep {
    let counts = |ItemCounts { total, succeeded, failed, skipped }| v0::ItemCounts {
        total,
        succeeded,
        failed,
        skipped,
    };
    v0::RunStep {
        definition: Some(definition),
        state: record.state.name().to_owned(),
        job_id: record.job.to_string(),
        adopted: record.is_adopted,
        end_reason: record.reason.map_or("", stint_core::EndKind::name).to_owned(),
        released_at: record.released_at.map(timestamp),
        started_at: record.started_at.map(timestamp),
        ended_at: record.ended_at.map(timestamp),
        items: record.items.map(counts),
        maintenance: hold.clone(),
    }
}

/// Returns the `role` of a job.
pub(super) fn role(job: &Job) -> &'static str {
    match job.extra().flow.as_ref().map(|flow| &flow.role) {
        None | Some(JobRole::Process) => "",
        Some(JobRole::WorkflowRun(_)) => "run",
        Some(JobRole::FanOut(_)) => "fan_out",
        Some(JobRole::Approval(_)) => "approval",
        Some(JobRole::Wait(_)) => "wait",
    }
}

pub(super) fn approval(approval: &Approval, needs_result: bool) -> v0::Approval {
    let decision = approval.decision.as_ref();
    let verdict = decision.map_or("", |it| if it.is_approved { "approved" } else { "rejected" });
    v0::Approval {
        message: approval.message.clone(),
        times_out_at: approval.times_out_at.map(timestamp),
        decision: verdict.to_owned(),
        by: decision.map_or_default(|it| it.by.clone()),
        comment: decision.map_or_default(|it| it.comment.clone()),
        needs_result,
    }
}
