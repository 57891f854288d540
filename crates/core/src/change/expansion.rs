//! Measures the parameters that a submission creates. Defaults can make them far larger than the request.

use std::collections::BTreeMap;
use std::ops::Add;

use crate::change::{offer, workflow};
use crate::record::bounds::count;
use crate::record::{Bulk, Command, Cron, Job, NewJob, OldRule, Parameters, Workflow, limits};
use crate::state::State;

/// The size of the parameters of new jobs and their steps.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Expansion {
    /// The size of the names and values.
    pub(crate) bytes: u64,
    /// The number of parameters that come from defaults.
    pub(crate) defaults: u64,
    /// The memory of further copies of the defaults. It decides which ticks an entry defers, so counting it differently
    /// needs a new feature level.
    copied_bytes: u64,
}

impl State {
    /// Estimates the memory that defaults would add to the jobs that a client's command submits. The state machine does
    /// not know the replicas' memory, so the proposer has to check that this fits.
    pub fn memory_for_defaults(&self, command: &Command) -> u64 {
        let jobs = if let Command::Submit(new) = command {
            std::slice::from_ref::<NewJob>(new)
        } else if let Command::SubmitAll(all) = command {
            all
        } else if let Command::Bulk(bulk) = command
            && let Bulk::Retry(all) = &**bulk
        {
            all
        } else {
            return 0;
        };
        let (mut runs, mut steps, mut total) = (BTreeMap::new(), 0, Expansion::default());
        for new in jobs.iter().filter(|new| !self.jobs.contains_key(&new.id)) {
            let (action, own) = (new.spec.action.as_str(), new.spec.parameters.as_ref());
            total = total + Expansion::of_own_defaults(self, action, own);
            if self.workflow(action).is_some() {
                let measure = || {
                    steps += workflow::check::step_count(self, action, 0)
                        .unwrap_or(limits::DESCENDANTS_MAX);
                    Expansion::of_run(self, action)
                };
                total = total + *runs.entry(action).or_insert_with(measure);
            }
            // The state machine refuses the other jobs.
            if total.defaults > limits::SUBMITTED_DEFAULTS_MAX || steps > limits::BULK_CREATED_MAX {
                break;
            }
        }
        total.memory_bytes() + total.copied_bytes
    }
}

impl Expansion {
    /// Measures a validated job.
    pub(crate) fn of_job(state: &State, job: &Job) -> Self {
        let bytes = job.parameter_bytes();
        if state.level.replays(OldRule::UnboundedWorkflows) {
            return Self { bytes, ..Self::default() };
        }
        let of_steps = job.workflow_run().map(|run| Self::of_steps(state, &run.workflow));
        Self { bytes, defaults: count(job.from_config.len()), copied_bytes: 0 }
            + of_steps.unwrap_or_default()
    }

    /// Measures the steps of a run of this action, if it is a valid workflow.
    pub(crate) fn of_run(state: &State, action: &str) -> Self {
        let valid = state
            .workflow(action)
            .filter(|_| workflow::check::step_count(state, action, 0).is_ok());
        valid.map_or_default(|workflow| Self::of_steps(state, workflow))
    }

    /// Estimates the memory for the parameters of one job of a cron, including those of its steps.
    pub(crate) fn memory_of_tick(state: &State, cron: &Cron) -> u64 {
        let (action, own) = (&cron.spec.action, cron.spec.parameters.as_ref());
        let total = Self::of_own_defaults(state, action, own) + Self::of_run(state, action);
        own.map_or(0, Parameters::memory_bytes) + total.memory_bytes() + total.copied_bytes
    }

    /// Measures the defaults that a job with these parameters gets, without those of its steps.
    fn of_own_defaults(state: &State, action: &str, own: Option<&Parameters>) -> Self {
        let defaults = offer::defaults(state, action)
            .filter(|(name, _)| own.is_none_or(|own| !own.contains_key(name)));
        Self::of_defaults(defaults, state.workflow(action).is_some())
    }

    fn of_steps(state: &State, workflow: &Workflow) -> Self {
        let steps = workflow.steps().iter().filter(|step| !step.only_waits());
        steps.fold(Self::default(), |total, step| {
            let nested = state.workflow(&step.action).map(|nested| Self::of_steps(state, nested));
            total
                + Self::of_defaults(offer::defaults(state, &step.action), nested.is_some())
                + nested.unwrap_or_default()
        })
    }

    /// A job has each name again in [`Job::from_config`]. A run changes as it gets its steps, so its event keeps a copy.
    fn of_defaults<'a>(all: impl Iterator<Item = (&'a str, &'a str)>, is_run: bool) -> Self {
        let each = all.map(|(name, value)| Self {
            bytes: count(name.len() + value.len()),
            defaults: 1,
            copied_bytes: count(name.len()),
        });
        let mut total = each.fold(Self::default(), Add::add);
        if is_run {
            total.copied_bytes = 2 * total.copied_bytes + total.memory_bytes();
        }
        total
    }

    /// Returns the memory of the further copies of the defaults, for a job that [`Self::of_job`] has measured.
    pub(crate) fn copies_with(self, job: &Job) -> u64 {
        let defaults =
            job.spec.parameters.iter().flatten().filter(|(name, _)| job.from_config.contains(name));
        self.copied_bytes + Self::of_defaults(defaults, job.workflow_run().is_some()).copied_bytes
    }

    pub(crate) const fn memory_bytes(self) -> u64 {
        self.bytes + self.defaults * limits::PARAMETER_OVERHEAD_BYTES
    }
}

impl Add for Expansion {
    type Output = Self;

    fn add(self, other: Self) -> Self {
        Self {
            bytes: self.bytes + other.bytes,
            defaults: self.defaults + other.defaults,
            copied_bytes: self.copied_bytes + other.copied_bytes,
        }
    }
}
