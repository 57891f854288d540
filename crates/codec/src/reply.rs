//! Encodes the replies and refusals that the leader returns to a forwarding replica.

use std::sync::Arc;

use prost::Message as _;
use stint_core::{Accepted, CronKey, Epoch, JobId, Refusal, Reply, TokenId, WorkerId};
use stint_proto::peer::v1 as pb;
use stint_proto::peer::v1::answer::Answer as Wire;

use super::job::{from_wire, to_wire};
use super::token::token_id;
use super::{
    DecodeError, Decoded, at, decode, job_bytes, job_id, lease, machines, members, missing, rule,
    worker_id,
};

pub fn encode_answer(answer: &Result<Reply, Refusal>) -> Vec<u8> {
    let answer = match answer {
        Ok(Reply::Ok) => Wire::Done(true),
        Ok(Reply::Submitted(job)) => Wire::Submitted(to_wire(job)),
        Ok(Reply::SubmittedBefore(id)) => Wire::SubmittedBefore(job_bytes(*id)),
        Ok(Reply::Registered { epoch }) => Wire::Registered(epoch.0),
        Ok(Reply::Reconnected { last_lease }) => Wire::Reconnected(last_lease.0),
        Ok(Reply::Claimed { count }) => Wire::Claimed(*count),
        Ok(Reply::LinesAppended { line_count }) => Wire::LinesAppended(*line_count),
        Ok(Reply::Finished(runs)) => Wire::Finished(each(runs)),
        Ok(Reply::Renewed(workers)) => Wire::Renewed(each(workers)),
        Ok(Reply::SubmittedAll(jobs)) => Wire::SubmittedAll(pb::BatchAnswers {
            ids: jobs.iter().flat_map(|job| job.id.to_bytes()).collect(),
            is_new: jobs.iter().map(|job| job.is_new).collect(),
        }),
        Ok(Reply::Bulk(jobs)) => {
            Wire::Bulk(pb::BulkAnswers { jobs: jobs.iter().map(bulk_answer).collect() })
        }
        Err(refused) => Wire::Refusal(refusal(refused)),
    };
    pb::Answer { answer: Some(answer) }.encode_to_vec()
}

pub fn decode_answer(bytes: &[u8]) -> Decoded<Result<Reply, Refusal>> {
    let answer: pb::Answer = decode("answer", bytes)?;
    Ok(Ok(match answer.answer.ok_or_else(|| missing("answer"))? {
        Wire::Done(_) => Reply::Ok,
        Wire::Submitted(job) => Reply::Submitted(Arc::new(from_wire(job)?)),
        Wire::SubmittedBefore(id) => Reply::SubmittedBefore(job_id(&id)?),
        Wire::Registered(epoch) => Reply::Registered { epoch: Epoch(epoch) },
        Wire::Reconnected(last) => Reply::Reconnected { last_lease: lease(last) },
        Wire::Claimed(count) => Reply::Claimed { count },
        Wire::LinesAppended(line_count) => Reply::LinesAppended { line_count },
        Wire::Finished(answers) => Reply::Finished(each_of(answers)?),
        Wire::Renewed(answers) => Reply::Renewed(each_of(answers)?),
        Wire::SubmittedAll(answers) => Reply::SubmittedAll(batch_of(answers)?),
        Wire::Bulk(answers) => {
            Reply::Bulk(answers.jobs.into_iter().map(bulk_answer_of).collect::<Decoded<_>>()?)
        }
        Wire::Refusal(refused) => return refusal_of(refused).map(Err),
    }))
}

fn each(answers: &[Result<(), Refusal>]) -> pb::FinishAnswers {
    let refusals = answers.iter().map(|answer| answer.as_ref().err().map(refusal));
    pb::FinishAnswers { runs: refusals.map(|refusal| pb::FinishAnswer { refusal }).collect() }
}

fn each_of(answers: pb::FinishAnswers) -> Decoded<Vec<Result<(), Refusal>>> {
    let one = |answer: pb::FinishAnswer| match answer.refusal {
        None => Ok(Ok(())),
        Some(refused) => refusal_of(refused).map(Err),
    };
    answers.runs.into_iter().map(one).collect()
}

fn batch_of(answers: pb::BatchAnswers) -> Decoded<Vec<Accepted>> {
    let ids = answers.ids.chunks(size_of::<JobId>());
    if ids.len() != answers.is_new.len() {
        return Err(DecodeError::new("batch answer", "the id count does not match the job count"));
    }
    ids.zip(answers.is_new).map(|(id, is_new)| Ok(Accepted { id: job_id(id)?, is_new })).collect()
}

