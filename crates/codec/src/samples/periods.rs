//! Samples of a cron's periods and of what a resumed run needs, from feature level 7.

use std::sync::Arc;

use stint_core::{
    Adopted, After, AwaitedDay, Command, Day, DayWait, EndKind, JobRole, JobSpec, Level, NewJob,
    Origin, Parts, PeriodOutcome, Periods, Resume, ScheduledTime, Span, Start, Step, StepContext,
    StepKind, StepRecord, StepVersion, TickPeriod, WaitBy, When, WorkerId, Workflow, Workspace,
    WorkspaceLink,
};

use super::JOB;
use crate::at;

pub(crate) fn commands() -> Vec<(&'static str, Command)> {
    let new = NewJob::new(JOB, 3, JobSpec::of("w"));
    let submit = |start| Command::Submit(NewJob { start: Some(Box::new(start)), ..new.clone() });
    let workspace =
        Some(Workspace { worker: WorkerId::new(1), is_used: true, checks_files: false });
    let record = Some(StepRecord { reason: Some(EndKind::MarkedDone), ..StepRecord::new(JOB) });
    let steps = vec![Adopted { record, list: Some(5), workspace, ..Adopted::default() }];
    let origin = Origin {
        cron: None,
        time: Some(ScheduledTime { is_period: true, ..ScheduledTime::EXAMPLE }),
    };
    vec![
        (
            "resume",
            submit(Start::Resume(Resume {
                steps,
                first: Some(JOB),
                is_exclusive: true,
                workspace,
            })),
        ),
        ("only", submit(Start::Only("load".to_owned()))),
        ("full_teams", Command::ReportFullTeams(["a".into()].into())),
        ("end_waits", Command::EndWaits(vec![JOB])),
        ("none_failed", submit(Start::After(After { jobs: Vec::new(), when: When::NoneFailed }))),
        ("period", Command::Submit(NewJob { origin: Some(Box::new(origin)), ..new })),
    ]
}

pub(crate) fn parts() -> Parts {
    let mut jobs = super::workflows::parts().jobs;
    for flow in jobs.iter_mut().filter_map(|job| Arc::make_mut(job).extra_mut().flow.as_mut()) {
        let failed_steps = Some("[]".into());
        if let Some(link) = &mut flow.step {
            let version = Some(StepVersion { action: 1, templates: 2, inherited: 3 });
            let workspace = Some(WorkspaceLink {
                owner: JOB,
                id: JOB,
                is_used: true,
                checks_files: false,
                is_optional: false,
            });
            link.context = StepContext {
                first_run: Some(JOB),
                is_read: true,
                failed_steps,
                version,
                workspace,
                code_version: None,
            };
        } else if let JobRole::WorkflowRun(run) = &mut flow.role {
            (run.first, run.failed_steps) = (Some(JOB), failed_steps);
            (run.workspace, run.is_partial) = (Some(Workspace::default()), true);
            let kind = StepKind::Wait {
                action: "a".into(),
                days_before: 1,
                by: WaitBy::Date,
                timeout: Some(Span::from_ms(2)),
            };
            let graph = Workflow::new(vec![Step::new("a", kind, "w.a")]).expect("a valid graph");
            run.workflow = Arc::new(graph.with_workspace(true));
            run.own_parameters = Some(["day".to_owned()].into_iter().collect());
        } else if let JobRole::FanOut(fan_out) = &mut flow.role {
            fan_out.list = Some(5);
        } else if matches!(flow.role, JobRole::Approval(_)) {
            let awaited =
                AwaitedDay { action: "a".into(), day: Day(3), is_own: true, period: None };
            flow.role = JobRole::Wait(Box::new(DayWait { awaited, times_out_at: Some(at(4)) }));
        }
    }
    let outcomes = [
        PeriodOutcome::Succeeded,
        PeriodOutcome::Failed,
        PeriodOutcome::Canceled,
        PeriodOutcome::Unfinished,
    ];
    let all = (1..).zip(outcomes).map(|(ms, outcome)| TickPeriod {
        after: at(ms),
        until: at(ms + 1),
        day: Day(-1),
        days: 0,
        outcome,
        is_hole: false,
        has_failed: outcome == PeriodOutcome::Failed,
        repeats_success: false,
    });
    let mut cron = super::machines::cron();
    cron.history.periods = Periods { all: all.collect(), end: Some(at(9)), ..Periods::default() };
    Parts { level: Level::new(7), jobs, crons: vec![Arc::new(cron)], ..Parts::default() }
}
