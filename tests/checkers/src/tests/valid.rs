//! Builds a valid history by applying commands to the real state machine.

mod features;

use std::sync::Arc;
use std::time::Duration;

use stint_core::{
    ActionOffer, CapacityMap, Command, CronId, CronPolicy, Declare, DeclaredChange, Epoch, Event,
    Exit, ExitCause, Finished, Firing, Incarnation, Job, JobId, JobSpec, LeaseId, Level, Line,
    NewCron, NewJob, Policy, Registration, Span, State, Step, StepKind, Stream, Timestamp, When,
    WorkerId, Workflow,
};

use crate::{
    Call, CallKind, CallResult, Entry, FinalJob, History, JobResponse, JobSnapshot, KEY,
    ObservedRun, Sizes, WORKFLOW,
};

const EPOCH_MS: u64 = 1_800_000_000_000;
const ACTION: &str = "work";
pub(super) const SLOT: &str = "slot";
const CRON_ACTION: &str = "beat";
const TEAM_ACTION: &str = "web-report";
const STEP: Duration = Duration::from_millis(100);

struct Scenario {
    state: State,
    now: Duration,
    history: History,
}

fn worker(number: u64) -> WorkerId {
    WorkerId::new(number).expect("a small number")
}

pub(super) fn id(number: u8) -> JobId {
    JobId::from_bytes([number; 16])
}

fn need() -> CapacityMap {
    [(SLOT.to_owned(), 1)].into_iter().collect()
}

fn spec(action: &str, key: Option<&str>) -> JobSpec {
    let parameters = key.map(|key| [(KEY.to_owned(), key.to_owned())].into_iter().collect());
    JobSpec {
        action: action.into(),
        parameters,
        capacity_map: Some(need()),
        deadline: None,
        stop_timeout: None,
    }
}

impl Scenario {
    fn time(&self) -> Timestamp {
        Timestamp::from_ms(EPOCH_MS + u64::try_from(self.now.as_millis()).unwrap_or(0))
    }

    /// Applies a command and records its entry.
    fn apply(&mut self, command: Command) -> Vec<Event> {
        self.now += STEP;
        let outcome = self.state.apply(self.time(), command);
        outcome.reply.unwrap_or_else(|refusal| panic!("refused: {refusal}"));
        let index = self.history.entries.last_key_value().map_or(1, |(index, _)| index + 1);
        let entry = Entry {
            at: self.now,
            term: 1,
            command: Some(index),
            state: index,
            jobs: self.state.jobs().map(|job| JobSnapshot::of(job)).collect(),
            sizes: Sizes { live: self.state.jobs().len(), debug_bytes: 100, ..Sizes::default() },
            ..Entry::after(&self.state, &outcome.events)
        };
        self.history.entries.insert(index, entry);
        outcome.events
    }

    /// Records a call that started shortly before now.
    fn call(&mut self, job: JobId, kind: CallKind, result: CallResult) {
        let started = self.now.saturating_sub(STEP / 2);
        self.now += STEP / 4;
        let via = "one".to_owned();
        self.history.calls.push(Call {
            via,
            started,
            ended: self.now,
            job: Some(job),
            kind,
            result,
        });
        self.now += STEP;
    }

    fn read(&mut self, job: &Job) {
        let (status, updated) = (job.status.name().to_owned(), job.last_updated);
        let response = JobResponse { status, updated, attempt: job.extra().attempt_count };
        self.call(job.id, CallKind::Read, CallResult::Success(Some(response)));
    }

    fn submit(&mut self, number: u8) {
        self.submit_with(number, |_| {});
    }

    fn submit_with(&mut self, number: u8, adjust: impl FnOnce(&mut JobSpec)) {
        let key = format!("alice-{number}");
        let mut new = NewJob {
            id: id(number),
            id_sequence: self.state.sequence(),
            spec: spec(ACTION, Some(&key)),
            scheduled_at: None,
            retries: None,
            parent: None,
            policy: Policy::default(),
            retry_from: None,
            retry_chain: None,
            start: None,
            extra: None,
            origin: None,
        };
        adjust(&mut new.spec);
        self.apply(Command::Submit(new));
        self.call(id(number), CallKind::Submit(key), CallResult::Success(None));
    }

