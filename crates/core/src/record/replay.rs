//! The rules by which entries of earlier feature levels are replayed.
//!
//! A log outlives the release that wrote it, and a small cluster may never write a checkpoint. Each entry must therefore
//! keep the outcome that it had. This module names every behaviour that a released level has ended, and a handler asks
//! [`Level::replays`] where it matters. None of these rules applies to a cluster that serves. The comment on each
//! level lists the fields that earlier entries leave empty. The records that they have created remain.
//!
//! A recorded log fails if any one rule is switched off (`tests/commands`). Never change or remove a rule.

use crate::record::{Level, Worker};

pub(crate) mod holes;
mod periods;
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
        /// Changes to crons and action configs do not count as revisions, so the revision stays 0.
        UncountedRevisions,
    }
    4: {
        /// The results of jobs are not recorded for their actions and schedules.
        NoHealth,
    }
    // Earlier workers have no profile, and earlier runs no result.
    5: {
        /// There may be only [`OldRule::WORKERS_MAX`] workers.
        FewerWorkers,
        /// The worker that last ran an action is not recorded.
        NoLastWorker,
    }
    // Earlier registrations have no `previous`, and their profiles no `keeps_runs` or `unable`. Runs have no usage, firings no
    // times, and runs by hand no options.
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
    // Earlier actions have no tags, profiles no level or reserves, and offers no `missing_secrets` or `also_refused`. The
    // last lines of a run do not accompany its end.
    7: {
        /// An entry has no budget, and does all the work that follows from it, such as canceling all descendants of a
        /// job. Only `RELEASES_PER_ENTRY_MAX` limits the runs and items that it starts.
        NoBudget,
        /// A claim expires a job that an earlier job of the same claim has made unclaimable.
        ClaimExpiresAnyJob,
        /// Each tick that replaces a job cancels it again.
        RepeatedCancels,
        /// Descriptions are stored as the words in `replay/texts.rs`, and not as phrases.
        TextDetails,
        /// `slow = "auto"` does not learn recurring long runs.
        NoLongRuns,
        /// The jobs of ticks do not record the periods that they cover, and a cron has none.
        NoPeriods,
        /// The steps, dependencies and results of workflows have no limits, and a full cluster drops no result.
        UnboundedWorkflows,
        /// Teams have no quotas, and no shares of common resources. Such a team never gets default percentages.
        NoQuotas,
        /// A step knows nothing about its run, and a run does not list its failures.
        NoStepContext,
        /// A team keeps its rights when an owner changes. The run tokens of a removed team are not revoked, and a change of
        /// its `workers` does not reach the workers.
        RightsOutliveOwners,
        /// Deletion by age trusts every jump of log time.
        TrustedTimeJumps,
        /// A blocked job is released even if the worker that it is pinned to is gone.
        ReleasedOrphans,
        /// Resumes do not exclude each other, and a run does not record its first run, its own parameters or the lists of
        /// its items. A resume of it keeps all parameters.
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
    // Earlier offers have no signatures, and profiles no fencing. In a template, a result with a default is text.
    8: {
        /// A job that waits again, or for the previous tick, is never late, and its expiry is not a failure.
        NoWaitAlarms,
        /// The time that no job has covered is not recorded, nor that a job repeats a success.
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
    // Earlier firings have no kind.
    9: {
        /// A cron does not record whether its jobs file has paused it.
        NoPauseOrigins,
        /// A cron that is changed by hand leaves its set.
        ChangesDetachCrons,
        /// History knows actions and schedules by their names, so a name has the records of all that have had it.
        NoIdentities,
        /// A team has the identity 0, and cannot be distinguished from an earlier team of its name.
        NoTeamIdentities,
        /// An action may be renamed to the name of a removed one that has unresolved work.
        RenamesOntoUnresolvedWork,
        /// One declaration may rename only [`OldRule::RENAMED_JOBS_MAX`] unfinished jobs.
        FewerRenamedJobs,
        /// A failed job does not take the place of the earlier failures of its period.
        FailuresSettleNothing,
        /// The success of a schedule's job settles the failures of all earlier periods.
        SuccessesSettleAllPeriods,
        /// A job may be retried although another has covered its period.
        RetriesRepeatPeriods,
        /// `overlap` applies to ticks, but not to retries or runs by hand.
        OnlyTicksWait,
        /// A parent does not count a child that retries the child of an earlier try.
        UncountedChildRetries,
        /// A job does not record that it has a delay, which therefore does not follow a reset of log time.
        AbsoluteDelays,
        /// The limit of a tick's parameters does not count their copies in the steps of nested runs.
        UncountedCopies,
        /// Revoked tokens and replaced secrets are not recorded, and may be created again.
        NoRetiredCredentials,
        /// A team's workers also run the jobs of other owners.
        NoDedicatedWorkers,
        /// No capacity or limit is kept free for the job that is first in line.
        NoReservations,
        /// Alerts about the cluster do not go to the default failure notifiers.
        NoDefaultClusterAlerts,
    }
}

impl OldRule {
    pub const CRONS_MAX: usize = 16_384;
    pub const RENAMED_JOBS_MAX: usize = 100_000;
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
