//! Encodes workflows, and the parts of a job that tie it to a run or to other jobs.

use std::sync::Arc;

use stint_core::{
    Adopted, After, Approval, AwaitedDay, Conclusion, Consequence, ConsequenceKind, DayWait,
    Decision, EndKind, EndReason, FanOut, Flow, ForEach, Hold, Item, ItemCounts, Items, JobRole,
    Names, PendingItems, Predecessor, Resume, Start, Step, StepContext, StepError, StepFailure,
    StepKind, StepLink, StepRecord, StepState, StepVersion, Template, WaitBy, When, Workflow,
    WorkflowRun, Workspace, WorkspaceLink,
};
use stint_proto::log::v1 as pb;

use crate::DecodeError;
use crate::convert::{Convert, from_wire, or_default, required};

record! {
    Step => Step { name, kind, action, after, when, may_fail, skip_exit_codes, parameters, encodings, for_each }
    ForEach => ForEach { items, max_running, max_failures }
    Flow => Flow {
        role: (run, fan_out, approval, wait),
        step,
        after,
        is_blocked,
        released_at: released_at_ms,
        started_at: started_at_ms,
        end_reason,
        inputs,
        uses_reserve,
        held_by,
        hold,
    }
    StepLink => StepLink {
        run,
        root,
        name,
        index,
        item,
        lists_items,
        context as StepContext { first_run, is_read, failed_steps, version, workspace, code_version },
    }
    StepVersion => StepVersion { action, templates, inherited }
    WorkflowRun => WorkflowRun {
        workflow,
        steps,
        failure,
        is_resumed,
        is_past_deadline,
        first,
        own_parameters,
        failed_steps,
        workspace,
        is_partial,
    }
    Workspace => Workspace { worker, is_used, checks_files }
    WorkspaceLink => WorkspaceLink { owner, id, is_used, checks_files, is_optional }
    DayWait => DayWait { awaited as AwaitedDay { action, day, is_own, period }, times_out_at: times_out_at_ms }
    StepRecord => StepRecord {
        state,
        job,
        is_adopted,
        reason,
        released_at: released_at_ms,
        started_at: started_at_ms,
        ended_at: ended_at_ms,
        items,
        result,
        result_encoding,
        result_bytes,
    }
    StepFailure => StepFailure { step, job, detail, exit_code }
    FanOut => FanOut { items, pending, counts, failure, list }
    Item => Item { job, conclusion }
    (usize, String) => PendingItem (index, value)
    ItemCounts => ItemCounts { total, succeeded, failed, skipped }
    Approval => Approval { message, times_out_at: times_out_at_ms, decision }
    Decision => Decision { is_approved, by, comment, result }
    EndReason => EndReason { kind, detail }
    After => After { jobs, when }
    Predecessor => Predecessor { job, conclusion }
    Consequence => Consequence { kind, job }
    Adopted => Adopted { step, record, items, list, steps, workspace }
    Resume => AdoptedSteps { steps, first, is_exclusive, workspace }
}

numbered! {
    WaitBy, "unit of a wait" { Date = 0, Period = 1 }
    When, "condition" { Success = 0, Failure = 1, Always = 2, NoneFailed = 3 }
    Conclusion, "conclusion" { Succeeded = 0, Failed = 1, Skipped = 2 }
    StepState, "step state" {
        Blocked = 0,
        Waiting = 1,
        Running = 2,
        Succeeded = 3,
        Failed = 4,
        Canceled = 5,
        Skipped = 6,
    }
    ConsequenceKind, "consequence" {
        Cancel = 0,
        CancelTree = 1,
        CancelChildren = 2,
        CancelDescendants = 3,
        Review = 4,
        AwaitListMemory = 5,
        AwaitStepMemory = 6,
    }
    EndKind, "end reason" {
        UpstreamFailed = 0,
        UpstreamSkipped = 1,
        NothingFailed = 2,
        RunCanceled = 3,
        Skipped = 4,
        BadInput = 5,
        Rejected = 6,
        ApprovalTimeout = 7,
        Deadline = 8,
        StepFailed = 9,
        MarkedDone = 10,
        WaitTimeout = 11,
        Replaced = 12,
    }
}

tagged! {
    StepKind => StepKind by wire.kind, "step kind" {
        0 => Action {},
        1 => Command {},
        2 => Approval { timeout: timeout_ms, message },
        3 => Wait { action, days_before, by, timeout: timeout_ms },
    }
}

oneof! {
    Start => Start.start: start::Start, "start" {
        After(after) => After,
        Resume(resume) => Resume,
        Only(step) => Only,
    }
}

/// The role of a job, of which at most one is present.
type Roles =
    (Option<pb::WorkflowRun>, Option<pb::FanOut>, Option<pb::Approval>, Option<pb::DayWait>);

