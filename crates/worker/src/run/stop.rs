//! Decides when to send SIGTERM and SIGKILL to a run. This module does no I/O.

use std::time::Duration;

use stint_core::ExitCause;
use tokio::time::Instant;

use crate::handover::format::{self, Reason};

/// The action that is due for a run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Due {
    /// Send SIGTERM.
    Terminate,
    /// Send SIGKILL.
    Kill,
    /// Wait until this time, or forever for `None`.
    Nothing(Option<Instant>),
}

/// The stop sequence of one run: SIGTERM at its deadline or on request, and SIGKILL after the stop timeout.
#[derive(Debug)]
pub(crate) struct Stop {
    deadline: Option<Instant>,
    kill_after: Duration,
    ending: Option<Ending>,
}

#[derive(Debug)]
struct Ending {
    reason: Reason,
    /// `None` if the time overflows the clock.
    kill_at: Option<Instant>,
    is_terminated: bool,
    is_killed: bool,
}

impl Stop {
    /// Creates the state for a run that starts `now`.
    pub(crate) fn new(now: Instant, deadline: Option<Duration>, stop_timeout: Duration) -> Self {
        let deadline = deadline.and_then(|after| now.checked_add(after));
        Self { deadline, kill_after: stop_timeout, ending: None }
    }

    pub(crate) fn deadline(&self) -> Option<Instant> {
        self.deadline
    }

    /// Requests a stop. The first reason wins.
    pub(crate) fn request(&mut self, now: Instant, reason: Reason) {
        self.observe_deadline(now);
        if self.ending.is_none() {
            self.begin(now, reason);
        }
    }

    /// Brings SIGKILL forward to `limit`, if the stop timeout would end later.
    pub(crate) fn limit(&mut self, limit: Instant) {
        if let Some(ending) = &mut self.ending {
            ending.kill_at = Some(ending.kill_at.map_or(limit, |kill_at| kill_at.min(limit)));
        }
    }

    /// Returns the action that is due now. Each signal is returned once.
    pub(crate) fn due(&mut self, now: Instant) -> Due {
        self.observe_deadline(now);
        let Some(ending) = &mut self.ending else { return Due::Nothing(self.deadline) };
        if !ending.is_terminated {
            ending.is_terminated = true;
            return Due::Terminate;
        }
        if ending.is_killed {
            return Due::Nothing(None);
        }
        if ending.kill_at.is_some_and(|kill_at| kill_at <= now) {
            ending.is_killed = true;
            return Due::Kill;
        }
        Due::Nothing(ending.kill_at)
    }

    /// Returns the exit cause for a run that exits now. The exit is attributed to the job unless SIGTERM was
    /// sent.
    pub(crate) fn cause(&self) -> ExitCause {
        match &self.ending {
            Some(ending) if ending.is_terminated => match ending.reason {
                Reason::Canceled => ExitCause::Canceled,
                Reason::Deadline => ExitCause::Deadline,
                Reason::Shutdown => ExitCause::Shutdown,
            },
            Some(_) | None => ExitCause::Own,
        }
    }

    /// Returns whether SIGKILL was due.
    pub(crate) fn is_killed(&self) -> bool {
        self.ending.as_ref().is_some_and(|ending| ending.is_killed)
    }

    /// Saves the timers and the signals sent so far for the upgraded executable.
    pub(crate) fn save(&self) -> format::Stop {
        let ending = self.ending.as_ref().map(|ending| format::Ending {
            reason: ending.reason,
            kill_at: ending.kill_at.map(Into::into),
            is_terminated: ending.is_terminated,
            is_killed: ending.is_killed,
        });
        let kill_after_ms = u64::try_from(self.kill_after.as_millis()).unwrap_or(u64::MAX);
        format::Stop { deadline: self.deadline.map(Into::into), kill_after_ms, ending }
    }

