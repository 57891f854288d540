//! Recognizes the progress lines in a run's output, and reports them to the cluster at a limited rate.
//!
//! A line of output needs no token, file or library, and works the same for any user, in a container and in a warm
//! process. Only the latest report matters, so one that has to wait is replaced by the next.

use std::convert::Infallible;
use std::pin::Pin;
use std::sync::Arc;

use parking_lot::Mutex;
use stint_core::{Command, Progress};
use tokio::time::{Instant, sleep_until};

use super::pump::OutputSink;
use crate::limits::{BACKGROUND_REPORT_PAUSE, PROGRESS_RUN_INTERVAL, PROGRESS_WORKER_INTERVAL};

/// The start of a progress line, which continues with `PERCENT MESSAGE`.
const PREFIX: &str = "::stint-progress ";

/// Parses a progress line. Returns `None` for ordinary output, which includes a malformed progress line.
pub(super) fn parse(line: &str) -> Option<Progress> {
    let rest = line.strip_prefix(PREFIX)?.trim();
    let (percent, message) = rest.split_once(char::is_whitespace).unwrap_or((rest, ""));
    let percent = if percent == "-" { None } else { Some(parse_percent(percent)?) };
    let mut message = message.trim_start().replace(char::is_control, " ");
    message.truncate(message.floor_char_boundary(Progress::MESSAGE_BYTES_MAX));
    Some(Progress { percent, message, awaits_background: false })
}

/// Parses a number such as `42`, `42.7` or `42%`, and rounds it down.
fn parse_percent(text: &str) -> Option<u32> {
    let number = text.strip_suffix('%').unwrap_or(text);
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    let is_valid = fraction.bytes().all(|byte| byte.is_ascii_digit());
    whole.parse().ok().filter(|percent| is_valid && *percent <= Progress::PERCENT_MAX)
}

/// The rate limit that all runs of a worker share.
#[derive(Debug, Default)]
pub(crate) struct ProgressPacer {
    last_turn: Mutex<Option<Instant>>,
}

impl ProgressPacer {
    /// Reserves the next free moment for a report.
    fn reserve(&self) -> Instant {
        let (now, mut last) = (Instant::now(), self.last_turn.lock());
        let turn = last.map_or(now, |last| now.max(last + PROGRESS_WORKER_INTERVAL));
        *last.insert(turn)
    }

    /// Takes the turn for a report if that is now, and returns whether it has.
    pub(crate) fn try_turn(&self) -> bool {
        let (now, mut last) = (Instant::now(), self.last_turn.lock());
        let is_free = last.is_none_or(|last| last + PROGRESS_WORKER_INTERVAL <= now);
        *last = if is_free { Some(now) } else { *last };
        is_free
    }
}

/// Sends the reports of one run, one at a time.
#[derive(Default)]
pub(super) struct Reporter {
    pub(super) pacer: Arc<ProgressPacer>,
    /// The report that has not been sent yet.
    latest: Option<Progress>,
    last_sent: Option<Progress>,
    /// The end of the run's own interval after its last report.
    not_before: Option<Instant>,
    /// The moment that the pacer has reserved for `latest`.
    turn: Option<Instant>,
    proposal: Option<Pin<Box<dyn Future<Output = bool> + Send>>>,
}

impl Reporter {
    pub(super) fn replace(&mut self, progress: Progress) {
        self.latest = Some(progress).filter(|new| self.last_sent.as_ref() != Some(new));
    }

    pub(super) fn is_idle(&self) -> bool {
        self.latest.is_none() && self.proposal.is_none()
    }

    /// Abandons the report that is being sent.
    pub(super) fn cancel(&mut self) {
        self.proposal = None;
    }

    /// Makes one step towards sending the latest report. The last one of a run does not wait for its turn. Cancel
    /// safe.
    pub(super) async fn step(&mut self, sink: &OutputSink, is_last: bool) {
        if let Some(proposal) = &mut self.proposal {
            proposal.await;
            self.proposal = None;
            return;
        }
        if !is_last {
            if let Some(not_before) = self.not_before {
                sleep_until(not_before).await;
                self.not_before = None;
            }
            let turn = *self.turn.get_or_insert_with(|| self.pacer.reserve());
            sleep_until(turn).await;
        }
        self.turn = None;
        if let Some(progress) = self.latest.take() {
            self.not_before = Some(Instant::now() + PROGRESS_RUN_INTERVAL);
            self.last_sent = Some(progress.clone());
            self.proposal = Some(Box::pin(propose(sink.clone(), progress)));
        }
    }
}

/// Reports after a pause that a run only waits for background processes. `code` is its main process's exit code.
pub(crate) async fn report_background(sink: OutputSink, code: i32) -> Infallible {
    let message = format!("the main process exited with code {code} and left background processes");
    let progress = Progress { percent: None, message, awaits_background: true };
    loop {
        tokio::time::sleep(BACKGROUND_REPORT_PAUSE).await;
        if propose(sink.clone(), progress.clone()).await {
            break;
        }
    }
    std::future::pending().await
}

/// Proposes a report once, and returns whether it was stored. A failure is harmless, including when the replicas are
/// too old for the command.
pub(crate) async fn propose(sink: OutputSink, progress: Progress) -> bool {
    let (job, lease) = (sink.run_id.job, sink.run_id.lease);
    let command =
        Command::ReportProgress { worker: sink.worker, epoch: sink.epoch, job, lease, progress };
    let answer = sink.cluster.propose(command).await;
    tracing::debug!(%job, ?answer, "reported progress");
    matches!(answer, Ok(Ok(_)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn progress_lines_are_parsed() {
        let long = format!("::stint-progress 1 x{}", "ä".repeat(200));
        for (line, percent, message) in [
            ("::stint-progress 42 copying orders", Some(42), "copying orders"),
            ("::stint-progress 100", Some(100), ""),
            ("::stint-progress  0.9%  a\tb\x1b[0m\r", Some(0), "a b [0m"),
            ("::stint-progress - 3 of many", None, "3 of many"),
            (long.as_str(), Some(1), format!("x{}", "ä".repeat(99)).as_str()),
        ] {
            let expected = Progress { percent, message: message.into(), awaits_background: false };
            assert_eq!(parse(line), Some(expected), "{line}");
        }
    }

    #[test]
    fn malformed_progress_lines_are_ordinary_output() {
        for rest in ["", "101", "-1", "half", "1.x", "1e2", "99999999999"] {
            assert_eq!(parse(&format!("{PREFIX}{rest}")), None, "{rest}");
        }
        assert_eq!(parse("+ echo ::stint-progress 5"), None);
    }

    #[test]
    fn runs_of_one_worker_take_turns() {
        let pacer = ProgressPacer::default();
        let (first, second) = (pacer.reserve(), pacer.reserve());
        assert!(second >= first + PROGRESS_WORKER_INTERVAL);
    }
}
