//! Follows the worker's current claim from its proposal to the arrival of its last job. This module does no I/O.
//!
//! The reply only counts the jobs. They arrive as updates, before or after it, and also if it is lost.

use std::collections::BTreeSet;

use stint_core::ClaimScope;
use tokio::time::Instant;

/// The latest claim of this epoch.
#[derive(Debug, Default)]
pub(super) struct ClaimTracker {
    pub(super) state: ClaimState,
    pub(super) hints: ClaimHints,
    /// `None` before the first claim.
    scope: Option<ClaimScope>,
    /// The actions for which uncounted claims have asked for series, and the time until which those may still arrive.
    late_series: Option<(BTreeSet<String>, Instant)>,
}

/// The progress of a claim.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum ClaimState {
    /// No reply and no job is awaited.
    #[default]
    Settled,
    /// The reply is awaited.
    Sent {
        /// Whether the claim waits with the leader for a submission.
        is_standing: bool,
        /// The number of jobs that have overtaken the reply. `None` if updates were lost.
        received: Option<u32>,
    },
    /// The reply has overtaken some of its jobs.
    Delivering { missing: u32 },
}

/// The signs of more work. They decide the time and size of the next claim, so a wrong one costs only a commit.
#[derive(Debug, Default)]
pub(super) struct ClaimHints {
    /// The share that the latest offer named. Without one, the next claim waits for an offer.
    pub(super) share: Option<u32>,
    /// The number of slots that the claim asked for and has not filled.
    pub(super) unfilled: u32,
    pub(super) work: ReceivedWork,
    /// Whether jobs of the same action were still waiting after the claim.
    pub(super) has_backlog: bool,
    /// Whether that was so after the claim before it.
    pub(super) had_backlog: bool,
}

/// The kind of jobs that a claim has brought.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum ReceivedWork {
    #[default]
    Nothing,
    /// Other jobs, or unknown ones.
    Jobs,
    /// A job of a short action, unless the cluster has refused a series for it.
    ShortJobs,
}

impl ClaimState {
    const fn awaiting(missing: u32) -> Self {
        if missing == 0 { Self::Settled } else { Self::Delivering { missing } }
    }
}

impl ClaimTracker {
    pub(super) fn begin(
        &mut self,
        scope: ClaimScope,
        hints: ClaimHints,
        is_standing: bool,
        now: Instant,
    ) {
        self.state = ClaimState::Sent { is_standing, received: Some(0) };
        (self.scope, self.hints) = (Some(scope), hints);
        self.late_series.take_if(|(_, until)| *until <= now);
    }

    /// Ends the wait for the reply. A refusal or an error grants no jobs.
    pub(super) fn on_answer(&mut self, granted: u32) {
        if let ClaimState::Sent { received, .. } = self.state {
            self.state =
                ClaimState::awaiting(received.map_or(0, |count| granted.saturating_sub(count)));
        }
    }

    pub(super) fn on_job(&mut self, action: &str, has_backlog: bool, is_prefetched: bool) {
        match &mut self.state {
            ClaimState::Settled => {}
            ClaimState::Sent { received, .. } => *received = received.map(|count| count + 1),
            ClaimState::Delivering { missing } => self.state = ClaimState::awaiting(*missing - 1),
        }
        let is_short = self.length_of(action).is_some_and(|length| is_prefetched || length < 2);
        let hints = &mut self.hints;
        hints.work =
            hints.work.max(if is_short { ReceivedWork::ShortJobs } else { ReceivedWork::Jobs });
        hints.unfilled = hints.unfilled.saturating_sub(u32::from(!is_prefetched));
        hints.has_backlog |= has_backlog;
    }

    /// Falls back to offers, because the reply or some updates were lost. The claim's jobs may arrive until `until`, even
    /// after the next claim.
    pub(super) fn stop_counting(&mut self, until: Instant) {
        match &mut self.state {
            ClaimState::Sent { received, .. } => *received = None,
            ClaimState::Settled | ClaimState::Delivering { .. } => self.state = ClaimState::Settled,
        }
        self.hints = ClaimHints { work: ReceivedWork::Jobs, ..ClaimHints::default() };
        let mut actions = self.late_series.take().map_or_default(|(actions, _)| actions);
        actions.extend(self.scope.iter().flat_map(|scope| scope.lengths().keys()).cloned());
        self.late_series = Some((actions, until));
    }

    /// Returns whether the reply is awaited.
    pub(super) const fn is_sent(&self) -> bool {
        matches!(self.state, ClaimState::Sent { .. })
    }

    /// Returns whether the claim asked for exempt jobs.
    pub(super) const fn is_exempt(&self) -> bool {
        matches!(self.scope, Some(ClaimScope::Exempt(_)))
    }

    /// Returns whether the worker has asked for the series of this action that arrives now.
    pub(super) fn has_asked_for_series(&self, action: &str) -> bool {
        self.length_of(action).is_some()
            || self.late_series.as_ref().is_some_and(|(actions, _)| actions.contains(action))
    }

    fn length_of(&self, action: &str) -> Option<u32> {
        self.scope.as_ref()?.lengths().get(action).copied()
    }
}