    pub(crate) fn restore(saved: format::Stop) -> Self {
        let ending = saved.ending.map(|ending| Ending {
            reason: ending.reason,
            kill_at: ending.kill_at.map(Into::into),
            is_terminated: ending.is_terminated,
            is_killed: ending.is_killed,
        });
        let kill_after = Duration::from_millis(saved.kill_after_ms);
        Self { deadline: saved.deadline.map(Into::into), kill_after, ending }
    }

    fn observe_deadline(&mut self, now: Instant) {
        if self.ending.is_none()
            && let Some(deadline) = self.deadline.filter(|deadline| *deadline <= now)
        {
            self.begin(deadline, Reason::Deadline);
        }
    }

    fn begin(&mut self, at: Instant, reason: Reason) {
        self.ending = Some(Ending {
            reason,
            kill_at: at.checked_add(self.kill_after),
            is_terminated: false,
            is_killed: false,
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    #[test]
    fn a_run_without_a_deadline_is_left_alone() {
        let start = Instant::now();
        let mut stop = Stop::new(start, None, SECOND);
        assert_eq!(stop.due(start + 1_000_000 * SECOND), Due::Nothing(None));
        assert_eq!(stop.cause(), ExitCause::Own);
    }

    #[test]
    fn a_deadline_sends_sigterm_then_sigkill() {
        let start = Instant::now();
        let mut stop = Stop::new(start, Some(5 * SECOND), 3 * SECOND);
        assert_eq!(stop.due(start), Due::Nothing(Some(start + 5 * SECOND)));
        assert_eq!(stop.cause(), ExitCause::Own);
        let late = start + 6 * SECOND;
        assert_eq!(stop.due(late), Due::Terminate);
        assert_eq!(stop.due(late), Due::Nothing(Some(start + 8 * SECOND)));
        assert_eq!(stop.due(start + 8 * SECOND), Due::Kill);
        assert_eq!(stop.due(start + 9 * SECOND), Due::Nothing(None));
        assert_eq!(stop.cause(), ExitCause::Deadline);
    }

    #[test]
    fn the_first_stop_reason_wins() {
        let start = Instant::now();
        let mut canceled = Stop::new(start, Some(5 * SECOND), 3 * SECOND);
        canceled.request(start + SECOND, Reason::Canceled);
        assert_eq!(canceled.cause(), ExitCause::Own, "no signal has been sent yet");
        assert_eq!(canceled.due(start + SECOND), Due::Terminate);
        canceled.request(start + 2 * SECOND, Reason::Shutdown);
        assert_eq!(canceled.due(start + 5 * SECOND), Due::Kill);
        assert_eq!(canceled.cause(), ExitCause::Canceled);

        let mut late = Stop::new(start, Some(5 * SECOND), 3 * SECOND);
        late.request(start + 6 * SECOND, Reason::Canceled);
        assert_eq!(late.due(start + 6 * SECOND), Due::Terminate);
        assert_eq!(late.cause(), ExitCause::Deadline);
    }

    #[test]
    fn a_limit_only_shortens_the_stop_timeout() {
        let start = Instant::now();
        let mut stop = Stop::new(start, None, 60 * SECOND);
        stop.request(start, Reason::Shutdown);
        stop.limit(start + 2 * SECOND);
        stop.limit(start + 5 * SECOND);
        assert_eq!(stop.due(start), Due::Terminate);
        assert_eq!(stop.due(start + 2 * SECOND), Due::Kill);
    }

    #[test]
    fn a_zero_stop_timeout_kills_immediately() {
        let start = Instant::now();
        let mut stop = Stop::new(start, Some(Duration::ZERO), Duration::ZERO);
        assert_eq!(stop.due(start), Due::Terminate);
        assert_eq!(stop.due(start), Due::Kill);
    }

    #[test]
    fn overflowing_times_never_fire() {
        let start = Instant::now();
        let mut stop = Stop::new(start, Some(Duration::MAX), Duration::MAX);
        assert_eq!(stop.due(start), Due::Nothing(None));
        stop.request(start, Reason::Canceled);
        assert_eq!(stop.due(start), Due::Terminate);
        assert_eq!(stop.due(start + 1_000_000 * SECOND), Due::Nothing(None));
    }
}