fn bulk_answer(answer: &Result<JobId, Refusal>) -> pb::BulkAnswer {
    match answer {
        Ok(job) => pb::BulkAnswer { job: job_bytes(*job), refusal: None },
        Err(refused) => pb::BulkAnswer { job: Vec::new(), refusal: Some(refusal(refused)) },
    }
}

fn bulk_answer_of(answer: pb::BulkAnswer) -> Decoded<Result<JobId, Refusal>> {
    match answer.refusal {
        None => job_id(&answer.job).map(Ok),
        Some(refused) => refusal_of(refused).map(Err),
    }
}

/// Encodes a refusal for the audit log.
pub(super) fn encode_refusal(refused: &Refusal) -> Vec<u8> {
    refusal(refused).encode_to_vec()
}

pub(super) fn decode_refusal(bytes: &[u8]) -> Decoded<Refusal> {
    refusal_of(decode("refusal", bytes)?)
}

fn number(n: usize) -> u64 {
    u64::try_from(n).unwrap_or(u64::MAX)
}

/// Builds a refusal that carries a limit.
fn limited(kind: u32, limit: usize) -> pb::Refusal {
    pb::Refusal { kind, a: number(limit), ..pb::Refusal::default() }
}

/// Builds a refusal that carries a name.
fn about(kind: u32, name: &str) -> pb::Refusal {
    pb::Refusal { kind, text: name.to_owned(), ..pb::Refusal::default() }
}

/// Builds a refusal that carries two numbers.
fn numbers(kind: u32, a: u64, b: u64) -> pb::Refusal {
    pb::Refusal { kind, a, b, ..pb::Refusal::default() }
}

/// Builds the refusal of one change in a declaration, with the nested reason.
fn change_refusal(of: &str, reason: &Refusal) -> pb::Refusal {
    pb::Refusal { why: Some(Box::new(refusal(reason))), ..about(321, of) }
}

