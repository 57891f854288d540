//! Models the errors of jobs, and the list of unresolved work.
//!
//! The model knows neither the hashes of causes nor the stored form of descriptions. So its errors have no cause, and
//! their text is empty unless a worker has written it.

use std::sync::Arc;

use stint_core::{
    AttemptEnd, CauseId, CronKey, Detail, Event, ExitCause, FailedJob, Finished, Job, JobId,
    LastError, Refusal, RetryChain, Status, Timestamp, limits,
};

use super::Model;

/// The latest job of a piece of work that has failed.
pub(crate) struct Unresolved {
    pub(crate) failed: FailedJob,
    pub(crate) error: Arc<LastError>,
    action: String,
    schedule: Option<CronKey>,
}

impl Model {
    /// Takes a job's error from the line that its worker reports.
    pub(super) fn note_error_line(&mut self, i: usize, run: &Finished) {
        let has_exited = matches!(
            run.exit.cause,
            ExitCause::Own
                | ExitCause::AskedToWait(_)
                | ExitCause::NoRetry
                | ExitCause::RetryAfter(_)
                | ExitCause::HoldKey(_)
        );
        let has_failed = has_exited && run.exit.signal.is_none() && run.exit.code != 0;
        if has_failed && self.level >= 8 {
            let line = run.error_line.as_deref().filter(|line| !line.is_empty());
            self.jobs[i].job.extra_mut().last_error =
                line.map(|line| error(line, Some(run.exit.code)));
        }
    }

    /// Decides the error with which a job ends.
    pub(super) fn conclude_error(&mut self, i: usize, status: Status) {
        if self.level < 8 {
            return;
        }
        let job = &mut self.jobs[i].job;
        let (known, code) = (job.extra().last_error.clone(), exit_code(job));
        let has_run = !job.extra().attempts.is_empty();
        let text = match job.extra().attempts.last().and_then(|run| run.end.as_ref()) {
            Some((_, AttemptEnd::BadResult(reason))) => reason.to_string(),
            _ => String::new(),
        };
        let is_retry = job.retry_from != job.id;
        job.extra_mut().last_error = match status {
            Status::Done | Status::Deleted => None,
            Status::Cancel if !job.extra().is_expired => known.filter(|_| is_retry),
            Status::Cancel if !has_run && !is_retry => None,
            _ if known.is_some() && (!has_run || code.is_some_and(|code| code != 0)) => known,
            _ => Some(error(&text, code)),
        };
    }

    /// Updates the unresolved work for a job that has just finished.
    pub(super) fn resolve(&mut self, i: usize) {
        if self.level < 8 {
            return;
        }
        let job = self.jobs[i].job.clone();
        let is_last = job.extra().retried_by.is_none();
        // A parent stands for its children, unless its own process has succeeded.
        if is_last && job.status == Status::Error && exit_code(&job) == Some(0) {
            for child in self.unresolved.iter_mut().filter(|it| it.failed.parent == Some(job.id)) {
                child.failed.parent = job.extra().parent;
            }
            return;
        }
        self.unresolved.retain(|other| other.failed.parent != Some(job.id));
        if job.status == Status::Done {
            self.supersede(&job);
            let (schedule, at) = (self.schedule_of(&job), job.scheduled_time().at);
            self.unresolved
                .retain(|it| schedule.is_none() || it.schedule != schedule || it.failed.at > at);
        } else if let Some(error) = &job.extra().last_error
            && is_last
            && job.status != Status::Deleted
        {
            self.supersede(&job);
            self.add_unresolved(&job, error);
        }
    }

    fn add_unresolved(&mut self, job: &Job, error: &Arc<LastError>) {
        let (action, schedule) = (job.spec.action.to_string(), self.schedule_of(job));
        let now = Timestamp::from_ms(self.now);
        let at = if schedule.is_some() { job.scheduled_time().at.min(now) } else { now };
        self.unresolved.retain(|other| other.failed.first != job.first());
        // The jobs of a group share its latest error.
        for other in &mut self.unresolved {
            let is_alike = other.action == action && other.schedule == schedule;
            if is_alike && other.error.text == error.text && error.text != Detail::default() {
                other.error = Arc::clone(error);
            }
        }
        let failed = FailedJob {
            at,
            job: job.id,
            first: job.first(),
            parent: job.extra().parent,
            after: None,
        };
        self.unresolved.push(Unresolved { failed, error: Arc::clone(error), action, schedule });
    }

