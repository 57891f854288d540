//! The built-in action that compacts the job history, by asking a replica to remove old jobs in steps.
//!
//! The cluster's settings decide what is removed, and are checked again when each step is applied. A step
//! that is refused because they have changed is planned again. A step under a lost lease ends the run.

use std::sync::Arc;
use std::time::Duration;

use stint_core::limits::COMPACTED_PER_ENTRY_MAX;
use stint_core::{Exit, Job, Line, Retention, Stream};
use stint_worker_api::{Compacted, Removed};
use tokio::sync::watch;
use tokio::time::Instant;

use crate::limits::{
    APPEND_RETRY_PAUSE, COMPACTION_PAUSE_MIN, COMPACTION_TAIL_STEPS, COMPACTION_TAIL_TIME,
    STOP_TIMEOUT_DEFAULT,
};
use crate::output::pump::{LeaseLost, OutputSink, append_lines};
use crate::run;
use crate::run::orders::{self, Orders};
use crate::run::stop::Stop;

/// One run of the action.
struct CompactionRun {
    sink: OutputSink,
    orders: watch::Receiver<Orders>,
    stop: Stop,
    next_line: u64,
    started: Instant,
    removed: Removed,
}

/// Removes the jobs that the retention settings do not keep. Returns `None` if the lease was lost.
pub(crate) async fn compact(
    sink: OutputSink,
    job: Arc<Job>,
    orders: watch::Receiver<Orders>,
) -> Option<Exit> {
    let now = Instant::now();
    let mut run = CompactionRun {
        sink,
        orders,
        stop: Stop::new(now, run::deadline(&job), STOP_TIMEOUT_DEFAULT),
        next_line: job.extra().line_count,
        started: now,
        removed: Removed::default(),
    };
    run.run().await.ok()
}

impl CompactionRun {
    async fn run(&mut self) -> Result<Exit, LeaseLost> {
        let (mut pause, mut has_logged_rule) = (Duration::ZERO, false);
        let (mut tail_steps, mut tail_time) = (0, Duration::ZERO);
        while self.continues_after(pause).await? {
            let start = Instant::now();
            let Some(Compacted { rule, removed }) = self.step().await? else {
                pause = APPEND_RETRY_PAUSE;
                continue;
            };
            // Leave at least half of the time to other proposals.
            pause = start.elapsed().max(COMPACTION_PAUSE_MIN);
            if !std::mem::replace(&mut has_logged_rule, true) {
                let disabled =
                    "the job history is not compacted: jobHistoryCompactionEnabled is false";
                self.write_line(rule.map_or(disabled.to_owned(), describe_retention)).await?;
            }
            if removed == Removed::default() {
                break;
            }
            self.removed.jobs += removed.jobs;
            self.removed.tombstones += removed.tombstones;
            self.removed.lines += removed.lines;
            self.removed.bytes += removed.bytes;
            let count = usize::try_from(removed.jobs + removed.tombstones).unwrap_or(usize::MAX);
            if count < COMPACTED_PER_ENTRY_MAX {
                tail_steps += 1;
                tail_time += start.elapsed() + pause;
                if tail_steps >= COMPACTION_TAIL_STEPS && tail_time >= COMPACTION_TAIL_TIME {
                    let text = "stopping early: the next compaction removes any jobs that are left";
                    self.write_line(text.to_owned()).await?;
                    break;
                }
            }
        }
        let seconds = self.started.elapsed().as_secs_f64();
        let text = format!("{}, in {seconds:.1} s", summary(self.removed));
        self.write_line(text).await?;
        Ok(Exit { cause: self.stop.cause(), code: 0, signal: None })
    }

    async fn continues_after(&mut self, pause: Duration) -> Result<bool, LeaseLost> {
        let pause = tokio::time::sleep(pause);
        Ok(orders::until_stopped(pause, &mut self.stop, &mut self.orders).await?.is_some())
    }

    /// Runs one step. Returns `None` if it should be retried after a pause.
    async fn step(&mut self) -> Result<Option<Compacted>, LeaseLost> {
        let step = self.sink.cluster.compact(self.sink.run_id.job);
        match orders::unless_lease_lost(step, &mut self.orders).await? {
            Ok(step) => Ok(Some(step)),
            Err(why) if why.is_transient() => {
                tracing::warn!(%why, "a compaction step failed; retrying");
                Ok(None)
            }
            Err(error) => {
                tracing::debug!(%error, "a compaction step was refused");
                Err(LeaseLost)
            }
        }
    }

    /// Appends a line to the job's output, unless the lease is lost first.
    async fn write_line(&mut self, text: String) -> Result<(), LeaseLost> {
        let lines = vec![Line { stream: Stream::Out, text }];
        let append = append_lines(self.sink.clone(), self.next_line, lines);
        let line_count = orders::unless_lease_lost(append, &mut self.orders).await??;
        // At the job's line limit, the line is dropped.
        self.next_line = line_count.unwrap_or(self.next_line);
        Ok(())
    }
}

fn summary(Removed { jobs, tombstones, lines, bytes, .. }: Removed) -> String {
    format!(
        "removed {jobs} jobs with {lines} lines of output, and {tombstones} tombstones of \
         deleted jobs: {bytes} bytes of records"
    )
}

fn describe_retention(retention: Retention) -> String {
    let count = retention.to_keep.map(|count| format!("at most {count} jobs"));
    let age = retention
        .max_age
        .map(|age| format!("each for {} s after it finishes", age.as_ms() / 1_000));
    let rules: Vec<_> = count.into_iter().chain(age).collect();
    if rules.is_empty() {
        return "the settings keep all jobs: neither jobHistoryToKeep nor jobHistoryMaxAge is set"
            .to_owned();
    }
    format!("the settings keep {}", rules.join(", "))
}

#[cfg(test)]
mod tests {
    use super::*;
    use stint_core::Span;

    #[test]
    fn output_describes_the_rule_and_the_removals() {
        let retention = |to_keep, max_age| Retention { to_keep, max_age };
        let hour = Span::from_ms(3_600_000);
        for (retention, text) in [
            (retention(Some(10), None), "the settings keep at most 10 jobs"),
            (retention(None, Some(hour)), "the settings keep each for 3600 s after it finishes"),
            (
                retention(Some(10), Some(hour)),
                "the settings keep at most 10 jobs, each for 3600 s after it finishes",
            ),
        ] {
            assert_eq!(describe_retention(retention), text);
        }
        assert!(describe_retention(retention(None, None)).contains("keep all jobs"));
        let removed = Removed { jobs: 2, unresolved: 0, tombstones: 1, lines: 7, bytes: 900 };
        let text = "removed 2 jobs with 7 lines of output, and 1 tombstones of deleted jobs: \
                    900 bytes of records";
        assert_eq!(summary(removed), text);
    }
}
