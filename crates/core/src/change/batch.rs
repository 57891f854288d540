//! Submits a batch of jobs atomically. Each job is validated as if the earlier ones already existed, and none
//! is created until all have passed.

use std::collections::{BTreeMap, BTreeSet};

use crate::change::expansion::Expansion;
use crate::change::{correct, debounce, new_job, submit, workflow};
use crate::record::bounds::at_most;
use crate::record::{
    Accepted, ActionName, Answer, Events, Job, JobId, NewJob, OldRule, Quota, Refusal, Reply,
    TeamName, Timestamp, limits,
};
use crate::state::{Shape, State};

pub(crate) fn submit_all(state: &mut State, events: &mut Events, all: Vec<NewJob>) -> Answer {
    at_most("number of jobs in the batch", all.len(), limits::BATCH_MAX)?;
    let refused = |(index, refusal)| Refusal::InBatch { index, refusal: Box::new(refusal) };
    admit_all(state, events, all).map(Reply::SubmittedAll).map_err(refused)
}

/// Creates the jobs that do not exist yet. On failure, returns the index of the refused job.
pub(crate) fn admit_all(
    state: &mut State,
    events: &mut Events,
    all: Vec<NewJob>,
) -> Result<Vec<Accepted>, (usize, Refusal)> {
    let mut batch = Batch { jobs: Vec::with_capacity(all.len()), ..Batch::default() };
    let mut answers = Vec::with_capacity(all.len());
    for (index, new) in all.into_iter().enumerate() {
        answers.push(batch.add(state, new).map_err(|refusal| (index, refusal))?);
    }
    events.reserve(2 * batch.jobs.len());
    // A replacement can end a job, so it comes after the jobs that may wait for that one.
    batch.jobs.sort_by_key(|job| job.debounce().is_some());
    let mut merges = BTreeMap::new();
    for job in batch.jobs {
        let (id, retried) = (job.id, Some(job.retry_from).filter(|previous| *previous != job.id));
        let inserted = submit::insert_job(state, events, job, retried, &[]).id;
        merges.extend((inserted != id).then_some((id, inserted)));
    }
    for answer in &mut answers {
        *answer = merges.get(&answer.id).map_or(*answer, |id| Accepted { id: *id, is_new: false });
    }
    for (twin, at) in batch.twins {
        correct::bring_forward(state, events, merges.get(&twin).copied().unwrap_or(twin), at);
    }
    Ok(answers)
}

/// The validated jobs of a batch, and the resources that they will use.
#[derive(Default)]
struct Batch {
    jobs: Vec<Job>,
    /// The index of each job in `jobs`.
    places: BTreeMap<JobId, usize>,
    /// The batch's jobs by action and unique key.
    unique: BTreeMap<(ActionName, String), JobId>,
    /// The jobs whose unique keys the batch repeats, each with the time of that submission.
    twins: Vec<(JobId, Timestamp)>,
    /// The shapes that no live job has yet, by action.
    shapes: BTreeMap<ActionName, BTreeSet<Shape>>,
    /// The number of descendants of each root job, including those in the batch.
    descendants: BTreeMap<JobId, usize>,
    size: Expansion,
    /// The number of jobs that its runs create for their steps.
    steps: usize,
    /// The number of unfinished jobs that its jobs wait for.
    dependencies: usize,
    of_teams: BTreeMap<TeamName, TeamPart>,
}

/// The resources that the jobs of one team in a batch will use.
#[derive(Default)]
struct TeamPart {
    /// The number of jobs, including steps.
    jobs: usize,
    parameter_bytes: u64,
    dependencies: u64,
}

