//! A scripted client and worker, which propose their commands through any replica.

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use stint_consensus::Replica;
use stint_core::{
    ActionOffer, CapacityMap, Command, Epoch, Exit, ExitCause, Finished, Incarnation, Job, JobId,
    JobSpec, LeaseId, Line, NewJob, Previous, Registration, Reply, Span, State, Stream, WorkerId,
};

/// A lease TTL that never expires during a test.
pub const LONG: Span = Span::from_ms(600_000);

/// A worker that runs no processes.
#[derive(Clone, Copy)]
pub struct FakeWorker {
    pub id: WorkerId,
    pub epoch: Epoch,
}

impl FakeWorker {
    /// Registers the replica's own worker, which offers the action `say`.
    pub async fn register(replica: &Replica, ttl: Span) -> Self {
        let capacity = [("slots".to_owned(), 1_000)].into_iter().collect();
        let new = Registration { capacity, ttl, ..registration(replica.id(), ["say"]) };
        Self::register_as(replica, new).await
    }

    pub async fn register_as(replica: &Replica, registration: Registration) -> Self {
        let id = registration.worker;
        let Reply::Registered { epoch } = propose(replica, Command::Register(registration)).await
        else {
            panic!("the worker is not registered");
        };
        propose(replica, Command::Confirm { worker: id, epoch }).await;
        Self { id, epoch }
    }

    pub async fn heartbeat(self, replica: &Replica) {
        propose(replica, Command::Heartbeat { worker: self.id, epoch: self.epoch }).await;
    }

    /// Claims the next job, which must be `job`.
    pub async fn claim(self, replica: &Replica, job: JobId) -> LeaseId {
        propose(replica, Command::claim(self.id, self.epoch, 1)).await;
        lease_of(replica, job)
    }

    /// Claims all available jobs, which must include `job`.
    pub async fn claim_all(self, replica: &Replica, job: JobId) -> LeaseId {
        propose(replica, Command::claim(self.id, self.epoch, 100)).await;
        lease_of(replica, job)
    }

    /// Appends lines of standard output, starting at line number `first`.
    pub async fn print(self, replica: &Replica, job: (JobId, LeaseId), first: u64, texts: &[&str]) {
        let lines = texts.iter().map(|&text| Line { stream: Stream::Out, text: text.to_owned() });
        self.append(replica, job, first, lines.collect()).await;
    }

    /// Appends the [`line()`] of each number.
    pub async fn print_numbers(
        self,
        replica: &Replica,
        job: (JobId, LeaseId),
        numbers: Range<u64>,
    ) {
        self.append(replica, job, numbers.start, numbers.map(line).collect()).await;
    }

    async fn append(self, replica: &Replica, job: (JobId, LeaseId), first: u64, lines: Vec<Line>) {
        let lines = stint_codec::compress_lines(&lines);
        let (worker, epoch, (job, lease)) = (self.id, self.epoch, job);
        propose(replica, Command::AppendLines { worker, epoch, job, lease, first, lines }).await;
    }

    pub async fn finish(self, replica: &Replica, job: (JobId, LeaseId), code: i32) {
        let runs = vec![exited(job.0, job.1, code)];
        propose(replica, Command::Finish { worker: self.id, epoch: self.epoch, runs, claim: None })
            .await;
    }

    /// Claims a job, appends its output and finishes it.
    pub async fn run(self, replica: &Replica, id: JobId, texts: &[&str], code: i32) {
        let job = (id, self.claim(replica, id).await);
        self.print(replica, job, 0, texts).await;
        self.finish(replica, job, code).await;
    }

    /// Submits a job, and runs it to completion with this many numbered lines.
    pub async fn run_new(self, replica: &Replica, lines: u64) -> Arc<Job> {
        let id = submit(replica).await;
        let job = (id, self.claim_all(replica, id).await);
        self.print_numbers(replica, job, 0..lines).await;
        self.finish(replica, job, 0).await;
        read(replica, id).await
    }
}

fn lease_of(replica: &Replica, job: JobId) -> LeaseId {
    replica.with_state(|state| state.job(job)?.lease()).expect("the job is not running")
}

/// Returns the registration of a new worker that offers these actions and has no capacity.
pub fn registration(
    worker: WorkerId,
    actions: impl IntoIterator<Item = impl AsRef<str>>,
) -> Registration {
    let offers = actions.into_iter().map(|name| (name.as_ref().into(), ActionOffer::default()));
    Registration {
        previous: Previous::default(),
        worker,
        incarnation: Incarnation(1),
        capacity: CapacityMap::default(),
        actions: offers.collect(),
        ttl: LONG,
        profile: None,
    }
}

/// Returns the report of a run whose process exited with this code.
pub fn exited(job: JobId, lease: LeaseId, code: i32) -> Finished {
    let exit = Exit { cause: ExitCause::Own, code, signal: None };
    Finished {
        result_encoding: None,
        job,
        lease,
        exit,
        result: None,
        usage: None,
        output: None,
        error_line: None,
    }
}

/// Returns the output line with this number.
pub fn line(number: u64) -> Line {
    Line { stream: Stream::Out, text: format!("line {number}") }
}

/// Proposes a command, and panics on an error or a refusal.
pub async fn propose(replica: &Replica, command: Command) -> Reply {
    let shown = format!("{command:?}");
    let outcome = replica.propose(command).await;
    let outcome = outcome.unwrap_or_else(|error| panic!("{shown}: {error}"));
    outcome.unwrap_or_else(|refusal| panic!("{shown}: {refusal}"))
}

/// Builds the submission of a job of `say`, as a client would.
pub fn new_job(replica: &Replica) -> (JobId, Command) {
    static LAST: AtomicU64 = AtomicU64::new(1);
    let number = LAST.fetch_add(1, Ordering::Relaxed);
    let id = JobId::from_bytes(u128::from(number).to_be_bytes());
    let parameters = Some([("n".to_owned(), number.to_string())].into());
    let spec = JobSpec { parameters, ..JobSpec::of("say") };
    (id, Command::Submit(NewJob::new(id, replica.with_state(State::sequence), spec)))
}

pub async fn submit(replica: &Replica) -> JobId {
    let (id, command) = new_job(replica);
    propose(replica, command).await;
    id
}

/// Reads a job linearizably, and panics if it does not exist.
pub async fn read(replica: &Replica, id: JobId) -> Arc<Job> {
    let job = replica.job(id).await.expect("the cluster is unavailable");
    job.unwrap_or_else(|| panic!("no job {id} on {replica:?}"))
}
