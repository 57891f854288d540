//! Proposes commands. The leader timestamps them and appends them to the log; a follower forwards them.
//!
//! A command is encoded once, and the same bytes go to followers and disks.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::StreamExt as _;
use futures_util::future::BoxFuture;
use openraft::errors::ClientWriteError;
use openraft::raft::WriteOption;
use stint_codec::{
    Origin, bytes_max, check_unstamped, decode_answer, encode_answer, encode_command, stamp,
    with_origin,
};
use stint_core::{
    Command, Feature, Refusal, RemoteWorkerRefusal, RemoteWorkersChange, Reply, SecretsChange,
};
use stint_failpoint::failpoint;
use stint_proto::peer::v1 as pb;
use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;

use crate::error::Error;
use crate::limits::{FORWARD_BYTES_MAX, LEADER_RETRY_DELAY, PROPOSAL_MIB_PER_TIMEOUT};
use crate::peers::Lane;
use crate::peers::failures::unanswered;
use crate::raft::silence::unless_replaced;
use crate::raft_types::Payload;
use crate::requests::batcher::{BATCH_LIMITS, OUTPUT_LIMITS, run_batcher};
use crate::requests::disk_space::SpaceClass;
use crate::requests::handle::{Forward, ForwardQueues, Proposed, Requests};
use crate::requests::memory::WorkSource;

/// Returns whether a command is safe to repeat. Most are, because they carry job IDs, lease numbers or line
/// numbers. Among the exceptions, a repeated claim takes more jobs. A repeated deletion reports a missing
/// object, or deletes one created in between. A token may have been revoked before it is created again. A
/// compacted job may have been resubmitted under its key.
fn is_idempotent(command: &Command) -> bool {
    match command {
        Command::Secrets(change) => matches!(**change, SecretsChange::Put { .. }),
        Command::Finish { claim, .. } => claim.is_none(),
        Command::Claim { .. }
        | Command::DeleteCron { .. }
        | Command::DeleteActionConfig { .. }
        | Command::CreateToken(_)
        | Command::RevokeToken { .. }
        | Command::Report { .. }
        | Command::ReportConditions(_)
        | Command::Disconnect(_)
        | Command::Decide { .. }
        | Command::EndWaits(_)
        | Command::ReportFullTeams(_)
        | Command::ResetTime(_)
        | Command::ReportLateStart { .. }
        | Command::Compact(_) => false,
        Command::Tick
        | Command::Submit(_)
        | Command::SubmitAll(_)
        | Command::Correct { .. }
        | Command::Update { .. }
        | Command::Cancel { .. }
        | Command::ForceCancel { .. }
        | Command::Delete { .. }
        | Command::Bulk(_)
        | Command::PauseQueue { .. }
        | Command::ResumeQueue { .. }
        | Command::StartMaintenance(_)
        | Command::EndMaintenance { .. }
        | Command::SetCapacity { .. }
        | Command::Drain { .. }
        | Command::Resume { .. }
        | Command::GiveToken { .. }
        | Command::NumberChildren { .. }
        | Command::ReportWaits(_)
        | Command::Register(_)
        | Command::Offer(_)
        | Command::Confirm { .. }
        | Command::Heartbeat { .. }
        | Command::Renew(_)
        | Command::ReportSaturation { .. }
        | Command::ReportProgress { .. }
        | Command::AppendLines { .. }
        | Command::Leave { .. }
        | Command::Expire { .. }
        | Command::PutCron(_)
        | Command::Fire(_)
        | Command::PauseCron { .. }
        | Command::ResumeCron { .. }
        | Command::RunCron { .. }
        | Command::Backfill(_)
        | Command::PutActionConfig(_)
        | Command::Declare(_)
        | Command::SetCheckSecret { .. }
        | Command::TestNotifier { .. }
        | Command::PutSettings(_)
        | Command::Members(_)
        | Command::RemoteWorkers(_)
        | Command::Close { .. }
        | Command::ResetAdmin { .. }
        | Command::ResetAfterRecovery
        | Command::RedateJobs(_)
        | Command::RaiseLevel { .. } => true,
    }
}

