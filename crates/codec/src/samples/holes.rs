//! Samples of holes, trials, tick policies and the keys of pipelines, from feature level 8.

use std::sync::Arc;

use stint_core::{
    BackfillChange, Command, ForEach, JobRole, Level, Parameters, Parts, RunOptions, ScheduledTime,
    Shift, SkipReason, Step, StepKind, Template, TimeRange, Timeout, Timestamp, WaitBy, Workflow,
};

use super::JOB;

const RANGE: TimeRange = TimeRange { after: Timestamp::from_ms(5), until: Timestamp::from_ms(7) };

pub(crate) fn commands() -> Vec<(&'static str, Command)> {
    let time = ScheduledTime { is_trial: true, ..ScheduledTime::EXAMPLE };
    let options =
        Some(Box::new(RunOptions { time, parameters: Parameters::new(), submitter: None }));
    let dismiss = BackfillChange::Dismiss { cron: "a".into(), range: RANGE, from: None, to: None };
    vec![
        ("trial", Command::RunCron { cron: "a".into(), job: JOB, id_sequence: 3, options }),
        ("dismiss", Command::Backfill(Box::new(dismiss))),
    ]
}

pub(crate) fn parts() -> Parts {
    let mut parts = Parts { level: Level::new(8), ..super::periods::parts() };
    for cron in parts.crons.iter_mut().map(Arc::make_mut) {
        cron.policy.shift = Some(Shift::Previous);
        cron.policy.expires = Timeout::parse("30m").expect("a duration");
        cron.history.counts.skipped.insert(SkipReason::Expired, 2);
        cron.history.periods.holes.all = vec![RANGE];
        cron.history.periods.all.last_mut().expect("a period").repeats_success = true;
    }
    for flow in parts.jobs.iter_mut().filter_map(|job| Arc::make_mut(job).extra_mut().flow.as_mut())
    {
        if let Some(link) = flow.step.as_mut().and_then(|it| it.context.workspace.as_mut()) {
            (link.checks_files, link.is_optional) = (true, true);
        }
        if let JobRole::WorkflowRun(run) = &mut flow.role {
            run.workflow = Arc::new(workflow());
            run.workspace.get_or_insert_default().checks_files = true;
        } else if let JobRole::Wait(wait) = &mut flow.role {
            wait.awaited.period = Some(RANGE);
        }
    }
    parts
}

fn workflow() -> Workflow {
    let wait =
        StepKind::Wait { action: "a".into(), days_before: 0, by: WaitBy::Period, timeout: None };
    let items = Template::parse("{result:b|default=[]}").expect("a valid template");
    let for_each = Some(ForEach { items, max_running: None, max_failures: Some(0) });
    let steps = vec![
        Step::new("a", wait, "w.a"),
        Step::new("b", StepKind::Action, "b"),
        Step { for_each, ..Step::new("c", StepKind::Action, "c") },
    ];
    Workflow::new(steps).expect("a valid graph").with_workspace(true).freeing_workspace(true)
}
