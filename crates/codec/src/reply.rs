//! Encodes the replies and refusals that the leader returns to a forwarding replica.

use prost::Message as _;
use stint_core::{
    Accepted, CronKey, JobId, Level, MembersRefusal, Refusal, RemoteWorkerRefusal, Reply,
    SecretRefusal,
};
use stint_proto::peer::v1 as pb;
use stint_proto::peer::v1::answer::Answer as Wire;

use crate::convert::{Convert, array, from_wire, required};
use crate::{DecodeError, Decoded, decode, missing};

/// Encodes the reply or refusal for a command.
pub fn encode_answer(answer: &Result<Reply, Refusal>) -> Vec<u8> {
    let answer = match answer {
        Ok(Reply::Ok) => Wire::Done(true),
        Ok(Reply::Submitted(job)) => Wire::Submitted(job.to_wire()),
        Ok(Reply::SubmittedBefore(id)) => Wire::SubmittedBefore(id.to_wire()),
        Ok(Reply::Registered { epoch }) => Wire::Registered(epoch.0),
        Ok(Reply::Reconnected { last_lease }) => Wire::Reconnected(last_lease.0),
        Ok(Reply::Claimed { count }) => Wire::Claimed(*count),
        Ok(Reply::LinesAppended { line_count }) => Wire::LinesAppended(*line_count),
        Ok(Reply::Finished { runs, claimed }) => {
            Wire::Finished(pb::FinishAnswers { runs: runs.to_wire(), claimed: *claimed })
        }
        Ok(Reply::Renewed(all)) => {
            Wire::Renewed(pb::FinishAnswers { runs: all.to_wire(), claimed: 0 })
        }
        Ok(Reply::SubmittedAll(jobs)) => Wire::SubmittedAll(jobs.to_wire()),
        Ok(Reply::Bulk(jobs)) => Wire::Bulk(pb::BulkAnswers { jobs: jobs.to_wire() }),
        Ok(Reply::Numbered(all)) => Wire::Numbered(pb::ChildNumbers { numbers: all.clone() }),
        Ok(Reply::TooLate) => Wire::TooLate(true),
        Err(refusal) => Wire::Refusal(refusal.to_wire()),
    };
    pb::Answer { answer: Some(answer) }.encode_to_vec()
}

/// Decodes the reply or refusal for a command.
pub fn decode_answer(bytes: &[u8]) -> Decoded<Result<Reply, Refusal>> {
    let answer: pb::Answer = decode("answer", bytes)?;
    Ok(Ok(match answer.answer.ok_or_else(|| missing("answer"))? {
        Wire::Done(_) => Reply::Ok,
        Wire::Submitted(job) => Reply::Submitted(from_wire(job)?),
        Wire::SubmittedBefore(id) => Reply::SubmittedBefore(from_wire(id)?),
        Wire::Registered(epoch) => Reply::Registered { epoch: from_wire(epoch)? },
        Wire::Reconnected(last) => Reply::Reconnected { last_lease: from_wire(last)? },
        Wire::Claimed(count) => Reply::Claimed { count },
        Wire::LinesAppended(line_count) => Reply::LinesAppended { line_count },
        Wire::Finished(all) => Reply::Finished { runs: from_wire(all.runs)?, claimed: all.claimed },
        Wire::Renewed(answers) => Reply::Renewed(from_wire(answers.runs)?),
        Wire::SubmittedAll(answers) => Reply::SubmittedAll(from_wire(answers)?),
        Wire::Bulk(answers) => Reply::Bulk(from_wire(answers.jobs)?),
        Wire::Numbered(all) => Reply::Numbered(all.numbers),
        Wire::TooLate(_) => Reply::TooLate,
        Wire::Refusal(refusal) => return from_wire(refusal).map(Err),
    }))
}