impl Requests {
    /// Proposes a command through the leader, within the timeout for its size.
    pub(crate) fn propose<'a>(
        &'a self,
        mut command: Command,
        origin: Option<&'a Origin>,
    ) -> BoxFuture<'a, Result<Result<Reply, Refusal>, Error>> {
        Box::pin(async move {
            // Until the level rises, a worker's results and its next claim are two entries of one commit.
            if !self.level().supports(Feature::SharedProcesses)
                && let Some(claim) = command.take_claim()
            {
                let (finished, claimed) = tokio::join!(biased; self.propose(command, origin), self.propose(claim, origin));
                let claimed = claimed?;
                return Ok(finished?.map(|reply| reply.with_claim(&claimed)));
            }
            self.wait_for_output_queue(&command).await?;
            let started = Instant::now();
            let cutoff = self.limit_output(&mut command).await?;
            self.limit_retries(&mut command).await;
            let outcome = self.propose_until_answered(&command, origin).await;
            if outcome.is_ok() {
                self.proposals.record(started.elapsed());
            } else {
                self.proposals_failed.increment();
            }
            Ok(outcome?.and_then(|reply| cutoff.map_or(Ok(reply), Err)))
        })
    }

    /// Encodes a command, unless it must be refused before it reaches the log.
    pub(crate) async fn prepare(
        &self,
        command: &Command,
        origin: Option<&Origin>,
    ) -> Result<Result<Bytes, Refusal>, Error> {
        self.check_space_to_propose(command)?;
        self.require_level(command).await?;
        if let Err(refusal) = self.check_host_quotas(command).await? {
            return Ok(Err(refusal));
        }
        if let Some(refusal) = self.check_id_not_member(command) {
            return Ok(Err(refusal));
        }
        let bytes_max = bytes_max(command);
        let mut command = encode_command(command);
        if let Some(origin) = origin {
            command = with_origin(&command, origin);
        }
        if command.len() > bytes_max {
            // An entry too large for storage would crash each leader in turn.
            let what = "bytes of the command".into();
            let number = |n: usize| u64::try_from(n).unwrap_or(u64::MAX);
            let (got, limit) = (number(command.len()), number(bytes_max));
            return Ok(Err(Refusal::OverLimit { what, got, limit }));
        }
        Ok(Ok(command))
    }

    pub(super) async fn propose_until_answered(
        &self,
        command: &Command,
        origin: Option<&Origin>,
    ) -> Result<Result<Reply, Refusal>, Error> {
        let repeatable = is_idempotent(command);
        let _reservation = self.reserve_memory(command)?;
        let queue = if command.line_count() > 0 { &self.output_forwards } else { &self.forwards };
        let encoded = match self.prepare(command, origin).await? {
            Ok(encoded) => encoded,
            Err(refusal) => return Ok(Err(refusal)),
        };
        let end = Instant::now() + self.timeout_for(encoded.len());
        let mut unknown = None;
        loop {
            let ready =
                self.node.failure.current_error().map_or_else(|| self.node.check_can_serve(), Err);
            if let Err(error) = ready {
                return Err(with_uncertainty(unknown, error));
            }
            let attempt =
                self.node.failure.interrupt(self.propose_once(queue, command, encoded.clone()));
            let left = end.saturating_duration_since(Instant::now());
            let outcome = match tokio::time::timeout(left, attempt).await {
                Ok(outcome) => outcome.map_err(|failure| Error::Unknown(failure.to_string()))?,
                Err(_) => Proposed::Unknown("the request timed out".to_owned()),
            };
            let reason = match outcome {
                Proposed::Answered(index, answer) => {
                    let applied = self.node.wait_applied(index, end).await;
                    let reason = || Some(format!("entry {index} is committed"));
                    applied.map_err(|error| with_uncertainty(reason(), error))?;
                    // A refusal tells a client that nothing changed, but the earlier attempt may be its cause.
                    let unknown = unknown.filter(|_| origin.is_some() && is_final_refusal(&answer));
                    return unknown.map_or(Ok(answer), |reason| Err(Error::Unknown(reason)));
                }
                Proposed::NotLeader => "none is known".to_owned(),
                Proposed::Refused(error) => return Err(with_uncertainty(unknown, error)),
                Proposed::Unknown(reason) if repeatable => {
                    unknown = Some(reason.clone());
                    reason
                }
                Proposed::Unknown(reason) => return Err(Error::Unknown(reason)),
            };
            if Instant::now() + LEADER_RETRY_DELAY >= end {
                return Err(with_uncertainty(unknown, Error::NoLeader(reason)));
            }
            tokio::time::sleep(LEADER_RETRY_DELAY).await;
        }
    }

    /// Returns the request timeout, extended by the time to send and store a proposal of this size.
    fn timeout_for(&self, bytes: usize) -> Duration {
        let (request, mib) = (self.node.timing.request, u32::try_from(bytes >> 20).unwrap_or(0));
        request + request * mib / PROPOSAL_MIB_PER_TIMEOUT
    }

    /// Rejects a remote worker that uses a member's ID. The state cannot check this, because it does not know
    /// about an initial member that has no worker.
    fn check_id_not_member(&self, command: &Command) -> Option<Refusal> {
        let Command::RemoteWorkers(change) = command else { return None };
        let (RemoteWorkersChange::Admit { worker, .. }
        | RemoteWorkersChange::Enroll { worker, .. }) = **change
        else {
            return None;
        };
        let is_member =
            self.node.applied.read().membership.nodes().any(|(id, _)| *id == worker.get());
        is_member.then(|| RemoteWorkerRefusal::IdInUse(worker).into())
    }

    async fn propose_once(
        &self,
        queue: &mpsc::Sender<Forward>,
        command: &Command,
        encoded: Bytes,
    ) -> Proposed {
        let (answer, answered) = oneshot::channel();
        let Ok(permits) = queue.reserve_many(2).await else {
            return Proposed::Refused(Error::ShuttingDown);
        };
        let forwards =
            [Forward { command: encoded, answer }].into_iter().chain(self.take_standing(command));
        permits.zip(forwards).for_each(|(permit, forward)| permit.send(forward));
        // The forwarding task has stopped, possibly after sending the proposal.
        answered.await.unwrap_or_else(|_| Proposed::Unknown("this replica has stopped".to_owned()))
    }

    /// Validates and proposes commands forwarded by a peer. An entry that cannot be applied must never enter
    /// the log, because it would stop every replica.
    pub(crate) async fn propose_for_peer(&self, commands: Vec<Bytes>) -> Vec<Proposed> {
        if failpoint!("consensus::forward::heard").is_err() {
            return vec![Proposed::NotLeader; commands.len()];
        }
        let decoded = commands.iter().map(|bytes| check_unstamped(bytes));
        match decoded.collect::<Result<Vec<_>, _>>() {
            Ok(decoded) => {
                if let Some(error) =
                    decoded.iter().find_map(|command| self.check_level_for(command).err())
                {
                    return vec![Proposed::Refused(error); commands.len()];
                }
                // Peers forward lines in requests of their own, so this delays no renewal.
                if let Some(first) = decoded.first()
                    && decoded.iter().all(|command| command.line_count() > 0)
                    && let Err(error) = self.wait_for_output_queue(first).await
                {
                    return vec![Proposed::Refused(error); commands.len()];
                }
                self.propose_if_space(commands, &decoded).await
            }
            Err(cause) => {
                tracing::warn!(%cause, "rejected invalid proposals from a peer");
                vec![Proposed::Refused(Error::Unavailable(cause.to_string())); commands.len()]
            }
        }
    }

    /// Proposes the commands for which there is enough memory and disk space, and rejects the others.
    async fn propose_if_space(
        &self,
        mut commands: Vec<Bytes>,
        decoded: &[Command],
    ) -> Vec<Proposed> {
        if self.check_space(SpaceClass::Memory(WorkSource::Clients)).is_ok() {
            let claim = decoded.iter().find_map(|command| self.take_standing(command));
            commands.extend(claim.as_ref().map(|claim| claim.command.clone()));
            let mut outcomes = self.propose_as_leader(commands).await;
            if let Some((claim, outcome)) = claim.and_then(|claim| Some((claim, outcomes.pop()?))) {
                drop(claim.answer.send(outcome));
            }
            return outcomes;
        }
        let classes: Vec<_> = {
            let view = self.node.applied.read();
            decoded.iter().map(|command| SpaceClass::of(command, &view.state)).collect()
        };
        let refused: Vec<_> =
            classes.into_iter().map(|class| self.check_space(class).err()).collect();
        let admitted = commands.into_iter().zip(&refused).filter(|(_, refused)| refused.is_none());
        let admitted = admitted.map(|(bytes, _)| bytes).collect();
        let mut answers = self.propose_as_leader(admitted).await.into_iter();
        let answer = |refused| match refused {
            Some(error) => Proposed::Refused(error),
            None => answers.next().unwrap_or(Proposed::NotLeader),
        };
        refused.into_iter().map(answer).collect()
    }

    /// Submits commands to Raft as one batch on the leader, and waits for all outcomes.
    pub(crate) async fn propose_as_leader(&self, commands: Vec<Bytes>) -> Vec<Proposed> {
        let count = commands.len();
        if count == 0 {
            return Vec::new();
        }
        if self.node.leader_outage().is_some() {
            // Without a quorum the entries would stay uncommitted in the local log, with an unknown outcome.
            return vec![Proposed::NotLeader; count];
        }
        if let Err(error) = self.check_space(SpaceClass::Essential) {
            return vec![Proposed::Refused(error); count];
        }
        let Some(at) = self.node.clock.wait(self.node.timing.request).await else {
            let reason = "cluster time is unknown until a majority of replicas responds".to_owned();
            return vec![Proposed::Refused(Error::Unavailable(reason)); count];
        };
        if let Err(reason) = failpoint!("consensus::propose::begin") {
            return vec![Proposed::Refused(Error::Unavailable(reason.to_string())); count];
        }
        let entries: Vec<_> =
            commands.into_iter().map(|command| Payload(stamp(at, &command))).collect();
        let Ok(mut answers) =
            self.node.raft.client_write_many(entries, WriteOption::default()).await
        else {
            // Raft has stopped and did not accept the batch. `failure` has the reason, and another replica
            // may lead.
            return vec![Proposed::NotLeader; count];
        };
        let mut outcomes = Vec::with_capacity(count);
        while let Some(answer) = answers.next().await {
            outcomes.push(match answer {
                Ok(Ok(written)) => match written.response {
                    Some(answer) => Proposed::Answered(written.log_id.index, answer),
                    None => Proposed::Unknown("the entry has no answer".to_owned()),
                },
                Ok(Err(ClientWriteError::ForwardToLeader(_))) => Proposed::NotLeader,
                Ok(Err(error)) => Proposed::Unknown(error.to_string()),
                Err(fatal) => Proposed::Unknown(fatal.to_string()),
            });
        }
        outcomes.resize(count, Proposed::Unknown("the leader stopped".to_owned()));
        if let Err(reason) = failpoint!("consensus::propose::answered") {
            return vec![Proposed::Unknown(reason.to_string()); count];
        }
        outcomes
    }

    /// Batches local proposals and sends them to the leader.
    pub(crate) async fn forward(self: Arc<Self>, queues: ForwardQueues) {
        let send = |pending: &mut Vec<Forward>| {
            // Drop proposals whose callers timed out. They were told that the outcome is unknown.
            pending.retain(|forward| !forward.answer.is_closed());
            (!pending.is_empty()).then(|| self.send_forwards(take_batch(pending)))
        };
        let others = run_batcher(BATCH_LIMITS, queues.others, send);
        tokio::join!(biased; others, run_batcher(OUTPUT_LIMITS, queues.output, send));
    }

    async fn send_forwards(&self, batch: Vec<Forward>) {
        let count = batch.len();
        let (commands, waiting): (Vec<_>, Vec<_>) =
            batch.into_iter().map(|forward| (forward.command, forward.answer)).unzip();
        let sent = self.node.leader_contact.unless_cut_off(self.send_to_leader(commands)).await;
        let cut_off = || vec![Proposed::Unknown("this replica is cut off".to_owned()); count];
        let mut outcomes = sent.unwrap_or_else(cut_off);
        outcomes.resize(count, Proposed::Unknown("the leader's answer is incomplete".to_owned()));
        for (waiting, outcome) in waiting.into_iter().zip(outcomes) {
            // The caller may have timed out.
            drop(waiting.send(outcome));
        }
    }

    async fn send_to_leader(&self, commands: Vec<Bytes>) -> Vec<Proposed> {
        let count = commands.len();
        let timeout = self.timeout_for(commands.iter().map(Bytes::len).sum());
        if self.node.is_leader() {
            // The callers time out after the same duration.
            let answers = self.propose_as_leader(commands);
            let reason = "the request timed out".to_owned();
            let answers = tokio::time::timeout(timeout, answers).await;
            return answers.unwrap_or_else(|_| vec![Proposed::Unknown(reason); count]);
        }
        let Some((leader, address)) = self.node.leader() else {
            return vec![Proposed::NotLeader; count];
        };
        let Ok(mut client) = self.node.peers.client(leader, &address, Lane::Request) else {
            return vec![Proposed::NotLeader; count];
        };
        let message =
            pb::ProposeRequest { cluster: self.node.cluster.to_vec(), proposals: commands };
        let mut request = tonic::Request::new(message);
        request.set_timeout(timeout);
        if failpoint!("consensus::forward::send").is_err() {
            return vec![Proposed::NotLeader; count];
        }
        let answer = unless_replaced(&self.node, client.propose(request)).await;
        if let Err(reason) = failpoint!("consensus::forward::answered") {
            return vec![Proposed::Unknown(reason.to_string()); count];
        }
        match answer {
            Ok(answer) => answer.into_inner().results.into_iter().map(of_wire).collect(),
            Err(status) if was_not_sent(&status) => vec![Proposed::NotLeader; count],
            Err(status) => vec![Proposed::Unknown(unanswered(leader, &address, &status)); count],
        }
    }
}