#[expect(clippy::too_many_lines, reason = "one arm for each refusal")]
fn refusal(refused: &Refusal) -> pb::Refusal {
    let empty = pb::Refusal::default();
    match refused {
        Refusal::NoSuchJob(id) => about_job(1, *id),
        Refusal::NoSuchWorker(id) => pb::Refusal { kind: 2, worker: id.get(), ..empty },
        Refusal::NoSuchAction(name) => pb::Refusal { kind: 3, text: name.clone(), ..empty },
        Refusal::BadParameter { action, parameter, problem } => {
            pb::Refusal { texts: vec![parameter.clone(), problem.clone()], ..about(60, action) }
        }
        Refusal::IdTaken(id) => about_job(4, *id),
        Refusal::SubmitTooLate(id) => about_job(5, *id),
        Refusal::QueueFull { limit } => pb::Refusal { kind: 6, a: number(*limit), ..empty },
        Refusal::TooManyShapes { action, limit } => {
            pb::Refusal { kind: 7, text: action.clone(), a: number(*limit), ..empty }
        }
        Refusal::OverLimit { what, got, limit } => {
            pb::Refusal { kind: 8, text: what.to_string(), a: *got, b: *limit, ..empty }
        }
        Refusal::LeaseTooShort { got, limit } => numbers(9, *got, *limit),
        Refusal::StaleLease { job, lease } => pb::Refusal { a: lease.0, ..about_job(10, *job) },
        Refusal::StaleEpoch { worker, epoch } => about_worker(11, *worker, epoch.0),
        Refusal::Renewed { worker, renewal } => about_worker(12, *worker, *renewal),
        Refusal::NotConfirmed(id) => about_worker(13, *id, 0),
        Refusal::TooManyWorkers { limit } => pb::Refusal { kind: 14, a: number(*limit), ..empty },
        Refusal::LineGap { job, expected, got } => {
            pb::Refusal { kind: 15, job: job_bytes(*job), a: *expected, b: *got, ..empty }
        }
        Refusal::TooManyLines { job } => about_job(16, *job),
        Refusal::NoSuchCron(cron) => about_cron(17, cron),
        Refusal::NoSuchActionConfig(action) => about(18, action),
        Refusal::TooManyCrons { limit } => pb::Refusal { kind: 19, a: number(*limit), ..empty },
        Refusal::TooManyActionConfigs { limit } => limited(20, *limit),
        Refusal::NextRunTooEarly { next_run, anchor } => {
            numbers(21, next_run.as_ms(), anchor.as_ms())
        }
        Refusal::NoMoreChildren(id) => about_job(50, *id),
        Refusal::TooManyChildren { root, limit } => {
            pb::Refusal { kind: 51, job: job_bytes(*root), a: number(*limit), ..empty }
        }
        Refusal::NoSuchToken(id) => pb::Refusal { kind: 30, token: token_bytes(*id), ..empty },
        Refusal::TokenTaken(id) => pb::Refusal { kind: 31, token: token_bytes(*id), ..empty },
        Refusal::TooManyTokens { limit } => pb::Refusal { kind: 32, a: number(*limit), ..empty },
        Refusal::LastAdmin(id) => pb::Refusal { kind: 33, token: token_bytes(*id), ..empty },
        Refusal::TokenExpiresTooEarly { expires_at, now } => {
            numbers(34, expires_at.as_ms(), now.as_ms())
        }
        Refusal::BadUser(user) => pb::Refusal { kind: 35, text: user.clone(), ..empty },
        Refusal::ClusterIsOpen => pb::Refusal { kind: 36, ..empty },
        Refusal::QueueTooLarge { limit } => pb::Refusal { kind: 37, a: *limit, ..empty },
        Refusal::RetentionChanged => pb::Refusal { kind: 90, ..empty },
        Refusal::TicksChanged(cron) => about_cron(250, cron),
        Refusal::BadCronName(name) => about(270, name),
        Refusal::DeclarationsChanged { revision } => {
            pb::Refusal { kind: 320, a: *revision, ..empty }
        }
        Refusal::Change { of, refusal: reason } => change_refusal(of, reason),
        Refusal::BuiltInAction(action) => about(322, action),
        Refusal::NoSuchCalendar { calendar, cron } => about_calendar(330, calendar, cron),
        Refusal::CalendarInUse { calendar, cron } => about_calendar(331, calendar, cron),
        Refusal::ExpiresTooEarly { job, expires_at, due_at } => {
            pb::Refusal { a: expires_at.as_ms(), b: due_at.as_ms(), ..about_job(80, *job) }
        }
        Refusal::Undeclared(key) => pb::Refusal { kind: 400, rule: Some(rule::key(key)), ..empty },
        Refusal::NotFinished(id) => about_job(81, *id),
        Refusal::TooManyPausedQueues { limit } => limited(82, *limit),
        Refusal::Members(refused) => members::refusal(refused),
        Refusal::RemoteWorkers(refused) => machines::refusal(refused),
        Refusal::WorkerInUse(id) => about_worker(500, *id, 0),
        Refusal::WorkerAlive(id) => about_worker(620, *id, 0),
        Refusal::BadLabels(reason) => about(501, reason),
        Refusal::NoWorkerFor(action) => about(502, action),
        Refusal::InBatch { index, refusal: reason } => in_batch(*index, reason),
    }
}

/// Builds a refusal that carries a cron's action and optional name.
fn about_cron(kind: u32, cron: &CronKey) -> pb::Refusal {
    let texts = cron.name.iter().map(String::from).collect();
    pb::Refusal { kind, text: cron.action.to_string(), texts, ..pb::Refusal::default() }
}

/// Builds a refusal that carries a calendar name, followed by the cron's name.
fn about_calendar(kind: u32, calendar: &str, cron: &CronKey) -> pb::Refusal {
    let mut refused = about_cron(kind, cron);
    refused.texts.insert(0, calendar.to_owned());
    refused
}

fn calendar_of(mut refused: pb::Refusal) -> Decoded<(String, CronKey)> {
    if refused.texts.is_empty() {
        return Err(missing("refusal calendar"));
    }
    Ok((refused.texts.remove(0), cron_of(refused)))
}

fn cron_of(refused: pb::Refusal) -> CronKey {
    CronKey { action: refused.text.into(), name: refused.texts.into_iter().next().map(Into::into) }
}

fn in_batch(index: usize, reason: &Refusal) -> pb::Refusal {
    pb::Refusal { why: Some(Box::new(refusal(reason))), ..numbers(503, number(index), 0) }
}

fn about_worker(kind: u32, worker: WorkerId, a: u64) -> pb::Refusal {
    pb::Refusal { worker: worker.get(), ..numbers(kind, a, 0) }
}

fn about_job(kind: u32, job: JobId) -> pb::Refusal {
    pb::Refusal { kind, job: job_bytes(job), ..pb::Refusal::default() }
}

fn token_bytes(id: TokenId) -> Vec<u8> {
    id.to_bytes().to_vec()
}

