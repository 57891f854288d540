//! Enforces the quotas that depend on a replica's host: a team's part of the disk and of the memory.
//!
//! The state machine knows neither, so the replica that receives a command checks it before it is proposed.

use std::collections::BTreeSet;
use std::sync::Arc;

use stint_codec::{compress_lines, expand_lines};
use stint_core::{
    ActionId, ActionName, BackfillChange, Bulk, Command, Exit, ExitCause, JobId, Line, LineBatch,
    NewJob, Quota, QuotaUse, Refusal, SENDER_PREFIX, Stream, TEAMS_MAX, TeamName,
};
use stint_storage::NEW_WORK_FREE_BYTES;
use tokio::time::Instant;

use crate::apply::applied::Applied;
use crate::error::Error;
use crate::limits::{MEMORY_FULL_PERCENT, STORAGE_OUTPUT_PERCENT, STORAGE_SAMPLE_INTERVAL};
use crate::requests::handle::Requests;

impl Requests {
    /// Refuses a command that creates jobs of a team that has used up its storage or memory.
    pub(super) async fn check_host_quotas(
        &self,
        command: &Command,
    ) -> Result<Result<(), Refusal>, Error> {
        let sender = if let Command::TestNotifier { notifier, .. } = command {
            self.node.applied.read().state.notifier(notifier).map(|it| it.action.clone())
        } else {
            None
        };
        let mut actions = actions_of(command);
        actions.extend(&sender);
        for team in self.teams_of(actions) {
            if let Err(refusal) = self.check_team(&team).await? {
                return Ok(Err(refusal));
            }
        }
        Ok(Ok(()))
    }

    /// Returns the teams whose quotas apply to these actions.
    pub(crate) fn teams_of(&self, actions: Vec<&ActionName>) -> BTreeSet<TeamName> {
        if actions.is_empty() {
            return BTreeSet::new();
        }
        let view = self.node.applied.read();
        actions.into_iter().filter_map(|it| view.state.team_with_quotas(it)).cloned().collect()
    }

    /// Checks that a team has storage and memory for another job.
    pub(crate) async fn check_team(&self, team: &TeamName) -> Result<Result<(), Refusal>, Error> {
        let storage = self.storage_use(team).await?;
        let memory = self.memory_use(team);
        // When the replica's memory is full, the schedules of all teams still have its headroom.
        let applies = memory.is_set || !self.memory.usage().is_at(MEMORY_FULL_PERCENT);
        Ok(storage
            .check(team, 1)
            .and_then(|()| if applies { memory.check(team, 1) } else { Ok(()) }))
    }

    /// Replaces output for which its team has no storage with a note. Returns the refusal that makes the worker drop
    /// the rest of that attempt's output.
    pub(super) async fn limit_output(
        &self,
        command: &mut Command,
    ) -> Result<Option<Refusal>, Error> {
        if let Command::Finish { runs, .. } = command {
            for run in runs {
                let Some(output) = &mut run.output else { continue };
                // The run must end even if its team's storage cannot be measured.
                drop(self.limit_lines(run.job, &mut output.lines).await);
            }
        }
        let Command::AppendLines { job, lines, .. } = command else { return Ok(None) };
        self.limit_lines(*job, lines).await
    }

    async fn limit_lines(
        &self,
        job: JobId,
        lines: &mut LineBatch,
    ) -> Result<Option<Refusal>, Error> {
        let team = {
            let view = self.node.applied.read();
            let action = view.state.job(job).map(|job| &job.spec.action);
            let action = action.filter(|action| !action.starts_with(SENDER_PREFIX));
            action.and_then(|action| view.state.team_with_quotas(action)).cloned()
        };
        // A single note says why a job could not start or was stopped.
        let is_note = matches!(lines.as_plain(), Some([Line { stream: Stream::Note, .. }]));
        let Some(team) = team.filter(|_| !is_note) else { return Ok(None) };
        let QuotaUse { quota, used, limit, is_set } = self.storage_use(&team).await?;
        let bytes = lines.stored_bytes();
        // On a disk that is full for all teams, workers keep their output until there is space.
        if used + bytes <= limit / 100 * STORAGE_OUTPUT_PERCENT
            || !is_set && self.check_disk_space().is_err()
        {
            self.storage.lock().entry(team).and_modify(|(used, _)| *used += bytes);
            return Ok(None);
        }
        let text = format!(
            "the team \"{team}\" has reached {STORAGE_OUTPUT_PERCENT}% of its quota {quota} of {limit}, so the rest \
             of the output is dropped; delete jobs, or see `stint team status`"
        );
        *lines = vec![Line { stream: Stream::Note, text }].into();
        Ok(Some(Refusal::TooManyLines { job }))
    }

    /// Makes the failures of a team without storage final, because each retry stores the parameters again.
    pub(super) async fn limit_retries(&self, command: &mut Command) {
        let Command::Finish { worker, epoch, runs, .. } = command else { return };
        for run in runs {
            let Some(cause) = final_cause(&run.exit) else { continue };
            let job = self.node.applied.read().state.job(run.job).cloned();
            let Some(job) =
                job.filter(|it| it.retries_left > 0 && !it.spec.action.starts_with(SENDER_PREFIX))
            else {
                continue;
            };
            let Some(refusal) = self.storage_refusal(&job.spec.action).await else { continue };
            run.exit.cause = cause;
            let line =
                Line { stream: Stream::Note, text: format!("the job is not retried: {refusal}") };
            if let Some(output) = &mut run.output {
                let mut lines = expand_lines(output.lines.clone());
                lines.push(line);
                output.lines = compress_lines(&lines);
                continue;
            }
            // A worker leaves space in its report only for the runs that have last lines.
            let note = Command::AppendLines {
                worker: *worker,
                epoch: *epoch,
                job: run.job,
                lease: run.lease,
                first: job.extra().line_count,
                lines: vec![line].into(),
            };
            // The run must end even if its output has no room for the note.
            drop(Box::pin(self.propose_until_answered(&note, None)).await);
        }
    }

