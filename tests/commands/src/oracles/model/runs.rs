//! Models the output, completion and loss of runs.

use std::sync::Arc;

use stint_core::{
    AttemptEnd, Backoff, Detail, Ending, Epoch, Event, Exit, ExitCause, Finished, JobId, LeaseId,
    LineBatch, OnWorkerLoss, Refusal, Reply, Span, Status, Timestamp, WorkerId, limits,
};

use super::{Answer, Model};

impl Model {
    /// Returns the indexes of the jobs that a worker runs, in id order.
    pub(crate) fn runs_of(&self, id: WorkerId) -> Vec<usize> {
        let mut places: Vec<_> = (0..self.jobs.len())
            .filter(|i| !self.jobs[*i].is_finished && self.jobs[*i].job.extra().worker == Some(id))
            .filter(|i| {
                [Status::Running, Status::CancelRequest].contains(&self.jobs[*i].job.status)
            })
            .filter(|i| self.jobs[*i].job.extra().ending.is_none())
            .collect();
        places.sort_by_key(|i| self.jobs[*i].job.id);
        places
    }

    /// Returns the index of the job if this worker runs it under this lease.
    pub(super) fn held(
        &self,
        worker: WorkerId,
        job: JobId,
        lease: LeaseId,
    ) -> Result<usize, Refusal> {
        let is_match = |i: &usize| {
            let job_here = &self.jobs[*i].job;
            job_here.id == job
                && job_here.extra().attempts.last().is_some_and(|run| run.lease == lease)
        };
        self.runs_of(worker).into_iter().find(is_match).ok_or(Refusal::StaleLease { job, lease })
    }

    pub(super) fn append(
        &mut self,
        worker: WorkerId,
        epoch: Epoch,
        job: JobId,
        lease: LeaseId,
        first: u64,
        lines: &LineBatch,
    ) -> Answer {
        self.holding(worker, epoch)?;
        let i = self.held(worker, job, lease)?;
        let had = self.jobs[i].job.extra().line_count;
        if first > had {
            return Err(Refusal::LineGap { job, expected: had, got: first });
        }
        if lines.line_count() > limits::LINES_PER_ENTRY_MAX {
            return Err(Refusal::TooManyLines { job });
        }
        // Skip duplicate lines and append the rest.
        let is_new: Vec<_> =
            (first..).take(lines.line_count()).map(|number| number >= had).collect();
        if is_new.contains(&true) {
            let new = match lines.as_plain() {
                Some(lines) => {
                    let new = lines.iter().zip(is_new).filter(|(_, is_new)| *is_new);
                    LineBatch::Plain(new.map(|(line, _)| line.clone()).collect())
                }
                None if first == had => lines.clone(),
                None => return Err(Refusal::LineGap { job, expected: had, got: first }),
            };
            self.jobs[i].job.extra_mut().line_count +=
                u64::try_from(new.line_count()).expect("a count");
            let job = Arc::new(self.jobs[i].job.clone());
            self.events.push(Event::LinesAppended { job, first: had, lines: new });
        }
        Ok(Reply::LinesAppended { line_count: self.jobs[i].job.extra().line_count })
    }

    pub(super) fn finish(&mut self, worker: WorkerId, epoch: Epoch, runs: &[Finished]) -> Answer {
        self.live_worker(worker, epoch)?;
        let mut answers = Vec::new();
        for run in runs {
            if let Some(last) = &run.output {
                drop(self.append(worker, epoch, run.job, run.lease, last.first, &last.lines));
            }
            let held = self.held(worker, run.job, run.lease);
            answers.push(held.map(|i| {
                self.note_error_line(i, run);
                self.finish_one(i, &run.exit);
            }));
        }
        Ok(Reply::Finished { runs: answers, claimed: 0 })
    }

