//! A cluster with one worker that runs all declared actions, and builders for workflows.

use std::collections::BTreeMap;
use std::num::NonZeroU32;
use std::sync::Arc;

use stint_core::{
    ActionLimits, ActionOffer, Alerts, Budget, CapacityMap, Command, Decision, Declare,
    DeclaredChange, DeclaredOffer, EndKind, Epoch, Event, Exit, ExitCause, Finished, ForEach,
    Incarnation, Job, JobId, JobResult, JobSpec, Level, Limit, NewJob, Notification, Notifier,
    Occasion, Offer, Outcome, Parameters, Previous, Profile, Refusal, Registration, Repairs, Reply,
    Rule, Span, Start, State, Step, StepKind, Subject, Template, Timestamp, When, WorkerId,
    Workflow, invariant,
};

/// The action that ordinary steps run.
pub(crate) const WORK: &str = "work";

/// The workflow of most tests.
pub(crate) const FLOW: &str = "flow";

pub(crate) struct Cluster {
    pub(crate) state: State,
    pub(crate) now_ms: u64,
    pub(crate) epoch: Epoch,
    /// The finished jobs.
    pub(crate) history: BTreeMap<JobId, Arc<Job>>,
    pub(crate) events: Vec<Event>,
    /// Whether each command is followed by a check of the whole state.
    pub(crate) is_checked: bool,
    pub(crate) budget: Budget,
    submitted: u128,
}

pub(crate) fn worker() -> WorkerId {
    WorkerId::new(1).expect("a small number")
}

pub(crate) fn step(name: &str, after: &[&str]) -> Step {
    let after = after.iter().map(|name| (*name).to_owned()).collect();
    Step { after, ..Step::new(name, StepKind::Action, WORK) }
}

pub(crate) fn when(when: When, name: &str, after: &[&str]) -> Step {
    Step { when, ..step(name, after) }
}

pub(crate) fn calling(action: &str, name: &str, after: &[&str]) -> Step {
    Step { action: action.into(), ..step(name, after) }
}

pub(crate) fn approval(name: &str, after: &[&str], timeout_ms: u64) -> Step {
    let timeout = Some(Span::from_ms(timeout_ms));
    let kind = StepKind::Approval { timeout, message: "load it?".to_owned() };
    Step { kind, ..calling(&Step::own_action(FLOW, name), name, after) }
}

pub(crate) fn template(text: &str) -> Template {
    Template::parse(text).expect("a valid template")
}

/// Returns a step whose parameter `x` is this template.
pub(crate) fn reading(name: &str, text: &str) -> Step {
    Step { parameters: [("x".to_owned(), template(text))].into(), ..step(name, &[]) }
}

/// Returns a step that runs once for each item of `list`, which it gets as the parameter `x`.
pub(crate) fn fan_out(name: &str, list: &str, max_running: u32) -> Step {
    let for_each = ForEach {
        items: template(list),
        max_running: NonZeroU32::new(max_running),
        max_failures: None,
    };
    Step { for_each: Some(for_each), ..reading(name, "{item}") }
}

pub(crate) fn put(name: &str, offer: ActionOffer) -> DeclaredChange {
    DeclaredChange::PutAction { name: name.into(), definition: String::new(), offer: offer.into() }
}

pub(crate) fn put_script(name: &str, script: &str) -> DeclaredChange {
    DeclaredChange::PutAction {
        name: name.into(),
        definition: script.to_owned(),
        offer: Box::default(),
    }
}

/// Declares [`FLOW`] with one parameter that has a default.
pub(crate) fn put_with_default(name: &str, default: &str, steps: Vec<Step>) -> DeclaredChange {
    let workflow = Some(Arc::new(Workflow::new(steps).expect("a valid graph")));
    let mut offer = ActionOffer { workflow, ..ActionOffer::default() };
    offer.declarations.parameters.entry(name.to_owned()).or_default().default =
        Some(default.to_owned());
    put(FLOW, offer)
}

pub(crate) fn put_workflow(name: &str, steps: Vec<Step>) -> DeclaredChange {
    let workflow = Arc::new(Workflow::new(steps).expect("a valid graph"));
    put(name, ActionOffer { workflow: Some(workflow), ..ActionOffer::default() })
}

pub(crate) fn put_retried(name: &str, retries: u32) -> DeclaredChange {
    let mut offer = ActionOffer::default();
    offer.defaults.retries = Some(retries);
    put(name, offer)
}

pub(crate) fn remove(name: &str) -> DeclaredChange {
    DeclaredChange::RemoveAction { name: name.into() }
}

pub(crate) fn max_running(action: &str, count: u32) -> DeclaredChange {
    let own = Limit { max_running: NonZeroU32::new(count), rate: None };
    let limits = ActionLimits { own, ..ActionLimits::default() };
    DeclaredChange::PutRule(Box::new(Rule::Limits(action.into(), limits)))
}

pub(crate) fn parameter<'a>(job: &'a Job, name: &str) -> &'a str {
    job.spec.parameters.as_ref().and_then(|all| all.get(name)).unwrap_or("(none)")
}

