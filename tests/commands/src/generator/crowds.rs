//! Multiplies the other moves: backlogs, wide families, fleets, full tables and large jobs files.

use stint_core::{
    ActionOffer, CapacityMap, Command, DeclaredChange, JobSpec, NewJob, Step, StepKind, Workflow,
    limits,
};

use super::values::{wide, worker_id};
use super::workflows::workflow_name;
use super::{Generator, LOAD_MAX};
use crate::plan::Feature;

/// The factor between the sizes of two consecutive crowds.
const GROWTH: usize = 6;

impl Generator<'_> {
    pub(super) fn crowd(&mut self) {
        match self.below(16) {
            0..7 => self.submit_crowd(),
            7 | 8 => self.work(self.one_of(&[4, 20])),
            9 => (0..self.one_of(&[4, 40])).for_each(|_| self.claim()),
            10 | 11 => self.declare_crowd(),
            12 if self.has(Feature::RemoteWorkers) => self.start_fleet(),
            _ => self.repeat_move(),
        }
    }

    /// Calls `make` with growing sizes, and stops early if the next call would use too much of the test's memory. An
    /// entry whose work is unbounded so fails at the first size that shows it.
    fn grow(&mut self, max: usize, make: impl Fn(&mut Self, usize)) {
        let load_max = LOAD_MAX * 3 / 2;
        let rounds = self.one_of(&[3, 4, 5, 5, 5]);
        for exponent in (0..5).rev().take(rounds) {
            let before = self.cluster.load;
            make(self, max.div_ceil(GROWTH.pow(exponent)));
            if self.cluster.load - before > load_max || self.cluster.load > 2 * LOAD_MAX {
                return;
            }
        }
    }

    /// Declares an action with large parameters, and submits small jobs of it. Separate moves rarely get that far,
    /// because one of many stretched values is usually refused.
    pub(super) fn use_new_action(&mut self) {
        self.stretch = 6;
        let offer = ActionOffer { declarations: self.declarations(), ..ActionOffer::default() };
        self.stretch = 0;
        let spec = JobSpec::of(self.named("unheard"));
        let (name, definition) = (spec.action.clone(), String::new());
        self.declare(vec![DeclaredChange::PutAction { name, definition, offer: offer.into() }]);
        for _ in 0..8 {
            let parameters = Some(self.parameters(limits::PARAMETER_BYTES_MAX));
            let spec = JobSpec { parameters, ..spec.clone() };
            self.propose(Command::Submit(NewJob::new(self.job_id(), self.id_sequence(), spec)));
        }
        if self.one_in(8) {
            self.submit_copies(NewJob::new(self.job_id(), self.id_sequence(), spec));
        }
    }

    /// Starts several workers whose own actions and profiles are at their limits.
    pub(super) fn start_large_workers(&mut self) {
        self.stretch = 5;
        (0..12).for_each(|_| self.start_worker(self.replica()));
    }

    /// Submits many copies of one job, which may be a run, a child or a dependant.
    pub(super) fn submit_crowd(&mut self) {
        let parent = self.uses(Feature::Families, 4).then(|| self.parent());
        self.submit_copies(NewJob { parent, ..self.new_job() });
    }

    fn submit_copies(&mut self, mut model: NewJob) {
        model.policy.unique_key = None;
        let bytes = stint_codec::encode_command(&Command::Submit(model.clone())).len() + 40;
        let max = if model.parent.is_some() {
            limits::DESCENDANTS_MAX * 3 / 4
        } else {
            limits::BATCH_MAX
        };
        let (has_keys, has_shapes) = (self.one_in(8), self.one_in(10));
        self.grow(max.min(stint_codec::DECLARATIONS_BYTES_MAX / bytes), |it, count| {
            let copy = |number| {
                let mut new = NewJob { id: it.job_id(), ..model.clone() };
                new.policy.unique_key = has_keys.then(|| new.id.to_string());
                if has_shapes {
                    let amount = wide(number % limits::SHAPES_PER_ACTION_MAX);
                    new.spec.capacity_map =
                        Some(CapacityMap::from_iter([("cpu".to_owned(), amount)]));
                }
                new
            };
            it.propose(Command::SubmitAll((0..count).map(copy).collect()));
        });
    }

    /// Applies ever larger jobs files, each of which may prune the actions of the one before.
    fn declare_crowd(&mut self) {
        (self.has_fresh_names, self.stretch) = (true, 0);
        let (set, prunes, has_crons) = (self.set(), self.one_in(2), self.uses(Feature::Crons, 3));
        let has_limits = self.uses(Feature::Limits, 3);
        let nesting = self.uses(Feature::Workflows, 3).then(|| {
            let steps = vec![Step::new("only", StepKind::Action, &workflow_name(0))];
            let workflow = Workflow::new(steps).expect("a valid graph");
            ActionOffer { workflow: Some(workflow.into()), ..ActionOffer::default() }
        });
        self.grow(limits::DECLARED_ACTIONS_MAX - 100, |it, count| {
            let previous =
                it.state().declared_actions().filter(|one| prunes && one.name.starts_with('n'));
            let previous = previous.filter(|one| !one.name.starts_with(stint_core::SENDER_PREFIX));
            let remove = |name| DeclaredChange::RemoveAction { name };
            let mut changes: Vec<_> = previous.map(|one| remove(one.name.clone())).collect();
            let cron = has_crons.then(|| it.new_cron());
            for _ in 0..count {
                let name = it.name(&[]);
                let mut action = it.put_action(name.as_str().into());
                if let (DeclaredChange::PutAction { offer, .. }, Some(nesting)) =
                    (&mut action, &nesting)
                {
                    offer.as_mut().clone_from(nesting);
                }
                changes.push(action);
                if let Some(mut cron) = cron.clone() {
                    cron.id = stint_core::CronId::from_bytes(it.id_bytes());
                    cron.spec.action = name.as_str().into();
                    changes.push(DeclaredChange::PutCron(Box::new(cron)));
                }
                changes
                    .extend(has_limits.then(|| it.put_limits(name.into())).into_iter().flatten());
            }
            it.declare_in(set.clone(), changes);
        });
        self.has_fresh_names = false;
    }

    fn start_fleet(&mut self) {
        (self.has_fresh_names, self.stretch) = (true, 0);
        for _ in 0..if self.one_in(20) { limits::WORKERS_MAX } else { self.one_of(&[70, 300]) } {
            self.join_remote_worker(worker_id(100 + self.below(1 << 40)));
        }
        self.has_fresh_names = false;
    }

    /// Repeats one move with new names, until its table is full or the repetitions have cost enough.
    fn repeat_move(&mut self) {
        if self.has_fresh_names {
            return;
        }
        let (make, load) = (self.some_move(), self.cluster.load);
        for _ in 0..self.one_of(&[100, 300, 2_000]) {
            self.has_fresh_names = true;
            if self.cluster.load - load < LOAD_MAX / 10 {
                make(self);
            }
        }
        self.has_fresh_names = false;
    }
}