/// Returns whether the answer is a refusal for the client. After a stale plan, the gateway plans again instead.
fn is_final_refusal(answer: &Result<Reply, Refusal>) -> bool {
    !matches!(answer, Ok(_) | Err(Refusal::DeclarationsChanged { .. } | Refusal::TicksChanged(_)))
}

/// Returns the error to report. If an earlier attempt may be in the log, the outcome is unknown regardless of
/// `error`.
fn with_uncertainty(unknown: Option<String>, error: Error) -> Error {
    match (unknown, error) {
        (None, error) | (Some(_), error @ Error::Unknown(_)) => error,
        (Some(reason), error) => Error::Unknown(format!("{reason}, but {error}")),
    }
}

/// Removes one size-limited batch from the front, with at least one proposal.
fn take_batch(batch: &mut Vec<Forward>) -> Vec<Forward> {
    let mut bytes = 0;
    let fits = |forward: &&Forward| {
        let is_first = bytes == 0;
        bytes += forward.command.len();
        is_first || bytes <= FORWARD_BYTES_MAX
    };
    let count = batch.iter().take_while(fits).count();
    let rest = batch.split_off(count);
    std::mem::replace(batch, rest)
}

/// Returns whether the peer cannot have processed the request: the connection failed, or the peer rejected
/// the sender or cluster before reading the proposals.
fn was_not_sent(status: &tonic::Status) -> bool {
    let mut source = std::error::Error::source(status);
    while let Some(error) = source {
        if error.is::<tonic::ConnectError>() {
            return true;
        }
        source = error.source();
    }
    matches!(status.code(), tonic::Code::FailedPrecondition | tonic::Code::PermissionDenied)
}