impl Cluster {
    /// Creates a cluster in which [`FLOW`] has these steps.
    pub(crate) fn with(steps: Vec<Step>) -> Self {
        let mut cluster = Self::new();
        cluster.declare(vec![put_workflow(FLOW, steps)]);
        cluster
    }

    pub(crate) fn new() -> Self {
        Self::at_level(Level::NEWEST)
    }

    pub(crate) fn at_level(level: Level) -> Self {
        let mut cluster = Self {
            state: State::default(),
            now_ms: 1_000_000,
            epoch: Epoch(0),
            history: BTreeMap::new(),
            events: Vec::new(),
            is_checked: true,
            budget: Budget::DEFAULT,
            submitted: 0,
        };
        cluster.ok(Command::RaiseLevel { to: level });
        cluster.restart_worker(true);
        cluster.declare(vec![put(WORK, ActionOffer::default())]);
        cluster
    }

    /// Starts a new epoch of the worker, which loses its runs. It has level 6, or level 5 unless `is_current`.
    pub(crate) fn restart_worker(&mut self, is_current: bool) {
        let (worker, epoch) = (worker(), Epoch(self.epoch.0 + 1));
        let profile = Some(Arc::new(Profile { keeps_runs: is_current, ..Profile::default() }));
        self.ok(Command::Register(Registration {
            worker,
            incarnation: Incarnation(epoch.0),
            capacity: CapacityMap::default(),
            actions: BTreeMap::new(),
            ttl: Span::from_ms(10_000),
            previous: Previous::default(),
            profile: profile.clone(),
        }));
        self.ok(Command::Confirm { worker, epoch });
        self.ok(Command::Offer(Box::new(Offer {
            worker,
            epoch,
            number: 1,
            capacity: CapacityMap::default(),
            actions: BTreeMap::new(),
            declared: Some(DeclaredOffer { number: u64::MAX, ..DeclaredOffer::default() }),
            profile,
        })));
        self.epoch = epoch;
    }

    /// Applies a command, and checks the invariants and that a checkpoint restores the same state.
    pub(crate) fn apply(&mut self, command: Command) -> Result<Reply, Refusal> {
        let Outcome { reply, events } =
            self.state.apply_within(Timestamp::from_ms(self.now_ms), command, self.budget);
        for event in &events {
            if let Event::Ended(job) = event {
                assert!(
                    self.history.insert(job.id, Arc::clone(job)).is_none(),
                    "ended twice: {job:?}"
                );
            }
        }
        self.events.extend(events);
        if self.is_checked {
            assert_eq!(invariant::check(&self.state), Ok(()));
            let restored = State::from_parts(self.state.parts());
            assert!(
                restored.is_ok_and(|restored| restored == self.state),
                "a restored state differs"
            );
        }
        reply
    }

    pub(crate) fn ok(&mut self, command: Command) -> Reply {
        self.apply(command).unwrap_or_else(|refusal| panic!("refused: {refusal}"))
    }

    pub(crate) fn try_declare(&mut self, changes: Vec<DeclaredChange>) -> Result<Reply, Refusal> {
        let declare = Declare { set: "etl".into(), revision: self.state.revision(), changes };
        let predicted = self.state.without_jobs().dry_run(declare.clone());
        let reply = self.apply(Command::Declare(Box::new(declare)));
        assert_eq!(predicted, reply.clone().map(drop), "a dry run refuses the same");
        reply
    }

    pub(crate) fn declare(&mut self, changes: Vec<DeclaredChange>) {
        self.try_declare(changes).unwrap_or_else(|refusal| panic!("refused: {refusal}"));
    }

    /// Sends the failures of these actions to a notifier.
    pub(crate) fn notify_failures_of(&mut self, actions: &[&str]) {
        self.notify_of(Occasion::Failure, actions);
    }

    pub(crate) fn notify_of(&mut self, occasion: Occasion, actions: &[&str]) {
        let notifier = Notifier {
            action: "noop".into(),
            parameters: Parameters::new(),
            storm_max: NonZeroU32::MAX,
            storm_within: Span::from_ms(1_000),
        };
        let notify = [(occasion, ["ops".to_owned()].into())].into();
        let alerts = Alerts { notify, ..Alerts::default() };
        let rules = actions
            .iter()
            .map(|name| Rule::Alerts(Subject::Action((*name).into()), alerts.clone()));
        let rules = rules.chain([Rule::Notifier("ops".to_owned(), notifier)]);
        self.declare(rules.map(|rule| DeclaredChange::PutRule(Box::new(rule))).collect());
    }

    pub(crate) fn notifications(&self) -> Vec<Notification> {
        self.state.jobs().filter_map(|job| self.state.notification_of(job)).collect()
    }

    pub(crate) fn new_job(&mut self, action: &str) -> NewJob {
        self.submitted += 1;
        let id = JobId::from_bytes(self.submitted.to_be_bytes());
        NewJob::new(id, self.state.sequence(), JobSpec::of(action))
    }