    /// Claims the next due job for a worker and starts its run.
    fn start_run(&mut self, worker_number: u64) -> Job {
        let events = self.apply(Command::claim(worker(worker_number), Epoch(1), 1));
        let claimed = events.iter().find_map(|event| match event {
            Event::Claimed(job) => Some(Job::clone(job)),
            _ => None,
        });
        let job = claimed.expect("a job is due");
        let lease = job.lease().unwrap_or_default();
        self.now += STEP / 10;
        let run = ObservedRun {
            job: job.id,
            lease,
            worker: worker(worker_number),
            started: self.now,
            ended: None,
            code: None,
        };
        self.history.runs.push(run);
        job
    }

    fn write(&mut self, worker_number: u64, job: &Job, first: u64, texts: &[&str]) {
        let lease = job.lease().unwrap_or_default();
        let lines =
            texts.iter().map(|text| Line { stream: Stream::Out, text: format!("{lease} {text}") });
        let (worker, epoch, lines) = (worker(worker_number), Epoch(1), lines.collect::<Vec<_>>());
        self.apply(Command::AppendLines {
            worker,
            epoch,
            job: job.id,
            lease,
            first,
            lines: lines.into(),
        });
    }

    fn finish(&mut self, worker_number: u64, job: JobId, lease: LeaseId, cause: ExitCause) -> Job {
        let run =
            self.history.runs.iter_mut().find(|run| run.lease == lease).expect("the run exists");
        run.ended = Some(self.now);
        run.code = (cause == ExitCause::Own).then_some(0);
        let exit = Exit { cause, code: 0, signal: None };
        let runs = vec![Finished {
            result_encoding: None,
            job,
            lease,
            exit,
            result: None,
            usage: None,
            output: None,
            error_line: None,
        }];
        let events = self.apply(Command::Finish {
            worker: worker(worker_number),
            epoch: Epoch(1),
            runs,
            claim: None,
        });
        let ended = events.iter().find_map(|event| match event {
            Event::Ended(job) => Some(Job::clone(job)),
            _ => None,
        });
        ended.expect("a job has ended")
    }
}

/// Returns a history with two workers, a cron, a workflow run, and three jobs: one succeeds, one is canceled
/// while running, and one is deleted. A batch, dependants, a backfill and a team's job follow.
pub(super) fn valid_history() -> History {
    let epoch = Timestamp::from_ms(EPOCH_MS);
    let history = History { epoch, lease: Duration::from_secs(4), ..History::default() };
    let state = State::default();
    let mut scenario = Scenario { state, now: Duration::from_secs(1), history };
    scenario.apply(Command::RaiseLevel { to: Level::NEWEST });
    for number in [1, 2] {
        let actions =
            [ACTION, CRON_ACTION, TEAM_ACTION].map(|name| (name.into(), ActionOffer::default()));
        scenario.apply(Command::Register(Registration {
            previous: stint_core::Previous::default(),
            worker: worker(number),
            incarnation: Incarnation(number),
            capacity: [(SLOT.to_owned(), 2)].into_iter().collect(),
            actions: actions.into(),
            ttl: Span::from_ms(600_000),
            profile: None,
        }));
        scenario.apply(Command::Confirm { worker: worker(number), epoch: Epoch(1) });
    }
    run_jobs(&mut scenario);
    run_cron(&mut scenario);
    run_workflow(&mut scenario);
    features::run(&mut scenario);
    record_final_states(&mut scenario);
    scenario.history
}

