//! Runs a `for_each` step: one child job for each item of a list, created as earlier items finish.

use std::num::NonZeroU32;

use crate::change::workflow::parameters::{self, StepParameters};
use crate::change::workflow::version;
use crate::change::{ending, new_job, offer};
use crate::record::bounds::count;
use crate::record::{
    ConsequenceKind, EndKind, Event, Events, FanOut, Flow, ForEach, Item, ItemCounts, Items, Job,
    JobId, JsonReader, OldRule, Parameters, PendingItems, Phrase, Quota, Scope, Status, Step,
    StepLink, ValueRules, digest, items_of, limits,
};
use crate::state::State;

/// Reads the list of a step that is about to be released. `adopted` has the items that a resumed run takes over.
pub(super) fn prepare(
    state: &State,
    scope: Scope<'_>,
    job: &Job,
    adopted: &FanOut,
    step: &Step,
    ForEach { items: template, .. }: &ForEach,
) -> Result<FanOut, Phrase> {
    let list = template.bind(scope, &mut JsonReader::default(), ValueRules::default());
    let list =
        list.and_then(|list| list.expand("", &mut JsonReader::default(), ValueRules::default()));
    let list = list.map_err(Phrase::in_for_each)?;
    let values = items_of(&list).map_err(|problem| Phrase::in_list(template.text(), problem))?;
    // A problem that all items share fails the step once.
    StepParameters::bind(state, scope, job, step)?;
    // Adopted items count only if they come from the same list.
    let list =
        (!state.level.replays(OldRule::UntrackedResumes)).then(|| digest(values.iter().copied()));
    let is_same =
        adopted.items.len() == values.len() && adopted.list.is_none_or(|it| Some(it) == list);
    let items = if is_same { adopted.items.clone() } else { Items::new(values.len()) };
    let total = u32::try_from(values.len()).unwrap_or(u32::MAX);
    let mut counts = ItemCounts { total, ..ItemCounts::default() };
    items.iter().filter_map(|item| item.conclusion).for_each(|conclusion| counts.add(conclusion));
    let entries = values.into_iter().enumerate().zip(items.iter());
    let pending =
        entries.filter(|(_, item)| item.conclusion.is_none()).map(|(entry, _)| entry).collect();
    Ok(FanOut { items, pending, counts, failure: None, list })
}

pub(super) fn start(state: &mut State, events: &mut Events, id: JobId) {
    let now = state.now;
    let job = state.change(id, |job| {
        job.set_status(Status::Running, now);
        job.flow_mut().started_at = Some(now);
    });
    let Some(job) = job else { return };
    state.consequences.defer(ConsequenceKind::Review.of(id));
    events.push(Event::Started(job));
}

/// Creates the items that have a free slot, and ends the fan-out after its last item.
pub(super) fn review(state: &mut State, events: &mut Events, id: JobId) {
    let is_canceled = state.jobs.get(&id).is_some_and(|job| job.status == Status::CancelRequest);
    if !is_canceled
        && !state.job_lacks_storage(id)
        && let Some(source) = ItemSource::of(state, id)
    {
        state.meter.charge(0, source.bind_bytes);
        create_items(state, events, id, &source);
    }
    if let Some(most) = exceeded_failures(state, id) {
        drop_unstarted_items(state, events, id, most);
    }
    let idle = state.jobs.get(&id).filter(|job| job.extra().children.left == 0);
    let Some(own) = idle.and_then(|job| job.fan_out()) else { return };
    if is_canceled {
        ending::end(state, events, id, Status::Cancel);
    } else if own.pending.is_empty() {
        let failure = own.failure.as_ref().map(|first| {
            ending::reason(
                EndKind::StepFailed,
                Phrase::item_failed(&first.step, first.detail.phrase()),
            )
        });
        ending::without_process(state, events, id, failure);
    }
}

/// Returns the `max_failures` of a fan-out, if more items than that have failed.
fn exceeded_failures(state: &State, id: JobId) -> Option<u32> {
    let job = state.jobs.get(&id)?;
    let link = job.step()?;
    let step = state.workflow_run(link.run)?.workflow.steps().get(link.index)?;
    let most = step.for_each.as_ref()?.max_failures?;
    (job.fan_out()?.counts.failed > most).then_some(most)
}

/// Forgets the items that have no job, and skips those that wait for their first start. A resume runs both kinds.
fn drop_unstarted_items(state: &mut State, events: &mut Events, id: JobId, most: u32) {
    state.change(id, |job| job.fan_out_mut().pending = PendingItems::default());
    let items = state.children(id).filter_map(|item| state.jobs.get(&item));
    let unstarted =
        items.filter(|it| it.is_claimable() && it.started_at().is_none() && it.retry_from == it.id);
    for item in unstarted.map(|item| item.id).collect::<Vec<_>>() {
        state.meter.charge(1, 0);
        let reason = ending::reason(EndKind::UpstreamFailed, Phrase::too_many_failures(most));
        // The end of an item queues the next review.
        ending::skip(state, events, item, reason);
        if state.meter.is_used_up() {
            return;
        }
    }
}

/// The values that all items of a fan-out share.
struct ItemSource {
    link: StepLink,
    root: JobId,
    at_once: u32,
    parameters: Result<StepParameters, Phrase>,
    /// The size of the results that were read for `parameters`.
    bind_bytes: u64,
    /// The size of the definitions that are read for each item.
    item_bytes: u64,
}