tagged! {
    Refusal => Refusal by wire.kind, "refusal" {
        1 => NoSuchJob(job),
        2 => NoSuchWorker(worker),
        3 => NoSuchAction(text),
        4 => IdTaken(job),
        5 => SubmitTooLate(job),
        6 => QueueFull { limit: a },
        7 => TooManyShapes { action: text, limit: a },
        8 => OverLimit { what: text, got: a, limit: b },
        9 => LeaseTooShort { got: a, limit: b },
        10 => StaleLease { job, lease: a },
        11 => StaleEpoch { worker, epoch: a },
        12 => Renewed { worker, renewal: a },
        13 => NotConfirmed(worker),
        14 => TooManyWorkers { limit: a },
        15 => LineGap { job, expected: a, got: b },
        16 => TooManyLines { job },
        17 => NoSuchCron(cron: (text, texts)),
        18 => NoSuchActionConfig(text),
        19 => TooManyCrons { limit: a },
        20 => TooManyActionConfigs { limit: a },
        21 => NextRunTooEarly { next_run: a, anchor: b },
        30 => NoSuchToken(token),
        31 => TokenTaken(token),
        32 => TooManyTokens { limit: a },
        33 => LastAdmin(token),
        34 => TokenExpiresTooEarly { expires_at: a, now: b },
        35 => BadUser(text),
        36 => ClusterIsOpen {},
        37 => QueueTooLarge { limit: a },
        38 => CredentialRetired {},
        50 => NoMoreChildren(job),
        51 => TooManyChildren { root: job, limit: a },
        80 => ExpiresTooEarly { job, expires_at: a, due_at: b },
        81 => NotFinished(job),
        82 => TooManyPausedQueues { limit: a },
        90 => RetentionChanged {},
        91 => LogTimeChanged {},
        250 => TicksChanged(cron: (text, texts)),
        270 => BadCronName(text),
        320 => DeclarationsChanged { revision: a },
        321 => Change { of: text, refusal: why },
        322 => BuiltInAction(text),
        400 => Undeclared(rule),
        500 => WorkerInUse(worker),
        501 => BadLabels(text),
        502 => NoWorkerFor(text),
        503 => InBatch { index: a, refusal: why },
        620 => WorkerAlive(worker),
        700 => BadStep { workflow: text, error: texts },
        701 => BadRun { action: text, problem },
        702 => BadPredecessor { job, problem: text },
        703 => PredecessorEnded(job),
        704 => NotAwaitingApproval(job),
        705 => BeingResumed(job),
        1200 => AlreadyHandled(job),
        800 => BackfillRunning(cron: (text, texts)),
        850 => NoRole(text),
        900 => NoSuchTeam(text),
        901 => TeamQueueFull { team: text, limit: a },
        115 => OverQuota { team: text, quota: problem, needed: a, limit: b },
        902 => OutsideTeam { team: text, what: problem },
    }
    encode {
        Self::BadParameter { action, parameter, problem } => {
            let (text, texts) = (action.to_wire(), vec![parameter.clone(), problem.clone()]);
            pb::Refusal { kind: 60, text, texts, ..pb::Refusal::default() }
        }
        Self::NoSuchCalendar { calendar, cron } => about_calendar(330, calendar, cron),
        Self::CalendarInUse { calendar, cron } => about_calendar(331, calendar, cron),
        Self::Members(refusal) => refusal.to_wire(),
        Self::RemoteWorkers(refusal) => refusal.to_wire(),
        Self::Secrets(refusal) => refusal.to_wire(),
    }
    decode {
        60 => {
            let [parameter, problem] = <[String; 2]>::try_from(wire.texts)
                .map_err(|texts| DecodeError::new("refusal", format!("{} texts", texts.len())))?;
            Ok(Self::BadParameter { action: from_wire(wire.text)?, parameter, problem })
        }
        330 => calendar_of(wire).map(|(calendar, cron)| Self::NoSuchCalendar { calendar, cron }),
        331 => calendar_of(wire).map(|(calendar, cron)| Self::CalendarInUse { calendar, cron }),
        140..=149 | 225..=229 => from_wire(wire).map(Self::Members),
        510..=519 => from_wire(wire).map(Self::RemoteWorkers),
        950..=959 => from_wire(wire).map(Self::Secrets),
    }
}

tagged! {
    MembersRefusal => Refusal by wire.kind, "refusal" {
        140 => NoSuchInvitation {},
        141 => InvitationExpired(a),
        142 => InvitationTaken(worker),
        143 => InvitationTime {},
        144 => DuplicateInvitation {},
        145 => TooManyInvitations { limit: a },
        146 => ReplicaRemoved(worker),
        225 => TooOld { replica: worker, newest_level: a, level: b },
        226 => JoinInProgress { replica: worker, newest_level: a },
        227 => Standby(worker),
    }
}