fn run_jobs(scenario: &mut Scenario) {
    scenario.submit(1);
    let waiting = Job::clone(scenario.state.job(id(1)).expect("the job exists"));
    scenario.read(&waiting);
    let running = scenario.start_run(1);
    scenario.read(&running);
    scenario.write(1, &running, 0, &["0", "1"]);
    scenario.write(1, &running, 2, &["2"]);
    let done = scenario.finish(1, running.id, running.lease().unwrap_or_default(), ExitCause::Own);
    scenario.read(&done);

    scenario.submit(2);
    let running = scenario.start_run(2);
    scenario.apply(Command::Cancel { job: id(2) });
    scenario.call(id(2), CallKind::Cancel, CallResult::Success(None));
    let lease = running.lease().unwrap_or_default();
    scenario.finish(2, running.id, lease, ExitCause::Canceled);

    scenario.submit(3);
    scenario.apply(Command::Delete { job: id(3) });
    scenario.call(id(3), CallKind::Delete, CallResult::Success(None));
}

fn run_cron(scenario: &mut Scenario) {
    let anchor = scenario.time();
    let next = Timestamp::from_ms((anchor.as_ms() / 2_000 + 1) * 2_000);
    scenario.apply(Command::PutCron(Box::new(NewCron {
        id: CronId::from_bytes([9; 16]),
        name: None,
        set: None,
        paused: None,
        spec: spec(CRON_ACTION, None),
        retries: None,
        schedule: "*/2 * * * * *".to_owned(),
        time_zone: None,
        policy: CronPolicy::default(),
        anchor,
        next_run: next,
        undecided: None,
    })));
    for number in 0..2 {
        let cursor = Timestamp::from_ms(next.as_ms() + number * 2_000);
        while scenario.time() < cursor {
            scenario.now += STEP;
        }
        let generation = scenario.state.cron(CRON_ACTION).expect("the cron exists").generation;
        scenario.apply(Command::Fire(vec![Firing {
            kind: None,
            cron: CRON_ACTION.into(),
            generation,
            cursor,
            passed: None,
            ticks: vec![cursor],
            has_more: false,
            times: Vec::new(),
            next_run: Some(Timestamp::from_ms(cursor.as_ms() + 2_000)),
            day: None,
        }]));
        let running = scenario.start_run(1);
        let lease = running.lease().unwrap_or_default();
        scenario.finish(1, running.id, lease, ExitCause::Own);
    }
    scenario.apply(Command::DeleteCron { cron: CRON_ACTION.into(), undecided: None });
}

/// Runs `extract` and then `load`. The step `alert` is skipped, because nothing fails.
fn run_workflow(scenario: &mut Scenario) {
    let step = |name: &str, after: &[&str], when| Step {
        after: after.iter().map(|name| (*name).to_owned()).collect(),
        when,
        ..Step::new(name, StepKind::Action, ACTION)
    };
    let steps = vec![
        step("extract", &[], When::Success),
        step("load", &["extract"], When::Success),
        step("alert", &["extract"], When::Failure),
    ];
    let workflow = Some(Arc::new(Workflow::new(steps).expect("the graph is valid")));
    let offer = ActionOffer { workflow, ..ActionOffer::default() }.into();
    let changes =
        vec![DeclaredChange::PutAction { name: WORKFLOW.into(), definition: String::new(), offer }];
    let revision = scenario.state.revision();
    scenario.apply(Command::Declare(Box::new(Declare { set: "flows".into(), revision, changes })));
    scenario.submit_with(4, |spec| (spec.action, spec.capacity_map) = (WORKFLOW.into(), None));
    for _ in 0..2 {
        let running = scenario.start_run(1);
        scenario.finish(1, running.id, running.lease().unwrap_or_default(), ExitCause::Own);
    }
}

fn record_final_states(scenario: &mut Scenario) {
    let history = &mut scenario.history;
    history.healed_at_index = history.entries.last_key_value().map(|(index, _)| *index);
    history.members = ["one", "two"].map(str::to_owned).into();
    let first = history.runs.first().expect("a run").lease;
    for host in ["one", "two"] {
        for (job, status) in history.statuses() {
            let numbers = if job == id(1) { 0..3 } else { 0..0 };
            let lines = numbers.map(|number| (number, format!("{first} {number}"))).collect();
            let (host, status) = (host.to_owned(), Some(status.name().to_owned()));
            let lines = Some(lines);
            history.final_jobs.push(FinalJob { host, job, status, key: None, record: None, lines });
        }
    }
}