    pub(crate) fn submit(&mut self, new: NewJob) -> JobId {
        let id = new.id;
        self.ok(Command::Submit(new));
        id
    }

    pub(crate) fn start(&mut self, action: &str) -> JobId {
        let new = self.new_job(action);
        self.submit(new)
    }

    /// Builds the submission that resumes a finished run, as the gateway does.
    pub(crate) fn resumption(&mut self, run: JobId, from: Option<&str>) -> Result<NewJob, String> {
        self.repaired(run, &Repairs { from, ..Repairs::default() })
    }

    pub(crate) fn repaired(&mut self, run: JobId, repairs: &Repairs<'_>) -> Result<NewJob, String> {
        let earlier = self.job(run);
        let (spec, resume) = self
            .state
            .resumption(&earlier, &self.history, repairs)
            .map_err(|error| error.to_string())?;
        let (start, origin) =
            (Some(Box::new(Start::Resume(resume))), Some(Box::new(earlier.origin())));
        Ok(NewJob {
            spec,
            retry_from: Some(run),
            start,
            origin,
            ..self.new_job(&earlier.spec.action)
        })
    }

    pub(crate) fn resume(&mut self, run: JobId, from: Option<&str>) -> JobId {
        let new = self.resumption(run, from).expect("a run that can be resumed");
        self.submit(new)
    }

    pub(crate) fn wait(&mut self, ms: u64) {
        self.now_ms += ms;
        self.ok(Command::Tick);
    }

    /// Returns a live or finished job.
    pub(crate) fn job(&self, id: JobId) -> Arc<Job> {
        Arc::clone(self.state.job(id).or_else(|| self.history.get(&id)).expect("a known job"))
    }

    /// Returns the latest job of a step.
    pub(crate) fn step(&self, run: JobId, name: &str) -> Arc<Job> {
        let run = self.job(run);
        let mut records = run.workflow_run().expect("a run").records();
        self.job(records.find(|(step, _)| step.name == name).expect("a known step").1.job)
    }

    /// Describes a run, as in `running: a=succeeded b=skipped(upstream_failed)`. A star marks an adopted step.
    pub(crate) fn describe(&self, run: JobId) -> String {
        let job = self.job(run);
        let steps = job.workflow_run().expect("a run").workflow.steps();
        let steps = steps.iter().zip(self.state.steps_of(&job)).map(|(step, record)| {
            let reason = record.reason.map(EndKind::name).map(|name| format!("({name})"));
            let star = if record.is_adopted { "*" } else { "" };
            format!("{}={}{}{star}", step.name, record.state.name(), reason.unwrap_or_default())
        });
        format!("{}: {}", job.status, steps.collect::<Vec<_>>().join(" "))
    }

    /// Returns the description of a job's end reason.
    pub(crate) fn detail(&self, id: JobId) -> String {
        self.job(id).end_reason().map_or_default(|reason| reason.detail.to_string())
    }

    /// Claims as many jobs as one claim can, and returns them.
    pub(crate) fn claim(&mut self) -> Vec<Arc<Job>> {
        let known = self.events.len();
        self.ok(Command::claim(worker(), self.epoch, u32::MAX));
        let claimed = |event: &Event| {
            if let Event::Claimed(job) = event { Some(Arc::clone(job)) } else { None }
        };
        self.events.iter().skip(known).filter_map(claimed).collect()
    }

    /// Ends the process of a running job. An empty `result` means none.
    pub(crate) fn end(&mut self, job: JobId, cause: ExitCause, code: i32, result: &str) {
        let lease = self.job(job).lease().expect("the job is running");
        let result = (!result.is_empty()).then(|| Arc::new(JobResult::Inline(result.into())));
        let runs = vec![Finished {
            result_encoding: None,
            job,
            lease,
            exit: Exit { cause, code, signal: None },
            result,
            usage: None,
            output: None,
            error_line: None,
        }];
        let reply =
            self.ok(Command::Finish { worker: worker(), epoch: self.epoch, runs, claim: None });
        assert_eq!(reply, Reply::Finished { runs: vec![Ok(())], claimed: 0 });
    }

    pub(crate) fn exit(&mut self, job: JobId, code: i32, result: &str) {
        self.end(job, ExitCause::Own, code, result);
    }

    /// Claims what is due, and lets the process of a step exit.
    pub(crate) fn run(&mut self, run: JobId, name: &str, code: i32, result: &str) {
        self.claim();
        self.exit(self.step(run, name).id, code, result);
    }

    /// Reports that the worker has stopped the process of a canceled step.
    pub(crate) fn stop(&mut self, run: JobId, name: &str) {
        self.end(self.step(run, name).id, ExitCause::Canceled, -1, "");
    }

    pub(crate) fn decide(&mut self, job: JobId, is_approved: bool) -> Result<Reply, Refusal> {
        let decision = Decision {
            is_approved,
            by: "ann".to_owned(),
            comment: "seen".to_owned(),
            result: None,
        };
        self.apply(Command::Decide { job, decision: Box::new(decision) })
    }
}