convert! {
    /// Decoding validates the graph again, and derives its edges.
    Workflow => pb::Workflow {
        |workflow| pb::Workflow {
            steps: workflow.steps().iter().map(Convert::to_wire).collect(),
            has_workspace: workflow.has_workspace(),
            frees_workspace: workflow.frees_workspace(),
            has_defaults: workflow.has_defaults(),
        },
        |wire| Self::new(decode_steps(wire.steps, wire.has_defaults)?)
            .map(|workflow| workflow.with_workspace(wire.has_workspace).freeing_workspace(wire.frees_workspace))
            .map_err(|error| DecodeError::new("workflow", error)),
    }
    Workflow => Option<pb::Workflow> { |own| Some(own.to_wire()), |wire| required(wire, "workflow") }
    Template => String {
        |template| template.text().to_owned(),
        |text| Self::parse_without_defaults(&text).map_err(|problem| DecodeError::new("template", problem)),
    }
    Hold => pb::Hold {
        |hold| match hold {
            Self::Maintenance(id) => pb::Hold { maintenance: Some(id.to_wire()), ..pb::Hold::default() },
            Self::Slot => pb::Hold::default(),
            Self::Turn(id) => pb::Hold { turn: Some(id.to_wire()), ..pb::Hold::default() },
            Self::Key(id) => pb::Hold { key: Some(id.to_wire()), ..pb::Hold::default() },
            Self::Parent(id) => pb::Hold { parent: Some(id.to_wire()), ..pb::Hold::default() },
        },
        |wire| match (wire.maintenance, wire.turn, wire.key, wire.parent) {
            (Some(id), None, None, None) => from_wire(id).map(Self::Maintenance),
            (None, None, None, None) => Ok(Self::Slot),
            (None, Some(id), None, None) => from_wire(id).map(Self::Turn),
            (None, None, Some(id), None) => from_wire(id).map(Self::Key),
            (None, None, None, Some(id)) => from_wire(id).map(Self::Parent),
            _ => Err(DecodeError::new("hold", "it has several ids")),
        },
    }
    JobRole => Roles {
        |role| match role {
            Self::Process => (None, None, None, None),
            Self::WorkflowRun(run) => (Some(run.to_wire()), None, None, None),
            Self::FanOut(fan_out) => (None, Some(fan_out.to_wire()), None, None),
            Self::Approval(approval) => (None, None, Some(approval.to_wire()), None),
            Self::Wait(wait) => (None, None, None, Some(wait.to_wire())),
        },
        |wire| match wire {
            (None, None, None, None) => Ok(Self::Process),
            (Some(run), None, None, None) => from_wire(run).map(Self::WorkflowRun),
            (None, Some(fan_out), None, None) => from_wire(fan_out).map(Self::FanOut),
            (None, None, Some(approval), None) => from_wire(approval).map(Self::Approval),
            (None, None, None, Some(wait)) => from_wire(wait).map(Self::Wait),
            _ => Err(DecodeError::new("job", "it has more than one role")),
        },
    }
    /// The message is boxed, so that it adds little to the many jobs that have none.
    Flow => Box<pb::Flow> { |flow| Box::new(flow.to_wire()), |wire| from_wire(*wire) }
    StepKind => Option<pb::StepKind> { |kind| Some(kind.to_wire()), |wire| or_default(wire) }
    ItemCounts => Option<pb::ItemCounts> { |counts| Some(counts.to_wire()), |wire| or_default(wire) }
    Decision => Option<pb::Decision> { |own| Some(own.to_wire()), |wire| required(wire, "decision") }
    Items => Vec<pb::Item> {
        |items| items.iter().map(Convert::to_wire).collect(),
        |wire| wire.into_iter().map(from_wire::<Item, _>).collect(),
    }
    PendingItems => Vec<pb::PendingItem> {
        |items| items.iter().map(|(index, text)| (index, text.to_owned()).to_wire()).collect(),
        |wire| wire.into_iter().map(from_wire::<(usize, String), _>).collect(),
    }
    Names => pb::ParameterNames { |names| pb::ParameterNames { names: names.to_wire() }, |wire| from_wire(wire.names) }
    Arc<str> => String { |text| text.to_string(), |text| Ok(text.into()) }
    /// The arguments of a refusal.
    StepError => Vec<String> {
        |Self { step, key, problem }| vec![step.clone(), key.clone(), problem.clone()],
        |texts| match <[String; 3]>::try_from(texts) {
            Ok([step, key, problem]) => Ok(Self { step, key, problem }),
            Err(texts) => Err(DecodeError::new("refusal", format!("{} texts", texts.len()))),
        },
    }
}

/// Decodes steps. Earlier releases stored the syntax of a default as literal text, which it has to remain.
fn decode_steps(wire: Vec<pb::Step>, has_defaults: bool) -> Result<Vec<Step>, DecodeError> {
    let mut steps: Vec<Step> = from_wire(wire)?;
    if has_defaults {
        for step in &mut steps {
            let list = step.for_each.iter_mut().map(|it| &mut it.items);
            for template in list.chain(step.parameters.values_mut()) {
                *template = Template::parse(template.text())
                    .map_err(|problem| DecodeError::new("template", problem))?;
            }
        }
    }
    Ok(steps)
}

#[cfg(test)]
mod tests {
    use stint_core::{ConsequenceKind, JobId, Parts};

    use super::{Workflow, from_wire, pb};
    use crate::encode_chunks;

    #[test]
    fn a_default_from_an_earlier_release_stays_text() {
        let parameters = [("x".to_owned(), "{result:none|default=0}".to_owned())].into();
        let steps = vec![pb::Step { name: "a".to_owned(), parameters, ..Default::default() }];
        let workflow: Workflow = from_wire(pb::Workflow { steps, ..Default::default() }).unwrap();
        assert!(!workflow.has_defaults());
    }

    #[test]
    fn consequences_keep_their_stored_form() {
        for (number, kind) in (1..).zip([
            ConsequenceKind::CancelTree,
            ConsequenceKind::CancelChildren,
            ConsequenceKind::CancelDescendants,
            ConsequenceKind::Review,
            ConsequenceKind::AwaitListMemory,
            ConsequenceKind::AwaitStepMemory,
        ]) {
            let consequences = vec![kind.of(JobId::from_bytes([7; 16]))];
            let chunks: Vec<_> =
                encode_chunks(Parts { consequences, ..Parts::default() }).collect();
            assert_eq!(
                chunks,
                [[[0xf2, 0x3e, 20, 0x08, number, 0x12, 16].as_slice(), &[7; 16]].concat()]
            );
        }
    }
}