    /// Returns the refusal if the action's team has used up its storage. A disk that is unreadable, or full for all
    /// teams, is not held against work that was already accepted.
    pub(crate) async fn storage_refusal(&self, action: &ActionName) -> Option<Refusal> {
        let team = self.teams_of(vec![action]).pop_first()?;
        let storage = self.storage_use(&team).await.ok()?;
        storage.check(&team, 1).err().filter(|_| storage.is_set || self.check_disk_space().is_ok())
    }

    pub(crate) fn memory_use(&self, team: &TeamName) -> QuotaUse {
        let memory = self.memory.usage();
        let free = memory.threshold(MEMORY_FULL_PERCENT).saturating_sub(memory.used_bytes);
        let used = self.node.applied.read().state.amount_used(team, Quota::MemoryBytes);
        self.with_limit(team, Quota::MemoryBytes, used, free)
    }

    pub(crate) async fn storage_use(&self, team: &TeamName) -> Result<QuotaUse, Error> {
        let used = self.sample_storage(team).await?;
        let free = self.node.applied.store().free_bytes().map_err(Error::failed)?;
        Ok(self.with_limit(
            team,
            Quota::StorageBytes,
            used,
            free.saturating_sub(NEW_WORK_FREE_BYTES),
        ))
    }

    /// Returns a recent measurement. While one request renews it, the others use the previous one.
    async fn sample_storage(&self, team: &TeamName) -> Result<u64, Error> {
        if let Some((used, at)) = self.storage.lock().get_mut(team) {
            if at.elapsed() < STORAGE_SAMPLE_INTERVAL {
                return Ok(*used);
            }
            *at = Instant::now();
        }
        let (applied, name) = (Arc::clone(&self.node.applied), team.clone());
        let read = self.node.blocking(move || stored_bytes(&applied, &name));
        let used = tokio::time::timeout(self.node.timing.request, read).await.map_err(|_| {
            Error::Unavailable("reading a team's storage use from the disk timed out".to_owned())
        })??;
        let mut all = self.storage.lock();
        // Only removed teams can make it this large.
        if all.len() > TEAMS_MAX {
            all.clear();
        }
        all.insert(team.clone(), (used, Instant::now()));
        Ok(used)
    }

    fn with_limit(&self, team: &str, quota: Quota, used: u64, free: u64) -> QuotaUse {
        let setting = self.node.applied.read().state.quota_setting(team, quota);
        let limit = setting.unwrap_or(Quota::default_share(used.saturating_add(free)));
        QuotaUse { quota, used, limit, is_set: setting.is_some() }
    }
}

/// Returns the cause that prevents a retry, if this exit is a failure that allows one.
fn final_cause(exit: &Exit) -> Option<ExitCause> {
    match &exit.cause {
        ExitCause::Own
        | ExitCause::AskedToWait(_)
        | ExitCause::RetryAfter(_)
        | ExitCause::HoldKey(_) => {
            (exit.code != 0 || exit.signal.is_some()).then_some(ExitCause::NoRetry)
        }
        ExitCause::Deadline => {
            Some(ExitCause::BadResult("the job exceeded its deadline".to_owned()))
        }
        ExitCause::CouldNotStart(reason) => Some(ExitCause::BadResult(reason.clone())),
        ExitCause::NoRetry
        | ExitCause::BadResult(_)
        | ExitCause::Snooze(_)
        | ExitCause::Unstarted
        | ExitCause::Interrupted
        | ExitCause::Canceled
        | ExitCause::Shutdown
        | ExitCause::LeaseLost => None,
    }
}

/// Returns the actions of the jobs that a client's command creates.
#[expect(clippy::wildcard_enum_match_arm, reason = "other commands submit no jobs")]
fn actions_of(command: &Command) -> Vec<&ActionName> {
    fn of_jobs(jobs: &[NewJob]) -> Vec<&ActionName> {
        jobs.iter().map(|new| &new.spec.action).collect()
    }
    match command {
        Command::Submit(new) => vec![&new.spec.action],
        Command::SubmitAll(all) => of_jobs(all),
        Command::RunCron { cron, .. } => vec![&cron.action],
        Command::Bulk(bulk) => {
            if let Bulk::Retry(all) = &**bulk {
                of_jobs(all)
            } else {
                Vec::new()
            }
        }
        Command::Backfill(change) => {
            if let BackfillChange::Start(new) = &**change {
                vec![&new.cron.action]
            } else {
                Vec::new()
            }
        }
        _ => Vec::new(),
    }
}

/// Measures the output and records of a team's unfinished and finished jobs.
fn stored_bytes(applied: &Applied, team: &TeamName) -> Result<u64, stint_storage::Error> {
    // No job moves from the state to history while the buffer is locked.
    let buffer = applied.history_buffer();
    let view = applied.read();
    let actions = view.state.actions_of_team(team).map(|all| view.state.actions_stored_as(all));
    let actions = actions.unwrap_or_default();
    let buffered = view.leaving.values().filter(|job| actions.contains(job.action()));
    let in_memory = view.state.amount_used(team, Quota::StorageBytes)
        + buffered.map(|job| job.extra().stored_bytes).sum::<u64>();
    drop(view);
    let counted = applied.store().state.counted()?;
    drop(buffer);
    let keys: Vec<_> = actions.iter().map(ActionId::key).collect();
    Ok(in_memory + counted.map_or(Ok(0), |counted| counted.bytes_of(&keys))?)
}