    fn schedule_of(&self, job: &Job) -> Option<CronKey> {
        let link = job.extra().cron?;
        let crons = self.configuration.crons.iter();
        let own = crons.filter(|cron| cron.id == link.id && cron.spec.action == job.spec.action);
        own.map(stint_core::Cron::key).min()
    }

    /// Creates the retry of a failed job.
    pub(super) fn retry(&mut self, i: usize) {
        let failed = self.jobs[i].job.clone();
        let now = Timestamp::from_ms(self.now);
        let backoff = failed.extra().attempts.last().map_or_default(|run| run.traits.backoff);
        let wait = backoff.wait(failed.retries_total - failed.retries_left, failed.id);
        let id = failed.id.derive(now, "retry");
        let (left, total) = (failed.retries_left - 1, failed.retries_total);
        let retry = self.create(id, failed.id, failed.spec.clone(), now.plus(wait), left, total);
        self.jobs[retry].job.extra_mut().cron = failed.extra().cron;
        self.jobs[retry].job.extra_mut().scheduled =
            (self.level >= 6).then(|| failed.scheduled_time());
        self.jobs[retry].job.extra_mut().parent = failed.extra().parent;
        self.jobs[retry].job.extra_mut().last_error.clone_from(&failed.extra().last_error);
        self.jobs[retry].job.policy = failed.policy.clone();
        if self.level >= 2 {
            let runs = u32::try_from(failed.extra().attempts.len()).expect("a small number");
            let previous = failed
                .extra()
                .retry_chain
                .map_or((failed.id, 0), |line| (line.first, line.attempts));
            let (first, attempts) = (previous.0, previous.1 + runs);
            self.jobs[retry].job.extra_mut().retry_chain = Some(RetryChain { first, attempts });
        }
        self.inherit(retry, i);
        self.announce_new(retry);
    }

    /// Passes the work of a failed job on to its manual retry.
    pub(super) fn take_over(&mut self, retry: usize) {
        if self.level < 8 {
            return;
        }
        let job = self.jobs[retry].job.clone();
        let of_work = self.unresolved.iter().find(|it| it.failed.first == job.first());
        let latest =
            of_work.or_else(|| self.unresolved.iter().find(|it| it.failed.job == job.retry_from));
        self.jobs[retry].job.extra_mut().last_error = latest.map(|it| Arc::clone(&it.error));
        self.mark_handled(job.retry_from);
        self.supersede(&job);
    }

    fn supersede(&mut self, by: &Job) {
        let earlier = self.unresolved.iter().map(|it| it.failed).find(|it| it.first == by.first());
        if let Some(FailedJob { job, .. }) = earlier
            && by.extra().retry_chain.is_some()
        {
            self.mark_handled(job);
            self.events.push(Event::Superseded { job, by: by.id });
        }
    }

    pub(super) fn dismiss(&mut self, job: JobId) -> Result<JobId, Refusal> {
        if self.live(job).is_some() {
            return Err(Refusal::NotFinished(job));
        }
        self.check_unhandled(job)?;
        self.mark_handled(job);
        self.events.push(Event::Dismissed(job));
        Ok(job)
    }

    pub(super) fn check_unhandled(&self, job: JobId) -> Result<(), Refusal> {
        let is_unresolved = self.unresolved.iter().any(|it| it.failed.job == job);
        if self.is_marked(job) && !is_unresolved {
            Err(Refusal::AlreadyHandled(job))
        } else {
            Ok(())
        }
    }

    pub(super) fn drop_unresolved(&mut self, job: JobId) {
        self.unresolved.retain(|it| it.failed.job != job);
    }

    /// Resolves a job, and leaves a marker among the recently ended ids.
    pub(super) fn mark_handled(&mut self, job: JobId) {
        self.drop_unresolved(job);
        if !self.is_marked(job) {
            self.ended.push((self.sequence, marker(job)));
        }
    }

    fn is_marked(&self, job: JobId) -> bool {
        let marker = marker(job);
        self.ended.iter().rev().take(limits::RECENTLY_ENDED_MAX).any(|(_, id)| *id == marker)
    }
}

fn marker(job: JobId) -> JobId {
    job.derive(Timestamp::ZERO, "handled")
}

fn error(line: &str, exit_code: Option<i32>) -> Arc<LastError> {
    Arc::new(LastError { cause: CauseId::OTHER, text: Detail::verbatim(line), exit_code })
}

fn exit_code(job: &Job) -> Option<i32> {
    match job.extra().attempts.last()?.end {
        Some((_, AttemptEnd::Exited(code))) => Some(code),
        _ => None,
    }
}
