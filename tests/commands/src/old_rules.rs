//! Proves that the recorded logs protect every rule by which old entries are replayed.

use std::thread;

use stint_core::OldRule;

use crate::recording::{path_of, replay_to_digest};
use crate::sample;

/// Returns a log that depends on the rule. The replay of all released logs shows that it passes otherwise.
const fn log_of(rule: OldRule) -> &'static str {
    match rule {
        OldRule::FewerCrons => "level-1/most-crons.gz",
        OldRule::FewerWorkers => "level-1/most-workers.gz",
        OldRule::PutResetsCron | OldRule::NoPeriods => "level-1/seed-13.gz",
        OldRule::UnchainedRetries
        | OldRule::UncountedRevisions
        | OldRule::NoHealth
        | OldRule::NoLastWorker
        | OldRule::NoScheduledTimes
        | OldRule::TextDetails
        | OldRule::TrustedTimeJumps
        | OldRule::NoShortActions
        | OldRule::NoUnresolvedWork => "level-1/seed-2.gz",
        OldRule::NoBudget => "level-1/seed-3.gz",
        OldRule::RegistrationsReplace => "level-5/seed-0.gz",
        OldRule::NoHostNames | OldRule::RulesEndAtOnce => "level-5/seed-10.gz",
        OldRule::NoExpectedRuns => "level-5/seed-12.gz",
        OldRule::UnorderedNotifications => "level-5/seed-13.gz",
        OldRule::ClaimExpiresAnyJob => "level-6/claim-of-an-expired-child.gz",
        OldRule::ReleasedOrphans => "level-6/job-of-a-forgotten-worker.gz",
        OldRule::UnboundedWorkflows => "level-6/long-placeholder.gz",
        OldRule::NoWaitAlarms => "level-6/seed-0.gz",
        OldRule::UnlimitedTickBytes => "level-6/seed-1041.gz",
        OldRule::SeparateRecoveries => "level-6/seed-1132.gz",
        OldRule::ClaimsIgnoreReleases => "level-6/seed-1164.gz",
        OldRule::RepeatedCancels => "level-6/seed-20.gz",
        OldRule::RightsOutliveOwners => "level-6/seed-34.gz",
        OldRule::NoStepContext | OldRule::UntrackedResumes => "level-6/seed-35.gz",
        OldRule::NoLongRuns => "level-6/seed-53.gz",
        OldRule::NoQuotas | OldRule::NoFailureReports => "level-6/seed-54.gz",
        OldRule::NoHoles => "level-6/seed-55.gz",
        OldRule::NoTimeFormats => "level-6/time-formats.gz",
        OldRule::DrainsAbandonWorkspaces => "level-7/drained-workspace.gz",
        OldRule::FullTeamsHoldLimits => "level-7/full-team.gz",
        OldRule::ForgottenRevocations => "level-7/many-revocations.gz",
        OldRule::WorkerLacksSeries => "level-7/seed-1093.gz",
        OldRule::WorkerLacksWorkspaces => "level-7/seed-3.gz",
        OldRule::WorkerLacksJointRecoveries => "level-8/seed-11.gz",
        OldRule::WorkerLacksFeatures => "level-8/seed-15.gz",
        OldRule::UncheckedParameters => "level-8/seed-45.gz",
        OldRule::NoPauseOrigins | OldRule::ChangesDetachCrons => "level-8/changed-cron.gz",
        OldRule::UncountedCopies => "level-8/copied-defaults.gz",
        OldRule::NoDefaultClusterAlerts => "level-8/default-notifiers.gz",
        OldRule::FailuresSettleNothing
        | OldRule::SuccessesSettleAllPeriods
        | OldRule::RetriesRepeatPeriods => "level-8/failed-periods.gz",
        OldRule::FewerRenamedJobs => "level-8/many-renamed-jobs.gz",
        OldRule::NoReservations => "level-8/overtaken-job.gz",
        OldRule::NoIdentities | OldRule::RenamesOntoUnresolvedWork => {
            "level-8/rename-onto-failures.gz"
        }
        OldRule::UncountedChildRetries => "level-8/retried-child.gz",
        OldRule::AbsoluteDelays => "level-8/seed-0.gz",
        OldRule::OnlyTicksWait => "level-8/seed-13.gz",
        OldRule::NoRetiredCredentials => "level-8/seed-2.gz",
        OldRule::NoTeamIdentities | OldRule::NoDedicatedWorkers => "level-8/worker-of-a-team.gz",
    }
}

#[test]
fn a_recorded_log_fails_without_each_rule() {
    let is_unprotected = |rule: &OldRule| {
        let (rule, path) = (*rule, path_of(log_of(*rule)));
        assert!(path.exists(), "{} is missing", path.display());
        let replay = thread::spawn(move || {
            rule.switch_off();
            replay_to_digest(&path);
        });
        replay.join().is_ok()
    };
    let unprotected: Vec<_> = sample(OldRule::ALL.to_vec()).filter(is_unprotected).collect();
    assert!(unprotected.is_empty(), "their logs pass without {unprotected:?}");
}
