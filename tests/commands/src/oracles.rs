//! Checks each entry with every oracle that describes the seed's features and can keep up with its size.

mod access;
mod budget;
mod comparison;
mod failures;
mod model;
mod promises;
mod steps;
mod wording;

use std::collections::BTreeMap;
use std::sync::Arc;

use stint_core::{Budget, Command, Event, Job, JobId, Level, Outcome, Reply, State, UniqueUntil};

use self::comparison::Comparison;
use self::model::Model;
use self::promises::Observer;
use self::steps::Steps;
use self::wording::Wording;
use crate::coverage::Coverage;
use crate::plan::{Plan, Scale};
use crate::work::{self, Input};

/// The number of live jobs or of workers above which the oracles that scan them after every entry stop.
const SCANNED_MAX: usize = 300;

pub(crate) struct Oracles {
    model: Option<Model>,
    observer: Option<Observer>,
    steps: Steps,
    wording: Option<Wording>,
    /// A replica that was loaded from the last checkpoint, and applies the same entries.
    twin: Option<State>,
    /// Whether the state is small enough to copy for every entry.
    is_copied: bool,
    /// The budget of all entries so far, unless some had another or none.
    budget: Option<Budget>,
}

impl Oracles {
    pub(crate) fn new(plan: &Plan, state: &State) -> Self {
        Self {
            model: (plan.scale == Scale::Modeled).then(|| Model::starting_at(&state.parts())),
            observer: Some(Observer::new(plan, state)),
            steps: Steps::new(plan),
            wording: (plan.scale == Scale::Small
                && !plan.is_aged
                && plan.first_level >= Level::new(7))
            .then(Wording::default),
            twin: None,
            is_copied: plan.scale != Scale::Large && !plan.is_aged,
            budget: (plan.first_level >= Level::new(7)).then_some(plan.budget),
        }
    }

    /// Returns the copy that [`Self::check`] needs of the state before an entry.
    pub(crate) fn copy_of(&self, state: &State) -> Option<State> {
        self.is_copied.then(|| state.clone())
    }

    pub(crate) fn check(
        &mut self,
        before: Option<State>,
        input: Input<'_>,
        outcome: &Outcome,
        after: &State,
    ) {
        let Input { at, command, .. } = input;
        let is_pending = work::is_pending(after);
        assert!(is_pending || !after.has_pending_work(), "no entry is due for the pending work");
        if after.live_count().max(after.workers().len()) > SCANNED_MAX {
            self.observer = None;
        }
        if let Some(observer) = &mut self.observer {
            expect(observer.watch(command, outcome, after));
        }
        self.budget = self.budget.filter(|budget| *budget == input.budget);
        if let Some(budget) = self.budget {
            budget::check_releases(budget, &outcome.events);
            budget::check_memory(budget, &outcome.events, after);
        }
        outcome.events.iter().for_each(wording::check_end_reason);
        if let Some(wording) = &mut self.wording {
            wording.allow(command);
            for event in outcome.events.iter().filter(|event| matches!(event, Event::Ended(_))) {
                wording.check(event);
            }
        }
        failures::check(&outcome.events, after);
        outcome.events.iter().for_each(|event| check_code_fits(event, after));
        self.steps.watch(command, &outcome.events, after, is_pending);
        if let Some(model) = &mut self.model {
            let claimed = outcome.events.iter().filter(|it| matches!(it, Event::Claimed(_)));
            model.observed.claimed = claimed.filter_map(Event::job).map(|job| job.id).collect();
            model.observed.needs = after.jobs().map(|job| (job.id, job.need())).collect();
            let now: Vec<_> = after.reservations().cloned().collect();
            let mut ended = std::mem::replace(&mut model.observed.reservations, now.clone());
            ended.retain(|it| !now.contains(it) && outcome.events.contains(&Event::LimitFreed));
            model.observed.ended = ended;
            expect(comparison::compare_outcomes(outcome, &model.apply(at.as_ms(), command)));
            expect(Comparison { state: after, model }.compare_records());
        }
        if let Some(twin) = &mut self.twin {
            let of_twin = input.apply_to(twin);
            assert!(of_twin == *outcome, "the outcome differs after a checkpoint");
        }
        let Some(before) = before else { return };
        if outcome.reply.is_err() {
            expect(promises::check_refusal_is_noop(before, input, outcome, after));
        } else if let Command::Finish { .. } = command {
            expect(promises::check_claim_after_results(before, input, outcome, after));
        } else if is_idempotent(command)
            && !is_pending
            && !is_key_freed(command, outcome, after)
            && matches!(outcome.reply, Ok(Reply::Submitted(_) | Reply::Ok))
        {
            expect(promises::check_idempotent(after.clone(), input));
        }
    }

