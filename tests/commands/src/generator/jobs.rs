//! Generates the commands of clients about jobs: submissions, retries, cancellations and deletions.

use std::sync::Arc;

use stint_core::{
    After, Bulk, Command, DefaultedField, Job, JobId, JobSpec, NewJob, NewJobExtra, Parent,
    Placement, Policy, Predecessor, Priority, Replace, Span, Start, Status, Timestamp,
    TraceContext, UniqueUntil, limits,
};

use super::Generator;
use crate::cluster::aged_id;
use crate::plan::Feature;

impl Generator<'_> {
    pub(super) fn submit(&mut self) {
        self.send(self.new_job());
    }

    fn send(&mut self, mut new: NewJob) {
        if let Some(at) = self.common_expiry {
            new.policy.expires_at =
                (!self.one_in(4)).then(|| at.plus(Span::from_ms(self.below(50))));
        }
        self.submitted.push(new.clone());
        self.propose(Command::Submit(new));
    }

    pub(super) fn spec(&self) -> JobSpec {
        let action = self.action();
        let has_options = self.state().workflow(&action).is_none() || self.is_faulty(20);
        JobSpec {
            action,
            parameters: self.maybe(3, || self.parameters(limits::PARAMETER_BYTES_MAX)),
            capacity_map: self.maybe(3, || self.capacity(2)).filter(|_| has_options),
            deadline: self.maybe(5, || self.timeout()).flatten(),
            stop_timeout: self.maybe(7, || self.timeout()).flatten().filter(|_| has_options),
        }
    }

    pub(super) fn new_job(&self) -> NewJob {
        let mut new = NewJob::new(self.job_id(), self.id_sequence(), self.spec());
        if self.encoding().is_some() {
            new.spec.parameters = Some(self.encoded_parameters());
        }
        let is_run = self.state().workflow(&new.spec.action).is_some();
        if !is_run {
            new.retries = self.maybe(2, || self.retries());
            new.policy.placement = self.placement();
            if self.uses(Feature::Placement, 8) {
                let worker = Some(self.caller().0);
                new.policy.placement = Some(Arc::new(Placement { worker, ..Placement::default() }));
            }
        }
        if self.has(Feature::Policies) {
            let past = || Timestamp::from_ms(self.now() - self.below(10_000));
            new.scheduled_at =
                self.maybe(4, || if self.one_in(4) { past() } else { self.future() });
            new.policy.expires_at = self.maybe(3, || self.future());
            new.policy.unique_key = self.maybe(6, || self.unique_key());
            let level = self.one_of(&[50, 50, 50, 0, 49, 51, 100]);
            new.policy.priority = Priority::new(level).expect("a valid priority");
        }
        new.policy.expires_at = self.common_expiry.or(new.policy.expires_at);
        if self.uses(Feature::SubmitOptions, 4) {
            new.policy.unique_key = Some(self.unique_key());
            new.policy.unique_until = UniqueUntil::Started;
        }
        new.extra = self.uses(Feature::SubmitOptions, 3).then(|| Box::new(self.new_job_extra()));
        if self.state().level().supports(stint_core::Feature::Debouncing)
            && self.uses(Feature::SubmitOptions, 3)
        {
            new.policy.unique_key = Some(self.unique_key());
            new.extra.get_or_insert_default().replace =
                Some(Replace { delay_max: self.maybe(2, || self.span()) });
        }
        if self.uses(Feature::After, 4) {
            new.start = Some(Box::new(Start::After(self.after())));
        }
        new
    }

    fn new_job_extra(&self) -> NewJobExtra {
        let trace = || TraceContext {
            parent: self.text(limits::TRACE_PARENT_BYTES_MAX),
            state: self.text(limits::TRACE_STATE_BYTES_MAX),
        };
        NewJobExtra {
            is_restricted: self.has_lasting_work() && self.uses(Feature::Maintenance, 3),
            returns_to: None,
            replace: None,
            delay: self.maybe(3, || self.span()),
            is_only_retry: false,
            trace: self.maybe(2, trace).map(Arc::new),
            submitted_by: self.maybe(2, || self.parent().job),
            submitter: self.submitter(),
        }
    }

    fn has_lasting_work(&self) -> bool {
        self.state().level().supports(stint_core::Feature::LastingWork)
    }

    fn unique_key(&self) -> String {
        let too_long = || "k".repeat(limits::UNIQUE_KEY_BYTES_MAX + 1);
        if self.is_faulty(20) { too_long() } else { self.name(&["a", "b"]) }
    }

    fn after(&self) -> After {
        let ids = self.some_jobs(self.count(1..=3, limits::PREDECESSORS_MAX));
        let predecessor = |job| {
            let ended = self.cluster.history.get(&job).filter(|_| !self.is_faulty(20));
            Predecessor { job, conclusion: ended.map(|job| job.conclusion()) }
        };
        let ids: std::collections::BTreeSet<_> = ids.into_iter().collect();
        After { jobs: ids.into_iter().map(predecessor).collect(), when: self.condition() }
    }

    /// Repeats an earlier submission, as a gateway does after a lost reply, or reuses its id.
    pub(super) fn submit_again(&mut self) {
        let Some(mut new) = self.pick(&self.submitted).cloned() else { return };
        if self.is_faulty(3) {
            new.retries = Some(new.retries.unwrap_or(0) + 1);
        } else if self.plan.is_aged {
            // These ids are the next that the state forgets.
            (new.id, new.id_sequence) = (aged_id(self.below(60)), 0);
        }
        self.propose(Command::Submit(new));
    }

    pub(super) fn submit_batch(&mut self) {
        let parent = self.uses(Feature::Families, 3).then(|| self.parent());
        let mut jobs: Vec<_> =
            (0..=self.index(4)).map(|_| NewJob { parent, ..self.new_job() }).collect();
        jobs.extend(self.maybe(8, || jobs[0].clone()));
        self.propose(Command::SubmitAll(jobs));
    }

    pub(super) fn parent(&self) -> Parent {
        let run = self.some_run();
        Parent { job: run.job, lease: run.lease }
    }

    pub(super) fn submit_child(&mut self) {
        self.send(NewJob { parent: Some(self.parent()), ..self.new_job() });
    }

    /// Lets the newest run submit children and has those claimed, for a few or all possible generations.
    pub(super) fn grow_family(&mut self) {
        let generations = if self.one_in(6) { limits::GENERATIONS_MAX + 1 } else { 2 };
        for _ in 0..generations {
            let runs = self.state().workers().flat_map(|worker| &worker.runs);
            let newest = runs.max_by_key(|(_, lease)| **lease);
            let parent = newest.map(|(job, lease)| Parent { job: *job, lease: *lease });
            for _ in 0..=self.index(2) {
                let spec = JobSpec::of(self.named("scan"));
                let plain = NewJob::new(self.job_id(), self.state().sequence(), spec);
                let new = if self.one_in(3) { self.new_job() } else { plain };
                self.send(NewJob { parent, ..new });
            }
            self.claim();
        }
        self.work(self.index(3));
    }

    pub(super) fn cancel(&mut self) {
        let job = self.some_jobs(1)[0];
        let several = || self.some_jobs(self.count(1..=3, limits::BULK_MAX));
        self.propose(match self.below(10) {
            0 => Command::Bulk(Box::new(Bulk::Cancel(several()))),
            1 => Command::Bulk(Box::new(Bulk::Delete(several()))),
            2 | 3 if self.has(Feature::Workflows) => Command::ForceCancel { job },
            4..7 => Command::Delete { job },
            _ => Command::Cancel { job },
        });
    }

    pub(super) fn retry(&mut self) {
        if self.has_lasting_work() && self.one_in(4) {
            let soon = || Span::from_ms(self.one_of(&[0, 1, 5_000, 3_600_000]));
            return self.propose(Command::Update {
                job: self.some_jobs(1)[0],
                parameters: self.encoding().map(|_| self.encoded_parameters()),
                at: self.maybe(2, || self.state().now().plus(soon())),
                delay: self.maybe(2, soon),
                replaces: self.encoding().map(|_| stint_core::Parameters::new().fingerprint()),
                key: self.encoding().map(|_| self.some_jobs(1)[0]),
                defaulted: self
                    .encoding()
                    .map(|_| self.one_of(&DefaultedField::ALL))
                    .into_iter()
                    .collect(),
            });
        }
        if self.encoding().is_some() {
            let (job, parameters) = (self.some_jobs(1)[0], self.encoded_parameters());
            return self.propose(Command::Correct { job, parameters });
        }
        let live = || self.pick(self.state().jobs()).filter(|_| self.is_faulty(4));
        let Some(job) = live().or_else(|| self.ended_job()) else { return };
        self.propose(if self.uses(Feature::Failures, 4) {
            let others = self.some_jobs(self.count(1..=3, limits::BULK_MAX) - 1);
            Command::Bulk(Box::new(Bulk::Dismiss([vec![job.id], others].concat())))
        } else if self.one_in(3) {
            let count = self.count(1..=3, limits::BULK_MAX);
            let jobs = (0..count).map(|_| self.retry_of(self.ended_job().unwrap_or(job)));
            Command::Bulk(Box::new(Bulk::Retry(jobs.collect())))
        } else {
            Command::Submit(self.retry_of(job))
        });
    }

    /// Builds a manual retry from the job's record, as the gateway does.
    pub(super) fn retry_of(&self, job: &Job) -> NewJob {
        let options = if self.state().level().supports(stint_core::Feature::LastingWork) {
            job.own_options()
        } else {
            job.spec.options(Some(job.retries_total))
        };
        let (spec, retries) =
            options.into_spec(job.spec.action.clone(), job.spec.parameters.clone());
        NewJob {
            retries,
            policy: Policy { expires_at: None, ..job.policy.clone() },
            retry_from: Some(job.id),
            extra: self.uses(Feature::Failures, 2).then(|| {
                Box::new(NewJobExtra {
                    is_only_retry: true,
                    returns_to: (self.has_lasting_work() && self.uses(Feature::Maintenance, 2))
                        .then(|| self.parent().job),
                    ..NewJobExtra::default()
                })
            }),
            retry_chain: Some(job.chain_for_retry()),
            origin: self.has(Feature::Backfills).then(|| Box::new(job.origin())),
            ..NewJob::new(self.job_id(), self.state().sequence(), spec)
        }
    }

    pub(super) fn ended_job(&self) -> Option<&Arc<Job>> {
        self.cluster.ended.get(self.index(self.cluster.ended.len()))
    }

    /// Picks jobs, with a preference for those in a short-lived status or with children.
    pub(super) fn some_jobs(&self, count: usize) -> Vec<JobId> {
        let live: Vec<_> = self.state().jobs().collect();
        let is_special =
            |job: &&&Arc<Job>| job.status != Status::Waiting || job.extra().children.left > 0;
        let special: Vec<_> = live.iter().filter(is_special).copied().collect();
        let is_lost = |job: &&&Arc<Job>| !job.status.is_running();
        let lost: Vec<_> = special.iter().filter(is_lost).copied().collect();
        let one = || {
            let among = self.one_of(&[&live, &live, &special, &lost]);
            let among = if among.is_empty() { &live } else { among };
            let job = among.get(self.index(among.len())).copied().filter(|_| !self.one_in(10));
            let job = job.or_else(|| self.ended_job()).filter(|_| !self.is_faulty(30));
            job.map_or_else(|| self.job_id(), |job| job.id)
        };
        (0..count).map(|_| one()).collect()
    }
}
