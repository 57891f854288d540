//! Samples of workflows, runs and dependencies, which need feature level 6.

use std::num::NonZeroU32;
use std::sync::Arc;

use stint_core::{
    ActionOffer, Adopted, After, Approval, Command, Conclusion, Decision, Declare, DeclaredChange,
    Detail, EndKind, EndReason, FanOut, Flow, ForEach, Item, ItemCounts, JobId, JobRole, JobSpec,
    Level, NewJob, Parts, Predecessor, Refusal, Resume, Span, Start, Step, StepContext, StepError,
    StepFailure, StepKind, StepLink, StepRecord, StepState, Template, Timestamp, When, Workflow,
    WorkflowRun,
};

use super::JOB;

const COUNTS: ItemCounts = ItemCounts { total: 9, succeeded: 4, failed: 2, skipped: 1 };

fn workflow() -> Arc<Workflow> {
    let template = |text| Template::parse(text).expect("a template");
    let timeout = Some(Span::from_ms(60_000));
    let approval = StepKind::Approval { timeout, message: "go on?".to_owned() };
    let export = Step {
        when: When::Always,
        may_fail: true,
        skip_exit_codes: [99].into(),
        parameters: [("shop".to_owned(), template("{item.id}"))].into(),
        for_each: Some(ForEach {
            items: template("{result:list}"),
            max_running: NonZeroU32::new(8),
            max_failures: None,
        }),
        ..Step::new("export", StepKind::Action, "encode")
    };
    let review = Step {
        after: vec!["export".to_owned()],
        when: When::Failure,
        ..Step::new("review", approval, "w.review")
    };
    let steps = vec![Step::new("list", StepKind::Command, "w.list"), export, review];
    Arc::new(Workflow::new(steps).expect("a valid graph"))
}

fn record() -> StepRecord {
    StepRecord {
        is_adopted: true,
        released_at: Some(Timestamp::from_ms(1)),
        started_at: Some(Timestamp::from_ms(2)),
        ended_at: Some(Timestamp::from_ms(3)),
        items: Some(COUNTS),
        result: Some("[1]".into()),
        result_bytes: 3,
        ..StepRecord::new(JOB)
    }
}

fn items() -> Vec<Item> {
    let all = [Conclusion::Succeeded, Conclusion::Failed, Conclusion::Skipped];
    let finished = all.map(|conclusion| Item { job: Some(JOB), conclusion: Some(conclusion) });
    finished.into_iter().chain([Item::default()]).collect()
}

fn after() -> After {
    let jobs =
        [None, Some(Conclusion::Succeeded)].map(|conclusion| Predecessor { job: JOB, conclusion });
    After { jobs: jobs.into(), when: When::Always }
}

fn decision() -> Decision {
    Decision { is_approved: true, by: "ann".to_owned(), comment: "fine".to_owned(), result: None }
}

pub(crate) fn commands() -> Vec<(&'static str, Command)> {
    let submit = |start| {
        Command::Submit(NewJob {
            start: Some(Box::new(start)),
            ..NewJob::new(JOB, 3, JobSpec::of("w"))
        })
    };
    let whole = Adopted { step: "list".to_owned(), record: Some(record()), ..Adopted::default() };
    let part = Adopted {
        workspace: None,
        step: "export".to_owned(),
        record: None,
        items: items(),
        list: None,
        steps: vec![whole],
    };
    let offer = Box::new(ActionOffer { workflow: Some(workflow()), ..ActionOffer::default() });
    let put = DeclaredChange::PutAction { name: "w".into(), definition: String::new(), offer };
    let declare = Declare { set: "etl".into(), revision: 2, changes: vec![put] };
    vec![
        ("declare", Command::Declare(Box::new(declare))),
        ("submit_after", submit(Start::After(after()))),
        ("resume", submit(Start::Resume(Resume { steps: vec![part], ..Resume::default() }))),
        ("force_cancel", Command::ForceCancel { job: JOB }),
        ("decide", Command::Decide { job: JOB, decision: Box::new(decision()) }),
    ]
}

/// Returns one job of each role. Together they have every step state and every end reason of level 6.
pub(crate) fn parts() -> Parts {
    let (step, detail) = ("export[1]".to_owned(), Detail::verbatim("exit code 3"));
    let failure = Some(StepFailure { step, job: JOB, detail, exit_code: Some(3) });
    let states = StepState::ALL
        .into_iter()
        .cycle()
        .zip(EndKind::ALL)
        .take_while(|(_, kind)| *kind != EndKind::MarkedDone);
    let steps = states.map(|(state, kind)| StepRecord {
        state,
        reason: Some(kind),
        ..StepRecord::new(JOB)
    });
    let run = WorkflowRun {
        workspace: None,
        is_partial: false,
        workflow: workflow(),
        steps: steps.chain([record()]).collect(),
        failure: failure.clone(),
        is_resumed: true,
        is_past_deadline: true,
        first: None,
        own_parameters: None,
        failed_steps: None,
    };
    let fan_out = FanOut {
        items: items().into_iter().collect(),
        pending: [(3, "7")].into_iter().collect(),
        counts: COUNTS,
        failure,
        list: None,
    };
    let times_out_at = Some(Timestamp::from_ms(9));
    let approval =
        Approval { message: "go on?".to_owned(), times_out_at, decision: Some(decision()) };
    let root = JobId::from_bytes([7; 16]);
    let name = "export".to_owned();
    let process = Flow {
        role: JobRole::Process,
        step: Some(StepLink {
            run: JOB,
            root,
            name,
            index: 1,
            item: Some(0),
            lists_items: true,
            context: StepContext::default(),
        }),
        after: Some(after()),
        is_blocked: true,
        released_at: Some(Timestamp::from_ms(4)),
        held_by: None,
        hold: None,
        started_at: Some(Timestamp::from_ms(5)),
        end_reason: Some(bad_input()),
        inputs: [("rows".to_owned(), root)].into(),
        uses_reserve: false,
    };
    let roles = [
        JobRole::WorkflowRun(run.into()),
        JobRole::FanOut(fan_out.into()),
        JobRole::Approval(approval.into()),
    ];
    let flows = roles.map(|role| Flow { role, ..Flow::default() }).into_iter().chain([process]);
    let jobs = flows.map(|flow| {
        let mut job = super::job();
        job.extra_mut().attempts.clear();
        job.extra_mut().flow = Some(Box::new(flow));
        Arc::new(job)
    });
    Parts { jobs: jobs.collect(), level: Level::new(6), ..Parts::default() }
}

pub(super) fn refusals() -> [Refusal; 5] {
    let problem = || "a problem".to_owned();
    let error = StepError { step: "load".to_owned(), key: "after".to_owned(), problem: problem() };
    [
        Refusal::BadStep { workflow: "w".to_owned(), error: Box::new(error) },
        Refusal::BadRun { action: "w".to_owned(), problem: problem() },
        Refusal::BadPredecessor { job: JOB, problem: problem() },
        Refusal::PredecessorEnded(JOB),
        Refusal::NotAwaitingApproval(JOB),
    ]
}

fn bad_input() -> EndReason {
    EndReason { kind: EndKind::BadInput, detail: Detail::verbatim("no list") }
}
