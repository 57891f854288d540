//! How much room on the disk a proposal needs: new work stops first, and what was taken is carried
//! on with, as long as the reserve lasts. What frees space is part of that.

use bytes::Bytes;
use stint_core::{Bulk, COMPACTION_ACTION, Command, Line, SENDER_PREFIX, State, Stream};
use stint_storage::Error as StorageError;
use tonic::Status;

use crate::error::Error;
use crate::inner::Inner;
use crate::limits::FULL_DISK_TAIL_BYTES_MAX;
use crate::requests::memory::Source;

/// What a command is to the disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Need {
    /// It brings something new, which stays in the memory of every replica too: refused while there is
    /// hardly any left, or the disk is full.
    Memory(Source),
    /// It brings something new: refused while the disk is full.
    Work,
    /// It carries on with what was taken, or frees space: refused only when nothing but the reserve is
    /// left, which is for votes and for cutting the log.
    Upkeep,
}

impl Need {
    pub(crate) fn of(command: &Command, state: &State) -> Self {
        let is_compaction = |action: &str| action == COMPACTION_ACTION;
        let when = |is_upkeep| if is_upkeep { Self::Upkeep } else { Self::Work };
        let unless =
            |source, is_upkeep| if is_upkeep { Self::Upkeep } else { Self::Memory(source) };
        match command {
            Command::Submit(new) => unless(Source::Clients, is_compaction(&new.spec.action)),
            Command::RunCron { cron, .. } => unless(Source::Clients, is_compaction(&cron.action)),
            Command::Fire(firings) => {
                let is_upkeep = firings.iter().all(|one| is_compaction(&one.cron.action));
                unless(Source::Schedules, is_upkeep)
            }
            // Compactions and notifications keep their output. Workers buffer that of other jobs.
            Command::AppendLines { job, lines, .. } => {
                let action = state.job(*job).map_or("", |job| &job.spec.action);
                when(is_compaction(action) || action.starts_with(SENDER_PREFIX) || is_tail(lines))
            }
            Command::Bulk(bulk) => unless(Source::Clients, !matches!(**bulk, Bulk::Retry(_))),
            Command::SubmitAll(_)
            | Command::PutCron(_)
            | Command::PutActionConfig(_)
            | Command::Declare(_) => Self::Memory(Source::Clients),
            Command::TestNotifier { .. } | Command::CreateToken(_) => Self::Work,
            Command::Tick
            | Command::Cancel { .. }
            | Command::PauseQueue { .. }
            | Command::ResumeQueue { .. }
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
            | Command::GiveToken { .. }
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
            | Command::Refound
            | Command::Members(_)
            | Command::Machines(_)
            | Command::RevokeToken { .. }
            | Command::RaiseLevel { .. } => Self::Upkeep,
            #[cfg(feature = "next-level")]
            Command::Notch => Self::Work,
        }
    }
}

/// Returns whether this is the short batch with a final note that a worker sends for a finished run when a full disk
/// refuses the rest. The failure's notification quotes these lines.
fn is_tail(lines: &[Line]) -> bool {
    lines.last().is_some_and(|line| line.stream == Stream::Note)
        && lines.iter().map(|line| line.text.len() + 1).sum::<usize>() <= FULL_DISK_TAIL_BYTES_MAX
}

impl Inner {
    /// Whether there is room for this, and otherwise what to do about it.
    pub(crate) fn room_for(&self, need: Need) -> Result<(), Error> {
        if let Need::Memory(source) = need {
            self.memory_for(source)?;
        }
        let store = self.applied.store();
        let found = match need {
            Need::Memory(_) | Need::Work => store.has_room(),
            Need::Upkeep => store.has_reserve(),
        };
        match found {
            Ok(true) => Ok(()),
            Ok(false) => {
                let dir = store.dir().display();
                Err(Error::DiskFull(format!(
                    "{dir}; free some space, and work goes on by itself. Deleting jobs and compacting \
                     their history go on meanwhile"
                )))
            }
            Err(error) => Err(of_storage(&error)),
        }
    }

    /// Whether a caller here may ask for this. Output is for the leader to refuse: this disk takes that of all
    /// other workers anyway, and a run here would hang for as long as it is full.
    pub(crate) fn room_to_propose(&self, command: &Command) -> Result<(), Error> {
        if matches!(command, Command::AppendLines { .. }) && !self.raft.is_leader() {
            return self.room_for(Need::Upkeep);
        }
        let need = Need::of(command, &self.applied.read().state);
        self.room_for(need)
    }

    /// Refuses what is new while the disk is full.
    pub(crate) fn room(&self) -> Result<(), Error> {
        self.room_for(Need::Work)
    }

    /// Refuses the entries of a leader while only the reserve is left. What has none is a sign of life,
    /// without which this replica could not even be read.
    pub(crate) fn has_reserve_for(&self, entries: &[Bytes]) -> Result<(), Status> {
        if entries.is_empty() {
            return Ok(());
        }
        self.room_for(Need::Upkeep).map_err(|error| Status::resource_exhausted(error.to_string()))
    }
}

fn of_storage(error: &StorageError) -> Error {
    Error::Failed(error.to_string())
}
