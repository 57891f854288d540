//! The rules by which entries of earlier feature levels are replayed.
//!
//! A log outlives the release that wrote it, and a small cluster may never write a checkpoint. Each entry must therefore
//! keep the outcome that it had. This module names every behaviour that a released level has ended, and a handler asks
//! [`Level::replays`] where it matters. None of these rules applies to a cluster that serves.
//!
//! A recorded log fails if any one rule is switched off (`tests/commands`). Never change or remove a rule.

use crate::record::{Level, Worker};

pub(crate) mod texts;

/// Declares [`OldRule`] and the first level at which each rule no longer applies.
macro_rules! old_rules {
    ($($level:literal: { $($(#[$doc:meta])* $rule:ident,)* })*) => {
        /// A behaviour of entries or workers below some feature level.
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub enum OldRule {
            $($($(#[$doc])* $rule,)*)*
        }

        impl OldRule {
            pub const ALL: &[Self] = &[$($(Self::$rule,)*)*];

            const fn ended_by(self) -> Level {
                match self {
                    $($(Self::$rule)|* => Level::new($level),)*
                }
            }
        }
    };
}

old_rules! {
    2: {
        /// A cron that is put again keeps nothing from the previous one.
        PutResetsCron,
        /// Parameters are accepted even if they cannot become environment variables.
        UncheckedParameters,
        /// A retry does not know the first job of its chain.
        UnchainedRetries,
    }
    3: {
        /// There may be only [`OldRule::CRONS_MAX`] crons.
        FewerCrons,
        /// Changes to crons and action configs do not count as revisions.
        UncountedRevisions,
    }
    4: {
        /// The results of jobs are not recorded for their actions and schedules.
        NoHealth,
    }
    5: {
        /// There may be only [`OldRule::WORKERS_MAX`] workers.
        FewerWorkers,
        /// The worker that last ran an action is not recorded.
        NoLastWorker,
    }
    6: {
        /// Attempts and notifications have no host names.
        NoHostNames,
        /// `expect_every` does not watch each host, and a check does not track each run.
        NoExpectedRuns,
        /// Placeholders for scheduled times are text, and a retry or child does not inherit the time.
        NoScheduledTimes,
        /// A rule ends with its declaration, even if its jobs remain.
        RulesEndAtOnce,
        /// A remote worker may register while its previous epoch is live.
        RegistrationsReplace,
        /// Notifications may overtake each other, and are retried after a permanent failure.
        UnorderedNotifications,
    }
    7: {
        /// An entry has no budget, and does all the work that follows from it.
        NoBudget,
        /// A claim expires a job that an earlier job of the same claim has made unclaimable.
        ClaimExpiresAnyJob,
        /// Each tick that replaces a job cancels it again.
        RepeatedCancels,
        /// Descriptions are stored as the words in `replay/texts.rs`, and not as phrases.
        TextDetails,
        /// `slow = "auto"` does not learn recurring long runs.
        NoLongRuns,
        /// The jobs of ticks do not record the periods that they cover.
        NoPeriods,
        /// The steps, dependencies and results of workflows have no limits.
        UnboundedWorkflows,
        /// Teams have no quotas, and no shares of common resources.
        NoQuotas,
        /// A step knows nothing about its run, and a run does not list its failures.
        NoStepContext,
        /// A team keeps its rights when an owner changes.
        RightsOutliveOwners,
        /// Deletion by age trusts every jump of log time.
        TrustedTimeJumps,
        /// A blocked job is released even if the worker that it is pinned to is gone.
        ReleasedOrphans,
        /// Resumes do not exclude each other, and a run does not record its own parameters or the lists of its items.
        UntrackedResumes,
        /// A placeholder with an offset or a format is text.
        NoTimeFormats,
        /// The actions whose last run was short are not recorded.
        NoShortActions,
        /// A claim ignores the release of its worker.
        ClaimsIgnoreReleases,
        /// A worker cannot run the jobs that `state/outdated.rs` lists.
        WorkerLacksFeatures,
        /// A worker cannot run a series of jobs.
        WorkerLacksSeries,
        /// A worker cannot hold workspaces.
        WorkerLacksWorkspaces,
    }
    8: {
        /// A job that waits again, or for the previous tick, is never late, and its expiry is not a failure.
        NoWaitAlarms,
        /// The time that no job has covered is not recorded.
        NoHoles,
        /// The ticks of one entry may create parameters of any size.
        UnlimitedTickBytes,
        /// A `failure` step does not run after a deadline, or without its workspace.
        NoFailureReports,
        /// Error lines and unresolved work are not recorded.
        NoUnresolvedWork,
        /// A schedule and its action report their recovery separately.
        SeparateRecoveries,
        /// A worker cannot word one recovery for a schedule and its action.
        WorkerLacksJointRecoveries,
        /// The record of a revoked worker is displaced like that of any removed one.
        ForgottenRevocations,
        /// A draining worker takes no further steps of the runs whose workspaces it holds.
        DrainsAbandonWorkspaces,
        /// A run waits while its team's storage is full, even if it holds a limit of the cluster.
        FullTeamsHoldLimits,
    }
}

impl OldRule {
    pub const CRONS_MAX: usize = 16_384;
    pub const WORKERS_MAX: usize = 1_024;
}

impl Level {
    /// Checks whether an entry or a worker of this level follows `rule`.
    pub fn replays(self, rule: OldRule) -> bool {
        #[cfg(debug_assertions)]
        if self < rule.ended_by() && switch::is_off(rule) {
            return false;
        }
        self < rule.ended_by()
    }
}

impl Worker {
    /// Returns the newest feature level that it is known to support, or `None` if it has no profile. Workers report
    /// their level since level 7, [`crate::Profile::keeps_runs`] since 6, and a profile since 5.
    pub fn level(&self) -> Option<Level> {
        let profile = self.profile.as_ref()?;
        Some(profile.level.max(Level::new(if profile.keeps_runs { 6 } else { 5 })))
    }

    /// Checks whether the worker's release follows `rule`, or is unknown.
    pub(crate) fn replays(&self, rule: OldRule) -> bool {
        self.level().is_none_or(|level| level.replays(rule))
    }
}

#[cfg(debug_assertions)]
#[expect(clippy::disallowed_types, reason = "only a test sets it, to change the state")]
mod switch {
    use std::cell::Cell;

    use super::OldRule;

    thread_local! {
        static OFF: Cell<Option<OldRule>> = const { Cell::new(None) };
    }

    pub(super) fn is_off(rule: OldRule) -> bool {
        OFF.get() == Some(rule)
    }

    impl OldRule {
        /// Makes this thread ignore the rule, so that a test can prove that a recorded log depends on it.
        #[doc(hidden)]
        pub fn switch_off(self) {
            OFF.set(Some(self));
        }
    }
}
