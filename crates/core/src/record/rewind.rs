//! Moves log time back after the clocks were ahead, and translates the timestamps of records.
//!
//! A timestamp after the new log time is one of two things. If it records an event, a wrong clock made it. It moves
//! back together with log time, as does every deadline that was computed from it, so ages and remaining waits stay
//! the same. If it is a deadline from before the jump, or a time that a client chose, it is correct and stays.

mod cron;

use std::sync::Arc;

pub use cron::{CronReset, TickRange};

use crate::record::{Alarm, AttemptEnd, Flow, Job, JobRole, Span, Timestamp, limits};

/// A request to move log time back.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TimeReset {
    /// The log time that the proposer saw. The command is refused if log time has changed, so it takes effect only
    /// once, and only while log time stands still.
    pub from: Timestamp,
    /// The new log time, which must be earlier than `from`.
    pub to: Timestamp,
    /// One element for each cron for which [`crate::Cron::is_ahead_of`] holds at `to`.
    pub crons: Vec<CronReset>,
}

/// A recent advance of log time by more than [`limits::TIME_JUMP_MIN`] in one entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TimeJump {
    /// The log time before the jump, or before the first of several.
    pub from: Timestamp,
    pub to: Timestamp,
}

impl TimeJump {
    /// Returns the log time from which the jump counts as real, so that cleanup resumes.
    pub const fn trusted_at(self) -> Timestamp {
        self.to.plus(limits::CLEANUP_DELAY)
    }
}

/// The translation of timestamps for a move from the log time `from` back to `to`.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Rewind {
    pub(crate) from: Timestamp,
    pub(crate) to: Timestamp,
}

impl Rewind {
    pub(crate) fn distance(self) -> Span {
        self.from.since(self.to)
    }

    /// Moves a time back together with log time.
    pub(crate) fn shift(self, at: &mut Timestamp) {
        *at = Timestamp::from_ms(at.as_ms().saturating_sub(self.distance().as_ms()));
    }

    /// Corrects the time of an event.
    pub(crate) fn event(self, at: &mut Timestamp) {
        if *at > self.to {
            self.shift(at);
        }
    }

    /// Corrects the times of several events.
    pub(crate) fn events<'a>(self, all: impl IntoIterator<Item = &'a mut Timestamp>) {
        all.into_iter().for_each(|at| self.event(at));
    }

    /// Corrects a deadline that was computed from the event at `start`. Call it before correcting that event.
    pub(crate) fn deadline(self, at: &mut Timestamp, start: Timestamp) {
        if start > self.to {
            self.shift(at);
        }
    }

    /// Corrects a deadline that was computed from an unrecorded event, at most `span_max` before it.
    pub(crate) fn bounded_deadline(self, at: &mut Timestamp, span_max: Span) {
        if *at > self.to.plus(span_max) {
            self.shift(at);
        }
    }

    /// Corrects the deadline of an alarm with `correct`. An alarm that was raised too early is set again.
    pub(crate) fn alarm(self, alarm: &mut Alarm, correct: impl FnOnce(&mut Timestamp)) {
        let (Alarm::Set(mut at) | Alarm::Raised(mut at)) = *alarm else { return };
        correct(&mut at);
        let stays_raised = alarm.raised().is_some() && at <= self.to;
        *alarm = if stays_raised { Alarm::Raised(at) } else { Alarm::Set(at) };
    }

    /// Corrects all timestamps of a job except its alarm. The ticks that it runs for stay as they are.
    pub(crate) fn job(self, job: &mut Job) {
        let (created_at, updated_at) = (job.created_at, job.last_updated);
        let output_day = job.output_day();
        self.events([&mut job.created_at, &mut job.last_updated]);
        if job.extra().line_count > 0 && job.output_day() != output_day {
            job.extra_mut().first_day = Some(output_day);
        }
        if job.extra().is_moved && !job.is_snoozed() && job.claimable_at() > self.to {
            let mut until = job.extra().snoozed_until;
            self.deadline(until.as_mut().unwrap_or(&mut job.scheduled_at), updated_at);
            job.extra_mut().snoozed_until = until;
        // A retry has used up one of the retries of its chain, and waits for its backoff.
        } else if job.retries_left < job.retries_total || job.is_delayed {
            self.deadline(&mut job.scheduled_at, created_at);
        } else if self.was_due_at_once(job, created_at) {
            job.scheduled_at = job.created_at;
        }
        if job.debounce().is_some() {
            self.events(job.extra_mut().debounce.as_mut().map(|it| &mut it.since));
        }
        // A write would allocate the extra fields of a plain queued job.
        if job.extra().attempts.is_empty() && job.extra().flow.is_none() {
            return;
        }
        let mut ends = job.extra().attempts.iter().filter_map(|attempt| attempt.end.as_ref());
        let snoozed_at =
            ends.rfind(|(_, end)| matches!(end, AttemptEnd::Snoozed(_))).map(|(at, _)| *at);
        if let Some((until, start)) = job.extra_mut().snoozed_until.as_mut().zip(snoozed_at) {
            self.deadline(until, start);
        }
        for attempt in &mut job.extra_mut().attempts {
            self.event(&mut attempt.started_at);
            self.events(attempt.end.as_mut().map(|(at, _)| at));
        }
        self.events(job.extra_mut().progress.as_mut().map(|it| &mut Arc::make_mut(it).at));
        if let Some(flow) = &mut job.extra_mut().flow {
            self.flow(flow);
        }
    }

    /// Checks whether a job is scheduled after the new log time although it was never meant to wait. That holds for
    /// the job of an early tick, and for a submission without a time or with the "now" of a wrong clock. It also holds
    /// for a step, which only waits for its run.
    fn was_due_at_once(self, job: &Job, created_at: Timestamp) -> bool {
        let is_undelayed = job.scheduled_at.plus(limits::SUBMIT_DELAY_MAX) >= created_at;
        let is_from_wrong_clock =
            created_at > self.to && (job.extra().cron.is_some() || is_undelayed);
        self.to < job.scheduled_at
            && job.scheduled_at <= self.from
            && (is_from_wrong_clock || job.step().is_some())
    }

    fn flow(self, flow: &mut Flow) {
        match &mut flow.role {
            JobRole::WorkflowRun(run) => {
                for step in &mut run.steps {
                    let all = [&mut step.released_at, &mut step.started_at, &mut step.ended_at];
                    self.events(all.into_iter().flatten());
                }
            }
            JobRole::Approval(approval) => {
                if let Some((at, start)) = approval.times_out_at.as_mut().zip(flow.released_at) {
                    self.deadline(at, start);
                }
            }
            JobRole::Wait(wait) => {
                if let Some((at, start)) = wait.times_out_at.as_mut().zip(flow.released_at) {
                    self.deadline(at, start);
                }
            }
            JobRole::Process | JobRole::FanOut(_) => {}
        }
        self.events([&mut flow.released_at, &mut flow.started_at].into_iter().flatten());
    }
}

impl Job {
    /// Returns the day under which the job's output is stored.
    pub fn output_day(&self) -> u32 {
        self.extra().first_day.unwrap_or_else(|| self.created_at.day())
    }

    /// Moves the record of a job that finished after `to` back, so that it ends at `to`. Returns whether it changed.
    pub fn redate(&mut self, to: Timestamp) -> bool {
        let from = self.last_updated;
        if from > to {
            Rewind { from, to }.job(self);
        }
        from > to
    }
}