tagged! {
    RemoteWorkerRefusal => Refusal by wire.kind, "refusal" {
        510 => NoSuchInvitation {},
        511 => InvitationExpired(a),
        512 => InvitationUsedUp { uses: a },
        513 => BadInvitation {},
        514 => DuplicateInvitation {},
        515 => TooManyInvitations {},
        516 => IdInUse(worker),
        517 => Revoked(worker),
        518 => Forgotten(worker),
        519 => NotRemote(worker),
    }
}

tagged! {
    SecretRefusal => Refusal by wire.kind, "refusal" {
        950 => NoSuchSecret(text),
        951 => BadName {},
        952 => TooLarge(text),
        953 => Changed {},
        954 => TeamHasSecrets(text),
    }
}

convert! {
    // The numbers in a refusal are only shown, so they saturate.
    usize => u64 { |n| u64::try_from(*n).unwrap_or(u64::MAX), |n| Ok(n.try_into().unwrap_or(Self::MAX)) }
    u32 => u64 { |n| u64::from(*n), |n| Ok(n.try_into().unwrap_or(Self::MAX)) }
    Level => u64 { |level| level.get().into(), |number| from_wire(number).map(Self::new) }
    CronKey => (String, Vec<String>) {
        |Self { action, name }| (action.to_wire(), name.iter().map(Convert::to_wire).collect()),
        |(action, names)| Ok(Self { action: from_wire(action)?, name: from_wire(names.into_iter().next())? }),
    }
    Refusal => Option<Box<pb::Refusal>> {
        |refusal| Some(Box::new(refusal.to_wire())),
        |wire| required(wire.map(|nested| *nested), "nested refusal"),
    }
    /// The audit log stores a refusal as bytes.
    Refusal => Vec<u8> {
        |refusal| Convert::<pb::Refusal>::to_wire(refusal).encode_to_vec(),
        |bytes| from_wire(decode::<pb::Refusal>("refusal", &bytes)?),
    }
    Result<(), Refusal> => pb::FinishAnswer {
        |answer| pb::FinishAnswer { refusal: answer.as_ref().err().map(Convert::to_wire) },
        |wire| wire.refusal.map_or(Ok(Ok(())), |refusal| from_wire(refusal).map(Err)),
    }
    Result<JobId, Refusal> => pb::BulkAnswer {
        |answer| match answer {
            Ok(job) => pb::BulkAnswer { job: job.to_wire(), refusal: None },
            Err(refusal) => pb::BulkAnswer { job: Vec::new(), refusal: Some(refusal.to_wire()) },
        },
        |wire| match wire.refusal {
            None => from_wire(wire.job).map(Ok),
            Some(refusal) => from_wire(refusal).map(Err),
        },
    }
}

impl Convert<pb::BatchAnswers> for Vec<Accepted> {
    fn to_wire(&self) -> pb::BatchAnswers {
        let ids = self.iter().flat_map(|job| job.id.to_bytes()).collect();
        pb::BatchAnswers { ids, is_new: self.iter().map(|job| job.is_new).collect() }
    }

    fn from_wire(answers: pb::BatchAnswers) -> Decoded<Self> {
        let ids = answers.ids.chunks(size_of::<JobId>());
        if ids.len() != answers.is_new.len() {
            let reason = "the id count does not match the job count";
            return Err(DecodeError::new("batch answer", reason));
        }
        let ids = ids.map(|id| array("job id", id).map(JobId::from_bytes));
        ids.zip(answers.is_new).map(|(id, is_new)| Ok(Accepted { id: id?, is_new })).collect()
    }
}

/// Builds a refusal that carries a calendar name, followed by the cron's name.
fn about_calendar(kind: u32, calendar: &str, cron: &CronKey) -> pb::Refusal {
    let (text, mut texts): (String, Vec<String>) = cron.to_wire();
    texts.insert(0, calendar.to_owned());
    pb::Refusal { kind, text, texts, ..pb::Refusal::default() }
}

fn calendar_of(mut wire: pb::Refusal) -> Decoded<(String, CronKey)> {
    if wire.texts.is_empty() {
        return Err(missing("refusal calendar"));
    }
    Ok((wire.texts.remove(0), from_wire((wire.text, wire.texts))?))
}