impl Batch {
    fn add(&mut self, state: &State, mut new: NewJob) -> Result<Accepted, Refusal> {
        state.resolve_alias(&mut new.spec.action);
        let key = new.policy.unique_key.clone().map(|key| (new.spec.action.clone(), key));
        let twin = key.as_ref().and_then(|key| {
            state.index.unique(&key.0, &key.1).or_else(|| self.unique.get(key).copied())
        });
        if let Some(id) = debounce::merged_into(state, &new) {
            return Ok(Accepted { id, is_new: false });
        }
        if self.is_known(state, &new)? {
            return Ok(Accepted { id: new.id, is_new: false });
        }
        if let Some(id) = twin.filter(|_| new.replace().is_none()) {
            if state.jobs.get(&id).is_none_or(|twin| new.may_move(twin)) {
                self.twins.extend(new.due_at(state.now).map(|at| (id, at)));
            }
            return Ok(Accepted { id, is_new: false });
        }
        let job = submit::build_job(state, new)?;
        self.count(state, &job)?;
        let id = job.id;
        self.unique.extend(key.map(|key| (key, id)));
        self.places.insert(id, self.jobs.len());
        self.jobs.push(job);
        Ok(Accepted { id, is_new: true })
    }

    /// Checks whether the same job was already submitted, in this batch or earlier.
    fn is_known(&self, state: &State, new: &NewJob) -> Result<bool, Refusal> {
        let is_same = |job: &Job| job.matches_ignoring_time(new);
        match self.places.get(&new.id).and_then(|place| self.jobs.get(*place)) {
            Some(job) if is_same(job) => Ok(true),
            Some(_) => Err(Refusal::IdTaken(new.id)),
            None => Ok(new_job::find_duplicate(state, new.id, new.id_sequence, is_same)?.is_some()),
        }
    }

    /// Counts the job against the limits, together with the earlier jobs of the batch.
    fn count(&mut self, state: &State, job: &Job) -> Result<(), Refusal> {
        let steps = workflow::check::step_count(state, &job.spec.action, 0)?;
        self.steps += steps;
        at_most("number of steps in the batch", self.steps, limits::BATCH_STEPS_MAX)?;
        if state.jobs.len() + self.jobs.len() + self.steps >= limits::LIVE_JOBS_MAX {
            return Err(Refusal::QueueFull { limit: limits::LIVE_JOBS_MAX });
        }
        let size = Expansion::of_job(state, job);
        if let Some(team) = state.team_of_action(&job.spec.action) {
            let added = self.of_teams.entry(team.clone()).or_default();
            added.jobs += 1 + steps;
            state.check_team_has_space(&job.spec.action, added.jobs)?;
            added.parameter_bytes += size.memory_bytes();
            state.check_team_quota(team, Quota::ParameterBytes, added.parameter_bytes)?;
            added.dependencies += job.dependency_count();
            state.check_team_quota(team, Quota::Dependencies, added.dependencies)?;
        }
        if let Some(after) =
            job.after().filter(|_| !state.level.replays(OldRule::UnboundedWorkflows))
        {
            self.dependencies += after.unfinished().count();
            let all = state.flows.dependencies.len() + self.dependencies;
            at_most("number of dependencies on unfinished jobs", all, limits::DEPENDENCIES_MAX)?;
        }
        self.size = self.size + size;
        submit::has_free_space(state, job, self.size)?;
        let (action, shape) = (&job.spec.action, Shape::unpinned(job));
        if !self.shapes.get(action).is_some_and(|new| new.contains(&shape))
            && !state.index.has_shape(action, &shape)
        {
            let new = self.shapes.entry(action.clone()).or_default();
            new.insert(shape);
            submit::fits_shapes(state, action, new.len())?;
        }
        if let Some(root) = job.extra().parent.map(|parent| state.root_of(parent)) {
            let live = state.family.descendants.get(&root).copied().unwrap_or(0);
            let all = self.descendants.entry(root).or_insert(live);
            *all += 1 + steps;
            if *all > limits::DESCENDANTS_MAX {
                return Err(Refusal::TooManyChildren { root, limit: limits::DESCENDANTS_MAX });
            }
        }
        Ok(())
    }
}