/// Encodes an outcome for the peer service.
pub(crate) fn to_wire(outcome: Proposed) -> pb::ProposeResult {
    use pb::propose_result::Result as Wire;
    let is_memory_full = matches!(outcome, Proposed::Refused(Error::MemoryFull(_)));
    let result = match outcome {
        Proposed::Answered(index, answer) => {
            Wire::Answered(pb::Answered { index, answer: encode_answer(&answer).into() })
        }
        Proposed::NotLeader => Wire::NotLeader(true),
        Proposed::Refused(Error::DiskFull(reason)) => Wire::DiskFull(reason),
        Proposed::Refused(Error::MemoryFull(reason)) => Wire::Unavailable(reason),
        Proposed::Refused(error) => Wire::Unavailable(error.to_string()),
        Proposed::Unknown(reason) => Wire::Unknown(reason),
    };
    pb::ProposeResult { result: Some(result), is_memory_full }
}

/// Decodes an outcome. The leader sends the answer although this replica applies the entry too, because
/// decoding it is cheaper than keeping every entry's answer until its index is known.
fn of_wire(result: pb::ProposeResult) -> Proposed {
    use pb::propose_result::Result as Wire;
    match result.result {
        Some(Wire::Answered(answered)) => match decode_answer(&answered.answer) {
            Ok(answer) => Proposed::Answered(answered.index, answer),
            Err(error) => Proposed::Unknown(error.to_string()),
        },
        Some(Wire::NotLeader(_)) => Proposed::NotLeader,
        Some(Wire::Unavailable(reason)) if result.is_memory_full => {
            Proposed::Refused(Error::MemoryFull(reason))
        }
        Some(Wire::Unavailable(reason)) => Proposed::Refused(Error::Unavailable(reason)),
        Some(Wire::DiskFull(reason)) => Proposed::Refused(Error::DiskFull(reason)),
        Some(Wire::Unknown(reason)) => Proposed::Unknown(reason),
        None => Proposed::Unknown("the leader's answer is empty".to_owned()),
    }
}
