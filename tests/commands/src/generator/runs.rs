//! Generates the commands of workers about their runs.

use std::sync::Arc;

use stint_core::{
    Bottleneck, ChildSubmission, ClaimScope, Command, Compaction, Epoch, Exemption, Exit,
    ExitCause, Finished, Job, JobId, JobResult, LeaseId, Level, Line, LineBatch, NewJob, NewLines,
    OutputChunk, Parent, Progress, RunWait, SATURATED_ACTIONS_MAX, Saturation, Status, Stream,
    Usage, WorkerId, limits,
};

use super::Generator;
use super::values::narrow;
use crate::plan::Feature;

/// The values with which a worker identifies a run.
#[derive(Clone, Copy)]
pub(super) struct Held {
    pub(super) worker: WorkerId,
    pub(super) epoch: Epoch,
    pub(super) job: JobId,
    pub(super) lease: LeaseId,
}

impl Generator<'_> {
    /// Picks a run. A faulty one has ended, or has the wrong lease, worker or epoch.
    pub(super) fn some_run(&self) -> Held {
        let running = self.pick(self.state().workers().flat_map(|worker| worker.runs.keys()));
        let job = running.and_then(|id| self.state().job(*id)).filter(|_| !self.is_faulty(20));
        let job = job.or_else(|| self.ended_job());
        let attempts = job.map_or(&[][..], |job| &job.extra().attempts);
        let attempt = if self.is_faulty(10) { attempts.first() } else { attempts.last() };
        let (Some(job), Some(attempt)) = (job, attempt) else {
            let (worker, epoch) = self.caller();
            return Held { worker, epoch, job: self.job_id(), lease: LeaseId(1) };
        };
        let (worker, epoch) =
            if self.is_faulty(12) { self.caller() } else { (attempt.worker, attempt.epoch) };
        let lease = LeaseId(attempt.lease.0 + u64::from(self.is_faulty(20)));
        Held { worker, epoch, job: job.id, lease }
    }

    pub(super) fn claim(&mut self) {
        let (worker, epoch) = self.caller();
        let max = self.one_of(&[0, 1, 1, 2, 2, 10, 10, 10, u32::MAX]);
        if self.uses(Feature::Overruns, 3) {
            let exemption = Exemption { max, first_runs_max: self.one_of(&[0, 1, u32::MAX]) };
            return self.propose(Command::Claim {
                worker,
                epoch,
                scope: ClaimScope::Exempt(exemption),
            });
        }
        self.propose(Command::claim(worker, epoch, max));
    }

    /// Lets a worker claim all that it can and finish its runs, several times.
    pub(super) fn work(&mut self, rounds: usize) {
        for _ in 0..rounds {
            let (worker, epoch) = self.caller();
            self.propose(Command::claim(worker, epoch, u32::MAX));
            self.finish_all(worker);
        }
    }

    pub(super) fn finish_all(&mut self, worker: WorkerId) {
        let Some(record) = self.state().worker(worker) else { return };
        let runs = record.runs.iter().take(limits::BULK_MAX);
        let runs = runs.map(|(job, lease)| self.finished(*job, *lease)).collect();
        self.propose(Command::Finish { worker, epoch: record.epoch, runs, claim: None });
    }

    pub(super) fn finish(&mut self) {
        let Held { worker, epoch, job, lease } = self.some_run();
        let mut runs = vec![self.finished(job, lease)];
        let others = self.state().worker(worker).into_iter().flat_map(|worker| &worker.runs);
        let others = others.filter(|(other, _)| **other != job && self.one_in(3)).take(2);
        runs.extend(others.map(|(job, lease)| self.finished(*job, *lease)));
        if self.is_faulty(6) {
            runs.push(runs[0].clone());
        }
        self.propose(Command::Finish { worker, epoch, runs, claim: None });
    }

    fn finished(&self, id: JobId, lease: LeaseId) -> Finished {
        let job = self.state().job(id);
        let has_result =
            job.is_some_and(|job| job.step().is_some()) || self.uses(Feature::Reports, 3);
        let usage = self.uses(Feature::Reports, 2).then(|| {
            let amount = if self.is_stretched() { u64::MAX } else { self.below(1_000) };
            Usage {
                cpu_us: amount,
                peak_memory_bytes: amount,
                read_bytes: amount,
                written_bytes: 1,
            }
        });
        let is_stopped = job.is_some_and(|job| job.status == Status::CancelRequest);
        let result = job.filter(|_| has_result).and_then(|job| self.result(job)).map(Arc::new);
        let output = self.uses(Feature::Output, 3).then(|| {
            let first = job.map_or(0, |job| job.extra().line_count) + u64::from(self.is_faulty(8));
            let line = Line { stream: Stream::Err, text: "last".to_owned() };
            Box::new(NewLines {
                first,
                lines: self.line_batch(vec![line; self.one_of(&[0, 1, 20])]),
            })
        });
        Finished {
            result_encoding: self.encoding().map(Arc::from),
            job: id,
            lease,
            exit: self.exit(is_stopped),
            result,
            usage,
            output,
            error_line: self
                .uses(Feature::Failures, 2)
                .then(|| self.text(limits::ERROR_LINE_BYTES_MAX)),
        }
    }

    fn exit(&self, is_stopped: bool) -> Exit {
        let of = |cause, code| Exit { cause, code, signal: None };
        if self.uses(Feature::Prefetch, 6) {
            return of(ExitCause::Unstarted, 0);
        }
        if self.may_share() && self.one_in(8) {
            return of(ExitCause::Interrupted, 0);
        }
        if self.uses(Feature::RetryControl, 4) {
            return match self.below(6) {
                0 => of(ExitCause::NoRetry, 1),
                1 if self.has_key_turns() && self.one_in(2) => {
                    of(ExitCause::HoldKey(self.span()), 1)
                }
                1 => of(ExitCause::RetryAfter(self.span()), 1),
                2 => of(ExitCause::BadResult(self.text(limits::REASON_BYTES_MAX + 200)), 0),
                _ => of(ExitCause::Snooze(self.span()), 1),
            };
        }
        match self.below(24) {
            0..10 if is_stopped => of(ExitCause::Canceled, -1),
            10..13 => of(ExitCause::Own, self.one_of(&[1, 2, 9, 9])),
            13 => of(ExitCause::AskedToWait(self.span()), 1),
            14 => Exit { signal: Some(9), ..of(ExitCause::Own, 0) },
            15 => of(self.one_of(&[ExitCause::Canceled, ExitCause::Deadline]), -1),
            16 if self.has(Feature::Losses) => of(ExitCause::Shutdown, -1),
            17 if self.uses(Feature::Disconnects, 2) => of(ExitCause::LeaseLost, -1),
            18 => {
                let reason = self.filler(self.one_of(&[12, limits::REASON_BYTES_MAX + 200]));
                of(ExitCause::CouldNotStart(reason), -1)
            }
            _ => of(ExitCause::Own, 0),
        }
    }

    fn result(&self, job: &Job) -> Option<JobResult> {
        let text = match self.below(12) {
            0 => return None,
            1 => {
                let location = self.text(limits::RESULT_LOCATION_BYTES_MAX);
                return Some(JobResult::Reference { location, bytes: 1 << 40, sha256: [7; 32] });
            }
            2 => {
                self.text(job.result_bytes_max(
                    self.state().level().supports(stint_core::Feature::LargeValues),
                ))
            }
            _ => self.item_list(job.result_bytes_max(false)),
        };
        Some(JobResult::Inline(text.into()))
    }

    pub(super) fn append_lines(&mut self) {
        let Held { worker, epoch, job, lease } = self.some_run();
        let next = self.state().job(job).map_or(0, |job| job.extra().line_count);
        let first = if self.is_faulty(8) { next + 1 } else { next.saturating_sub(self.below(3)) };
        let most = limits::LINES_PER_ENTRY_MAX;
        let count = if self.is_faulty(60) { most + 1 } else { self.count(0..=4, most) };
        let text = self.text(990 * 1024 / count.max(1));
        let stream = self.one_of(&[Stream::Out, Stream::Err, Stream::Note]);
        let line = |number| Line { stream, text: format!("{number}{text}") };
        let lines = self.line_batch((0..count).map(line).collect());
        self.propose(Command::AppendLines { worker, epoch, job, lease, first, lines });
    }

    /// Returns the lines as they are, as a chunk, or as a corrupt chunk.
    fn line_batch(&self, lines: Vec<Line>) -> LineBatch {
        if self.one_in(3) {
            return lines.into();
        }
        if !self.is_faulty(2) {
            return stint_codec::compress_lines(&lines);
        }
        let (line_count, text_bytes) =
            (self.one_of(&[0, 2, 3, u32::MAX]), self.one_of(&[0, 9, u32::MAX]));
        LineBatch::Compressed(OutputChunk { line_count, text_bytes, data: vec![0x78; 9] })
    }

    pub(super) fn give_token(&mut self) {
        let Held { worker, epoch, job, lease } = self.some_run();
        let names = || self.words(limits::SUBMITS_MAX, limits::NAME_BYTES_MAX, 1 << 20);
        let submits =
            self.uses(Feature::SubmitOptions, 2).then(names).into_iter().flatten().collect();
        self.propose(Command::GiveToken {
            worker,
            epoch,
            job,
            lease,
            hash: self.secret(12),
            submits,
        });
    }

    /// Does what the gateway does when the retry of a parent submits an earlier child.
    pub(super) fn submit_child_again(&mut self) {
        if !self.is_at(Level::new(9)) {
            return;
        }
        let Held { worker, epoch, job, lease } = self.some_run();
        let (hash, run) = (self.secret(12), Parent { job, lease });
        if self.state().job(job).is_some_and(|it| it.extra().token.is_none()) && !self.is_faulty(10)
        {
            self.propose(Command::GiveToken {
                worker,
                epoch,
                job,
                lease,
                hash,
                submits: [].into(),
            });
        }
        let submission = |_| ChildSubmission {
            id: JobId::from_bytes([self.one_of(&[1, 2, 3, 4]); 16]),
            work: [self.one_of(&[1, 2]); 16],
        };
        let submissions = (0..self.below(4)).map(submission).collect();
        self.propose(Command::NumberChildren { run, submissions });
        let is_undone = |job: &&Arc<Job>| job.is_failed_work() && job.step().is_none();
        if let Some(earlier) = self.cluster.ended.iter().rev().take(20).find(is_undone).cloned() {
            let id = JobId::from_bytes(self.id_bytes());
            self.propose(Command::Submit(NewJob {
                parent: Some(run),
                retry_from: Some(earlier.id),
                retry_chain: Some(earlier.chain_for_retry()),
                ..NewJob::new(id, self.state().sequence(), earlier.spec.clone())
            }));
        }
    }

    /// Does what the gateway does when a run waits for jobs, with a view of the state that may be out of date.
    pub(super) fn wait_for_jobs(&mut self) {
        let Held { job, lease, .. } = self.some_run();
        let (run, ids, state) = (Parent { job, lease }, self.some_jobs(3), self.state());
        let wait = state.wait_to_report(run, ids.iter().copied().chain([job]), state.now(), false);
        let wait = wait.filter(|_| !self.one_in(4)).unwrap_or(RunWait { run, awaited: ids });
        self.propose(Command::ReportWaits(vec![wait]));
        self.claim();
    }

    pub(super) fn report(&mut self) {
        let Held { worker, epoch, job, lease } = self.some_run();
        self.propose(match self.below(4) {
            3 => Command::ReportLateStart { worker, epoch, job, lease },
            0 => {
                let percent = self.maybe(2, || narrow(self.index(102)));
                let message = self.text(Progress::MESSAGE_BYTES_MAX);
                let awaits_background = percent.is_none();
                let progress = Progress { percent, message, awaits_background };
                Command::ReportProgress { worker, epoch, job, lease, progress }
            }
            1 => {
                let count = self.count(0..=1, SATURATED_ACTIONS_MAX);
                let mut oversized: Vec<_> =
                    (1..count).map(|n| self.named(&n.to_string())).collect();
                oversized.extend(self.maybe(2, || self.action().into()));
                let bottleneck =
                    self.one_of(&[Bottleneck::Cpu, Bottleneck::Memory, Bottleneck::Io]);
                let report = Saturation { bottleneck, oversized: oversized.into_iter().collect() };
                Command::ReportSaturation { worker, epoch, report: self.maybe(2, || report) }
            }
            _ => {
                let workers = self.state().workers().map(|worker| (worker.id, worker.epoch));
                Command::Renew(workers.chain([self.caller()]).collect())
            }
        });
    }

    pub(super) fn compact(&mut self) {
        let Held { worker, epoch, job, lease } = self.some_run();
        let by = self.state().settings().retention().filter(|_| !self.is_faulty(4));
        let most = limits::COMPACTED_PER_ENTRY_MAX;
        let jobs =
            self.some_jobs(if self.is_faulty(30) { most + 1 } else { self.count(0..=3, most) });
        let compaction = Compaction { worker, epoch, job, lease, by: by.unwrap_or_default(), jobs };
        self.propose(Command::Compact(Box::new(compaction)));
    }
}