    fn finish_one(&mut self, i: usize, exit: &Exit) {
        let was_asked_to_stop = self.jobs[i].job.status == Status::CancelRequest;
        let job = &mut self.jobs[i].job;
        let (tried, id) = (job.retries_total - job.retries_left, job.id);
        let run = job.extra_mut().attempts.last_mut().expect("the job is running");
        match exit.cause {
            ExitCause::AskedToWait(span) => {
                run.traits.backoff =
                    Backoff::constant(run.traits.backoff.wait(tried, id).max(span));
            }
            ExitCause::RetryAfter(span) | ExitCause::HoldKey(span) => {
                run.traits.backoff = Backoff::constant(span);
            }
            ExitCause::NoRetry | ExitCause::BadResult(_) => job.retries_left = 0,
            _ => {}
        }
        match &exit.cause {
            ExitCause::Own
            | ExitCause::AskedToWait(_)
            | ExitCause::NoRetry
            | ExitCause::RetryAfter(_)
            | ExitCause::HoldKey(_) => {
                let end = match exit.signal {
                    Some(signal) => AttemptEnd::Signaled(signal),
                    None => AttemptEnd::Exited(exit.code),
                };
                self.close(i, end);
                if exit.signal.is_none() && exit.code == 0 {
                    self.conclude(i, Ending::Success);
                } else {
                    self.fail(i);
                }
            }
            ExitCause::Canceled => {
                self.close(i, AttemptEnd::Canceled);
                if was_asked_to_stop {
                    self.end(i, Status::Cancel);
                } else {
                    self.fail(i);
                }
            }
            ExitCause::Deadline => {
                self.close(i, AttemptEnd::DeadlineExceeded);
                self.fail(i);
            }
            ExitCause::CouldNotStart(reason) => {
                let mut kept = String::new();
                for c in reason.chars() {
                    if kept.len() + c.len_utf8() > limits::REASON_BYTES_MAX {
                        break;
                    }
                    kept.push(c);
                }
                self.close(i, AttemptEnd::CouldNotStart(kept));
                self.fail(i);
            }
            ExitCause::BadResult(reason) => {
                self.close(i, AttemptEnd::BadResult(Detail::verbatim(reason)));
                self.fail(i);
            }
            ExitCause::Snooze(delay) => self.snooze(i, (*delay).min(limits::BACKOFF_MAX)),
            ExitCause::Unstarted | ExitCause::Interrupted => unreachable!("this is not modeled"),
            ExitCause::Shutdown => self.lose(i, Status::WorkerShutdown, false),
            ExitCause::LeaseLost => self.lose(i, Status::WorkerDead, false),
        }
    }

    fn snooze(&mut self, i: usize, delay: Span) {
        self.close(i, AttemptEnd::Snoozed(delay));
        let job = &mut self.jobs[i].job;
        if job.status == Status::CancelRequest {
            self.end(i, Status::Cancel);
        } else if job.extra().attempt_count >= limits::ATTEMPTS_MAX {
            self.fail(i);
        } else {
            job.extra_mut().snoozed_until = Some(Timestamp::from_ms(self.now).plus(delay));
            self.set_status(i, Status::Waiting);
            self.emit(Event::Snoozed, i);
        }
    }

    /// Takes the job away from a worker that died or shut down.
    pub(super) fn lose(&mut self, i: usize, how: Status, counts: bool) {
        let is_death = how == Status::WorkerDead;
        self.close(i, if is_death { AttemptEnd::WorkerDead } else { AttemptEnd::WorkerShutdown });
        let job = &self.jobs[i].job;
        let run = job.extra().attempts.last().expect("a run was lost");
        if job.status == Status::CancelRequest {
            self.set_status(i, how);
            self.end(i, Status::Cancel);
        } else if run.traits.on_worker_loss == OnWorkerLoss::Abandon {
            self.end(i, how);
        } else if job.extra().attempt_count >= limits::ATTEMPTS_MAX
            || counts && job.extra().reclaims == limits::RECLAIMS_MAX
        {
            self.fail(i);
        } else {
            self.set_status(i, how);
            self.jobs[i].job.extra_mut().reclaims += u32::from(counts);
            self.emit(Event::WorkerLost, i);
            self.emit(Event::Due, i);
        }
    }

    fn close(&mut self, i: usize, end: AttemptEnd) {
        let now = Timestamp::from_ms(self.now);
        self.jobs[i].job.extra_mut().attempts.last_mut().expect("the job is running").end =
            Some((now, end));
        self.jobs[i].job.extra_mut().token = None;
    }
}