#[expect(clippy::too_many_lines, reason = "one arm for each refusal")]
fn refusal_of(refused: pb::Refusal) -> Decoded<Refusal> {
    let job = || job_id(&refused.job);
    let worker = || worker_id(refused.worker);
    let token = || token_id(&refused.token);
    let size = |n: u64| usize::try_from(n).unwrap_or(usize::MAX);
    Ok(match refused.kind {
        1 => Refusal::NoSuchJob(job()?),
        2 => Refusal::NoSuchWorker(worker()?),
        3 => Refusal::NoSuchAction(refused.text),
        4 => Refusal::IdTaken(job()?),
        5 => Refusal::SubmitTooLate(job()?),
        6 => Refusal::QueueFull { limit: size(refused.a) },
        7 => Refusal::TooManyShapes { action: refused.text, limit: size(refused.a) },
        8 => Refusal::OverLimit { what: refused.text.into(), got: refused.a, limit: refused.b },
        9 => Refusal::LeaseTooShort { got: refused.a, limit: refused.b },
        10 => Refusal::StaleLease { job: job()?, lease: lease(refused.a) },
        11 => Refusal::StaleEpoch { worker: worker()?, epoch: Epoch(refused.a) },
        12 => Refusal::Renewed { worker: worker()?, renewal: refused.a },
        13 => Refusal::NotConfirmed(worker()?),
        14 => Refusal::TooManyWorkers { limit: size(refused.a) },
        15 => Refusal::LineGap { job: job()?, expected: refused.a, got: refused.b },
        16 => Refusal::TooManyLines { job: job()? },
        17 => Refusal::NoSuchCron(cron_of(refused)),
        18 => Refusal::NoSuchActionConfig(refused.text),
        19 => Refusal::TooManyCrons { limit: size(refused.a) },
        20 => Refusal::TooManyActionConfigs { limit: size(refused.a) },
        21 => Refusal::NextRunTooEarly { next_run: at(refused.a), anchor: at(refused.b) },
        30 => Refusal::NoSuchToken(token()?),
        31 => Refusal::TokenTaken(token()?),
        32 => Refusal::TooManyTokens { limit: size(refused.a) },
        33 => Refusal::LastAdmin(token()?),
        34 => Refusal::TokenExpiresTooEarly { expires_at: at(refused.a), now: at(refused.b) },
        35 => Refusal::BadUser(refused.text),
        36 => Refusal::ClusterIsOpen,
        50 => Refusal::NoMoreChildren(job()?),
        51 => Refusal::TooManyChildren { root: job()?, limit: size(refused.a) },
        37 => Refusal::QueueTooLarge { limit: refused.a },
        60 => {
            let [parameter, problem] = <[String; 2]>::try_from(refused.texts)
                .map_err(|texts| DecodeError::new("refusal", format!("{} texts", texts.len())))?;
            Refusal::BadParameter { action: refused.text, parameter, problem }
        }
        90 => Refusal::RetentionChanged,
        80 => Refusal::ExpiresTooEarly {
            job: job()?,
            expires_at: at(refused.a),
            due_at: at(refused.b),
        },
        81 => Refusal::NotFinished(job()?),
        82 => Refusal::TooManyPausedQueues { limit: size(refused.a) },
        250 => Refusal::TicksChanged(cron_of(refused)),
        270 => Refusal::BadCronName(refused.text),
        320 => Refusal::DeclarationsChanged { revision: refused.a },
        321 => {
            let reason = refused.why.ok_or_else(|| missing("nested refusal"))?;
            Refusal::Change { of: refused.text, refusal: Box::new(refusal_of(*reason)?) }
        }
        322 => Refusal::BuiltInAction(refused.text),
        330 => calendar_of(refused)
            .map(|(calendar, cron)| Refusal::NoSuchCalendar { calendar, cron })?,
        331 => calendar_of(refused)
            .map(|(calendar, cron)| Refusal::CalendarInUse { calendar, cron })?,
        400 => Refusal::Undeclared(rule::key_of(refused.rule)?),
        500 => Refusal::WorkerInUse(worker()?),
        501 => Refusal::BadLabels(refused.text),
        502 => Refusal::NoWorkerFor(refused.text),
        503 => {
            let reason = refused.why.ok_or_else(|| missing("nested refusal"))?;
            Refusal::InBatch { index: size(refused.a), refusal: Box::new(refusal_of(*reason)?) }
        }
        510..=519 => machines::refusal_of(&refused)?.into(),
        620 => Refusal::WorkerAlive(worker()?),
        140..=149 | 225..=229 => members::refusal_of(&refused)?.into(),
        other => return Err(DecodeError::new("refusal", other)),
    })
}
