//! Admits proposals according to free disk space. New work is rejected first. Accepted work, and commands
//! that free space, continue until only the reserve is left.

use bytes::Bytes;
use stint_core::{
    BackfillChange, Bulk, COMPACTION_ACTION, Command, Line, SENDER_PREFIX, SecretsChange, State,
    Stream,
};
use tonic::Status;

use crate::error::Error;
use crate::limits::FULL_DISK_TAIL_BYTES_MAX;
use crate::requests::handle::Requests;
use crate::requests::memory::WorkSource;

/// The resources that a command needs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum SpaceClass {
    /// New data that also stays in every replica's memory. Rejected when memory is low or the disk is full.
    Memory(WorkSource),
    /// New data on disk. Rejected when the disk is full.
    Work,
    /// Continues accepted work or frees space. Rejected only when the disk is down to the reserve, which is
    /// kept for votes and log purges.
    Essential,
}

impl SpaceClass {
    #[expect(clippy::too_many_lines, reason = "one line for each command")]
    pub(crate) fn of(command: &Command, state: &State) -> Self {
        let is_compaction = |action: &str| action == COMPACTION_ACTION;
        let when = |is_essential| if is_essential { Self::Essential } else { Self::Work };
        let unless = |source, is_essential| {
            if is_essential { Self::Essential } else { Self::Memory(source) }
        };
        match command {
            Command::Submit(new) => unless(WorkSource::Clients, is_compaction(&new.spec.action)),
            Command::RunCron { cron, .. } => {
                unless(WorkSource::Clients, is_compaction(&cron.action))
            }
            Command::Fire(firings) => {
                let is_essential = firings.iter().all(|one| is_compaction(&one.cron.action));
                unless(WorkSource::Schedules, is_essential)
            }
            // Output of compaction and notification jobs is still accepted on a full disk. Workers buffer the
            // output of other jobs.
            Command::AppendLines { job, lines, .. } => {
                let action = state.job(*job).map_or("", |job| &job.spec.action);
                when(
                    is_compaction(action)
                        || action.starts_with(SENDER_PREFIX)
                        || lines.as_plain().is_some_and(is_tail),
                )
            }
            Command::Backfill(change) => match **change {
                BackfillChange::Start(_) => Self::Memory(WorkSource::Clients),
                BackfillChange::Extend(_) => Self::Memory(WorkSource::Schedules),
                BackfillChange::Cancel(_)
                | BackfillChange::Forget(_)
                | BackfillChange::Dismiss { .. } => Self::Essential,
            },
            Command::Secrets(change) => when(matches!(**change, SecretsChange::Delete { .. })),
            Command::Bulk(bulk) => unless(WorkSource::Clients, !matches!(**bulk, Bulk::Retry(_))),
            Command::SubmitAll(_)
            | Command::Correct { .. }
            | Command::Update { .. }
            | Command::PutCron(_)
            | Command::PutActionConfig(_)
            | Command::Declare(_) => Self::Memory(WorkSource::Clients),
            Command::TestNotifier { .. }
            | Command::CreateToken(_)
            | Command::ReportProgress { .. } => Self::Work,
            Command::Tick
            | Command::Cancel { .. }
            | Command::ForceCancel { .. }
            | Command::Decide { .. }
            | Command::EndWaits(_)
            | Command::ReportFullTeams(_)
            | Command::PauseQueue { .. }
            | Command::ResumeQueue { .. }
            | Command::StartMaintenance(_)
            | Command::EndMaintenance { .. }
            | Command::Delete { .. }
            | Command::SetCapacity { .. }
            | Command::Drain { .. }
            | Command::Resume { .. }
            | Command::Register(_)
            | Command::Offer(_)
            | Command::Confirm { .. }
            | Command::Heartbeat { .. }
            | Command::Renew(_)
            | Command::ReportSaturation { .. }
            | Command::Claim { .. }
            | Command::ReportLateStart { .. }
            | Command::GiveToken { .. }
            | Command::NumberChildren { .. }
            | Command::ReportWaits(_)
            | Command::Finish { .. }
            | Command::Leave { .. }
            | Command::Expire { .. }
            | Command::Disconnect(_)
            | Command::DeleteCron { .. }
            | Command::PauseCron { .. }
            | Command::ResumeCron { .. }
            | Command::DeleteActionConfig { .. }
            | Command::PutSettings(_)
            | Command::Report { .. }
            | Command::ReportConditions(_)
            | Command::SetCheckSecret { .. }
            | Command::Compact(_)
            | Command::Close { .. }
            | Command::ResetAdmin { .. }
            | Command::ResetAfterRecovery
            | Command::ResetTime(_)
            | Command::RedateJobs(_)
            | Command::Members(_)
            | Command::RemoteWorkers(_)
            | Command::RevokeToken { .. }
            | Command::RaiseLevel { .. } => Self::Essential,
        }
    }
}

/// Returns whether `lines` are the last lines of a finished run: a short batch that ends with a note. A
/// worker sends this batch when the rest of the output was rejected because of a full disk. The failure
/// notification quotes these lines.
fn is_tail(lines: &[Line]) -> bool {
    lines.last().is_some_and(|line| line.stream == Stream::Note)
        && lines.iter().map(|line| line.text.len() + 1).sum::<usize>() <= FULL_DISK_TAIL_BYTES_MAX
}

impl Requests {
    /// Checks that the resources are available. The error tells the operator what to do.
    pub(crate) fn check_space(&self, class: SpaceClass) -> Result<(), Error> {
        if let SpaceClass::Memory(source) = class {
            self.check_memory_for(source)?;
        }
        let store = self.node.applied.store();
        let found = match class {
            SpaceClass::Memory(_) | SpaceClass::Work => store.has_free_space(),
            SpaceClass::Essential => store.has_reserve(),
        };
        match found {
            Ok(true) => Ok(()),
            Ok(false) => {
                let dir = store.dir().display();
                Err(Error::DiskFull(format!(
                    "{dir}; free some space, and work resumes automatically. Deleting jobs and compacting \
                     history still work"
                )))
            }
            Err(error) => Err(Error::failed(error)),
        }
    }

    /// Checks a local proposal. A follower leaves the disk to the leader: it stores what all other replicas propose
    /// anyway, so rejecting its own would save nothing.
    pub(crate) fn check_space_to_propose(&self, command: &Command) -> Result<(), Error> {
        let class = SpaceClass::of(command, &self.node.applied.read().state);
        if self.node.is_leader() {
            return self.check_space(class);
        }
        if let SpaceClass::Memory(source) = class {
            self.check_memory_for(source)?;
        }
        self.check_space_to_follow()
    }

    /// Fails if this follower cannot store the leader's entries. The error sends a client to another replica.
    pub(crate) fn check_space_to_follow(&self) -> Result<(), Error> {
        self.check_space(SpaceClass::Essential)
            .map_err(|error| Error::Unavailable(error.to_string()))
    }

    /// Fails if the disk is too full for new work.
    pub(crate) fn check_disk_space(&self) -> Result<(), Error> {
        self.check_space(SpaceClass::Work)
    }

    /// Rejects the leader's entries when only the reserve is left. Heartbeats are still accepted, because
    /// this replica could not serve reads without them.
    pub(crate) fn check_reserve_for(&self, entries: &[Bytes]) -> Result<(), Status> {
        if entries.is_empty() {
            return Ok(());
        }
        self.check_space(SpaceClass::Essential)
            .map_err(|error| Status::resource_exhausted(error.to_string()))
    }
}