impl ItemSource {
    /// Returns `None` if all items of the fan-out have a job.
    fn of(state: &State, id: JobId) -> Option<Self> {
        let job = state.jobs.get(&id)?;
        job.fan_out().filter(|own| !own.pending.is_empty())?;
        let link = job.step()?.clone();
        let run = state.jobs.get(&link.run)?;
        let scope = parameters::scope(state, run)?;
        let step = scope.run.workflow.steps().get(link.index)?;
        let at_once = step.for_each.as_ref()?.max_running;
        let bound = version::fitting(state, job, step).map_or(step, |(step, _)| step);
        Some(Self {
            link,
            root: state.root_of(id),
            at_once: at_once.map_or(limits::ITEMS_AT_ONCE_DEFAULT, NonZeroU32::get),
            parameters: StepParameters::bind(state, scope, job, step),
            bind_bytes: count(if bound.reads_results() { scope.run.result_bytes() } else { 0 }),
            item_bytes: parameters::input_bytes(state, run, bound),
        })
    }
}

fn create_items(state: &mut State, events: &mut Events, id: JobId, source: &ItemSource) {
    while let Some(parent) = state.jobs.get(&id)
        && exceeded_failures(state, id).is_none()
        && let Some((index, value)) = parent.fan_out().and_then(|own| own.pending.iter().next())
    {
        // A fan-out with an unfinished item needs no other reason to be reviewed again. One without gets an item even
        // if the queue is full, unless that item is large.
        let (unfinished, has_memory) =
            (parent.extra().children.left, state.meter.has_memory(state.flows.step_bytes));
        let may_add =
            has_memory && state.meter.may_release() && !is_full(state, source.root, parent);
        if unfinished > 0 && (unfinished >= source.at_once || !may_add) {
            return;
        }
        let (item, problem) = item_job(state, parent, source, index, value);
        let bytes = item.spec.parameters.as_ref().map_or(0, Parameters::memory_bytes);
        let expanded = source.parameters.as_ref().map_or(0, |all| all.expanded_bytes(value));
        state.meter.charge(1, source.item_bytes + count(value.len()) + bytes.max(expanded));
        let uses_reserve = parent.extra().flow.as_ref().is_some_and(|flow| flow.uses_reserve);
        if !has_memory && !state.meter.is_small(bytes) && !uses_reserve {
            if !state.has_reserve_for(source.link.run) {
                return state.await_memory(ConsequenceKind::AwaitStepMemory.of(id));
            }
            state.change(id, |job| job.flow_mut().uses_reserve = true);
        }
        state.meter.releases += 1;
        state.change(id, |job| {
            let own = job.fan_out_mut();
            own.pending.remove_first();
            own.items.set(index, Item { job: Some(item.id), conclusion: None });
        });
        let item = state.insert(events, item).id;
        if let Some(problem) = problem {
            let reason = ending::reason(EndKind::BadInput, problem);
            ending::without_process(state, events, item, Some(reason));
        }
        if state.meter.is_used_up() {
            return state.consequences.defer(ConsequenceKind::Review.of(id));
        }
    }
}

fn is_full(state: &State, root: JobId, fan_out: &Job) -> bool {
    state.check_team_has_space(&fan_out.spec.action, 1).is_err()
        || state.jobs.len() >= limits::LIVE_JOBS_MAX
        || state.check_quota(&fan_out.spec.action, Quota::ParameterBytes, 1).is_err()
        || state.shared_parameter_bytes() >= limits::LIVE_PARAMETER_BYTES_MAX
        || state.family.descendants.get(&root).is_some_and(|all| *all >= limits::DESCENDANTS_MAX)
}

/// Builds the job of an item, with the defaults that the fan-out got from the action. Also returns the problem if its
/// parameters cannot be built.
fn item_job(
    state: &State,
    parent: &Job,
    source: &ItemSource,
    index: usize,
    value: &str,
) -> (Job, Option<Phrase>) {
    let id = new_job::free_id(state, parent.id, state.now, format!("item {index}"));
    let (spec, policy) = (parent.spec.clone(), parent.policy.clone());
    let given = offer::AppliedDefaults::default();
    let mut job = new_job::waiting_job(state, id, spec, policy, parent.retries_total, given);
    (job.from_config, job.defaulted) = (parent.from_config.clone(), parent.defaulted);
    job.submitter.clone_from(&parent.submitter);
    (job.extra_mut().parent, job.extra_mut().scheduled) =
        (Some(parent.id), parent.extra().scheduled);
    job.extra_mut().trace.clone_from(&parent.extra().trace);
    let inputs = parent.inputs().map(|(name, job)| (name.to_owned(), job)).collect();
    let link = StepLink { item: Some(index), ..source.link.clone() };
    *job.flow_mut() = Flow { step: Some(link), inputs, ..Flow::default() };
    new_job::set_alarms(state, &mut job);
    let filled = source.parameters.as_ref().map_err(Phrase::clone);
    let filled = filled.and_then(|all| all.fill(state, &job, value));
    let problem = filled.map(|filled| filled.apply_to(&mut job)).err();
    (job, problem)
}