    pub(crate) fn query(&self, state: &State, seed: u64, coverage: &mut Coverage) {
        if let Some(model) = &self.model {
            expect(Comparison { state, model }.compare_queries(seed, coverage));
        }
    }

    pub(crate) fn set_twin(&mut self, restored: State, state: &State) {
        if let Some(wording) = &self.wording {
            wording.check(&state.parts());
        }
        let previous = self.twin.take();
        self.twin = self.is_copied.then_some(restored);
        assert!(previous.is_none_or(|twin| twin == *state), "the restored replica has diverged");
    }

    /// Checks the whole history, once all jobs have finished.
    pub(crate) fn finish(&mut self, history: &BTreeMap<JobId, Arc<Job>>, coverage: &mut Coverage) {
        self.steps.check(history);
        if let Some(model) = &self.model {
            coverage.see_rows(&model.rows);
        }
    }
}

/// Checks that a claimed job has the parameters that the code of its worker takes.
fn check_code_fits(event: &Event, after: &State) {
    if let Event::Claimed(job) = event
        && let Some(action) = after.declared_actions().find(|it| it.name == job.spec.action)
        && let Some(newest) = action.offer.values.version
        && let Some(version) =
            job.spec.parameters.as_ref().and_then(stint_core::Parameters::version)
    {
        let oldest = action.offer.values.reads_from.unwrap_or(newest);
        assert!((oldest..=newest).contains(&version), "job {} has version {version}", job.id);
    }
    if let Event::Claimed(job) = event
        && let Some(worker) = job.running_attempt().and_then(|run| after.worker(run.worker))
        && let Some(signature) = worker.signature(&job.spec.action)
    {
        assert_eq!(signature.misfit(job), None, "job {}", job.id);
    }
}

#[track_caller]
fn expect(checked: Result<(), String>) {
    if let Err(broken) = checked {
        panic!("{broken}");
    }
}

/// Checks whether a submission found its unique key held by a job that released it in the same entry. It has created
/// nothing, so its repetition creates the job.
fn is_key_freed(command: &Command, outcome: &Outcome, after: &State) -> bool {
    let is_freed_by_start = |job: &Arc<Job>| {
        job.policy.unique_until == UniqueUntil::Started && job.started_at().is_some()
    };
    matches!((command, &outcome.reply), (Command::Submit(new), Ok(Reply::Submitted(holder)))
        if holder.id != new.id && after.job(holder.id).is_none_or(is_freed_by_start))
}

/// Checks whether a gateway or leader may propose the command again after a lost reply.
fn is_idempotent(command: &Command) -> bool {
    matches!(
        command,
        Command::Submit(_)
            | Command::PauseQueue { .. }
            | Command::ResumeQueue { .. }
            | Command::StartMaintenance(_)
            | Command::EndMaintenance { .. }
            | Command::PutCron(_)
            | Command::Fire(_)
            | Command::PauseCron { .. }
            | Command::ResumeCron { .. }
            | Command::RunCron { .. }
            | Command::PutActionConfig(_)
            | Command::PutSettings(_)
            | Command::Close { .. }
            | Command::ResetAdmin { .. }
            | Command::CreateToken(_)
    )
}
